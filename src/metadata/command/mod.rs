//! The commands of the metadata.
//!
//! The proposer chooses all values that could differ between nodes, such as random ids and seeds,
//! and stores them in the command. So the outcome depends only on the command, its stamp and the
//! state. HTTP and Kafka's protocol have their own request types, and convert them to commands.
//! `stored` has their bytes in the log.

use serde::{Deserialize, Serialize};
use yakt_base::author::Author;
use yakt_base::ids::NodeId;

use crate::{
    Acl, BrokerId, ClientConfig, ConfigRecord, ConfigValue, DelegationToken, GuardRailsChange,
    KafkaController, QuotaEntity, RecordOffset, RegisteredController, ResourceType, ScramKeys,
    ScramMechanism, SecurityRecord, Uuid,
};

mod broker;
mod comparison;
mod finding;
mod healing;
mod inherited;
mod job;
mod kafka;
mod partition;
mod setting;
mod switch;
mod topic;

pub use self::broker::{Incarnation, RegisterBroker, Session, UnregisterBroker, UpdateBroker};
pub use self::comparison::{ChosenLeader, ChosenLeaders, DivergentFetch, ElectionCause, LogEnd};
pub use self::finding::{BrokerFile, ElectionRule, Finding};
pub use self::healing::{Harm, HealChange, HealSettings, JobScope, ScopedGoal};
pub use self::inherited::{
    BrokerChange, Fact, Inherited, KafkaVoter, Original, PartitionChange, Piece,
};
pub use self::job::{JobAction, JobChange, JobGoal, JobMove, JobOutlook, JobPace};
pub use self::kafka::{Fallbacks, KafkaResource, PartitionRepair, ReplicaDirectory, TokenPeriod};
pub use self::partition::{
    AlterPartition, CreatePartition, ElectLeaders, Election, IsrMember, LeaderChoice,
    ReassignPartition,
};
pub use self::setting::{
    AllocateProducerIds, AlterConfigs, ConfigChange, ConfigOperation, RegisterProducer,
    UpdateFeature,
};
pub use self::switch::{Claim, Position, Switch, TransferPiece};
pub use self::topic::{CreatePartitions, CreateTopic, DeleteTopic, Layout};

/// A command, and the facts about its sender. This is the content of a log entry.
///
/// Only `inspect --log` uses its form in serde.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Submission {
    pub command: Command,
    /// Whether it has come through Kafka's protocol. Kafka mode accepts some commands only from
    /// there, such as a change of an ISR.
    #[serde(skip)]
    pub is_trusted: bool,
    /// The sender of the request, for the history. `None` for the leader's own commands.
    #[serde(skip)]
    pub author: Option<Author>,
}

impl Submission {
    /// `command`, as it comes through Kafka's protocol.
    pub const fn trusted(command: Command) -> Self {
        Self { command, is_trusted: true, author: None }
    }
}

impl From<Command> for Submission {
    fn from(command: Command) -> Self {
        Self { command, is_trusted: false, author: None }
    }
}

