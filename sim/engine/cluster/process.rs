//! The start and the end of processes.

use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::{Breach, NodeId, NodeOptions, OpenError, RunError};

use super::{Cluster, POLL_INTERVAL, Process};
use crate::check::exemptions::{BREACH, FAULTY_HOST, LATE_STOP, SECOND_DIRECTORY};
use crate::check::nanos;
use crate::check::upgrades::Program;
use crate::cluster::service::Server;
use crate::record::Violation;
use crate::record::coverage::{Count, Site};
use crate::record::hosts::{host, http};
use crate::world::env::SimEnv;

/// Longest time between a command to stop and the end of the process. It is longer than the sum of
/// the time limits of all steps of a clean stop.
const STOP_LIMIT: Duration = Duration::from_secs(20);

/// Part of the error message when a node tries to join with an empty disk while its id still
/// belongs to a member.
const OTHER_DIRECTORY: &str = "is a member with another data directory; remove that member first";

impl Cluster {
    /// Starts nodes 1 to `size` and waits until all are voters and ready.
    ///
    /// # Errors
    ///
    /// A liveness violation if that takes too long.
    pub async fn form(&self, size: NodeId) -> Result<(), Violation> {
        for id in 1..=size {
            self.start(id);
        }
        self.settle(size).await
    }

    /// Starts node `id`, unless it runs or a fault keeps it down.
    pub fn start(&self, id: NodeId) {
        if self.lock().holds.any(id) || self.world.is_running(&host(id)) {
            return;
        }
        if self.lock().torn.remove(&id) {
            self.watch.coverage().fire(Site::TornRecovery);
        }
        let options = self.options(id);
        self.lock().ensembles.insert(id, options.ensemble.clone());
        self.note_addr(id);
        self.watch.with_members(|members| members.starts(nanos(), &options));
        let cluster = self.clone();
        self.watch.recorder().note(Some(host(id)), "start", || "starts".to_owned());
        drop(self.world.start(&host(id), move |env| {
            let (node, program) = cluster.load_program(env.clone(), options);
            let life = cluster.process_started(id, Arc::clone(&node), program);
            async move {
                rt::detach::<SimEnv>(watch_leadership(Arc::clone(&node), cluster.clone()));
                let result = serve(&env, node.as_ref()).await;
                cluster.process_ended(id, life, &result);
            }
        }));
    }

    /// The options of node `id`. Node 1 creates the cluster. If node 1 has lost its disk, it must
    /// join like the others.
    fn options(&self, id: NodeId) -> NodeOptions {
        // The founder (node 1) finds the others in its log. A replaced node is told all addresses,
        // as the manual says, because the founder may have been removed. After any node
        // has moved, every node is told all addresses. (Found by simulation: swarm, seed
        // 96000000914.)
        let is_told_all = self.has_moved() || self.lock().replaced.contains(&id);
        let known = match id {
            _ if is_told_all => self.size(),
            1 => 0,
            _ if self.founder_only => 1,
            _ => self.size(),
        };
        let others = (1..=known).filter(|other| *other != id);
        let ensemble = others.map(|other| self.raft_addr(other)).collect();
        let mut options = NodeOptions::new(id, self.raft_addr(id), http(id), "/data");
        options.ensemble = ensemble;
        options.non_voter = self.starts_as_non_voter(id);
        options.raft = self.raft.clone();
        self.configure.iter().for_each(|configure| configure(&mut options));
        options.observed(self.watch.observer(id))
    }

    /// Sets the option `non_voter` for the next starts of node `id`.
    pub(crate) fn set_non_voter(&self, id: NodeId, is_set: bool) {
        let nodes = &mut self.lock().non_voters;
        if is_set {
            nodes.insert(id)
        } else {
            nodes.remove(&id)
        };
    }

    pub(crate) fn starts_as_non_voter(&self, id: NodeId) -> bool {
        self.lock().non_voters.contains(&id)
    }

