//! Generates a schedule from a seed, by swarm testing (Groce et al., "Swarm testing", 2012).
//!
//! Each seed disables whole families of faults, and chooses the sizes and times of the other
//! faults. This produces rare combinations.

use std::time::Duration;

use rand::RngExt;
use yakt_cluster::node::NodeId;
use yakt_cluster::raft::config::RaftOptions;

use self::fault::ClusterInfo;
pub(crate) use self::upgrade::{
    UPGRADE, add_late_non_voter, draw_upgrade, is_upgrade, vary_upgrade,
};
pub(crate) use self::windows::end_without_proof;
pub use self::windows::strike_at;
use super::{Cut, Fault, Planned, Schedule, Settings, Target};
use crate::load::{Clients, Demand};
use crate::record::steps::StepKind;
use crate::world::rng::{SeededRng, spread};

mod fault;
mod sequences;
mod upgrade;
mod windows;

/// Largest number of faults in a run.
const FAULTS_MAX: usize = 80;

/// The mean time between two faults is at least the duration of the run divided by this number.
/// Otherwise, all faults of a long run would happen in its first minutes.
const FAULTS_TO_THE_END: u64 = 60;

/// One run in this many is long.
const LONG_EVERY: u32 = 16;

/// Bounds of the mean time between two faults, in milliseconds. Each run has its own.
const GAP_MILLIS: (u64, u64) = (300, 20_000);

/// One run in this many has faults of a single family, with more time between them. A checker can
/// judge the effect of some faults only while no other fault is active.
const FOCUS_EVERY: u32 = 6;

/// Bounds of the mean time between the faults of such a run, in milliseconds.
const FOCUS_GAP_MILLIS: (u64, u64) = (5_000, 40_000);

/// One run in this many has rushes: short bursts in which all clients send their requests together.
const RUSH_EVERY: u32 = 3;

/// One run in this many may lose any number of disks, and may become unrecoverable.
const RUIN_EVERY: u32 = 25;

/// Shortest time between two lost disks in all other runs, in milliseconds. It is long enough to
/// replace a node.
const LOSS_GAP_MILLIS: u64 = 12_000;

/// Among the runs with network faults, one in this many ends by isolating a node for minutes.
const ABSENCE_EVERY: u32 = 8;

/// How long that node is isolated, in milliseconds. TCP backs off between retransmissions, so an
/// open connection may need as long to recover as the isolation lasted.
const ABSENCE_MILLIS: std::ops::Range<u64> = 60_000..180_000;

/// One run in this many ends with a finale: a multi-step fault on a healthy cluster.
const FINALE_EVERY: u32 = 2;

/// Time for the cluster to recover before the finale, in milliseconds.
const FINALE_CALM_MILLIS: u64 = 8_000;

/// Time reserved for the finale, in milliseconds.
const FINALE_MILLIS: u64 = 25_000;

/// One run in this many has the log and snapshot sizes of production, and a state of one megabyte.
/// Its appends and snapshot chunks are as large as possible. Such runs are rare, because each takes
/// ten times as long.
const LARGE_EVERY: u32 = 48;

/// Smallest number of entries between two snapshots when the state is one megabyte. A snapshot
/// costs O(state).
const LARGE_SNAPSHOT_ENTRIES: u64 = 600;

/// How far cluster time may run ahead of real time, in milliseconds. This must stay below 540 s:
/// idempotency keys are remembered for 600 s, and clients retry writes for up to 60 s.
const CLUSTER_TIME_AHEAD_MAX_MILLIS: i64 = 500_000;

/// The cluster sizes from which seeds choose. Size 3 appears most often, because it is the most
/// common size in production.
const SIZES: [NodeId; 9] = [1, 2, 3, 3, 3, 4, 6, 7, 9];

/// With `Theme::is_varied`, one in this many eligible faults is delayed until a node takes a
/// certain step, such as granting a vote.
const AT_STEP_EVERY: u32 = 3;

/// One run in this many has slow storage.
const SLOW_STORAGE_EVERY: u32 = 4;

/// One run in this many has a non-voter.
const NON_VOTER_EVERY: u32 = 5;

