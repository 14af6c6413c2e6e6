//! The faults that [`Fault`](super::Fault) cannot name, because it is released and exhaustive.
//!
//! The types here are private, so they can grow. A schedule's file lists these faults under
//! `later_faults`. The released [`Schedule`] is the part of a [`FullSchedule`] that programs see.

use rand::RngExt;
use rand::seq::SliceRandom;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use yakt::raft::NodeId;

use super::draw::{Family, Theme};
use super::{Fault, Loss, Schedule, Target};
use crate::world::rng::{SeededRng, spread};

/// One run in this many has slow storage.
const SLOW_STORAGE_EVERY: u32 = 4;

/// One run in this many has a non-voter.
const NON_VOTER_EVERY: u32 = 5;

/// The time in which members learn of each other's versions, in milliseconds.
const REPORT_MILLIS: u64 = 1_500;

/// The name of the scenario whose nodes begin with the earlier program.
pub(crate) const UPGRADE: &str = "upgrade";

/// Whether the scenario `name` is [`UPGRADE`], or a variant of it. Released themes and schedules have
/// no other way to ask for an upgrade.
pub(crate) fn is_upgrade(name: &str) -> bool {
    name.ends_with(UPGRADE)
}

/// A whole run, with all kinds of faults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct FullSchedule {
    #[serde(flatten)]
    pub(crate) released: Schedule,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) later_faults: Vec<LaterPlanned>,
    /// The steps of the operator who upgrades the nodes. If the file of an upgrade lacks this list,
    /// the steps follow from the seed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) upgrade: Option<Vec<Step>>,
}

/// A fault, and its time in milliseconds since the cluster was formed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LaterPlanned {
    pub(crate) at: u64,
    pub(crate) fault: LaterFault,
}

/// A fault. Durations are in milliseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum LaterFault {
    /// The disks of `count` nodes are slow together, as on shared storage. With `kill`, the leader
    /// dies after this time.
    SlowStorage { first: NodeId, count: u64, latency: u64, length: u64, kill: Option<u64> },
    /// The node is replaced by a non-voter, which the operator promotes after `length`.
    NonVoter { node: NodeId, length: u64 },
    /// Each step begins after the previous one has ended.
    Steps(Vec<Step>),
    /// The earlier faults end, and all nodes lose their disks. The operator restores the last
    /// [`Step::Backup`] by the manual. Later faults wait for that.
    Restore,
    /// Like `Restore`, but the operator imports the copies of the state that the service's own hosts
    /// keep, such as Kafka's brokers. The hosts in `without` are left out.
    Import {
        #[serde(default)]
        without: Vec<i32>,
    },
}

/// One of several steps. Durations are in milliseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Step {
    Wait(u64),
    /// A released fault.
    Nodes(Fault),
    /// A step in a form that only the service knows, such as a fault of a broker.
    Service(Value),
    /// The operator downloads a backup.
    Backup,
    /// The node gets the earlier program or the present one, and `restart` ends its process. With
    /// `lags`, it stays down until it needs a snapshot.
    Install {
        node: NodeId,
        is_previous: bool,
        restart: Fault,
        lags: bool,
    },
    /// The operator asks node `at` for the activation as soon as `node` runs the earlier program.
    /// The others then still remember that node's last report.
    AskEarly {
        node: NodeId,
        at: NodeId,
    },
    /// The operator asks one node after the other, until the new version is active.
    Activate {
        first: NodeId,
        meanwhile: Option<Replacement>,
    },
}

/// A node is removed after the time `early`, and its successor starts `away` later. With
/// `is_previous`, the successor has the earlier program for the time `stay`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Replacement {
    pub(super) node: NodeId,
    pub(super) is_previous: bool,
    pub(super) early: u64,
    pub(super) away: u64,
    pub(super) stay: u64,
}

impl FullSchedule {
    /// Reads a schedule's file.
    pub(crate) fn parse(json: &str) -> serde_json::Result<Self> {
        #[derive(Deserialize)]
        struct Later {
            #[serde(default)]
            later_faults: Vec<LaterPlanned>,
            upgrade: Option<Vec<Step>>,
        }
        // `flatten` would drop the line of an error.
        let Self { released, upgrade: drawn, .. } = serde_json::from_str::<Schedule>(json)?.into();
        let Later { later_faults, upgrade } = serde_json::from_str(json)?;
        Ok(Self { released, later_faults, upgrade: upgrade.or(drawn) })
    }

    /// The random numbers of the actor with this `salt`, and the end of the faults in milliseconds.
    pub(crate) fn planner(&self, salt: u64) -> (SeededRng, u64) {
        (SeededRng::new(self.released.seed ^ (salt << 32)), self.released.settings.duration_millis)
    }

    pub(crate) fn add(&mut self, at: u64, steps: Vec<Step>) {
        self.later_faults.push(LaterPlanned { at, fault: LaterFault::Steps(steps) });
    }

