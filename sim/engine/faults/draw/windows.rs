//! Faults for situations that last only a moment, so that a random time almost never meets them.
//!
//! A fault either waits for a rare event of the run, or it is a [sequence](super::sequences) that
//! makes such a situation last.

use rand::RngExt;

use super::{FINALE_CALM_MILLIS, FINALE_MILLIS, Family, fault, sequences};
use crate::faults::{Cut, Fault, Planned, Schedule, Settings, Target};
use crate::world::rng::{SeededRng, spread};

/// One run in this many has faults that wait for rare events. Twice as many have sequences.
const EVERY: u32 = 3;

/// Largest number of faults that wait for rare events.
const AT_SITE_MAX: u32 = 5;

/// The fault point at which a leader keeps its followers, but no read succeeds. In production, a
/// firewall does that if it drops one of the connections between two nodes.
const NO_PROOF: &str = "on demand: a leader gets no proof";

/// The faults that `schedule` gets in addition.
pub(super) fn draw(families: &[Family], schedule: &Schedule) -> Vec<Planned> {
    let ((rng, _), end) = (&mut schedule.planner(0x51de_0b5e), end_of_faults(schedule));
    let mut faults = Vec::new();
    for _ in 0..u32::from(rng.random_ratio(1, EVERY)) * rng.random_range(1..=AT_SITE_MAX) {
        let (at, (family, fault)) = (rng.random_range(0..end), draw_strike(rng));
        let fault = Fault::AtSite { site: None, within: end - at, fault: Box::new(fault) };
        faults.extend(families.contains(&family).then_some(Planned { at, fault }));
    }
    for _ in 0..u32::from(rng.random_ratio(2, EVERY)) * rng.random_range(1..=3) {
        let (at, (family, fault)) =
            (rng.random_range(0..end), draw_sequence(rng, &schedule.settings));
        faults.extend(families.contains(&family).then_some(Planned { at, fault }));
    }
    faults
}

/// Adds a fault that waits for the site `name`, at which the leader is about to decide. Often, it only
/// lets the leader's next read fail.
pub fn strike_at(schedule: &mut Schedule, name: &str) {
    let (rng, _) = &mut schedule.planner(0x51de_0b5f);
    let (_, fault) = if rng.random() { no_proof(rng) } else { draw_strike(rng) };
    let end = end_of_faults(schedule);
    let (at, site) = (rng.random_range(0..end.div_ceil(2)), Some(name.to_owned()));
    let fault = Fault::AtSite { site, within: end - at, fault: Box::new(fault) };
    schedule.faults.push(Planned { at, fault });
}

/// In one run of three, the leader's reads fail at the end of the faults. No later election then repairs
/// what it has dropped.
pub(crate) fn end_without_proof(schedule: &mut Schedule) {
    const MILLIS: u64 = 6_000;
    let (rng, _) = &mut schedule.planner(0x51de_0b60);
    let end = schedule.settings.duration_millis;
    if rng.random_ratio(1, EVERY) && end_of_faults(schedule) == end {
        let fault = Fault::Force { point: NO_PROOF.to_owned(), length: MILLIS };
        schedule.faults.push(Planned { at: end.saturating_sub(MILLIS), fault });
    }
}

/// The time before a finale must stay calm.
fn end_of_faults(schedule: &Schedule) -> u64 {
    let whole = schedule.settings.duration_millis;
    let is_finale = |it: &&Planned| it.at + FINALE_MILLIS == whole && it.fault.needs_calm();
    let finale = schedule.faults.iter().find(is_finale);
    finale.map_or(whole, |it| it.at.saturating_sub(FINALE_CALM_MILLIS)).max(1)
}

/// A fault that takes effect immediately, mostly on the node that a rare event has chosen.
fn draw_strike(rng: &mut SeededRng) -> (Family, Fault) {
    let target = if rng.random_ratio(2, 3) { Target::Chosen(0) } else { Target::Leader };
    let length = spread(rng, 50, 5_000);
    match rng.random_range(0..6) {
        0 => (Family::Process, Fault::Kill { target, down: length }),
        1 => (Family::Power, Fault::Crash { target, loss: fault::loss(rng), down: length }),
        2 => (Family::Pause, Fault::Pause { target, length }),
        3 => no_proof(rng),
        _ => {
            let cut = [Cut::Alone, Cut::Deaf, Cut::Mute][rng.random_range(0..3)];
            (Family::Network, Fault::Cut { target, cut, length })
        }
    }
}

/// Most of these outlast the deadline of a request.
fn no_proof(rng: &mut SeededRng) -> (Family, Fault) {
    let length = rng.random_range(1_000..10_000);
    (Family::Network, Fault::Force { point: NO_PROOF.to_owned(), length })
}

fn draw_sequence(rng: &mut SeededRng, settings: &Settings) -> (Family, Fault) {
    let nodes = settings.nodes;
    match rng.random_range(0..8) {
        0 if nodes >= 3 => {
            let latency = rng.random_range(300..1_500);
            (Family::Slow, sequences::late_first_commit(nodes, latency, rng.random()))
        }
        1 if nodes >= 3 => {
            let entries = (rng.random_range(1..=3), rng.random_range(0..=3));
            let (away, next) =
                (spread(rng, 1, 300), rng.random_bool(0.6).then(|| draw_strike(rng).1));
            (Family::Network, sequences::short_tail(entries, away, next))
        }
        // A majority must be left without the removed node and the paused one.
        2 if nodes >= 4 => {
            let removed = rng.random_range(1..nodes);
            let asked = (removed - 1 + rng.random_range(1..nodes - 1)) % (nodes - 1) + 1;
            let [removed, asked] = [removed, asked].map(Target::Chosen);
            (Family::Operator, sequences::repeated_removal(removed, asked, spread(rng, 1, 300)))
        }
        3 if nodes >= 5 => (Family::Network, sequences::second_term(rng.random_range(1..=4))),
        4 => (Family::Slow, sequences::late_leader(rng.random_range(0..5_000))),
        5 if nodes >= 2 => {
            (Family::Process, sequences::lonely_leader(nodes, rng.random_range(4_000..12_000)))
        }
        6 => {
            let (writes, down) = (spread(rng, 2, 40), spread(rng, 20, 3_000));
            (Family::Power, sequences::crash_in_snapshot(writes, fault::loss(rng), down))
        }
        _ => no_proof(rng),
    }
}
