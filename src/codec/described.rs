//! A self-describing form inside postcard's bytes: [`MARK`], and JSON as a string.
//!
//! A value keeps its plain form if postcard can read that back. So the attribute changes no bytes
//! that have worked before, and needs no new version.
//!
//! serde lets a field neither look ahead nor know its caller. So this module uses thread-local
//! variables. Encoding and decoding never wait, so no other task can see their values.

use std::cell::Cell;
use std::fmt;
use std::marker::PhantomData;

use postcard::de_flavors::{Flavor, Slice};
use serde::de::{self, DeserializeOwned, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer, ser};

use super::plain::{IS_PLAIN, NAME, plainly};
use super::round_trip;

/// The start of the self-describing form. It is a padded integer, which postcard never writes.
const MARK: [u8; 4] = [0xd9, 0xd9, 0xf7, 0x00];

thread_local! {
    /// Whether the next four bytes are consumed only if they are the mark.
    static SEEKS_MARK: Cell<bool> = const { Cell::new(false) };
}

/// Lets a stored field use all of serde: `tag`, `untagged`, `flatten`, `skip_serializing_if` and
/// `serde_json::Value`.
///
/// ```
/// use serde::{Deserialize, Serialize};
/// use yakt::codec::{decode_versioned, encode_versioned};
///
/// #[derive(Debug, PartialEq, Serialize, Deserialize)]
/// struct Account {
///     #[serde(with = "yakt::machine::SelfDescribing")]
///     profile: serde_json::Value,
/// }
///
/// let account = Account { profile: serde_json::json!({ "plan": "free" }) };
/// assert_eq!(decode_versioned(&encode_versioned(&account)), Ok(account));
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
            return Err(de::Error::custom("only `yakt::codec` can read this value"));
        }
        let missing = || de::Error::invalid_length(1, &self);
        if start?.map(f32::to_le_bytes) != Some(MARK) {
            return parts.next_element()?.ok_or_else(missing);
        }
        serde_json::from_str(parts.next_element()?.ok_or_else(missing)?).map_err(de::Error::custom)
    }
}

/// postcard's input, which can look ahead for the mark.
pub(super) struct Input<'a> {
    all: &'a [u8],
    left: Slice<'a>,
    has_json: bool,
}

impl<'a> Input<'a> {
    #[inline]
    pub(super) fn new(all: &'a [u8]) -> Self {
        Self { all, left: Slice::new(all), has_json: false }
    }
}

impl<'a> Flavor<'a> for Input<'a> {
    /// The unread bytes, and whether a value had the self-describing form.
    type Remainder = (&'a [u8], bool);
    type Source = &'a [u8];

    #[inline]
    fn pop(&mut self) -> postcard::Result<u8> {
        self.left.pop()
    }

    #[inline]
    fn size_hint(&self) -> Option<usize> {
        self.left.size_hint()
    }

    #[inline]
    fn try_take_n(&mut self, count: usize) -> postcard::Result<&'a [u8]> {
        if count == MARK.len() && SEEKS_MARK.replace(false) {
            let read = self.all.len() - self.size_hint().unwrap_or(0);
            if !self.all[read..].starts_with(&MARK) {
                return Ok(&[0; MARK.len()]);
            }
            self.has_json = true;
        }
        self.left.try_take_n(count)
    }

    #[inline]
    fn finalize(self) -> postcard::Result<Self::Remainder> {
        Ok((self.left.finalize()?, self.has_json))
    }
}
