//! The times at which the nodes last answered and were last current, for `DescribeQuorum`.
//!
//! During writes, a healthy follower is always a little behind. As in Kafka, it counts as current
//! at an earlier time once it has everything that the leader had applied then.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::NodeId;

use crate::service::Node;

/// About the time of one write.
const LOOK_PAUSE: Duration = Duration::from_millis(5);

/// The progress of one node. `I` is a monotonic clock's instant.
#[derive(Clone, Copy, Debug)]
pub(in crate::kafka) struct Progress<I> {
    pub(in crate::kafka) answered: Option<I>,
    pub(in crate::kafka) current: Option<I>,
    /// An applied index of the leader, and its time.
    goal: (u64, I),
}

impl<I: Copy + Ord> Progress<I> {
    /// Notes that the node has the log up to `matched`, while the leader is at `latest`.
    fn note(&mut self, matched: Option<u64>, answered: Option<I>, latest: (u64, I)) {
        self.answered = self.answered.max(answered);
        if let Some((_, time)) = [latest, self.goal].into_iter().find(|it| matched >= Some(it.0)) {
            (self.current, self.goal) = (self.answered.min(Some(time)), latest);
        }
    }
}

/// The progress of each member, while this node leads.
pub(in crate::kafka) struct Voters<E: Env>(Mutex<BTreeMap<NodeId, Progress<rt::Instant<E>>>>);

impl<E: Env> Default for Voters<E> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<E: Env> Voters<E> {
    /// Updates the progress, and returns it. The times are as exact as the calls are frequent.
    pub(in crate::kafka) fn look(
        &self,
        node: &Node<E>,
    ) -> BTreeMap<NodeId, Progress<rt::Instant<E>>> {
        let applied = node.leading_term().and_then(|_| node.image()?.last_applied());
        let (mut all, now) = (self.0.lock(), rt::now::<E>());
        let before = std::mem::take(&mut *all);
        let Some(goal) = applied.map(|applied| (applied.index, now)) else {
            return BTreeMap::new();
        };
        for member in node.status().nodes {
            let new = Progress { answered: None, current: None, goal };
            let progress = all.entry(member.id).or_insert(*before.get(&member.id).unwrap_or(&new));
            if member.id == node.id() {
                progress.note(Some(goal.0), Some(now), goal);
            } else {
                progress.note(member.matched, node.answered(member.id), goal);
            }
        }
        all.clone()
    }

    /// Waits until every member has been current once.
    pub(in crate::kafka) async fn learn(&self, node: &Node<E>) {
        while self.look(node).values().any(|it| it.current.is_none()) {
            rt::sleep::<E>(LOOK_PAUSE).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_is_current_at_the_time_whose_entries_it_has() {
        let mut progress = Progress { answered: None, current: None, goal: (10, 0) };
        let mut note = |matched, answered, latest| {
            progress.note(Some(matched), Some(answered), latest);
            progress.current
        };
        assert_eq!(note(9, 1, (15, 1)), None);
        assert_eq!(note(19, 2, (20, 2)), Some(0));
        assert_eq!(note(29, 3, (30, 3)), Some(2));
        assert_eq!(note(29, 4, (40, 4)), Some(2), "it answers, but stores nothing");
        assert_eq!(note(40, 5, (40, 5)), Some(5));
        assert_eq!(note(40, 5, (40, 9)), Some(5), "it is dead, and the log is idle");
    }
}
