//! A cluster whose disks are fast enough for writes can also elect a leader.

use std::time::Duration;

use rand::RngExt;
use yakt_cluster::node::NodeId;

use super::Run;
use crate::record::Violation;
use crate::record::coverage::Site;
use crate::record::hosts::host;

/// The promised time from a leader's death to the first commit of its successor.
const ELECTION_LIMIT: Duration = Duration::from_secs(10);

/// With long heartbeat intervals, the limit is this many election timeouts instead.
const ELECTION_TIMEOUTS: u32 = 12;

/// The slowest sync for which the promise holds.
const SYNC_MAX: Duration = Duration::from_millis(500);

impl Run {
    /// Makes the disks slow: all alike, each in its own way, or only some of them.
    pub fn slow_down_disks(&mut self) {
        let is_alike = self.one_in(2);
        let mut latency = Duration::ZERO..Duration::ZERO;
        for id in 1..=self.cluster.size() {
            if id == 1 || !is_alike {
                let some = Duration::from_millis(self.rng.random_range(50..500));
                let most = if self.one_in(2) { SYNC_MAX } else { some };
                let most =
                    if !is_alike && self.one_in(3) { Duration::from_millis(1) } else { most };
                latency = if self.one_in(2) { most..most } else { most / 10..most };
            }
            self.cluster.world().disk(&host(id)).set_latency(latency.clone());
        }
    }

    /// Ends the leader, and checks that a successor commits an entry in time. Returns the dead node.
    pub async fn check_succession(&mut self) -> Result<NodeId, Violation> {
        let leader = self.cluster.wait_for_leader().await?;
        let term = self.cluster.node(leader).map_or(0, |node| node.status().term);
        self.terminate(leader);
        let cluster = &self.cluster;
        let timeout = cluster.raft_options().election_timeout_max;
        let limit = ELECTION_LIMIT.max(timeout * ELECTION_TIMEOUTS);
        let has_committed = || {
            let mut applied = cluster.running().into_iter().filter_map(|id| cluster.applied(id));
            let found = applied.find(|entry| entry.leader_id.term > term);
            found.ok_or_else(|| format!("on slow disks, no node has succeeded node {leader}"))
        };
        cluster.wait_for(limit, has_committed).await?;
        cluster.watch().coverage().reach(Site::SlowSuccession, true);
        Ok(leader)
    }

    /// Checks that a healthy cluster replaces its leader after its disks have become slow.
    pub(super) async fn check_slow_disks(&mut self) -> Result<(), Violation> {
        let world = self.cluster.world().clone();
        let disks: Vec<_> = (1..=self.cluster.size()).map(|id| world.disk(&host(id))).collect();
        let usual: Vec<_> = disks.iter().map(crate::world::disk::SimDisk::draw_latency).collect();
        self.slow_down_disks();
        let dead = self.check_succession().await?;
        for (disk, latency) in disks.iter().zip(usual) {
            disk.set_latency(latency..latency);
        }
        self.cluster.start(dead);
        self.cluster.settle(self.cluster.size()).await
    }
}
