//! Fault coverage: counts how often each *site* is reached, and how often it fires, across many
//! seeds.
//!
//! A site is a rare event that simulations should produce. It is *reached* when the event could
//! happen, for example when a node starts. It *fires* when the event does happen, for example when
//! the node finds a log. If a site is reached and never fires, the fault is too weak.

use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};

use serde::{Deserialize, Serialize};
use yakt::raft::NodeId;
use yakt::sync::Mutex;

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

macro_rules! sites {
    ($(
        $(#[$doc:meta])* $name:ident = $text:literal, within $seeds:literal, nodes $nodes:literal;
    )*) => {
        /// A rare event.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Site { $($(#[$doc])* $name),* }

        impl Site {
            /// All sites.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The name of the site in tables.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$name => $text),* }
            }

            /// The number of seeds of `swarm` within which the site should fire at least once.
            #[must_use]
            pub const fn seeds(self) -> u64 {
                match self { $(Self::$name => $seeds),* }
            }

            /// The smallest cluster in which the site should fire, in nodes.
            #[must_use]
            pub const fn nodes_min(self) -> NodeId {
                match self { $(Self::$name => $nodes),* }
            }
        }
    };
}

sites! {
    /// Reached: a node starts. Fires: it finds a log.
    Recovery = "a node recovered a log from its disk", within 10, nodes 1;
    /// Reached: the power fails. Fires: some of the writes that waited for their sync are on the
    /// disk, but not all.
    TornWrite = "a power loss tore or reordered unsynced writes", within 500, nodes 1;
    /// Fires: a node starts on the result of such a power loss.
    TornRecovery = "a torn write was read back at recovery", within 500, nodes 1;
    /// Reached: a power loss is scheduled for a future disk write. Fires: the node gets as far as
    /// that write.
    PowerLossInCommit = "the power failed in the middle of a commit", within 60, nodes 1;
    /// Reached: a vote is requested. Fires: a snapshot is being installed at that time.
    VoteWhileInstalling = "a vote was requested while a snapshot was installing",
        within 2000, nodes 2;
    /// Reached: a vote is requested. Fires: a snapshot is being taken at that time.
    VoteWhileSnapshotting = "a vote was requested while a snapshot was being taken",
        within 500, nodes 2;
    /// Reached: a leader is paused. Fires: another node leads before it resumes.
    LeaseExpiredInPause = "a leader was paused beyond its lease, and another took over",
        within 60, nodes 3;
    /// Reached: a client writes at one node and reads at another. Fires: the second node has been
    /// deposed, but still believes that it is the leader.
    ReadAtDeposed = "a deposed leader was read from while it received late answers",
        within 60, nodes 3;
    /// Reached: a leader is killed. Fires: it had completed its own removal.
    RemovedLeader = "a leader completed its own removal and was killed", within 120, nodes 4;
    /// Reached: a leader dies while names do not resolve. Fires: another node is elected.
    NamelessElection = "a leader was elected while names did not resolve", within 500, nodes 3;
    /// Reached: a write succeeds while a leader's large packets are dropped. Fires: another node
    /// leads.
    BlackHole = "a leader whose large packets were dropped was replaced", within 500, nodes 3;
    /// Reached: a node's connections to its leader are refused. Fires: it follows that leader
    /// nevertheless.
    RefusedOneWay = "a node followed a leader that refused its connections", within 120, nodes 2;
    /// Fires: a follower removes uncommitted entries.
    Truncation = "a follower truncated its log", within 120, nodes 3;
    /// Reached: a snapshot is installed. Fires: it comes from a leader, not from the node itself.
    SnapshotInstall = "a node caught up by a leader's snapshot", within 60, nodes 2;
    /// Reached: a membership is applied. Fires: it is joint.
    MembershipChange = "a joint membership was applied", within 10, nodes 2;
    /// Reached: the operator removes a node. Fires: the node is no longer a member.
    Removal = "a node was removed from the cluster", within 60, nodes 2;
    /// Fires: an operator has removed a voter whose disk was lost, and starts another node in its
    /// place.
    Replacement = "a voter with a lost disk was replaced", within 60, nodes 3;
    /// Reached: the operator requests a transfer. Fires: the target leads.
    Transfer = "leadership was transferred", within 60, nodes 1;
    /// Reached: a node stops by itself, for an allowed reason. Fires: the reason was a disk fault.
    DiskFaultStop = "a node stopped because its disk failed", within 60, nodes 1;
    /// Reached: bits of older data flip. Fires: the node refuses to start on the damaged data.
    BitRotRefused = "a node refused to start on rotten data", within 60, nodes 3;
    /// Reached: a disk is full for some time. Fires: its node has stopped by the end of that time.
    DiskFull = "a disk was full", within 60, nodes 1;
    /// Reached: a node has no free file descriptor for some time. Fires: the node failed to open a
    /// file, and still runs at the end of that time.
    DescriptorsUsedUp = "a node could not open a file, and continued to run", within 120, nodes 1;
    /// Fires: a connection is reset with data in flight.
    ResetMidFrame = "a connection was reset with data in flight", within 120, nodes 2;
    /// Reached: a client's connections to a node are reset. Fires: a request or an answer was in
    /// flight.
    ClientReset = "a client's connection was reset with data in flight", within 240, nodes 1;
    /// Fires: a sender waits because its receiver does not read.
    Backpressure = "a sender waited for a slow reader", within 120, nodes 1;
    /// Reached: after a lost answer, a write with the same key is answered. Fires: it succeeds.
    KeyedRetry = "a keyed retry after a lost answer succeeded", within 60, nodes 1;
    /// Fires: a request without an answer took effect.
    UnknownTookEffect = "a write of unknown outcome took effect", within 120, nodes 1;
    /// Reached: the leader changes. Fires: the new leader's clock is behind the old leader's.
    ClockBehind = "a leader took over with a clock behind its predecessor's", within 60, nodes 2;
    /// Reached: a poll. Fires: its offset is older than ten minutes.
    CompletePoll = "a poller's offset was older than ten minutes", within 60, nodes 1;
    /// Reached: a member returns at another port. Fires: the leader has its new address.
    Moved = "a member returned at another address and was found", within 60, nodes 3;
    /// Reached: two members return with exchanged addresses. Fires: the leader has both new
    /// addresses.
    Swapped = "two members returned with exchanged addresses and were found", within 120, nodes 5;
    /// Reached: a member temporarily advertises a wrong address. Fires: it is still running when
    /// the address is corrected.
    Misplaced = "a member ran with an address that leads to another host", within 120, nodes 3;
    /// Reached: a copy of a member's directory was started. Fires: the copy stopped because it
    /// found the original member running.
    CopyEnded = "a copied directory was refused while its original ran", within 60, nodes 1;
    /// Fires: data directories are rolled back to an earlier state.
    Restored = "directories returned to an earlier state", within 120, nodes 3;
    /// Fires: the last record of one of a log's files was damaged.
    TailDamaged = "the last record of a log file was damaged", within 120, nodes 3;
    /// Fires: a node stops because it lost entries that it had acknowledged, or found that its
    /// history has diverged.
    BreachStop = "a node stopped because its directory had lost entries", within 500, nodes 3;
    /// Reached: a client sends a key that is more than ten minutes old. Fires: the cluster treats
    /// it as new.
    KeyRevived = "a forgotten key was used for another request", within 500, nodes 1;
    /// Fires: a client decoded a compressed answer.
    Compressed = "a compressed answer was read", within 10, nodes 1;
    /// Reached: a client creates topics in bulk. Fires: their names have 900,000 bytes in total,
    /// and chunks and files have their production sizes.
    LargeState = "the state grew to a megabyte", within 300, nodes 1;
    /// Fires: a follower of a healthy cluster returns after an absence.
    FollowerBack = "a follower returned to a healthy cluster", within 60, nodes 3;
    /// Fires: clients ask the nodes that were left without a majority.
    Darkness = "clients asked a minority while the majority had no power", within 60, nodes 2;
    /// Reached: the power fails soon after a node took a snapshot. Fires: it fails during a write
    /// of the purge, or just after it.
    PowerLossInPurge = "the power failed while a log was purged", within 120, nodes 1;
    /// Reached: a sequence of faults waits for an election. Fires: a node that is not a voter runs
    /// at that time.
    JoinAtElection = "a node asked to join while a leader was elected", within 240, nodes 4;
    /// Reached: a sequence of faults starts readers. Fires: they start just after the election of a
    /// leader.
    ReadersAtElection = "clients read just after a leader was elected", within 120, nodes 3;
    /// Fires: bits flip on the disk of a running node.
    RotWhileRunning = "bits rotted while a node ran", within 60, nodes 3;
    /// Reached: a run ends. Fires: it was unrecoverable.
    Unrecoverable = "a majority lost their disks", within 2000, nodes 1;
}

