//! Runs that fail on purpose. They test the runner, not YAKt.
//!
//! Selftests are not scenarios, and `list` does not show them. `cargo sim run --scenario
//! selftest-panic --seed 1` shows the output of a crash. `sim/tests/` uses them to check that the
//! runner detects every kind of failure. Each selftest records 100 events. If it crashes, hangs or
//! diverges, it does so in the middle of them.

use std::time::Duration;

use crate::faults::Schedule;
use crate::play::scenario::Sut;
use crate::play::{self, Played};
use crate::record::coverage::{Coverage, Site};
use crate::record::recorder::{Recorder, frame, verdict};
use crate::record::recording::Recording;
use crate::record::{Outcome, Summary, Verdict, Violation};
use crate::world::runtime::simulate;
use crate::world::trace::Trace;

/// Number of events that every selftest records.
const EVENTS: u64 = 100;

/// The index of the event at which a selftest crashes, hangs or diverges.
const FAILS_AT: u64 = 50;

/// Number of lines that [`Selftest::Flood`] prints to each stream. They exceed a pipe's buffer.
const FLOOD_LINES: u64 = 20_000;

macro_rules! selftests {
    ($($(#[$doc:meta])* $name:ident = $text:literal,)*) => {
        /// A run that fails on purpose. Each kind fails in a different way.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Selftest { $($(#[$doc])* $name),* }

        impl Selftest {
            /// All selftests.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The name of the selftest.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$name => concat!("selftest-", $text)),* }
            }
        }
    };
}

selftests! {
    /// It does not fail.
    Clean = "clean",
    /// The run is unrecoverable.
    Unrecoverable = "unrecoverable",
    /// It violates safety.
    Safety = "safety",
    /// It violates liveness.
    Liveness = "liveness",
    /// It violates safety if its schedule contains at least one fault and one operation. This is
    /// the only selftest with a schedule.
    Meeting = "meeting",
    /// It panics.
    Panic = "panic",
    /// It calls tokio's runtime, which does not exist here.
    Tokio = "tokio",
    /// It aborts without a message.
    Abort = "abort",
    /// It never ends.
    Hang = "hang",
    /// It prints thousands of lines to both streams.
    Flood = "flood",
    /// It depends on more than its seed.
    Diverge = "diverge",
    /// It depends on more than its seed, but only if no trace is recorded.
    DivergeUnseen = "diverge-unseen",
}

impl Selftest {
    /// The selftest with this name.
    #[must_use]
    pub fn find(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|selftest| selftest.name() == name)
    }

    /// The schedule of `seed`. `None` for selftests without a schedule.
    pub(super) fn draw(self, system: Sut, seed: u64) -> Option<Schedule> {
        let drawn = match self {
            // This scenario generates every kind of fault.
            Self::Meeting => play::find(system, "standard")?.draw(seed)?,
            _ => return None,
        };
        Some(Schedule { scenario: self.name().to_owned(), ..drawn })
    }

    /// Runs the selftest.
    pub(super) fn play(
        self,
        seed: u64,
        schedule: Option<&Schedule>,
        trace_lines: bool,
        recorder: &Recorder,
    ) -> Played {
        let events = recorder.clone();
        let trace = simulate(seed, move || async move {
            let trace = Trace::new();
            if trace_lines {
                trace.keep_lines();
            }
            for event in 0..EVENTS {
                madsim::time::sleep(Duration::from_millis(10)).await;
                if event == FAILS_AT {
                    self.fail(seed, &trace, trace_lines);
                }
                events.note(None, "note", || format!("event {event} of seed {seed}"));
                trace.record(format_args!("event {event} of seed {seed}"));
            }
            trace
        });
        let outcome = match self {
            Self::Safety => Verdict::Violated(Violation::safety(format!(
                "seeds are kept: seed {seed} was lost"
            ))),
            Self::Liveness => {
                Verdict::Violated(Violation::liveness(format!("seed {seed} grows: it did not")))
            }
            Self::Meeting => meeting(schedule),
            Self::Unrecoverable => Verdict::Unrecoverable,
            _ => Verdict::Clean,
        };
        let coverage = Coverage::default();
        coverage.fire(Site::Recovery);
        let summary = Summary {
            operations: 2,
            leaders: 1,
            trace_hash: trace.hash(),
            trace_events: trace.events(),
            virtual_millis: 10 * EVENTS,
        };
        let said = match &outcome {
            Verdict::Clean => verdict("clean", ""),
            Verdict::Unrecoverable => verdict("unrecoverable", ""),
            Verdict::Violated(violation) => verdict(&violation.broken.to_string(), &violation.what),
        };
        let frame = Recording { verdict: said, ..frame(self.name(), seed, String::new()) };
        Played {
            outcome: Outcome { verdict: outcome, summary, coverage },
            trace: trace.lines(),
            recording: recorder.is_on().then(|| recorder.finish(frame, &[], &[])),
        }
    }

    #[expect(clippy::disallowed_methods, reason = "a selftest shows the consequence")]
    fn fail(self, seed: u64, trace: &Trace, trace_lines: bool) {
        match self {
            Self::Panic => panic!("seed {seed} panics"),
            Self::Tokio => drop(tokio::time::sleep(Duration::ZERO)),
            Self::Abort => std::process::abort(),
            Self::Hang => loop {
                std::hint::spin_loop();
            },
            Self::Flood => {
                for line in 0..FLOOD_LINES {
                    println!("line {line} of the flood");
                    eprintln!("line {line} of the flood");
                }
            }
            Self::Diverge => trace.record(format_args!("process {}", std::process::id())),
            Self::DivergeUnseen if !trace_lines => {
                trace.record(format_args!("process {}", std::process::id()));
            }
            _ => {}
        }
    }
}

/// The verdict of [`Selftest::Meeting`] on `schedule`.
fn meeting(schedule: Option<&Schedule>) -> Verdict {
    let Some(schedule) = schedule else { return Verdict::Clean };
    let operations: usize = schedule.clients.iter().map(Vec::len).sum();
    match (schedule.faults.len(), operations) {
        (0, _) | (_, 0) => Verdict::Clean,
        (faults, operations) => Verdict::Violated(Violation::safety(format!(
            "faults and operations: {faults} met {operations} operations"
        ))),
    }
}
