//! The log of a node's process, on standard error: best effort.
//!
//! Standard error may be full (`2>/dev/full`), closed (`2> >(head)`), or a pipe that its reader
//! does not empty. None of these may panic, block or stop a node. So a separate thread writes the
//! lines. New lines are dropped while the queue holds [`QUEUE_BYTES_MAX`] bytes. Once the output
//! works again, a line says how many were lost.
//!
//! A panic ends the process, because a node must not continue without one of its tasks. Panics of
//! the storage engine are an exception: its caller catches them.

use std::io::{self, IsTerminal, Write};
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::subscriber::NoSubscriber;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use yakt_base::program_name::PROGRAM;

use super::recent::RecentLines;

/// The bytes that may wait to be written: about 50,000 lines.
const QUEUE_BYTES_MAX: usize = 8 << 20;

/// The thread writes immediately this many times a second, and then pauses after each time. A busy
/// node logs each change, and must not wake the thread for each line.
const PROMPT_WRITES: u32 = 100;
const WRITE_PAUSE: Duration = Duration::from_millis(5);

/// A pipe keeps a write of this size whole, even if several processes share it.
const WRITE_BYTES: usize = 4_096;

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
    queue: Arc<Mutex<Queue>>,
    /// Wakes the thread.
    bell: SyncSender<()>,
}

#[derive(Debug, Default)]
struct Queue {
    /// The text of each write, and its number of lines.
    pieces: Vec<(Vec<u8>, usize)>,
    /// The bytes that are not written yet, including those that the thread has taken.
    bytes: usize,
    /// The lines that were dropped, and not yet reported.
    lost: usize,
}

impl LogFormat {
    /// A line for an error that cannot pass through `tracing`.
    fn error_line(self, text: &str) -> String {
        match self {
            Self::Text => format!("{text}\n"),
            Self::Json => format!("{}\n", serde_json::json!({ "level": "ERROR", "message": text })),
        }
    }
}

/// Writes the queued lines, and then the number of lost ones.
fn drain(queue: &Mutex<Queue>, output: &mut impl Write, format: LogFormat) {
    let mut write = |text: &[u8]| output.write_all(text).and_then(|()| output.flush()).is_ok();
    let pieces = std::mem::take(&mut queue.lock().pieces);
    let failed: usize = pieces.iter().filter(|it| !write(&it.0)).map(|it| it.1).sum();
    let lost = failed + std::mem::take(&mut queue.lock().lost);
    let text =
        || format!("{PROGRAM}: {lost} log lines were lost; standard error was slow or failed");
    let is_reported = lost == 0 || write(format.error_line(&text()).as_bytes());
    let mut queue = queue.lock();
    queue.lost += if is_reported { 0 } else { lost };
    queue.bytes -= pieces.iter().map(|it| it.0.len()).sum::<usize>();
}

impl Log {
    /// Starts the log with the filter in `RUST_LOG`, or with `default_filter`. From then on, a
    /// panic ends the process.
    ///
    /// A filter is a list like `warn,yakt=info`. `EnvFilter` could also select by a span's fields,
    /// but it needs two crates for regular expressions. They take longer to build than the rest of
    /// the log.
    pub fn start(default_filter: &str, format: LogFormat) -> io::Result<Self> {
        let log = Self::to(io::stderr(), format)?;
        let asked = std::env::var("RUST_LOG").ok().and_then(|filter| filter.parse().ok());
        let filter: Targets = match asked {
            Some(filter) => filter,
            None => default_filter.parse().map_err(io::Error::other)?,
        };
        let lines =
            tracing_subscriber::fmt().with_max_level(LevelFilter::TRACE).with_writer(log.clone());
        let was_free = tracing::dispatcher::get_default(tracing::Dispatch::is::<NoSubscriber>);
        let started = match format {
            LogFormat::Text => lines
                .with_ansi(has_colors(&io::stderr()))
                .finish()
                .with(RecentLines)
                .with(filter)
                .try_init(),
            LogFormat::Json => {
                lines.json().flatten_event(true).finish().with(RecentLines).with(filter).try_init()
            }
        };
        // The only other error is that the program has its own logger for the crate `log`.
        if !was_free {
            started.map_err(io::Error::other)?;
        }
        let panic_log = log.clone();
        std::panic::set_hook(Box::new(move |panic| {
            if yakt_base::caught::panics_are_caught() {
                yakt_base::caught::note_place(panic);
            } else {
                let text = format!("{PROGRAM}: {panic}\n{}", std::backtrace::Backtrace::capture());
                panic_log.queue(format.error_line(&text).as_bytes());
                panic_log.flush();
                std::process::exit(PANIC_STATUS);
            }
        }));
        Ok(log)
    }

