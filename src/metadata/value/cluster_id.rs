//! The id by which Kafka's brokers know their cluster.

use std::fmt;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use utoipa::ToSchema;
use uuid::Uuid;

use super::limited::{InvalidValue, Limited, TextVisitor};

/// A cluster id as `kafka-storage.sh random-uuid` prints it: 16 bytes in URL-safe Base64.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ToSchema)]
#[schema(value_type = String, examples("q1Sh-9_ISia_zwGINzRvyQ"))]
pub struct KafkaClusterId(Uuid);

impl KafkaClusterId {
    /// The id for a cluster with this permanent id. It never begins with `-`, which Kafka's tools
    /// would read as an option.
    pub fn of(permanent_id: Uuid) -> Self {
        let id = Self(permanent_id);
        if id.to_string().starts_with('-') {
            return Self(Uuid::from_u128(permanent_id.as_u128() << 1 >> 1));
        }
        id
    }

    /// The id that is written as `text`. For any other text, a stand-in that is derived from it.
    #[doc(hidden)]
    pub fn standing_for(text: &str) -> Self {
        let derived = |_| Self::of(Uuid::from_u128(xxhash_rust::xxh3::xxh3_128(text.as_bytes())));
        text.parse().unwrap_or_else(derived)
    }

    /// Its bytes.
    pub const fn uuid(self) -> Uuid {
        self.0
    }
}

impl Limited for KafkaClusterId {
    const EXPECTED: &'static str =
        "a cluster id (the 22 characters that `kafka-storage.sh random-uuid` prints)";
}

impl FromStr for KafkaClusterId {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        let bytes = URL_SAFE_NO_PAD.decode(text.trim()).ok();
        let uuid = bytes.and_then(|bytes| Uuid::from_slice(&bytes).ok());
        uuid.map(Self).ok_or_else(|| InvalidValue::text::<Self>(text))
    }
}

impl fmt::Display for KafkaClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&URL_SAFE_NO_PAD.encode(self.0))
    }
}

impl Serialize for KafkaClusterId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.to_string())
    }
}

impl<'de> Deserialize<'de> for KafkaClusterId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(TextVisitor(std::marker::PhantomData))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_keeps_its_text_and_a_chosen_one_has_no_leading_dash() {
        let id: KafkaClusterId = "q1Sh-9_ISia_zwGINzRvyQ\r\n".parse().unwrap();
        assert_eq!(id.to_string(), "q1Sh-9_ISia_zwGINzRvyQ");
        assert_eq!(KafkaClusterId::of(id.uuid()), id);
        for bad in ["", "my-cluster", "q1Sh-9_ISia_zwGINzRvyR", "q1Sh+9/ISia_zwGINzRvyQ"] {
            assert!(bad.parse::<KafkaClusterId>().is_err(), "{bad}");
        }
        let dashed = Uuid::from_u128(0xf8 << 120);
        assert!(KafkaClusterId(dashed).to_string().starts_with('-'));
        assert!(KafkaClusterId::of(dashed).to_string().starts_with('e'));
    }
}
