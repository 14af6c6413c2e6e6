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

use super::actor::Actor;
use super::check::MetadataJudge;
use super::fleet::{self, Fleet};
use super::kafka::{self, takeover};
use super::stored::Storing;
use super::{Routes, contract, jobs, retries, router, safety, workload};

/// The newest versions of the previous release. A node serves no earlier ones.
pub(super) const PREVIOUS_VERSION: Version = Version::new(6, 4);

/// The duration of a steady load, in milliseconds.
const STEADY_MILLIS: u64 = 120_000;

/// Largest number of operations of [`Actor::Clients`] beside brokers. Their checks read the whole
/// state after each command, so a large state makes a run slow.
const SHARED_OPERATIONS_MAX: usize = 500;

/// The metadata service.
pub struct MetadataService {
    routes: Option<Routes>,
    nodes: NodeId,
    actors: &'static [Actor],
}

impl MetadataService {
    pub(super) const fn of(nodes: NodeId, actors: &'static [Actor]) -> Self {
        Self { routes: None, nodes, actors }
    }

    /// The metadata service with other routes, for tests of checkers. The memory of the service is
    /// never freed.
    #[must_use]
    pub fn with_routes(routes: Routes) -> Sut {
        Box::leak(Box::new(Self { routes: Some(routes), ..Self::of(NODES, &[Actor::Clients]) }))
    }

    fn has(&self, actor: Actor) -> bool {
        self.actors.contains(&actor)
    }

    fn has_only_clients(&self) -> bool {
        self.actors == [Actor::Clients]
    }

    pub(super) fn schedule(&self, theme: Theme, seed: u64) -> Schedule {
        if self.has(Actor::Controllers) {
            takeover::plan::schedule(theme, self, seed)
        } else {
            theme.draw(self, seed)
        }
    }

