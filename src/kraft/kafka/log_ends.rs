//! Reads the last batch of replicas, for elections.
//!
//! `ListOffsets` gives the end of a log, but only a batch has the leader epoch that wrote it. A fetch
//! returns users' messages. This module reads the header, and drops the rest.

use std::collections::BTreeMap;
use std::time::Duration;

use super::front::Front;
use super::migration::link::Link;
use super::number::{int, long};
use super::protocol::code;
use super::protocol::logs::{
    ListOffsetsRequest, LogFetchRequest, ReadTopic, SoughtOffset, SoughtTopic,
};
use super::protocol::quorum::FetchPartition;
use crate::env::Env;
use crate::kraft::controller::{Gap, LogQuestion, LogReader};
use crate::kraft::metadata::{BrokerId, LogEnd};
use crate::node::ServiceFuture;

/// Longest wait for an answer. Callers give up earlier.
const CALL_LIMIT: Duration = Duration::from_secs(5);

/// With this replica id, even a follower answers `ListOffsets`, and ignores its high watermark.
const DEBUGGING_REPLICA: i32 = -2;

/// The replica id that does the same for `Fetch`.
const FUTURE_REPLICA: i32 = -3;

/// The timestamp that stands for the end of a log.
const LATEST: i64 = -1;

/// The size of one answer. A broker omits the batches that do not fit, except for the first one.
const FETCHED_BYTES: i32 = 1 << 20;

/// The open questions, by topic and partition. Each has the end of its log, once that is known.
type Open<'a, 'b> = BTreeMap<(String, i32), (&'a mut LogQuestion<'b>, i64)>;

impl<E: Env> LogReader for Front<E> {
    fn read_ends<'a>(
        &'a self,
        broker: BrokerId,
        questions: &'a mut [LogQuestion<'_>],
    ) -> ServiceFuture<'a, Result<(), String>> {
        let mut open = Open::new();
        for it in questions.iter_mut().filter(|it| it.answer == Err(Gap::Late)) {
            open.insert(
                (it.vacancy.topic.fields.name.to_string(), int(it.vacancy.key().1)),
                (it, -1),
            );
        }
        Box::pin(async move {
            let mut link = self.link_to_broker(&self.own_view()?.state, broker).await?;
            read_offsets(&mut link, &mut open).await?;
            while !open.is_empty() {
                read_batches(&mut link, &mut open).await?;
            }
            Ok(())
        })
    }
}

/// One item for each question, by topic. `item` gets the partition, its leader epoch and its end.
///
/// A broker refuses a leader epoch that it does not know yet. So an answer proves that the log has
/// stopped growing.
fn by_topic<T>(open: &Open<'_, '_>, item: fn(i32, i32, i64) -> T) -> BTreeMap<String, Vec<T>> {
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    for ((name, index), (question, end)) in open {
        topics.entry(name.clone()).or_default().push(item(
            *index,
            int(question.vacancy.row.leader_epoch()),
            *end,
        ));
    }
    topics
}

/// Leaves the questions open whose logs are not empty.
async fn read_offsets<E: Env>(link: &mut Link<E>, open: &mut Open<'_, '_>) -> Result<(), String> {
    let topics = by_topic(open, |index, leader_epoch, _| SoughtOffset {
        index,
        leader_epoch,
        timestamp: LATEST,
    });
    let topics =
        topics.into_iter().map(|(name, partitions)| SoughtTopic { name, partitions }).collect();
    let request = ListOffsetsRequest { replica_id: DEBUGGING_REPLICA, isolation_level: 0, topics };
    for topic in link.call(&request, 6, CALL_LIMIT).await?.topics {
        for found in topic.partitions {
            let Some((question, end)) = open.get_mut(&(topic.name.clone(), found.index)) else {
                continue;
            };
            match (found.error, found.offset) {
                (code::NONE, 0) => question.answer = Ok(LogEnd { epoch: None, offset: 0 }),
                (code::NONE, offset) => *end = offset.min(long(question.limit)),
                (error, _) => question.answer = Err(gap(error)),
            }
        }
    }
    open.retain(|_, (_, end)| *end > 0);
    Ok(())
}

/// Closes at least one question.
async fn read_batches<E: Env>(link: &mut Link<E>, open: &mut Open<'_, '_>) -> Result<(), String> {
    let topics = by_topic(open, |index, leader_epoch, end| FetchPartition {
        index,
        leader_epoch,
        offset: end - 1,
        max_bytes: FETCHED_BYTES,
        ..FetchPartition::default()
    });
    let topics =
        topics.into_iter().map(|(name, partitions)| ReadTopic { name, partitions }).collect();
    let request = LogFetchRequest {
        replica_id: FUTURE_REPLICA,
        max_bytes: FETCHED_BYTES,
        topics,
        ..LogFetchRequest::default()
    };
    let (answer, before) = (link.call(&request, 12, CALL_LIMIT).await?, open.len());
    let mut all = answer.topics.iter().flat_map(|it| &it.partitions);
    let may_be_full = all.any(|it| it.records.as_ref().is_some_and(|it| !it.is_empty()));
    for topic in &answer.topics {
        for found in &topic.partitions {
            let epoch = match (found.error, found.records.as_deref().unwrap_or_default()) {
                (code::NONE, []) if may_be_full => continue,
                // Compaction or retention has removed the last batch.
                (code::NONE, []) | (code::OFFSET_OUT_OF_RANGE, _) => Ok(None),
                (code::NONE, batch) => leader_epoch(batch).map(Some),
                (error, _) => Err(gap(error)),
            };
            if let Some((question, end)) = open.remove(&(topic.name.clone(), found.index)) {
                question.answer = epoch.map(|epoch| LogEnd { epoch, offset: end.unsigned_abs() });
            }
        }
    }
    match (open.len() < before, answer.error) {
        (true, _) => Ok(()),
        (false, code::NONE) => {
            Err("it answers Fetch without partitions; a quota may throttle this node".into())
        }
        (false, error) => Err(format!("it answers Fetch with the error {error}")),
    }
}

/// A batch begins with its offset, its size, its leader epoch and its format.
fn leader_epoch(batch: &[u8]) -> Result<u32, Gap> {
    let epoch = match batch.get(12..17) {
        Some(&[a, b, c, d, 2]) => i32::from_be_bytes([a, b, c, d]).try_into().ok(),
        _ => None,
    };
    epoch.ok_or_else(|| Gap::Failed("its last batch has no leader epoch".to_owned()))
}

fn gap(error: i16) -> Gap {
    match error {
        code::UNKNOWN_TOPIC_OR_PARTITION
        | code::NOT_LEADER_OR_FOLLOWER
        | code::UNKNOWN_LEADER_EPOCH
        | code::FENCED_LEADER_EPOCH => Gap::Late,
        code::TOPIC_AUTHORIZATION_FAILED => {
            Gap::Failed("it refuses this node; allow the nodes Read on the topic".to_owned())
        }
        _ => Gap::Failed(format!("it answers with the error {error}")),
    }
}
