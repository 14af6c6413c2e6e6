//! Replicas end where an operator expects them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Value, json};

use crate::client::{Request, Response};
use crate::cluster::{Cluster, wait_for, within};

/// A session timeout that no test outlasts, in milliseconds.
const HOUR_MS: u32 = 3_600_000;

/// One node. It is not shared, because placement depends on all brokers.
struct Site(Cluster);

impl Site {
    /// Brokers 1 to `brokers` without sessions. Broker n is in rack n modulo `racks`.
    fn start(brokers: u64, racks: Option<u64>) -> Self {
        let site = Self(Cluster::start(crate::yakt(), crate::scratch_dir(), 1));
        for id in 1..=brokers {
            let rack = racks.map(|racks| format!("r{}", id % racks)).unwrap_or_default();
            site.register(id, &json!({"rackId": rack}));
        }
        site
    }

    fn get(&self, path: &str) -> Response {
        Request::get(path).ask(self.0.node(1).http)
    }

    fn post(&self, path: &str, body: &Value) -> Response {
        Request::post(path, body).ask(self.0.node(1).http)
    }

    /// Sends a write that must succeed. Returns the fields of the answer's record.
    fn write(&self, path: &str, body: &Value) -> Value {
        let answer = self.post(path, body);
        assert!(answer.status < 300, "{path}: {}", answer.text());
        answer.json()["fields"].clone()
    }

    fn register(&self, id: u64, more: &Value) -> Value {
        let mut body = json!({"brokerId": id, "brokerHost": "b.example", "brokerPort": 9092});
        for (name, value) in more.as_object().expect("an object") {
            body[name] = value.clone();
        }
        self.write("/register_broker", &body)
    }

    fn broker(&self, id: u64) -> Value {
        self.get(&format!("/get_broker_by_id/{id}")).expect(200)["fields"].clone()
    }

    fn set(&self, id: u64, status: &str) {
        self.write("/update_broker", &json!({"brokerId": id, "brokerStatus": status}));
    }

    fn heartbeat(&self, id: u64, want_fence: bool, want_shut_down: bool) {
        let body = json!({"brokerId": id, "brokerEpoch": self.broker(id)["brokerEpoch"],
            "wantFence": want_fence, "wantShutDown": want_shut_down});
        self.post("/broker_heartbeat", &body).expect(200);
    }

    /// Creates the topic `t` with counts. Returns its UUID.
    fn create(&self, partitions: u32, factor: u32) -> Value {
        let body = json!({"name": "t", "partitions": partitions, "replicationFactor": factor});
        self.write("/create_topic", &body)["topicUUID"].clone()
    }

    /// Creates the topic `t` with these replicas. Returns its UUID.
    fn assign(&self, assignments: &Value) -> Value {
        let body = json!({"name": "t", "assignments": assignments});
        self.write("/create_topic", &body)["topicUUID"].clone()
    }

    fn partitions(&self) -> Vec<Value> {
        let image = self.get("/client_mgmt/0").expect(200);
        let records = image["records"]["PartitionRecord"].as_array().expect("a list");
        records.iter().map(|record| record["fields"].clone()).collect()
    }

    /// The number of partitions that each of the brokers 1 to `brokers` leads.
    fn led(&self, brokers: u64) -> Vec<usize> {
        let mut led = BTreeMap::<String, usize>::new();
        for partition in self.partitions() {
            *led.entry(partition["leader"].to_string()).or_default() += 1;
        }
        let uuids = (1..=brokers).map(|id| self.broker(id)["internalUUID"].to_string());
        uuids.map(|uuid| led.get(&uuid).copied().unwrap_or(0)).collect()
    }

    /// The request with which `leader` reports a new ISR of `partition`.
    fn alteration(&self, partition: &Value, leader: u64, isr: &[u64]) -> Value {
        json!({
            "topicUUID": partition["topicUUID"], "partitionId": partition["partitionId"],
            "brokerId": leader, "brokerEpoch": self.broker(leader)["brokerEpoch"], "ISR": isr,
            "leaderEpoch": partition["leaderEpoch"], "partitionEpoch": partition["partitionEpoch"],
        })
    }

