//! A *sweep* runs many seeds in parallel. Some seeds run twice, to detect non-determinism.
//!
//! A sweep continues after failures, so that a common failure does not hide a rare one. It ends
//! when every seed was run, when its time is up, or when enough runs have failed. Seeds start in
//! order, and each seed is run on all scenarios before the next one. A run that has started always
//! continues to its end.

#![expect(clippy::disallowed_methods, reason = "the runner is not simulated")]

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use serde::Serialize;

use super::groups::{Case, Groups};
use super::{End, Failure, FinishedRun, Kind, Piece, Runner, Seeds, Wants, Work, diverge, process};
use crate::play::scenario::{Sut, run_command};
use crate::record::coverage::{Coverage, Site};
use crate::record::{Outcome, UNDECIDED_ADVICE, Verdict};

/// Maximum number of non-deterministic runs that a sweep investigates. Each investigation needs two
/// more runs, and disk space for their traces.
const EXPLANATIONS_MAX: u32 = 5;

/// Maximum number of ended runs that wait to be counted.
const QUEUE: usize = 64;

/// The interval of [`Event::Tick`] while no run ends.
const TICK: Duration = Duration::from_millis(500);

/// The runs of a sweep.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The scenarios. Each seed is run on all of them.
    pub pieces: Vec<Piece>,
    /// The seeds.
    pub seeds: Seeds,
    /// Every n-th seed is run twice, beginning with the first, and the traces are compared. The
    /// value 0 disables second runs.
    pub twice_every: u64,
    /// The time after which no new run starts.
    pub time: Option<Duration>,
    /// The number of failed runs after which no new run starts.
    pub failures_max: Option<u64>,
    /// The directory for the traces of runs that differ. It is created when it is needed.
    pub traces: PathBuf,
}

/// The reason why a sweep ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Stopped {
    /// Every seed was run.
    #[default]
    Done,
    /// Its time was up.
    Time,
    /// Enough runs had failed.
    Failures,
}

/// The results of a sweep so far.
#[derive(Clone, Debug, Default)]
pub struct Sweep {
    /// The number of runs. A run that was repeated counts once.
    pub runs: u64,
    /// The number of runs that were repeated.
    pub twice: u64,
    /// The number of runs that failed.
    pub failed: u64,
    /// The number of runs that were unrecoverable and did not fail.
    pub unrecoverable: u64,
    /// The number of runs that did not fail, but are
    /// [undecided](crate::record::Outcome::undecided). They do not count as unrecoverable.
    pub undecided: u64,
    /// The first of these runs to end, and its check that gave up.
    pub first_undecided: Option<(Case, String)>,
    /// The number of client operations that were answered.
    pub operations: u64,
    /// The number of terms that had a leader.
    pub leaders: u64,
    /// The virtual time of all runs.
    pub virtual_time: Duration,
    /// The virtual time of all processes, including second runs.
    pub virtual_time_played: Duration,
    /// The processor time of all processes of this sweep. If the operating system does not report
    /// it, this is the sum of their wall-clock times.
    pub core_time: Duration,
    process_time: Duration,
    /// The real time of the sweep.
    pub elapsed: Duration,
    /// The coverage sites that the runs reached.
    pub coverage: Coverage,
    /// The failures.
    pub groups: Groups,
    /// The reason why the sweep ended.
    pub stopped: Stopped,
}

/// An event of a sweep, for the argument `watch` of [`Runner::sweep`].
#[derive(Debug)]
pub enum Event<'a> {
    /// No run has ended for half a second.
    Tick,
    /// A run ended.
    Ended,
    /// A run failed with a new signature.
    Failed(Case, &'a Failure),
}

/// A run, and the second run of the same seed, if any.
struct Attempt {
    case: Case,
    first: FinishedRun,
    second: Option<FinishedRun>,
    /// The difference between the two runs.
    difference: Option<Failure>,
}

impl Plan {
    /// The number of runs in the plan.
    pub fn runs(&self) -> u64 {
        self.seeds.count.saturating_mul(self.pieces.len() as u64)
    }

    /// The system of each scenario. Selftests simulate `default`.
    fn systems(&self, default: Sut) -> impl Iterator<Item = Sut> {
        self.pieces.iter().map(move |piece| piece.system(default))
    }

