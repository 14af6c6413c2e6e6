//! Gives each run of a script its own process, without which a seed would not determine the run.
//!
//! The test starts its program again, with only itself selected. The child repeats the test up to
//! the same call, plays one seed, and exits. The parent prints the child's output as its own, and
//! continues the child's panic.

#![expect(clippy::disallowed_methods, reason = "this code is outside of the simulation")]

use std::cell::Cell;
use std::io::{self, BufRead, BufReader};
use std::process::{Command, Stdio};
use std::{env, panic, thread};

use crate::runner::foreign;

/// The variable with a child's job: the number of the call within the test, and the seed.
const JOB: &str = "YAKT_SIM_SCRIPT";

/// A child prints these marks around the script's output. Its [`Ending`] follows as JSON.
const BEGIN: &str = "yakt-sim> begin";
const END: &str = "yakt-sim> end ";

/// Futures are large without optimisation. This is the stack of a main thread.
const STACK_BYTES: usize = 8 << 20;

/// The error is the message of a panic.
type Ending = Result<(), String>;

thread_local! {
    /// The number of scripts that this test has begun.
    static CALLS: Cell<u64> = const { Cell::new(0) };
    static IS_SCRIPT: Cell<bool> = const { Cell::new(false) };
}

/// Calls `play` with each seed, in a new process and on a new thread.
#[track_caller]
pub(super) fn for_each_seed(seeds: &mut dyn Iterator<Item = u64>, play: &(dyn Fn(u64) + Sync)) {
    // Rust's test harness gives each test a thread with the test's name.
    let thread = thread::current();
    let Some(test) = thread.name().filter(|name| *name != "main" && !IS_SCRIPT.get()) else {
        panic!("call `Sim::run` on the thread of a `#[test]`, and not within another script");
    };
    let call = CALLS.replace(CALLS.get() + 1);
    if let Ok(job) = env::var(JOB) {
        let (wanted, seed): (u64, u64) = serde_json::from_str(&job).expect("the parent wrote it");
        if wanted == call {
            play_as_child(test, &|| play(seed));
        }
        return;
    }
    for seed in seeds {
        match run_child(test, call, seed) {
            Ok(Ok(())) => {}
            Ok(Err(message)) => {
                eprintln!("again: YAKT_SEED={seed} cargo test {test}");
                // The child has printed the panic with its place. This call prints nothing.
                panic::resume_unwind(Box::new(message));
            }
            Err(error) => panic!("seed {seed} has no result: {error}"),
        }
    }
}

fn run_child(test: &str, call: u64, seed: u64) -> io::Result<Ending> {
    let (output, writer) = io::pipe()?;
    let mut child = Command::new(env::current_exe()?)
        .args(["--exact", test, "--include-ignored", "--nocapture"])
        .env(JOB, format!("[{call},{seed}]"))
        .stdin(Stdio::piped())
        .stdout(writer.try_clone()?)
        .stderr(writer)
        .spawn()?;
    // `Some` until the script begins. The parent's own test has printed the same lines.
    let (mut earlier, mut ending) = (Some(Vec::new()), None);
    for line in BufReader::new(output).split(b'\n') {
        let line = String::from_utf8_lossy(&line?).into_owned();
        if line.ends_with(BEGIN) {
            earlier = None;
        } else if let Some(earlier) = &mut earlier {
            earlier.push(line);
        } else if let Some((rest, json)) = line.split_once(END) {
            print!("{rest}");
            ending = Some(serde_json::from_str(json)?);
        } else {
            println!("{line}");
        }
    }
    let status = child.wait()?;
    ending.ok_or_else(|| {
        io::Error::other(match earlier {
            Some(lines) => format!(
                "in a second process, the test `{test}` does not reach this call:\n{}",
                lines.join("\n")
            ),
            None => format!("the script's process has ended with {status}"),
        })
    })
}

fn play_as_child(test: &str, play: &(dyn Fn() + Sync)) -> ! {
    thread::spawn(|| {
        // The input ends or fails when the parent is gone.
        drop(io::copy(&mut io::stdin(), &mut io::sink()));
        std::process::exit(1);
    });
    let print = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        print(info);
        let message = info.payload_as_str().unwrap_or_default();
        if let Some(advice) = foreign::explain(message, info.location()) {
            eprintln!("note: {advice}");
        }
    }));
    println!("{BEGIN}");
    let played = thread::scope(|scope| {
        let thread = thread::Builder::new().name(test.to_owned()).stack_size(STACK_BYTES);
        let script = thread.spawn_scoped(scope, || {
            IS_SCRIPT.set(true);
            play();
        });
        script.expect("a thread can be started").join()
    });
    let ending: Ending = played.map_err(|panic| match panic.downcast::<String>() {
        Ok(message) => *message,
        Err(other) => other.downcast_ref::<&str>().copied().unwrap_or("(no message)").to_owned(),
    });
    println!("{END}{}", serde_json::json!(ending));
    std::process::exit(0)
}
