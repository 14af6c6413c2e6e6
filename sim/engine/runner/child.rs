//! The child process that executes a run.

#![expect(
    clippy::disallowed_methods,
    reason = "this code is outside of the simulation: it writes files and watches its runner"
)]

use std::env;
use std::error::Error;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::panic::{self, AssertUnwindSafe};
use std::path::Path;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};

use parking_lot::{Mutex, MutexGuard};

use super::foreign;
use super::job::{EXIT_LIVENESS, EXIT_SAFETY, JOB, Job, MARK, Message, Panic, Piece, Play};
use super::process::HANG_REPORT_TIME;
use super::selftest::Selftest;
use crate::check::exemptions::ASSERTION_AFTER_FORK;
use crate::faults::Schedule;
use crate::play::scenario::{Script, Sut, run_command};
use crate::play::{Played, play_recorded};
use crate::record::recorder::{Recorder, frame};
use crate::record::recording::Recording;
use crate::record::{Broken, Verdict};
use crate::report::render;

/// The note in the report of a run that hung.
const HUNG: &str =
    "the run did not end within its limit of real time; this report covers the time until then";

/// Maximum length of a panic's message for the runner, in bytes.
const MESSAGE_BYTES_MAX: usize = 4096;

/// If this process was started for a run, executes it and returns the exit code.
///
/// A program that runs itself with a [`Runner`](super::Runner) calls this function first.
#[must_use]
pub fn child(system: Sut) -> Option<ExitCode> {
    let job = env::var(JOB).ok()?;
    Some(play(&job, system).unwrap_or_else(|error| {
        eprintln!("cannot play {job}: {error}");
        ExitCode::FAILURE
    }))
}

fn play(job: &str, system: Sut) -> Result<ExitCode, Box<dyn Error>> {
    let job: Job = serde_json::from_str(job)?;
    if let Some(file) = &job.start {
        crate::play::scenario::start_from(system, file)?;
    }
    let recorder = Recorder::new(job.report.is_some());
    let excused = report_panics(recorder.clone());
    let hang_report = HangReport::default();
    let first_line = follow_runner(hang_report.clone());
    let part = match &job.play {
        Play::Seed { piece, seed } => match Piece::find(system, piece)? {
            Piece::Scenario(scenario) => Part::Script(Script::Seed(scenario, *seed)),
            Piece::Selftest(selftest) => {
                Part::Selftest(selftest, *seed, selftest.draw(system, *seed))
            }
        },
        Play::Schedule => {
            let schedule = Schedule::parse(&first_line.recv()?)?;
            match Selftest::find(&schedule.scenario) {
                Some(test) => Part::Selftest(test, schedule.seed, Some(schedule)),
                None => Part::Script(Script::Schedule(Box::new(schedule))),
            }
        }
    };
    let (name, seed) = part.name();
    let trace_lines = job.trace.is_some();
    let command = run_command(system, &name, seed);
    let hung = {
        let (job, recorder) = (job.clone(), recorder.clone());
        let frame = frame(&name, seed, command.clone());
        move || recorder.finish_hung(frame, HUNG).map_or(Ok(()), |page| report(&job, page))
    };
    *hang_report.lock() = Some(Box::new(hung));
    let play = || part.play(system, trace_lines, recorder.clone());
    // `AssertUnwindSafe` is justified: of the run's state, only the recorder is used after a panic,
    // and it is designed for that.
    let played = panic::catch_unwind(AssertUnwindSafe(play)).unwrap_or_else(|panic| {
        let _lock = hang_report.cancel();
        if excused.load(Ordering::Relaxed) {
            let played = Played::unrecoverable();
            played.outcome.coverage.use_exemption(ASSERTION_AFTER_FORK.name());
            return played;
        }
        if let Some(recording) = recorder.finish_crashed(frame(&name, seed, command))
            && let Err(error) = report(&job, recording)
        {
            eprintln!("cannot write the report: {error}");
        }
        panic::resume_unwind(panic)
    });
    let Played { outcome, trace, recording } = played;
    if let Some(path) = &job.trace {
        write_lines(path, &trace)?;
    }
    if let Some(recording) = recording {
        let _lock = hang_report.cancel();
        report(&job, recording)?;
    }
    let exit = match &outcome.verdict {
        Verdict::Clean | Verdict::Unrecoverable => ExitCode::SUCCESS,
        Verdict::Violated(violation) => ExitCode::from(match violation.broken {
            Broken::Safety => EXIT_SAFETY,
            Broken::Liveness => EXIT_LIVENESS,
        }),
    };
    send(&Message::Outcome(outcome))?;
    Ok(exit)
}