    /// The run at this index, and whether it is repeated.
    fn pick(&self, place: u64) -> Option<(Piece, u64, bool)> {
        if place >= self.runs() {
            return None;
        }
        let pieces = self.pieces.len() as u64;
        let step = place / pieces;
        let piece = self.pieces[usize::try_from(place % pieces).ok()?];
        Some((piece, self.seeds.at(step), step.checked_rem(self.twice_every) == Some(0)))
    }
}

impl Sweep {
    fn count(&mut self, attempt: Attempt, watch: &mut dyn FnMut(&Self, Event<'_>)) {
        let Attempt { case, first, second, difference } = attempt;
        self.runs += 1;
        self.twice += u64::from(second.is_some());
        for run in std::iter::once(&first).chain(&second) {
            self.process_time += run.took;
            let millis = run.end.outcome().map_or(0, |outcome| outcome.summary.virtual_millis);
            self.virtual_time_played += Duration::from_millis(millis);
        }
        let mut is_unrecoverable = false;
        if let Some(outcome) = first.end.outcome() {
            is_unrecoverable = outcome.verdict == Verdict::Unrecoverable;
            self.operations += outcome.summary.operations;
            self.leaders += outcome.summary.leaders;
            self.virtual_time += Duration::from_millis(outcome.summary.virtual_millis);
            self.coverage.merge(&outcome.coverage);
        }
        let failures: Vec<_> = first.end.failure().into_iter().chain(difference).collect();
        self.failed += u64::from(!failures.is_empty());
        match first.end.outcome().and_then(Outcome::undecided) {
            _ if !failures.is_empty() => {}
            Some(what) => {
                self.undecided += 1;
                self.first_undecided.get_or_insert((case, what));
            }
            None => self.unrecoverable += u64::from(is_unrecoverable),
        }
        for failure in failures {
            if self.groups.add(case, failure.clone()) {
                watch(self, Event::Failed(case, &failure));
            }
        }
    }

    /// The undecided runs of `system` and their remedy, as lines of text. Empty if there are none.
    pub(crate) fn undecided_text(&self, system: Sut) -> String {
        let Some((case, what)) = &self.first_undecided else { return String::new() };
        let command = run_command(system, case.scenario, case.seed);
        let runs = self.undecided;
        format!(
            "{what}\n  {runs} of {} runs; one of them: {command}\n{UNDECIDED_ADVICE}\n\n",
            self.runs
        )
    }

    /// The coverage sites of `system` that should have fired in a sweep of this size, but did not.
    #[must_use]
    pub fn missing(&self, system: Sut, plan: &Plan) -> Vec<Site> {
        let has_all_faults = plan
            .pieces
            .iter()
            .any(|piece| matches!(piece, Piece::Scenario(it) if it.has_all_faults));
        let mut missing = self.coverage.missing(self.seeds(plan));
        missing.retain(|site| has_all_faults || !site.needs_all_faults());
        missing.retain(|site| plan.systems(system).any(|system| system.reaches(*site)));
        missing
    }

    /// The `sometimes!` conditions that should have been true at least once in a sweep of this
    /// size, but never were.
    #[must_use]
    pub fn missing_declared(&self, system: Sut, plan: &Plan) -> Vec<String> {
        self.coverage.missing_declared(self.seeds(plan), system.required_sites())
    }

    /// The API coverage points of `system` that clients should have reached in a sweep of this
    /// size, but did not.
    #[must_use]
    pub fn missing_points(&self, system: Sut, plan: &Plan) -> Vec<String> {
        let due = plan.systems(system).flat_map(|system| system.points_due(self.seeds(plan)));
        let due: BTreeSet<_> = due.collect();
        self.coverage.missing_points(due.into_iter().collect())
    }

    /// The number of seeds that were run on each scenario.
    fn seeds(&self, plan: &Plan) -> u64 {
        self.runs / (plan.pieces.len() as u64).max(1)
    }

    /// Runs per second of real time, not counting repeats.
    #[expect(clippy::cast_precision_loss, reason = "the rate is only printed")]
    pub fn per_second(&self) -> f64 {
        self.runs as f64 / self.elapsed.as_secs_f64().max(1e-3)
    }

    /// Simulated seconds per second of CPU time.
    #[expect(clippy::cast_precision_loss, reason = "the rate is only printed")]
    pub fn virtual_per_core(&self) -> f64 {
        let millis = |duration: Duration| duration.as_millis() as f64;
        millis(self.virtual_time_played) / millis(self.core_time).max(1.0)
    }
}

/// The state that the threads of a sweep share.
struct Shared<'a> {
    runner: &'a Runner,
    plan: &'a Plan,
    started: Instant,
    /// The value of [`process::cpu_time`] at the start.
    cpu_time_before: Option<Duration>,
    next: AtomicU64,
    failed: AtomicU64,
    stop: AtomicBool,
    explained: AtomicU32,
}

