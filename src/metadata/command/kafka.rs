//! The fields of the commands for Kafka mode.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{
    BrokerId, ClientResource, ConfigResource, PartitionEpoch, PartitionId, SessionTimeout, Uuid,
};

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
pub struct PartitionRepair {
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
