//! Clients, each on its own host. They execute their plans until they are stopped.
//!
//! A plan is a list of [operations](Operation), which a [`Session`](super::Session) of the service
//! executes. All requests and answers are recorded in the cluster's
//! [`Exchanges`](crate::record::exchanges::Exchanges), for the checkers.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use yakt_cluster::env::rt;
use yakt_cluster::node::NodeId;

use super::Clients;
use super::client::Client;
use super::operation::{DUE, LEADER, Operation};
use crate::cluster::Cluster;
use crate::record::Violation;
use crate::record::hosts::client_host;
use crate::world::env::SimEnv;

/// A pausing client checks at least this often whether it should stop.
const PAUSE_SLICE: Duration = Duration::from_millis(500);

/// Longest time for the last operations, after the clients have been told to stop.
const STOP_LIMIT: Duration = Duration::from_mins(2);

/// Running clients.
#[derive(Debug)]
pub struct Workload {
    stop: Arc<AtomicBool>,
    clients: Vec<madsim::task::JoinHandle<()>>,
}

impl Workload {
    /// Starts `clients` clients of `service`. They send a steady mix of all operations to nodes 1
    /// to `nodes`, until they are stopped.
    #[must_use]
    pub fn start(
        service: &'static dyn Clients,
        cluster: &Cluster,
        clients: usize,
        nodes: NodeId,
    ) -> Self {
        let mut rng = cluster.world().fork_rng();
        Self::play(service, cluster, service.draw_steady(&mut rng, clients, nodes))
    }

    /// Starts one client of `service` for each plan.
    #[must_use]
    pub fn play(
        service: &'static dyn Clients,
        cluster: &Cluster,
        plans: Vec<Vec<Operation>>,
    ) -> Self {
        service.begin(cluster);
        let stop = Arc::new(AtomicBool::new(false));
        let start = |(number, plan): (usize, Vec<Operation>)| {
            let (cluster, stop) = (cluster.clone(), Arc::clone(&stop));
            cluster.world().clone().start(&client_host(number), move |env| async move {
                let client = Client::new(env).noting(cluster.exchanges().clone());
                let client = client.stopped_by(Arc::clone(&stop));
                let mut session = service.session(number, client, &cluster);
                let begun = rt::now::<SimEnv>();
                for (place, operation) in (1..).zip(&plan) {
                    let not_before = begun + Duration::from_micros(operation.not_before);
                    let early = not_before.saturating_duration_since(rt::now::<SimEnv>());
                    let mut pause = early.max(Duration::from_micros(operation.pause));
                    let due = (rt::now::<SimEnv>() + pause - begun).as_micros();
                    cluster.world().trace().record(format_args!("{DUE}[{number},{place},{due}]"));
                    while !pause.is_zero() && !stop.load(Ordering::Relaxed) {
                        let slice = pause.min(PAUSE_SLICE);
                        rt::sleep::<SimEnv>(slice).await;
                        pause -= slice;
                    }
                    if stop.load(Ordering::Relaxed) {
                        return;
                    }
                    let mut operation = operation.clone();
                    if operation.node == LEADER {
                        operation.node = cluster.leader().unwrap_or(1);
                    }
                    session.play(&operation).await;
                }
            })
        };
        Self { clients: (1..).zip(plans).map(start).collect(), stop }
    }

    /// Waits until every client has completed its plan, for at most `limit`.
    pub async fn finish(&mut self, limit: Duration) {
        let all = async {
            for client in &mut self.clients {
                // An error means that the client was killed.
                drop(client.await);
            }
        };
        if rt::timeout::<SimEnv, _>(limit, all).await.is_some() {
            self.clients.clear();
        }
    }

    /// Tells the clients to stop after their current operations, and waits until they have ended.
    ///
    /// # Errors
    ///
    /// A liveness violation if a client does not end.
    pub async fn stop(&mut self) -> Result<(), Violation> {
        self.stop.store(true, Ordering::Relaxed);
        for client in self.clients.drain(..) {
            let ended = rt::timeout::<SimEnv, _>(STOP_LIMIT, client).await;
            // An error means that the client was killed.
            drop(ended.ok_or_else(|| Violation::liveness("a client waited for ever"))?);
        }
        Ok(())
    }
}
