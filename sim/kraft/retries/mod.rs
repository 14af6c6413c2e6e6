//! The scenario `retries`: clients repeat keyed writes at any node, under all faults.
//!
//! All writes concern a few topics and brokers. So the object of a retry has often been changed,
//! deleted or created again. The [oracle](super::check::oracle) judges the answers.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use serde::{Deserialize, Serialize};
use yakt_cluster::node::NodeId;
use yakt_metadata::State;
use yakt_sim_engine::check::judge::machine;
use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::cluster::service::Pinned;
use yakt_sim_engine::faults::draw::{Family, Theme};
use yakt_sim_engine::load::client::Client;
use yakt_sim_engine::load::operation::Operation;
use yakt_sim_engine::load::{Demand, Session};
use yakt_sim_engine::record::exchanges::{Effect, Exchange};
use yakt_sim_engine::record::hosts::http;
use yakt_sim_engine::record::request::Request;
use yakt_sim_engine::world::rng::{SeededRng, spread};

use super::safety;

mod writes;

const CLIENTS: usize = 3;

/// Within this number of seeds, each route has a retry of a success, and one of a refusal.
const COVERAGE_SEEDS: u64 = 50;

pub(super) const THEME: Theme = Theme {
    name: "retries",
    duration: (Duration::from_secs(10), Duration::from_mins(1)),
    // Keys expire in these runs.
    duration_long: Some((Duration::from_mins(12), Duration::from_mins(20))),
    operations_max: 250,
    families: Family::ALL,
    all_on: false,
    nodes: 3,
    is_varied: false,
};

/// The keys of [`Action`] in a schedule.
pub(super) const KEYS: [&str; 7] =
    ["write", "retry", "race", "reuse", "validate", "precaution", "ask"];

/// An operation. Its number seeds its choices.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Action {
    /// A write with a new key.
    Write(u32),
    /// An earlier write again, whatever its answer was.
    Retry(u32),
    /// A write with a new key, at two nodes at the same time.
    Race(u32),
    /// Another write with an earlier key.
    Reuse(u32),
    /// An earlier write with `validateOnly`, which must ignore its key.
    Validate(u32),
    /// Like `Write`, for a guard rail or a minimum ISR.
    Precaution(u32),
    /// A read about those, such as the question whether a broker can stop.
    Ask(u32),
}

/// The keyed writes of one client.
#[derive(Default)]
pub(super) struct Sent(Vec<Request>);

impl Sent {
    /// Gives `request` a new key of `client`, and remembers it.
    pub(super) fn keyed(&mut self, client: &Client, request: Request) -> Request {
        let request = request.keyed(format!("{}-{}", client.env().host(), self.0.len()));
        self.0.push(request.clone());
        request
    }

    /// One of the writes. Recent ones are more likely.
    pub(super) fn any(&self, rng: &mut SeededRng) -> Option<Request> {
        let recent = self.0.len().saturating_sub(1 << rng.random_range(0..10));
        self.0[recent..].choose(rng).cloned()
    }
}

pub(super) struct Player {
    client: Client,
    cluster: Cluster,
    sent: Sent,
}

impl Player {
    pub(super) fn new(client: Client, cluster: &Cluster) -> Self {
        Self { client, cluster: cluster.clone(), sent: Sent::default() }
    }

    fn write(&self, rng: &mut SeededRng) -> Option<Request> {
        Some(writes::draw(rng, machine::<State>(self.cluster.latest_state()?.as_ref())))
    }

    fn request(&mut self, action: Action) -> Option<Request> {
        use Action::{Ask, Precaution, Race, Retry, Reuse, Validate, Write};
        let (Write(seed) | Retry(seed) | Race(seed) | Reuse(seed) | Validate(seed)
        | Precaution(seed) | Ask(seed)) = action;
        let rng = &mut SeededRng::new(seed.into());
        match action {
            Write(_) | Race(_) => self.write(rng).map(|it| self.sent.keyed(&self.client, it)),
            Precaution(_) => {
                let request = writes::precaution(
                    rng,
                    machine::<State>(self.cluster.latest_state()?.as_ref()),
                );
                Some(self.sent.keyed(&self.client, request))
            }
            Ask(_) => Some(safety::question(rng, &[1, 2, 3])),
            Retry(_) => self.sent.any(rng).map(|it| writes::with_any_method(rng, it)),
            Reuse(_) => Some(self.write(rng)?.keyed(self.sent.any(rng)?.key?)),
            Validate(_) => {
                // The model does not know which record of several elections comes first.
                let mut request = self.sent.any(rng).filter(|it| it.path != "/elect_leaders")?;
                request.path.push_str("?validateOnly=true");
                Some(request)
            }
        }
    }
}

impl Session for Player {
    fn play<'a>(&'a mut self, operation: &'a Operation) -> Pinned<'a, ()> {
        Box::pin(async move {
            let action = operation.request();
            let Some(request) = self.request(action) else { return };
            let is_race = matches!(action, Action::Race(_));
            send(&mut self.client, &self.cluster, operation.node, &request, is_race).await;
        })
    }
}

/// Sends `request` to `node`, and in a race also to the next one. The clients record the exchanges.
pub(super) async fn send(
    client: &mut Client,
    cluster: &Cluster,
    node: NodeId,
    request: &Request,
    is_race: bool,
) {
    let [addr, other] = [node, node % cluster.size() + 1].map(http);
    if is_race {
        let mut twin = Client::new(client.env().clone()).noting(cluster.exchanges().clone());
        drop(
            futures_util::future::join(client.send(&addr, request), twin.send(&other, request))
                .await,
        );
    } else {
        drop(client.send(&addr, request).await);
    }
}

fn point(route: &str, is_success: bool) -> String {
    format!("/{route} repeats a {}", if is_success { "success" } else { "refusal" })
}

pub(super) fn draw(rng: &mut SeededRng, demand: &Demand<'_>) -> Vec<Vec<Operation>> {
    let pause = demand.duration * 1_000 / demand.operations_max.max(1) as u64;
    let mut operation = |_| {
        let kind = match rng.random_range(0..23) {
            0..8 => Action::Write,
            8 => Action::Race,
            9 => Action::Reuse,
            10 => Action::Validate,
            11 => Action::Precaution,
            12 | 13 => Action::Ask,
            _ => Action::Retry,
        };
        // Most pauses are short, so that the clients' requests overlap.
        let (pause, node) =
            (spread(rng, 1_000, 1_001 + 7 * pause), rng.random_range(1..=demand.nodes));
        Operation::new(pause, node, &kind(rng.random()))
    };
    (0..CLIENTS).map(|_| (0..demand.operations_max).map(&mut operation).collect()).collect()
}

pub(super) fn points(exchanges: &[Exchange]) -> Vec<String> {
    let (mut answered, mut points) = (BTreeSet::new(), BTreeSet::new());
    for exchange in exchanges.iter().filter(|it| !it.only_validates()) {
        if let (Some(key), Effect::Decided(answer)) = (&exchange.request.key, exchange.effect())
            && answer.body["code"] != "idempotency_key_reused"
            && !answered.insert(key)
        {
            let route = exchange.path().split('/').nth(1).unwrap_or_default();
            points.insert(point(route, answer.status.is_success()));
        }
    }
    points.into_iter().collect()
}

pub(super) fn points_due(seeds: u64) -> Vec<String> {
    let routes = writes::ROUTES.iter().filter(|_| seeds >= COVERAGE_SEEDS);
    routes.flat_map(|(route, _)| [point(route, true), point(route, false)]).collect()
}
