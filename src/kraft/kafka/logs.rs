//! Asks brokers about their disks, for plans.

use std::collections::BTreeMap;
use std::time::Duration;

use super::front::Front;
use super::protocol::logs::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use super::protocol::{Request, code};
use crate::env::Env;
use crate::kraft::metadata::{BrokerId, State, Timestamp};
use crate::kraft::service::{Disks, Reach, View, Volume};
use crate::node::ServiceFuture;

/// Longest wait for an answer. Callers may give up earlier.
const CALL_LIMIT: Duration = Duration::from_secs(5);

impl<E: Env> Front<E> {
    pub(super) fn own_view(&self) -> Result<View<E>, String> {
        self.service.node().image().ok_or_else(|| "this node is stopping".to_owned())
    }

    async fn ask_broker<R: Request + Sync>(
        &self,
        state: &State,
        broker: BrokerId,
        request: &R,
        version: i16,
    ) -> Result<R::Response, String> {
        let mut link = self.link_to_broker(state, broker).await?;
        link.call(request, version, CALL_LIMIT).await
    }
}

impl<E: Env> Reach for Front<E> {
    fn disks(&self, broker: BrokerId) -> ServiceFuture<'_, Result<Disks, String>> {
        Box::pin(async move {
            let state = &self.own_view()?.state;
            // Version 5 came with cordons, in Kafka 4.3.
            let cordoned = state.kafka().and_then(|it| it.cordoned_directories(broker));
            let version = if cordoned.is_some_and(|it| !it.is_empty()) { 5 } else { 4 };
            let request = DescribeLogDirsRequest { topics: None };
            disks(
                state,
                state.last_stamp(),
                &self.ask_broker(state, broker, &request, version).await?,
            )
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
    let working = answer.directories.iter().filter(|it| it.error == code::NONE);
    let (mut replicas, mut futures) = (BTreeMap::<_, Vec<_>>::new(), Vec::new());
    for topic in working.clone().flat_map(|it| &it.topics) {
        let Some(uuid) = state.topic_by_name(&topic.name).map(|it| it.fields.uuid) else {
            continue;
        };
        for log in &topic.partitions {
            let sized = (log.index.cast_unsigned(), bytes(log.bytes));
            if log.is_future {
                futures.push((uuid, sized));
            } else if log.bytes > 0 {
                replicas.entry(uuid).or_default().push(sized);
            }
        }
    }
    for all in replicas.values_mut() {
        all.sort_unstable();
        all.shrink_to_fit();
    }
    let volumes = working.filter(|it| !it.is_cordoned);
    let volumes =
        volumes.map(|it| Volume { total: bytes(it.total_bytes), usable: bytes(it.usable_bytes) });
    let mut disks = Disks { asked, volumes: volumes.collect(), reserved: 0, replicas };
    let lacking =
        futures.iter().map(|(topic, (id, copied))| disks.size(topic, *id).saturating_sub(*copied));
    disks.reserved = lacking.fold(0, u64::saturating_add);
    Ok(disks)
}
