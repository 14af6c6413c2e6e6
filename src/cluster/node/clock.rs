//! Cluster time, as the leader reads it.
//!
//! Every command contains a clock reading of the leader that proposed it. The state machine turns
//! the reading into a stamp that is greater than every earlier stamp (see [`yakt_base::machine`]). A
//! reading is the larger of two times:
//!
//! - The wall clock of this machine. It keeps stamps close to real time, if the clocks are correct.
//! - The node's estimate of cluster time, which continues from the last stamps without a wall clock
//!   ([`ClusterClock`](crate::raft::ClusterClock)). The estimate keeps cluster time advancing when
//!   a new leader's clock is behind its predecessor's. While cluster time is ahead of the wall
//!   clock, the estimate runs a little slower, until the wall clock has caught up.
//!
//! # Wrong clocks
//!
//! Cluster time never goes back, so a wrong clock must not move it forward:
//!
//! - A wall clock beyond [`CLOCK_MAX_MICROS`] (the year 2106) is invalid. Its reading is ignored
//!   and logged.
//! - A wall clock that is more than [`CLOCK_LEAD_MAX`] ahead of the clocks of a majority of the
//!   voters is wrong. The leader uses the majority's time instead. The leader asks the voters for
//!   their clocks whenever it proves its leadership (see `leadership::proof`). Until a majority has
//!   answered, only the estimate moves cluster time. Without this rule, each new leader with a fast
//!   clock could move cluster time further ahead.
//! - A wall clock that is more than [`CLOCK_LEAD_MAX`] behind is also wrong. The first command of a
//!   cluster sets cluster time. If the clock of the first leader were years behind, the next leader
//!   would move cluster time forward by years, and all idempotency keys would expire. So a leader
//!   asks the voters for their clocks before it proposes its first command.
//!
//! Every new leader asks the voters for their clocks, not just the cluster's first leader. After an
//! outage of all nodes, a leader's estimate continues from the last stamp before the outage. If the
//! leader did not know the voters' clocks, its first commands would have stamps from the beginning
//! of the outage. Later, cluster time would jump over the outage, and the idempotency keys of these
//! commands would expire too early.
//!
//! The same happens if the machine of a leader was suspended, because the estimate does not advance
//! during a suspension. A leader whose own clock has jumped therefore asks the voters again.
//!
//! A majority of wrong clocks still moves cluster time. `yakt_cluster_time_ahead_seconds` shows how
//! far cluster time is ahead of a node's own clock. The cluster still works, because ages are
//! differences of cluster time. Only the absolute times in records are wrong, until the clocks have
//! caught up.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use yakt_base::machine::{CLOCK_MAX_MICROS, Timestamp};

use super::timing::{CLOCK_LEAD_MAX, READING_AGE_MAX};
use crate::env::Env;
use crate::quiet::Quiet;
use crate::raft::{NodeId, Term};

/// The clocks of the voters, as they reported them to this leader. Clones share the reports.
#[derive(Clone, Debug)]
pub(super) struct Clocks<I> {
    reports: Arc<Mutex<Reports<I>>>,
}

#[derive(Debug)]
struct Reports<I> {
    /// The term in which this node asked for the clocks.
    term: Term,
    /// The wall clock of each voter, and the time of the report.
    clocks: BTreeMap<NodeId, (Timestamp, I)>,
    /// When this leader last asked a majority for its clocks: the term, and this node's wall clock
    /// and monotonic clock at that moment.
    surveyed: Option<(Term, Timestamp, I)>,
    /// Whether a task waits for the clocks of the voters that a proof did not need.
    is_listening: bool,
    /// Limits how often a wrong clock is logged.
    lines: Quiet<I>,
}

impl<I> Default for Clocks<I> {
    fn default() -> Self {
        let (clocks, lines) = (BTreeMap::new(), Quiet::default());
        let reports = Reports { term: 0, clocks, surveyed: None, is_listening: false, lines };
        Self { reports: Arc::new(Mutex::new(reports)) }
    }
}

