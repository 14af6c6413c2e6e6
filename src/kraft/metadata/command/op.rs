//! The one form in which the rules see every command.
//!
//! [`Change`] and [`KafkaChange`] are the stored forms, and their variants are frozen. An [`Op`] is
//! never stored, so it can change freely.

use super::{
    AllocateProducerIds, AlterConfigs, AlterPartition, Change, ConfigChange, CreatePartition,
    CreatePartitions, CreateTopic, DeleteTopic, ElectLeaders, Incarnation, KafkaChange,
    KafkaResource, ReassignPartition, RegisterBroker, RegisterProducer, ReplicaDirectory,
    UnregisterBroker, UpdateBroker, UpdateFeature,
};
use crate::kraft::metadata::{
    Acl, KafkaClusterId, KafkaController, QuotaEntity, ScramKeys, ScramMechanism, Uuid,
};
use crate::raft::NodeId;

/// An operation, and the way by which it came.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Order<'a> {
    pub(crate) op: Op<'a>,
    /// Whether it came as a [`KafkaChange`]. It then needs Kafka mode, and may speak for a broker.
    pub(crate) is_for_kafka: bool,
}

/// An operation. [`Change`] and [`KafkaChange`] describe the variants.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Op<'a> {
    RegisterBroker(&'a RegisterBroker),
    UpdateBroker(&'a UpdateBroker),
    UnregisterBroker(&'a UnregisterBroker),
    FenceBroker(Incarnation),
    UnfenceBroker(Incarnation),
    BeginShutdown(Incarnation),
    FailDirectories(Incarnation, &'a [Uuid]),
    AssignDirectories(Incarnation, &'a [ReplicaDirectory]),
    CreateTopic(&'a CreateTopic),
    CreatePartitions(&'a CreatePartitions),
    DeleteTopic(&'a DeleteTopic),
    CreatePartition(&'a CreatePartition),
    AlterPartition(&'a AlterPartition),
    ElectLeaders(&'a ElectLeaders),
    ReassignPartition(&'a ReassignPartition),
    ReassignEqually(&'a ReassignPartition),
    RegisterProducer(&'a RegisterProducer),
    AllocateProducerIds(&'a AllocateProducerIds),
    AlterConfigs(&'a AlterConfigs),
    AlterAnyConfigs { resource: &'a KafkaResource, changes: &'a [ConfigChange], is_whole: bool },
    UpdateFeature(&'a UpdateFeature),
    UpdateFeatures(&'a [UpdateFeature]),
    AlterAcls { acls: &'a [Acl], exist: bool },
    AlterScram(&'a str, &'a [(ScramMechanism, Option<ScramKeys>)]),
    AlterQuotas(&'a QuotaEntity, &'a [(String, Option<u64>)]),
    Enable { cluster_id: KafkaClusterId, only_if_unused: bool },
    Announce(&'a KafkaController),
    Retire(NodeId),
}

impl<'a> From<&'a Change> for Order<'a> {
    fn from(change: &'a Change) -> Self {
        let op = match change {
            Change::RegisterBroker(it) => Op::RegisterBroker(it),
            Change::UpdateBroker(it) => Op::UpdateBroker(it),
            Change::UnregisterBroker(it) => Op::UnregisterBroker(it),
            Change::FenceBroker(it) => Op::FenceBroker(*it),
            Change::UnfenceBroker(it) => Op::UnfenceBroker(*it),
            Change::BeginShutdown(it) => Op::BeginShutdown(*it),
            Change::CreateTopic(it) => Op::CreateTopic(it),
            Change::CreatePartitions(it) => Op::CreatePartitions(it),
            Change::DeleteTopic(it) => Op::DeleteTopic(it),
            Change::CreatePartition(it) => Op::CreatePartition(it),
            Change::AlterPartition(it) => Op::AlterPartition(it),
            Change::ElectLeaders(it) => Op::ElectLeaders(it),
            Change::ReassignPartition(it) => Op::ReassignPartition(it),
            Change::RegisterProducer(it) => Op::RegisterProducer(it),
            Change::AllocateProducerIds(it) => Op::AllocateProducerIds(it),
            Change::AlterConfigs(it) => Op::AlterConfigs(it),
            Change::UpdateFeature(it) => Op::UpdateFeature(it),
        };
        Self { op, is_for_kafka: false }
    }
}

impl<'a> From<&'a KafkaChange> for Order<'a> {
    fn from(change: &'a KafkaChange) -> Self {
        let op = match change {
            &KafkaChange::Enable { cluster_id, only_if_unused } => {
                Op::Enable { cluster_id, only_if_unused }
            }
            KafkaChange::Announce(controller) => Op::Announce(controller),
            KafkaChange::Retire(node) => Op::Retire(*node),
            KafkaChange::Trusted(change) => Self::from(change).op,
            KafkaChange::FailDirectories { broker, directories } => {
                Op::FailDirectories(*broker, directories)
            }
            KafkaChange::AssignDirectories { broker, replicas } => {
                Op::AssignDirectories(*broker, replicas)
            }
            KafkaChange::AlterConfigs { resource, changes, is_whole } => {
                Op::AlterAnyConfigs { resource, changes, is_whole: *is_whole }
            }
            KafkaChange::UpdateFeatures(updates) => Op::UpdateFeatures(updates),
            KafkaChange::ReassignEqually(change) => Op::ReassignEqually(change),
            KafkaChange::AlterAcls { acls, exist } => Op::AlterAcls { acls, exist: *exist },
            KafkaChange::AlterScram { user, changes } => Op::AlterScram(user, changes),
            KafkaChange::AlterQuotas { entity, changes } => Op::AlterQuotas(entity, changes),
        };
        Self { op, is_for_kafka: true }
    }
}
