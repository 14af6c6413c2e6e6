//! The operator of a simulated cluster. It removes and replaces nodes, and transfers leadership,
//! over HTTP.

use std::sync::Arc;
use std::time::Duration;

use hyper::Method;
use parking_lot::Mutex;
use yakt_cluster::env::rt;
use yakt_cluster::node::NodeId;

use super::{Fault, Planned, Target};
use crate::check::backups::BACKUP_PATH;
use crate::check::members::Order;
use crate::check::upgrades::UPGRADE_PATH;
use crate::cluster::Cluster;
use crate::load::client::Client;
use crate::record::coverage::Site;
use crate::record::hosts::http;
use crate::record::request::{Answer, Request};
use crate::world::env::SimEnv;

/// The host of the operator.
const HOST: &str = "operator";

/// The host of the job that makes backups.
const BACKUP_HOST: &str = "backups";

/// Pause before the operator sends a request again.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// How long the operator repeats a removal before it checks whether there still is a majority.
const PATIENCE: Duration = Duration::from_secs(5);

/// How long the target of a transfer may take to become leader.
const TRANSFER_LIMIT: Duration = Duration::from_secs(2);

/// The operator. Clones share one lock, so the operator does one task at a time.
#[derive(Clone)]
pub(super) struct Operator {
    cluster: Cluster,
    turn: Arc<tokio::sync::Mutex<()>>,
    busy: Arc<Mutex<String>>,
    /// The node whose clock the schedule sets far ahead.
    fast_clock: Option<NodeId>,
}

impl Operator {
    pub(super) fn new(cluster: Cluster, faults: &[Planned]) -> Self {
        let fast_clock = faults.iter().find_map(|planned| match planned.fault {
            Fault::WrongClock { target: Target::Node(id), seconds: 1.., .. } => Some(id),
            _ => None,
        });
        Self { cluster, turn: Arc::default(), busy: Arc::default(), fast_clock }
    }

    /// Whether the removal of `id` could make the node with the fast clock the only voter. Cluster
    /// time would rightly follow that clock, and keys would expire while clients still repeat them.
    /// A schedule cannot rule this out, because faults delay the return of removed nodes.
    fn leaves_fast_clock_alone(&self, id: NodeId) -> bool {
        self.fast_clock.filter(|fast| *fast != id).is_some_and(|fast| {
            let memberships = self.cluster.watch().voters_since(Duration::ZERO);
            memberships.iter().any(|voters| voters.iter().all(|it| [id, fast].contains(it)))
        })
    }

    /// The operator's current task, for the message of a violation.
    pub(super) fn busy_with(&self) -> String {
        self.busy.lock().clone()
    }

    /// Whether the operator has no task.
    pub(super) fn is_idle(&self) -> bool {
        self.turn.try_lock().is_ok() && !self.cluster.world().is_running(BACKUP_HOST)
    }

    fn note(&self, task: String) {
        self.cluster.watch().recorder().note(None, "operator", || task.clone());
        *self.busy.lock() = task;
    }

    /// Sends `request` to one node after the other until `done` accepts an answer, or until
    /// `deadline`. Returns whether an answer was accepted.
    async fn ask(
        &self,
        request: Request,
        deadline: rt::Instant<SimEnv>,
        done: fn(&Answer) -> bool,
    ) -> bool {
        self.ask_after(0, request, deadline, done).await
    }

    /// Like [`ask`](Self::ask), but begins after `skipped` nodes.
    async fn ask_after(
        &self,
        skipped: usize,
        request: Request,
        deadline: rt::Instant<SimEnv>,
        done: fn(&Answer) -> bool,
    ) -> bool {
        let size = self.cluster.size();
        // A new process on the operator's host sends the request. A host runs only one process at a
        // time, so the caller must hold the operator's lock.
        let exchanges = self.cluster.exchanges().clone();
        let asked = self.cluster.world().start(HOST, move |env| async move {
            let mut client = Client::new(env).noting(exchanges);
            for node in (1..=size).cycle().skip(skipped) {
                if client.send(&http(node), &request).await.is_ok_and(|answer| done(&answer)) {
                    return true;
                }
                if rt::now::<SimEnv>() >= deadline {
                    break;
                }
                rt::sleep::<SimEnv>(RETRY_PAUSE).await;
            }
            false
        });
        asked.await.unwrap_or(false)
    }

