//! The scenarios that start from a report or a backup.
//!
//! Each schedule has the recorded members, settings and commands, and a fault for each recorded
//! trouble. The seed adds more, by its remainder after a division by 4:
//!
//! | remainder | adds |
//! |---|---|
//! | 1 | nothing: it varies only the timing, so the commands meet the same state as in the real cluster |
//! | 2 | clients, and a burst of writes and reads at each fault |
//! | 3 | the same, and the recorded faults repeat |
//! | 0 | clients, and the random faults of `swarm`, half of them close to the recorded ones |
//!
//! A file without troubles, such as a backup, gets random faults in every seed but the first kind.

use std::time::Duration;

use rand::RngExt;
use yakt_cluster::node::{NodeId, RaftOptions};

use super::scenario::{Scenario, Source, Sut};
use crate::faults::draw::{Family, Theme, draw_upgrade, is_upgrade};
use crate::faults::{Fault, Loss, Planned, Schedule, Settings, Step, Target};
use crate::incident::{self, Cause, Incident, Pace, Trouble};
use crate::world::rng::SeededRng;

const UPGRADE: &str = "incident_upgrade";

/// Number of the last troubles that a run repeats.
const TROUBLES_MAX: usize = 40;

/// Milliseconds before the first recorded moment, in which the recorded leader takes over.
const LEAD_MILLIS: u64 = 1_000;

/// Milliseconds after the last one. Commands that faults have delayed need them.
const TAIL_MILLIS: u64 = 5_000;

/// Shortest run with added faults, in milliseconds.
const VARIED_MILLIS_MIN: u64 = 25_000;

/// Largest error of a clock in milliseconds, and largest sum of all jumps. Clients repeat writes only
/// while the cluster remembers their keys.
const CLOCK_MILLIS_MAX: i64 = 15_000;

/// The scenarios of `system` for `incident`. The first one is the default.
pub(super) fn scenarios(system: Sut, incident: &Incident) -> Vec<Scenario> {
    let plain = (
        incident::SCENARIO,
        "the recorded state, commands and events, with varied timing and faults",
    );
    let upgrade =
        (UPGRADE, "the same, while the nodes change from the previous program to this one");
    let names = match incident.state.as_ref().map(|it| system.is_behind(it.summary().version)) {
        Some(true) if system.floor().is_some() => vec![plain, upgrade],
        // The clients of a service send the commands of its newest version.
        Some(true) => vec![upgrade],
        None if system.has_previous() => vec![plain, upgrade],
        Some(false) | None => vec![plain],
    };
    names
        .into_iter()
        .map(|(name, about)| Scenario::new(system, name, about, Source::Incident(draw)))
        .collect()
}

/// The schedule of `seed` in the scenario `name`.
fn draw(system: Sut, name: &'static str, incident: &Incident, seed: u64) -> Schedule {
    let mut rng = SeededRng::new(seed ^ 0x1c1d_e47a_0000_0000);
    let mut troubles = incident.troubles();
    troubles.drain(..troubles.len().saturating_sub(TROUBLES_MAX));
    let commands = incident.commands.iter().filter(|it| system.plays_recorded(it));
    let commands: Vec<_> = commands.map(|it| (it.index, it.time.micros() / 1_000)).collect();
    let pace = Pace::of(&troubles, commands.iter().map(|it| it.1));

    let kind = seed % 4;
    let (is_faithful, recorded) = (kind == 1, LEAD_MILLIS + pace.length() + TAIL_MILLIS);
    let length =
        if is_faithful && !is_upgrade(name) { recorded } else { recorded.max(VARIED_MILLIS_MIN) };
    let theme = Theme {
        name,
        duration: (Duration::from_millis(length), Duration::from_millis(length)),
        duration_long: None,
        operations_max: 150,
        families: Family::ALL,
        all_on: false,
        nodes: incident.size(),
        is_varied: false,
    };
    let mut schedule = theme.draw(system, seed);
    let keeps_ids = seed % 8 < 4;
    let mut faults =
        Reenactment { incident, pace: &pace, rng: &mut rng, keeps_ids }.faults(&troubles);
    let moments: Vec<_> = faults.iter().map(|it| it.at).collect();
    let has_drawn_faults = kind == 0 || (!is_faithful && troubles.is_empty());
    if has_drawn_faults {
        add_drawn(&mut schedule.faults, &moments, &mut rng);
    } else {
        schedule.faults.clear();
        schedule.settings.duration_millis = length;
    }
    if is_faithful {
        schedule.clients.clear();
    } else {
        if kind == 3 {
            let span = moments.iter().max().map_or(0, |last| last + TAIL_MILLIS / 2);
            let again = |round: u64| {
                faults.iter().map(move |it| Planned { at: it.at + round * span, ..it.clone() })
            };
            let is_repeatable =
                |it: &Planned| it.at < length && !matches!(it.fault, Fault::Jump { .. });
            let repeated: Vec<_> = (1..8).flat_map(again).filter(is_repeatable).collect();
            faults.extend(repeated);
        }
        let bursts: Vec<_> = faults.iter().flat_map(|it| burst(it, &mut rng)).collect();
        faults.extend(bursts);
    }
    adopt_settings(&mut schedule.settings, incident, (is_faithful, has_drawn_faults), &mut rng);
    let non_voters = (1..).zip(&incident.members).filter(|(_, it)| !it.is_voter);
    let length = schedule.settings.duration_millis;
    faults.extend(
        non_voters.map(|(node, _)| Planned { at: 0, fault: Fault::NonVoter { node, length } }),
    );
    schedule.faults.extend(faults);
    if !commands.is_empty() {
        let step = |(index, time)| Step::Recorded { index, at: LEAD_MILLIS + pace.at(time) };
        schedule.add(0, commands.into_iter().map(step).collect());
    }
    schedule.faults.sort_by_key(|planned| planned.at);
    schedule.upgrade = is_upgrade(name).then(|| draw_upgrade(&schedule));
    schedule
}

