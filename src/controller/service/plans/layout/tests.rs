use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;

fn id(number: usize) -> BrokerId {
    u32::try_from(number).unwrap().try_into().unwrap()
}

fn layout(racks: &[usize], drained: Option<usize>, partitions: &[Vec<usize>]) -> Layout {
    sized(racks, drained, partitions, |_| 0)
}

fn sized(
    racks: &[usize],
    drained: Option<usize>,
    partitions: &[Vec<usize>],
    size: impl Fn(usize) -> u64,
) -> Layout {
    let brokers =
        racks.iter().enumerate().map(|(n, rack)| (id(n), Broker::new(*rack, Some(n) != drained)));
    let mut layout = Layout::new(brokers.collect());
    for (place, replicas) in partitions.iter().enumerate() {
        layout.add(0, replicas.iter().copied().map(id).collect(), size(place));
    }
    layout
}

fn copies(layout: &Layout) -> usize {
    let new = |(place, origin): (&usize, &Vec<_>)| {
        layout.replicas(*place).iter().filter(|it| !origin.contains(*it)).count()
    };
    layout.origins.iter().map(new).sum()
}

fn racks_of(layout: &Layout, place: usize) -> usize {
    layout.replicas(place).iter().map(|it| layout.brokers[it].rack).collect::<BTreeSet<_>>().len()
}

#[test]
fn new_brokers_get_their_share_with_the_fewest_copies() {
    let mut layout = layout(&[0, 1, 2, 0, 1, 2], None, &vec![vec![0, 1, 2]; 60]);
    layout.rebalance();
    assert!((0..6).all(|n| (layout.stored(id(n)), layout.led(id(n))) == (30, 10)));
    assert_eq!(copies(&layout), 90);
}

#[test]
fn brokers_with_equal_counts_swap_large_replicas_for_small_ones() {
    let partitions: Vec<_> = (0..20).map(|place| vec![place % 2]).collect();
    let mut layout = sized(&[0, 0], None, &partitions, |place| [1 << 30, 0][place % 2]);
    layout.rebalance();
    assert!((0..2).all(|n| (layout.stored(id(n)), layout.bytes(id(n))) == (10, 5 << 30)));
    assert_eq!(copies(&layout), 10);
}

#[test]
fn a_full_disk_is_no_reason_to_give_up_a_rack() {
    let mut layout = sized(&[0, 1, 0, 1], Some(0), &[vec![0, 1]], |_| 10);
    layout.limit(id(2), 5);
    layout.drain(id(0), |_| true);
    assert_eq!(layout.origin(0), None);
}

const GB: u64 = 1_000_000_000;

/// One topic with a replica of 10 GB for each 10 GB that `stored` names, on disks of `capacities`.
fn disks(capacities: &[u64], stored: &[u64]) -> Layout {
    let each = stored.iter().enumerate().flat_map(|(n, gb)| (0..gb / 10).map(move |_| vec![n]));
    let mut layout = sized(&vec![0; stored.len()], None, &each.collect::<Vec<_>>(), |_| 10 * GB);
    layout.weigh(&capacities.iter().enumerate().map(|(n, gb)| (id(n), gb * GB)).collect());
    layout
}

fn percents(layout: &Layout, capacities: &[u64]) -> Vec<u64> {
    capacities.iter().enumerate().map(|(n, gb)| layout.bytes(id(n)) * 100 / (gb * GB)).collect()
}

#[test]
fn disks_of_different_sizes_get_even_shares() {
    let capacities = [4_000, 4_000, 1_000];
    for (stored, moved) in [([1_200, 1_200, 300], 0), ([960, 960, 970], 64)] {
        let mut layout = disks(&capacities, &stored);
        layout.rebalance();
        let all = percents(&layout, &capacities);
        assert!(all.iter().all(|it| it.abs_diff(all[0]) <= 2), "{all:?}");
        assert_eq!(copies(&layout), moved);
    }
}

