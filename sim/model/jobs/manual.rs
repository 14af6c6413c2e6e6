//! The moves that belong to no job, in the model: a forced one, and the leader's cancel.

use yakt_metadata::{PartitionId, ReassignPartition, Uuid};

use super::super::ballot::Ballot;
use super::super::{Answer, Model};
use super::require;

impl Model {
    pub(super) fn force_move(&mut self, change: &ReassignPartition) -> Answer {
        let at = self.partition(change.topic, change.partition_id)?;
        let (origin, answer) = (self.partitions[at].origin(), self.reassign(change)?);
        let it = &self.partitions[at];
        let new = it.target().into_iter().filter(|id| !origin.contains(id));
        self.jobs.forced.extend(new.map(|id| (it.key(), id)));
        Ok(answer)
    }

    pub(super) fn forget_forced_copies(&mut self) {
        self.jobs.forced.retain(|(key, id)| {
            let mut own = self.partitions.iter().filter(|it| it.key() == *key);
            own.any(|it| it.replicas.contains(id) && !it.origin().contains(id))
        });
    }

    pub(super) fn cancel_move(&mut self, topic: Uuid, id: PartitionId, full: u32) -> Answer {
        let at = self.partition(topic, id)?;
        let (it, is_known) =
            (&self.partitions[at], |id: u32| !self.is_awaited(id) && !self.misses_records(id));
        let mut next = it.clone();
        next.replicas = it.origin();
        for id in &it.replicas {
            let stays = it.isr.contains(id) || self.has_left_complete(it, *id) || !is_known(*id);
            next.replicas.extend((stays && !it.origin().contains(id)).then_some(id));
        }
        require(it.replicas.contains(&full) && !next.replicas.contains(&full))?;
        require(self.jobs.all.values().all(|job| !job.moves.contains_key(&it.key())))?;
        require(!self.jobs.forced.contains(&(it.key(), full)))?;
        require(it.leader.is_some_and(is_known))?;
        (next.origin, next.adding, next.removing) = (None, vec![], vec![]);
        self.hold(at, next, Ballot::CLEAN);
        Ok(Some(self.partition_record(&self.partitions[at])))
    }

    /// Whether a node may refuse a move that the machine would accept. The model knows no disks, so
    /// `kafka::space` and the end of the scenario `healing` judge the refusals for lack of room.
    pub fn may_refuse_move(&self, change: &ReassignPartition) -> bool {
        let (mut trial, at) = (self.clone(), self.partition(change.topic, change.partition_id));
        let is_checked = self.kafka.is_some() && change.replicas.is_some();
        let Some(at) = at.ok().filter(|_| is_checked && trial.reassign(change).is_ok()) else {
            return false;
        };
        let (before, after) = (&self.partitions[at], &trial.partitions[at]);
        let adds = after.replicas.iter().any(|id| !before.replicas.contains(id));
        let removes = before.replicas.iter().any(|id| !after.replicas.contains(id));
        adds || (removes && after.leader.is_none())
    }
}
