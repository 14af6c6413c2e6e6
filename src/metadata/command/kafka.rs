//! [`Command`], the enum of all commands, and the fields of those for Kafka mode.
//!
//! The log labels a `Command` as an [`Extension`](yakt_base::machine::Extension). A command that writes
//! no [`Record`](crate::Record) answers with the record of `kraft.version`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use yakt_base::ids::NodeId;

use super::{
    Change, ChosenLeaders, ConfigChange, DivergentFetch, ElectionRule, Finding, Incarnation,
    JobChange, ReassignPartition, RegisterBroker, Switch, UpdateFeature,
};
use crate::{
    Acl, BrokerId, ClientResource, ConfigResource, DelegationToken, GuardRailsChange,
    KafkaClusterId, KafkaController, PartitionEpoch, PartitionId, QuotaEntity, RecordOffset,
    RegisteredController, ScramKeys, ScramMechanism, SessionTimeout, Uuid,
};

/// A command of the metadata. It needs Kafka mode, unless its variant says otherwise.
///
/// The log stores the number of the variant, so a new variant goes at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Turns Kafka mode on for good.
    Enable {
        cluster_id: KafkaClusterId,
        /// Whether to refuse if the cluster has had a broker, or has a topic.
        only_if_unused: bool,
    },
    /// Adds a controller, or changes its listener.
    Announce(KafkaController),
    /// Removes the controller of a node that is no longer a member.
    Retire(NodeId),
    /// A change that Kafka mode accepts only through Kafka's protocol.
    Trusted(Change),
    /// Takes failed log directories from a broker. Their replicas leave the ISRs (KIP-858).
    FailDirectories { broker: Incarnation, directories: Vec<Uuid> },
    /// Notes in which directories a broker keeps replicas. Unknown replicas are skipped.
    AssignDirectories { broker: Incarnation, replicas: Vec<ReplicaDirectory> },
    /// Changes configs as Kafka's controller does.
    AlterConfigs {
        resource: KafkaResource,
        changes: Vec<ConfigChange>,
        /// Whether all other configs of the resource return to their defaults.
        is_whole: bool,
    },
    /// Sets the levels of several features: all of them, or none.
    UpdateFeatures(Vec<UpdateFeature>),
    /// Like [`Change::ReassignPartition`], but refuses another number of replicas (KIP-860).
    ReassignEqually(ReassignPartition),
    /// Creates or deletes ACLs, unless that is done already.
    AlterAcls { acls: Vec<Acl>, exist: bool },
    /// Sets or deletes credentials of one user. A deletion is refused if it finds none of them.
    AlterScram { user: String, changes: Vec<(ScramMechanism, Option<ScramKeys>)> },
    /// Sets or removes quotas. A value has the bits of an `f64`.
    AlterQuotas { entity: QuotaEntity, changes: Vec<(String, Option<u64>)> },
    /// Like `Enable`, with any text as the id. A `level` of `metadata.version` also chooses the
    /// other levels. Version 3.
    Found { cluster_id: String, level: Option<u16>, only_if_unused: bool },
    /// Registers a broker, which may name the epoch in which it last stopped cleanly. Version 3.
    Register { broker: RegisterBroker, previous_epoch: Option<RecordOffset> },
    /// Sets the directories of a broker that take no new replicas (KIP-1066). Version 3.
    Cordon { broker: Incarnation, directories: Vec<Uuid> },
    /// Like `AlterConfigs`, for changes that a broker has checked. Version 3.
    ForwardConfigs { resource: KafkaResource, changes: Vec<ConfigChange>, is_whole: bool },
    /// Registers one of Kafka's controllers. Version 3.
    RegisterController(RegisteredController),
    /// Forgets one of Kafka's controllers. Version 3.
    UnregisterController(BrokerId),
    /// Creates a delegation token. Version 3.
    CreateToken(DelegationToken),
    /// Changes the expiry of a delegation token for the principal `caller`. Version 3.
    AlterToken { id: String, caller: String, now_ms: i64, change: TokenPeriod },
    /// Removes some delegation tokens that have expired. Version 3.
    SweepTokens { now_ms: i64 },
    /// Takes one offset, and changes no object. Version 3.
    Idle,
    /// Gives the leader a new epoch in its present term. Version 3.
    RaiseEpoch,
    /// Notes that this running incarnation gets a snapshot in place of records. Version 3.
    NoteSnapshot(Uuid),
    /// Notes for how many milliseconds brokers were silent. 0 clears a note. This change also works
    /// outside Kafka mode. Version 3.
    NoteSilences(Vec<(Incarnation, u32)>),
    /// A step between two quorums. It is refused if the phase has changed since `turn`. Version 3.
    Switch { turn: u64, step: Switch },
    /// Replaces the settings below the dynamic configs. Version 3.
    NoteSettings(Fallbacks),
    /// Has the effect of the bare change, and can have an author. Also outside Kafka mode. Version 3.
    Plain(Change),
    /// Changes the guard rails. This change also works outside Kafka mode. Version 3.
    AlterGuardRails(GuardRailsChange),
    /// Changes a job or a cordon. This change also works outside Kafka mode. Version 3.
    Job(JobChange),
    /// Gives offline partitions these leaders, at a loss. Also outside Kafka mode. Version 3.
    Repair(Vec<Revival>),
    /// Like `Repair`, with the logs that were compared. Also outside Kafka mode. Version 4.
    InstallLeaders(ChosenLeaders),
    /// Notes that a broker has followed another history than the rescued one. Version 4.
    NoteDivergence(Incarnation, DivergentFetch),
    /// Notes a leader that no broker has reached. `None` clears these notes. Version 4.
    NoteUnreached(Option<NodeId>),
    /// Notes a finding about a broker. Version 5.
    NoteBroker(Incarnation, Finding),
    /// Gives a new cluster its eligible leader replicas, once their minimum is known. Version 5.
    TurnOnEligible,
    /// Chooses the rule for elections after a crash. Version 5.
    SetElectionRule(ElectionRule),
    /// Gives up the lost records that a broker has. Version 5.
    DismissBroker(BrokerId),
}

/// The plain values of the settings that Kafka's controller reads from its file, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fallbacks {
    /// Those of the leader's options. They have precedence.
    pub given: BTreeMap<String, String>,
    /// Those that Kafka's leader has shown to the shadow.
    pub adopted: BTreeMap<String, String>,
}

impl Fallbacks {
    pub const SESSION: &str = "broker.session.timeout.ms";

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.given.get(name).or_else(|| self.adopted.get(name)).map(String::as_str)
    }

    pub fn session_timeout(&self) -> Option<SessionTimeout> {
        self.get(Self::SESSION)?.parse::<u32>().ok()?.try_into().ok()
    }
}

/// The milliseconds for which a delegation token is to last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TokenPeriod {
    Renew(i64),
    /// A negative period removes the token.
    Expire(i64),
}

/// The new leader of an offline partition, if it still has this epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revival {
    pub topic: Uuid,
    pub partition_id: PartitionId,
    pub partition_epoch: PartitionEpoch,
    pub leader: BrokerId,
    /// Replaces its replicas, and ends its move.
    pub replicas: Option<Vec<BrokerId>>,
}

/// The log directory of one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaDirectory {
    pub topic: Uuid,
    pub partition_id: PartitionId,
    pub directory: Uuid,
}

/// Any owner of configs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KafkaResource {
    Cluster(ConfigResource),
    Client(ClientResource),
}
