//! The requests that YAKt sends to Kafka's controllers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use yakt_cluster::env::{Env, rt};
use yakt_metadata::{Host, KafkaVoter, Position};

use super::machine::{Survey, Vote, is_taken};
use super::parse::Parser;
use crate::kafka::link::{Dialer, Link};
use crate::kafka::local::LocalController;
use crate::kafka::number::{int, long};
use crate::kafka::protocol::election::{
    Begin, BeginQuorumEpochRequest, BeginTopic, Candidacy, VoteRequest, VoteTopic,
};
use crate::kafka::protocol::quorum::{
    ApiVersionsRequest, DescribeClusterRequest, DescribeQuorumRequest, DescribeQuorumResponse,
    Endpoint, FetchPartition, FetchRequest, FetchTopic, FetchedPartition, Leader, NodeEndpoint,
    PartitionIndex, Quorum, QuorumTopic, ReplicaState,
};
use crate::kafka::protocol::{METADATA_TOPIC, METADATA_TOPIC_ID, Request, code};
use crate::kafka::render;

/// Longest wait for an answer.
pub(super) const CALL_LIMIT: Duration = Duration::from_secs(5);

/// Longest wait for further controllers, once a survey has a useful answer.
const STRAGGLER_LIMIT: Duration = Duration::from_millis(100);

/// The size of the answers that a shadow asks for. A larger batch comes whole.
pub(super) const ANSWER_BYTES: i32 = 1 << 20;

/// Kafka's leader does not note the position of a reader with this id.
pub(super) const ANONYMOUS: i32 = -1;

/// One of Kafka's controllers. The connection is opened on demand, and kept after a success.
pub(super) struct Peer<'a, E: Env> {
    quorum: &'a KafkaQuorum<E>,
    pub(super) addr: String,
    link: Option<Link<E>>,
}

impl<'a, E: Env> Peer<'a, E> {
    pub(super) const fn new(quorum: &'a KafkaQuorum<E>, addr: String) -> Self {
        Self { quorum, addr, link: None }
    }

    /// Connects ahead of the first call, which reports a failure.
    pub(super) async fn prepare(&mut self) {
        self.link = Box::pin(self.quorum.dialer.connect(&self.addr)).await.ok();
    }

    pub(super) const fn is_connected(&self) -> bool {
        self.link.is_some()
    }

    pub(super) async fn call<R: Request<Response: Send> + Sync>(
        &mut self,
        request: &R,
        version: i16,
    ) -> Result<R::Response, String> {
        let mut link = match self.link.take() {
            Some(link) => link,
            None => Box::pin(self.quorum.dialer.connect(&self.addr)).await?,
        };
        let response = link.call(request, version, CALL_LIMIT).await?;
        self.link = Some(link);
        Ok(response)
    }

    /// Explains an error code of this controller.
    pub(super) fn check(&self, error: i16) -> Result<(), String> {
        let addr = &self.addr;
        Err(match error {
            code::NONE => return Ok(()),
            code::CLUSTER_AUTHORIZATION_FAILED => format!(
                "{addr} denies access; give YAKt's user ClusterAction and Describe on the cluster"
            ),
            code::INCONSISTENT_CLUSTER_ID => {
                format!("{addr} belongs to another cluster; check --kafka-shadow and --cluster-id")
            }
            code::NOT_LEADER_OR_FOLLOWER
            | code::FENCED_LEADER_EPOCH
            | code::UNKNOWN_LEADER_EPOCH => format!("{addr} no longer leads Kafka's controllers"),
            code::UNKNOWN_TOPIC_ID => {
                format!("{addr} is a broker; name Kafka's controllers in --kafka-shadow")
            }
            _ => format!("{addr} answers with Kafka's error {error}"),
        })
    }

    /// Fetches the records after `from` in `epoch`. Also returns the address of the named leader.
    pub(super) async fn fetch(
        &mut self,
        reader: i32,
        epoch: i32,
        from: Position,
        max_wait_ms: i32,
    ) -> Result<(FetchedPartition, Option<String>), String> {
        let partition = FetchPartition {
            leader_epoch: epoch,
            offset: long(from.end),
            last_epoch: from.epoch,
            max_bytes: ANSWER_BYTES,
            directory: render::directory(self.quorum.local.own()),
            ..FetchPartition::default()
        };
        let request = FetchRequest {
            cluster_id: self.quorum.known_cluster_id(),
            replica: ReplicaState { id: reader, epoch: -1 },
            max_wait_ms,
            max_bytes: ANSWER_BYTES,
            topics: vec![FetchTopic { id: METADATA_TOPIC_ID, partitions: vec![partition] }],
            ..FetchRequest::default()
        };
        let response = self.call(&request, 17).await?;
        self.check(response.error)?;
        let partition = self.only(response.topics.into_iter().flat_map(|it| it.partitions))?;
        let leader = response.endpoints.iter().find(|it| it.id == partition.leader.id);
        Ok((
            partition,
            leader.and_then(|it| Some(it.host.parse::<Host>().ok()?.with_port(it.port))),
        ))
    }

