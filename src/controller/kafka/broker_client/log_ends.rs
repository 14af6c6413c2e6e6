//! Finds the end of replicas and the leader epoch of their last messages, for elections.
//!
//! `ListOffsets` gives the end of a log, but only with the epoch of the metadata. A batch has the right
//! one, but it may be in the remote tier, and its download counts against a quota. So this module reads
//! no message. A `Fetch` that names an epoch and an offset beyond the log gets the end of that epoch
//! instead of records (KIP-595). The epoch of the last message is the lowest one that reaches the end.
//!
//! Say that a log ends at 10, and has the epochs 3 from offset 0, and 5 from offset 10. Epoch 6 is
//! unknown to it, epoch 4 ends at 10 and stands for 3, and epoch 2 ends at 0. So the answer is 3.

use std::collections::BTreeMap;
use std::time::Duration;

use yakt_base::probe::sometimes;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::ServiceFuture;
use yakt_metadata::{BrokerId, LogEnd};

use super::BrokerClient;
use crate::kafka::link::Link;
use crate::kafka::number::{int, long};
use crate::kafka::protocol::code;
use crate::kafka::protocol::logs::{
    ListOffsetsRequest, LogFetchRequest, LogFetchResponse, ReadTopic, SoughtOffset, SoughtTopic,
};
use crate::kafka::protocol::quorum::{FetchPartition, FetchedPartition};
use crate::leader::{Gap, LogQuestion, LogReader};

/// Longest wait for an answer. Callers give up earlier.
pub(super) const CALL_LIMIT: Duration = Duration::from_secs(5);

/// With this replica id, even a follower answers `ListOffsets`, and ignores its high watermark.
const DEBUGGING_REPLICA: i32 = -2;

/// The replica id that does the same for `Fetch`.
const FUTURE_REPLICA: i32 = -3;

/// The timestamps that stand for the end and the start of a log.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

/// After a longer throttle, the node asks for half as many partitions. An answer that exceeds the
/// quota of a whole window would never pass.
const BRIEF_THROTTLE: Duration = Duration::from_millis(300);

/// The search in one log.
struct Search<'a, 'b> {
    question: &'a mut LogQuestion<'b>,
    end: i64,
    /// The epoch of the last message is in `low..=high`.
    low: i64,
    high: i64,
    /// Whether `high` is known to reach the end.
    is_proven: bool,
    /// The distance below `high` of the next attempt. It doubles, because the epoch is usually recent.
    step: i64,
}

/// The open searches, by topic and partition.
type Open<'a, 'b> = BTreeMap<(String, i32), Search<'a, 'b>>;

impl Search<'_, '_> {
    /// A broker refuses a leader epoch that it does not know yet. So an answer proves that the log has
    /// stopped growing.
    fn leader_epoch(&self) -> i32 {
        int(self.question.vacancy.row.leader_epoch())
    }

    /// The next epoch to ask for. Only the log of another history is above the partition's epoch.
    fn attempt(&self) -> i32 {
        let below = (self.high - self.step).max(self.low.midpoint(self.high));
        i32::try_from(below).ok().filter(|_| self.step > 0).unwrap_or_else(|| self.leader_epoch())
    }

    /// Takes the answer to [`attempt`](Self::attempt). Returns the result, once there is one.
    fn narrow(&mut self, found: &FetchedPartition) -> Option<Result<LogEnd, Gap>> {
        let (asked, epoch) = (i64::from(self.attempt()), &found.diverging);
        match found.error {
            code::OFFSET_OUT_OF_RANGE => (self.high, self.is_proven) = (asked - 1, false),
            code::NONE if epoch.epoch < 0 => return Some(Err(failed("it names no leader epoch"))),
            code::NONE if epoch.end_offset < self.end => self.low = asked + 1,
            code::NONE => (self.high, self.is_proven) = (asked.min(epoch.epoch.into()), true),
            error => return Some(Err(gap(error))),
        }
        self.step = (2 * self.step).clamp(1, i32::MAX.into());
        match u32::try_from(self.high).ok().filter(|_| self.low <= self.high) {
            None => Some(Err(failed("its last message has no leader epoch"))),
            Some(epoch) => (self.low == self.high && self.is_proven)
                .then(|| Ok(LogEnd { epoch: Some(epoch), offset: self.end.unsigned_abs() })),
        }
    }
}

impl<E: Env> LogReader for BrokerClient<E> {
    fn read_ends<'a>(
        &'a self,
        broker: BrokerId,
        questions: &'a mut [LogQuestion<'_>],
    ) -> ServiceFuture<'a, Result<(), String>> {
        let mut open = Open::new();
        for question in questions.iter_mut().filter(|it| it.answer == Err(Gap::Late)) {
            let key =
                (question.vacancy.topic.fields.name.to_string(), int(question.vacancy.key().1));
            open.insert(
                key,
                Search {
                    question,
                    end: -1,
                    low: 0,
                    high: i32::MAX.into(),
                    is_proven: false,
                    step: 0,
                },
            );
        }
        Box::pin(async move {
            let connect = async || self.link_to_broker(&self.local.own_view()?.state, broker).await;
            let (mut link, mut width) = (connect().await?, open.len());
            for timestamp in [LATEST, EARLIEST] {
                read_offsets(&mut link, &mut open, timestamp).await?;
            }
            while !open.is_empty() {
                match read_epochs(&mut link, &mut open, width).await? {
                    throttle if throttle > BRIEF_THROTTLE && width > 1 => {
                        sometimes!("a quota makes a node ask for fewer logs", true);
                        // The broker reads nothing from the old connection during the throttle.
                        (link, width) = (connect().await?, width / 2);
                    }
                    throttle if throttle.is_zero() => {}
                    throttle => rt::sleep::<E>(throttle).await,
                }
            }
            Ok(())
        })
    }
}

