//! A broker's listener, at which the nodes ask for the sizes and the ends of its logs.

use std::cmp::Ordering;
use std::io;
use std::sync::Arc;

use yakt::env::{Env, Listener, rt};
use yakt::internal::kafka::protocol::admin::{
    DescribeConfigsRequest, DescribeConfigsResponse, DescribedResource,
};
use yakt::internal::kafka::protocol::batch::BatchWriter;
use yakt::internal::kafka::protocol::logs::{
    DescribeLogDirsRequest, DescribeLogDirsResponse, FoundOffset, FoundTopic, ListOffsetsRequest,
    ListOffsetsResponse, LogDir, LogFetchRequest, LogFetchResponse, SoughtOffset, StoredLog,
    StoredTopic, TopicBatches,
};
use yakt::internal::kafka::protocol::quorum::FetchedPartition;
use yakt::internal::kafka::protocol::{Header, Request, code};
use yakt::metadata::Uuid;

pub(super) use super::capacity::MESSAGE_BYTES;
use super::disk::Disk;
use super::ledger::key;
use super::link::{read_frame, write_frame};
use super::site::{Site, host};
use crate::metadata::fleet::log::Log;
use crate::metadata::fleet::wire::Key;
use crate::metadata::model::NO_OP;
use crate::world::env::SimEnv;
use crate::world::net::SimStream;

/// The port without TLS.
pub(super) const PORT: u16 = 9094;

/// The size of each directory's volume. Only [`Disk::free`] makes one full.
pub(super) const VOLUME_BYTES: u64 = 1_000_000 * MESSAGE_BYTES;

const KAFKA_STORAGE_ERROR: i16 = 56;

pub(super) async fn listen(env: SimEnv, site: Arc<Site>, id: i32) {
    let listener = env.listen(&format!("{}:{PORT}", host(id))).await.expect("the port is free");
    loop {
        let Ok((stream, _)) = listener.accept().await else { continue };
        let site = Arc::clone(&site);
        // An error is the end of the connection.
        rt::detach::<SimEnv>(async move { drop(answer(stream, &site, id).await) });
    }
}

async fn answer(mut stream: SimStream, site: &Site, id: i32) -> io::Result<()> {
    loop {
        let frame = read_frame(&mut stream).await?;
        let bytes = site.disk(id).lock().answer(&frame);
        write_frame(&mut stream, &bytes).await?;
    }
}

impl Disk {
    pub(super) fn bytes(&self, key: Key) -> u64 {
        self.replicas.get(&key).map_or(0, |it| it.old + it.log.end() as u64 * MESSAGE_BYTES)
    }

    fn answer(&self, frame: &[u8]) -> Vec<u8> {
        let ((header, body), mut bytes) = (Header::read(frame).expect("a header"), Vec::new());
        if header.key == ListOffsetsRequest::API.key {
            let request = header.body(body).expect("a well-formed request");
            header.respond::<ListOffsetsRequest>(&self.log_ends(&request), &mut bytes);
        } else if header.key == LogFetchRequest::API.key {
            let request = header.body(body).expect("a well-formed request");
            header.respond::<LogFetchRequest>(&self.batches(&request), &mut bytes);
        } else if header.key == DescribeConfigsRequest::API.key {
            // Before a takeover, the nodes look for settings in the broker's file.
            let response = DescribeConfigsResponse {
                throttle_ms: 0,
                resources: vec![DescribedResource::default()],
            };
            header.respond::<DescribeConfigsRequest>(&response, &mut bytes);
        } else {
            assert_eq!(header.key, DescribeLogDirsRequest::API.key, "nodes only read from brokers");
            let request: DescribeLogDirsRequest = header.body(body).expect("a well-formed request");
            let mut directories: Vec<_> =
                self.directories.iter().map(|it| self.describe(*it)).collect();
            if let Some(asked) = request.topics {
                assert!(asked.is_empty(), "nodes ask for all replicas, or for none");
                for directory in &mut directories {
                    directory.topics.clear();
                }
            }
            let response = DescribeLogDirsResponse { directories, ..Default::default() };
            header.respond::<DescribeLogDirsRequest>(&response, &mut bytes);
        }
        bytes
    }

