//! Reads the status of the nodes, and waits for conditions such as an elected leader.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use yakt_base::machine::Inspect;
use yakt_cluster::env::rt;
use yakt_cluster::node::NodeId;
use yakt_cluster::raft::EntryId;

use super::{Cluster, POLL_INTERVAL};
use crate::check::liveness::{View, disorder};
use crate::cluster::service::{Applied, Server};
use crate::record::Violation;
use crate::record::hosts::host;
use crate::world::env::SimEnv;

impl Cluster {
    /// The nodes with a running process.
    #[must_use]
    pub fn running(&self) -> Vec<NodeId> {
        let hosts = (1..=self.size()).filter(|id| self.world.is_running(&host(*id)));
        hosts.collect()
    }

    /// The node with this id, if it runs.
    #[must_use]
    pub fn node(&self, id: NodeId) -> Option<Arc<dyn Server>> {
        self.lock().processes.get(&id).map(|process| Arc::clone(&process.node))
    }

    /// The last entry that node `id` has applied.
    #[must_use]
    pub fn applied(&self, id: NodeId) -> Option<EntryId> {
        self.node(id)?.applied()?.last
    }

    /// The leader. If several nodes consider themselves leader, returns the node with the highest
    /// term.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        let inner = self.lock();
        let leading = inner.processes.iter().filter_map(|(id, process)| {
            let metrics = process.node.metrics()?;
            let metrics = metrics.borrow_watched();
            (metrics.state == ServerState::Leader).then_some((metrics.current_term, *id))
        });
        leading.max().map(|(_, id)| id)
    }

    /// Whether node `id` believes that it leads, although another node leads in a later term.
    #[must_use]
    pub fn is_deposed(&self, id: NodeId) -> bool {
        let metrics = self.node(id).and_then(|node| node.metrics());
        let leads =
            metrics.is_some_and(|metrics| metrics.borrow_watched().state == ServerState::Leader);
        leads && self.leader() != Some(id)
    }

    /// The voters in the log of node `id`, if it runs and has a log.
    #[must_use]
    pub fn voters(&self, id: NodeId) -> Option<BTreeSet<NodeId>> {
        let metrics = self.node(id)?.metrics()?;
        let metrics = metrics.borrow_watched();
        Some(metrics.membership_config.membership().voter_ids().collect())
    }

    /// Waits for a leader.
    ///
    /// # Errors
    ///
    /// A liveness violation if that takes too long.
    pub async fn wait_for_leader(&self) -> Result<NodeId, Violation> {
        let limit = self.service.recovery_limit();
        self.wait_for(limit, || self.leader().ok_or_else(|| "no node leads".to_owned())).await
    }

    /// Waits until nodes 1 to `size` all run, agree on one leader and on `size` voters, and have
    /// applied the same entries. Then compares their states.
    ///
    /// # Errors
    ///
    /// A liveness violation if that takes longer than the service's recovery limit, or the first
    /// violation that a checker has found in the meantime.
    pub async fn settle(&self, size: NodeId) -> Result<(), Violation> {
        self.wait_for(self.service.recovery_limit(), || self.in_order(size, true)).await?;
        for (id, applied) in self.all_applied() {
            if let Some(last) = applied.last {
                self.watch.at_rest(id, last.index(), applied.state.as_ref());
            }
        }
        self.watch.violation().map_or(Ok(()), Err)
    }

    /// Waits until nodes 1 to `size` all run, agree on one leader and on `size` voters, and are
    /// ready.
    pub async fn settle_under_load(&self, size: NodeId) -> Result<(), Violation> {
        self.wait_for(self.service.recovery_limit(), || self.in_order(size, false)).await
    }

    fn in_order(&self, size: NodeId, idle: bool) -> Result<(), String> {
        disorder(&self.views(), &(1..=size).collect(), idle).map_or(Ok(()), Err)
    }

    fn views(&self) -> Vec<View> {
        let inner = self.lock();
        inner
            .processes
            .iter()
            .map(|(id, process)| {
                let (node, status) = (&process.node, process.node.status());
                let voters =
                    status.nodes.iter().filter(|member| member.voter).map(|member| member.id);
                View {
                    id: *id,
                    ready: node.is_ready(),
                    leader: status.leader,
                    voters: voters.collect(),
                    applied: node.applied().and_then(|applied| applied.last),
                }
            })
            .collect()
    }

    /// The applied state of each running node. Skips nodes that have no state yet.
    fn all_applied(&self) -> Vec<(NodeId, Applied)> {
        let inner = self.lock();
        inner
            .processes
            .iter()
            .filter_map(|(id, process)| Some((*id, process.node.applied()?)))
            .collect()
    }

    /// The state of the node that has applied the most entries.
    #[must_use]
    pub fn latest_state(&self) -> Option<Box<dyn Inspect>> {
        let states = self.all_applied().into_iter().map(|(_, applied)| applied);
        let latest = states.max_by_key(|applied| applied.last.map(|id| id.index));
        latest.map(|applied| applied.state)
    }

    /// Calls `look` until it succeeds, but no longer than `limit`.
    ///
    /// # Errors
    ///
    /// A liveness violation if `look` does not succeed, or the first violation that a checker has
    /// found in the meantime.
    pub async fn wait_for<T>(
        &self,
        limit: Duration,
        mut look: impl FnMut() -> Result<T, String>,
    ) -> Result<T, Violation> {
        let deadline = rt::now::<SimEnv>() + limit;
        loop {
            let why = match look() {
                Ok(found) => return Ok(found),
                Err(why) => why,
            };
            if let Some(violation) = self.watch.violation() {
                return Err(violation);
            }
            if rt::now::<SimEnv>() > deadline {
                let views = self.beliefs();
                return Err(Violation::liveness(format!(
                    "convergence: after {limit:?}, {why}{views}"
                )));
            }
            rt::sleep::<SimEnv>(POLL_INTERVAL).await;
        }
    }

    /// Checks that all ready nodes with the same applied index have the same state.
    ///
    /// # Errors
    ///
    /// A safety violation if two of them have different states.
    pub fn check_equal_states(&self) -> Result<(), Violation> {
        // A node that differs from a majority hides its state, and would escape this check.
        for (id, process) in &self.lock().processes {
            if process.node.status().leader.is_some() && process.node.applied().is_none() {
                return Err(Violation::safety(format!(
                    "history: node {id} follows a leader, but its state differs"
                )));
            }
        }
        let ready = |id: &NodeId| self.node(*id).is_some_and(|node| node.is_ready());
        let states: Vec<_> = self.all_applied().into_iter().filter(|(id, _)| ready(id)).collect();
        for (n, (a, one)) in states.iter().enumerate() {
            for (b, other) in &states[n + 1..] {
                let same = one.last.map(|id| id.index) == other.last.map(|id| id.index);
                if same && one.state.digest() != other.state.digest() {
                    return Err(Violation::safety(format!(
                        "history: nodes {a} and {b} are ready, but have different states at {:?}",
                        one.last
                    )));
                }
            }
        }
        Ok(())
    }

    /// The status of each running node, one per line, for the message of a violation.
    #[must_use]
    pub fn beliefs(&self) -> String {
        self.lock()
            .processes
            .iter()
            .map(|(id, process)| belief(*id, process.node.as_ref()))
            .collect()
    }
}

/// The status of `node`, in one line.
fn belief(id: NodeId, node: &dyn Server) -> String {
    let Some(metrics) = node.metrics() else { return format!("\n  n{id}: not joined") };
    let metrics = metrics.borrow_watched();
    let voters: Vec<_> = metrics.membership_config.membership().voter_ids().collect();
    let index = |id: Option<EntryId>| id.map(|id| id.index());
    format!(
        "\n  n{id}: {:?}, term {}, leader {:?}, last {:?}, committed {:?}, applied {:?}, voters {voters:?}",
        metrics.state,
        metrics.current_term,
        metrics.current_leader,
        metrics.last_log_index,
        index(metrics.local_committed),
        index(metrics.last_applied),
    )
}
