//! Brokers with sessions, their partitions, and readers that follow the metadata.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::Value;
use yakt::api::{AlterPartitionRequest, CreateTopicRequest, RegisterBrokerRequest, Replicas};
use yakt::client::{BrokerSession, Client, ClientError, Event, SessionState, TopicDescription};
use yakt::env::TokioEnv;
use yakt::metadata::{BrokerId, BrokerStatus, Record, RecordOffset, TopicName};

use crate::client::Request;
use crate::cluster::Cluster;
use crate::shared::{Shared, fresh_id, fresh_name};

/// The session timeout of the brokers, in milliseconds. On a busy machine, a heartbeat may be late
/// by seconds.
const TIMEOUT_MS: u32 = 5_000;

/// Longest time that the cluster may take for an automatic change.
const PATIENCE: Duration = Duration::from_mins(1);

/// Runs a test with the library's client.
fn run(test: impl Future<Output = Result<(), ClientError>>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime").block_on(test).expect("answers");
}

fn client(cluster: &Cluster) -> Client<TokioEnv> {
    Client::new(TokioEnv, cluster.addrs().iter().map(ToString::to_string)).with_limit(PATIENCE)
}

async fn begin(client: &Client<TokioEnv>, id: u32) -> Result<BrokerSession, ClientError> {
    let (host, port) = ("broker.example", "9092");
    let mut request = RegisterBrokerRequest::new(
        id.try_into().expect("an id"),
        host.parse().expect("a host"),
        port.parse().expect("a port"),
    );
    request.session_timeout_ms = Some(TIMEOUT_MS.try_into().expect("a timeout"));
    let mut session = BrokerSession::begin(client.clone(), request, None).await?;
    assert_eq!(session.wait_for(SessionState::Active).await, SessionState::Active);
    Ok(session)
}

/// Creates a topic with one partition on `brokers`.
async fn topic(client: &Client<TokioEnv>, brokers: &[u32]) -> Result<TopicName, ClientError> {
    let name: TopicName = fresh_name("fleet").parse().expect("a name");
    let mut request = CreateTopicRequest::new(name.clone());
    let ids = brokers.iter().map(|id| BrokerId::try_from(*id).expect("an id"));
    request.assignments = Some(vec![ids.collect::<Replicas>()]);
    client.create_topic(&request).await?;
    Ok(name)
}

