//! Processes that end or are paused, and nodes that are replaced or removed.

use std::time::Duration;

use yakt_cluster::env::rt;
use yakt_cluster::node::NodeId;

use super::stage::Stage;
use crate::record::coverage::Site;
use crate::record::hosts::host;
use crate::world::env::SimEnv;

/// How long the operator tries to remove a node that has not lost its disk.
pub(super) const REMOVAL_LIMIT: Duration = Duration::from_secs(20);

/// How long a rolling restart waits until a restarted node is ready.
const READY_LIMIT: Duration = Duration::from_secs(10);

impl Stage {
    pub(super) async fn kill(&self, id: NodeId, down: u64) {
        if self.cluster.leader() == Some(id) {
            let was_removed = self.cluster.voters(id).is_some_and(|voters| !voters.contains(&id));
            self.cluster.watch().coverage().reach(Site::RemovedLeader, was_removed);
        }
        self.cluster.hold(id);
        self.cluster.kill(id);
        self.wait(down).await;
        self.cluster.release(id);
    }

    pub(super) async fn stop(&self, id: NodeId, down: u64) {
        self.cluster.hold(id);
        if let Err(violation) = self.cluster.stop_and_wait(id).await {
            // A node that is paused or waits for its disk cannot stop. Kill it, as a supervisor
            // would.
            self.note("note", Some(id), || violation.what.clone());
            self.cluster.kill(id);
        }
        self.wait(down).await;
        self.cluster.release(id);
    }

    pub(super) async fn rolling_restart(&self, down: u64) {
        for id in 1..=self.cluster.size() {
            self.stop(id, down).await;
            let ready = || match self.cluster.node(id) {
                Some(node) if node.is_ready() || self.is_over() => Ok(()),
                _ if self.is_over() => Ok(()),
                _ => Err("not ready".to_owned()),
            };
            // Like an impatient operator, move on to the next node even if this node is not ready.
            drop(self.cluster.wait_for(READY_LIMIT, ready).await);
        }
    }

    pub(super) async fn pause(&self, id: NodeId, length: u64) {
        let leads = self.cluster.leader() == Some(id);
        self.note("pause", Some(id), || format!("is paused for {length} ms"));
        self.cluster.begin_slow(id);
        self.world().pause(&host(id));
        self.wait(length).await;
        if leads {
            let other = self.cluster.leader().is_some_and(|leader| leader != id);
            self.cluster.watch().coverage().reach(Site::LeaseExpiredInPause, other);
        }
        self.note("resume", Some(id), || "continues".to_owned());
        self.world().resume(&host(id));
        self.cluster.end_slow(id);
    }

    /// Destroys node `id` and its disk, and makes the operator replace it. Does nothing if there
    /// are only one or two voters, because the cluster would not survive it.
    pub(super) async fn lose(&self, id: NodeId, down: u64) {
        if self.cluster.voters(id).is_some_and(|voters| voters.len() <= 2) {
            return;
        }
        self.cluster.hold(id);
        self.cluster.destroy(id);
        self.wait(down).await;
        self.operator.replace(id).await;
    }

    pub(super) async fn remove(&self, id: NodeId, away: u64, wiped: bool) {
        let deadline = self.over.min(rt::now::<SimEnv>() + REMOVAL_LIMIT);
        if !self.operator.remove(id, wiped, deadline).await {
            return;
        }
        self.wait(away).await;
        self.return_removed(id, wiped);
    }

    /// Starts a removed node again, on an empty disk if `wiped`.
    pub(super) fn return_removed(&self, id: NodeId, wiped: bool) {
        if wiped {
            self.cluster.destroy(id);
            self.cluster.note_removed(id);
            self.cluster.release(id);
        } else {
            // The node may have ended already because of its removal. After a restart, it asks to
            // join.
            self.cluster.hold(id);
            self.cluster.kill(id);
            self.cluster.release(id);
        }
    }
}
