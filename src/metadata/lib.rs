//! The metadata of a Kafka-like cluster: brokers, topics, partitions, configs, features and
//! producers.
//!
//! This crate is a part of `yakt`, which exports its documented names.
//!
//! `State` is a [`Machine`](yakt_base::machine::Machine). Its commands and rules follow KRaft's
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
//!    a list of entries.
//! 2. The state replays each entry. Every change of the state is described by an entry.
//! 3. The inner types are private, and can grow. Callers get the objects as [`Record`]s.
//!
//! Records have consecutive offsets. Only a restore, a recovery and the start of `KafkaMode` leave
//! a gap. The records of one command are a `Batch`.
//!
//! ```
//! # use yakt_metadata::{Command, CreateTopic, State, Uuid};
//! # use yakt_base::machine::{Machine, Timestamp};
//! let mut state = State::new();
//! let topic = CreateTopic::empty(Uuid::from_u128(1), "orders".parse()?);
//! let reply = state.apply(Timestamp::from_micros(1), &Command::CreateTopic(topic).into());
//!
//! let batch = state.batches_from(Default::default()).and_then(|mut batches| batches.next());
//! let records = batch.map(|batch| batch.into_records().collect());
//! assert_eq!(records, reply.ok().map(|reply| Vec::from_iter(reply.into_record())));
//! # Ok::<(), yakt_metadata::InvalidValue>(())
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
//! | `stored` | the bytes of commands and replies |
//! | `size` | the size of the state, for the quota |
//! | `decide` | the rules by which a command is accepted or refused |
//! | `view` | snapshots, diffs, lists, and batches for watchers |
//! | `security` | the form and the meaning of ACLs, client quotas and SCRAM credentials |
//! | `config` | the tables of Kafka's configs, and the values in force |
//! | `state` | the objects, their indexes, and the form of a snapshot |
//! | `feature` | the tables of Kafka's features |
//! | `command`, `record`, `rejection`, `reply` | the input and the outputs |
//! | `random` | the pseudo-random numbers of a placement |
//! | `value`, `limits` | checked values and their limits |
//!
//! `migrate` contains the earlier versions of the machine. Its parts belong to several layers.
//! The history also reads the names in `security::acl`.
//!
//! # Two views
//!
//! The *live image* contains all existing objects, except closed (unregistered or replaced)
//! brokers. The *complete metadata* also contains the closed brokers and all changes of
//! registrations. `snapshot_kind` decides which view a poller gets.

#![allow(missing_docs, reason = "most public names are only for the other crates")]

mod command;
mod config;
mod decide;
mod feature;
mod guard_rails;
pub mod limits;
mod machine;
mod migrate;
mod random;
mod record;
mod redact;
mod rejection;
mod reply;
pub mod security;
mod size;
mod state;
mod stored;
#[cfg(test)]
mod tests;
mod value;
mod view;

pub use uuid::Uuid;

pub use self::command::{
    AllocateProducerIds, AlterConfigs, AlterPartition, BrokerChange, BrokerFile, ChosenLeader,
    ChosenLeaders, Claim, Command, ConfigChange, ConfigOperation, CreatePartition,
    CreatePartitions, CreateTopic, DeleteTopic, DivergentFetch, ElectLeaders, Election,
    ElectionCause, ElectionRule, Fact, Fallbacks, Finding, Harm, HealChange, HealSettings,
    Incarnation, Inherited, IsrMember, JobAction, JobChange, JobGoal, JobMove, JobOutlook, JobPace,
    JobScope, KafkaResource, KafkaVoter, Layout, LeaderChoice, LogEnd, Original, PartitionChange,
    PartitionRepair, Piece, Position, ReassignPartition, RegisterBroker, RegisterProducer,
    ReplicaDirectory, ScopedGoal, Session, Submission, Switch, TokenPeriod, TransferPiece,
    UnregisterBroker, UpdateBroker, UpdateFeature,
};
pub use self::config::{
    ConfigDefinition, ConfigDescription, ConfigSource, ConfigType, ConfigsInForce,
    check_metrics_request, config_definition, config_definitions, is_secret, stored_number,
};
pub use self::decide::{DryRun, kafka_obstacles, throttle_of_copy};
pub use self::feature::{ELR_VERSION, FEATURES, KRAFT_VERSION, METADATA_VERSION, level};
pub use self::guard_rails::{GuardRails, GuardRailsChange, is_internal};
pub use self::record::{
    Acl, ClientConfig, ClientResource, ConfigRecord, DelegationToken, FeatureLevelRecord, Fields,
    KafkaController, PartitionRange, PartitionRecord, ProducerIdBlockRecord, ProducerIdsRecord,
    QuotaEntity, Record, RegisterBrokerRecord, RegisteredController,
    RegistrationChangeBrokerRecord, RemoveTopicRecord, ScramKeys, ScramMechanism, SecurityRecord,
    Stamped, TopicRecord,
};
pub use self::rejection::{Rejection, RejectionCode, RejectionKind};
pub use self::reply::{Outcome, Reply};
#[cfg(feature = "inspect")]
pub use self::state::bookkeeping::{Bookkeeping, KeptHealing, KeptJob};
pub use self::state::history::{Action, Kind, Subject};
#[cfg(feature = "inspect")]
pub use self::state::unrecorded::Unrecorded;
pub use self::state::{
    Divergence, Entry, Healing, Inheritor, JobState, KafkaMode, MinIsr, PartitionEntry,
    PartitionKey, Phase, ReplicaMoves, Restraint, Row, SealProof, Standing, State, StoredJob,
    Succession, Takeover, TopicEntry, has_leapt_since, seal_end,
};
pub(crate) use self::state::{Flight, PartitionTroubles};
pub use self::value::{
    BrokerId, BrokerRef, BrokerStatus, ConfigName, ConfigResource, ConfigValue, Epoch, FeatureName,
    FeatureRange, Host, InvalidValue, KafkaClusterId, LeaderEpoch, Listener, ListenerName,
    PartitionEpoch, PartitionId, Port, ProducerId, RackId, RecordOffset, ResourceName,
    ResourceType, SecurityProtocol, SessionTimeout, SnapshotKind, TopicName, TopicPattern, named,
    snapshot_kind,
};
pub use self::view::history::{ChangedValue, HistoryEntry, HistoryPage, HistoryQuery};
pub use self::view::{
    Audience, Batch, Census, Changes, Deleted, DeletedBroker, DeletedPartition, DeletedTopic,
    Deletions, Diff, EndangeredPartition, Forecast, Image, ListedPartition, Mandate,
    PartitionHealth, Racks, Records, StopEffect, Vacancy,
};
pub(crate) use yakt_base::machine::Timestamp;
