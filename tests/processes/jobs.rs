//! Jobs outlive their commands and their leaders.

#![expect(clippy::unwrap_used, reason = "a helper of tests fails its test")]

use std::time::Instant;

use serde_json::{Value, json};

use crate::client::Request;
use crate::cluster::{Cluster, Process, wait_for};
use crate::tools::Operator;
use crate::{blocks, scratch_dir, yakt};

const MANUAL: &str = include_str!("../../docs/operations/jobs.md");

impl Operator {
    fn fetch(&self, path: &str) -> Value {
        let ask = || Request::get(path).ask(self.0.node(1).http);
        wait_for(path, || Some(ask()).filter(|it| it.status < 500)).expect(200)
    }

    fn job(&self) -> Value {
        self.fetch("/get_jobs")["jobs"].as_array().unwrap().last().cloned().unwrap_or_default()
    }

    /// The partitions of `orders`.
    fn orders(&self) -> Vec<Value> {
        let page = self.fetch("/describe_topic/orders");
        let all = page["records"]["PartitionRecord"].as_array().unwrap();
        all.iter().map(|it| it["fields"].clone()).collect()
    }

    fn copying(&self) -> Vec<Value> {
        self.orders().into_iter().filter(|it| it["addingReplicas"] != json!([])).collect()
    }

    /// Plays the leaders of `orders` until `is_over`. A fenced replica is refused.
    fn copy_until(&self, is_over: impl Fn() -> bool) {
        wait_for("the copies end", || {
            for it in self.copying() {
                let leader = self.fetch(&format!("/get_broker_by_id/{}", it["leader"].as_str()?));
                let report = json!({
                    "topicUUID": it["topicUUID"], "partitionId": it["partitionId"],
                    "leaderEpoch": it["leaderEpoch"], "partitionEpoch": it["partitionEpoch"],
                    "brokerId": leader["fields"]["brokerId"], "ISR": it["replicas"],
                    "brokerEpoch": leader["fields"]["brokerEpoch"],
                });
                Request::post("/alter_partition", &report).ask(self.0.node(1).http);
            }
            is_over().then_some(())
        });
    }

    /// Fences the target of a move, and returns it.
    fn lose_a_target(&self) -> Value {
        let lost = wait_for("a move begins", || self.copying().pop())["addingReplicas"][0].take();
        self.post("/update_broker", &json!({ "brokerId": lost, "brokerStatus": "FENCED" }));
        lost
    }

    fn stores(&self, broker: &Value) -> bool {
        self.orders().iter().any(|it| it["replicas"].as_array().unwrap().contains(broker))
    }

    fn has_throttle(&self) -> bool {
        let configs = self.fetch("/broker_mgmt/0")["records"]["ConfigRecord"].take();
        configs.as_array().into_iter().flatten().any(|it| !it["fields"]["value"].is_null())
    }

    fn spawn(&self, line: &str) -> Process {
        Process::start(&mut self.command(line), &self.0.directory.path().join(line))
    }

    fn follow_page(&self, block: &str) {
        for line in blocks::test(MANUAL, block).lines() {
            let command = line.split('#').next().unwrap().trim().strip_prefix("yakt ").unwrap();
            self.expect(true, command, "");
        }
    }
}

#[test]
#[ignore = "tier 2"]
fn a_throttled_drain_outlives_its_command_its_leader_and_a_target() {
    let mut operator = Operator(Cluster::start(yakt(), scratch_dir(), 3));
    operator.add_brokers(1..=4);
    operator.expect(true, "transfer --node 2", "node 2 leads");
    operator.post("/create_topic", &json!({ "name": "orders", "assignments": vec![[1, 2]; 6] }));
    let mut command =
        operator.spawn("brokers drain 1 --throttle 50MB --max-moves 2 --replan-after 1h");
    let lost = operator.lose_a_target();
    wait_for("the reason", || {
        command.log().contains(&format!("waits for broker {lost}")).then_some(())
    });
    assert!(operator.has_throttle());
    command.signal("KILL");
    command.wait();
    let mut waiting = operator.spawn(&format!("jobs wait 1 --addr {}", operator.0.node(2).http));
    wait_for("the progress", || waiting.log().contains("2 moving, 4 waiting").then_some(()));
    operator.0.kill(2);
    operator.expect(true, "brokers drain 1 --detach --replan-after 1ms", "job 1 runs");
    operator.copy_until(|| operator.job()["state"] == "done");
    assert!(
        waiting.wait().success() && waiting.log().contains("6 moves made"),
        "{}",
        waiting.log()
    );
    assert!(!operator.stores(&json!(1)) && !operator.stores(&lost) && !operator.has_throttle());
    assert_eq!(operator.fetch("/describe_health")["unbalanced"], 0);
}

