//! Makes a failing schedule smaller. Delta debugging (Zeller and Hildebrandt, 2002) removes faults
//! and operations. Then the settings are simplified.
//!
//! A removal changes the timing of everything after it, so it acts like another seed. Take a failure
//! that one seed in five shows. Four of five needless parts then seem to be needed. So the search
//!
//! 1. cuts the end of the run off, which changes nothing before the cut,
//! 2. measures how often other seeds show the failure, and
//! 3. tries each large removal under as many seeds as that rate calls for.

use std::cmp::Reverse;

use super::{Fault, Schedule, Settings, Step};
use crate::load::operation::Operation;

/// The number of other seeds with which the search measures a failure.
const PROBES: usize = 4;

/// The number of seeds for a large removal, by the number of probes that have failed.
const PATIENCE: [usize; PROBES + 1] = [6, 5, 3, 2, 1];

/// A removal is large if it takes at least this share of a list.
const LARGE_PARTS: usize = 8;

/// The end of a run is found to within this share of its length.
const END_PARTS: u64 = 16;

/// Runs smaller schedules.
pub trait Trial {
    /// Whether `schedule` fails in the same way as the original schedule.
    fn fails(&mut self, schedule: &Schedule) -> bool;

    /// Whether there is time for another attempt.
    fn goes_on(&self) -> bool;
}

/// Returns the smallest schedule found that still fails in the same way. It may have another seed.
pub fn shrink(schedule: &Schedule, trial: &mut impl Trial) -> Schedule {
    let (mut best, mut seeds) = (schedule.clone(), Seeds { last: schedule.seed, patience: 1 });
    loop {
        let before = size(&best);
        cut_end(&mut best, trial);
        seeds.measure(&best, trial);
        remove_parts(&mut best, &mut seeds, trial);
        shrink_sequences(&mut best, trial);
        for place in 0..step_lists(&mut best).len() {
            shrink_list(&mut best, trial, |it| step_lists(it).swap_remove(place));
        }
        shrink_settings(&mut best, trial);
        if size(&best) >= before || !trial.goes_on() {
            return best;
        }
    }
}

/// Other seeds for a schedule. They change its timing, but not its faults and operations.
struct Seeds {
    last: u64,
    /// The number of seeds for a large removal.
    patience: usize,
}

impl Seeds {
    fn vary(&mut self, schedule: Schedule) -> Schedule {
        self.last = self.last.wrapping_add(1);
        Schedule { seed: self.last, ..schedule }
    }

    fn measure(&mut self, schedule: &Schedule, trial: &mut impl Trial) {
        let fails = |_: &usize| trial.goes_on() && trial.fails(&self.vary(schedule.clone()));
        self.patience = PATIENCE[(0..PROBES).filter(fails).count()];
    }
}

/// The faults, or the operations of all clients.
#[derive(Clone, Copy)]
enum List {
    Faults,
    Operations,
}

/// The time of an item, its client, and its place in its own list.
type Item = (u64, usize, usize);

impl List {
    /// The items in the order of their times.
    fn items(self, schedule: &Schedule) -> Vec<Item> {
        let mut items: Vec<_> = match self {
            Self::Faults => {
                schedule.faults.iter().enumerate().map(|(place, it)| (it.at, 0, place)).collect()
            }
            Self::Operations => {
                let of_client = |(client, plan): (usize, &Vec<Operation>)| {
                    times(plan)
                        .enumerate()
                        .map(|(place, at)| (at, client, place))
                        .collect::<Vec<_>>()
                };
                schedule.clients.iter().enumerate().flat_map(of_client).collect()
            }
        };
        items.sort_unstable();
        items
    }

    /// `schedule` without `items`. Empty clients stay, so the others keep their names.
    fn without(self, schedule: &Schedule, items: &[Item]) -> Schedule {
        let (mut rest, mut items) = (schedule.clone(), items.to_vec());
        items.sort_unstable_by_key(|(.., place)| Reverse(*place));
        for (_, client, place) in items {
            match self {
                Self::Faults => drop(rest.faults.remove(place)),
                Self::Operations => drop(rest.clients[client].remove(place)),
            }
        }
        rest
    }
}

/// The earliest time of each operation of `plan`, in microseconds.
fn times(plan: &[Operation]) -> impl Iterator<Item = u64> {
    plan.iter().scan(0, |time: &mut u64, operation| {
        *time = time.saturating_add(operation.pause).max(operation.not_before);
        Some(*time)
    })
}

/// Bisects for the earliest end of the faults and the operations at which `best` still fails.
fn cut_end(best: &mut Schedule, trial: &mut impl Trial) {
    let (mut passing, step) = (0, (best.settings.duration_millis / END_PARTS).max(100));
    while best.settings.duration_millis - passing > step && trial.goes_on() {
        let (end, mut candidate) = (passing.midpoint(best.settings.duration_millis), best.clone());
        candidate.settings.duration_millis = end;
        candidate.faults.retain(|planned| planned.at < end);
        for plan in &mut candidate.clients {
            // A client without a next operation would stop sleeping, which changes the run.
            plan.truncate(times(plan).take_while(|time| time / 1_000 < end).count() + 1);
        }
        if trial.fails(&candidate) {
            *best = candidate;
        } else {
            passing = end;
        }
    }
}

