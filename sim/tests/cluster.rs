//! Tests of the violations that a cluster reports. Each test causes one in a cluster of three
//! nodes.

use std::time::Duration;

use hyper::StatusCode;
use yakt::env::{Env, rt};
use yakt::machine::Version;
use yakt::node::NodeOptions;
use yakt_sim::{CrashMode, FaultKind, Request, SimEnv, World, WorldConfig, simulate};
use yakt_sim_engine::check::liveness::RECOVERY_LIMIT;
use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::load::client::Client;
use yakt_sim_engine::record::hosts::{host, http};
use yakt_sim_engine::record::recorder::Recorder;
use yakt_sim_engine::record::{Broken, Violation};
use yakt_sim_kraft::SYSTEM;

/// A node detects a fault of its disk in less than this time.
const NOTICED: Duration = Duration::from_mins(1);

/// The last step of a membership change takes less than this time.
const JOINED: Duration = Duration::from_secs(1);

/// Forms a cluster of three, and calls `act` with it.
fn with_three<T: Send + 'static, F: Future<Output = T>>(
    act: impl FnOnce(Cluster) -> F + Send + 'static,
) -> T {
    simulate(1, || async move {
        let world = World::new(WorldConfig::default());
        let cluster = Cluster::new(SYSTEM, world, Recorder::new(false));
        cluster.form(3).await.expect("three healthy nodes");
        // Until the last membership change is complete, nodes 1 and 2 must both agree to each write
        // (Raft §6).
        rt::sleep::<SimEnv>(JOINED).await;
        act(cluster).await
    })
}

/// The violation that `act` causes within a minute.
fn verdict_on<F: Future<Output = ()>>(act: impl FnOnce(Cluster) -> F + Send + 'static) -> String {
    with_three(|cluster| async move {
        act(cluster.clone()).await;
        let found = cluster.wait_for(NOTICED, || Err::<(), _>("nothing".to_owned())).await;
        found.expect_err("the condition never holds").to_string()
    })
}

/// Makes the disk of node 2 fail, and kills node 1. The election that follows forces node 2 to
/// write its vote to the failing disk.
fn fail_disk(cluster: &Cluster) {
    cluster.world().disk(&host(2)).inject(FaultKind::SyncError);
    cluster.kill(1);
}

#[test]
fn a_node_that_stops_on_a_disk_error_is_caught_unless_its_disk_fails() {
    let unexpected = verdict_on(|cluster| async move { fail_disk(&cluster) });
    assert!(unexpected.starts_with("safety: endurance: node 2 stopped by itself"), "{unexpected}");
    let expected = with_three(|cluster| async move {
        cluster.begin_failing(2);
        fail_disk(&cluster);
        rt::sleep::<SimEnv>(NOTICED).await;
        (cluster.watch().violation(), cluster.take_ended())
    });
    assert_eq!(expected, (None, [2].into()));
}

#[test]
fn a_node_that_stops_without_a_command_is_caught() {
    let ended = verdict_on(|cluster| async move {
        cluster.node(2).expect("it runs").stop();
    });
    assert!(ended.starts_with("safety: endurance: node 2 stopped by itself: no error"), "{ended}");
}

#[test]
fn a_node_that_stops_as_removed_is_caught_unless_its_removal_is_expected() {
    let remove = |cluster: Cluster| async move {
        let asked = cluster.world().start("operator", |env| async move {
            let removal = Request::delete("/cluster/nodes/3");
            Client::new(env).send(&http(1), &removal).await.map(|answer| answer.status)
        });
        assert!(asked.await.expect("it ends").is_ok_and(|status: StatusCode| status.is_success()));
    };
    let unexpected = verdict_on(remove);
    assert!(unexpected.starts_with("safety: endurance: node 3 stopped by itself"), "{unexpected}");
    let expected = with_three(move |cluster| async move {
        cluster.expect_removal(3);
        remove(cluster.clone()).await;
        rt::sleep::<SimEnv>(NOTICED).await;
        (cluster.watch().violation(), cluster.take_ended())
    });
    assert_eq!(expected, (None, [3].into()));
}

