//! Generates one fault: its kind, its target and its parameters.

use rand::RngExt;
use yakt_cluster::node::NodeId;

use super::{Family, sequences};
use crate::faults::{Cut, DiskFault, Fault, Loss, Target};
use crate::world::rng::{SeededRng, spread};

/// Clock errors, in seconds, that put a clock past the year 2106. Cluster time never follows such a
/// clock. The upper bound is two centuries.
const INVALID_SECONDS: (u64, u64) = (2_700_000_000, 6_400_000_000);

/// The cluster for which faults are generated.
#[derive(Clone, Copy)]
pub(super) struct ClusterInfo {
    /// The number of its nodes.
    pub(super) nodes: NodeId,
    /// The number of its clients.
    pub(super) clients: usize,
    /// The heartbeat interval, in milliseconds.
    pub(super) heartbeat: u64,
}

impl ClusterInfo {
    fn node(self, rng: &mut SeededRng) -> NodeId {
        rng.random_range(1..=self.nodes)
    }

    /// Chooses a number to add to the leader's id to get a follower's id. Ids wrap around.
    fn behind(self, rng: &mut SeededRng) -> NodeId {
        rng.random_range(1..self.nodes.max(2))
    }

    /// Chooses a follower. In a cluster of one node, this is the leader.
    pub(super) fn follower(self, rng: &mut SeededRng) -> Target {
        Target::Follower(self.behind(rng))
    }

    fn target(self, rng: &mut SeededRng) -> Target {
        match rng.random_range(0..5) {
            0 | 1 => Target::Leader,
            2 => self.follower(rng),
            _ => Target::Node(self.node(rng)),
        }
    }

    fn client(self, rng: &mut SeededRng) -> usize {
        rng.random_range(1..=self.clients.max(1))
    }
}

pub(super) fn loss(rng: &mut SeededRng) -> Loss {
    match rng.random_range(0..7) {
        0 => Loss::Unsynced,
        1 => Loss::Nothing,
        2 => Loss::Prefix,
        3 | 4 => Loss::Reordered,
        _ => Loss::Torn,
    }
}

/// Chooses a duration in milliseconds. Most are about as long as an election, and some take
/// minutes.
fn span(rng: &mut SeededRng) -> u64 {
    if rng.random_range(0..12) == 0 { spread(rng, 10_000, 120_000) } else { spread(rng, 20, 6_000) }
}

