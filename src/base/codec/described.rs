//! Self-describing forms inside postcard's bytes.
//!
//! | form | bytes | chosen if |
//! |---|---|---|
//! | plain | those of postcard | postcard can read them back |
//! | JSON | [`MARK`], and JSON as a string | JSON is read back as the same value |
//! | [`tagged`] | [`MARK`], an empty string, and the items | the value is in a state of format 7 |
//!
//! So the attribute changes no bytes that have worked before, and needs no new version.
//!
//! A command that JSON cannot hold is refused. A state has no such way out: `apply` may compute an
//! infinite sum from two legal commands.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{self, DeserializeOwned, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer, ser};

use super::fingerprint::Walk;
use super::input::{MARK, SEEKS_MARK};
use super::mode::{Mode, NAME, may_tag};
use super::{round_trip, tagged};

/// The start of the cause for a value that no form holds.
pub(crate) const BEYOND: &str = "`SelfDescribing` cannot hold the value";

const OTHER_JSON: &str =
    "JSON changes NaN, infinity, `Some` around a `null`, and a far future time";

/// Lets a stored field use all of serde: `tag`, `untagged`, `flatten`, `skip_serializing_if` and
/// `serde_json::Value`.
///
/// ```
/// # use yakt_base as yakt;
/// use serde::{Deserialize, Serialize};
/// # use yakt_base::codec::{decode_versioned, encode_versioned};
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
///
/// In the state, the field also holds the values that JSON would change, such as NaN, and up to 512
/// levels of nesting.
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
        let plainly =
            |serializer: S| Mode::Plain.during(|| serializer.serialize_newtype_struct(NAME, value));
        if Mode::current() == Mode::Plain || fits_postcard(value) {
            return plainly(serializer);
        }
        if Mode::current() == Mode::Search {
            let beyond = |cause| ser::Error::custom(format_args!("{BEYOND}: {cause}"));
            return check(value).map_err(beyond).and_then(|()| plainly(serializer));
        }
        let json = serde_json::to_string(value);
        if may_tag() && !json.as_ref().is_ok_and(|json| check_json(value, json).is_ok()) {
            let items = tagged::write(value).map_err(ser::Error::custom)?;
            return (MARK, "", items).serialize(serializer);
        }
        (MARK, json.map_err(ser::Error::custom)?).serialize(serializer)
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
        deserializer.deserialize_tuple(3, AnyForm(PhantomData))
    }
}

fn fits_postcard<T: Serialize + DeserializeOwned>(value: &T) -> bool {
    let plain = Mode::Plain.during(|| round_trip::attempt(value, &round_trip::read::<T>));
    plain.is_ok_and(|plain| !plain.bytes[1..].starts_with(&MARK))
}

/// Checks that a self-describing form holds `value`.
fn check<T: Serialize + DeserializeOwned>(value: &T) -> Result<(), String> {
    let json = serde_json::to_string(value).map_err(|error| error.to_string());
    match json.and_then(|json| check_json(value, &json)) {
        Err(_) if may_tag() => match tagged::write(value).and_then(tagged::read) {
            Ok(read) if is_same(value, &read) => Ok(()),
            Ok(_) => Err("it is read as another value; look for `untagged` and `skip`".to_owned()),
            Err(error) => Err(error.to_string()),
        },
        checked => checked,
    }
}

fn check_json<T: Serialize + DeserializeOwned>(value: &T, json: &str) -> Result<(), String> {
    match serde_json::from_str(json) {
        Ok(read) if is_same(value, &read) => Ok(()),
        Err(error) if !error.is_data() => Err(format!("it has more than 127 levels ({error})")),
        Err(error) => Err(format!("{error}; {OTHER_JSON}")),
        Ok(_) => Err(OTHER_JSON.to_owned()),
    }
}

fn is_same<T: Serialize>(one: &T, other: &T) -> bool {
    let [one, other] = [one, other].map(|it| Walk::of(it).ok().map(|walk| walk.fingerprint.names));
    one == other
}

/// A borrowed value with the attribute.
pub struct Describing<'a, T>(pub &'a T);

impl<T: Serialize + DeserializeOwned> Serialize for Describing<'_, T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        SelfDescribing::serialize(self.0, serializer)
    }
}

/// An owned value with the attribute.
#[derive(Serialize, Deserialize)]
#[serde(bound(serialize = "T: Serialize + DeserializeOwned", deserialize = "T: DeserializeOwned"))]
pub struct Described<T>(#[serde(with = "SelfDescribing")] pub T);

struct AnyForm<T>(PhantomData<T>);

impl<'de, T: DeserializeOwned> Visitor<'de> for AnyForm<T> {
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
        if json.is_empty() {
            return tagged::read(parts.next_element()?.ok_or_else(missing)?)
                .map_err(de::Error::custom);
        }
        serde_json::from_str(&json).map_err(de::Error::custom)
    }
}
