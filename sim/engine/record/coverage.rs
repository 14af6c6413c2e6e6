//! Fault coverage: counts how often each *site* is reached, and how often it fires, across many
//! seeds.
//!
//! A site is a rare event that simulations should produce. It is *reached* when the event could
//! happen, for example when a node starts. It *fires* when the event does happen, for example when
//! the node finds a log. If a site is reached and never fires, the fault is too weak.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};

pub use super::sites::Site;

/// The counters of a site.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Count {
    /// The number of times when the event could happen.
    pub reached: u64,
    /// The number of times when it did happen.
    pub fired: u64,
}

impl Count {
    fn add(&mut self, other: Self) {
        self.reached += other.reached;
        self.fired += other.fired;
    }
}

/// The counters of one run or of many. Clones share them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(from = "BTreeMap<String, Count>", into = "BTreeMap<String, Count>")]
pub struct Coverage(Arc<Mutex<Counts>>);

#[derive(Debug, Default)]
struct Counts {
    /// The counters, in the order of [`Site::ALL`].
    sites: Vec<Count>,
    /// The number of runs that reached each *point* of the service's API, such as an operation or
    /// an error code. See [`Clients::points`](crate::load::Clients::points).
    points: BTreeMap<String, u64>,
    /// Sites that the code under test declares ([`yakt_base::probe`]), by name.
    declared: BTreeMap<String, Count>,
    /// For each exemption by name, the runs that used it (`reached`) and its uses (`fired`).
    exemptions: BTreeMap<String, Count>,
    /// The description of a check that gave up. It is not merged into the counters of a sweep.
    undecided: Option<String>,
    waiting: Vec<Waiting>,
}

/// A fault that waits for a site: see [`Coverage::when_fired`].
struct Waiting {
    site: Option<String>,
    notify: Box<dyn FnOnce() + Send>,
}

impl std::fmt::Debug for Waiting {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.site.fmt(f)
    }
}

impl Counts {
    /// The site `name` fires, and had the counters `before`.
    fn notify(&mut self, name: &str, before: Count) {
        let is_meant = |it: &mut Waiting| match &it.site {
            Some(site) => site == name,
            None => before.fired == 0 && !name.starts_with(FAULT_POINT),
        };
        self.waiting.extract_if(.., is_meant).for_each(|it| (it.notify)());
    }
}

/// The key prefix of API points in serialized coverage.
const POINT: &str = "contract: ";

/// The key prefix of declared sites in serialized coverage.
const DECLARED: &str = "declared: ";

/// The key prefix of exemptions in serialized coverage.
const EXEMPT: &str = "exempt: ";

/// Every declared site should fire at least once within this number of seeds.
pub(crate) const DECLARED_SEEDS: u64 = 100;

/// The name prefix that marks a declared site as a fault point (`buggify!`).
pub(crate) const FAULT_POINT: &str = "buggify: ";

impl From<Coverage> for BTreeMap<String, Count> {
    fn from(coverage: Coverage) -> Self {
        let sites = Site::ALL.iter().map(|site| (site.name().to_owned(), coverage.count(*site)));
        let points = coverage.lock().points.clone().into_iter();
        let points = points
            .map(|(point, runs)| (format!("{POINT}{point}"), Count { reached: runs, fired: runs }));
        let declared = coverage.declared().into_iter();
        let declared = declared.map(|(name, count)| (format!("{DECLARED}{name}"), count));
        let undecided = coverage.undecided().map(|what| (what, Count { reached: 1, fired: 1 }));
        let exempt = coverage.lock().exemptions.clone().into_iter();
        let exempt = exempt.map(|(name, count)| (format!("{EXEMPT}{name}"), count));
        sites.chain(points).chain(declared).chain(exempt).chain(undecided).collect()
    }
}

