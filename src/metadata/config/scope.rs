//! Where a config takes effect. Setting it elsewhere is refused (KIP-226).

use super::controller::is_hidden_setting;
use super::releases::CORDONED;
use crate::ConfigResource;

const READ_ONLY: &str = "brokers read it only from their files; set it there";
const UNCHECKED: &str = "only a broker can check it, and a wrong value can stop that broker; set it in \
                         the broker's file";
const STORE: &str = "brokers ignore it without a listener's prefix; set it in their files";
const SESSION: &str = "each session has its own timeout; register the broker with sessionTimeoutMs";

/// The resources for which a config can be set.
#[derive(Clone, Copy)]
pub(super) enum Scope {
    /// Every resource of its type.
    Any,
    /// Only the defaults of all brokers, because the controller uses the value.
    Cluster,
    /// Only a single broker.
    Broker,
    /// None: the metadata does not know the value. Contains the reason and the remedy.
    File(&'static str),
}

impl Scope {
    /// The scope of the config `name` for the type of `resource`.
    pub(super) fn of(resource: &ConfigResource, name: &str) -> Self {
        if matches!(resource, ConfigResource::Topic(_)) {
            return Self::Any;
        }
        match name {
            _ if is_hidden_setting(name) => Self::Cluster,
            "unclean.leader.election.enable" => Self::Cluster,
            CORDONED
            | "ssl.client.auth"
            | "ssl.enabled.protocols"
            | "ssl.endpoint.identification.algorithm"
            | "ssl.protocol" => Self::Broker,
            "advertised.listeners"
            | "auto.create.topics.enable"
            | "broker.heartbeat.interval.ms"
            | "connections.max.idle.ms"
            | "controlled.shutdown.enable"
            | "offsets.topic.replication.factor"
            | "replica.lag.time.max.ms"
            | "transactional.id.expiration.ms" => Self::File(READ_ONLY),
            "listener.security.protocol.map"
            | "listeners"
            | "metric.reporters"
            | "principal.builder.class"
            | "ssl.cipher.suites" => Self::File(UNCHECKED),
            "ssl.keystore.location"
            | "ssl.keystore.type"
            | "ssl.truststore.location"
            | "ssl.truststore.type" => Self::File(STORE),
            "broker.session.timeout.ms" => Self::File(SESSION),
            _ => Self::Any,
        }
    }

    pub(super) const fn includes(self, resource: &ConfigResource) -> bool {
        self.obstacle(resource).is_none()
    }

    /// Why a value for `resource` has no effect, and the remedy.
    pub(super) const fn obstacle(self, resource: &ConfigResource) -> Option<&'static str> {
        match (self, resource) {
            (Self::File(reason), _) => Some(reason),
            (Self::Cluster, ConfigResource::Broker(Some(_))) => {
                Some("the controller uses one value for the cluster; set it for all brokers")
            }
            (Self::Broker, ConfigResource::Broker(None)) => {
                Some("brokers ignore it as a cluster default; set it for each broker")
            }
            _ => None,
        }
    }
}

/// Whether the table of broker configs leaves the config `name` to the brokers.
pub(crate) fn is_in_file(name: &str) -> bool {
    matches!(Scope::of(&ConfigResource::Broker(None), name), Scope::File(_))
}

/// Checks that the config `name` can be set for `resource`.
pub(crate) fn check_scope(resource: &ConfigResource, name: &str) -> Result<(), String> {
    match Scope::of(resource, name).obstacle(resource) {
        Some(reason) => Err(format!("config {name} cannot be set for {resource}: {reason}")),
        None => Ok(()),
    }
}
