//! The effects of stopping brokers, and the count of partitions below the minimum ISR.

use std::collections::BTreeSet;

use super::{Cluster, id};
use crate::Forecast;
use crate::StopEffect::{self, BelowMinIsr, Offline};

/// Four brokers, and the topic `t` with the minimum ISR 2.
fn cluster(replicas: &[u32], isr: &[u32]) -> Cluster {
    let mut cluster = Cluster::of(4);
    cluster.topic("t", &[replicas]);
    cluster.set_config("min.insync.replicas", "2");
    cluster.alter("t", isr).unwrap();
    cluster
}

/// The effect on `t`, and whether it is unavoidable.
fn harm(cluster: &Cluster, broker: u32) -> Option<(StopEffect, bool)> {
    let found = Forecast::of(&cluster.state, &[id(broker)].into(), &BTreeSet::new());
    found.partitions.first().map(|it| (it.effect, it.unavoidable))
}

#[test]
fn harm_is_unavoidable_only_if_a_full_isr_would_not_lessen_it() {
    assert_eq!(harm(&cluster(&[1, 2, 3], &[1, 2, 3]), 1), None);
    assert_eq!(harm(&cluster(&[1, 2, 3], &[1, 2]), 1), Some((BelowMinIsr, false)));
    assert_eq!(harm(&cluster(&[1, 2], &[1, 2]), 1), Some((BelowMinIsr, true)));
    assert_eq!(harm(&cluster(&[1, 2], &[1]), 1), Some((Offline, false)));
    assert_eq!(harm(&cluster(&[1], &[1]), 1), Some((Offline, true)));
}

#[test]
fn a_move_may_end_just_before_the_stop() {
    let mut cluster = cluster(&[1, 2, 3], &[1, 3]);
    cluster.reassign("t", Some(&[1, 2, 4])).unwrap();
    assert_eq!([2, 4].map(|it| harm(&cluster, it)), [None, Some((BelowMinIsr, false))]);
}

#[test]
fn a_replica_that_a_move_adds_raises_the_effective_minimum() {
    let mut cluster = cluster(&[1], &[1]);
    assert_eq!(cluster.state.min_isr().below_count(), 0);
    cluster.reassign("t", Some(&[2])).unwrap();
    assert_eq!(cluster.state.min_isr().below_count(), 1);
    assert_eq!(harm(&cluster, 1), Some((Offline, false)));
}

#[test]
fn a_cut_list_has_the_true_totals_and_the_avoidable_partitions() {
    let mut cluster = cluster(&[1, 2, 3, 4], &[1, 2, 3]);
    cluster.topic("a", &[&[1, 2][..]; 150]);
    let found = Forecast::of(&cluster.state, &[id(1), id(2)].into(), &BTreeSet::new());
    assert_eq!((found.offline, found.below_min_isr, found.unavoidable), (150, 1, 150));
    assert_eq!((found.partitions.len(), found.partitions[0].topic.as_str()), (100, "t"));
}
