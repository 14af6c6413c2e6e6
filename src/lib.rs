//! YAKt replicates a deterministic state machine on several nodes, through Raft.
//!
//! To build a replicated service, implement [`Machine`](machine::Machine) and [`App`]. [`main`]
//! then is its program, and [`Remote`] its client. `examples/app` is a lock service with its
//! simulation in a hundred lines. One level lower, a program runs a [`Node`](node::Node) itself.
//! YAKt's own machine is the metadata of a Kafka-like cluster: brokers, topics, partitions and
//! producers ([`metadata`]).
//!
//! A node is generic over its environment, [`Env`](env::Env): network, time, disk and randomness.
//! The same node runs in two environments:
//!
//! - [`TokioEnv`](env::TokioEnv) has real sockets, the system clock and files. The `yakt` binary
//!   uses it.
//! - `yakt_sim::SimEnv`, in the package `yakt-sim`, has a simulated network, disk and clock, for a
//!   cluster in one process. One seed determines everything that happens in the cluster. Tests use
//!   this environment; the library never links it.
//!
//! This crate only lists the names that programs may rely on. Their code is in the crates
//! `yakt-base`, `yakt-cluster`, `yakt-cli`, `yakt-metadata` and `yakt-controller`. Any release may
//! change those, so do not depend on them.
//!
//! # Features
//!
//! These features are on by default. A service needs only `app`, or `http` with its own `main`:
//!
//! ```toml
//! yakt = { version = "0.6", default-features = false, features = ["app"] }
//! ```
//!
//! | feature | adds | needs |
//! |---|---|---|
//! | `http` | [`App`], [`Remote`], [`http`] and [`server`] | |
//! | `tls` | TLS for all listeners and clients, with rustls and ring | |
//! | `authority` | a small certificate authority | `tls` |
//! | `app` or `config` | [`main`], [`Program`] and [`config`]: the command line of a service | `authority`, `http` |
//! | `metadata`, `kafka` or `compression` | [`api`], [`client`] and [`metadata`] | `http`, `tls` |
//! | `cli` | the `yakt` command | `app`, `metadata` |
//!
//! The feature `inspect` is off by default. It gives access to a node's Raft, and semantic
//! versioning does not cover it.

#![cfg_attr(docsrs, feature(doc_cfg))]

pub use yakt_base::{buggify, sometimes};
#[cfg(feature = "app")]
pub use yakt_cli::{Program, main, program};
#[cfg(feature = "http")]
pub use yakt_cluster::{app::App, remote::Remote};

/// Roles and secrets.
///
/// [`yakt_base::access`] has the details.
pub mod access {
    pub use yakt_base::access::{AccessRole, Need, Secret};
}

/// The requests and answers of the metadata's HTTP API.
///
/// [`yakt_controller::api`] has the details.
#[cfg(feature = "metadata")]
pub mod api {
    pub use yakt_controller::api::{
        AllocateProducerIdsRequest, AlterConfigsRequest, AlterElectionRuleRequest,
        AlterHealingRequest, AlterJobRequest, AlterPartitionRequest, AlterScramUserRequest,
        ChangedValue, ConfigAlteration, ConfigOperationType, CordonBrokersRequest,
        CreatePartitionRequest, CreatePartitionsRequest, CreateTopicRequest, DismissBrokerRequest,
        ElectLeadersRequest, ElectedLeader, ElectionRule, ElectionType, ExportedController,
        FeatureDescription, ForeignController, HealingFinding, HealingStatus, Health,
        HealthWarning, HeartbeatAnswer, HeartbeatRequest, HistoryEntry, HistoryPage, HistoryQuery,
        Job, JobAction, JobKind, JobList, JobScope, JobState, KafkaMigration, KafkaProblem,
        KafkaStatus, MigrationPhase, MovePlan, PartitionName, PlanTotal, PlannedLoad, PlannedMove,
        PlannedRepair, ReassignPartitionRequest, RecordLoss, RegisterBrokerRequest,
        RegisterProducerRequest, RepairAnswer, RepairPlan, RepairRequest, Replicas, ScramUser,
        StartJobRequest, StopAnswer, StopQuestion, StuckPartition, UncleanElectionAnswer,
        UncleanElectionRequest, UpdateBrokerRequest, UpdateFeatureRequest, WantedLeader,
    };
}

/// A service: a machine with queries, timers, effects and events.
///
/// [`yakt_cluster::app`] has the details.
#[cfg(feature = "http")]
pub mod app {
    pub use yakt_cluster::app::{
        App, EffectId, Effects, EventLog, EventPosition, Events, Outbox, describe_events,
        event_router, openapi_router, router, run_effects,
    };
}

/// A client of the metadata's HTTP API.
///
/// [`yakt_controller::client`] has the details.
#[cfg(feature = "metadata")]
pub mod client {
    pub use yakt_controller::client::{
        BrokerSession, CALL_LIMIT, Client, ClientError, Connection, Credentials, Event, SendError,
        SessionState, TopicDescription, Watch,
    };
}

/// The flags, environment variables and TOML file of a node, and its log.
///
/// [`yakt_cli::config`] has the details.
#[cfg(feature = "app")]
pub mod config {
    pub use yakt_cli::config::{
        Addr, ConfigError, Layered, Layers, Log, LogFormat, NodeFlags, Setting, Source,
    };
}