    /// Removes node `id` by `deadline`. With `killed`, the node is killed first, and stays down if
    /// the removal succeeds. Returns whether the node is certainly removed.
    pub(super) async fn remove(
        &self,
        id: NodeId,
        killed: bool,
        deadline: rt::Instant<SimEnv>,
    ) -> bool {
        let _turn = self.turn.lock().await;
        if rt::now::<SimEnv>() >= deadline || self.leaves_fast_clock_alone(id) {
            return false;
        }
        self.note(format!("removes node {id}"));
        self.cluster.expect_removal(id);
        if killed {
            self.cluster.hold(id);
            self.cluster.kill(id);
        }
        let removed = self.ask(Order::Removal.request(id), deadline, is_removed).await;
        self.cluster.watch().coverage().reach(Site::Removal, removed);
        if killed && !removed {
            self.cluster.release(id);
        }
        removed
    }

    /// Removes node `id`, which has lost its disk and does not run, and starts a new node in its
    /// place. Repeats the removal until it succeeds, or until the cluster is unrecoverable.
    pub(super) async fn replace(&self, id: NodeId) {
        let _turn = self.turn.lock().await;
        self.note(format!("replaces node {id}"));
        self.cluster.expect_removal(id);
        // A node that has missed its own removal finds no leader, and takes a whole round to say so.
        for round in (0..).take_while(|_| !self.cluster.is_unrecoverable()) {
            let soon = rt::now::<SimEnv>() + PATIENCE;
            if self.ask_after(round, Order::Removal.request(id), soon, is_removed).await {
                self.cluster.note_removed(id);
                self.cluster.watch().coverage().fire(Site::Replacement);
                break;
            }
        }
        // The node of a one-node cluster stays down, because it would create a new cluster on its
        // empty disk.
        if self.cluster.size() > 1 {
            self.cluster.release(id);
        }
    }

    /// Replaces the nodes that have refused to start, for example because of damaged data.
    pub(super) async fn replace_rotten(&self) {
        while let Some(id) = self.cluster.refused() {
            if self.cluster.is_unrecoverable() {
                return;
            }
            self.cluster.hold(id);
            self.cluster.destroy(id);
            self.replace(id).await;
        }
    }

    /// Transfers leadership to node `to`.
    pub(super) async fn transfer(&self, to: NodeId) {
        let _turn = self.turn.lock().await;
        self.note(format!("transfers leadership to node {to}"));
        let request = Order::Transfer.request(to);
        if !self.ask(request, rt::now::<SimEnv>(), |answer| answer.status.is_success()).await {
            return;
        }
        let deadline = rt::now::<SimEnv>() + TRANSFER_LIMIT;
        while self.cluster.leader() != Some(to) && rt::now::<SimEnv>() < deadline {
            rt::sleep::<SimEnv>(RETRY_PAUSE).await;
        }
        self.cluster.watch().coverage().reach(Site::Transfer, self.cluster.leader() == Some(to));
    }

    /// Makes node `id` take a snapshot.
    pub(super) async fn snapshot(&self, id: NodeId) {
        let _turn = self.turn.lock().await;
        self.note(format!("requests a snapshot from node {id}"));
        let request = Request { method: Method::POST, ..Request::get("/cluster/snapshot") };
        let exchanges = self.cluster.exchanges().clone();
        let asked = self.cluster.world().start(HOST, move |env| async move {
            Client::new(env).noting(exchanges).send(&http(id), &request).await.is_ok()
        });
        drop(asked.await);
        self.back_up(id);
    }

    /// Downloads a backup from node `id` in the background, and then asks it for an upgrade.
    fn back_up(&self, id: NodeId) {
        let (world, exchanges) = (self.cluster.world(), self.cluster.exchanges().clone());
        if world.is_running(BACKUP_HOST) {
            return;
        }
        drop(world.start(BACKUP_HOST, move |env| async move {
            let mut client = Client::new(env).noting(exchanges);
            // The checkers judge the recorded answers.
            drop(client.send(&http(id), &Request::get(BACKUP_PATH)).await);
            drop(client.send(&http(id), &upgrade_request()).await);
        }));
    }
}

pub(super) fn upgrade_request() -> Request {
    Request { method: Method::POST, ..Request::get(UPGRADE_PATH) }
}

/// Whether `answer` shows that the node is removed, now or earlier.
fn is_removed(answer: &Answer) -> bool {
    answer.status.is_success() || answer.body["code"] == "unknown_member"
}
