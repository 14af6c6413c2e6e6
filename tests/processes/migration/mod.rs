//! The commands that move a cluster between Kafka's controllers and YAKt, with a scripted voter.
//! `tests/kafka` has real ones.

use serde_json::{Value, json};
use yakt::metadata::Uuid;

use self::voter::{ID, Voter};
use crate::client::{Request, Response};
use crate::cluster::{Cluster, Process, wait_for};
use crate::kafka_client::listener;
use crate::kafka_settings::Site;
use crate::scratch::Directory;
use crate::{procedure, scratch_dir, yakt};

mod mistakes;
mod voter;

/// The broker's heartbeats pause with the voter, so its session must outlast a test.
const FILE: &str = "process.roles=controller\ncontroller.listener.names=CONTROLLER\nbroker.session.timeout.ms=600000\n";

const AUTHORIZER: &str =
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n";

const CHECK: &str = "kafka takeover --dry-run";

/// A voter and its shadow. Commands go to the last node that runs.
struct Pair {
    kafka: Voter,
    cluster: Cluster,
}

impl Pair {
    fn new(nodes: u64, lines: &str) -> Self {
        let mut pair = Self {
            kafka: Voter::start(&format!("{FILE}{lines}")),
            cluster: Cluster::plan(yakt(), scratch_dir(), nodes),
        };
        (1..=nodes).for_each(|id| pair.start(id, ""));
        pair.cluster.wait_until_whole();
        pair.reaches("lag", &json!(0));
        pair
    }

    fn start(&mut self, id: u64, flags: &str) {
        if self.cluster.node(id).is_up() {
            self.cluster.terminate(id);
        }
        let mut command = self.cluster.command(id);
        command
            .arg(format!("--kafka={}", listener(self.cluster.node(id))))
            .arg(format!("--kafka-shadow={}", self.kafka.addr));
        command.args(flags.split_whitespace()).current_dir(self.cluster.directory.path());
        self.cluster.run(id, command);
        self.cluster.wait_until_ready(id);
    }

    fn configure(&self, lines: &str) {
        self.kafka.script().file = Some(format!("{FILE}{lines}"));
    }

    fn ask(&self, request: &Request) -> Response {
        request.ask(self.cluster.addrs().pop().expect("a node"))
    }

    fn get(&self, path: &str) -> Value {
        self.ask(&Request::get(path)).json()
    }

    fn reaches(&self, field: &str, value: &Value) {
        let pointer = format!("/migration/{field}");
        wait_for(&format!("{field} is {value}"), || {
            (self.get("/describe_kafka").pointer(&pointer) == Some(value)).then_some(())
        });
    }

    fn reports(&self, kind: &str) {
        wait_for(kind, || {
            self.get("/describe_health")["problems"]
                .as_array()?
                .iter()
                .find(|it| it["kind"] == kind)
                .map(drop)
        });
    }

    fn spawn(&self, line: &str, node: u64) -> Process {
        let mut command = procedure::yakt(&self.cluster, &line.split(' ').collect::<Vec<_>>());
        command.arg(format!("--addr={}", self.cluster.node(node).http));
        let log = self.cluster.directory.path().join("command.log");
        std::fs::write(&log, "").expect("a file");
        Process::start(&mut command, &log)
    }

    /// Checks the exit code of a command, and a part of its output.
    #[track_caller]
    fn run(&self, line: &str, code: i32, expected: &str) {
        ends(self.spawn(line, self.cluster.up().last().expect("a node").id), code, expected);
    }

    #[track_caller]
    fn assert_healthy(&self, expected: &str) {
        let addr = self.cluster.node(1).http.to_string();
        let said = procedure::succeeds(&self.cluster, &["health", &addr]);
        assert!(said.contains(expected), "{said}");
    }

    fn freeze(&self) -> Response {
        let controller = json!({ "id": ID, "directory": Uuid::max(), "host": "127.0.0.1", "port": self.kafka.addr.port() });
        self.ask(&Request::post("/freeze_kafka", &json!({ "controllers": [controller] })))
    }
}

#[track_caller]
fn ends(mut command: Process, code: i32, expected: &str) {
    let (status, output) = (command.wait(), command.log());
    assert!(
        status.code() == Some(code) && output.contains(expected),
        "expected {expected:?}; {status}: {output}"
    );
}

