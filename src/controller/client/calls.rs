//! A method for each endpoint.

use serde::Deserialize;
use serde_json::{Value, json};
use yakt_cluster::env::Env;
use yakt_metadata::{
    BrokerRef, ConfigRecord, ConfigResource, DelegationToken, FeatureLevelRecord, PartitionId,
    PartitionRecord, ProducerIdBlockRecord, ProducerIdsRecord, RegisterBrokerRecord,
    RegistrationChangeBrokerRecord, RemoveTopicRecord, ResourceName, ResourceType, Stamped,
    TopicName, TopicRecord, Uuid,
};

use super::{Client, ClientError};
use crate::api::{
    AllocateProducerIdsRequest, AlterConfigsRequest, AlterPartitionRequest, AlterScramUserRequest,
    CreatePartitionRequest, CreatePartitionsRequest, CreateTopicRequest, ElectLeadersRequest,
    FeatureDescription, HeartbeatAnswer, HeartbeatRequest, KafkaStatus, ReassignPartitionRequest,
    RegisterBrokerRequest, RegisterProducerRequest, ScramUser, UpdateBrokerRequest,
    UpdateFeatureRequest,
};

/// The error code of a topic that does not exist.
pub(super) const UNKNOWN_TOPIC: &str = "unknown_topic";

/// The error code of a broker that does not exist.
const UNKNOWN_BROKER: &str = "unknown_broker";

type Answer<T> = Result<Stamped<T>, ClientError>;

/// A topic and its partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicDescription {
    /// The topic.
    pub topic: Stamped<TopicRecord>,
    /// Its partitions, sorted by number.
    pub partitions: Vec<Stamped<PartitionRecord>>,
}

/// A page of a list.
#[derive(Deserialize)]
pub(super) struct Page {
    pub(super) records: Lists,
    #[serde(default)]
    pub(super) next: Value,
}

#[derive(Deserialize)]
pub(super) struct Lists {
    #[serde(default, rename = "RegisterBrokerRecord")]
    brokers: Vec<Stamped<RegisterBrokerRecord>>,
    #[serde(default, rename = "TopicRecord")]
    pub(super) topics: Vec<Stamped<TopicRecord>>,
    #[serde(default, rename = "PartitionRecord")]
    pub(super) partitions: Vec<Stamped<PartitionRecord>>,
}

/// Converts an error with this `code` to `Ok(None)`.
pub(super) fn optional<T>(
    answer: Result<T, ClientError>,
    code: &str,
) -> Result<Option<T>, ClientError> {
    match answer {
        Ok(answer) => Ok(Some(answer)),
        Err(error) if error.code() == Some(code) => Ok(None),
        Err(error) => Err(error),
    }
}

macro_rules! changes {
    ($($(#[doc = $doc:literal])+ $name:ident: $path:literal, $request:ty => $record:ty;)+) => {
        /// Changes. A call returns after a majority of the nodes has the change on disk.
        impl<E: Env> Client<E> {
            $(
                $(#[doc = $doc])+
                ///
                /// # Errors
                ///
                /// See [`ClientError`].
                pub async fn $name(&self, request: &$request) -> Answer<$record> {
                    self.change($path, request).await
                }
            )+
        }
    };
}

changes! {
    /// Registers a broker. [`BrokerSession`](super::BrokerSession) also sends its heartbeats.
    register_broker: "/register_broker", RegisterBrokerRequest => RegisterBrokerRecord;
    /// Changes a broker.
    update_broker: "/update_broker", UpdateBrokerRequest => RegistrationChangeBrokerRecord;
    /// Creates a topic. With `validate_only`, only checks whether this would succeed.
    create_topic: "/create_topic", CreateTopicRequest => TopicRecord;
    /// Adds partitions to a topic. Returns the first new one.
    create_partitions: "/create_partitions", CreatePartitionsRequest => PartitionRecord;
    /// Creates one partition.
    create_partition: "/create_partition", CreatePartitionRequest => PartitionRecord;
    /// Changes the ISR of a partition, on behalf of its leader.
    alter_partition: "/alter_partition", AlterPartitionRequest => PartitionRecord;
    /// Elects leaders of partitions. Returns the first partition that changed.
    elect_leaders: "/elect_leaders", ElectLeadersRequest => PartitionRecord;
    /// Moves a partition to other brokers, or cancels such a move.
    reassign_partition: "/reassign_partition", ReassignPartitionRequest => PartitionRecord;
    /// Changes configs of a topic or broker. Returns the first config record.
    alter_configs: "/alter_configs", AlterConfigsRequest => ConfigRecord;
    /// Sets the level of a feature.
    update_feature: "/update_feature", UpdateFeatureRequest => FeatureLevelRecord;
    /// Issues a producer id.
    register_producer: "/register_producer", RegisterProducerRequest => ProducerIdsRecord;
    /// Issues a block of producer ids.
    allocate_producer_ids: "/allocate_producer_ids", AllocateProducerIdsRequest
        => ProducerIdBlockRecord;
}

/// The text for the topic `name` where a node also takes a UUID.
pub(super) fn by_name(name: &TopicName) -> String {
    if Uuid::try_parse(name.as_str()).is_ok() { format!("name:{name}") } else { name.to_string() }
}

/// Deletions and heartbeats.
impl<E: Env> Client<E> {
    /// Unregisters a broker permanently.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn unregister_broker(
        &self,
        broker: BrokerRef,
    ) -> Answer<RegistrationChangeBrokerRecord> {
        self.change(&format!("/unregister_broker/{broker}"), &json!({})).await
    }

    /// Deletes a topic with its partitions and configs.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn delete_topic(&self, name: &TopicName) -> Answer<RemoveTopicRecord> {
        self.change(&format!("/delete_topic/{}", by_name(name)), &json!({})).await
    }

    /// Renews the session of a broker.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn heartbeat(
        &self,
        request: &HeartbeatRequest,
    ) -> Result<HeartbeatAnswer, ClientError> {
        self.remote.post("/broker_heartbeat", request, None).await
    }
}

