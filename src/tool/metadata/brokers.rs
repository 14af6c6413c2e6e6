//! `yakt brokers`.

use clap::Subcommand;
use serde_json::{Value, json};
use yakt_cluster::env::TokioEnv;
use yakt_controller::api::{CordonBrokersRequest, LogDirectory};
use yakt_controller::client::{Client, ClientError};
use yakt_controller::http::broker_work::DESCRIBE_BROKERS;
use yakt_controller::http::healing::DESCRIBE_DISKS;
use yakt_metadata::{BrokerId, BrokerRef, PartitionRecord, RegisterBrokerRecord, Stamped};

use super::cordons::has_only_cordoned_directories;
use super::listing::{Listing, complete_replicas};
use super::plan::bytes;
use super::{Args, Common, Failure, can_stop, counted, heal, jobs, moves, print};

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List all brokers except unregistered ones
    List,
    /// Show a broker and its partitions
    Describe {
        /// The broker's id
        broker: BrokerRef,
    },
    CanStop(can_stop::Args),
    /// Move all replicas off brokers. The same command resumes after an interruption
    Drain {
        /// The brokers' ids. Name all that will leave, so that none gets the replicas of another
        #[arg(value_name = "BROKER", value_delimiter = ',', required = true)]
        brokers: Vec<BrokerRef>,
        /// Give the brokers no new replicas until `yakt brokers uncordon`
        #[arg(long, conflicts_with = "cancel")]
        cordon: bool,
        /// Move only some replicas. The brokers are then not cordoned
        #[arg(long, value_name = "WHICH", conflicts_with = "cordon", ignore_case = true)]
        only: Option<moves::Only>,
        #[command(flatten)]
        pace: moves::Pace,
    },
    /// Give brokers no new replicas. They keep those that they have
    Cordon(Several),
    /// Let cordoned brokers get new replicas again
    Uncordon(Several),
    /// Let healing leave brokers alone, however long they are down
    Maintenance {
        #[command(flatten)]
        named: Several,
        /// End the maintenance
        #[arg(long)]
        end: bool,
    },
    /// Give leaders to all offline partitions of brokers that are lost for good. Records are lost
    Repair {
        /// The ids of all lost brokers
        #[arg(value_name = "BROKER", value_delimiter = ',', required = true)]
        brokers: Vec<BrokerRef>,
    },
    /// Give up the changes that a broker has, and that the nodes have lost
    Dismiss {
        /// The broker's id
        broker: BrokerRef,
    },
    /// Unregister a broker permanently. The partitions that it leads get new leaders where possible
    Remove {
        /// The broker's id
        broker: BrokerRef,
    },
}

#[derive(clap::Args)]
pub(crate) struct Several {
    /// The brokers' ids
    #[arg(value_name = "BROKER", value_delimiter = ',', required = true)]
    brokers: Vec<BrokerRef>,
}