/// Waits until the partition of `topic` has this leader and ISR.
async fn wait_for(
    client: &Client<TokioEnv>,
    topic: &TopicName,
    leader: Option<&BrokerSession>,
    isr: &[u32],
) -> Result<TopicDescription, ClientError> {
    let leader = leader.map(|session| session.record().fields.uuid);
    let waited = async {
        loop {
            let found = client.describe_topic(topic).await?.expect("the topic exists");
            let partition = &found.partitions[0].fields;
            let ids: Vec<_> = partition.isr.iter().map(|id| id.get()).collect();
            if partition.leader == leader && ids == isr {
                return Ok(found);
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(PATIENCE, waited).await.expect("the partition changes in time")
}

#[test]
fn a_silent_broker_loses_its_partitions_until_it_is_in_sync_again() {
    let shared = Shared::new();
    let client = client(shared.cluster());
    run(async {
        let (one, two) = (fresh_id(), fresh_id());
        let (first, second) = (begin(&client, one).await?, begin(&client, two).await?);
        let topic = topic(&client, &[one, two]).await?;
        wait_for(&client, &topic, Some(&first), &[one, two]).await?;

        // Without its session, the broker sends no heartbeats.
        drop(first);
        wait_for(&client, &topic, Some(&second), &[two]).await?;

        let first = begin(&client, one).await?;
        let found = wait_for(&client, &topic, Some(&second), &[two]).await?;
        let isr = [one, two].map(|id| BrokerId::try_from(id).expect("an id"));
        let isr = isr.into_iter().collect();
        let partition = &found.partitions[0].fields;
        let request = AlterPartitionRequest::new(second.incarnation(), partition, isr);
        client.alter_partition(&request).await?;
        wait_for(&client, &topic, Some(&second), &[one, two]).await?;
        drop(first);
        Ok(())
    });
}

#[test]
fn a_controlled_shutdown_moves_the_leadership_before_the_broker_stops() {
    let shared = Shared::new();
    let client = client(shared.cluster());
    run(async {
        let (one, two) = (fresh_id(), fresh_id());
        let (mut first, second) = (begin(&client, one).await?, begin(&client, two).await?);
        let topic = topic(&client, &[one, two]).await?;
        wait_for(&client, &topic, Some(&first), &[one, two]).await?;
        assert_eq!(first.shut_down().await, SessionState::ShutDown);
        let found = client.describe_topic(&topic).await?.expect("the topic exists");
        assert_eq!(found.partitions[0].fields.leader, Some(second.record().fields.uuid));
        let broker = client.broker(first.record().fields.uuid.into()).await?;
        assert_eq!(broker.expect("a broker").fields.broker_status, BrokerStatus::Fenced);
        Ok(())
    });
}

/// A new leader has not received any heartbeats yet. It must not fence a broker because of that.
#[test]
fn brokers_keep_their_sessions_when_the_leader_dies() {
    let mut cluster = Cluster::start(crate::yakt(), crate::scratch_dir(), 3);
    let client = client(&cluster);
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let ids = [1, 2, 3];
    let sessions: Vec<_> = ids
        .into_iter()
        .map(|id| runtime.block_on(begin(&client, id)).expect("a session"))
        .collect();
    for _ in 0..2 {
        let leader = cluster.leader();
        cluster.kill(leader);
        // Longer than the session timeout.
        std::thread::sleep(2 * Duration::from_millis(TIMEOUT_MS.into()));
        cluster.restart(leader);
        cluster.wait_until_whole();
    }
    for session in &sessions {
        assert_eq!(session.state(), SessionState::Active);
        let registered = &session.record().fields;
        let broker = runtime.block_on(client.broker(registered.uuid.into())).expect("an answer");
        let broker = broker.expect("a broker").fields;
        // The epoch counts every change. The broker changed only once, when its first heartbeat
        // unfenced it.
        assert_eq!(broker.epoch, registered.epoch.next(), "{broker:?}");
    }
}

#[test]
fn a_watch_sees_every_topic_once_although_its_node_dies() {
    let mut cluster = Cluster::start(crate::yakt(), crate::scratch_dir(), 3);
    let client = client(&cluster);
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let names: Vec<_> = (0..30).map(|n| format!("topic-{n}")).collect();
    let expected = names.clone();
    let watching = runtime.spawn({
        let mut watch = client.watch(RecordOffset::ZERO, "kinds=TopicRecord");
        async move {
            let mut seen = Vec::new();
            while seen.len() < expected.len() {
                let Event::Batch { records, .. } = watch.next().await? else {
                    panic!("the node still has all records");
                };
                for record in records {
                    let Record::Topic(topic) = record else { panic!("{record:?}") };
                    seen.push(topic.fields.name.to_string());
                }
            }
            assert_eq!(seen, expected);
            Ok::<_, ClientError>(())
        }
    });
    for (n, name) in names.iter().enumerate() {
        if n == 10 {
            // The client prefers this node.
            cluster.kill(1);
        }
        let request = CreateTopicRequest::new(name.parse().expect("a name"));
        runtime.block_on(client.create_topic(&request)).expect("a topic");
    }
    let watched = runtime.block_on(async { tokio::time::timeout(PATIENCE, watching).await });
    watched.expect("every topic arrives").expect("the watch does not fail").expect("no refusal");
}

/// Runs `yakt` with these arguments, and returns its JSON output.
fn yakt(cluster: &Cluster, arguments: &[&str]) -> Value {
    let addrs: Vec<_> = cluster.addrs().iter().map(ToString::to_string).collect();
    let mut command = Command::new(crate::yakt());
    command.args(arguments).args(["--json", "--addr", &addrs.join(",")]);
    let output = command.output().expect("yakt runs");
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).expect("JSON")
}

#[test]
fn the_command_line_changes_and_shows_the_metadata() {
    let cluster = Cluster::start(crate::yakt(), crate::scratch_dir(), 1);
    let client = client(&cluster);
    run(async {
        for id in 1..=3 {
            let request = RegisterBrokerRequest::new(
                id.try_into().expect("an id"),
                "h".parse().expect("a host"),
                "1".parse().expect("a port"),
            );
            client.register_broker(&request).await?;
        }
        Ok(())
    });
    let config = "retention.ms=60000";
    let create = ["topics", "create", "orders", "--partitions", "4", "--config", config];
    yakt(&cluster, &[&create[..], &["--replication-factor", "2"]].concat());
    yakt(&cluster, &["topics", "grow", "orders", "--partitions", "6"]);
    let partitions = yakt(&cluster, &["topics", "describe", "orders"]);
    assert_eq!(partitions.as_array().map(Vec::len), Some(6));
    let replicas = |partition: &Value| partition["fields"]["replicas"].as_array().map(Vec::len);
    assert!(partitions.as_array().is_some_and(|all| all.iter().all(|p| replicas(p) == Some(2))));

    yakt(&cluster, &["partitions", "move", "orders", "0", "--to", "3,2,1"]);
    yakt(&cluster, &["partitions", "cancel", "orders", "0"]);
    assert_eq!(yakt(&cluster, &["partitions", "moves"]), Value::Array(vec![]));

    yakt(&cluster, &["configs", "set", "brokers", "num.partitions=3"]);
    let configs = yakt(&cluster, &["configs", "describe", "topic:orders"]);
    let shown = configs.as_array().expect("a list");
    assert!(shown.iter().any(|config| config["value"] == "60000"), "{shown:?}");
    yakt(&cluster, &["configs", "reset", "topic:orders", "retention.ms"]);

    yakt(&cluster, &["features", "set", "transaction.version", "1", "--allow-downgrade"]);
    yakt(&cluster, &["brokers", "remove", "3"]);
    assert_eq!(yakt(&cluster, &["brokers", "list"]).as_array().map(Vec::len), Some(2));
    yakt(&cluster, &["topics", "delete", "orders"]);
    assert_eq!(yakt(&cluster, &["topics", "list"]), Value::Array(vec![]));
}

/// A node wakes only 32 watchers at a time. The topic `wide` has more partitions than a node copies
/// at a time for a snapshot.
#[test]
fn each_of_many_watchers_gets_its_snapshot_and_the_next_change() {
    let cluster = Cluster::start(crate::yakt(), crate::scratch_dir(), 1);
    let client = client(&cluster);
    let create = async |name: &str, partitions| {
        let mut request = CreateTopicRequest::new(name.parse().expect("a name"));
        (request.partitions, request.replication_factor) = (Some(partitions), Some(1));
        client.create_topic(&request).await.map(|topic| topic.fields.uuid)
    };
    run(async {
        let _broker = begin(&client, 1).await?;
        let (wide, narrow) = (create("wide", 513).await?, create("narrow", 2).await?);
        // Each filter, and the number of topics and partitions in its snapshot.
        let filters = [
            (String::new(), (2, 515)),
            ("kinds=TopicRecord".to_owned(), (2, 0)),
            (format!("topicUUID={narrow}"), (1, 2)),
            (format!("topicUUID={wide}&kinds=PartitionRecord"), (0, 513)),
        ];
        let mut watches = Vec::new();
        for (filter, expected) in filters.iter().cycle().take(100) {
            // This cluster never issued the offset, so the watch begins with a snapshot.
            let mut watch = client.watch(RecordOffset::MAX, filter);
            let (mut topics, mut partitions) = (0, 0);
            loop {
                let objects = match watch.next().await? {
                    Event::Objects(objects) => objects,
                    Event::Ready => break,
                    _ => continue,
                };
                topics += objects.iter().filter(|it| matches!(it, Record::Topic(_))).count();
                partitions +=
                    objects.iter().filter(|it| matches!(it, Record::Partition(_))).count();
            }
            assert_eq!((topics, partitions), *expected, "{filter}");
            watches.push(watch);
        }
        let before = watches[0].offset();
        create("last", 1).await?;
        for watch in &mut watches {
            while watch.offset() == before {
                watch.next().await?;
            }
            assert_eq!(watch.offset().get(), before.get() + 2);
        }
        Ok(())
    });
}

#[test]
fn the_watch_command_announces_a_reset_and_ends_with_its_reader() {
    let cluster = Cluster::start(crate::yakt(), crate::scratch_dir(), 1);
    let addr = cluster.node(1).http;
    let create = || crate::writers::create_surely(addr, &fresh_name("watched"));
    create();
    let mut command = Command::new(crate::yakt());
    // This cluster never issued the offset, so the watch starts again.
    command.args(["watch", "--from", "1000000", "--addr", &addr.to_string()]);
    let mut watch = command.stdout(Stdio::piped()).spawn().expect("yakt runs");
    let first = BufReader::new(watch.stdout.take().expect("a pipe")).lines().next();
    create();
    let status = crate::cluster::within(PATIENCE, || watch.try_wait().expect("a child"));
    watch.kill().and_then(|()| watch.wait()).expect("a child");
    assert!(first.expect("a line").expect("text").contains(r#""reset":true"#));
    assert!(status.is_some_and(|status| status.success()), "{status:?}");
}

#[test]
fn the_error_for_a_deletion_with_a_key_names_the_unknown_topic() {
    let cluster = Cluster::start(crate::yakt(), crate::scratch_dir(), 1);
    let request = Request::new("DELETE", "/delete_topic/missing").header("idempotency-key", "k");
    let answer = request.ask(cluster.node(1).http);
    assert_eq!(answer.json()["code"], "unknown_topic");
    assert!(answer.text().contains("missing"), "{}", answer.text());
}

/// The bug was: if a session expired during a heartbeat, the client asked the same silent node
/// again. So the client's watches did not reconnect either.
#[test]
fn a_client_leaves_a_silent_node_although_the_session_expires_first() {
    let mut cluster = Cluster::start(crate::yakt(), crate::scratch_dir(), 1);
    let silent = [(); 8].map(|()| TcpListener::bind("127.0.0.1:0").expect("a port"));
    let mut addrs = cluster.addrs();
    for listener in &silent {
        listener.set_nonblocking(true).expect("a socket");
        addrs.push(listener.local_addr().expect("an address"));
    }
    let accept = || silent.iter().find_map(|listener| Some(listener.accept().ok()?.0));
    let client = Client::new(TokioEnv, addrs.iter().map(ToString::to_string)).with_limit(PATIENCE);
    run(async {
        let _session = begin(&client, 1).await?;
        while accept().is_some() {}
        cluster.kill(1);
        // Each attempt takes a quarter of the session timeout, so five attempts outlast it.
        let mut attempts = Vec::new();
        let collect = async {
            while attempts.len() < 5 {
                attempts.extend(accept());
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(PATIENCE, collect).await.expect("five attempts");
        let asked: BTreeSet<_> = attempts.iter().map(|it| it.local_addr().ok()).collect();
        assert_eq!(asked.len(), 5, "a silent node was asked twice: {attempts:?}");
        Ok(())
    });
}