impl Shared<'_> {
    fn time_is_up(&self) -> bool {
        self.plan.time.is_some_and(|time| self.started.elapsed() >= time)
    }

    /// Executes the next run. `None` if there is none.
    fn next(&self) -> Option<io::Result<Attempt>> {
        if self.stop.load(Ordering::Relaxed) || self.time_is_up() {
            return None;
        }
        let place = self.next.fetch_add(1, Ordering::Relaxed);
        let (piece, seed, twice) = self.plan.pick(place)?;
        let attempt = self.attempt(Case { place, scenario: piece.name(), seed }, piece, twice);
        // This thread counts the failure itself, or it would begin another run meanwhile.
        if attempt
            .as_ref()
            .is_ok_and(|it| it.first.end.failure().is_some() || it.difference.is_some())
        {
            let failed = self.failed.fetch_add(1, Ordering::Relaxed) + 1;
            self.stop.fetch_or(
                self.plan.failures_max.is_some_and(|max| failed >= max),
                Ordering::Relaxed,
            );
        }
        Some(attempt)
    }

    fn attempt(&self, case: Case, piece: Piece, twice: bool) -> io::Result<Attempt> {
        let play = || self.runner.run(&Work::Seed(piece, case.seed), Wants::default());
        let first = play()?;
        let second = if twice { Some(play()?) } else { None };
        let difference = match &second {
            Some(second) => self.difference(case, piece, &first.end, &second.end)?,
            None => None,
        };
        Ok(Attempt { case, first, second, difference })
    }

    fn difference(
        &self,
        case: Case,
        piece: Piece,
        first: &End,
        second: &End,
    ) -> io::Result<Option<Failure>> {
        let Some(mut failure) = diverge::failure(first, second) else { return Ok(None) };
        if failure.kind == Kind::NonDeterminism
            && self.explained.fetch_add(1, Ordering::Relaxed) < EXPLANATIONS_MAX
        {
            failure.output = diverge::explain(self.runner, piece, case.seed, &self.plan.traces)?;
        }
        Ok(Some(failure))
    }
}

impl Runner {
    /// Executes all runs of `plan`, and reports events to `watch` during the sweep.
    ///
    /// # Errors
    ///
    /// If a process cannot be started or read, or a trace cannot be written. A failed run is not an
    /// error.
    pub fn sweep(
        &self,
        plan: &Plan,
        watch: &mut dyn FnMut(&Sweep, Event<'_>),
    ) -> io::Result<Sweep> {
        let shared = Shared {
            runner: self,
            plan,
            started: Instant::now(),
            cpu_time_before: process::cpu_time(),
            next: AtomicU64::new(0),
            failed: AtomicU64::new(0),
            stop: AtomicBool::new(false),
            explained: AtomicU32::new(0),
        };
        std::thread::scope(|scope| {
            let (sender, attempts) = mpsc::sync_channel(QUEUE);
            for _ in 0..self.jobs() {
                let (shared, sender) = (&shared, sender.clone());
                scope.spawn(move || {
                    while let Some(attempt) = shared.next() {
                        if sender.send(attempt).is_err() {
                            return;
                        }
                    }
                });
            }
            // The channel closes when the last thread ends.
            drop(sender);
            let sweep = shared.collect(&attempts, watch);
            // After an error, no new run may start.
            shared.stop.store(true, Ordering::Relaxed);
            sweep
        })
    }
}

impl Shared<'_> {
    fn core_time(&self) -> Option<Duration> {
        process::cpu_time()?.checked_sub(self.cpu_time_before?)
    }

