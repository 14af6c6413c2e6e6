//! A full quota refuses new objects, and allows replacing existing ones. The objects are those of
//! `tests/formats/kafka_commands.py`.

use std::net::SocketAddr;

use serde_json::{Value, json};
use yakt_controller::kafka::protocol::resource::{BROKER, CLIENT_METRICS, GROUP, TOPIC};
use yakt_controller::kafka::protocol::security::{self, acl};
use yakt_controller::kafka::protocol::{admin, code};

use crate::client::Request;
use crate::kafka_client::call;
use crate::kafka_settings::forward;
use crate::recorded::Recording;

/// Kafka's errors for a replacement, and for growth.
const ONLY_THE_FIRST: [i16; 2] = [code::NONE, code::POLICY_VIOLATION];

fn full(kind: &str) -> Recording {
    let mut recording = Recording::unpack(&format!("5/0.3.0/{kind}"));
    recording.start([crate::yakt(); 3], &["--quota=1K"]);
    recording
}

/// Whether the quota admits the request. No other refusal may occur.
fn fits(recording: &Recording, path: &str, body: &Value) -> bool {
    let answer = Request::post(path, body).ask(recording.cluster.follower().http);
    assert!(answer.status < 300 || answer.json()["code"] == "quota_exceeded", "{}", answer.text());
    answer.status < 300
}

#[test]
#[ignore = "tier 2"]
fn a_full_quota_allows_replacements_over_http() {
    let full = full("http");
    let get = |path| Request::get(path).ask(full.cluster.node(1).http).expect(200)["fields"].take();
    let set = |name| {
        let configs = json!([{ "name": name, "operation": "SET", "value": "604800000" }]);
        let body =
            json!({ "resourceType": "TOPIC", "resourceName": "placed-10", "configs": configs });
        fits(&full, "/alter_configs", &body)
    };
    assert_eq!(["retention.ms", "segment.ms"].map(set), [true, false]);

    // Partition 0 is moving. Partition 1 has the replicas 12, 11 and 14.
    let topic = get("/get_topic_by_name/placed-10")["topicUUID"].take();
    let moves = [(0, &[11, 24][..]), (1, &[14, 11, 12]), (1, &[14]), (1, &[24])].map(|(id, to)| {
        fits(
            &full,
            "/reassign_partition",
            &json!({ "topicUUID": topic, "partitionId": id, "replicas": to }),
        )
    });
    assert_eq!(moves, [true, true, true, false]);

    let mut broker = json!({ "brokerId": 99, "brokerHost": "moved", "brokerPort": 1, "sessionTimeoutMs": 60_000 });
    assert!(!fits(&full, "/register_broker", &broker));
    broker["brokerId"] = json!(11);
    broker["internalUUID"] = get("/get_broker_by_id/11")["internalUUID"].take();
    assert!(fits(&full, "/register_broker", &broker));
}

#[test]
#[ignore = "tier 2"]
fn a_full_quota_allows_replacements_in_kafka_mode() {
    let full = full("kafka");
    // carol has one mechanism, and a short salt.
    let set = |name| fits(&full, "/alter_scram_user", &json!({ "name": name, "password": "new" }));
    assert_eq!(["alice-10", "carol-10", "dave"].map(set), [true, true, false]);
    let leader = full.lead(full.cluster.leader());
    assert_security_is_replaced(leader);
    assert_configs_are_replaced(leader);
}

fn assert_security_is_replaced(leader: SocketAddr) {
    let password = |name: &str| {
        let (name, salt, salted_password) = (name.to_owned(), vec![1; 64].into(), "new".into());
        let upsertions = vec![security::ScramUpsertion {
            name,
            mechanism: 2,
            iterations: 16_384,
            salt,
            salted_password,
        }];
        call(leader, &security::AlterUserScramCredentialsRequest { deletions: vec![], upsertions })
            .users[0]
            .error
    };
    assert_eq!(["alice-10", "dave"].map(password), ONLY_THE_FIRST);

    let allow = |name: &str| {
        let acls = vec![security::AclBinding {
            resource_type: acl::TOPIC,
            name: name.to_owned(),
            pattern: acl::LITERAL,
            principal: "User:alice".to_owned(),
            host: "*".to_owned(),
            operation: acl::READ,
            permission: acl::ALLOW,
        }];
        call(leader, &security::CreateAclsRequest { acls }).results[0].error
    };
    assert_eq!(["name-10", "other"].map(allow), ONLY_THE_FIRST);

    let limit = |ip: &str| {
        let entity =
            vec![security::EntityPart { kind: "ip".to_owned(), name: Some(ip.to_owned()) }];
        let (name, value_bits) =
            ("connection_creation_rate".to_owned(), 1e6_f64.to_bits().cast_signed());
        let changes = vec![security::QuotaChange { name, value_bits, removes: false }];
        let entries = vec![security::QuotaEntry { entity, changes }];
        call(leader, &security::AlterClientQuotasRequest { entries, validate_only: false }).entries
            [0]
        .error
    };
    assert_eq!(["192.0.2.10", "192.0.2.99"].map(limit), ONLY_THE_FIRST);
}

fn assert_configs_are_replaced(leader: SocketAddr) {
    let [set, append, subtract] = [0, 2, 3];
    let edit = |kind, owner: &str, name: &str, operation, value: &str| {
        let configs = vec![admin::ConfigEdit {
            name: name.to_owned(),
            operation,
            value: Some(value.to_owned()),
        }];
        let resources = vec![admin::EditedResource { kind, name: owner.to_owned(), configs }];
        let request = admin::IncrementalAlterConfigsRequest { resources, validate_only: false };
        // Only a broker may pass on a listener's password.
        forward(leader, "ANONYMOUS", &request, 1).resources[0].error
    };
    let password = "listener.name.outer.ssl.key.password";
    for (kind, owners, name, operation, value) in [
        (TOPIC, ["placed-10", "spread-10"], "segment.ms", set, "604800000"),
        (BROKER, ["11", "12"], password, set, "a much longer password"),
        (BROKER, ["11", "12"], "plugin.setting", set, "a longer value"),
        (GROUP, ["group-10", "other"], "consumer.session.timeout.ms", set, "55000"),
        (CLIENT_METRICS, ["metrics-10", "other"], "metrics", append, "more."),
        (CLIENT_METRICS, ["metrics-10", "other"], "metrics", subtract, "more."),
    ] {
        let errors = owners.map(|owner| edit(kind, owner, name, operation, value));
        assert_eq!(errors, ONLY_THE_FIRST, "{name}");
    }
    let lengthen = |len| edit(BROKER, "11", password, set, &"x".repeat(len));
    assert_eq!([256, 257].map(lengthen), ONLY_THE_FIRST);

    let replace_all = |names: &[&str]| {
        let config = |name: &&str| admin::NamedValue {
            name: (*name).to_owned(),
            value: Some("90000".to_owned()),
        };
        let configs = names.iter().map(config).collect();
        let resources =
            vec![admin::WholeResource { kind: TOPIC, name: "placed-10".to_owned(), configs }];
        call(leader, &admin::AlterConfigsRequest { resources, validate_only: false }).resources[0]
            .error
    };
    assert_eq!(
        [&["retention.ms"][..], &["flush.ms", "segment.ms"]].map(replace_all),
        ONLY_THE_FIRST
    );
}
