//! Simulated Kafka brokers and tools, which speak Kafka's protocol to the nodes.
//!
//! The promises under test:
//!
//! - No answer would stop a real broker.
//! - Every answer, record and snapshot is that of the model.
//! - Every change has a cause. So a client without an ACL changes nothing.
//! - An acknowledged message survives, unless the `ledger` knows an excuse.
//! - A running broker gets records, and all brokers get each offset with the same epoch.
//! - After the faults, every broker is registered, unfenced and up to date.
//!
//! | module | content |
//! |---|---|
//! | `tools`, `security` | the requests of operators, and their credentials |
//! | `plan`, `crew` | the faults of brokers, the topics with messages, and the checks at the end |
//! | `broker`, `follower` | a broker's requests, and its copy of the log |
//! | `disk`, `messages`, `configs`, `release` | its replicas, their messages, and its settings |
//! | `volumes` | its answers about the sizes of its replicas |
//! | `ledger`, `epochs` | the promises about messages, and about epochs |
//! | `hosted`, `site`, `link` | a node, the brokers of one run, and a connection |
//! | `judge`, `image` | the rule of each request, and the metadata as a broker has it |
//! | `kraft`, `takeover` | a model of Kafka's own controllers, and the scenario with them |

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use yakt::machine::{Inspect, Version};
use yakt::node::NodeOptions;
use yakt::raft::{LogEntry, NodeId, Reply};

use self::crew::Crew;
use self::site::{Judges, Site};
use super::SYSTEM;
use super::jobs::{self, Operator};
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
use crate::world::runtime::spawn;

mod broker;
mod configs;
mod crew;
mod disk;
mod epochs;
mod follower;
#[cfg(not(test))]
mod hosted;
mod image;
mod judge;
mod kraft;
mod ledger;
mod link;
mod messages;
mod plan;
mod release;
mod security;
mod site;
pub(super) mod takeover;
mod tools;
mod volumes;

/// The duration of a steady load, in milliseconds.
const STEADY_MILLIS: u64 = 120_000;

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
pub(super) const SCENARIO: Scenario = Scenario::extended(
    &KafkaService { upgrades: false },
    THEME,
    "brokers and tools speak Kafka's protocol, whatever happens to them and to the nodes",
    plan::extend,
);

/// The same, on nodes that begin with machine version 2.
pub(super) const UPGRADE_SCENARIO: Scenario = Scenario::extended(
    &KafkaService { upgrades: true },
    Theme { name: "kafka_upgrade", ..THEME },
    "like kafka, while the nodes change from the previous program, and the levels rise",
    plan::extend,
);

/// The metadata service with its listener for brokers.
struct KafkaService {
    upgrades: bool,
}

/// One client: an operator with its tool, a producer, or one that breaks brokers.
struct Player {
    tool: tools::Tool,
    jobs: Operator,
    crew: Arc<Crew>,
}

impl Session for Player {
    fn play<'a>(&'a mut self, operation: &'a Operation) -> Pinned<'a, ()> {
        if ["produce", "break"].iter().any(|key| operation.request.contains_key(*key)) {
            Box::pin(self.crew.act(operation.request()))
        } else if Operator::knows(operation) {
            Box::pin(self.jobs.play(operation))
        } else {
            self.tool.play(operation)
        }
    }
}

impl Service for KafkaService {
    fn node(&self, env: SimEnv, options: NodeOptions) -> Arc<dyn Server> {
        cfg_select! {
            test => SYSTEM.node(env, options),
            _ => {
                let release = release::Release::of_run().filter(|_| !self.upgrades);
                Arc::new(hosted::WithKafka::new(env, options, release))
            }
        }
    }

    fn has_previous(&self) -> bool {
        true
    }

    fn previous_node(&self, env: SimEnv, mut options: NodeOptions) -> Arc<dyn Server> {
        options.newest_version = Some(Version::new(5, 2));
        self.node(env, options)
    }

    fn judge(&self) -> Box<dyn Judge> {
        Box::new(Judges::default())
    }

    fn describe(&self, entry: &LogEntry, reply: &Reply) -> String {
        SYSTEM.describe(entry, reply)
    }

    fn written(&self, state: &dyn Inspect) -> Vec<Value> {
        SYSTEM.written(state)
    }

    /// A topic would need an active broker. The key makes the log entry as long as the name.
    fn write(&self, name: &str) -> Request {
        let configs =
            json!([{ "name": "log.cleaner.backoff.ms", "operation": "SET", "value": "9" }]);
        let body = json!({ "resourceType": "BROKER", "resourceName": "", "configs": configs });
        Request::post("/alter_configs", body).keyed(name)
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
        let mut plans = tools::draw(rng, demand);
        plans.extend(plan::draw_clients(rng, demand));
        plans
    }

    fn draw_steady(&self, rng: &mut SeededRng, _: usize, nodes: NodeId) -> Vec<Vec<Operation>> {
        let duration = STEADY_MILLIS;
        self.draw(rng, &Demand { duration, rushes: &[], operations_max: STEADY_OPERATIONS, nodes })
    }

    fn begin(&self, cluster: &Cluster) {
        let crew = Arc::new(Crew::new(Arc::new(Site::new(cluster.clone()))));
        drop(spawn(Arc::clone(&crew).supervise()));
        cluster.set_dependents(crew.clone());
        cluster.attach(crew);
    }

    fn end<'a>(&'a self, cluster: &'a Cluster) -> Pinned<'a, Result<(), Violation>> {
        Box::pin(async { cluster.attached::<Crew>().check_end(self.upgrades).await })
    }

    fn session(&self, _number: usize, client: Client, cluster: &Cluster) -> Box<dyn Session> {
        let crew = cluster.attached::<Crew>();
        let jobs = Operator::new(client.env().clone(), crew.clone());
        Box::new(Player { tool: tools::Tool::new(client, Arc::clone(&crew.site)), jobs, crew })
    }

    fn points_due(&self, seeds: u64) -> Vec<String> {
        let mut due = judge::points_due(seeds);
        if !self.upgrades {
            due.extend(jobs::points_due(seeds));
        }
        due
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
