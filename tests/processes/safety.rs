//! `yakt brokers can-stop`, the minimum ISR, guard rails, and the defaults that are not in force.

use std::thread::scope;

use serde_json::{Value, json};
use yakt_controller::kafka::protocol::{admin, brokers, code};

use crate::cluster::wait_for;
use crate::kafka_client::call;
use crate::kafka_settings::{Site, creation, forward};

type Beat = brokers::BrokerHeartbeatRequest;

/// Runs `work` while some brokers send heartbeats.
fn beating<T: Send>(site: &Site, beats: &[Beat], work: impl FnOnce() -> T + Send) -> T {
    scope(|threads| {
        let worker = threads.spawn(work);
        wait_for("the end of the work", || {
            for beat in beats {
                // A broker that is behind the metadata counts as dead.
                call(site.addr(), &Beat { last_offset: beat.last_offset + 1_000, ..beat.clone() });
            }
            worker.is_finished().then_some(())
        });
        worker.join().expect("the work succeeds")
    })
}

/// The brokers 1 to 3, and the topic `t` on all of them.
fn three() -> (Site, [Beat; 3]) {
    let site = Site::new(&[]);
    let beats = [1, 2, 3].map(|id| site.join(id, 1));
    site.create("t", &[1, 2, 3]);
    (site, beats)
}

