//! Tests of the bytes of commands and replies. `recorded_frames` in the controller has those that
//! releases have written.

use bytes::Bytes;
use yakt_base::author::{Author, Via};
use yakt_base::codec::{DecodeError, decode_versioned, encode_versioned};
use yakt_base::machine::command::Unfit;

use super::*;
use crate::stored::{decode, encode};
use crate::{KRAFT_VERSION, KafkaClusterId, Outcome, RecordOffset};

/// The command that turned Kafka mode on in version 2.
pub(super) fn enabling_of_version_2() -> Bytes {
    let fields = encode_versioned(&(KafkaClusterId::of(Uuid::from_u128(7)), true));
    [&[5, 4, 2, 0], &fields[1..]].concat().into()
}

#[test]
fn a_command_has_the_form_of_its_sender() {
    let broker = Incarnation { broker_id: id(9), broker_epoch: RecordOffset::ZERO };
    let (fence, retire) = (Command::FenceBroker(broker), Command::Retire(9));
    let author = Author { via: Via::Kafka, name: "n".to_owned(), address: "a".to_owned() };
    let signed = |it: Submission| Submission { author: Some(author.clone()), ..it };
    let trusted = Submission::trusted(fence.clone());
    let cases: [(Submission, u32, &[u8]); 6] = [
        (fence.clone().into(), 1, &[4, 6, 9, 0]),
        (trusted.clone(), 2, &[5, 4, 2, 3, 6, 9, 0]),
        (signed(trusted), 3, &[5, 4, 3, 3, 6, 9, 0, 2, 1, b'n', 1, b'a']),
        (signed(fence.into()), 3, &[5, 4, 3, 27, 6, 9, 0, 2, 1, b'n', 1, b'a']),
        (retire.clone().into(), 2, &[5, 4, 2, 2, 9]),
        (signed(retire.into()), 3, &[5, 4, 3, 2, 9, 2, 1, b'n', 1, b'a']),
    ];
    for (submission, version, bytes) in cases {
        assert_eq!(encode(&submission, version - 1), Err(Unfit::TooNew(version)));
        assert_eq!(encode(&submission, State::VERSION).as_deref(), Ok(bytes));
        assert_eq!(decode(bytes), Ok(submission));
    }
}

#[test]
fn the_command_of_version_2_for_kafka_mode_is_read_as_its_successor() {
    let cluster_id = KafkaClusterId::of(Uuid::from_u128(7)).to_string();
    let found = Command::Found { cluster_id, level: None, only_if_unused: true };
    assert_eq!(decode(&enabling_of_version_2()), Ok(found.into()));
}

#[test]
fn other_bytes_are_refused_with_their_cause() {
    assert!(matches!(decode(&[5, 4, 99, 21]), Err(DecodeError::Unsupported(_))));
    let corrupt: [&[u8]; 4] =
        [&[4, 17], &[5, 4, 5, 99], &[5, 4, 3, 3, 27, 6, 9, 0], &[4, 6, 9, 0, 2, 0, 0]];
    for bytes in corrupt {
        assert!(matches!(decode(bytes), Err(DecodeError::Corrupt { .. })), "{bytes:?}");
    }
}

#[test]
fn a_command_without_a_record_gets_the_reply_of_its_version() {
    let reply = |version| {
        let mut cluster = Cluster::default().at_version(version);
        let outcome: Outcome = Ok(cluster.extend(&Command::NoteSilences(vec![])).unwrap());
        let bytes = encode_versioned(&outcome);
        assert_eq!(decode_versioned(&bytes), Ok(outcome));
        bytes
    };
    assert_eq!(reply(4), [&[4, 0, 8, 1, 13], KRAFT_VERSION.as_bytes(), &[1]].concat());
    assert_eq!(reply(5), [4, 0, 9, 1]);
}

#[test]
fn the_bytes_of_a_partition_lack_the_fields_of_lists() {
    let mut cluster = Cluster::of(1);
    cluster.topic("t", &[&[1]]);
    let plain = cluster.first("t");
    let whole = PartitionRecord {
        eligible_leader_replicas: vec![id(2)],
        last_known_leader: Some(id(1)),
        below_min_isr: true,
        ..plain.clone()
    };
    assert_eq!(encode_versioned(&whole), encode_versioned(&plain));
    let json = serde_json::to_string(&whole).unwrap();
    assert_eq!(serde_json::from_str::<PartitionRecord>(&json).unwrap(), whole);
}