/// Ignores sites that this program does not know.
impl From<BTreeMap<String, Count>> for Coverage {
    fn from(counts: BTreeMap<String, Count>) -> Self {
        let coverage = Self::default();
        for site in Site::ALL {
            coverage.add(*site, counts.get(site.name()).copied().unwrap_or_default());
        }
        for (name, count) in &counts {
            if let Some(point) = name.strip_prefix(POINT) {
                coverage.lock().points.insert(point.to_owned(), count.fired);
            } else if let Some(site) = name.strip_prefix(DECLARED) {
                coverage.lock().declared.insert(site.to_owned(), *count);
            } else if let Some(row) = name.strip_prefix(EXEMPT) {
                coverage.lock().exemptions.insert(row.to_owned(), *count);
            } else if name.starts_with(super::UNDECIDED) {
                coverage.leave_undecided(name.clone());
            }
        }
        coverage
    }
}

impl Coverage {
    /// Counts that `site` was reached, and whether it fired.
    pub fn reach(&self, site: Site, fired: bool) {
        self.add(site, Count { reached: 1, fired: u64::from(fired) });
    }

    /// Counts that `site` was reached and fired.
    pub fn fire(&self, site: Site) {
        self.reach(site, true);
    }

    /// Adds to the counters of `site`.
    pub fn add(&self, site: Site, count: Count) {
        let mut counts = self.lock();
        counts.sites.resize(Site::ALL.len(), Count::default());
        let before = counts.sites[site as usize];
        counts.sites[site as usize].add(count);
        if count.fired > 0 {
            counts.notify(site.name(), before);
        }
    }

    /// Calls `notify` in the task in which `site` fires next. Without a name, it waits for any site
    /// that has not fired in this run. Such a site is rare, at least for this run.
    pub(crate) fn when_fired(&self, site: Option<String>, notify: impl FnOnce() + Send + 'static) {
        self.lock().waiting.push(Waiting { site, notify: Box::new(notify) });
    }

    /// The counters of `site`.
    #[must_use]
    pub fn count(&self, site: Site) -> Count {
        self.lock().sites.get(site as usize).copied().unwrap_or_default()
    }

    /// Counts the points of the service's API that a run reached.
    pub fn reach_points(&self, points: impl IntoIterator<Item = String>) {
        let mut counts = self.lock();
        for point in points {
            *counts.points.entry(point).or_default() += 1;
        }
    }

    /// Counts a use of the exemption `name` in this run.
    pub(crate) fn use_exemption(&self, name: String) {
        self.lock().exemptions.entry(name).or_insert(Count { reached: 1, fired: 0 }).fired += 1;
    }

    /// The runs that used the exemption `name` (`reached`), and its uses (`fired`).
    pub(crate) fn exemption(&self, name: &str) -> Count {
        self.lock().exemptions.get(name).copied().unwrap_or_default()
    }

    /// Records that the check `what` gave up.
    pub(crate) fn leave_undecided(&self, what: String) {
        self.lock().undecided = Some(what);
    }

    /// The check that gave up, if any.
    pub(super) fn undecided(&self) -> Option<String> {
        self.lock().undecided.clone()
    }

    /// Counts one visit to a site declared in the code under test.
    pub(super) fn reach_declared(&self, name: &str, fired: bool) {
        let mut counts = self.lock();
        let count = Count { reached: 1, fired: u64::from(fired) };
        if fired && !counts.waiting.is_empty() {
            let before = counts.declared.get(name).copied().unwrap_or_default();
            counts.notify(name, before);
        }
        if let Some(known) = counts.declared.get_mut(name) {
            known.add(count);
        } else {
            counts.declared.insert(name.to_owned(), count);
        }
    }

    /// The counters of all declared sites that were reached.
    #[must_use]
    pub fn declared(&self) -> BTreeMap<String, Count> {
        self.lock().declared.clone()
    }

    /// The declared sites that should have fired within `seeds` seeds, but did not. Fault points
    /// need not fire. The sites in `required` count even if no run executed them.
    #[must_use]
    pub fn missing_declared(&self, seeds: u64, required: &[&str]) -> Vec<String> {
        let mut missing = self.declared();
        for name in required {
            missing.entry((*name).to_owned()).or_default();
        }
        missing.retain(|name, count| {
            seeds >= DECLARED_SEEDS && count.fired == 0 && !name.starts_with(FAULT_POINT)
        });
        missing.into_keys().collect()
    }

