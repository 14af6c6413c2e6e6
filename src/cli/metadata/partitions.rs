//! `yakt partitions`.

use clap::Subcommand;
use yakt::api::{
    ELECTIONS_MAX, ElectLeadersRequest, ElectionType, PartitionName, ReassignPartitionRequest,
    Replicas,
};
use yakt::metadata::{BrokerRef, PartitionId, TopicName};

use super::topics::find;
use super::{Args, Failure, ids};

#[derive(Subcommand)]
pub(crate) enum Command {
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
    },
    /// Cancel the move of a partition
    Cancel {
        /// The topic's name
        topic: TopicName,
        /// The partition's number
        partition: u32,
    },
    /// Elect each partition's first replica as leader, if that replica is in sync
    Elect {
        /// The topic's name
        topic: TopicName,
        /// If a partition has no leader, elect any active replica. Records may be lost
        #[arg(long)]
        unclean: bool,
    },
}

pub(crate) async fn run(Args { common, command }: Args<Command>) -> Result<(), Failure> {
    let client = common.client();
    match command {
        Command::Moves => {
            let partitions = client.reassignments().await?;
            let columns = ["topic", "partition", "replicas", "ISR", "adding", "removing"];
            common.print_list(columns, &partitions, |partition| {
                let partition = &partition.fields;
                [
                    partition.topic.to_string(),
                    partition.partition_id.to_string(),
                    ids(&partition.replicas),
                    ids(&partition.isr),
                    ids(&partition.adding),
                    ids(&partition.removing),
                ]
            })
        }
        Command::Move { topic, partition, to } => {
            let replicas = Some(to.into_iter().collect::<Replicas>());
            let partition_id = PartitionId::try_from(partition)?;
            let uuid = find(&client, &topic).await?.topic.fields.uuid;
            let request = ReassignPartitionRequest { topic: uuid, partition_id, replicas };
            let record = client.reassign_partition(&request).await?;
            common.print_change(&record, format_args!("partition {partition} of {topic} moves"))
        }
        Command::Cancel { topic, partition } => {
            let partition_id = PartitionId::try_from(partition)?;
            let uuid = find(&client, &topic).await?.topic.fields.uuid;
            let request = ReassignPartitionRequest { topic: uuid, partition_id, replicas: None };
            let record = client.reassign_partition(&request).await?;
            let sentence = format_args!("partition {partition} of {topic} stays on its brokers");
            common.print_change(&record, sentence)
        }
        Command::Elect { topic, unclean } => {
            let description = find(&client, &topic).await?;
            let name =
                |partition_id| PartitionName { topic: description.topic.fields.uuid, partition_id };
            let partitions: Vec<_> =
                description.partitions.iter().map(|p| name(p.fields.partition_id)).collect();
            let election_type =
                if unclean { ElectionType::Unclean } else { ElectionType::Preferred };
            let mut first = None;
            for partitions in partitions.chunks(ELECTIONS_MAX) {
                let partitions = partitions.to_vec();
                let request = ElectLeadersRequest { election_type, partitions };
                match client.elect_leaders(&request).await {
                    Ok(record) => first = first.or(Some(record)),
                    Err(error) if error.code() == Some("election_not_needed") => {}
                    Err(error) => return Err(error.into()),
                }
            }
            match first {
                Some(record) => common
                    .print_change(&record, format_args!("partitions of {topic} have new leaders")),
                None => Err(format!("no partition of {topic} needs an election").into()),
            }
        }
    }
}