#[test]
#[ignore = "tier 2"]
fn a_shadow_is_healthy_while_it_follows_and_only_reads() {
    let pair = Pair::new(1, "");
    pair.run(CHECK, 0, "all checks passed");
    pair.assert_healthy("offset 2, lag 0");
    pair.run("topics create t", 1, "not_in_control");
    pair.run("kafka thaw --yes", 1, "not_in_control");
    assert_eq!(pair.freeze().expect(409)["code"], "not_in_control");
    assert_eq!(pair.get("/describe_brokers")["brokers"][0].get("silentMs"), Some(&Value::Null));
    let metrics = pair.ask(&Request::get("/metrics")).text();
    for line in
        ["yakt_kafka_phase{phase=\"shadow\"} 1", "shadow_lag_records 0", "activecontrollercount 0"]
    {
        assert!(metrics.contains(line), "{line}");
    }
    assert_eq!(pair.kafka.script().asked, [1, 32, 35, 55, 59, 60].into());

    pair.kafka.script().broker_lag = 1;
    pair.run(CHECK, 1, "broker 1: behind offset 2");

    pair.kafka.script().is_down = true;
    pair.reports("lagging_shadow");
    pair.run("kafka takeover", 1, "the shadow is stuck");
    pair.kafka.script().is_down = false;
    pair.kafka.script().dead = vec![101, 102];
    pair.run(CHECK, 1, "controllers 101,102: down or lagging");
}

