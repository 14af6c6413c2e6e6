//! Tests the end-of-run checks with short runs that are designed to fail them.

#![expect(clippy::unwrap_used, reason = "helpers of tests are tests")]

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::extract::Request as HttpRequest;
use axum::middleware::{self, Next};
use axum::response::Response;
use hyper::StatusCode;
use serde_json::json;
use yakt::env::rt;
use yakt::node::NodeId;
use yakt_controller::service::Node;
use yakt_sim::{Answer, Request, SimEnv, World, WorldConfig, simulate};
use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::faults::{self, Fault, Planned, Schedule, Target};
use yakt_sim_engine::load::workload::Workload;
use yakt_sim_engine::play::run::Run;
use yakt_sim_engine::play::scenario::{Scenario, Script, Scripted, Sut};
use yakt_sim_engine::play::{Wants, find, play};
use yakt_sim_engine::record::hosts::{NODES, host, http};
use yakt_sim_engine::record::recorder::Recorder;
use yakt_sim_engine::record::steps::StepKind;
use yakt_sim_engine::record::{Broken, Verdict, Violation};
use yakt_sim_engine::runner;
use yakt_sim_kraft::{MetadataService, SYSTEM};

/// A run without clients, with `faults` at its start. It outlasts a few split votes.
fn short(faults: Vec<Fault>) -> Schedule {
    let drawn = find(SYSTEM, "standard").unwrap().draw(1).unwrap();
    Schedule {
        settings: faults::Settings {
            duration_millis: 3_000,
            clock_millis: vec![],
            drift_ppm: vec![],
            ..drawn.settings
        },
        faults: faults.into_iter().map(|fault| Planned { at: 100, fault }).collect(),
        clients: Vec::new(),
        ..drawn
    }
}

fn verdict_of(system: Sut, faults: Vec<Fault>) -> Verdict {
    let script = Script::Schedule(Box::new(short(faults)));
    play(system, script, Wants::default()).outcome.verdict
}

/// The violation in `verdict`.
fn violation(verdict: Verdict) -> Violation {
    match verdict {
        Verdict::Violated(violation) => violation,
        other => panic!("expected a violation, but the verdict is {other:?}"),
    }
}

fn lose(id: NodeId) -> Fault {
    Fault::Lose { target: Target::Node(id), down: 100 }
}

#[test]
fn a_run_is_clean_without_faults_and_with_a_minority_of_lost_disks() {
    assert_eq!(verdict_of(SYSTEM, vec![]), Verdict::Clean);
    assert_eq!(verdict_of(SYSTEM, vec![lose(2), lose(3)]), Verdict::Clean);
}

#[test]
fn a_majority_of_lost_disks_is_unrecoverable() {
    let script = Script::Schedule(Box::new(short(vec![lose(1), lose(3), lose(4)])));
    let lost = play(SYSTEM, script, Wants::default()).outcome;
    assert_eq!(lost.verdict, Verdict::Unrecoverable);
    let counts = serde_json::to_value(lost.coverage).unwrap();
    assert_eq!(counts["exempt: liveness: a majority lost its disks"]["fired"], 1);
    assert_eq!(counts["a cluster was recovered from a survivor"]["fired"], 1);
}

#[test]
fn a_fault_at_a_step_happens_only_if_a_node_takes_the_step() {
    let verdict = |step| {
        let third = Fault::AtStep { of: None, step, fault: Box::new(lose(4)) };
        verdict_of(SYSTEM, vec![lose(1), lose(3), third])
    };
    // Node 1 leads, so its loss causes an election. No node truncates its log.
    assert_eq!(verdict(StepKind::Elected), Verdict::Unrecoverable);
    assert_eq!(verdict(StepKind::Truncated), Verdict::Clean);
}

#[test]
fn a_healed_node_that_does_not_serve_is_caught() {
    let without_routes = |node: Node<SimEnv>| match node.id() {
        4 => axum::Router::new(),
        _ => yakt_controller::http::router(node),
    };
    let system = MetadataService::with_routes(Arc::new(without_routes));
    let Violation { broken, what, .. } = violation(verdict_of(system, vec![]));
    assert_eq!(broken, Broken::Liveness);
    assert!(what.starts_with("service: healed node 4 answers"), "{what}");
}

/// Runs a schedule in which node 2 loses its disk. Calls `act` on the cluster just before.
fn played_while(act: impl FnOnce(Cluster) + Send + 'static) -> Result<(), Violation> {
    simulate(1, || async move {
        let world = World::new(WorldConfig::default());
        let schedule = short(vec![lose(2)]);
        let cluster = Cluster::new(SYSTEM, world, Recorder::new(false));
        let cluster = cluster.with_options(schedule.settings.raft());
        let acting = cluster.clone();
        drop(madsim::task::spawn(async move {
            let formed = acting.settle(NODES).await;
            formed.expect("five healthy nodes");
            act(acting);
        }));
        faults::stage::play(SYSTEM, &cluster, schedule).await.map(drop)
    })
}

#[test]
fn a_fault_that_does_not_end_although_a_majority_has_its_disks_is_caught() {
    assert_eq!(played_while(drop), Ok(()));
    // Nodes 3 to 5 never start again, although they have their disks. Without them, no majority can
    // remove node 2.
    let stuck = played_while(|cluster| {
        for id in 3..=5 {
            cluster.hold(id);
            cluster.kill(id);
        }
    });
    let Violation { broken, what, .. } = stuck.expect_err("the fault cannot end");
    assert_eq!(broken, Broken::Liveness);
    assert!(what.starts_with("faults: the fault at"), "{what}");
    assert!(what.contains("last task: replaces node 2"), "{what}");
}

