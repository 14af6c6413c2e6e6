//! The first difference between two runs of one seed.
//!
//! A sweep compares only the hashes of the traces. If they differ, the seed is run twice more, and
//! the full traces are written to files and compared. The files are kept for further investigation.

#![expect(clippy::disallowed_methods, reason = "traces are compared outside of any simulation")]

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;

use super::end::{Failure, Kind};
use super::{End, FinishedRun, Piece, Runner, Wants, Work};

/// Number of events that are shown before the first difference.
const BEFORE: usize = 5;

/// Number of events of each run that are shown from the first difference on.
const AFTER: usize = 5;

/// The first difference between two traces.
#[derive(Debug, PartialEq, Eq)]
struct Difference {
    /// The number of the first event that differs, counted from 0.
    event: u64,
    /// The last common events.
    before: Vec<String>,
    /// The next events of the first run.
    first: Vec<String>,
    /// The next events of the second run.
    second: Vec<String>,
}

/// Compares two runs of one seed, and returns their difference as a failure. `None` if the runs
/// agree, or if `first` hung.
///
/// A run that hung was killed by a wall-clock timeout, so it cannot be compared. If one of the two
/// runs hung, the pair counts as a hang.
pub(super) fn failure(first: &End, second: &End) -> Option<Failure> {
    let (kind, what) = match (first, second) {
        // The hang of the first run is already counted.
        (End::Hung(_), _) => return None,
        (_, End::Hung(limit)) => {
            let first = describe(first);
            let what = format!(
                "no end after {limit:?} of real time, although the first run of this seed ended: {first}"
            );
            (Kind::Hang, what)
        }
        _ if first.agrees_with(second) => return None,
        _ => {
            let (first, second) = (describe(first), describe(second));
            (Kind::NonDeterminism, format!("two runs of one seed differ: {first} and {second}"))
        }
    };
    Some(Failure { kind, what, place: None, output: String::new() })
}

fn describe(end: &End) -> String {
    let how = end
        .failure()
        .map_or_else(|| "no failure".to_owned(), |failure| failure.signature().to_string());
    end.outcome().map_or(how.clone(), |outcome| {
        let summary = &outcome.summary;
        format!("{how} with trace {:016x} of {} events", summary.trace_hash, summary.trace_events)
    })
}

/// Runs `seed` twice more with traces in `dir`, and describes their first difference.
pub(super) fn explain(runner: &Runner, piece: Piece, seed: u64, dir: &Path) -> io::Result<String> {
    std::fs::create_dir_all(dir)?;
    let play = |turn: u32| {
        let path = dir.join(format!("{}-{seed}-{turn}.trace", piece.name()));
        let wants = Wants { trace: Some(&path), ..Wants::default() };
        let FinishedRun { end, .. } = runner.run(&Work::Seed(piece, seed), wants)?;
        io::Result::Ok((path, end))
    };
    let ((first_path, first), (second_path, second)) = (play(1)?, play(2)?);
    if first.outcome().is_none() || second.outcome().is_none() {
        return Ok(format!(
            "played again: {} and {}; a run that crashes or hangs writes no trace",
            describe(&first),
            describe(&second)
        ));
    }
    let open = |path: &Path| io::Result::Ok(BufReader::new(File::open(path)?));
    let difference = first_difference(open(&first_path)?, open(&second_path)?)?;
    let (first_path, second_path) = (first_path.display(), second_path.display());
    let files = format!("whole traces: {first_path} {second_path}");
    Ok(match difference {
        Some(difference) => format!("{difference}{files}"),
        None if first.agrees_with(&second) => {
            format!("played again with traces, two runs agree: {}\n{files}", describe(&first))
        }
        None => format!(
            "played again, two runs have the same trace and end differently: {} and {}\n{files}",
            describe(&first),
            describe(&second)
        ),
    })
}

