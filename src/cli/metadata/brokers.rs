//! `yakt brokers`.

use clap::Subcommand;
use serde_json::{Value, json};
use yakt::client::Client;
use yakt::env::TokioEnv;
use yakt::metadata::{BrokerId, BrokerRef, RegisterBrokerRecord, Stamped};

use super::partitions::Listing;
use super::{Args, Common, Failure, counted, moves, print};

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List all brokers except unregistered ones
    List,
    /// Show a broker and its partitions
    Describe {
        /// The broker's id
        broker: BrokerRef,
    },
    /// Move all replicas off brokers. The same command resumes after an interruption
    Drain {
        /// The brokers' ids. Name all that will leave, so that none gets the replicas of another
        #[arg(value_name = "BROKER", value_delimiter = ',', required = true)]
        brokers: Vec<BrokerRef>,
        #[command(flatten)]
        pace: moves::Pace,
    },
    /// Unregister a broker permanently. The partitions that it leads get new leaders where possible
    Remove {
        /// The broker's id
        broker: BrokerRef,
    },
}

pub(crate) async fn run(Args { common, command }: Args<Command>) -> Result<(), Failure> {
    let client = common.client().await?;
    match command {
        Command::List => {
            let brokers = client.brokers().await?;
            let columns = ["id", "status", "address", "rack", "broker epoch", "session"];
            common.print_list(columns, &brokers, |broker| {
                let broker = &broker.fields;
                let session =
                    broker.session_timeout_ms.map(|timeout| format!("{:?}", timeout.get()));
                [
                    broker.broker_id.to_string(),
                    broker.broker_status.to_string(),
                    format!("{}:{}", broker.broker_host, broker.broker_port),
                    broker.rack_id.to_string(),
                    broker.broker_epoch.to_string(),
                    session.unwrap_or_else(|| "none".to_owned()),
                ]
            })
        }
        Command::Describe { broker } => {
            describe(&common, &client, find(&client, broker).await?).await
        }
        Command::Drain { brokers, pace } => {
            let mut drain = Vec::new();
            for broker in brokers {
                drain.push(find(&client, broker).await?.fields.broker_id);
            }
            drain.sort();
            drain.dedup();
            moves::run(&common, &client, &drain, &pace).await
        }
        Command::Remove { broker } => {
            if let Some(found) = client.broker(broker).await? {
                if found.fields.is_closed() {
                    let sentence = format_args!("broker {broker} is already unregistered");
                    return common.print_answer(&(), sentence);
                }
                warn_of_replicas(&client, found.fields.broker_id).await?;
                common.confirm(format_args!(
                    "Unregister broker {broker} ({})?",
                    found.fields.broker_status
                ))?;
            }
            let record = client.unregister_broker(broker).await?;
            common
                .print_change(&record, format_args!("broker {broker} is unregistered, and closed"))
        }
    }
}

async fn find(
    client: &Client<TokioEnv>,
    broker: BrokerRef,
) -> Result<Stamped<RegisterBrokerRecord>, Failure> {
    client.broker(broker).await?.ok_or_else(|| format!("there is no broker {broker}").into())
}

async fn stored(client: &Client<TokioEnv>, id: BrokerId) -> Result<Listing, Failure> {
    Listing::read(client, "", None, |_, partition| partition.replicas.contains(&id)).await
}

async fn warn_of_replicas(client: &Client<TokioEnv>, id: BrokerId) -> Result<(), Failure> {
    let rows = stored(client, id).await?.rows;
    let last = rows.iter().filter(|(_, it)| it.fields.isr == [id]).count();
    if !rows.is_empty() {
        print::notice(format_args!(
            "broker {id} still has {}. {} without it. `yakt brokers drain {id}` moves them first.\n",
            counted(rows.len(), "replica"),
            if last == 0 {
                "No partition is offline".to_owned()
            } else {
                counted(last, "partition") + " will be offline"
            },
        ));
    }
    Ok(())
}

async fn describe(
    common: &Common,
    client: &Client<TokioEnv>,
    record: Stamped<RegisterBrokerRecord>,
) -> Result<(), Failure> {
    let broker = &record.fields;
    let listing = stored(client, broker.broker_id).await?;
    if common.json {
        return common
            .print_answer(&json!({ "broker": record, "partitions": listing.json()? }), "");
    }
    let work: Value = client.get("/describe_brokers").await?;
    let work = work["brokers"]
        .as_array()
        .into_iter()
        .flatten()
        .find(|it| it["brokerId"] == broker.broker_id.get());
    let number = |key: &str| work.and_then(|work| work[key].as_u64());
    let heartbeat =
        number("silentMs").map_or_else(|| "none".to_owned(), |millis| format!("{millis} ms ago"));
    let facts = [
        ("broker", broker.broker_id.to_string()),
        (
            "status",
            format!(
                "{}{}",
                broker.broker_status,
                if broker.in_controlled_shutdown { ", shutting down" } else { "" }
            ),
        ),
        ("address", format!("{}:{}", broker.broker_host, broker.broker_port)),
        ("rack", broker.rack_id.to_string()),
        ("heartbeat", heartbeat),
        (
            "replicas",
            format!(
                "{}, {} in sync, {} leading",
                listing.rows.len(),
                number("inSync").unwrap_or(0),
                number("leads").unwrap_or(0)
            ),
        ),
    ];
    for (name, value) in facts {
        print::result(format_args!("{:11}{}", format!("{name}:"), print::line(&value)))?;
    }
    listing.print(common)
}
