//! Runs the brokers, and takes the steps of a [plan](super::plan).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::json;
use yakt_cluster::env::rt;
use yakt_sim_engine::cluster::service::Pinned;
use yakt_sim_engine::load::Session;
use yakt_sim_engine::load::operation::Operation;
use yakt_sim_engine::record::request::Request;
use yakt_sim_engine::world::env::SimEnv;
use yakt_sim_engine::world::runtime::spawn;

use super::configs::Values;
use super::image::{DATA, key};
use super::plan::{Action, Fault};
use super::requests;
use super::site::{BROKERS, Site, pause};
use crate::jobs::{Brokers, steer};

mod admin;
mod end;
mod faults;
mod findings;
mod harms;
mod healing;
mod import;
mod jobs;
mod plans;
mod restore;

/// Longest time that the brokers may take to return while the nodes are healthy.
const RETURN_LIMIT: Duration = Duration::from_mins(1);

pub(crate) struct BrokerDriver {
    pub(crate) site: Arc<Site>,
    /// The number of admin clients so far. Each has its own host.
    clients: AtomicU32,
    /// Whether the brokers get no faults, and start only on demand.
    is_reserved: AtomicBool,
    /// The configs at the time when the nodes were lost.
    lost_configs: Mutex<Values>,
    /// The faults that have not ended, oldest first.
    faults: Mutex<Vec<(i32, Fault)>>,
    /// The broker whose copy the import under way has chosen, and all whose folders it has read.
    imported: Mutex<Option<(i32, Vec<i32>)>>,
    /// The task that lets the disks grow.
    growth: Mutex<Option<madsim::task::JoinHandle<()>>>,
}

fn name(topic: u32) -> String {
    format!("{DATA}{topic}")
}

impl BrokerDriver {
    pub(super) fn new(site: Arc<Site>) -> Self {
        let (clients, is_reserved, lost_configs, faults, imported, growth) = Default::default();
        Self { site, clients, is_reserved, lost_configs, faults, imported, growth }
    }

    fn is_reserved(&self) -> bool {
        self.is_reserved.load(Ordering::Relaxed)
    }

    fn reserve(&self, is_reserved: bool) {
        self.is_reserved.store(is_reserved, Ordering::Relaxed);
    }

    pub(super) async fn act(&self, action: Action) {
        match action {
            Action::Produce { topic, count } => {
                let keys = self.site.look(|image| {
                    let id = image.topic_id(&name(topic))?;
                    Some(
                        image
                            .partitions
                            .values()
                            .filter(|it| it.topic == id)
                            .map(key)
                            .collect::<Vec<_>>(),
                    )
                });
                for key in keys.unwrap_or_default().repeat(count as usize) {
                    self.site.produce(key).await;
                }
            }
            _ if self.is_reserved() => {}
            Action::Break { broker, fault, millis } => {
                // In this step of a schedule, a cut has only one direction.
                let fault = if fault == Fault::Cut { Fault::Deaf } else { fault };
                self.begin(broker, fault);
                if let Some(millis) = millis {
                    rt::sleep::<SimEnv>(Duration::from_millis(millis)).await;
                    self.mend(broker, Some(fault));
                }
            }
            Action::Misroute { node, millis } => {
                let site = Arc::clone(&self.site);
                let fault = site.misroute(node);
                drop(spawn(async move {
                    pause(millis).await;
                    site.route(|it| it == fault);
                }));
            }
            Action::Stock { percents, second_volumes } => {
                self.stock(&percents, &second_volumes).await;
            }
            Action::Mend { broker } => self.mend(broker, None),
            Action::Create { topic, replicas, configs } => {
                self.create(name(topic), replicas, configs).await;
            }
            Action::Delete { topic } => drop(self.ask(requests::delete(name(topic))).await),
            Action::Move { topic, partition, replicas } => {
                self.ask(requests::reassign(name(topic), partition, replicas)).await;
            }
            Action::Configure { topic, name: config, value } => {
                self.configure(topic.map(name), config, value).await;
            }
            Action::Repair { broker } => self.repair_broker(broker).await,
            Action::Elect { topic } if topic % 2 == 1 => {
                self.elect_by_client(&name(topic)).await;
            }
            Action::Elect { topic } => self.elect_unclean(name(topic), 0).await,
            Action::KafkaRule => {
                self.send(Request::post("/alter_election_rule", json!({ "rule": "kafka" }))).await;
            }
            Action::CanStop { broker } => {
                self.send(Request::get(format!(
                    "/can_stop_brokers?brokers={broker}&acceptUnavoidable=true"
                )))
                .await;
            }
            Action::Drain { broker } => {
                self.send(Request::post(
                    "/start_job",
                    json!({ "kind": "drain", "brokers": [broker] }),
                ))
                .await;
            }
            Action::DropEligible => self.drop_eligible().await,
            Action::Replicate { topic } => {
                let job = json!({ "kind": "replicate", "topic": name(topic), "replicationFactor": BROKERS });
                self.send(Request::post("/start_job", job)).await;
            }
            Action::CancelJob => {
                if let Some(id) = self.model().jobs.all.into_keys().next_back() {
                    self.send(steer(id, "cancel")).await;
                }
            }
            // The end of the run asks again, and demands a success.
            Action::RaiseLevels => drop(self.raise_levels().await),
        }
    }

    /// Runs `work` on a new host.
    pub(super) async fn on_host<F: Future<Output: Send> + Send + 'static>(
        &self,
        work: impl FnOnce(SimEnv) -> F + Send + 'static,
    ) -> F::Output {
        let host = format!("admin{}", self.clients.fetch_add(1, Ordering::Relaxed));
        self.site.cluster.world().start(&host, work).await.expect("no fault ends an operator")
    }
}

/// A client whose operations act on the brokers.
pub(crate) struct Player(pub(crate) Arc<BrokerDriver>);

impl Session for Player {
    fn play<'a>(&'a mut self, operation: &'a Operation) -> Pinned<'a, ()> {
        Box::pin(self.0.act(operation.request()))
    }
}
