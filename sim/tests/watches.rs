//! A client's watch whose connection dies without a notice, while its calls succeed.

#![expect(clippy::unwrap_used, reason = "helpers of tests are tests")]

use std::time::Duration;

use serde_json::{Value, json};
use yakt::client::{Client, Event, Watch};
use yakt::env::rt;
use yakt::metadata::RecordOffset;
use yakt_sim::{CrashMode, SimEnv, World, WorldConfig, simulate};
use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::record::hosts::http;
use yakt_sim_engine::record::recorder::Recorder;
use yakt_sim_kraft::SYSTEM;

/// The time between two calls. A node restarts within half of it.
const PAUSE: Duration = Duration::from_secs(8);

/// Cancels the wait every second, as a caller's `select!` would.
async fn next_batch(watch: &mut Watch<SimEnv>, limit: Duration) -> Option<()> {
    for _ in 0..limit.as_secs() {
        let batch = async { while !matches!(watch.next().await.unwrap(), Event::Batch { .. }) {} };
        if rt::timeout::<SimEnv, _>(Duration::from_secs(1), batch).await.is_some() {
            return Some(());
        }
    }
    None
}

/// Creates three topics. The watch must show each within two seconds.
async fn create_and_watch(env: SimEnv, calls_first: bool) {
    let client = Client::new(env, [http(1)]);
    if calls_first {
        client.get::<Value>("/cluster").await.unwrap();
    }
    let mut watch = client.watch(RecordOffset::ZERO, "kinds=TopicRecord");
    for name in ["a", "b", "c"] {
        assert_eq!(next_batch(&mut watch, PAUSE).await, None, "a record came twice");
        client.change::<Value>("/create_topic", &json!({ "name": name })).await.unwrap();
        assert_eq!(
            next_batch(&mut watch, Duration::from_secs(2)).await,
            Some(()),
            "no record of {name}"
        );
    }
}

/// Returns the number of the client's connections.
async fn play<F>(loses_power: bool, client: fn(SimEnv) -> F) -> u64
where
    F: Future<Output = ()> + Send + 'static,
{
    let world = World::new(WorldConfig::default());
    let cluster = Cluster::new(SYSTEM, world.clone(), Recorder::new(false)).with_size(1);
    cluster.start(1);
    rt::sleep::<SimEnv>(PAUSE).await;
    let client = world.start("client", client);
    rt::sleep::<SimEnv>(PAUSE / 2).await;
    if loses_power {
        cluster.crash(1, CrashMode::LoseUnsynced);
        cluster.start(1);
    }
    client.await.unwrap();
    world.net().connects("client")
}

#[test]
fn a_watch_notices_a_restart_between_two_calls() {
    simulate(1, || play(true, |env| create_and_watch(env, true)));
}

#[test]
fn a_watch_notices_a_restart_before_the_first_call() {
    simulate(1, || play(true, |env| create_and_watch(env, false)));
}

#[test]
fn a_quiet_watch_keeps_its_connection_while_the_calls_keep_theirs() {
    simulate(1, || async { assert_eq!(play(false, |env| create_and_watch(env, true)).await, 2) });
}

#[test]
fn a_watch_without_calls_leaves_a_silent_node_after_forty_seconds() {
    async fn only_watch(env: SimEnv) {
        let client = || Client::new(env.clone(), [http(1)]);
        let mut watch = client().watch(RecordOffset::ZERO, "kinds=TopicRecord");
        assert_eq!(next_batch(&mut watch, PAUSE).await, None);
        client().change::<Value>("/create_topic", &json!({ "name": "a" })).await.unwrap();
        assert_eq!(next_batch(&mut watch, 3 * PAUSE).await, None, "the restart was not silent");
        assert_eq!(next_batch(&mut watch, 2 * PAUSE).await, Some(()));
    }
    simulate(1, || play(true, only_watch));
}
