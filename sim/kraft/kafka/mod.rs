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
//! | `tools`, `security`, `keyed` | the requests of operators, their credentials, and their rights with the cluster's key |
//! | `plan`, `stories`, `broker_driver` | the faults of brokers, the topics with messages, and the checks at the end |
//! | `process`, `broker` | the requests of a broker or controller for the log, and a broker's others |
//! | `disk`, `messages`, `effects`, `configs`, `release`, `estate` | its replicas, their messages, and its settings |
//! | `volumes`, `answers`, `space`, `capacity` | its answers about the sizes and the ends of its logs; disks that can fill up |
//! | `hosted`, `site`, `link`, `requests` | a node, the hosts of one run, a connection, and its requests |
//! | [`check`], `image` | the checkers, and the metadata as a broker has it |
//! | `kraft`, `takeover` | a model of Kafka's log and controller, and the operator who changes the quorum |

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;
use yakt_cluster::recovery::Backup;
use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::cluster::restore::Dependents;
use yakt_sim_engine::cluster::service::Pinned;
use yakt_sim_engine::faults::draw::{Family, Theme};
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::hosts::NODES;
use yakt_sim_engine::world::runtime::spawn;

pub(crate) use self::broker_driver::{BrokerDriver, Player};
use self::site::Site;
use self::takeover::SwitchDriver;
use super::participants::Participants;

mod answers;
mod broker;
mod broker_driver;
mod capacity;
pub(super) mod check;
mod configs;
mod disk;
mod effects;
mod estate;
#[cfg(not(test))]
pub(super) mod hosted;
mod image;
#[cfg(not(test))]
pub(super) mod keyed;
mod kraft;
mod link;
mod messages;
pub(super) mod plan;
mod process;
mod release;
mod requests;
mod security;
mod site;
mod space;
pub(super) mod stories;
pub(super) mod takeover;
pub(super) mod tools;
mod volumes;

/// All faults of nodes, for a time in this range of `seconds`.
pub(super) const fn theme(seconds: Range<u64>, operations_max: usize) -> Theme {
    Theme {
        name: "kafka",
        duration: (Duration::from_secs(seconds.start), Duration::from_secs(seconds.end)),
        duration_long: None,
        operations_max,
        families: Family::ALL,
        all_on: false,
        nodes: NODES,
        is_varied: false,
    }
}

/// The two drivers that take the steps of a schedule.
pub(super) struct StepDrivers {
    pub(super) broker_driver: Arc<BrokerDriver>,
    switches: Arc<SwitchDriver>,
}

impl StepDrivers {
    pub(super) fn begin(cluster: &Cluster, participants: Participants) {
        let broker_driver =
            Arc::new(BrokerDriver::new(Arc::new(Site::new(cluster.clone(), participants))));
        drop(spawn(Arc::clone(&broker_driver).supervise()));
        let drivers = Arc::new(Self {
            switches: Arc::new(SwitchDriver::new(Arc::clone(&broker_driver))),
            broker_driver,
        });
        cluster.set_dependents(drivers.clone());
        cluster.attach(drivers);
    }

    pub(super) async fn end(&self) -> Result<(), Violation> {
        if self.broker_driver.site.has_controllers() {
            takeover::end::check(&self.switches).await?;
        }
        self.broker_driver.check_end().await
    }
}

impl Dependents for StepDrivers {
    fn take_step(&self, step: Value) -> Pinned<'_, ()> {
        match (Deserialize::deserialize(&step), Deserialize::deserialize(&step)) {
            (Ok(action), _) => Box::pin(self.broker_driver.act(action)),
            (_, Ok(action)) => Box::pin(self.switches.act(action)),
            (Err(one), Err(other)) => panic!("{step} is no step of Kafka: {one}; {other}"),
        }
    }

    fn import(&self, without: &[i32]) -> Result<Option<Backup>, Violation> {
        self.broker_driver
            .import(without)
            .map_err(|why| Violation::safety(format!("import: {why}")))
    }

    fn lose_nodes(&self) {
        self.broker_driver.lose_nodes();
    }

    fn restored(&self, index: u64) {
        self.broker_driver.restored(index);
    }

    fn bring_back(&self) -> Pinned<'_, Result<(), Violation>> {
        Box::pin(self.broker_driver.follow_manual())
    }
}