/// Sends panics to the runner and to `recorder`, and still prints them. Returns a flag that turns
/// true if the first panic [is excused](is_excused).
fn report_panics(recorder: Recorder) -> Arc<AtomicBool> {
    let (print, excused) = (panic::take_hook(), Arc::new(AtomicBool::new(false)));
    let first_is_excused = Arc::clone(&excused);
    let panicked = AtomicBool::new(false);
    panic::set_hook(Box::new(move |info| {
        let panic = panic_of(info);
        let is_first = !panicked.swap(true, Ordering::Relaxed);
        if is_first && is_excused(&panic, recorder.has_forked()) {
            first_is_excused.store(true, Ordering::Relaxed);
        }
        if first_is_excused.load(Ordering::Relaxed) {
            return;
        }
        let what = format!("{}\nat {}", panic.message, panic.place);
        // An error means that the runner is gone.
        _ = send(&Message::Panic(panic));
        recorder.crash(&what);
        print(info);
    }));
    excused
}

/// Whether the panic shows only that the cluster lost more data than Raft tolerates.
///
/// With debug assertions, openraft asserts that a leader has all committed entries. The assertion
/// can fail after a majority of the data directories were rolled back. A node then gets a snapshot
/// that contradicts its log. Builds without debug assertions install the snapshot, and the cluster
/// has one history again. (Found by simulation: swarm, seed 40000000527.)
///
/// The assertion in openraft's `log_state_reader.rs` is not excused. It fails if a node accepts
/// other entries in place of committed ones. In a build without debug assertions, the node would
/// serve a mixture of two histories. Nodes must prevent this even after a fork.
fn is_excused(panic: &Panic, has_forked: bool) -> bool {
    // One openraft assertion has a message that starts with `leader.vote(`. It fails if a leader
    // learns of its own candidacy in a later term, which a rollback erased from its disk. (Found by
    // simulation: fleet, seed 83000000019.)
    let is_assertion = ["assertion", "leader.vote("].iter().any(|it| panic.message.starts_with(it));
    let replaces_committed = panic.place.contains("/log_state_reader.rs");
    has_forked && is_assertion && panic.place.contains("/openraft-") && !replaces_committed
}

/// The run to execute.
enum Part {
    Script(Script),
    Selftest(Selftest, u64, Option<Schedule>),
}

impl Part {
    /// The name and the seed.
    fn name(&self) -> (String, u64) {
        match self {
            Self::Script(script) => script.name(),
            Self::Selftest(selftest, seed, _) => (selftest.name().to_owned(), *seed),
        }
    }

    fn play(self, system: Sut, trace_lines: bool, recorder: Recorder) -> Played {
        match self {
            Self::Script(script) => play_recorded(system, script, trace_lines, recorder),
            Self::Selftest(selftest, seed, schedule) => {
                selftest.play(seed, schedule.as_ref(), trace_lines, &recorder)
            }
        }
    }
}

/// Writes `recording` as a page, if the job requests a report.
fn report(job: &Job, mut recording: Recording) -> io::Result<()> {
    let Some(path) = &job.report else { return Ok(()) };
    if let Some(command) = &job.command {
        recording.command.clone_from(command);
    }
    recording.build.clone_from(&job.build);
    std::fs::write(path, render(&recording))?;
    send(&Message::Report)
}

