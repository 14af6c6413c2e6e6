//! Records that a shadow refuses do not prevent a rescue.

use super::*;
use crate::kafka::migration::fold::Fold;
use crate::kafka::protocol::batch::RawBatch;

/// The usual cluster after `further` records and a rescue, and its omissions.
fn rescued(further: &[LogRecord]) -> (Shadow, String) {
    let mut leader = Shadow::new();
    let mut fold = Fold::new("c", &KafkaOptions::new(""), leader.tick());
    let records = leader.log(0).into_iter().chain(further.iter().map(EncodedRecord::of)).collect();
    fold.batch(RawBatch { offset: 0, epoch: 1, records }).unwrap();
    let (state, omissions) = fold.finish().unwrap();
    leader.state = state;
    leader.state.declare_rescue(1);
    leader.restore();
    leader.run(&Command::Idle).unwrap();
    assert_eq!(leader.state.takeover_obstacles(), [""; 0]);
    (leader, omissions.join("\n"))
}

fn odd_broker(epoch: i64, edit: fn(&mut records::RegisterBrokerRecord)) -> LogRecord {
    let LogRecord::RegisterBroker(mut record) = broker(3, epoch) else { unreachable!() };
    edit(&mut record);
    LogRecord::RegisterBroker(record)
}

#[test]
fn an_omitted_config_is_reported_until_its_deletion() {
    let long = "n".repeat(300);
    for (kind, owner, name) in [
        (4, "", "a b"),
        (4, "1", ""),
        (4, "+1", "a"),
        (2, "t", &long),
        (2, "a b", "a"),
        (32, "g", "ä"),
        (16, "m", "a/b"),
        (8, "1", "a"),
    ] {
        let set = || config(kind, owner, name, "hunter2");
        let said = rescued(&[set()]).1;
        assert!(said.contains("is omitted") && !said.contains("hunter2"), "{said}");
        let reset =
            records::ConfigRecord { kind, resource: owner.into(), name: name.into(), value: None };
        assert_eq!(rescued(&[set(), LogRecord::Config(reset)]).1, "");
    }
}

#[test]
fn an_unfit_broker_is_reported_until_its_next_registration() {
    for (odd, lost) in [
        (odd_broker(6, |it| it.rack = Some("r\t".repeat(300))), "its rack"),
        (odd_broker(6, |it| it.listeners[0].name = "A B".into()), "the listener \"A B\""),
        (odd_broker(6, |it| it.listeners[0].port = 0), "the listener"),
        (odd_broker(6, |it| it.listeners = vec![it.listeners[0].clone(); 65]), "the listener"),
        (odd_broker(6, |it| it.log_dirs = (3..300).map(directory).collect()), "log directories"),
    ] {
        let (leader, said) = rescued(std::slice::from_ref(&odd));
        assert!(said.contains("Broker 3 loses") && said.contains(lost), "{said}");
        assert_eq!(leader.partition().isr, [1, 2, 3]);
        assert_eq!(rescued(&[odd, broker(3, 7)]).1, "");
    }
}

#[test]
fn odd_records_of_the_other_kinds_are_rescued() {
    let text = || "a b\0ä".to_owned();
    let (leader, said) = rescued(&[
        broker(3, 6),
        odd_broker(7, |it| it.incarnation = Uuid::from_u64_pair(8, 3)),
        LogRecord::UnregisterBroker(records::UnregisterBrokerRecord {
            broker_id: 2,
            broker_epoch: 2,
        }),
        odd_broker(9, |it| {
            (it.broker_id, it.incarnation, it.log_dirs) =
                (2, Uuid::from_u64_pair(8, 2), vec![directory(2)]);
        }),
        level(&text(), 0),
        topic("a.b", Uuid::from_u128(501)),
        topic("a_b", Uuid::from_u128(502)),
        config(32, &text(), "a", &text()),
        LogRecord::RegisterController(records::RegisterControllerRecord {
            listeners: vec![BrokerListener::default()],
            ..Default::default()
        }),
        LogRecord::Voters(records::VotersRecord {
            version: 0,
            voters: vec![records::Voter::default()],
        }),
        LogRecord::Acl(records::AclRecord {
            host: text(),
            pattern: 3,
            permission: 2,
            ..Default::default()
        }),
        LogRecord::Quota(records::QuotaRecord {
            name: text(),
            value_bits: -1,
            ..Default::default()
        }),
        LogRecord::Token(records::TokenRecord {
            owner: text(),
            expires_ms: -1,
            ..Default::default()
        }),
        LogRecord::Scram(records::ScramRecord {
            name: "u".into(),
            mechanism: 1,
            iterations: -1,
            ..Default::default()
        }),
    ]);
    assert_eq!(said, "A credential of the user \"u\" is omitted, because it has -1 iterations.");
    assert_eq!((leader.state.brokers().count(), leader.state.topic_count()), (3, 3));
}

#[test]
fn a_wide_partition_keeps_its_replicas_in_sync() {
    let assign = |all: Vec<i32>| {
        change(|it| (it.directories, it.replicas) = (Some(partition(&all).directories), Some(all)))
    };
    let mut records = vec![
        broker(4, 6),
        assign((1..=70).rev().collect()),
        change(|it| (it.isr, it.leader) = (Some(vec![4, 1]), 4)),
    ];
    let (leader, said) = rescued(&records);
    let kept = leader.partition();
    assert!(said.starts_with("t-0 keeps 64 of its 70 replicas"), "{said}");
    assert_eq!((kept.replicas.len(), kept.leader, kept.isr), (64, 4, vec![4, 1]));
    assert_eq!(kept.directories, partition(&kept.replicas).directories);

    records.push(assign(vec![4, 1, 5]));
    let (leader, said) = rescued(&records);
    assert_eq!((leader.partition().replicas, said), (vec![4, 1, 5], String::new()));
}
