//! `yakt up --demo`: topics, and brokers that store no records.
//!
//! Each broker is a process. It keeps a session, and lets the active replicas of its partitions into
//! their ISRs after a moment, as if they had copied the records.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use tokio::process::Child;
use tokio::time::{sleep, timeout};
use yakt_cli::remote::{self, Endpoints};
use yakt_cli::signals::{asked_to_stop, end_of_stdin};
use yakt_cli::up::secure::Secrets;
use yakt_cli::up::{START_LIMIT, WATCH_INTERVAL, process};
use yakt_cli::{Failure, print};
use yakt_cluster::env::TokioEnv;
use yakt_controller::api::{AlterPartitionRequest, CreateTopicRequest, RegisterBrokerRequest};
use yakt_controller::client::{BrokerSession, Client, ClientError, SessionState};
use yakt_metadata::{
    BrokerId, BrokerRef, PartitionHealth, PartitionId, PartitionRecord, RegisterBrokerRecord,
    Stamped, Uuid,
};

/// The number of brokers. With `--secure`, as many of Kafka's get certificates.
pub(super) const BROKERS: u16 = 6;

const RACKS: [&str; 3] = ["a", "b", "c"];

/// The topics with their partitions and replicas. `logs` goes offline with any broker.
const TOPICS: [(&str, u32, u16); 4] =
    [("orders", 12, 3), ("payments", 6, 3), ("clicks", 24, 2), ("logs", 6, 1)];

const SESSION_TIMEOUT_MS: u32 = 3_000;

/// The time that a replica takes to catch up.
const COPY_TIME: Duration = Duration::from_secs(1);

/// Run a broker of `yakt up --demo`.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The broker's id
    #[arg(long)]
    id: u16,
    /// Stop when standard input ends
    #[arg(long)]
    stop_with_stdin: bool,
    #[command(flatten)]
    remote: remote::Flags,
}

fn rack(id: u16) -> &'static str {
    RACKS[(usize::from(id) + RACKS.len() - 1) % RACKS.len()]
}

pub(crate) async fn run(args: Args) -> Result<(), Failure> {
    let client = Client::of(args.remote.open()?.any_node());
    let host = format!("broker-{}.invalid", args.id).parse()?;
    let mut request =
        RegisterBrokerRequest::new(u32::from(args.id).try_into()?, host, "9092".parse()?);
    request.rack_id = Some(rack(args.id).parse()?);
    request.session_timeout_ms = Some(SESSION_TIMEOUT_MS.try_into()?);
    tokio::select! {
        served = serve(&client, request) => served,
        () = end_of_stdin(args.stop_with_stdin) => Ok(()),
    }
}

async fn serve(client: &Client<TokioEnv>, request: RegisterBrokerRequest) -> Result<(), Failure> {
    let mut session = BrokerSession::begin(client.clone(), request, None).await?;
    print::news(format_args!("broker {} runs", session.incarnation().broker_id));
    let (mut copying, mut stop) = (BTreeSet::new(), std::pin::pin!(asked_to_stop()));
    while matches!(session.state(), SessionState::Active | SessionState::Fenced) {
        if let Ok(stopped) = timeout(COPY_TIME, &mut stop).await {
            timeout(START_LIMIT, session.shut_down()).await?;
            return Ok(stopped?);
        }
        if let Err(error) = replicate(client, &session, &mut copying).await {
            print::notice(format_args!("{error}\n"));
        }
    }
    Err("the broker was unregistered or replaced".into())
}

