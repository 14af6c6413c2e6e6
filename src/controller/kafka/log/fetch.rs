//! `Fetch`: the records of `__cluster_metadata` (KIP-595).
//!
//! Records come from the state's log in memory, or from the [archive](crate::kafka::archive).
//! Applied records never diverge, so only the records of Kafka's own leaders are ever cut. Logs of
//! another history are refused: see [`KafkaMode::first_offset`] and
//! [`divergence`](super::divergence).

use std::time::Duration;

use yakt_base::machine::Timestamp;
use yakt_base::probe::{buggify, sometimes};
use yakt_cluster::env::{Env, rt};
use yakt_cluster::http::sharing::step_aside;
use yakt_cluster::node::AppliedState;
use yakt_metadata::{BrokerId, BrokerStatus, Command, KafkaMode, RecordOffset, State};

use super::LogServer;
use super::divergence::{awaits_reset_note, is_beyond, is_witness};
use crate::kafka::archive::{Borrowed, Budget, Found};
use crate::kafka::encoder;
use crate::kafka::local::Trouble;
use crate::kafka::local::leadership::Leadership;
use crate::kafka::migration::{Admission, Fetch, Fit, fit, high_watermark, is_rescued, tail_of};
use crate::kafka::number::{checked, int, long, millis, offset};
use crate::kafka::protocol::batch::{BatchWriter, EncodedRecord};
use crate::kafka::protocol::quorum::{
    BrokerEndpoint, EpochEnd, FetchPartition, FetchRequest, FetchResponse, FetchedPartition,
    FetchedTopic, Leader,
};
use crate::kafka::protocol::security::acl;
use crate::kafka::protocol::{METADATA_TOPIC_ID, code};
use crate::kafka::session::Call;

/// Longest time that a fetch waits. Brokers ask for 500 ms.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// A waiting fetch looks for a change of the leader this often.
pub(super) const LOOK_INTERVAL: Duration = Duration::from_millis(25);

/// An answer ends with the command that reaches this size, or the size that the request names.
const ANSWER_BYTES: usize = 1 << 20;

/// An answer ends inside a command at this size. Encoding it takes about 10 ms.
const ANSWER_BYTES_MAX: usize = 4 << 20;

/// The node's thread encodes up to this many records. All brokers fetch a seal at the same time.
const BRIEF_RECORDS: u64 = 4_096;

/// A broker gets no snapshot for this time while a member that may have its records is silent.
const ARCHIVE_PATIENCE: Duration = Duration::from_secs(5);

/// The use of an answer for the partition.
#[derive(Clone, Copy)]
enum Next {
    /// It is sent immediately.
    Send,
    /// It is sent at the end of the wait, unless there is news by then.
    Wait,
    /// It lacks the records from this offset on, which are not in memory.
    Search(RecordOffset),
    /// No records continue the reader's log, which it has applied up to this offset.
    Replace(RecordOffset),
}

impl Next {
    const fn send_if(is_news: bool) -> Self {
        if is_news { Self::Send } else { Self::Wait }
    }
}

