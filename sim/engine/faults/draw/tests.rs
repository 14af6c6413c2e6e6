use crate::fixture::SYSTEM;

use super::*;
use crate::faults::Step;
use crate::record::hosts::NODES;

const THEME: Theme = Theme {
    name: "swarm",
    duration: (Duration::from_secs(20), Duration::from_mins(1)),
    duration_long: None,
    operations_max: 100,
    families: Family::ALL,
    all_on: false,
    nodes: NODES,
    is_varied: false,
};

#[test]
fn a_schedule_follows_from_its_seed_and_survives_json() {
    let schedule = THEME.draw(SYSTEM, 7);
    assert_eq!(schedule, THEME.draw(SYSTEM, 7));
    assert_ne!(schedule.faults, THEME.draw(SYSTEM, 8).faults);
    let json = serde_json::to_string(&schedule).unwrap();
    assert_eq!(serde_json::from_str::<Schedule>(&json).unwrap(), schedule);
}

#[test]
fn a_hundred_seeds_draw_every_kind_of_fault_and_leave_families_out() {
    let schedules: Vec<_> = (0..100).map(|seed| THEME.draw(SYSTEM, seed)).collect();
    let kinds: std::collections::BTreeSet<String> = schedules
        .iter()
        .flat_map(|schedule| &schedule.faults)
        .filter_map(|planned| serde_json::to_value(&planned.fault).ok())
        .filter_map(|fault| fault.as_object().and_then(|fault| fault.keys().next().cloned()))
        .collect();
    assert_eq!(kinds.len(), 37, "{kinds:?}");
    assert!(schedules.iter().any(|schedule| schedule.faults.len() < 3));
}

#[test]
fn faults_last_to_the_end_of_long_runs() {
    let long = Duration::from_hours(2);
    let theme = Theme { duration: (long, long), ..THEME };
    let schedules: Vec<_> = (0..100).map(|seed| theme.draw(SYSTEM, seed)).collect();
    let faulty = schedules.iter().filter(|schedule| schedule.faults.len() > 10);
    let last = faulty.map(|schedule| schedule.faults.iter().map(|fault| fault.at).max().unwrap());
    let last: Vec<_> = last.collect();
    let late = last.iter().filter(|at| **at > 7_200_000 * 2 / 3).count();
    assert!(last.len() > 80 && late * 10 > last.len() * 9, "{late} of {}", last.len());
}

#[test]
fn the_lead_of_clocks_stays_below_the_lifetime_of_keys() {
    let ahead = |schedule: Schedule| {
        let clocks = schedule.settings.clock_millis.clone();
        let apart = clocks.iter().max().unwrap() - clocks.iter().min().unwrap();
        let jumps = schedule.faults.iter().map(|planned| match planned.fault {
            Fault::Jump { millis, .. } => millis.max(0),
            _ => 0,
        });
        apart + jumps.sum::<i64>()
    };
    let most = (0..300).map(|seed| ahead(THEME.draw(SYSTEM, seed))).max().unwrap();
    // Once the limit is reached, each further jump adds 1 ms.
    let bound = CLUSTER_TIME_AHEAD_MAX_MILLIS + i64::try_from(FAULTS_MAX).unwrap();
    assert!((CLUSTER_TIME_AHEAD_MAX_MILLIS..=bound).contains(&most), "{most}");
}

#[test]
fn spans_spread_over_their_whole_range() {
    let mut rng = SeededRng::new(1);
    let drawn: Vec<_> = (0..1_000).map(|_| spread(&mut rng, 10, 10_000)).collect();
    assert!(drawn.iter().all(|span| (10..=10_000).contains(span)));
    assert!(drawn.iter().filter(|span| **span < 100).count() > 150);
    assert!(drawn.iter().filter(|span| **span > 1_000).count() > 150);
}

#[test]
fn faults_are_drawn_for_the_nodes_that_exist() {
    let theme = Theme { is_varied: true, ..THEME };
    let mut largest = 0;
    for schedule in (0..300).map(|seed| theme.draw(SYSTEM, seed)) {
        let nodes = schedule.settings.nodes;
        for Planned { fault, .. } in schedule.faults {
            let (target, step) = match fault {
                Fault::AtStep { of: Some(target), step, .. } => (target, Some(step)),
                Fault::Kill { target, .. } | Fault::Pause { target, .. } => (target, None),
                _ => continue,
            };
            if let Target::Node(id) = target {
                assert!(id <= nodes, "node {id} of {nodes}");
                largest = largest.max(id);
            }
            let leads = target == Target::Leader || nodes == 1;
            assert!(!leads || step != Some(StepKind::Truncated));
        }
    }
    assert!(largest > NODES, "no fault for the nodes of large clusters");
}

fn drawn(scenario: &str) -> Schedule {
    crate::play::find(SYSTEM, scenario).unwrap().draw(7).unwrap()
}

fn parsed(schedule: &impl serde::Serialize) -> serde_json::Result<Schedule> {
    Schedule::parse(&serde_json::to_string(schedule).unwrap())
}

#[test]
fn a_second_list_of_faults_is_refused_with_the_command_that_converts_it() {
    let mut file = serde_json::json!(drawn("swarm"));
    file["later_faults"] = serde_json::json!([{"at": 5000, "fault": "restore"}]);
    let refusal = parsed(&file).unwrap_err().to_string();
    assert!(refusal.contains("jq '.faults += [.later_faults[]"), "{refusal}");
}

#[test]
fn a_restore_inside_another_fault_is_refused() {
    let steps = vec![Step::Nodes(Fault::Meanwhile(Box::new(Fault::RestoreBackup)))];
    let of_upgrade = Schedule { upgrade: Some(steps.clone()), ..drawn("swarm") };
    let mut of_fault = drawn("swarm");
    of_fault.add(0, steps);
    for schedule in [of_upgrade, of_fault] {
        assert!(parsed(&schedule).unwrap_err().to_string().contains("cannot be a step"));
    }
}

#[test]
fn an_upgrade_has_the_steps_of_its_file_and_otherwise_those_of_its_seed() {
    let schedule = drawn(UPGRADE);
    assert!(schedule.upgrade.iter().flatten().any(|step| matches!(step, Step::Activate { .. })));
    assert_eq!(parsed(&schedule).unwrap(), schedule);
    let of_seed = parsed(&Schedule { upgrade: None, ..schedule.clone() }).unwrap();
    assert_eq!(of_seed.upgrade, Some(draw_upgrade(&schedule)));
    let without_steps = Schedule { upgrade: Some(Vec::new()), ..schedule };
    assert_eq!(parsed(&without_steps).unwrap(), without_steps);
}
