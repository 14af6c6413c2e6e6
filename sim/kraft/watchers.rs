//! Tests a node with many readers that wait for changes, and with a watcher that stops reading.
//!
//! A node wakes its watchers and long polls a few at a time. The other scenarios have too few
//! readers to fill that queue. Some watchers also return with an event's id, or replay a deleted topic.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::{join, try_join, try_join_all};
use hyper::body::Bytes;
use rand::RngExt;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use yakt_cluster::env::rt;
use yakt_controller::client::{Connection, Event};
use yakt_metadata::{Record, RecordOffset};
use yakt_sim_engine::load::client::Client;
use yakt_sim_engine::play::run::Run;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::hosts::{NODES, http};
use yakt_sim_engine::record::request::Request;
use yakt_sim_engine::world::env::SimEnv;
use yakt_sim_engine::world::rng::spread;

/// The number of watchers, and the number of pollers. A node wakes 32 readers at a time.
const READERS: usize = 50;

/// The number of topics that every reader must see.
const TOPICS: usize = 12;

/// Longest time from a write until all readers have seen it.
const DELAY_MAX: Duration = Duration::from_millis(500);

/// The value of `wait` in a poll. It is much longer than the test, so only a change ends the wait.
const WAIT: Duration = Duration::from_mins(1);

/// The number of topics whose records fill all buffers between a node and a watcher.
const FILLING_TOPICS: usize = 600;

/// Longer than a node waits for a watcher that reads nothing.
const STALL: Duration = Duration::from_secs(31);

/// The time at which a reader received each topic.
type Arrivals = Vec<rt::Instant<SimEnv>>;

pub(super) async fn play(mut run: Run) -> Result<Run, Violation> {
    run.cluster.form(NODES).await?;
    let mut workload = run.start_clients(1, NODES);
    run.pause(500..1_000).await;
    workload.stop().await?;

    let addr = http(run.rng.random_range(1..=NODES));
    // After a short pause, the readers are still busy with the last change. After a long one, the
    // next change comes too late to hide a lost wake-up.
    let pauses: Vec<_> =
        (0..TOPICS).map(|_| Duration::from_millis(spread(&mut run.rng, 1, 2_000))).collect();
    let exchanges = run.cluster.exchanges().clone();
    let readers = run.cluster.world().start("readers", move |env| async move {
        let mut writer = Client::new(env.clone()).noting(exchanges);
        check_crowd(&env, &mut writer, &addr, &pauses).await?;
        check_stalled(&env, &mut writer, &addr).await
    });
    let checked = readers.await.map_err(|_| Violation::liveness("the readers did not end"))?;
    checked.map_err(|what| Violation::safety(format!("watchers: {what}")))?;
    let mut run = run.finish(workload).await?;

    // This part comes last, because the checkers of the workload assume that no topic is deleted.
    let addr = http(run.rng.random_range(1..=NODES));
    let returning = run.cluster.world().start("returning", move |env| async move {
        check_returning(&env, &mut Client::new(env.clone()), &addr).await
    });
    let checked = returning.await.map_err(|_| Violation::liveness("the watchers did not end"))?;
    checked.map_err(|what| Violation::safety(format!("watchers: {what}")))?;
    run.cluster.watch().violation().map_or(Ok(run), Err)
}

async fn create(writer: &mut Client, addr: &str, name: &str) -> Result<(), String> {
    write(writer, addr, &Request::post("/create_topic", json!({ "name": name }))).await.map(drop)
}

async fn write(writer: &mut Client, addr: &str, request: &Request) -> Result<Value, String> {
    match writer.send(addr, request).await {
        Ok(answer) if answer.status.is_success() => Ok(answer.body),
        other => Err(format!("{request:?} gave {other:?}")),
    }
}

fn name(number: usize) -> String {
    format!("watched-{number}")
}

/// Creates a topic after each of the `pauses`. Every reader must see each topic in time.
async fn check_crowd(
    env: &SimEnv,
    writer: &mut Client,
    addr: &str,
    pauses: &[Duration],
) -> Result<(), String> {
    let write = async {
        let mut written = Vec::new();
        for (number, pause) in pauses.iter().enumerate() {
            rt::sleep::<SimEnv>(*pause).await;
            create(writer, addr, &name(number)).await?;
            written.push(rt::now::<SimEnv>());
        }
        Ok::<_, String>(written)
    };
    let watchers = try_join_all((0..READERS).map(|_| watch(env, addr)));
    let pollers = try_join_all((0..READERS).map(|_| poll(env, addr)));
    let read = rt::timeout::<SimEnv, _>(WAIT / 2, try_join(watchers, pollers));
    let (written, read) = join(write, read).await;
    let written = written?;
    let (watchers, pollers) = read.ok_or("a reader still waits for a topic")??;
    for arrivals in watchers.iter().chain(&pollers) {
        let delays =
            arrivals.iter().zip(&written).map(|(read, written)| *read.max(written) - *written);
        if let Some(delay) = delays.max().filter(|delay| *delay > DELAY_MAX) {
            return Err(format!("a reader saw a topic after {delay:?}"));
        }
    }
    Ok(())
}

