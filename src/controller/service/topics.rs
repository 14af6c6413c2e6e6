//! The operations on topics.

use yakt_base::quote::quoted;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::Consistency;
use yakt_metadata::{
    BrokerRef, Command, CreatePartitions, CreateTopic, DeleteTopic, Layout, Rejection,
    RejectionCode, Reply, Stamped, State, TopicRecord, Uuid,
};

use super::deadline::Deadline;
use super::{Service, ServiceError, WriteOptions};
use crate::api::{CreatePartitionsRequest, CreateTopicRequest, Replicas};

/// The topic with this UUID or name. `urn:uuid:UUID` and `name:NAME` say which is meant: no name
/// contains a colon.
///
/// # Errors
///
/// If there is none, or if the text is the UUID of one topic and the name of another.
pub(crate) fn find_topic<'a>(
    state: &'a State,
    topic: &str,
) -> Result<&'a Stamped<TopicRecord>, ServiceError> {
    let by_uuid = Uuid::try_parse(topic).ok().and_then(|uuid| state.topic(&uuid));
    match (by_uuid, state.topic_by_name(topic.strip_prefix("name:").unwrap_or(topic))) {
        (Some(one), Some(other)) if one.fields.uuid != other.fields.uuid => {
            Err(ServiceError::Ambiguous(format!(
                "{} is the UUID of the topic {}, and the name of another; write urn:uuid:{} or name:{topic}",
                quoted(topic),
                quoted(one.fields.name.as_str()),
                one.fields.uuid
            )))
        }
        (one, other) => Ok(one.or(other).ok_or_else(|| unknown(topic))?),
    }
}

fn unknown(topic: &str) -> Rejection {
    let topic = topic.strip_prefix("name:").unwrap_or(topic);
    Rejection::new(RejectionCode::UnknownTopic, format!("there is no topic {}", quoted(topic)))
}

fn brokers(assignments: Vec<Replicas>) -> Vec<Vec<BrokerRef>> {
    assignments.into_iter().map(|replicas| replicas.0).collect()
}

/// A random number for the placement of partitions.
fn seed<E: Env>() -> u64 {
    rt::random_uuid::<E>().as_u64_pair().0
}

impl<E: Env> Service<E> {
    /// Creates a topic, with or without partitions.
    pub(crate) async fn create_topic(
        &self,
        request: CreateTopicRequest,
        options: WriteOptions,
    ) -> Result<Reply, ServiceError> {
        let validate_only = options.validate_only || request.validate_only == Some(true);
        let options = WriteOptions { validate_only, ..options };
        let uuid = rt::time_ordered_uuid(self.node().env());
        let configs = request.configs.unwrap_or_default().into_iter().collect();
        let create = |layout| {
            Command::CreateTopic(CreateTopic { uuid, name: request.name, layout, configs })
        };
        match (request.assignments, request.partitions, request.replication_factor) {
            (None, None, None) => self.write(create(None), options).await,
            (None, partitions, replication_factor) => {
                self.await_defaults(partitions.is_none(), replication_factor.is_none()).await;
                let seed = seed::<E>();
                let change = create(Some(Layout::Counts { partitions, replication_factor, seed }));
                Box::pin(self.place_and_write(change, seed, options)).await
            }
            (Some(lists), None, None) => {
                self.write(create(Some(Layout::Assignments(brokers(lists)))), options).await
            }
            (Some(_), ..) => {
                let reason = "assignments: not allowed together with partitions or replicationFactor; \
                              send only one of them";
                Err(ServiceError::Invalid(reason.to_owned()))
            }
        }
    }

    /// Adds partitions to a topic. Returns the first new one.
    pub(crate) async fn create_partitions(
        &self,
        request: CreatePartitionsRequest,
        options: WriteOptions,
    ) -> Result<Reply, ServiceError> {
        let (seed, is_assigned) = (seed::<E>(), request.assignments.is_some());
        let change = Command::CreatePartitions(CreatePartitions {
            topic: request.topic,
            count: request.partitions,
            assignments: request.assignments.map(brokers),
            seed,
        });
        if is_assigned {
            return self.write(change, options).await;
        }
        self.place_and_write(change, seed, options).await
    }

    /// Deletes the topic with this UUID or name, with its partitions and configs.
    pub(crate) async fn delete_topic(
        &self,
        topic: &str,
        options: WriteOptions,
    ) -> Result<Reply, ServiceError> {
        let deadline = Deadline::from_now();
        let uuid = match find_topic(&self.read(Consistency::Linearizable).await?.state, topic) {
            Ok(topic) => topic.fields.uuid,
            // An earlier request with this key may have deleted the topic. If so, the state machine
            // returns the remembered answer. Otherwise it rejects the nil UUID as an unknown topic.
            Err(ServiceError::Rejected(_)) if options.idempotency.is_some() => Uuid::nil(),
            Err(error) => return Err(error),
        };
        let change = Command::DeleteTopic(DeleteTopic { topic: uuid });
        match self.write_by(&deadline, change.into(), options).await {
            Err(ServiceError::Rejected(it)) if it.code == RejectionCode::UnknownTopic => {
                Err(unknown(topic).into())
            }
            result => result,
        }
    }
}
