//! Measures how fast partitions get new leaders when brokers die. It starts a cluster of real
//! processes and twenty brokers.
//!
//! ```text
//! cargo build --release -p yakt
//! cargo run --release -p yakt-benches --bin broker_failover
//! ```
//!
//! The program kills three brokers, pauses two, and restarts one of the killed brokers. Then it
//! kills the leader of the metadata cluster twice. It prints the time from each broker's death
//! until the broker leads no partition.
//!
//! At the end, every partition must have an active leader, and its in-sync replica set (ISR) must
//! equal its active replicas. The exception is a partition whose last in-sync replica died. That
//! partition has no leader, because only in-sync replicas are elected. If a partition breaks these
//! rules, the program exits with 1.
//!
//! The brokers store no records. Each treats the active replicas of its partitions as in sync.

#![expect(clippy::disallowed_methods, reason = "it measures real processes")]

#[allow(dead_code, reason = "another example uses the rest")]
mod processes;

use std::collections::{BTreeMap, BTreeSet};
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use clap::Parser;
use processes::Place;
use processes::cluster::{Cluster, Process};
use tokio::time::sleep;
use yakt::api::{AlterPartitionRequest, CreateTopicRequest, RegisterBrokerRequest};
use yakt::client::{BrokerSession, Client, ClientError, SessionState};
use yakt::env::TokioEnv;
use yakt::metadata::{BrokerId, PartitionRecord, TopicName, Uuid};

/// The environment variable that makes this program a broker. It contains the addresses of the
/// cluster's nodes.
const NODES: &str = "BROKER_FAILOVER_NODES";

/// Pause between two polls of the metadata.
const LOOK_INTERVAL: Duration = Duration::from_millis(10);

/// Interval at which a broker updates the ISRs of the partitions that it leads.
const ISR_INTERVAL: Duration = Duration::from_millis(500);

/// Longest wait for a change that the cluster makes without a request.
const PATIENCE: Duration = Duration::from_mins(1);

/// Measure the failover of partitions on real processes.
#[derive(Parser)]
struct Args {
    /// Brokers to start
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(7..=100))]
    brokers: u32,
    /// Nodes in the cluster
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(3..=6))]
    nodes: u64,
    /// Time without a heartbeat after which a broker is fenced, in milliseconds
    #[arg(long, default_value_t = 3_000)]
    session_timeout: u32,
    /// Run as this broker
    #[arg(long, hide = true)]
    broker: Option<u32>,
    #[command(flatten)]
    place: Place,
}

