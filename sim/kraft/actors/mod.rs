//! The parts of which a scenario consists. Each actor has a file.
//!
//! The faults of the nodes come from the scenario's theme, not from an actor.

use std::sync::Arc;

use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::cluster::service::Pinned;
use yakt_sim_engine::faults::Schedule;
use yakt_sim_engine::load::client::Client;
use yakt_sim_engine::load::operation::Operation;
use yakt_sim_engine::load::{Demand, Session};
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::exchanges::Exchange;
use yakt_sim_engine::world::env::SimEnv;
use yakt_sim_engine::world::rng::SeededRng;

pub(crate) use self::broker_faults::BrokerFaults;
pub(crate) use self::brokers::Brokers;
pub(crate) use self::clients::Clients;
pub(crate) use self::controllers::Controllers;
pub(crate) use self::fleet::Fleet;
pub(crate) use self::healer::Healer;
pub(crate) use self::jobs::Jobs;
pub(crate) use self::migrator::Migrator;
pub(crate) use self::pollers::Pollers;
pub(crate) use self::rescuer::Rescuer;
pub(crate) use self::retriers::Retriers;
pub(crate) use self::switcher::Switcher;
pub(crate) use self::tools::Tools;
pub(crate) use self::upgrader::Upgrader;
use crate::check::BrokerJudge;
use crate::kafka::{BrokerDriver, StepDrivers};
use crate::participants::Participants;

mod broker_faults;
mod brokers;
mod clients;
mod controllers;
mod fleet;
mod healer;
mod jobs;
mod migrator;
mod pollers;
mod rescuer;
mod retriers;
mod switcher;
mod tools;
mod upgrader;

/// The operations of each client that an actor adds to a schedule.
type Plans = Vec<Vec<Operation>>;

/// Somebody who works with the cluster. A scenario calls each method on its actors in their order.
pub(crate) trait Actor: Sync {
    /// Tells the other actors that it takes part.
    fn join(&self, _participants: &mut Participants) {}

    /// Draws the operations of its clients.
    fn draw(&self, _rng: &mut SeededRng, _demand: &Demand<'_>, _others: Participants) -> Plans {
        Vec::new()
    }

    /// Adds its steps to a drawn schedule.
    fn extend(&self, _schedule: &mut Schedule, _others: Participants) {}

    /// The checkers for its brokers. At most one actor of a scenario has brokers.
    fn judge(&self, _others: Participants) -> Option<Box<dyn BrokerJudge>> {
        None
    }

    /// Starts its hosts, once the cluster has formed.
    fn begin(&self, _cluster: &Cluster, _others: Participants) {}

    /// Its part in one client of the run.
    fn part(&self, _client: &mut NewClient<'_>) -> Option<Part> {
        None
    }

    /// Runs its checks after the faults.
    fn end<'a>(
        &self,
        _cluster: &'a Cluster,
        _others: Participants,
    ) -> Pinned<'a, Result<(), Violation>> {
        Box::pin(async { Ok(()) })
    }

    /// Its rare events that these exchanges have reached.
    fn points(&self, _exchanges: &[Exchange]) -> Vec<String> {
        Vec::new()
    }

    /// Its rare events that a sweep of `seeds` seeds must reach. None is due where another actor
    /// takes its time away.
    fn points_due(&self, _seeds: u64, _others: Participants) -> Vec<String> {
        Vec::new()
    }
}

/// One client of a run, while the actors add their parts to it.
pub(crate) struct NewClient<'a> {
    number: usize,
    cluster: &'a Cluster,
    others: Participants,
    env: SimEnv,
    /// The HTTP client that the engine has made, until a part takes it.
    first: Option<Client>,
}

impl<'a> NewClient<'a> {
    pub(crate) fn new(
        number: usize,
        client: Client,
        cluster: &'a Cluster,
        others: Participants,
    ) -> Self {
        Self { number, cluster, others, env: client.env().clone(), first: Some(client) }
    }

    /// An HTTP client on the same host, with connections of its own.
    pub(crate) fn http(&mut self) -> Client {
        let another = || Client::new(self.env.clone()).noting(self.cluster.exchanges().clone());
        self.first.take().unwrap_or_else(another)
    }

    fn broker_driver(&self) -> Arc<BrokerDriver> {
        Arc::clone(&self.cluster.attached::<StepDrivers>().broker_driver)
    }
}

/// The part of one actor in a client.
pub(crate) struct Part {
    /// The keys of the actor's operations. An actor without keys takes all other operations.
    keys: &'static [&'static str],
    session: Box<dyn Session>,
}

/// One client. It plays each operation as the actor who owns it.
pub(crate) struct Parts(pub(crate) Vec<Part>);

impl Session for Parts {
    fn play<'a>(&'a mut self, operation: &'a Operation) -> Pinned<'a, ()> {
        let is_named =
            |part: &Part| part.keys.iter().any(|key| operation.request.contains_key(*key));
        let owner = self.0.iter_mut().max_by_key(|part| (is_named(part), part.keys.is_empty()));
        owner.expect("a scenario has an actor").session.play(operation)
    }
}
