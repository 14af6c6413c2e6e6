//! Runs a schedule. Each fault is a task, which starts at its time and repairs its damage at the
//! end (see `inject`).
//!
//! When the schedule's time is over, all faults end immediately. Then all other damage is repaired,
//! and the caller checks that the cluster recovers and serves. An operator takes part: it replaces
//! nodes whose disks are lost or corrupt, one at a time.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use yakt_cluster::env::rt;
use yakt_cluster::node::NodeId;
use yakt_cluster::raft::config::RaftOptions;
use yakt_cluster::recovery::Backup;

use super::operator::Operator;
use super::{Schedule, Settings, Target};
use crate::cluster::Cluster;
use crate::load::Clients;
use crate::load::workload::Workload;
use crate::record::Violation;
use crate::record::hosts::host;
use crate::record::steps::StepKind;
use crate::world::World;
use crate::world::env::SimEnv;
use crate::world::net::NetConfig;
use crate::world::runtime::spawn;

mod recorded;
mod restore;
pub(crate) mod upgrade;

/// Pause between two checks for processes that ended without a command.
const SUPERVISOR_INTERVAL: Duration = Duration::from_millis(500);

/// Longest time between two checks for a violation while the faults last.
const SLICE: Duration = Duration::from_millis(250);

/// Time for the faults to repair their damage after the end of the schedule.
const MEND_LIMIT: Duration = Duration::from_mins(1);

impl Settings {
    /// The network with these settings.
    #[must_use]
    pub fn network(&self) -> NetConfig {
        NetConfig { latency: micros(self.latency_micros), ..NetConfig::default() }
    }

    /// The options of Raft with these settings.
    #[must_use]
    pub fn raft(&self) -> RaftOptions {
        let options = RaftOptions::DEFAULT
            .with_snapshot_entries(self.snapshot_entries)
            .with_log_entries_kept(self.log_entries_kept)
            .with_log_segment_bytes(self.log_segment_bytes)
            .with_snapshot_chunk_bytes(self.snapshot_chunk_bytes);
        options.with_heartbeat_interval(Duration::from_millis(self.heartbeat_millis))
    }

    fn set_clocks(&self, world: &World) {
        for (id, (ahead, drift)) in (1..).zip(self.clock_millis.iter().zip(&self.drift_ppm)) {
            jump(world, id, *ahead);
            world.clock(&host(id)).set_drift_ppm(*drift);
        }
    }
}

pub(super) fn micros((low, high): (u64, u64)) -> std::ops::Range<Duration> {
    Duration::from_micros(low)..Duration::from_micros(high)
}

/// Latencies of `millis / 4` to `millis` milliseconds.
pub(super) fn around(millis: u64) -> std::ops::Range<Duration> {
    Duration::from_millis(millis / 4)..Duration::from_millis(millis)
}

pub(super) fn jump(world: &World, id: NodeId, millis: i64) {
    let by = Duration::from_millis(millis.unsigned_abs());
    let clock = world.clock(&host(id));
    if millis < 0 { clock.jump_back(by) } else { clock.jump_forward(by) }
}

/// The background tasks of a schedule. They run until the checks of the cluster have ended.
#[derive(Debug)]
pub struct Attendants([madsim::task::JoinHandle<()>; 4]);

impl Attendants {
    /// Stops the tasks.
    pub fn dismiss(self) {
        self.0.iter().for_each(madsim::task::JoinHandle::abort);
    }
}

/// Runs `schedule` on `cluster` until the faults are over. `cluster` must have the settings of
/// `schedule`. The returned clients are still running.
///
/// # Errors
///
/// The first violation.
///
/// # Panics
///
/// If the start of the clients panics.
pub async fn play(
    service: &'static dyn Clients,
    cluster: &Cluster,
    schedule: Schedule,
) -> Result<(Workload, Attendants), Violation> {
    let Schedule { settings, faults, clients, upgrade: steps, .. } = schedule;
    let upgrades = steps.is_some();
    cluster.configure_upgrades(settings.upgrade_after_millis, settings.previous_format);
    for id in 1..=cluster.size() {
        cluster.install(id, upgrades);
        cluster.world().disk(&host(id)).set_latency(micros(settings.disk_micros));
    }
    cluster.watch().with_members(|members| members.knows_all_requests = true);
    recorded::install_state(cluster).await?;
    cluster.form(cluster.size()).await?;
    let begun = rt::now::<SimEnv>();
    let over = begun + Duration::from_millis(settings.duration_millis);
    let stage = Stage {
        cluster: cluster.clone(),
        operator: Operator::new(cluster.clone(), &faults),
        settings: Arc::new(settings),
        clients: Arc::default(),
        acknowledged: Arc::default(),
        background: Arc::default(),
        sequence: None,
        majority_time: Arc::default(),
        earliest_clock: Arc::new(Mutex::new(Duration::MAX)),
        past_clocks: Arc::default(),
        backup: Arc::default(),
        over,
    };
    // Record the clocks before `set_clocks` makes them jump, because cluster time may already be
    // based on their current values.
    stage.majority_time();
    stage.settings.set_clocks(cluster.world());
    let attendants = [
        spawn(stage.clone().supervise()),
        spawn(stage.clone().replace_rotten()),
        spawn(stage.clone().probe()),
        spawn(stage.clone().watch_time()),
    ];
    let workload = Workload::play(service, cluster, clients);
    let starting = spawn(stage.clone().start_faults(begun, faults));
    let upgrading = steps.map(|steps| (0, spawn(stage.clone().take_steps(steps))));
    stage.sleep_until_over().await?;
    stage.mend();
    let mut playing = starting.await.expect("no host runs this task, so no fault ends it");
    playing.extend(upgrading);
    let awaited = Mutex::new(0);
    let mended = async {
        for (at, fault) in playing {
            *awaited.lock() = at;
            drop(fault.await);
        }
    };
    if rt::timeout::<SimEnv, _>(MEND_LIMIT, mended).await.is_none() && !cluster.is_unrecoverable() {
        let (at, task, beliefs) = (*awaited.lock(), stage.operator.busy_with(), cluster.beliefs());
        return Err(Violation::liveness(format!(
            "faults: the fault at {at} ms did not end; the operator's last task: {task}{beliefs}"
        )));
    }
    upgrade::install_everywhere(cluster);
    stage.operator.replace_rotten().await;
    Ok((workload, Attendants(attendants)))
}