/// A change of the metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    // Every cluster has these commands.
    RegisterBroker(RegisterBroker),
    UpdateBroker(UpdateBroker),
    UnregisterBroker(UnregisterBroker),
    /// Fences a broker because its session expired, it asked to be fenced, or it is ready to shut
    /// down. The broker leaves every ISR, except where it is the only member.
    FenceBroker(Incarnation),
    /// Makes a fenced broker active, because it has caught up.
    UnfenceBroker(Incarnation),
    /// Begins a controlled shutdown: the broker's partitions get other leaders, and the broker
    /// leaves the ISRs.
    BeginShutdown(Incarnation),
    /// Notes for how many milliseconds brokers were silent. 0 clears a note.
    NoteSilences(Vec<(Incarnation, u32)>),
    CreateTopic(CreateTopic),
    DeleteTopic(DeleteTopic),
    CreatePartition(CreatePartition),
    CreatePartitions(CreatePartitions),
    AlterPartition(AlterPartition),
    ReassignPartition(ReassignPartition),
    ElectLeaders(ElectLeaders),
    /// Gives offline partitions these leaders, at a loss.
    Repair(Vec<PartitionRepair>),
    /// Like `Repair`, with the logs that were compared.
    InstallLeaders(ChosenLeaders),
    /// Changes a job, a cordon or healing.
    Job(JobChange),
    RegisterProducer(RegisterProducer),
    AllocateProducerIds(AllocateProducerIds),
    AlterConfigs(AlterConfigs),
    UpdateFeature(UpdateFeature),
    AlterGuardRails(GuardRailsChange),
    /// Replaces the settings below the dynamic configs.
    NoteSettings(Fallbacks),
    /// Turns Kafka mode on for good.
    Found {
        cluster_id: String,
        /// The level of `metadata.version`, which also chooses the other levels.
        level: Option<u16>,
        /// Whether to refuse if the cluster has had a broker, or has a topic.
        only_if_unused: bool,
    },
    /// A step between two quorums. It is refused if the phase has changed since `turn`.
    Switch {
        turn: u64,
        step: Switch,
    },

    // These commands need Kafka mode.
    /// Adds a controller, or changes its listener.
    Announce(KafkaController),
    /// Removes the controller of a node that is no longer a member.
    Retire(NodeId),
    RegisterController(RegisteredController),
    UnregisterController(BrokerId),
    /// Registers a broker, which may name the epoch in which it last stopped cleanly.
    Register {
        broker: RegisterBroker,
        previous_epoch: Option<RecordOffset>,
    },
    /// Takes failed log directories from a broker. Their replicas leave the ISRs (KIP-858).
    FailDirectories {
        broker: Incarnation,
        directories: Vec<Uuid>,
    },
    /// Notes in which directories a broker keeps replicas. Unknown replicas are skipped.
    AssignDirectories {
        broker: Incarnation,
        replicas: Vec<ReplicaDirectory>,
    },
    /// Sets the directories of a broker that take no new replicas (KIP-1066).
    Cordon {
        broker: Incarnation,
        directories: Vec<Uuid>,
    },
    NoteBroker(Incarnation, Finding),
    /// Notes that a broker has followed another history than the rescued one.
    NoteDivergence(Incarnation, DivergentFetch),
    /// Notes that this running incarnation gets a snapshot in place of records.
    NoteSnapshot(Uuid),
    /// Gives up the lost records that a broker has.
    DismissBroker(BrokerId),
    /// Like `ReassignPartition`, but refuses another number of replicas (KIP-860).
    ReassignEqually(ReassignPartition),
    /// Chooses the rule for elections after a crash.
    SetElectionRule(ElectionRule),
    /// Changes configs as Kafka's controller does.
    AlterKafkaConfigs {
        resource: KafkaResource,
        changes: Vec<ConfigChange>,
        /// Whether all other configs of the resource return to their defaults.
        is_whole: bool,
    },
    /// Like `AlterKafkaConfigs`, for changes that a broker has checked.
    ForwardConfigs {
        resource: KafkaResource,
        changes: Vec<ConfigChange>,
        is_whole: bool,
    },
    /// Sets the levels of several features: all of them, or none.
    UpdateFeatures(Vec<UpdateFeature>),
    /// Gives a new cluster its eligible leader replicas, once their minimum is known.
    TurnOnEligible,
    /// Creates or deletes ACLs, unless that is done already.
    AlterAcls {
        acls: Vec<Acl>,
        exist: bool,
    },
    /// Sets or deletes credentials of one user. A deletion is refused if it finds none of them.
    AlterScram {
        user: String,
        changes: Vec<(ScramMechanism, Option<ScramKeys>)>,
    },
    /// Sets or removes quotas. A value has the bits of an `f64`.
    AlterQuotas {
        entity: QuotaEntity,
        changes: Vec<(String, Option<u64>)>,
    },
    CreateToken(DelegationToken),
    /// Changes the expiry of a delegation token for the principal `caller`.
    AlterToken {
        id: String,
        caller: String,
        now_ms: i64,
        change: TokenPeriod,
    },
    /// Removes some delegation tokens that have expired.
    SweepTokens {
        now_ms: i64,
    },
    /// Takes one offset, and changes no object.
    Idle,
    /// Gives the leader a new epoch in its present term.
    RaiseEpoch,
    /// Notes a leader that no broker has reached. `None` clears these notes.
    NoteUnreached(Option<NodeId>),
}

