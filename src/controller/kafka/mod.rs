//! The controller listener for Kafka's brokers and tools.
//!
//! A handler parses a request, calls the [`Service`], and renders the answer. The rules of the state
//! are in [`metadata`](yakt_metadata). `docs/kafka.md` is the manual.
//!
//! A broker only observes: it fetches `__cluster_metadata` from the leader, and never votes. The
//! leader serves applied records only, so a broker never has to truncate its log.
//!
//! | file | job |
//! |---|---|
//! | `server`, `dispatch`, `handling` | connections and frames; the choice of a handler, and its treatment |
//! | `fetch`, `fetch_snapshot`, `quorum` | the requests about the log and the controllers |
//! | `brokers`, `topics`, `partitions`, `configs`, `features`, `acls`, `clients`, `tokens`, `controllers` | the other requests |
//! | `session`, `security`, `mapping`, `authorizer`, `super_units`, `grants`, `rights` | the user of a connection, and its rights |
//! | `admission`, `sign_in` | the accepted protocols and mechanisms; the listener's side of SASL |
//! | `expiries` | warns before the certificate of a broker ends |
//! | `chores` | no-ops, and the removal of expired tokens |
//! | `presence`, `release` | turns Kafka mode on, and keeps the list of controllers current |
//! | `front`, `leadership`, `buckets`, `mutations`, `observers`, `snapshots` | the state that all connections share |
//! | `migration`, `sight` | the move from and to Kafka's controllers; the leader's news of them |
//! | `reach` | tries the addresses of the nodes, and passes on a lead that no broker reaches |
//! | `introduction`, `dead_end` | tells a reader the leader's address; sends it elsewhere |
//! | `logs`, `log_ends`, `rounds` | ask brokers for the sizes and the ends of their logs; test that in advance |
//! | `lags`, `laggards`, `rebuffs`, `divergence` | the brokers that lag, that are refused, or that have other records |
//! | `archive` | the records on the disk |
//! | `voters`, `strays` | the progress of the nodes; the brokers that no longer fetch |
//! | `render`, `encoder`, `fault`, `number` | Kafka's form of records, errors and numbers |
//! | `protocol`, `properties` | the bytes of messages, and of Java's files |

use std::collections::BTreeMap;
use std::sync::Arc;

use yakt_base::access::Secret;
use yakt_cluster::env::rt::{self, Select2};
use yakt_cluster::env::{Env, Listener};
use yakt_cluster::node::RunError;
use yakt_cluster::server::run_router;
use yakt_cluster::transport::TlsMode;
use yakt_metadata::{KafkaClusterId, KafkaController, ListenerName, SessionTimeout};

use super::http;
use super::service::{Node, Service};

mod acls;
mod admission;
mod archive;
mod authorizer;
mod broker_links;
mod brokers;
mod buckets;
mod chores;
mod clients;
mod configs;
mod controllers;
mod dead_end;
mod dispatch;
mod divergence;
mod encoder;
mod expiries;
mod fault;
mod features;
mod fetch;
mod fetch_snapshot;
#[cfg(test)]
mod fixture;
mod front;
mod grants;
mod handling;
#[cfg(feature = "inspect")]
pub mod inspect;
mod introduction;
mod laggards;
mod lags;
mod leadership;
mod log_ends;
mod logs;
mod mapping;
mod migration;
mod mutations;
mod number;
mod observers;
mod partitions;
mod presence;
mod properties;
pub mod protocol;
mod quorum;
mod reach;
mod rebuffs;
mod release;
mod render;
mod rights;
mod rounds;
mod security;
mod server;
mod session;
mod sight;
mod sign_in;
mod snapshots;
mod strays;
mod super_units;
mod tokens;
mod topics;
mod voters;

pub use self::authorizer::Authorizer;
use self::front::Front;
pub use self::mapping::PrincipalRules;
pub use self::migration::folder;
pub use self::properties::numbered_properties;
pub(crate) use self::properties::parse_properties;
pub use self::release::KafkaRelease;
pub use self::security::{
    BrokerAccess, ClientAuth, ListenerSecurity, SaslLogin, SaslMechanism, SecurityProtocol,
};
pub use self::super_units::{BROKER_MAPPING_RULES, SUPER_UNITS};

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

    fn chosen_cluster_id(&self) -> Option<String> {
        self.cluster_id_text.clone().or_else(|| self.cluster_id.map(|id| id.to_string()))
    }

    /// Node `node` with these settings, as brokers know it.
    fn controller(&self, node: yakt_cluster::node::NodeId) -> Result<KafkaController, String> {
        let text = |error: yakt_metadata::InvalidValue| error.to_string();
        let (host, port) = self.addr.rsplit_once(':').ok_or("its address needs a port")?;
        let id = node.checked_add(self.id_offset.into()).and_then(|id| u32::try_from(id).ok());
        let id = id.and_then(|id| id.try_into().ok());
        Ok(KafkaController {
            node,
            id: id.ok_or_else(|| format!("{} + {node} is too large for an id", self.id_offset))?,
            listener_name: self
                .listener_name
                .as_str()
                .to_ascii_uppercase()
                .parse()
                .map_err(text)?,
            // Kafka writes an IPv6 address without brackets.
            host: host.trim_matches(['[', ']']).parse().map_err(text)?,
            port: port.parse().map_err(text)?,
        })
    }
}

/// Runs `node` with its HTTP API and its listener for Kafka's brokers, until the node stops. A
/// cluster that has never had a broker or a topic turns Kafka mode on.
///
/// # Errors
///
/// See [`RunError`]. The cluster refuses a node whose cluster id or Kafka id does not fit.
pub async fn run<E: Env>(
    node: Node<E>,
    http: E::Listener,
    kafka: E::Listener,
    options: KafkaOptions,
) -> Result<(), RunError> {
    let own = options.controller(node.id()).map_err(|reason| RunError::Listen {
        addr: options.addr.clone(),
        source: std::io::Error::new(std::io::ErrorKind::InvalidInput, reason),
    })?;
    if let Some(security) = &options.security {
        let transport = security.transport(node.env(), node.transport(), &options.addr);
        let kept = node.kafka_transport().set(transport.map_err(RunError::Options)?);
        kept.map_err(|_| RunError::Options("the node already has a Kafka port".to_owned()))?;
    } else {
        node.transport().advertise(&options.addr);
    }
    let service = Service::new(node.clone());
    service.note_kafka_listener(
        options.chosen_cluster_id(),
        options.release.map(KafkaRelease::metadata_version),
    );
    let mut running = Box::pin(run_router(node.clone(), http, http::router_of(&service)));
    let front = Arc::new(Front::new(service, options, own));
    let is_local = kafka.local_addr().is_ok_and(|addr| node.env().is_loopback(&addr));
    node.protection().describe(|posture| posture.kafka = Some(front.port(!is_local)));
    front.report_callers();
    front.report_lags();
    front.service.planner().reach_brokers_by(Arc::<Front<E>>::downgrade(&front));
    front.service.comparer().read_by(Arc::<Front<E>>::downgrade(&front));
    let working = rt::race::<E, _, _>(server::serve(&front, kafka), front.do_duties());
    let serving = rt::race::<E, _, _>(front.attend(), working);
    match rt::race::<E, _, _>(running.as_mut(), serving).await {
        Select2::First(result) => result,
        Select2::Second(Select2::First(reason)) => {
            node.stop();
            running.await?;
            Err(RunError::Refused(reason))
        }
        Select2::Second(Select2::Second(Select2::First(never) | Select2::Second(never))) => {
            match never {}
        }
    }
}
