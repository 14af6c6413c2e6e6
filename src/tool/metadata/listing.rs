//! Partitions with the names of their topics, and their tables.

use serde_json::Value;
use yakt_cli::{Failure, print, table};
use yakt_cluster::env::TokioEnv;
use yakt_controller::client::{Client, TopicDescription};
use yakt_metadata::{
    BrokerId, PartitionHealth, PartitionRecord, RegisterBrokerRecord, Stamped, TopicName,
};

use super::{Common, ids};

/// The health of a partition. As in Kafka, a replica that a move adds is not counted as missing.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Condition {
    Healthy,
    UnderReplicated,
    BelowMinIsr,
    Offline,
}

impl Condition {
    /// Ignores the minimum ISR, which is a second property of a partition.
    pub(crate) fn of(it: &PartitionRecord) -> Self {
        match it.leader {
            None if !it.replicas.is_empty() => Self::Offline,
            _ if it.isr.len() + it.adding.len() < it.replicas.len() => Self::UnderReplicated,
            _ => Self::Healthy,
        }
    }
}

impl std::fmt::Display for Condition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Healthy => "ok",
            Self::UnderReplicated => "under-replicated",
            Self::BelowMinIsr => "BELOW-MIN-ISR",
            Self::Offline => "OFFLINE",
        })
    }
}

#[derive(Clone, Copy, Default, clap::Args)]
pub(crate) struct Troubled {
    /// Only those with a leader, and a replica that is not in sync
    #[arg(long)]
    under_replicated: bool,
    /// Only those that refuse writes, because too few replicas are in sync
    #[arg(long, visible_alias = "under-min-isr")]
    below_min_isr: bool,
    /// Only those without a leader
    #[arg(long, visible_alias = "offline")]
    pub(crate) unavailable: bool,
}

impl Troubled {
    pub(crate) const fn filters(self) -> bool {
        self.under_replicated || self.below_min_isr || self.unavailable
    }

    pub(crate) const fn admits(self, condition: Condition) -> bool {
        match condition {
            _ if !self.filters() => true,
            Condition::Healthy => false,
            Condition::UnderReplicated => self.under_replicated,
            Condition::BelowMinIsr => self.below_min_isr,
            Condition::Offline => self.unavailable,
        }
    }
}

/// The replicas that have every committed record.
pub(crate) fn complete_replicas(it: &PartitionRecord) -> Vec<BrokerId> {
    [&it.isr[..], &it.eligible_leader_replicas].concat()
}

pub(super) type Row = (TopicName, Stamped<PartitionRecord>);

pub(crate) struct Listing {
    pub(crate) rows: Vec<Row>,
    brokers: Vec<Stamped<RegisterBrokerRecord>>,
}

impl Listing {
    pub(crate) async fn of(client: &Client<TokioEnv>, rows: Vec<Row>) -> Result<Self, Failure> {
        Ok(Self { rows, brokers: client.brokers().await? })
    }

    pub(crate) async fn read(
        client: &Client<TokioEnv>,
        prefix: &str,
        health: Option<PartitionHealth>,
        is_wanted: impl Fn(&TopicName, &PartitionRecord) -> bool,
    ) -> Result<Self, Failure> {
        let mut rows = Vec::new();
        let keep = |name: &TopicName, it: Stamped<_>| {
            rows.extend(is_wanted(name, &it.fields).then(|| (name.clone(), it)));
        };
        client.visit_partitions(prefix, health, keep).await?;
        Self::of(client, rows).await
    }

    /// The `troubled` partitions of `topic`, or of all topics.
    pub(crate) async fn select(
        client: &Client<TokioEnv>,
        topic: Option<&TopicName>,
        troubled: Troubled,
    ) -> Result<Self, Failure> {
        let is_wanted = |it: &PartitionRecord| {
            troubled.admits(Condition::of(it)) || (troubled.below_min_isr && it.below_min_isr)
        };
        if let Some(topic) = topic {
            let wanted = find(client, topic)
                .await?
                .partitions
                .into_iter()
                .filter(|it| is_wanted(&it.fields));
            return Self::of(client, wanted.map(|it| (topic.clone(), it)).collect()).await;
        }
        let health =
            match (troubled.unavailable, troubled.under_replicated || troubled.below_min_isr) {
                (true, false) => Some(PartitionHealth::Leaderless),
                (false, true) => Some(PartitionHealth::UnderReplicated),
                _ => None,
            };
        Self::read(client, "", health, |_, it| is_wanted(it)).await
    }

