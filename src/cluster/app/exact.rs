//! Outputs and answers that JSON would change. `Some(())`, `Some(None)` and NaN all become `null`,
//! and `serde_json` refuses to read deep nesting.
//!
//! A client that sends [`HEADER`] gets such a value as `#`, and then a JSON pair: the hash of the
//! value, and its postcard bytes. The hash shows whether the client's type reads the same value.

use serde::Serialize;
use serde::de::DeserializeOwned;
use yakt_base::codec::described::{Described, Describing};
use yakt_base::codec::fingerprint::Walk;
use yakt_base::codec::{decode_versioned, round_trip};

pub(crate) const HEADER: &str = "yakt-exact";

pub(crate) const LOSS: &str =
    "it cannot hold `Some(None)`, `Some(())`, NaN or more than 127 levels";

/// The deepest nesting that `serde_json` reads.
const DEPTH_MAX: usize = 127;

/// Whether `json`, the text of `value`, has lost a part of it in a `null`, or is too deep. Equal
/// values would ask too much, because JSON rounds a timestamp in the far future.
pub(crate) fn is_lossy<T: Serialize + DeserializeOwned>(value: &T, json: &str) -> bool {
    let outline = |value: &T| Walk::of(value).ok().map(|walk| walk.options);
    (json.contains("null") || is_deep(json))
        && !serde_json::from_str(json).is_ok_and(|read| outline(&read) == outline(value))
}

fn is_deep(json: &str) -> bool {
    let (mut bytes, mut depth, mut is_in_string) = (json.bytes(), 0_usize, false);
    while let Some(byte) = bytes.next().filter(|_| depth <= DEPTH_MAX) {
        match byte {
            b'\\' => drop(bytes.next()),
            b'"' => is_in_string = !is_in_string,
            b'[' | b'{' if !is_in_string => depth += 1,
            b']' | b'}' if !is_in_string => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    depth > DEPTH_MAX
}

/// The text of `value`, in one line. `is_wanted` says that the client has sent the header.
pub(crate) fn write<T: Serialize + DeserializeOwned>(
    value: &T,
    is_wanted: bool,
) -> Result<String, String> {
    match serde_json::to_string(value) {
        Ok(json) if !is_wanted || !is_lossy(value, &json) => return Ok(one_line(json)),
        Err(error) if !is_wanted => return Err(error.to_string()),
        _ => {}
    }
    let exact = round_trip::verify(&Describing(value), &round_trip::read::<Described<T>>)?;
    Ok(format!("#{}", serde_json::json!([exact.walk.fingerprint.names, exact.bytes])))
}

/// A `RawValue` keeps its line breaks, which would end a Server-Sent Event. Within a string, JSON
/// escapes them. So they are only white space.
fn one_line(json: String) -> String {
    let breaks = ['\n', '\r'];
    if json.contains(breaks) { json.replace(breaks, " ") } else { json }
}

/// Reads a text of [`write()`].
pub(crate) fn read<T: Serialize + DeserializeOwned>(text: &[u8]) -> Result<T, String> {
    let Some(pair) = text.strip_prefix(b"#") else {
        return serde_json::from_slice(text).map_err(|error| error.to_string());
    };
    let (hash, bytes): (u64, Vec<u8>) =
        serde_json::from_slice(pair).map_err(|it| it.to_string())?;
    let is_same = |value: &T| Walk::of(value).is_ok_and(|walk| walk.fingerprint.names == hash);
    let value = decode_versioned(&bytes).ok().map(|Described(value)| value).filter(is_same);
    value.ok_or_else(|| format!("the node has another type, and JSON is no help: {LOSS}"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::value::RawValue;
    use serde_json::{Value, json};

    use super::*;

    fn through<T: Serialize + DeserializeOwned>(value: &T) -> T {
        read(write(value, true).unwrap().as_bytes()).unwrap()
    }

    #[test]
    fn a_raw_value_with_line_breaks_becomes_one_line() {
        let raw = RawValue::from_string("{\r\n\"a\":\n\n\"b\\nc\"\r}".to_owned()).unwrap();
        for is_wanted in [false, true] {
            assert_eq!(write(&raw, is_wanted).unwrap(), r#"{  "a":  "b\nc" }"#);
        }
    }

    #[test]
    fn the_rust_client_reads_the_values_that_json_cannot_carry() {
        for depth in [127, 128, 300] {
            let deep = (0..depth).fold(json!("]]\"]]"), |inner, _| json!(["]\\", inner]));
            assert_eq!(write(&deep, true).unwrap().starts_with('#'), depth > DEPTH_MAX);
            assert_eq!(through(&deep), deep);
        }
        let mixed = (json!({ "a": 1 }), f64::INFINITY, Some(Value::Null));
        assert_eq!(through(&mixed), mixed);
        let pairs = BTreeMap::from([((1_u8, 2_u8), 3_u8)]);
        assert_eq!(through(&pairs), pairs);
        write(&pairs, false).unwrap_err();
    }
}
