//! The Raft addresses of nodes, and copies of their directories.
//!
//! A node always runs on its own host. It may move to another port of that host. It may also take
//! over another node's address, which the network then redirects to this host. Finally, it may
//! wrongly advertise a loopback address, so that each peer connects to its own host instead.
//!
//! A copy of node `K` is a process on host `copyK`, with a copy of the node's directory. When a
//! fault affects the original, the copy is killed ([`Cluster::end_copy`]). Otherwise, the copy
//! could take the original's place in the cluster, because the directory does not show which
//! process is the original.

use std::sync::Arc;

use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::Mutex;
use yakt_cluster::env::rt;
use yakt_cluster::node::{NodeId, NodeOptions, RunError};
use yakt_cluster::raft::observe::{Observer, Step};

use super::Cluster;
use crate::record::Violation;
use crate::record::hosts::{host, http};
use crate::world::disk::CrashMode;
use crate::world::env::SimEnv;

/// The Raft ports that a node can use. The first one is the default.
const PORTS: [u16; 3] = [5_010, 6_010, 7_010];

/// A host that never answers.
const DEAD_HOST: &str = "dead";

/// Describes how a copy exited, if it was not killed.
#[derive(Clone, Debug)]
pub struct End {
    /// Whether the copy stopped because it found its original.
    pub by_itself: bool,
    /// The error that ended the copy, or "it stopped".
    pub how: String,
}

type Ended = Arc<Mutex<Option<End>>>;

/// The host of a copy of node `id`'s directory.
#[must_use]
pub(crate) fn copy_host(id: NodeId) -> String {
    format!("copy{id}")
}

/// A process with a copy of a node's directory.
#[derive(Clone, Debug)]
pub struct Copy {
    id: NodeId,
    ended: Ended,
}

impl Copy {
    /// The node that the directory belongs to.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// How the copy exited. `None` if it is still running or was killed.
    #[must_use]
    pub fn ended(&self) -> Option<End> {
        self.ended.lock().clone()
    }
}

fn split(addr: &str) -> (&str, u16) {
    let (name, port) = addr.rsplit_once(':').unwrap_or((addr, "0"));
    (name, port.parse().unwrap_or(0))
}

impl Cluster {
    /// The Raft address that node `id` gets at its next start.
    #[must_use]
    pub fn raft_addr(&self, id: NodeId) -> String {
        let inner = self.lock();
        let known = inner.misplaced.get(&id).or_else(|| inner.addrs.get(&id));
        known.cloned().unwrap_or_else(|| format!("{}:{}", host(id), PORTS[0]))
    }

    /// The Raft address at which peers reach node `id`, even if the node itself uses a wrong one.
    fn right_addr(&self, id: NodeId) -> String {
        let known = self.lock().addrs.get(&id).cloned();
        known.unwrap_or_else(|| format!("{}:{}", host(id), PORTS[0]))
    }

    /// Whether the address of any node has ever changed.
    pub(super) fn has_moved(&self) -> bool {
        !self.lock().addrs.is_empty()
    }

    /// Reports the address of node `id` to the checkers, unless the node has a wrong one.
    pub(super) fn note_addr(&self, id: NodeId) {
        if !self.lock().misplaced.contains_key(&id) {
            self.watch.is_at(id, &self.right_addr(id));
        }
    }

    /// From its next start on, node `id` listens on another port of its host.
    pub fn relocate(&self, id: NodeId) {
        let taken: Vec<_> = (1..=self.size()).map(|id| self.right_addr(id)).collect();
        let ports = PORTS.iter().map(|port| format!("{}:{port}", host(id)));
        if let Some(addr) = ports.into_iter().find(|addr| !taken.contains(addr)) {
            self.readdress(id, addr);
        }
    }

    /// Like [`relocate`](Self::relocate), and the former address leads to a host without power.
    pub(crate) fn abandon_address(&self, id: NodeId) {
        let former = self.right_addr(id);
        self.relocate(id);
        if self.right_addr(id) != former {
            self.world.crash(DEAD_HOST, CrashMode::LoseUnsynced);
            self.world.net().redirect(split(&former), DEAD_HOST);
        }
    }

    /// Swaps the addresses of two nodes. Each uses its new address from its next start.
    pub fn swap(&self, a: NodeId, b: NodeId) {
        let (at_a, at_b) = (self.right_addr(a), self.right_addr(b));
        self.readdress(a, at_b);
        self.readdress(b, at_a);
    }

    fn readdress(&self, id: NodeId, addr: String) {
        self.world.net().redirect(split(&addr), &host(id));
        self.watch.recorder().note(Some(host(id)), "address", || format!("will be at {addr}"));
        self.lock().addrs.insert(id, addr);
    }

    /// From its next start on, node `id` advertises a loopback address, so each peer that uses it
    /// connects to its own host. If `lost`, the port is also wrong, so peers do not reach the node
    /// at its right address.
    pub fn misplace(&self, id: NodeId, lost: bool) {
        let right = self.right_addr(id);
        let (_, port) = split(&right);
        let port = if lost { port + 1_000 } else { port };
        let mut inner = self.lock();
        let right = inner.addrs.entry(id).or_insert(right).clone();
        let wrong = format!("127.0.0.1:{port}");
        self.watch
            .recorder()
            .note(Some(host(id)), "address", || format!("will use {wrong} instead of {right}"));
        inner.misplaced.insert(id, wrong);
    }

    /// From its next start on, node `id` has its right address again.
    pub fn end_misplaced(&self, id: NodeId) {
        self.lock().misplaced.remove(&id);
    }

