//! The health names full disks and crowded racks, and healing obeys its operator.

use serde_json::{Value, json};

use crate::blocks;
use crate::cluster::wait_for;
use crate::kafka_settings::Site;
use crate::plans::Mock;

const MANUAL: &str = include_str!("../../docs/operations/healing.md");

impl Site {
    fn all_jobs(&self) -> Vec<Value> {
        self.get("/get_jobs")["jobs"].as_array().expect("a list").clone()
    }

    fn await_job(&self, id: usize) -> Value {
        let is_copying = |it: &Value| it["moving"] != 0;
        wait_for("a job copies", || self.all_jobs().into_iter().nth(id - 1).filter(is_copying))
    }

    fn await_text(&self, line: &str, expected: &str) -> String {
        wait_for(expected, || Some(self.succeeds(line)).filter(|it| it.contains(expected)))
    }

    fn run_block(&self, name: &str) {
        for line in blocks::test(MANUAL, name).lines() {
            let command = line.split('#').next().unwrap_or_default().trim();
            self.succeeds(command.strip_prefix("yakt ").expect("a command"));
        }
    }
}

fn mock(rack: &'static str, free: &'static [i64], stored: &'static [(&str, i64)]) -> Mock {
    Mock { rack, free, stored, ..Mock::default() }
}

#[test]
#[ignore = "tier 2"]
fn warnings_name_disks_and_racks_and_keep_the_exit_code() {
    let site = Site::new(&[]);
    mock("a", &[9], &[("t", 30)]).join(&site, 1);
    mock("a", &[60], &[("t", 30)]).join(&site, 2);
    mock("b", &[90], &[]).join(&site, 3);
    site.join(4, 1);
    site.create("t", &[1, 2]);
    let said =
        site.await_text("health", "warning: broker 1: the disk of /data-0 is nearly full (91%)");
    for warning in [
        "the loss of rack a would needlessly take 1 of the partitions offline, such as t/0",
        "no rack is set for broker 4",
        "could not check the disks of broker 4 (broker 4: it has no PLAINTEXT listener",
    ] {
        assert!(said.starts_with("healthy") && said.contains(warning), "{said}");
    }
    let said = site.succeeds("brokers describe 1");
    assert!(
        said.contains("/data-0: 91% full, 9.0 GiB of 100.0 GiB free") && said.contains("rack a"),
        "{said}"
    );
    let metrics = site.text("/metrics");
    for line in [
        "yakt_warnings{kind=\"full_disk\"} 1\n",
        "yakt_one_rack_partitions 1\n",
        "yakt_broker_disk_free_bytes{broker=\"1\",path=\"/data-0\"} 9663676416\n",
    ] {
        assert!(metrics.contains(line), "{line}{metrics}");
    }
    for command in ["brokers drain 1 --only full-disk", "rebalance --only racks"] {
        let plan = site.await_text(&format!("{command} --dry-run --json"), "\"bytes\"");
        let plan: Value = serde_json::from_str(&plan).expect("a plan");
        let target = &plan["moves"][0]["target"];
        assert!([json!([2, 3]), json!([3, 2])].contains(target), "{command}: {target}");
    }
}

#[test]
#[ignore = "tier 2"]
fn the_moves_of_two_jobs_count_together() {
    let site = Site::new(&[]);
    mock("", &[10], &[("a", 50), ("b", 35), ("c", 35)]).join(&site, 1);
    mock("", &[100], &[]).join(&site, 2);
    for topic in ["a", "b", "c"] {
        site.create(topic, &[1]);
    }
    for topic in ["a", "b", "c"] {
        site.await_text(
            &format!("topics replicate {topic} --replication-factor 2 --detach"),
            "runs",
        );
    }
    let failed = |it: &&Value| it["state"] == "failed";
    let jobs = wait_for("a job fails", || {
        Some(site.all_jobs()).filter(|it| it.iter().any(|it| failed(&it)))
    });
    assert_eq!(jobs.iter().map(|it| it["moving"].clone()).collect::<Value>(), json!([1, 1, 0]));
}

#[test]
#[ignore = "tier 2"]
fn healing_respects_a_dry_run_a_maintenance_a_cancel_and_a_hold() {
    let site = Site::new(&[]);
    let beats = [1, 2, 3, 4].map(|id| mock("", &[50], &[("t", 5)]).join(&site, id));
    site.create("t", &[3, 1]);
    site.fence(&beats[2]);
    site.run_block("on");
    assert!(
        site.succeeds("heal").contains("broker 3 is down, with 1 of the replicas: a job is due in")
    );
    site.run_block("maintenance");
    site.await_text("heal on --after 1s --dry-run", "a job is due, with 1 move and 5.0 GiB");
    site.succeeds("brokers maintenance 3");
    assert!(site.succeeds("heal on --after 1s").contains("broker 3 is in maintenance"));
    assert_eq!(site.all_jobs().len(), 0);

    site.succeeds("brokers maintenance 3 --end");
    let job = site.await_job(1);
    assert_eq!(
        json!([job["kind"], job["scope"], job["throttle"]]),
        json!(["drain", "down_broker", 50_000_000])
    );
    site.succeeds("jobs cancel 1");
    site.await_text("heal", "its job was cancelled");

    site.fence(&beats[3]);
    site.succeeds("heal retry");
    site.await_text("history --action hold-healing", "brokers 3,4 are down");
    assert_eq!(site.all_jobs().len(), 1);
    site.succeeds("heal on --max-down 2");
    site.await_job(2);
    site.run_block("off");
    assert_eq!(
        json!([site.all_jobs()[1]["state"], site.all_jobs()[1]["moving"]]),
        json!(["cancelled", 0])
    );
    assert!(site.succeeds("history --action heal").contains("broker 3 is down"));
    site.refuses_usage("heal on --after 0s", "expected 1s to 7d");
    site.refuses("brokers maintenance 9", "there is no broker 9");
}
