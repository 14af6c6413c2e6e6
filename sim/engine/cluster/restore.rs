//! The loss of all nodes, and the hosts that outlive it.

use std::sync::Arc;

use serde_json::Value;
use yakt_cluster::node::NodeId;

use super::Cluster;
use super::service::Pinned;
use crate::record::Violation;

/// The node that gets the backup. The others join it.
pub(crate) const FOUNDER: NodeId = 1;

/// Hosts of a service that depend on its nodes, such as Kafka's brokers.
pub trait Dependents: Send + Sync {
    /// Takes a step of a schedule, within a few seconds.
    fn take_step(&self, step: Value) -> Pinned<'_, ()>;

    /// The backup that an import makes of the hosts' own copies, `without` some. `None` if there is no
    /// copy. Otherwise the next restore is that of an import.
    fn import(
        &self,
        _without: &[i32],
    ) -> Result<Option<yakt_cluster::recovery::Backup>, Violation> {
        Ok(None)
    }

    /// All nodes have lost their disks.
    fn lose_nodes(&self);

    /// The nodes are about to start from a backup that ends at `index`.
    fn restored(&self, index: u64);

    /// Follows the manual, after the restored nodes have formed a cluster.
    fn bring_back(&self) -> Pinned<'_, Result<(), Violation>>;
}

impl Cluster {
    pub fn set_dependents(&self, dependents: Arc<dyn Dependents>) {
        self.lock().dependents = Some(dependents);
    }

    pub(crate) fn dependents(&self) -> Option<Arc<dyn Dependents>> {
        self.lock().dependents.clone()
    }

    /// Whether a fault keeps a node down.
    pub(crate) fn holds_any(&self) -> bool {
        (1..=self.size()).any(|id| self.lock().holds.any(id))
    }

    /// Destroys and [holds](Self::hold) every node. The earlier damage excuses no later process.
    pub(crate) fn lose_all(&self) {
        for id in 1..=self.size() {
            self.hold(id);
            self.destroy(id);
        }
        let inner = &mut *self.lock();
        inner.non_voters.clear();
        inner.installed.renew();
        for nodes in
            [&mut inner.destroyed, &mut inner.replaced, &mut inner.relapsed, &mut inner.leaving]
        {
            nodes.clear();
        }
    }
}