/// A kind of run: its duration, and the faults that it may have.
#[derive(Clone, Copy, Debug)]
pub struct Theme {
    /// The scenario's name.
    pub name: &'static str,
    /// Bounds of the period in which faults begin. Each seed chooses a length within them. A long
    /// isolation or a final multi-step fault may follow this period.
    pub duration: (Duration, Duration),
    /// If set, replaces `duration` in one run out of `LONG_EVERY`.
    pub duration_long: Option<(Duration, Duration)>,
    /// Largest number of operations of one client.
    pub operations_max: usize,
    /// The families that a seed may enable.
    pub families: &'static [Family],
    /// Whether every seed enables all families.
    pub all_on: bool,
    /// The number of nodes, unless `is_varied`.
    pub nodes: NodeId,
    /// Whether each seed chooses the number of nodes, and delays some faults until a node takes a
    /// certain step.
    pub is_varied: bool,
}

/// A family of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    /// Kills, clean stops and restarts.
    Process,
    /// Power losses.
    Power,
    /// Paused nodes and clients.
    Pause,
    /// Broken links.
    Network,
    /// Slow links, nodes and disks.
    Slow,
    /// Disks that fail for a while.
    Disk,
    /// Flipped bits on disks.
    Rot,
    /// Clocks that are minutes off, jump or drift.
    Clock,
    /// Removals, transfers of leadership, and snapshots.
    Operator,
    /// Lost disks.
    Loss,
    /// Addresses that change, are exchanged or are wrong.
    Address,
    /// Copied directories that run beside their originals.
    Copy,
    /// Directories that are restored from older copies, and logs with a damaged last record.
    Relapse,
    /// A clock that is hours or years off, on one node.
    Calendar,
    /// Nodes without a free file descriptor.
    Descriptors,
    /// Host names that do not resolve.
    Names,
    /// Links that drop large packets.
    BlackHoles,
    /// Connections that are refused in one direction.
    Refusals,
}

impl Family {
    /// Every family.
    pub const ALL: &[Self] = &[
        Self::Process,
        Self::Power,
        Self::Pause,
        Self::Network,
        Self::Slow,
        Self::Disk,
        Self::Rot,
        Self::Clock,
        Self::Operator,
        Self::Loss,
        Self::Address,
        Self::Copy,
        Self::Relapse,
        Self::Calendar,
        Self::Descriptors,
        Self::Names,
        Self::BlackHoles,
        Self::Refusals,
    ];
}

