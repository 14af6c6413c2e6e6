//! A broker's listener, at which the nodes ask for the sizes and the ends of its logs.

use std::io;
use std::sync::Arc;

use yakt::env::{Env, Listener, rt};
use yakt::kraft::kafka::protocol::admin::{
    DescribeConfigsRequest, DescribeConfigsResponse, DescribedResource,
};
use yakt::kraft::kafka::protocol::logs::{
    DescribeLogDirsRequest, DescribeLogDirsResponse, FoundOffset, FoundTopic, ListOffsetsRequest,
    ListOffsetsResponse, LogDir, StoredLog, StoredTopic,
};
use yakt::kraft::kafka::protocol::{Header, Request, code};
use yakt::metadata::Uuid;

use super::disk::Disk;
use super::link::{read_frame, write_frame};
use super::site::{Site, host};
use crate::metadata::fleet::wire::Key;
use crate::world::env::SimEnv;
use crate::world::net::SimStream;

/// The port without TLS.
pub(super) const PORT: u16 = 9094;

/// Messages are huge, so that a few of them unbalance the brokers.
pub(super) const MESSAGE_BYTES: u64 = 100_000_000;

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
        self.replicas.get(&key).map_or(0, |it| it.log.end() as u64 * MESSAGE_BYTES)
    }

    fn answer(&self, frame: &[u8]) -> Vec<u8> {
        let ((header, body), mut bytes) = (Header::read(frame).expect("a header"), Vec::new());
        if header.key == ListOffsetsRequest::API.key {
            let request = header.body(body).expect("a well-formed request");
            header.respond::<ListOffsetsRequest>(&self.log_ends(&request), &mut bytes);
        } else if header.key == DescribeConfigsRequest::API.key {
            // Before a takeover, the nodes look for settings in the broker's file.
            let response = DescribeConfigsResponse {
                throttle_ms: 0,
                resources: vec![DescribedResource::default()],
            };
            header.respond::<DescribeConfigsRequest>(&response, &mut bytes);
        } else {
            assert_eq!(header.key, DescribeLogDirsRequest::API.key, "nodes only read from brokers");
            let directories = self.directories.iter().map(|it| self.describe(*it)).collect();
            let response = DescribeLogDirsResponse { directories, ..Default::default() };
            header.respond::<DescribeLogDirsRequest>(&response, &mut bytes);
        }
        bytes
    }

    fn describe(&self, directory: Uuid) -> LogDir {
        if self.process.failed == Some(directory) {
            return LogDir {
                error: KAFKA_STORAGE_ERROR,
                total_bytes: -1,
                usable_bytes: -1,
                ..Default::default()
            };
        }
        let own = self.replicas.iter().filter(|(_, it)| it.directory == directory).map(|it| *it.0);
        let unused = VOLUME_BYTES - own.clone().map(|key| self.bytes(key)).sum::<u64>();
        let topics = own.filter_map(|key| {
            let (index, bytes) = (key.1.cast_signed(), self.bytes(key).cast_signed());
            let partitions = vec![StoredLog { index, bytes, ..Default::default() }];
            Some(StoredTopic { name: self.image.topics.get(&key.0)?.clone(), partitions })
        });
        LogDir {
            error: code::NONE,
            path: format!("/{directory}"),
            topics: topics.collect(),
            total_bytes: VOLUME_BYTES.cast_signed(),
            usable_bytes: self.free.get(&directory).unwrap_or(&unused).cast_signed(),
            is_cordoned: self.process.cordoned.contains(&directory),
        }
    }

    fn log_ends(&self, request: &ListOffsetsRequest) -> ListOffsetsResponse {
        assert_eq!(request.replica_id, -2, "a follower refuses any other caller");
        let topics = request.topics.iter().map(|topic| {
            let id = self.image.topics.iter().find(|(_, name)| **name == topic.name);
            let partitions = topic.partitions.iter().map(|asked| {
                let replica =
                    id.and_then(|(id, _)| self.replicas.get(&(*id, asked.index.cast_unsigned())));
                let (error, offset) = replica.map_or((KAFKA_STORAGE_ERROR, -1), |it| {
                    (code::NONE, (it.log.end() as u64).cast_signed())
                });
                FoundOffset { index: asked.index, error, offset, ..Default::default() }
            });
            FoundTopic { name: topic.name.clone(), partitions: partitions.collect() }
        });
        ListOffsetsResponse { throttle_ms: 0, topics: topics.collect() }
    }
}
