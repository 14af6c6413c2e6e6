//! The calls about all brokers and partitions.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::Value;
use yakt_cluster::env::Env;
use yakt_cluster::http::operation::{Call, Input, NoBody, Output};
use yakt_metadata::{BrokerId, PartitionHealth, PartitionRecord, Stamped, TopicName};

use super::calls::{UNKNOWN_TOPIC, joined, optional};
use super::{Client, ClientError};
use crate::api::{
    Health, MovePlan, PartitionName, RepairAnswer, RepairPlan, RepairRequest,
    UncleanElectionAnswer, UncleanElectionRequest,
};
use crate::http::{features, overview, partition_list, repair, topics};

/// The further time that a node gets for a plan, which may cover millions of partitions.
const PLAN_WAIT: Duration = Duration::from_mins(1);

impl<E: Env> Client<E> {
    /// The numbers of brokers and partitions that need attention.
    pub async fn health(&self) -> Result<Health, ClientError> {
        self.request(overview::DESCRIBE_HEALTH).await
    }

    /// The moves that empty the brokers `drain`. Without any, they even out the brokers. Changes
    /// nothing.
    pub async fn plan_moves(&self, drain: &[BrokerId]) -> Result<MovePlan, ClientError> {
        if drain.is_empty() {
            return self.plan(overview::PLAN_MOVES).await;
        }
        self.plan(overview::PLAN_MOVES.with_query(format!("drain={}", joined(drain)))).await
    }

    /// The moves that give each partition of `topic` `factor` replicas. Changes nothing.
    pub async fn plan_replication(
        &self,
        topic: &TopicName,
        factor: u16,
    ) -> Result<MovePlan, ClientError> {
        let topic = super::calls::by_name(topic);
        let query = format!("topic={topic}&replicationFactor={factor}");
        self.plan(overview::PLAN_MOVES.with_query(query)).await
    }

    /// The offline partitions of the `lost` brokers, and the cost of their repair. Changes nothing.
    pub async fn plan_repair(&self, lost: &[BrokerId]) -> Result<RepairPlan, ClientError> {
        self.plan(repair::PLAN_REPAIR.with_query(format!("brokers={}", joined(lost)))).await
    }

    /// Repairs the next partitions of a plan. Call it again while the answer has `more`.
    pub async fn repair_partitions(
        &self,
        request: &RepairRequest,
    ) -> Result<RepairAnswer, ClientError> {
        self.request_with(repair::REPAIR_PARTITIONS, request).await
    }

    /// Gives offline partitions the replicas with the newest logs as leaders, or named ones. A client
    /// that is [`validating_only`](Self::validating_only) gets the choices, and changes nothing.
    pub async fn elect_unclean_leaders(
        &self,
        request: &UncleanElectionRequest,
    ) -> Result<UncleanElectionAnswer, ClientError> {
        self.request_with(repair::ELECT_UNCLEAN_LEADERS, request).await
    }

    /// A quick read finds a working node first, so that only a slow plan gets the long wait.
    #[doc(hidden)]
    pub async fn plan<I: Input<Body = NoBody>, O: Output<Value: DeserializeOwned>>(
        &self,
        call: impl Into<Call<I, O>>,
    ) -> Result<O::Value, ClientError> {
        self.request(features::GET_FEATURES).await?;
        self.remote.clone().waiting_longer(PLAN_WAIT).request(call).await
    }

    /// One partition.
    pub async fn partition(
        &self,
        name: PartitionName,
    ) -> Result<Option<Stamped<PartitionRecord>>, ClientError> {
        let PartitionName { topic, partition_id } = name;
        let query = format!("first={partition_id}&limit=1");
        let page = self.request(topics::DESCRIBE_TOPIC.at(topic.urn()).with_query(query)).await;
        let found = optional(page, UNKNOWN_TOPIC)?
            .and_then(|page| page.records.partitions.into_iter().next());
        Ok(found.filter(|it| it.fields.partition_id == partition_id))
    }

    /// Calls `visit` for each partition in the condition `health` whose topic's name begins with
    /// `prefix`, by name and number. Sends one request per 1,000 partitions.
    pub async fn visit_partitions(
        &self,
        prefix: &str,
        health: Option<PartitionHealth>,
        visit: impl FnMut(&TopicName, Stamped<PartitionRecord>),
    ) -> Result<(), ClientError> {
        let health = match health {
            None => "",
            Some(PartitionHealth::Leaderless) => "&health=leaderless",
            Some(PartitionHealth::UnderReplicated) => "&health=underReplicated",
            Some(PartitionHealth::Healthy) => "&health=healthy",
        };
        self.visit_pages(prefix, health, visit).await
    }

    /// Like [`visit_partitions`](Self::visit_partitions), for those that refuse writes because too few
    /// replicas are in sync.
    pub async fn visit_partitions_below_min_isr(
        &self,
        prefix: &str,
        visit: impl FnMut(&TopicName, Stamped<PartitionRecord>),
    ) -> Result<(), ClientError> {
        self.visit_pages(prefix, "&health=belowMinIsr", visit).await
    }

    async fn visit_pages(
        &self,
        prefix: &str,
        health: &str,
        mut visit: impl FnMut(&TopicName, Stamped<PartitionRecord>),
    ) -> Result<(), ClientError> {
        let prefix: String = form_urlencoded::byte_serialize(prefix.as_bytes()).collect();
        let mut after = String::new();
        loop {
            let query = format!("prefix={prefix}{health}{after}");
            let page = self.request(partition_list::GET_PARTITIONS.with_query(query)).await?;
            let names: BTreeMap<_, _> =
                page.records.topics.iter().map(|it| (it.fields.uuid, &it.fields.name)).collect();
            for partition in page.records.partitions {
                let name = names.get(&partition.fields.topic);
                visit(
                    name.ok_or(ClientError::Invalid("a partition has no topic".into()))?,
                    partition,
                );
            }
            let Value::String(next) = page.next else { return Ok(()) };
            after = format!("&after={next}");
        }
    }
}