impl Theme {
    /// Generates the schedule of `seed`, with operations of `service`.
    #[must_use]
    pub fn draw(&self, service: &dyn Clients, seed: u64) -> Schedule {
        let mut rng = SeededRng::new(seed ^ 0x5eed_0f5c_4ed1_e000);
        let nodes =
            if self.is_varied { SIZES[rng.random_range(0..SIZES.len())] } else { self.nodes };
        let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        let long = self.duration_long.filter(|_| rng.random_range(0..LONG_EVERY) == 0);
        let (shortest, longest) = long.unwrap_or(self.duration);
        let duration = spread(&mut rng, millis(shortest), millis(longest));
        let is_focused = !self.all_on && rng.random_range(0..FOCUS_EVERY) == 0;
        let on: Vec<Family> = if is_focused {
            vec![self.families[rng.random_range(0..self.families.len())]]
        } else {
            let mut on: Vec<_> = self.families.to_vec();
            // Each seed chooses the share of the families that it enables.
            let chance = rng.random_range(15..85);
            on.retain(|_| self.all_on || rng.random_range(0..100) < chance);
            on
        };
        // Runs with all families measure the speed of the simulator, so they are not extended by an
        // isolation or a finale.
        let ends_in_absence = !self.all_on && on.contains(&Family::Network);
        let absence = if ends_in_absence && rng.random_range(0..ABSENCE_EVERY) == 0 {
            rng.random_range(ABSENCE_MILLIS)
        } else {
            0
        };
        let has_finale = !self.all_on && absence == 0 && rng.random_range(0..FINALE_EVERY) == 0;
        let finale = if has_finale { FINALE_CALM_MILLIS + FINALE_MILLIS } else { 0 };
        let whole = duration + absence + finale;
        let mut settings = draw_settings(&mut rng, whole, nodes, on.contains(&Family::Clock));
        let rushes = draw_rushes(&mut rng, whole);
        let demand =
            Demand { duration: whole, rushes: &rushes, operations_max: self.operations_max, nodes };
        let mut clients = service.draw(&mut rng, &demand);
        let gap_millis = if is_focused { FOCUS_GAP_MILLIS } else { GAP_MILLIS };
        let gap = spread(&mut rng, gap_millis.0, gap_millis.1);
        let cluster =
            ClusterInfo { nodes, clients: clients.len(), heartbeat: settings.heartbeat_millis };
        let mut faults = draw_faults(&mut rng, (duration, gap), &on, cluster);
        move_into_rushes(&mut rng, &mut faults, &rushes);
        if self.is_varied {
            bind_to_steps(&mut rng, &mut faults, nodes);
        }
        if absence > 0 {
            isolate(cluster.follower(&mut rng), &mut faults, (duration, absence));
        }
        if has_finale {
            let fault = fault::draw_finale(&mut rng, cluster);
            faults.push(Planned { at: duration + FINALE_CALM_MILLIS, fault });
        }
        bound_jumps(&mut faults, &settings);
        restrict_wrong_clocks(&mut faults, nodes);
        if nodes < 3 {
            // Such a cluster loses its majority as soon as one directory is lost or rolled back.
            // Most checks of the run would then be skipped.
            let forgets = |fault: &Fault| {
                matches!(
                    fault,
                    Fault::Restore { .. }
                        | Fault::DamageTail { .. }
                        | Fault::Lose { .. }
                        | Fault::Rot { .. }
                        | Fault::RotLive { .. }
                )
            };
            faults.retain(|planned| !forgets(&planned.fault));
        }
        if rng.random_range(0..RUIN_EVERY) != 0 {
            space_losses(&mut faults);
        }
        if !self.all_on
            && long.is_none()
            && rng.random_range(0..LARGE_EVERY) == 0
            && crate::incident::current().is_none()
            && service.enlarge(&mut rng, &mut clients, nodes)
        {
            settings.log_segment_bytes = RaftOptions::DEFAULT.log_segment_bytes;
            settings.snapshot_chunk_bytes = RaftOptions::DEFAULT.snapshot_chunk_bytes;
            settings.snapshot_entries = settings.snapshot_entries.max(LARGE_SNAPSHOT_ENTRIES);
        }
        // With `founder_only`, a node knows only the founder's address, and does not find the
        // founder after a move.
        let moves = |planned: &Planned| {
            matches!(
                planned.fault,
                Fault::Move { .. } | Fault::Swap { .. } | Fault::Misplace { .. }
            )
        };
        settings.founder_only = rng.random_bool(0.5) && !faults.iter().any(moves);
        settings.buggify = seed;
        Schedule { scenario: self.name.to_owned(), seed, settings, faults, clients, upgrade: None }
    }

    /// Adds the conditions that last while the faults of `schedule` occur: slow storage, and a
    /// non-voter. Also adds the faults for short [`windows`]. A scenario calls this after it has
    /// thinned out the result of [`Self::draw`].
    pub(crate) fn add_conditions(&self, schedule: &mut Schedule) {
        let windows = windows::draw(self.families, schedule);
        let mut rng = SeededRng::new(schedule.seed ^ 0x1a7e_2fa0_1750_0000);
        let nodes = schedule.settings.nodes;
        // The last fault may be a finale, which needs a calm cluster.
        let end = schedule.faults.iter().rev().nth(1).map_or(0, |planned| planned.at);
        if self.families.contains(&Family::Slow)
            && (self.all_on || rng.random_range(0..SLOW_STORAGE_EVERY) == 0)
        {
            let length = rng.random_range(2_000..8_000);
            let fault = Fault::SlowStorage {
                first: rng.random_range(1..=nodes),
                count: rng.random_range(nodes.div_ceil(2)..=nodes),
                latency: spread(&mut rng, 60, 1_000),
                length,
                kill: rng.random_bool(0.7).then(|| rng.random_range(0..length / 2)),
            };
            schedule.faults.push(Planned { at: rng.random_range(0..=end), fault });
        }
        // A wrong clock must stay in the minority of the other voters.
        let has_wrong_clock =
            schedule.faults.iter().any(|it| matches!(it.fault, Fault::WrongClock { .. }));
        if self.families.contains(&Family::Operator)
            && nodes >= 3 + u64::from(has_wrong_clock)
            && rng.random_ratio(1, NON_VOTER_EVERY)
        {
            let (at, node) = (rng.random_range(0..=end / 2), rng.random_range(1..=nodes));
            let fault = Fault::NonVoter { node, length: rng.random_range(0..=end - at) };
            schedule.faults.push(Planned { at, fault });
        }
        schedule.faults.extend(windows);
    }
}