#[test]
fn nearly_empty_disks_get_even_numbers_whatever_their_sizes() {
    let mut layout = disks(&[40_000, 40_000, 10_000], &[90, 0, 0]);
    layout.rebalance();
    assert!((0..3).all(|n| layout.stored(id(n)) == 3));
}

#[test]
fn even_numbers_do_not_fill_the_disk_of_a_huge_partition() {
    let partitions: Vec<_> = (0..21).map(|place| vec![usize::from(place > 0)]).collect();
    let mut layout = sized(&[0, 0], None, &partitions, |it| if it == 0 { 60 * GB } else { 3 * GB });
    layout.weigh(&[(id(0), 100 * GB), (id(1), 100 * GB)].into());
    layout.rebalance();
    assert_eq!(copies(&layout), 0);
}

#[test]
fn a_drain_fills_the_other_disks_to_even_shares() {
    let capacities = [4_000, 4_000, 1_000];
    let partitions = vec![vec![0]; 100];
    let mut layout = sized(&[0; 3], Some(0), &partitions, |_| 10 * GB);
    layout.weigh(&capacities.iter().enumerate().map(|(n, gb)| (id(n), gb * GB)).collect());
    layout.drain(id(0), |_| true);
    assert_eq!(percents(&layout, &capacities), [0, 20, 20]);
}

/// Topics with these numbers of partitions, striped over the first three brokers.
fn grown(racks: &[usize], topics: &[usize], factor: usize) -> Layout {
    let mut layout = layout(racks, None, &[]);
    for (topic, count) in topics.iter().enumerate() {
        for first in topic..topic + count {
            layout.add(topic, (first..first + factor).map(|n| id(n % 3)).collect(), 0);
        }
    }
    layout
}

fn spread(counts: impl Iterator<Item = usize> + Clone) -> usize {
    counts.clone().max().unwrap() - counts.min().unwrap()
}

#[test]
fn three_brokers_become_six_and_each_topic_is_even() {
    for (racks, factor) in
        [[0; 6], [0, 1, 2, 0, 1, 2]].iter().flat_map(|it| [(it, 1), (it, 2), (it, 3)])
    {
        let mut layout = grown(racks, &[12, 12, 6, 24, 1, 1, 3, 7], factor);
        layout.rebalance();
        for load in [Load::Replica, Load::Leadership] {
            for topic in &layout.topics {
                assert!(
                    spread((0..6).map(|n| topic.count(load, id(n)))) <= 1,
                    "{racks:?} {factor}"
                );
            }
        }
        assert!(spread((0..6).map(|n| layout.led(id(n)))) <= 1, "{racks:?} {factor}");
        assert!(spread((0..6).map(|n| layout.stored(id(n)))) <= 1, "{racks:?} {factor}");
    }
}

fn clusters() -> impl Strategy<Value = (Vec<usize>, Vec<Vec<usize>>)> {
    (1..4_usize, 4..9_usize).prop_flat_map(|(racks, brokers)| {
        let replicas =
            prop::sample::subsequence((0..brokers).collect::<Vec<_>>(), 1..=3).prop_shuffle();
        (prop::collection::vec(0..racks, brokers), prop::collection::vec(replicas, 0..60))
    })
}