    /// Returns those of `points` that no run reached.
    #[must_use]
    pub fn missing_points(&self, points: Vec<String>) -> Vec<String> {
        let counts = self.lock();
        points.into_iter().filter(|point| !counts.points.contains_key(point)).collect()
    }

    fn lock(&self) -> MutexGuard<'_, Counts> {
        self.0.lock()
    }

    /// Adds the counts of another run.
    pub fn merge(&self, other: &Self) {
        for site in Site::ALL {
            self.add(*site, other.count(*site));
        }
        let points = other.lock().points.clone();
        let declared = other.declared();
        let exemptions = other.lock().exemptions.clone();
        let mut counts = self.lock();
        for (name, count) in exemptions {
            counts.exemptions.entry(name).or_default().add(count);
        }
        for (point, runs) in points {
            *counts.points.entry(point).or_default() += runs;
        }
        for (site, count) in declared {
            counts.declared.entry(site).or_default().add(count);
        }
    }

    /// The sites that should have fired within `seeds` seeds, but did not.
    #[must_use]
    pub fn missing(&self, seeds: u64) -> Vec<Site> {
        let due = Site::ALL.iter().copied().filter(|site| site.seeds() <= seeds);
        due.filter(|site| self.count(*site).fired == 0).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_site_that_should_have_fired_is_missing() {
        let coverage = Coverage::default();
        coverage.reach(Site::Recovery, false);
        assert!(coverage.missing(10).contains(&Site::Recovery));
        assert!(!coverage.missing(9).contains(&Site::Recovery));
        coverage.fire(Site::Recovery);
        assert!(!coverage.missing(10).contains(&Site::Recovery));
        assert_eq!(coverage.count(Site::Recovery), Count { reached: 2, fired: 1 });
    }

    #[test]
    fn a_wait_ends_with_its_site_or_with_the_first_new_one() {
        let (coverage, ended) = (Coverage::default(), Arc::new(Mutex::new(Vec::new())));
        coverage.reach_declared("old", true);
        for site in [None, Some("old")] {
            let ended = Arc::clone(&ended);
            coverage.when_fired(site.map(str::to_owned), move || ended.lock().push(site));
        }
        coverage.reach_declared("old", false);
        coverage.reach(Site::Truncation, false);
        coverage.reach_declared("buggify: new", true);
        assert_eq!(*ended.lock(), []);
        coverage.reach_declared("old", true);
        assert_eq!(*ended.lock(), [Some("old")]);
        coverage.fire(Site::Truncation);
        assert_eq!(*ended.lock(), [Some("old"), None]);
    }

    #[test]
    fn points_add_up_after_serialization() {
        let (one, other) = (Coverage::default(), Coverage::default());
        let missing = || {
            let points = ["code no_leader", "code unknown_topic", "code overloaded"];
            one.missing_points(points.map(str::to_owned).into())
        };
        assert_eq!(missing().len(), 3);
        one.reach_points(["code no_leader".to_owned()]);
        other.reach_points(["code no_leader".to_owned(), "code unknown_topic".to_owned()]);
        let json = serde_json::to_string(&other).unwrap();
        one.merge(&serde_json::from_str(&json).unwrap());
        assert_eq!(missing(), ["code overloaded"]);
    }

    #[test]
    fn declared_sites_add_up_after_serialization() {
        let (one, other) = (Coverage::default(), Coverage::default());
        one.reach_declared("a lease expired", true);
        other.reach_declared("a lease expired", false);
        other.reach_declared("a lock is contended", false);
        other.reach(Site::SlowElection, true);
        let json = serde_json::to_string(&other).unwrap();
        one.merge(&serde_json::from_str(&json).unwrap());
        assert_eq!(one.count(Site::SlowElection), Count { reached: 1, fired: 1 });
        assert_eq!(one.declared()["a lease expired"], Count { reached: 2, fired: 1 });
        assert_eq!(one.missing_declared(DECLARED_SEEDS, &[]), ["a lock is contended"]);
    }
}
