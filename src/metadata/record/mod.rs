//! The records that the metadata consists of, and their two encodings.
//!
//! *Deciding* a command produces a list of records. *Replaying* these records applies them to the
//! state, as in KRaft's controller (KIP-631). A record contains the complete new value of its
//! object. So a reader treats all records alike: it replaces or removes the object with the
//! record's key.
//!
//! Reads and lists have a few more fields of partitions and brokers. Some of them change without a
//! record, so polls, watches and replies leave them empty.
//!
//! In JSON a record is an envelope,
//! `{"type":"metadata","name":NAME,"fields":{…},"timestamp":SECONDS}`. Stored replies and snapshots
//! use the binary postcard format, in which a record is its timestamp followed by its fields. In
//! JSON, the fields are in declaration order.

use std::borrow::Cow;
use std::sync::Arc;

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::json;
use utoipa::openapi::schema::{ObjectBuilder, Type};
use utoipa::openapi::{Ref, RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use super::Timestamp;

mod broker;
mod kafka;
mod security;
mod setting;
mod token;
mod topic;

pub use self::broker::{RegisterBrokerRecord, RegistrationChangeBrokerRecord};
pub(crate) use self::kafka::Controllers;
pub use self::kafka::{ClientConfig, ClientResource, KafkaController, RegisteredController};
pub use self::security::{Acl, QuotaEntity, ScramKeys, ScramMechanism, SecurityRecord};
pub use self::setting::{
    ConfigRecord, FeatureLevelRecord, ProducerIdBlockRecord, ProducerIdsRecord,
};
pub use self::token::DelegationToken;
pub use self::topic::{PartitionRange, PartitionRecord, RemoveTopicRecord, TopicRecord};

/// The `type` of every envelope.
const ENVELOPE_TYPE: &str = "metadata";

/// The fields of one kind of record.
pub trait Fields: Serialize + DeserializeOwned {
    /// The `name` in the envelope. JSON snapshots and diffs also use it as the key for a list of
    /// these records.
    const NAME: &'static str;
}

macro_rules! names {
    ($($variant:ident($name:ident)),*) => {
        $(impl Fields for $name {
            const NAME: &'static str = stringify!($name);
        }

        impl From<Arc<Stamped<$name>>> for Record {
            fn from(record: Arc<Stamped<$name>>) -> Self {
                Self::$variant(record)
            }
        })*

        impl Record {
            /// The names of all kinds of records.
            pub const NAMES: &[&'static str] = &[$($name::NAME),*];

            /// The record's name in the envelope.
            pub const fn name(&self) -> &'static str {
                match self { $(Self::$variant(_) => $name::NAME),* }
            }

            /// The stamp of the command that wrote the record.
            pub fn timestamp(&self) -> Timestamp {
                match self { $(Self::$variant(record) => record.timestamp),* }
            }
        }

        impl Serialize for Record {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                match self { $(Self::$variant(record) => record.serialize(serializer)),* }
            }
        }

        impl<'de> Deserialize<'de> for Record {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let Envelope::<String, serde_json::Value> { r#type, name, fields, timestamp } =
                    Envelope::deserialize(deserializer)?;
                let record = match name.as_str() {
                    _ if r#type != ENVELOPE_TYPE => Err(serde_json::Error::custom(format!(
                        "the type of the envelope must be {ENVELOPE_TYPE:?}"
                    ))),
                    $($name::NAME => serde_json::from_value::<$name>(fields)
                        .map(|fields| Stamped { timestamp, fields }.into()),)*
                    _ => Err(serde_json::Error::custom(format!("{name:?} is not the name of a record"))),
                };
                record.map_err(D::Error::custom)
            }
        }
    };
}

names! {
    RegisterBroker(RegisterBrokerRecord),
    Topic(TopicRecord),
    Partition(PartitionRecord),
    ProducerIds(ProducerIdsRecord),
    RegistrationChange(RegistrationChangeBrokerRecord),
    RemoveTopic(RemoveTopicRecord),
    ProducerIdBlock(ProducerIdBlockRecord),
    Config(ConfigRecord),
    FeatureLevel(FeatureLevelRecord)
}

/// A record: its fields, and the stamp of the command that wrote it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stamped<F> {
    /// The stamp of the command that wrote the record.
    pub timestamp: Timestamp,
    /// The contents.
    pub fields: F,
}