/// Generates a fault of `family`.
pub(super) fn draw(rng: &mut SeededRng, family: Family, cluster: ClusterInfo) -> Fault {
    let target = cluster.target(rng);
    match family {
        Family::Process => match rng.random_range(0..9) {
            8 => {
                let (readers, down) = (spread(rng, 8, 128), spread(rng, 20, 3_000));
                sequences::readers_at_election(cluster.heartbeat, readers, down)
            }
            0..5 => Fault::Kill { target, down: span(rng) },
            5 | 6 => Fault::Stop { target, down: span(rng) },
            _ => Fault::RollingRestart { down: spread(rng, 20, 2_000) },
        },
        Family::Power => draw_power(rng, target, cluster),
        Family::Pause => match rng.random_range(0..6) {
            0 => {
                Fault::PauseClient { client: cluster.client(rng), length: spread(rng, 200, 20_000) }
            }
            1 => Fault::Pause { target, length: spread(rng, 100, 20_000) },
            _ => Fault::Pause { target: Target::Leader, length: spread(rng, 100, 5_000) },
        },
        Family::Network => draw_network(rng, target, cluster),
        Family::Slow => match rng.random_range(0..3) {
            0 => Fault::SlowLink {
                from: target,
                to: Target::Node(cluster.node(rng)),
                latency: spread(rng, 5, 800),
                length: span(rng),
            },
            1 => Fault::SlowNode { target, latency: spread(rng, 5, 300), length: span(rng) },
            _ => Fault::SlowDisk {
                target,
                latency: spread(rng, 5, 8_000),
                length: spread(rng, 100, 10_000),
            },
        },
        Family::Disk => {
            let fault = [DiskFault::Read, DiskFault::Write, DiskFault::Sync, DiskFault::Full]
                [rng.random_range(0..4)];
            Fault::Disk { target, fault, length: spread(rng, 50, 8_000) }
        }
        Family::Rot if rng.random_range(0..3) == 0 => {
            Fault::RotLive { target, bits: spread(rng, 1, 64) }
        }
        Family::Rot => {
            Fault::Rot { target, bits: spread(rng, 1, 64), down: spread(rng, 50, 3_000) }
        }
        Family::Clock => {
            let back = rng.random_bool(0.5);
            let millis = i64::try_from(spread(rng, 10, 200_000)).unwrap_or(0);
            Fault::Jump { target, millis: if back { -millis } else { millis } }
        }
        Family::Operator => draw_operation(rng, target, cluster),
        Family::Relapse => draw_relapse(rng, target, cluster),
        Family::Calendar => Fault::WrongClock {
            target: Target::Node(cluster.node(rng)),
            seconds: {
                let (from, until) = if rng.random_range(0..3) == 0 {
                    INVALID_SECONDS
                } else {
                    (3_600, INVALID_SECONDS.0)
                };
                let off = i64::try_from(spread(rng, from, until)).unwrap_or(3_600);
                if rng.random_range(0..4) == 0 { -off } else { off }
            },
            leads: rng.random_bool(0.5),
            length: span(rng),
        },
        Family::Address => draw_address(rng, target, cluster),
        Family::Copy => {
            let (unseen, headless) = (rng.random_bool(0.5), rng.random_range(0..3) == 0);
            sequences::copy(target, unseen, headless, rng.random_range(0..4) == 0)
        }
        Family::Descriptors => Fault::Descriptors { target, length: spread(rng, 50, 20_000) },
        Family::BlackHoles => Fault::BlackHole {
            target: if rng.random_bool(0.5) { Target::Leader } else { target },
            bytes: spread(rng, 150, 4_000),
            length: spread(rng, 2_000, 60_000),
        },
        Family::Refusals => Fault::Refuse {
            target: cluster.follower(rng),
            by_all: rng.random_range(0..4) == 0,
            length: spread(rng, 1_000, 60_000),
        },
        Family::Names => Fault::FailNames {
            hangs: rng.random_bool(0.5),
            kill: rng.random_range(0..4) != 0,
            gap: spread(rng, 20, 2_000),
            length: spread(rng, 1_000, 30_000),
        },
        Family::Loss => {
            let down = spread(rng, 100, 5_000);
            match rng.random_range(0..6) {
                0 => sequences::only_voter(cluster.nodes, target, spread(rng, 1_000, 8_000), down),
                _ => Fault::Lose { target, down },
            }
        }
    }
}

/// Families that contain multi-step faults.
const FAMILIES_WITH_STEPS: [Family; 8] = [
    Family::Process,
    Family::Power,
    Family::Network,
    Family::Operator,
    Family::Loss,
    Family::Copy,
    Family::Relapse,
    Family::Names,
];

/// Generates a fault for the end of a run: see [`Fault::needs_calm`].
pub(super) fn draw_finale(rng: &mut SeededRng, cluster: ClusterInfo) -> Fault {
    let family = FAMILIES_WITH_STEPS[rng.random_range(0..FAMILIES_WITH_STEPS.len())];
    loop {
        let fault = draw(rng, family, cluster);
        if fault.needs_calm() {
            return fault;
        }
    }
}

/// Generates a power loss.
fn draw_power(rng: &mut SeededRng, target: Target, cluster: ClusterInfo) -> Fault {
    let loss = loss(rng);
    match rng.random_range(0..9) {
        0 | 1 => Fault::Crash { target, loss, down: span(rng) },
        8 => {
            let (writes, down) = (spread(rng, 1, 12), spread(rng, 20, 3_000));
            sequences::crash_in_purge(target, writes, loss, down)
        }
        2..5 => Fault::CrashInWrite { target, writes: spread(rng, 1, 200), loss, down: span(rng) },
        5 | 6 => Fault::CrashMany {
            first: cluster.node(rng),
            count: rng.random_range(2..=cluster.nodes.max(2)),
            loss,
            down: spread(rng, 20, 3_000),
        },
        _ => Fault::CrashLoop {
            target,
            loss,
            times: rng.random_range(2..5),
            up: spread(rng, 5, 1_000),
            down: spread(rng, 5, 500),
        },
    }
}

