//! A broker's answers to the nodes' questions about its logs and its file.
//!
//! `tests/kafka/contract.json` has the answers of real brokers, and a test compares these with them.

use std::cmp::Ordering;

use yakt_controller::kafka::protocol::admin::{
    DescribeConfigsRequest, DescribeConfigsResponse, DescribedConfig, DescribedResource, Synonym,
};
use yakt_controller::kafka::protocol::batch::BatchWriter;
use yakt_controller::kafka::protocol::code;
use yakt_controller::kafka::protocol::logs::{
    FoundOffset, FoundTopic, ListOffsetsRequest, ListOffsetsResponse, LogFetchRequest,
    LogFetchResponse, SoughtOffset, TopicBatches,
};
use yakt_controller::kafka::protocol::quorum::{EpochEnd, FetchPartition, FetchedPartition};
use yakt_sim_model::NO_OP;

use super::disk::{Disk, Replica};
use super::image::key;

#[cfg(test)]
mod tests;

pub(super) const KAFKA_STORAGE_ERROR: i16 = 56;
const OFFSET_MOVED_TO_TIERED_STORAGE: i16 = 109;

/// The timestamps that stand for the start of a log, and of its part outside the tier.
const EARLIEST: i64 = -2;
const EARLIEST_LOCAL: i64 = -4;

/// The source of a value in a broker's file.
const STATIC: i8 = 4;

/// A quota lets an answer without messages pass if it has at most this many partitions.
const QUOTA_PARTITIONS: usize = 2;

/// A replica, and the first offsets that are neither deleted nor in the tier.
struct Served<'a> {
    replica: &'a Replica,
    start: usize,
    local_start: usize,
}

fn has_records(found: &FetchedPartition) -> bool {
    found.records.as_ref().is_some_and(|it| !it.is_empty())
}

fn long(offset: usize) -> i64 {
    (offset as u64).cast_signed()
}

impl Served<'_> {
    /// Kafka's `LeaderEpochFileCache.endOffsetFor`. A leader notes its epoch before its first message.
    fn end_of(&self, epoch: u32) -> Option<(u32, usize)> {
        let Replica { log, led, .. } = self.replica;
        let mut starts: Vec<_> =
            (self.start..log.end()).filter_map(|at| Some((log.get(at)?.epoch, at))).collect();
        starts.extend(led.filter(|(led, end)| *end == log.end() && Some(*led) > log.last_epoch()));
        if starts.last()?.0 == epoch {
            return Some((epoch, log.end()));
        }
        let end = starts.iter().find(|it| it.0 > epoch)?.1;
        Some((starts.iter().rfind(|it| it.0 <= epoch).map_or(epoch, |it| it.0), end))
    }

    /// Kafka's `Partition.readRecords`. Each message is a batch.
    fn read(&self, asked: &FetchPartition) -> Result<FetchedPartition, i16> {
        let (at, log) = (usize::try_from(asked.offset).unwrap_or(usize::MAX), &self.replica.log);
        if let Ok(last) = u32::try_from(asked.last_epoch) {
            let found = self.end_of(last).filter(|_| at >= self.start);
            let (epoch, end) = found.ok_or(code::OFFSET_OUT_OF_RANGE)?;
            if epoch < last || end < at {
                let diverging = EpochEnd { epoch: epoch.cast_signed(), end_offset: long(end) };
                return Ok(FetchedPartition { diverging, ..Default::default() });
            }
        }
        if !(self.start..=log.end()).contains(&at) {
            return Err(code::OFFSET_OUT_OF_RANGE);
        } else if at < self.local_start {
            return Err(OFFSET_MOVED_TO_TIERED_STORAGE);
        }
        let records = log.get(at).map(|entry| {
            let mut writer = BatchWriter::new(asked.offset, entry.epoch.cast_signed());
            writer.push(&NO_OP, 0);
            writer.finish().into()
        });
        Ok(FetchedPartition { records, ..Default::default() })
    }
}

