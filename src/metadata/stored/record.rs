//! The records whose bytes lack some of their fields. The state keeps those values in other places,
//! or derives them.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{
    BrokerId, BrokerStatus, Epoch, FeatureName, FeatureRange, Host, LeaderEpoch, Listener,
    PartitionEpoch, PartitionId, PartitionRecord, Port, RackId, RecordOffset, RegisterBrokerRecord,
    SecurityProtocol, SessionTimeout, Uuid,
};

#[derive(Serialize, Deserialize)]
#[serde(remote = "PartitionRecord")]
struct StoredPartition {
    partition_id: PartitionId,
    topic: Uuid,
    replicas: Vec<BrokerId>,
    isr: Vec<BrokerId>,
    removing: Vec<BrokerId>,
    adding: Vec<BrokerId>,
    leader: Option<Uuid>,
    partition_epoch: PartitionEpoch,
    leader_epoch: LeaderEpoch,
    recovering: bool,
    #[serde(skip)]
    eligible_leader_replicas: Vec<BrokerId>,
    #[serde(skip)]
    last_known_leader: Option<BrokerId>,
    #[serde(skip)]
    below_min_isr: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "RegisterBrokerRecord")]
struct StoredBroker {
    uuid: Uuid,
    broker_id: BrokerId,
    broker_host: Host,
    broker_port: Port,
    security_protocol: SecurityProtocol,
    broker_status: BrokerStatus,
    rack_id: RackId,
    epoch: Epoch,
    broker_epoch: RecordOffset,
    session_timeout_ms: Option<SessionTimeout>,
    in_controlled_shutdown: bool,
    listeners: Vec<Listener>,
    log_dirs: Vec<Uuid>,
    features: BTreeMap<FeatureName, FeatureRange>,
    #[serde(skip)]
    cordoned_log_dirs: Vec<Uuid>,
}

/// Gives `$record` its own derived form in JSON, and otherwise that of `$stored`.
macro_rules! stored_as {
    ($record:ident, $stored:ident) => {
        impl Serialize for $record {
            fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                if to.is_human_readable() {
                    Self::serialize(self, to)
                } else {
                    $stored::serialize(self, to)
                }
            }
        }

        impl<'de> Deserialize<'de> for $record {
            fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                if from.is_human_readable() {
                    Self::deserialize(from)
                } else {
                    $stored::deserialize(from)
                }
            }
        }
    };
}

stored_as!(PartitionRecord, StoredPartition);
stored_as!(RegisterBrokerRecord, StoredBroker);