#[test]
#[ignore = "tier 2"]
fn each_setting_that_the_nodes_would_not_obey_is_an_obstacle() {
    let pair = Pair::new(1, "");
    let secured = |protocol: &str, line: &str| {
        format!("listener.security.protocol.map=CONTROLLER:{protocol}\n{line}")
    };
    for (lines, expected) in [
        (AUTHORIZER, "node 1: no authorizer enforces"),
        (
            "authorizer.class.name=com.example.StandardAuthorizer",
            "authorizer.class.name names a plug-in",
        ),
        ("create.topic.policy.class.name=a.B", "controller 100: create.topic.policy"),
        ("alter.config.policy.class.name=a.B", "`yakt guard-rails` replaces"),
        ("listener.name.controller.principal.builder.class=a.B", "names a plug-in"),
        ("controller.quorum.auto.join.enable=true", "auto.join.enable is true"),
        ("max.connections.per.ip=0", "per.ip bars addresses"),
        ("max.connections.per.ip.overrides=a:10, [::1]:0", "overrides bars addresses"),
        ("controller.listener.names=OTHER", "--kafka-listener-name"),
        ("controller.listener.names=CONTROLLER,OTHER", "several listeners"),
        ("delegation.token.secret.key=s", "--kafka-token-secret-file"),
        ("broker.session.timeout.ms=1", "broker.session.timeout.ms: "),
        (&secured("SSL", ""), "--kafka-security-protocol"),
        (&secured("SSL", "ssl.client.auth=required"), r#""none", but "required""#),
        (&secured("SSL", "ssl.enabled.protocols=TLSv1.3"), r#""1.2", but "1.3""#),
        (&secured("SSL", "ssl.principal.mapping.rules=RULE:a/b/"), "mapping.rules is"),
        (
            &secured("SASL_SSL", "listener.name.controller.sasl.enabled.mechanisms=PLAIN"),
            r#"but "PLAIN""#,
        ),
    ] {
        pair.configure(lines);
        pair.run("kafka takeover --yes", 1, expected);
    }
    pair.configure("listener.name.clients.principal.builder.class=a.B\nauthorizer.class.name=");
    pair.run(CHECK, 0, "shadow");
}

#[test]
#[ignore = "tier 2"]
fn hidden_values_must_come_from_a_file() {
    let lines = format!("{AUTHORIZER}super.users=User:a");
    let mut pair = Pair::new(1, &lines);
    std::fs::write(pair.cluster.directory.path().join("file"), format!("{FILE}{lines}")).unwrap();
    for (flags, code, shown, denied) in [
        (
            "--kafka-authorizer --kafka-super-users=User:a",
            1,
            "hide its value",
            Some("denies DescribeConfigs"),
        ),
        (
            "--kafka-properties=file --kafka-super-users=User:a;User:b",
            1,
            "overrides super.users",
            None,
        ),
        (
            "--kafka-properties=file --kafka-allow-everyone-if-no-acl-found",
            1,
            "found is set, but not",
            None,
        ),
        ("--kafka-properties=file", 0, "all checks passed", None),
    ] {
        pair.configure(&lines);
        pair.start(1, flags);
        pair.run(CHECK, code, shown);
        pair.kafka.script().file = None;
        pair.run(CHECK, code, denied.unwrap_or(shown));
    }
    pair.configure("");
    pair.run(CHECK, 1, "an authorizer is on, but not");

    let secured = format!(
        "{FILE}{lines}\nlistener.security.protocol.map=CONTROLLER:SSL\nlistener.name.controller.ssl.client.auth=required"
    );
    std::fs::write(pair.cluster.directory.path().join("file"), secured).unwrap();
    pair.start(1, "--kafka-properties=file --kafka-security-protocol=PLAINTEXT");
    pair.kafka.script().file = None;
    pair.run(CHECK, 1, r#""PLAINTEXT", but "SSL""#);
    pair.run(CHECK, 1, r#""none", but "required""#);
}

#[test]
#[ignore = "tier 2"]
fn every_node_must_fit() {
    let mut pair = Pair::new(3, "");
    let id = pair.cluster.follower().id;
    pair.start(id, "--kafka-listener-name=OTHER --quota=100");
    pair.run(CHECK, 1, &format!("node {id}: the listener's name is \"OTHER\""));
    pair.run("kafka takeover --json", 1, &format!("\"node {id}: the state takes"));
    pair.cluster.kill(id);
    pair.cluster.restart(id);
    pair.cluster.wait_until_whole();
    pair.run(CHECK, 1, &format!("node {id}: down, or without a listener"));
    pair.run(&format!("transfer --node={id}"), 0, "");
    pair.run(CHECK, 1, "leader has no listener");
    pair.reports("lagging_shadow");
}

#[test]
#[ignore = "tier 2"]
fn a_takeover_outlives_the_asked_leader_and_keeps_the_controllers_settings() {
    let mut pair =
        Pair::new(3, "num.partitions=4\ndelete.topic.enable=false\nlog.retention.hours=2");
    pair.run("guard-rails set --max-partitions 4", 0, "");
    pair.run("brokers can-stop 1", 1, "not_in_control");
    pair.kafka.script().is_idle = true;
    let leader = pair.cluster.leader();
    let command = pair.spawn("kafka takeover --yes", leader);
    pair.reaches("phase", &json!("sealing"));
    pair.cluster.kill(leader);
    pair.kafka.script().is_idle = false;
    ends(command, 0, "YAKt controls the cluster");
    pair.run("kafka takeover", 0, "YAKt controls the cluster");

    assert_eq!(pair.get("/get_broker_by_id/1")["fields"]["sessionTimeoutMs"], 600_000);
    pair.run("topics create t", 0, "");
    assert_eq!(pair.get("/describe_health")["partitions"], 4);
    pair.run("topics grow t --partitions 5", 1, "policy_violation");
    assert!(
        pair.get("/describe_configs?resourceType=TOPIC&resourceName=t")
            .to_string()
            .contains("\"7200000\"")
    );
    assert_eq!(
        pair.get("/broker_mgmt/0")["records"].get("ConfigRecord"),
        None,
        "brokers do not read them"
    );
    pair.run("topics delete t", 1, "topic_deletion_disabled");
    pair.run("configs set brokers delete.topic.enable=true", 0, "");
    pair.run("topics delete t", 0, "");

    pair.run("kafka handback --controllers=100,100", 1, "different ids");
    pair.run("kafka handback --controllers=100,101", 1, "controller 101: no recent fetch");
    pair.kafka.script().quorum_error = 31;
    pair.run("kafka handback", 1, "ClusterAction and Describe");
    pair.kafka.script().quorum_error = 0;
    pair.kafka.script().level = 30;
    pair.run("kafka handback", 1, "metadata.version is at level 30, not 25");
    pair.kafka.script().level = 25;
    for _ in 0..2 {
        pair.run("kafka handback", 0, "Kafka's controllers lead");
    }
}

#[test]
#[ignore = "tier 2"]
fn a_takeover_that_waits_is_reported_and_one_that_falls_back_fails() {
    let pair = Pair::new(1, "");
    pair.kafka.script().is_idle = true;
    let command = pair.spawn("kafka takeover --yes", 1);
    pair.reports("unfinished_switch");
    pair.kafka.script().lead(1_000);
    ends(command, 1, "the takeover fell back");
    pair.run("kafka status", 0, "the last takeover fell back");
    pair.run("kafka takeover --yes --timeout=1", 1, "the outcome is unknown");
}

#[test]
#[ignore = "tier 2"]
fn a_signpost_is_needed_until_the_brokers_name_the_nodes() {
    let pair = Pair::new(1, "");
    pair.run("kafka takeover", 1, "Without a terminal, confirm it with --yes");
    pair.run("kafka takeover --yes", 0, "Keep the old controllers running");
    pair.reaches("controllers/0/assumedFor", &json!([1]));
    pair.run("kafka status", 0, "A need is assumed");
    pair.configure(&format!("controller.quorum.voters=100@{}", pair.kafka.addr));
    pair.run("kafka retire 100", 1, "broker 1: controller 100 is needed");
    pair.assert_healthy("leading");

    pair.kafka.script().is_down = true;
    pair.reports("silent_signpost");
    pair.run("kafka retire 100", 1, "broker 1: controller 100 is needed");
    pair.run("kafka handback", 1, "choose other voters with --controllers");
    pair.kafka.script().is_down = false;

    pair.configure(&format!(
        "controller.quorum.bootstrap.servers={}",
        listener(pair.cluster.node(1))
    ));
    pair.run("kafka retire 100 --dry-run", 0, "all checks passed");
    pair.run("kafka status", 0, "No broker needs the controllers 100");
    pair.run("kafka retire 100", 0, "leading");
    pair.reaches("controllers", &json!([]));
    pair.run("kafka handback", 1, "no controller of Kafka observes");
}

#[test]
#[ignore = "tier 2"]
fn a_freeze_is_lifted_only_if_confirmed_and_the_export_is_unused() {
    let mut pair = Pair::new(1, "");
    pair.run("kafka takeover --yes", 0, "leading");
    assert_eq!(pair.freeze().expect(200)["turn"], pair.freeze().expect(200)["turn"]);
    pair.start(1, "");
    pair.run("health", 1, "the cluster is frozen");
    pair.run("kafka thaw", 1, "--yes");
    pair.run("topics create t", 1, "not_in_control");
    pair.run("kafka thaw --yes", 0, "leading");
    pair.run("topics create t", 0, "");

    pair.freeze().expect(200);
    pair.kafka.script().leader =
        yakt_controller::kafka::protocol::quorum::Leader { id: -1, epoch: 1 << 30 };
    pair.run("kafka thaw --yes", 1, "controller 100: running on the export");
    pair.run("kafka export out --controllers=7@h.invalid:1 --yes", 1, "running on the export");
}

#[test]
#[ignore = "tier 2"]
fn a_restored_cluster_is_confirmed_unless_kafka_leads() {
    let mut pair = Pair::new(1, "");
    pair.run("kafka takeover --yes", 0, "leading");
    pair.run("backup monday", 0, "");
    pair.cluster.kill(1);
    std::fs::remove_dir_all(&pair.cluster.node(1).data).unwrap();
    procedure::succeeds(&pair.cluster, &["restore", "monday", "--data=node-1"]);
    pair.start(1, "");
    pair.reports("muted");
    pair.run("kafka handback", 1, "confirm it");

    let before = pair.kafka.script().leader.clone();
    pair.kafka.script().is_idle = true;
    pair.kafka.script().lead(1 << 30);
    pair.run("kafka takeover", 1, "controller 100 leads");
    pair.kafka.script().leader = before;
    pair.run("kafka takeover --yes", 0, "YAKt controls the cluster");
    pair.run("kafka handback", 1, "broker 1 may have newer metadata");
    pair.kafka.script().lead(1 << 30);
    pair.reports("rival_quorum");
}

#[test]
#[ignore = "tier 2"]
fn a_new_cluster_obeys_its_file_and_has_nothing_to_take_over() {
    let directory = Directory::new(scratch_dir());
    let file = directory.path().join("file");
    std::fs::write(&file, format!("{FILE}min.insync.replicas=2")).unwrap();
    let site = Site::new(&[&format!("--kafka-properties={}", file.display())]);
    let minimum = |source: &str| {
        let all = site.get("/describe_configs?resourceType=BROKER&resourceName=");
        let found =
            all["configs"].as_array()?.iter().find(|it| it["name"] == "min.insync.replicas")?;
        (found["value"] == "2" && found["source"] == source).then_some(())
    };
    wait_for("the value of the file", || minimum("BUILT_IN"));
    site.refuses("features set eligible.leader.replicas.version 1", "the file of every broker");
    assert_eq!(site.get("/describe_kafka").get("migration"), None);
    site.refuses("kafka takeover", "never been a shadow");

    // This release has eligible leader replicas, but a broker's file may have a higher minimum.
    let site =
        Site::new(&[&format!("--kafka-properties={}", file.display()), "--kafka-release=4.4"]);
    assert!(site.get("/broker_mgmt/0")["records"]["ConfigRecord"][0].is_null());
}
