//! An operator recovers a cluster from its newest survivor, as in `docs/operations/recover.md`.
//!
//! The directories move to new machines on another network. So no client, broker or lasting fault
//! of the run meets the new cluster.

use std::path::Path;
use std::sync::Arc;

use yakt_cluster::node::NodeId;
use yakt_cluster::raft::EntryId;
use yakt_cluster::recovery::Survivor;

use super::Cluster;
use crate::check::exemptions::DAMAGED_SURVIVOR;
use crate::record::Violation;
use crate::record::exchanges::Exchanges;
use crate::record::hosts::host;
use crate::world::World;

fn last_entry(survivor: &Survivor) -> EntryId {
    let last = survivor.summary().last;
    EntryId::new_term_index(last.term, last.index)
}

impl Cluster {
    /// Stops this cluster for good, and returns the recovered one. `None` without a survivor.
    pub(crate) async fn recover(&self) -> Result<Option<Self>, Violation> {
        let (world, mut survivors) = (self.world.beside(), Vec::new());
        for id in 1..=self.size() {
            self.hold(id);
            self.kill(id);
            world.disk(&host(id)).copy_from(&self.world.disk(&host(id)));
        }
        for id in 1..=self.size() {
            survivors.extend(self.read_survivor(&world, id).await?);
        }
        let Some(survivor) = survivors.into_iter().max_by_key(last_entry) else { return Ok(None) };
        let (founder, watch) = (survivor.node(), self.watch.for_recovery(survivor.summary()));
        let text = || format!("recovers its log up to {}", last_entry(&survivor));
        watch.recorder().note(Some(host(founder)), "operator", text);
        let recover = |env| async move { survivor.recover(&env).await };
        let recovered = world.start(&host(founder), recover).await;
        if !matches!(recovered, Ok(Ok(()))) {
            return Err(Violation::safety(format!("recovery: it ends with {recovered:?}")));
        }
        let (inner, exchanges) = (Arc::default(), Exchanges::default());
        let next = Self { world, watch, exchanges, inner, ..self.clone() };
        next.lock().replaced.extend(1..=self.size());
        next.start(founder);
        next.wait_for_leader().await?;
        for id in (1..=self.size()).filter(|id| *id != founder) {
            next.world.disk(&host(id)).wipe();
        }
        next.form(self.size()).await?;
        Ok(Some(next))
    }

    /// Reads the directory of node `id`, which must have the committed entries that it has stored.
    async fn read_survivor(
        &self,
        world: &World,
        id: NodeId,
    ) -> Result<Option<Survivor>, Violation> {
        let read = |env| async move { Survivor::read(&env, Path::new("/data")).await };
        let read = world.start(&host(id), read).await.expect("no fault reaches the new machines");
        let (found, kept) = (read.as_ref().map(last_entry), self.watch.last_kept(id));
        if found.ok() >= kept || DAMAGED_SURVIVOR.excuses(self.lock().rotten.contains(&id)) {
            return Ok(read.ok());
        }
        Err(Violation::safety(format!(
            "durability: node {id} has stored {kept:?}, but its directory ends with {found:?}"
        )))
    }
}