impl<I: openraft::Instant> Clocks<I> {
    /// Records that the wall clock of `voter` showed `clock` at the time `at`. The report is valid
    /// only during `term`, the term in which the leader requested it.
    pub(super) fn note(&self, term: Term, voter: NodeId, clock: Timestamp, at: I) {
        let mut reports = self.reports.lock();
        if reports.term > term {
            return;
        }
        if reports.term < term {
            reports.term = term;
            reports.clocks.clear();
        }
        reports.clocks.insert(voter, (clock, at));
    }

    /// Records whether a task waits for late reports. Returns the previous value.
    pub(super) fn set_listening(&self, is_listening: bool) -> bool {
        std::mem::replace(&mut self.reports.lock().is_listening, is_listening)
    }

    /// Records that a majority has reported its clocks to the leader of `term`. The leader asked at
    /// the time `at`, when its own wall clock showed `wall`.
    pub(super) fn note_survey(&self, term: Term, wall: Timestamp, at: I) {
        self.reports.lock().surveyed = Some((term, wall, at));
    }

    /// Whether a majority reported its clocks to the leader of `term`, and this node's wall
    /// clock has not jumped since then. Such a jump may mean that the machine was suspended. Then
    /// neither the reports nor the estimate include the time of the suspension.
    pub(super) fn have_been_asked(&self, term: Term, wall: Timestamp) -> bool {
        self.reports.lock().surveyed.is_some_and(|(surveyed, clock, at)| {
            let elapsed = I::now().saturating_duration_since(at);
            surveyed == term && is_near(wall, clock + elapsed)
        })
    }

    /// Records that this node's clock is wrong. If the caller should log this now, returns the
    /// number of log lines suppressed since the last one was written. Logging may be slow, so the
    /// caller does it after this function has released the lock.
    fn note_wrong(&self, now: I) -> Option<u64> {
        self.reports.lock().lines.note(now)
    }

    /// The current cluster time. Valid only if this node leads in `term`. `own` contains the id and
    /// the wall clock of this node. `estimate` is the node's estimate of cluster time, which uses
    /// no wall clock.
    pub(super) fn reading(
        &self,
        own: (NodeId, Timestamp),
        term: Term,
        voters: &[BTreeSet<NodeId>],
        estimate: Timestamp,
    ) -> Timestamp {
        let (now, wall) = (I::now(), own.1);
        let is_valid = |clock: Timestamp| clock.micros() <= CLOCK_MAX_MICROS;
        let majority = self.majority(term, voters, own, now).filter(|clock| is_valid(*clock));
        if is_valid(wall) && majority.is_some_and(|majority| is_near(wall, majority)) {
            return estimate.max(wall);
        }
        if (majority.is_some() || !is_valid(wall))
            && let Some(omitted_lines) = self.note_wrong(now)
        {
            tracing::error!(
                omitted_lines,
                clock = %wall,
                cluster_time = %estimate,
                "this node's clock differs from a majority's by more than {CLOCK_LEAD_MAX:?}, or is \
                 invalid; cluster time does not follow it: check the clocks"
            );
        }
        estimate.max(majority.unwrap_or_default())
    }

    /// The latest time that the clocks of a majority of `voters` have reached. `None` if the clocks
    /// of a majority are not known. `own` is the id and the clock of this node.
    ///
    /// `voters` has one set, or two in a joint membership. A majority of each set must have reached
    /// the time, as for a commit.
    pub(super) fn majority(
        &self,
        term: Term,
        voters: &[BTreeSet<NodeId>],
        own: (NodeId, Timestamp),
        now: I,
    ) -> Option<Timestamp> {
        // `None` is less than any time.
        voters.iter().map(|set| self.majority_of_set(term, set, own, now)).min().flatten()
    }

    /// The voters whose clocks are known to be far from that of a [majority](Self::majority).
    pub(super) fn wrong(
        &self,
        term: Term,
        voters: &[BTreeSet<NodeId>],
        own: (NodeId, Timestamp),
    ) -> BTreeSet<NodeId> {
        let now = I::now();
        let majority = self.majority(term, voters, own, now);
        let is_wrong = |voter: &NodeId| {
            let clock = self.majority_of_set(term, &[*voter].into(), own, now);
            clock.zip(majority).is_some_and(|(clock, majority)| !is_near(clock, majority))
        };
        voters.iter().flatten().copied().filter(is_wrong).collect()
    }