#[test]
fn a_member_that_returns_with_an_empty_disk_is_caught_unless_its_disk_was_lost() {
    let unexpected = verdict_on(|cluster| async move {
        cluster.crash(3, CrashMode::LoseUnsynced);
        cluster.world().disk(&host(3)).wipe();
        cluster.start(3);
    });
    assert!(unexpected.starts_with("safety: "), "{unexpected}");
    let expected = with_three(|cluster| async move {
        cluster.destroy(3);
        cluster.start(3);
        rt::sleep::<SimEnv>(NOTICED).await;
        cluster.watch().violation()
    });
    assert_eq!(expected, None);
}

#[test]
fn a_stop_that_takes_too_long_is_caught_unless_the_node_is_slow() {
    let slow = |cluster: &Cluster| {
        cluster.world().disk(&host(2)).set_latency(NOTICED..2 * NOTICED);
        cluster.stop(2);
    };
    let unexpected = verdict_on(move |cluster| async move { slow(&cluster) });
    assert!(unexpected.starts_with("safety: endurance: node 2"), "{unexpected}");
    let expected = with_three(move |cluster| async move {
        cluster.begin_slow(2);
        slow(&cluster);
        rt::sleep::<SimEnv>(NOTICED).await;
        (cluster.watch().violation(), cluster.running())
    });
    assert_eq!(expected, (None, vec![1, 3]));
}

#[test]
fn a_node_that_still_runs_after_a_command_to_stop_is_caught() {
    let (stopped, stuck) = with_three(|cluster| async move {
        let stopped = cluster.stop_and_wait(3).await;
        cluster.world().pause(&host(2));
        (stopped, cluster.stop_and_wait(2).await)
    });
    assert_eq!(stopped, Ok(()));
    assert_eq!(stuck, Err(Violation::liveness("stop: node 2 was told to stop, and still runs")));
}

/// Calls `act` on a cluster of three, and returns the violation that reports its failure to
/// recover.
fn disorder_after(act: impl FnOnce(&Cluster) + Send + 'static) -> String {
    let disorder = with_three(|cluster| async move {
        act(&cluster);
        // The nodes need some time to notice.
        rt::sleep::<SimEnv>(Duration::from_secs(10)).await;
        cluster.settle(3).await
    });
    let Violation { broken, what, .. } = disorder.expect_err("it cannot recover");
    assert_eq!(broken, Broken::Liveness);
    assert!(what.starts_with(&format!("convergence: after {RECOVERY_LIMIT:?}, ")), "{what}");
    what
}

#[test]
fn a_cluster_that_does_not_recover_is_caught() {
    let missing = disorder_after(|cluster| cluster.kill(3));
    assert!(missing.contains("node 3 does not run"), "{missing}");
    let apart = disorder_after(|cluster| cluster.world().net().isolate("n3"));
    assert!(apart.contains("node 3"), "{apart}");
    let split = disorder_after(|cluster| {
        cluster.world().net().partition(&[&["n1"], &["n2"], &["n3"]]);
    });
    assert!(split.contains("node"), "{split}");
}

#[test]
fn a_cluster_without_a_majority_has_no_leader() {
    let elected = with_three(|cluster| async move {
        for id in 1..=3 {
            cluster.kill(id);
        }
        cluster.start(2);
        cluster.wait_for_leader().await
    });
    let what = elected.expect_err("one node cannot lead").what;
    assert!(what.starts_with("convergence") && what.contains("no node leads"), "{what}");
}

#[test]
fn two_of_three_elect_a_leader() {
    let elected = with_three(|cluster| async move {
        cluster.kill(1);
        cluster.wait_for_leader().await
    });
    assert!(elected.is_ok_and(|leader| leader != 1));
}

#[test]
fn settle_returns_a_violation_that_was_found_before() {
    let broken = Violation::safety("a promise: it was broken");
    let reported = broken.clone();
    let settled = with_three(|cluster| async move {
        cluster.watch().report(reported);
        cluster.settle(3).await
    });
    assert_eq!(settled, Err(broken));
}

