//! The operator of the scenario `upgrade`, who works while the faults of the schedule occur.
//!
//! 1. All nodes start with the earlier program.
//! 2. They restart with the present one, in random order. Some return to the earlier program for a
//!    while, also after all have reported the new one. Some stay down until they need a snapshot.
//!    The operator also asks too early.
//! 3. The operator activates the new version. At the same time, a node may be replaced, and its
//!    successor may have the earlier program.
//! 4. A node may start the earlier program again. It must stop, and keep its data.
//!
//! These steps follow from the seed of the schedule. They are not part of its faults, so shrinking
//! keeps them.

use std::time::Duration;

use rand::RngExt;
use rand::seq::SliceRandom;
use yakt::env::rt;
use yakt::raft::NodeId;

use super::Stage;
use crate::cluster::Cluster;
use crate::faults::operator::upgrade_request;
use crate::faults::{Fault, Loss, Schedule, Target};
use crate::load::client::Client;
use crate::record::Violation;
use crate::record::hosts::http;
use crate::world::env::SimEnv;
use crate::world::rng::SeededRng;
use crate::world::runtime::spawn;

/// The name of the scenario.
pub(crate) const NAME: &str = "upgrade";

/// Whether the scenario `name` is this one, or a variant of it.
pub(crate) fn is_upgrade(name: &str) -> bool {
    name.ends_with(NAME)
}

/// The host of the operator.
const HOST: &str = "upgrader";

/// Pause before the operator asks again, in milliseconds.
const RETRY_MILLIS: u64 = 300;

/// The time in which members learn of each other's versions, in milliseconds.
const REPORT_MILLIS: u64 = 1_500;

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
    let exchanges = cluster.exchanges().clone();
    let asked = cluster.world().start(HOST, move |env| async move {
        let answer = Client::new(env).noting(exchanges).send(&http(id), &upgrade_request()).await;
        answer.is_ok_and(|answer| answer.status.is_success())
    });
    asked.await.unwrap_or(false)
}

/// Gives every node the present program, after the faults.
pub(super) fn install_everywhere(cluster: &Cluster) {
    for id in 1..=cluster.size() {
        cluster.install(id, false);
        if cluster.runs_previous(id) {
            cluster.kill(id);
            cluster.start(id);
        }
    }
}

/// Activates the new version in a cluster that has recovered.
///
/// # Errors
///
/// A liveness violation if that takes too long, or if a node lacks the version afterwards.
pub(crate) async fn complete(cluster: &Cluster) -> Result<(), Violation> {
    let deadline = rt::now::<SimEnv>() + cluster.service().recovery_limit();
    for id in (1..=cluster.size()).cycle() {
        if ask(cluster, id).await {
            let status = cluster.node(id).map(|node| node.status());
            let is_newest = status.is_none_or(|status| {
                let own = status.nodes.iter().find(|member| member.id == id);
                own.and_then(|own| own.versions)
                    .is_none_or(|own| Some(own.newest) == status.active_version)
            });
            if is_newest {
                return Ok(());
            }
        }
        if cluster.is_unrecoverable() || cluster.watch().has_forked() {
            return Ok(());
        }
        if rt::now::<SimEnv>() > deadline {
            break;
        }
        rt::sleep::<SimEnv>(Duration::from_millis(RETRY_MILLIS)).await;
    }
    Err(Violation::liveness(format!(
        "upgrade: the new version is not activated{}",
        cluster.beliefs()
    )))
}

/// The operator during the faults.
pub(super) struct Upgrader {
    pub(super) stage: Stage,
    pub(super) rng: SeededRng,
}

