//! The clients that start, steer and disturb jobs. An operation has a kind and a number. The number
//! and the newest metadata decide its details.

use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use rand::seq::{IndexedRandom, IteratorRandom};
use serde::{Deserialize, Serialize};
use yakt_cluster::env::rt;
use yakt_cluster::node::NodeId;
use yakt_sim_engine::cluster::service::Pinned;
use yakt_sim_engine::faults::Schedule;
use yakt_sim_engine::faults::draw::strike_at;
use yakt_sim_engine::load::Session;
use yakt_sim_engine::load::client::Client;
use yakt_sim_engine::load::operation::Operation;
use yakt_sim_engine::record::hosts::http;
use yakt_sim_engine::world::env::SimEnv;
use yakt_sim_engine::world::rng::{SeededRng, spread};
use yakt_sim_model::jobs::Promises;

use super::Brokers;
use super::requests::{Draw, Kind};
use crate::retries::Sent;

/// The kinds of requests, and their relative frequencies.
#[rustfmt::skip]
const KINDS: [(Kind, u32); 15] = [
    (Kind::Drain, 4), (Kind::Rebalance, 3), (Kind::Replicate, 3), (Kind::Pause, 2),
    (Kind::Resume, 4), (Kind::Cancel, 3), (Kind::Pace, 3), (Kind::Cordon, 1), (Kind::Uncordon, 4),
    (Kind::Rate, 4), (Kind::List, 3), (Kind::Minimum, 3), (Kind::Reassign, 1), (Kind::Delete, 1),
    (Kind::Read, 3),
];

/// The same beside healing.
#[rustfmt::skip]
const HEALING_KINDS: [(Kind, u32); 7] = [
    (Kind::Heal, 4), (Kind::Maintain, 2), (Kind::Scoped, 1), (Kind::Cancel, 1), (Kind::Resume, 1),
    (Kind::ReadHealing, 3), (Kind::Read, 2),
];

/// Largest number of operations of a client. More would make long runs slow.
const OPERATIONS_MAX: u64 = 80;

/// The mean pause between two kills, in milliseconds.
const KILL_PAUSE_MILLIS: u64 = 4_000;

/// The time for which a killed broker stays down, in milliseconds. A session lasts 3 s.
const DOWN_MILLIS: std::ops::Range<u64> = 2_000..7_000;

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Action {
    /// Sends a request.
    Job(Kind, u32),
    /// Kills a broker that takes part in a job's move.
    KillMover(u32),
}

/// Adds the clients to the schedule of an odd seed. Jobs would disturb the orders of events that
/// the other runs set up.
pub(crate) fn extend(schedule: &mut Schedule) {
    if !schedule.seed.is_multiple_of(2) {
        add_clients(schedule, 0x10b5_0000_0000_0000, KINDS, (200, 1_200));
        strike_at(schedule, Promises::START);
    }
}

/// Adds the clients that steer healing.
pub(crate) fn extend_for_healing(schedule: &mut Schedule) {
    add_clients(schedule, 0x4ea1_0000_0000_0000, HEALING_KINDS, (700, 3_000));
}

fn add_clients<const N: usize>(
    schedule: &mut Schedule,
    salt: u64,
    kinds: [(Kind, u32); N],
    (pause_min, pause_max): (u64, u64),
) {
    let rng = &mut SeededRng::new(schedule.seed ^ salt);
    let kinds = kinds.map(|(kind, weight)| (kind, weight << rng.random_range(0..2)));
    for (pause, kills) in [(spread(rng, pause_min, pause_max), false), (KILL_PAUSE_MILLIS, true)] {
        let pause = pause.max(schedule.settings.duration_millis / OPERATIONS_MAX);
        let operation = |_| {
            let (kind, _) =
                kinds.choose_weighted(rng, |it| it.1).expect("the weights are positive");
            let (node, number) = (rng.random_range(1..=schedule.settings.nodes), rng.random());
            let action = if kills { Action::KillMover(number) } else { Action::Job(*kind, number) };
            Operation::new(rng.random_range(0..2_000 * pause), node, &action)
        };
        let plan = (0..schedule.settings.duration_millis / pause).map(operation).collect();
        schedule.clients.push(plan);
    }
}

pub(crate) struct Operator {
    brokers: Arc<dyn Brokers>,
    client: Client,
    sent: Sent,
}

impl Operator {
    pub(crate) fn new(client: Client, brokers: Arc<dyn Brokers>) -> Self {
        Self { brokers, client, sent: Sent::default() }
    }

    /// The client records each exchange, with or without an answer.
    async fn ask(&mut self, node: NodeId, kind: Kind, number: u32) {
        let rng = &mut SeededRng::new(number.into());
        let Some(mut request) = Draw::new(rng, self.brokers.as_ref()).request(kind) else { return };
        match rng.random_range(0..12) {
            _ if request.method.is_safe() => {}
            0 => request.path.push_str("?validateOnly=true"),
            1..5 => request = self.sent.keyed(&self.client, request),
            _ => {}
        }
        drop(self.client.send(&http(node), &request).await);
        if let Some(earlier) = self.sent.any(rng).filter(|_| rng.random_ratio(1, 6)) {
            let node = node % self.brokers.cluster().size() + 1;
            drop(self.client.send(&http(node), &earlier).await);
        }
    }

    /// The victim is a new replica, or one that stays.
    async fn kill(&self, number: u32) {
        let (rng, jobs) = (&mut SeededRng::new(number.into()), self.brokers.model().jobs);
        let moves = jobs.all.values().flat_map(|job| job.moves.values());
        let victims = moves.flat_map(|it| it.added().chain(it.target.iter().copied()));
        let Some(id) = victims.filter(|id| *id <= self.brokers.count()).choose(rng) else { return };
        self.brokers.set_down(id, true);
        rt::sleep::<SimEnv>(Duration::from_millis(rng.random_range(DOWN_MILLIS))).await;
        self.brokers.set_down(id, false);
    }
}

impl Session for Operator {
    fn play<'a>(&'a mut self, operation: &'a Operation) -> Pinned<'a, ()> {
        match operation.request() {
            _ if !self.brokers.is_stocked() => Box::pin(async {}),
            Action::Job(kind, number) => Box::pin(self.ask(operation.node, kind, number)),
            Action::KillMover(number) => Box::pin(self.kill(number)),
        }
    }
}
