//! Commands about brokers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{
    BrokerId, BrokerRef, BrokerStatus, Epoch, FeatureName, FeatureRange, Host, Listener, Port,
    RackId, RecordOffset, SecurityProtocol, SessionTimeout, Uuid,
};

/// Registers a broker.
///
/// Without a session, the broker is `ALIVE` immediately, and is never fenced for missing
/// heartbeats. With a session, it is `FENCED` until
/// [`Command::UnfenceBroker`](super::Command::UnfenceBroker).
///
/// An incarnation is one registration of a broker id, identified by its UUID. If an incarnation
/// with a session registers again, its record takes the new values, and keeps its status and its
/// broker epoch. A live incarnation can be replaced only if it has a session, is fenced, and is
/// named by [`Session::replaces`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegisterBroker {
    /// The internal UUID of the new incarnation. A broker with a session may choose this UUID
    /// itself.
    pub uuid: Uuid,
    /// The broker's id, chosen by its operator.
    pub broker_id: BrokerId,
    pub host: Host,
    pub port: Port,
    pub security_protocol: SecurityProtocol,
    pub rack_id: RackId,
    /// Its session, if it will send heartbeats.
    pub session: Option<Session>,
}

/// The part of a registration that only brokers with heartbeats have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    /// How long the broker counts as alive after its last heartbeat.
    pub timeout: SessionTimeout,
    /// All addresses at which it listens.
    pub listeners: Vec<Listener>,
    /// The ids of its log directories. There is at least one.
    pub log_dirs: Vec<Uuid>,
    /// The levels of each feature that it supports. A missing feature counts as unsupported.
    pub features: BTreeMap<FeatureName, FeatureRange>,
    /// The broker epoch of an earlier incarnation whose session is over. Only the leader knows
    /// whether a session is over, because sessions exist only in its memory. Without this field, a
    /// new incarnation could replace one that was registered a moment before.
    pub replaces: Option<RecordOffset>,
}

impl Session {
    /// The log directory of an incarnation that names none. It depends only on the incarnation's
    /// UUID, so that a repeated registration changes nothing.
    pub const fn default_log_dir(incarnation: Uuid) -> Uuid {
        // Random UUIDs have this bit of the variant anyway. It avoids Kafka's reserved ids.
        Uuid::from_u128(incarnation.as_u128() | 1 << 63)
    }
}

/// Changes a live broker. Fields that are `None` stay as they are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpdateBroker {
    pub broker: BrokerRef,
    pub host: Option<Host>,
    pub port: Option<Port>,
    pub security_protocol: Option<SecurityProtocol>,
    /// Its new status. `CLOSED` unregisters it.
    pub status: Option<BrokerStatus>,
    /// The broker's epoch as the sender knows it. The command is refused if the broker has another
    /// epoch.
    pub epoch: Option<Epoch>,
}

/// Unregisters a live broker permanently.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnregisterBroker {
    pub broker: BrokerRef,
    /// See [`UpdateBroker::epoch`].
    pub epoch: Option<Epoch>,
}

/// The current incarnation of a broker, as heartbeats identify it. Commands that name an earlier
/// incarnation are refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incarnation {
    /// The broker's id.
    pub broker_id: BrokerId,
    /// The offset of its registration.
    pub broker_epoch: RecordOffset,
}
