//! The scenario `takeover`: the nodes shadow a [model of Kafka](super::kraft), take over, and hand
//! back, under the faults of both sides. `sim/metadata.md` lists the rules.
//!
//! | module | content |
//! |---|---|
//! | `plan`, `saboteur` | the commands and faults of a run, and their execution |
//! | `operator`, `writer` | the requests for a switch, and for changes of the metadata |
//! | `keys` | the operator's retries |
//! | `estate`, `process`, `line` | Kafka's replicas, their processes, and their connections |
//! | `history`, `end` | the rules at every step, and after the faults |

use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use yakt::kraft::kafka::KafkaOptions;
use yakt::node::NodeOptions;
use yakt::raft::{LogEntry, NodeId, Reply};

use self::estate::Estate;
use self::saboteur::Saboteur;
use self::writer::Writer;
use super::kraft::{Setup, addr};
use super::site::listener;
use super::{KafkaService, STEADY_MILLIS, THEME};
use crate::check::judge::Judge;
use crate::cluster::Cluster;
use crate::cluster::service::{Pinned, Server, Service};
use crate::faults::draw::Theme;
use crate::faults::later::TAKEOVER;
use crate::load::client::Client;
use crate::load::operation::{LEADER, Operation};
use crate::load::{Clients, Demand, STEADY_OPERATIONS, Session};
use crate::metadata::SYSTEM;
use crate::play::scenario::{Scenario, System};
use crate::record::request::Request;
use crate::record::{Violation, coverage};
use crate::world::env::SimEnv;
use crate::world::rng::SeededRng;
use crate::world::runtime::spawn;

mod end;
mod estate;
mod history;
mod keys;
pub(super) mod line;
mod operator;
mod plan;
mod process;
mod saboteur;
#[cfg(test)]
mod tests;
mod writer;

pub(in crate::metadata) const SCENARIO: Scenario = Scenario::extended(
    &Shadowing,
    Theme {
        name: TAKEOVER,
        duration: (Duration::from_secs(20), Duration::from_secs(45)),
        operations_max: 60,

        ..THEME
    },
    "the nodes shadow Kafka's controllers, take over and hand back, while both sides fail",
    plan::extend,
);

/// The metadata service as a shadow of Kafka's controllers.
struct Shadowing;

/// It has the same requests.
const PLAIN: KafkaService = KafkaService { upgrades: false };

impl Service for Shadowing {
    fn node(&self, env: SimEnv, options: NodeOptions) -> Arc<dyn Server> {
        let mut kafka = KafkaOptions::new(listener(options.id));
        kafka.shadow.extend(Setup::of_run().controllers.map(addr));
        cfg_select! {
            test => SYSTEM.node(env, options),
            _ => Arc::new(super::hosted::WithKafka::with(env, options, kafka)),
        }
    }

    fn judge(&self) -> Box<dyn Judge> {
        Box::new(history::History::default())
    }

    fn describe(&self, entry: &LogEntry, reply: &Reply) -> String {
        PLAIN.describe(entry, reply)
    }

    fn write(&self, name: &str) -> Request {
        PLAIN.write(name)
    }

    fn read(&self, name: &str) -> Request {
        PLAIN.read(name)
    }

    fn probe(&self) -> Request {
        PLAIN.probe()
    }
}

impl Clients for Shadowing {
    fn draw(&self, rng: &mut SeededRng, demand: &Demand<'_>) -> Vec<Vec<Operation>> {
        let gap = 2_000 * demand.duration / demand.operations_max as u64;
        let mut write = || {
            Operation::new(
                rng.random_range(0..gap),
                LEADER,
                &plan::Write { via: plan::draw_replica(rng) },
            )
        };
        vec![(0..demand.operations_max).map(|_| write()).collect()]
    }

    fn draw_steady(&self, rng: &mut SeededRng, _: usize, nodes: NodeId) -> Vec<Vec<Operation>> {
        self.draw(
            rng,
            &Demand {
                duration: STEADY_MILLIS,
                rushes: &[],
                operations_max: STEADY_OPERATIONS,
                nodes,
            },
        )
    }

    fn begin(&self, cluster: &Cluster) {
        let saboteur = Saboteur::new(Arc::new(Estate::new(cluster.clone())));
        drop(spawn(saboteur.clone().supervise()));
        cluster.set_dependents(Arc::new(saboteur.clone()));
        cluster.attach(Arc::new(saboteur));
    }

    fn end<'a>(&'a self, cluster: &'a Cluster) -> Pinned<'a, Result<(), Violation>> {
        Box::pin(end::check(Saboteur::clone(&cluster.attached::<Saboteur>())))
    }

    fn session(&self, _number: usize, client: Client, cluster: &Cluster) -> Box<dyn Session> {
        Box::new(Writer::new(client.env(), Arc::clone(&cluster.attached::<Saboteur>().estate)))
    }

    /// The scenario `swarm` covers the faults of nodes.
    fn reaches(&self, _site: coverage::Site) -> bool {
        false
    }
}

impl System for Shadowing {
    fn command(&self) -> String {
        SYSTEM.command()
    }
}
