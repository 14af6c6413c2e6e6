//! The fields of partitions and brokers that their released records lack.
//!
//! Reads and lists show each of them where it has a value. Polls and the answers to changes show only
//! the released fields.

use serde::Serialize;
use serde_json::{Value, json};
use utoipa::openapi::{OpenApi, RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use crate::kraft::metadata::{
    BrokerId, PartitionRecord, Record, RegisterBrokerRecord, State, Uuid,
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
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct OfBroker {
    /// In reads of Kafka mode: the log directories that get no new replicas.
    cordoned_log_dirs: Vec<Uuid>,
}

/// The envelope of a current `record` with its later fields, if it has any.
pub(super) fn completed(state: &State, record: &Record) -> Option<Value> {
    let kafka = state.kafka()?;
    let mut later = match record {
        Record::Partition(it) => {
            let leaders = state.eligible_leaders(&it.fields.topic, it.fields.partition_id)?;
            json!(OfPartition {
                eligible_leader_replicas: leaders.replicas,
                last_known_leader: leaders.last_known
            })
        }
        Record::RegisterBroker(it) if !it.fields.is_closed() => {
            let cordoned =
                kafka.cordoned_directories(it.fields.broker_id).filter(|all| !all.is_empty())?;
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
