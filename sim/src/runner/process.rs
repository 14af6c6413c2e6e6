//! Starts a process for one run, reads its messages, and kills it if it hangs.
//!
//! The runner does not poll. It waits until the standard output of the process ends, which happens
//! when the process ends for any reason.

#![expect(clippy::disallowed_methods, reason = "the runner is not simulated")]

use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use super::end::{Crash, End};
use super::job::{AnyWork, JOB, Job, MARK, Message, Panic, Play, Work};
use super::{Build, FinishedRun, Wants};
use crate::record::Outcome;

/// Maximum number of bytes of a run's standard error that are kept. The last bytes are kept.
const STDERR_BYTES_MAX: usize = 64 * 1024;

/// Maximum number of lines of a crashed run's standard error that are shown.
const STDERR_LINES_MAX: usize = 30;

/// How long a hung run may take to write its report.
pub(super) const HANG_REPORT_TIME: Duration = Duration::from_secs(20);

/// The text by which the first line of a panic is recognized.
const PANICKED: &str = " panicked at ";

/// The variable that enables backtraces. They are off by default, because a sweep may have a
/// thousand crashes.
const BACKTRACE: &str = "RUST_BACKTRACE";

/// Makes the allocator keep freed memory. Runs are short, so this is harmless. Without this
/// setting, a run spends a tenth of its time on returning and clearing memory.
const KEEP_MEMORY: (&str, &str) = ("MIMALLOC_PURGE_DELAY", "-1");

/// Runs `work` in a separate process.
pub(super) fn run(
    (program, arguments): (&Path, &[String]),
    limit: Duration,
    work: AnyWork<'_>,
    wants: Wants<'_>,
) -> io::Result<FinishedRun> {
    let started = Instant::now();
    let mut command = Command::new(program);
    command.args(arguments);
    command.env(JOB, serde_json::to_string(&job(work, wants))?);
    command.env(KEEP_MEMORY.0, KEEP_MEMORY.1);
    if std::env::var_os(BACKTRACE).is_none() {
        command.env(BACKTRACE, "0");
    }
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut process = command.spawn()?;
    let (Some(mut input), Some(output), Some(errors)) =
        (process.stdin.take(), process.stdout.take(), process.stderr.take())
    else {
        unreachable!("all three streams are piped");
    };
    let schedule = match work {
        AnyWork::Released(Work::Seed(..)) => None,
        AnyWork::Full(schedule) => Some(serde_json::to_string(schedule)?),
        AnyWork::Released(Work::Schedule(schedule)) => Some(serde_json::to_string(schedule)?),
    };

    std::thread::scope(|scope| {
        // Dropping `keep` closes the standard input of the process. The process then ends.
        let (keep, dropped) = mpsc::channel::<()>();
        scope.spawn(move || {
            if let Some(schedule) = schedule {
                // If the process has already ended, its other streams show why.
                _ = writeln!(input, "{schedule}");
            }
            _ = dropped.recv();
        });
        let (tell, output_ended) = mpsc::channel();
        let listener = scope.spawn(move || {
            let messages = listen(output, wants.echo);
            // The receiver is gone if the runner has given up.
            _ = tell.send(());
            messages
        });
        let errors = scope.spawn(move || tail(errors, wants.echo));

        let hung = output_ended.recv_timeout(limit).is_err();
        if hung {
            drop(keep);
            if wants.report.is_some() {
                // The process is killed afterwards, whether it has ended or not.
                _ = output_ended.recv_timeout(2 * HANG_REPORT_TIME);
            }
            // The process may just have ended.
            _ = process.kill();
        }
        let status = process.wait()?;
        let messages = joined(listener.join())?;
        let stderr = excerpt(&joined(errors.join())?);
        let report = messages.report;
        let end = if hung { End::Hung(limit) } else { ended(status, messages, &stderr)? };
        Ok(FinishedRun { end, took: started.elapsed(), report })
    })
}

/// The processor time of all ended child processes of this process. `None` if the operating system
/// does not report it.
pub(super) fn cpu_time() -> Option<Duration> {
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    let ticks = waited_ticks(&stat)?;
    Some(TICK * u32::try_from(ticks).ok()?)
}

/// The unit of times in `/proc`, on every Linux system that Rust supports.
const TICK: Duration = Duration::from_millis(10);

/// The sum of the fields `cutime` and `cstime` in `/proc/self/stat`: see proc(5).
fn waited_ticks(stat: &str) -> Option<u64> {
    // The second field is the program's name in parentheses, and may contain any characters.
    // `cutime` is the sixteenth field.
    let (_, fields) = stat.rsplit_once(')')?;
    let mut fields = fields.split_whitespace().skip(13);
    let mut next = || fields.next()?.parse::<u64>().ok();
    Some(next()? + next()?)
}

fn job(work: AnyWork<'_>, wants: Wants<'_>) -> Job {
    let play = match work {
        AnyWork::Released(Work::Seed(piece, seed)) => {
            Play::Seed { piece: piece.name().to_owned(), seed }
        }
        AnyWork::Released(Work::Schedule(_)) => Play::Schedule,
        AnyWork::Full(_) => Play::FullSchedule,
    };
    Job {
        play,
        trace: wants.trace.map(Path::to_owned),
        report: wants.report.map(Path::to_owned),
        command: wants.command.map(str::to_owned),
        build: wants.report.map_or_else(String::new, |_| Build::current().to_string()),
    }
}

