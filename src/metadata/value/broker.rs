//! The status of a broker, and references to brokers in requests.

use std::fmt;
use std::str::FromStr;

use serde::de::{self, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use utoipa::openapi::schema::{AnyOfBuilder, KnownFormat, ObjectBuilder, SchemaFormat, Type};
use utoipa::openapi::{Ref, RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};
use uuid::Uuid;

use super::limited::{Limited, Numeric};
use super::{BrokerId, InvalidValue};

/// The status of a broker (KIP-631, "broker state machine").
///
/// | KRaft's state | status |
/// |---|---|
/// | `FENCED`, `SHUTDOWN_NOW` | `FENCED` |
/// | `UNFENCED` | `ALIVE` |
/// | `CONTROLLED_SHUTDOWN` | `UNFENCED`, with `inControlledShutdown` set to true |
/// | unregistered | `CLOSED` |
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema,
)]
#[schema(examples("ALIVE"))]
#[serde(rename_all = "UPPERCASE")]
pub enum BrokerStatus {
    /// Not registered. No record has this status.
    Init,
    /// Leads no partition. Stays in an ISR only if it is the last member.
    Fenced,
    /// May lead partitions and enter ISRs, unless the broker is shutting down.
    Unfenced,
    /// May lead partitions and enter ISRs. `/get_active_brokers` lists only these brokers.
    Alive,
    /// Unregistered permanently. The broker's id may be registered again, as a new incarnation.
    Closed,
}

impl BrokerStatus {
    /// The name on the wire.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Init => "INIT",
            Self::Fenced => "FENCED",
            Self::Unfenced => "UNFENCED",
            Self::Alive => "ALIVE",
            Self::Closed => "CLOSED",
        }
    }
}

impl fmt::Display for BrokerStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A reference to a broker. An id selects the broker's latest incarnation (registration). An
/// internal UUID selects one specific incarnation. In JSON, an integer or a UUID string.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub enum BrokerRef {
    /// The latest incarnation of this id.
    Id(BrokerId),
    /// The incarnation with this UUID.
    Uuid(Uuid),
}

impl From<BrokerId> for BrokerRef {
    fn from(id: BrokerId) -> Self {
        Self::Id(id)
    }
}

impl From<Uuid> for BrokerRef {
    fn from(uuid: Uuid) -> Self {
        Self::Uuid(uuid)
    }
}

impl fmt::Display for BrokerRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => id.fmt(f),
            Self::Uuid(uuid) => uuid.fmt(f),
        }
    }
}

impl Limited for BrokerRef {
    const EXPECTED: &'static str = "a broker (its integer id or its internalUUID)";
}

/// Parses a broker in the path of a URL: decimal digits or a UUID.
impl FromStr for BrokerRef {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        if let Ok(uuid) = Uuid::try_parse(text) {
            return Ok(Self::Uuid(uuid));
        }
        // `parse` alone would accept a leading '+'.
        let is_number = text.bytes().all(|byte| byte.is_ascii_digit());
        let id = text.parse::<u32>().ok().filter(|_| is_number);
        let id = id.and_then(|id| BrokerId::try_from(id).ok());
        id.map(Self::Id).ok_or_else(|| InvalidValue::text::<Self>(text))
    }
}

impl PartialSchema for BrokerRef {
    fn schema() -> RefOr<Schema> {
        let uuid = ObjectBuilder::new()
            .schema_type(Type::String)
            .format(Some(SchemaFormat::KnownFormat(KnownFormat::Uuid)));
        AnyOfBuilder::new()
            .description(Some(
                "A broker: an integer id for its latest incarnation, or the internalUUID of any \
                 incarnation.",
            ))
            .item(Ref::from_schema_name(BrokerId::name()))
            .item(uuid)
            .examples([1])
            .into()
    }
}

impl ToSchema for BrokerRef {
    fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
        schemas.push((BrokerId::name().into(), BrokerId::schema()));
    }
}

impl Serialize for BrokerRef {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            _ if !serializer.is_human_readable() => Self::serialize(self, serializer),
            Self::Id(id) => id.serialize(serializer),
            Self::Uuid(uuid) => uuid.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for BrokerRef {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct RefVisitor;

        impl Visitor<'_> for RefVisitor {
            type Value = BrokerRef;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(BrokerRef::EXPECTED)
            }

            fn visit_u64<E: de::Error>(self, id: u64) -> Result<BrokerRef, E> {
                let unexpected = || E::invalid_value(de::Unexpected::Unsigned(id), &self);
                BrokerId::from_number(id).map(BrokerRef::Id).ok_or_else(unexpected)
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<BrokerRef, E> {
                let unexpected = |_| E::invalid_value(de::Unexpected::Str(text), &self);
                text.trim().parse().map_err(unexpected)
            }
        }

        if deserializer.is_human_readable() {
            deserializer.deserialize_any(RefVisitor)
        } else {
            Self::deserialize(deserializer)
        }
    }
}

#[cfg(test)]
mod tests {
    use yakt_base::codec::{decode_versioned, encode_versioned};

    use super::*;

    #[test]
    fn a_broker_is_named_by_integer_or_uuid_in_json_path_and_log() {
        let uuid = Uuid::from_u128(7);
        for broker in [BrokerRef::Id(BrokerId::MAX), BrokerRef::Uuid(uuid)] {
            let json = serde_json::to_string(&broker).unwrap();
            assert_eq!(serde_json::from_str::<BrokerRef>(&json).unwrap(), broker);
            assert_eq!(broker.to_string().parse::<BrokerRef>().unwrap(), broker);
            let bytes = encode_versioned(&broker);
            assert_eq!(decode_versioned::<BrokerRef>(&bytes).unwrap(), broker);
        }
        for bad in ["-1", "2147483648", "\"-1\"", "\"\"", "null", "1.5", "{}"] {
            assert!(serde_json::from_str::<BrokerRef>(bad).is_err(), "{bad}");
        }
        for bad in ["", "+1", "-1", "2147483648", "x", " 1"] {
            assert!(bad.parse::<BrokerRef>().is_err(), "{bad}");
        }
    }

    #[test]
    fn statuses_are_upper_case_on_the_wire() {
        use BrokerStatus::{Alive, Closed, Fenced, Init, Unfenced};
        for status in [Init, Fenced, Unfenced, Alive, Closed] {
            let json = serde_json::to_string(&status).unwrap();
            assert_eq!(json, format!("\"{status}\""));
        }
    }
}
