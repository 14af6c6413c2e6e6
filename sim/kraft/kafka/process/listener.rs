//! The listener of one of Kafka's controllers.

use std::io;
use std::time::Duration;

use yakt_cluster::env::{Env, Listener, rt};
use yakt_controller::kafka::protocol::{
    Header, METADATA_TOPIC, METADATA_TOPIC_ID, Request, admin, brokers, code, controllers,
    election, quorum,
};
use yakt_sim_engine::check::nanos;
use yakt_sim_engine::record::hosts::node_of;
use yakt_sim_engine::world::env::SimEnv;
use yakt_sim_engine::world::net::SimStream;

use super::Process;
use crate::kafka::kraft::{Replica, addr};
use crate::kafka::link::{read_frame, write_frame};
use crate::kafka::security::Setup;
use crate::kafka::site::CLUSTER_ID;

fn error_of<T>(result: Result<T, i16>) -> i16 {
    result.err().unwrap_or(code::NONE)
}

/// The address of the leader that an answer names.
fn endpoints(replica: &Replica) -> Vec<quorum::NodeEndpoint> {
    let known = replica.leader.zip(replica.leader_endpoint.clone());
    Vec::from_iter(known.map(|(id, it)| quorum::NodeEndpoint { id, host: it.host, port: it.port }))
}

impl Process {
    pub(super) async fn listen(&self) {
        let listener = self.env.listen(&addr(self.id)).await.expect("the port is free");
        while let Ok((stream, peer)) = listener.accept().await {
            let process = self.clone();
            // An error is the end of the connection.
            rt::detach::<SimEnv>(async move {
                drop(process.converse(stream, node_of(&peer).is_some()).await);
            });
        }
    }

    async fn converse(&self, mut stream: SimStream, is_node: bool) -> io::Result<()> {
        loop {
            let frame = read_frame(&mut stream).await?;
            let sent = Duration::from_nanos(nanos())
                .saturating_sub(stream.age_of_data().unwrap_or_default());
            write_frame(
                &mut stream,
                &self.answer(&frame, is_node, sent).await.ok_or(io::ErrorKind::Other)?,
            )
            .await?;
        }
    }

    /// `None` ends the connection. It stands for `NOT_CONTROLLER` where the caller reads no other answer.
    async fn answer(&self, frame: &[u8], is_node: bool, sent: Duration) -> Option<Vec<u8>> {
        let ((header, body), mut bytes) =
            (Header::read(frame).expect("a well-formed header"), Vec::new());
        macro_rules! serve {
            ($is_read:literal: $($kind:ty, $request:pat => $answer:expr;)*) => {$(
                if header.key == <$kind>::API.key {
                    if is_node && !$is_read {
                        self.site.judge(|history| history.disturbed(<$kind>::API.name, sent));
                    }
                    let $request = header.body::<$kind>(body).expect("a well-formed request");
                    header.respond::<$kind>(&$answer, &mut bytes);
                    return Some(bytes);
                }
            )*};
        }
        macro_rules! decided {
            ($decide:expr) => {{
                let decision = self.decide($decide).await;
                let mut answer = decision.clone().unwrap_or_default();
                answer.error = error_of(decision);
                answer
            }};
        }
        serve! { true:
            quorum::FetchRequest, it => self.serve_fetch(&it).await;
            quorum::FetchSnapshotRequest, it => self.serve_snapshot(&it);
            quorum::DescribeQuorumRequest, _ => self.look(describe_quorum);
            quorum::ApiVersionsRequest, _ => self.look(list_levels);
            quorum::DescribeClusterRequest, _ => describe_cluster();
            admin::DescribeConfigsRequest, it => describe_configs(it, self.site.security);
        }
        serve! { false:
            election::VoteRequest, it => self.vote(&it);
            election::BeginQuorumEpochRequest, it => self.begin_epoch(it);
            brokers::BrokerRegistrationRequest, it => decided!(|own| own.register_broker(it));
            brokers::BrokerHeartbeatRequest, it => decided!(|own| own.beat(&it));
            brokers::AllocateProducerIdsRequest, it => decided!(|own| own.allocate(&it));
            brokers::AlterPartitionRequest, it => self.obey(|own| own.alter_isrs(&it)).await?;
            brokers::AssignReplicasToDirsRequest, it => self.obey(|own| own.assign_directories(&it)).await?;
            controllers::ControllerRegistrationRequest, it => self.obey(|own| own.register_controller(it)).await?;
            admin::AlterPartitionReassignmentsRequest, it => self.obey(|own| own.reassign(&it)).await?;
            admin::ElectLeadersRequest, it => self.obey(|own| own.elect_uncleanly(&it)).await?;
            admin::IncrementalAlterConfigsRequest, it => self.obey(|own| own.configure(&it.resources[0])).await?;
            admin::UnregisterBrokerRequest, it => self.obey(|own| own.unregister_broker(it.broker_id)).await?;
            admin::CreateTopicsRequest, it => self.create(&it).await;
            admin::DeleteTopicsRequest, it => self.delete(&it).await;
        }
        panic!("the model of Kafka does not know the request {header:?}")
    }

