//! The last log lines of this library in this process, for reports. The program's log adds them.

use std::collections::VecDeque;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use yakt_base::machine::Timestamp;

/// Number of lines that are kept of the audit log, and of all other targets together. A busy audit
/// log must not push out the rare lines.
const LINES_MAX: [usize; 2] = [200, 1_000];

/// The crates of this library that write lines. A service's crate may have a similar name.
const CRATES: [&str; 4] = ["yakt", "yakt_cli", "yakt_cluster", "yakt_controller"];

static LINES: Mutex<[VecDeque<LogLine>; 2]> = Mutex::new([const { VecDeque::new() }; 2]);

/// One line of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogLine {
    /// The time on the node's wall clock.
    pub time: Timestamp,
    /// `INFO`, `WARN` or `ERROR`.
    pub level: String,
    /// The module that wrote it.
    pub target: String,
    /// The message, and the fields.
    pub text: String,
}

impl LogLine {
    /// Whether this library writes the lines with this `target`.
    pub fn is_of_library(target: &str) -> bool {
        target.split_once("::").is_some_and(|(name, _)| CRATES.contains(&name))
    }

    /// Keeps this line, and forgets the oldest one.
    pub fn keep(self) {
        let lane = usize::from(self.target != "yakt::audit");
        let lines = &mut LINES.lock()[lane];
        if lines.len() == LINES_MAX[lane] {
            lines.pop_front();
        }
        lines.push_back(self);
    }

    /// The kept lines, the oldest first.
    pub(super) fn recent() -> Vec<Self> {
        let mut lines: Vec<_> = LINES.lock().iter().flatten().cloned().collect();
        lines.sort_by_key(|line| line.time);
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_of_a_service_with_a_similar_name_are_not_the_librarys() {
        assert!([module_path!(), "yakt::audit"].into_iter().all(LogLine::is_of_library));
        assert!(
            !["yakt", "yakt_ledger::pay", "openraft::core"].into_iter().any(LogLine::is_of_library)
        );
    }
}