    /// Asks for the vote of `voter` in `epoch`, for a log that ends at `end`.
    pub(super) async fn vote(
        &mut self,
        voter: &KafkaVoter,
        epoch: i32,
        end: Position,
    ) -> Result<Vote, String> {
        let local = &self.quorum.local;
        let candidacy = Candidacy {
            index: 0,
            epoch,
            id: int(local.own().id),
            // Two shadows of one quorum may have the same ids, and must not share their votes.
            directory: local.node().status().cluster_id.unwrap_or_default(),
            voter_directory: voter.directory,
            last_epoch: end.epoch,
            end_offset: long(end.end),
            is_pre_vote: false,
        };
        let request = VoteRequest {
            cluster_id: self.quorum.known_cluster_id(),
            voter_id: int(voter.id),
            topics: vec![VoteTopic {
                name: METADATA_TOPIC.to_owned(),
                partitions: vec![candidacy],
            }],
        };
        let response = self.call(&request, 1).await?;
        self.check(response.error)?;
        let voted = self.only(response.topics.into_iter().flat_map(|topic| topic.partitions))?;
        Ok(Vote { is_granted: voted.is_granted, epoch: voted.leader_epoch })
    }

    /// Tells `voter` that this node leads in `epoch`. Returns the leader that it then follows, and that
    /// leader's address.
    pub(super) async fn begin_epoch(
        &mut self,
        voter: &KafkaVoter,
        epoch: i32,
        endpoints: Vec<Endpoint>,
    ) -> Result<(Leader, Option<NodeEndpoint>), String> {
        let begin = Begin {
            index: 0,
            voter_directory: voter.directory,
            leader_id: int(self.quorum.local.own().id),
            leader_epoch: epoch,
        };
        let request = BeginQuorumEpochRequest {
            cluster_id: self.quorum.known_cluster_id(),
            voter_id: int(voter.id),
            topics: vec![BeginTopic { name: METADATA_TOPIC.to_owned(), partitions: vec![begin] }],
            endpoints,
        };
        let response = self.call(&request, 1).await?;
        self.check(response.error)?;
        let begun = self.only(response.topics.into_iter().flat_map(|it| it.partitions))?;
        // Another server at this address must not answer for the voter.
        let named = response
            .endpoints
            .into_iter()
            .find(|it| it.id == begun.leader_id && begun.error == code::NONE);
        Ok((Leader { id: begun.leader_id, epoch: begun.leader_epoch }, named))
    }

    /// The one partition of an answer.
    pub(super) fn only<T>(&self, mut partitions: impl Iterator<Item = T>) -> Result<T, String> {
        partitions.next().ok_or_else(|| format!("{} sent an empty answer", self.addr))
    }

    async fn ask_for_quorum(&mut self) -> Result<DescribeQuorumResponse, String> {
        let topic = QuorumTopic {
            name: METADATA_TOPIC.to_owned(),
            partitions: vec![PartitionIndex { index: 0 }],
        };
        let response = self.call(&DescribeQuorumRequest { topics: vec![topic] }, 2).await?;
        self.check(response.error).map(|()| response)
    }

    /// Checks that this controller allows the reads of a shadow. It need not lead.
    pub(super) async fn check_rights(&mut self) -> Result<(), String> {
        self.fetch(ANONYMOUS, 0, Position::default(), 0).await?;
        self.ask_for_quorum().await.map(drop)
    }

    /// The levels of features in this controller's own copy of the metadata.
    pub(super) async fn levels(&mut self) -> Result<BTreeMap<String, i16>, String> {
        let (software_name, software_version) = ("yakt".to_owned(), "1".to_owned());
        let response =
            self.call(&ApiVersionsRequest { software_name, software_version }, 3).await?;
        self.check(response.error)?;
        Ok(response.finalized.into_iter().map(|it| (it.name, it.max)).collect())
    }