/// Writes the report of a run that hangs.
type WriteReport = Box<dyn FnOnce() -> io::Result<()> + Send>;

/// The function that writes the report when the runner stops waiting. The lock is held while a
/// report is written, because the run may still end during this time.
#[derive(Clone, Default)]
struct HangReport(Arc<Mutex<Option<WriteReport>>>);

impl HangReport {
    fn lock(&self) -> MutexGuard<'_, Option<WriteReport>> {
        self.0.lock()
    }

    /// Removes the function. If the function is running, this call never returns, because the
    /// process ends afterwards.
    fn cancel(&self) -> MutexGuard<'_, Option<WriteReport>> {
        let mut write = self.lock();
        *write = None;
        write
    }
}

/// Waits in the background for the end of standard input, which means that the runner is gone or
/// has stopped waiting. Then writes the report, for at most [`HANG_REPORT_TIME`], and ends the
/// process. Returns a channel for the first line of standard input.
fn follow_runner(hang_report: HangReport) -> mpsc::Receiver<String> {
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || {
        let mut input = BufReader::new(io::stdin());
        let mut line = String::new();
        if input.read_line(&mut line).is_ok_and(|length| length > 0) {
            _ = sender.send(line);
            while input.read(&mut [0; 64]).is_ok_and(|length| length > 0) {}
        }
        std::thread::spawn(move || {
            let mut write = hang_report.lock();
            if let Some(Err(error)) = write.take().map(|write| write()) {
                eprintln!("cannot write the report: {error}");
            }
            // The lock is still held, so no other thread writes a report now.
            std::process::exit(1);
        });
        std::thread::sleep(HANG_REPORT_TIME);
        std::process::exit(1);
    });
    receiver
}

fn send(message: &Message) -> io::Result<()> {
    let line = serde_json::to_string(message)?;
    let mut output = io::stdout().lock();
    // The message needs its own line, even after output without a line break.
    writeln!(output, "\n{MARK}{line}")?;
    output.flush()
}

fn panic_of(info: &panic::PanicHookInfo<'_>) -> Panic {
    let message = info.payload_as_str().unwrap_or("(no message)");
    let mut message =
        foreign::explain(message, info.location()).unwrap_or_else(|| message.to_owned());
    if message.len() > MESSAGE_BYTES_MAX {
        message.truncate(message.floor_char_boundary(MESSAGE_BYTES_MAX));
        message.push('…');
    }
    let place = info.location().map_or_else(|| "an unknown place".to_owned(), ToString::to_string);
    // Strip the path of cargo's registry, which differs between machines.
    let in_registry = place.split_once("/registry/src/").and_then(|(_, file)| file.split_once('/'));
    let place = in_registry.map_or(&*place, |(_, file)| file).to_owned();
    Panic { message, place }
}

fn write_lines(path: &Path, lines: &[String]) -> io::Result<()> {
    let mut file = BufWriter::new(File::create(path)?);
    for line in lines {
        writeln!(file, "{line}")?;
    }
    file.flush()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_assertions_of_openraft_after_a_fork_are_excused() {
        let panic = |message: &str, place: &str| Panic {
            message: message.to_owned(),
            place: place.to_owned(),
        };
        let asserted =
            panic("assertion failed: a > b", "/registry/openraft-0.10.0/src/engine.rs:1:2");
        assert!(is_excused(&asserted, true));
        assert!(!is_excused(&asserted, false), "the history has not forked");
        let replaced = "/registry/openraft-0.10.0/src/raft_state/log_state_reader.rs:25:13";
        assert!(!is_excused(&panic(&asserted.message, replaced), true));
        assert!(!is_excused(
            &panic("assertion failed: a > b", "src/cluster/raft/log/mod.rs:1:2"),
            true
        ));
        assert!(!is_excused(&panic("index out of bounds", &asserted.place), true));
    }
}