impl<E: Env> LogServer<E> {
    pub(in crate::kafka) async fn fetch(
        &self,
        request: FetchRequest,
        call: &Call<'_>,
    ) -> FetchResponse {
        let refused = |error| FetchResponse { error, ..FetchResponse::default() };
        let wait = Duration::from_millis(request.max_wait_ms.max(0).unsigned_abs().into());
        let deadline = rt::now::<E>() + wait.min(WAIT_MAX);
        if let Err(fault) = self.access.authorize_here(call, acl::CLUSTER_ACTION) {
            if fault.code == code::CLUSTER_AUTHORIZATION_FAILED {
                self.local.note_refused_broker(request.replica.id, &fault.message);
            }
            // A broker repeats a refused fetch immediately.
            rt::sleep::<E>(wait.min(WAIT_MAX)).await;
            return refused(fault.code);
        }
        if self.local.is_foreign(request.replica.id, request.cluster_id.as_deref()) {
            return refused(code::INCONSISTENT_CLUSTER_ID);
        }
        let asked = match &request.topics[..] {
            [topic] if topic.id == METADATA_TOPIC_ID => &topic.partitions[..],
            _ => &[],
        };
        let [asked @ FetchPartition { index: 0, .. }] = asked else {
            return refused(code::INVALID_REQUEST);
        };
        if let Err(fault) = Box::pin(self.note_divergence(request.replica.id, asked)).await {
            tracing::debug!(error = fault.message, "cannot note the fetch of a diverged broker");
        }
        let (mut found, mut borrowed) = (None, std::mem::take(&mut *call.session.borrowed.lock()));
        loop {
            step_aside(self.is_far_behind(asked)).await;
            // The ACLs may change during the wait.
            if let Err(fault) = self.access.authorize_here(call, acl::CLUSTER_ACTION) {
                return refused(fault.code);
            }
            let leadership = self.local.leadership().map(|now| now.told_to(request.replica.id));
            let (mut partition, next) = match &leadership {
                Some(leadership) => self.verdict(leadership, &request, asked, found.as_ref()),
                None => (leaderless(code::NOT_LEADER_OR_FOLLOWER, asked), Next::Wait),
            };
            if let Next::Search(from) | Next::Replace(from) = next {
                drop(leadership);
                let is_hopeless = matches!(next, Next::Replace(_));
                found = Some(if is_hopeless && !self.gate.outgrow(asked).await {
                    Found::Unknown
                } else {
                    self.search(&request, from, is_hopeless, &mut borrowed).await
                });
                continue;
            }
            let left = deadline - rt::now::<E>().min(deadline);
            let is_first = call.session.introduction.lock().is_due(call.client_id, &partition);
            if matches!(next, Next::Send) || left.is_zero() || is_first {
                // A reader that needed no search has caught up.
                if found.is_some() {
                    *call.session.borrowed.lock() = borrowed;
                }
                let own = int(self.local.own().id);
                let answer = (&mut partition.error, &mut partition.leader);
                call.session.dead_end.lock().review(own, asked.leader_epoch, wait, answer);
                call.session.introduction.lock().review(own, call.client_id, &mut partition);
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
                if self.local.node().wait_for(is_grown).await.is_none() {
                    std::future::pending::<()>().await;
                }
            };
            rt::timeout::<E, _>(left.min(LOOK_INTERVAL), grown).await;
        }
    }

    fn is_far_behind(&self, asked: &FetchPartition) -> bool {
        let end = self.local.node().image().map_or(0, |it| it.state.sealed_position().end);
        (1..long(end.saturating_sub(BRIEF_RECORDS))).contains(&asked.offset)
    }