    /// Adds the later faults to `released`, which `theme` has generated.
    pub(crate) fn draw(theme: &Theme, released: Schedule) -> Self {
        let mut rng = SeededRng::new(released.seed ^ 0x1a7e_2fa0_1750_0000);
        let nodes = released.settings.nodes;
        // The last fault may be a finale, which needs a calm cluster.
        let end = released.faults.iter().rev().nth(1).map_or(0, |planned| planned.at);
        let mut later_faults = Vec::new();
        if theme.families.contains(&Family::Slow)
            && (theme.all_on || rng.random_range(0..SLOW_STORAGE_EVERY) == 0)
        {
            let length = rng.random_range(2_000..8_000);
            let fault = LaterFault::SlowStorage {
                first: rng.random_range(1..=nodes),
                count: rng.random_range(nodes.div_ceil(2)..=nodes),
                latency: spread(&mut rng, 60, 1_000),
                length,
                kill: rng.random_bool(0.7).then(|| rng.random_range(0..length / 2)),
            };
            later_faults.push(LaterPlanned { at: rng.random_range(0..=end), fault });
        }
        // A wrong clock must stay in the minority of the other voters.
        let has_wrong_clock =
            released.faults.iter().any(|it| matches!(it.fault, Fault::WrongClock { .. }));
        if theme.families.contains(&Family::Operator)
            && nodes >= 3 + u64::from(has_wrong_clock)
            && rng.random_ratio(1, NON_VOTER_EVERY)
        {
            let (at, node) = (rng.random_range(0..=end / 2), rng.random_range(1..=nodes));
            let fault = LaterFault::NonVoter { node, length: rng.random_range(0..=end - at) };
            later_faults.push(LaterPlanned { at, fault });
        }
        Self { later_faults, ..released.into() }
    }
}

impl From<Schedule> for FullSchedule {
    fn from(released: Schedule) -> Self {
        let upgrade = is_upgrade(&released.scenario).then(|| draw_upgrade(&released));
        Self { released, later_faults: Vec::new(), upgrade }
    }
}

/// Generates the steps of an upgrade:
///
/// 1. The nodes restart with the present program, in random order. Some return to the earlier one
///    for a while, also after all have reported the new one. The operator then asks too early.
/// 2. The operator activates the new version. At the same time, a node may be replaced.
/// 3. A node may start the earlier program again. It must stop, and keep its data.
fn draw_upgrade(schedule: &Schedule) -> Vec<Step> {
    let (rng, nodes) = (&mut SeededRng::new(schedule.seed), schedule.settings.nodes.max(1));
    let switch = |rng: &mut SeededRng, node, is_previous| {
        // The pauses of all steps take about a third of the faults' time.
        let pause = rng.random_range(0..=schedule.settings.duration_millis / (6 * nodes));
        let (target, down) = (Target::Node(node), rng.random_range(1..300));
        let restart = match rng.random_range(0..4) {
            0 => Fault::Kill { target, down },
            1 => Fault::Crash { target, loss: Loss::Torn, down },
            _ => Fault::Stop { target, down },
        };
        let lags = rng.random_ratio(1, 3);
        vec![Step::Wait(pause), Step::Install { node, is_previous, restart, lags }]
    };
    let roll_back = |rng: &mut SeededRng, node| {
        let back = switch(rng, node, true);
        let ask = Step::AskEarly { node, at: rng.random_range(1..=nodes) };
        [back, vec![ask], switch(rng, node, false)].concat()
    };
    let (mut steps, mut order) = (Vec::new(), (1..=nodes).collect::<Vec<_>>());
    order.shuffle(rng);
    for (done, node) in order.iter().enumerate() {
        steps.extend(switch(rng, *node, false));
        if rng.random_ratio(1, 3) {
            let node = order[rng.random_range(0..=done)];
            steps.extend(roll_back(rng, node));
        }
    }
    if rng.random_ratio(1, 2) {
        let node = rng.random_range(1..=nodes);
        steps.push(Step::Wait(REPORT_MILLIS));
        steps.extend(roll_back(rng, node));
    }
    let meanwhile = rng.random_ratio(1, 2).then(|| {
        let (node, is_previous) = (rng.random_range(1..=nodes), rng.random_ratio(1, 2));
        let [early, away, stay] = [300, 300, 3_000].map(|most| rng.random_range(0..most));
        Replacement { node, is_previous, early, away, stay }
    });
    steps.push(Step::Activate { first: rng.random_range(1..=nodes), meanwhile });
    if rng.random_ratio(1, 2) {
        let node = rng.random_range(1..=nodes);
        steps.extend(switch(rng, node, true));
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::SYSTEM;
    use crate::play;

    #[test]
    fn a_file_keeps_the_later_faults_and_a_released_reader_ignores_them() {
        let full = play::find(SYSTEM, "standard").unwrap().draw_full(7).unwrap();
        assert_eq!(full.later_faults.len(), 1);
        let json = serde_json::to_string(&full).unwrap();
        assert_eq!(FullSchedule::parse(&json).unwrap(), full);
        assert_eq!(serde_json::from_str::<Schedule>(&json).unwrap(), full.released);
    }

    #[test]
    fn an_upgrade_has_the_steps_of_its_file_and_otherwise_those_of_its_seed() {
        let mut full = play::find(SYSTEM, UPGRADE).unwrap().draw_full(7).unwrap();
        assert!(full.upgrade.iter().flatten().any(|step| matches!(step, Step::Activate { .. })));
        let released = serde_json::to_string(&full.released).unwrap();
        assert_eq!(FullSchedule::parse(&released).unwrap().upgrade, full.upgrade);
        full.upgrade = Some(Vec::new());
        assert_eq!(FullSchedule::parse(&serde_json::to_string(&full).unwrap()).unwrap(), full);
    }
}
