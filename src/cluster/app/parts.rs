//! The encodings that an outbox and an event log share.

/// Two numbers with a hyphen between them, such as `7-1798000000000000`.
pub fn parse_pair(text: &str) -> Option<(u64, u64)> {
    let (first, second) = text.trim().split_once('-')?;
    Some((first.parse().ok()?, second.parse().ok()?))
}

/// Gives a type of two numbers one text in JSON, which no client rounds. `$error` is the message
/// for any other text. `$on_read` runs whenever a value is deserialized.
macro_rules! pair_as_text {
    ($name:ident, $error:literal $(, $on_read:expr)?) => {
        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(f, "{}-{}", self.0, self.1)
            }
        }

        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                std::fmt::Display::fmt(self, f)
            }
        }

        impl std::str::FromStr for $name {
            type Err = String;

            fn from_str(text: &str) -> Result<Self, String> {
                let pair = $crate::app::parts::parse_pair(text);
                let wrong = || format!("{} {}", yakt_base::quote::quoted(text), $error);
                pair.map(|(first, second)| Self(first, second)).ok_or_else(wrong)
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                if to.is_human_readable() {
                    to.collect_str(self)
                } else {
                    (self.0, self.1).serialize(to)
                }
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                $($on_read;)?
                if from.is_human_readable() {
                    String::deserialize(from)?.parse().map_err(serde::de::Error::custom)
                } else {
                    <(u64, u64)>::deserialize(from).map(|(first, second)| Self(first, second))
                }
            }
        }
    };
}

pub(super) use pair_as_text;

/// Stores a persistent collection as a list.
pub(super) mod list {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(in crate::app) fn serialize<'a, C, S>(all: &'a C, to: S) -> Result<S::Ok, S::Error>
    where
        &'a C: IntoIterator<Item: Serialize, IntoIter: ExactSizeIterator>,
        S: Serializer,
    {
        use serde::ser::SerializeSeq;

        let mut items = all.into_iter();
        let mut list = to.serialize_seq(Some(items.len()))?;
        items.try_for_each(|item| list.serialize_element(&item))?;
        list.end()
    }

    pub(in crate::app) fn deserialize<'de, C, D>(from: D) -> Result<C, D::Error>
    where
        C: IntoIterator<Item: Deserialize<'de>> + FromIterator<C::Item>,
        D: Deserializer<'de>,
    {
        Ok(Vec::<C::Item>::deserialize(from)?.into_iter().collect())
    }
}
