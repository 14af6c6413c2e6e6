//! The calls about brokers, topics, partitions and settings.

use serde::Deserialize;
use serde_json::Value;
use yakt_cluster::env::Env;
use yakt_metadata::{
    BrokerId, BrokerRef, ConfigRecord, ConfigResource, DelegationToken, FeatureLevelRecord,
    PartitionId, PartitionRecord, ProducerIdBlockRecord, ProducerIdsRecord, RegisterBrokerRecord,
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
use crate::http::{
    brokers, configs, features, kafka, partitions, producers, scram, sessions, topics,
};

pub(super) const UNKNOWN_TOPIC: &str = "unknown_topic";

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

/// Such as `1,2,3`.
pub(super) fn joined(ids: &[BrokerId]) -> String {
    ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

/// The text for the topic `name` where a node also takes a UUID.
pub(super) fn by_name(name: &TopicName) -> String {
    if Uuid::try_parse(name.as_str()).is_ok() { format!("name:{name}") } else { name.to_string() }
}

/// Changes. A call returns after a majority of the nodes has the change on disk.
impl<E: Env> Client<E> {
    /// Registers a broker. [`BrokerSession`](super::BrokerSession) also sends its heartbeats.
    pub async fn register_broker(
        &self,
        request: &RegisterBrokerRequest,
    ) -> Answer<RegisterBrokerRecord> {
        self.request_with(brokers::REGISTER_BROKER, request).await
    }

    /// Changes a broker.
    pub async fn update_broker(
        &self,
        request: &UpdateBrokerRequest,
    ) -> Answer<RegistrationChangeBrokerRecord> {
        self.request_with(brokers::UPDATE_BROKER, request).await
    }

    /// Creates a topic. With `validate_only`, only checks whether this would succeed.
    pub async fn create_topic(&self, request: &CreateTopicRequest) -> Answer<TopicRecord> {
        self.request_with(topics::CREATE_TOPIC, request).await
    }

    /// Adds partitions to a topic. Returns the first new one.
    pub async fn create_partitions(
        &self,
        request: &CreatePartitionsRequest,
    ) -> Answer<PartitionRecord> {
        self.request_with(topics::CREATE_PARTITIONS, request).await
    }

    /// Creates one partition.
    pub async fn create_partition(
        &self,
        request: &CreatePartitionRequest,
    ) -> Answer<PartitionRecord> {
        self.request_with(partitions::CREATE_PARTITION, request).await
    }

    /// Changes the ISR of a partition, on behalf of its leader.
    pub async fn alter_partition(
        &self,
        request: &AlterPartitionRequest,
    ) -> Answer<PartitionRecord> {
        self.request_with(partitions::ALTER_PARTITION, request).await
    }

    /// Elects leaders of partitions. Returns the first partition that changed.
    pub async fn elect_leaders(&self, request: &ElectLeadersRequest) -> Answer<PartitionRecord> {
        self.request_with(partitions::ELECT_LEADERS, request).await
    }

    /// Moves a partition to other brokers, or cancels such a move.
    pub async fn reassign_partition(
        &self,
        request: &ReassignPartitionRequest,
    ) -> Answer<PartitionRecord> {
        let ReassignPartitionRequest { topic, partition_id, replicas } = request.clone();
        let body = partitions::ReassignBody { topic, partition_id, replicas, force: None };
        self.request_with(partitions::REASSIGN_PARTITION, &body).await
    }

    /// Changes configs of a topic or broker. Returns the first config record.
    pub async fn alter_configs(&self, request: &AlterConfigsRequest) -> Answer<ConfigRecord> {
        self.request_with(configs::ALTER_CONFIGS, request).await
    }

    /// Sets the level of a feature.
    pub async fn update_feature(
        &self,
        request: &UpdateFeatureRequest,
    ) -> Answer<FeatureLevelRecord> {
        self.request_with(features::UPDATE_FEATURE, request).await
    }

    /// Issues a producer id.
    pub async fn register_producer(
        &self,
        request: &RegisterProducerRequest,
    ) -> Answer<ProducerIdsRecord> {
        self.request_with(producers::REGISTER_PRODUCER, request).await
    }

    /// Issues a block of producer ids.
    pub async fn allocate_producer_ids(
        &self,
        request: &AllocateProducerIdsRequest,
    ) -> Answer<ProducerIdBlockRecord> {
        self.request_with(producers::ALLOCATE_PRODUCER_IDS, request).await
    }

    /// Unregisters a broker permanently.
    pub async fn unregister_broker(
        &self,
        broker: BrokerRef,
    ) -> Answer<RegistrationChangeBrokerRecord> {
        self.request(brokers::UNREGISTER_BROKER.at(broker)).await
    }

    /// Deletes a topic with its partitions and configs.
    pub async fn delete_topic(&self, name: &TopicName) -> Answer<RemoveTopicRecord> {
        self.request(topics::DELETE_TOPIC.at(by_name(name))).await
    }

    /// Renews the session of a broker.
    pub async fn heartbeat(
        &self,
        request: &HeartbeatRequest,
    ) -> Result<HeartbeatAnswer, ClientError> {
        self.request_with(sessions::BROKER_HEARTBEAT, request).await
    }
}

/// Reads. They are linearizable, except [`with_stale_reads`](Self::with_stale_reads).
impl<E: Env> Client<E> {
    /// The brokers whose status is `ALIVE`, sorted by id.
    pub async fn active_brokers(&self) -> Result<Vec<Stamped<RegisterBrokerRecord>>, ClientError> {
        Ok(self.request(brokers::GET_ACTIVE_BROKERS).await?.records.brokers)
    }

    /// All brokers except unregistered ones, sorted by id.
    pub async fn brokers(&self) -> Result<Vec<Stamped<RegisterBrokerRecord>>, ClientError> {
        Ok(self.request(brokers::GET_BROKERS).await?.records.brokers)
    }

    /// A broker, even an unregistered one.
    pub async fn broker(
        &self,
        broker: BrokerRef,
    ) -> Result<Option<Stamped<RegisterBrokerRecord>>, ClientError> {
        optional(self.request(brokers::GET_BROKER_BY_ID.at(broker)).await, UNKNOWN_BROKER)
    }

    /// The topics whose names begin with `prefix`, sorted by name. Sends one request per 1,000
    /// topics.
    pub async fn topics(&self, prefix: &str) -> Result<Vec<Stamped<TopicRecord>>, ClientError> {
        // Topic names contain only these characters. Any other character cannot match, and might
        // need URL encoding.
        let is_legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        if !prefix.chars().all(is_legal) {
            return Ok(Vec::new());
        }
        let (mut topics, mut after) = (Vec::new(), String::new());
        loop {
            let query = format!("prefix={prefix}&after={after}");
            let page = self.request(topics::GET_TOPICS.with_query(query)).await?;
            topics.extend(page.records.topics);
            match page.next {
                Value::String(next) => after = next,
                _ => return Ok(topics),
            }
        }
    }

    /// A topic with all its partitions. Sends one request per 1,000 partitions.
    pub async fn describe_topic(
        &self,
        name: &TopicName,
    ) -> Result<Option<TopicDescription>, ClientError> {
        let (mut partitions, mut first) = (Vec::new(), PartitionId::MIN);
        let mut asked = by_name(name);
        loop {
            let call = topics::DESCRIBE_TOPIC.at(&asked).with_query(format!("first={first}"));
            let page = self.request(call).await;
            let Some(page) = optional(page, UNKNOWN_TOPIC)? else { return Ok(None) };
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
    pub async fn reassignments(&self) -> Result<Vec<Stamped<PartitionRecord>>, ClientError> {
        Ok(self.request(partitions::GET_REASSIGNMENTS).await?.records.partitions)
    }

    /// The features and their levels.
    pub async fn features(&self) -> Result<Vec<FeatureDescription>, ClientError> {
        Ok(self.request(features::GET_FEATURES).await?.features)
    }

    /// Whether and how the cluster serves Kafka's brokers.
    pub async fn kafka_status(&self) -> Result<KafkaStatus, ClientError> {
        self.request(kafka::DESCRIBE_KAFKA).await
    }

    /// Turns Kafka mode on for good.
    pub async fn enable_kafka(&self) -> Answer<FeatureLevelRecord> {
        self.request(kafka::ENABLE_KAFKA).await
    }

    /// Kafka's SCRAM users, by name.
    pub async fn scram_users(&self) -> Result<Vec<ScramUser>, ClientError> {
        self.request(scram::GET_SCRAM_USERS).await
    }

    /// Kafka's delegation tokens, without their passwords.
    pub async fn delegation_tokens(&self) -> Result<Vec<DelegationToken>, ClientError> {
        self.request(kafka::GET_DELEGATION_TOKENS).await
    }

    /// Sets or deletes the password of a SCRAM user.
    pub async fn alter_scram_user(
        &self,
        request: &AlterScramUserRequest,
    ) -> Result<(), ClientError> {
        self.request_with(scram::ALTER_SCRAM_USER, request).await
    }

    /// The configs of a topic or broker, as JSON: see `/docs`.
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
        let target = configs::DESCRIBE_CONFIGS.with_query(query).to_string();
        Ok(self.get::<Configs>(&target).await?.configs)
    }
}
