//! YAKt's metadata service as a system under test: its clients, its checkers, scenarios for the
//! ten-minute rule and for watchers, a [`fleet`] of brokers, and brokers that speak Kafka's protocol.

use std::sync::Arc;

use serde_json::{Value, json};
use yakt::kraft::kafka::inspect::Proposed;
use yakt::machine::{Inspect, Replicated, Timestamp, Version};
use yakt::metadata::{KafkaChange, State};
use yakt::node::NodeOptions;
use yakt::raft::{LogEntry, NodeId, Payload, Reply};

use self::workload::Session;
use crate::check::judge::{Judge, machine};
use crate::cluster::Cluster;
use crate::cluster::service::{self, Server, Service};
use crate::load::client::Client;
use crate::load::operation::Operation;
use crate::load::{self, Clients, Demand};
use crate::play::scenario::{Scenario, Sut, System};
use crate::record::coverage::Site;
use crate::record::exchanges::Exchange;
use crate::record::request::Request;
use crate::world::env::SimEnv;
use crate::world::rng::SeededRng;

pub mod check;
pub mod contract;
pub mod fleet;
mod jobs;
mod kafka;
#[allow(dead_code, reason = "the property test and the fuzz target use the rest")]
mod model;
mod oracle;
mod retries;
mod safety;
mod secured;
mod slow_disks;
mod ten_minutes;
mod watchers;
pub mod workload;

/// The state that the nodes replicate.
pub type Metadata = Replicated<State>;

/// Creates the HTTP routes of a node.
pub type Routes = service::Routes<State>;

/// The metadata service with its usual routes.
pub const SYSTEM: Sut = &MetadataService { routes: None };

/// The metadata service.
pub struct MetadataService {
    routes: Option<Routes>,
}

impl MetadataService {
    /// The metadata service with other routes, for tests of checkers. The memory of the service is
    /// never freed.
    #[must_use]
    pub fn with_routes(routes: Routes) -> Sut {
        Box::leak(Box::new(Self { routes: Some(routes) }))
    }
}

/// A node of the metadata with `routes`.
fn hosted(env: SimEnv, options: NodeOptions, routes: Routes) -> Arc<dyn Server> {
    // Without this, the unit tests would compile a node's code a second time, which takes minutes.
    #[cfg(test)]
    {
        drop((env, options, routes));
        panic!("a test that starts a node belongs in sim/tests")
    }
    #[cfg(not(test))]
    Arc::new(service::Hosted { node: yakt::node::Node::new(env, options), routes })
}

/// The routes of the metadata's API. The unit tests do not compile them either.
pub(crate) fn router(node: yakt::http::Node<SimEnv>) -> axum::Router {
    cfg_select! {
        test => axum::Router::new().with_state(node),
        _ => yakt::http::router(node),
    }
}

impl Service for MetadataService {
    fn node(&self, env: SimEnv, options: NodeOptions) -> Arc<dyn Server> {
        let routes = self.routes.clone().unwrap_or_else(|| Arc::new(router));
        hosted(env, options, routes)
    }

    fn has_previous(&self) -> bool {
        true
    }

    /// This program, limited to the versions of release 0.2.0.
    fn previous_node(&self, env: SimEnv, mut options: NodeOptions) -> Arc<dyn Server> {
        options.newest_version = Some(Version::FIRST);
        self.node(env, options)
    }

    fn judge(&self) -> Box<dyn Judge> {
        Box::new(check::MetadataJudge::default())
    }

    fn describe(&self, entry: &LogEntry, reply: &Reply) -> String {
        let change = match &entry.payload {
            Payload::Normal(proposal) => match Proposed::of(&proposal.0) {
                Ok(Proposed::Plain(change)) => Some(format!("{change:?}")),
                Ok(Proposed::Kafka(KafkaChange::Job(change))) => Some(format!("{change:?}")),
                _ => None,
            },
            _ => None,
        };
        let change = change.unwrap_or_else(|| entry.payload.to_string());
        let output = reply.0.as_ref().and_then(|applied| applied.output::<State>().ok().flatten());
        let output = output.map_or_else(|| reply.to_string(), |output| format!("{output:?}"));
        format!("{change} → {output}")
    }

