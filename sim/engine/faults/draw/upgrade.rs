//! Generates the steps of the operator who upgrades the nodes.

use std::collections::BTreeSet;

use rand::RngExt;
use rand::seq::SliceRandom;
use yakt_base::machine::Version;

use crate::faults::{Fault, Loss, Planned, Replacement, Schedule, Step, Target};
use crate::world::rng::SeededRng;

/// The time in which members learn of each other's versions, in milliseconds.
const REPORT_MILLIS: u64 = 1_500;

/// The name of the scenario whose nodes begin with the earlier program.
pub(crate) const UPGRADE: &str = "upgrade";

/// Whether the scenario `name` is [`UPGRADE`], or a variant of it.
pub(crate) fn is_upgrade(name: &str) -> bool {
    name.ends_with(UPGRADE)
}

/// Generates the steps of an upgrade:
///
/// 1. The nodes restart with the present program, in random order. Some return to the earlier one
///    for a while, also after all have reported the new one. The operator then asks too early.
/// 2. The operator activates the new version. At the same time, a node may be replaced.
/// 3. A node may start the earlier program again. It must stop, and keep its data.
pub(crate) fn draw_upgrade(schedule: &Schedule) -> Vec<Step> {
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

/// In one run of four, the node that gets the new program last is a
/// non-voter throughout. No majority needs it, so only the upgrade's own rule waits for it.
pub(crate) fn add_late_non_voter(schedule: &mut Schedule) {
    let (rng, _) = &mut schedule.planner(0x0a07_0a08);
    let installed = schedule.upgrade.iter().flatten().filter_map(|step| match step {
        Step::Install { node, .. } => Some(*node),
        _ => None,
    });
    let mut seen = BTreeSet::new();
    let last = installed.filter(|node| seen.insert(*node)).last();
    // A wrong clock must stay in the minority of the other voters.
    if let Some(node) = last.filter(|_| schedule.settings.nodes >= 4 && rng.random_ratio(1, 4)) {
        let fault = Fault::NonVoter { node, length: schedule.settings.duration_millis };
        schedule.faults.retain(|planned| !matches!(planned.fault, Fault::NonVoter { .. }));
        schedule.faults.push(Planned { at: 0, fault });
    }
}

/// Varies the upgrade of a service that activates versions by itself:
///
/// - The earlier program may lack the format of the `floor`.
/// - The operator may only wait for the activation.
/// - One node may hold the version for a while.
/// - If the cluster is going to be restored, the restore waits for these steps.
pub(crate) fn vary_upgrade(schedule: &mut Schedule, floor: Version) {
    let ((rng, end), nodes) = (&mut schedule.planner(0x0a07_0a07), schedule.settings.nodes.max(1));
    let settings = &mut schedule.settings;
    settings.previous_format = rng.random_ratio(1, 3).then_some(floor.format - 1);
    let wait = rng.random_range(200..=200 + *end / 8);
    settings.upgrade_after_millis = rng.random_ratio(2, 3).then_some(wait);
    let steps = schedule.upgrade.get_or_insert_default();
    if settings.upgrade_after_millis.is_some() {
        steps.retain(|step| !matches!(step, Step::AskEarly { .. }));
    }
    let activation = steps.iter().position(|step| matches!(step, Step::Activate { .. }));
    if let Some(at) = activation.filter(|_| rng.random_ratio(1, 3)) {
        let node = rng.random_range(1..=nodes);
        let restart = Fault::Stop { target: Target::Node(node), down: rng.random_range(1..300) };
        let mut hold = vec![Step::Wait(wait + REPORT_MILLIS)];
        if settings.upgrade_after_millis.is_none() {
            hold.push(Step::AskEarly { node, at: rng.random_range(1..=nodes) });
        }
        hold.extend([Step::HoldVersion { node, holds: false }, Step::Nodes(restart)]);
        steps.splice(at..at, hold);
        steps.insert(0, Step::HoldVersion { node, holds: true });
    }
    if schedule.faults.iter().any(|planned| planned.fault.replaces_cluster()) {
        let steps = std::mem::take(steps);
        schedule.add(0, steps);
    }
}