    /// A broker repeats a refused fetch immediately. So a refusal waits, unless it names a leader
    /// that the broker does not know yet.
    fn verdict(
        &self,
        now: &Leadership<E>,
        request: &FetchRequest,
        asked: &FetchPartition,
        found: Option<&Found>,
    ) -> (FetchedPartition, Next) {
        let state = &now.view.state;
        let (end, broker) = (state.next_offset(), request.replica.id);
        let mut controllers = state.kafka().into_iter().flat_map(KafkaMode::controllers);
        // The broker would exit with an unclear message if it heard that its own id leads.
        if let Some(node) = controllers.find(|it| int(it.id) == broker).map(|it| it.node) {
            let text = format_args!(
                "broker {broker} has the id of node {node}; brokers and controllers need different ids"
            );
            self.local.warn(Trouble::Registration, text);
            self.local.note_refused_broker(broker, &format!("it has the id of node {node}"));
            return (leaderless(code::INVALID_REGISTRATION, asked), Next::Wait);
        }
        let first = state.kafka().map_or(end, KafkaMode::first_offset);
        let from = offset(asked.offset).filter(|from| {
            *from == RecordOffset::ZERO || *from > first || is_rescued(state, asked)
        });
        if awaits_reset_note(state, broker, asked) {
            return (leaderless(code::NOT_LEADER_OR_FOLLOWER, asked), Next::Wait);
        }
        let fit = fit(state, asked);
        let is_ahead = fit == Fit::Continues
            && now.refusal(asked.leader_epoch).is_none()
            && is_beyond(state, asked);
        let Some(from) = from.filter(|_| !is_ahead && !is_witness(state, broker, asked)) else {
            // A snapshot would make this broker delete the topics that only its own history has.
            let text = lost_history(state, asked);
            self.local.warn(Trouble::Fetch, format_args!("broker {broker} {text}"));
            self.local.note_refused_broker(broker, &format!("it {text}"));
            return (leaderless(code::OFFSET_OUT_OF_RANGE, asked), Next::Wait);
        };
        let answer = FetchedPartition { leader: now.current(), ..FetchedPartition::default() };
        if let Some(error) = now.refusal(asked.leader_epoch) {
            let is_other =
                now.leader.as_ref().is_some_and(|leader| leader.node != self.local.own().node);
            let is_news = asked.leader_epoch <= now.epoch && (is_other || now.serves);
            return (FetchedPartition { error, ..answer }, Next::send_if(is_news));
        }
        if fit == Fit::Continues {
            self.readers.observers.note(self.local.node().env(), broker, asked, long(end));
        }
        let fetch = Fetch { state, epoch: now.epoch, reader: broker, asked, fit: &fit };
        let Admission::UpTo(limit) = self.gate.admit(&fetch) else {
            return (leaderless(code::NOT_LEADER_OR_FOLLOWER, asked), Next::Wait);
        };
        self.readers.strays.fetched(broker);
        let high_watermark = high_watermark(state, from.get(), limit).map_or(-1, long);
        let limit = limit.unwrap_or(u64::MAX);
        let answer = FetchedPartition { high_watermark, log_start_offset: long(first), ..answer };
        let records = match fit {
            Fit::Continues if from.get() >= limit => Some(Vec::new()),
            Fit::Continues => batches(now, from, limit, found, budget(request)),
            Fit::InTail => tail_of(state, from.get()..limit),
            Fit::Snapshot(sound) if found.is_none() => return (answer, Next::Replace(sound)),
            Fit::Snapshot(_) => None,
            Fit::Diverges(at) => {
                let diverging = EpochEnd { epoch: at.epoch, end_offset: long(at.end) };
                return (FetchedPartition { diverging, ..answer }, Next::Send);
            }
        };
        match (records, found) {
            (Some(bytes), _) => {
                let is_news = !bytes.is_empty() || asked.high_watermark < high_watermark;
                (FetchedPartition { records: Some(bytes.into()), ..answer }, Next::send_if(is_news))
            }
            (None, None) if from > RecordOffset::ZERO => (answer, Next::Search(from)),
            (None, None | Some(Found::Nothing)) => {
                sometimes!("a running Kafka broker gets a snapshot", from > RecordOffset::ZERO);
                let snapshot = self.snapshots.offer(now, broker, from);
                if snapshot.end_offset.unsigned_abs() > limit {
                    self.gate.note_needs_seal(broker);
                    return (answer, Next::Wait);
                }
                (FetchedPartition { snapshot, ..answer }, Next::Send)
            }
            // With a high watermark, a starting broker would take its outdated log for current.
            (None, Some(_)) => (FetchedPartition { high_watermark: -1, ..answer }, Next::Wait),
        }
    }

    /// Looks for the records from `from` on. After [`Found::Nothing`], the broker may get a snapshot.
    async fn search(
        &self,
        request: &FetchRequest,
        from: RecordOffset,
        is_hopeless: bool,
        borrowed: &mut Borrowed,
    ) -> Found {
        let broker = request.replica.id;
        let is_forgotten =
            self.local.leadership().is_some_and(|now| now.epoch_at(from.get()).is_none());
        let found = if is_hopeless || is_forgotten {
            Found::Nothing
        } else {
            borrowed.enter(self.local.leadership().map(|now| now.epoch));
            self.archive.find(from, budget(request), borrowed).await
        };
        sometimes!("a Kafka broker gets archived records", matches!(found, Found::Frames(_)));
        match found {
            Found::Frames(_) => found,
            Found::Unknown if self.readers.observers.waited(broker) < ARCHIVE_PATIENCE => found,
            _ if self.note_snapshot(broker, from).await => Found::Nothing,
            _ => Found::Unknown,
        }
    }

