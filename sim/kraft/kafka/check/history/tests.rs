//! Histories that break the rules of the judge, and answers that stop Kafka.

use std::time::Duration;

use yakt_controller::kafka::protocol::batch::BatchWriter;
use yakt_controller::kafka::protocol::code;
use yakt_controller::kafka::protocol::quorum::{EpochEnd, FetchedPartition, Leader};
use yakt_controller::kafka::protocol::records::{
    FeatureLevelRecord, LogRecord, TopicRecord, Voter, VotersRecord,
};

use super::History;
use crate::kafka::image::Image;
use crate::kafka::kraft::{Replica, Role, Setup, endpoint};
use crate::participants::Participants;

const NODE: i32 = 3_001;

fn topic(name: &str) -> LogRecord {
    LogRecord::Topic(TopicRecord { name: name.to_owned(), ..Default::default() })
}

fn level(level: i16) -> LogRecord {
    LogRecord::FeatureLevel(FeatureLevelRecord { name: "metadata.version".to_owned(), level })
}

fn voters(ids: &[i32]) -> LogRecord {
    let voters = ids
        .iter()
        .map(|id| Voter { id: *id, endpoints: vec![endpoint(*id)], ..Default::default() })
        .collect();
    LogRecord::Voters(VotersRecord { version: 0, voters })
}

/// One of three voters, with uncommitted `records` of epoch 1.
fn replica(id: i32, records: &[LogRecord]) -> Replica {
    let mut setup =
        Setup::of_run(Participants { has_controllers: true, ..Participants::default() });
    setup.controllers = 1..4;
    let mut replica = Replica::new(id, setup);
    replica.log.write(1, records);
    replica
}

fn committing(id: i32, records: &[LogRecord]) -> Replica {
    let mut leader = replica(id, records);
    (leader.role, leader.high_watermark) = (Role::Leader, Some(leader.log.position().end));
    leader
}

fn history(replicas: &[Replica]) -> History {
    let mut history = History::default();
    replicas.iter().try_for_each(|it| history.observe(it)).expect("a legal history");
    history
}

#[track_caller]
fn assert_breaks<T: std::fmt::Debug>(verdict: Result<T, String>, rule: &str) {
    let error = verdict.expect_err(rule);
    assert!(error.contains(rule), "{error}");
}

#[test]
fn a_node_commits_only_between_a_sealed_majority_and_a_handback() {
    let mut history = history(&[replica(3, &[]), replica(1, &[voters(&[NODE])])]);
    assert_breaks(history.shown(1, Image::default()), "one quorum");
    assert_eq!(history.observe(&replica(2, &[voters(&[NODE])])), Ok(()));
    assert_eq!(history.shown(2, Image::default()), Ok(()));
    assert_eq!(history.observe(&replica(3, &[voters(&[NODE]), voters(&[1, 2, 3])])), Ok(()));
    assert_breaks(history.shown(3, Image::default()), "one quorum");
}

#[test]
fn a_seal_within_a_truncated_log_does_not_count() {
    let mut cut = replica(3, &[level(21)]);
    cut.log.truncate(0);
    cut.log.write(1, &[voters(&[NODE])]);
    let mut history =
        history(&[replica(1, &[voters(&[NODE])]), replica(2, &[voters(&[NODE])]), cut]);
    assert_breaks(history.shown(1, Image::default()), "one quorum");
}

#[test]
fn overlooked_voters_count_only_at_a_replica_that_can_stand() {
    let after_a_seal = |id| {
        let mut deaf = replica(id, &[level(21)]);
        deaf.log.truncate(0);
        deaf.log.write(1, &[voters(&[1])]);
        let mut only_voter = replica(1, &[voters(&[1])]);
        only_voter.log.write(2, &[voters(&[NODE])]);
        history(&[only_voter, deaf]).shown(2, Image::default())
    };
    let (broker, former_voter) = (9, 2);
    assert_eq!(after_a_seal(broker), Ok(()));
    assert_breaks(after_a_seal(former_voter), "one quorum");
}

#[test]
fn a_committed_offset_has_one_record_and_one_batch() {
    let mut history = history(&[committing(1, &[level(21)])]);
    assert_breaks(history.observe(&committing(2, &[level(22)])), "one log");
    assert_breaks(history.observe(&committing(3, &[level(21), level(22)])), "one log");
    assert_breaks(history.shown(1, Image::default()), "one log");
}

#[test]
fn a_follower_commits_nothing_before_its_leader() {
    let mut follower = committing(1, &[level(21)]);
    follower.role = Role::Follower;
    assert_breaks(history(&[]).observe(&follower), "uncommitted");
}

#[test]
fn acknowledged_changes_stay() {
    let mut history = history(&[committing(1, &[level(21), topic("a")])]);
    history.is_calm = true;
    assert_breaks(history.check_promises(), "has fenced");
    history.absent.insert("a".into());
    assert_breaks(history.check_promises(), "the deleted");
    history.present.insert("b".into());
    assert_breaks(history.check_promises(), "is missing");
}

#[test]
fn an_epoch_has_one_leader_and_a_shadow_only_reads() {
    let mut history = history(&[]);
    assert_eq!(history.named(&Leader { id: 1, epoch: 2 }), Ok(()));
    assert_breaks(history.named(&Leader { id: NODE, epoch: 2 }), "one leader");
    assert_breaks(history.disturbed("VoteRequest", Duration::ZERO), "only reads");
    history.switching_until = Duration::from_secs(2);
    assert_eq!(history.disturbed("VoteRequest", Duration::from_secs(1)), Ok(()));
    assert_breaks(history.disturbed("VoteRequest", Duration::from_secs(2)), "only reads");
}

#[test]
fn a_replica_stops_where_kafka_does() {
    let hear = |it: &mut Replica, id, epoch| {
        it.hear(code::FENCED_LEADER_EPOCH, &Leader { id, epoch }, (id < NODE).then(|| endpoint(id)))
    };
    let follower = || {
        let mut it = committing(1, &[level(21), level(22)]);
        assert_eq!(hear(&mut it, 2, 2), Ok(false));
        it
    };
    assert_breaks(hear(&mut follower(), 3, 2), "both 2 and 3 lead");
    assert_breaks(hear(&mut follower(), 1, 3), "wrongly named");
    assert_breaks(hear(&mut follower(), NODE, 3), "no endpoint");
    let (empty, mut overlap) = (FetchedPartition::default, BatchWriter::new(1, 1));
    overlap.push(&level(22), 0);
    for (answer, rule) in [
        (FetchedPartition { high_watermark: 1, ..empty() }, "falls"),
        (
            FetchedPartition { diverging: EpochEnd { epoch: 1, end_offset: 1 }, ..empty() },
            "truncate below",
        ),
        (
            FetchedPartition { records: Some(overlap.finish().into()), ..empty() },
            "does not continue",
        ),
    ] {
        assert_breaks(follower().take_records(answer), rule);
    }
}
