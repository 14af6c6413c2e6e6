//! `yakt partitions`.

use std::collections::BTreeMap;

use clap::Subcommand;
use yakt_cluster::env::TokioEnv;
use yakt_controller::api::{ReassignPartitionRequest, Replicas};
use yakt_controller::client::Client;
use yakt_controller::http::partitions::{REASSIGN_PARTITION, ReassignBody};
use yakt_metadata::{BrokerRef, PartitionId, TopicName};

use super::listing::{Listing, Troubled, find};
use super::{Args, Common, Failure, elect, ids};

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List the partitions of all topics, or of one
    List {
        /// The topic's name
        topic: Option<TopicName>,
        #[command(flatten)]
        troubled: Troubled,
    },
    /// List the partitions that are being moved
    Moves,
    /// Move a partition to other brokers
    Move {
        /// The topic's name
        topic: TopicName,
        /// The partition's number
        partition: u32,
        /// The brokers that hold the partition afterwards, the preferred leader first
        #[arg(long, value_name = "ID,…", value_delimiter = ',', required = true)]
        to: Vec<BrokerRef>,
        /// Move it even if that fills a disk, or immediately deletes replicas of an offline partition
        #[arg(long)]
        force: bool,
    },
    /// Cancel the move of a partition
    Cancel {
        /// The topic's name
        topic: TopicName,
        /// The partition's number
        partition: u32,
    },
    /// Elect each partition's first replica as leader, if that replica is in sync
    Elect(elect::Args),
}

pub(crate) async fn run(Args { common, command }: Args<Command>) -> Result<(), Failure> {
    let client = Client::of(common.open().await?);
    match command {
        Command::List { topic, troubled } => {
            Listing::select(&client, topic.as_ref(), troubled).await?.print(&common)
        }
        Command::Moves => list_moves(&common, &client).await,
        Command::Elect(args) => elect::run(&common, &client, args).await,
        Command::Move { topic, partition, to, force } => {
            let partition_id = PartitionId::try_from(partition)?;
            let uuid = find(&client, &topic).await?.topic.fields.uuid;
            let replicas = Some(Replicas(to));
            let force = force.then_some(true);
            let request = ReassignBody { topic: uuid, partition_id, replicas, force };
            let record = client.request_with(REASSIGN_PARTITION, &request).await?;
            let waits = record.fields.leader.is_none();
            let note = if waits { " once it has a leader; see `yakt health`" } else { "" };
            common
                .print_change(&record, format_args!("partition {partition} of {topic} moves{note}"))
        }
        Command::Cancel { topic, partition } => {
            let partition_id = PartitionId::try_from(partition)?;
            let uuid = find(&client, &topic).await?.topic.fields.uuid;
            let request = ReassignPartitionRequest { topic: uuid, partition_id, replicas: None };
            let record = client.reassign_partition(&request).await?;
            let sentence = format_args!("partition {partition} of {topic} stays on its brokers");
            common.print_change(&record, sentence)
        }
    }
}

async fn list_moves(common: &Common, client: &Client<TokioEnv>) -> Result<(), Failure> {
    let partitions = client.reassignments().await?;
    let topics =
        if partitions.is_empty() || common.json { Vec::new() } else { client.topics("").await? };
    let names: BTreeMap<_, _> = topics.iter().map(|it| (it.fields.uuid, &it.fields.name)).collect();
    let columns = ["topic", "partition", "replicas", "ISR", "adding", "removing"];
    common.print_list(columns, &partitions, |partition| {
        let partition = &partition.fields;
        [
            names.get(&partition.topic).map_or_else(|| "(deleted)".to_owned(), ToString::to_string),
            partition.partition_id.to_string(),
            ids(&partition.replicas),
            ids(&partition.isr),
            ids(&partition.adding),
            ids(&partition.removing),
        ]
    })
}
