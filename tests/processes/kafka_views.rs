//! HTTP and the command line show the state that only Kafka mode has.

use serde_json::{Value, json};
use yakt::metadata::Uuid;
use yakt_controller::kafka::protocol::{brokers, code, controllers, tokens};

use crate::kafka_client::call;
use crate::kafka_settings::{Site, forward};

const NEWEST: &str = "--kafka-release=4.4";

#[test]
#[ignore = "tier 2"]
fn a_partition_with_an_empty_isr_shows_its_eligible_leaders() {
    let site = Site::new(&[NEWEST]);
    let beats = [1, 2, 3].map(|id| site.join(id, 1));
    site.succeeds("configs set brokers min.insync.replicas=2");
    site.succeeds("features set eligible.leader.replicas.version 1");
    site.create("t", &[1, 2, 3]);
    beats.iter().rev().for_each(|beat| site.fence(beat));
    call(site.addr(), &beats[2]);
    let printed = |line| serde_json::from_str::<Value>(&site.succeeds(line)).expect("JSON");
    for list in [
        &site.get("/get_partitions")["records"]["PartitionRecord"],
        &site.get("/describe_topic/t")["records"]["PartitionRecord"],
        &printed("partitions list --json"),
        &printed("topics describe t --json"),
    ] {
        let shown = ["ISR", "eligibleLeaderReplicas", "lastKnownLeader"]
            .map(|name| &list[0]["fields"][name]);
        assert_eq!(json!(shown), json!([[], [1, 2], 1]));
    }
    for line in ["partitions list --unavailable", "topics describe t", "brokers describe 3"] {
        let table = site.succeeds(line);
        assert!(table.contains("ELR  last_leader") && table.contains("OFFLINE  1,2  1"), "{table}");
    }
    site.refuses("health", "1 partition offline");
    site.refuses("partitions elect t", "start broker 1,2,");
    assert!(site.succeeds("partitions elect t --unclean --dry-run").contains("are on broker 1,2."));
    site.refuses("brokers drain 1 --dry-run", "it has no leader");
    assert!(site.succeeds("brokers remove 2 --dry-run").contains("1 partition will be offline"));
}

#[test]
#[ignore = "tier 2"]
fn no_plan_names_a_cordoned_broker() {
    let site = Site::new(&[NEWEST]);
    let mut beats = [1, 2, 3, 4].map(|id| site.join(id, 1));
    for (name, replicas) in [("a", &[1][..]), ("b", &[1]), ("c", &[1]), ("d", &[1]), ("e", &[1, 2])]
    {
        site.create(name, replicas);
    }
    let directory = Uuid::from_u64_pair(2, 0);
    beats[1].cordoned_dirs = Some(vec![directory]);
    assert_eq!(call(site.addr(), &beats[1]).error, code::NONE);
    assert_eq!(site.get("/get_broker_by_id/2")["fields"]["cordonedLogDirs"], json!([directory]));
    assert_eq!(site.succeeds("brokers list").matches(",cordoned").count(), 1);
    assert_eq!(site.succeeds("brokers list --json").matches("cordonedLogDirs").count(), 1);
    assert!(site.succeeds("brokers describe 2").contains("1 of 1 log directories"));
    for (query, count) in [("", 3), ("?drain=1", 4), ("?drain=1,2", 5)] {
        let plan = site.get(&format!("/plan_moves{query}"));
        let moves = plan["moves"].as_array().expect("a list");
        assert_eq!(moves.len(), count, "{plan}");
        assert!(moves.iter().all(|it| !it["target"].to_string().contains('2')), "{plan}");
    }
    site.refuses("brokers drain 1 --dry-run", "e/0 stays: another replica is on a cordoned broker");
}

#[test]
#[ignore = "tier 2"]
fn registered_controllers_and_tokens_are_listed() {
    let folder = crate::scratch::Directory::new(crate::scratch_dir());
    let secret = folder.path().join("secret");
    std::fs::write(&secret, "the key of all delegation tokens").expect("a file");
    let site = Site::new(&[NEWEST, &format!("--kafka-token-secret-file={}", secret.display())]);
    let listeners = vec![brokers::BrokerListener {
        name: "C".into(),
        host: "old".into(),
        port: 9093,
        protocol: 0,
    }];
    call(
        site.addr(),
        &controllers::ControllerRegistrationRequest { id: 100, listeners, ..Default::default() },
    );
    assert_eq!(site.get("/describe_kafka")["registeredControllers"][0]["id"], 100);
    assert!(site.succeeds("kafka status").contains("old:9093"));

    let token = forward(site.addr(), "alice", &tokens::CreateDelegationTokenRequest::default(), 3);
    let expected = json!([{
        "id": token.id, "owner": "User:alice", "requester": "User:alice", "renewers": [],
        "issuedMs": token.issued_ms, "expiresMs": token.expires_ms,
        "expiresMaxMs": token.expires_max_ms,
    }]);
    assert_eq!(site.get("/get_delegation_tokens"), expected);
    assert!(site.succeeds("kafka tokens").contains(&format!("{}  User:alice", token.id)));
    assert!(site.succeeds("features list").contains("eligible.leader.replicas.version"));
}
