//! Checks that the simulated clients of the metadata use its whole API.

use std::time::Duration;

use yakt_sim::SeededRng;
use yakt_sim_engine::faults::{Fault, Planned, Schedule, Target};
use yakt_sim_engine::play::scenario::Script;
use yakt_sim_engine::play::{Wants, find, play};
use yakt_sim_engine::record::Verdict;
use yakt_sim_engine::record::coverage::Coverage;
use yakt_sim_engine::record::hosts::NODES;
use yakt_sim_kraft::SYSTEM;
use yakt_sim_kraft::contract::SEEDS;
use yakt_sim_kraft::workload::plan::Shape;

/// A schedule with a steady mix of operations. There are no faults, only actions of an
/// operator.
fn calm(seed: u64) -> Schedule {
    let swarm = find(SYSTEM, "swarm");
    let drawn = swarm.and_then(|swarm| swarm.draw(seed)).expect("the swarm is a drawn scenario");
    let duration = Duration::from_secs(40);
    let micros = u64::try_from(duration.as_micros()).expect("40 s fit into 64 bits");
    let shape = Shape::steady(5, micros, NODES);
    let clients = shape.draw(&mut SeededRng::new(seed));
    let clients = clients.iter().map(|client| client.iter().map(Into::into).collect()).collect();
    let faults = [
        Fault::Snapshot { target: Target::Leader },
        Fault::Transfer { to: Target::Node(3) },
        Fault::Remove { target: Target::Node(5), away: 100, wiped: true },
    ];
    let faults = (1..).zip(faults).map(|(at, fault)| Planned { at: 5_000 * at, fault });
    let mut settings = drawn.settings;
    settings.duration_millis = micros / 1_000;
    settings.clock_millis.clear();
    settings.drift_ppm.clear();
    settings.latency_micros = (50, 200);
    settings.disk_micros = (50, 200);
    settings.heartbeat_millis = 100;
    Schedule { settings, faults: faults.collect(), clients, ..drawn }
}

#[test]
fn clients_send_every_operation_and_field_of_the_document() {
    let coverage = Coverage::default();
    let run = |seed| play(SYSTEM, Script::Schedule(Box::new(calm(seed))), Wants::default());
    #[expect(clippy::disallowed_methods, reason = "each run has its own thread anyway")]
    for running in [1, 2, 3].map(|seed| std::thread::spawn(move || run(seed))) {
        let played = running.join().unwrap();
        assert_eq!(played.outcome.verdict, Verdict::Clean);
        coverage.merge(&played.outcome.coverage);
    }
    let is_sent = |point: &String| {
        point.contains(" with ")
            || point.contains(" by ")
            || point.ends_with(" is asked")
            || point.ends_with(" in an envelope")
    };
    let missing: Vec<_> = coverage.missing_points(SYSTEM.points_due(SEEDS));
    let unsent: Vec<_> = missing.into_iter().filter(is_sent).collect();
    assert!(unsent.is_empty(), "clients never send: {unsent:#?}");
}
