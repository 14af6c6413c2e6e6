//! Ids and counters. Each has its own type, so that the compiler detects a mix-up.

use std::fmt;
use std::marker::PhantomData;

use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

use super::InvalidValue;
use super::limited::{Limited, NumberVisitor, Numeric};
use crate::limits::{EPOCH_MAX, ID_MAX};

macro_rules! number {
    ($(#[$meta:meta])* $name:ident($int:ty, $int_text:literal), $max:expr, $expected:literal) => {
        #[derive(
            Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, ToSchema,
        )]
        $(#[$meta])*
        #[serde(into = $int_text)]
        pub struct $name($int);

        impl $name {
            /// The smallest value, 0.
            pub const MIN: Self = Self(0);
            /// The largest value.
            pub const MAX: Self = Self($max);

            /// The number.
            pub const fn get(self) -> $int {
                self.0
            }
        }

        impl Limited for $name {
            const EXPECTED: &'static str = $expected;
        }

        impl TryFrom<$int> for $name {
            type Error = InvalidValue;

            fn try_from(number: $int) -> Result<Self, InvalidValue> {
                if number > $max {
                    return Err(InvalidValue::number::<Self>(number.into()));
                }
                Ok(Self(number))
            }
        }

        impl Numeric for $name {
            fn from_number(number: u64) -> Option<Self> {
                <$int>::try_from(number).ok()?.try_into().ok()
            }
        }

        impl From<$name> for $int {
            fn from(number: $name) -> Self {
                number.0
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                if deserializer.is_human_readable() {
                    return deserializer.deserialize_u64(NumberVisitor(PhantomData));
                }
                Self::try_from(<$int>::deserialize(deserializer)?).map_err(serde::de::Error::custom)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

/// A number that only grows.
macro_rules! counter {
    ($(#[$meta:meta])* $name:ident($int:ty, $int_text:literal), $max:expr, $expected:literal) => {
        number! { $(#[$meta])* $name($int, $int_text), $max, $expected }

        impl $name {
            /// The first value.
            pub const ZERO: Self = Self::MIN;

            /// The next value, saturating at the maximum.
            #[must_use]
            pub const fn next(self) -> Self {
                if self.0 >= $max { Self::MAX } else { Self(self.0 + 1) }
            }
        }
    };
}

number! {
    /// The number of a broker, chosen by its operator. It is unique among live brokers. The id of a
    /// closed broker may be registered again, as a new *incarnation* with a new internalUUID.
    #[schema(value_type = u32, maximum = 2_147_483_647, examples(1))]
    BrokerId(u32, "u32"), ID_MAX, "a broker id (0 to 2147483647)"
}

number! {
    /// The number of a partition in its topic.
    #[schema(value_type = u32, maximum = 2_147_483_647, examples(1))]
    PartitionId(u32, "u32"), ID_MAX, "a partition id (0 to 2147483647)"
}

number! {
    /// The id of a producer. The cluster issues each id once.
    #[schema(value_type = u64, maximum = 9_007_199_254_740_991_i64, examples(7))]
    ProducerId(u64, "u64"), EPOCH_MAX, "a producer id (0 to 9007199254740991)"
}

counter! {
    /// The number of changes of a broker, counted across its incarnations.
    #[schema(value_type = u64, maximum = 9_007_199_254_740_991_i64, examples(3))]
    Epoch(u64, "u64"), EPOCH_MAX, "an epoch (0 to 9007199254740991)"
}

counter! {
    /// The number of changes of a partition.
    #[schema(value_type = u32, maximum = 2_147_483_647, examples(4))]
    PartitionEpoch(u32, "u32"), ID_MAX, "a partition epoch (0 to 2147483647)"
}

counter! {
    /// A counter that is incremented when a partition's leader changes (including to no leader),
    /// and when a replica is removed. It never exceeds the partition epoch.
    #[schema(value_type = u32, maximum = 2_147_483_647, examples(2))]
    LeaderEpoch(u32, "u32"), ID_MAX, "a leader epoch (0 to 2147483647)"
}

counter! {
    /// The position of a record among all records of the metadata, counted from 0 without gaps. The
    /// offset of a broker's registration is its *broker epoch* (KIP-631), which distinguishes the
    /// incarnations of a broker id.
    #[schema(value_type = u64, maximum = 9_007_199_254_740_991_i64, examples(812))]
    RecordOffset(u64, "u64"), EPOCH_MAX, "a record offset (0 to 9007199254740991)"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_contain_the_limits() {
        let ids = [BrokerId::EXPECTED, PartitionId::EXPECTED, PartitionEpoch::EXPECTED];
        for expected in ids.into_iter().chain([LeaderEpoch::EXPECTED]) {
            assert!(expected.ends_with(&format!("(0 to {ID_MAX})")), "{expected}");
        }
        for expected in [Epoch::EXPECTED, ProducerId::EXPECTED, RecordOffset::EXPECTED] {
            assert!(expected.ends_with(&format!("(0 to {EPOCH_MAX})")), "{expected}");
        }
    }

    #[test]
    fn an_id_is_a_non_negative_signed_32_bit_integer() {
        for good in ["0", "2147483647"] {
            assert!(serde_json::from_str::<BrokerId>(good).is_ok(), "{good}");
        }
        for bad in ["-1", "2147483648", "99999999999", "1.5", "\"1\"", "null", "true"] {
            assert!(serde_json::from_str::<BrokerId>(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_counter_stays_at_its_largest_value() {
        assert_eq!(LeaderEpoch::ZERO.next().get(), 1);
        assert_eq!(LeaderEpoch::MAX.next(), LeaderEpoch::MAX);
    }
}
