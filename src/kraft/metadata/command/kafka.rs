//! The commands of Kafka mode.
//!
//! [`Change`] is frozen, so these are an [`Extension`](crate::machine::Extension). A command that
//! writes no record of a released kind answers with the record of `kraft.version`.

use serde::{Deserialize, Serialize};

use super::{Change, ConfigChange, Incarnation, ReassignPartition, UpdateFeature};
use crate::kraft::metadata::{
    Acl, ClientResource, ConfigResource, KafkaClusterId, KafkaController, PartitionId, QuotaEntity,
    ScramKeys, ScramMechanism, Uuid,
};
use crate::raft::NodeId;

/// A change that only the service for Kafka's brokers proposes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum KafkaChange {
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
}

/// The log directory of one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReplicaDirectory {
    pub(crate) topic: Uuid,
    pub(crate) partition_id: PartitionId,
    pub(crate) directory: Uuid,
}

/// Any owner of configs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum KafkaResource {
    Cluster(ConfigResource),
    Client(ClientResource),
}
