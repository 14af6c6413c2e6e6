//! `Fetch`: the records of `__cluster_metadata` (KIP-595).
//!
//! A batch carries the epoch of the leader that *serves* it. Kafka needs the epoch that wrote a
//! record only to find where two logs diverge, and applied records never do. Logs of another history
//! are recognised by their offsets instead: see [`KafkaMode::first_offset`].

use std::time::Duration;

use super::front::{Front, Trouble};
use super::leadership::Leadership;
use super::number::{int, long, millis, offset};
use super::protocol::batch::BatchWriter;
use super::protocol::quorum::{
    BrokerEndpoint, FetchPartition, FetchRequest, FetchResponse, FetchedPartition, FetchedTopic,
    Leader,
};
use super::protocol::security::acl;
use super::protocol::{METADATA_TOPIC_ID, code};
use super::render;
use super::session::Call;
use crate::env::{Env, rt};
use crate::kraft::metadata::{KafkaMode, RecordOffset, State};
use crate::probe::{buggify, sometimes};
use crate::quote::quoted;
use crate::raft::AppliedState;

/// Longest time that a fetch waits. Brokers ask for 500 ms.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// A waiting fetch looks for a change of the leader this often.
const LOOK_INTERVAL: Duration = Duration::from_millis(25);

/// An answer ends with the command that reaches this size, or the size that the request names.
const ANSWER_BYTES: usize = 1 << 20;

/// An answer ends inside a command at this size. Encoding it takes about 10 ms.
const ANSWER_BYTES_MAX: usize = 4 << 20;

/// The answer for the partition, and whether it is worth sending before the wait is over.
type Verdict = (FetchedPartition, bool);

impl<E: Env> Front<E> {
    /// Whether the cluster id of a request is known to be wrong.
    pub(super) fn is_foreign(&self, broker: i32, claimed: Option<&str>) -> bool {
        let actual =
            self.service.node().image().and_then(|it| it.state.kafka().map(KafkaMode::cluster_id));
        let Some((actual, claimed)) = actual.zip(claimed).filter(|(a, b)| a.to_string() != *b)
        else {
            return false;
        };
        let claimed = quoted(claimed);
        let text = format_args!(
            "broker {broker} was formatted with the cluster id {claimed}, but this cluster has {actual}"
        );
        self.warn(Trouble::Fetch, text);
        true
    }

    pub(super) async fn fetch(&self, request: FetchRequest, call: &Call<'_>) -> FetchResponse {
        let refused = |error| FetchResponse { error, ..FetchResponse::default() };
        let wait = Duration::from_millis(request.max_wait_ms.max(0).unsigned_abs().into());
        let deadline = rt::now::<E>() + wait.min(WAIT_MAX);
        if let Err(fault) = self.authorize_here(call, acl::CLUSTER_ACTION) {
            // A broker repeats a refused fetch immediately.
            rt::sleep::<E>(wait.min(WAIT_MAX)).await;
            return refused(fault.code);
        }
        if self.is_foreign(request.replica.id, request.cluster_id.as_deref()) {
            return refused(code::INCONSISTENT_CLUSTER_ID);
        }
        let asked = match &request.topics[..] {
            [topic] if topic.id == METADATA_TOPIC_ID => &topic.partitions[..],
            _ => &[],
        };
        let [asked @ FetchPartition { index: 0, .. }] = asked else {
            return refused(code::INVALID_REQUEST);
        };
        loop {
            // The ACLs may change during the wait.
            if let Err(fault) = self.authorize_here(call, acl::CLUSTER_ACTION) {
                return refused(fault.code);
            }
            let leadership = self.leadership();
            let (partition, is_news) = match &leadership {
                Some(leadership) => self.verdict(leadership, &request, asked),
                None => (leaderless(code::NOT_LEADER_OR_FOLLOWER, asked), false),
            };
            let left = deadline - rt::now::<E>().min(deadline);
            if is_news || left.is_zero() {
                let leader =
                    leadership.and_then(|it| it.leader).filter(|_| partition.leader.id >= 0);
                let endpoints = leader.into_iter().map(|leader| BrokerEndpoint {
                    id: int(leader.id),
                    host: leader.host.to_string(),
                    port: leader.port.get().into(),
                    rack: None,
                });
                let topics =
                    vec![FetchedTopic { id: METADATA_TOPIC_ID, partitions: vec![partition] }];
                return FetchResponse {
                    topics,
                    endpoints: endpoints.collect(),
                    ..refused(code::NONE)
                };
            }
            // The view is dropped first. Otherwise the next command would have to clone the state.
            let seen = leadership.map(|leadership| leadership.view.state.next_offset());
            let grown = async {
                let is_grown = |view: &AppliedState<_, State>| {
                    seen.is_some_and(|seen| view.state.next_offset() != seen)
                };
                if self.service.node().wait_for(is_grown).await.is_none() {
                    std::future::pending::<()>().await;
                }
            };
            rt::timeout::<E, _>(left.min(LOOK_INTERVAL), grown).await;
        }
    }

