//! Measures a cluster of five real processes with a large fleet: heartbeats, watchers, and changes
//! of hundreds of thousands of partitions.
//!
//! ```text
//! cargo build --release -p yakt
//! ulimit -n 16000
//! cargo run --release -p yakt-benches --bin fleet_scale
//! ```
//!
//! 1. **Heartbeats.** 1,000 brokers each send a heartbeat every two seconds. For comparison, one
//!    client first asks the leader for `/healthz` at the same total rate.
//! 2. **Watchers.** 10,000 clients follow the metadata at one node. They stay connected.
//! 3. **Large changes.** One request fences a broker that leads 300,000 partitions, one creates
//!    10,000 partitions, and one deletes a topic with 100,000. Meanwhile, one client creates
//!    topics, one sends heartbeats through a follower, and others ask each node for `/healthz`.
//!
//! The nodes and the clients share the processors of this machine, so latencies include the time
//! that a node waits for a processor. The program therefore also prints a node's longest *pause*:
//! the processor time that its main thread used while one request for `/healthz` waited.

#![expect(clippy::disallowed_methods, reason = "it measures real processes")]

#[allow(dead_code, reason = "another example uses the rest")]
mod processes;

use std::future::Future;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use clap::Parser;
use hdrhistogram::Histogram;
use hyper::{Request, StatusCode};
use processes::Place;
use processes::cluster::Cluster;
use processes::measure::{
    Quantiles, histogram, main_thread_time, mebibytes, metric, micros, processor_time, resident,
};
use socket2::{Domain, Socket, Type};
use tokio::time::sleep;
use yakt::api::{
    CreatePartitionsRequest, CreateTopicRequest, HeartbeatRequest, RegisterBrokerRequest, Replicas,
    UpdateBrokerRequest,
};
use yakt::client::{BrokerSession, Client, Connection, SessionState};
use yakt::env::TokioEnv;
use yakt::metadata::{BrokerId, BrokerStatus};

/// Session timeout in milliseconds. A [`BrokerSession`] sends four heartbeats in this time.
const SESSION_TIMEOUT_MS: u32 = 8_000;

/// Duration of a measurement of processor time.
const MEASURED: Duration = Duration::from_secs(20);

/// Time between an answer and the next request, for the clients that run during a large change.
const REQUEST_GAP: Duration = Duration::from_millis(1);

/// The broker that leads many partitions, and is fenced.
const VICTIM: u32 = 1;

/// Partitions in one request. Their replica assignments fit within the body size limit.
const PARTITIONS_IN_REQUEST: u32 = 5_000;

/// Partitions that one command can create.
const PARTITIONS_IN_COMMAND: u32 = 10_000;

type Failure = Box<dyn std::error::Error>;

