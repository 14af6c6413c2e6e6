//! The probes in the code under test: see [`yakt_base::probe`].
//!
//! A probe does not know the run to which it belongs. But each run has its own thread, so a run
//! receives all probes of its thread.

use std::cell::RefCell;
use std::collections::BTreeMap;

use rand::RngExt;
use xxhash_rust::xxh3::xxh3_64_with_seed;
use yakt_base::probe::Probes;

use super::coverage::{Coverage, FAULT_POINT};
use crate::world::rng::SeededRng;

/// The probability that a run enables a fault point, as in FoundationDB.
const ENABLED: f64 = 0.25;

/// The probability that an enabled fault point fires, as in FoundationDB.
const FIRES: f64 = 0.25;

/// An enabled fault point whose name begins with this text fires at every call. So it is the same
/// on all nodes, and may shrink a limit of the replicated state.
const ALWAYS: &str = "always: ";

/// A fault point whose name begins with this text fires only while a schedule [forces](force) it. It
/// breaks a promise that holds in a healthy cluster, so it must end with the other faults.
const ON_DEMAND: &str = "on demand: ";

thread_local! {
    static RUN: RefCell<Option<RunProbes>> = const { RefCell::new(None) };
}

/// The probes of one run.
struct RunProbes {
    coverage: Coverage,
    /// The seed of the fault points. 0 disables them.
    seed: u64,
    fault_points: BTreeMap<&'static str, FaultPoint>,
    /// The fault points that fire at every call. A name stands once for each fault that forces it.
    forced: Vec<String>,
}

struct FaultPoint {
    /// Its name in the coverage.
    site: String,
    /// A separate random number generator, so that the results do not depend on other fault points.
    /// `None` if this run disables the fault point.
    rng: Option<SeededRng>,
}

impl FaultPoint {
    fn draw(name: &str, seed: u64) -> Self {
        let mut rng = SeededRng::new(xxh3_64_with_seed(name.as_bytes(), seed));
        let enabled = seed != 0 && !name.starts_with(ON_DEMAND) && rng.random_bool(ENABLED);
        Self { site: format!("{FAULT_POINT}{name}"), rng: enabled.then_some(rng) }
    }
}

/// Passes the probes of this thread to the current run.
struct ThisThread;

impl Probes for ThisThread {
    fn sometimes(&self, name: &'static str, condition: bool) {
        RUN.with_borrow(|run| {
            if let Some(run) = run {
                run.coverage.reach_declared(name, condition);
            }
        });
    }

    fn buggify(&self, name: &'static str) -> bool {
        RUN.with_borrow_mut(|run| {
            let Some(RunProbes { coverage, seed, fault_points, forced }) = run else {
                return false;
            };
            let point = fault_points.entry(name).or_insert_with(|| FaultPoint::draw(name, *seed));
            let fires = point
                .rng
                .as_mut()
                .is_some_and(|rng| name.starts_with(ALWAYS) || rng.random_bool(FIRES));
            let fires = fires || forced.iter().any(|it| it == name);
            coverage.reach_declared(&point.site, fires);
            fires
        })
    }
}

/// From now on, counts the probes of this thread in `coverage`, and chooses its fault points from
/// `seed`. The seed 0 disables them.
pub(crate) fn begin(coverage: Coverage, seed: u64) {
    yakt_base::probe::install(&ThisThread);
    RUN.set(Some(RunProbes { coverage, seed, fault_points: BTreeMap::new(), forced: Vec::new() }));
}

/// Makes the fault point `name` fire at every call, until `during` ends.
pub(crate) async fn force(name: &str, during: impl Future<Output = ()>) {
    RUN.with_borrow_mut(|run| run.iter_mut().for_each(|run| run.forced.push(name.to_owned())));
    during.await;
    RUN.with_borrow_mut(|run| {
        run.as_mut().and_then(|run| run.forced.extract_if(.., |it| it == name).next())
    });
}

/// Whether a schedule forces any fault point now.
pub(crate) fn is_any_forced() -> bool {
    RUN.with_borrow(|run| run.as_ref().is_some_and(|run| !run.forced.is_empty()))
}

/// Marks these API coverage points as reached by this thread's run. Each counts once per run.
pub fn reach_points(points: impl IntoIterator<Item = String>) {
    RUN.with_borrow(|run| {
        if let Some(RunProbes { coverage, .. }) = run {
            let new = coverage.missing_points(points.into_iter().collect());
            coverage.reach_points(new);
        }
    });
}

/// Counts a rare event. It is also a point, so that each scenario decides whether it is due.
pub fn reach_event(name: &'static str) {
    ThisThread.sometimes(name, true);
    reach_points([name.to_owned()]);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first results of the fault point `one` with `seed`. If `other` is true, another fault
    /// point is asked before each of them.
    fn draws(seed: u64, other: bool) -> Vec<bool> {
        begin(Coverage::default(), seed);
        let draw = || {
            if other {
                _ = yakt_base::probe::buggify!("other");
            }
            yakt_base::probe::buggify!("one")
        };
        (0..100).map(|_| draw()).collect()
    }

    #[test]
    fn a_fault_point_depends_on_the_seed_and_on_nothing_else() {
        let runs: Vec<_> = (1..=200).map(|seed| draws(seed, false)).collect();
        let enabled = runs.iter().filter(|draws| draws.contains(&true)).count();
        assert!((30..70).contains(&enabled), "{enabled} of 200 runs enable the fault point");
        let fired = runs.iter().flatten().filter(|fires| **fires).count() / enabled;
        assert!((20..30).contains(&fired), "it fires in {fired} % of the calls");
        for (seed, run) in (1..=200).zip(&runs) {
            assert_eq!(*run, draws(seed, true), "seed {seed}");
        }
        let is_disabled = |name: u32| FaultPoint::draw(&name.to_string(), 0).rng.is_none();
        assert!((0..100).all(is_disabled), "the seed 0 disables every fault point");
    }

    #[test]
    fn a_fault_point_for_replicated_state_is_constant_in_a_run() {
        let fired = |seed| {
            begin(Coverage::default(), seed);
            (0..20).filter(|_| yakt_base::probe::buggify!("always: one")).count()
        };
        let counts: std::collections::BTreeSet<_> = (1..=40).map(fired).collect();
        assert_eq!(counts, [0, 20].into());
    }

    #[test]
    fn a_fault_point_on_demand_fires_only_while_it_is_forced() {
        let fires = || yakt_base::probe::buggify!("on demand: one");
        for seed in 0..20 {
            begin(Coverage::default(), seed);
            let forced = force("on demand: one", async { assert!(fires() && is_any_forced()) });
            futures_util::FutureExt::now_or_never(forced).unwrap();
            assert!((0..20).all(|_| !fires()) && !is_any_forced());
        }
    }

    #[test]
    fn a_condition_that_was_never_true_is_missing_after_100_seeds() {
        let coverage = Coverage::default();
        begin(coverage.clone(), 0);
        yakt_base::probe::sometimes!("never", false);
        yakt_base::probe::sometimes!("once", false);
        yakt_base::probe::sometimes!("once", true);
        // A fault point need not fire.
        _ = yakt_base::probe::buggify!("a fault");
        assert_eq!(coverage.missing_declared(100, &["once", "unreached"]), ["never", "unreached"]);
        assert!(coverage.missing_declared(99, &[]).is_empty());
    }
}