/// Moves half of the drawn `faults` close to recorded `moments`.
fn add_drawn(faults: &mut [Planned], moments: &[u64], rng: &mut SeededRng) {
    // The other faults keep the distances that their checkers need.
    let is_brief = |it: &&mut Planned| {
        use Fault::{Crash, CrashInWrite, Cut, Kill, Pause, Reset, SlowDisk, SlowLink, Stop};
        matches!(
            it.fault,
            Kill { .. }
                | Crash { .. }
                | CrashInWrite { .. }
                | Stop { .. }
                | Pause { .. }
                | Cut { .. }
                | Reset { .. }
                | SlowLink { .. }
                | SlowDisk { .. }
        )
    };
    for planned in faults.iter_mut().filter(is_brief).filter(|_| !moments.is_empty()) {
        if rng.random_bool(0.5) {
            let moment = moments[rng.random_range(0..moments.len())];
            planned.at = (moment + rng.random_range(0..1_000)).saturating_sub(300);
        }
    }
}

/// Clients that write at the leader while `planned` strikes, and read when it ends.
fn burst(planned: &Planned, rng: &mut SeededRng) -> Vec<Planned> {
    let (target, length) = match planned.fault {
        Fault::Kill { target, down }
        | Fault::Stop { target, down }
        | Fault::Crash { target, down, .. } => (target, down),
        Fault::Pause { target, length } | Fault::SlowDisk { target, length, .. } => {
            (target, length)
        }
        Fault::Flap { from, off, .. } => (from, off),
        Fault::Transfer { to } => (to, 0),
        _ => return Vec::new(),
    };
    let write = |gap| Fault::Write { target: Target::Leader, count: 6, gap, reader: Some(target) };
    vec![
        Planned { at: planned.at.saturating_sub(rng.random_range(1..30)), fault: write(5) },
        Planned { at: planned.at + rng.random_range(0..=length), fault: write(20) },
        Planned {
            at: (planned.at + length + rng.random_range(0..200)).saturating_sub(100),
            fault: Fault::Read { target: None, count: 9 },
        },
    ]
}

