//! The meaning of Kafka's records.

use proptest::prelude::*;
use proptest::sample::subsequence;

use super::*;
use crate::kafka::protocol::batch::RawBatch;

fn begin() -> LogRecord {
    LogRecord::BeginTransaction(records::TransactionRecord::default())
}

fn abort() -> LogRecord {
    LogRecord::AbortTransaction(records::TransactionRecord::default())
}

fn rule(id: u128) -> LogRecord {
    LogRecord::Acl(records::AclRecord {
        id: Uuid::from_u128(id),
        pattern: 3,
        permission: 2,
        ..Default::default()
    })
}

fn remove_rule(id: u128) -> LogRecord {
    LogRecord::RemoveAcl(records::RemoveAclRecord { id: Uuid::from_u128(id) })
}

fn clear_elr(topic: &str) -> LogRecord {
    LogRecord::ClearElr(records::ClearElrRecord { topic: topic.into() })
}

#[test]
fn only_whole_batches_below_the_high_watermark_are_applied() {
    let mut shadow = Shadow::new();
    let bytes = shadow.bytes(1, &[no_op(), no_op()]);
    for length in 0..bytes.len() {
        shadow.pending.extend(bytes.slice(..length)).unwrap();
    }
    shadow.pending.extend(bytes.clone()).unwrap();
    for (high_watermark, end) in [(7, 6), (8, 8)] {
        shadow.store(high_watermark).unwrap();
        assert_eq!(shadow.state.kafka_position(), Position { epoch: 1, end });
    }
    assert!(shadow.pending.extend(bytes).unwrap_err().contains("cannot follow"));
}

#[test]
fn each_change_raises_the_partition_epoch_and_each_named_leader_the_leader_epoch() {
    let mut shadow = Shadow::new();
    shadow
        .commit(&[
            change(|it| it.isr = Some(vec![3, 1])),
            change(|it| it.leader = 1),
            change(|_| ()),
        ])
        .unwrap();
    let expected = records::PartitionRecord {
        isr: vec![3, 1],
        partition_epoch: 3,
        leader_epoch: 1,
        ..partition(&[1, 2, 3])
    };
    assert_eq!(shadow.partition(), expected);
}

#[test]
fn clearing_eligible_leaders_changes_only_partitions_that_have_some() {
    let mut shadow = Shadow::new();
    shadow
        .commit(&[
            change(|it| (it.isr, it.elr) = (Some(vec![1]), Some(vec![2]))),
            clear_elr("other"),
        ])
        .unwrap();
    assert_eq!(shadow.partition().elr, Some(vec![2]));
    let before = shadow.state.next_offset();
    shadow.commit(&[clear_elr(""), clear_elr("t")]).unwrap();
    assert_eq!((shadow.partition().elr, shadow.partition().partition_epoch), (None, 2));
    assert!(shadow.state.batches_from(before).is_none(), "a watcher must get a diff");
}

#[test]
fn a_transaction_takes_effect_at_its_end_and_a_takeover_aborts_an_open_one() {
    let (mut shadow, new) = (Shadow::new(), Uuid::max());
    shadow.commit(&[begin(), topic("new", new)]).unwrap();
    assert_eq!(shadow.state.next_offset().get(), 6);
    shadow
        .commit(&[
            abort(),
            begin(),
            change(|_| ()),
            LogRecord::EndTransaction(records::NoOpRecord {}),
        ])
        .unwrap();
    shadow.commit(&[begin(), topic("new", new)]).unwrap();
    shadow.take_over();
    assert_eq!((shadow.state.topic(&new), shadow.partition().partition_epoch), (None, 1));
    assert_eq!(shadow.log(14)[0].decode(), Ok(abort()));
}

#[test]
fn unknown_types_versions_and_fields_are_refused() {
    for (value, named) in [
        (&[1, 99, 0, 0][..], "type 99, version 0"),
        (&[1, 20, 1, 0], "type 20, version 1"),
        (&[1, 20, 0, 1, 5, 0], "unknown field"),
    ] {
        let records = vec![EncodedRecord { control: None, value: value.into(), ends_batch: true }];
        let error =
            Shadow::new().pending.push(RawBatch { offset: 6, epoch: 1, records }).unwrap_err();
        assert!(error.contains(named) && error.contains("offset 6"), "{error}");
    }
}

#[test]
fn a_partition_from_before_log_directories_is_read() {
    let one = [2, 0, 0, 0, 1];
    let value =
        [&[1, 3, 0][..], &[0; 4], TOPIC.as_bytes(), &one, &one, &[1, 1], &one[1..], &[0; 9]]
            .concat();
    let record = EncodedRecord { control: None, value: value.into(), ends_batch: true };
    let mut shadow = Shadow::new();
    shadow.commit(&[record.decode().unwrap()]).unwrap();
    assert_eq!(
        shadow.partition(),
        records::PartitionRecord { directories: vec![Uuid::nil()], ..partition(&[1]) }
    );
}