/// Removes both lists, then their halves, their quarters, and at last single items. The lists take
/// turns, so that a limit of time leaves neither of them whole.
fn remove_parts(best: &mut Schedule, seeds: &mut Seeds, trial: &mut impl Trial) {
    let mut open = vec![(1, List::Faults), (1, List::Operations)];
    while trial.goes_on()
        && let Some(place) = (0..open.len()).min_by_key(|place| open[*place].0)
    {
        let (parts, list) = &mut open[place];
        let patience = if *parts <= LARGE_PARTS { seeds.patience } else { 1 };
        let has_removed = (0..patience).any(|round| {
            let seeds = Some(&mut *seeds).filter(|_| round > 0);
            remove_each(best, (*list, *parts), seeds, trial)
        });
        // After a removal, the same number of parts is a finer cut of the rest.
        if !has_removed && *parts >= list.items(best).len() {
            open.swap_remove(place);
        } else if !has_removed {
            *parts *= 2;
        }
    }
}

/// Tries to remove each of the `parts` of `list`, the last one first. With `seeds`, each attempt has
/// a new seed.
fn remove_each(
    best: &mut Schedule,
    (list, parts): (List, usize),
    mut seeds: Option<&mut Seeds>,
    trial: &mut impl Trial,
) -> bool {
    let (length, mut has_removed) = (list.items(best).len(), false);
    let part = length.div_ceil(parts).max(1);
    for end in (1..=length).rev().step_by(part) {
        if !trial.goes_on() {
            break;
        }
        let mut candidate = list.without(best, &list.items(best)[end.saturating_sub(part)..end]);
        if let Some(seeds) = &mut seeds {
            candidate = seeds.vary(candidate);
        }
        if trial.fails(&candidate) {
            (*best, has_removed) = (candidate, true);
        }
    }
    has_removed
}

/// The size of a schedule: its faults and steps, its operations, and its duration in milliseconds.
#[must_use]
pub fn size(schedule: &Schedule) -> (usize, usize, u64) {
    let operations = schedule.clients.iter().map(Vec::len).sum();
    let faults = schedule.faults.iter().map(|planned| match &planned.fault {
        Fault::Steps(steps) => steps.len().max(1),
        _ => 1,
    });
    let faults = faults.chain(schedule.upgrade.as_ref().map(Vec::len)).sum();
    (faults, operations, schedule.settings.duration_millis)
}

/// The steps of each fault that has some, and those of the upgrade.
fn step_lists(schedule: &mut Schedule) -> Vec<&mut Vec<Step>> {
    let lists = schedule.faults.iter_mut().filter_map(|planned| match &mut planned.fault {
        Fault::Steps(steps) => Some(steps),
        _ => None,
    });
    lists.chain(&mut schedule.upgrade).collect()
}

/// Removes the items of `list` that are not needed to reproduce the failure.
fn shrink_list<T: Clone>(
    best: &mut Schedule,
    trial: &mut impl Trial,
    list: impl Fn(&mut Schedule) -> &mut Vec<T>,
) {
    let mut candidate = best.clone();
    *list(best) = minimal(list(best).clone(), |items| {
        *list(&mut candidate) = items.to_vec();
        trial.goes_on().then(|| trial.fails(&candidate))
    });
}

/// Removes from each sequence the steps that are not needed to reproduce the failure.
fn shrink_sequences(best: &mut Schedule, trial: &mut impl Trial) {
    for place in 0..best.faults.len() {
        let Fault::Sequence { of, steps } = best.faults[place].fault.clone() else {
            continue;
        };
        let with = |best: &Schedule, steps: &[Fault]| {
            let mut candidate = best.clone();
            candidate.faults[place].fault = Fault::Sequence { of, steps: steps.to_vec() };
            candidate
        };
        let steps =
            minimal(steps, |steps| trial.goes_on().then(|| trial.fails(&with(best, steps))));
        *best = with(best, &steps);
    }
}

/// Sets each setting to its simplest value, if the schedule then still fails. Then halves the
/// duration as long as the schedule still fails.
fn shrink_settings(best: &mut Schedule, trial: &mut impl Trial) {
    let plain: [fn(&mut Settings); 7] = [
        |settings| settings.clock_millis.fill(0),
        |settings| settings.drift_ppm.fill(0),
        |settings| settings.latency_micros = (1_000, 1_000),
        |settings| settings.disk_micros = (100, 1_000),
        |settings| settings.heartbeat_millis = 40,
        |settings| settings.founder_only = false,
        |settings| settings.buggify = 0,
    ];
    for simplify in plain {
        let mut candidate = best.clone();
        simplify(&mut candidate.settings);
        if candidate != *best && trial.goes_on() && trial.fails(&candidate) {
            *best = candidate;
        }
    }
    while trial.goes_on() && best.settings.duration_millis > 100 {
        let mut candidate = best.clone();
        candidate.settings.duration_millis /= 2;
        if !trial.fails(&candidate) {
            return;
        }
        *best = candidate;
    }
}

/// Returns a subset of `items` that still fails. It tries to remove halves, then quarters, and at
/// last single items. `fails` returns `None` to end the search.
///
/// It begins at the end, because a removal leaves the run before it unchanged. The rest of the run
/// gets other random numbers, which a failure that needs a race seldom survives.
pub(crate) fn minimal<T: Clone>(
    mut items: Vec<T>,
    mut fails: impl FnMut(&[T]) -> Option<bool>,
) -> Vec<T> {
    let mut length = items.len();
    while length > 0 {
        let mut end = items.len();
        while end > 0 {
            let start = end.saturating_sub(length);
            let rest = [&items[..start], &items[end..]].concat();
            match fails(&rest) {
                Some(true) => items = rest,
                Some(false) => {}
                None => return items,
            }
            end = start;
        }
        length = if length == 1 { 0 } else { length.min(items.len()).div_ceil(2) };
    }
    items
}