#[test]
#[ignore = "tier 2"]
fn a_stop_is_judged_by_the_minimum_and_names_its_assumption() {
    let (site, beats) = three();
    site.fence(&beats[2]);
    beating(&site, &beats[..2], || {
        let said = site.succeeds("brokers can-stop 1");
        assert!(said.contains("assumes min.insync.replicas=1"), "{said}");
        site.succeeds("configs set brokers min.insync.replicas=2");
        site.refuses("brokers can-stop 1 --wait 100ms", "1 partition would refuse writes");
        site.refuses(
            "brokers can-stop 2 1,1",
            "brokers 1,2 cannot stop: 1 partition would go offline",
        );
        assert_eq!(site.succeeds("brokers can-stop 3").trim(), "broker 3 can stop");
        site.refuses("brokers can-stop 9", "there is no broker 9");
        site.refuses_usage("brokers can-stop 1 --stale", "leave out --stale");
        scope(|threads| {
            threads.spawn(|| site.succeeds("brokers can-stop 1 --wait 10m"));
            site.refuses("brokers can-stop 1 --json", r#""canStop": false"#);
            site.succeeds("configs set topic:t min.insync.replicas=1");
        });
        site.create("single", &[1]);
        site.refuses("brokers can-stop 1 --wait 10m", "Waiting cannot help 1 partition");
        assert!(site.succeeds("brokers can-stop 1 --accept-unavoidable").contains("single"));
    });
}

#[test]
#[ignore = "tier 2"]
fn a_stop_does_not_count_on_a_dead_broker_that_is_not_fenced_yet() {
    let (site, beats) = three();
    site.succeeds("configs set brokers min.insync.replicas=2");
    beating(&site, &beats, || site.succeeds("brokers can-stop 1"));
    beating(&site, &beats[..2], || {
        site.refuses("brokers can-stop 1", "broker 3 sends no heartbeat");
    });
    assert_eq!(site.get("/describe_health")["fencedBrokers"], json!([]));
}

#[test]
#[ignore = "tier 2"]
fn partitions_below_the_minimum_stand_out_and_follow_the_configs() {
    let (site, beats) = three();
    site.succeeds("features set eligible.leader.replicas.version 0");
    site.create("pair", &[1, 3]);
    site.create("single", &[1]);
    site.fence(&beats[2]);
    site.refuses("health", "assumed to be 1");
    for (change, below) in [
        ("set brokers min.insync.replicas=3", &["pair", "t"][..]),
        ("set topic:pair min.insync.replicas=1", &["t"]),
        ("set broker:1 min.insync.replicas=2", &[]),
        ("reset topic:pair min.insync.replicas", &["pair"]),
    ] {
        site.succeeds(&format!("configs {change}"));
        let health = site.get("/describe_health");
        assert_eq!(
            json!([health["belowMinIsr"], health["underReplicated"]]),
            json!([below.len(), 2])
        );
        let listed = site.succeeds("partitions list --below-min-isr --json");
        let listed: Vec<Value> = serde_json::from_str(&listed).expect("a list");
        assert_eq!(listed.iter().map(|it| it["topic"].clone()).collect::<Value>(), json!(below));
    }
    site.refuses("health", "1 partition below the minimum ISR");
    for line in [
        "topics list --below-min-isr",
        "topics describe pair",
        "partitions list --under-replicated",
    ] {
        assert_eq!(site.succeeds(line).matches("BELOW-MIN-ISR").count(), 1, "{line}");
    }
    assert!(site.text("/metrics").contains("\nyakt_below_min_isr_partitions 1\n"));
}

#[test]
#[ignore = "tier 2"]
fn the_guard_rails_of_the_manual_hold_over_http_and_through_brokers() {
    let (site, _) = three();
    site.create("pay-old", &[1]);
    let page = include_str!("../../docs/operations/guard-rails.md");
    for line in page.lines().filter_map(|line| line.strip_prefix("yakt ")) {
        site.succeeds(&line.replace('\'', ""));
    }
    for line in [
        "topics create a --replication-factor 2",
        "topics create a --partitions 1001 --dry-run",
        "topics grow t --partitions 1001",
        "topics grow pay-old --partitions 2",
        "partitions move t 0 --to 1,2",
        "topics delete pay-old",
    ] {
        site.refuses(line, "policy_violation");
    }
    site.succeeds("partitions move pay-old 0 --to 2");
    for (name, error) in [("a", code::POLICY_VIOLATION), ("__consumer_offsets", code::NONE)] {
        for validate_only in [true, false] {
            let mut request = admin::CreateTopicsRequest { validate_only, ..creation(name, -1) };
            request.topics[0].assignments = vec![admin::Assignment { index: 0, brokers: vec![1] }];
            assert_eq!(forward(site.addr(), "ann", &request, 7).topics[0].error, error);
        }
    }
    let deletion =
        admin::DeleteTopicsRequest { names: vec!["pay-old".into()], ..Default::default() };
    assert_eq!(forward(site.addr(), "ann", &deletion, 5).topics[0].error, code::POLICY_VIOLATION);

    site.refuses("guard-rails unprotect pay-old", "no entry pay-old");
    site.refuses_usage("guard-rails protect *-old", "one * at its end");
    site.refuses("guard-rails set --min-replication-factor 65", "at most 64");
    assert!(site.succeeds("guard-rails protect pay --dry-run").contains("no topic matches pay"));
    site.succeeds("guard-rails unprotect pay-*");
    site.succeeds("guard-rails set --max-partitions none");
    site.succeeds("guard-rails set --max-partitions off");
    site.succeeds("topics delete pay-old");
    let left =
        json!({ "minReplicationFactor": 3, "maxPartitions": null, "protectedTopics": ["orders"] });
    assert_eq!(site.get("/describe_guard_rails"), left);
}

#[test]
#[ignore = "tier 2"]
fn a_default_that_a_file_may_override_is_not_shown_as_the_value() {
    let (site, _) = three();
    let row = |name: &str| {
        let table = site.succeeds("configs describe topic:t --all");
        let row = table.lines().find(|it| it.starts_with(name)).expect("a row");
        row.split_whitespace().skip(1).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(row("retention.ms"), "? default: 7d BROKER_FILE LONG");
    assert_eq!(row("unclean.leader"), "false - BUILT_IN BOOLEAN");
    site.succeeds("configs set brokers log.retention.ms=1h");
    assert_eq!(row("retention.ms"), "3600000 1h CLUSTER_DEFAULT LONG");

    let described = site.get("/describe_configs?resourceType=BROKER");
    let all = described["configs"].as_array().expect("a list");
    let config = |name: &str| all.iter().find(|it| it["name"] == name).expect("a config");
    assert_eq!(config("log.retention.ms").get("setRefusal"), None);
    let refusal = config("num.io.threads")["setRefusal"].as_str().expect("a reason");
    site.refuses("configs set brokers num.io.threads=9", refusal);
}