#[test]
fn a_batch_with_a_record_beyond_a_limit_changes_nothing() {
    let wide = LogRecord::Partition(partition(&(1..=65).collect::<Vec<_>>()));
    let error = Shadow::new().commit(&[fence(1, 1), wide]).unwrap_err();
    assert_eq!(error, "at offset 7, partition 0 of t: it has 65 replicas, more than 64");
}

#[test]
fn a_batch_larger_than_a_command_reaches_readers_unchanged() {
    let mut shadow = Shadow::new();
    let records: Vec<_> =
        (0..100).map(|n| config(2, "t", &format!("c{n}"), &"v".repeat(3_000))).collect();
    let original = RawBatch::split(&mut shadow.bytes(1, &records)).unwrap().unwrap().records;
    shadow.commit(&records).unwrap();
    shadow.take_over();
    assert!(shadow.log(6).starts_with(&original));
}

#[test]
fn objects_that_yakt_would_not_create_survive_a_takeover() {
    let mut shadow = Shadow::new();
    let odd = [
        LogRecord::Partition(records::PartitionRecord {
            isr: vec![],
            leader: -1,
            elr: Some(vec![7]),
            last_known_elr: Some(vec![7]),
            leader_epoch: 40,
            ..partition(&[7, 8])
        }),
        config(2, "missing", "retention.ms", "1"),
        config(2, "t", "segment.bytes", "14"),
        config(4, "1", "listener.name.a.ssl.key.password", "hunter2"),
        LogRecord::ProducerIds(records::ProducerIdsRecord {
            broker_id: 1,
            broker_epoch: 1,
            next_id: 5_000,
        }),
    ];
    shadow.commit(&odd).unwrap();
    shadow.take_over();
    assert!(odd.iter().chain([&broker(2, 2)]).all(|record| shadow.image().contains(record)));
    assert_eq!(
        (shadow.state.brokers().count(), shadow.state.feature_level("group.version")),
        (3, 0)
    );
    assert!(!format!("{:?}", shadow.state).contains("hunter2"));
}

#[test]
fn an_earlier_incarnation_of_a_broker_may_return_from_version_4() {
    let first_process_as = |id| {
        let LogRecord::RegisterBroker(it) = broker(id, 7) else { unreachable!() };
        let incarnation = Uuid::from_u64_pair(8, 1);
        LogRecord::RegisterBroker(records::RegisterBrokerRecord { incarnation, ..it })
    };
    for (version, id, is_accepted) in [(3, 1, false), (4, 2, false), (4, 1, true)] {
        let mut shadow = Shadow::new();
        shadow.activate(version);
        shadow.commit(&[broker(1, 6)]).unwrap();
        assert_eq!(shadow.commit(&[first_process_as(id)]).is_ok(), is_accepted);
        shadow.take_over();
        assert_eq!(shadow.image().contains(&first_process_as(id)), is_accepted);
    }
}

#[test]
fn an_acl_under_several_ids_lasts_until_its_last_removal() {
    let mut shadow = Shadow::new();
    shadow.commit(&[rule(1), rule(2), rule(3), remove_rule(1)]).unwrap();
    assert!(shadow.image().ends_with(&[rule(2), rule(3)]));
    shadow.take_over();
    assert!(shadow.image().ends_with(&[rule(2)]));
    assert_eq!(shadow.log(0).last().unwrap().decode(), Ok(remove_rule(3)));
}

#[test]
fn a_takeover_finishes_the_fencings_that_kafka_has_begun() {
    for (fenced, leader, isr) in [(&[1][..], 2, &[2, 3][..]), (&[1, 2, 3], -1, &[1])] {
        let mut shadow = Shadow::new();
        shadow.commit(&fenced.iter().map(|id| fence(*id, 1)).collect::<Vec<_>>()).unwrap();
        assert_eq!(shadow.partition(), partition(&[1, 2, 3]), "a shadow elects nobody");
        shadow.take_over();
        assert_eq!((shadow.partition().leader, &shadow.partition().isr[..]), (leader, isr));
    }
}

/// The records by which Kafka keeps eligible replicas, and broker 2 loses the partition's directory.
fn failed_directory(has_elr: bool) -> [LogRecord; 3] {
    let log_dirs = vec![directory(9)];
    [
        level("eligible.leader.replicas.version", has_elr.into()),
        config(2, "t", "min.insync.replicas", "2"),
        LogRecord::BrokerChange(records::BrokerChangeRecord {
            broker_id: 2,
            log_dirs,
            ..Default::default()
        }),
    ]
}

