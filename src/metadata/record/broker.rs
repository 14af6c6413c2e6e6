//! Records about brokers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    BrokerId, BrokerStatus, Epoch, FeatureName, FeatureRange, Host, Listener, Port, RackId,
    RecordOffset, SecurityProtocol, Session, SessionTimeout, Uuid,
};

/// A live broker as it is now, or a closed broker as it was when it was closed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = RegisterBrokerRecordFields, examples(json!({
    "internalUUID": "3f2b1c9e-9d1f-4a53-8a0b-5c1d7b9f2e10",
    "brokerId": 1,
    "brokerHost": "broker-1.example",
    "brokerPort": "9092",
    "securityProtocol": "PLAINTEXT",
    "brokerStatus": "ALIVE",
    "rackId": "rack-1",
    "epoch": 0,
    "brokerEpoch": 812,
    "sessionTimeoutMs": 9000,
    "inControlledShutdown": false,
    "listeners": [],
    "logDirs": ["7c9e6679-7425-40de-944b-e07fc1f90ae7"],
    "features": { "metadata.version": { "min": 7, "max": 25 } }
})))]
#[serde(remote = "Self", rename_all = "camelCase")]
pub struct RegisterBrokerRecord {
    /// The UUID of this incarnation. Each new registration of a broker id is a new incarnation.
    #[serde(rename = "internalUUID")]
    pub uuid: Uuid,
    /// The broker's id, chosen by its operator.
    pub broker_id: BrokerId,
    /// The host at which it listens.
    pub broker_host: Host,
    /// The port at which it listens.
    pub broker_port: Port,
    /// The security protocol of this address.
    pub security_protocol: SecurityProtocol,
    /// Its status.
    pub broker_status: BrokerStatus,
    /// Its rack.
    pub rack_id: RackId,
    /// A counter that is incremented whenever the broker changes. It continues across incarnations.
    pub epoch: Epoch,
    /// The record offset of its registration. KRaft calls this the broker epoch.
    pub broker_epoch: RecordOffset,
    /// The timeout of its session. `null` if the broker has no session. Such a broker is never
    /// fenced for missing heartbeats.
    #[schema(required = true)]
    pub session_timeout_ms: Option<SessionTimeout>,
    /// Whether the broker is in a controlled shutdown. It still runs, but may neither lead
    /// partitions nor enter ISRs.
    pub in_controlled_shutdown: bool,
    /// The listeners that it registered. Empty if the broker has no session.
    pub listeners: Vec<Listener>,
    /// The ids of its log directories.
    pub log_dirs: Vec<Uuid>,
    /// The levels of each feature that it supports.
    #[schema(value_type = std::collections::BTreeMap<String, FeatureRange>)]
    pub features: BTreeMap<FeatureName, FeatureRange>,
    /// In reads of Kafka mode: the log directories that get no new replicas.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cordoned_log_dirs: Vec<Uuid>,
}

impl RegisterBrokerRecord {
    /// Whether the broker may lead partitions and enter ISRs.
    pub const fn is_active(&self) -> bool {
        matches!(self.broker_status, BrokerStatus::Alive | BrokerStatus::Unfenced)
            && !self.in_controlled_shutdown
    }

    /// Whether the broker has named its log directories. The default one says nothing about a disk.
    fn names_directories(&self) -> bool {
        self.session_timeout_ms.is_some() && self.log_dirs != [Session::default_log_dir(self.uuid)]
    }

    /// Whether the broker has lost a log directory since its record `before`.
    pub(crate) fn has_lost_directory(&self, before: &Self) -> bool {
        self.names_directories()
            && before.names_directories()
            && before.log_dirs.iter().any(|it| !self.log_dirs.contains(it))
    }

    /// Whether the broker was unregistered, or replaced by a new incarnation.
    pub const fn is_closed(&self) -> bool {
        matches!(self.broker_status, BrokerStatus::Closed)
    }
}

/// A change of a broker, with the broker's values after the change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = RegistrationChangeBrokerRecordFields, examples(json!({
    "brokerId": "3f2b1c9e-9d1f-4a53-8a0b-5c1d7b9f2e10",
    "brokerHost": "broker-1.example",
    "brokerPort": "9092",
    "securityProtocol": "PLAINTEXT",
    "brokerStatus": "FENCED",
    "epoch": 1
})))]
#[serde(rename_all = "camelCase")]
pub struct RegistrationChangeBrokerRecord {
    /// The broker's internal UUID.
    #[serde(rename = "brokerId")]
    pub broker: Uuid,
    /// The host at which it listens.
    pub broker_host: Host,
    /// The port at which it listens.
    pub broker_port: Port,
    /// The security protocol of this address.
    pub security_protocol: SecurityProtocol,
    /// Its status.
    pub broker_status: BrokerStatus,
    /// Its epoch.
    pub epoch: Epoch,
}

impl From<&RegisterBrokerRecord> for RegistrationChangeBrokerRecord {
    fn from(broker: &RegisterBrokerRecord) -> Self {
        Self {
            broker: broker.uuid,
            broker_host: broker.broker_host.clone(),
            broker_port: broker.broker_port,
            security_protocol: broker.security_protocol.clone(),
            broker_status: broker.broker_status,
            epoch: broker.epoch,
        }
    }
}