pub(crate) async fn run(Args { common, command }: Args<Command>) -> Result<(), Failure> {
    let client = Client::of(common.open().await?);
    match command {
        Command::List => {
            let brokers = client.brokers().await?;
            let known = client.jobs().await?;
            let (cordons, marked) = (known.cordoned_brokers, known.maintenance_brokers);
            let is_listed = |id| brokers.iter().any(|it| it.fields.broker_id == id);
            jobs::note_cordons(cordons.iter().filter(|id| !is_listed(**id)));
            let columns = ["id", "status", "address", "rack", "broker epoch", "session"];
            common.print_list(columns, &brokers, |listed| {
                let broker = &listed.fields;
                let is_cordoned =
                    cordons.contains(&broker.broker_id) || has_only_cordoned_directories(broker);
                let session =
                    broker.session_timeout_ms.map(|timeout| format!("{:?}", timeout.get()));
                [
                    broker.broker_id.to_string(),
                    format!(
                        "{}{}{}",
                        broker.broker_status,
                        if is_cordoned { ",cordoned" } else { "" },
                        if marked.contains(&broker.broker_id) { ",maintenance" } else { "" }
                    ),
                    format!("{}:{}", broker.broker_host, broker.broker_port),
                    broker.rack_id.to_string(),
                    broker.broker_epoch.to_string(),
                    session.unwrap_or_else(|| "none".to_owned()),
                ]
            })
        }
        Command::CanStop(args) => {
            can_stop::run(&common, &client, find_ids(&client, &args.brokers).await?, args).await
        }
        Command::Describe { broker } => {
            describe(&common, &client, find(&client, broker).await?).await
        }
        Command::Maintenance { named, end } => {
            heal::maintain(&common, &client, find_ids(&client, &named.brokers).await?, end).await
        }
        Command::Drain { brokers, cordon, only, pace } => {
            let brokers = find_ids(&client, &brokers).await?;
            let task = match only {
                None => moves::Task::Drain { brokers, cordon },
                Some(only) => moves::Task::Only { scope: only.into(), brokers },
            };
            moves::run(&common, &client, &task, &pace).await
        }
        Command::Cordon(ref named) | Command::Uncordon(ref named) => {
            let brokers = find_ids(&client, &named.brokers).await?;
            let request = CordonBrokersRequest::new(brokers, matches!(command, Command::Cordon(_)));
            jobs::cordon(&common, &client, &request).await
        }
        Command::Repair { brokers } => {
            let lost = find_ids(&client, &brokers).await?;
            super::repair::run(&common, &client, &lost).await
        }
        Command::Dismiss { broker } => dismiss(&common, &client, broker).await,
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

async fn dismiss(
    common: &Common,
    client: &Client<TokioEnv>,
    broker: BrokerRef,
) -> Result<(), Failure> {
    let id = find(client, broker).await?.fields.broker_id;
    client.clone().validating_only().dismiss_broker(id).await?;
    common.confirm_loss(format_args!(
        "Broker {id} will delete the topics and replicas that only the lost changes have created. \
         Give these changes up?"
    ))?;
    client.dismiss_broker(id).await?;
    let sentence = format_args!(
        "broker {id} is dismissed; restart it without its folder __cluster_metadata-0"
    );
    common.print_change(&json!({ "brokerId": id }), sentence)
}

async fn find(
    client: &Client<TokioEnv>,
    broker: BrokerRef,
) -> Result<Stamped<RegisterBrokerRecord>, Failure> {
    client.broker(broker).await?.ok_or_else(|| format!("there is no broker {broker}").into())
}

async fn find_ids(
    client: &Client<TokioEnv>,
    brokers: &[BrokerRef],
) -> Result<Vec<BrokerId>, Failure> {
    let mut ids = Vec::new();
    for broker in brokers {
        ids.push(find(client, *broker).await?.fields.broker_id);
    }
    ids.sort();
    ids.dedup();
    Ok(ids)
}

async fn stored(client: &Client<TokioEnv>, id: BrokerId) -> Result<Listing, Failure> {
    Listing::read(client, "", None, |_, partition| partition.replicas.contains(&id)).await
}

async fn warn_of_replicas(client: &Client<TokioEnv>, id: BrokerId) -> Result<(), Failure> {
    let listing = stored(client, id).await?;
    let rows = &listing.rows;
    let is_last = |it: &PartitionRecord| {
        it.isr == [id]
            || (it.isr.is_empty()
                && (complete_replicas(it).contains(&id) || complete_replicas(it).is_empty()))
    };
    let last = rows.iter().filter(|(_, it)| is_last(&it.fields)).count();
    if !rows.is_empty() {
        print::notice(format_args!(
            "broker {id} still has {}. {} without it. `yakt brokers drain {id}` moves them first.\n",
            counted(rows.len(), "replica"),
            if last == 0 {
                "No further partition goes offline".to_owned()
            } else {
                counted(last, "partition") + " will be offline"
            },
        ));
    }
    Ok(())
}

/// The log directories of a broker, and the warnings about it.
async fn disks(
    client: &Client<TokioEnv>,
    id: BrokerId,
) -> Result<(Vec<LogDirectory>, Vec<String>), ClientError> {
    let mut directories = client.request(DESCRIBE_DISKS).await?.directories;
    directories.retain(|it| it.broker_id == id);
    let warnings = client.health().await?.warnings.into_iter();
    let own = warnings
        .filter(|it| it.brokers.contains(&id) || (it.kind == "unchecked" && it.brokers.is_empty()));
    Ok((directories, own.map(|it| it.message).collect()))
}

fn usage(LogDirectory { path, failed, total_bytes, usable_bytes, .. }: &LogDirectory) -> String {
    match (u128::from(total_bytes.saturating_sub(*usable_bytes)) * 100)
        .checked_div((*total_bytes).into())
    {
        _ if *failed => format!("{path}: failed"),
        None => format!("{path}: of unknown size"),
        Some(percent) => format!(
            "{path}: {percent}% full, {} of {} free",
            bytes(*usable_bytes),
            bytes(*total_bytes)
        ),
    }
}

async fn describe(
    common: &Common,
    client: &Client<TokioEnv>,
    record: Stamped<RegisterBrokerRecord>,
) -> Result<(), Failure> {
    let (broker, cordoned) = (&record.fields, &record.fields.cordoned_log_dirs);
    let listing = stored(client, broker.broker_id).await?;
    let (directories, warnings) = disks(client, broker.broker_id).await?;
    if common.json {
        let answer = json!({
            "broker": record, "partitions": listing.json()?, "directories": directories,
            "warnings": warnings,
        });
        return common.print_answer(&answer, "");
    }
    let is_marked = client.jobs().await?.maintenance_brokers.contains(&broker.broker_id);
    let work: Value = client.get(DESCRIBE_BROKERS.path).await?;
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
                "{}{}{}{}",
                broker.broker_status,
                if is_marked { ", in maintenance" } else { "" },
                if work.is_some_and(|it| it["cordoned"] == true) { ", cordoned" } else { "" },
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
    let cordons = format!("{} of {} log directories", cordoned.len(), broker.log_dirs.len());
    let facts = facts.into_iter().chain((!cordoned.is_empty()).then_some(("cordoned", cordons)));
    let facts = facts.chain(directories.iter().map(|it| ("directory", usage(it))));
    for (name, value) in facts.chain(warnings.into_iter().map(|it| ("warning", it))) {
        print::result(format_args!("{:11}{}", format!("{name}:"), print::line(&value)))?;
    }
    listing.print(common)
}