    /// Adds the steps of the actors.
    pub(super) fn extend(&self, schedule: &mut Schedule) {
        for actor in self.actors {
            match actor {
                Actor::Jobs => jobs::extend(schedule),
                Actor::Brokers => {
                    kafka::plan::add_topics(schedule, self.actors);
                    kafka::plan::add_wrong_address(schedule);
                }
                Actor::BrokerFaults => kafka::stories::add(schedule, self.actors),
                Actor::Healer => {
                    kafka::plan::add_disks(schedule);
                    jobs::extend_for_healing(schedule);
                }
                Actor::Upgrader => kafka::plan::add_levels(schedule),
                Actor::Controllers => takeover::plan::add_objects(schedule),
                Actor::Switcher => takeover::plan::add_switches(schedule),
                Actor::Migrator => takeover::plan::add_round_trip(schedule),
                _ => {}
            }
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
            if self.has(Actor::Fleet) {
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
            if self.has(Actor::Brokers) {
                Arc::new(kafka::hosted::WithKafka::new(self.actors, options, host))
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
        let mut judge = MetadataJudge::of(self.actors);
        if let Some(state) = yakt_sim_engine::incident::state() {
            judge.start_over(state.summary().last.index, true);
        }
        if self.has(Actor::Fleet) {
            judge.of_brokers = Some(Box::new(fleet::judge::FleetJudge::default()));
        } else if self.has(Actor::Brokers) {
            judge.of_brokers = Some(Box::new(kafka::check::Judges::new(self.actors)));
        }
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
        if self.has(Actor::Brokers) {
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
        if self.has(Actor::Brokers) {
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
        let plans = self.actors.iter().flat_map(|actor| match actor {
            Actor::Clients if self.has_only_clients() => workload::draw(rng, demand),
            Actor::Clients => {
                let plans = workload::draw(rng, demand);
                let each = SHARED_OPERATIONS_MAX / plans.len();
                plans.into_iter().map(|plan| plan.into_iter().take(each).collect()).collect()
            }
            Actor::Retriers => retries::draw(rng, demand),
            Actor::Fleet => fleet::plan::draw(rng, demand),
            Actor::Tools => kafka::tools::draw(rng, demand),
            Actor::Brokers => vec![kafka::plan::draw_producer(rng, demand)],
            Actor::BrokerFaults => vec![kafka::plan::draw_faults(rng, demand)],
            Actor::Controllers => vec![takeover::plan::draw_writer(rng, demand)],
            _ => Vec::new(),
        });
        plans.collect()
    }

    fn draw_steady(
        &self,
        rng: &mut SeededRng,
        clients: usize,
        nodes: NodeId,
    ) -> Vec<Vec<Operation>> {
        if self.has_only_clients() {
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
        self.has_only_clients().then(|| workload::enlarge(rng, clients, nodes)).is_some()
    }

    fn begin(&self, cluster: &Cluster) {
        if self.has(Actor::Fleet) {
            Fleet::begin(cluster, self.actors);
        } else if self.has(Actor::Brokers) {
            kafka::StepDrivers::begin(cluster, self.actors);
        }
    }

    fn end<'a>(&'a self, cluster: &'a Cluster) -> Pinned<'a, Result<(), Violation>> {
        Box::pin(async {
            if self.has(Actor::Fleet) {
                cluster.attached::<Fleet>().end(self.actors).await?;
            } else if self.has(Actor::Brokers) {
                cluster.attached::<kafka::StepDrivers>().end().await?;
            }
            Ok(())
        })
    }

    fn session(&self, number: usize, client: Client, cluster: &Cluster) -> Box<dyn Session> {
        let (env, mut first) = (client.env().clone(), Some(client));
        let mut client = || {
            first
                .take()
                .unwrap_or_else(|| Client::new(env.clone()).noting(cluster.exchanges().clone()))
        };
        let broker_driver = || Arc::clone(&cluster.attached::<kafka::StepDrivers>().broker_driver);
        let parts = self.actors.iter().filter_map(|actor| -> Option<Part> {
            Some(match actor {
                Actor::Clients => {
                    (&[], Box::new(workload::Session::new(number, client(), cluster.clone())))
                }
                Actor::Retriers => {
                    (&retries::KEYS, Box::new(retries::Player::new(client(), cluster)))
                }
                Actor::Fleet => (
                    &["fleet"],
                    Box::new(fleet::session::Player::new(client(), cluster.attached())),
                ),
                Actor::Jobs => {
                    let brokers: Arc<dyn jobs::Brokers> = if self.has(Actor::Fleet) {
                        cluster.attached::<Fleet>()
                    } else {
                        broker_driver()
                    };
                    (&["job", "kill-mover"], Box::new(jobs::Operator::new(client(), brokers)))
                }
                Actor::Brokers => (&["produce", "break"], Box::new(kafka::Player(broker_driver()))),
                Actor::Tools => (
                    &[],
                    Box::new(kafka::tools::Tool::new(client(), Arc::clone(&broker_driver().site))),
                ),
                Actor::Controllers => {
                    (&["via"], Box::new(takeover::Writer::new(&env, &broker_driver().site)))
                }
                _ => return None,
            })
        });
        let inner = Parts(parts.collect());
        let (cluster, is_retrier) = (cluster.clone(), self.has(Actor::Retriers));
        Box::new(Storing { inner, client: client(), cluster, is_retrier, place: (number, 0) })
    }

    fn points(&self, exchanges: &[Exchange]) -> Vec<String> {
        let mut points = contract::reached(exchanges);
        if self.has(Actor::Retriers) {
            points.extend(retries::points(exchanges));
        }
        points.into_iter().collect()
    }

    /// The points of an actor are due where no other actor takes its time away.
    fn points_due(&self, seeds: u64) -> Vec<String> {
        let due = self.actors.iter().flat_map(|actor| match actor {
            _ if self.has(Actor::Controllers) => Vec::new(),
            Actor::Clients if self.has_only_clients() => contract::due_in_swarm(seeds),
            Actor::Retriers => retries::points_due(seeds),
            Actor::Fleet if !self.has(Actor::Clients) => contract::due_in_fleet(seeds),
            Actor::Jobs if !self.has(Actor::Upgrader) && !self.has(Actor::Healer) => {
                jobs::points_due(seeds)
            }
            Actor::Tools => kafka::check::protocol::points_due(seeds),
            _ => Vec::new(),
        });
        due.collect()
    }

    fn reaches(&self, _site: Site) -> bool {
        self.has_only_clients()
    }
}

/// The keys of one actor's operations, and its session. An actor without keys takes all others.
type Part = (&'static [&'static str], Box<dyn Session>);

/// One client. It plays each operation as the actor who owns it.
struct Parts(Vec<Part>);

impl Session for Parts {
    fn play<'a>(&'a mut self, operation: &'a Operation) -> Pinned<'a, ()> {
        let is_named = |part: &Part| part.0.iter().any(|key| operation.request.contains_key(*key));
        let owner = self.0.iter_mut().max_by_key(|part| (is_named(part), part.0.is_empty()));
        owner.expect("a scenario has an actor").1.play(operation)
    }
}