/// A record of any kind. Cloning one copies a pointer. Its form in serde is the envelope in JSON.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Record {
    /// A broker.
    RegisterBroker(Arc<Stamped<RegisterBrokerRecord>>),
    /// A topic.
    Topic(Arc<Stamped<TopicRecord>>),
    /// A partition.
    Partition(Arc<Stamped<PartitionRecord>>),
    /// A producer id.
    ProducerIds(Arc<Stamped<ProducerIdsRecord>>),
    /// A change of a broker.
    RegistrationChange(Arc<Stamped<RegistrationChangeBrokerRecord>>),
    /// A deleted topic.
    RemoveTopic(Arc<Stamped<RemoveTopicRecord>>),
    /// A block of producer ids.
    ProducerIdBlock(Arc<Stamped<ProducerIdBlockRecord>>),
    /// A config.
    Config(Arc<Stamped<ConfigRecord>>),
    /// A feature's level.
    FeatureLevel(Arc<Stamped<FeatureLevelRecord>>),
}

impl<F> From<Stamped<F>> for Record
where
    Self: From<Arc<Stamped<F>>>,
{
    fn from(record: Stamped<F>) -> Self {
        Self::from(Arc::new(record))
    }
}

/// The JSON form.
#[derive(Serialize, Deserialize)]
struct Envelope<N, F> {
    r#type: N,
    name: N,
    fields: F,
    timestamp: Timestamp,
}

impl<F: Fields> Serialize for Stamped<F> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { timestamp, fields } = self;
        if serializer.is_human_readable() {
            let timestamp = *timestamp;
            Envelope { r#type: ENVELOPE_TYPE, name: F::NAME, fields, timestamp }
                .serialize(serializer)
        } else {
            (timestamp, fields).serialize(serializer)
        }
    }
}

impl<'de, F: Fields> Deserialize<'de> for Stamped<F> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            let envelope = Envelope::<String, F>::deserialize(deserializer)?;
            if envelope.r#type != ENVELOPE_TYPE || envelope.name != F::NAME {
                return Err(D::Error::custom(format!(
                    "the envelope must have the type {ENVELOPE_TYPE} and the name {}",
                    F::NAME
                )));
            }
            Ok(Self { timestamp: envelope.timestamp, fields: envelope.fields })
        } else {
            let (timestamp, fields) = Deserialize::deserialize(deserializer)?;
            Ok(Self { timestamp, fields })
        }
    }
}

/// The schema of the envelope.
impl<F: Fields + ToSchema> PartialSchema for Stamped<F> {
    fn schema() -> RefOr<Schema> {
        let constant =
            |text: &str| ObjectBuilder::new().schema_type(Type::String).enum_values(Some([text]));
        let fields = match F::schema() {
            RefOr::T(Schema::Object(fields)) => fields.examples.into_iter().next(),
            _ => None,
        };
        let example = fields.map(|fields| {
            let timestamp = 1_766_016_000.25;
            json!({ "type": ENVELOPE_TYPE, "name": F::NAME, "fields": fields, "timestamp": timestamp })
        });
        ObjectBuilder::new()
            .description(Some(format!("A {} in its envelope.", F::NAME)))
            .examples(example)
            .property("type", constant(ENVELOPE_TYPE))
            .property("name", constant(F::NAME))
            .property("fields", Ref::from_schema_name(<F as ToSchema>::name()))
            .property("timestamp", Ref::from_schema_name(Timestamp::name()))
            .required("type")
            .required("name")
            .required("fields")
            .required("timestamp")
            .into()
    }
}

impl<F: Fields + ToSchema> ToSchema for Stamped<F> {
    fn name() -> Cow<'static, str> {
        F::NAME.into()
    }

    fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
        schemas.push((<F as ToSchema>::name().into(), F::schema()));
        schemas.push((Timestamp::name().into(), Timestamp::schema()));
        F::schemas(schemas);
    }
}

/// Writes `None` as `""` in JSON, for compatibility with the original HTTP API that YAKt
/// reimplements.
mod uuid_or_empty {
    use serde::de::Error as _;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};
    use utoipa::openapi::schema::{
        AnyOfBuilder, KnownFormat, ObjectBuilder, Schema, SchemaFormat, Type,
    };
    use uuid::Uuid;

    pub(super) fn schema() -> Schema {
        let text = || ObjectBuilder::new().schema_type(Type::String);
        AnyOfBuilder::new()
            .description(Some("The internalUUID of the leader, or `\"\"` if there is no leader."))
            .item(text().format(Some(SchemaFormat::KnownFormat(KnownFormat::Uuid))))
            .item(text().enum_values(Some([""])))
            .build()
            .into()
    }

    #[expect(clippy::ref_option, reason = "serde's signature")]
    pub(super) fn serialize<S: Serializer>(
        uuid: &Option<Uuid>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        match uuid {
            Some(uuid) => uuid.serialize(serializer),
            None => serializer.serialize_str(""),
        }
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<Uuid>, D::Error> {
        match String::deserialize(deserializer)? {
            text if text.is_empty() => Ok(None),
            text => Uuid::try_parse(&text).map(Some).map_err(D::Error::custom),
        }
    }
}

