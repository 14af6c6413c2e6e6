//! The requests about partitions: ISR changes, elections and reassignments. Each partition is a
//! command of its own, and has its own error code.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::Consistency;
use yakt_metadata::{
    AlterPartition, BrokerId, BrokerRef, Command, ElectLeaders, Election, Incarnation, IsrMember,
    PartitionId, ReassignPartition, Record, RecordOffset, Reply, State, Uuid,
};

use super::fault::{Fault, verdict};
use super::front::{Front, each};
use super::number::{checked, int, ints, offset, replicas};
use super::protocol::admin::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ElectLeadersRequest,
    ElectLeadersResponse, ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
    Move, MovingPartition, MovingTopic, PartitionResult, TopicPartitions, TopicResults,
};
use super::protocol::brokers::{
    AlterPartitionRequest, AlterPartitionResponse, BrokerState, IsrChange, IsrResult, IsrResults,
};
use super::protocol::code;
use super::protocol::security::acl;
use super::session::Call;
use super::topics::topic_id;
use crate::service::ComparedPartitions;

/// The number of partitions that a search examines before other tasks run.
const EXAMINED_AT_ONCE: usize = 2_000;

/// The topic's id and the number of a partition that a tool names.
fn find(state: &State, name: &str, index: i32) -> Result<(Uuid, PartitionId), Fault> {
    let topic = topic_id(state, name)?;
    let id = checked(index).filter(|id| state.partition(&topic, *id).is_some());
    let message = || format!("topic {name} has no partition {index}");
    Ok((topic, id.ok_or_else(|| Fault::new(code::UNKNOWN_TOPIC_OR_PARTITION, message()))?))
}

/// The outputs of `work` for the items of all `groups`, in the same groups.
async fn each_in_groups<K: Clone, T, F: Future>(
    groups: Vec<(K, Vec<T>)>,
    mut work: impl FnMut(K, T) -> F,
) -> Vec<(K, Vec<F::Output>)> {
    let (mut sizes, mut items) = (Vec::new(), Vec::new());
    for (key, group) in groups {
        sizes.push((key.clone(), group.len()));
        items.extend(group.into_iter().map(|item| (key.clone(), item)));
    }
    let mut outputs = each(items, move |(key, item)| work(key, item)).await.into_iter();
    sizes.into_iter().map(|(key, size)| (key, outputs.by_ref().take(size).collect())).collect()
}

fn partition_result<T>(index: i32, result: Result<T, Fault>) -> PartitionResult {
    let (error, message) = verdict(&result.map_err(Fault::by_name));
    PartitionResult { index, error, message }
}

/// The command for an ISR change. Numbers outside their range become ones that no partition has.
fn isr_change(
    sender: Incarnation,
    topic: Uuid,
    change: IsrChange,
) -> Result<AlterPartition, Fault> {
    let without_epochs = change.ids.into_iter().map(|id| BrokerState { id, epoch: -1 });
    let isr = without_epochs.chain(change.members).map(|member| IsrMember {
        broker: BrokerRef::Id(checked(member.id).unwrap_or(BrokerId::MAX)),
        broker_epoch: (member.epoch != -1)
            .then(|| offset(member.epoch).unwrap_or(RecordOffset::MAX)),
    });
    let stale = |code| Fault::new(code, "the epoch is negative");
    Ok(AlterPartition {
        topic,
        partition_id: checked(change.index).unwrap_or(PartitionId::MAX),
        leader: sender.broker_id,
        broker_epoch: sender.broker_epoch,
        leader_epoch: checked(change.leader_epoch)
            .ok_or_else(|| stale(code::FENCED_LEADER_EPOCH))?,
        partition_epoch: checked(change.partition_epoch)
            .ok_or_else(|| stale(code::INVALID_UPDATE_VERSION))?,
        isr: isr.collect(),
        recovering: change.recovery_state != 0,
    })
}