#[test]
fn a_takeover_leaves_no_failed_directory_in_the_way_of_a_complete_replica() {
    type Lists<'a> = (i32, &'a [i32]);
    let cases: [(Lists, &[i32], &[i32], Lists); 5] = [
        // Kafka's leader and ISR, its ELR, the fenced brokers, and the new leader and ISR.
        ((1, &[1, 2, 3]), &[], &[], (1, &[1, 3])),
        ((1, &[1, 2]), &[], &[1], (-1, &[1])),
        ((-1, &[1, 2]), &[], &[1], (-1, &[1])),
        ((-1, &[2]), &[1], &[], (1, &[1])),
        ((-1, &[2]), &[], &[], (-1, &[2])),
    ];
    for ((leader, isr), elr, fenced, expected) in cases {
        let mut shadow = Shadow::new();
        let mut all = Vec::from(failed_directory(!elr.is_empty()));
        all.extend(fenced.iter().map(|id| fence(*id, 1)));
        all.push(change(|it| {
            (it.leader, it.isr, it.elr) = (leader, Some(isr.into()), Some(elr.into()));
        }));
        shadow.commit(&all).unwrap();
        shadow.take_over();
        let found = shadow.partition();
        assert_eq!(((found.leader, &found.isr[..]), found.recovery_state), (expected, 0));
    }
}

#[test]
fn version_3_replays_a_takeover_with_a_failed_directory_unchanged() {
    let mut shadow = Shadow::new();
    shadow.activate(3);
    shadow.commit(&failed_directory(false)).unwrap();
    shadow.take_over();
    assert_eq!(shadow.partition().isr, [1, 2, 3]);
}

#[test]
fn an_unclean_election_of_an_eligible_replica_is_counted_from_version_4() {
    for (version, count) in [(3, 0), (4, 1)] {
        let mut shadow = Shadow::new();
        shadow.activate(version);
        shadow.commit(&failed_directory(true)).unwrap();
        let offline = change(|it| (it.leader, it.isr, it.elr) = (-1, Some(vec![2]), Some(vec![1])));
        let elected = change(|it| {
            (it.leader, it.isr, it.elr, it.recovery_state) = (1, Some(vec![1]), Some(vec![]), 1);
        });
        shadow.commit(&[offline, elected]).unwrap();
        assert_eq!(shadow.state.election_counts().unclean, count);
    }
}

#[test]
fn a_later_snapshot_replaces_everything() {
    let (mut shadow, mut ahead) = (Shadow::new(), Shadow::new());
    ahead
        .commit(&[
            LogRecord::RemoveTopic(records::RemoveTopicRecord { id: TOPIC }),
            topic("t", Uuid::max()),
            broker(1, 8),
        ])
        .unwrap();
    assert!(ahead.load(&shadow.state).is_err());
    shadow.load(&ahead.state).unwrap();
    assert_eq!((shadow.image(), shadow.own().kept_from), (ahead.image(), 9));
}

fn any_record() -> impl Strategy<Value = LogRecord> {
    let list =
        || proptest::option::weighted(0.3, subsequence(vec![1, 2, 3, 4], 0..=3).prop_shuffle());
    let lists = [(); 6].map(|()| list());
    prop_oneof![
        8 => (lists, -2..4, -1..2_i8).prop_map(|(lists, leader, recovery)| change(|it| {
            [it.replicas, it.isr, it.adding, it.removing, it.elr, it.last_known_elr] = lists;
            (it.leader, it.recovery_state) = (leader, recovery);
        })),
        3 => (1..5, -1..2_i8, 0..2_i8, subsequence(vec![directory(1), directory(9)], 0..2)).prop_map(|(broker_id, fenced, in_controlled_shutdown, log_dirs)| {
            LogRecord::BrokerChange(records::BrokerChangeRecord { broker_id, fenced, in_controlled_shutdown, log_dirs, ..Default::default() })
        }),
        1 => (1..5, 0..20_i64).prop_map(|(id, epoch)| broker(id, epoch)),
        1 => (1..5).prop_map(|broker_id| LogRecord::UnregisterBroker(records::UnregisterBrokerRecord { broker_id, broker_epoch: 0 })),
        1 => proptest::sample::select(vec![clear_elr(""), level("eligible.leader.replicas.version", 1), config(2, "t", "min.insync.replicas", "2"), config(2, "t", "unclean.leader.election.enable", "true")]),
    ]
}

proptest! {
    #[test]
    fn any_records_that_a_shadow_accepts_can_be_taken_over(all in proptest::collection::vec(any_record(), 0..30)) {
        let mut shadow = Shadow::new();
        let accepted: Vec<_> = all.into_iter().filter(|it| shadow.commit(std::slice::from_ref(it)).is_ok()).collect();
        shadow.take_over();
        let served: Vec<_> = shadow.log(6).iter().map(|it| it.decode().unwrap()).collect();
        prop_assert!(served.starts_with(&accepted));
    }
}
