//! The calls about all brokers and partitions.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::Value;
use yakt_cluster::env::Env;
use yakt_metadata::{BrokerId, PartitionHealth, PartitionRecord, Stamped, TopicName};

use super::calls::{Page, UNKNOWN_TOPIC, optional};
use super::{Client, ClientError};
use crate::api::{
    Health, MovePlan, PartitionName, RepairAnswer, RepairPlan, RepairRequest,
    UncleanElectionAnswer, UncleanElectionRequest,
};

/// The further time that a node gets for a plan, which may cover millions of partitions.
const PLAN_WAIT: Duration = Duration::from_mins(1);

impl<E: Env> Client<E> {
    /// The numbers of brokers and partitions that need attention.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn health(&self) -> Result<Health, ClientError> {
        self.get("/describe_health").await
    }

    /// The moves that empty the brokers `drain`. Without any, they even out the brokers. Changes
    /// nothing.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn plan_moves(&self, drain: &[BrokerId]) -> Result<MovePlan, ClientError> {
        let ids: Vec<_> = drain.iter().map(ToString::to_string).collect();
        let query = if ids.is_empty() { "" } else { "?drain=" };
        self.plan(&format!("/plan_moves{query}{}", ids.join(","))).await
    }

    /// The moves that give each partition of `topic` `factor` replicas. Changes nothing.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn plan_replication(
        &self,
        topic: &TopicName,
        factor: u16,
    ) -> Result<MovePlan, ClientError> {
        let topic = super::calls::by_name(topic);
        self.plan(&format!("/plan_moves?topic={topic}&replicationFactor={factor}")).await
    }

    /// The offline partitions of the `lost` brokers, and the cost of their repair. Changes nothing.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn plan_repair(&self, lost: &[BrokerId]) -> Result<RepairPlan, ClientError> {
        let ids: Vec<_> = lost.iter().map(ToString::to_string).collect();
        self.plan(&format!("/plan_repair?brokers={}", ids.join(","))).await
    }

    /// Repairs the next partitions of a plan. Call it again while the answer has `more`.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn repair_partitions(
        &self,
        request: &RepairRequest,
    ) -> Result<RepairAnswer, ClientError> {
        self.change("/repair_partitions", request).await
    }

    /// Gives offline partitions the replicas with the newest logs as leaders, or named ones. A client
    /// that is [`validating_only`](Self::validating_only) gets the choices, and changes nothing.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn elect_unclean_leaders(
        &self,
        request: &UncleanElectionRequest,
    ) -> Result<UncleanElectionAnswer, ClientError> {
        self.change("/elect_unclean_leaders", request).await
    }

    /// A quick read finds a working node first, so that only a slow plan gets the long wait.
    #[doc(hidden)]
    pub async fn plan<T: DeserializeOwned>(&self, path: &str) -> Result<T, ClientError> {
        self.get::<Value>("/get_features").await?;
        self.remote.clone().waiting_longer(PLAN_WAIT).get(path).await
    }

    /// One partition.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn partition(
        &self,
        name: PartitionName,
    ) -> Result<Option<Stamped<PartitionRecord>>, ClientError> {
        let PartitionName { topic, partition_id } = name;
        let page = self
            .get::<Page>(&format!("/describe_topic/{}?first={partition_id}&limit=1", topic.urn()))
            .await;
        let found = optional(page, UNKNOWN_TOPIC)?
            .and_then(|page| page.records.partitions.into_iter().next());
        Ok(found.filter(|it| it.fields.partition_id == partition_id))
    }

    /// Calls `visit` for each partition in the condition `health` whose topic's name begins with
    /// `prefix`, by name and number. Sends one request per 1,000 partitions.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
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
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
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
            let page: Page =
                self.get(&format!("/get_partitions?prefix={prefix}{health}{after}")).await?;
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
