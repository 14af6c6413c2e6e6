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
use super::job::{JOB, Job, MARK, Message, Panic, Play, Work};
use super::{Build, FinishedRun, Wants};
use crate::record::Outcome;

/// Maximum number of bytes of a run's standard error that are kept. The last bytes are kept.
const STDERR_BYTES_MAX: usize = 64 * 1024;

/// Maximum number of lines of a crashed run's standard error that are shown.
const STDERR_LINES_MAX: usize = 30;

/// How long a hung run may take to write its report.
pub(super) const HANG_REPORT_TIME: Duration = Duration::from_secs(20);

/// A run that gets no processor time for this long is blocked, and not merely slow.
const BLOCKED_TIME: Duration = Duration::from_secs(30);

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
    (limit, counts_cpu_time): (Duration, bool),
    work: Work<'_>,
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
        Work::Seed(..) => None,
        Work::Schedule(schedule) => Some(serde_json::to_string(schedule)?),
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

        let used = || counts_cpu_time.then(|| cpu_time_of(process.id())).flatten();
        let hung = hangs(limit, |wait| output_ended.recv_timeout(wait).is_ok(), used);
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

/// Waits for the end of a run. After `limit`, the run may continue while the processor time that it
/// has `used` grows, and is below `limit`.
fn hangs(
    limit: Duration,
    ends_within: impl Fn(Duration) -> bool,
    mut used: impl FnMut() -> Option<Duration>,
) -> bool {
    let (mut wait, mut before) = (limit, Duration::ZERO);
    while !ends_within(wait) {
        match used() {
            Some(now) if before < now && now < limit => (wait, before) = (BLOCKED_TIME, now),
            _ => return true,
        }
    }
    false
}

/// The processor time of the running process `id`, if the operating system reports it.
fn cpu_time_of(id: u32) -> Option<Duration> {
    read_time(&format!("/proc/{id}/stat"), OWN_TIME)
}

/// The processor time of all ended child processes of this process. `None` if the operating system
/// does not report it.
pub(super) fn cpu_time() -> Option<Duration> {
    read_time("/proc/self/stat", WAITED_TIME)
}

fn read_time(path: &str, field: usize) -> Option<Duration> {
    let ticks = ticks(&std::fs::read_to_string(path).ok()?, field)?;
    Some(TICK * u32::try_from(ticks).ok()?)
}

/// The unit of times in `/proc`, on every Linux system that Rust supports.
const TICK: Duration = Duration::from_millis(10);

/// The numbers of the fields `utime` and `cutime` in `/proc/ID/stat`: see proc(5).
const OWN_TIME: usize = 14;
const WAITED_TIME: usize = 16;

/// The sum of the user time in `field` of `stat`, and of the system time that follows it.
fn ticks(stat: &str, field: usize) -> Option<u64> {
    // The second field is the program's name in parentheses, and may contain any characters.
    let (_, fields) = stat.rsplit_once(')')?;
    let mut fields = fields.split_whitespace().skip(field - 3);
    let mut next = || fields.next()?.parse::<u64>().ok();
    Some(next()? + next()?)
}

fn job(work: Work<'_>, wants: Wants<'_>) -> Job {
    let play = match work {
        Work::Seed(piece, seed) => Play::Seed { piece: piece.name().to_owned(), seed },
        Work::Schedule(_) => Play::Schedule,
    };
    Job {
        start: crate::incident::current().map(|it| it.file.clone()),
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
        assert_eq!((ticks(stat, OWN_TIME), ticks(stat, WAITED_TIME)), (Some(110), Some(780)));
        assert_eq!(ticks("7 (x) S 1", WAITED_TIME), None);
    }

    #[test]
    fn a_run_that_waits_for_a_processor_does_not_hang() {
        // The run ends after the last of these looks at its processor time, in seconds.
        let hangs_with = |looks: &[u64]| {
            let next = std::cell::Cell::new(0);
            let used = || Some(Duration::from_secs(looks[next.replace(next.get() + 1)]));
            hangs(Duration::from_secs(10), |_| next.get() == looks.len(), used)
        };
        assert!(!hangs_with(&[1, 2, 9]));
        assert!(hangs_with(&[1, 10]), "an endless loop");
        assert!(hangs_with(&[1, 1]), "a deadlock");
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