impl Command {
    pub(crate) const fn needs_kafka_mode(&self) -> bool {
        !matches!(
            self,
            Self::RegisterBroker(_)
                | Self::UpdateBroker(_)
                | Self::UnregisterBroker(_)
                | Self::FenceBroker(_)
                | Self::UnfenceBroker(_)
                | Self::BeginShutdown(_)
                | Self::NoteSilences(_)
                | Self::CreateTopic(_)
                | Self::DeleteTopic(_)
                | Self::CreatePartition(_)
                | Self::CreatePartitions(_)
                | Self::AlterPartition(_)
                | Self::ReassignPartition(_)
                | Self::ElectLeaders(_)
                | Self::Repair(_)
                | Self::InstallLeaders(_)
                | Self::Job(_)
                | Self::RegisterProducer(_)
                | Self::AllocateProducerIds(_)
                | Self::AlterConfigs(_)
                | Self::UpdateFeature(_)
                | Self::AlterGuardRails(_)
                | Self::NoteSettings(_)
                | Self::Found { .. }
                | Self::Switch { .. }
        )
    }

    /// Passes each part that can hold a secret to `concealer`.
    pub(crate) fn conceal(&mut self, concealer: &mut dyn Concealer) {
        match self {
            Self::AlterConfigs(it) => {
                concealer.changes(Some(it.resource.resource_type()), &mut it.changes);
            }
            Self::CreateTopic(it) => {
                for (name, value) in &mut it.configs {
                    concealer.value(Some(ResourceType::Topic), name.as_str(), value);
                }
            }
            Self::AlterKafkaConfigs { resource, changes, .. }
            | Self::ForwardConfigs { resource, changes, .. } => {
                let owner = match resource {
                    KafkaResource::Cluster(resource) => Some(resource.resource_type()),
                    KafkaResource::Client(_) => None,
                };
                concealer.changes(owner, changes);
            }
            Self::AlterScram { changes, .. } => {
                changes.iter_mut().filter_map(|(_, keys)| keys.as_mut()).for_each(ScramKeys::blank);
            }
            Self::CreateToken(token) => concealer.token_id(&mut token.id),
            Self::AlterToken { id, .. } => concealer.token_id(id),
            Self::NoteSettings(settings) => concealer.fallbacks(settings),
            Self::Switch { step, .. } => concealer.switch(step),
            Self::RegisterBroker(_)
            | Self::UpdateBroker(_)
            | Self::UnregisterBroker(_)
            | Self::CreatePartition(_)
            | Self::RegisterProducer(_)
            | Self::FenceBroker(_)
            | Self::UnfenceBroker(_)
            | Self::BeginShutdown(_)
            | Self::AlterPartition(_)
            | Self::ElectLeaders(_)
            | Self::ReassignPartition(_)
            | Self::CreatePartitions(_)
            | Self::DeleteTopic(_)
            | Self::AllocateProducerIds(_)
            | Self::UpdateFeature(_)
            | Self::Announce(_)
            | Self::Retire(_)
            | Self::FailDirectories { .. }
            | Self::AssignDirectories { .. }
            | Self::UpdateFeatures(_)
            | Self::ReassignEqually(_)
            | Self::AlterAcls { .. }
            | Self::AlterQuotas { .. }
            | Self::Found { .. }
            | Self::Register { .. }
            | Self::Cordon { .. }
            | Self::RegisterController(_)
            | Self::UnregisterController(_)
            | Self::SweepTokens { .. }
            | Self::Idle
            | Self::RaiseEpoch
            | Self::NoteSnapshot(_)
            | Self::NoteSilences(_)
            | Self::AlterGuardRails(_)
            | Self::Job(_)
            | Self::Repair(_)
            | Self::InstallLeaders(_)
            | Self::NoteDivergence(..)
            | Self::NoteUnreached(_)
            | Self::NoteBroker(..)
            | Self::TurnOnEligible
            | Self::SetElectionRule(_)
            | Self::DismissBroker(_) => {}
        }
    }
}

/// Replaces the secrets in each kind of object that can hold one.
pub(crate) trait Concealer {
    /// Without an `owner`, `name` is a client's config.
    fn value(&mut self, owner: Option<ResourceType>, name: &str, value: &mut ConfigValue);
    fn changes(&mut self, owner: Option<ResourceType>, changes: &mut [ConfigChange]);
    fn config(&mut self, config: &mut ConfigRecord);
    fn client_config(&mut self, config: &mut ClientConfig);
    fn fallbacks(&mut self, settings: &mut Fallbacks);
    fn security(&mut self, record: &mut SecurityRecord);
    fn token_id(&mut self, id: &mut String);
    fn switch(&mut self, step: &mut Switch);
    fn piece(&mut self, piece: &mut Piece);
}