/// Measure a cluster with a large fleet.
#[derive(Parser)]
struct Args {
    /// Brokers that send heartbeats
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(10..))]
    brokers: u32,
    /// Clients that watch one node
    #[arg(long, default_value_t = 10_000)]
    watchers: usize,
    /// Partitions that the fenced broker leads
    #[arg(long, default_value_t = 300_000)]
    led: u32,
    /// Partitions of the deleted topic
    #[arg(long, default_value_t = 100_000)]
    deleted: u32,
    #[command(flatten)]
    place: Place,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    match measure(&Args::parse()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

async fn measure(args: &Args) -> Result<(), Failure> {
    let (yakt, scratch) = args.place.find()?;
    let mut cluster = Cluster::plan(&yakt, &scratch, 5);
    let connections = (args.watchers + 4_096).to_string();
    for id in 1..=5 {
        let mut command = cluster.command(id);
        command.args(["--http-connections", &connections]);
        cluster.run(id, command);
    }
    cluster.wait_until_whole();
    let client = Client::new(TokioEnv, [cluster.node(cluster.leader()).http.to_string()])
        .with_limit(Duration::from_mins(1));

    leader_load(&cluster, "idle").await;
    health_load(&cluster, args.brokers).await?;
    let mut sessions = begin_sessions(&cluster, args.brokers).await?;
    leader_load(&cluster, &format!("{} brokers", args.brokers)).await;

    // The watchers stay connected during the large changes.
    let _watchers = watchers(&cluster, &client, args.watchers).await?;

    let victims = fill(&client, args).await?;
    println!("{victims} partitions are led by broker {VICTIM}: {} MiB a node", mebibytes(&cluster));
    let victim = sessions.remove(0);
    let heartbeat = HeartbeatRequest::new(sessions[0].incarnation());
    let mut fence = UpdateBrokerRequest::new(victim.incarnation().broker_id);
    fence.broker_status = Some(BrokerStatus::Fenced);
    during(&cluster, heartbeat, "nothing", sleep(Duration::from_secs(5))).await;
    // The victim sends heartbeats until just before the request. Otherwise, its session would
    // expire and the leader would fence it too early.
    drop(victim);
    let name = format!("fencing the leader of {victims} partitions");
    during(&cluster, heartbeat, &name, client.update_broker(&fence)).await?;
    let name = format!("deleting {} partitions", args.deleted);
    during(&cluster, heartbeat, &name, client.delete_topic(&"deleted".parse()?)).await?;
    let mut create = CreateTopicRequest::new("created".parse()?);
    (create.partitions, create.replication_factor) = (Some(PARTITIONS_IN_COMMAND), Some(3));
    let name = format!("creating {PARTITIONS_IN_COMMAND} partitions");
    during(&cluster, heartbeat, &name, client.create_topic(&create)).await?;

    let lost = sessions.iter().filter(|session| session.state() != SessionState::Active).count();
    println!("{lost} of {} other brokers lost their sessions", sessions.len());
    if lost > 0 { Err("a broker was fenced although it sent heartbeats".into()) } else { Ok(()) }
}

/// Prints the leader's CPU usage, and the number of log entries applied during the measurement.
async fn leader_load(cluster: &Cluster, name: &str) {
    let leader = cluster.node(cluster.leader());
    let pid = leader.pid().expect("a node that runs");
    let applied = || metric(leader.http, "yakt_raft_applied_index");
    let (before, begun) = (applied(), processor_time(pid));
    sleep(MEASURED).await;
    let used = processor_time(pid).saturating_sub(begun).as_secs_f64();
    let (entries, seconds) = (applied() - before, MEASURED.as_secs());
    let share = 100.0 * used / MEASURED.as_secs_f64();
    println!(
        "{name}: the leader uses {share:.1} % of a core, {entries} log entries in {seconds} s"
    );
}

/// Prints the leader's CPU usage while it answers as many `/healthz` requests as the brokers would
/// send heartbeats. This shows the cost of any request on this machine.
async fn health_load(cluster: &Cluster, brokers: u32) -> Result<(), Failure> {
    let (addr, stop) = (cluster.node(cluster.leader()).http, Arc::new(AtomicBool::new(false)));
    let gap = Duration::from_millis(SESSION_TIMEOUT_MS.into()) / 4 / brokers;
    let stopped = Arc::clone(&stop);
    let asking = std::thread::spawn(move || {
        let (mut stream, mut next) = (TcpStream::connect(addr)?, Instant::now());
        while !stopped.load(Ordering::Relaxed) {
            stream.write_all(b"HEAD /healthz HTTP/1.1\r\nHost: leader\r\n\r\n")?;
            read_until(&mut stream, "\r\n\r\n")?;
            next += gap;
            std::thread::sleep(next.saturating_duration_since(Instant::now()));
        }
        Ok::<_, std::io::Error>(())
    });
    leader_load(cluster, &format!("/healthz at the rate of {brokers} brokers")).await;
    stop.store(true, Ordering::Relaxed);
    Ok(asking.join().expect("a client")?)
}

/// Registers the brokers. Each has its own connection, and the connections are spread evenly over
/// the nodes.
async fn begin_sessions(cluster: &Cluster, count: u32) -> Result<Vec<BrokerSession>, Failure> {
    let mut addrs: Vec<_> = cluster.addrs().iter().map(ToString::to_string).collect();
    let mut sessions = Vec::new();
    for id in 1..=count {
        addrs.rotate_left(1);
        let client = Client::new(TokioEnv, addrs.clone());
        let mut request =
            RegisterBrokerRequest::new(id.try_into()?, "127.0.0.1".parse()?, "9092".parse()?);
        request.session_timeout_ms = Some(SESSION_TIMEOUT_MS.try_into()?);
        sessions.push(BrokerSession::begin(client, request, None).await?);
    }
    for session in &mut sessions {
        session.wait_for(SessionState::Active).await;
    }
    Ok(sessions)
}

/// Prints the memory that watchers take at one node, and the time until all of them see a change.
/// Returns their connections.
async fn watchers(
    cluster: &Cluster,
    client: &Client<TokioEnv>,
    count: usize,
) -> Result<Vec<TcpStream>, Failure> {
    let follower = cluster.follower();
    let pid = follower.pid().expect("a node that runs");
    let before = resident(pid);
    let addr = follower.http;
    let open = tokio::task::spawn_blocking(move || {
        (0..count).map(|number| watch(addr, number)).collect::<std::io::Result<Vec<_>>>()
    });
    let mut open = open.await??;
    let memory = resident(pid).saturating_sub(before) >> 10;
    println!("{count} watchers: {memory} KiB more memory");
    for partitions in [1, 2_000] {
        let name = format!("watched-{partitions}");
        let mut create = CreateTopicRequest::new(name.parse()?);
        (create.partitions, create.replication_factor) = (Some(partitions), Some(3));
        let begun = Instant::now();
        client.create_topic(&create).await?;
        let seen = tokio::task::spawn_blocking(move || {
            open.iter_mut().try_for_each(|watch| read_until(watch, &name)).map(|()| open)
        });
        open = seen.await??;
        println!(
            "all see a topic with {partitions} partitions after {} ms: {} MiB a node",
            begun.elapsed().as_millis(),
            mebibytes(cluster)
        );
    }
    Ok(open)
}

fn watch(addr: SocketAddr, number: usize) -> std::io::Result<TcpStream> {
    // Uses two source addresses, because one address may take at most half of a node's connections.
    let host = if number.is_multiple_of(2) { [127, 0, 0, 2] } else { [127, 0, 0, 3] };
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.bind(&SocketAddr::from((host, 0)).into())?;
    socket.connect(&addr.into())?;
    let mut stream = TcpStream::from(socket);
    stream.set_read_timeout(Some(Duration::from_mins(1)))?;
    write!(stream, "GET /watch/0?kinds=TopicRecord HTTP/1.1\r\nHost: {addr}\r\n\r\n")?;
    read_until(&mut stream, "\r\n\r\n")?;
    Ok(stream)
}

fn read_until(stream: &mut TcpStream, text: &str) -> std::io::Result<()> {
    let (mut all, mut piece) = (String::new(), [0; 4_096]);
    while !all.contains(text) {
        let read = stream.read(&mut piece)?;
        if read == 0 {
            return Err(std::io::Error::other(format!("the node closed the stream after {all:?}")));
        }
        all.push_str(&String::from_utf8_lossy(&piece[..read]));
    }
    Ok(())
}

/// Creates the partitions that will be changed. Returns the number of partitions in the `led-*`
/// topics, which `VICTIM` leads.
async fn fill(client: &Client<TokioEnv>, args: &Args) -> Result<u32, Failure> {
    let begun = Instant::now();
    let replicas = |number: u32| {
        let others = [number % (args.brokers - 2) + 2, number % (args.brokers - 2) + 3];
        let ids = [VICTIM].into_iter().chain(others).map(BrokerId::try_from);
        ids.collect::<Result<Replicas, _>>()
    };
    let topics = args.led.div_ceil(PARTITIONS_IN_REQUEST);
    for topic in 0..topics {
        let mut request = CreateTopicRequest::new(format!("led-{topic}").parse()?);
        request.assignments =
            Some((0..PARTITIONS_IN_REQUEST).map(replicas).collect::<Result<_, _>>()?);
        client.create_topic(&request).await?;
    }
    let mut request = CreateTopicRequest::new("deleted".parse()?);
    (request.partitions, request.replication_factor) = (Some(PARTITIONS_IN_COMMAND), Some(3));
    let topic = client.create_topic(&request).await?.fields.uuid;
    for grown in 2..=args.deleted / PARTITIONS_IN_COMMAND {
        let request = CreatePartitionsRequest::new(topic, grown * PARTITIONS_IN_COMMAND);
        client.create_partitions(&request).await?;
    }
    println!("created the partitions in {:.1} s", begun.elapsed().as_secs_f64());
    Ok(topics * PARTITIONS_IN_REQUEST)
}

/// Runs `change`, and prints its duration and the latencies of concurrent requests.
async fn during<T>(
    cluster: &Cluster,
    heartbeat: HeartbeatRequest,
    name: &str,
    change: impl Future<Output = T>,
) -> T {
    let stop = Arc::new(AtomicBool::new(false));
    let leader = cluster.node(cluster.leader()).http;
    let writing = tokio::spawn(write(leader, Arc::clone(&stop)));
    let beating = tokio::spawn(beat(cluster.follower().http, heartbeat, Arc::clone(&stop)));
    let asking = cluster.up().map(|node| {
        let (addr, pid, stop) = (node.http, node.pid().expect("it runs"), Arc::clone(&stop));
        std::thread::spawn(move || ask_health(addr, pid, &stop))
    });
    let asking: Vec<_> = asking.collect();
    // The clients send some requests before the change, and after it.
    sleep(Duration::from_millis(200)).await;
    let begun = Instant::now();
    let done = change.await;
    let took = begun.elapsed().as_millis();
    sleep(Duration::from_secs(1)).await;
    stop.store(true, Ordering::Relaxed);
    let (writes, timeouts) = writing.await.expect("a writer");
    let heartbeats = beating.await.expect("a broker");
    let (mut latencies, mut pauses) = (Vec::new(), Vec::new());
    for asking in asking {
        let (latency, pause) = asking.join().expect("a client").expect("an answer");
        latencies.push(latency.as_millis());
        pauses.push(pause.as_millis());
    }
    println!("{name}: {took} ms; writes meanwhile: {}, {timeouts} timeouts", Quantiles(&writes));
    println!("    heartbeats: {}", Quantiles(&heartbeats));
    println!("    each node's slowest /healthz: {latencies:?} ms; longest pause: {pauses:?} ms");
    done
}

/// Creates topics until `stop` is set. Returns the latencies, and the number of writes that reached
/// their deadline. On a slow machine, a write may wait that long for a large change.
async fn write(addr: SocketAddr, stop: Arc<AtomicBool>) -> (Histogram<u64>, u32) {
    let mut connection = Connection::new(TokioEnv, addr.to_string());
    let (mut latencies, mut timeouts) = (histogram(), 0);
    while !stop.load(Ordering::Relaxed) {
        let unique = std::time::UNIX_EPOCH.elapsed().expect("a clock after 1970").as_nanos();
        let body = format!("{{\"name\":\"during-{unique}\"}}");
        let request = Request::post("/create_topic").body(body.into()).expect("a good request");
        let begun = Instant::now();
        let answer = connection.send(request).await.expect("an answer");
        let is_timeout = answer.status() == StatusCode::GATEWAY_TIMEOUT;
        assert!(answer.status().is_success() || is_timeout, "{:?}", answer.body());
        timeouts += u32::from(is_timeout);
        latencies.saturating_record(micros(begun.elapsed()));
        sleep(REQUEST_GAP).await;
    }
    (latencies, timeouts)
}

/// Repeats `heartbeat` until `stop` is set. Returns the latencies.
async fn beat(
    addr: SocketAddr,
    heartbeat: HeartbeatRequest,
    stop: Arc<AtomicBool>,
) -> Histogram<u64> {
    let client = Client::new(TokioEnv, [addr.to_string()]);
    let mut latencies = histogram();
    while !stop.load(Ordering::Relaxed) {
        let begun = Instant::now();
        client.heartbeat(&heartbeat).await.expect("an answer");
        latencies.saturating_record(micros(begun.elapsed()));
        sleep(REQUEST_GAP).await;
    }
    latencies
}

/// Asks the node with the process id `pid` for `/healthz` until `stop` is set. Returns the longest
/// latency, and the longest pause of the node.
fn ask_health(
    addr: SocketAddr,
    pid: u32,
    stop: &AtomicBool,
) -> std::io::Result<(Duration, Duration)> {
    let mut stream = TcpStream::connect(addr)?;
    let request = format!("HEAD /healthz HTTP/1.1\r\nHost: {addr}\r\n\r\n");
    let (mut latency, mut pause) = (Duration::ZERO, Duration::ZERO);
    while !stop.load(Ordering::Relaxed) {
        let (begun, used) = (Instant::now(), main_thread_time(pid));
        stream.write_all(request.as_bytes())?;
        read_until(&mut stream, "\r\n\r\n")?;
        pause = pause.max(main_thread_time(pid).saturating_sub(used));
        latency = latency.max(begun.elapsed());
        std::thread::sleep(REQUEST_GAP);
    }
    Ok((latency, pause))
}