/// Adds the replicas that were `copying` to their ISRs, and notes those that copy next.
async fn replicate(
    client: &Client<TokioEnv>,
    session: &BrokerSession,
    copying: &mut BTreeSet<(Uuid, PartitionId, BrokerId)>,
) -> Result<(), ClientError> {
    let mut led = Vec::new();
    let own = Some(session.record().fields.uuid);
    let keep = |_: &_, it: Stamped<PartitionRecord>| {
        led.extend(Some(it.fields).filter(|it| it.leader == own));
    };
    client.visit_partitions("", Some(PartitionHealth::UnderReplicated), keep).await?;
    let active =
        client.active_brokers().await?.into_iter().filter(|it| !it.fields.in_controlled_shutdown);
    let active: Vec<_> = active.map(|it| it.fields.broker_id).collect();
    let copied = std::mem::take(copying);
    for partition in led {
        let mut isr = partition.isr.clone();
        for id in partition
            .replicas
            .iter()
            .filter(|id| active.contains(id) && !partition.isr.contains(id))
        {
            let replica = (partition.topic, partition.partition_id, *id);
            isr.extend(copied.contains(&replica).then_some(id));
            copying.insert(replica);
        }
        // After an unclean election, the leader first reports that it has recovered.
        let isr = if partition.recovering { partition.isr.clone() } else { isr };
        if isr != partition.isr || partition.recovering {
            let isr = isr.into_iter().map(BrokerRef::from).collect();
            client
                .alter_partition(&AlterPartitionRequest::new(
                    session.incarnation(),
                    &partition,
                    isr,
                ))
                .await?;
        }
    }
    Ok(())
}

/// The flags of a command that signs in as the broker `id`.
fn sign_in_flags(secrets: &Secrets, id: u16) -> [String; 2] {
    let [ca, own] = [secrets.pem("ca"), secrets.pem(&format!("broker-{id}"))];
    [format!("--tls-ca={}", ca.display()), format!("--tls-cert={}", own.display())]
}

/// A broker's process.
pub(super) struct Broker {
    id: u16,
    args: Vec<String>,
    pub(super) child: Option<Child>,
}

impl Broker {
    /// Reports the end of the process once.
    pub(super) fn check(&mut self) -> Result<(), Failure> {
        if let Some(status) = self.child.as_mut().map(Child::try_wait).transpose()?.flatten() {
            self.child = None;
            print::news(format_args!(
                "broker {} ended ({status}); to start it again: {}",
                self.id,
                process::command_line(&self.args)
            ));
        }
        Ok(())
    }
}

/// Starts the brokers, and creates the topics in a cluster that has none.
pub(super) async fn start(
    remote: &Endpoints,
    secrets: Option<&Secrets>,
    data: PathBuf,
    brokers: &mut Vec<Broker>,
) -> Result<(), Failure> {
    let client = Client::of(remote.any_node());
    let earlier = client.brokers().await?;
    if earlier.iter().any(|it| !it.fields.broker_host.as_str().ends_with(".invalid"))
        || client.kafka_status().await?.cluster_id.is_some()
    {
        return Err(format!(
            "{} is a cluster for real brokers; give --demo another --data",
            data.display()
        )
        .into());
    }
    for id in 1..=BROKERS {
        let mut args = vec![
            "demo-broker".to_owned(),
            format!("--id={id}"),
            format!("--addr={}", remote.addrs.join(",")),
        ];
        args.extend(secrets.iter().flat_map(|it| sign_in_flags(it, id)));
        let child = process::spawn(&args, &data.join(format!("broker-{id}.log")))?;
        brokers.push(Broker { id, args, child: Some(child) });
    }
    let registered = async {
        let is_new = |it: &&Stamped<RegisterBrokerRecord>| {
            earlier.iter().all(|old| old.fields.uuid != it.fields.uuid)
        };
        while client.active_brokers().await?.iter().filter(is_new).count() < BROKERS.into() {
            sleep(WATCH_INTERVAL).await;
        }
        Ok::<_, ClientError>(())
    };
    let late = |_| format!("the brokers did not start; see their logs in {}", data.display());
    timeout(START_LIMIT, registered).await.map_err(late)??;
    if client.health().await?.topics == 0 {
        for (name, partitions, factor) in TOPICS {
            let mut request = CreateTopicRequest::new(name.parse()?);
            (request.partitions, request.replication_factor) = (Some(partitions), Some(factor));
            client.create_topic(&request).await?;
        }
    }
    for broker in brokers {
        let pid = broker.child.as_ref().and_then(Child::id).unwrap_or_default();
        print::news(format_args!("  broker {}: pid {pid}, rack {}", broker.id, rack(broker.id)));
    }
    Ok(())
}