#[cfg(test)]
mod tests {
    use yakt_base::codec::{decode_versioned, encode_versioned};

    use super::*;
    use crate::{
        BrokerId, BrokerStatus, ConfigResource, Epoch, LeaderEpoch, PartitionEpoch, PartitionId,
        RackId, RecordOffset, Reply, SecurityProtocol, Uuid,
    };

    fn partition(leader: Option<Uuid>) -> Record {
        let fields = PartitionRecord {
            partition_id: PartitionId::MIN,
            topic: Uuid::from_u128(1),
            replicas: vec![BrokerId::MIN],
            isr: vec![],
            removing: vec![],
            adding: vec![],
            leader,
            partition_epoch: PartitionEpoch::ZERO.next(),
            leader_epoch: LeaderEpoch::ZERO,
            recovering: false,
            eligible_leader_replicas: Vec::new(),
            last_known_leader: None,
            below_min_isr: false,
        };
        Stamped { timestamp: Timestamp::from_micros(1_500_000), fields }.into()
    }

    #[test]
    fn the_json_envelope_is_exact() {
        assert_eq!(
            serde_json::to_string(&partition(None)).unwrap(),
            concat!(
                r#"{"type":"metadata","name":"PartitionRecord","fields":{"partitionId":0,"#,
                r#""topicUUID":"00000000-0000-0000-0000-000000000001","replicas":[0],"ISR":[],"#,
                r#""removingReplicas":[],"addingReplicas":[],"leader":"","partitionEpoch":1,"#,
                r#""leaderEpoch":0,"recovering":false},"timestamp":1.5}"#
            )
        );
        let broker = RegisterBrokerRecord {
            uuid: Uuid::from_u128(2),
            broker_id: BrokerId::MAX,
            broker_host: "h".parse().unwrap(),
            broker_port: "9092".parse().unwrap(),
            security_protocol: SecurityProtocol::default(),
            broker_status: BrokerStatus::Alive,
            rack_id: RackId::default(),
            epoch: Epoch::ZERO,
            broker_epoch: RecordOffset::ZERO.next(),
            session_timeout_ms: None,
            in_controlled_shutdown: false,
            listeners: vec![],
            log_dirs: vec![],
            features: [].into(),
            cordoned_log_dirs: Vec::new(),
        };
        assert_eq!(
            serde_json::to_string(&Stamped { timestamp: Timestamp::ZERO, fields: broker }).unwrap(),
            concat!(
                r#"{"type":"metadata","name":"RegisterBrokerRecord","fields":{"#,
                r#""internalUUID":"00000000-0000-0000-0000-000000000002","brokerId":2147483647,"#,
                r#""brokerHost":"h","brokerPort":"9092","securityProtocol":"PLAINTEXT","#,
                r#""brokerStatus":"ALIVE","rackId":"","epoch":0,"brokerEpoch":1,"#,
                r#""sessionTimeoutMs":null,"inControlledShutdown":false,"listeners":[],"#,
                r#""logDirs":[],"features":{}},"timestamp":0.0}"#
            )
        );
    }

    #[test]
    fn records_survive_both_encodings() {
        let config = ConfigRecord {
            resource: ConfigResource::Broker(None),
            name: "num.partitions".parse().unwrap(),
            value: None,
        };
        let config = Stamped { timestamp: Timestamp::ZERO, fields: config }.into();
        for record in [partition(None), partition(Some(Uuid::from_u128(9))), config] {
            let json = serde_json::to_string(&record).unwrap();
            assert_eq!(serde_json::from_str::<Record>(&json).unwrap(), record);
            let reply = Reply::Record(record);
            assert_eq!(decode_versioned(&encode_versioned(&reply)), Ok(reply));
        }
        let unknown = r#"{"type":"metadata","name":"X","fields":{},"timestamp":0}"#;
        assert!(serde_json::from_str::<Record>(unknown).is_err());
    }
}
