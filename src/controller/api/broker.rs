//! Requests about brokers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa::openapi::schema::{AnyOfBuilder, ObjectBuilder, Type};
use utoipa::openapi::{Ref, Schema};
use yakt_base::machine::Timestamp;
use yakt_metadata::{
    BrokerId, BrokerRef, BrokerStatus, Epoch, FeatureName, FeatureRange, Host, Incarnation,
    Listener, Port, RackId, RecordOffset, SecurityProtocol, SessionTimeout, Uuid,
};

use super::uuids;

/// A broker to register.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "brokerId": 1, "brokerHost": "10.0.0.1", "brokerPort": 9092 })))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct RegisterBrokerRequest {
    /// The broker's id. It must not be in use by a live broker.
    pub broker_id: BrokerId,
    /// The host that the broker listens on.
    pub broker_host: Host,
    /// The port that the broker listens on.
    #[schema(schema_with = port)]
    pub broker_port: Port,
    /// The protocol of its listener. `PLAINTEXT` by default.
    pub security_protocol: Option<SecurityProtocol>,
    /// Its rack. Empty by default.
    pub rack_id: Option<RackId>,
    /// How long the broker counts as alive after a heartbeat. By default, the broker has no
    /// session, and is never fenced for missing heartbeats.
    pub session_timeout_ms: Option<SessionTimeout>,
    /// The incarnation id. The broker chooses a new one each time it starts. A repeated
    /// registration with the same id changes nothing. Ignored without `sessionTimeoutMs`.
    #[schema(value_type = Option<Uuid>)]
    #[serde(default, rename = "internalUUID", deserialize_with = "uuids::option")]
    pub uuid: Option<Uuid>,
    /// All addresses that the broker listens on. Ignored without `sessionTimeoutMs`.
    #[schema(max_items = 64)]
    pub listeners: Option<Vec<Listener>>,
    /// The ids of its log directories. By default, one new id. Ignored without `sessionTimeoutMs`.
    #[schema(value_type = Option<Vec<Uuid>>, max_items = 256)]
    #[serde(default, deserialize_with = "uuids::list")]
    pub log_dirs: Option<Vec<Uuid>>,
    /// The range of levels that the broker supports for each feature. By default, all levels of all
    /// features. Ignored without `sessionTimeoutMs`.
    #[schema(value_type = Option<BTreeMap<String, FeatureRange>>)]
    pub features: Option<BTreeMap<FeatureName, FeatureRange>>,
}

impl RegisterBrokerRequest {
    /// A request to register a broker at `host` and `port`, without a heartbeat session.
    pub const fn new(broker_id: BrokerId, host: Host, port: Port) -> Self {
        Self {
            broker_id,
            broker_host: host,
            broker_port: port,
            security_protocol: None,
            rack_id: None,
            session_timeout_ms: None,
            uuid: None,
            listeners: None,
            log_dirs: None,
            features: None,
        }
    }
}

/// A request to change a broker. A field that is absent or null stays as it is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "brokerId": 1, "brokerStatus": "FENCED" })))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct UpdateBrokerRequest {
    /// The broker to change.
    pub broker_id: Option<BrokerRef>,
    /// The broker to change, if `brokerId` is absent or null.
    #[schema(value_type = Option<Uuid>)]
    #[serde(default, rename = "internalUUID", deserialize_with = "uuids::option")]
    pub uuid: Option<Uuid>,
    /// The host that the broker listens on.
    pub broker_host: Option<Host>,
    /// The port that the broker listens on.
    #[schema(schema_with = optional_port)]
    pub broker_port: Option<Port>,
    /// The protocol of its listener.
    pub security_protocol: Option<SecurityProtocol>,
    /// CLOSED unregisters the broker. INIT is refused.
    pub broker_status: Option<BrokerStatus>,
    /// The broker's expected epoch. The change is refused if the current epoch differs.
    pub epoch: Option<Epoch>,
}