    fn to(mut output: impl Write + Send + 'static, format: LogFormat) -> io::Result<Self> {
        let (bell, rings) = sync_channel(1);
        let log = Self { queue: Arc::default(), bell };
        let queue = Arc::clone(&log.queue);
        let work = move || {
            let (mut begun, mut writes) = (Instant::now(), 0);
            for () in rings {
                drain(&queue, &mut output, format);
                writes += 1;
                if begun.elapsed() > Duration::from_secs(1) {
                    (begun, writes) = (Instant::now(), 0);
                } else if writes > PROMPT_WRITES {
                    std::thread::sleep(WRITE_PAUSE);
                }
            }
        };
        std::thread::Builder::new().name("yakt-log".to_owned()).spawn(work)?;
        Ok(log)
    }

    fn queue(&self, line: &[u8]) {
        let mut queue = self.queue.lock();
        if queue.bytes + line.len() > QUEUE_BYTES_MAX {
            queue.lost += 1;
        } else {
            queue.bytes += line.len();
            match queue.pieces.last_mut().filter(|it| it.0.len() + line.len() <= WRITE_BYTES) {
                Some((text, lines)) => {
                    text.extend_from_slice(line);
                    *lines += 1;
                }
                None => queue.pieces.push((line.to_vec(), 1)),
            }
        }
        drop(queue);
        // If the channel is full, the thread looks at the queue again anyway.
        let _ = self.bell.try_send(());
    }

    /// Waits briefly for all queued lines to be written.
    pub fn flush(&self) {
        let deadline = Instant::now() + FLUSH_LIMIT;
        while self.queue.lock().bytes > 0 && Instant::now() < deadline {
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
    fn a_stuck_or_failed_output_blocks_nothing_and_lost_lines_are_counted() {
        let (permit, permits) = mpsc::channel();
        let (written, pieces) = mpsc::channel();
        let mut log = Log::to(Output(permits, written), LogFormat::Text).unwrap();
        let (line, sent) = ("x".repeat(999) + "\n", QUEUE_BYTES_MAX / 500);
        for _ in 0..sent {
            log.write_all(line.as_bytes()).unwrap();
        }
        assert!(log.queue.lock().bytes <= QUEUE_BYTES_MAX);
        permit.send(Err(io::ErrorKind::BrokenPipe.into())).unwrap();
        drop((permit, log));
        let text = String::from_utf8(pieces.iter().collect::<Vec<_>>().concat()).unwrap();
        let (kept, notes): (Vec<_>, Vec<_>) = text.lines().partition(|it| it.starts_with('x'));
        let lost: usize = notes[0].split(' ').nth(1).unwrap().parse().unwrap();
        assert_eq!((kept.len() + lost, notes.len()), (sent, 1));
        assert!(kept.len() > sent / 3);
    }

    /// The panic hook belongs to the whole process, so the test runs itself again as a child.
    #[test]
    fn a_panic_in_a_task_ends_the_process_unless_it_is_caught() {
        const CHILD: &str = "YAKT_TEST_PANICS";
        if std::env::var_os(CHILD).is_some() {
            Log::start("warn", LogFormat::Text).unwrap();
            yakt_cluster::env::catch_panic(|| panic!("a damaged page")).unwrap_err();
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