    fn written(&self, state: &dyn Inspect) -> Vec<Value> {
        let state = machine::<State>(state);
        // All records written by one command carry that command's timestamp.
        let before = Timestamp::from_micros(state.last_stamp().micros().saturating_sub(1));
        let batches = state.batches_from(state.offset_after(before));
        let records = batches.into_iter().flatten().flat_map(yakt::metadata::Batch::into_records);
        records.map(|record| json!(record)).collect()
    }

    fn write(&self, name: &str) -> Request {
        Request::post("/create_topic", json!({ "name": name }))
    }

    fn read(&self, name: &str) -> Request {
        Request::get(format!("/get_topic_by_name/{name}"))
    }

    fn probe(&self) -> Request {
        Request::get("/get_active_brokers")
    }

    fn second_probe(&self) -> Option<Request> {
        Some(Request::get("/broker_mgmt/0?mode=diff"))
    }

    fn last_reads(&self) -> Vec<Request> {
        ["/broker_mgmt/0", "/client_mgmt/0", "/get_active_brokers", "/get_history"]
            .map(Request::get)
            .into()
    }

    fn stale_read(&self) -> Option<Request> {
        Some(Request::get("/get_active_brokers?consistency=stale"))
    }

    fn cluster_time(&self) -> Option<Request> {
        Some(Request::get("/client_mgmt/0?mode=diff"))
    }
}

impl Clients for MetadataService {
    fn draw(&self, rng: &mut SeededRng, demand: &Demand<'_>) -> Vec<Vec<Operation>> {
        workload::draw(rng, demand)
    }

    fn draw_steady(
        &self,
        rng: &mut SeededRng,
        clients: usize,
        nodes: NodeId,
    ) -> Vec<Vec<Operation>> {
        workload::draw_steady(rng, clients, nodes)
    }

    fn enlarge(
        &self,
        rng: &mut SeededRng,
        clients: &mut Vec<Vec<Operation>>,
        nodes: NodeId,
    ) -> bool {
        workload::enlarge(rng, clients, nodes);
        true
    }

    fn session(&self, number: usize, client: Client, cluster: &Cluster) -> Box<dyn load::Session> {
        Box::new(Session::new(number, client, cluster.clone()))
    }

    fn points(&self, exchanges: &[Exchange]) -> Vec<String> {
        contract::reached(exchanges).into_iter().collect()
    }

    fn points_due(&self, seeds: u64) -> Vec<String> {
        contract::due_in_swarm(seeds)
    }

    fn reaches(&self, _site: Site) -> bool {
        true
    }
}

impl System for MetadataService {
    fn command(&self) -> String {
        "cargo sim".to_owned()
    }

    fn scenarios(&'static self) -> Vec<Scenario> {
        let ten_minutes = Scenario::scripted(
            self,
            "ten_minutes",
            "the ten-minute rule to the microsecond, across leader changes and clocks minutes apart",
            |run| Box::pin(ten_minutes::play(run)),
        );
        let watchers = Scenario::scripted(
            self,
            "watchers",
            "a hundred readers wait for changes at one node, and one stops reading",
            |run| Box::pin(watchers::play(run)),
        );
        let secured = Scenario::scripted(
            self,
            "secured",
            "TLS and authentication begin, the authority changes, and credentials are revoked",
            |run| Box::pin(secured::play(run)),
        );
        let slow_disks = Scenario::scripted(
            self,
            "slow_disks",
            "syncs take up to 500 ms, while a cluster forms, serves and loses leaders",
            |run| Box::pin(slow_disks::play(run)),
        );
        let fleets = [fleet::SCENARIO, fleet::POLLING_SCENARIO, fleet::MIXED_SCENARIO];
        [
            &[ten_minutes, watchers, secured, slow_disks, retries::SCENARIO],
            &fleets[..],
            &[kafka::SCENARIO, kafka::UPGRADE_SCENARIO, kafka::takeover::SCENARIO],
            #[cfg(not(test))]
            &crate::app::leases::scenarios(),
        ]
        .concat()
    }
}
