//! Outputs and answers that JSON would change. `Some(())`, `Some(None)` and NaN all become `null`.
//!
//! A client that sends [`HEADER`] gets such a value as `#`, and then a JSON pair: the hash of the
//! value, and its postcard bytes. The hash shows whether the client's type reads the same value.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::codec::fingerprint::Walk;
use crate::codec::{decode_versioned, round_trip};

pub(crate) const HEADER: &str = "yakt-exact";

pub(crate) const LOSS: &str = "it cannot hold `Some(None)`, `Some(())` or NaN";

/// Whether `json`, the text of `value`, has lost a part of it in a `null`. Equal values would ask
/// too much, because JSON rounds a timestamp in the far future.
pub(crate) fn is_lossy<T: Serialize + DeserializeOwned>(value: &T, json: &str) -> bool {
    let outline = |value: &T| Walk::of(value).ok().map(|walk| walk.options);
    json.contains("null")
        && !serde_json::from_str(json).is_ok_and(|read| outline(&read) == outline(value))
}

/// The text of `value`. `is_wanted` says that the client has sent the header.
pub(crate) fn write<T: Serialize + DeserializeOwned>(
    value: &T,
    is_wanted: bool,
) -> Result<String, String> {
    let json = serde_json::to_string(value).map_err(|error| error.to_string())?;
    if !is_wanted || !is_lossy(value, &json) {
        return Ok(json);
    }
    let exact = round_trip::verify(value, &round_trip::read::<T>).map_err(|_| LOSS)?;
    Ok(format!("#{}", serde_json::json!([exact.walk.fingerprint.names, exact.bytes])))
}

/// Reads a text of [`write()`].
pub(crate) fn read<T: Serialize + DeserializeOwned>(text: &[u8]) -> Result<T, String> {
    let Some(pair) = text.strip_prefix(b"#") else {
        return serde_json::from_slice(text).map_err(|error| error.to_string());
    };
    let (hash, bytes): (u64, Vec<u8>) =
        serde_json::from_slice(pair).map_err(|it| it.to_string())?;
    let is_same = |value: &T| Walk::of(value).is_ok_and(|walk| walk.fingerprint.names == hash);
    let value = decode_versioned(&bytes).ok().filter(is_same);
    value.ok_or_else(|| format!("the node has another type, and JSON is no help: {LOSS}"))
}