/// The result of a thread that reads a stream.
fn joined<T>(result: std::thread::Result<io::Result<T>>) -> io::Result<T> {
    result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// The messages that a process sent to its runner.
#[derive(Default)]
struct Messages {
    /// The first panic, which usually causes the later ones.
    panic: Option<Panic>,
    /// Whether the report is written.
    report: bool,
    outcome: Option<Outcome>,
}

/// Reads the messages for the runner from the standard output of a process.
fn listen(output: impl Read, echo: bool) -> io::Result<Messages> {
    let mut output = BufReader::new(output);
    let (mut messages, mut line) = (Messages::default(), Vec::new());
    loop {
        line.clear();
        if output.read_until(b'\n', &mut line)? == 0 {
            return Ok(messages);
        }
        let Some(message) = line.strip_prefix(MARK.as_bytes()) else {
            if echo && line != b"\n" {
                // A closed standard error does not end the run.
                _ = io::stderr().write_all(&line);
            }
            continue;
        };
        // A killed process may leave an incomplete line.
        match serde_json::from_slice(message) {
            Ok(Message::Panic(panic)) => {
                messages.panic.get_or_insert(panic);
            }
            Ok(Message::Report) => messages.report = true,
            Ok(Message::Outcome(outcome)) => messages.outcome = Some(outcome),
            Err(_) => {}
        }
    }
}

/// Reads to the end, and returns the last [`STDERR_BYTES_MAX`] bytes.
fn tail(mut stream: impl Read, echo: bool) -> io::Result<Vec<u8>> {
    let (mut kept, mut buffer) = (Vec::new(), [0; 4096]);
    loop {
        let length = stream.read(&mut buffer)?;
        if length == 0 {
            kept.drain(..kept.len().saturating_sub(STDERR_BYTES_MAX));
            return Ok(kept);
        }
        if echo {
            _ = io::stderr().write_all(&buffer[..length]);
        }
        kept.extend_from_slice(&buffer[..length]);
        if kept.len() > 2 * STDERR_BYTES_MAX {
            kept.drain(..kept.len() - STDERR_BYTES_MAX);
        }
    }
}

/// The relevant lines of a run's standard error: from the first panic on, or the last ones if there
/// is no panic.
fn excerpt(stderr: &[u8]) -> String {
    let text = String::from_utf8_lossy(stderr);
    let lines: Vec<_> = text.trim_end().lines().collect();
    let panic = lines.iter().position(|line| line.contains(PANICKED));
    let start = panic.unwrap_or(lines.len().saturating_sub(STDERR_LINES_MAX));
    lines[start..].iter().take(STDERR_LINES_MAX).copied().collect::<Vec<_>>().join("\n")
}

/// Determines how a process ended, if the runner did not kill it.
fn ended(status: ExitStatus, messages: Messages, stderr: &str) -> io::Result<End> {
    let crash = |message: String, place: String| {
        End::Crashed(Crash { message, place, output: stderr.to_owned() })
    };
    match (status.code(), messages) {
        (Some(0..=99), Messages { outcome: Some(outcome), .. }) => {
            Ok(End::Played(Box::new(outcome)))
        }
        // `runner::child` could not start the run, or the `main` function of the program does not
        // call it.
        (Some(code @ 0..=99), Messages { panic: None, .. }) => Err(io::Error::other(format!(
            "the process of a run sent no outcome and exited with code {code}: {stderr}"
        ))),
        (_, Messages { panic: Some(Panic { message, place }), .. }) => Ok(crash(message, place)),
        // The process died without a message: out of memory, stack overflow, or abort.
        _ => Ok(crash(status.to_string(), "an unknown place".to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_runner_reads_only_marked_lines() {
        let panic = |message: &str| {
            let panic = Panic { message: message.to_owned(), place: "src/x.rs:1:2".to_owned() };
            format!("{MARK}{}\n", serde_json::to_string(&Message::Panic(panic)).unwrap())
        };
        let output =
            format!("a debug print\n{}\u{fffd}{}{MARK}{{\"half", panic("first"), panic("second"));
        let messages = listen(output.as_bytes(), false).unwrap();
        assert_eq!(messages.panic.unwrap().message, "first");
        assert!(messages.outcome.is_none());
    }

    #[test]
    fn processor_time_is_read_after_any_program_name() {
        let stat = "7 (a ) b) S 1 7 7 0 -1 4194304 1 2 3 4 50 60 700 80 20 0 1 0";
        assert_eq!(waited_ticks(stat), Some(780));
        assert_eq!(waited_ticks("7 (x) S 1"), None);
    }

    #[test]
    fn only_the_end_of_a_long_output_is_kept() {
        let mut flood = vec![b'x'; 5 * STDERR_BYTES_MAX];
        flood.extend_from_slice(b"end");
        let kept = tail(flood.as_slice(), false).unwrap();
        assert_eq!(kept.len(), STDERR_BYTES_MAX);
        assert!(kept.ends_with(b"xend"));
    }

    #[test]
    fn an_excerpt_begins_with_the_panic() {
        let mut text =
            "noise\nthread '<unnamed>' (7) panicked at src/x.rs:1:2:\nit broke\n".to_owned();
        text += &"frame\n".repeat(100);
        let shown = excerpt(text.as_bytes());
        assert!(shown.starts_with("thread '<unnamed>'"), "{shown}");
        assert_eq!(shown.lines().count(), STDERR_LINES_MAX);
        assert_eq!(excerpt(&"line\n".repeat(100).into_bytes()).lines().count(), STDERR_LINES_MAX);
        assert_eq!(excerpt(b""), "");
    }
}
