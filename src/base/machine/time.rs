//! Cluster time: the time of the replicated log, on which all nodes agree.

use std::fmt;
use std::ops::Add;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::codec::mode::Mode;

/// The latest clock reading that moves cluster time, in microseconds: about the year 2106.
///
/// Only a broken clock shows a later time. Its reading is ignored and reported, because cluster
/// time never goes back and could not recover from it. Float seconds are exact to the microsecond
/// below 2³² s. This constant is about 13 days (2⁴⁰ µs) below that limit. Each further command adds
/// 1 µs, so stamps stay exact for another trillion commands.
pub const CLOCK_MAX_MICROS: u64 = (1 << 32) * 1_000_000 - (1 << 40);

/// The largest stamp, in microseconds: 2⁵³ − 1. Above it, a float cannot represent every
/// microsecond. Stamps stay below this limit even if a trillion commands follow
/// [`CLOCK_MAX_MICROS`].
pub(crate) const STAMP_MAX_MICROS: u64 = (1 << 53) - 1;

const MICROS_PER_SECOND: f64 = 1e6;

/// A moment of cluster time, in seconds since the Unix epoch, exact to the microsecond.
///
/// JSON shows it as float seconds. Up to 2106 ([`CLOCK_MAX_MICROS`]), the float is exact to the
/// microsecond, so a client can send a timestamp back without loss of precision. The state machine
/// uses integers only, so that no two nodes can round differently.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "schemas", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "schemas", schema(value_type = f64, minimum = 0, examples(1_766_016_000.25)))]
pub struct Timestamp(u64);

impl Timestamp {
    /// The Unix epoch, which is before every stamp.
    pub const ZERO: Self = Self(0);

    /// A moment from microseconds since the Unix epoch.
    pub const fn from_micros(micros: u64) -> Self {
        Self(micros)
    }

    /// Microseconds since the Unix epoch.
    pub const fn micros(self) -> u64 {
        self.0
    }

    /// The moment nearest to `seconds` since the Unix epoch. `None` if `seconds` is NaN or
    /// infinite. Moments out of range are clamped.
    pub fn from_seconds_f64(seconds: f64) -> Option<Self> {
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "`as` saturates at both ends, as documented"
        )]
        seconds.is_finite().then(|| Self((seconds * MICROS_PER_SECOND).round() as u64))
    }

    /// Seconds since the Unix epoch.
    #[expect(
        clippy::cast_precision_loss,
        reason = "exact below 2^53 µs, see the type's documentation"
    )]
    pub fn seconds_f64(self) -> f64 {
        self.0 as f64 / MICROS_PER_SECOND
    }

    /// The time since `earlier`, or zero if `earlier` is later.
    pub const fn saturating_since(self, earlier: Self) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }

    /// The next microsecond.
    #[doc(hidden)]
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl Add<Duration> for Timestamp {
    type Output = Self;

    /// The moment `duration` later, or the latest one that a [`Timestamp`] can hold.
    fn add(self, duration: Duration) -> Self {
        let micros = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        Self(self.0.saturating_add(micros))
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:06}", self.0 / 1_000_000, self.0 % 1_000_000)
    }
}

/// Whether the value is stored. A float would round a time in the far future.
fn is_exact() -> bool {
    Mode::current() == Mode::Tagged
}

impl Serialize for Timestamp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() && !is_exact() {
            serializer.serialize_f64(self.seconds_f64())
        } else {
            serializer.serialize_u64(self.0)
        }
    }
}

impl<'de> Deserialize<'de> for Timestamp {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() && !is_exact() {
            Self::from_seconds_f64(f64::deserialize(deserializer)?)
                .ok_or_else(|| serde::de::Error::custom("a timestamp must be a finite number"))
        } else {
            u64::deserialize(deserializer).map(Self)
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn invalid_seconds_are_refused_or_clamped() {
        assert_eq!(Timestamp::from_seconds_f64(f64::NAN), None);
        assert_eq!(Timestamp::from_seconds_f64(f64::INFINITY), None);
        assert_eq!(Timestamp::from_seconds_f64(f64::NEG_INFINITY), None);
        assert_eq!(Timestamp::from_seconds_f64(-1.0), Some(Timestamp::ZERO));
        assert_eq!(Timestamp::from_seconds_f64(1e300), Some(Timestamp(u64::MAX)));
    }

    proptest! {
        #[test]
        fn microseconds_survive_json_and_the_float(micros in 0..CLOCK_MAX_MICROS + (1 << 40)) {
            let stamp = Timestamp(micros);
            prop_assert_eq!(Timestamp::from_seconds_f64(stamp.seconds_f64()), Some(stamp));
            let json = serde_json::to_string(&stamp).unwrap();
            prop_assert_eq!(serde_json::from_str::<Timestamp>(&json).unwrap(), stamp);
            // Clients also send offsets in the path of a URL.
            let text = stamp.seconds_f64().to_string();
            prop_assert_eq!(Timestamp::from_seconds_f64(text.parse().unwrap()), Some(stamp));
        }
    }
}