/// Every topic, with those of its partitions that may need an election of this kind.
async fn due_elections(state: &State, election: Election) -> Vec<TopicPartitions> {
    let (mut all, mut examined) = (Vec::new(), 0);
    for topic in state.topics() {
        let mut partitions = Vec::new();
        for (id, is_due) in state.due_elections(&topic.fields.uuid, election) {
            partitions.extend(is_due.then(|| int(id)));
            examined += 1;
            if examined % EXAMINED_AT_ONCE == 0 {
                rt::yield_now().await;
            }
        }
        all.push(TopicPartitions { name: topic.fields.name.to_string(), partitions });
    }
    all
}

impl<E: Env> Front<E> {
    pub(super) async fn alter_isrs(
        &self,
        request: AlterPartitionRequest,
        call: &Call<'_>,
    ) -> AlterPartitionResponse {
        let sender = match self.sender(call, request.broker_id, request.broker_epoch).await {
            Ok(sender) => sender,
            Err(fault) => {
                return AlterPartitionResponse { error: fault.code, ..Default::default() };
            }
        };
        let topics = request.topics.into_iter().map(|topic| (topic.id, topic.partitions)).collect();
        let results = each_in_groups(topics, |topic, change: IsrChange| async move {
            let index = change.index;
            let result = self.alter_isr(sender, topic, change).await;
            IsrResult {
                index,
                ..result.unwrap_or_else(|it| IsrResult { error: it.code, ..Default::default() })
            }
        });
        let topics =
            results.await.into_iter().map(|(id, partitions)| IsrResults { id, partitions });
        AlterPartitionResponse { topics: topics.collect(), ..Default::default() }
    }

    async fn alter_isr(
        &self,
        sender: Incarnation,
        topic: Uuid,
        change: IsrChange,
    ) -> Result<IsrResult, Fault> {
        let change = isr_change(sender, topic, change)?;
        let Reply::Record(Record::Partition(record)) =
            self.write(Command::AlterPartition(change), false).await?
        else {
            return Err(Fault::new(code::UNKNOWN_SERVER_ERROR, "the answer is no partition"));
        };
        let partition = &record.fields;
        // Only a completed reassignment that removes the sender ends its leadership here.
        if !partition.replicas.contains(&sender.broker_id) {
            return Err(Fault::new(code::NEW_LEADER_ELECTED, "another broker leads now"));
        }
        Ok(IsrResult {
            leader: int(sender.broker_id),
            leader_epoch: int(partition.leader_epoch),
            isr: ints(&partition.isr),
            recovery_state: partition.recovering.into(),
            partition_epoch: int(partition.partition_epoch),
            ..IsrResult::default()
        })
    }

    pub(super) async fn elect_leaders(
        &self,
        request: ElectLeadersRequest,
        call: &Call<'_>,
    ) -> ElectLeadersResponse {
        let election = match request.election_type {
            0 => Ok(Election::Preferred),
            1 => Ok(Election::Unclean),
            other => {
                Err(Fault::new(code::INVALID_REQUEST, format!("there is no election type {other}")))
            }
        };
        let ready = &self.read_for(call, acl::ALTER).await.and_then(|view| Ok((view, election?)));
        let is_everywhere = request.topics.is_none();
        let topics = match (request.topics, ready) {
            (None, Ok((view, election))) => due_elections(&view.state, *election).await,
            (topics, _) => topics.unwrap_or_default(),
        };
        let compared = &match ready {
            Ok((_, Election::Unclean)) => Some(Box::pin(self.compare_named(&topics)).await),
            _ => None,
        };
        let topics =
            topics.into_iter().map(|it| (Arc::<str>::from(it.name), it.partitions)).collect();
        let results = each_in_groups(topics, |name: Arc<str>, index: i32| async move {
            let elected = async {
                let (view, election) = ready.clone()?;
                let partitions = vec![find(&view.state, &name, index)?];
                let change = match compared {
                    Some(it) => it.as_ref().map_err(Fault::clone)?.election(partitions),
                    None => Command::ElectLeaders(ElectLeaders { partitions, election }),
                };
                self.write(change, false).await
            };
            partition_result(index, elected.await)
        });
        let topics = results.await.into_iter().map(|(name, mut partitions)| {
            partitions.retain(|result| !is_everywhere || result.error != code::ELECTION_NOT_NEEDED);
            TopicResults { name: name.to_string(), partitions }
        });
        ElectLeadersResponse { throttle_ms: 0, error: verdict(ready).0, topics: topics.collect() }
    }