    fn collect(
        &self,
        attempts: &mpsc::Receiver<io::Result<Attempt>>,
        watch: &mut dyn FnMut(&Sweep, Event<'_>),
    ) -> io::Result<Sweep> {
        let mut sweep = Sweep::default();
        loop {
            let attempt = attempts.recv_timeout(TICK);
            sweep.elapsed = self.started.elapsed();
            match attempt {
                Ok(attempt) => {
                    sweep.count(attempt?, watch);
                    sweep.core_time = self.core_time().unwrap_or(sweep.process_time);
                    watch(&sweep, Event::Ended);
                }
                Err(RecvTimeoutError::Timeout) => watch(&sweep, Event::Tick),
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        sweep.stopped = if sweep.runs == self.plan.runs() {
            Stopped::Done
        } else if self.stop.load(Ordering::Relaxed) {
            Stopped::Failures
        } else {
            Stopped::Time
        };
        Ok(sweep)
    }
}

#[cfg(test)]
mod tests {
    use super::super::selftest::Selftest;
    use super::*;
    use crate::record::{Summary, Violation};

    fn plan(twice_every: u64) -> Plan {
        Plan {
            pieces: vec![Piece::Selftest(Selftest::Clean), Piece::Selftest(Selftest::Panic)],
            seeds: Seeds { base: 10, count: 5 },
            twice_every,
            time: None,
            failures_max: None,
            traces: PathBuf::new(),
        }
    }

    #[test]
    fn every_seed_is_played_on_every_scenario() {
        let picked: Vec<_> = (0..).map_while(|place| plan(0).pick(place)).collect();
        assert_eq!(picked.len(), 10);
        let names: Vec<_> = picked.iter().map(|(piece, seed, _)| (piece.name(), *seed)).collect();
        assert_eq!(
            names[..3],
            [("selftest-clean", 10), ("selftest-panic", 10), ("selftest-clean", 11)]
        );
        assert!(picked.iter().all(|(_, _, twice)| !twice));
    }

    #[test]
    fn every_nth_seed_is_played_twice() {
        let plan = plan(2);
        let twice = (0..).map_while(|place| plan.pick(place)).filter(|(_, _, twice)| *twice);
        let seeds: Vec<_> = twice.map(|(_, seed, _)| seed).collect();
        assert_eq!(seeds, [10, 10, 12, 12, 14, 14]);
    }

    #[test]
    fn an_undecided_run_is_no_failure_and_comes_with_advice() {
        let coverage = Coverage::default();
        coverage.leave_undecided("undecided: it gave up".to_owned());
        let outcome = Outcome { verdict: Verdict::Clean, summary: Summary::default(), coverage };
        let first = FinishedRun { end: End::Played(Box::new(outcome)), took: TICK, report: false };
        let case = Case { place: 0, scenario: "swarm", seed: 7 };
        let mut sweep = Sweep::default();
        sweep.count(Attempt { case, first, second: None, difference: None }, &mut |_, _| {});
        assert_eq!((sweep.runs, sweep.undecided, sweep.failed), (1, 1, 0));
        let text = sweep.undecided_text(crate::fixture::SYSTEM);
        assert!(
            ["it gave up", "--seed 7", "Subject::progress"].iter().all(|part| text.contains(part)),
            "{text}"
        );
    }

    #[test]
    fn a_sweep_adds_up_its_runs() {
        let run = |verdict| {
            let summary =
                Summary { operations: 3, leaders: 2, virtual_millis: 500, ..Summary::default() };
            let outcome = Outcome { verdict, summary, coverage: Coverage::default() };
            let took = Duration::from_millis(100);
            FinishedRun { end: End::Played(Box::new(outcome)), took, report: false }
        };
        let mut sweep = Sweep::default();
        let mut news = 0;
        for seed in 0..4 {
            let verdict = match seed {
                0 => Verdict::Clean,
                1 => Verdict::Unrecoverable,
                _ => Verdict::Violated(Violation::safety("a promise: broken")),
            };
            let attempt = Attempt {
                case: Case { place: seed, scenario: "swarm", seed },
                first: run(verdict.clone()),
                second: (seed == 0).then(|| run(verdict)),
                difference: None,
            };
            sweep.count(attempt, &mut |_, event| {
                news += u32::from(matches!(event, Event::Failed(..)));
            });
        }
        assert_eq!((sweep.runs, sweep.twice, sweep.failed, sweep.unrecoverable), (4, 1, 2, 1));
        assert_eq!((sweep.operations, sweep.leaders, news), (12, 8, 1));
        assert_eq!(sweep.virtual_time, Duration::from_secs(2));
        assert_eq!(sweep.process_time, Duration::from_millis(500));
        sweep.core_time = sweep.process_time;
        assert!((sweep.virtual_per_core() - 5.0).abs() < 1e-9);
    }
}
