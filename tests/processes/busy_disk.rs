//! Tests share a disk, so `health` may rightly report a slow one for a few seconds.

use std::process::{Command, Output};
use std::time::{Duration, Instant};

/// An idle node syncs every 5 s, and judges its disk by the last five syncs.
const PATIENCE: Duration = Duration::from_mins(1);

/// Whether `text` reports a slow disk.
pub(crate) fn is_reported(text: &str) -> bool {
    text.contains("slow disk: a sync takes")
}

/// Runs `command`. Repeats it only while it fails with the report of a slow disk.
pub(crate) fn output(command: &mut Command) -> Output {
    let begun = Instant::now();
    loop {
        let output = command.output().expect("the program");
        let is_slow = is_reported(&String::from_utf8_lossy(&output.stdout));
        if output.status.success() || !is_slow || begun.elapsed() > PATIENCE {
            return output;
        }
        std::thread::sleep(Duration::from_millis(250));
    }
}