    fn process_started(&self, id: NodeId, node: Arc<dyn Server>, program: Program) -> u64 {
        self.watch.started(id);
        self.watch.runs(id, program);
        let mut inner = self.lock();
        let life = inner.lives.entry(id).or_default();
        *life += 1;
        let life = *life;
        // Without free file descriptors, a node may fail to open its files when it starts. A node
        // that is already running must survive the shortage.
        let may_fail =
            inner.failing.any(id) || inner.exhausted.any(id) || inner.rotten.contains(&id);
        let may_stop_late = inner.slow.any(id);
        if may_stop_late {
            self.watch.slowed(id);
        }
        let process = Process { node, life, program, told_to_stop: false, may_fail, may_stop_late };
        inner.processes.insert(id, process);
        life
    }

    fn process_ended(&self, id: NodeId, life: u64, result: &Result<(), RunError>) {
        self.end_copy(id);
        let expected = {
            let mut inner = self.lock();
            let Some(process) = inner.processes.get(&id).filter(|process| process.life == life)
            else {
                return;
            };
            // Before the node lost its old disk, it had sent a request to join. The leader handled
            // this request only after the operator had removed the node. So the old data directory
            // is a member again, and the operator has to remove it once more. (Found by simulation:
            // swarm, seed 800000877.)
            let is_member_again = inner.replaced.contains(&id)
                && matches!(result, Err(RunError::Refused(why)) if why.contains(OTHER_DIRECTORY));
            let is_breach =
                matches!(result, Err(RunError::Breach(_) | RunError::Open(OpenError::Condemned)));
            let is_outdated = process.program.is_previous && super::programs::is_outdated(result);
            let expected = match &result {
                // The checker of upgrades decides whether the version was active by then.
                _ if is_outdated => true,
                Ok(()) => process.told_to_stop,
                Err(RunError::StoppedLate)
                    if LATE_STOP.excuses(process.told_to_stop && process.may_stop_late) =>
                {
                    true
                }
                Err(RunError::Removed(_)) => inner.leaving.contains(&id),
                // The node started with a new disk before its old one was removed from the cluster.
                Err(RunError::Refused(_)) => {
                    SECOND_DIRECTORY.excuses(inner.destroyed.contains(&id) || is_member_again)
                }
                // Only its own directory can lack what it has acknowledged.
                Err(RunError::Breach(Breach::Lost { .. })) => {
                    BREACH.excuses(inner.relapsed.contains(&id))
                }
                // The directory of this node or of the leader returned to an earlier state.
                Err(_) if is_breach => BREACH.excuses(!inner.relapsed.is_empty()),
                Err(_) => FAULTY_HOST.excuses(process.may_fail),
            };
            inner.processes.remove(&id);
            if matches!(result, Err(RunError::Breach(breach)) if !matches!(breach, Breach::Lost { .. }))
            {
                inner.contradicted.insert(id);
            }
            self.watch.ended(id);
            if is_outdated {
                // The operator installs the present program.
                self.watch.stops_outdated(id);
                inner.installed.previous.remove(&id);
                inner.ended.insert(id);
            } else if matches!(result, Err(RunError::Open(OpenError::Corrupt(_))))
                && inner.rotten.contains(&id)
            {
                inner.refused.insert(id);
                self.watch.coverage().add(Site::BitRotRefused, Count { reached: 0, fired: 1 });
            } else if is_member_again {
                inner.refused.insert(id);
            } else if expected && is_breach {
                // The operator replaces the node, as after damaged data.
                inner.rotten.insert(id);
                inner.refused.insert(id);
                self.watch.coverage().fire(Site::BreachStop);
            } else if expected && let Err(error) = &result {
                inner.ended.insert(id);
                let is_other_cause = matches!(
                    error,
                    RunError::Removed(_) | RunError::Refused(_) | RunError::StoppedLate
                );
                self.watch.coverage().reach(Site::DiskFaultStop, !is_other_cause);
            }
            expected
        };
        let reason = match &result {
            Ok(()) => "no error".to_owned(),
            Err(error) => error.to_string(),
        };
        self.watch.recorder().note(Some(host(id)), "exit", || format!("ended: {reason}"));
        if matches!(result, Err(RunError::Removed(_))) {
            self.watch.stops_removed(id);
        }
        if !expected {
            self.watch.report(Violation::safety(format!(
                "endurance: node {id} stopped by itself: {reason}"
            )));
        }
    }

