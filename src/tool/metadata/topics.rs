//! `yakt topics`.

use std::collections::BTreeMap;

use clap::Subcommand;
use yakt_cluster::env::TokioEnv;
use yakt_controller::api::{CreatePartitionsRequest, CreateTopicRequest};
use yakt_controller::client::{Client, TopicDescription};
use yakt_metadata::{ConfigName, ConfigResource, ConfigValue, TopicName, Uuid, stored_number};

use super::configs::setting;
use super::listing::{Condition, Listing, Troubled, find};
use super::{Args, Common, Failure, counted, moves};

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List topics by name
    List {
        /// Only topics whose names begin with this text
        #[arg(default_value = "")]
        prefix: String,
        #[command(flatten)]
        troubled: Troubled,
    },
    /// Show the partitions of a topic
    Describe {
        /// The topic's name
        topic: TopicName,
    },
    /// Create a topic
    Create {
        /// The topic's name
        topic: TopicName,
        /// The number of partitions [default: the config num.partitions]
        #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
        partitions: Option<u32>,
        /// The number of replicas of each partition [default: the config default.replication.factor]
        #[arg(long)]
        replication_factor: Option<u16>,
        /// A config of the topic, such as retention.ms=7d. May be repeated
        #[arg(long, value_name = "NAME=VALUE", value_parser = setting)]
        config: Vec<(ConfigName, ConfigValue)>,
        /// Only check whether the topic could be created
        #[arg(long)]
        validate_only: bool,
        /// Succeed if the topic exists
        #[arg(long)]
        if_not_exists: bool,
    },
    /// Add partitions to a topic
    Grow {
        /// The topic's name
        topic: TopicName,
        /// The number of partitions that the topic has afterwards
        #[arg(long)]
        partitions: u32,
    },
    /// Change the number of replicas of each partition. The same command resumes after an interruption
    Replicate {
        /// The topic's name
        topic: TopicName,
        /// The number of replicas that each partition has afterwards
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
        #[arg(required_unless_present = "cancel")]
        replication_factor: Option<u16>,
        #[command(flatten)]
        pace: moves::Pace,
    },
    /// Delete a topic with its partitions and configs
    Delete {
        /// The topic's name
        topic: TopicName,
        /// Succeed if the topic does not exist
        #[arg(long)]
        if_exists: bool,
    },
}

pub(crate) async fn run(Args { common, command }: Args<Command>) -> Result<(), Failure> {
    let client = Client::of(common.open().await?);
    match command {
        Command::List { prefix, troubled } => list(&common, &client, &prefix, troubled).await,
        Command::Describe { topic } => {
            let TopicDescription { partitions, .. } = find(&client, &topic).await?;
            if common.json {
                return common.print_answer(&partitions, "");
            }
            let rows = partitions.into_iter().map(|it| (topic.clone(), it)).collect();
            Listing::of(&client, rows).await?.print_of_one_topic()
        }
        Command::Create {
            topic,
            partitions,
            replication_factor,
            config,
            validate_only,
            if_not_exists,
        } => {
            let mut request = CreateTopicRequest::new(topic.clone());
            request.partitions = Some(match partitions {
                Some(partitions) => partitions,
                None => default_partitions(&client).await?,
            });
            request.replication_factor = replication_factor;
            request.configs = Some(config.into_iter().collect());
            request.validate_only = Some(validate_only);
            let created = client.create_topic(&request).await;
            if if_not_exists
                && created.is_err()
                && let Some(found) = client.describe_topic(&topic).await?
            {
                let count = counted(found.partitions.len(), "partition");
                return common.print_answer(
                    &found.topic,
                    format_args!("topic {topic} exists already, with {count}"),
                );
            }
            let outcome =
                if validate_only || common.dry_run { "could be created" } else { "is created" };
            common.print_answer(&created?, format_args!("topic {topic} {outcome}"))
        }
        Command::Grow { topic, partitions } => {
            let uuid = find(&client, &topic).await?.topic.fields.uuid;
            let request = CreatePartitionsRequest::new(uuid, partitions);
            let record = client.create_partitions(&request).await?;
            common.print_change(&record, format_args!("topic {topic} has {partitions} partitions"))
        }
        Command::Replicate { topic, replication_factor, pace } => {
            // Only a cancel may lack the factor, and it ends a job with any factor.
            let factor = replication_factor.unwrap_or_default();
            let topic = find(&client, &topic).await?.topic.fields;
            moves::run(&common, &client, &moves::Task::Replicate { topic, factor }, &pace).await
        }
        Command::Delete { topic, if_exists } => {
            if common.asks()
                && let Some(found) = client.describe_topic(&topic).await?
            {
                let count = counted(found.partitions.len(), "partition");
                common.confirm(format_args!(
                    "Delete the topic {topic}, with the records of its {count}?"
                ))?;
            }
            match client.delete_topic(&topic).await {
                Err(error) if if_exists && error.code() == Some("unknown_topic") => {
                    common.print_answer(&(), format_args!("there is no topic {topic}"))
                }
                deleted => common.print_change(&deleted?, format_args!("topic {topic} is deleted")),
            }
        }
    }
}