    async fn compare_named(&self, topics: &[TopicPartitions]) -> Result<ComparedPartitions, Fault> {
        let view = self.service.read_with_time(Consistency::Linearizable).await?;
        let mut keys = Vec::new();
        for topic in topics {
            keys.extend(
                topic
                    .partitions
                    .iter()
                    .filter_map(|index| find(&view.state, &topic.name, *index).ok()),
            );
        }
        Ok(self.service.compare_partitions(&view, &keys).await?)
    }

    pub(super) async fn move_partitions(
        &self,
        request: AlterPartitionReassignmentsRequest,
        call: &Call<'_>,
    ) -> AlterPartitionReassignmentsResponse {
        let (view, allows_other_factor) =
            (&self.read_for(call, acl::ALTER).await, request.allows_other_factor);
        let mut commands = Vec::new();
        // Returns the place of the item's command.
        let mut add = |name: &str, wish: &Move| -> Result<usize, Fault> {
            let (topic, partition_id) = find(&view.clone()?.state, name, wish.index)?;
            let replicas = wish.replicas.as_deref().map(replicas).transpose()?;
            let change = ReassignPartition { topic, partition_id, replicas };
            commands.push(if allows_other_factor {
                Command::ReassignPartition(change)
            } else {
                Command::ReassignEqually(change)
            });
            Ok(commands.len() - 1)
        };
        let topics = request.topics.into_iter().map(|it| {
            let items = it.partitions.iter().map(|wish| (wish.index, add(&it.name, wish)));
            let items: Vec<_> = items.collect();
            (Arc::<str>::from(it.name), items)
        });
        let topics = topics.collect();
        let admission = &Box::pin(self.service.admit_moves(commands)).await.map_err(Fault::from);
        let results =
            each_in_groups(topics, |_, (index, place): (i32, Result<usize, Fault>)| async move {
                let moved = async {
                    let place = place?;
                    self.write(admission.as_ref().map_err(Fault::clone)?.command(place)?, false)
                        .await
                };
                partition_result(index, moved.await)
            });
        let topics = results
            .await
            .into_iter()
            .map(|(name, partitions)| TopicResults { name: name.to_string(), partitions });
        let (error, message) = verdict(view);
        AlterPartitionReassignmentsResponse {
            throttle_ms: 0,
            allows_other_factor,
            error,
            message,
            topics: topics.collect(),
        }
    }

    pub(super) async fn list_moves(
        &self,
        request: ListPartitionReassignmentsRequest,
        call: &Call<'_>,
    ) -> ListPartitionReassignmentsResponse {
        let view = self.read_for(call, acl::DESCRIBE).await;
        let (error, message) = verdict(&view);
        let mut topics = BTreeMap::<String, Vec<_>>::new();
        if let Ok(view) = &view {
            let asked = request.topics.map(|topics| {
                let known = topics
                    .iter()
                    .filter_map(|it| Some((topic_id(&view.state, &it.name).ok()?, it)));
                let keys =
                    known.flat_map(|(id, it)| it.partitions.iter().map(move |index| (id, *index)));
                keys.collect::<BTreeSet<_>>()
            });
            for partition in view.state.reassigned_partitions().map(|it| it.fields) {
                let index = int(partition.partition_id);
                if asked.as_ref().is_none_or(|asked| asked.contains(&(partition.topic, index)))
                    && let Some(topic) = view.state.topic(&partition.topic)
                {
                    topics.entry(topic.fields.name.to_string()).or_default().push(
                        MovingPartition {
                            index,
                            replicas: ints(&partition.replicas),
                            adding: ints(&partition.adding),
                            removing: ints(&partition.removing),
                        },
                    );
                }
            }
        }
        let topics = topics.into_iter().map(|(name, partitions)| MovingTopic { name, partitions });
        ListPartitionReassignmentsResponse {
            throttle_ms: 0,
            error,
            message,
            topics: topics.collect(),
        }
    }
}