/// Generates a fault that restores older copies of data directories, or damages the last record of
/// a log.
fn draw_relapse(rng: &mut SeededRng, target: Target, cluster: ClusterInfo) -> Fault {
    if rng.random_range(0..3) == 0 {
        return Fault::DamageTail { target, down: spread(rng, 20, 3_000) };
    }
    let first = cluster.node(rng);
    // If a majority is restored to older directories, the run ends as unrecoverable.
    let majority = cluster.nodes / 2 + 1;
    let count = [1, 1, 1, 2, 2, 2, majority, majority][rng.random_range(0..8)];
    let is_majority = count >= majority;
    // A restored majority must lose several entries, so the backups are at least 1.5 s old. If only
    // the last entry were lost, a killed node might not know that it was committed. This node might
    // then replace the entry without an error.
    let (age_min, alone) = if is_majority { (1_500, spread(rng, 500, 5_000)) } else { (100, 0) };
    let (age, down) = (spread(rng, age_min, 10_000), spread(rng, 20, 3_000));
    Fault::Restore { first, count, age, down, alone, elects: is_majority && rng.random_bool(0.7) }
}

/// Generates a change of addresses.
fn draw_address(rng: &mut SeededRng, target: Target, cluster: ClusterInfo) -> Fault {
    match rng.random_range(0..6) {
        0 | 1 => Fault::Swap {
            a: target,
            b: Target::Node(cluster.node(rng)),
            down: spread(rng, 20, 3_000),
        },
        2 | 3 => Fault::Misplace {
            target,
            length: spread(rng, 1_000, 15_000),
            lost: rng.random_bool(0.5),
        },
        _ => Fault::Move { target, down: spread(rng, 20, 3_000) },
    }
}

/// Generates a network fault.
fn draw_network(rng: &mut SeededRng, target: Target, cluster: ClusterInfo) -> Fault {
    match rng.random_range(0..11) {
        0 => Fault::Flap {
            from: target,
            to: Target::Node(cluster.node(rng)),
            times: rng.random_range(2..12),
            on: spread(rng, 5, 800),
            off: spread(rng, 5, 800),
        },
        2 => {
            let spans = (spread(rng, 100, 8_000), spread(rng, 100, 8_000));
            let (writes, purged) = (spread(rng, 4, 64), rng.random_bool(0.5));
            sequences::contest((cluster.nodes, cluster.heartbeat), spans, writes, purged)
        }
        8 => {
            let latency = rng.random_range(600..1_500);
            sequences::late_answers(latency, spread(rng, 2, 16), spread(rng, 5, 100))
        }
        1 => Fault::Reset { a: target, b: Target::Node(cluster.node(rng)) },
        9 => Fault::CutClient {
            client: cluster.client(rng),
            target,
            deaf: rng.random_bool(0.5),
            length: span(rng),
        },
        7 | 10 => Fault::ResetClient { client: cluster.client(rng), target },
        kind => {
            let cuts =
                [Cut::Alone, Cut::Pair, Cut::Deaf, Cut::Mute, Cut::Bridge, Cut::Ring, Cut::OneLink];
            let cut = if kind == 3 { Cut::Alone } else { cuts[rng.random_range(0..cuts.len())] };
            Fault::Cut { target, cut, length: span(rng) }
        }
    }
}

/// Generates an operator's action.
fn draw_operation(rng: &mut SeededRng, target: Target, cluster: ClusterInfo) -> Fault {
    match rng.random_range(0..11) {
        10 => {
            let wiped = rng.random_bool(0.5);
            sequences::join_at_election(target, wiped, spread(rng, 100, 3_000))
        }
        0 | 1 => Fault::Transfer { to: Target::Node(cluster.node(rng)) },
        2 => Fault::Snapshot { target },
        5 | 6 => {
            let (behind, gap) = (cluster.behind(rng), spread(rng, 2, 20));
            // The removed node leads until the others have answered its last message.
            sequences::removed_leader(behind, gap, spread(rng, 5, 80))
        }
        3 | 4 => {
            let spans = (spread(rng, 200, 5_000), spread(rng, 1, 200));
            let disk = spread(rng, 100, 2_000);
            sequences::overtaken_snapshot(cluster.nodes, target, spans, disk)
        }
        _ => {
            let (away, wiped) = (spread(rng, 100, 5_000), rng.random_range(0..3) == 0);
            // The returning node is killed either before it asks to join, or around the time when
            // the leader admits it. Admission can take seconds, because the node tries one member
            // after another.
            let up = |rng: &mut SeededRng| match rng.random_range(0..3) {
                0 => spread(rng, 20, 2_000),
                _ => rng.random_range(1_000..6_000),
            };
            let times = if rng.random_range(0..4) == 0 { 0 } else { rng.random_range(1..=2) };
            let again: Vec<_> = (0..times).map(|_| up(rng)).collect();
            let unheard = rng.random_range(0..3) != 0;
            if again.is_empty() {
                return Fault::Remove { target, away, wiped };
            }
            sequences::killed_on_return(target, (away, wiped), again, unheard)
        }
    }
}
