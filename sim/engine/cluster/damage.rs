//! Faults of processes and disks.

use std::collections::BTreeSet;

use yakt_cluster::env::rt;
use yakt_cluster::node::NodeId;

use super::Cluster;
use crate::record::coverage::Site;
use crate::record::hosts::host;
use crate::world::disk::{CrashMode, FaultKind};
use crate::world::env::SimEnv;

/// After this many election timeouts without a message, a node knows no leader.
const LEADERLESS_TIMEOUTS: u32 = 4;

impl Cluster {
    /// Cuts node `id` off from the other nodes, but not from clients. Waits until it knows no leader.
    pub(crate) async fn cut_off(&self, id: NodeId) {
        for other in (1..=self.size()).filter(|other| *other != id).map(host) {
            self.world.net().block(&other, &host(id));
            self.world.net().block(&host(id), &other);
        }
        rt::sleep::<SimEnv>(self.raft.election_timeout_max * LEADERLESS_TIMEOUTS).await;
    }

    /// Kills node `id`, like `kill -9`. The disk keeps every write.
    pub fn kill(&self, id: NodeId) {
        self.end_copy(id);
        self.remove_process(id);
        self.watch.recorder().note(Some(host(id)), "kill", || "is killed".to_owned());
        self.world.kill(&host(id));
    }

    /// Cuts the power of node `id`. `mode` decides which unsynced writes remain.
    pub fn crash(&self, id: NodeId, mode: CrashMode) {
        self.end_copy(id);
        self.remove_process(id);
        self.watch.recorder().note(Some(host(id)), "crash", || format!("loses power: {mode:?}"));
        let report = self.world.crash(&host(id), mode);
        self.watch.coverage().reach(Site::TornWrite, report.is_partial());
        if report.is_partial() {
            self.lock().torn.insert(id);
        }
    }

    /// Records that the disk of node `id` begins to fail. From now on, the node's process may end
    /// with an error.
    pub fn begin_failing(&self, id: NodeId) {
        self.end_copy(id);
        let mut inner = self.lock();
        inner.failing.begin(id);
        if let Some(process) = inner.processes.get_mut(&id) {
            process.may_fail = true;
        }
    }

    /// Records that one disk fault on node `id` has ended. The current process may still end with
    /// an error.
    pub fn end_failing(&self, id: NodeId) {
        self.lock().failing.end(id);
    }

    /// Takes all free file descriptors of node `id`: the node can open no file, and can neither
    /// open nor accept a connection. Its process may end with an error only if it has not opened
    /// its directory yet.
    pub fn begin_exhausted(&self, id: NodeId) {
        {
            let mut inner = self.lock();
            inner.exhausted.begin(id);
            if let Some(process) = inner.processes.get_mut(&id)
                && process.node.metrics().is_none()
            {
                process.may_fail = true;
            }
        }
        self.world.disk(&host(id)).inject(FaultKind::NoDescriptors);
        self.world.net().exhaust(&host(id));
    }

    /// Whether node `id` has no free file descriptor.
    #[must_use]
    pub fn is_exhausted(&self, id: NodeId) -> bool {
        self.lock().exhausted.any(id)
    }

    /// Undoes one [`begin_exhausted`](Self::begin_exhausted).
    pub fn end_exhausted(&self, id: NodeId) {
        let is_last = {
            let mut inner = self.lock();
            inner.exhausted.end(id);
            !inner.exhausted.any(id)
        };
        if is_last {
            self.world.disk(&host(id)).clear(FaultKind::NoDescriptors);
            self.world.net().replenish(&host(id));
        }
    }

    /// Records that node `id` or its disk becomes slow. From now on, the node's process may miss
    /// its shutdown deadline.
    pub fn begin_slow(&self, id: NodeId) {
        self.end_copy(id);
        self.watch.slowed(id);
        let mut inner = self.lock();
        inner.slow.begin(id);
        if let Some(process) = inner.processes.get_mut(&id) {
            process.may_stop_late = true;
        }
    }

    /// Records that one slowdown of node `id` has ended. The current process may still miss its
    /// shutdown deadline.
    pub fn end_slow(&self, id: NodeId) {
        self.lock().slow.end(id);
    }

    /// Records that bits on the disk of node `id` have changed.
    pub fn begin_rotten(&self, id: NodeId) {
        self.lock().rotten.insert(id);
    }

    /// Whether any node has damaged data. Such a node may detect the damage at any time.
    #[must_use]
    pub fn has_rotten(&self) -> bool {
        !self.lock().rotten.is_empty()
    }

    /// Records that the directory of node `id` lost data that the node had acknowledged. This node
    /// may stop, and so may any node that detects the loss.
    pub fn relapse(&self, id: NodeId) {
        let what = || "its directory returns to an earlier moment".to_owned();
        self.watch.recorder().note(Some(host(id)), "disk", what);
        self.watch.relapsed(id);
        self.lock().relapsed.insert(id);
    }

    /// The number of disks that node `id` has lost.
    #[must_use]
    pub fn generation(&self, id: NodeId) -> u64 {
        self.lock().generations.get(&id).copied().unwrap_or_default()
    }

    /// A node that refused to start and must be replaced.
    #[must_use]
    pub fn refused(&self) -> Option<NodeId> {
        self.lock().refused.first().copied()
    }

    /// Cuts the power of node `id`, and replaces its disk with an empty one.
    pub fn destroy(&self, id: NodeId) {
        self.crash(id, CrashMode::LoseUnsynced);
        self.world.disk(&host(id)).wipe();
        self.watch.recorder().note(Some(host(id)), "disk", || "its disk is lost".to_owned());
        self.watch.disk_lost(id);
        let mut inner = self.lock();
        *inner.generations.entry(id).or_default() += 1;
        inner.rotten.remove(&id);
        inner.torn.remove(&id);
        inner.contradicted.remove(&id);
        inner.refused.remove(&id);
        inner.destroyed.insert(id);
        inner.replaced.insert(id);
    }

    /// The nodes that ended for an allowed reason since the last call, and can be started again.
    #[must_use]
    pub fn take_ended(&self) -> BTreeSet<NodeId> {
        std::mem::take(&mut self.lock().ended)
    }

    /// Records that the operator has removed node `id` from the cluster, so its lost disk no longer
    /// counts towards an unrecoverable cluster.
    pub fn note_removed(&self, id: NodeId) {
        self.lock().destroyed.remove(&id);
    }

    /// From now on, node `id` may stop because it was removed.
    pub fn expect_removal(&self, id: NodeId) {
        self.end_copy(id);
        self.lock().leaving.insert(id);
    }

    /// Whether too few voters still have their disks to form a majority, or directories lost more
    /// data than Raft tolerates.
    ///
    /// A node that refuses to start on damaged data counts as having no disk. A replacement disk
    /// counts as soon as it contains a part of the log. This holds even if the node refused to
    /// start because the membership lists its former data directory again.
    #[must_use]
    pub fn is_unrecoverable(&self) -> bool {
        let (rotten, replaced) = {
            let inner = self.lock();
            let (rotten, replaced): (BTreeSet<_>, BTreeSet<_>) =
                inner.refused.iter().copied().partition(|id| inner.rotten.contains(id));
            (rotten, &replaced | &inner.destroyed)
        };
        self.watch.has_forked() || self.watch.is_unrecoverable(&rotten, &replaced)
    }
}
