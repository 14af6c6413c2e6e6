//! Outages of the name service, during which the leader may die.
//!
//! Open connections still work, so an outage has little effect while the leader lives. An election
//! must work without a name service, because nodes remember each other's addresses.

use std::time::Duration;

use yakt_cluster::env::rt;
use yakt_cluster::node::NodeId;

use super::Target;
use super::stage::Stage;
use crate::record::Violation;
use crate::record::coverage::Site;
use crate::record::hosts::host;
use crate::world::env::SimEnv;

/// The election is checked only if lookups had worked for this long before the outage. A node
/// repeats failed lookups every 5 s.
const RESOLVED: Duration = Duration::from_secs(8);

/// The election is checked only if the cluster had a leader and no faults for this long before the
/// outage. A node looks up the names of new members immediately.
const SETTLED: Duration = Duration::from_secs(1);

/// Longest time without a leader after the old one died, if no other fault is active. With long
/// heartbeat intervals, the limit is [`ELECTION_TIMEOUTS`] instead.
const ELECTION_LIMIT: Duration = Duration::from_secs(10);

/// The same limit as a multiple of the longest election timeout. The first timeout passes before an
/// election begins, and several elections may have no winner.
const ELECTION_TIMEOUTS: u32 = 8;

/// Pause between two checks of the cluster.
const LOOK_INTERVAL: Duration = Duration::from_millis(250);

impl Stage {
    /// Makes lookups fail on every node, or hang. With `kill`, the leader is killed after `gap`
    /// milliseconds, and stays down until the outage ends.
    pub(super) async fn fail_names(&self, hangs: bool, kill: bool, gap: u64, length: u64) {
        let before = self.cluster.lives();
        let resolved = (1..=self.cluster.size()).all(|id| {
            self.world().net().names_resolve_for(&host(id)).is_some_and(|time| time >= RESOLVED)
        });
        let settled = kill && self.is_undisturbed_for(SETTLED, None).await;
        let is_judged = resolved && settled && self.cluster.lives() == before;
        for id in 1..=self.cluster.size() {
            self.world().net().fail_names(&host(id), hangs);
        }
        self.note("network", None, || {
            format!("names do not resolve for {length} ms, hang: {hangs}")
        });
        let until = self.over.min(rt::now::<SimEnv>() + Duration::from_millis(length));
        let mut victim = None;
        if kill {
            self.wait(gap).await;
            let leader = self.resolve(Target::Leader);
            self.cluster.hold(leader);
            self.cluster.kill(leader);
            victim = Some(leader);
            // A node that starts during the outage cannot resolve any name.
            let survivors = before.into_iter().filter(|(id, _)| *id != leader);
            // Without the leader, a cluster of one or two nodes has no majority.
            let can_elect = self.cluster.size() > 2;
            if is_judged && can_elect && self.cluster.lives() == survivors.collect() {
                self.expect_election(leader).await;
            }
        }
        rt::sleep::<SimEnv>(until.saturating_duration_since(rt::now::<SimEnv>())).await;
        for id in 1..=self.cluster.size() {
            self.world().net().restore_names(&host(id));
        }
        self.note("heal", None, || "names resolve again".to_owned());
        if let Some(victim) = victim {
            self.cluster.release(victim);
        }
    }

    /// Reports a violation if no node is elected after `victim` died, although no other fault is
    /// active.
    async fn expect_election(&self, victim: NodeId) {
        let lives = self.cluster.lives();
        let timeout = self.cluster.raft_options().election_timeout_max;
        let limit = ELECTION_LIMIT.max(timeout * ELECTION_TIMEOUTS);
        let undisturbed = self.is_undisturbed_for(limit, Some(victim)).await;
        let elected = self.cluster.leader().is_some();
        self.cluster.watch().coverage().reach(Site::NamelessElection, elected);
        if undisturbed && !elected && self.cluster.lives() == lives {
            let what = format!(
                "names: no node leads {limit:?} after node {victim} died, while names do not resolve{}",
                self.cluster.beliefs()
            );
            self.cluster.watch().report(Violation::liveness(what));
        }
    }

    /// Waits for `duration`. Returns `false` as soon as
    ///
    /// - a fault affects a node other than `victim`;
    /// - a leader is elected, if there is a `victim`;
    /// - no node leads, if there is no `victim`;
    /// - the run's fault phase is over.
    async fn is_undisturbed_for(&self, duration: Duration, victim: Option<NodeId>) -> bool {
        let deadline = rt::now::<SimEnv>() + duration;
        while rt::now::<SimEnv>() < deadline {
            // Before the kill, the cluster must keep its leader. After it, a new leader ends the
            // wait.
            let is_as_before = victim.is_none() == self.cluster.leader().is_some();
            if self.is_over() || !is_as_before || !self.cluster.is_undisturbed(victim) {
                return false;
            }
            rt::sleep::<SimEnv>(LOOK_INTERVAL).await;
        }
        !self.is_over()
    }
}
