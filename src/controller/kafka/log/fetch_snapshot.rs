//! `FetchSnapshot`: a snapshot in chunks (KIP-630).

use std::time::Duration;

use yakt_base::probe::buggify;
use yakt_cluster::env::Env;

use super::LogServer;
use crate::kafka::number::{int, long};
use crate::kafka::protocol::quorum::{
    Chunk, ChunkTopic, FetchSnapshotRequest, FetchSnapshotResponse, Leader, NodeEndpoint,
    SnapshotPartition,
};
use crate::kafka::protocol::security::acl;
use crate::kafka::protocol::{METADATA_TOPIC, code};
use crate::kafka::session::Call;

/// Largest size of one chunk.
const CHUNK_BYTES_MAX: usize = 4 << 20;

/// The size of a chunk that a simulated node sometimes sends.
const SMALL_CHUNK_BYTES: usize = 200;

/// A refusal is immediate, and a reader repeats it immediately. It counts as a wait of this length.
const REFUSAL_WAIT: Duration = Duration::from_millis(50);

impl<E: Env> LogServer<E> {
    pub(in crate::kafka) async fn fetch_snapshot(
        &self,
        request: FetchSnapshotRequest,
        call: &Call<'_>,
    ) -> FetchSnapshotResponse {
        let refused = |error| FetchSnapshotResponse { error, ..FetchSnapshotResponse::default() };
        if let Err(fault) = self.access.authorize_here(call, acl::CLUSTER_ACTION) {
            return refused(fault.code);
        }
        if self.local.is_foreign(request.replica_id, request.cluster_id.as_deref()) {
            return refused(code::INCONSISTENT_CLUSTER_ID);
        }
        let [topic] = &request.topics[..] else { return refused(code::INVALID_REQUEST) };
        let [asked] = &topic.partitions[..] else { return refused(code::INVALID_REQUEST) };
        let (refusal, current, leader) =
            match self.local.leadership().map(|now| now.told_to(request.replica_id)) {
                Some(now) => (now.refusal(asked.leader_epoch), now.current(), now.leader),
                None => (
                    Some(code::NOT_LEADER_OR_FOLLOWER),
                    Leader { id: -1, epoch: asked.leader_epoch },
                    None,
                ),
            };
        let chunk = match refusal {
            _ if topic.name != METADATA_TOPIC || asked.index != 0 => {
                Err(code::UNKNOWN_TOPIC_OR_PARTITION)
            }
            Some(error) => Err(error),
            None => {
                self.readers.strays.fetched(request.replica_id);
                self.gate.note_download(request.replica_id);
                self.chunk(asked, request.max_bytes).await
            }
        };
        let chunk = chunk.unwrap_or_else(|error| Chunk { error, ..Chunk::default() });
        let mut chunk = Chunk {
            index: asked.index,
            snapshot: asked.snapshot.clone(),
            leader: current,
            ..chunk
        };
        let own = int(self.local.own().id);
        let answer = (&mut chunk.error, &mut chunk.leader);
        call.session.dead_end.lock().review(own, asked.leader_epoch, REFUSAL_WAIT, answer);
        let endpoints = leader
            .into_iter()
            .filter(|_| chunk.leader.id >= 0)
            .map(|leader| NodeEndpoint {
                id: int(leader.id),
                host: leader.host.to_string(),
                port: leader.port.get(),
            })
            .collect();
        let topics = vec![ChunkTopic { name: topic.name.clone(), partitions: vec![chunk] }];
        FetchSnapshotResponse { topics, endpoints, ..refused(code::NONE) }
    }

    async fn chunk(&self, asked: &SnapshotPartition, max_bytes: i32) -> Result<Chunk, i16> {
        let start = usize::try_from(asked.position).unwrap_or(usize::MAX);
        let is_small = buggify!("a Kafka broker gets a snapshot in small chunks");
        let max = if is_small { SMALL_CHUNK_BYTES } else { CHUNK_BYTES_MAX };
        let length = usize::try_from(max_bytes).unwrap_or(0).clamp(1, max);
        let read = self.snapshots.read(self.local.node().env(), &asked.snapshot, start, length);
        let (size, bytes) = read.await.ok_or(code::SNAPSHOT_NOT_FOUND)?;
        if start >= size {
            return Err(code::POSITION_OUT_OF_RANGE);
        }
        Ok(Chunk { size: long(size as u64), position: asked.position, bytes, ..Chunk::default() })
    }
}
