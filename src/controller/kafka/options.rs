//! The settings of the Kafka port.

use std::collections::BTreeMap;

use yakt_base::access::Secret;
use yakt_cluster::transport::TlsMode;
use yakt_metadata::{KafkaClusterId, KafkaController, ListenerName, SessionTimeout};

use super::mapping::PrincipalRules;
use super::release::KafkaRelease;
use super::security::{Authorizer, BrokerAccess, ListenerSecurity};

/// Default of [`KafkaOptions::id_offset`].
pub const ID_OFFSET: u32 = 3_000;

/// Default of [`KafkaOptions::connections`].
pub const CONNECTIONS_MAX: usize = 1_024;

/// The settings of a node's listener for Kafka's brokers.
#[derive(Clone, Debug)]
pub struct KafkaOptions {
    /// The `HOST:PORT` at which brokers reach this node.
    pub addr: String,
    /// The cluster id, for a cluster that turns Kafka mode on. The node stops if its cluster has
    /// another one. By default, the cluster derives it from its permanent id.
    pub cluster_id: Option<KafkaClusterId>,
    /// Replaces `cluster_id` by any text, as Kafka allows.
    pub cluster_id_text: Option<String>,
    /// The release whose feature levels a cluster gets when it turns Kafka mode on. By default, its
    /// levels stay.
    pub release: Option<KafkaRelease>,
    /// Kafka's `delegation.token.secret.key`. All nodes and brokers need the same one.
    pub token_secret: Option<Secret>,
    /// Node N has the Kafka id `id_offset + N`. No broker may have that id.
    pub id_offset: u32,
    /// The first of the brokers' `controller.listener.names`. Case does not matter.
    pub listener_name: ListenerName,
    /// The brokers' listener at which the node asks about logs, with the certificate and the login of
    /// this port. By default, it asks a `PLAINTEXT` listener, without credentials.
    pub broker_listener: Option<ListenerName>,
    /// The settings of `--kafka-properties` for that listener, or for the one between the brokers.
    pub broker_access: Option<BrokerAccess>,
    /// A broker that registers while this node leads is fenced after this time without a heartbeat.
    pub session_timeout: SessionTimeout,
    /// Largest number of connections. A broker opens up to six.
    pub connections: usize,
    /// The mode of this port, if it differs from that of the node's Raft port.
    pub tls_mode: Option<TlsMode>,
    /// The protocol and the certificates of this port, if they differ from the node's. `tls_mode` then
    /// has no effect.
    pub security: Option<ListenerSecurity>,
    /// Kafka's `ssl.principal.mapping.rules`.
    pub principal_rules: PrincipalRules,
    /// Whether ACLs decide about each request. Otherwise every caller may do everything. By default,
    /// they do if the cluster enforces its checks.
    pub authorizes: Option<bool>,
    /// The settings with which they decide.
    pub authorizer: Authorizer,
    /// The `HOST:PORT` of Kafka's controllers. A new cluster then becomes their shadow.
    pub shadow: Vec<String>,
    /// The settings in the file of one of Kafka's controllers, without secrets. A takeover takes the
    /// topic defaults from them.
    pub properties: BTreeMap<String, String>,
    /// The settings of that file that YAKt cannot honour, each with its reason and its repair. They
    /// prevent a takeover.
    pub unhonoured: BTreeMap<String, String>,
    /// The settings of that file whose values cannot be read, each with its line and its repair.
    pub malformed: BTreeMap<String, String>,
    /// The security settings of that file that have no effect, or not the intended one.
    pub warnings: Vec<String>,
}

impl KafkaOptions {
    /// Kafka's defaults, for a listener that brokers reach at `addr`, a `HOST:PORT`.
    #[allow(clippy::missing_panics_doc, reason = "the constants are legal")]
    pub fn new(addr: impl Into<String>) -> Self {
        Self {
            addr: addr.into(),
            cluster_id: None,
            cluster_id_text: None,
            release: None,
            token_secret: None,
            id_offset: ID_OFFSET,
            listener_name: "CONTROLLER".parse().expect("a legal name"),
            broker_listener: None,
            broker_access: None,
            session_timeout: 9_000.try_into().expect("a legal timeout"),
            connections: CONNECTIONS_MAX,
            tls_mode: None,
            security: None,
            principal_rules: PrincipalRules::default(),
            authorizes: None,
            authorizer: Authorizer::default(),
            shadow: Vec::new(),
            properties: BTreeMap::new(),
            unhonoured: BTreeMap::new(),
            malformed: BTreeMap::new(),
            warnings: Vec::new(),
        }
    }

    /// One line for each malformed setting.
    pub fn malformed_lines(&self) -> impl Iterator<Item = String> {
        self.malformed
            .iter()
            .map(|(name, fault)| format!("--kafka-properties has {}: {fault}", name.escape_debug()))
    }

    pub(super) fn chosen_cluster_id(&self) -> Option<String> {
        self.cluster_id_text.clone().or_else(|| self.cluster_id.map(|id| id.to_string()))
    }

    /// Node `node` with these settings, as brokers know it.
    pub(super) fn controller(
        &self,
        node: yakt_cluster::node::NodeId,
    ) -> Result<KafkaController, String> {
        let text = |error: yakt_metadata::InvalidValue| error.to_string();
        let (host, port) = self.addr.rsplit_once(':').ok_or("its address needs a port")?;
        let id = node.checked_add(self.id_offset.into()).and_then(|id| u32::try_from(id).ok());
        let id = id.and_then(|id| id.try_into().ok());
        let listener_name = self.listener_name.as_str().to_ascii_uppercase();
        Ok(KafkaController {
            node,
            id: id.ok_or_else(|| format!("{} + {node} is too large for an id", self.id_offset))?,
            listener_name: listener_name.parse().map_err(text)?,
            // Kafka writes an IPv6 address without brackets.
            host: host.trim_matches(['[', ']']).parse().map_err(text)?,
            port: port.parse().map_err(text)?,
        })
    }
}
