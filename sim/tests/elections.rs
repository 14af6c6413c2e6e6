//! Elections on slow disks.

use std::time::Duration;

use yakt::env::rt;
use yakt_cluster::raft::config::RaftOptions;
use yakt_sim::{SimEnv, World, WorldConfig, simulate};
use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::record::hosts::host;
use yakt_sim_engine::record::recorder::Recorder;
use yakt_sim_kraft::SYSTEM;

const SYNC: Duration = Duration::from_millis(500);

/// With this interval, more heartbeats arrive during two syncs than a follower passes to Raft.
const HEARTBEAT: Duration = Duration::from_millis(10);

#[test]
fn a_follower_keeps_its_new_leader_while_heartbeats_wait_for_the_disk() {
    for seed in 1..=5 {
        simulate(seed, move || async move {
            let cluster =
                Cluster::new(SYSTEM, World::new(WorldConfig::default()), Recorder::new(false))
                    .with_options(RaftOptions::DEFAULT.with_heartbeat_interval(HEARTBEAT));
            cluster.form(3).await.unwrap();
            rt::sleep::<SimEnv>(Duration::from_secs(1)).await;
            for id in 1..=3 {
                cluster.world().disk(&host(id)).set_latency(SYNC..SYNC);
            }
            let dead = cluster.wait_for_leader().await.unwrap();
            let (leaders, last) = (cluster.watch().leaders(), cluster.applied(dead).unwrap());
            cluster.kill(dead);
            rt::sleep::<SimEnv>(Duration::from_secs(10)).await;
            assert_eq!(cluster.watch().leaders(), leaders + 1, "seed {seed}");
            for id in cluster.running() {
                assert!(cluster.applied(id).unwrap().leader_id > last.leader_id, "seed {seed}");
            }
        });
    }
}