/// The context that a sequence passes to each of its faults.
#[derive(Clone)]
pub(super) struct Sequence {
    /// The node that the sequence affects.
    pub(super) chosen: NodeId,
    /// The last step that the sequence waited for.
    pub(super) awaited: Option<StepKind>,
    /// Closes when the sequence ends, because the sequence then drops the sender.
    pub(super) ended: watch::Receiver<()>,
}

/// The cluster on which a schedule runs, and the state of its faults.
#[derive(Clone)]
pub(super) struct Stage {
    pub(super) cluster: Cluster,
    pub(super) operator: Operator,
    pub(super) settings: Arc<Settings>,
    /// The number of clients started by faults. Each has its own host.
    pub(super) clients: Arc<AtomicU64>,
    /// The names of the acknowledged writes of these clients, in the order of the answers.
    pub(super) acknowledged: Arc<Mutex<Vec<String>>>,
    /// The faults that the current fault has started in the background.
    pub(super) background: Arc<Mutex<Vec<madsim::task::JoinHandle<()>>>>,
    /// The sequence that the current fault belongs to.
    pub(super) sequence: Option<Sequence>,
    /// The latest time that the clocks of a majority have reached, and when it was computed.
    pub(super) majority_time: Arc<Mutex<Option<(Duration, rt::Instant<SimEnv>)>>>,
    /// The earliest time that the clock of a voter has shown. 0 if a clock was invalid.
    pub(super) earliest_clock: Arc<Mutex<Duration>>,
    /// The clocks that jumped: the node, the time that its clock showed before, and when it jumped.
    pub(super) past_clocks: Arc<Mutex<Vec<(NodeId, Duration, rt::Instant<SimEnv>)>>>,
    /// The last backup.
    pub(super) backup: Arc<Mutex<Option<Backup>>>,
    /// When the faults end.
    pub(super) over: rt::Instant<SimEnv>,
}

impl Stage {
    pub(super) fn is_over(&self) -> bool {
        rt::now::<SimEnv>() >= self.over
    }

    /// Waits for `millis` milliseconds, but returns early when the fault phase or the current
    /// sequence ends.
    pub(super) async fn wait(&self, millis: u64) {
        let until = self.over.min(rt::now::<SimEnv>() + Duration::from_millis(millis));
        let left = until.saturating_duration_since(rt::now::<SimEnv>());
        match self.sequence.clone() {
            None => rt::sleep::<SimEnv>(left).await,
            Some(mut sequence) => {
                rt::timeout::<SimEnv, _>(left, sequence.ended.changed()).await;
            }
        }
    }

    /// Waits until the fault phase is over, or a checker finds a violation.
    async fn sleep_until_over(&self) -> Result<(), Violation> {
        while !self.is_over() {
            if let Some(violation) = self.cluster.watch().violation() {
                return Err(violation);
            }
            let left = self.over.saturating_duration_since(rt::now::<SimEnv>());
            rt::sleep::<SimEnv>(left.min(SLICE)).await;
        }
        Ok(())
    }

    pub(super) fn next_client(&self) -> u64 {
        self.clients.fetch_add(1, Ordering::Relaxed)
    }

    pub(super) fn world(&self) -> &World {
        self.cluster.world()
    }

    pub(super) fn resolve(&self, target: Target) -> NodeId {
        let size = self.cluster.size();
        let leader = self.cluster.leader().unwrap_or(1);
        match target {
            Target::Node(id) => (id.max(1) - 1) % size + 1,
            Target::Leader => leader,
            Target::Follower(behind) => (leader - 1 + behind) % size + 1,
            Target::Chosen(behind) => {
                let chosen = self.sequence.as_ref().map_or(leader, |sequence| sequence.chosen);
                (chosen - 1 + behind) % size + 1
            }
        }
    }

    pub(super) fn note(&self, kind: &str, node: Option<NodeId>, text: impl FnOnce() -> String) {
        self.cluster.watch().recorder().note(node.map(host), kind, text);
    }

    /// Restarts processes that ended for an allowed reason.
    async fn supervise(self) {
        loop {
            rt::sleep::<SimEnv>(SUPERVISOR_INTERVAL).await;
            for id in self.cluster.take_ended() {
                self.cluster.start(id);
            }
        }
    }

    /// Makes the operator replace nodes that refuse to start. This is not a part of `supervise`,
    /// because a replacement may block until `supervise` has restarted another node.
    async fn replace_rotten(self) {
        loop {
            rt::sleep::<SimEnv>(SUPERVISOR_INTERVAL).await;
            self.operator.replace_rotten().await;
        }
    }

    /// Ends all network faults, and resets the latencies of links and disks. The faults repair
    /// other damage themselves.
    fn mend(&self) {
        self.world().net().heal();
        self.world().net().reset_latencies();
        self.note("heal", None, || "the faults are over".to_owned());
        for id in 1..=self.cluster.size() {
            self.world().disk(&host(id)).set_latency(micros(self.settings.disk_micros));
        }
    }
}