    /// Creates partitions that prefer broker 1. Broker 2 leads them, although both are in sync.
    fn unbalance(&self, partitions: usize) -> Value {
        let topic = self.assign(&json!(vec![[1, 2]; partitions]));
        self.set(1, "FENCED");
        self.set(1, "ALIVE");
        for partition in self.partitions() {
            self.write("/alter_partition", &self.alteration(&partition, 2, &[1, 2]));
        }
        assert_eq!(self.led(2), [0, partitions]);
        topic
    }

    fn metric(&self, name: &str) -> u64 {
        let text = self.get("/metrics").text();
        let value = text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
        value.expect("the metric")
    }

    fn wait_for_line(&self, line: &str) {
        wait_for(line, || self.0.node(1).log().contains(line).then_some(()));
    }
}

#[test]
#[ignore = "tier 2"]
fn all_other_brokers_share_the_leaderships_of_a_fenced_one() {
    let site = Site::start(6, None);
    site.create(180, 3);
    assert_eq!(site.led(6), [30; 6]);
    site.set(1, "FENCED");
    assert_eq!(site.led(6), [0, 36, 36, 36, 36, 36]);
}

#[test]
#[ignore = "tier 2"]
fn every_rack_gets_a_replica_while_one_is_fenced() {
    let site = Site::start(6, Some(3));
    site.set(3, "FENCED");
    site.set(6, "FENCED");
    site.create(12, 3);
    for partition in site.partitions() {
        let replicas = partition["replicas"].as_array().expect("a list").iter();
        let racks: BTreeSet<_> = replicas.map(|id| id.as_u64().expect("an id") % 3).collect();
        assert_eq!(racks.len(), 3, "{partition}");
    }
    assert_eq!(site.led(6), [3, 3, 0, 3, 3, 0]);
}

#[test]
#[ignore = "tier 2"]
fn growth_considers_the_existing_partitions() {
    let site = Site::start(6, None);
    let topic = site.create(1, 2);
    for count in 2..=12 {
        site.write("/create_partitions", &json!({"topicUUID": topic, "partitions": count}));
    }
    assert_eq!(site.led(6), [2; 6]);
}

#[test]
#[ignore = "tier 2"]
fn a_request_is_placed_although_its_assignments_exceed_a_command() {
    let site = Site::start(8, None);
    site.create(10_000, 8);
    assert_eq!(site.led(8), [1_250; 8]);
}

#[test]
#[ignore = "tier 2"]
fn a_cancel_restores_the_replicas_after_two_moves_and_a_restart() {
    let mut site = Site::start(9, None);
    let topic = site.assign(&json!([[2, 3, 1]]));
    let target =
        |replicas: Value| json!({"topicUUID": topic, "partitionId": 0, "replicas": replicas});
    site.write("/reassign_partition", &target(json!([4, 5, 6])));
    site.write("/reassign_partition", &target(json!([7, 8, 9])));
    let snapshot = Request::new("POST", "/cluster/snapshot").ask(site.0.node(1).http);
    assert!(snapshot.status < 300, "{}", snapshot.text());
    site.0.kill(1);
    site.0.restart(1);
    site.0.wait_until_whole();
    let cancelled = site.write("/reassign_partition", &target(Value::Null));
    assert_eq!(cancelled["replicas"], json!([2, 3, 1]));
}

#[test]
#[ignore = "tier 2"]
fn a_late_isr_change_does_not_admit_a_new_incarnation() {
    let site = Site::start(2, None);
    site.assign(&json!([[1, 2]]));
    site.write("/alter_partition", &site.alteration(&site.partitions()[0], 1, &[1]));
    let late = site.alteration(&site.partitions()[0], 1, &[1, 2]);
    site.set(2, "CLOSED");
    site.register(2, &json!({}));
    assert_eq!(site.post("/alter_partition", &late).expect(409)["code"], "stale_partition_epoch");
    assert_eq!(site.partitions()[0]["ISR"], json!([1]));
}

#[test]
#[ignore = "tier 2"]
fn a_preferred_election_is_counted() {
    let site = Site::start(2, None);
    let partitions = json!([{"topicUUID": site.unbalance(2), "partitionId": 0}]);
    site.write("/elect_leaders", &json!({"electionType": "PREFERRED", "partitions": partitions}));
    assert_eq!(site.led(2), [1, 1]);
    assert_eq!(site.metric("yakt_preferred_elections_total"), 1);
}

