//! Malformed settings, wrong addresses, and a second quorum.

use yakt_controller::kafka::protocol::{METADATA_TOPIC, quorum};

use super::{CHECK, FILE, Pair, ends};
use crate::cluster::{Process, wait_for};
use crate::kafka_client::{call, listener};
use crate::procedure;

#[test]
#[ignore = "tier 2"]
fn a_malformed_setting_stops_a_new_node_and_a_takeover_but_no_member() {
    let mut pair = Pair::new(3, "");
    let folder = pair.cluster.directory.path().to_owned();
    let write =
        |lines: &str| std::fs::write(folder.join("file"), format!("{FILE}{lines}")).unwrap();
    for (number, (lines, code, expected)) in [
        ("delete.topic.enable=false # never", 2, "line 4 of file says \"false # never\""),
        (
            "\r\n# two\r\nmin.insync.replicas=\\\n 2 # of 3",
            2,
            "min.insync.replicas: line 6 of file",
        ),
        ("log.retention.hours=168 # a week", 2, "give it a line of its own"),
        ("log.cleanup.policy=compact;", 2, "log.cleanup.policy: line 4"),
        ("unclean.leader.election.enable=\"false\"", 2, "line 4"),
        ("broker.session.timeout.ms=9000 # default", 2, "(line 4); a comment"),
        ("super.users=\"User:a\"", 0, "super.users: quotes"),
        ("create.topic.policy.class.name= # none", 0, "line 4 of file names no class; a comment"),
        (
            "connections.max.reauth.ms=60000",
            0,
            "line 4 of file: YAKt ignores connections.max.reauth.ms",
        ),
        ("listener.name.controller.plain.connections.max.reauth.ms=1", 0, "YAKt ignores listener"),
        ("super.users=User:a # admin", 0, "super.users: a comment"),
    ]
    .into_iter()
    .enumerate()
    {
        write(lines);
        let line =
            "config -i 9 -a 127.0.0.1:1 --kafka 127.0.0.1:3 --kafka-properties file --data new";
        let mut command = procedure::yakt(&pair.cluster, &line.split(' ').collect::<Vec<_>>());
        ends(Process::start(&mut command, &folder.join(format!("{number}.log"))), code, expected);
    }

    // At most one of the two leads.
    write("connections.max.reauth.ms=60000");
    for node in [1, 2] {
        pair.start(node, "--kafka-properties=file");
    }
    pair.cluster.wait_until_whole();
    pair.run(CHECK, 0, "nodes 1,2: line 4 of file: YAKt ignores");

    write("delete.topic.enable=false # never");
    pair.start(1, "--kafka-properties=file");
    pair.reports("bad_setting");
    let line = "node 1: --kafka-properties has delete.topic.enable: line 4";
    pair.run("health", 1, line);
    pair.run(CHECK, 1, line);
}

#[test]
#[ignore = "tier 2"]
fn a_setting_keeps_its_value_when_its_line_becomes_malformed() {
    let mut pair = Pair::new(1, "");
    pair.run("kafka takeover --yes", 0, "leading");
    for (value, count) in [("false", 2), ("false # never", 3)] {
        let lines = format!("{FILE}delete.topic.enable={value}\nnum.partitions={count}");
        std::fs::write(pair.cluster.directory.path().join("file"), lines).unwrap();
        pair.start(1, "--kafka-properties=file");
        wait_for("the file is in force", || {
            let all = pair.get("/describe_configs?resourceType=BROKER&resourceName=");
            let found =
                all["configs"].as_array()?.iter().find(|it| it["name"] == "num.partitions")?;
            (found["value"].as_str()?.parse() == Ok(count)).then_some(())
        });
        pair.run(&format!("topics create t{count}"), 0, "");
        pair.run(&format!("topics delete t{count}"), 1, "topic_deletion_disabled");
    }
}

#[test]
#[ignore = "tier 2"]
fn a_wrong_address_is_named_at_a_follower_and_at_the_leader() {
    let mut pair = Pair::new(3, "");
    pair.start(1, &format!("--kafka-advertise={}", listener(pair.cluster.node(2))));
    for leader in [2, 1] {
        pair.run(&format!("transfer --node={leader}"), 0, "");
        pair.run(CHECK, 1, "node 1: other nodes cannot reach it");
        pair.reports("wrong_address");
        pair.run("health", 1, "another process answers");
    }
}

#[test]
#[ignore = "tier 2"]
fn a_rival_is_named_in_the_own_epoch_and_in_an_earlier_one() {
    let mut pair = Pair::new(1, "");
    pair.run("kafka takeover --yes", 0, "leading");
    pair.cluster.kill(1);
    pair.kafka.script().lead(1_000);
    pair.start(1, "");
    pair.reports("rival_quorum");
    pair.run("kafka takeover", 1, "in epoch 1000; no broker uses the nodes, so stop the nodes");

    let partitions = vec![quorum::PartitionIndex { index: 0 }];
    let topics = vec![quorum::QuorumTopic { name: METADATA_TOPIC.to_owned(), partitions }];
    let own = call(listener(pair.cluster.node(1)), &quorum::DescribeQuorumRequest { topics });
    let epoch = own.topics[0].partitions[0].leader_epoch;
    pair.kafka.script().lead(epoch);
    let text = format!("second quorum in epoch {epoch}");
    wait_for(&text, || pair.get("/describe_health").to_string().contains(&text).then_some(()));
    assert!(!pair.kafka.script().is_down);
}
