//! `yakt history`, and the lines of the audit log for the same changes.

use serde_json::{Value, json};
use yakt_controller::kafka::protocol::{admin, encode_request, quorum, resource};

use crate::client::Request;
use crate::cluster::{Cluster, Node, wait_for};
use crate::kafka_client::{call, listener};
use crate::procedure::{self, follow, succeeds};
use crate::{scratch_dir, yakt};

fn entries(node: &Node, query: &str) -> Value {
    Request::get(&format!("/get_history?{query}")).ask(node.http).expect(200)["entries"].take()
}

fn wait_for_line(node: &Node, line: &str) {
    wait_for(line, || node.log().contains(line).then_some(()));
}

#[test]
#[ignore = "tier 2"]
fn every_node_names_each_change_once_even_after_a_restart() {
    let mut cluster = Cluster::start(yakt(), scratch_dir(), 3);
    let node = cluster.follower();
    let topic = json!({"name": "orders", "configs": {"retention.ms": "1000"}});
    for status in [201, 409] {
        Request::post("/create_topic", &topic).ask(node.http).expect(status);
    }
    for addr in cluster.addrs() {
        Request::new("DELETE", "/delete_topic/orders").key("once").ask(addr).expect(200);
    }
    wait_for_line(node, r#"action="create_topic" object="topic orders" result="duplicate_topic""#);
    let all = entries(node, "");
    let column = |name: &str| json!([all[0][name], all[1][name], all[2][name]]);
    assert_eq!(column("action"), json!(["delete_topic", "create_topic", null]));
    assert_eq!(column("caller"), json!(["anonymous", "anonymous", null]));
    assert_eq!(entries(node, &format!("before={}", all[0]["id"])), json!([all[1]]));
    assert_eq!(entries(node, &format!("after={}", all[1]["id"])), json!([all[0]]));
    assert_eq!(entries(node, &format!("until={}", all[1]["timestamp"])), json!([all[1]]));
    assert_eq!(entries(node, "since=2020-01-01T00:00:00Z&until=9999-12-31"), all);
    assert_eq!(entries(node, "until=2020-01-01"), json!([]));
    for query in [
        "until=2026-02-30",
        "kind=topics",
        "action=drop",
        "limit=0",
        "limit=1001",
        "before=x",
        "since=x",
    ] {
        Request::get(&format!("/get_history?{query}")).ask(node.http).expect(400);
    }

    assert_eq!(Request::new("POST", "/cluster/snapshot").ask(node.http).status, 204);
    (1..=3).for_each(|id| cluster.kill(id));
    cluster.restart_all();
    cluster.wait_until_whole();
    assert!(cluster.nodes().iter().all(|node| entries(node, "") == all));
    let shown = follow(&mut cluster, "history");
    assert_eq!([0, 1].map(|it| shown[it].lines().count()), [3, 2], "{shown:?}");
    assert!(shown[1].contains("topic orders  retention.ms: 1000 → (none)"), "{shown:?}");
    let row = shown[1].lines().nth(1).expect("the deletion");
    let date = &row[..row.find("UTC").expect("a date") + 3];
    let addr = format!("--addr={}", cluster.node(1).http);
    let quoted = ["history", &addr, "--since", date, "--until", date];
    for args in [quoted.to_vec(), quoted.iter().flat_map(|it| it.split(' ')).collect()] {
        assert!(succeeds(&cluster, &args).contains("delete_topic"), "{args:?}");
    }
    assert!(succeeds(&cluster, &["history", &addr, "--until=1d"]).contains("no change matches"));
    let reversed = procedure::yakt(&cluster, &["history", "--since=1h", "--until=2h"]).output();
    assert_eq!(reversed.unwrap().status.code(), Some(2));
    let wrong = procedure::yakt(&cluster, &["history", "--action", "drop"]).output().unwrap();
    assert_eq!(wrong.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&wrong.stderr).contains("delete_topic"));
}

