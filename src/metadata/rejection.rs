//! The reasons for refusing a command.
//!
//! A rejection is an ordinary output of the state machine. Every node computes the same rejection,
//! and a retry with the same idempotency key returns it again. A rejected command writes no record.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A command that was refused. It changed nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct Rejection {
    /// The reason, for programs. Stable across releases.
    pub code: RejectionCode,
    /// The reason, for people.
    pub message: String,
}

impl Rejection {
    pub fn new(code: RejectionCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }

    /// Says that the changes named `what` wait until an operator has dismissed `witness`.
    pub fn held(code: RejectionCode, what: &str, witness: &str) -> Self {
        let loss = format!("the nodes have lost changes that are known to {witness}");
        Self::new(code, format!("{what} are held, because {loss}; see `yakt health`"))
    }
}

/// The kind of a rejection. It determines the HTTP status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RejectionKind {
    /// The command names an object that does not exist.
    NotFound,
    /// The command contradicts the state.
    Conflict,
    /// The command contradicts itself or a rule.
    Invalid,
}

macro_rules! codes {
    ($($(#[doc = $meaning:literal])+ $name:ident = $text:literal, $kind:ident, $kafka:literal;)*) => {
        /// The reason for a rejection. Its name on the wire is part of the API.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[non_exhaustive]
        pub enum RejectionCode {
            $($(#[doc = $meaning])+ #[serde(rename = $text)] $name,)*
        }

        impl RejectionCode {
            /// Every code.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The name on the wire.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$name => $text),* }
            }

            /// The kind of the reason.
            pub const fn kind(self) -> RejectionKind {
                match self { $(Self::$name => RejectionKind::$kind),* }
            }

            /// A sentence for the API's description.
            pub const fn meaning(self) -> &'static str {
                match self { $(Self::$name => concat!($($meaning),+).trim_ascii_start()),* }
            }

            /// The error code of the Kafka protocol for this reason. -1 (`UNKNOWN_SERVER_ERROR`) if
            /// Kafka has no matching code.
            pub const fn kafka_code(self) -> i16 {
                match self { $(Self::$name => $kafka),* }
            }
        }
    };
}

codes! {
    /// No broker has that id or UUID.
    UnknownBroker = "unknown_broker", NotFound, 102;
    /// No topic has that name or UUID.
    UnknownTopic = "unknown_topic", NotFound, 100;
    /// A live broker already has that id.
    DuplicateBroker = "duplicate_broker", Conflict, 101;
    /// The UUID of the new object is already in use.
    DuplicateUuid = "duplicate_uuid", Conflict, 42;
    /// A topic already has that name.
    DuplicateTopic = "duplicate_topic", Conflict, 36;
    /// The topic already has a partition with that id.
    DuplicatePartition = "duplicate_partition", Conflict, 37;
    /// The producer id was already issued.
    DuplicateProducer = "duplicate_producer", Conflict, 42;
    /// All producer ids were issued.
    ProducerIdsExhausted = "producer_ids_exhausted", Conflict, -1;
    /// The broker was unregistered, and cannot change any more.
    BrokerClosed = "broker_closed", Conflict, 102;
    /// The requested ISR contains a broker that is fenced or shutting down.
    BrokerFenced = "broker_fenced", Conflict, 107;
    /// The epoch in the request is not the broker's current epoch.
    StaleEpoch = "stale_epoch", Conflict, 77;
    /// A registered broker cannot get that status.
    IllegalStatus = "illegal_status", Conflict, 42;
    /// The list of replicas contains a broker twice, or too many brokers.
    InvalidReplicas = "invalid_replicas", Invalid, 39;
    /// The ISR repeats a broker, contains a broker that is not a replica, or lacks the leader.
    InvalidIsr = "invalid_isr", Invalid, 42;
    /// The leader is not in the ISR, or not active.
    InvalidLeader = "invalid_leader", Invalid, 42;
    /// `removingReplicas` or `addingReplicas` repeats a broker, or contains a non-replica.
    InvalidReassignment = "invalid_reassignment", Invalid, 39;
    /// The broker epoch does not belong to the broker's current registration.
    StaleBrokerEpoch = "stale_broker_epoch", Conflict, 77;
    /// A registration's log directories are missing, reserved, repeated or owned by another broker,
    /// or one of its lists is too long.
    InvalidRegistration = "invalid_registration", Invalid, 119;
    /// A broker or this release does not support that level of a feature.
    UnsupportedVersion = "unsupported_version", Conflict, 35;
    /// Lowering the feature's level would lose data, or the request does not allow a downgrade.
    LossyDowngrade = "lossy_downgrade", Conflict, 95;
    /// The topic has no partition with that id.
    UnknownPartition = "unknown_partition", NotFound, 3;
    /// An epoch in the request is later than the partition's epoch.
    FutureEpoch = "future_epoch", Conflict, 41;
    /// The leader epoch in the request is earlier than the partition's leader epoch.
    FencedLeaderEpoch = "fenced_leader_epoch", Conflict, 74;
    /// The sender does not lead the partition.
    NotLeader = "not_leader", Conflict, 42;
    /// The partition epoch in the request is earlier than the partition's epoch.
    StalePartitionEpoch = "stale_partition_epoch", Conflict, 95;
    /// A broker may not enter the ISR: it is unknown, fenced, shutting down, or was registered
    /// again.
    IneligibleReplica = "ineligible_replica", Conflict, 107;
    /// The partition already has a leader that the election would keep.
    ElectionNotNeeded = "election_not_needed", Conflict, 84;
    /// The preferred leader is not in sync, or not active.
    PreferredLeaderUnavailable = "preferred_leader_unavailable", Conflict, 80;
    /// No replica may become leader.
    EligibleLeaderUnavailable = "eligible_leader_unavailable", Conflict, 83;
    /// The partition has no reassignment that could be cancelled.
    NoReassignment = "no_reassignment", Conflict, 85;
    /// The name differs from an existing topic's name only in `.` and `_`.
    CollidingTopicName = "colliding_topic_name", Conflict, 17;
    /// The number of partitions is zero, or not greater than the current number.
    InvalidPartitionCount = "invalid_partition_count", Invalid, 37;
    /// No broker is active, or the replication factor is zero or greater than the number of
    /// registered brokers.
    InvalidReplicationFactor = "invalid_replication_factor", Invalid, 38;
    /// The assignments do not fit the topic or the registered brokers.
    InvalidAssignment = "invalid_assignment", Invalid, 39;
    /// One command creates too many partitions, or elects too many leaders.
    TooManyPartitions = "too_many_partitions", Invalid, 44;
    /// The config is unknown, or does not allow the value.
    InvalidConfig = "invalid_config", Invalid, 40;
    /// The config `delete.topic.enable` is false.
    TopicDeletionDisabled = "topic_deletion_disabled", Conflict, 73;
    /// The cluster serves Kafka's brokers, and the change would harm them or their clients.
    HarmsKafka = "harms_kafka", Conflict, 42;
    /// Kafka mode is off, or cannot be turned on yet.
    KafkaModeOff = "kafka_mode_off", Conflict, 42;
    /// The user has no such SCRAM credential.
    UnknownCredential = "unknown_credential", NotFound, 91;
    /// No delegation token has that id. Version 3.
    UnknownDelegationToken = "unknown_delegation_token", NotFound, 62;
    /// The caller is neither the owner nor a renewer of the delegation token. Version 3.
    NotTokenRenewer = "not_token_renewer", Conflict, 63;
    /// The delegation token has expired. Version 3.
    ExpiredDelegationToken = "expired_delegation_token", Conflict, 66;
    /// No controller of Kafka has registered with that id. Version 3.
    UnknownController = "unknown_controller", NotFound, 136;
    /// Kafka's own controllers lead the cluster, or it is being handed to or from them. Version 3.
    NotInControl = "not_in_control", Conflict, 41;
    /// A guard rail forbids the change. Version 3.
    PolicyViolation = "policy_violation", Conflict, 44;
    /// No job has that id. Version 3.
    UnknownJob = "unknown_job", NotFound, -1;
    /// The job has ended, another job contradicts it, or too many jobs are unfinished. Version 3.
    JobConflict = "job_conflict", Conflict, -1;
}

impl fmt::Display for RejectionCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
