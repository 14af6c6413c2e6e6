//! Plays a list of actors: their plans, their hosts, and their checks at the end of a run.

use std::sync::Arc;

use serde_json::{Value, json};
use yakt_base::machine::{Inspect, Timestamp, Version};
use yakt_cluster::node::{NodeId, NodeOptions};
use yakt_cluster::raft::{LogEntry, Payload, Reply};
use yakt_controller::kafka::inspect::Proposed;
use yakt_metadata::{Command, State};
use yakt_sim_engine::check::judge::{Judge, machine};
use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::cluster::service::{Pinned, Server, Service};
use yakt_sim_engine::faults::Schedule;
use yakt_sim_engine::faults::draw::Theme;
use yakt_sim_engine::load::client::Client;
use yakt_sim_engine::load::operation::Operation;
use yakt_sim_engine::load::{Clients, Demand, STEADY_OPERATIONS, Session};
use yakt_sim_engine::play::scenario::Sut;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::coverage::Site;
use yakt_sim_engine::record::exchanges::Exchange;
use yakt_sim_engine::record::hosts::NODES;
use yakt_sim_engine::record::request::Request;
use yakt_sim_engine::world::env::SimEnv;
use yakt_sim_engine::world::rng::SeededRng;

use super::actors::{self, Actor, NewClient, Parts};
use super::check::MetadataJudge;
use super::kafka;
use super::participants::{BrokerKind, Participants};
use super::stored::Storing;
use super::{Routes, contract, fleet, router, safety, workload};

/// The newest versions of the previous release. A node serves no earlier ones.
pub(super) const PREVIOUS_VERSION: Version = Version::new(6, 4);

/// The duration of a steady load, in milliseconds.
const STEADY_MILLIS: u64 = 120_000;

/// The metadata service.
pub struct MetadataService {
    routes: Option<Routes>,
    nodes: NodeId,
    actors: &'static [&'static dyn Actor],
}

impl MetadataService {
    pub(super) const fn of(nodes: NodeId, actors: &'static [&'static dyn Actor]) -> Self {
        Self { routes: None, nodes, actors }
    }

    /// The metadata service with other routes, for tests of checkers. The memory of the service is
    /// never freed.
    #[must_use]
    pub fn with_routes(routes: Routes) -> Sut {
        Box::leak(Box::new(Self { routes: Some(routes), ..Self::of(NODES, &[&actors::Clients]) }))
    }

    fn participants(&self) -> Participants {
        let mut participants = Participants::default();
        for actor in self.actors {
            actor.join(&mut participants);
        }
        participants
    }

    pub(super) fn schedule(&self, theme: Theme, seed: u64) -> Schedule {
        if self.participants().has_controllers {
            kafka::takeover::plan::schedule(theme, self, seed)
        } else {
            theme.draw(self, seed)
        }
    }

    /// Adds the steps of the actors.
    pub(super) fn extend(&self, schedule: &mut Schedule) {
        for actor in self.actors {
            actor.extend(schedule, self.participants());
        }
    }
}

impl Service for MetadataService {
    fn nodes(&self) -> NodeId {
        self.nodes
    }

    #[cfg_attr(test, expect(unused_variables, reason = "unit tests start no node"))]
    fn node(&self, env: SimEnv, options: NodeOptions) -> Arc<dyn Server> {
        let routes = self.routes.clone().unwrap_or_else(|| {
            if self.participants().brokers == Some(BrokerKind::Fleet) {
                Arc::new(|node| fleet::tap::recorded(router(node)))
            } else if yakt_sim_engine::incident::current().is_some() {
                Arc::new(|node| {
                    super::incident::keep_sessions(node.clone());
                    router(node)
                })
            } else {
                Arc::new(router)
            }
        });
        // The unit tests would compile a node's code a second time, which takes minutes.
        #[cfg(test)]
        panic!("a test that starts a node belongs in sim/tests");
        #[cfg(not(test))]
        {
            let host = |options| yakt_sim_engine::cluster::service::Hosted {
                node: yakt_cluster::node::Node::new(env, options),
                routes,
            };
            if self.participants().has_kafka() {
                Arc::new(kafka::hosted::WithKafka::new(self.participants(), options, host))
            } else {
                Arc::new(host(options))
            }
        }
    }

    fn has_previous(&self) -> bool {
        true
    }