fn topic() -> TopicName {
    "records".parse().expect("a valid name")
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let args = Args::parse();
    let result = match (args.broker, std::env::var(NODES)) {
        (Some(id), Ok(nodes)) => serve(id, &nodes, args.session_timeout).await,
        _ => measure(&args).await,
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

/// Runs broker `id` until the process is killed.
async fn serve(id: u32, nodes: &str, timeout: u32) -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::new(TokioEnv, nodes.split(','));
    let port = (9_092 + id).to_string();
    let mut request =
        RegisterBrokerRequest::new(id.try_into()?, "127.0.0.1".parse()?, port.parse()?);
    request.session_timeout_ms = Some(timeout.try_into()?);
    let session = BrokerSession::begin(client.clone(), request, None).await?;
    loop {
        sleep(ISR_INTERVAL).await;
        if session.state() != SessionState::Active {
            continue;
        }
        // A concurrent election or other change can make this fail. The next round tries again.
        if let Err(error) = complete_isrs(&client, &session).await {
            eprintln!("broker {id}: {error}");
        }
    }
}

/// Adds the active replicas to the ISRs of the partitions that this broker leads.
async fn complete_isrs(
    client: &Client<TokioEnv>,
    session: &BrokerSession,
) -> Result<(), ClientError> {
    let active: BTreeSet<_> =
        client.active_brokers().await?.iter().map(|broker| broker.fields.broker_id).collect();
    for partition in partitions(client).await? {
        let isr = active_replicas(&partition, &active);
        if partition.leader == Some(session.record().fields.uuid) && isr.len() > partition.isr.len()
        {
            let isr = isr.into_iter().collect();
            let request = AlterPartitionRequest::new(session.incarnation(), &partition, isr);
            client.alter_partition(&request).await?;
        }
    }
    Ok(())
}

fn active_replicas(partition: &PartitionRecord, active: &BTreeSet<BrokerId>) -> BTreeSet<BrokerId> {
    partition.replicas.iter().copied().filter(|replica| active.contains(replica)).collect()
}

/// The partitions of the topic. Empty until the topic is created.
async fn partitions(client: &Client<TokioEnv>) -> Result<Vec<PartitionRecord>, ClientError> {
    let described = client.describe_topic(&topic()).await?;
    let partitions = described.into_iter().flat_map(|topic| topic.partitions);
    Ok(partitions.map(|partition| partition.fields).collect())
}

/// The cluster, its brokers, and the client that watches them.
struct Fleet {
    cluster: Cluster,
    client: Client<TokioEnv>,
    brokers: BTreeMap<u32, Process>,
    session_timeout: u32,
}

impl Fleet {
    fn start_broker(&mut self, id: u32) -> Result<(), Box<dyn std::error::Error>> {
        let nodes: Vec<_> = self.cluster.addrs().iter().map(ToString::to_string).collect();
        let mut command = Command::new(std::env::current_exe()?);
        command.env(NODES, nodes.join(",")).args(["--broker", &id.to_string()]);
        command.args(["--session-timeout", &self.session_timeout.to_string()]);
        let log = self.cluster.directory.path().join(format!("broker-{id}.log"));
        self.brokers.insert(id, Process::start(&mut command, &log));
        Ok(())
    }

    async fn active(&self) -> Result<BTreeSet<BrokerId>, ClientError> {
        let brokers = self.client.active_brokers().await?;
        Ok(brokers.iter().map(|broker| broker.fields.broker_id).collect())
    }

    async fn wait_until_active(&self, count: usize) -> Result<(), ClientError> {
        while self.active().await?.len() != count {
            sleep(LOOK_INTERVAL).await;
        }
        Ok(())
    }

    /// Prints the time until broker `id`, which has just died, leads no partition.
    async fn watch_failover(&self, id: u32, died: &str) -> Result<(), ClientError> {
        let begun = Instant::now();
        let uuid = self.uuid(id).await?;
        let led = self.led_by(uuid).await?;
        while self.led_by(uuid).await? > 0 {
            sleep(LOOK_INTERVAL).await;
        }
        let took = begun.elapsed().as_millis();
        let after = took.saturating_sub(self.session_timeout.into());
        println!(
            "broker {id:2} {died}: its {led} partitions have new leaders after {took} ms, \
             {after} ms after its session timeout"
        );
        Ok(())
    }

    async fn uuid(&self, id: u32) -> Result<Uuid, ClientError> {
        let brokers = self.client.brokers().await?;
        let broker = brokers.iter().find(|broker| broker.fields.broker_id.get() == id);
        Ok(broker.expect("the broker is registered").fields.uuid)
    }

    async fn led_by(&self, uuid: Uuid) -> Result<usize, ClientError> {
        let partitions = partitions(&self.client).await?;
        Ok(partitions.iter().filter(|partition| partition.leader == Some(uuid)).count())
    }

    /// The number of partitions without a leader. `None` if any partition breaks the rules in the
    /// module documentation.
    async fn leaderless(&self) -> Result<Option<usize>, ClientError> {
        let brokers = self.client.active_brokers().await?;
        let active: BTreeSet<_> = brokers.iter().map(|broker| broker.fields.broker_id).collect();
        let mut leaderless = 0;
        for partition in partitions(&self.client).await? {
            let leader = partition.leader;
            let is_led = brokers.iter().any(|broker| Some(broker.fields.uuid) == leader);
            let isr: BTreeSet<_> = partition.isr.iter().copied().collect();
            if isr.is_disjoint(&active) && leader.is_none() {
                leaderless += 1;
            } else if !is_led || !isr.iter().eq(&active_replicas(&partition, &active)) {
                return Ok(None);
            }
        }
        Ok(Some(leaderless))
    }
}

async fn measure(args: &Args) -> Result<(), Box<dyn std::error::Error>> {
    let (yakt, scratch) = args.place.find()?;
    let cluster = Cluster::start(&yakt, &scratch, args.nodes);
    let addrs = cluster.addrs();
    let client = Client::new(TokioEnv, addrs.iter().map(ToString::to_string)).with_limit(PATIENCE);
    let (brokers, session_timeout) = (BTreeMap::new(), args.session_timeout);
    let mut fleet = Fleet { cluster, client, brokers, session_timeout };
    for id in 1..=args.brokers {
        fleet.start_broker(id)?;
    }
    let all = usize::try_from(args.brokers)?;
    fleet.wait_until_active(all).await?;
    let mut request = CreateTopicRequest::new(topic());
    (request.partitions, request.replication_factor) = (Some(3 * args.brokers), Some(3));
    fleet.client.create_topic(&request).await?;
    println!("{} nodes, {all} brokers, {} partitions", args.nodes, 3 * args.brokers);

    for id in [1, 2, 3] {
        fleet.brokers.remove(&id).expect("it runs").kill();
        fleet.watch_failover(id, "is killed").await?;
    }
    for id in [4, 5] {
        fleet.brokers[&id].signal("STOP");
        fleet.watch_failover(id, "is paused").await?;
    }
    for id in [4, 5] {
        fleet.brokers[&id].signal("CONT");
    }
    fleet.start_broker(1)?;
    fleet.wait_until_active(all - 2).await?;
    println!("brokers 4 and 5 continue, and broker 1 is restarted: {} brokers are active", all - 2);

    for _ in 0..2 {
        let leader = fleet.cluster.leader();
        fleet.cluster.kill(leader);
        // Waits long enough for the new leader to fence any broker whose heartbeats do not arrive.
        sleep(2 * Duration::from_millis(session_timeout.into())).await;
        let active = fleet.active().await?.len();
        println!("node {leader}, the leader, is killed: {active} brokers are active");
        if active != all - 2 {
            return Err("the new leader fenced a broker that sends heartbeats".into());
        }
        fleet.cluster.restart(leader);
        fleet.cluster.wait_until_whole();
    }

    let deadline = Instant::now() + PATIENCE;
    let leaderless = loop {
        if let Some(leaderless) = fleet.leaderless().await? {
            break leaderless;
        }
        if Instant::now() > deadline {
            return Err("a partition has a leader or an ISR that the rules forbid".into());
        }
        sleep(LOOK_INTERVAL).await;
    };
    println!(
        "{leaderless} partitions wait for their last in-sync replica, which is dead; the others \
         have active leaders, and all their active replicas are in sync"
    );
    Ok(())
}
