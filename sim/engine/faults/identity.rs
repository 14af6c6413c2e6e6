//! Nodes that return at other addresses, and copies of data directories.
//!
//! Voters look for each other at their last known addresses, so a majority must not move at the
//! same time. Therefore, these faults do nothing while an earlier move is not committed.

use std::time::Duration;

use yakt_cluster::env::rt;
use yakt_cluster::node::NodeId;

use super::stage::Stage;
use crate::check::exemptions::UNSEEN_ORIGINAL;
use crate::cluster::{Copy, copy_host};
use crate::record::Violation;
use crate::record::coverage::Site;
use crate::record::hosts::host;
use crate::world::env::SimEnv;

/// Longest time until the leader has the new address of a node, in milliseconds.
const FOUND_LIMIT_MILLIS: u64 = 10_000;

/// Pause between two checks of that address, in milliseconds.
const LOOK_MILLIS: u64 = 20;

/// How long a copy (a process on a copied directory) may run while the original node has no fault.
/// The copy must first open the directory, which may take many slow disk accesses. Then it contacts
/// the original once.
const COPY_LIMIT: Duration = Duration::from_secs(5);

/// How long a copy may run if it cannot reach its original. After a longer time, the copy would
/// conclude that its original is gone.
const UNSEEN_LIMIT: Duration = Duration::from_secs(4);

/// How long a copy may run while its original has no file descriptor. A new leader waits 3 s for an
/// original that accepts no connection, and then admits the copy.
const SILENT_LIMIT: Duration = Duration::from_millis(2_500);

/// Pause between two checks of a copy.
const COPY_LOOK_INTERVAL: Duration = Duration::from_millis(1);

impl Stage {
    /// Whether `count` nodes may move now: they are a minority, and no earlier move is pending.
    fn may_move(&self, count: usize) -> bool {
        !self.is_over() && self.cluster.settled_voters().is_some_and(|voters| 2 * count < voters)
    }

    /// Kills node `id`. It returns at another port after `down` milliseconds.
    pub(super) async fn relocate(&self, id: NodeId, down: u64) {
        if !self.may_move(1) {
            return;
        }
        self.cluster.hold(id);
        self.cluster.kill(id);
        self.cluster.relocate(id);
        self.wait(down).await;
        self.cluster.release(id);
        self.until_found(&[id], Site::Moved).await;
    }

    /// Kills two nodes. They return with exchanged addresses after `down` milliseconds.
    pub(super) async fn swap(&self, a: NodeId, b: NodeId, down: u64) {
        if a == b || !self.may_move(2) {
            return;
        }
        for id in [a, b] {
            self.cluster.hold(id);
            self.cluster.kill(id);
        }
        self.cluster.swap(a, b);
        self.wait(down).await;
        for id in [a, b] {
            self.cluster.release(id);
        }
        self.until_found(&[a, b], Site::Swapped).await;
    }

    async fn until_found(&self, ids: &[NodeId], site: Site) {
        let found = || ids.iter().all(|id| self.cluster.is_found(*id));
        for _ in 0..FOUND_LIMIT_MILLIS / LOOK_MILLIS {
            if found() || self.is_over() {
                break;
            }
            self.wait(LOOK_MILLIS).await;
        }
        self.cluster.watch().coverage().reach(site, found());
    }

    /// Restarts node `id` with a wrong setting for its own address. After `length` milliseconds,
    /// restarts it with the right one.
    pub(super) async fn misplace(&self, id: NodeId, lost: bool, length: u64) {
        if !self.may_move(1) || !self.cluster.is_sound(id) {
            return;
        }
        self.cluster.misplace(id, lost);
        self.kill(id, 0).await;
        self.wait(length).await;
        self.cluster.watch().coverage().reach(Site::Misplaced, self.cluster.node(id).is_some());
        self.cluster.end_misplaced(id);
        self.kill(id, 0).await;
    }

    /// Starts a copy of node `id`'s directory while the node runs. With `unseen`, the copy cannot
    /// reach the node.
    ///
    /// If the copy cannot reach the original node, the leader checks whether the original still
    /// runs. If the original refused the leader's connections, the leader would conclude that the
    /// node had moved. So no fault may affect the node's links during that time.
    pub(super) async fn copy(&self, id: NodeId, unseen: bool) {
        // The copy looks for its original at the address in its log. It does not find an original
        // that has moved since: see the limits in `yakt::node::membership::original`.
        let is_found = self.cluster.is_found(id);
        let is_asked = !unseen && !self.cluster.is_exhausted(id);
        if self.is_over() || !is_found || !(is_asked || self.cluster.is_well_connected(id)) {
            return;
        }
        let Some(copy) = self.cluster.start_copy(id) else { return };
        let links = [(copy_host(id), host(id)), (host(id), copy_host(id))];
        let links = if unseen { &links[..] } else { &[] };
        for (from, to) in links {
            self.world().net().block(from, to);
        }
        self.watch_copy(&copy, unseen).await;
        self.cluster.watch().coverage().reach(Site::CopyEnded, copy.ended().is_some());
        self.cluster.end_copy(id);
        for (from, to) in links {
            self.world().net().unblock(from, to);
        }
    }

    /// Waits until `copy` has ended or its time is over. Reports a violation if the copy did not
    /// detect its original.
    async fn watch_copy(&self, copy: &Copy, unseen: bool) {
        let id = copy.id();
        let limit = if unseen { UNSEEN_LIMIT } else { COPY_LIMIT };
        let begun = rt::now::<SimEnv>();
        let deadline = begun + limit;
        let mut silent = self.cluster.is_exhausted(id);
        while copy.ended().is_none()
            && self.cluster.is_guarded(copy)
            && rt::now::<SimEnv>() < deadline
            && !self.is_over()
            && (!(unseen || silent) || self.cluster.is_well_connected(id))
            && (!silent || rt::now::<SimEnv>() < begun + SILENT_LIMIT)
        {
            rt::sleep::<SimEnv>(COPY_LOOK_INTERVAL).await;
            silent |= self.cluster.is_exhausted(id);
        }
        // An original that accepts no connection cannot refuse the copy. Only the leader can.
        if unseen || silent || !self.cluster.is_guarded(copy) {
            UNSEEN_ORIGINAL.excuses(copy.ended().is_none_or(|end| !end.by_itself));
            return;
        }
        let guilty = match copy.ended() {
            // A copy that ended without detecting its original is a violation. Until it ended, it
            // acted as the member, and may have voted.
            Some(end) => (!end.by_itself).then_some(end.how),
            None => (rt::now::<SimEnv>() >= deadline)
                .then(|| format!("the copy still runs after {limit:?}")),
        };
        if let Some(how) = guilty {
            self.cluster.watch().report(Violation::safety(format!(
                "identity: a copy of node {id}'s directory does not find the original: {how}"
            )));
        }
    }
}
