//! Tests of the mover's decisions.

use serde_json::{Value, json};
use yakt_metadata::{LeaderEpoch, PartitionEpoch, PartitionId, PartitionRecord, Uuid};

use super::*;

fn ids<T: FromIterator<BrokerId>>(numbers: &[u32]) -> T {
    numbers.iter().map(|number| BrokerId::try_from(*number).unwrap()).collect()
}

fn facts(seconds: u64, absent: &[u32]) -> JobFacts {
    let (live, absent): (BTreeSet<_>, BTreeSet<_>) = (ids(&[1, 2, 3, 4, 5]), ids(absent));
    JobFacts {
        now: Duration::from_secs(seconds),
        is_running: true,
        free: 2,
        replan_after: Duration::from_mins(1),
        open: &live - &absent,
        live,
        absent,
        ..JobFacts::default()
    }
}

/// A move from 1,2,3 to 4,5,3.
fn moving(seconds: u64, isr: &[u32], down: &[u32]) -> JobFacts {
    let partition = PartitionRecord {
        partition_id: PartitionId::MIN,
        topic: Uuid::nil(),
        replicas: ids(&[4, 5, 3, 1, 2]),
        isr: ids(isr),
        removing: ids(&[1, 2]),
        adding: ids(&[4, 5]),
        leader: Some(Uuid::nil()),
        partition_epoch: PartitionEpoch::ZERO,
        leader_epoch: LeaderEpoch::ZERO,
        recovering: false,
        eligible_leader_replicas: Vec::new(),
        last_known_leader: None,
        below_min_isr: false,
    };
    let (topic, origin) = ("t".parse().unwrap(), Some(ids(&[1, 2, 3])));
    let (leader, needed, copies) = Default::default();
    let flights =
        vec![Moving { topic, partition, origin, down: ids(down), needed, leader, copies }];
    JobFacts { flights, is_running: false, ..facts(seconds, down) }
}

/// Gives the mover a plan with one move to each of `targets`.
fn plan(mover: &mut Mover, facts: &JobFacts, targets: &[u32], stuck: usize) {
    assert_eq!(mover.next(facts), Step::Plan);
    let moves = targets.iter().map(|to| {
        json!({"topic": "t", "topicUUID": Uuid::nil(), "partitionId": to, "replicas": [1], "target": [to]})
    });
    let plan = json!({
        "offset": 1, "moves": moves.collect::<Value>(), "brokers": [], "more": false,
        "stuck": vec![json!({"topic": "t", "partitionId": 9, "reason": "no room"}); stuck],
        "total": {"moves": targets.len(), "copies": targets.len(), "stuck": stuck},
    });
    mover.adopt(serde_json::from_value(plan).unwrap(), facts, facts.now);
}

fn targets(step: Step) -> Vec<u32> {
    let (Step::Begin(moves) | Step::Redirect(moves)) = step else { panic!("{step:?}") };
    moves.iter().flat_map(|it| &it.target).map(|id| id.get()).collect()
}

#[test]
fn a_short_restart_costs_no_copy() {
    let mut mover = Mover::default();
    for (seconds, down) in [(0, &[5][..]), (59, &[5]), (60, &[]), (61, &[5]), (120, &[5])] {
        assert_eq!(mover.next(&moving(seconds, &[1, 3], down)), Step::Wait, "{seconds}");
    }
    assert_eq!(targets(mover.next(&moving(121, &[1, 3], &[5]))), [4, 1, 3]);
}

#[test]
fn a_member_of_the_last_full_isr_is_not_given_up() {
    let mut mover = Mover::default();
    for seconds in [0, 61] {
        let mut facts = moving(seconds, &[1], &[5]);
        facts.flights[0].needed = ids(&[5]);
        assert_eq!(mover.next(&facts), Step::Wait);
        assert!(facts.flights[0].trouble(facts.replan_after).is_some_and(|it| it.1));
    }
}

#[test]
fn old_replicas_replace_only_those_for_which_a_move_waits() {
    let next = |isr: &[u32], down: &[u32]| {
        Mover::default().next(&JobFacts { replan_after: Duration::ZERO, ..moving(0, isr, down) })
    };
    assert_eq!(targets(next(&[1], &[4, 5])), [1, 2, 3]);
    assert_eq!(targets(next(&[1, 4, 5], &[2, 3])), [4, 5, 1]);
    assert_eq!(next(&[1], &[2, 3]), Step::Wait);
}

#[test]
fn a_job_ends_after_an_empty_plan_and_the_elections() {
    let (mut mover, now) = (Mover::default(), facts(0, &[2]));
    plan(&mut mover, &facts(0, &[]), &[2, 3, 4, 5], 0);
    for expected in [&[3, 4][..], &[5]] {
        assert_eq!(targets(mover.next(&now)), expected);
        mover.note_outcome(Ok(()), now.now);
    }
    assert_eq!(mover.outlook(&now).unwrap().waiting, Some(1));
    let now = facts(60, &[2]);
    plan(&mut mover, &now, &[], 0);
    assert_eq!(mover.next(&now), Step::Elect);
    mover.note_elections();
    assert_eq!(mover.next(&now), Step::End(None));
}