#[test]
#[ignore = "waits five minutes for the controller's search"]
fn one_search_returns_more_than_a_round_of_preferred_leaders() {
    let site = Site::start(2, None);
    site.unbalance(1_100);
    // The second search begins after ten minutes.
    let all = || (site.metric("yakt_preferred_elections_total") == 1_100).then_some(());
    assert_eq!(within(Duration::from_mins(7), all), Some(()));
    assert_eq!(site.led(2), [1_100, 0]);
    site.wait_for_line("held a round of preferred elections");
}

#[test]
#[ignore = "tier 2"]
fn leaderless_partitions_get_unclean_leaders_once_the_config_allows_it() {
    let site = Site::start(2, None);
    site.set(2, "FENCED");
    site.assign(&json!(vec![[1, 2]; 2_500]));
    site.set(2, "ALIVE");
    site.set(1, "FENCED");
    assert_eq!(site.led(2), [0, 0]);
    let configs =
        json!([{"name": "unclean.leader.election.enable", "operation": "SET", "value": "true"}]);
    let body = json!({"resourceType": "TOPIC", "resourceName": "t", "configs": configs});
    site.write("/alter_configs", &body);
    let all = || (site.metric("yakt_unclean_elections_total") == 2_500).then_some(());
    wait_for("the elections", all);
    assert_eq!(site.led(2), [0, 2_500]);
    site.wait_for_line("held a round of unclean elections");
    site.wait_for_line("unclean elections chose replicas that may lack records");
    let named = || site.0.node(1).log().matches("unclean election partition=\"t-").count();
    wait_for("a line for each partition", || (named() == 2_500).then_some(()));
}

#[test]
#[ignore = "tier 2"]
fn a_repeated_registration_updates_the_address() {
    let site = Site::start(0, None);
    let uuid = "3f2b1c9e-9d1f-4a53-8a0b-5c1d7b9f2e10";
    let at = |host| json!({"internalUUID": uuid, "sessionTimeoutMs": HOUR_MS, "brokerHost": host});
    let mut expected = site.register(1, &at("old.example"));
    assert_eq!(site.register(1, &at("old.example")), expected);
    expected["brokerHost"] = json!("new.example");
    expected["epoch"] = json!(1);
    assert_eq!(site.register(1, &at("new.example")), expected);
    assert_eq!(site.broker(1), expected);
}

#[test]
#[ignore = "tier 2"]
fn fencing_does_not_end_a_controlled_shutdown() {
    let site = Site::start(0, None);
    for id in [1, 2] {
        site.register(id, &json!({"sessionTimeoutMs": HOUR_MS}));
    }
    // Broker 2 never reports progress beyond its registration, so broker 1 may not stop.
    let behind = json!({"brokerId": 2, "brokerEpoch": 1, "metadataOffset": 2});
    site.post("/broker_heartbeat", &behind).expect(200);
    site.heartbeat(1, false, false);
    site.assign(&json!([[1]]));
    for (want_fence, want_shut_down, status) in
        [(false, true, "UNFENCED"), (true, false, "FENCED"), (false, false, "UNFENCED")]
    {
        site.heartbeat(1, want_fence, want_shut_down);
        let broker = site.broker(1);
        assert_eq!(broker["brokerStatus"], status);
        assert_eq!(broker["inControlledShutdown"], true);
    }
    assert_eq!(site.led(1), [0]);
}

#[test]
#[ignore = "tier 2"]
fn a_new_cluster_chooses_its_feature_levels() {
    let site = Site::start(0, None);
    let level = |level: u32| json!({"name": "metadata.version", "featureLevel": level, "allowDowngrade": true});
    site.write("/update_feature", &level(20));
    let features = json!({"metadata.version": {"min": 7, "max": 20},
        "group.version": {"min": 1, "max": 1}, "transaction.version": {"min": 1, "max": 2}});
    site.register(1, &json!({"sessionTimeoutMs": HOUR_MS, "features": features}));
    assert_eq!(site.post("/update_feature", &level(19)).expect(409)["code"], "lossy_downgrade");
}
