//! The requests that describe the controllers: `ApiVersions`, `DescribeCluster` and
//! `DescribeQuorum`.

use std::time::Duration;

use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::REQUEST_DEADLINE;
use yakt_metadata::{KafkaMode, METADATA_VERSION, Phase};

use super::LogServer;
use super::fetch::LOOK_INTERVAL;
use crate::kafka::fault::Fault;
use crate::kafka::local::leadership::{Leadership, as_controller};
use crate::kafka::number::{int, long};
use crate::kafka::protocol::quorum::{
    ApiRange, ApiVersionsRequest, ApiVersionsResponse, ClusterNode, DescribeClusterRequest,
    DescribeClusterResponse, DescribeQuorumRequest, DescribeQuorumResponse, DescribedTopic,
    FeatureLevels, FinalizedFeature, Quorum, QuorumNode, QuorumReplica,
};
use crate::kafka::protocol::security::acl;
use crate::kafka::protocol::{APIS, METADATA_TOPIC, code};
use crate::kafka::reach::greeting;
use crate::kafka::readers::observers::wall_clock_ms;
use crate::kafka::render;
use crate::kafka::session::Call;

/// Longest wait of `DescribeQuorum` for the times of healthy followers, at a new leader.
const FIRST_LOOK_LIMIT: Duration = Duration::from_millis(100);

/// The `endpoint_type` of brokers, and that of controllers.
const ENDPOINT_TYPES: [i8; 2] = [1, 2];

impl<E: Env> LogServer<E> {
    #[expect(clippy::unused_async, reason = "every handler has this signature")]
    pub(in crate::kafka) async fn api_versions(
        &self,
        request: ApiVersionsRequest,
        call: &Call<'_>,
    ) -> ApiVersionsResponse {
        let apis = APIS.iter().map(|api| ApiRange {
            key: api.key,
            min: *api.versions.start(),
            max: *api.versions.end(),
        });
        let is_addressee = request == greeting(self.local.node(), self.local.own().node);
        let mut response =
            ApiVersionsResponse { apis: apis.collect(), is_addressee, ..Default::default() };
        let Some(view) = self.local.node().image().filter(|view| view.state.kafka().is_some())
        else {
            return response;
        };
        response.finalized_epoch = long(view.state.next_offset()) - 1;
        for feature in view.state.known_features() {
            let name = feature.name.to_owned();
            let level = render::level(view.state.feature_level(&name));
            let min = if name == METADATA_VERSION { render::level(feature.level_min) } else { 0 };
            // Clients before version 4 cannot read a range that begins at 0.
            if min > 0 || call.version >= 4 {
                let max = render::level(feature.level_max);
                response.supported.push(FeatureLevels { name: name.clone(), min, max });
            }
            response.finalized.extend((level > 0).then_some(FinalizedFeature {
                name,
                max: level,
                min: level,
            }));
        }
        response
    }

    /// Waits for an election, because Java's admin client does not ask again after an answer
    /// without a controller.
    pub(in crate::kafka) async fn describe_cluster(
        &self,
        request: DescribeClusterRequest,
        call: &Call<'_>,
    ) -> DescribeClusterResponse {
        let elected = async {
            while self.local.leadership().is_some_and(|now| now.leader.is_none()) {
                rt::sleep::<E>(LOOK_INTERVAL).await;
            }
        };
        rt::timeout::<E, _>(REQUEST_DEADLINE, elected).await;
        let allowed = self.access.authorize_here(call, acl::ALTER);
        allowed.and_then(|()| self.described_cluster(request.endpoint_type)).unwrap_or_else(
            |fault| DescribeClusterResponse {
                error: if call.version == 0 && fault.code != code::CLUSTER_AUTHORIZATION_FAILED {
                    code::INVALID_REQUEST
                } else {
                    fault.code
                },
                message: Some(fault.message),
                ..Default::default()
            },
        )
    }

