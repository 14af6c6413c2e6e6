//! The commands of the metadata.
//!
//! The proposer chooses all values that could differ between nodes, such as random ids and seeds,
//! and stores them in the command. So the outcome depends only on the command, its stamp and the
//! state. The log stores commands in postcard. The HTTP layer has its own request types, and
//! converts them to commands.

use serde::{Deserialize, Serialize};

mod broker;
mod comparison;
mod finding;
mod healing;
mod inherited;
mod job;
mod kafka;
mod partition;
mod setting;
mod signed;
mod switch;
mod topic;

pub use self::broker::{Incarnation, RegisterBroker, Session, UnregisterBroker, UpdateBroker};
pub use self::comparison::{ChosenLeader, ChosenLeaders, DivergentFetch, ElectionCause, LogEnd};
pub use self::finding::{BrokerFile, ElectionRule, Finding};
pub use self::healing::{Harm, HealChange, HealSettings, JobScope, ScopedGoal};
pub use self::inherited::{BrokerChange, Fact, Inherited, Original, PartitionChange, Piece};
pub use self::job::{JobAction, JobChange, JobGoal, JobMove, JobOutlook, JobPace};
pub use self::kafka::{Command, Fallbacks, KafkaResource, ReplicaDirectory, Revival, TokenPeriod};
pub use self::partition::{
    AlterPartition, CreatePartition, ElectLeaders, Election, IsrMember, LeaderChoice,
    ReassignPartition,
};
pub use self::setting::{
    AllocateProducerIds, AlterConfigs, ConfigChange, ConfigOperation, RegisterProducer,
    UpdateFeature,
};
pub use self::signed::Signed;
pub use self::topic::{CreatePartitions, CreateTopic, DeleteTopic, Layout};
pub use self::{
    inherited::KafkaVoter,
    switch::{Claim, Parcel, Position, Switch},
};

/// A change that every cluster has. The log stores it bare, or within a `Command`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// See [`RegisterBroker`].
    RegisterBroker(RegisterBroker),
    /// See [`UpdateBroker`].
    UpdateBroker(UpdateBroker),
    /// See [`UnregisterBroker`].
    UnregisterBroker(UnregisterBroker),
    /// See [`CreateTopic`].
    CreateTopic(CreateTopic),
    /// See [`CreatePartition`].
    CreatePartition(CreatePartition),
    /// See [`RegisterProducer`].
    RegisterProducer(RegisterProducer),
    /// Fences a broker because its session expired, it asked to be fenced, or it is ready to shut
    /// down. The broker leaves every ISR, except where it is the only member.
    FenceBroker(Incarnation),
    /// Makes a fenced broker active, because it has caught up.
    UnfenceBroker(Incarnation),
    /// Begins a controlled shutdown: the broker's partitions get other leaders, and the broker
    /// leaves the ISRs.
    BeginShutdown(Incarnation),
    /// See [`AlterPartition`].
    AlterPartition(AlterPartition),
    /// See [`ElectLeaders`].
    ElectLeaders(ElectLeaders),
    /// See [`ReassignPartition`].
    ReassignPartition(ReassignPartition),
    /// See [`CreatePartitions`].
    CreatePartitions(CreatePartitions),
    /// See [`DeleteTopic`].
    DeleteTopic(DeleteTopic),
    /// See [`AlterConfigs`].
    AlterConfigs(AlterConfigs),
    /// See [`AllocateProducerIds`].
    AllocateProducerIds(AllocateProducerIds),
    /// See [`UpdateFeature`].
    UpdateFeature(UpdateFeature),
}
