//! The meaning of a goal for single brokers and partitions.

use yakt_metadata::{BrokerId, JobGoal, JobScope, PartitionKey, Racks, ScopedGoal, State};

use super::disks::{PLANNED_PERCENT, ROOMY_PERCENT};

pub(super) struct Goal<'a> {
    pub(super) of_job: &'a JobGoal,
    state: &'a State,
    racks: Racks<'a>,
}

impl<'a> Goal<'a> {
    pub(super) fn new(state: &'a State, of_job: &'a JobGoal) -> Self {
        Self { of_job, state, racks: Racks::of(state) }
    }

    fn spares(&self, id: BrokerId) -> bool {
        self.of_job.is_automatic() && self.state.healing().maintenance.contains(&id)
    }

    /// Whether replicas are to leave a broker.
    pub(super) fn names(&self, id: BrokerId) -> bool {
        match self.of_job {
            JobGoal::Drain(brokers) | JobGoal::Scoped(ScopedGoal { brokers, .. }) => {
                brokers.contains(&id) && !self.spares(id)
            }
            JobGoal::Rebalance | JobGoal::Replicate { .. } => false,
        }
    }

    /// Whether a broker may get replicas, provided that it is active and not cordoned.
    pub(super) fn admits(&self, id: BrokerId) -> bool {
        let is_unplaced = self.of_job.scope() == Some(JobScope::Racks) && !self.racks.has_rack(id);
        !self.names(id) && !self.spares(id) && !is_unplaced
    }

    /// Whether this replica must leave its broker.
    pub(super) fn evicts(&self, key: &PartitionKey, id: BrokerId) -> bool {
        let is_active = || self.state.broker(&id.into()).is_some_and(|it| it.fields.is_active());
        self.names(id)
            && match self.of_job.scope() {
                None => true,
                Some(JobScope::DownBroker) => !is_active(),
                Some(JobScope::FailedDirectory) => self.state.has_failed(key, id),
                Some(JobScope::FullDisk | JobScope::Racks) => false,
            }
    }

    /// Whether a partition with these replicas has yet to reach the goal.
    pub(super) fn is_missed(&self, key: &PartitionKey, replicas: &[BrokerId]) -> bool {
        match self.of_job {
            JobGoal::Replicate { topic, factor } => {
                *topic == key.0 && replicas.len() != usize::from(*factor)
            }
            goal if goal.scope() == Some(JobScope::Racks) => self.racks.is_crowded(replicas),
            _ => replicas.iter().any(|id| self.evicts(key, *id)),
        }
    }

    /// Whether the plan may choose a partition with these replicas, although none is evicted.
    pub(super) fn may_choose(&self, replicas: &[BrokerId]) -> bool {
        let relieves = self.of_job.scope() == Some(JobScope::FullDisk);
        *self.of_job == JobGoal::Rebalance
            || (relieves && replicas.iter().any(|id| self.names(*id)))
    }

    /// Whether the partitions work without its moves.
    pub(super) fn is_optional(&self) -> bool {
        *self.of_job == JobGoal::Rebalance
            || matches!(self.of_job.scope(), Some(JobScope::FullDisk | JobScope::Racks))
    }

    /// The use up to which its copies may fill a volume, in percent.
    pub(super) fn fill_percent(&self) -> u64 {
        if self.is_optional() && self.of_job.scope().is_some() {
            ROOMY_PERCENT
        } else {
            PLANNED_PERCENT
        }
    }
}
