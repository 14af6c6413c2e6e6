//! The messages that brokers send for themselves.

use uuid::Uuid;

use super::quorum::{FeatureLevels, PartitionIndex};
use super::wire::{Field, Malformed, Reader, Writer, messages};

messages! {
    BrokerRegistrationRequest {
        broker_id: i32,
        cluster_id: String,
        incarnation: Uuid,
        listeners: Vec<BrokerListener>,
        features: Vec<FeatureLevels>,
        rack: Option<String>,
        is_migrating: bool [1..],
        log_dirs: Vec<Uuid> [2..],
        previous_epoch: i64 [3..] = -1,
    }
    BrokerListener { name: String, host: String, port: u16, protocol: i16 }
    BrokerRegistrationResponse { throttle_ms: i32, error: i16, broker_epoch: i64 = -1 }

    BrokerHeartbeatRequest {
        broker_id: i32,
        broker_epoch: i64 = -1,
        last_offset: i64,
        want_fence: bool,
        want_shut_down: bool,
        offline_dirs: Vec<Uuid> [1..] {0},
        cordoned_dirs: Option<Vec<Uuid>> [2..] {1},
    }
    BrokerHeartbeatResponse {
        throttle_ms: i32,
        error: i16,
        is_caught_up: bool,
        is_fenced: bool = true,
        should_shut_down: bool,
    }

    AlterPartitionRequest { broker_id: i32, broker_epoch: i64 = -1, topics: Vec<IsrTopic> }
    IsrTopic { id: Uuid, partitions: Vec<IsrChange> }
    IsrChange {
        index: i32,
        leader_epoch: i32,
        ids: Vec<i32> [0..=2],
        members: Vec<BrokerState> [3..],
        recovery_state: i8,
        partition_epoch: i32,
    }
    BrokerState { id: i32, epoch: i64 = -1 }
    AlterPartitionResponse { throttle_ms: i32, error: i16, topics: Vec<IsrResults> }
    IsrResults { id: Uuid, partitions: Vec<IsrResult> }
    IsrResult {
        index: i32,
        error: i16,
        leader: i32,
        leader_epoch: i32,
        isr: Vec<i32>,
        recovery_state: i8,
        partition_epoch: i32,
    }

    AllocateProducerIdsRequest { broker_id: i32, broker_epoch: i64 = -1 }
    AllocateProducerIdsResponse { throttle_ms: i32, error: i16, first: i64, count: i32 }

    AssignReplicasToDirsRequest {
        broker_id: i32,
        broker_epoch: i64 = -1,
        directories: Vec<Directory>,
    }
    Directory { id: Uuid, topics: Vec<DirectoryTopic> }
    DirectoryTopic { id: Uuid, partitions: Vec<PartitionIndex> }
    AssignReplicasToDirsResponse { throttle_ms: i32, error: i16, directories: Vec<DirectoryResults> }
    DirectoryResults { id: Uuid, topics: Vec<DirectoryTopicResults> }
    DirectoryTopicResults { id: Uuid, partitions: Vec<DirectoryResult> }
    DirectoryResult { index: i32, error: i16 }
}
