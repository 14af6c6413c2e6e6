//! A broker's listener, and its answers about the sizes of its logs.

use std::io;
use std::sync::Arc;

use yakt_cluster::env::{Env, Listener, rt};
use yakt_controller::kafka::protocol::admin::DescribeConfigsRequest;
use yakt_controller::kafka::protocol::logs::{
    DescribeLogDirsRequest, DescribeLogDirsResponse, ListOffsetsRequest, LogDir, LogFetchRequest,
    StoredLog, StoredTopic,
};
use yakt_controller::kafka::protocol::{Header, Request, code};
use yakt_metadata::Uuid;

use super::answers::KAFKA_STORAGE_ERROR;
pub(super) use super::capacity::MESSAGE_BYTES;
use yakt_sim_engine::world::env::SimEnv;
use yakt_sim_engine::world::net::SimStream;

use super::disk::{Disk, below};
use super::link::{read_frame, write_frame};
use super::site::{Site, host};
use crate::fleet::wire::Key;

/// The port without TLS.
pub(super) const PORT: u16 = 9094;

/// The size of each directory's volume. Only [`Disk::free`] makes one full.
pub(super) const VOLUME_BYTES: u64 = 1_000_000 * MESSAGE_BYTES;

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

    fn answer(&mut self, frame: &[u8]) -> Vec<u8> {
        let ((header, body), mut bytes) = (Header::read(frame).expect("a header"), Vec::new());
        if header.key == ListOffsetsRequest::API.key {
            let request = header.body(body).expect("a well-formed request");
            header.respond::<ListOffsetsRequest>(&self.offsets(&request), &mut bytes);
        } else if header.key == LogFetchRequest::API.key {
            let request = header.body(body).expect("a well-formed request");
            header.respond::<LogFetchRequest>(&self.batches(&request, below(4) == 0), &mut bytes);
        } else if header.key == DescribeConfigsRequest::API.key {
            let request = header.body(body).expect("a well-formed request");
            header.respond::<DescribeConfigsRequest>(&self.settings(&request), &mut bytes);
        } else {
            assert_eq!(header.key, DescribeLogDirsRequest::API.key, "nodes only read from brokers");
            let request: DescribeLogDirsRequest = header.body(body).expect("a well-formed request");
            self.note_report();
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
            Some(space) => {
                let it = self.usage()[space.place_of(&directory, &self.directories)];
                (it.capacity, it.capacity.saturating_sub(it.used))
            }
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
}
