//! Links that drop large packets, and hosts that refuse connections in one direction.
//!
//! Heartbeats are small enough to get through. A leader whose link drops large packets therefore
//! stays the leader. It must notice that it cannot commit anything. A follower that does not reach
//! its leader must not report that it is ready. [`Stage::probe`] checks readiness throughout a run.

use std::iter;
use std::time::Duration;

use yakt_cluster::env::rt;
use yakt_cluster::node::NodeId;

use super::Target;
use super::stage::Stage;
use crate::record::Violation;
use crate::record::coverage::Site;
use crate::record::hosts::host;
use crate::world::env::SimEnv;

/// Longest time without a successful write if the only fault is that the leader's large packets are
/// dropped. The leader notices the stall after 4 s. Then an election follows, and a few writes time
/// out after 3 s each.
const BLACK_HOLE_LIMIT: Duration = Duration::from_secs(20);

/// Number of heartbeat intervals that are added to [`BLACK_HOLE_LIMIT`]. A leader needs up to 20 of
/// them to detect the fault, and an election takes up to 15.
const BLACK_HOLE_HEARTBEATS: u32 = 40;

/// Longest time without a successful write while the leader's large packets are dropped. Assumes an
/// otherwise healthy cluster with this heartbeat interval.
pub(crate) fn black_hole_limit(heartbeat_interval: Duration) -> Duration {
    BLACK_HOLE_LIMIT + heartbeat_interval * BLACK_HOLE_HEARTBEATS
}

/// Pause between two attempts to write.
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(500);

impl Stage {
    pub(super) fn others(&self, id: NodeId) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.cluster.size()).filter(move |other| *other != id)
    }

    /// Drops all socket writes of more than `bytes` bytes from node `id` to the other nodes, for
    /// `length` milliseconds.
    pub(super) async fn black_hole(&self, id: NodeId, bytes: u64, length: u64) {
        let (begun, bytes) = (rt::now::<SimEnv>(), usize::try_from(bytes).unwrap_or(usize::MAX));
        self.note("network", Some(id), || format!("packets over {bytes} bytes vanish"));
        for other in self.others(id) {
            self.world().net().drop_larger(&host(id), &host(other), bytes);
        }
        if self.cluster.leader() == Some(id) {
            let fault = format!("large packets from node {id}, the leader, vanish");
            if self.expect_writes(id, &fault).await {
                let stepped_down = self.cluster.leader().is_some_and(|now| now != id);
                self.cluster.watch().coverage().reach(Site::BlackHole, stepped_down);
            }
        }
        let until = self.over.min(begun + Duration::from_millis(length));
        rt::sleep::<SimEnv>(until.saturating_duration_since(rt::now::<SimEnv>())).await;
        for other in self.others(id) {
            self.world().net().carry_large(&host(id), &host(other));
        }
        self.note("heal", Some(id), || "packets of any size arrive".to_owned());
    }

    /// Waits until any leader lease granted before the fault has expired. If node `id` still leads,
    /// checks that the cluster accepts writes. `fault` completes the message "node 3, the leader,
    /// …". In a sequence, this checks nothing, because the writes would disturb the other steps.
    pub(super) async fn expect_writes_if_leader(&self, id: NodeId, fault: &str) {
        if self.sequence.is_some() {
            return;
        }
        let lease = self.cluster.raft_options().election_timeout_max;
        rt::sleep::<SimEnv>(2 * lease).await;
        if self.cluster.leader() == Some(id) {
            self.expect_writes(id, &format!("node {id}, the leader, {fault}")).await;
        }
    }

    /// Reports a violation if no write succeeds in time while only `leader` has a fault. The
    /// message includes the text `fault`. Returns whether a write succeeded before another fault
    /// began.
    ///
    /// The first write goes to the leader, because the leader may refuse the connections of all
    /// other nodes. In that case, it receives no forwarded writes. Without a direct write, the
    /// leader would never notice that it cannot commit.
    async fn expect_writes(&self, leader: NodeId, fault: &str) -> bool {
        // One or two nodes have no majority without their leader, so Raft promises no progress.
        // (Found by simulation: the schedule `two-nodes-apart`.)
        if self.cluster.size() <= 2 {
            return false;
        }
        let limit = black_hole_limit(Duration::from_millis(self.settings.heartbeat_millis));
        let (lives, deadline) = (self.cluster.lives(), rt::now::<SimEnv>() + limit);
        let nodes: Vec<_> = iter::once(leader).chain(self.others(leader)).collect();
        for at in nodes.into_iter().cycle() {
            let written = self.write_long(at).await.unwrap_or(false);
            let disturbed = self.is_over()
                || !self.cluster.is_undisturbed(Some(leader))
                || self.cluster.lives() != lives;
            if disturbed || written {
                return !disturbed;
            }
            if rt::now::<SimEnv>() >= deadline {
                let what = format!(
                    "availability: {fault}, and no write succeeds for {limit:?}{}",
                    self.cluster.beliefs()
                );
                self.cluster.watch().report(Violation::liveness(what));
                return false;
            }
            rt::sleep::<SimEnv>(ATTEMPT_INTERVAL).await;
        }
        false
    }

    /// Makes the leader refuse the connections of node `id` for `length` milliseconds. With
    /// `by_all`, every other node refuses them. The open connections between `id` and the refusing
    /// nodes are reset.
    pub(super) async fn refuse(&self, id: NodeId, by_all: bool, length: u64) {
        let leader = self.resolve(Target::Leader);
        let refusing: Vec<_> = self.others(id).filter(|other| by_all || *other == leader).collect();
        self.note("network", Some(id), || format!("its connections are refused by {refusing:?}"));
        for other in &refusing {
            self.world().net().refuse(&host(id), &host(*other));
            self.world().net().reset_connections(&host(id), &host(*other));
        }
        self.wait(length).await;
        let follows = id != leader && self.cluster.leader() == Some(leader);
        self.cluster.watch().coverage().reach(Site::RefusedOneWay, follows);
        for other in &refusing {
            self.world().net().admit(&host(id), &host(*other));
        }
        self.note("heal", Some(id), || "its connections are accepted again".to_owned());
    }
}