/// Forms a cluster of five healthy nodes, calls `act`, and runs the checks at the end of a run.
fn finish_after(run: Run, act: fn(&Cluster)) -> Scripted {
    Box::pin(async move {
        run.cluster.form(NODES).await.expect("five healthy nodes");
        act(&run.cluster);
        let workload = Workload::play(SYSTEM, &run.cluster, Vec::new());
        run.finish(workload).await
    })
}

/// The result of a run of [`finish_after`].
macro_rules! finished_after {
    ($act:expr) => {{
        let scenario = Scenario::scripted(SYSTEM, "test", "", |run| finish_after(run, $act));
        match play(SYSTEM, Script::Seed(scenario, 1), Wants::default()).outcome.verdict {
            Verdict::Clean => Ok(()),
            other => Err(violation(other)),
        }
    }};
}

#[test]
fn answers_to_clients_are_checked_at_the_end() {
    assert_eq!(finished_after!(|_| ()), Ok(()));
    let false_answer = finished_after!(|cluster| {
        let read = Request::get("/get_topic_by_name/ghost");
        let body = json!({ "type": "metadata", "name": "TopicRecord",
            "fields": { "topicUUID": uuid::Uuid::nil(), "name": "ghost" }, "timestamp": 1.0 });
        let answer = Answer::new(StatusCode::OK, body);
        let number = cluster.exchanges().begin("c1", &http(1), &read, 0);
        cluster.exchanges().end(number, Some(0), &Ok(answer), 0);
    });
    let Violation { broken, what, exchanges } =
        false_answer.expect_err("no client created the topic");
    assert_eq!(broken, Broken::Safety);
    assert!(what.contains(&uuid::Uuid::nil().to_string()) && !exchanges.is_empty(), "{what}");
}

#[test]
fn a_last_client_that_does_not_end_is_caught() {
    let killed = finished_after!(|cluster| {
        let world = cluster.world().clone();
        drop(madsim::task::spawn(async move {
            while !world.is_running("checker") {
                rt::sleep::<SimEnv>(Duration::from_millis(1)).await;
            }
            world.kill("checker");
        }));
    });
    let Violation { broken, what, .. } = killed.expect_err("the last client was killed");
    assert_eq!((broken, what.as_str()), (Broken::Liveness, "service: the last client did not end"));
}

/// Runs the scenario `name` on nodes with the routes of `service`. Returns the violation.
fn violated(
    name: &str,
    service: impl Fn(Node<SimEnv>) -> axum::Router + Send + Sync + 'static,
) -> String {
    let system = MetadataService::with_routes(Arc::new(service));
    let script = Script::Seed(find(system, name).unwrap(), 1);
    violation(play(system, script, Wants::default()).outcome.verdict).what
}

#[test]
fn a_snapshot_of_the_wrong_kind_is_caught_by_the_ten_minutes_scenario() {
    let what = violated("ten_minutes", |node| {
        let wrong = async |request: HttpRequest, next: Next| -> Response {
            let (head, body) = next.run(request).await.into_parts();
            let body = to_bytes(body, usize::MAX).await.unwrap();
            let body = String::from_utf8_lossy(&body);
            let mut answer = Response::new(Body::from(
                body.replace("\"snapshot\":\"current\"", "\"snapshot\":\"complete\""),
            ));
            *answer.status_mut() = head.status;
            answer
        };
        yakt_controller::http::router(node).layer(middleware::from_fn(wrong))
    });
    assert!(what.ends_with("s ago gets a complete snapshot"), "{what}");
}

#[test]
fn an_election_in_a_healthy_cluster_is_caught() {
    // At the end of a run, the last client asks node 3 for the active brokers. In this test, that
    // request makes another node the leader.
    let what = violated("elect_write_read", |node| {
        let asked = node.clone();
        let elect = move |request: HttpRequest, next: Next| {
            let node = asked.clone();
            async move {
                if node.id() == 3 && request.uri().path() == "/get_active_brokers" {
                    let leader = node.status().leader.unwrap_or_default();
                    _ = node.transfer_leader(leader % NODES + 1).await;
                }
                next.run(request).await
            }
        };
        yakt_controller::http::router(node).layer(middleware::from_fn(elect))
    });
    assert_eq!(what, "stability: a healthy cluster elected a new leader");
}

#[test]
fn a_healed_cluster_that_does_not_recover_is_caught() {
    // The run has no faults. So the violation comes from the wait for recovery, not from a fault
    // that does not end.
    let held = finished_after!(|cluster| {
        cluster.hold(5);
        cluster.kill(5);
        assert!(!cluster.world().is_running(&host(5)));
    });
    let what = held.expect_err("node 5 cannot start").what;
    assert!(what.starts_with("convergence") && what.contains("node 5 does not run"), "{what}");
}

/// `shrink` relies on this.
#[test]
fn a_fault_does_not_change_the_run_before_its_time() {
    let directory = std::path::Path::new(env!("CARGO_TARGET_TMPDIR"));
    let trace = |count: usize| {
        let mut schedule = short(Vec::new());
        let fault = Fault::Kill { target: Target::Leader, down: 100 };
        schedule.faults = vec![Planned { at: 2_900, fault }; count];
        let file = directory.join(format!("late-faults-{count}.txt"));
        let wants = runner::Wants { trace: Some(&file), ..runner::Wants::default() };
        let runner = runner::Runner::of(env!("CARGO_BIN_EXE_sim"));
        runner.run(&runner::Work::Schedule(&schedule), wants).unwrap();
        #[expect(clippy::disallowed_methods, reason = "another process has written it")]
        let text = std::fs::read_to_string(&file).unwrap();
        text.lines()
            .take_while(|line| !line.contains("kill"))
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    let one = trace(1);
    assert!(one.len() > 100 && one == trace(3));
}
