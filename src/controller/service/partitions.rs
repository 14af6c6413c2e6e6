//! The operations on partitions.

use std::collections::BTreeMap;

use yakt_base::probe::buggify;
use yakt_cluster::env::Env;
use yakt_cluster::http::sharing::step_aside;
use yakt_cluster::node::Consistency;
use yakt_metadata::{
    AlterPartition, Command, CreatePartition, ElectLeaders, Election, IsrMember, JobChange,
    ListedPartition, PartitionHealth, PartitionId, ReassignPartition, Record, Reply,
};

use super::deadline::Deadline;
use super::{Service, ServiceError, View, WriteOptions};
use crate::api::{
    AlterPartitionRequest, CreatePartitionRequest, ELECTIONS_MAX, ElectLeadersRequest, ElectionType,
};

/// Largest number of partitions that one request examines. This takes some milliseconds.
const EXAMINED_MAX: usize = 100_000;

/// Number of partitions that are examined before other tasks run.
const EXAMINED_AT_ONCE: usize = 5_000;

/// The partitions to list.
pub(crate) struct PartitionQuery {
    /// The beginning of their topics' names.
    pub prefix: String,
    pub health: Option<PartitionHealth>,
    /// Whether to list only those that refuse writes, because too few replicas are in sync.
    pub only_below_min_isr: bool,
    /// The [`PartitionPage::next`] of the last page.
    pub after: Option<(String, PartitionId)>,
}

/// A part of the list of partitions.
pub(crate) struct PartitionPage {
    /// The topics of the partitions, by name.
    pub topics: Vec<Record>,
    /// The partitions, by the name of their topic, then by number.
    pub partitions: Vec<Record>,
    /// The last partition that was examined, if more follow.
    pub next: Option<(String, PartitionId)>,
}

impl<E: Env> Service<E> {
    /// Creates one partition on the brokers that the request names.
    pub(crate) async fn create_partition(
        &self,
        request: CreatePartitionRequest,
        options: WriteOptions,
    ) -> Result<Reply, ServiceError> {
        let change = Command::CreatePartition(CreatePartition {
            topic: request.topic,
            partition_id: request.partition_id,
            replicas: request.replicas.unwrap_or_default().0,
            isr: request.isr.map(|isr| isr.0),
            removing: request.removing_replicas.unwrap_or_default().0,
            adding: request.adding_replicas.unwrap_or_default().0,
            leader: request.leader,
        });
        self.write(change, options).await
    }

    /// Changes the ISR of a partition, for its leader.
    pub(crate) async fn alter_partition(
        &self,
        request: AlterPartitionRequest,
        options: WriteOptions,
    ) -> Result<Reply, ServiceError> {
        let isr = request.isr.0.into_iter();
        let change = Command::AlterPartition(AlterPartition {
            topic: request.topic,
            partition_id: request.partition_id,
            leader: request.broker_id,
            broker_epoch: request.broker_epoch,
            leader_epoch: request.leader_epoch,
            partition_epoch: request.partition_epoch,
            isr: isr.map(|broker| IsrMember { broker, broker_epoch: None }).collect(),
            recovering: request.recovering.unwrap_or_default(),
        });
        self.write(change, options).await
    }

    /// Elects leaders of partitions. Returns the first partition that changed.
    pub(crate) async fn elect_leaders(
        &self,
        request: ElectLeadersRequest,
        options: WriteOptions,
    ) -> Result<Reply, ServiceError> {
        let count = request.partitions.len();
        if !(1..=ELECTIONS_MAX).contains(&count) {
            let reason =
                format!("partitions: {count} partitions, but 1 to {ELECTIONS_MAX} are allowed");
            return Err(ServiceError::Invalid(reason));
        }
        let partitions: Vec<_> =
            request.partitions.iter().map(|name| (name.topic, name.partition_id)).collect();
        if request.election_type == ElectionType::Unclean
            && let Some(record) = Box::pin(self.elect_newest(&partitions, &options)).await?
        {
            return Ok(record);
        }
        let change = Command::ElectLeaders(ElectLeaders {
            partitions,
            election: match request.election_type {
                ElectionType::Preferred => Election::Preferred,
                ElectionType::Unclean => Election::Unclean,
            },
        });
        self.write(change, options).await
    }

    /// Begins to move a partition, or cancels its move. A move that `is_forced` is neither checked nor
    /// watched.
    pub(crate) async fn reassign_partition(
        &self,
        change: ReassignPartition,
        is_forced: bool,
        options: WriteOptions,
    ) -> Result<Reply, ServiceError> {
        let (node, deadline) = (self.node(), Deadline::from_now());
        let command = if is_forced {
            if change.replicas.is_none() {
                let reason =
                    "force: a cancel cannot be forced; send replicas to move the partition";
                return Err(ServiceError::Invalid(reason.to_owned()));
            }
            let forced = Command::Job(JobChange::ForceMove(change.clone()));
            if !node.read(Consistency::Linearizable, deadline.left()).await?.state.knows(&forced) {
                return self
                    .write_by(&deadline, Command::ReassignPartition(change).into(), options)
                    .await;
            }
            forced
        } else {
            Command::ReassignPartition(change)
        };
        let admitting = self.admit_moves_by(&deadline, vec![command], options.validate_only);
        let admission = Box::pin(admitting).await?;
        self.write_by(&deadline, admission.command(0)?.into(), options).await
    }

    /// At most `limit` partitions of all topics. The page has fewer, or even none, if very many
    /// partitions had to be examined.
    pub(crate) async fn partitions_in(
        &self,
        view: &View<E>,
        query: &PartitionQuery,
        limit: usize,
    ) -> PartitionPage {
        let state = &view.state;
        let is_large = state.may_have_long_gaps();
        step_aside(is_large).await;
        let after = query.after.as_ref().map(|(topic, id)| (topic.as_str(), *id));
        let only_below = query.only_below_min_isr;
        let mut listed =
            ListedPartition::after(state, after, &query.prefix, query.health, only_below)
                .peekable();
        let (mut topics, mut partitions) = (BTreeMap::new(), Vec::new());
        let (mut last, mut examined) = (None, 0);
        let count =
            if buggify!("a list examines one partition at a time") { 1 } else { EXAMINED_AT_ONCE };
        while partitions.len() < limit && examined < EXAMINED_MAX && listed.peek().is_some() {
            let examine = || {
                for partition in listed.by_ref().take(count) {
                    let name = partition.topic.fields.name.as_str();
                    last = Some((name, partition.id));
                    if let Some(record) = partition.record {
                        topics.insert(name, partition.topic.clone());
                        partitions.push(Record::from(record));
                    }
                    if partitions.len() == limit {
                        return;
                    }
                }
            };
            self.queue().run_or_step_aside(is_large, examine).await;
            examined += count;
        }
        let next = last.filter(|_| listed.peek().is_some()).map(|(name, id)| (name.to_owned(), id));
        let topics = topics.into_values().map(Record::from).collect();
        PartitionPage { topics, partitions, next }
    }
}
