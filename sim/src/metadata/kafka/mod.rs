//! Simulated Kafka brokers and tools, which speak Kafka's protocol to the nodes.
//!
//! The promises under test:
//!
//! - No answer would stop a real broker.
//! - The metadata that a broker has replayed equals the nodes' state at that offset.
//! - The answers to brokers and tools agree with that state.
//! - A client without an ACL changes nothing.
//! - After the faults, every broker is registered, unfenced and up to date.
//!
//! | module | content |
//! |---|---|
//! | `tools`, `security` | the requests of operators, and the faults of brokers |
//! | `broker`, `follower` | a broker's requests, and its copy of the log |
//! | `hosted`, `site`, `link` | a node, the brokers of one run, and a connection |
//! | `judge`, `image` | the nodes' states, and the metadata as a broker has it |

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use yakt::env::rt;
use yakt::machine::{Inspect, Version};
use yakt::node::NodeOptions;
use yakt::raft::{LogEntry, NodeId, Reply};

use self::judge::KafkaJudge;
use self::site::{BROKERS, Site};
use super::SYSTEM;
use crate::check::judge::Judge;
use crate::cluster::Cluster;
use crate::cluster::service::{Pinned, Server, Service};
use crate::faults::draw::{Family, Theme};
use crate::load::client::Client;
use crate::load::operation::Operation;
use crate::load::{Clients, Demand, STEADY_OPERATIONS, Session};
use crate::play::scenario::{Scenario, System};
use crate::record::hosts::NODES;
use crate::record::request::Request;
use crate::record::{Violation, coverage};
use crate::world::env::SimEnv;
use crate::world::rng::SeededRng;

mod broker;
mod follower;
#[cfg(not(test))]
mod hosted;
mod image;
mod judge;
mod link;
mod security;
mod site;
mod tools;

/// The duration of a steady load, in milliseconds.
const STEADY_MILLIS: u64 = 120_000;

/// Longest time that the brokers may take to return after the nodes have recovered.
const RETURN_LIMIT: Duration = Duration::from_mins(1);

const THEME: Theme = Theme {
    name: "kafka",
    duration: (Duration::from_secs(15), Duration::from_mins(1)),
    duration_long: None,
    operations_max: 150,
    families: Family::ALL,
    all_on: false,
    nodes: NODES,
    is_varied: false,
};

/// Brokers and tools under all faults.
pub(super) const SCENARIO: Scenario = Scenario::drawn(
    &KafkaService,
    THEME,
    "brokers and tools speak Kafka's protocol, whatever happens to them and to the nodes",
);

/// The same, on nodes that begin with release 0.2.0.
pub(super) const UPGRADE_SCENARIO: Scenario = Scenario::drawn(
    &KafkaService,
    Theme { name: "kafka_upgrade", ..THEME },
    "like kafka, while the nodes change from a program without that protocol to this one",
);

/// The metadata service with its listener for brokers.
struct KafkaService;

impl Service for KafkaService {
    fn node(&self, env: SimEnv, options: NodeOptions) -> Arc<dyn Server> {
        cfg_select! {
            test => SYSTEM.node(env, options),
            _ => Arc::new(hosted::WithKafka::new(env, options)),
        }
    }

    fn has_previous(&self) -> bool {
        true
    }

    fn previous_node(&self, env: SimEnv, mut options: NodeOptions) -> Arc<dyn Server> {
        options.newest_version = Some(Version::FIRST);
        SYSTEM.node(env, options)
    }

    fn judge(&self) -> Box<dyn Judge> {
        Box::new(KafkaJudge::default())
    }

    fn describe(&self, entry: &LogEntry, reply: &Reply) -> String {
        SYSTEM.describe(entry, reply)
    }

    fn written(&self, state: &dyn Inspect) -> Vec<Value> {
        SYSTEM.written(state)
    }

    /// A topic would need an active broker. The key makes the log entry as long as the name.
    fn write(&self, name: &str) -> Request {
        Request::post("/update_feature", json!({ "name": "group.version", "featureLevel": 1 }))
            .keyed(name)
    }

    fn read(&self, _name: &str) -> Request {
        Request::get("/describe_kafka")
    }

    fn probe(&self) -> Request {
        SYSTEM.probe()
    }

    fn cluster_time(&self) -> Option<Request> {
        SYSTEM.cluster_time()
    }
}

impl Clients for KafkaService {
    fn draw(&self, rng: &mut SeededRng, demand: &Demand<'_>) -> Vec<Vec<Operation>> {
        tools::draw(rng, demand)
    }

    fn draw_steady(&self, rng: &mut SeededRng, _: usize, nodes: NodeId) -> Vec<Vec<Operation>> {
        let duration = STEADY_MILLIS;
        tools::draw(
            rng,
            &Demand { duration, rushes: &[], operations_max: STEADY_OPERATIONS, nodes },
        )
    }

    fn begin(&self, cluster: &Cluster) {
        let site = Arc::new(Site::new(cluster.clone()));
        (1..=BROKERS).for_each(|id| broker::start(&site, id));
        cluster.attach(site);
    }

    fn end<'a>(&'a self, cluster: &'a Cluster) -> Pinned<'a, Result<(), Violation>> {
        Box::pin(async {
            let (site, deadline) = (cluster.attached::<Site>(), rt::now::<SimEnv>() + RETURN_LIMIT);
            // Nodes that have lost acknowledged entries owe their brokers nothing.
            while !cluster.watch().has_forked() && !cluster.is_unrecoverable() {
                site.judged(|judge| judge.verdict())?;
                (1..=BROKERS).for_each(|id| broker::start(&site, id));
                let Some(lack) = site.lack() else { break };
                if rt::now::<SimEnv>() > deadline {
                    return Err(Violation::liveness(format!("kafka: {lack}{}", cluster.beliefs())));
                }
                rt::sleep::<SimEnv>(Duration::from_millis(200)).await;
            }
            (1..=BROKERS).for_each(|id| cluster.world().kill(&site::host(id)));
            Ok(())
        })
    }

    fn session(&self, _number: usize, client: Client, cluster: &Cluster) -> Box<dyn Session> {
        Box::new(tools::Tool::new(client, cluster.attached()))
    }

    /// This scenario need not reach any coverage site. The `swarm` scenario covers node faults.
    fn reaches(&self, _site: coverage::Site) -> bool {
        false
    }
}

impl System for KafkaService {
    fn command(&self) -> String {
        SYSTEM.command()
    }
}
