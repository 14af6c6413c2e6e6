//! Deserializes UUIDs in requests. Unlike [`Uuid`]'s own `Deserialize`, these functions include the
//! invalid value in their errors.

use std::fmt;

use serde::de::{self, Deserialize, Deserializer, Unexpected, Visitor};
use uuid::Uuid;

/// Reads a UUID.
pub(crate) fn one<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Uuid, D::Error> {
    Text::deserialize(deserializer).map(|text| text.0)
}

/// Reads a UUID or null.
pub(crate) fn option<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Uuid>, D::Error> {
    let uuid = Option::<Text>::deserialize(deserializer)?;
    Ok(uuid.map(|text| text.0))
}

/// Reads a list of UUIDs or null.
pub(crate) fn list<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Vec<Uuid>>, D::Error> {
    let list = Option::<Vec<Text>>::deserialize(deserializer)?;
    Ok(list.map(|list| list.into_iter().map(|text| text.0).collect()))
}

struct Text(Uuid);

impl<'de> Deserialize<'de> for Text {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct UuidVisitor;

        impl Visitor<'_> for UuidVisitor {
            type Value = Text;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a UUID (32 hexadecimal digits in five groups)")
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Text, E> {
                let uuid = Uuid::try_parse(text).map(Text);
                uuid.map_err(|_| E::invalid_value(Unexpected::Str(text), &self))
            }
        }

        deserializer.deserialize_str(UuidVisitor)
    }
}