/// Watches until all topics have arrived, each once and in order.
async fn watch(env: &SimEnv, addr: &str) -> Result<Arrivals, String> {
    let client = yakt_controller::client::Client::new(env.clone(), [addr]);
    let mut watch = client.watch(RecordOffset::ZERO, "kinds=TopicRecord");
    let mut arrivals = Arrivals::new();
    while arrivals.len() < TOPICS {
        let event = watch.next().await.map_err(|error| error.to_string())?;
        let Event::Batch { records, .. } = event else { continue };
        for record in records {
            let Record::Topic(topic) = record else { return Err(format!("{record:?} was sent")) };
            let (topic, expected) = (topic.fields.name.as_str(), name(arrivals.len()));
            if topic == expected {
                arrivals.push(rt::now::<SimEnv>());
            } else if topic.starts_with("watched-") {
                return Err(format!("a watcher expected {expected}, and got {topic}"));
            }
        }
    }
    Ok(arrivals)
}

/// Polls until all topics have arrived, each once.
async fn poll(env: &SimEnv, addr: &str) -> Result<Arrivals, String> {
    let mut connection = Connection::new(env.clone(), addr).with_limit(2 * WAIT);
    let (mut offset, mut seen) = (json!(0), BTreeSet::new());
    let mut arrivals = Arrivals::new();
    while arrivals.len() < TOPICS {
        let path = format!("/client_mgmt/{offset}?mode=diff&wait={}", WAIT.as_secs());
        let request = hyper::Request::get(path).body(Bytes::new()).expect("a legal path");
        let answer = connection.send(request).await.map_err(|error| error.to_string())?;
        let mut body: Value = serde_json::from_slice(answer.body()).unwrap_or_default();
        let lists = if body["snapshot"] == "diff" { &body["upserted"] } else { &body["records"] };
        let Some(topics) = lists["TopicRecord"].as_array() else {
            return Err(format!("a long poll ended without a topic: {body}"));
        };
        for topic in topics.iter().filter_map(|topic| topic["fields"]["name"].as_str()) {
            if !seen.insert(topic.to_owned()) {
                return Err(format!("a poller got {topic} twice"));
            }
        }
        while seen.contains(&name(arrivals.len())) {
            arrivals.push(rt::now::<SimEnv>());
        }
        offset = body["offset"].take();
    }
    Ok(arrivals)
}

/// The text that a watch receives within [`DELAY_MAX`], if it continues after the event `last`.
async fn resume(env: &SimEnv, addr: &str, target: &str, last: u64) -> Result<String, String> {
    let failed = |error: std::io::Error| format!("/watch/{target} failed: {error}");
    let mut stream = rt::dial(env, addr).await.map_err(failed)?;
    let head = format!("GET /watch/{target} HTTP/1.0\r\nLast-Event-ID: {last}\r\n\r\n");
    stream.write_all(head.as_bytes()).await.map_err(failed)?;
    let mut bytes = Vec::new();
    let read = rt::timeout::<SimEnv, _>(DELAY_MAX, stream.read_to_end(&mut bytes)).await;
    read.transpose().map_err(failed)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Creates and deletes topics of one name. A watcher that returns afterwards must get exactly the
/// config of its own topic. If it comes from another history, it must get a snapshot instead.
async fn check_returning(env: &SimEnv, writer: &mut Client, addr: &str) -> Result<(), String> {
    let client = yakt_controller::client::Client::new(env.clone(), [addr]);
    let mut watch = client.watch(RecordOffset::ZERO, "");
    while let Some(event) = rt::timeout::<SimEnv, _>(DELAY_MAX, watch.next()).await {
        event.map_err(|error| error.to_string())?;
    }
    let (last, history) = (watch.offset().get(), watch.history().ok_or("a watch has no history")?);
    let mut topics = Vec::new();
    for value in ["1001", "1002", "1003"] {
        let topic = json!({ "name": "reused", "configs": { "retention.ms": value } });
        let created = write(writer, addr, &Request::post("/create_topic", topic)).await?;
        write(writer, addr, &Request::delete("/delete_topic/reused")).await?;
        topics
            .push((created["fields"]["topicUUID"].as_str().unwrap_or_default().to_owned(), value));
    }
    for (uuid, value) in topics {
        let text =
            resume(env, addr, &format!("0?topicUUID={uuid}&history={history}"), last).await?;
        if text.matches("ConfigRecord").count() != 1 || !text.contains(&format!("\"{value}\"")) {
            return Err(format!("the replay of a topic with the config {value} is {text:?}"));
        }
    }
    for target in ["0?history=0123456789abcdef", "1-0123456789abcdef", "0?since=1"] {
        if !resume(env, addr, target, last).await?.contains("\r\n\r\nevent: snapshot\n") {
            return Err(format!("/watch/{target} continued another history at {last}"));
        }
    }
    Ok(())
}

/// Opens a watch and does not read it. The node must end the stream, and say why.
async fn check_stalled(env: &SimEnv, writer: &mut Client, addr: &str) -> Result<(), String> {
    let failed = |error: std::io::Error| format!("the stalled watch failed: {error}");
    let mut stream = rt::dial(env, addr).await.map_err(failed)?;
    // With HTTP/1.0, the answer has no chunk headers, and ends with the connection.
    stream.write_all(b"GET /watch/0 HTTP/1.0\r\n\r\n").await.map_err(failed)?;
    for number in 0..FILLING_TOPICS {
        create(writer, addr, &format!("filling-{number:0>200}")).await?;
    }
    rt::sleep::<SimEnv>(STALL).await;
    let mut text = String::new();
    let read = rt::timeout::<SimEnv, _>(STALL, stream.read_to_string(&mut text)).await;
    read.ok_or("a watcher that read nothing was not disconnected")?.map_err(failed)?;
    if text.ends_with("\n\nevent: end\ndata: {\"reason\":\"the client reads too slowly\"}\n\n") {
        return Ok(());
    }
    Err(format!("the stalled watch ended with {:?}", text.rsplit("event: ").next()))
}
