//! The wait for the last full ISR, and the minimums in the brokers' files.

use super::losses::{LEVELS, Start};
use super::*;
use crate::{Command, ElectionRule, JobChange, Mandate, UnregisterBroker};

const ORDERS: [[u32; 3]; 6] = [[1, 2, 3], [1, 3, 2], [2, 1, 3], [2, 3, 1], [3, 1, 2], [3, 2, 1]];

impl Cluster {
    fn may_be_led(&self) -> bool {
        self.leader().is_some() || self.vacancy().mandate.is_some()
    }

    fn outlast_sessions(&mut self) {
        self.clock += 60_000_000;
    }
}

/// The ISR shrinks slowly, so the last `minimum` brokers that stop are its last full one.
#[test]
fn every_order_of_starts_waits_for_the_full_isr_or_for_one_member_without_a_crash() {
    for (level, minimum) in LEVELS.into_iter().flat_map(|level| [1, 2, 3].map(|it| (level, it))) {
        for (stops, starts) in ORDERS.into_iter().flat_map(|stops| ORDERS.map(|it| (stops, it))) {
            let mut stopped = Cluster::founded(level, &[1, 2, 3]);
            stopped.set_config("min.insync.replicas", &minimum.to_string());
            for broker in stops {
                stopped.outlast_sessions();
                stopped.stop(&[broker]);
            }
            let members = &stops[3 - minimum..];
            for clean in 0..=3 {
                let (mut cluster, case) = (stopped.clone(), (level, minimum, stops, starts, clean));
                for (place, broker) in starts.into_iter().enumerate() {
                    cluster
                        .start(broker, if broker == clean { Start::Clean } else { Start::Unclean });
                    let running = &starts[..=place];
                    let is_intact = members.contains(&clean) && running.contains(&clean);
                    let is_whole = members.iter().all(|it| running.contains(it));
                    // Without eligible replicas, the last member stays in the ISR until it returns.
                    let is_blocked = level == LEVELS[0] && !running.contains(&stops[2]);
                    assert_eq!(
                        cluster.may_be_led(),
                        is_whole || (is_intact && !is_blocked),
                        "{case:?}"
                    );
                    if cluster.may_be_led() {
                        cluster.guess();
                        assert_eq!(cluster.first("t").recovering, !is_intact, "{case:?}");
                        assert!(!is_intact || cluster.leader() == Some(clean), "{case:?}");
                        break;
                    }
                }
            }
        }
    }
}

#[test]
fn brokers_that_lose_power_together_are_awaited_even_under_a_minimum_of_one() {
    for (level, nodes_fail) in LEVELS.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        let mut cluster = Cluster::founded(level, &[1, 2]);
        cluster.set_config("min.insync.replicas", "1");
        cluster.outlast_sessions();
        cluster.stop(&[1]);
        if nodes_fail {
            cluster.extend(&Command::NoteSilences(vec![(cluster.session(2), 8_000)])).unwrap();
            cluster.outlast_sessions();
            cluster.extend(&Command::NoteSilences(vec![(cluster.session(2), 9_000)])).unwrap();
        }
        cluster.stop(&[2]);
        cluster.start(2, Start::Unclean);
        assert!(!cluster.may_be_led());
        cluster.start(1, Start::Unclean);
        assert_eq!(cluster.vacancy().mandate, Some(Mandate::Crash));
    }
}

#[test]
fn the_leaders_cancel_of_a_move_keeps_a_member_of_the_full_isr() {
    for level in LEVELS {
        let mut cluster = Cluster::founded(level, &[1]);
        cluster.reassign("t", Some(&[2, 3])).unwrap();
        cluster.report_isr(&[1, 2]);
        cluster.stop(&[2]);
        let (topic, partition_id, broker, reason) = (topic("t"), nth(0), id(3), String::new());
        let cancel = JobChange::CancelMove { topic, partition_id, broker, reason };
        cluster.extend(&Command::Job(cancel)).unwrap();
        assert_eq!(numbers(&cluster.first("t").replicas), [1, 2], "{level}");
    }
}

#[test]
fn a_removal_a_new_disk_and_kafkas_rule_each_end_the_wait() {
    let removal = Command::UnregisterBroker(UnregisterBroker { broker: id(2).into(), epoch: None });
    let ends: [&dyn Fn(&mut Cluster); 3] =
        [&|it| drop(it.run(removal.clone()).unwrap()), &|it| it.enrol(2, Start::NewDisk), &|it| {
            it.enrol(2, Start::Unclean);
            assert!(!it.may_be_led());
            it.extend(&Command::SetElectionRule(ElectionRule::Kafka)).unwrap();
        }];
    for (level, end) in LEVELS.into_iter().flat_map(|level| ends.map(|it| (level, it))) {
        let mut cluster = Cluster::founded(level, &[1, 2]);
        cluster.stop(&[2, 1]);
        cluster.start(1, Start::Unclean);
        assert!(!cluster.may_be_led());
        end(&mut cluster);
        assert!(cluster.may_be_led());
    }
}

#[test]
fn a_sole_replica_and_an_unfenced_one_wait_for_nothing() {
    for level in LEVELS {
        let mut sole = Cluster::founded(level, &[1]);
        sole.stop(&[1]);
        sole.start(1, Start::Unclean);
        let mut paused = Cluster::founded(level, &[1, 2]);
        paused.stop(&[2, 1]);
        paused.run(Command::UnfenceBroker(paused.session(1))).unwrap();
        assert_eq!([sole.leader(), paused.leader()], [Some(1); 2]);
    }
}

#[test]
fn after_an_upgrade_all_replicas_are_awaited() {
    let mut cluster = Cluster::founded(LEVELS[0], &[1, 2, 3]).at_version(4);
    cluster.stop(&[3, 2, 1]);
    cluster.state.upgrade_to(Timestamp::from_micros(cluster.clock), 5);
    for (broker, may_be_led) in [(1, false), (2, false), (3, true)] {
        cluster.start(broker, Start::Unclean);
        assert_eq!(cluster.may_be_led(), may_be_led);
    }
}

#[test]
fn eligible_replicas_begin_with_the_highest_minimum_of_all_files() {
    let mut cluster = Cluster::default();
    let found = Command::Found { cluster_id: "c".into(), level: None, only_if_unused: true };
    cluster.extend(&found).unwrap();
    (1..=3).for_each(|broker| cluster.start(broker, Start::Unclean));
    for (broker, minimum) in [(1, 1), (2, 2), (3, 1)] {
        assert!(cluster.extend(&Command::TurnOnEligible).is_err());
        cluster.read_file(broker, minimum);
    }
    cluster.extend(&Command::TurnOnEligible).unwrap();
    assert_eq!((cluster.state.keeps_elr(), cluster.state.min_isr().cluster_default()), (true, 2));
}
