//! Tests the rules of the metadata service that involve seconds or minutes of waiting. They run in
//! virtual time, on a cluster of one node without faults.

#![expect(clippy::unwrap_used, reason = "helpers of tests are tests")]

use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use yakt::env::rt;
use yakt_sim::{Request, SimEnv, SimStream, World, WorldConfig, simulate};
use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::load::client::Client;
use yakt_sim_engine::record::hosts::http;
use yakt_sim_engine::record::recorder::Recorder;
use yakt_sim_kraft::SYSTEM;

const SECOND: Duration = Duration::from_secs(1);

/// The last event of a watcher that is disconnected.
const TOO_SLOW: &str = "event: end\ndata: {\"reason\":\"the client reads too slowly\"}\n\n";

/// Runs `test` on the host of a client. The cluster has the brokers 1 and 2.
fn on_client<F>(test: impl FnOnce(SimEnv) -> F + Send + 'static)
where
    F: Future<Output = ()> + Send + 'static,
{
    simulate(1, move || async move {
        let world = World::new(WorldConfig::default());
        let cluster = Cluster::new(SYSTEM, world.clone(), Recorder::new(false)).with_size(1);
        cluster.form(1).await.unwrap();
        let client = world.start("client", |env| async move {
            for id in [1, 2] {
                let broker = json!({"brokerId": id, "brokerHost": "broker", "brokerPort": 9092});
                ask(&env, Request::post("/register_broker", broker)).await;
            }
            test(env).await;
        });
        client.await.unwrap();
    });
}

/// Sends a request that must succeed. Returns the body of the answer.
async fn ask(env: &SimEnv, request: Request) -> Value {
    let answer = Client::new(env.clone()).send(&http(1), &request).await.unwrap();
    assert!(answer.status.is_success(), "{answer:?}");
    answer.body
}

async fn create_topic(env: &SimEnv, name: &str, partitions: u32) {
    let topic = json!({"name": name, "partitions": partitions, "replicationFactor": 1});
    ask(env, Request::post("/create_topic", topic)).await;
}

/// Begins a watch. With HTTP/1.0, the body arrives without chunk headers.
async fn watch(env: &SimEnv) -> SimStream {
    let mut stream = rt::dial(env, &http(1)).await.unwrap();
    stream.write_all(b"GET /watch/0 HTTP/1.0\r\n\r\n").await.unwrap();
    stream
}

/// Reads up to 4 KiB per second, until the stream ends or a snapshot is complete.
async fn read_slowly(mut stream: SimStream) -> String {
    let (mut text, mut piece) = (String::new(), [0; 4_096]);
    loop {
        let recent = text.len().saturating_sub(100);
        let read = stream.read(&mut piece).await.unwrap();
        text.push_str(str::from_utf8(&piece[..read]).unwrap());
        if read == 0 || text[recent..].contains("event: ready") {
            return text;
        }
        rt::sleep::<SimEnv>(SECOND).await;
    }
}

#[test]
fn a_poll_waits_for_a_change_or_for_its_time_limit() {
    on_client(|env| async move {
        let offset = ask(&env, Request::get("/client_mgmt/0")).await["offset"].clone();
        let poll = || Request::get(format!("/client_mgmt/{offset}?mode=diff&wait=5"));
        let begun = rt::now::<SimEnv>();
        assert_eq!(ask(&env, poll()).await["upserted"], json!({}));
        assert_eq!((rt::now::<SimEnv>() - begun).as_secs(), 5);

        let begun = rt::now::<SimEnv>();
        let write = async {
            rt::sleep::<SimEnv>(2 * SECOND).await;
            create_topic(&env, "awaited", 1).await;
        };
        let (diff, ()) = futures_util::future::join(ask(&env, poll()), write).await;
        assert_eq!(diff["upserted"]["TopicRecord"][0]["fields"]["name"], "awaited");
        assert_eq!((rt::now::<SimEnv>() - begun).as_secs(), 2);
    });
}

#[test]
fn the_preferred_leader_returns_after_five_minutes() {
    on_client(|env| async move {
        let topic = ask(&env, Request::post("/create_topic", json!({"name": "t"}))).await;
        let topic = &topic["fields"]["topicUUID"];
        let partition =
            json!({"topicUUID": topic, "partitionId": 0, "replicas": [1, 2], "leader": 2});
        ask(&env, Request::post("/create_partition", partition)).await;
        for (seconds, leader) in [(290, 2), (20, 1)] {
            rt::sleep::<SimEnv>(seconds * SECOND).await;
            let broker = ask(&env, Request::get(format!("/get_broker_by_id/{leader}"))).await;
            let all = ask(&env, Request::get("/client_mgmt/0")).await;
            let partition = &all["records"]["PartitionRecord"][0]["fields"];
            assert_eq!(partition["leader"], broker["fields"]["internalUUID"]);
        }
    });
}

#[test]
fn a_watcher_that_stops_reading_within_a_batch_is_told_to_ignore_the_batch() {
    on_client(|env| async move {
        create_topic(&env, "wide", 2_000).await;
        let stream = watch(&env).await;
        rt::sleep::<SimEnv>(31 * SECOND).await;
        let text = read_slowly(stream).await;
        let last = &text[text.len() - 200..];
        assert!(last.ends_with(&format!("\nevent: incomplete\n\n{TOO_SLOW}")), "{last}");
    });
}

/// The bug was: a watcher that read a little every 30 s made its node keep an old version of the
/// metadata for days.
#[test]
fn a_slow_watcher_is_disconnected_only_if_it_cannot_catch_up() {
    on_client(|env| async move {
        // The node keeps no records of so large a change, so each watcher gets a snapshot.
        create_topic(&env, "first", 10_000).await;
        let begun = rt::now::<SimEnv>();
        assert!(read_slowly(watch(&env).await).await.contains("event: ready"));
        assert!(rt::now::<SimEnv>() - begun > 400 * SECOND, "the watcher was not slow");

        let stream = watch(&env).await;
        rt::sleep::<SimEnv>(SECOND).await;
        create_topic(&env, "second", 10_000).await;
        let text = read_slowly(stream).await;
        let last = &text[text.len() - 200..];
        assert!(last.ends_with(TOO_SLOW), "{last}");
        assert!(text.len() > 300 * 4_096, "the watcher had less than five minutes");
    });
}
