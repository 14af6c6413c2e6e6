//! A self-describing form inside postcard's bytes: [`MARK`], and JSON as a string.
//!
//! A value keeps its plain form if postcard can read that back. So the attribute changes no bytes
//! that have worked before, and needs no new version.
//!
//! serde lets a field neither look ahead nor know its caller. So this module uses thread-local
//! variables. Encoding and decoding never wait, so no other task can see their values.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{self, DeserializeOwned, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer, ser};

use super::input::{MARK, SEEKS_MARK};
use super::plain::{IS_PLAIN, NAME, plainly};
use super::round_trip;

/// Lets a stored field use all of serde: `tag`, `untagged`, `flatten`, `skip_serializing_if` and
/// `serde_json::Value`.
///
/// ```
/// use serde::{Deserialize, Serialize};
/// # use yakt::internal::codec::{decode_versioned, encode_versioned};
///
/// #[derive(Debug, PartialEq, Serialize, Deserialize)]
/// struct Account {
///     #[serde(with = "yakt::machine::SelfDescribing")]
///     profile: serde_json::Value,
/// }
///
/// let account = Account { profile: serde_json::json!({ "plan": "free" }) };
/// # assert_eq!(decode_versioned(&encode_versioned(&account)), Ok(account));
/// ```
///
/// A value that postcard cannot read back is stored as JSON, so the names within it become stored
/// data. Other values keep their bytes. The JSON that clients see does not change.
#[derive(Clone, Copy, Debug)]
pub struct SelfDescribing;

impl SelfDescribing {
    /// For serde's attribute `with`.
    pub fn serialize<T, S>(value: &T, serializer: S) -> Result<S::Ok, S::Error>
    where
        T: Serialize + DeserializeOwned,
        S: Serializer,
    {
        if serializer.is_human_readable() {
            return value.serialize(serializer);
        }
        let fits = || {
            let plain = plainly(|| round_trip::attempt(value, &round_trip::read::<T>));
            plain.is_ok_and(|plain| !plain.bytes[1..].starts_with(&MARK))
        };
        if IS_PLAIN.get() || fits() {
            return plainly(|| serializer.serialize_newtype_struct(NAME, value));
        }
        (MARK, serde_json::to_string(value).map_err(ser::Error::custom)?).serialize(serializer)
    }

    /// For serde's attribute `with`.
    pub fn deserialize<'de, T, D>(deserializer: D) -> Result<T, D::Error>
    where
        T: DeserializeOwned,
        D: Deserializer<'de>,
    {
        if deserializer.is_human_readable() {
            return T::deserialize(deserializer);
        }
        deserializer.deserialize_tuple(2, EitherForm(PhantomData))
    }
}

/// A borrowed value with the attribute.
pub(crate) struct Describing<'a, T>(pub(crate) &'a T);

impl<T: Serialize + DeserializeOwned> Serialize for Describing<'_, T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        SelfDescribing::serialize(self.0, serializer)
    }
}

/// An owned value with the attribute.
#[derive(Serialize, Deserialize)]
#[serde(bound(serialize = "T: Serialize + DeserializeOwned", deserialize = "T: DeserializeOwned"))]
pub(crate) struct Described<T>(#[serde(with = "SelfDescribing")] pub(crate) T);

struct EitherForm<T>(PhantomData<T>);

impl<'de, T: DeserializeOwned> Visitor<'de> for EitherForm<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a self-describing value")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut parts: A) -> Result<T, A::Error> {
        SEEKS_MARK.set(true);
        // postcard takes the four bytes of a float in one call.
        let start = parts.next_element::<f32>();
        if SEEKS_MARK.replace(false) {
            return Err(de::Error::custom("only a node can read this value"));
        }
        let missing = || de::Error::invalid_length(1, &self);
        if start?.map(f32::to_le_bytes) != Some(MARK) {
            return parts.next_element()?.ok_or_else(missing);
        }
        // A stream would keep a borrowed text until the whole state is decoded.
        let json: String = parts.next_element()?.ok_or_else(missing)?;
        serde_json::from_str(&json).map_err(de::Error::custom)
    }
}
