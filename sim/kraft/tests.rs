//! The schedules of the metadata's scenarios: their files, and how they shrink.

use std::time::Duration;

use rand::RngExt;
use yakt_sim_engine::faults::draw::{Family, Theme};
use yakt_sim_engine::faults::shrink::{Trial, shrink, size};
use yakt_sim_engine::faults::{Fault, Schedule};
use yakt_sim_engine::play;
use yakt_sim_engine::record::hosts::NODES;
use yakt_sim_engine::world::rng::SeededRng;
use yakt_sim_engine::world::trace::fnv1a;

use crate::SYSTEM;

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
        pauses && operations.any(|operation| operation.request["what"].get("read-broker").is_some())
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

/// Like [`PauseAndRead`], but it also needs a race, which one timing in five has. Any change of
/// the schedule draws another timing.
struct Race(PauseAndRead);

impl Trial for Race {
    fn fails(&mut self, schedule: &Schedule) -> bool {
        let timing = SeededRng::new(fnv1a(serde_json::json!(schedule).to_string().as_bytes()));
        self.0.fails(schedule) && { timing }.random_ratio(1, 5)
    }

    fn goes_on(&self) -> bool {
        self.0.runs < 250
    }
}

#[test]
fn a_failure_that_needs_a_race_loses_most_of_its_parts() {
    let scenario = play::find(SYSTEM, "swarm").unwrap();
    let drawn = (0..).filter_map(|seed| scenario.draw(seed));
    let drawn = drawn.filter(|it| (300..2_000).contains(&size(it).1));
    let race = || Race(PauseAndRead { runs: 0 });
    for failing in drawn.filter(|it| race().fails(it)).take(3) {
        let smallest = shrink(&failing, &mut race());
        assert!(race().fails(&smallest));
        let (before, after) = (size(&failing), size(&smallest));
        assert!(after.0 <= 5 && after.1 <= 20, "{before:?} becomes {after:?}");
    }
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
        let scenario = play::find(SYSTEM, name).unwrap();
        let mut drawn = (0..100).filter_map(|seed| scenario.draw(seed));
        let failing = drawn.find(|it| Words(words).fails(it)).unwrap();
        assert_eq!(size(&shrink(&failing, &mut Words(words))).0, words.len());
    }
}

#[test]
fn a_file_keeps_every_fault_in_the_order_of_time() {
    for name in ["standard", "kafka", "takeover"] {
        let schedule = play::find(SYSTEM, name).unwrap().draw(7).unwrap();
        assert!(schedule.faults.is_sorted_by_key(|planned| planned.at));
        assert_eq!(Schedule::parse(&serde_json::to_string(&schedule).unwrap()).unwrap(), schedule);
    }
}

#[test]
fn a_sweep_of_the_drawn_scenarios_has_brokers_and_their_upgrade() {
    for name in ["fleet", "kafka_upgrade"] {
        let scenario = play::find(SYSTEM, name).unwrap();
        assert!(scenario.draw(7).is_some() && !scenario.is_special, "{name}");
    }
}
