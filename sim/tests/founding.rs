//! Requests that reach a founder while it commits the first command of its cluster.

#![expect(clippy::unwrap_used, reason = "helpers of tests are tests")]

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::{Value, json};
use yakt::env::rt;
use yakt_sim::{Request, SimEnv, World, WorldConfig, simulate};
use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::load::client::Client;
use yakt_sim_engine::record::hosts::{host, http};
use yakt_sim_engine::record::recorder::Recorder;
use yakt_sim_kraft::SYSTEM;

/// The index of the entry that activates the version. A membership and a blank entry precede it.
const ACTIVATION: u64 = 2;

/// Many requests fit into one sync.
const SYNC: Duration = Duration::from_millis(100);

/// Repeats `request` until it succeeds.
async fn insist(env: &SimEnv, request: &Request) -> Value {
    for _ in 0..10_000 {
        match Client::new(env.clone()).send(&http(1), request).await {
            Ok(answer) if answer.status.is_success() => return answer.body,
            _ => rt::sleep::<SimEnv>(SYNC / 20).await,
        }
    }
    panic!("no success: {request:?}");
}

/// Sends `requests` together to a starting founder, and checks its status after their answers.
fn assert_founded_once(requests: Vec<Request>, writes: u64) {
    simulate(1, move || async move {
        let world = World::new(WorldConfig::default());
        let cluster = Cluster::new(SYSTEM, world.clone(), Recorder::new(false)).with_size(1);
        world.disk(&host(1)).set_latency(SYNC..SYNC);
        cluster.start(1);
        let client = world.start("client", move |env| async move {
            join_all(requests.iter().map(|request| insist(&env, request))).await;
            let first = insist(&env, &Request::get("/cluster")).await;
            rt::sleep::<SimEnv>(20 * SYNC).await;
            (first, insist(&env, &Request::get("/cluster")).await)
        });
        let (first, later) = client.await.unwrap();
        for field in ["activeVersion", "permanentId"] {
            assert!(!first[field].is_null() && first[field] == later[field], "{first} {later}");
        }
        // A leader ticks if it looks at the cluster time before the first command has set it.
        let least = ACTIVATION + writes;
        assert!((least..=least + 1).contains(&later["committed"].as_u64().unwrap()), "{later}");
    });
}

#[test]
fn a_ready_founder_has_its_version() {
    assert_founded_once(vec![Request::get("/readyz")], 0);
}

#[test]
fn a_linearizable_read_waits_for_the_version() {
    assert_founded_once(vec![Request::get("/describe_kafka")], 0);
}

#[test]
fn the_first_poll_repeats_no_activation() {
    assert_founded_once(vec![Request::get("/broker_mgmt/0")], 0);
}

#[test]
fn the_first_writes_share_one_activation() {
    let create = |name| Request::post("/create_topic", json!({"name": name}));
    assert_founded_once(["a", "b", "c"].map(create).into(), 3);
}
