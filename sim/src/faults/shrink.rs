//! Makes a failing schedule smaller. Delta debugging (Zeller and Hildebrandt, 2002) removes faults
//! and operations. Then the settings are simplified.

use super::{Fault, Schedule, Settings, Step};

/// Runs smaller schedules.
pub(crate) trait Trial {
    /// Whether `schedule` fails in the same way as the original schedule.
    fn fails(&mut self, schedule: &Schedule) -> bool;

    /// Whether there is time for another attempt.
    fn goes_on(&self) -> bool;
}

/// Returns the smallest schedule found that still fails in the same way.
pub(crate) fn shrink(schedule: &Schedule, trial: &mut impl Trial) -> Schedule {
    let mut best = schedule.clone();
    loop {
        let before = size(&best);
        shrink_clients(&mut best, trial);
        shrink_list(&mut best, trial, |it| &mut it.faults);
        shrink_sequences(&mut best, trial);
        for place in 0..step_lists(&mut best).len() {
            shrink_list(&mut best, trial, |it| step_lists(it).swap_remove(place));
        }
        for client in 0..best.clients.len() {
            shrink_list(&mut best, trial, |it| &mut it.clients[client]);
        }
        shrink_settings(&mut best, trial);
        if size(&best) >= before || !trial.goes_on() {
            return best;
        }
    }
}

/// The size of a schedule: its faults and steps, its operations, and its duration in milliseconds.
#[must_use]
pub(crate) fn size(schedule: &Schedule) -> (usize, usize, u64) {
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

/// Tries to remove all operations of one client at a time. The empty clients stay, so the others
/// keep their names.
fn shrink_clients(best: &mut Schedule, trial: &mut impl Trial) {
    for client in 0..best.clients.len() {
        if best.clients[client].is_empty() {
            continue;
        }
        let mut candidate = best.clone();
        candidate.clients[client].clear();
        if trial.goes_on() && trial.fails(&candidate) {
            *best = candidate;
        }
    }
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

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::faults::draw::{Family, Theme};
    use crate::metadata::SYSTEM;
    use crate::record::hosts::NODES;

    /// A schedule fails if its faults include a pause and its operations include a read of a
    /// broker.
    struct PauseAndRead {
        runs: usize,
    }

    impl Trial for PauseAndRead {
        fn fails(&mut self, schedule: &Schedule) -> bool {
            self.runs += 1;
            let pauses =
                schedule.faults.iter().any(|planned| matches!(planned.fault, Fault::Pause { .. }));
            let mut operations = schedule.clients.iter().flatten();
            pauses
                && operations
                    .any(|operation| operation.request["what"].get("read-broker").is_some())
        }

        fn goes_on(&self) -> bool {
            self.runs < 10_000
        }
    }

    #[test]
    fn irrelevant_parts_are_removed() {
        let theme = Theme {
            name: "swarm",
            duration: (Duration::from_mins(1), Duration::from_mins(2)),
            duration_long: None,
            operations_max: 200,
            families: Family::ALL,
            all_on: true,
            nodes: NODES,
            is_varied: false,
        };
        let mut trial = PauseAndRead { runs: 0 };
        let failing = (0..1_000)
            .map(|seed| theme.draw(SYSTEM, seed))
            .find(|schedule| trial.fails(schedule))
            .unwrap();
        let smallest = shrink(&failing, &mut trial);
        assert!(trial.fails(&smallest));
        let (faults, operations, duration) = size(&smallest);
        assert_eq!((faults, operations), (1, 1));
        assert!(duration <= 100, "{duration}");
    }

    #[test]
    fn the_search_ends_when_its_time_is_over() {
        struct Never;
        impl Trial for Never {
            fn fails(&mut self, _: &Schedule) -> bool {
                true
            }
            fn goes_on(&self) -> bool {
                false
            }
        }
        let theme = Theme {
            name: "swarm",
            duration: (Duration::from_secs(20), Duration::from_secs(30)),
            duration_long: None,
            operations_max: 10,
            families: Family::ALL,
            all_on: true,
            nodes: NODES,
            is_varied: false,
        };
        let schedule = theme.draw(SYSTEM, 1);
        assert_eq!(shrink(&schedule, &mut Never), schedule);
    }

    /// Fails as long as the schedule's file has all these words.
    struct Words(&'static [&'static str]);

    impl Trial for Words {
        fn fails(&mut self, schedule: &Schedule) -> bool {
            let file = serde_json::json!([schedule.faults, schedule.upgrade]).to_string();
            self.0.iter().all(|word| file.contains(word))
        }

        fn goes_on(&self) -> bool {
            true
        }
    }

    #[test]
    fn backups_restores_and_upgrades_lose_the_steps_that_a_failure_does_not_need() {
        for (name, words) in
            [("kafka", &["\"backup\"", "restore-backup"][..]), ("upgrade", &["activate"])]
        {
            let scenario = crate::play::find(SYSTEM, name).unwrap();
            let mut drawn = (0..100).filter_map(|seed| scenario.draw(seed));
            let failing = drawn.find(|it| Words(words).fails(it)).unwrap();
            assert_eq!(size(&shrink(&failing, &mut Words(words))).0, words.len());
        }
    }
}