    fn majority_of_set(
        &self,
        term: Term,
        voters: &BTreeSet<NodeId>,
        own: (NodeId, Timestamp),
        now: I,
    ) -> Option<Timestamp> {
        let reports = self.reports.lock();
        let mut clocks: Vec<_> = voters
            .iter()
            .filter_map(|voter| {
                if *voter == own.0 {
                    return Some(own.1);
                }
                let (clock, at) = reports.clocks.get(voter).filter(|_| reports.term == term)?;
                let age = now.saturating_duration_since(*at);
                (age <= READING_AGE_MAX).then(|| *clock + age)
            })
            .collect();
        clocks.sort_unstable_by(|a, b| b.cmp(a));
        clocks.get(voters.len() / 2).copied()
    }
}

/// Whether two readings of clocks differ by at most [`CLOCK_LEAD_MAX`].
fn is_near(one: Timestamp, other: Timestamp) -> bool {
    one <= other + CLOCK_LEAD_MAX && other <= one + CLOCK_LEAD_MAX
}

/// The wall clock of this machine.
pub(super) fn wall<E: Env>(env: &E) -> Timestamp {
    let micros = u64::try_from(env.wall_clock().as_micros()).unwrap_or(u64::MAX);
    Timestamp::from_micros(micros)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use openraft::Instant as _;

    use super::*;

    fn at(seconds: u64) -> Timestamp {
        Timestamp::from_micros(seconds * 1_000_000)
    }

    #[test]
    fn the_clock_of_a_majority_is_the_latest_time_that_a_majority_has_reached() {
        let now = openraft_rt_tokio::TokioInstant::now();
        let clocks = Clocks::default();
        let three = [BTreeSet::from([1, 2, 3])];
        let majority = |own| clocks.majority(3, &three, (1, at(own)), now);
        assert_eq!(majority(1_000), None, "no majority is known");
        clocks.note(3, 2, at(100), now);
        assert_eq!(majority(1_000), Some(at(100)));
        clocks.note(3, 3, at(110), now);
        assert_eq!(majority(1_000), Some(at(110)));
        assert_eq!(majority(5), Some(at(100)));
        assert_eq!(clocks.wrong(3, &three, (1, at(1_000))), [1].into());
        assert_eq!(clocks.wrong(3, &three, (1, at(105))), [].into());
        let later = now + Duration::from_secs(7);
        assert_eq!(clocks.majority(3, &three, (1, at(1_000)), later), Some(at(117)));
        let too_late = later + Duration::from_secs(1);
        assert_eq!(clocks.majority(3, &three, (1, at(1_000)), too_late), None, "long ago");
        assert_eq!(clocks.majority(4, &three, (1, at(1_000)), now), None, "another term");
        let alone = [BTreeSet::from([1])];
        assert_eq!(clocks.majority(4, &alone, (1, at(9)), now), Some(at(9)), "the only voter");
        clocks.note(2, 3, at(500), now);
        assert_eq!(clocks.majority(3, &three, (1, at(5)), now), Some(at(100)), "a late report");
    }

    #[test]
    fn a_joint_membership_needs_the_clocks_of_both_majorities() {
        let now = openraft_rt_tokio::TokioInstant::now();
        let clocks = Clocks::default();
        let joint = [BTreeSet::from([1, 3]), BTreeSet::from([1, 2, 3])];
        clocks.note(3, 2, at(900), now);
        assert_eq!(clocks.majority(3, &joint, (3, at(500)), now), None);
        clocks.note(3, 1, at(100), now);
        assert_eq!(clocks.majority(3, &joint, (3, at(500)), now), Some(at(100)));
    }

    #[test]
    fn the_voters_are_asked_again_after_an_election_and_after_a_jump() {
        let clocks = Clocks::<openraft_rt_tokio::TokioInstant>::default();
        assert!(!clocks.have_been_asked(3, at(1_000)));
        clocks.note_survey(3, at(1_000), openraft_rt_tokio::TokioInstant::now());
        assert!(clocks.have_been_asked(3, at(1_001)));
        assert!(!clocks.have_been_asked(4, at(1_001)), "another term");
        // The machine was suspended for an hour, and its monotonic clock stopped.
        assert!(!clocks.have_been_asked(3, at(4_600)));
    }
}
