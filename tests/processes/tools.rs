//! The commands of operators say what happened, and do what they say.

#![expect(clippy::unwrap_used, reason = "a helper of tests fails its test")]

use std::process::Command;

use serde_json::{Value, json};

use crate::client::Request;
use crate::cluster::{Cluster, Process, wait_for};
use crate::{busy_disk, procedure, scratch_dir, yakt};

/// Runs commands about the node at the first port of `cluster`.
pub(crate) struct Operator(pub(crate) Cluster);

impl Operator {
    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = procedure::yakt(&self.0, &line.split(' ').collect::<Vec<_>>());
        command.env("YAKT_ADDR", self.0.node(1).http.to_string());
        command
    }

    /// Whether the command succeeds, and its output with single spaces.
    fn run(&self, line: &str) -> (bool, String) {
        let output = busy_disk::output(&mut self.command(line));
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        (
            output.status.success(),
            text.split(' ').filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" "),
        )
    }

    pub(crate) fn expect(&self, succeeds: bool, line: &str, expected: &str) -> String {
        let (success, said) = self.run(line);
        assert!(success == succeeds && said.contains(expected), "{line}: {said}");
        said
    }

    pub(crate) fn json(&self, line: &str) -> Value {
        serde_json::from_slice(&self.command(line).arg("--json").output().unwrap().stdout).unwrap()
    }

    fn wait(&self, line: &str, expected: &str) {
        wait_for(expected, || self.run(line).1.contains(expected).then_some(()));
    }

    /// One node with brokers that never copy a record.
    pub(crate) fn with_brokers(count: u32) -> Self {
        let operator = Self(Cluster::start(yakt(), scratch_dir(), 1));
        operator.add_brokers(1..=count);
        operator
    }

    pub(crate) fn add_brokers(&self, ids: std::ops::RangeInclusive<u32>) {
        for id in ids {
            self.post(
                "/register_broker",
                &json!({ "brokerId": id, "brokerHost": "a\u{202e}b", "brokerPort": 1 }),
            );
            self.post("/update_broker", &json!({ "brokerId": id, "brokerStatus": "ALIVE" }));
        }
    }

    pub(crate) fn post(&self, path: &str, body: &Value) {
        let answer = Request::post(path, body).ask(self.0.node(1).http);
        assert!(answer.status < 300, "{}", answer.text());
    }
}

#[test]
#[ignore = "tier 2"]
fn the_outage_of_the_manual_is_found_and_repaired() {
    let operator = Operator(Cluster::plan(yakt(), scratch_dir(), 1));
    let start = format!("up --demo --nodes 1 --port {}", operator.0.ports.first());
    let up =
        Process::start(&mut operator.command(&start), &operator.0.directory.path().join("up.log"));
    wait_for("the demo runs", || up.log().contains("to see an outage").then_some(()));
    operator.expect(true, "health", "6 of 6 active");
    operator.expect(true, "topics list", "orders 12 3 ok 0 0");
    let log = up.log();
    let pid = log.split("broker 3: pid ").nth(1).unwrap().split(',').next().unwrap();
    assert!(Command::new("sh").args(["-c", &format!("kill -9 {pid}")]).status().unwrap().success());
    operator.wait("health", "1 partition offline");
    operator.expect(false, "health", "fenced brokers: 3");
    let offline = operator.json("partitions list --unavailable");
    let (topic, number) = (&offline[0]["topic"], &offline[0]["fields"]["partitionId"]);
    assert_eq!(topic, "logs");
    assert_eq!(operator.json("topics list --unavailable").as_array().unwrap().len(), 1);
    operator.expect(false, "partitions elect logs --unclean", "no replica is active");
    operator.expect(false, "partitions elect orders", "its first replica 3 is not active");
    operator.expect(true, "brokers remove 3 --dry-run", "1 partition will be offline");
    operator.expect(false, "brokers drain 3 --max-moves 20", "1 partition cannot leave");
    operator.expect(true, &format!("partitions move logs {number} --to 1"), "moves");
    operator.expect(true, "partitions moves", &format!("logs {number} 1,3"));
    operator.expect(true, "partitions elect --all --unclean --dry-run", "broker 1 would lead");
    operator.expect(false, "partitions elect --all --unclean", "confirm it with --yes");
    operator.expect(true, "partitions elect logs --unclean --yes", "broker 1 leads");
    operator.expect(true, "partitions elect logs --unclean", "no election is needed");
    operator.expect(true, "brokers drain 3", "broker 3 is empty");
    operator.expect(true, "brokers describe 3", "replicas: 0,");
    operator.expect(true, "brokers remove 3", "closed");
    operator.expect(true, "brokers remove 3", "already unregistered");
    operator.expect(true, "rebalance", "balanced");
    operator.expect(true, "rebalance", "after 0 moves");
    operator.expect(true, "partitions elect --all", "no election is needed");
    operator.expect(true, "health", "5 of 5 active");
}