    async fn serve_fetch(&self, request: &quorum::FetchRequest) -> quorum::FetchResponse {
        if request.cluster_id.as_ref().is_some_and(|id| id != CLUSTER_ID) {
            return quorum::FetchResponse {
                error: code::INCONSISTENT_CLUSTER_ID,
                ..Default::default()
            };
        }
        let asked = &request.topics[0].partitions[0];
        let serve =
            || self.site.step(self.id, |it| (it.serve(request.replica.id, asked), endpoints(it)));
        let (mut served, turn) = (serve(), self.look(|it| it.turn));
        let has_news = |it: &Replica| {
            it.turn != turn
                || it.log.position().end != asked.offset
                || it.high_watermark > Some(asked.high_watermark)
        };
        if served.0.error == code::NONE && served.0.diverging.epoch < 0 && !self.look(has_news) {
            let wait = Duration::from_millis(request.max_wait_ms.unsigned_abs().into());
            if rt::timeout::<SimEnv, _>(wait, self.site.until(self.id, has_news)).await.is_some() {
                served = serve();
            }
        }
        let endpoints = served.1.into_iter().map(|it| quorum::BrokerEndpoint {
            id: it.id,
            host: it.host,
            port: it.port.into(),
            rack: None,
        });
        let topics =
            vec![quorum::FetchedTopic { id: METADATA_TOPIC_ID, partitions: vec![served.0] }];
        quorum::FetchResponse { topics, endpoints: endpoints.collect(), ..Default::default() }
    }

    fn serve_snapshot(
        &self,
        request: &quorum::FetchSnapshotRequest,
    ) -> quorum::FetchSnapshotResponse {
        let chunk = self.site.step(self.id, |it| {
            it.serve_snapshot(request.replica_id, &request.topics[0].partitions[0])
        });
        let topics =
            vec![quorum::ChunkTopic { name: METADATA_TOPIC.to_owned(), partitions: vec![chunk] }];
        quorum::FetchSnapshotResponse {
            topics,
            endpoints: self.look(endpoints),
            ..Default::default()
        }
    }

    fn vote(&self, request: &election::VoteRequest) -> election::VoteResponse {
        let (error, is_granted) = self
            .site
            .step(self.id, |it| it.vote(request.voter_id, &request.topics[0].partitions[0]));
        let quorum::Leader { id: leader_id, epoch: leader_epoch } = self.look(Replica::current);
        let partitions =
            vec![election::Voted { index: 0, error, leader_id, leader_epoch, is_granted }];
        let topics = vec![election::VotedTopic { name: METADATA_TOPIC.to_owned(), partitions }];
        election::VoteResponse { error: code::NONE, topics, endpoints: self.look(endpoints) }
    }