#[test]
fn a_stuck_job_fails_only_when_no_broker_can_return() {
    let mut mover = Mover::default();
    mover.note_elections();
    for now in [facts(0, &[2]), facts(2, &[2]), facts(3, &[])] {
        plan(&mut mover, &now, &[], 1);
        assert_eq!(mover.next(&now), Step::Wait);
        assert!(mover.outlook(&now).unwrap().is_blocked);
    }
    plan(&mut mover, &facts(5, &[]), &[], 1);
    assert_eq!(mover.next(&facts(5, &[])), Step::End(Some("t/9 stays: no room".into())));
}

#[test]
fn refused_moves_are_planned_again_after_a_pause_and_then_reported() {
    let mut mover = Mover::default();
    for (now, reason) in [(facts(0, &[]), None), (facts(2, &[]), Some("no"))] {
        plan(&mut mover, &now, &[2], 0);
        assert_eq!(targets(mover.next(&now)), [2]);
        mover.note_outcome(Err("no".into()), now.now);
        assert_eq!(mover.next(&now), Step::Wait);
        assert_eq!(mover.outlook(&now).unwrap().reason.as_deref(), reason);
    }
}

#[test]
fn a_job_that_knew_sizes_begins_no_copy_without_them() {
    let (mut mover, now) = (Mover::default(), JobFacts { bytes: Some(7), ..facts(0, &[]) });
    plan(&mut mover, &now, &[2], 0);
    assert_eq!(mover.next(&now), Step::Wait);
    assert_eq!(mover.outlook(&now).unwrap().bytes, Some(7));
}

#[test]
fn an_idle_job_waits_for_a_target_that_restarts() {
    for purpose in [Purpose::Move, Purpose::Rebalance] {
        let mut mover = Mover::default();
        plan(&mut mover, &facts(0, &[]), &[2], 0);
        let steps =
            [500, 559, 560].map(|now| mover.next(&JobFacts { purpose, ..facts(now, &[2]) }));
        assert_eq!(steps, [Step::Wait, Step::Wait, Step::Plan]);
    }
}

/// The move of [`moving`], in which broker 5 has copied `stored` bytes, and lacks `left`.
fn copying(seconds: u64, bytes: Option<(u64, u64)>, throttle: Option<u64>) -> JobFacts {
    let mut facts =
        JobFacts { is_running: true, bytes: Some(0), ..moving(seconds, &[1, 3, 4], &[]) };
    let progress = bytes.map(|(stored, left)| CopyProgress { stored, left, fits: true });
    facts.flights[0].leader = ids::<Vec<_>>(&[1]).pop();
    facts.flights[0].copies = vec![Copying { broker: 5.try_into().unwrap(), progress, throttle }];
    facts
}

#[test]
fn a_copy_that_no_longer_fits_is_given_up_immediately() {
    let mut facts = copying(0, Some((1, 9)), None);
    facts.flights[0].copies[0].progress.as_mut().unwrap().fits = false;
    assert_eq!(targets(Mover::default().next(&facts)), [4, 1, 3]);
}

#[test]
fn a_copy_without_progress_is_blocked_with_its_cause() {
    for (later, throttle, cause) in [
        (Some((2, 8)), None, None),
        (
            Some((1, 9)),
            None,
            Some("broker 5 fetches nothing from broker 1; see the logs of both brokers"),
        ),
        (
            Some((1, 9)),
            Some(7),
            Some("the throttle of 7 bytes per second, which other traffic may use up"),
        ),
        (Some((5, 9)), None, Some("producers write faster than broker 5 copies from broker 1")),
        (Some((5, 12)), Some(7), Some("raise the throttle of 7 bytes per second")),
        (None, None, Some("broker 5 no longer reports its disks")),
    ] {
        let mut mover = Mover::default();
        plan(&mut mover, &copying(0, Some((1, 9)), throttle), &[], 0);
        for (seconds, cause) in [(119, None), (120, cause)] {
            let now = copying(seconds, later, throttle);
            assert_eq!(mover.next(&now), Step::Wait);
            let outlook = mover.outlook(&now).unwrap();
            assert_eq!(outlook.is_blocked, cause.is_some(), "{outlook:?}");
            assert!(
                cause.is_none_or(|it| outlook.reason.as_ref().unwrap().ends_with(it)),
                "{outlook:?}"
            );
        }
        let now = copying(240, Some((9, 1)), throttle);
        assert_eq!(mover.next(&now), Step::Wait);
        assert!(!mover.outlook(&now).unwrap().is_blocked);
    }
}

#[test]
fn a_job_waits_for_a_rack_as_long_as_for_a_target() {
    let (mut mover, awaited) = (Mover::default(), ids::<BTreeSet<_>>(&[2]));
    for seconds in [10, 69] {
        let now = facts(seconds, &[2]);
        plan(&mut mover, &now, &[4], 0);
        let adopted = mover.plan.as_mut().unwrap();
        adopted.rest.moves[0].awaited_broker = awaited.first().copied();
        adopted.for_racks.clone_from(&awaited);
        assert_eq!(mover.next(&now), Step::Wait);
        assert!(mover.outlook(&now).unwrap().reason.unwrap().contains("lack its rack"));
    }
    assert_eq!(targets(mover.next(&facts(70, &[2]))), [4]);
}

#[test]
fn a_job_of_healing_begins_nothing_during_a_hold() {
    let mut mover = Mover::default();
    plan(&mut mover, &facts(0, &[]), &[2], 0);
    assert_eq!(mover.next(&JobFacts { hold: Some("many".into()), ..facts(1, &[]) }), Step::Wait);
    assert_eq!(mover.next(&facts(2, &[])), Step::Plan);
}