#[test]
fn a_node_reports_its_disk_only_while_it_is_slow_or_hung() {
    with_three(|cluster| async move {
        for (millis, is_slow) in [(20, false), (70, true), (1, false), (600_000, true)] {
            let latency = Duration::from_millis(millis);
            cluster.world().disk(&host(2)).set_latency(latency..latency);
            rt::sleep::<SimEnv>(Duration::from_secs(20)).await;
            for id in [2, 3] {
                let asked = cluster.world().start("client", move |env| async move {
                    Client::new(env).send(&http(id), &Request::get("/cluster")).await
                });
                let problems = asked.await.unwrap().unwrap().body["problems"].to_string();
                assert_eq!(problems.contains("slow disk"), is_slow && id == 2, "{millis} ms");
            }
        }
    });
}

#[test]
fn a_node_warns_only_while_its_disk_is_nearly_full() {
    simulate(1, || async {
        let world = World::new(WorldConfig::default());
        let disk = world.disk(&host(1));
        let observed = world.start(&host(1), move |env| async move {
            let options = NodeOptions::new(1, "n1:5010", http(1), "/data");
            let node = yakt::node::Node::<_, yakt_metadata::State>::new(env, options);
            assert_eq!(node.warnings(), [""; 0]);
            disk.inject(FaultKind::NoSpace);
            assert!(node.warnings().concat().contains("nearly full disk: 0 of"));
            assert_eq!(node.problems(), [""; 0]);
            disk.clear(FaultKind::NoSpace);
            assert_eq!(node.warnings(), [""; 0]);
        });
        observed.await.unwrap();
    });
}

/// The founder of a service's cluster at the first version returns with a new program. It has
/// applied no command, so it asks whether it must still activate a version. No entry reaches it
/// until it is removed.
#[test]
fn a_founder_that_waits_for_entries_learns_of_its_removal() {
    simulate(1, || async {
        let world = World::new(WorldConfig::default());
        let service = yakt_sim_engine::play::find(SYSTEM, "app").unwrap().system();
        let start = |id, is_previous| {
            let mut options = NodeOptions::new(id, format!("n{id}:5010"), http(id), "/data");
            options.ensemble = if id == 1 { vec![] } else { vec!["n1:5010".to_owned()] };
            options.newest_version = bool::then_some(is_previous, Version::FIRST);
            world.start(&host(id), move |env| async move {
                let listener = env.listen(&http(id)).await.unwrap();
                let node = service.node(env, options);
                let formed = async {
                    let voters = || node.status().nodes.iter().filter(|it| it.voter).count();
                    while !(id == 1 && is_previous && voters() == 3 && node.is_ready()) {
                        rt::sleep::<SimEnv>(Duration::from_millis(10)).await;
                    }
                    rt::sleep::<SimEnv>(Duration::from_millis(50)).await;
                    node.stop();
                    std::future::pending::<()>().await;
                };
                match rt::race::<SimEnv, _, _>(node.serve(listener), formed).await {
                    rt::Select2::First(ended) => format!("{ended:?}"),
                    rt::Select2::Second(()) => unreachable!("it never ends"),
                }
            })
        };
        let ask = |request: Request| {
            world.start(
                "client",
                |env| async move { Client::new(env).send(&http(2), &request).await },
            )
        };
        let _others = [start(2, true), start(3, true)];
        assert_eq!(start(1, true).await.unwrap(), "Ok(())");
        world.kill("n1");
        let written = ask(service.write(&"t".repeat(240))).await.unwrap().unwrap();
        assert_eq!(written.status, StatusCode::OK);
        for other in ["n2", "n3"] {
            world.net().drop_larger(other, "n1", 200);
        }
        let founder = start(1, false);
        rt::sleep::<SimEnv>(Duration::from_secs(2)).await;
        let removed = ask(Request::delete("/cluster/nodes/1")).await.unwrap().unwrap();
        assert_eq!(removed.status, StatusCode::OK);
        let ended = rt::timeout::<SimEnv, _>(RECOVERY_LIMIT, founder).await;
        assert!(ended.expect("the founder still runs").unwrap().contains("Removed"));
    });
}

#[test]
fn a_follower_whose_answers_are_late_still_gets_heartbeats() {
    with_three(|cluster| async move {
        let late = Duration::from_millis(1_300)..Duration::from_millis(1_400);
        cluster.world().net().set_latency(&host(3), &host(1), late);
        for _ in 0..100 {
            rt::sleep::<SimEnv>(Duration::from_millis(50)).await;
            assert_eq!(cluster.node(3).expect("it runs").status().leader, Some(1));
        }
    });
}
