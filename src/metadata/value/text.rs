//! Texts and ports that are checked when they are parsed.

use std::borrow::Borrow;
use std::fmt;
use std::marker::PhantomData;
use std::num::NonZeroU16;
use std::str::FromStr;
use std::sync::Arc;

use serde::de::{self, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use utoipa::ToSchema;

use super::limited::{InvalidValue, Limited, TextVisitor};
use crate::limits::{
    CONFIG_VALUE_CHARS_MAX, HOST_CHARS_MAX, NAME_CHARS_MAX, RACK_ID_CHARS_MAX,
    SECURITY_PROTOCOL_CHARS_MAX, TOPIC_NAME_CHARS_MAX,
};

/// Whether `text` has at most `max` characters.
fn fits(text: &str, max: usize) -> bool {
    // A text has at most as many characters as bytes. Counting stops after the limit, because a
    // client's text may have any length.
    text.len() <= max || text.chars().take(max + 1).count() <= max
}

/// Whether `text` has only characters that Kafka allows in names.
///
/// This is a hot path: every write parses a name several times. The loop has no early exit, so that
/// the compiler can vectorise it.
fn is_name(text: &str) -> bool {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() | matches!(byte, b'.' | b'_' | b'-');
    !text.is_empty() && text.bytes().fold(true, |legal, byte| legal & is_legal(byte))
}

fn is_topic_name(text: &str) -> bool {
    fits(text, TOPIC_NAME_CHARS_MAX) && is_name(text) && text != "." && text != ".."
}

fn is_topic_pattern(text: &str) -> bool {
    text == "*" || is_topic_name(text.strip_suffix('*').unwrap_or(text))
}

fn is_security_protocol(text: &str) -> bool {
    fits(text, SECURITY_PROTOCOL_CHARS_MAX) && is_name(text)
}

fn is_short_name(text: &str) -> bool {
    fits(text, NAME_CHARS_MAX) && is_name(text)
}

fn is_config_value(text: &str) -> bool {
    fits(text, CONFIG_VALUE_CHARS_MAX)
}

fn is_host(text: &str) -> bool {
    let is_odd = |c: char| c.is_whitespace() || c.is_control();
    fits(text, HOST_CHARS_MAX) && !text.is_empty() && !text.contains(is_odd)
}

fn is_rack_id(text: &str) -> bool {
    fits(text, RACK_ID_CHARS_MAX) && !text.contains(char::is_control)
}

macro_rules! text {
    ($(#[$meta:meta])* $name:ident, $is_valid:ident, $expected:literal) => {
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, ToSchema)]
        #[schema(value_type = String)]
        $(#[$meta])*
        // Clones share the text, because the record and several indexes contain the same name.
        pub struct $name(Arc<str>);

        impl $name {
            /// The text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl Limited for $name {
            const EXPECTED: &'static str = $expected;
        }

        impl FromStr for $name {
            type Err = InvalidValue;

            fn from_str(text: &str) -> Result<Self, InvalidValue> {
                if !$is_valid(text) {
                    return Err(InvalidValue::text::<Self>(text));
                }
                Ok(Self(text.into()))
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(&self.0)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                deserializer.deserialize_str(TextVisitor(PhantomData))
            }
        }

        impl Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

text! {
    /// A valid Kafka topic name: 1 to 249 characters of `a-z A-Z 0-9 . _ -`, but not `.` or `..`.
    #[schema(
        min_length = 1,
        max_length = 249,
        pattern = r"^(?!\.{1,2}$)[a-zA-Z0-9._-]+$",
        examples("orders")
    )]
    TopicName, is_topic_name,
    "a topic name (1 to 249 characters of a-z A-Z 0-9 . _ - but not . or ..)"
}

text! {
    /// The name of a topic, or the beginning of names followed by `*`.
    #[schema(
        pattern = r"^(\*|(?!\.{1,2}\*?$)[a-zA-Z0-9._-]{1,249}\*?)$",
        examples("pay-*")
    )]
    TopicPattern, is_topic_pattern,
    "a topic name, or a prefix with one * at its end (such as pay-*)"
}

text! {
    /// A host name or address: 1 to 255 characters without spaces and control characters. Nodes do
    /// not resolve it.
    #[schema(
        min_length = 1,
        max_length = 255,
        pattern = r"^[^\s\u0000-\u001F\u007F-\u009F]+$",
        examples("broker-1.example")
    )]
    Host, is_host, "a host (1 to 255 characters without spaces and control characters)"
}

text! {
    /// The name of a security protocol: 1 to 64 characters of `a-z A-Z 0-9 . _ -`.
    #[schema(
        min_length = 1,
        max_length = 64,
        pattern = "^[a-zA-Z0-9._-]+$",
        examples("PLAINTEXT")
    )]
    SecurityProtocol, is_security_protocol,
    "a security protocol (1 to 64 characters of a-z A-Z 0-9 . _ -)"
}

text! {
    /// The rack of a broker: up to 255 characters without control characters.
    #[schema(
        max_length = 255,
        pattern = r"^[^\u0000-\u001F\u007F-\u009F]*$",
        examples("rack-1")
    )]
    RackId, is_rack_id, "a rack id (up to 255 characters without control characters)"
}