/// The only access to network, clock, disk, randomness and tasks.
///
/// [`yakt_cluster::env`] has the details.
pub mod env {
    pub use yakt_cluster::env::{
        DiskSpace, Env, Listener, NamedFile, Stream, TokioEnv, Usage, Worker, catch_panic, rt,
    };
}

/// HTTP for any machine's service.
///
/// [`yakt_cluster::http`] has the details.
#[cfg(feature = "http")]
pub mod http {
    pub use yakt_cluster::http::{
        CallerStatus, Code, FAREWELLS_MAX, NewToken, Problem, RESERVED_CONNECTIONS, TokenRequest,
        cluster_router, protect,
    };

    /// The roles that may call a route, and the caller.
    pub mod access {
        pub use yakt_cluster::http::access::{Principal, declare};
    }

    /// The header `Idempotency-Key`.
    pub mod idempotency {
        pub use yakt_cluster::http::idempotency::{Key, Keyed};
    }
}

/// State machines, with cluster time, idempotency and history.
///
/// [`yakt_base::machine`] has the details.
pub mod machine {
    pub use yakt_base::machine::{
        Applied, CLOCK_MAX_MICROS, COMMAND_BYTES_MAX, CallerId, DecodeError, HistoryId,
        IDEMPOTENCY_ENTRIES_MAX, IDEMPOTENCY_KEY_BYTES_MAX, IDEMPOTENCY_RETENTION, IdempotencyKey,
        InvalidHistoryId, InvalidIdempotencyKey, Machine, Outcome, Parts, Position, Progress,
        Proposal, Replicated, SelfDescribing, Since, Snapshot, Timestamp, Token,
        UnsupportedVersion, Version, Versions,
    };
}

/// The records and values of the metadata.
///
/// [`yakt_metadata`] has the details.
#[cfg(feature = "metadata")]
pub mod metadata {
    pub use yakt_metadata::{
        BrokerId, BrokerRef, BrokerStatus, ChangedValue, ConfigName, ConfigRecord, ConfigResource,
        ConfigValue, DelegationToken, ElectionRule, EndangeredPartition, Epoch, FeatureLevelRecord,
        FeatureName, FeatureRange, GuardRails, GuardRailsChange, HistoryEntry, HistoryPage,
        HistoryQuery, Host, Incarnation, InvalidValue, JobAction, JobScope, JobState,
        KafkaClusterId, KafkaController, LeaderChoice, LeaderEpoch, Listener, ListenerName,
        PartitionEpoch, PartitionHealth, PartitionId, PartitionRange, PartitionRecord, Port,
        ProducerId, ProducerIdBlockRecord, ProducerIdsRecord, RackId, Record, RecordOffset,
        RegisterBrokerRecord, RegisteredController, RegistrationChangeBrokerRecord,
        RemoveTopicRecord, ResourceType, ScramMechanism, SecurityProtocol, SessionTimeout, Stamped,
        StopEffect, TopicName, TopicPattern, TopicRecord, Uuid,
    };
}

/// Histograms, and the text for Prometheus.
///
/// [`yakt_cluster::metrics`] has the details.
pub mod metrics {
    pub use yakt_cluster::metrics::{Labels, Latency, Scrape, prometheus_client};
}

/// One member of a cluster: start, membership, writes, reads and leadership.
///
/// [`yakt_cluster::node`] has the details.
pub mod node {
    pub use yakt_cluster::node::{
        AppliedState, BackupError, Breach, ClusterClock, ClusterStatus, ConnectionLimits,
        Consistency, Incompatible, LeaderService, MemberError, MemberStatus, Node, NodeId,
        NodeOptions, OpenError, PROPOSALS_MAX, PendingUpgrade, ProposeError, REQUEST_DEADLINE,
        RaftOptions, ReadError, Role, RunError, ServiceFuture, SnapshotError, Term, TermIndex,
        Unreachable, UpgradeError,
    };
}

/// Backups, and the directories of stopped nodes.
///
/// [`yakt_cluster::recovery`] has the details.
pub mod recovery {
    pub use yakt_cluster::recovery::{
        Backup, InvalidBackup, RecoveryError, Summary, SummaryMember, Survivor, Trial, TrialError,
    };
}

/// A client that finds a node, fails over and retries.
///
/// [`yakt_cluster::remote`] has the details.
#[cfg(feature = "http")]
pub mod remote {
    pub use yakt_cluster::remote::{ClientError, Credentials, Following, Remote, Subscription};
}

/// A whole server: a node and its HTTP routes.
#[cfg(feature = "http")]
pub mod server {
    pub use yakt_cluster::server::serve;
}

/// TLS for listeners and clients.
///
/// [`yakt_cluster::transport`] has the details.
pub mod transport {
    #[cfg(feature = "tls")]
    pub use yakt_cluster::transport::Pem;
    pub use yakt_cluster::transport::{Certificate, NODE_UNIT, TlsMode, TlsOptions};

    /// A small certificate authority.
    #[cfg(feature = "authority")]
    pub mod authority {
        pub use yakt_cluster::transport::authority::{Authority, AuthorityError, Key, Validity};
    }
}