/// A request without a number creates a topic without partitions, so the default must be named.
async fn default_partitions(client: &Client<TokioEnv>) -> Result<u32, Failure> {
    let configs = client.describe_configs(ConfigResource::Broker(None)).await?;
    let config = configs.iter().find(|config| config["name"] == "num.partitions");
    Ok(config.and_then(|config| stored_number(config["value"].as_str()?)).unwrap_or(1))
}

/// The partitions of one topic, in numbers.
#[derive(Default)]
struct Summary {
    partitions: usize,
    factor: usize,
    offline: usize,
    below_min_isr: usize,
    under_replicated: usize,
}

async fn list(
    common: &Common,
    client: &Client<TokioEnv>,
    prefix: &str,
    troubled: Troubled,
) -> Result<(), Failure> {
    let mut topics = client.topics(prefix).await?;
    let mut summaries = BTreeMap::<Uuid, Summary>::new();
    if !common.json || troubled.filters() {
        let counting = client.visit_partitions(prefix, None, |_, partition| {
            let (partition, condition) = (&partition.fields, Condition::of(&partition.fields));
            let summary = summaries.entry(partition.topic).or_default();
            summary.partitions += 1;
            summary.factor =
                summary.factor.max(partition.replicas.len().saturating_sub(partition.adding.len()));
            summary.offline += usize::from(condition == Condition::Offline);
            summary.below_min_isr += usize::from(partition.below_min_isr);
            summary.under_replicated += usize::from(condition == Condition::UnderReplicated);
        });
        counting.await?;
    }
    let empty = Summary::default();
    topics.retain(|topic| {
        let it = summaries.get(&topic.fields.uuid).unwrap_or(&empty);
        let counts = [
            (it.offline, Condition::Offline),
            (it.below_min_isr, Condition::BelowMinIsr),
            (it.under_replicated, Condition::UnderReplicated),
        ];
        !troubled.filters()
            || counts.into_iter().any(|(count, condition)| count > 0 && troubled.admits(condition))
    });
    let columns =
        ["name", "partitions", "replicas", "health", "offline", "under-replicated", "UUID"];
    common.print_list(columns, &topics, |topic| {
        let it = summaries.get(&topic.fields.uuid).unwrap_or(&empty);
        let health = match (it.offline, it.under_replicated) {
            (0, _) if it.below_min_isr > 0 => Condition::BelowMinIsr,
            (0, 0) => Condition::Healthy,
            (0, _) => Condition::UnderReplicated,
            _ => Condition::Offline,
        };
        let [partitions, factor, offline, behind] =
            [it.partitions, it.factor, it.offline, it.under_replicated]
                .map(|count| count.to_string());
        [
            topic.fields.name.to_string(),
            partitions,
            factor,
            health.to_string(),
            offline,
            behind,
            topic.fields.uuid.to_string(),
        ]
    })
}