impl Upgrader {
    pub(super) async fn run(mut self) {
        let mut order: Vec<NodeId> = (1..=self.stage.cluster.size()).collect();
        order.shuffle(&mut self.rng);
        for (done, id) in order.iter().copied().enumerate() {
            self.switch(id, false).await;
            if self.one_in(3) {
                let back = order[self.rng.random_range(0..=done)];
                self.roll_back(back).await;
            }
        }
        if self.one_in(2) {
            self.stage.wait(REPORT_MILLIS).await;
            let back = self.any_node();
            self.roll_back(back).await;
        }
        let replacing = self.one_in(2).then(|| self.replace());
        while !self.stage.is_over() && !self.ask().await {
            self.stage.wait(RETRY_MILLIS).await;
        }
        if let Some(replacing) = replacing {
            drop(replacing.await);
        }
        if self.one_in(2) {
            let id = self.any_node();
            self.switch(id, true).await;
        }
    }

    fn one_in(&mut self, n: u32) -> bool {
        self.rng.random_ratio(1, n)
    }

    fn any_node(&mut self) -> NodeId {
        self.rng.random_range(1..=self.stage.cluster.size())
    }

    async fn ask(&mut self) -> bool {
        let id = self.any_node();
        !self.stage.is_over() && ask(&self.stage.cluster, id).await
    }

    /// Returns node `id` to the earlier program for a while. Asks as soon as that program runs,
    /// when the other nodes still remember the node's last report.
    async fn roll_back(&mut self, id: NodeId) {
        self.switch(id, true).await;
        for _ in 0..START_MILLIS / 10 {
            if self.stage.is_over() || self.stage.cluster.runs_previous(id) {
                break;
            }
            self.stage.wait(10).await;
        }
        self.ask().await;
        self.switch(id, false).await;
    }

    /// Restarts node `id` with the earlier program or with the present one, after a pause.
    async fn switch(&mut self, id: NodeId, is_previous: bool) {
        // The pauses of all steps take about a third of the faults' time.
        let steps = 3 * self.stage.cluster.size();
        self.stage
            .wait(self.rng.random_range(0..=self.stage.settings.duration_millis / (2 * steps)))
            .await;
        if self.stage.is_over() {
            return;
        }
        let program = if is_previous { "old" } else { "new" };
        self.stage.note("operator", Some(id), || format!("installs the {program} program"));
        let (stage, target) = (self.stage.clone(), Target::Node(id));
        stage.cluster.install(id, is_previous);
        stage.cluster.hold(id);
        let down = self.rng.random_range(1..300);
        let restart = match self.rng.random_range(0..4) {
            0 => Fault::Kill { target, down },
            1 => Fault::Crash { target, loss: Loss::Torn, down },
            _ => Fault::Stop { target, down },
        };
        Box::pin(stage.inject(restart)).await;
        if !self.one_in(3) {
            stage.cluster.release(id);
            return;
        }
        let writes =
            Fault::Write { target: Target::Leader, count: MISSED_WRITES, gap: 0, reader: None };
        Box::pin(stage.inject(writes)).await;
        stage.wait(RETRY_MILLIS).await;
        let mut snapshot = Box::pin(stage.inject(Fault::Snapshot { target: Target::Leader }));
        let is_done = rt::timeout::<SimEnv, _>(SNAPSHOT_WAIT, &mut snapshot).await.is_some();
        stage.cluster.release(id);
        if !is_done {
            snapshot.await;
        }
    }

    /// Starts to replace a node. Its successor may have the earlier program for a while.
    fn replace(&mut self) -> madsim::task::JoinHandle<()> {
        let (stage, id, is_previous) = (self.stage.clone(), self.any_node(), self.one_in(2));
        let [early, away, stay] = [300, 300, 3_000].map(|most| self.rng.random_range(0..most));
        spawn(async move {
            stage.wait(early).await;
            if stage.is_over() {
                return;
            }
            stage.cluster.install(id, is_previous);
            stage.inject(Fault::Remove { target: Target::Node(id), away, wiped: true }).await;
            stage.wait(stay).await;
            stage.cluster.install(id, false);
            if stage.cluster.runs_previous(id) {
                stage.inject(Fault::Kill { target: Target::Node(id), down: 1 }).await;
            }
        })
    }
}