/// The kinds of steps that can happen on `target` in a cluster of `nodes` nodes. `None` stands for
/// any node. A leader takes the steps of followers and candidates only after it was deposed, so
/// these steps are left out for [`Target::Leader`].
fn steps(target: Option<Target>, nodes: NodeId) -> Vec<StepKind> {
    let follows = nodes > 1 && target != Some(Target::Leader);
    let is_of_follower = |step: &StepKind| {
        matches!(
            step,
            StepKind::Truncated | StepKind::VoteGranted | StepKind::Elected | StepKind::Installing
        )
    };
    // Most runs change no membership.
    let is_usual =
        |step: &StepKind| !matches!(step, StepKind::JointMembership | StepKind::Membership);
    let steps = StepKind::ALL.iter().copied().filter(is_usual);
    steps.filter(|step| follows || !is_of_follower(step)).collect()
}

/// Delays some of the faults until a node takes a randomly chosen kind of step.
fn bind_to_steps(rng: &mut SeededRng, faults: &mut [Planned], nodes: NodeId) {
    for Planned { fault, .. } in faults {
        let of = match fault {
            Fault::Kill { target, .. }
            | Fault::Crash { target, .. }
            | Fault::CrashInWrite { target, .. }
            | Fault::Pause { target, .. }
            | Fault::Cut { target, .. } => Some(*target),
            Fault::CrashMany { .. } | Fault::Reset { .. } => None,
            _ => continue,
        };
        if rng.random_range(0..AT_STEP_EVERY) == 0 {
            let steps = steps(of, nodes);
            let step = steps[rng.random_range(0..steps.len())];
            *fault = Fault::AtStep { of, step, fault: Box::new(fault.clone()) };
        }
    }
}

/// Chooses the times of the rushes, in milliseconds, if this run has any. A leader that is cut off
/// during a rush has entries that no other node has.
fn draw_rushes(rng: &mut SeededRng, duration: u64) -> Vec<u64> {
    if rng.random_range(0..RUSH_EVERY) != 0 {
        return Vec::new();
    }
    let count = spread(rng, 3, 40);
    let mut rushes: Vec<_> = (0..count).map(|_| rng.random_range(0..duration)).collect();
    rushes.sort_unstable();
    rushes
}

/// Whether `fault` begins with broken or slow links.
fn breaks_links_first(fault: &Fault) -> bool {
    match fault {
        Fault::Cut { .. } | Fault::Flap { .. } | Fault::DelayInbound { .. } => true,
        Fault::Meanwhile(fault) => breaks_links_first(fault),
        Fault::Sequence { steps, .. } => steps.first().is_some_and(breaks_links_first),
        _ => false,
    }
}

/// Moves two thirds of the faults into rushes.
fn move_into_rushes(rng: &mut SeededRng, faults: &mut [Planned], rushes: &[u64]) {
    if rushes.is_empty() {
        return;
    }
    for fault in &mut *faults {
        if rng.random_range(0..3) != 0 {
            let rush = rushes[rng.random_range(0..rushes.len())];
            let gap = spread(rng, 1, 200);
            // Links break before the rush, so that an isolated leader receives the requests of the
            // rush.
            let before = breaks_links_first(&fault.fault);
            fault.at = if before { rush.saturating_sub(gap) } else { rush + gap };
        }
    }
    faults.sort_by_key(|planned| planned.at);
}

fn draw_settings(rng: &mut SeededRng, duration: u64, nodes: NodeId, clocks: bool) -> Settings {
    // A run of more than 700 s has long heartbeat intervals, as on a slow network. This makes it
    // cheaper to simulate.
    let heartbeat_millis =
        if duration > 700_000 { 1_000 } else { [40, 40, 40, 100, 250][rng.random_range(0..5)] };
    let snapshot_entries = spread(rng, 10, 800);
    let latency = spread(rng, 50, 8_000);
    let disk = spread(rng, 50, 6_000);
    let mut clock = |limit: i64| {
        let off = clocks && rng.random_bool(0.5);
        if off { rng.random_range(-limit..=limit) } else { 0 }
    };
    let clock_millis = (0..nodes).map(|_| clock(240_000)).collect();
    let drift_ppm = (0..nodes).map(|_| i32::try_from(clock(300)).unwrap_or(0)).collect();
    Settings {
        nodes,
        duration_millis: duration,
        heartbeat_millis,
        snapshot_entries,
        // In 40% of the runs, the log keeps no entry that a snapshot contains. A node that lacks
        // such an entry needs the snapshot.
        log_entries_kept: if rng.random_bool(0.4) {
            0
        } else {
            rng.random_range(0..=snapshot_entries)
        },
        log_segment_bytes: spread(rng, 1 << 10, 1 << 20),
        snapshot_chunk_bytes: usize::try_from(spread(rng, 512, 65_536)).unwrap_or(65_536),
        latency_micros: (latency / 4, latency),
        disk_micros: (disk / 8, disk),
        upgrade_after_millis: None,
        previous_format: None,
        clock_millis,
        drift_ppm,
        founder_only: false,
        buggify: 0,
    }
}