impl UpdateBrokerRequest {
    /// A request that changes nothing but the broker's epoch.
    pub fn new(broker: impl Into<BrokerRef>) -> Self {
        Self { broker_id: Some(broker.into()), ..Self::default() }
    }
}

/// A heartbeat of a broker with a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "brokerId": 1, "brokerEpoch": 812 })))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct HeartbeatRequest {
    /// The broker.
    pub broker_id: BrokerId,
    /// The `brokerEpoch` of its registration.
    pub broker_epoch: RecordOffset,
    /// The offset after the last record that the broker has applied. Without it, the broker counts
    /// as caught up.
    pub metadata_offset: Option<RecordOffset>,
    /// Whether the broker asks to be fenced, or to stay fenced. `false` by default.
    pub want_fence: Option<bool>,
    /// Whether the broker wants to stop. `false` by default.
    pub want_shut_down: Option<bool>,
}

impl HeartbeatRequest {
    /// The heartbeat of a broker that serves clients.
    pub const fn new(broker: Incarnation) -> Self {
        let Incarnation { broker_id, broker_epoch } = broker;
        Self {
            broker_id,
            broker_epoch,
            metadata_offset: None,
            want_fence: None,
            want_shut_down: None,
        }
    }

    /// The session that the heartbeat renews.
    pub const fn session(&self) -> Incarnation {
        Incarnation { broker_id: self.broker_id, broker_epoch: self.broker_epoch }
    }
}

/// The answer to a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "isCaughtUp": true, "isFenced": false, "shouldShutDown": false })))]
#[serde(rename_all = "camelCase")]
pub struct HeartbeatAnswer {
    /// Whether the broker has applied the record of its own registration.
    pub is_caught_up: bool,
    /// Whether the broker is fenced. A fenced broker leads no partition.
    pub is_fenced: bool,
    /// Whether the broker may stop. If `true`, it no longer leads any partition, and every active
    /// broker knows that.
    pub should_shut_down: bool,
}

/// The load on the brokers that are not closed.
#[derive(Serialize, ToSchema)]
#[schema(examples(json!({
    "offset": 1_766_016_000.25,
    "brokers": [{ "brokerId": 1, "leads": 12, "inSync": 36, "silentMs": 840 }]
})))]
pub struct BrokerWork {
    /// The cluster time of the answer.
    pub offset: Timestamp,
    /// The brokers, by id.
    pub brokers: Vec<Work>,
}

/// The load on a broker.
#[derive(Serialize, ToSchema)]
#[schema(examples(json!({ "brokerId": 1, "leads": 12, "inSync": 36, "silentMs": 840 })))]
#[serde(rename_all = "camelCase")]
pub struct Work {
    /// The broker.
    pub broker_id: BrokerId,
    /// The number of partitions that it leads.
    pub leads: usize,
    /// The number of partitions whose ISR contains the broker, including those that it leads.
    pub in_sync: usize,
    /// Milliseconds since its last heartbeat. A new leader of the cluster may count fewer.
    /// `null` if the broker has no session, or if it is fenced and has sent no heartbeat to this
    /// leader.
    #[schema(required = true)]
    pub silent_ms: Option<u64>,
    /// Whether an operator has cordoned it. Absent otherwise.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub cordoned: bool,
}

/// The schema of a port, which may be a string or an integer.
fn port() -> Schema {
    port_or(AnyOfBuilder::new())
}

/// Like [`port`], but also accepts null.
fn optional_port() -> Schema {
    port_or(AnyOfBuilder::new().item(ObjectBuilder::new().schema_type(Type::Null)))
}

fn port_or(choices: AnyOfBuilder) -> Schema {
    let number =
        ObjectBuilder::new().schema_type(Type::Integer).minimum(Some(1)).maximum(Some(u16::MAX));
    choices
        .description(Some("The port that the broker listens on, as a string or an integer."))
        .item(Ref::from_schema_name(Port::name()))
        .item(number)
        .build()
        .into()
}
