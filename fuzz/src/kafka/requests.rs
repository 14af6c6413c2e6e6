//! Valid requests, for the node's first contents and for the corpus.

use yakt::metadata::Uuid;
use yakt_controller::kafka::protocol::{
    METADATA_TOPIC_ID, Request, admin, brokers, encode_request, quorum, resource, security,
};

use super::{EPOCH, SEPARATOR, TOPIC};

pub(super) const CLUSTER_ID: &str = "dGhlLWZ1enplZC1rYWZrYQ";

/// The frame of `request` in its newest version.
pub(super) fn frame<R: Request>(request: &R) -> Vec<u8> {
    encode_request(request, *R::API.versions.end(), 0)
}

fn directory(broker: i32, number: u64) -> Uuid {
    Uuid::from_u64_pair(broker.unsigned_abs().into(), number)
}

pub(super) fn registration(broker_id: i32) -> brokers::BrokerRegistrationRequest {
    let features = ["eligible.leader.replicas", "group", "kraft", "metadata", "transaction"];
    let levels = |name| quorum::FeatureLevels { name: format!("{name}.version"), min: 0, max: 99 };
    let (name, host) = ("MAIN".to_owned(), "host".to_owned());
    brokers::BrokerRegistrationRequest {
        broker_id,
        cluster_id: CLUSTER_ID.to_owned(),
        incarnation: directory(broker_id, 9),
        listeners: vec![brokers::BrokerListener { name, host, port: 9092, protocol: 0 }],
        features: features.map(levels).into(),
        log_dirs: vec![directory(broker_id, 0), directory(broker_id, 1)],
        ..Default::default()
    }
}

pub(super) fn heartbeat(broker_id: i32, broker_epoch: i64) -> brokers::BrokerHeartbeatRequest {
    let last_offset = broker_epoch;
    brokers::BrokerHeartbeatRequest { broker_id, broker_epoch, last_offset, ..Default::default() }
}

pub(super) fn creation(name: &str) -> admin::CreateTopicsRequest {
    let topic = admin::NewTopic {
        name: name.to_owned(),
        partitions: -1,
        replication_factor: -1,
        assignments: vec![admin::Assignment { index: 0, brokers: vec![1, 2] }],
        configs: vec![admin::NamedValue {
            name: "min.insync.replicas".into(),
            value: Some("2".into()),
        }],
    };
    admin::CreateTopicsRequest { topics: vec![topic], ..Default::default() }
}

pub(super) fn fetch(offset: i64, leader_epoch: i32) -> quorum::FetchRequest {
    let last_epoch = leader_epoch;
    let partitions =
        vec![quorum::FetchPartition { leader_epoch, offset, last_epoch, ..Default::default() }];
    let topics = vec![quorum::FetchTopic { id: METADATA_TOPIC_ID, partitions }];
    quorum::FetchRequest { topics, ..Default::default() }
}

/// Inputs whose requests succeed, by name. Mutations seldom find such names and ids.
#[must_use]
pub fn stories() -> [(&'static str, Vec<u8>); 3] {
    [("broker", of_broker()), ("operator", of_operator()), ("guest", of_guest())]
        .map(|(name, frames)| (name, frames.join(SEPARATOR)))
}

fn of_broker() -> Vec<Vec<u8>> {
    let (broker_id, broker_epoch) = (1, EPOCH);
    let update = |(name, level): (&str, i16)| admin::FeatureUpdate {
        name: name.to_owned(),
        level,
        ..Default::default()
    };
    let updates = [("metadata.version", 33), ("eligible.leader.replicas.version", 1)].map(update);
    let members = vec![brokers::BrokerState { id: 1, epoch: EPOCH }];
    let partitions = vec![brokers::IsrChange { members, ..Default::default() }];
    let topics = vec![brokers::IsrTopic { id: TOPIC, partitions }];
    let stored = brokers::DirectoryTopic { id: TOPIC, partitions: vec![Default::default()] };
    let directories = vec![brokers::Directory { id: directory(1, 1), topics: vec![stored] }];
    let offline_dirs = vec![directory(1, 1)];
    vec![
        frame(&admin::UpdateFeaturesRequest { updates: updates.into(), ..Default::default() }),
        frame(&brokers::AlterPartitionRequest { broker_id, broker_epoch, topics }),
        frame(&brokers::AssignReplicasToDirsRequest { broker_id, broker_epoch, directories }),
        frame(&brokers::AllocateProducerIdsRequest { broker_id, broker_epoch }),
        frame(&brokers::BrokerHeartbeatRequest { offline_dirs, ..heartbeat(1, EPOCH) }),
        frame(&registration(3)),
        frame(&fetch(0, 1)),
    ]
}

fn of_operator() -> Vec<Vec<u8>> {
    let name = || "orders".to_owned();
    let edit = |kind, config: &str, value: &str| admin::EditedResource {
        kind,
        name: if kind == resource::BROKER { String::new() } else { name() },
        configs: vec![admin::ConfigEdit {
            name: config.into(),
            operation: 0,
            value: Some(value.into()),
        }],
    };
    let resources = vec![
        edit(resource::TOPIC, "cleanup.policy", "compact,delete"),
        edit(resource::BROKER, "max.connections.per.ip.overrides", "10.0.0.1:5"),
        edit(resource::GROUP, "share.auto.offset.reset", "by_duration:P1DT2H"),
        edit(resource::CLIENT_METRICS, "match", "client_id=a.*"),
    ];
    let grown = admin::Growth { name: name(), count: 2, assignments: None };
    let partitions = vec![admin::Move { index: 0, replicas: Some(vec![2, 1]) }];
    let topics = vec![admin::MovedTopic { name: name(), partitions }];
    let deleted = admin::TopicRef { name: None, id: TOPIC };
    vec![
        frame(&admin::IncrementalAlterConfigsRequest { resources, validate_only: false }),
        frame(&admin::CreatePartitionsRequest { topics: vec![grown], ..Default::default() }),
        frame(&admin::AlterPartitionReassignmentsRequest { topics, ..Default::default() }),
        frame(&admin::ElectLeadersRequest::default()),
        frame(&admin::UnregisterBrokerRequest { broker_id: 2 }),
        frame(&admin::DeleteTopicsRequest { topics: vec![deleted], ..Default::default() }),
    ]
}

fn of_guest() -> Vec<Vec<u8>> {
    let rule = security::AclBinding {
        resource_type: security::acl::TOPIC,
        name: "open".to_owned(),
        pattern: security::acl::PREFIXED,
        principal: "User:guest".to_owned(),
        host: "10.0.0.9".to_owned(),
        operation: security::acl::ALL,
        permission: security::acl::ALLOW,
    };
    let (name, value_bits) = ("controller_mutation_rate".to_owned(), 9_f64.to_bits().cast_signed());
    let entries = vec![security::QuotaEntry {
        entity: vec![security::EntityPart { kind: "user".to_owned(), name: None }],
        changes: vec![security::QuotaChange { name, value_bits, removes: false }],
    }];
    let envelope = quorum::EnvelopeRequest {
        request: frame(&creation("open-orders")).into(),
        principal: Some(b"\0\0\x05User\x06guest\0\0".to_vec().into()),
        client_address: vec![10, 0, 0, 9].into(),
    };
    vec![
        frame(&security::CreateAclsRequest { acls: vec![rule] }),
        frame(&security::AlterClientQuotasRequest { entries, validate_only: false }),
        frame(&envelope),
    ]
}