    /// The quorum and its voters, if this controller leads.
    pub(super) async fn describe(&mut self) -> Result<(Quorum, Vec<KafkaVoter>), String> {
        let response = self.ask_for_quorum().await?;
        let quorum = self.only(response.topics.into_iter().flat_map(|it| it.partitions))?;
        self.check(quorum.error)?;
        let parser = Parser::new(self.quorum.local.options());
        let voters = quorum.voters.iter().map(|voter| {
            let node = response.nodes.iter().find(|node| node.id == voter.id);
            parser.voter(voter.id, voter.directory, node.map_or(&[], |node| &node.listeners))
        });
        let mut voters: Vec<_> = voters.collect::<Result<_, _>>()?;
        voters.sort_by_key(|voter| voter.id);
        Ok((quorum, voters))
    }

    pub(super) async fn cluster_id(&mut self) -> Result<String, String> {
        let request = DescribeClusterRequest { endpoint_type: 2, ..Default::default() };
        let response = self.call(&request, 1).await?;
        if response.error == code::CLUSTER_AUTHORIZATION_FAILED {
            return Err(format!(
                "{} does not tell YAKt's user its cluster id; add --cluster-id",
                self.addr
            ));
        }
        self.check(response.error).map(|()| response.cluster_id)
    }
}

/// Kafka's controllers as a whole: their addresses, and their leader.
pub(super) struct KafkaQuorum<E: Env> {
    local: Arc<LocalController<E>>,
    dialer: Dialer<E>,
}

impl<E: Env> KafkaQuorum<E> {
    pub(super) fn new(local: &Arc<LocalController<E>>) -> Self {
        Self { local: Arc::clone(local), dialer: Dialer::new(local) }
    }

    pub(super) fn known_cluster_id(&self) -> Option<String> {
        let stored = self.local.with_kafka(|kafka| kafka.cluster_id_text().to_owned());
        stored.filter(|id| !id.is_empty()).or_else(|| self.local.options().chosen_cluster_id())
    }

    /// Kafka's voters, as this node has them.
    pub(super) fn old_voters(&self) -> Vec<KafkaVoter> {
        self.local.with_kafka(|kafka| kafka.succession.voters.clone()).unwrap_or_default()
    }

    /// Asks the controllers at `addrs`. A refusal of epoch 0 names the current leader.
    pub(super) async fn survey(&self, addrs: Vec<String>) -> Survey {
        let (count, mut survey) = (addrs.len(), Survey::default());
        let mut calls: FuturesUnordered<_> = addrs
            .into_iter()
            .map(|addr| async move {
                let mut peer = Peer::new(self, addr);
                let (answer, addr) = peer.fetch(ANONYMOUS, 0, Position::default(), 0).await?;
                if answer.leader.epoch < 0 {
                    peer.check(answer.error)?;
                }
                Ok::<_, String>((answer.leader, addr))
            })
            .collect();
        loop {
            let limit = if 2 * survey.answers > count { STRAGGLER_LIMIT } else { 2 * CALL_LIMIT };
            match rt::timeout::<E, _>(limit, calls.next()).await.flatten() {
                None => return survey,
                Some(Err(error)) => survey.error = Some(error),
                Some(Ok((leader, addr))) => {
                    (survey.answers, survey.epoch) =
                        (survey.answers + 1, survey.epoch.max(leader.epoch));
                    let named = survey.leader.take().into_iter().chain(addr.map(|it| (leader, it)));
                    survey.leader = named.max_by_key(|it| it.0.epoch);
                }
            }
        }
    }

    /// See [`is_taken`].
    pub(super) fn is_taken(&self, addr: &str) -> bool {
        self.local.with_kafka(|kafka| is_taken(kafka, addr)) == Some(true)
    }

    /// The leader that Kafka's voters or the controllers of `--kafka-shadow` name.
    pub(super) async fn find_old_leader(&self) -> Result<Peer<'_, E>, String> {
        let mut addrs: Vec<_> = self.old_voters().iter().map(KafkaVoter::addr).collect();
        addrs.extend_from_slice(&self.local.options().shadow);
        addrs.sort();
        addrs.dedup();
        let Survey { answers, leader, error, .. } = self.survey(addrs.clone()).await;
        match (leader.filter(|it| it.1 != self.local.options().addr), error) {
            (Some((_, addr)), _) => Ok(Peer::new(self, addr)),
            (None, Some(error)) if answers == 0 => Err(error),
            (None, _) => Err(format!(
                "Kafka's controllers have no leader; a majority of them must run, and be able to \
                 connect to each other at {}",
                addrs.join(",")
            )),
        }
    }

    pub(super) async fn describe_old_quorum(&self) -> Result<(Quorum, Vec<KafkaVoter>), String> {
        self.find_old_leader().await?.describe().await
    }
}
