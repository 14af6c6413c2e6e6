//! The choice of a source, and the cluster that continues it.

use std::fs;
use std::os::unix::fs::symlink;

use serde_json::json;
use yakt::metadata::Uuid;
use yakt_controller::kafka::protocol::admin::UnregisterBrokerRequest;
use yakt_controller::kafka::protocol::brokers::BrokerHeartbeatRequest;
use yakt_controller::kafka::protocol::records::{LogRecord, PartitionRecord};

use super::{EPOCH, INNER, META, Site, contents, files, registration, topic};
use crate::client::Request;
use crate::cluster::wait_for;
use crate::kafka_client::{call, listener};

#[test]
#[ignore = "tier 2"]
fn the_highest_position_continues_with_skipped_ids_and_running_brokers() {
    let mut site = Site::new();
    site.folder("all/stale").write("quorum-state", r#"{"leaderEpoch":9000000}"#);
    site.folder("all/deposed").append(EPOCH, &[topic("a"), topic("b")].concat());
    site.folder("all/newest").snapshot(8, EPOCH + 1, &[contents(), topic("late").into()].concat());
    let (before, all) =
        (files(&site.path("all")), format!("all/stale all/newest/{INNER} all/deposed"));
    site.says(
        "kafka import all/stale all/deposed --dry-run",
        "all/deposed, because it has the highest offset",
    );
    site.says(
        &format!("kafka import {all} --dry-run"),
        "-0, because its last record has the highest epoch",
    );
    site.says(
        &format!("kafka import {all} --dry-run"),
        "all/deposed has 2 topics that the newest lacks",
    );
    site.rescue(&all);
    assert!(files(&site.path("all")) == before, "a source was changed");

    assert_eq!(site.get("/describe_kafka")["clusterId"], "Zoë's cluster");
    let partition = &site.get("/describe_topic/late")["records"]["PartitionRecord"][0]["fields"];
    assert!(
        ["leaderEpoch", "partitionEpoch"].iter().all(|it| partition[it].as_u64() > Some(1_000_000))
    );
    let ids = Request::post("/allocate_producer_ids", &json!({ "brokerId": 1, "brokerEpoch": 1 }));
    assert!(
        ids.ask(site.0.node(1).http).json()["fields"]["firstProducerId"].as_u64() > Some(1 << 50)
    );
    let beat = BrokerHeartbeatRequest {
        broker_id: 1,
        broker_epoch: 1,
        last_offset: 7,
        ..Default::default()
    };
    let answer = call(listener(site.0.node(1)), &beat);
    assert!(answer.error == 0 && !answer.is_fenced, "{answer:?}");

    // Only a broker that has missed records may have missed the end of a move.
    for (epoch, end, must_restart) in [(EPOCH + 1, 8, false), (EPOCH, 6, true), (EPOCH, 10, true)] {
        let snapshot = site.fetch(epoch, end).snapshot;
        assert!(snapshot.epoch > 9_000_000 && snapshot.end_offset > 1 << 50, "{snapshot:?}");
        assert_eq!(
            site.get("/describe_health").to_string().contains("restart broker 1"),
            must_restart
        );
    }
    site.start(2);
    Request::get("/get_topic_by_name/late").ask(site.0.node(2).http).expect(200);
}

#[test]
#[ignore = "tier 2"]
fn a_broker_beyond_the_source_learns_no_epoch_and_a_second_import_takes_it() {
    let mut site = Site::new();
    site.folder("stale");
    site.folder("current").append(EPOCH, &topic("late"));
    site.rescue("stale");
    for (epoch, end) in [(EPOCH, 8), (EPOCH + 1, 5)] {
        let answer = site.fetch(epoch, end);
        assert_eq!(
            (answer.leader.id, answer.leader.epoch, answer.snapshot.end_offset),
            (-1, epoch, -1)
        );
    }
    wait_for("the remedy", || site.0.node(1).log().contains("yakt kafka import").then_some(()));
    site.refuses("kafka import node-1", "in use");
    site.run("backup first");
    site.refuses("kafka export out --controllers 9@h.invalid:1 --dry-run", "waits for broker 1");
    site.0.kill(1);
    site.refuses("kafka import node-1 current", "may lack changes");
    site.says("kafka import node-1 current --again --dry-run", "continues from current");
    site.refuses("kafka import stale current --again", "import without --again");
    fs::remove_dir_all(site.path("node-1")).expect("a directory");
    site.rescue("first --lost 1");
    assert_eq!([6, 8].map(|end| site.fetch(EPOCH, end).snapshot.end_offset > 0), [true, false]);
    site.0.kill(1);
    fs::remove_dir_all(site.path("node-1")).expect("a directory");
    site.rescue("stale current");
    assert!(site.fetch(EPOCH, 8).snapshot.end_offset > 0);
}

#[test]
#[ignore = "tier 2"]
fn two_histories_are_told_apart_without_a_common_broker_or_partition() {
    let changes: [fn(&Site); 2] = [
        |site| {
            let request = UnregisterBrokerRequest { broker_id: 1 };
            assert_eq!(call(listener(site.0.node(1)), &request).error, 0);
        },
        |site| drop(site.run("topics delete orders --yes")),
    ];
    for change in changes {
        let mut site = Site::new();
        site.folder("stale");
        site.folder("refused").append(EPOCH, &topic("late"));
        site.rescue("stale");
        change(&site);
        // An export has the records that a broker of these nodes would have.
        site.run("kafka export out --controllers 9@h.invalid:1 --yes");
        site.refuses("kafka import out/9 refused --data new", "import with --again");
        site.says("kafka import out/9 refused --again --data new", "continues from refused");
    }
}

#[test]
#[ignore = "tier 2"]
fn two_histories_are_told_apart_if_the_first_import_never_knew_the_broker() {
    let mut site = Site::new();
    site.folder("stale");
    let mut refused = site.folder("refused");
    refused.edit(META, |file| {
        *file = String::from_utf8_lossy(file).replace("node.id=1", "node.id=2").into();
    });
    refused.append(EPOCH, &[registration(2, refused.end)]);
    refused.append(EPOCH, &topic("late"));
    site.rescue("stale");
    site.run("kafka export out --controllers 9@h.invalid:1 --yes");
    site.refuses("kafka import out/9 refused --data new", "import with --again");
    site.says("kafka import out/9 refused --again --lost 1 --data new", "continues from refused");
}

#[test]
#[ignore = "tier 2"]
fn a_cancelled_move_keeps_the_replicas_of_both_histories() {
    let mut site = Site::new();
    let [_, LogRecord::Partition(orders)] = topic("orders") else { unreachable!() };
    let on = |second: i32, adding: Vec<i32>| {
        let (replicas, directories) = (vec![1, second], vec![Uuid::nil(); 2]);
        let record = PartitionRecord { replicas, directories, adding, ..orders.clone() };
        [LogRecord::Partition(record)]
    };
    for (broker, name) in [(1, "one"), (2, "two"), (3, "three")] {
        site.folder_of(broker, name).append(EPOCH, &on(3, Vec::new()));
    }
    // Only this history moves the partition to broker 2.
    let mut refused = site.folder_of(1, "refused");
    refused.append(EPOCH, &[on(3, Vec::new()), on(2, vec![2])].concat());
    site.rescue("one two three");
    site.run("kafka export out --controllers 9@h.invalid:1 --yes");
    site.0.kill(1);
    fs::remove_dir_all(site.path("node-1")).expect("a directory");
    site.rescue("out/9 refused two three --again");

    site.run("configs set topic:orders unclean.leader.election.enable=true");
    let replicas = || {
        site.get("/describe_topic/orders")["records"]["PartitionRecord"][0]["fields"]["replicas"]
            .clone()
    };
    let cancel = json!({ "topicUUID": orders.topic, "partitionId": 0, "replicas": null });
    let cancel = || Request::post("/reassign_partition", &cancel).ask(site.0.node(1).http);
    let refusal = cancel().text();
    assert!(refusal.contains("broker 2 would lose its replica"), "{refusal}");
    assert_eq!(replicas(), json!([1, 2, 3]));
    site.run("partitions elect orders 0 --unclean --leader 1 --yes");
    cancel().expect(200);
    assert_eq!(replicas(), json!([1, 3]));
}

#[test]
#[ignore = "tier 2"]
fn beside_a_newer_folder_a_backup_adds_only_tokens_and_the_permanent_id() {
    let mut site = Site::new();
    site.start(1);
    site.run("tokens create reader --role read");
    site.run("configs set brokers log.retention.ms=12345");
    site.run("backup monday");
    let (old, id, last) = (
        site.get("/cluster"),
        site.get("/describe_kafka")["clusterId"].clone(),
        site.fetch(0, 0).snapshot,
    );
    site.0.kill(1);
    site.says("recover node-1 --dry-run", "yakt kafka import");
    site.says("restore monday --data restored", "yakt kafka import");
    fs::remove_dir_all(site.path("node-1")).expect("a directory");

    let broker = site.folder("broker");
    broker.write(META, format!("version=1\nnode.id=1\ncluster.id={}", id.as_str().expect("an id")));
    broker.snapshot(last.end_offset + 10, last.epoch, &contents());
    site.rescue("monday broker");
    site.says("tokens list", "reader");
    site.says("topics list", "orders");
    assert!(!site.run("configs describe brokers").contains("12345"));
    let new = site.get("/cluster");
    assert!(new["permanentId"] == old["permanentId"] && new["clusterId"] != old["clusterId"]);
}

#[test]
#[ignore = "tier 2"]
fn beside_a_newer_folder_a_backup_keeps_the_demand_for_a_restart() {
    let mut site = Site::new();
    site.folder("first").snapshot(8, EPOCH + 1, &contents());
    site.rescue("first");
    let must_restart =
        |site: &Site| site.get("/describe_health").to_string().contains("restart broker 1");
    let last = site.fetch(EPOCH, 6).snapshot;
    assert!(must_restart(&site));
    site.run("backup monday");
    site.folder("broker").snapshot(last.end_offset + 10, last.epoch, &contents());

    // A broker's own copy does not say that the broker has missed records.
    for (sources, is_known) in [("monday broker", true), ("broker", false)] {
        site.0.kill(1);
        fs::remove_dir_all(site.path("node-1")).expect("a directory");
        site.rescue(sources);
        assert_eq!(must_restart(&site), is_known, "{sources}");
    }
}

#[test]
#[ignore = "tier 2"]
fn a_restored_state_is_no_source_until_its_brokers_have_returned() {
    let mut site = Site::new();
    site.folder("kafka");
    site.run("kafka import kafka --data node-1");
    site.run("recover node-1 --yes");
    site.refuses("kafka import node-1", "broker 1 may have newer metadata");
    site.start(1);
    site.refuses(
        "kafka export out --controllers 9@h.invalid:1",
        "broker 1 may have newer metadata",
    );
}

#[test]
#[ignore = "tier 2"]
fn the_backup_of_a_shadow_restores_as_a_shadow() {
    let mut site = Site::new();
    let mut command = site.0.command(1);
    // The port of node 2 is reserved, and closed.
    let [own, other] = [1, 2].map(|id| listener(site.0.node(id)).to_string());
    command.args(["--kafka", &own, "--kafka-shadow", &other]);
    site.0.run(1, command);
    site.0.wait_until_ready(1);
    wait_for("a shadow", || {
        (site.get("/describe_kafka")["migration"]["phase"] == "shadow").then_some(())
    });
    site.run("backup monday");
    site.says("restore monday", "is a shadow");
    site.refuses("kafka import monday --data new", "never received metadata");
    site.refuses("kafka export out --controllers 9@h.invalid:1", "shadow");
    assert!(!site.path("out").exists());
}

#[test]
#[ignore = "tier 2"]
fn the_folders_of_real_controllers_are_read_without_showing_a_secret() {
    for (release, lost) in [("3.9.2", " --lost 5"), ("4.3.1", " --lost 5,6")] {
        let site = Site::new();
        let written = format!(
            "{}/tests/processes/kafka_folders/written/{release}",
            env!("CARGO_MANIFEST_DIR")
        );
        symlink(written, site.path("kafka")).expect("a link");
        let lines = [
            "inspect kafka",
            "inspect kafka --json",
            "inspect kafka --records",
            &format!("kafka import kafka --data node{lost}"),
            &format!("kafka export out --controllers 100@h:1 --from node kafka{lost}"),
            "inspect out/100 --records",
        ];
        let said = lines.map(|line| site.run(line)).concat();
        assert!(said.contains("orders") && !said.contains("-secret"), "{said}");
        assert_eq!(said.contains("has ACLs"), release == "4.3.1");
        assert_eq!(said.contains("A combined node"), release == "3.9.2");
        assert!(format!("{:?}", site.checkpoint("out/100")).contains("key-secret"));
    }
}