#[test]
#[ignore = "tier 2"]
fn the_jobs_of_the_manual_do_what_it_says() {
    let operator = Operator::with_brokers(4);
    operator.post("/create_topic", &json!({ "name": "orders", "assignments": vec![[3, 2]; 12] }));
    operator.follow_page("start");
    wait_for("the moves begin", || (operator.copying().len() == 10).then_some(()));
    operator.expect(true, "jobs list", "1 drain 3 running 0 done, 10 moving, 2 waiting");
    operator.expect(false, "jobs wait 1 --timeout 1ms", "job 1 goes on");
    operator.follow_page("steer");
    assert!(operator.orders().iter().all(|it| it["replicas"] == json!([3, 2])));
    assert!(!operator.has_throttle());
    operator.expect(false, "jobs wait 1", "was cancelled");
    operator.expect(false, "jobs resume 1", "has ended");
    operator.expect(false, "jobs pause 9", "there is no job 9");

    operator.expect(true, "brokers list", "3 ALIVE,cordoned");
    operator.expect(
        false,
        "topics create u --replication-factor 4",
        "cordoned brokers do not count",
    );
    operator.follow_page("cordon");
    operator.expect(true, "topics create u --replication-factor 4", "is created");

    let has =
        |factor| operator.orders().iter().all(|it| it["ISR"].as_array().unwrap().len() == factor);
    operator.follow_page("replicate");
    operator.copy_until(|| operator.job()["state"] == "done");
    assert!(has(3));
    operator.expect(true, "configs set topic:orders min.insync.replicas=2", "");
    operator.expect(false, "topics replicate orders --replication-factor 1", "min.insync.replicas");
    operator.expect(true, "topics replicate orders --replication-factor 2", "after 12 moves");
    assert!(has(2));
}

#[test]
#[ignore = "tier 2"]
fn a_job_does_not_log_every_change_of_its_reason() {
    let (operator, begun) = (Operator::with_brokers(3), Instant::now());
    operator.post("/create_topic", &json!({ "name": "orders", "assignments": [[1, 2]] }));
    operator.expect(true, "brokers drain 1 --detach --replan-after 1h", "job 1 runs");
    wait_for("the move begins", || operator.copying().pop());
    for status in ["FENCED", "ALIVE", "FENCED", "ALIVE", "FENCED"] {
        operator.post("/update_broker", &json!({ "brokerId": 3, "brokerStatus": status }));
        let waits = || operator.job().to_string().contains("waits for broker 3");
        wait_for("the new reason", || (waits() == (status == "FENCED")).then_some(()));
    }
    let lines = operator.0.node(1).log().matches("a job waits").count() as u64;
    assert!((1..=1 + begun.elapsed().as_secs() / 30).contains(&lines), "{lines}");
}

#[test]
#[ignore = "tier 2"]
fn the_list_of_brokers_names_the_cordon_of_a_removed_one() {
    let operator = Operator::with_brokers(2);
    operator.expect(true, "brokers cordon 2", "is cordoned");
    operator.post("/unregister_broker/2", &json!({}));
    operator.expect(true, "brokers list", "broker 2 is cordoned until");
    operator.expect(true, "brokers uncordon 2", "may get new replicas");
    assert!(!operator.expect(true, "brokers list", "1 ALIVE").contains("cordon"));
}

#[test]
#[ignore = "tier 2"]
fn a_rebalance_names_the_brokers_that_it_leaves_out() {
    let operator = Operator::with_brokers(3);
    operator.post("/create_topic", &json!({ "name": "orders", "assignments": vec![[1]; 6] }));
    operator.expect(true, "brokers cordon 2", "is cordoned");
    operator.post("/update_broker", &json!({ "brokerId": 3, "brokerStatus": "FENCED" }));
    for line in ["rebalance --dry-run", "rebalance"] {
        let said = operator.expect(true, line, "broker 2 is left out: it is cordoned");
        assert!(
            said.contains("3 is left out: it is fenced") && !said.contains("1 is left"),
            "{said}"
        );
    }
}

#[test]
#[ignore = "tier 2"]
fn the_cancel_of_a_drain_names_another_job_that_it_ends() {
    let operator = Operator::with_brokers(3);
    let assignments = [vec![[1]; 3], vec![[2]; 3]].concat();
    operator.post("/create_topic", &json!({ "name": "orders", "assignments": assignments }));
    operator.expect(true, "rebalance --detach", "job 1 runs");
    wait_for("the moves begin", || (operator.copying().len() == 2).then_some(()));
    operator.expect(true, "brokers drain 3 --cancel", "cancelled 0 moves");
    let said = operator.expect(true, "brokers drain 1 --cancel", "job 1 (rebalance) is cancelled");
    assert!(said.contains("cancelled 2 moves") && operator.copying().is_empty(), "{said}");
}