    /// This program, limited to the versions of the previous release.
    fn previous_node(&self, env: SimEnv, mut options: NodeOptions) -> Arc<dyn Server> {
        let format = options.newest_version.unwrap_or(PREVIOUS_VERSION).format;
        options.newest_version = Some(Version::new(format, PREVIOUS_VERSION.machine));
        self.node(env, options)
    }

    fn floor(&self) -> Option<Version> {
        Some(PREVIOUS_VERSION)
    }

    fn judge(&self) -> Box<dyn Judge> {
        let mut judge = MetadataJudge::of(self.participants());
        if let Some(state) = yakt_sim_engine::incident::state() {
            judge.start_over(state.summary().last.index, true);
        }
        judge.of_brokers = self.actors.iter().find_map(|actor| actor.judge(self.participants()));
        Box::new(judge)
    }

    fn describe(&self, entry: &LogEntry, reply: &Reply) -> String {
        let change = match &entry.payload {
            Payload::Normal(proposal) => match Proposed::of(&proposal.0) {
                // A step of a switch may contain thousands of records.
                Ok(Proposed::Plain(Command::Switch { .. })) | Err(_) => None,
                Ok(Proposed::Plain(Command::Job(change))) => Some(format!("{change:?}")),
                Ok(content) => content.command().map(|command| format!("{command:?}")),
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
        let records = batches.into_iter().flatten().flat_map(yakt_metadata::Batch::into_records);
        records.map(|record| json!(record)).collect()
    }

    fn write(&self, name: &str) -> Request {
        if super::incident::has_kafka() {
            return super::incident::write(name);
        }
        if self.participants().has_kafka() {
            // A topic would need an active broker. The key makes the log entry as long as the name.
            return safety::configure("BROKER", "", "log.cleaner.backoff.ms", ("SET", "9"))
                .keyed(name);
        }
        Request::post("/create_topic", json!({ "name": name }))
    }

    fn read(&self, name: &str) -> Request {
        if super::incident::has_kafka() {
            return Request::get("/describe_guard_rails");
        }
        if self.participants().has_kafka() {
            return Request::get("/describe_kafka");
        }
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
        self.actors.iter().flat_map(|actor| actor.draw(rng, demand, self.participants())).collect()
    }

    fn draw_steady(
        &self,
        rng: &mut SeededRng,
        clients: usize,
        nodes: NodeId,
    ) -> Vec<Vec<Operation>> {
        if self.participants().has_only_clients() {
            return workload::draw_steady(rng, clients, nodes);
        }
        let duration = STEADY_MILLIS;
        self.draw(rng, &Demand { duration, rushes: &[], operations_max: STEADY_OPERATIONS, nodes })
    }

    fn enlarge(
        &self,
        rng: &mut SeededRng,
        clients: &mut Vec<Vec<Operation>>,
        nodes: NodeId,
    ) -> bool {
        self.participants()
            .has_only_clients()
            .then(|| workload::enlarge(rng, clients, nodes))
            .is_some()
    }

    fn begin(&self, cluster: &Cluster) {
        for actor in self.actors {
            actor.begin(cluster, self.participants());
        }
    }

    fn end<'a>(&'a self, cluster: &'a Cluster) -> Pinned<'a, Result<(), Violation>> {
        Box::pin(async {
            for actor in self.actors {
                actor.end(cluster, self.participants()).await?;
            }
            Ok(())
        })
    }

    fn session(&self, number: usize, client: Client, cluster: &Cluster) -> Box<dyn Session> {
        let mut client = NewClient::new(number, client, cluster, self.participants());
        Box::new(Storing {
            inner: Parts(self.actors.iter().filter_map(|actor| actor.part(&mut client)).collect()),
            client: client.http(),
            cluster: cluster.clone(),
            is_retrier: self.participants().has_retriers,
            place: (number, 0),
        })
    }

    fn points(&self, exchanges: &[Exchange]) -> Vec<String> {
        let mut points = contract::reached(exchanges);
        points.extend(self.actors.iter().flat_map(|actor| actor.points(exchanges)));
        points.into_iter().collect()
    }

    fn points_due(&self, seeds: u64) -> Vec<String> {
        self.actors.iter().flat_map(|actor| actor.points_due(seeds, self.participants())).collect()
    }

    fn reaches(&self, _site: Site) -> bool {
        self.participants().has_only_clients()
    }
}