/// Replaces drawn settings by the recorded ones. A backup has none, so it gets the defaults.
fn adopt_settings(
    settings: &mut Settings,
    incident: &Incident,
    (is_faithful, has_drawn_faults): (bool, bool),
    rng: &mut SeededRng,
) {
    let (recorded, raft) = (incident.settings.as_ref(), RaftOptions::DEFAULT);
    let heartbeat = u64::try_from(raft.heartbeat_interval.as_millis()).unwrap_or(u64::MAX);
    settings.heartbeat_millis = recorded.map_or(heartbeat, |it| it.heartbeat_millis);
    // A short run takes no snapshot with the sizes of production. So runs with drawn faults have their
    // own sizes, as far as the state allows.
    if !has_drawn_faults {
        settings.snapshot_entries =
            recorded.map_or(raft.snapshot_entries, |it| it.snapshot_entries);
        settings.log_entries_kept =
            recorded.map_or(raft.log_entries_kept, |it| it.log_entries_kept);
        settings.log_segment_bytes =
            recorded.map_or(raft.log_segment_bytes, |it| it.log_segment_bytes);
        let ahead = incident.members.iter().map(|it| it.clock_ahead_millis);
        settings.clock_millis =
            ahead.map(|it| it.clamp(-CLOCK_MILLIS_MAX, CLOCK_MILLIS_MAX)).collect();
        settings.drift_ppm.fill(0);
    }
    settings.snapshot_entries = settings.snapshot_entries.max(100);
    settings.snapshot_chunk_bytes = settings.snapshot_chunk_bytes.max(16 << 10);
    if is_faithful {
        settings.snapshot_chunk_bytes =
            recorded.map_or(raft.snapshot_chunk_bytes, |it| it.snapshot_chunk_bytes);
        settings.buggify = 0;
    }
    // The recorded commands keep their pace only on a quick network with quick disks.
    if is_faithful || incident.commands.len() > 200 {
        let [latency, disk] = [(); 2].map(|()| rng.random_range(100..1_000));
        (settings.latency_micros, settings.disk_micros) =
            ((latency / 4, latency), (disk / 8, disk));
    }
    settings.founder_only = false;
}

/// Turns troubles into faults.
struct Reenactment<'a> {
    incident: &'a Incident,
    pace: &'a Pace,
    rng: &'a mut SeededRng,
    /// A simulated election may have another winner. Either the operator corrects that, and each
    /// fault strikes its recorded node. Or the nodes exchange their parts.
    keeps_ids: bool,
}

impl Reenactment<'_> {
    fn faults(&mut self, troubles: &[Trouble]) -> Vec<Planned> {
        let (leaders, size) = (self.incident.leaders(), self.incident.size());
        let leader_at = |time| leaders.iter().rfind(|it| it.0 <= time).map(|it| it.1);
        let keeps_ids = self.keeps_ids;
        let first = troubles.first().and_then(|it| leader_at(it.from.saturating_sub(1)));
        let first = first.filter(|id| *id != 1).map(|id| Fault::Transfer { to: Target::Node(id) });
        let mut faults: Vec<_> = first.map(|fault| Planned { at: 0, fault }).into_iter().collect();
        let mut jumps_left = CLOCK_MILLIS_MAX;
        for trouble in troubles {
            let target = |node: NodeId| match leader_at(trouble.from.saturating_sub(1)) {
                Some(leader) if !keeps_ids && leader == node => Target::Leader,
                Some(leader) if !keeps_ids => Target::Follower((node + size - leader) % size),
                _ => Target::Node(node),
            };
            let from = self.pace.at(trouble.from);
            let length =
                (self.pace.at(trouble.until) - from) * self.rng.random_range(80..=120) / 100;
            let mut at = LEAD_MILLIS + from + self.rng.random_range(0..=60) - 30;
            let (own, down) = (target(trouble.node), length.max(1));
            let fault = match trouble.cause {
                Cause::Stop => Fault::Stop { target: own, down },
                Cause::Crash if self.rng.random_bool(0.5) => Fault::Kill { target: own, down },
                Cause::Crash => {
                    let losses = [Loss::Unsynced, Loss::Prefix, Loss::Torn];
                    Fault::Crash { target: own, loss: losses[self.rng.random_range(0..3)], down }
                }
                // A node sees only the part of a pause that follows its next timer.
                Cause::Stall => {
                    Fault::Pause { target: own, length: length + self.rng.random_range(0..500) }
                }
                Cause::SlowDisk(latency) => {
                    Fault::SlowDisk { target: own, latency: latency.min(5_000), length }
                }
                Cause::ClockJump(millis) => {
                    let millis = millis.clamp(-jumps_left, jumps_left);
                    jumps_left -= millis.abs();
                    Fault::Jump { target: own, millis }
                }
                Cause::Link(other) => {
                    Fault::Flap { from: own, to: target(other), times: 1, on: 0, off: length }
                }
                Cause::Snapshot => Fault::Snapshot { target: own },
                Cause::Removal => {
                    Fault::Remove { target: own, away: down, wiped: self.rng.random_bool(0.5) }
                }
                Cause::Election { is_explained: false } => Fault::Transfer { to: own },
                Cause::Election { is_explained: true } if keeps_ids => {
                    at += LEAD_MILLIS / 2;
                    Fault::Transfer { to: Target::Node(trouble.node) }
                }
                Cause::Election { is_explained: true } => continue,
            };
            faults.push(Planned { at, fault });
        }
        faults
    }
}