    fn begin_epoch(
        &self,
        request: election::BeginQuorumEpochRequest,
    ) -> election::BeginQuorumEpochResponse {
        let asked = &request.topics[0].partitions[0];
        self.site.judge(|it| {
            it.named(&quorum::Leader { id: asked.leader_id, epoch: asked.leader_epoch })
        });
        let error = self
            .site
            .try_step(self.id, |it| it.begin_epoch(request.voter_id, asked, request.endpoints));
        let (error, leader) =
            (error.unwrap_or(code::UNKNOWN_SERVER_ERROR), self.look(Replica::current));
        let partitions = vec![election::Begun {
            index: 0,
            error,
            leader_id: leader.id,
            leader_epoch: leader.epoch,
        }];
        let topics = vec![election::BegunTopic { name: METADATA_TOPIC.to_owned(), partitions }];
        election::BeginQuorumEpochResponse {
            error: code::NONE,
            topics,
            endpoints: self.look(endpoints),
        }
    }

    /// Makes a decision, and returns it once the log is committed up to its records.
    async fn decide<T>(
        &self,
        decide: impl FnOnce(&mut Replica) -> Result<T, i16>,
    ) -> Result<T, i16> {
        if !self.look(Replica::is_active) {
            return Err(code::NOT_CONTROLLER);
        }
        let (decision, turn, end) =
            self.site.step(self.id, |it| (decide(it), it.turn, it.log.position().end));
        self.site.until(self.id, |it| it.turn != turn || it.high_watermark >= Some(end)).await;
        if self.look(|it| it.turn) == turn { decision } else { Err(code::NOT_CONTROLLER) }
    }

    async fn obey<T: Default>(&self, change: impl FnOnce(&mut Replica)) -> Option<T> {
        let decide = |it: &mut Replica| {
            change(it);
            Ok(T::default())
        };
        self.decide(decide).await.ok()
    }

    async fn create(&self, request: &admin::CreateTopicsRequest) -> admin::CreateTopicsResponse {
        let error = error_of(self.decide(|it| it.create_topic(&request.topics[0])).await);
        admin::CreateTopicsResponse {
            throttle_ms: 0,
            topics: vec![admin::CreatedTopic { error, ..Default::default() }],
        }
    }

    async fn delete(&self, request: &admin::DeleteTopicsRequest) -> admin::DeleteTopicsResponse {
        let error =
            error_of(self.decide(|it| it.delete_topic(request.topics[0].name.as_deref())).await);
        admin::DeleteTopicsResponse {
            throttle_ms: 0,
            topics: vec![admin::DeletedTopic { error, ..Default::default() }],
        }
    }
}

fn describe_quorum(replica: &Replica) -> quorum::DescribeQuorumResponse {
    let nodes = replica
        .voters()
        .iter()
        .map(|it| quorum::QuorumNode { id: it.id, listeners: it.endpoints.clone() });
    let topics = vec![quorum::DescribedTopic {
        name: METADATA_TOPIC.to_owned(),
        partitions: vec![replica.describe()],
    }];
    quorum::DescribeQuorumResponse { topics, nodes: nodes.collect(), ..Default::default() }
}

fn list_levels(replica: &Replica) -> quorum::ApiVersionsResponse {
    let levels = replica.log.latest.features.iter().map(|(name, level)| quorum::FinalizedFeature {
        name: name.clone(),
        max: *level,
        min: *level,
    });
    quorum::ApiVersionsResponse { finalized: levels.collect(), ..Default::default() }
}

fn describe_cluster() -> quorum::DescribeClusterResponse {
    quorum::DescribeClusterResponse {
        endpoint_type: 2,
        cluster_id: CLUSTER_ID.to_owned(),
        ..Default::default()
    }
}

fn describe_configs(
    request: admin::DescribeConfigsRequest,
    setup: Setup,
) -> admin::DescribeConfigsResponse {
    const STATIC: i8 = 4;
    let config = |(name, value)| admin::DescribedConfig {
        name,
        value: Some(value),
        source: STATIC,
        ..Default::default()
    };
    let resources = request.resources.into_iter().map(|it| admin::DescribedResource {
        kind: it.kind,
        name: it.name,
        configs: setup.file().map(config).collect(),
        ..Default::default()
    });
    admin::DescribeConfigsResponse { throttle_ms: 0, resources: resources.collect() }
}
