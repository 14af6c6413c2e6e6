//! The power fails at each disk write of a restore and of a recovery.

use std::path::Path;
use std::time::Duration;

use serde_json::json;
use yakt::env::{Env, rt};
use yakt::node::{ClusterStatus, NodeOptions, OpenError};
use yakt::recovery::{Backup, RecoveryError, Survivor};
use yakt_metadata::State;
use yakt_sim::{CrashMode, FaultKind, SimEnv, World, WorldConfig, simulate};
use yakt_sim_engine::check::judge::machine;
use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::record::hosts::{host, http};
use yakt_sim_engine::record::recorder::Recorder;
use yakt_sim_kraft::SYSTEM;

const DATA: &str = "/data";

const TOPICS: usize = 8;

/// A cluster with [`TOPICS`] topics that has lost power. Returns its last status and a backup.
async fn lost_cluster(world: &World) -> (ClusterStatus, Backup) {
    let cluster = Cluster::new(SYSTEM, world.clone(), Recorder::new(false));
    cluster.form(3).await.expect("three healthy nodes");
    fill_and_lose(world, &cluster).await
}

async fn fill_and_lose(world: &World, cluster: &Cluster) -> (ClusterStatus, Backup) {
    let asked = world.start("client", |env| async move {
        let client = yakt::client::Client::new(env, [http(2)]);
        for n in 0..TOPICS {
            let topic = json!({ "name": format!("topic-{n}") });
            let _: serde_json::Value =
                client.change("/create_topic", &topic).await.expect("a topic");
        }
        let backup = Backup::read(client.backup(|_, _| {}).await.expect("a backup"));
        (client.cluster().await.expect("a status"), backup.expect("an intact backup"))
    });
    let found = asked.await.expect("the client");
    rt::sleep::<SimEnv>(Duration::from_secs(1)).await;
    (1..=3).for_each(|id| cluster.crash(id, CrashMode::Any));
    found
}

/// Runs `work` on `host`, where the power fails at the `n`-th write. Returns whether it did fail.
async fn interrupt<F>(
    world: &World,
    host: &str,
    n: u64,
    work: impl FnOnce(SimEnv) -> F + Send + 'static,
) -> bool
where
    F: Future<Output = Result<(), RecoveryError>> + Send + 'static,
{
    let disk = world.disk(host);
    disk.fail_after(n, FaultKind::PowerLoss);
    let done = rt::race::<SimEnv, _, _>(disk.power_failed(), world.start(host, work)).await;
    let has_failed = disk.is_powerless();
    assert!(has_failed || matches!(done, rt::Select2::Second(Ok(Ok(())))), "write {n}");
    world.crash(host, CrashMode::Any);
    has_failed
}

/// Starts node 2 on `host`, and checks that it continues `old` alone, with all topics.
async fn assert_continues(world: &World, host: &str, old: &ClusterStatus) {
    let options = NodeOptions::new(2, format!("{host}:5010"), "", DATA);
    let ran = world.start(host, |env| async move {
        let node = SYSTEM.node(env, options);
        let ended = rt::timeout::<SimEnv, _>(Duration::from_secs(3), node.run()).await;
        assert!(ended.is_none() && node.is_ready(), "{ended:?}");
        let applied = node.applied().expect("a state");
        (node.status(), machine::<State>(&*applied.state).topic_count())
    });
    let (status, topics) = ran.await.expect("the node");
    world.kill(host);
    assert_eq!((topics, status.nodes.len(), status.permanent_id), (TOPICS, 1, old.permanent_id));
    assert_eq!(status.nodes[0].raft, format!("{host}:5010"));
    assert_ne!(status.cluster_id, old.cluster_id);
}

#[test]
fn a_recovered_non_voter_leads_alone() {
    simulate(3, || async {
        let world = World::new(WorldConfig::default());
        let cluster = Cluster::new(SYSTEM, world.clone(), Recorder::new(false));
        cluster.form(1).await.expect("a healthy node");
        let mut options = NodeOptions::new(2, cluster.raft_addr(2), http(2), DATA);
        (options.ensemble, options.non_voter) = (vec![cluster.raft_addr(1)], true);
        drop(world.start(&host(2), |env| async move {
            let listener = env.listen(&http(2)).await.expect("a free port");
            SYSTEM.node(env, options).serve(listener).await
        }));
        let (old, _) = fill_and_lose(&world, &cluster).await;
        assert!(old.nodes[1].non_voter);
        let recover =
            |env| async move { Survivor::read(&env, Path::new(DATA)).await?.recover(&env).await };
        world.start(&host(2), recover).await.expect("the process").expect("a recovery");
        assert_continues(&world, &host(2), &old).await;
    });
}

#[test]
fn an_interrupted_restore_leaves_no_usable_part_and_can_be_repeated() {
    simulate(1, || async {
        let world = World::new(WorldConfig::default());
        let (old, backup) = lost_cluster(&world).await;
        let restore = || {
            let backup = backup.clone();
            move |env| async move { backup.restore(&env, Path::new(DATA), 2).await }
        };
        for n in 1.. {
            let host = format!("try-{n}");
            let has_failed = interrupt(&world, &host, n, restore()).await;
            let read = world
                .start(&host, |env| async move { Survivor::read(&env, Path::new(DATA)).await });
            match read.await.expect("the reader") {
                Ok(_) => {}
                Err(RecoveryError::Empty(_) | RecoveryError::Open(OpenError::Unfinished))
                    if has_failed =>
                {
                    world.start(&host, restore()).await.expect("the process").expect("a restore");
                }
                Err(error) => panic!("write {n}: {error}"),
            }
            assert_continues(&world, &host, &old).await;
            if !has_failed {
                return assert!(n > 10, "a restore has only {n} writes");
            }
        }
    });
}

#[test]
fn an_interrupted_recovery_loses_nothing_and_can_be_repeated() {
    simulate(2, || async {
        let world = World::new(WorldConfig::default());
        let (old, _) = lost_cluster(&world).await;
        let recover =
            |env| async move { Survivor::read(&env, Path::new(DATA)).await?.recover(&env).await };
        for n in 1.. {
            let copy = format!("try-{n}");
            world.disk(&copy).copy_from(&world.disk(&host(2)));
            let has_failed = interrupt(&world, &copy, n, recover).await;
            if has_failed {
                world.start(&copy, recover).await.expect("the process").expect("a recovery");
            }
            assert_continues(&world, &copy, &old).await;
            if !has_failed {
                return assert!(n > 5, "a recovery has only {n} writes");
            }
        }
    });
}