/// One item for each of the first `width` searches, by topic.
fn by_topic<T>(
    open: &Open<'_, '_>,
    width: usize,
    item: impl Fn(i32, &Search<'_, '_>) -> T,
) -> BTreeMap<String, Vec<T>> {
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    for ((name, index), search) in open.iter().take(width) {
        topics.entry(name.clone()).or_default().push(item(*index, search));
    }
    topics
}

/// Reads the ends of the logs, or their starts. Closes the searches in logs without a message.
async fn read_offsets<E: Env>(
    link: &mut Link<E>,
    open: &mut Open<'_, '_>,
    timestamp: i64,
) -> Result<(), String> {
    if open.is_empty() {
        return Ok(());
    }
    let topics = by_topic(open, usize::MAX, |index, it| SoughtOffset {
        index,
        leader_epoch: it.leader_epoch(),
        timestamp,
    });
    let topics =
        topics.into_iter().map(|(name, partitions)| SoughtTopic { name, partitions }).collect();
    let request = ListOffsetsRequest { replica_id: DEBUGGING_REPLICA, isolation_level: 0, topics };
    let answer = link.call(&request, 6, CALL_LIMIT).await?;
    let mut asked = std::mem::take(open);
    for topic in answer.topics {
        for found in topic.partitions {
            let Some((key, mut it)) = asked.remove_entry(&(topic.name.clone(), found.index)) else {
                continue;
            };
            if timestamp == LATEST {
                it.end = found.offset.min(long(it.question.limit));
            }
            let start = if timestamp == LATEST { 0 } else { found.offset };
            match found.error {
                code::NONE if found.offset < 0 => {
                    it.question.answer = Err(failed("it names no offset"));
                }
                code::NONE if start >= it.end => {
                    it.question.answer = Ok(LogEnd { epoch: None, offset: it.end.unsigned_abs() });
                }
                code::NONE => _ = open.insert(key, it),
                error => it.question.answer = Err(gap(error)),
            }
        }
    }
    Ok(())
}

/// A fetch that gets no message, because its offsets are beyond every log.
pub(super) fn epoch_request(topics: BTreeMap<String, Vec<FetchPartition>>) -> LogFetchRequest {
    let beyond = |it| FetchPartition { offset: i64::MAX, ..it };
    let topics = topics
        .into_iter()
        .map(|(name, all)| ReadTopic { name, partitions: all.into_iter().map(beyond).collect() });
    LogFetchRequest {
        replica_id: FUTURE_REPLICA,
        topics: topics.collect(),
        ..LogFetchRequest::default()
    }
}

/// Takes one step in each of the first `width` searches. Returns the time to wait, if a quota has
/// prevented that.
async fn read_epochs<E: Env>(
    link: &mut Link<E>,
    open: &mut Open<'_, '_>,
    width: usize,
) -> Result<Duration, String> {
    let request = epoch_request(by_topic(open, width, |index, it| FetchPartition {
        index,
        leader_epoch: it.leader_epoch(),
        last_epoch: it.attempt(),
        ..FetchPartition::default()
    }));
    let (answer, mut has_moved) = (link.call(&request, 12, CALL_LIMIT).await?, false);
    for topic in &answer.topics {
        for found in &topic.partitions {
            let key = (topic.name.clone(), found.index);
            let Some(search) = open.get_mut(&key) else { continue };
            has_moved = true;
            if let Some(result) = search.narrow(found) {
                search.question.answer = result;
                open.remove(&key);
            }
        }
    }
    if has_moved { Ok(Duration::ZERO) } else { throttle_of(&answer) }
}

/// The time to wait after an `answer` without partitions. Only a quota is a good reason for one.
pub(super) fn throttle_of(answer: &LogFetchResponse) -> Result<Duration, String> {
    match (answer.error, u64::try_from(answer.throttle_ms)) {
        (code::NONE, Ok(millis @ 1..)) => Ok(Duration::from_millis(millis)),
        (code::NONE, _) => Err("it answers Fetch without partitions".into()),
        (error, _) => Err(format!("it answers Fetch with the error {error}")),
    }
}

fn failed(reason: &str) -> Gap {
    Gap::Failed(reason.to_owned())
}

fn gap(error: i16) -> Gap {
    match error {
        code::UNKNOWN_TOPIC_OR_PARTITION
        | code::NOT_LEADER_OR_FOLLOWER
        | code::UNKNOWN_LEADER_EPOCH
        | code::FENCED_LEADER_EPOCH => Gap::Late,
        code::TOPIC_AUTHORIZATION_FAILED => {
            failed("it refuses this node; allow the nodes Read on the topic")
        }
        _ => Gap::Failed(format!("it answers with the error {error}")),
    }
}
