//! The fields of partitions, brokers and configs that their released types lack.
//!
//! Reads and lists show each of them where it has a value. Polls and the answers to changes show only
//! the released fields.

use serde::Serialize;
use serde_json::{Value, json};
use utoipa::openapi::{OpenApi, RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};
use yakt_metadata::{
    BrokerId, ConfigDescription, ConfigResource, PartitionRecord, Record, RegisterBrokerRecord,
    State, Uuid,
};

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct OfPartition {
    /// In lists of Kafka mode: the replicas outside the ISR that have every committed message.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    eligible_leader_replicas: Vec<BrokerId>,
    /// In lists of Kafka mode: the last leader of a partition that has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    last_known_leader: Option<BrokerId>,
    /// In lists: its leader refuses writes with `acks=all`, because too few replicas are in sync.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    below_min_isr: bool,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct OfBroker {
    /// In reads of Kafka mode: the log directories that get no new replicas.
    cordoned_log_dirs: Vec<Uuid>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct OfConfig {
    /// In Kafka mode: `value` is only a default. A value in a broker's file overrides it, and the nodes
    /// cannot read those files.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    file_may_override: bool,
    /// The reason why `/alter_configs` refuses every value.
    #[serde(skip_serializing_if = "Option::is_none")]
    set_refusal: Option<String>,
    /// The reason why `/alter_configs` refuses to delete the stored value.
    #[serde(skip_serializing_if = "Option::is_none")]
    reset_refusal: Option<String>,
}

impl OfConfig {
    pub(super) fn of(
        state: &State,
        owner: &ConfigResource,
        config: &ConfigDescription<'_>,
    ) -> Self {
        Self {
            file_may_override: state.file_may_override(owner, config),
            set_refusal: state.set_refusal(owner, config.name),
            reset_refusal: state.reset_refusal(owner, config.name),
        }
    }
}

/// The envelope of a current `record` with its later fields, if it has any.
pub(super) fn completed(state: &State, record: &Record) -> Option<Value> {
    let mut later = match record {
        Record::Partition(it) => {
            let leaders = state.eligible_leaders(&it.fields.topic, it.fields.partition_id)?;
            json!(OfPartition {
                eligible_leader_replicas: leaders.replicas,
                last_known_leader: leaders.last_known,
                below_min_isr: state.is_below_min_isr(&it.fields),
            })
        }
        Record::RegisterBroker(it) if !it.fields.is_closed() => {
            let cordoned = state
                .kafka()?
                .cordoned_directories(it.fields.broker_id)
                .filter(|all| !all.is_empty())?;
            json!(OfBroker { cordoned_log_dirs: cordoned.to_vec() })
        }
        _ => return None,
    };
    let later = later.as_object_mut().filter(|fields| !fields.is_empty())?;
    let mut envelope = json!(record);
    envelope["fields"].as_object_mut()?.append(later);
    Some(envelope)
}

/// Adds the fields to the schemas of their records, as optional ones.
pub(super) fn describe(document: &mut OpenApi) {
    for (name, later) in [
        (PartitionRecord::name(), OfPartition::schema()),
        (RegisterBrokerRecord::name(), OfBroker::schema()),
        (ConfigDescription::name(), OfConfig::schema()),
    ] {
        let known = document.components.as_mut().and_then(|all| all.schemas.get_mut(&*name));
        let (Some(RefOr::T(Schema::Object(known))), RefOr::T(Schema::Object(later))) =
            (known, later)
        else {
            panic!("{name} is a struct, whose schema is an object")
        };
        known.properties.extend(later.properties);
    }
}
