//! Requests with one item, in Kafka's protocol.

use yakt_controller::kafka::protocol::admin::{
    AlterPartitionReassignmentsRequest, Assignment, ConfigEdit, CreateTopicsRequest,
    DeleteTopicsRequest, EditedResource, IncrementalAlterConfigsRequest, Move, MovedTopic,
    NamedValue, NewTopic, TopicRef,
};
use yakt_controller::kafka::protocol::controllers::ControllerRegistrationRequest;

use super::release::Release;

pub(super) fn create(
    name: String,
    replicas: Vec<Vec<i32>>,
    configs: impl IntoIterator<Item = (String, String)>,
) -> CreateTopicsRequest {
    let assignments =
        (0..).zip(replicas).map(|(index, brokers)| Assignment { index, brokers }).collect();
    let configs =
        configs.into_iter().map(|(name, value)| NamedValue { name, value: Some(value) }).collect();
    let topic = NewTopic { name, partitions: -1, replication_factor: -1, assignments, configs };
    CreateTopicsRequest { topics: vec![topic], ..Default::default() }
}

pub(super) fn delete(name: String) -> DeleteTopicsRequest {
    let topics = vec![TopicRef { name: Some(name), ..Default::default() }];
    DeleteTopicsRequest { topics, ..Default::default() }
}

pub(super) fn reassign(
    name: String,
    index: i32,
    replicas: Option<Vec<i32>>,
) -> AlterPartitionReassignmentsRequest {
    let topics = vec![MovedTopic { name, partitions: vec![Move { index, replicas }] }];
    AlterPartitionReassignmentsRequest { topics, ..Default::default() }
}

/// Sets a config, or resets it.
pub(super) fn configure(
    kind: i8,
    owner: &str,
    name: &str,
    value: Option<&str>,
) -> IncrementalAlterConfigsRequest {
    let (name, value) = (name.to_owned(), value.map(str::to_owned));
    let configs = vec![ConfigEdit { name, operation: value.is_none().into(), value }];
    let resources = vec![EditedResource { kind, name: owner.to_owned(), configs }];
    IncrementalAlterConfigsRequest { resources, validate_only: false }
}

/// The registration of a controller that supports every level.
pub(super) fn modern_controller(id: i32) -> ControllerRegistrationRequest {
    ControllerRegistrationRequest { id, features: Release::NEWEST.features(), ..Default::default() }
}
