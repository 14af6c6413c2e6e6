//! The brokers that new partitions get.

use std::collections::BTreeSet;

use yakt_base::codec::encode_versioned;
use yakt_base::machine::COMMAND_BYTES_MAX;

use super::replay::bytes;
use super::*;
use crate::CreatePartitions;

fn create(partitions: u32, factor: u16, seed: u64) -> Command {
    let (partitions, replication_factor) = (Some(partitions), Some(factor));
    let layout = Some(Layout::Counts { partitions, replication_factor, seed });
    let empty = CreateTopic::empty(topic("t"), "t".parse().unwrap());
    Command::CreateTopic(CreateTopic { layout, ..empty })
}

fn grow(count: u32, seed: u64) -> Command {
    Command::CreatePartitions(CreatePartitions {
        topic: topic("t"),
        count,
        assignments: None,
        seed,
    })
}

/// Brokers 1 to `brokers`. Broker n is in rack n modulo `racks`.
fn in_racks(brokers: u32, racks: u32) -> Cluster {
    let mut cluster = Cluster::default();
    for broker in 1..=brokers {
        let rack_id = format!("r{}", broker % racks).parse().unwrap();
        let change = RegisterBroker { rack_id, ..registration(broker, broker.into()) };
        cluster.run(Command::RegisterBroker(change)).unwrap();
    }
    cluster
}

fn replicas(cluster: &Cluster) -> Vec<Vec<u32>> {
    cluster.state.partitions().map(|partition| numbers(&partition.fields.replicas)).collect()
}

fn led(cluster: &Cluster) -> Vec<usize> {
    let brokers = cluster.state.brokers();
    brokers.map(|broker| cluster.state.partitions_led_by(broker.fields.broker_id)).collect()
}

#[test]
fn all_other_brokers_share_the_leaderships_of_a_fenced_one() {
    for seed in 0..10 {
        let mut cluster = Cluster::of(6);
        cluster.run(create(180, 3, seed)).unwrap();
        assert_eq!(led(&cluster), [30; 6]);
        for broker in 1..=6 {
            let held = cluster.state.partitions_in_sync_on(id(broker));
            assert!((89..=91).contains(&held), "broker {broker} has {held} replicas");
        }
        cluster.set(2, BrokerStatus::Fenced);
        assert_eq!(led(&cluster), [36, 0, 36, 36, 36, 36]);
    }
}

/// Kafka's `TopicCommandTest` has this layout, and fails unless each broker gets nine replicas.
#[test]
fn even_successors_cost_a_broker_at_most_one_replica_and_only_rarely() {
    let is_uneven = |seed: &u64| {
        let mut cluster = in_racks(6, 3);
        cluster.run(create(18, 3, *seed)).unwrap();
        let held = [1, 2, 3, 4, 5, 6].map(|broker| cluster.state.partitions_in_sync_on(id(broker)));
        assert!(held.iter().all(|it| (8..=10).contains(it)), "{held:?}");
        held != [9; 6]
    };
    let uneven = (0..1_500).filter(is_uneven).count();
    assert!((70..=130).contains(&uneven), "{uneven} is not one in 15");
}

#[test]
fn a_fenced_rack_gets_its_replicas_but_no_leader() {
    let mut cluster = in_racks(6, 3);
    cluster.set(3, BrokerStatus::Fenced);
    cluster.run(Command::BeginShutdown(cluster.session(6))).unwrap();
    for fenced in [3, 6] {
        let mut cluster = cluster.clone();
        if fenced == 6 {
            cluster.set(3, BrokerStatus::Closed);
        }
        cluster.run(create(12, 3, 1)).unwrap();
        for partition in cluster.state.partitions() {
            let all = numbers(&partition.fields.replicas);
            assert_eq!(all.iter().map(|id| id % 3).collect::<BTreeSet<_>>().len(), 3, "{all:?}");
            assert_eq!((all[2], &numbers(&partition.fields.isr)[..]), (fenced, &all[..2]));
        }
    }
}

#[test]
fn a_fenced_broker_is_the_last_choice_in_its_rack() {
    let mut cluster = Cluster::of(4);
    cluster.set(4, BrokerStatus::Fenced);
    cluster.run(create(9, 3, 1)).unwrap();
    assert!(replicas(&cluster).iter().all(|list| !list.contains(&4)));
}

#[test]
fn growth_fills_the_brokers_that_lead_least() {
    for seed in 0..10 {
        let mut cluster = Cluster::of(4);
        cluster.topic("t", &[&[1, 2], &[1, 3], &[2, 1]]);
        (4..=8).for_each(|count| drop(cluster.run(grow(count, seed + u64::from(count))).unwrap()));
        assert_eq!(led(&cluster), [2; 4]);
    }
}

#[test]
fn the_seed_chooses_between_equal_brokers() {
    let leader = |seed| {
        let mut cluster = Cluster::of(4);
        cluster.run(create(1, 2, seed)).unwrap();
        replicas(&cluster)[0][0]
    };
    assert_eq!((0..40).map(leader).collect::<BTreeSet<_>>(), [1, 2, 3, 4].into());
}

/// Logs contain commands with counts. So these lists must stay the same in every release.
#[test]
fn each_version_keeps_its_placement() {
    let placed = |version| {
        let mut cluster = in_racks(5, 2).at_version(version);
        cluster.run(create(4, 3, 7)).unwrap();
        cluster.run(grow(6, 8)).unwrap();
        replicas(&cluster)
    };
    assert_eq!(placed(1), [[1, 4, 3], [2, 3, 4], [3, 2, 5], [4, 5, 2], [4, 5, 2], [3, 2, 5]]);
    assert_eq!(placed(2), [[1, 2, 5], [5, 4, 3], [4, 1, 2], [3, 2, 1], [2, 5, 3], [4, 5, 3]]);
}

#[test]
fn the_proposer_places_as_the_machine_does() {
    let mut by_machine = in_racks(6, 3);
    by_machine.set(3, BrokerStatus::Fenced);
    by_machine.set(6, BrokerStatus::Fenced);
    let mut by_proposer = by_machine.clone();
    for (asked, seeded) in [(create(7, 3, 0), create(7, 3, 5)), (grow(20, 0), grow(20, 5))] {
        let placed = by_proposer.state.dry_run().placed(&asked, 5).unwrap();
        assert_eq!(by_proposer.state.dry_run().placed(&placed, 5), None, "it has assignments");
        assert_eq!(by_proposer.run(placed), by_machine.run(seeded));
        assert!(bytes(&by_proposer.state) == bytes(&by_machine.state));
    }
}

#[test]
fn the_proposer_leaves_refusals_to_the_machine() {
    let cluster = Cluster::of(3);
    assert_eq!(cluster.state.dry_run().placed(&create(1, 4, 0), 0), None);
    assert_eq!(cluster.state.dry_run().placed(&grow(2, 0), 0), None);
}

#[test]
fn the_largest_request_is_placed_by_the_proposer_only_if_it_fits() {
    let mut cluster = Cluster::of(200);
    let placed = cluster.state.dry_run().placed(&create(10_000, 3, 0), 0).unwrap();
    assert!(encode_versioned(&placed).len() < COMMAND_BYTES_MAX);
    assert_eq!(cluster.state.dry_run().placed(&create(10_000, 5, 0), 0), None);
    cluster.run(create(10_000, 5, 0)).unwrap();
    assert_eq!(led(&cluster), [50; 200]);
}
