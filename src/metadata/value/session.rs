//! Values that a broker sends when it registers with a session.

use std::marker::PhantomData;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

use super::limited::{Limited, NumberVisitor, Numeric};
use super::{Host, InvalidValue, ListenerName, Port, SecurityProtocol};
use crate::limits::{SESSION_TIMEOUT_MAX, SESSION_TIMEOUT_MIN};

/// How long a broker counts as alive after its last heartbeat. In JSON, a number of milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[schema(value_type = u32, minimum = 500, maximum = 3_600_000, examples(9000))]
#[serde(into = "u32")]
pub struct SessionTimeout(u32);

impl SessionTimeout {
    /// The duration.
    pub const fn get(self) -> Duration {
        Duration::from_millis(self.0 as u64)
    }
}

impl Limited for SessionTimeout {
    const EXPECTED: &'static str = "a session timeout (500 to 3600000 milliseconds)";
}

impl TryFrom<u32> for SessionTimeout {
    type Error = InvalidValue;

    fn try_from(millis: u32) -> Result<Self, InvalidValue> {
        let allowed = SESSION_TIMEOUT_MIN..=SESSION_TIMEOUT_MAX;
        if !allowed.contains(&Duration::from_millis(millis.into())) {
            return Err(InvalidValue::number::<Self>(millis.into()));
        }
        Ok(Self(millis))
    }
}

impl Numeric for SessionTimeout {
    fn from_number(number: u64) -> Option<Self> {
        u32::try_from(number).ok()?.try_into().ok()
    }
}

impl From<SessionTimeout> for u32 {
    fn from(timeout: SessionTimeout) -> Self {
        timeout.0
    }
}

impl<'de> Deserialize<'de> for SessionTimeout {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            return deserializer.deserialize_u64(NumberVisitor(PhantomData));
        }
        Self::try_from(u32::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}

/// An address at which a broker listens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "name": "EXTERNAL",
    "host": "broker-1.example",
    "port": "9093",
    "securityProtocol": "SSL"
})))]
#[serde(rename_all = "camelCase")]
pub struct Listener {
    /// The name by which clients choose the listener.
    pub name: ListenerName,
    /// The host name or address.
    pub host: Host,
    /// The TCP port.
    pub port: Port,
    /// The listener's security protocol.
    pub security_protocol: SecurityProtocol,
}

/// The levels of a feature that a broker supports: `min` to `max`, both included.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "min": 1, "max": 25 })))]
#[serde(try_from = "Bounds", into = "Bounds")]
pub struct FeatureRange {
    #[schema(maximum = 65535)]
    min: u16,
    #[schema(maximum = 65535)]
    max: u16,
}

/// The form in which a [`FeatureRange`] is written.
#[derive(Serialize, Deserialize)]
struct Bounds {
    min: u16,
    max: u16,
}

impl FeatureRange {
    /// The range from `min` to `max`.
    ///
    /// # Errors
    ///
    /// When `min` is greater than `max`.
    pub fn new(min: u16, max: u16) -> Result<Self, InvalidValue> {
        if min > max {
            let range = format!("{{\"min\":{min},\"max\":{max}}}");
            return Err(InvalidValue::new(range, "a range of levels (min must not exceed max)"));
        }
        Ok(Self { min, max })
    }

    /// The smallest level.
    pub const fn min(self) -> u16 {
        self.min
    }

    /// The largest level.
    pub const fn max(self) -> u16 {
        self.max
    }

    /// Whether the range contains `level`.
    pub const fn contains(self, level: u16) -> bool {
        self.min <= level && level <= self.max
    }
}

impl TryFrom<Bounds> for FeatureRange {
    type Error = InvalidValue;

    fn try_from(Bounds { min, max }: Bounds) -> Result<Self, InvalidValue> {
        Self::new(min, max)
    }
}

impl From<FeatureRange> for Bounds {
    fn from(FeatureRange { min, max }: FeatureRange) -> Self {
        Self { min, max }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_timeout_has_bounds() {
        let timeout: SessionTimeout = serde_json::from_str("9000").unwrap();
        assert_eq!(timeout.get(), Duration::from_secs(9));
        for bad in ["0", "499", "3600001", "-1", "1.5", "\"9000\""] {
            assert!(serde_json::from_str::<SessionTimeout>(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_feature_range_is_in_order() {
        let range: FeatureRange = serde_json::from_str(r#"{"min":1,"max":3}"#).unwrap();
        assert!(range.contains(1) && range.contains(3) && !range.contains(4));
        assert!(serde_json::from_str::<FeatureRange>(r#"{"min":3,"max":1}"#).is_err());
    }
}