fn draw_faults(
    rng: &mut SeededRng,
    (duration, gap): (u64, u64),
    on: &[Family],
    cluster: ClusterInfo,
) -> Vec<Planned> {
    let mut faults = Vec::new();
    if on.is_empty() {
        return faults;
    }
    let gap = gap.max(duration / FAULTS_TO_THE_END);
    let mut at = rng.random_range(0..=gap);
    while at < duration && faults.len() < FAULTS_MAX {
        let family = on[rng.random_range(0..on.len())];
        faults.push(Planned { at, fault: fault::draw(rng, family, cluster) });
        // One gap in four is short, so some faults overlap.
        at += if rng.random_range(0..4) == 0 {
            rng.random_range(0..=gap / 8)
        } else {
            rng.random_range(0..=2 * gap)
        };
    }
    faults
}

/// Isolates `target` at the time `at`, for `length` milliseconds. An overlapping cut cannot end the
/// isolation early, because a link reopens only after all its cuts have ended.
fn isolate(target: Target, faults: &mut Vec<Planned>, (at, length): (u64, u64)) {
    faults.push(Planned { at, fault: Fault::Cut { target, cut: Cut::Alone, length } });
    faults.sort_by_key(|planned| planned.at);
}

/// Limits the sum of all forward clock jumps. Cluster time may follow the clock that is furthest
/// ahead. If cluster time advanced too far, clients would not know whether the cluster still
/// remembers an idempotency key.
fn bound_jumps(faults: &mut [Planned], settings: &Settings) {
    let clocks = &settings.clock_millis;
    let apart = clocks.iter().max().zip(clocks.iter().min()).map_or(0, |(max, min)| max - min);
    let mut left = CLUSTER_TIME_AHEAD_MAX_MILLIS - apart;
    for planned in faults {
        if let Fault::Jump { millis, .. } = &mut planned.fault {
            *millis = (*millis).min(left.max(1));
            left -= (*millis).max(0);
        }
    }
}

/// Whether `fault` removes several nodes, so that one node may remain alone.
fn leaves_one_alone(fault: &Fault) -> bool {
    fault.parts().iter().filter(|part| matches!(part, Fault::Remove { .. })).count() > 1
}

/// Aims all `WrongClock` faults at the same node, so that they affect only a minority. Drops these
/// faults if the cluster may have only one or two voters, because one node is then not a minority.
fn restrict_wrong_clocks(faults: &mut Vec<Planned>, nodes: NodeId) {
    let alone = nodes < 3 || faults.iter().any(|planned| leaves_one_alone(&planned.fault));
    faults.retain(|planned| !(alone && matches!(planned.fault, Fault::WrongClock { .. })));
    let mut first = None;
    for planned in faults {
        if let Fault::WrongClock { target, .. } = &mut planned.fault {
            *target = *first.get_or_insert(match *target {
                Target::Node(id) => Target::Node(id),
                _ => Target::Node(1),
            });
        }
    }
}

/// Drops each fault that destroys data too soon after the previous such fault.
fn space_losses(faults: &mut Vec<Planned>) {
    let mut earliest = 0;
    faults.retain(|planned| {
        let gap = match planned.fault {
            Fault::Lose { .. }
            | Fault::Rot { .. }
            | Fault::RotLive { .. }
            | Fault::DamageTail { .. } => LOSS_GAP_MILLIS,
            Fault::Restore { .. } => 3 * LOSS_GAP_MILLIS,
            // A sequence destroys its disk long after it begins, so it needs a longer gap.
            _ if planned.fault.parts().iter().any(|part| matches!(part, Fault::Lose { .. })) => {
                4 * LOSS_GAP_MILLIS
            }
            _ => return true,
        };
        let kept = planned.at >= earliest;
        if kept {
            earliest = planned.at + gap;
        }
        kept
    });
}

#[cfg(test)]
mod tests;