impl std::fmt::Display for Difference {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { event, before, first, second } = self;
        writeln!(
            f,
            "played again, the two runs differ: they diverge at event {event}; the events before it:"
        )?;
        for line in before {
            writeln!(f, "      {line}")?;
        }
        for (name, lines) in [("the first run", first), ("the second run", second)] {
            writeln!(f, "  {name} continues:")?;
            for line in lines {
                writeln!(f, "      {line}")?;
            }
            if lines.is_empty() {
                writeln!(f, "      (no further event)")?;
            }
        }
        Ok(())
    }
}

/// The first difference between two traces. Reads only as far as necessary.
fn first_difference(first: impl BufRead, second: impl BufRead) -> io::Result<Option<Difference>> {
    let (mut first, mut second) = (first.lines(), second.lines());
    let (mut event, mut before) = (0, VecDeque::new());
    loop {
        let (one, other) = (first.next().transpose()?, second.next().transpose()?);
        if one != other {
            let rest =
                |next: Option<String>, lines: &mut dyn Iterator<Item = io::Result<String>>| {
                    next.map(Ok).into_iter().chain(lines).take(AFTER).collect::<io::Result<_>>()
                };
            return Ok(Some(Difference {
                event,
                before: before.into(),
                first: rest(one, &mut first)?,
                second: rest(other, &mut second)?,
            }));
        }
        let Some(line) = one else { return Ok(None) };
        event += 1;
        before.push_back(line);
        if before.len() > BEFORE {
            before.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::record::coverage::Coverage;
    use crate::record::{Outcome, Summary, Verdict};

    fn trace(events: impl IntoIterator<Item = u64>) -> String {
        let lines: Vec<_> = events.into_iter().map(|event| format!("event {event}")).collect();
        lines.join("\n")
    }

    fn played(trace_hash: u64) -> End {
        let summary = Summary { trace_hash, ..Summary::default() };
        let (verdict, coverage) = (Verdict::Clean, Coverage::default());
        End::Played(Box::new(Outcome { verdict, summary, coverage }))
    }

    #[test]
    fn two_runs_that_differ_are_a_failure_and_two_that_agree_are_none() {
        assert_eq!(failure(&played(1), &played(1)), None);
        assert_eq!(failure(&played(1), &played(2)).unwrap().kind, Kind::NonDeterminism);
    }

    /// This was a bug: a second run that hung was treated as equal to a clean first run, so the
    /// hang was not reported.
    #[test]
    fn a_pair_with_a_hang_fails_once_as_a_hang() {
        let hung = End::Hung(Duration::from_mins(3));
        let kinds = |first: &End, second: &End| {
            let failures = first.failure().into_iter().chain(failure(first, second));
            failures.map(|failure| failure.kind).collect::<Vec<_>>()
        };
        assert_eq!(kinds(&played(1), &hung), [Kind::Hang]);
        assert_eq!(kinds(&hung, &played(1)), [Kind::Hang]);
        assert_eq!(kinds(&hung, &hung), [Kind::Hang]);
        let second = failure(&played(1), &hung).unwrap();
        assert_eq!(second.signature(), hung.failure().unwrap().signature());
    }

    fn difference(first: &str, second: &str) -> Option<Difference> {
        first_difference(first.as_bytes(), second.as_bytes()).unwrap()
    }

    #[test]
    fn the_first_difference_is_shown_in_its_context() {
        let found = difference(&trace(0..20), &trace((0..10).chain(100..102))).unwrap();
        assert_eq!(found.event, 10);
        assert_eq!(found.before, ["event 5", "event 6", "event 7", "event 8", "event 9"]);
        assert_eq!(found.first, ["event 10", "event 11", "event 12", "event 13", "event 14"]);
        assert_eq!(found.second, ["event 100", "event 101"]);
        let text = found.to_string();
        assert!(text.contains("they diverge at event 10"), "{text}");
    }

    #[test]
    fn a_trace_that_ends_early_differs() {
        let found = difference(&trace(0..3), &trace(0..2)).unwrap();
        assert_eq!((found.event, found.second.len()), (2, 0));
        assert!(found.to_string().contains("no further event"));
    }

    #[test]
    fn equal_traces_do_not_differ() {
        assert_eq!(difference(&trace(0..50), &trace(0..50)), None);
        assert_eq!(difference("", ""), None);
    }
}