impl Disk {
    /// A replica, for a caller that knows this leader `epoch`.
    fn served(&self, topic: &str, index: i32, epoch: i32) -> Result<Served<'_>, i16> {
        if self.quirks.is_forbidding {
            return Err(code::TOPIC_AUTHORIZATION_FAILED);
        }
        let record =
            self.image.topic_id(topic).and_then(|id| self.image.partitions.get(&(id, index)));
        let record = record.ok_or(code::UNKNOWN_TOPIC_OR_PARTITION)?;
        let replica = self.replicas.get(&key(record)).ok_or(code::NOT_LEADER_OR_FOLLOWER)?;
        match epoch.cmp(&record.leader_epoch) {
            _ if self.process.failed == Some(replica.directory) => return Err(KAFKA_STORAGE_ERROR),
            Ordering::Less if epoch >= 0 => return Err(code::FENCED_LEADER_EPOCH),
            Ordering::Greater => return Err(code::UNKNOWN_LEADER_EPOCH),
            _ => {}
        }
        // Retention deletes only below the high watermark.
        let committed = self.process.roles.committed.get(&key(record)).copied().unwrap_or(0);
        let is_deleted = |at: &usize| replica.log.get(*at).is_some_and(|it| it.value == 0);
        let start = (0..committed).take_while(is_deleted).count();
        let local_start = if self.estate.has_tier { replica.log.end() } else { start };
        Ok(Served { replica, start, local_start })
    }

    /// The answer repeats the epoch of the metadata, which says nothing about the log.
    pub(super) fn offsets(&self, request: &ListOffsetsRequest) -> ListOffsetsResponse {
        assert_eq!(request.replica_id, -2, "a follower refuses any other caller");
        let topics = request.topics.iter().map(|topic| {
            let partitions =
                topic.partitions.iter().map(|&SoughtOffset { index, leader_epoch, timestamp }| {
                    let found = self.served(&topic.name, index, leader_epoch).map(|it| {
                        long(match timestamp {
                            EARLIEST => it.start,
                            EARLIEST_LOCAL => it.local_start,
                            _ => it.replica.log.end(),
                        })
                    });
                    let (error, offset) = (found.err().unwrap_or(code::NONE), found.unwrap_or(-1));
                    FoundOffset { index, error, timestamp: -1, offset, leader_epoch }
                });
            FoundTopic { name: topic.name.clone(), partitions: partitions.collect() }
        });
        ListOffsetsResponse { throttle_ms: 0, topics: topics.collect() }
    }

    /// A throttled answer is empty. Other consumers use up the quota if it `is_busy`.
    pub(super) fn batches(&self, request: &LogFetchRequest, is_busy: bool) -> LogFetchResponse {
        assert_eq!(request.replica_id, -3, "any other caller reads only to the high watermark");
        let topics = request.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|asked| {
                let served = self.served(&topic.name, asked.index, asked.leader_epoch);
                let found = served.and_then(|it| it.read(asked));
                let found =
                    found.unwrap_or_else(|error| FetchedPartition { error, ..Default::default() });
                FetchedPartition { index: asked.index, ..found }
            });
            TopicBatches { name: topic.name.clone(), partitions: partitions.collect() }
        });
        let topics: Vec<_> = topics.collect();
        let all = || topics.iter().flat_map(|it| &it.partitions);
        let throttle_ms = match all().count() {
            _ if !self.estate.has_quota => 0,
            _ if all().any(has_records) => 2_000,
            count if count > QUOTA_PARTITIONS => 400,
            _ => 100 * i32::from(is_busy),
        };
        let topics = if throttle_ms > 0 { Vec::new() } else { topics };
        LogFetchResponse { throttle_ms, topics, ..Default::default() }
    }

    /// Only the synonyms show a value in the file for certain.
    pub(super) fn settings(&self, request: &DescribeConfigsRequest) -> DescribeConfigsResponse {
        let config = |name: &String| {
            let own = self.estate.file.value(name)?;
            let synonym =
                Synonym { name: name.clone(), value: Some(own.to_string()), source: STATIC };
            let synonyms = Vec::from_iter((own > 1 && request.wants_synonyms).then_some(synonym));
            Some(DescribedConfig { name: name.clone(), synonyms, ..Default::default() })
        };
        let resources = request.resources.iter().map(|it| {
            if self.quirks.is_forbidding {
                return DescribedResource {
                    error: code::CLUSTER_AUTHORIZATION_FAILED,
                    ..Default::default()
                };
            }
            let configs = it.keys.iter().flatten().filter_map(config).collect();
            DescribedResource { configs, ..Default::default() }
        });
        DescribeConfigsResponse { throttle_ms: 0, resources: resources.collect() }
    }
}