    /// A broker repeats a refused fetch immediately. So a refusal waits, unless it names a leader
    /// that the broker does not know yet.
    fn verdict(
        &self,
        now: &Leadership<E>,
        request: &FetchRequest,
        asked: &FetchPartition,
    ) -> Verdict {
        let state = &now.view.state;
        let (end, broker) = (state.next_offset(), request.replica.id);
        let mut controllers = state.kafka().into_iter().flat_map(KafkaMode::controllers);
        // The broker would exit with an unclear message if it heard that its own id leads.
        if let Some(node) = controllers.find(|it| int(it.id) == broker).map(|it| it.node) {
            let text = format_args!(
                "broker {broker} has the id of node {node}; brokers and controllers need different ids"
            );
            self.warn(Trouble::Registration, text);
            return (leaderless(code::INVALID_REGISTRATION, asked), false);
        }
        let first = state.kafka().map_or(end, KafkaMode::first_offset);
        let from = offset(asked.offset).filter(|from| *from == RecordOffset::ZERO || *from > first);
        let is_ahead =
            |from: &RecordOffset| *from > end && now.refusal(asked.leader_epoch).is_none();
        let Some(from) = from.filter(|from| !is_ahead(from)) else {
            // A snapshot would make this broker delete the topics that only its own history has.
            let text = format_args!(
                "broker {broker} has metadata from before a restore or a recovery, or from another \
                 cluster; stop it, delete its folder __cluster_metadata-0, and start it"
            );
            self.warn(Trouble::Fetch, text);
            return (leaderless(code::OFFSET_OUT_OF_RANGE, asked), false);
        };
        let mut answer = FetchedPartition { leader: now.current(), ..FetchedPartition::default() };
        if let Some(error) = now.refusal(asked.leader_epoch) {
            let is_other = now.leader.as_ref().is_some_and(|leader| leader.node != self.own.node);
            let is_news = asked.leader_epoch <= now.epoch && (is_other || now.is_own);
            return (FetchedPartition { error, ..answer }, is_news);
        }
        self.observers.note(self.service.node().env(), broker, asked, long(end));
        (answer.high_watermark, answer.log_start_offset) = (long(end), long(first));
        let limit = usize::try_from(request.max_bytes).unwrap_or(0).min(ANSWER_BYTES);
        match batches(state, from, now.epoch, limit) {
            Some(bytes) => {
                let is_news = !bytes.is_empty() || asked.high_watermark < long(end);
                (FetchedPartition { records: Some(bytes.into()), ..answer }, is_news)
            }
            None => {
                sometimes!("a running Kafka broker gets a snapshot", from > RecordOffset::ZERO);
                (FetchedPartition { snapshot: self.snapshots.offer(now), ..answer }, true)
            }
        }
    }
}

/// A refusal that leaves the broker's idea of the leader as it is.
fn leaderless(error: i16, asked: &FetchPartition) -> FetchedPartition {
    let leader = Leader { id: -1, epoch: asked.leader_epoch.max(0) };
    FetchedPartition { error, leader, ..FetchedPartition::default() }
}

/// The records from `from` on. A broker publishes its metadata after each answer, so an answer ends
/// between two commands if it can. `None` if the broker needs a snapshot.
fn batches(state: &State, from: RecordOffset, epoch: i32, limit: usize) -> Option<Vec<u8>> {
    let (mut writer, mut last) = (BatchWriter::new(long(from), epoch), None);
    let limit_max =
        if buggify!("a Kafka broker gets one record at a time") { 1 } else { ANSWER_BYTES_MAX };
    for (stamp, record) in state.kafka_records_from(from)? {
        let is_boundary = last.replace(stamp).is_some_and(|last| last != stamp);
        if writer.size() >= if is_boundary { limit.min(limit_max) } else { limit_max } {
            break;
        }
        writer.push(&render::record(state, record), millis(stamp));
    }
    Some(writer.finish())
}