    fn describe(&self, directory: Uuid) -> LogDir {
        if self.process.failed == Some(directory) {
            return LogDir {
                error: KAFKA_STORAGE_ERROR,
                path: format!("/{directory}"),
                total_bytes: -1,
                usable_bytes: -1,
                ..Default::default()
            };
        }
        let own = self.replicas.iter().filter(|(_, it)| it.directory == directory).map(|it| *it.0);
        let (total, unused) = match &self.space {
            Some(space) => (space.capacity, space.capacity.saturating_sub(self.used())),
            None => {
                (VOLUME_BYTES, VOLUME_BYTES - own.clone().map(|key| self.bytes(key)).sum::<u64>())
            }
        };
        let topics = own.filter_map(|key| {
            let (index, bytes) = (key.1.cast_signed(), self.bytes(key).cast_signed());
            let partitions = vec![StoredLog { index, bytes, ..Default::default() }];
            Some(StoredTopic { name: self.image.topics.get(&key.0)?.clone(), partitions })
        });
        LogDir {
            error: code::NONE,
            path: format!("/{directory}"),
            topics: topics.collect(),
            total_bytes: total.cast_signed(),
            usable_bytes: self.free.get(&directory).unwrap_or(&unused).cast_signed(),
            is_cordoned: self.process.cordoned.contains(&directory),
        }
    }

    /// The log of a replica, for a caller that knows this leader `epoch`.
    fn log(&self, topic: &str, index: i32, epoch: i32) -> Result<(Key, &Log), i16> {
        let record =
            self.image.topic_id(topic).and_then(|id| self.image.partitions.get(&(id, index)));
        let record = record.ok_or(code::UNKNOWN_TOPIC_OR_PARTITION)?;
        let replica = self.replicas.get(&key(record)).ok_or(code::NOT_LEADER_OR_FOLLOWER)?;
        match epoch.cmp(&record.leader_epoch) {
            _ if self.process.failed == Some(replica.directory) => Err(KAFKA_STORAGE_ERROR),
            Ordering::Less if epoch >= 0 => Err(code::FENCED_LEADER_EPOCH),
            Ordering::Greater => Err(code::UNKNOWN_LEADER_EPOCH),
            _ => Ok((key(record), &replica.log)),
        }
    }

    /// The answer repeats the epoch of the metadata, which says nothing about the log.
    fn log_ends(&self, request: &ListOffsetsRequest) -> ListOffsetsResponse {
        assert_eq!(request.replica_id, -2, "a follower refuses any other caller");
        let topics = request.topics.iter().map(|topic| {
            let partitions =
                topic.partitions.iter().map(|&SoughtOffset { index, leader_epoch, .. }| {
                    let end = self
                        .log(&topic.name, index, leader_epoch)
                        .map(|it| (it.1.end() as u64).cast_signed());
                    let (error, offset) = (end.err().unwrap_or(code::NONE), end.unwrap_or(-1));
                    FoundOffset { index, error, timestamp: -1, offset, leader_epoch }
                });
            FoundTopic { name: topic.name.clone(), partitions: partitions.collect() }
        });
        ListOffsetsResponse { throttle_ms: 0, topics: topics.collect() }
    }

    /// Each message is a batch. Retention has removed it only below the high watermark.
    fn batches(&self, request: &LogFetchRequest) -> LogFetchResponse {
        assert_eq!(request.replica_id, -3, "any other caller reads only to the high watermark");
        let topics = request.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|asked| {
                let batch = self.log(&topic.name, asked.index, asked.leader_epoch).and_then(
                    |(key, log)| {
                        let at = usize::try_from(asked.offset).unwrap_or(usize::MAX);
                        let entry = log.get(at).filter(|it| {
                            it.value > 0 || self.process.roles.committed.get(&key) <= Some(&at)
                        });
                        let mut writer = BatchWriter::new(
                            asked.offset,
                            entry.ok_or(code::OFFSET_OUT_OF_RANGE)?.epoch.cast_signed(),
                        );
                        writer.push(&NO_OP, 0);
                        Ok(writer.finish().into())
                    },
                );
                let error = batch.clone().err().unwrap_or(code::NONE);
                FetchedPartition {
                    index: asked.index,
                    error,
                    records: batch.ok(),
                    ..Default::default()
                }
            });
            TopicBatches { name: topic.name.clone(), partitions: partitions.collect() }
        });
        LogFetchResponse { topics: topics.collect(), ..Default::default() }
    }
}
