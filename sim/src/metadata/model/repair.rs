//! The repair of offline partitions in the model.

use std::collections::BTreeSet;

use yakt::metadata::Revival;

use super::{Answer, Model};

impl Model {
    pub(super) fn repair(&mut self, all: &[Revival]) -> Answer {
        let repaired = all.iter().filter_map(|it| self.revive(it)).count();
        if repaired == 0 { Err("stale_partition_epoch") } else { Ok(None) }
    }

    fn revive(&mut self, change: &Revival) -> Option<()> {
        let (at, leader) =
            (self.partition(change.topic, change.partition_id).ok()?, change.leader.get());
        let before = &self.partitions[at];
        let mut next = before.clone();
        if let Some(replicas) = &change.replicas {
            next.replicas = replicas.iter().map(|it| it.get()).collect();
            (next.adding, next.removing, next.origin) = Default::default();
        }
        let mut new = next.replicas.iter().filter(|id| !before.replicas.contains(id));
        let is_possible = (before.leader, before.epoch) == (None, change.partition_epoch.get())
            && new.all(|id| self.is_active(*id) && self.takes_replicas(*id))
            && BTreeSet::from_iter(&next.replicas).len() == next.replicas.len()
            && next.replicas.len() <= before.replicas.len()
            && next.replicas.contains(&leader)
            && self.is_active(leader)
            && (!before.replicas.contains(&leader) || self.is_online(before, leader));
        (next.leader, next.isr, next.recovering) = (Some(leader), vec![leader], true);
        (next.elr, next.last_leader) = (vec![], None);
        next.settle();
        (is_possible && self.put(at, next)).then_some(())
    }
}
