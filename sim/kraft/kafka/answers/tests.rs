//! The simulated half of the contract. `tests/kafka/test_contract.py` asks real brokers.

use serde_json::{Value, json};
use yakt_controller::kafka::protocol::admin::ConfigQuery;
use yakt_controller::kafka::protocol::logs::{ReadTopic, SoughtTopic};
use yakt_controller::kafka::protocol::records::PartitionRecord;
use yakt_metadata::Uuid;

use super::super::estate::Estate;
use super::super::release::Release;
use super::*;
use crate::fleet::log::Entry;

const CONTRACT: &str = include_str!("../../../../tests/kafka/contract.json");

/// The broker that the contract describes, with the `twist` of one of its parts.
fn broker(twist: &str) -> Disk {
    let mut estate =
        Estate { has_quota: twist == "quota", has_tier: twist == "tier", ..Estate::PLAIN };
    estate.file.min_isr = 2;
    let (mut disk, own) = (Disk::new(1, Release::NEWEST, estate), (Uuid::max(), 0));
    disk.quirks.is_forbidding = twist == "no rights";
    disk.image.topics.insert(own.0, "t".to_owned());
    disk.image.partitions.insert(
        (own.0, 0),
        PartitionRecord { topic: own.0, leader_epoch: 4, ..Default::default() },
    );
    let mut replica = Replica { led: Some((4, 5)), ..Replica::empty(disk.directories[0]) };
    replica.log.append(
        [(0, 0), (0, 1), (0, 1), (2, 1), (2, 1)].map(|(epoch, value)| Entry { epoch, value }),
    );
    disk.replicas.insert(own, replica);
    disk.process.roles.committed.insert(own, 5);
    disk
}

fn ask(disk: &Disk, question: &Value) -> Value {
    let number = |name: &str, default| question[name].as_i64().unwrap_or(default);
    let small = |name, default| i32::try_from(number(name, default)).unwrap();
    let (name, index, leader_epoch) =
        ("t".to_owned(), small("partition", 0), small("leaderEpoch", 4));
    if let Some(key) = question["setting"].as_str() {
        let resources =
            vec![ConfigQuery { kind: 4, name: "1".into(), keys: Some(vec![key.into()]) }];
        let request =
            DescribeConfigsRequest { resources, wants_synonyms: true, wants_documentation: false };
        let found = disk.settings(&request).resources.remove(0);
        let own = found.configs.iter().flat_map(|it| &it.synonyms).find(|it| it.source == STATIC);
        return json!({ "error": found.error, "inFile": own.map(|it| &it.value) });
    }
    if let Some(timestamp) = question["timestamp"].as_i64() {
        let topics = vec![SoughtTopic {
            name,
            partitions: vec![SoughtOffset { index, leader_epoch, timestamp }],
        }];
        let request = ListOffsetsRequest { replica_id: -2, isolation_level: 0, topics };
        let found = &disk.offsets(&request).topics[0].partitions[0];
        return json!({ "error": found.error, "offset": found.offset });
    }
    let (offset, last_epoch) = (number("offset", i64::MAX), small("lastEpoch", -1));
    let partitions =
        vec![FetchPartition { index, leader_epoch, offset, last_epoch, ..Default::default() }];
    let request = LogFetchRequest {
        replica_id: -3,
        topics: vec![ReadTopic { name, partitions }],
        ..Default::default()
    };
    let answer = disk.batches(&request, false);
    let Some(found) = answer.topics.first().map(|it| &it.partitions[0]) else {
        return json!({ "throttled": answer.throttle_ms > 0 });
    };
    let diverging = (found.diverging.epoch >= 0)
        .then(|| json!([found.diverging.epoch, found.diverging.end_offset]));
    json!({ "error": found.error, "epochEnd": diverging, "records": has_records(found) })
}

#[test]
fn a_simulated_broker_answers_like_a_real_one() {
    let contract: Value = serde_json::from_str(CONTRACT).unwrap();
    for (twist, exchanges) in contract["brokers"].as_object().unwrap() {
        for exchange in exchanges.as_array().unwrap() {
            assert_eq!(ask(&broker(twist), &exchange[0]), exchange[1], "{twist}: {}", exchange[0]);
        }
    }
}
