//! The messages of Kafka's tools and admin clients.

use uuid::Uuid;

use super::wire::{Field, Malformed, Reader, Writer, messages};

messages! {
    CreateTopicsRequest { topics: Vec<NewTopic>, timeout_ms: i32, validate_only: bool }
    NewTopic {
        name: String,
        partitions: i32,
        replication_factor: i16,
        assignments: Vec<Assignment>,
        configs: Vec<NamedValue>,
    }
    Assignment { index: i32, brokers: Vec<i32> }
    NamedValue { name: String, value: Option<String> }
    CreateTopicsResponse { throttle_ms: i32, topics: Vec<CreatedTopic> }
    CreatedTopic {
        name: String,
        id: Uuid [7..],
        error: i16,
        message: Option<String>,
        config_error: i16 [5..] {0},
        partitions: i32 [5..] = -1,
        replication_factor: i16 [5..] = -1,
        configs: Option<Vec<CreatedConfig>> [5..] = Some(Vec::new()),
    }
    CreatedConfig { name: String, value: Option<String>, is_read_only: bool, source: i8, is_secret: bool }

    DeleteTopicsRequest { topics: Vec<TopicRef> [6..], names: Vec<String> [0..=5], timeout_ms: i32 }
    TopicRef { name: Option<String>, id: Uuid }
    DeleteTopicsResponse { throttle_ms: i32, topics: Vec<DeletedTopic> }
    DeletedTopic { name: Option<String>, id: Uuid [6..], error: i16, message: Option<String> [5..] }

    CreatePartitionsRequest { topics: Vec<Growth>, timeout_ms: i32, validate_only: bool }
    Growth { name: String, count: i32, assignments: Option<Vec<BrokerIds>> }
    BrokerIds { ids: Vec<i32> }
    CreatePartitionsResponse { throttle_ms: i32, topics: Vec<NamedResult> }
    NamedResult { name: String, error: i16, message: Option<String> }

    DescribeConfigsRequest {
        resources: Vec<ConfigQuery>,
        wants_synonyms: bool,
        wants_documentation: bool [3..],
    }
    ConfigQuery { kind: i8, name: String, keys: Option<Vec<String>> }
    DescribeConfigsResponse { throttle_ms: i32, resources: Vec<DescribedResource> }
    DescribedResource {
        error: i16,
        message: Option<String>,
        kind: i8,
        name: String,
        configs: Vec<DescribedConfig>,
    }
    DescribedConfig {
        name: String,
        value: Option<String>,
        is_read_only: bool,
        source: i8,
        is_secret: bool,
        synonyms: Vec<Synonym>,
        value_type: i8 [3..],
        documentation: Option<String> [3..],
    }
    Synonym { name: String, value: Option<String>, source: i8 }

    AlterConfigsRequest { resources: Vec<WholeResource>, validate_only: bool }
    WholeResource { kind: i8, name: String, configs: Vec<NamedValue> }
    IncrementalAlterConfigsRequest { resources: Vec<EditedResource>, validate_only: bool }
    EditedResource { kind: i8, name: String, configs: Vec<ConfigEdit> }
    ConfigEdit { name: String, operation: i8, value: Option<String> }
    AlterConfigsResponse { throttle_ms: i32, resources: Vec<ResourceResult> }
    ResourceResult { error: i16, message: Option<String>, kind: i8, name: String }

    ElectLeadersRequest {
        election_type: i8 [1..],
        topics: Option<Vec<TopicPartitions>>,
        timeout_ms: i32,
    }
    TopicPartitions { name: String, partitions: Vec<i32> }
    ElectLeadersResponse { throttle_ms: i32, error: i16 [1..], topics: Vec<TopicResults> }
    TopicResults { name: String, partitions: Vec<PartitionResult> }
    PartitionResult { index: i32, error: i16, message: Option<String> }

    AlterPartitionReassignmentsRequest {
        timeout_ms: i32,
        allows_other_factor: bool [1..] = true,
        topics: Vec<MovedTopic>,
    }
    MovedTopic { name: String, partitions: Vec<Move> }
    Move { index: i32, replicas: Option<Vec<i32>> }
    AlterPartitionReassignmentsResponse {
        throttle_ms: i32,
        allows_other_factor: bool [1..] = true,
        error: i16,
        message: Option<String>,
        topics: Vec<TopicResults>,
    }

    ListPartitionReassignmentsRequest { timeout_ms: i32, topics: Option<Vec<TopicPartitions>> }
    ListPartitionReassignmentsResponse {
        throttle_ms: i32,
        error: i16,
        message: Option<String>,
        topics: Vec<MovingTopic>,
    }
    MovingTopic { name: String, partitions: Vec<MovingPartition> }
    MovingPartition { index: i32, replicas: Vec<i32>, adding: Vec<i32>, removing: Vec<i32> }

    UpdateFeaturesRequest { timeout_ms: i32, updates: Vec<FeatureUpdate>, validate_only: bool [1..] }
    FeatureUpdate { name: String, level: i16, allows_downgrade: bool [0], upgrade_type: i8 [1..] = 1 }
    UpdateFeaturesResponse {
        throttle_ms: i32,
        error: i16,
        message: Option<String>,
        features: Vec<NamedResult> [0..=1],
    }

    UnregisterBrokerRequest { broker_id: i32 }
    UnregisterBrokerResponse { throttle_ms: i32, error: i16, message: Option<String> }
}