#[test]
#[ignore = "tier 2"]
fn a_job_that_cannot_go_on_is_a_problem_until_an_operator_acts() {
    let operator = Operator::with_brokers(2);
    operator.post("/create_topic", &json!({ "name": "orders", "assignments": [[1, 2]] }));
    operator.expect(false, "brokers drain 1 --detach", "orders/0 stays");
    assert_eq!(operator.fetch("/get_jobs")["cordonedBrokers"], json!([]));
    operator.post("/start_job", &json!({ "kind": "drain", "brokers": [1] }));
    operator.expect(false, "jobs wait 1", "orders/0 stays");
    operator.expect(true, "jobs list", "0 moves made, 1 stuck");
    operator.expect(false, "health", "job 1 has failed");
    operator.add_brokers(3..=3);
    operator.expect(false, "brokers drain 1 --timeout 200ms", "so job 2 is paused");
    assert_eq!(operator.job()["state"], "paused");
    operator.expect(true, "health", "3 of 3 active");
}

#[test]
#[ignore = "tier 2"]
fn a_detached_drain_moves_what_it_can_and_then_fails() {
    let operator = Operator::with_brokers(2);
    operator.post("/create_topic", &json!({ "name": "orders", "assignments": [[1]] }));
    operator.post("/create_topic", &json!({ "name": "wide", "assignments": [[1, 2]] }));
    operator.expect(false, "brokers drain 1 --dry-run", "wide/0 stays");
    operator.expect(true, "brokers drain 1 --detach", "1 partition cannot move yet");
    operator.copy_until(|| !operator.stores(&json!(1)));
    operator.expect(false, "jobs wait 1", "wide/0 stays");
}

#[test]
#[ignore = "tier 2"]
fn a_plan_counts_the_first_replicas_of_a_fenced_broker() {
    let operator = Operator::with_brokers(2);
    operator.post("/create_topic", &json!({ "name": "orders", "assignments": vec![[1, 2]; 8] }));
    operator.post("/update_broker", &json!({ "brokerId": 1, "brokerStatus": "FENCED" }));
    let plan = operator.json("rebalance --dry-run");
    assert_eq!((&plan["moves"], &plan["brokers"][0]["leaders"]), (&json!([]), &json!([0, 8])));
}

#[test]
#[ignore = "tier 2"]
fn each_topic_finds_its_move_its_cancel_and_its_repair_in_the_history() {
    let mut operator = Operator::with_brokers(2);
    let names: Vec<_> = (0..20).map(|number| format!("t{number}")).collect();
    for name in &names {
        operator.post("/create_topic", &json!({ "name": name, "assignments": [[1]] }));
    }
    operator.post("/create_topic", &json!({ "name": "other", "assignments": [[2]] }));
    operator.expect(true, "brokers drain 1 --detach --throttle 1MB --max-moves 20", "job 1 runs");
    wait_for("the moves begin", || (operator.job()["moving"] == 20).then_some(()));
    operator.expect(true, "history --action advance-job", "replicas: 1 → ");
    operator.expect(true, "jobs cancel 1", "cancelled");
    operator.post("/update_broker", &json!({ "brokerId": 1, "brokerStatus": "FENCED" }));
    operator.expect(true, "brokers repair 1 --yes", "20");
    let actions = |operator: &Operator, name: &str| -> Value {
        let page = operator.fetch(&format!("/get_history?kind=topic&name={name}&routine=true"));
        page["entries"].as_array().unwrap().iter().map(|it| it["action"].clone()).collect()
    };
    let expected = json!(["repair_partitions", "alter_job", "advance_job", "create_topic"]);
    let search = |operator: &Operator, when: &str| {
        for name in &names {
            assert_eq!(actions(operator, name), expected, "{name} {when}");
        }
        assert_eq!(actions(operator, "other"), json!(["create_topic"]), "{when}");
    };
    search(&operator, "before a restart");
    for when in ["from the log", "from a snapshot"] {
        operator.0.kill(1);
        operator.0.restart(1);
        operator.0.wait_until_ready(1);
        search(&operator, when);
        operator.post("/cluster/snapshot", &json!({}));
    }
}

#[test]
#[ignore = "tier 2"]
fn a_stuck_command_names_its_paused_job_and_a_cancel_needs_no_factor() {
    let operator = Operator::with_brokers(2);
    operator.post("/create_topic", &json!({ "name": "orders", "assignments": [[1]] }));
    operator.post("/update_broker", &json!({ "brokerId": 2, "brokerStatus": "FENCED" }));
    operator.expect(false, "topics replicate orders", "--replication-factor");
    operator.expect(false, "topics replicate orders --replication-factor 2", "job 1 stays paused");
    operator.expect(true, "topics replicate orders --cancel", "orders to 2) is cancelled");
}

#[test]
#[ignore = "tier 2"]
fn a_job_whose_many_moves_are_refused_says_why() {
    let operator = Operator::with_brokers(3);
    let set = |status| {
        for id in [2, 3] {
            operator.post("/update_broker", &json!({ "brokerId": id, "brokerStatus": status }));
        }
    };
    operator
        .post("/create_topic", &json!({ "name": "orders", "assignments": vec![[1, 2, 3]; 500] }));
    set("FENCED");
    set("ALIVE");
    assert_eq!(operator.json("topics replicate orders --replication-factor 2 --detach")["id"], 1);
    wait_for("the job is blocked", || (operator.job()["blocked"] == true).then_some(()));
    operator.expect(true, "jobs describe 1", "in sync");
}
