//! The questions about a broker's logs. YAKt only sends them.

use super::quorum::{FetchPartition, FetchedPartition};
use super::wire::{Field, Malformed, Reader, Writer, messages};
use super::{Api, Request};

messages! {
    DescribeLogDirsRequest { topics: Option<Vec<AskedLogs>> }
    AskedLogs { name: String, partitions: Vec<i32> }
    DescribeLogDirsResponse { throttle_ms: i32, error: i16, directories: Vec<LogDir> }
    LogDir {
        error: i16,
        path: String,
        topics: Vec<StoredTopic>,
        total_bytes: i64,
        usable_bytes: i64,
        is_cordoned: bool [5..],
    }
    StoredTopic { name: String, partitions: Vec<StoredLog> }
    StoredLog { index: i32, bytes: i64, lag: i64, is_future: bool }

    ListOffsetsRequest { replica_id: i32, isolation_level: i8, topics: Vec<SoughtTopic> }
    SoughtTopic { name: String, partitions: Vec<SoughtOffset> }
    SoughtOffset { index: i32, leader_epoch: i32, timestamp: i64 }
    ListOffsetsResponse { throttle_ms: i32, topics: Vec<FoundTopic> }
    FoundTopic { name: String, partitions: Vec<FoundOffset> }
    FoundOffset { index: i32, error: i16, timestamp: i64, offset: i64, leader_epoch: i32 }

    LogFetchRequest {
        replica_id: i32,
        max_wait_ms: i32,
        min_bytes: i32,
        max_bytes: i32,
        isolation_level: i8,
        session_id: i32,
        session_epoch: i32 = -1,
        topics: Vec<ReadTopic>,
        forgotten: Vec<AskedLogs>,
        rack: String,
    }
    ReadTopic { name: String, partitions: Vec<FetchPartition> }
    LogFetchResponse { throttle_ms: i32, error: i16, session_id: i32, topics: Vec<TopicBatches> }
    TopicBatches { name: String, partitions: Vec<FetchedPartition> }
}

impl Request for DescribeLogDirsRequest {
    const API: Api =
        Api { key: 35, name: "DescribeLogDirsRequest", versions: 4..=5, first_flexible: 2 };
    type Response = DescribeLogDirsResponse;
}

/// The last version of `Fetch` that has the names of topics.
impl Request for LogFetchRequest {
    const API: Api = Api { key: 1, name: "FetchRequest", versions: 12..=12, first_flexible: 12 };
    type Response = LogFetchResponse;
}

impl Request for ListOffsetsRequest {
    const API: Api = Api { key: 2, name: "ListOffsetsRequest", versions: 6..=6, first_flexible: 6 };
    type Response = ListOffsetsResponse;
}
