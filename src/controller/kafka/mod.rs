//! The controller listener for Kafka's brokers and tools.
//!
//! A handler parses a request, calls the [`Service`], and renders the answer. The rules of the state
//! are in [`metadata`](yakt_metadata). `docs/kafka.md` is the manual.
//!
//! Each part owns its state, and uses only parts in later rows.
//!
//! | module | type | job |
//! |---|---|---|
//! | `server` | `Server` | connections, SASL, and the choice of a handler |
//! | `presence`, `chores` | `Presence` | turns Kafka mode on and lists the controllers; the leader's periodic changes |
//! | `admin` | `AdminRequests` | topics, configs, ACLs and the other requests of tools |
//! | `brokers` | `BrokerRequests` | registrations, heartbeats and ISR changes |
//! | `log` | `LogServer` | fetches, and the description of the quorum |
//! | `migration` | `Migration` | the move from and to Kafka's controllers |
//! | `reach` | `Reachability` | tries the nodes' addresses, and passes on a lead that no broker reaches |
//! | `broker_client` | `BrokerClient` | asks brokers for the sizes and the ends of their logs |
//! | `link` | `Dialer` | connections to Kafka's servers |
//! | `access`, `session` | `AccessControl` | the rights of a caller; the user of a connection |
//! | `snapshots`, `archive` | `Snapshots`, `Archive` | the snapshots that brokers read; the records on the disk |
//! | `readers` | `Readers` | the progress of the processes that read the log |
//! | `local` | `LocalController` | this node's settings, leadership and warnings |
//!
//! The other modules contain the settings, and Kafka's forms of records, errors and messages.

use std::convert::Infallible;
use std::sync::Arc;

use tokio::sync::oneshot;
use yakt_cluster::env::rt::{self, Select2};
use yakt_cluster::env::{Env, Listener};
use yakt_cluster::http::sharing::Sharing;
use yakt_cluster::node::RunError;
use yakt_cluster::server::run_router;

use self::archive::Archive;
use self::broker_client::BrokerClient;
use self::brokers::BrokerRequests;
use self::chores::do_chores;
use self::local::LocalController;
use self::log::LogServer;
use self::migration::Migration;
use self::presence::Presence;
use self::reach::Reachability;
use self::readers::Readers;
use self::server::Server;
use crate::http;
use crate::service::{Node, Service};

mod access;
mod admin;
mod archive;
mod broker_client;
mod brokers;
mod chores;
mod encoder;
mod fault;
#[cfg(test)]
mod fixture;
#[cfg(feature = "inspect")]
pub mod inspect;
mod items;
mod link;
mod local;
mod log;
mod mapping;
mod migration;
mod number;
mod options;
mod presence;
mod properties;
pub mod protocol;
mod reach;
mod readers;
mod registration;
mod release;
mod render;
mod security;
mod server;
mod session;
mod snapshots;

pub use self::mapping::PrincipalRules;
pub use self::migration::folder;
pub use self::options::{CONNECTIONS_MAX, ID_OFFSET, KafkaOptions};
pub use self::properties::numbered_properties;
pub(crate) use self::properties::parse_properties;
pub use self::release::KafkaRelease;
pub use self::security::super_units::{BROKER_MAPPING_RULES, SUPER_UNITS};
pub use self::security::{
    Authorizer, BrokerAccess, ClientAuth, ListenerSecurity, SaslLogin, SaslMechanism,
    SecurityProtocol,
};

/// Runs `node` with its HTTP API and its listener for Kafka's brokers, until the node stops. A
/// cluster that has never had a broker or a topic turns Kafka mode on.
///
/// The cluster refuses a node whose cluster id or Kafka id does not fit.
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
    let local = Arc::new(LocalController::new(service, options, own));
    let is_loopback = kafka.local_addr().is_ok_and(|addr| node.env().is_loopback(&addr));
    node.protection().describe(|posture| posture.kafka = Some(local.port(!is_loopback)));

    let archive = Arc::new(Archive::of(&node));
    let readers = Arc::new(Readers::default());
    let reach = Arc::new(Reachability::new(&local, Arc::clone(&archive)));
    let migration = Arc::new(Migration::new(&local, Arc::clone(&readers), Arc::clone(&reach)));
    let log = Arc::new(LogServer::new(
        &local,
        Arc::clone(&readers),
        Arc::clone(&archive),
        migration.gate(),
    ));
    let brokers = BrokerRequests::new(&local, readers, Arc::clone(&reach), migration.gate());
    let server = Arc::new(Server::new(&local, brokers, Arc::clone(&log)));
    let client = Arc::new(BrokerClient::new(&local));
    local.service().planner().reach_brokers_by(Arc::<BrokerClient<E>>::downgrade(&client));
    local.service().comparer().read_by(Arc::<BrokerClient<E>>::downgrade(&client));

    let background = async {
        let (_running, stopped) = oneshot::channel::<Infallible>();
        let shared = Arc::clone(&migration);
        // As a shared task, it can read large answers on another thread.
        Sharing::new().spawn::<E>(async move {
            rt::race::<E, _, _>(stopped, shared.migrate()).await;
        });
        let checks = rt::race::<E, _, _>(
            migration.serve_checks(&archive),
            Box::pin(reach.watch_addresses()),
        );
        let chores = rt::race::<E, _, _>(do_chores(&local), Box::pin(client.do_rounds()));
        rt::race::<E, _, _>(chores, checks).await
    };
    let presence = Presence::new(&local, &log);
    let working = rt::race::<E, _, _>(server.serve(kafka), background);
    let serving = rt::race::<E, _, _>(presence.attend(), working);
    match rt::race::<E, _, _>(running.as_mut(), serving).await {
        Select2::First(result) => result,
        Select2::Second(Select2::First(reason)) => {
            node.stop();
            running.await?;
            Err(RunError::Refused(reason))
        }
    }
}