#[test]
#[ignore = "tier 2"]
fn a_drain_keeps_its_limit_and_can_be_resumed_and_cancelled() {
    let operator = Operator::with_brokers(3);
    operator
        .post("/create_topic", &json!({ "name": "t", "assignments": [[1], [1], [1], [1], [1]] }));
    let moving = || operator.json("partitions moves").as_array().unwrap().len();
    assert_eq!(operator.json("brokers drain 1 --dry-run")["moves"].as_array().unwrap().len(), 5);
    assert_eq!(moving(), 0);
    for limit in [2, 3] {
        let log = operator.0.directory.path().join(format!("drain-{limit}.log"));
        let mut drain = Process::start(
            &mut operator.command(&format!("brokers drain 1 --max-moves {limit}")),
            &log,
        );
        wait_for("the moves begin", || (moving() >= limit).then_some(()));
        if limit == 2 {
            drain.signal("INT");
        } else {
            assert_eq!(moving(), 3);
            operator.expect(true, "brokers drain 1 --cancel", "cancelled 3 moves");
        }
        assert_eq!(drain.wait().code(), Some(1));
        assert!(
            drain.log().contains(if limit == 2 { "to resume" } else { "was cancelled" }),
            "{}",
            drain.log()
        );
        assert_eq!(moving(), if limit == 2 { 2 } else { 0 });
    }
}

#[test]
#[ignore = "tier 2"]
fn a_resumed_job_ends_when_an_earlier_move_is_cancelled() {
    for job in ["brokers drain 1", "rebalance"] {
        let operator = Operator::with_brokers(3);
        operator.post("/create_topic", &json!({ "name": "t", "assignments": vec![[1]; 9] }));
        let topic = Request::get("/get_topic_by_name/t").ask(operator.0.node(1).http).expect(200);
        let reassign = |replicas: Value| {
            let topic = &topic["fields"]["topicUUID"];
            let request = json!({ "topicUUID": topic, "partitionId": 0, "replicas": replicas });
            operator.post("/reassign_partition", &request);
        };
        let moving = || operator.json("partitions moves").as_array().unwrap().len();
        reassign(json!([2]));
        let log = operator.0.directory.path().join("job.log");
        let mut run = Process::start(&mut operator.command(&format!("{job} --max-moves 2")), &log);
        wait_for("a second move begins", || (moving() == 2).then_some(()));
        reassign(Value::Null);
        assert_eq!(run.wait().code(), Some(1));
        assert!(run.log().contains("was cancelled"), "{}", run.log());
        assert_eq!(moving(), 1);
    }
}

#[test]
#[ignore = "tier 2"]
fn changes_follow_their_options_and_text_stays_text() {
    let operator = Operator::with_brokers(1);
    operator.expect(true, "configs set brokers num.partitions=4", "1 config");
    operator.expect(true, "topics create t --dry-run", "could be created");
    operator.expect(
        true,
        "topics create t --config retention.ms=7d --config segment.bytes=64MiB",
        "is created",
    );
    operator.expect(true, "topics create t --if-not-exists", "exists already, with 4 partitions");
    operator.expect(false, "topics create t", "exists");
    operator.expect(true, "topics delete t --dry-run", "nothing was changed");
    operator.expect(true, "configs describe topic:t --stale", "retention.ms 604800000 7d");
    operator.expect(true, "topics delete u --if-exists", "no topic u");
    for (succeeds, line) in [
        (true, "brokers list"),
        (true, "brokers describe 1"),
        (true, "brokers list --json"),
        (false, "cert show \u{1b}[2J\u{9b}x"),
    ] {
        let said = operator.expect(succeeds, line, "\\u");
        assert!(!said.contains(['\u{1b}', '\u{9b}', '\u{202e}', '│']), "{line}: {said}");
    }
    assert_eq!(operator.json("brokers list")[0]["fields"]["brokerHost"], "a\u{202e}b");
    operator.expect(true, "bench --duration 0.2 --preload 5", "deleting");
    assert_eq!(operator.json("topics list").as_array().unwrap().len(), 1);
}

