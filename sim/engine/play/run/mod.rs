//! One run of a cluster, and the checks at its end.

use std::ops::Range;
use std::time::Duration;

use rand::{Rng, RngExt};
use yakt_cluster::env::rt;
use yakt_cluster::node::NodeId;
use yakt_cluster::raft::config::RaftOptions;

use crate::check::exemptions::{QUIET_END, ROT_AT_THE_END, SCRIPTED_END};
use crate::cluster::Cluster;
use crate::load::Clients;
use crate::load::client::Client;
use crate::load::workload::Workload;
use crate::record::coverage::Site;
use crate::record::hosts::http;
use crate::record::request::{Answer, Request};
use crate::record::{Violation, exemptions};
use crate::world::disk::CrashMode;
use crate::world::env::SimEnv;
use crate::world::rng::SeededRng;

mod absences;
mod drills;
mod quiet;
mod rescue;
mod slow_disks;

/// Time in which the nodes must detect that their histories differ.
const FORK_NOTICE_LIMIT: Duration = Duration::from_secs(10);

/// A run in progress.
pub struct Run {
    /// The cluster.
    pub cluster: Cluster,
    /// Creates the clients of the run.
    pub(super) service: &'static dyn Clients,
    /// The random number generator of the scenario.
    pub rng: SeededRng,
    /// Whether too many disks were lost for the cluster to recover.
    pub(super) unrecoverable: bool,
    /// Whether the run ends with the checks of [`quiet`]. Scripted scenarios omit these checks.
    pub(super) ends_quietly: bool,
    /// Whether the cluster must end with the newest version.
    pub(super) upgrades: bool,
    /// When the faults ended.
    pub(super) healed: Option<rt::Instant<SimEnv>>,
}

impl Run {
    pub(super) fn new(service: &'static dyn Clients, cluster: Cluster) -> Self {
        let rng = cluster.world().fork_rng();
        let (unrecoverable, ends_quietly, upgrades) = (false, false, false);
        Self { cluster, service, rng, unrecoverable, ends_quietly, upgrades, healed: None }
    }

    /// Starts `clients` clients that send a steady mix of all operations to nodes 1 to `nodes`.
    #[must_use]
    pub fn start_clients(&self, clients: usize, nodes: NodeId) -> Workload {
        Workload::start(self.service, &self.cluster, clients, nodes)
    }

    /// The same run with different Raft options. Call this before any node is started.
    #[must_use]
    pub fn with_options(self, options: RaftOptions) -> Self {
        Self { cluster: self.cluster.with_options(options), ..self }
    }

    /// Waits for a random time in this range of milliseconds.
    pub async fn pause(&mut self, millis: Range<u64>) {
        let millis = self.rng.random_range(millis);
        rt::sleep::<SimEnv>(Duration::from_millis(millis)).await;
    }

    /// Returns `true` once in `n` calls on average.
    pub fn one_in(&mut self, n: u64) -> bool {
        self.rng.next_u64().is_multiple_of(n)
    }

    /// Kills node `id`, or cuts its power.
    pub fn terminate(&mut self, id: NodeId) {
        if self.one_in(2) { self.cluster.kill(id) } else { self.cluster.crash(id, CrashMode::Any) }
    }

