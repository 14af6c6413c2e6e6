//! Whether a fault affects the cluster.

use std::collections::BTreeMap;

use yakt_cluster::node::NodeId;

use super::Cluster;
use crate::record::hosts::host;
use crate::record::probes;

impl Cluster {
    /// Whether the disk of node `id` has always worked, and has kept all that was synced.
    pub fn has_faultless_disk(&self, id: NodeId) -> bool {
        let inner = self.lock();
        [&inner.failing, &inner.exhausted].iter().all(|faults| !faults.0.contains_key(&id))
            && [&inner.rotten, &inner.relapsed, &inner.replaced]
                .iter()
                .all(|nodes| !nodes.contains(&id))
    }

    /// For each running node, the number of times that it has been started.
    #[must_use]
    pub fn lives(&self) -> BTreeMap<NodeId, u64> {
        let inner = self.lock();
        inner.processes.iter().map(|(id, process)| (*id, process.life)).collect()
    }

    /// Whether every node other than `except` is running with a working disk and working links.
    /// Each must also see all nodes as voters. Other faults, such as failed lookups or missing file
    /// descriptors, are ignored.
    #[must_use]
    pub fn is_undisturbed(&self, except: Option<NodeId>) -> bool {
        let nodes: Vec<NodeId> = (1..=self.size()).filter(|id| Some(*id) != except).collect();
        let hosts: Vec<String> = nodes.iter().map(|id| host(*id)).collect();
        let names: Vec<&str> = hosts.iter().map(String::as_str).collect();
        let all_vote = |node: NodeId| {
            let status = self.node(node).map(|node| node.status());
            status.is_some_and(|status| {
                let voters = status.nodes.iter().filter(|member| member.voter).count();
                u64::try_from(voters) == Ok(self.size())
            })
        };
        let sound = {
            let inner = self.lock();
            nodes.iter().all(|id| {
                inner.processes.contains_key(id)
                    && !inner.holds.any(*id)
                    && !inner.failing.any(*id)
                    && !inner.slow.any(*id)
                    && !inner.rotten.contains(id)
            })
        };
        sound
            && !probes::is_any_forced()
            && nodes.into_iter().all(all_vote)
            && self.world.net().is_whole_between(&names)
    }
}