    /// Stores that `broker` misses the records from `from` on, if it may lead a partition. Returns
    /// false if that has failed.
    async fn note_snapshot(&self, broker: i32, from: RecordOffset) -> bool {
        let Some(Leadership { view, serves: true, .. }) = self.local.leadership() else {
            return false;
        };
        // After a rescue, every broker gets a snapshot. It can miss only a change of replicas.
        if view.state.kafka().is_some_and(|it| {
            it.succession.has_inherited && it.succession.settled_from <= from.get()
        }) {
            return true;
        }
        let known = checked::<BrokerId>(broker).and_then(|id| view.state.broker(&id.into()));
        let running = known.map(|it| &it.fields).filter(|it| {
            !it.is_closed() && (from > it.broker_epoch || it.broker_status != BrokerStatus::Fenced)
        });
        let Some(running) = running else { return true };
        let text = "gets a snapshot in place of records; restart it, unless it is starting";
        self.local.warn(Trouble::Snapshot, format_args!("broker {broker} {text}"));
        view.state.brokers_to_restart().any(|id| id == running.broker_id)
            || self.local.propose(Command::NoteSnapshot(running.uuid)).await.is_ok()
    }
}

/// The trouble of a broker whose log has records that `state` lacks, and its remedy.
fn lost_history(state: &State, asked: &FetchPartition) -> &'static str {
    if state.kafka().is_some_and(|it| asked.offset > long(it.first_offset())) {
        "has records that this cluster lacks; keep its folder __cluster_metadata-0, and see \
         `yakt health`"
    } else if state.kafka().is_some_and(|kafka| kafka.succession.rescued.is_some()) {
        "has newer metadata than the rescue had; repeat `yakt kafka import` with --again and \
         all folders, as docs/kafka/rescue.md describes"
    } else {
        "has metadata from before a restore or a recovery, or from another cluster; keep its \
         folder __cluster_metadata-0, and follow docs/kafka/restore.md"
    }
}

/// A refusal that leaves the broker's idea of the leader as it is.
fn leaderless(error: i16, asked: &FetchPartition) -> FetchedPartition {
    let leader = Leader { id: -1, epoch: asked.leader_epoch.max(0) };
    FetchedPartition { error, leader, ..FetchedPartition::default() }
}

/// A broker publishes its metadata after each answer, so an answer ends between two commands if it
/// can.
fn budget(request: &FetchRequest) -> Budget {
    let soft = usize::try_from(request.max_bytes).unwrap_or(0).min(ANSWER_BYTES);
    let hard =
        if buggify!("a Kafka broker gets one batch at a time") { 1 } else { ANSWER_BYTES_MAX };
    Budget { soft, hard }
}

/// The records from `from` on, and before the offset `limit`. `None` if they are neither in memory nor `found`.
fn batches<E: Env>(
    now: &Leadership<E>,
    from: RecordOffset,
    limit: u64,
    found: Option<&Found>,
    budget: Budget,
) -> Option<Vec<u8>> {
    let count = usize::try_from(limit - from.get()).unwrap_or(usize::MAX);
    if let Some(records) = encoder::log(&now.view.state, from) {
        return encode(now, from, records.take(count), budget);
    }
    let Found::Frames(frames) = found? else { return None };
    let records = frames.iter().flat_map(|frame| frame.records.iter().map(|it| (frame.stamp, it)));
    let whole = records.clone().count() - records.clone().rev().position(|it| it.1.ends_batch)?;
    encode(now, from, records.take(whole.min(count)).map(|(stamp, it)| (stamp, it.clone())), budget)
}

/// Writes whole batches. A leader of Kafka could not continue a log that ends inside one.
fn encode<E: Env>(
    now: &Leadership<E>,
    from: RecordOffset,
    records: impl Iterator<Item = (Timestamp, EncodedRecord)>,
    budget: Budget,
) -> Option<Vec<u8>> {
    let (mut writer, mut closed) = (BatchWriter::new(long(from), now.epoch), None);
    // An archive may be ahead of this view.
    for (offset, (stamp, record)) in (from.get()..now.view.state.next_offset().get()).zip(records) {
        if closed.is_some_and(|last| budget.is_spent(writer.size(), last != stamp)) {
            break;
        }
        writer.enter_epoch(now.epoch_at(offset)?);
        writer.push_encoded(&record, millis(stamp));
        closed = record.ends_batch.then_some(stamp);
    }
    Some(writer.finish())
}