    /// Heals the network, starts all nodes, waits until they have recovered, and checks the whole
    /// run. An unrecoverable cluster is then stopped, and rescued on other machines.
    ///
    /// # Errors
    ///
    /// The first violation.
    pub async fn finish(mut self, mut workload: Workload) -> Result<Self, Violation> {
        self.cluster.world().net().heal();
        self.healed = Some(rt::now::<SimEnv>());
        self.cluster.restart_stranded();
        for id in 1..=self.cluster.size() {
            self.cluster.start(id);
        }
        self.unrecoverable = self.cluster.is_unrecoverable();
        if !self.unrecoverable {
            let settled = self.cluster.settle_under_load(self.cluster.size()).await;
            // A node that started only now may have found its data damaged or rolled back. The
            // cluster can still look settled for a moment: nodes with different histories are ready
            // until they have compared their logs. (Found by simulation: swarm, seed 123100001510.)
            self.unrecoverable = self.cluster.is_unrecoverable();
            if !self.unrecoverable {
                settled?;
            }
        }
        if self.upgrades && !self.unrecoverable {
            crate::faults::stage::upgrade::complete(&self.cluster).await?;
            self.unrecoverable = self.cluster.is_unrecoverable();
        }
        workload.stop().await?;
        // An unrecoverable cluster cannot continue. All answers until now must still be correct.
        if !self.unrecoverable {
            self.cluster.settle(self.cluster.size()).await?;
            self.service.end(&self.cluster).await?;
            self.check_service().await?;
            self.cluster.settle(self.cluster.size()).await?;
            if !SCRIPTED_END.excuses(!self.ends_quietly)
                && exemptions::runs(QUIET_END)
                && !ROT_AT_THE_END.excuses(self.cluster.has_rotten())
            {
                self.check_quiet_end().await?;
            }
        }
        self.cluster.watch().violation().map_or(Ok(()), Err)?;
        if self.cluster.watch().has_forked() {
            // Acknowledged writes may be lost, so the answers were judged at the fork. The ready
            // nodes must still end with equal states. First give them time to compare their
            // histories with the leader's.
            rt::sleep::<SimEnv>(FORK_NOTICE_LIMIT).await;
            self.cluster.check_equal_states()?;
            self.cluster.check_witnesses().await?;
            self.unrecoverable = true;
        } else {
            let exchanges = self.cluster.exchanges().all();
            let state = if self.unrecoverable { None } else { self.cluster.latest_state() };
            let unknown_effects = self.cluster.watch().judge(&exchanges, state.as_deref())?;
            self.cluster.watch().coverage().reach(Site::UnknownTookEffect, unknown_effects > 0);
        }
        if self.unrecoverable {
            self.rescue().await?;
        }
        Ok(self)
    }

    /// Checks that every node of a healed cluster accepts a write and answers reads.
    async fn check_service(&mut self) -> Result<(), Violation> {
        let cluster = self.cluster.clone();
        let last_client = self.cluster.world().start("checker", move |env| async move {
            let (service, size) = (cluster.service(), cluster.size());
            let limit = service.recovery_limit();
            let mut client = Client::new(env).noting(cluster.exchanges().clone());
            let is_ok = |answer: &Answer| answer.status.is_success();
            for node in 1..=size {
                let name = format!("last-{node}");
                send_until(&mut client, node, &service.write(&name).keyed(&name), limit, is_ok)
                    .await?;
                send_until(&mut client, node % size + 1, &service.read(&name), limit, is_ok)
                    .await?;
            }
            for (node, read) in (1..=size).cycle().zip(service.last_reads()) {
                send_until(&mut client, node, &read, limit, is_ok).await?;
            }
            Ok(())
        });
        last_client
            .await
            .map_err(|_| Violation::liveness("service: the last client did not end"))?
    }
}

/// Repeats `request` to `node` until an answer `is_final`, for at most `limit`.
async fn send_until(
    client: &mut Client,
    node: NodeId,
    request: &Request,
    limit: Duration,
    is_final: fn(&Answer) -> bool,
) -> Result<(), Violation> {
    let deadline = rt::now::<SimEnv>() + limit;
    loop {
        let answer = client.send(&http(node), request).await;
        if answer.as_ref().is_ok_and(is_final) {
            return Ok(());
        }
        if rt::now::<SimEnv>() > deadline {
            let what = format!(
                "service: healed node {node} answers {answer:?} to {} {}",
                request.method, request.path
            );
            return Err(Violation::liveness(what));
        }
        rt::sleep::<SimEnv>(Duration::from_millis(100)).await;
    }
}
