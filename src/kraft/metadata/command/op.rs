//! The one form in which the rules see every command.
//!
//! [`Change`] and [`KafkaChange`] are the stored forms, and their variants are frozen. An [`Op`] is
//! never stored, so it can change freely.

use super::{
    AllocateProducerIds, AlterConfigs, AlterPartition, Change, ChosenLeaders, ConfigChange,
    CreatePartition, CreatePartitions, CreateTopic, DeleteTopic, DivergentFetch, ElectLeaders,
    Fallbacks, Incarnation, JobChange, KafkaChange, KafkaResource, ReassignPartition,
    RegisterBroker, RegisterProducer, ReplicaDirectory, Revival, Switch, TokenPeriod,
    UnregisterBroker, UpdateBroker, UpdateFeature,
};
use crate::kraft::metadata::{
    Acl, BrokerId, DelegationToken, GuardRailsChange, KafkaController, QuotaEntity, RecordOffset,
    RegisteredController, ScramKeys, ScramMechanism, Uuid,
};
use crate::raft::NodeId;

/// An operation, and the way by which it came.
#[derive(Debug)]
pub(crate) struct Order<'a> {
    pub(crate) op: Op<'a>,
    /// Whether it came as a [`KafkaChange`]. It then needs Kafka mode, and may speak for a broker.
    pub(crate) is_for_kafka: bool,
}

/// An operation. [`Change`] and [`KafkaChange`] describe the variants.
#[derive(Debug)]
pub(crate) enum Op<'a> {
    /// A registration, and the broker epoch of the last clean stop.
    RegisterBroker(&'a RegisterBroker, Option<RecordOffset>),
    Cordon(Incarnation, &'a [Uuid]),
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
    Repair(&'a [Revival]),
    InstallLeaders(&'a ChosenLeaders),
    NoteDivergence(Incarnation, DivergentFetch),
    RegisterProducer(&'a RegisterProducer),
    AllocateProducerIds(&'a AllocateProducerIds),
    AlterConfigs(&'a AlterConfigs),
    AlterAnyConfigs {
        resource: &'a KafkaResource,
        changes: &'a [ConfigChange],
        is_whole: bool,
        is_forwarded: bool,
    },
    UpdateFeature(&'a UpdateFeature),
    UpdateFeatures(&'a [UpdateFeature]),
    AlterAcls {
        acls: &'a [Acl],
        exist: bool,
    },
    AlterScram(&'a str, &'a [(ScramMechanism, Option<ScramKeys>)]),
    AlterQuotas(&'a QuotaEntity, &'a [(String, Option<u64>)]),
    Enable(Founding),
    Announce(&'a KafkaController),
    Retire(NodeId),
    RegisterController(&'a RegisteredController),
    UnregisterController(BrokerId),
    CreateToken(&'a DelegationToken),
    AlterToken {
        id: &'a str,
        caller: &'a str,
        now_ms: i64,
        change: TokenPeriod,
    },
    SweepTokens(i64),
    Idle,
    Job(&'a JobChange),
    Note(Note),
    Switch(u64, &'a Switch),
}

/// A change that only nodes read. It writes no entry.
#[derive(Debug)]
pub(crate) enum Note {
    RaiseEpoch,
    Snapshot(Uuid),
    Settings(Fallbacks),
    GuardRails(GuardRailsChange),
    Silences(Vec<(Incarnation, u32)>),
    Unreached(Option<NodeId>),
}

/// The start of Kafka mode.
#[derive(Clone, Debug)]
pub(crate) struct Founding {
    pub(crate) cluster_id: String,
    /// The level of `metadata.version` that chooses all levels. By default, they stay.
    pub(crate) level: Option<u16>,
    pub(crate) only_if_unused: bool,
}

impl<'a> From<&'a Change> for Order<'a> {
    fn from(change: &'a Change) -> Self {
        let op = match change {
            Change::RegisterBroker(it) => Op::RegisterBroker(it, None),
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
            &KafkaChange::Enable { cluster_id, only_if_unused } => Op::Enable(Founding {
                cluster_id: cluster_id.to_string(),
                level: None,
                only_if_unused,
            }),
            KafkaChange::Announce(controller) => Op::Announce(controller),
            KafkaChange::Retire(node) => Op::Retire(*node),
            KafkaChange::Plain(change) => return change.into(),
            KafkaChange::Trusted(change) => Self::from(change).op,
            KafkaChange::FailDirectories { broker, directories } => {
                Op::FailDirectories(*broker, directories)
            }
            KafkaChange::AssignDirectories { broker, replicas } => {
                Op::AssignDirectories(*broker, replicas)
            }
            KafkaChange::AlterConfigs { resource, changes, is_whole }
            | KafkaChange::ForwardConfigs { resource, changes, is_whole } => {
                let is_forwarded = matches!(change, KafkaChange::ForwardConfigs { .. });
                Op::AlterAnyConfigs { resource, changes, is_whole: *is_whole, is_forwarded }
            }
            KafkaChange::UpdateFeatures(updates) => Op::UpdateFeatures(updates),
            KafkaChange::ReassignEqually(change) => Op::ReassignEqually(change),
            KafkaChange::Repair(all) => Op::Repair(all),
            KafkaChange::InstallLeaders(it) => Op::InstallLeaders(it),
            KafkaChange::NoteDivergence(broker, fetch) => Op::NoteDivergence(*broker, *fetch),
            KafkaChange::AlterAcls { acls, exist } => Op::AlterAcls { acls, exist: *exist },
            KafkaChange::AlterScram { user, changes } => Op::AlterScram(user, changes),
            KafkaChange::AlterQuotas { entity, changes } => Op::AlterQuotas(entity, changes),
            &KafkaChange::Found { ref cluster_id, level, only_if_unused } => {
                Op::Enable(Founding { cluster_id: cluster_id.clone(), level, only_if_unused })
            }
            KafkaChange::Register { broker, previous_epoch } => {
                Op::RegisterBroker(broker, *previous_epoch)
            }
            KafkaChange::Cordon { broker, directories } => Op::Cordon(*broker, directories),
            KafkaChange::RegisterController(controller) => Op::RegisterController(controller),
            KafkaChange::UnregisterController(id) => Op::UnregisterController(*id),
            KafkaChange::CreateToken(token) => Op::CreateToken(token),
            KafkaChange::AlterToken { id, caller, now_ms, change } => {
                Op::AlterToken { id, caller, now_ms: *now_ms, change: *change }
            }
            KafkaChange::SweepTokens { now_ms } => Op::SweepTokens(*now_ms),
            KafkaChange::Idle => Op::Idle,
            KafkaChange::Job(change) => Op::Job(change),
            KafkaChange::Switch { turn, step } => Op::Switch(*turn, step),
            KafkaChange::NoteSettings(all) => Op::Note(Note::Settings(all.clone())),
            KafkaChange::AlterGuardRails(it) => Op::Note(Note::GuardRails(it.clone())),
            KafkaChange::NoteUnreached(node) => Op::Note(Note::Unreached(*node)),
            KafkaChange::RaiseEpoch => Op::Note(Note::RaiseEpoch),
            KafkaChange::NoteSnapshot(uuid) => Op::Note(Note::Snapshot(*uuid)),
            KafkaChange::NoteSilences(all) => Op::Note(Note::Silences(all.clone())),
        };
        Self { op, is_for_kafka: true }
    }
}
