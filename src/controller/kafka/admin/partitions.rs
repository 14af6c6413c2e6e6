//! The requests about partitions: elections and reassignments. Each partition is a command of its
//! own, and has its own error code.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::Consistency;
use yakt_metadata::{Command, ElectLeaders, Election, PartitionId, ReassignPartition, State, Uuid};

use super::AdminRequests;
use super::topics::topic_id;
use crate::kafka::fault::{Fault, verdict};
use crate::kafka::items::each_in_groups;
use crate::kafka::number::{checked, int, ints, replicas};
use crate::kafka::protocol::admin::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ElectLeadersRequest,
    ElectLeadersResponse, ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
    Move, MovingPartition, MovingTopic, PartitionResult, TopicPartitions, TopicResults,
};
use crate::kafka::protocol::code;
use crate::kafka::protocol::security::acl;
use crate::kafka::session::Call;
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

fn partition_result<T>(index: i32, result: Result<T, Fault>) -> PartitionResult {
    let (error, message) = verdict(&result.map_err(Fault::by_name));
    PartitionResult { index, error, message }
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

impl<E: Env> AdminRequests<E> {
    pub(in crate::kafka) async fn elect_leaders(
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
        let ready =
            &self.access.read_for(call, acl::ALTER).await.and_then(|view| Ok((view, election?)));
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
                self.local.write(change, false).await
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
        let view = self.local.service().read_with_time(Consistency::Linearizable).await?;
        let mut keys = Vec::new();
        for topic in topics {
            let found = topic.partitions.iter().map(|index| find(&view.state, &topic.name, *index));
            keys.extend(found.flatten());
        }
        Ok(self.local.service().compare_partitions(&view, &keys).await?)
    }

    pub(in crate::kafka) async fn move_partitions(
        &self,
        request: AlterPartitionReassignmentsRequest,
        call: &Call<'_>,
    ) -> AlterPartitionReassignmentsResponse {
        let (view, allows_other_factor) =
            (&self.access.read_for(call, acl::ALTER).await, request.allows_other_factor);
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
        let admission =
            &Box::pin(self.local.service().admit_moves(commands)).await.map_err(Fault::from);
        let results =
            each_in_groups(topics, |_, (index, place): (i32, Result<usize, Fault>)| async move {
                let moved = async {
                    let place = place?;
                    self.local
                        .write(admission.as_ref().map_err(Fault::clone)?.command(place)?, false)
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

    pub(in crate::kafka) async fn list_moves(
        &self,
        request: ListPartitionReassignmentsRequest,
        call: &Call<'_>,
    ) -> ListPartitionReassignmentsResponse {
        let view = self.access.read_for(call, acl::DESCRIBE).await;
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