#[test]
#[ignore = "tier 2"]
fn a_follower_and_a_watch_report_dead_nodes() {
    let mut operator = Operator(Cluster::start(yakt(), scratch_dir(), 3));
    operator.expect(true, "transfer --node 2", "node 2 leads");
    let log = operator.0.directory.path().join("watch.log");
    let watch = Process::start(
        &mut operator.command(&format!("watch --addr {}", operator.0.node(3).http)),
        &log,
    );
    operator.post("/create_topic", &json!({ "name": "seen" }));
    wait_for("the watch prints", || watch.log().contains("seen").then_some(()));
    operator.0.kill(3);
    operator.wait("status", "3 follower DOWN");
    operator.expect(false, "health", "node 3: DOWN");
    operator.expect(true, "health --ready", "ready");
    wait_for("the watch complains", || watch.log().contains("trying again").then_some(()));
    operator.expect(false, &format!("watch --addr {}", operator.0.node(3).http), "refused");
    operator.0.kill(2);
    operator.wait("health", "the quorum does not serve");
    operator.expect(true, "topics list --stale", "seen");
}

#[test]
#[ignore = "tier 2"]
fn brokers_that_leave_together_get_no_replicas_and_a_lost_target_gets_no_more() {
    let operator = Operator::with_brokers(4);
    let topics = [("a", json!([[1], [2]])), ("b", json!([[1, 2]])), ("c", json!([[1, 2, 3]]))];
    for (name, assignments) in topics {
        operator.post("/create_topic", &json!({ "name": name, "assignments": assignments }));
    }
    let plan = operator.json("brokers drain 1 2 --dry-run");
    let targets = plan["moves"].as_array().unwrap().iter().map(|it| it["target"].to_string());
    let stay: Vec<_> = targets.map(|target| target.contains(['1', '2'])).collect();
    assert_eq!(stay, [false, false, false, true], "{plan}");
    assert_eq!(plan["stuck"][0]["topic"], "c");
    operator.expect(false, "brokers drain 1,2 --dry-run", "1 partition cannot leave");
    operator.expect(false, "brokers drain 1 9 --dry-run", "no broker 9");

    for name in ["a", "b", "c"] {
        operator.expect(true, &format!("topics delete {name}"), "deleted");
    }
    operator.post("/create_topic", &json!({ "name": "u", "assignments": [[1], [1], [1]] }));
    let log = operator.0.directory.path().join("drain.log");
    let line = "brokers drain 1 --max-moves 1 --replan-after 1ms";
    let _drain = Process::start(&mut operator.command(line), &log);
    let moving = || operator.json("partitions moves").get(0).map(|it| it["fields"].clone());
    let mut first = wait_for("a move begins", moving);
    let kept = first["addingReplicas"][0].clone();
    for id in [2, 3, 4].into_iter().filter(|id| kept != *id) {
        operator.post("/update_broker", &json!({ "brokerId": id, "brokerStatus": "FENCED" }));
    }
    let leader = operator.json("brokers describe 1")["broker"]["fields"].clone();
    first["ISR"] = first["replicas"].clone();
    for field in ["brokerId", "brokerEpoch"] {
        first[field] = leader[field].clone();
    }
    let fields = "topicUUID partitionId leaderEpoch partitionEpoch ISR brokerId brokerEpoch";
    let caught_up = fields.split(' ').map(|it| (it.to_owned(), first[it].clone()));
    operator.post("/alter_partition", &Value::Object(caught_up.collect()));
    assert_eq!(wait_for("the next move begins", moving)["addingReplicas"], json!([kept]));
}

#[test]
#[ignore = "tier 2"]
fn a_name_that_is_the_uuid_of_another_topic_means_the_named_one() {
    let operator = Operator::with_brokers(1);
    let first = operator.json("topics create precious");
    let uuid = first["fields"]["topicUUID"].as_str().unwrap();
    operator.expect(true, &format!("topics create {uuid} --partitions 2"), "is created");
    assert_eq!(operator.json(&format!("topics describe {uuid}")).as_array().unwrap().len(), 2);
    operator.expect(true, &format!("topics delete {uuid}"), "is deleted");
    assert_eq!(operator.json("topics list"), json!([first]));
}
