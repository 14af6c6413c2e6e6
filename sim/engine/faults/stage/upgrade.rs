//! The steps of an operator who upgrades the nodes, while the faults of the schedule occur.
//!
//! All nodes start with the earlier program. After the faults, the operator completes the upgrade,
//! so `shrink` may remove any step.

use std::time::Duration;

use yakt_cluster::env::rt;
use yakt_cluster::node::NodeId;

use super::Stage;
use crate::cluster::Cluster;
use crate::faults::operator::upgrade_request;
use crate::faults::{Fault, Replacement, Schedule, Target};
use crate::load::client::Client;
use crate::record::Violation;
use crate::record::hosts::http;
use crate::world::env::SimEnv;
use crate::world::runtime::spawn;

/// The host of the operator.
const HOST: &str = "upgrader";

/// Pause before the operator asks again, in milliseconds.
const RETRY_MILLIS: u64 = 300;

/// The longest wait for the start of a node, in milliseconds.
const START_MILLIS: u64 = 2_000;

/// The number of writes that a node misses, if it is to need a snapshot.
const MISSED_WRITES: u64 = 12;

/// The longest time for which a node stays down while it waits for that snapshot. The request for
/// the snapshot waits for the replacement of a lost node, which may need this node for a majority.
const SNAPSHOT_WAIT: Duration = Duration::from_secs(10);

/// Makes the logs of `schedule` short, so that snapshots pass between the programs.
pub(crate) fn shorten_logs(schedule: &mut Schedule) {
    schedule.settings.log_entries_kept = schedule.settings.log_entries_kept.min(MISSED_WRITES / 3);
}

/// Asks node `id` once to activate the new version. Returns whether that succeeded.
async fn ask(cluster: &Cluster, id: NodeId) -> bool {
    if cluster.world().is_running(HOST) {
        return false;
    }
    let exchanges = cluster.exchanges().clone();
    let asked = cluster.world().start(HOST, move |env| async move {
        let answer = Client::new(env).noting(exchanges).send(&http(id), &upgrade_request()).await;
        answer.is_ok_and(|answer| answer.status.is_success())
    });
    asked.await.unwrap_or(false)
}

/// Whether node `id` has the newest version of its program. `None` if it is no running member.
fn is_newest(cluster: &Cluster, id: NodeId) -> Option<bool> {
    let status = cluster.node(id)?.status();
    let own = status.nodes.iter().find(|member| member.id == id)?.versions?;
    Some(Some(own.newest) == status.active_version)
}

/// Whether the new version is active, as node `id` sees it. Asks for it if the nodes need that.
async fn bring_about(cluster: &Cluster, id: NodeId) -> bool {
    if cluster.upgrade_after().is_none() {
        return ask(cluster, id).await;
    }
    !cluster.runs_previous(id) && is_newest(cluster, id) == Some(true)
}

/// Gives every node the present program without a hold, after the faults.
pub(super) fn install_everywhere(cluster: &Cluster) {
    for id in 1..=cluster.size() {
        cluster.install(id, false);
        cluster.hold_version(id, false);
        if cluster.prevents_upgrade(id) {
            cluster.kill(id);
            cluster.start(id);
        }
    }
}

/// Activates the new version in a cluster that has recovered.
///
/// # Errors
///
/// A liveness violation if that takes too long, or if a node lacks the version afterwards. Nodes that
/// get no request must wait while the service is switching.
pub(crate) async fn complete(cluster: &Cluster) -> Result<(), Violation> {
    let limit = cluster.service().recovery_limit() + cluster.upgrade_after().unwrap_or_default();
    let deadline = rt::now::<SimEnv>() + limit;
    for id in (1..=cluster.size()).cycle() {
        if bring_about(cluster, id).await && is_newest(cluster, id) != Some(false) {
            return Ok(());
        }
        if cluster.is_unrecoverable() || cluster.watch().has_forked() {
            return Ok(());
        }
        if rt::now::<SimEnv>() > deadline {
            if cluster.upgrade_after().is_some() && cluster.watch().is_switching() {
                return Ok(());
            }
            break;
        }
        rt::sleep::<SimEnv>(Duration::from_millis(RETRY_MILLIS)).await;
    }
    Err(Violation::liveness(format!(
        "upgrade: the new version is not activated{}",
        cluster.beliefs()
    )))
}

impl Stage {
    /// Turns to one node after the other, until the new version is active.
    pub(in crate::faults) async fn activate(&self, first: NodeId, meanwhile: Option<Replacement>) {
        let replacing = meanwhile.map(|it| spawn(self.clone().replace(it)));
        let mut at = self.resolve(Target::Node(first));
        while !self.is_over() && !bring_about(&self.cluster, at).await {
            at = self.resolve(Target::Node(at + 1));
            self.wait(RETRY_MILLIS).await;
        }
        if let Some(replacing) = replacing {
            drop(replacing.await);
        }
    }

    /// Asks node `at` for the activation as soon as node `id` prevents it.
    pub(in crate::faults) async fn ask_early(&self, id: NodeId, at: NodeId) {
        for _ in 0..START_MILLIS / 10 {
            if self.is_over() || self.cluster.prevents_upgrade(id) {
                break;
            }
            self.wait(10).await;
        }
        if !self.is_over() {
            ask(&self.cluster, at).await;
        }
    }

    /// Restarts node `id` with the earlier program or with the present one.
    pub(in crate::faults) async fn install(
        &self,
        id: NodeId,
        is_previous: bool,
        restart: Fault,
        lags: bool,
    ) {
        let program = if is_previous { "old" } else { "new" };
        self.note("operator", Some(id), || format!("installs the {program} program"));
        self.cluster.install(id, is_previous);
        self.cluster.hold(id);
        Box::pin(self.inject(restart)).await;
        if !lags {
            return self.cluster.release(id);
        }
        let writes =
            Fault::Write { target: Target::Leader, count: MISSED_WRITES, gap: 0, reader: None };
        Box::pin(self.inject(writes)).await;
        self.wait(RETRY_MILLIS).await;
        let mut snapshot = Box::pin(self.inject(Fault::Snapshot { target: Target::Leader }));
        let is_done = rt::timeout::<SimEnv, _>(SNAPSHOT_WAIT, &mut snapshot).await.is_some();
        self.cluster.release(id);
        if !is_done {
            snapshot.await;
        }
    }

    async fn replace(self, Replacement { node, is_previous, early, away, stay }: Replacement) {
        self.wait(early).await;
        if self.is_over() {
            return;
        }
        self.cluster.install(node, is_previous);
        self.inject(Fault::Remove { target: Target::Node(node), away, wiped: true }).await;
        self.wait(stay).await;
        self.cluster.install(node, false);
        if self.cluster.runs_previous(node) {
            self.inject(Fault::Kill { target: Target::Node(node), down: 1 }).await;
        }
    }
}