text! {
    /// The name of a broker's listener: 1 to 255 characters of `a-z A-Z 0-9 . _ -`.
    #[schema(
        min_length = 1,
        max_length = 255,
        pattern = "^[a-zA-Z0-9._-]+$",
        examples("EXTERNAL")
    )]
    ListenerName, is_short_name, "a listener name (1 to 255 characters of a-z A-Z 0-9 . _ -)"
}

text! {
    /// The name of a feature: 1 to 255 characters of `a-z A-Z 0-9 . _ -`.
    #[schema(
        min_length = 1,
        max_length = 255,
        pattern = "^[a-zA-Z0-9._-]+$",
        examples("metadata.version")
    )]
    FeatureName, is_short_name, "a feature name (1 to 255 characters of a-z A-Z 0-9 . _ -)"
}

text! {
    /// The name of a config: 1 to 255 characters of `a-z A-Z 0-9 . _ -`. The config need not exist.
    #[schema(
        min_length = 1,
        max_length = 255,
        pattern = "^[a-zA-Z0-9._-]+$",
        examples("retention.ms")
    )]
    ConfigName, is_short_name, "a config name (1 to 255 characters of a-z A-Z 0-9 . _ -)"
}

text! {
    /// The value of a config: up to 32,767 characters. Each config also has its own rules.
    #[schema(max_length = 32767, examples("604800000"))]
    ConfigValue, is_config_value, "a config value (up to 32767 characters)"
}

impl TopicName {
    /// The name with every `.` replaced by `_`. `None` if the name contains neither. Kafka's
    /// metrics cannot distinguish two topics with the same key.
    pub(crate) fn collision_key(&self) -> Option<Self> {
        let has_either = self.0.contains('.') || self.0.contains('_');
        has_either.then(|| Self(self.0.replace('.', "_").into()))
    }
}

impl Host {
    /// `HOST:PORT`. An IPv6 address gets brackets.
    #[doc(hidden)]
    pub fn with_port(&self, port: impl fmt::Display) -> String {
        if self.0.contains(':') { format!("[{self}]:{port}") } else { format!("{self}:{port}") }
    }
}

impl Default for RackId {
    fn default() -> Self {
        Self("".into())
    }
}

impl Default for SecurityProtocol {
    fn default() -> Self {
        Self("PLAINTEXT".into())
    }
}

/// A TCP port from 1 to 65535. In JSON, a string. Requests may also send an integer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, ToSchema)]
#[schema(
    value_type = String,
    pattern = "^0*([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])$",
    examples("9092")
)]
pub struct Port(NonZeroU16);

impl Port {
    /// The number.
    pub const fn get(self) -> u16 {
        self.0.get()
    }
}

impl Limited for Port {
    const EXPECTED: &'static str = "a port (1 to 65535)";
}

impl TryFrom<u64> for Port {
    type Error = InvalidValue;

    fn try_from(port: u64) -> Result<Self, InvalidValue> {
        let small = u16::try_from(port).ok().and_then(NonZeroU16::new);
        small.map(Self).ok_or_else(|| InvalidValue::number::<Self>(port))
    }
}

impl FromStr for Port {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        // `parse` alone would accept a leading '+'.
        let is_number = text.bytes().all(|byte| byte.is_ascii_digit());
        let port = text.parse().ok().filter(|_| is_number);
        port.map(Self).ok_or_else(|| InvalidValue::text::<Self>(text))
    }
}

impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Serialize for Port {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.collect_str(self)
        } else {
            self.0.serialize(serializer)
        }
    }
}

impl<'de> Deserialize<'de> for Port {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct PortVisitor;

        impl Visitor<'_> for PortVisitor {
            type Value = Port;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(Port::EXPECTED)
            }

            fn visit_u64<E: de::Error>(self, port: u64) -> Result<Port, E> {
                let invalid = |_| E::invalid_value(Unexpected::Unsigned(port), &self);
                Port::try_from(port).map_err(invalid)
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Port, E> {
                text.parse().map_err(|_| E::invalid_value(Unexpected::Str(text), &self))
            }
        }

        if deserializer.is_human_readable() {
            deserializer.deserialize_any(PortVisitor)
        } else {
            NonZeroU16::deserialize(deserializer).map(Self)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_names_follow_kafkas_rules() {
        for good in ["a", "...", "__consumer_offsets", "A.b-c_9", &"x".repeat(249)] {
            assert!(good.parse::<TopicName>().is_ok(), "{good}");
        }
        for bad in ["", ".", "..", "a b", "a/b", "ä", "a\0", &"x".repeat(250)] {
            assert!(bad.parse::<TopicName>().is_err(), "{bad}");
        }
    }

    #[test]
    fn a_port_is_written_as_a_string_and_read_as_a_string_or_an_integer() {
        let port: Port = serde_json::from_str("9092").unwrap();
        assert_eq!(port, serde_json::from_str("\"9092\"").unwrap());
        assert_eq!(serde_json::to_string(&port).unwrap(), "\"9092\"");
        for bad in ["0", "65536", "-1", "\"\"", "\"+1\"", "\"0\"", "\"1 \"", "1.0", "null", "[]"] {
            assert!(serde_json::from_str::<Port>(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn lengths_count_characters_not_bytes() {
        assert!("ä".repeat(255).parse::<Host>().is_ok());
        assert!("ä".repeat(256).parse::<Host>().is_err());
        assert!("".parse::<Host>().is_err());
        assert!("".parse::<RackId>().is_ok());
        assert!("rack 1".parse::<RackId>().is_ok());
        assert!("two words".parse::<Host>().is_err());
    }
}
