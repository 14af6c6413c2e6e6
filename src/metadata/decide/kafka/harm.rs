//! The states and changes that would stop a Kafka broker, name a leader that no client can reach, or
//! misdirect a producer.
//!
//! Kafka mode starts only in a state without them. From then on, it refuses the changes that would
//! bring them back.

use crate::config::{Proposed, check_readable, config_definition, plain_value};
use crate::decide::Decider;
use crate::migrate::rules::Rule;
use crate::state::State;
use crate::{
    BrokerRef, BrokerStatus, Command, ConfigRecord, ConfigResource, CreatePartition, LeaderChoice,
    METADATA_VERSION, PartitionId, Rejection, RejectionCode, TopicRecord, UpdateBroker, level,
};

/// The name under which brokers fetch the metadata.
const METADATA_TOPIC: &str = "__cluster_metadata";

/// The level of `metadata.version` of Kafka 4.0.
const METADATA_LEVEL_MIN: u16 = 25;

const ONLY_BROKERS: &str = "only the broker itself may send this, through Kafka's protocol";

/// The reasons why Kafka mode cannot be turned on, each with its repair. There are none while
/// the mode is on.
pub fn kafka_obstacles(state: &State) -> impl Iterator<Item = String> {
    state.kafka().is_none().then(|| kafka_findings(state).flatten()).into_iter().flatten()
}

/// One item for each examined object: its obstacle, if it has one.
pub(crate) fn kafka_findings(state: &State) -> impl Iterator<Item = Option<String>> + Send + use<> {
    let level = state.feature_level(METADATA_VERSION);
    let min = if state.rules().has(Rule::KafkaLevels) { level::OLDEST } else { METADATA_LEVEL_MIN };
    let level = (level < min).then(|| {
        format!(
            "{METADATA_VERSION} is at level {level}; run `yakt features set {METADATA_VERSION} \
             {METADATA_LEVEL_MIN}`"
        )
    });
    let brokers = state.brokers().map(|broker| {
        let id = broker.fields.broker_id;
        format!(
            "broker {id} is not a Kafka broker; run `yakt brokers remove {id}`. A Kafka \
             broker with this id then takes over its replicas"
        )
    });
    let first: Vec<_> = level.into_iter().chain(brokers).map(Some).collect();
    let frozen = state.clone();
    let topics = state.topic_table().by_uuid().clone().into_iter().map(move |(_, number)| {
        let topic = &frozen.topic_table()[number];
        let (name, fault) = (&topic.fields.name, fault_of_topic(&frozen, &topic.fields)?);
        Some(format!("topic {name} {fault}, or run `yakt topics delete {name}`"))
    });
    let frozen = state.clone();
    let configs = state.config_table().shared().map(move |config| {
        let ConfigRecord { resource, name, .. } = &config.fields;
        let fault = check_stored(&frozen, &config.fields).err()?;
        Some(format!("config {name} of {resource}: {fault}; change it with `yakt configs`"))
    });
    first.into_iter().chain(topics).chain(configs)
}

/// The first fault of a topic, and its repair.
fn fault_of_topic(state: &State, topic: &TopicRecord) -> Option<String> {
    if topic.name.as_str() == METADATA_TOPIC {
        return Some("has a reserved name; move its users to another topic".to_owned());
    }
    let number = state.topic_table().number(&topic.uuid)?;
    let mut count = 0;
    for (id, slot) in state.partition_table().of_topic(number, PartitionId::MIN) {
        if id.get() != count {
            return Some(format!("has partition {id}, but not {count}; create that one"));
        }
        if state.partition_table().row(slot).lists().isr.is_empty() {
            return Some(format!(
                "has no replica in sync in partition {id}; give it an active replica and hold \
                 an unclean election"
            ));
        }
        count += 1;
    }
    (count == 0).then(|| "has no partition; add one".to_owned())
}

/// Applies today's checks to a value that version 1 may have stored.
fn check_stored(state: &State, config: &ConfigRecord) -> Result<(), String> {
    let ConfigRecord { resource, name, value } = config;
    check_readable(name, value.as_ref())?;
    let definition = config_definition(resource.resource_type(), name.as_str());
    let (Some(definition), Some(text)) = (definition, value) else { return Ok(()) };
    plain_value(definition, text.as_str()).map_err(|legal| format!("it must be {legal}"))?;
    // A broker checks its own configs, and ignores a contradiction.
    if !matches!(resource, ConfigResource::Topic(_)) {
        return Ok(());
    }
    let mut proposed = Proposed::new(state, resource);
    proposed.change(definition.name, value.clone());
    proposed.check()
}

impl Decider<'_> {
    /// Refuses a change that did not come through Kafka's protocol, if it would do harm.
    pub(in crate::decide) fn check_harmless(&self, change: &Command) -> Result<(), Rejection> {
        let harm = match change {
            Command::RegisterBroker(_) | Command::AlterPartition(_) => Some(ONLY_BROKERS),
            Command::UnregisterBroker(change) => self.harm_of_closing(&change.broker),
            Command::UpdateBroker(UpdateBroker { broker, status, .. }) => match status {
                Some(BrokerStatus::Closed) => self.harm_of_closing(broker),
                _ => Some("a broker reports its own address and status; change or stop the broker"),
            },
            Command::CreateTopic(topic) if topic.name.as_str() == METADATA_TOPIC => {
                Some("this name is reserved for the metadata itself")
            }
            Command::CreateTopic(topic) if topic.layout.is_none() => {
                Some("a topic needs partitions; send `partitions` or `assignments`")
            }
            Command::CreatePartition(partition) => self.harm_of_partition(partition),
            _ => None,
        };
        harm.map_or(Ok(()), |harm| {
            let message = format!("the cluster serves Kafka's brokers: {harm}");
            Err(Rejection::new(RejectionCode::HarmsKafka, message))
        })
    }

    /// A broker from before a restore is never fenced for its silence, so it may be closed.
    fn harm_of_closing(&self, broker: &BrokerRef) -> Option<&'static str> {
        let broker = &self.live_broker(broker).ok()?.fields;
        let may_run = broker.broker_status != BrokerStatus::Fenced
            && !self.state.kafka()?.is_lost(broker.broker_epoch);
        may_run.then_some("this broker is running; stop it first")
    }

    fn harm_of_partition(&self, change: &CreatePartition) -> Option<&'static str> {
        let topic = self.topics().number(&change.topic)?;
        let before = change.partition_id.get().checked_sub(1);
        let before = before.and_then(|id| PartitionId::try_from(id).ok());
        if before.is_some_and(|id| self.partitions().slot(topic, id).is_none()) {
            return Some("producers expect partitions without gaps; use the next free partitionId");
        }
        let is_servable = !change.replicas.is_empty()
            && change.isr.as_ref().is_none_or(|isr| !isr.is_empty())
            && change.leader != LeaderChoice::Nobody;
        (!is_servable).then_some("a partition needs replicas, an ISR and a leader")
    }
}
