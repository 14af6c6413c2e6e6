//! The log of a node's process, on standard error: best effort.
//!
//! Standard error may be full (`2>/dev/full`), closed (`2> >(head)`), or a pipe that its reader
//! does not empty. None of these may panic, block or stop a node. So a separate thread writes the
//! lines and ignores errors. New lines are dropped while the queue holds [`LINES_MAX`] lines.
//!
//! A panic ends the process, because a node must not continue without one of its tasks. Panics of
//! the storage engine are an exception: its caller catches them.

use std::io::{self, IsTerminal, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{SyncSender, TrySendError, sync_channel};
use std::time::{Duration, Instant};

use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use crate::program_name::PROGRAM;

/// Lines that may wait to be written: about a megabyte.
const LINES_MAX: usize = 4_096;

/// How long an exiting process waits for queued lines to be written.
const FLUSH_LIMIT: Duration = Duration::from_secs(1);

/// How often `flush` checks whether the queue is empty.
const FLUSH_PAUSE: Duration = Duration::from_millis(5);

/// The exit status after a panic: Rust's own.
const PANIC_STATUS: i32 = 101;

/// Whether to write color codes to `output`: only to a terminal, and not if `NO_COLOR` is set
/// (<https://no-color.org>).
fn has_colors(output: &impl IsTerminal) -> bool {
    output.is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// The form of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
#[non_exhaustive]
pub enum LogFormat {
    /// A line for people
    Text,
    /// A JSON object with `timestamp`, `level`, `message`, `target` and the fields
    Json,
}

/// Sends lines to the thread that writes them. All clones share the thread.
#[derive(Clone, Debug)]
pub struct Log {
    lines: SyncSender<Vec<u8>>,
    /// Lines that are not written yet.
    waiting: Arc<AtomicUsize>,
}

impl Log {
    /// Starts the log with the filter in `RUST_LOG`, or with `default_filter`. From then on, a
    /// panic ends the process.
    ///
    /// A filter is a list like `warn,yakt=info`. `EnvFilter` could also select by a span's fields,
    /// but it needs two crates for regular expressions. They take longer to build than the rest of
    /// the log.
    pub fn start(default_filter: &str, format: LogFormat) -> io::Result<Self> {
        let log = Self::to(io::stderr())?;
        let asked = std::env::var("RUST_LOG").ok().and_then(|filter| filter.parse().ok());
        let filter: Targets = match asked {
            Some(filter) => filter,
            None => default_filter.parse().map_err(io::Error::other)?,
        };
        let lines =
            tracing_subscriber::fmt().with_max_level(LevelFilter::TRACE).with_writer(log.clone());
        let started = match format {
            LogFormat::Text => {
                lines.with_ansi(has_colors(&io::stderr())).finish().with(filter).try_init()
            }
            LogFormat::Json => lines.json().flatten_event(true).finish().with(filter).try_init(),
        };
        started.map_err(io::Error::other)?;
        let panic_log = log.clone();
        std::panic::set_hook(Box::new(move |panic| {
            if !crate::env::panics_are_caught() {
                let text = format!("{PROGRAM}: {panic}\n{}", std::backtrace::Backtrace::capture());
                match format {
                    LogFormat::Text => panic_log.line(&text),
                    LogFormat::Json => panic_log.line(
                        &serde_json::json!({ "level": "ERROR", "message": text }).to_string(),
                    ),
                }
                std::process::exit(PANIC_STATUS);
            }
        }));
        Ok(log)
    }

    fn to(mut output: impl Write + Send + 'static) -> io::Result<Self> {
        let (lines, queue) = sync_channel::<Vec<u8>>(LINES_MAX);
        let waiting = Arc::new(AtomicUsize::new(0));
        let written = Arc::clone(&waiting);
        let work = move || {
            for line in queue {
                let _ = output.write_all(&line).and_then(|()| output.flush());
                written.fetch_sub(1, Ordering::Release);
            }
        };
        std::thread::Builder::new().name("yakt-log".to_owned()).spawn(work)?;
        Ok(Self { lines, waiting })
    }

    fn queue(&self, line: &[u8]) {
        self.waiting.fetch_add(1, Ordering::Acquire);
        if let Err(TrySendError::Full(_) | TrySendError::Disconnected(_)) =
            self.lines.try_send(line.to_vec())
        {
            self.waiting.fetch_sub(1, Ordering::Release);
        }
    }

    /// Writes `text`, and waits up to [`FLUSH_LIMIT`] for all queued lines to be written.
    fn line(&self, text: &str) {
        self.queue(format!("{text}\n").as_bytes());
        self.flush();
    }

    /// Waits briefly for all queued lines to be written.
    pub fn flush(&self) {
        let deadline = Instant::now() + FLUSH_LIMIT;
        while self.waiting.load(Ordering::Acquire) > 0 && Instant::now() < deadline {
            std::thread::sleep(FLUSH_PAUSE);
        }
    }
}

/// `tracing` calls `write` once per event, so each call queues a complete line.
impl Write for Log {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.queue(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl MakeWriter<'_> for Log {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        self.clone()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    /// Passes each written line on to the test, which decides when a write returns, and whether it
    /// fails.
    struct Output(mpsc::Receiver<io::Result<()>>, mpsc::Sender<Vec<u8>>);

    impl Write for Output {
        fn write(&mut self, line: &[u8]) -> io::Result<usize> {
            self.0.recv().unwrap_or(Ok(()))?;
            let _ = self.1.send(line.to_vec());
            Ok(line.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn lines_after_a_failure_are_written_and_a_stuck_output_blocks_nothing() {
        let (permit, permits) = mpsc::channel();
        let (written, lines) = mpsc::channel();
        let mut log = Log::to(Output(permits, written)).unwrap();
        for line in ["first\n", "second\n"] {
            log.write_all(line.as_bytes()).unwrap();
        }
        permit.send(Err(io::ErrorKind::BrokenPipe.into())).unwrap();
        permit.send(Ok(())).unwrap();
        assert_eq!(lines.recv().unwrap(), b"second\n");
        for _ in 0..3 * LINES_MAX {
            log.write_all(b"dropped or kept\n").unwrap();
        }
        assert!(log.waiting.load(Ordering::Relaxed) <= LINES_MAX + 1);
        drop(permit);
    }

    /// The panic hook belongs to the whole process, so the test runs itself again as a child.
    #[test]
    fn a_panic_in_a_task_ends_the_process_unless_it_is_caught() {
        const CHILD: &str = "YAKT_TEST_PANICS";
        if std::env::var_os(CHILD).is_some() {
            Log::start("warn", LogFormat::Text).unwrap();
            crate::env::catch_panic(|| panic!("a damaged page")).unwrap_err();
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            // Without the hook, tokio would return the panic as an error, and the child would pass.
            runtime.block_on(runtime.spawn(async { panic!("a broken task") })).unwrap_err();
            return;
        }
        let child = std::process::Command::new(std::env::current_exe().unwrap())
            .arg("a_panic_in_a_task_ends_the_process")
            .env(CHILD, "1")
            .output()
            .unwrap();
        let log = String::from_utf8_lossy(&child.stderr);
        assert_eq!(child.status.code(), Some(PANIC_STATUS), "{log}");
        assert!(log.contains("a broken task") && !log.contains("a damaged page"), "{log}");
    }
}