/// Reads. They are linearizable, except [`with_stale_reads`](Self::with_stale_reads).
impl<E: Env> Client<E> {
    /// The brokers whose status is `ALIVE`, sorted by id.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn active_brokers(&self) -> Result<Vec<Stamped<RegisterBrokerRecord>>, ClientError> {
        Ok(self.get::<Page>("/get_active_brokers").await?.records.brokers)
    }

    /// All brokers except unregistered ones, sorted by id.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn brokers(&self) -> Result<Vec<Stamped<RegisterBrokerRecord>>, ClientError> {
        Ok(self.get::<Page>("/get_brokers").await?.records.brokers)
    }

    /// A broker, even an unregistered one.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn broker(
        &self,
        broker: BrokerRef,
    ) -> Result<Option<Stamped<RegisterBrokerRecord>>, ClientError> {
        optional(self.get(&format!("/get_broker_by_id/{broker}")).await, UNKNOWN_BROKER)
    }

    /// The topics whose names begin with `prefix`, sorted by name. Sends one request per 1,000
    /// topics.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn topics(&self, prefix: &str) -> Result<Vec<Stamped<TopicRecord>>, ClientError> {
        // Topic names contain only these characters. Any other character cannot match, and might
        // need URL encoding.
        let is_legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        if !prefix.chars().all(is_legal) {
            return Ok(Vec::new());
        }
        let (mut topics, mut after) = (Vec::new(), String::new());
        loop {
            let page: Page =
                self.get(&format!("/get_topics?prefix={prefix}&after={after}")).await?;
            topics.extend(page.records.topics);
            match page.next {
                Value::String(next) => after = next,
                _ => return Ok(topics),
            }
        }
    }

    /// A topic with all its partitions. Sends one request per 1,000 partitions.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn describe_topic(
        &self,
        name: &TopicName,
    ) -> Result<Option<TopicDescription>, ClientError> {
        let (mut partitions, mut first) = (Vec::new(), PartitionId::MIN);
        let mut asked = by_name(name);
        loop {
            let page = self.get(&format!("/describe_topic/{asked}?first={first}")).await;
            let Some(page): Option<Page> = optional(page, UNKNOWN_TOPIC)? else { return Ok(None) };
            let Some(topic) = page.records.topics.into_iter().next() else { return Ok(None) };
            partitions.extend(page.records.partitions);
            let Ok(next) = serde_json::from_value(page.next) else {
                return Ok(Some(TopicDescription { topic, partitions }));
            };
            // Request later pages by UUID, because the topic may be deleted and its name reused.
            (first, asked) = (next, topic.fields.uuid.urn().to_string());
        }
    }

    /// The partitions that are being moved.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn reassignments(&self) -> Result<Vec<Stamped<PartitionRecord>>, ClientError> {
        Ok(self.get::<Page>("/get_reassignments").await?.records.partitions)
    }

    /// The features and their levels.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn features(&self) -> Result<Vec<FeatureDescription>, ClientError> {
        #[derive(Deserialize)]
        struct Features {
            features: Vec<FeatureDescription>,
        }
        Ok(self.get::<Features>("/get_features").await?.features)
    }

    /// Whether and how the cluster serves Kafka's brokers.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn kafka_status(&self) -> Result<KafkaStatus, ClientError> {
        self.get("/describe_kafka").await
    }

    /// Turns Kafka mode on for good.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn enable_kafka(&self) -> Answer<FeatureLevelRecord> {
        self.change("/enable_kafka", &json!({})).await
    }

    /// Kafka's SCRAM users, by name.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn scram_users(&self) -> Result<Vec<ScramUser>, ClientError> {
        self.get("/get_scram_users").await
    }

    /// Kafka's delegation tokens, without their passwords.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn delegation_tokens(&self) -> Result<Vec<DelegationToken>, ClientError> {
        self.get("/get_delegation_tokens").await
    }

    /// Sets or deletes the password of a SCRAM user.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn alter_scram_user(
        &self,
        request: &AlterScramUserRequest,
    ) -> Result<(), ClientError> {
        self.change("/alter_scram_user", request).await
    }

    /// The configs of a topic or broker, as JSON: see `/docs`.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn describe_configs(
        &self,
        resource: ConfigResource,
    ) -> Result<Vec<Value>, ClientError> {
        #[derive(Deserialize)]
        struct Configs {
            configs: Vec<Value>,
        }
        let ResourceName { resource_type, resource_name } = resource.into();
        let resource_type = match resource_type {
            ResourceType::Topic => "TOPIC",
            ResourceType::Broker => "BROKER",
        };
        let query = format!("resourceType={resource_type}&resourceName={resource_name}");
        Ok(self.get::<Configs>(&format!("/describe_configs?{query}")).await?.configs)
    }
}