    pub(crate) fn leader(&self, partition: &PartitionRecord) -> Option<BrokerId> {
        self.brokers
            .iter()
            .find(|it| Some(it.fields.uuid) == partition.leader)
            .map(|it| it.fields.broker_id)
    }

    /// Whether `id` may lead.
    pub(crate) fn is_active(&self, id: BrokerId) -> bool {
        let broker = self.brokers.iter().find(|it| it.fields.broker_id == id);
        broker.is_some_and(|it| it.fields.is_active())
    }

    /// The records, each with the name of its topic as `topic`.
    pub(crate) fn json(&self) -> Result<Vec<Value>, Failure> {
        let named = |(name, partition): &Row| {
            let mut record = serde_json::to_value(partition)?;
            record["topic"] = name.as_str().into();
            Ok(record)
        };
        self.rows.iter().map(named).collect()
    }

    fn cells(&self, it: &PartitionRecord) -> [String; 7] {
        let sign = |sign: char, brokers: &[BrokerId]| {
            brokers.iter().map(|id| format!("{sign}{id}")).collect::<Vec<_>>()
        };
        let moves = [sign('+', &it.adding), sign('-', &it.removing)].concat().join(",");
        [
            it.partition_id.to_string(),
            self.leader(it).map(|id| id.to_string()).unwrap_or_default(),
            ids(&it.replicas),
            ids(&it.isr),
            it.leader_epoch.to_string(),
            if moves.is_empty() { "no".to_owned() } else { moves },
            if it.below_min_isr { Condition::BelowMinIsr } else { Condition::of(it) }.to_string(),
        ]
    }

    /// Adds two columns if a partition has eligible leaders.
    fn print_table(
        &self,
        columns: [&str; 7],
        cells: impl Fn(&Row) -> [String; 7],
    ) -> Result<(), Failure> {
        fn joined<T: Clone>(first: &[T; 7], last: &[T; 2]) -> [T; 9] {
            std::array::from_fn(|n| first.get(n).unwrap_or_else(|| &last[n - first.len()]).clone())
        }
        let has_none = |it: &PartitionRecord| {
            it.eligible_leader_replicas.is_empty() && it.last_known_leader.is_none()
        };
        if self.rows.iter().all(|(_, it)| has_none(&it.fields)) {
            return print::result(table::table(columns, self.rows.iter().map(cells)));
        }
        let rows = self.rows.iter().map(|row| {
            let it = &row.1.fields;
            joined(
                &cells(row),
                &[ids(&it.eligible_leader_replicas), ids(it.last_known_leader.as_slice())],
            )
        });
        print::result(table::table(joined(&columns, &["ELR", "last leader"]), rows))
    }

    pub(crate) fn print_of_one_topic(&self) -> Result<(), Failure> {
        let columns = ["partition", "leader", "replicas", "ISR", "leader epoch", "moves", "health"];
        self.print_table(columns, |(_, it)| self.cells(&it.fields))
    }

    pub(crate) fn print(&self, common: &Common) -> Result<(), Failure> {
        if common.json {
            return common.print_answer(&self.json()?, "");
        }
        self.print_table(
            ["topic", "partition", "leader", "replicas", "ISR", "moves", "health"],
            |(name, it)| {
                let [id, leader, replicas, isr, _, moves, health] = self.cells(&it.fields);
                [name.to_string(), id, leader, replicas, isr, moves, health]
            },
        )
    }
}

/// The topic with this name.
pub(super) async fn find(
    client: &Client<TokioEnv>,
    topic: &TopicName,
) -> Result<TopicDescription, Failure> {
    let description = client.describe_topic(topic).await?;
    description.ok_or_else(|| format!("there is no topic {topic}").into())
}
