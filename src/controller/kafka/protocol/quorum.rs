//! The messages about the controllers and their log.

use bytes::Bytes;
use uuid::Uuid;

use super::wire::{Field, Malformed, Reader, Writer, messages};

messages! {
    ApiVersionsRequest { software_name: String [3..], software_version: String [3..] }
    ApiVersionsResponse {
        error: i16,
        apis: Vec<ApiRange>,
        throttle_ms: i32 [1..],
        supported: Vec<FeatureLevels> [3..] {0},
        finalized_epoch: i64 [3..] {1} = -1,
        finalized: Vec<FinalizedFeature> [3..] {2},
        // YAKt's own tag, which only another node gets: whether the request has named this node.
        is_addressee: bool [3..] {10_000},
    }
    ApiRange { key: i16, min: i16, max: i16 }
    FeatureLevels { name: String, min: i16, max: i16 }
    FinalizedFeature { name: String, max: i16, min: i16 }

    EnvelopeRequest { request: Bytes, principal: Option<Bytes>, client_address: Bytes }
    EnvelopeResponse { response: Option<Bytes>, error: i16 }

    FetchRequest {
        cluster_id: Option<String> {0},
        replica: ReplicaState {1},
        max_wait_ms: i32,
        min_bytes: i32,
        max_bytes: i32 = i32::MAX,
        isolation_level: i8,
        session_id: i32,
        session_epoch: i32 = -1,
        topics: Vec<FetchTopic>,
        forgotten: Vec<ForgottenTopic>,
        rack: String,
    }
    ReplicaState { id: i32 = -1, epoch: i64 = -1 }
    FetchTopic { id: Uuid, partitions: Vec<FetchPartition> }
    FetchPartition {
        index: i32,
        leader_epoch: i32 = -1,
        offset: i64,
        last_epoch: i32 = -1,
        log_start_offset: i64 = -1,
        max_bytes: i32,
        directory: Uuid {0},
        high_watermark: i64 [18..] {1} = i64::MAX,
    }
    ForgottenTopic { id: Uuid, partitions: Vec<i32> }
    FetchResponse {
        throttle_ms: i32,
        error: i16,
        session_id: i32,
        topics: Vec<FetchedTopic>,
        endpoints: Vec<BrokerEndpoint> {0},
    }
    FetchedTopic { id: Uuid, partitions: Vec<FetchedPartition> }
    FetchedPartition {
        index: i32,
        error: i16,
        high_watermark: i64 = -1,
        last_stable_offset: i64 = -1,
        log_start_offset: i64 = -1,
        diverging: EpochEnd {0},
        leader: Leader {1},
        snapshot: SnapshotId {2},
        aborted: Option<Vec<AbortedTransaction>>,
        preferred_replica: i32 = -1,
        records: Option<Bytes> = Some(Bytes::new()),
    }
    EpochEnd { epoch: i32 = -1, end_offset: i64 = -1 }
    Leader { id: i32 = -1, epoch: i32 = -1 }
    SnapshotId { end_offset: i64 = -1, epoch: i32 = -1 }
    AbortedTransaction { producer_id: i64, first_offset: i64 }
    BrokerEndpoint { id: i32, host: String, port: i32, rack: Option<String> }

    FetchSnapshotRequest {
        cluster_id: Option<String> {0},
        replica_id: i32 = -1,
        max_bytes: i32 = i32::MAX,
        topics: Vec<SnapshotTopic>,
    }
    SnapshotTopic { name: String, partitions: Vec<SnapshotPartition> }
    SnapshotPartition {
        index: i32,
        leader_epoch: i32,
        snapshot: SnapshotId,
        position: i64,
        directory: Uuid [1..] {0},
    }
    FetchSnapshotResponse {
        throttle_ms: i32,
        error: i16,
        topics: Vec<ChunkTopic>,
        endpoints: Vec<NodeEndpoint> [1..] {0},
    }
    ChunkTopic { name: String, partitions: Vec<Chunk> }
    Chunk {
        index: i32,
        error: i16,
        snapshot: SnapshotId,
        leader: Leader {0},
        size: i64,
        position: i64,
        bytes: Bytes,
    }
    NodeEndpoint { id: i32, host: String, port: u16 }

    DescribeQuorumRequest { topics: Vec<QuorumTopic> }
    QuorumTopic { name: String, partitions: Vec<PartitionIndex> }
    PartitionIndex { index: i32 }
    DescribeQuorumResponse {
        error: i16,
        message: Option<String> [2..],
        topics: Vec<DescribedTopic>,
        nodes: Vec<QuorumNode> [2..],
    }
    DescribedTopic { name: String, partitions: Vec<Quorum> }
    Quorum {
        index: i32,
        error: i16,
        message: Option<String> [2..],
        leader_id: i32,
        leader_epoch: i32,
        high_watermark: i64,
        voters: Vec<QuorumReplica>,
        observers: Vec<QuorumReplica>,
    }
    QuorumReplica {
        id: i32,
        directory: Uuid [2..],
        end_offset: i64,
        fetched_ms: i64 [1..] = -1,
        caught_up_ms: i64 [1..] = -1,
    }
    QuorumNode { id: i32, listeners: Vec<Endpoint> }
    Endpoint { name: String, host: String, port: u16 }

    DescribeClusterRequest {
        wants_operations: bool,
        endpoint_type: i8 [1..] = 1,
        wants_fenced: bool [2..],
    }
    DescribeClusterResponse {
        throttle_ms: i32,
        error: i16,
        message: Option<String>,
        endpoint_type: i8 [1..] = 1,
        cluster_id: String,
        controller_id: i32 = -1,
        nodes: Vec<ClusterNode>,
        operations: i32 = i32::MIN,
    }
    ClusterNode { id: i32, host: String, port: i32, rack: Option<String>, is_fenced: bool [2..] }
}