    fn described_cluster(&self, endpoint_type: i8) -> Result<DescribeClusterResponse, Fault> {
        let [of_brokers, of_controllers] = ENDPOINT_TYPES;
        if endpoint_type == of_brokers {
            let message = "this is a controller, not a broker; use --bootstrap-controller";
            return Err(Fault::new(code::MISMATCHED_ENDPOINT_TYPE, message));
        }
        if endpoint_type != of_controllers {
            let message = format!("there is no endpoint type {endpoint_type}");
            return Err(Fault::new(code::UNSUPPORTED_ENDPOINT_TYPE, message));
        }
        let off =
            || Fault::new(code::NOT_CONTROLLER, "this node is starting, or Kafka mode is off");
        let now = self.local.leadership().ok_or_else(off)?;
        let kafka = now.view.state.kafka().ok_or_else(off)?;
        let controllers: Vec<_> = match kafka.succession.phase {
            Phase::Shadow | Phase::Standing => {
                kafka.succession.voters.iter().map(as_controller).collect()
            }
            _ => kafka.controllers().cloned().collect(),
        };
        let nodes = controllers.iter().map(|controller| ClusterNode {
            id: int(controller.id),
            host: controller.host.to_string(),
            port: controller.port.get().into(),
            ..ClusterNode::default()
        });
        Ok(DescribeClusterResponse {
            endpoint_type,
            cluster_id: kafka.cluster_id_text().to_owned(),
            controller_id: now.current().id,
            nodes: nodes.collect(),
            ..Default::default()
        })
    }

    pub(in crate::kafka) async fn describe_quorum(
        &self,
        request: DescribeQuorumRequest,
        call: &Call<'_>,
    ) -> DescribeQuorumResponse {
        if let Err(Fault { code, message }) = self.access.authorize_here(call, acl::DESCRIBE) {
            return DescribeQuorumResponse {
                error: code,
                message: Some(message),
                ..Default::default()
            };
        }
        rt::timeout::<E, _>(FIRST_LOOK_LIMIT, self.readers.voters.learn(self.local.node())).await;
        let now = self.local.leadership().filter(|now| now.is_own);
        let describe = |name: &str, index: i32| match &now {
            _ if name != METADATA_TOPIC || index != 0 => {
                Quorum { index, error: code::UNKNOWN_TOPIC_OR_PARTITION, ..Quorum::default() }
            }
            Some(now) => self.quorum(now),
            None => Quorum { error: code::NOT_LEADER_OR_FOLLOWER, ..Quorum::default() },
        };
        // One partition is enough for every tool, and each has a long answer.
        let topics = request.topics.into_iter().take(1).map(|topic| DescribedTopic {
            partitions: topic
                .partitions
                .iter()
                .take(1)
                .map(|it| describe(&topic.name, it.index))
                .collect(),
            name: topic.name,
        });
        let kafka = now.as_ref().and_then(|now| now.view.state.kafka());
        let nodes = kafka.into_iter().flat_map(KafkaMode::controllers).map(|controller| {
            QuorumNode { id: int(controller.id), listeners: vec![render::endpoint(controller)] }
        });
        DescribeQuorumResponse {
            message: Some(String::new()),
            topics: topics.collect(),
            nodes: nodes.collect(),
            ..Default::default()
        }
    }

    /// The leader knows a node's position in the Raft log, not its offset. So the lag of a node
    /// counts log entries.
    fn quorum(&self, now: &Leadership<E>) -> Quorum {
        let (end, members) = (long(now.view.state.next_offset()), self.local.node().status().nodes);
        let applied = now.view.last_applied().map_or(0, |last| last.index);
        let (leader_id, leader_epoch) = (now.current().id, now.epoch);
        let mut quorum = Quorum {
            leader_id,
            leader_epoch,
            high_watermark: end,
            message: Some(String::new()),
            ..Quorum::default()
        };
        let all = self.readers.voters.look(self.local.node());
        let (instant, wall) = (rt::now::<E>(), wall_clock_ms(self.local.node().env()));
        let millis = |at: Option<rt::Instant<E>>| {
            let age = at.and_then(|at| i64::try_from((instant - at).as_millis()).ok());
            age.map_or(-1, |age| wall - age)
        };
        for controller in now.view.state.kafka().into_iter().flat_map(KafkaMode::controllers) {
            let Some(member) = members.iter().find(|it| it.id == controller.node) else { continue };
            let lag = member.matched.map(|matched| long(applied.saturating_sub(matched)));
            let progress = all.get(&member.id);
            let replica = QuorumReplica {
                id: int(controller.id),
                directory: render::directory(controller),
                end_offset: lag.map_or(-1, |lag| end - lag),
                fetched_ms: millis(progress.and_then(|it| it.answered)),
                caught_up_ms: millis(progress.and_then(|it| it.current)),
            };
            if member.voter { &mut quorum.voters } else { &mut quorum.observers }.push(replica);
        }
        quorum.observers.extend(self.readers.observers.recent());
        quorum
    }
}
