//! Asks brokers about their disks, for plans and for the health.

use std::time::Duration;

use yakt_base::machine::Timestamp;
use yakt_base::quote::shortened;
use yakt_cluster::env::Env;
use yakt_cluster::node::ServiceFuture;
use yakt_metadata::limits::LOG_DIRS_MAX;
use yakt_metadata::{BrokerId, State};

use super::BrokerClient;
use crate::kafka::protocol::code;
use crate::kafka::protocol::logs::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use crate::service::{Depth, Disks, Reach, StoredReplica, Volume};

/// Longest wait for an answer. Callers may give up earlier.
const CALL_LIMIT: Duration = Duration::from_secs(5);

impl<E: Env> Reach for BrokerClient<E> {
    fn disks(&self, broker: BrokerId, depth: Depth) -> ServiceFuture<'_, Result<Disks, String>> {
        Box::pin(async move {
            let state = &self.local.own_view()?.state;
            // Version 5 came with cordons, in Kafka 4.3.
            let cordoned = state.kafka().and_then(|it| it.cordoned_directories(broker));
            let version = if cordoned.is_some_and(|it| !it.is_empty()) { 5 } else { 4 };
            let request =
                DescribeLogDirsRequest { topics: (depth == Depth::Volumes).then(Vec::new) };
            let mut link = self.link_to_broker(state, broker).await?;
            let answer = link.call(&request, version, CALL_LIMIT).await?;
            disks(state, state.last_stamp(), &answer)
        })
    }
}

fn disks(
    state: &State,
    asked: Timestamp,
    answer: &DescribeLogDirsResponse,
) -> Result<Disks, String> {
    match answer.error {
        code::NONE => {}
        code::CLUSTER_AUTHORIZATION_FAILED => {
            return Err(
                "it refuses DescribeLogDirs; allow this node Describe on the cluster".into()
            );
        }
        error => return Err(format!("it answers DescribeLogDirs with the error {error}")),
    }
    let bytes = |number: i64| u64::try_from(number).unwrap_or(0);
    let (mut disks, mut futures) = (Disks::new(asked), Vec::new());
    for directory in answer.directories.iter().take(LOG_DIRS_MAX) {
        let path = shortened(&directory.path).into_owned();
        if directory.error != code::NONE {
            disks.failed.push(path);
            continue;
        }
        let logs = directory.topics.iter().flat_map(|it| &it.partitions);
        let logs = logs.map(|it| bytes(it.bytes)).fold(0, u64::saturating_add);
        let (total, usable) = (bytes(directory.total_bytes), bytes(directory.usable_bytes));
        let volume = disks.add(Volume::new(path, total, usable, logs, !directory.is_cordoned));
        for topic in &directory.topics {
            let Some(uuid) = state.topic_by_name(&topic.name).map(|it| it.fields.uuid) else {
                continue;
            };
            for log in &topic.partitions {
                let (partition, bytes) = (log.index.cast_unsigned(), bytes(log.bytes));
                if log.is_future {
                    futures.push((uuid, (partition, bytes)));
                } else if bytes > 0 {
                    disks.replicas.entry(uuid).or_default().push(StoredReplica {
                        partition,
                        volume,
                        bytes,
                    });
                }
            }
        }
    }
    for all in disks.replicas.values_mut() {
        all.sort_unstable();
        all.shrink_to_fit();
    }
    let lacking =
        futures.iter().map(|(topic, (id, copied))| disks.size(topic, *id).saturating_sub(*copied));
    disks.reserved = lacking.fold(0, u64::saturating_add);
    Ok(disks)
}