proptest! {
    #[test]
    fn rebalances_come_to_rest_and_make_no_disk_much_fuller(
        (racks, partitions) in clusters(),
        sizes in prop::collection::vec((0..4_usize, 0..40_u64, 0..3_u32), 60),
        capacities in prop::collection::vec(prop::sample::select(vec![500, 1_000, 1_000, 4_000]), 9),
    ) {
        let mut layout = layout(&racks, None, &[]);
        for (replicas, (topic, size, power)) in partitions.iter().zip(sizes) {
            layout.add(topic, replicas.iter().copied().map(id).collect(), size * GB / 10_u64.pow(power));
        }
        let capacities = &capacities[..racks.len()];
        layout.weigh(&capacities.iter().enumerate().map(|(n, gb)| (id(n), gb * GB)).collect());
        layout.spread_racks();
        let fullest = percents(&layout, capacities).into_iter().max().unwrap();
        let is_at_rest = (0..3).any(|_| {
            layout.origins.clear();
            layout.rebalance();
            layout.origins.keys().all(|place| layout.origin(*place).is_none())
        });
        prop_assert!(is_at_rest);
        prop_assert!(percents(&layout, capacities).into_iter().all(|it| it <= fullest + 12));
    }

    #[test]
    fn no_goal_exceeds_the_room_of_a_broker(
        (racks, partitions) in clusters(),
        sizes in prop::collection::vec(0..1_u64 << 32, 60),
        rooms in prop::collection::vec(0..1_u64 << 34, 9),
        goal in 0..3,
    ) {
        let mut layout = sized(&racks, (goal == 0).then_some(0), &partitions, |it| sizes[it]);
        (0..racks.len()).for_each(|n| layout.limit(id(n), rooms[n]));
        match goal {
            0 => layout.drain(id(0), |_| true),
            1 => layout.rebalance(),
            _ => (0..partitions.len()).for_each(|place| layout.grow(place, 4)),
        }
        for (n, room) in rooms.into_iter().enumerate() {
            let is_new = |it: &usize| layout.replicas(*it).contains(&id(n)) && !partitions[*it].contains(&n);
            prop_assert!((0..partitions.len()).filter(is_new).map(|it| sizes[it]).sum::<u64>() <= room);
        }
    }

    #[test]
    fn another_factor_keeps_the_leader_and_uses_the_most_racks((racks, partitions) in clusters(), factor in 1..=4_usize) {
        let mut layout = layout(&racks, None, &partitions);
        for (place, before) in partitions.iter().enumerate() {
            let leader = id(before[before.len() - 1]);
            let possible = racks_of(&layout, place) + factor.saturating_sub(before.len());
            layout.shrink(place, factor, |it| it == leader);
            layout.grow(place, factor);
            prop_assert!(layout.replicas(place).contains(&leader));
            prop_assert_eq!(BTreeSet::from_iter(layout.replicas(place)).len(), factor);
            prop_assert_eq!(racks_of(&layout, place), possible.min(factor).min(BTreeSet::from_iter(&racks).len()));
        }
    }

    #[test]
    fn a_rebalanced_cluster_uses_all_racks_and_needs_no_second_plan((racks, partitions) in clusters()) {
        let mut first = layout(&racks, None, &partitions);
        first.rebalance();
        let count = BTreeSet::from_iter(&racks).len();
        for (place, before) in partitions.iter().enumerate() {
            prop_assert_eq!(BTreeSet::from_iter(first.replicas(place)).len(), before.len());
            prop_assert_eq!(racks_of(&first, place), count.min(before.len()));
        }
        for (a, b) in (0..racks.len()).flat_map(|a| (0..a).map(move |b| (a, b))) {
            prop_assert!(racks[a] != racks[b] || first.stored(id(a)).abs_diff(first.stored(id(b))) <= 1);
        }
        let mut second = Layout { origins: BTreeMap::new(), ..first };
        second.rebalance();
        prop_assert_eq!(copies(&second), 0);
    }

    #[test]
    fn a_drain_copies_each_replica_once_and_keeps_the_racks((racks, partitions) in clusters()) {
        let mut layout = layout(&racks, Some(0), &partitions);
        let (held, before) = (layout.stored(id(0)), (0..partitions.len()).map(|it| racks_of(&layout, it)).collect::<Vec<_>>());
        layout.drain(id(0), |_| true);
        prop_assert_eq!((layout.stored(id(0)), copies(&layout), layout.origins.len()), (0, held, held));
        let left = BTreeSet::from_iter(&racks[1..]).len();
        for (place, before) in before.into_iter().enumerate() {
            prop_assert!(racks_of(&layout, place) >= before.min(left));
            prop_assert_eq!(BTreeSet::from_iter(layout.replicas(place)).len(), partitions[place].len());
        }
    }
}