    /// Restarts each node that waits to join, if moves have left it without the address of any
    /// member. No member knows of such a node, so only the operator can tell it the new addresses.
    pub(crate) fn restart_stranded(&self) {
        if !self.has_moved() {
            return;
        }
        let waits = |id: &NodeId| {
            let metrics = self.node(*id).and_then(|node| node.metrics());
            metrics.is_some_and(|metrics| metrics.borrow_watched().last_log_index.is_none())
        };
        let (waiting, members): (Vec<_>, Vec<_>) = (1..=self.size()).partition(waits);
        let addrs: Vec<_> = members.into_iter().map(|id| self.right_addr(id)).collect();
        for id in waiting {
            let given = self.lock().ensembles.get(&id).cloned().unwrap_or_default();
            if !given.iter().any(|addr| addrs.contains(addr)) {
                self.kill(id);
                self.start(id);
            }
        }
    }

    /// The number of voters, or `None` if the membership has not settled. It has settled when the
    /// leader has applied every node's right address and no other change is pending.
    #[must_use]
    pub fn settled_voters(&self) -> Option<usize> {
        let node = self.node(self.leader()?)?;
        let applied = node.applied()?;
        let members = applied.membership.membership();
        let settled = members.nodes().all(|(id, peer)| peer.raft == self.right_addr(*id));
        let calm = {
            let inner = self.lock();
            inner.misplaced.is_empty() && inner.destroyed.is_empty() && inner.refused.is_empty()
        };
        let uniform = members.get_joint_config().len() == 1;
        (settled && calm && uniform).then(|| members.voter_ids().count())
    }

    /// Whether the leader has applied a membership with the right address of node `id`.
    #[must_use]
    pub fn is_found(&self, id: NodeId) -> bool {
        let applied = self.leader().and_then(|leader| self.node(leader)?.applied());
        applied.is_some_and(|applied| {
            let peer = applied.membership.membership().get_node(&id);
            peer.is_some_and(|peer| peer.raft == self.right_addr(id))
        })
    }

    /// Whether node `id` is a ready voter, and no fault affects it.
    #[must_use]
    pub fn is_sound(&self, id: NodeId) -> bool {
        let Some(node) = self.node(id) else { return false };
        let voter = node.metrics().is_some_and(|metrics| {
            let metrics = metrics.borrow_watched();
            metrics.membership_config.membership().voter_ids().any(|voter| voter == id)
        });
        let inner = self.lock();
        voter
            && node.is_ready()
            && !inner.holds.any(id)
            && !inner.slow.any(id)
            && !inner.failing.any(id)
            && !inner.rotten.contains(&id)
            && !inner.leaving.contains(&id)
            && !inner.misplaced.contains_key(&id)
    }

    /// Whether messages between node `id` and the other nodes arrive without delay. Slow nodes and
    /// faulty links would delay them.
    #[must_use]
    pub fn is_well_connected(&self, id: NodeId) -> bool {
        (1..=self.size()).filter(|other| *other != id).all(|other| {
            !self.lock().slow.any(other)
                && (!self.world.is_running(&host(other))
                    || self.world.net().is_plain_between(&host(id), &host(other)))
        })
    }

    /// Copies the directory of node `id` to another host, and starts a process there. Returns
    /// `None` if a fault affects the node, or if it has a running copy.
    pub fn start_copy(&self, id: NodeId) -> Option<Copy> {
        let place = copy_host(id);
        if !self.is_sound(id) || self.world.is_running(&place) {
            return None;
        }
        self.world.disk(&place).copy_from(&self.world.disk(&host(id)));
        let raft_addr = format!("{place}:{}", PORTS[0]);
        let mut options = NodeOptions::new(id, raft_addr, http(id), "/data");
        let others = (1..=self.size()).filter(|other| *other != id);
        options.ensemble = others.map(|other| self.right_addr(other)).collect();
        options.raft = self.raft.clone();
        let options = options.observed(self.copy_observer(id));
        let copy = Copy { id, ended: Ended::default() };
        self.watch.recorder().note(Some(host(id)), "copy", || format!("a copy starts on {place}"));
        self.lock().copies.insert(id);
        let (cluster, ended) = (self.clone(), Arc::clone(&copy.ended));
        drop(self.world.start(&place, move |env| async move {
            let node = cluster.service.node(env, options);
            let result = node.run().await;
            let by_itself = matches!(result, Err(RunError::Copy { .. }));
            let how = result.map_or_else(|error| error.to_string(), |()| "it stopped".to_owned());
            cluster.watch.recorder().note(Some(host(id)), "copy", || format!("ends: {how}"));
            *ended.lock() = Some(End { by_itself, how });
        }));
        Some(copy)
    }

    /// Kills the running copy of node `id`'s directory, if there is one. Call this before a fault
    /// that may keep the original from answering.
    pub fn end_copy(&self, id: NodeId) {
        if self.lock().copies.remove(&id) {
            self.world.kill(&copy_host(id));
        }
    }

    /// Whether the original of `copy` has had no fault since the copy started. A fault of the
    /// original also kills the copy: see [`end_copy`](Self::end_copy).
    #[must_use]
    pub fn is_guarded(&self, copy: &Copy) -> bool {
        self.lock().copies.contains(&copy.id)
    }

    /// Reports a violation if the copy takes part in an election, because the original may vote
    /// differently.
    fn copy_observer(&self, id: NodeId) -> Observer {
        let cluster = self.clone();
        Observer(Arc::new(move |step| {
            let action = match step {
                Step::VoteAnswered { granted: true, .. } => "votes",
                Step::Sent(message) if matches!(message.kind, "vote" | "pre-vote") => "stands",
                _ => return,
            };
            let at = rt::now::<SimEnv>();
            cluster.watch.report(Violation::safety(format!(
                "identity: a copy of node {id}'s directory {action} in an election while the original runs ({at:?})"
            )));
        }))
    }
}