impl Site {
    /// Whether the site needs clients that use features of the metadata service: keys, polls,
    /// compression, large requests and large states.
    #[must_use]
    pub const fn needs_metadata(self) -> bool {
        matches!(
            self,
            Self::KeyedRetry
                | Self::CompletePoll
                | Self::KeyRevived
                | Self::Compressed
                | Self::LargeState
                | Self::Backpressure
                | Self::BlackHole
                | Self::UnknownTookEffect
        )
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
    /// Sites that the code under test declares ([`yakt::probe`]), by name.
    declared: BTreeMap<String, Count>,
    /// The description of a check that gave up. It is not merged into the counters of a sweep.
    undecided: Option<String>,
}

/// The key prefix of API points in serialized coverage.
const POINT: &str = "contract: ";

/// The key prefix of declared sites in serialized coverage.
const DECLARED: &str = "declared: ";

/// Every declared site should fire at least once within this number of seeds.
pub const DECLARED_SEEDS: u64 = 100;

/// The name prefix that marks a declared site as a fault point (`buggify!`).
pub const FAULT_POINT: &str = "buggify: ";

impl From<Coverage> for BTreeMap<String, Count> {
    fn from(coverage: Coverage) -> Self {
        let sites = Site::ALL.iter().map(|site| (site.name().to_owned(), coverage.count(*site)));
        let points = coverage.lock().points.clone().into_iter();
        let points = points
            .map(|(point, runs)| (format!("{POINT}{point}"), Count { reached: runs, fired: runs }));
        let declared = coverage.declared().into_iter();
        let declared = declared.map(|(name, count)| (format!("{DECLARED}{name}"), count));
        let undecided = coverage.undecided().map(|what| (what, Count { reached: 1, fired: 1 }));
        sites.chain(points).chain(declared).chain(undecided).collect()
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
        counts.sites[site as usize].add(count);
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
        let mut counts = self.lock();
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
        let json = serde_json::to_string(&other).unwrap();
        one.merge(&serde_json::from_str(&json).unwrap());
        assert_eq!(one.declared()["a lease expired"], Count { reached: 2, fired: 1 });
        assert_eq!(one.missing_declared(DECLARED_SEEDS, &[]), ["a lock is contended"]);
    }
}