    /// Removes a process that is about to be killed, so that it does not report its end.
    pub(super) fn remove_process(&self, id: NodeId) {
        self.lock().processes.remove(&id);
        self.watch.ended(id);
    }

    /// Tells node `id` to stop cleanly, and does not wait.
    pub fn stop(&self, id: NodeId) {
        self.end_copy(id);
        if let Some(process) = self.lock().processes.get_mut(&id) {
            process.told_to_stop = true;
            process.node.stop();
        }
    }

    /// Tells node `id` to stop cleanly, and waits until the process has ended.
    ///
    /// # Errors
    ///
    /// A liveness violation if it does not end in time.
    pub async fn stop_and_wait(&self, id: NodeId) -> Result<(), Violation> {
        let Some(life) = self.lock().processes.get(&id).map(|process| process.life) else {
            return Ok(());
        };
        self.stop(id);
        let deadline = rt::now::<SimEnv>() + STOP_LIMIT;
        while self.lock().processes.get(&id).is_some_and(|process| process.life == life) {
            if rt::now::<SimEnv>() > deadline {
                return Err(Violation::liveness(format!(
                    "stop: node {id} was told to stop, and still runs"
                )));
            }
            rt::sleep::<SimEnv>(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Keeps node `id` from starting.
    pub fn hold(&self, id: NodeId) {
        self.lock().holds.begin(id);
    }

    /// Undoes one [`hold`](Self::hold). The node starts when no hold remains.
    pub fn release(&self, id: NodeId) {
        self.lock().holds.end(id);
        self.start(id);
    }

    /// Records that `node` leads, and whether its clock is behind that of the last leader.
    fn leads(&self, node: NodeId, term: u64) {
        if !self.watch.leads(node, term) {
            return;
        }
        let Some(former) = self.lock().leader.replace(node) else { return };
        if former != node {
            let clock = |id| self.world.clock(&host(id)).now();
            self.watch.coverage().reach(Site::ClockBehind, clock(node) < clock(former));
        }
    }
}

async fn serve(env: &SimEnv, node: &dyn Server) -> Result<(), RunError> {
    let addr = http(node.id());
    let listener = env.listen(&addr).await;
    let listener = listener.map_err(|source| RunError::Listen { addr, source })?;
    node.serve(listener).await
}

/// Reports each change of the node's role or membership to the checkers.
async fn watch_leadership(node: Arc<dyn Server>, cluster: Cluster) {
    let mut metrics = loop {
        if let Some(metrics) = node.server_metrics() {
            break metrics;
        }
        rt::sleep::<SimEnv>(Duration::from_millis(1)).await;
    };
    let mut known = None;
    loop {
        let (state, term) = {
            let metrics = metrics.borrow_watched();
            (metrics.state, metrics.vote.leader_id().term)
        };
        if known.replace((state, term)) != Some((state, term)) {
            let role = format!("{state:?}").to_lowercase();
            cluster.watch.recorder().role(node.id(), &role, term);
        }
        if state == ServerState::Leader {
            cluster.leads(node.id(), term);
        } else {
            cluster.watch.follows(node.id());
        }
        let mut seen = metrics.borrow_watched().clone();
        cluster.watch.shows(&node.status(), seen.membership_config.membership());
        while seen == *metrics.borrow_watched() {
            if metrics.changed().await.is_err() {
                return;
            }
            // This time changes with every append.
            seen.last_leader_contact = metrics.borrow_watched().last_leader_contact;
        }
    }
}