#[test]
#[ignore = "tier 2"]
fn a_forwarded_change_names_the_client_and_no_secret() {
    let mut cluster = Cluster::plan(yakt(), scratch_dir(), 1);
    let (mut command, kafka) = (cluster.command(1), listener(cluster.node(1)));
    command.arg(format!("--kafka={kafka}"));
    cluster.run(1, command);
    cluster.wait_until_whole();
    let node = cluster.node(1);
    let set = |name: &str, value: &str| {
        let edit = admin::ConfigEdit { name: name.into(), operation: 0, value: Some(value.into()) };
        let all = admin::EditedResource {
            kind: resource::BROKER,
            name: String::new(),
            configs: vec![edit],
        };
        admin::IncrementalAlterConfigsRequest { resources: vec![all], ..Default::default() }
    };
    wait_for("Kafka mode", || {
        (call(kafka, &set("log.retention.ms", "5000")).resources[0].error == 0).then_some(())
    });
    for (name, value) in [("log.retention.ms", "6000"), ("vault.key", "hunter2")] {
        let envelope = quorum::EnvelopeRequest {
            request: encode_request(&set(name, value), 1, 1).into(),
            principal: Some(b"\0\0\x05User\x06al\n\x1bc\0\0".to_vec().into()),
            client_address: vec![127, 0, 0, 7].into(),
        };
        assert_eq!(call(kafka, &envelope).error, 0);
    }
    let all = entries(node, "action=alter_configs");
    let facts = |it: &Value| {
        json!([it["caller"], it["via"], it["changes"][0]["before"], it["changes"][0]["after"]])
    };
    assert_eq!(facts(&all[0]), json!(["User:al\n\x1bc", "broker", null, "[hidden]"]));
    assert_eq!(facts(&all[1]), json!(["User:al\n\x1bc", "broker", "5000", "6000"]));
    assert_eq!(facts(&all[2]), json!(["User:ANONYMOUS", "kafka", null, "5000"]));
    assert_ne!(call(kafka, &admin::UnregisterBrokerRequest { broker_id: 9 }).error, 0);
    wait_for_line(
        node,
        r#"address="127.0.0.7" via="broker" action="alter_configs" object="cluster" result="ok""#,
    );
    wait_for_line(node, r#"request="UnregisterBroker" error_code=102"#);
    for text in [node.log(), succeeds(&cluster, &["history", &format!("--addr={}", node.http)])] {
        assert!(
            text.contains("User:al") && !text.contains("hunter2") && !text.contains('\x1b'),
            "{text}"
        );
    }
}

#[test]
#[ignore = "tier 2"]
fn jobs_cordons_guard_rails_and_repairs_are_in_the_history_and_the_log() {
    let cluster = Cluster::start(yakt(), scratch_dir(), 1);
    let node = cluster.node(1);
    let post = |path, body, status| Request::post(path, &body).ask(node.http).expect(status);
    for id in 1..=3 {
        post(
            "/register_broker",
            json!({"brokerId": id, "brokerHost": "127.0.0.1", "brokerPort": listener(node).port()}),
            201,
        );
    }
    post("/create_topic", json!({"name": "t", "assignments": [[1], [3]]}), 201);
    post("/update_broker", json!({"brokerId": 3, "brokerStatus": "FENCED"}), 200);
    let addr = format!("--addr={}", node.http);
    let run = |line: &str| succeeds(&cluster, &line.split(' ').chain([&*addr]).collect::<Vec<_>>());
    for (line, action, object, change) in [
        ("guard-rails protect t", "alter_guard_rails", "cluster", "protected topic: (none) → t"),
        ("brokers repair 3 --yes", "repair_partitions", "topic t", "t-1 leader (unclean)"),
        (
            "brokers drain 1 --detach --throttle 1MB",
            "drain_brokers",
            "broker 1",
            "job 1: (none) → running",
        ),
        ("jobs throttle 1 2MB", "alter_job", "job 1", "throttle: 1000000 → 2000000"),
        ("jobs cancel 1", "alter_job", "job 1", "job 1: running → cancelled"),
        ("brokers uncordon 1 2", "uncordon_brokers", "broker 1,2", "cordoned broker: 1 → (none)"),
    ] {
        run(line);
        let shown = run("history --limit 1");
        assert!(
            ["anonymous", action, object, change].iter().all(|it| shown.contains(it)),
            "{shown}"
        );
        wait_for_line(node, &format!("action={action:?} object={object:?} result=\"ok\""));
    }
    assert!(run("history --broker 2").contains("uncordon_brokers"));
    let typo =
        procedure::yakt(&cluster, &["history", "--topic=typo", &format!("--addr={}", node.http)])
            .output();
    assert_eq!(String::from_utf8_lossy(&typo.unwrap().stderr), "no change matches\n");
    wait_for_line(node, r#"unclean election partition="t-1""#);
}
