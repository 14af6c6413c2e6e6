//! The metadata of a Kafka-like cluster: brokers, topics, partitions, configs, features and
//! producers.
//!
//! `State` is a [`Machine`](crate::machine::Machine). Its commands and rules follow KRaft's
//! controller. It does no I/O, reads no clock and generates no random number.
//!
//! # How a command changes the state
//!
//! ```text
//! Command ──decide──▶ Reply, [Entry] ──replay──▶ State and its log
//!             │ or
//!             └─────▶ Rejection
//! ```
//!
//! 1. `decide` compares the command with the state. The result is a `Rejection`, or a reply and
//!    a list of entries. A bare `Change` has the effect of `Command::Plain`.
//! 2. The state replays each entry. Every change of the state is described by an entry.
//! 3. The inner types are private, and can grow. Callers get replies and entries as [`Record`]s.
//!
//! Records have consecutive offsets. Only a restore, a recovery and the start of `KafkaMode` leave
//! a gap. The records of one command are a `Batch`.
//!
//! ```
//! # use yakt::internal::metadata::{Change, CreateTopic, State};
//! # use yakt::machine::{Machine, Timestamp};
//! # use yakt::metadata::Uuid;
//! let mut state = State::new();
//! let topic = CreateTopic::empty(Uuid::from_u128(1), "orders".parse()?);
//! let answer = state.apply(Timestamp::from_micros(1), &Change::CreateTopic(topic));
//!
//! let batch = state.batches_from(Default::default()).and_then(|mut batches| batches.next());
//! let records = batch.map(|batch| batch.into_records().collect());
//! assert_eq!(records, answer.ok().map(|record| vec![record]));
//! # Ok::<(), yakt::metadata::InvalidValue>(())
//! ```
//!
//! # Modules
//!
//! Each module depends only on the modules below it in this table.
//!
//! | module | contents |
//! |---|---|
//! | `redact` | the state, the commands and the history without secrets |
//! | `machine` | the implementation of `Machine` |
//! | `size` | the size of the state, for the quota |
//! | `view` | snapshots, diffs, lists, and batches for watchers |
//! | `decide` | the rules by which a command is accepted or refused |
//! | `security` | the form and the meaning of ACLs, client quotas and SCRAM credentials |
//! | `config`, `feature` | the tables of Kafka's configs and features, and the values in force |
//! | `state` | the objects, their indexes, and the form of a snapshot |
//! | `command`, `record`, `rejection` | the input and the outputs |
//! | `random` | the pseudo-random numbers of a placement |
//! | `value`, `limits` | checked values and their limits |
//!
//! `migrate` contains the earlier versions of the machine. Its parts belong to several layers.
//!
//! # Two views
//!
//! The *live image* contains all existing objects, except closed (unregistered or replaced)
//! brokers. The *complete metadata* also contains the closed brokers and all changes of
//! registrations. `snapshot_kind` decides which view a poller gets.

mod command;
mod config;
mod decide;
mod feature;
mod guard_rails;
pub(crate) mod limits;
mod machine;
mod migrate;
mod random;
mod record;
mod redact;
mod rejection;
pub(crate) mod security;
mod size;
mod state;
#[cfg(test)]
mod tests;
mod value;
mod view;

pub use uuid::Uuid;

pub(crate) use self::command::{
    BrokerChange, Fact, Inherited, Original, Parcel, PartitionChange, Piece, Signed,
};
pub(crate) use self::command::{Claim, Fallbacks, Harm, KafkaVoter, Position};
pub use self::command::{ElectionRule, Incarnation, JobAction, JobScope, LeaderChoice};
pub(crate) use self::config::{ConfigDescription, ConfigSource};
pub(crate) use self::config::{check_metrics_request, is_secret, stored_number};
pub(crate) use self::feature::{ELR_VERSION, KRAFT_VERSION, METADATA_VERSION, level};
pub(crate) use self::guard_rails::is_internal;
pub use self::guard_rails::{GuardRails, GuardRailsChange};
pub(crate) use self::internal::*;
pub(crate) use self::machine::Outcome;
pub(crate) use self::record::ClientConfig;
pub use self::record::{
    ConfigRecord, DelegationToken, FeatureLevelRecord, KafkaController, PartitionRange,
    PartitionRecord, ProducerIdBlockRecord, ProducerIdsRecord, Record, RegisterBrokerRecord,
    RegisteredController, RegistrationChangeBrokerRecord, RemoveTopicRecord, ScramMechanism,
    Stamped, TopicRecord,
};
pub(crate) use self::record::{Fields, SecurityRecord};
pub(crate) use self::rejection::{Rejection, RejectionKind};
pub use self::state::JobState;
pub(crate) use self::state::history::{Action, Kind};
pub(crate) use self::state::{
    Divergence, Entry, Flight, Healing, PartitionEntry, PartitionKey, Restraint, Row, SealProof,
    StoredJob, Succession, TopicEntry, seal_end,
};
pub(crate) use self::state::{KafkaMode, PartitionTroubles};
pub(crate) use self::value::named;
pub(crate) use self::value::snapshot_kind;
pub use self::value::{
    BrokerId, BrokerRef, BrokerStatus, ConfigName, ConfigResource, ConfigValue, Epoch, FeatureName,
    FeatureRange, Host, InvalidValue, KafkaClusterId, LeaderEpoch, Listener, ListenerName,
    PartitionEpoch, PartitionId, Port, ProducerId, RackId, RecordOffset, ResourceType,
    SecurityProtocol, SessionTimeout, TopicName, TopicPattern,
};
pub use self::view::history::{ChangedValue, HistoryEntry, HistoryPage, HistoryQuery};
pub(crate) use self::view::{Census, Forecast, Mandate, Racks, Vacancy};
pub(crate) use self::view::{DeletedPartition, DeletedTopic, Deletions, Diff, Image, Records};
pub use self::view::{EndangeredPartition, PartitionHealth, StopEffect};
pub(crate) use crate::machine::Timestamp;

/// The items that `yakt::internal` offers too.
pub(crate) mod internal {
    pub use super::command::{
        AllocateProducerIds, AlterConfigs, AlterPartition, Change, ConfigChange, ConfigOperation,
        CreatePartition, CreatePartitions, CreateTopic, DeleteTopic, ElectLeaders, Election,
        IsrMember, Layout, ReassignPartition, RegisterBroker, RegisterProducer, Session,
        UnregisterBroker, UpdateBroker, UpdateFeature,
    };
    pub use super::command::{
        BrokerFile, ChosenLeader, ChosenLeaders, Command, DivergentFetch, ElectionCause, Finding,
        HealChange, HealSettings, JobChange, JobGoal, JobMove, JobOutlook, JobPace, KafkaResource,
        LogEnd, ReplicaDirectory, Revival, ScopedGoal, Switch, TokenPeriod,
    };
    pub use super::config::{ConfigDefinition, ConfigType, config_definition, config_definitions};
    pub use super::feature::FEATURES;
    pub use super::record::{Acl, ClientResource, QuotaEntity, ScramKeys};
    pub use super::rejection::RejectionCode;
    #[cfg(feature = "inspect")]
    pub use super::state::bookkeeping::{Bookkeeping, KeptHealing, KeptJob};
    pub use super::state::{Phase, State};
    #[cfg(feature = "inspect")]
    pub use super::state::{Standing, unrecorded::Unrecorded};
    pub use super::value::{ResourceName, SnapshotKind};
    pub use super::view::{Audience, Batch, Changes, Deleted, DeletedBroker};
}
