//! Encodes a value only if its bytes are read back as the same value.
//!
//! Equal bytes would prove nothing. `{fee: 0, amount: 5000, memo: 66 × "A"}` with a skipped fee is
//! read as fee 5000, amount 66 and 65 letters, which has the same bytes. So the two values are
//! compared by their [fingerprints](super::fingerprint), with the names of fields and variants.

use std::any::type_name;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::fingerprint::{Stop, Walk};
use super::{DecodeError, FORMAT_VERSION, Parts};
use crate::caught::catch_bug;

/// A message names at most this many enclosing fields.
const FIELDS_MAX: usize = 3;

const NEEDS_NAMES: &str = "postcard cannot read `tag`, `untagged` or a `serde_json::Value`";

const OTHER_VALUE: &str = "its bytes are read as another value; a variant with `#[serde(skip)]` \
    must be the last one, and `Deserialize` must undo `Serialize`";

/// A value as [`encode_versioned`](super::encode_versioned) writes it.
pub struct Verified {
    pub bytes: Vec<u8>,
    pub walk: Walk,
}

/// Reads a value, and walks through it.
pub(crate) type Reader<'a> = &'a dyn Fn(&mut Parts<'_>) -> Result<Walk, DecodeError>;

/// The reason for a failed round trip, and the offset at which reading has stopped.
type Failure = (String, u64);

/// The [`Reader`] of a `T`.
pub fn read<T: Serialize + DeserializeOwned>(parts: &mut Parts<'_>) -> Result<Walk, DecodeError> {
    Walk::of(&parts.take::<T>()?).map_err(DecodeError::corrupt)
}

/// Encodes `value`. The error names the cause and its place, and catches a panic.
pub fn verify<T: Serialize + ?Sized>(value: &T, read: Reader<'_>) -> Result<Verified, String> {
    explained(value, || attempt(value, read))
}

/// Like [`verify`], without a reader. No field may be left out, except at the end.
pub(crate) fn write_whole<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, String> {
    explained(value, || {
        let Verified { bytes, walk } = write(value)?;
        let is_whole = walk.first_gap.is_none_or(|gap| gap == walk.bytes);
        if is_whole { Ok(bytes) } else { Err((OTHER_VALUE.to_owned(), u64::MAX)) }
    })
}

/// Runs `work`, and searches `value` for the place of its failure.
pub(crate) fn explained<T: Serialize + ?Sized, R>(
    value: &T,
    work: impl FnOnce() -> Result<R, Failure>,
) -> Result<R, String> {
    let verified =
        catch_bug(|| work().map_err(|(cause, offset)| explain(cause, Walk::search(offset, value))));
    verified.unwrap_or_else(|panic| Err(format!("its serde code panics: {panic}")))
}

/// Like [`verify`], without the search for the cause.
pub(super) fn attempt<T: Serialize + ?Sized>(
    value: &T,
    read: Reader<'_>,
) -> Result<Verified, Failure> {
    read_back(write(value)?, read)
}

/// The first half of a round trip.
pub(crate) fn write<T: Serialize + ?Sized>(value: &T) -> Result<Verified, Failure> {
    let walk = Walk::of(value).map_err(|stop| (stop.to_string(), u64::MAX))?;
    let room = Vec::with_capacity(usize::try_from(walk.bytes + 1).unwrap_or(0));
    let bytes = postcard::to_extend(&(FORMAT_VERSION, value), room);
    Ok(Verified { bytes: bytes.map_err(|error| (error.to_string(), u64::MAX))?, walk })
}

/// The second half.
pub(crate) fn read_back(written: Verified, read: Reader<'_>) -> Result<Verified, Failure> {
    let mut parts = Parts::new(&written.bytes[1..]);
    match read(&mut parts) {
        Ok(walk)
            if walk.fingerprint.names == written.walk.fingerprint.names && parts.is_empty() =>
        {
            Ok(written)
        }
        Ok(_) => Err((OTHER_VALUE.to_owned(), u64::MAX)),
        Err(error) => Err(match parts.left_at_unnamed {
            Some(left) => (NEEDS_NAMES.to_owned(), (written.bytes.len() - 1 - left) as u64),
            None => (
                format!(
                    "its bytes cannot be read ({error}); look for `tag`, `skip`, and checks in `Deserialize`"
                ),
                u64::MAX,
            ),
        }),
    }
}

fn explain(cause: String, found: Option<Stop>) -> String {
    let place = found.unwrap_or_default().0;
    let fields = place.fields.iter().take(FIELDS_MAX);
    let fields = fields.map(|[owner, name, of]| {
        // The attribute `with` hides the type behind one of serde.
        if of.contains("__SerializeWith") {
            format!("in `{owner}.{name}`")
        } else {
            format!("in `{owner}.{name}: {}`", without_paths(of))
        }
    });
    [place.cause.unwrap_or(cause)].into_iter().chain(fields).collect::<Vec<_>>().join(", ")
}

/// The name of `T`, as its author writes it.
pub(crate) fn name_of<T: ?Sized>() -> String {
    without_paths(type_name::<T>())
}

fn without_paths(name: &str) -> String {
    let words = name.split_inclusive(['<', '(', '[', ' ', '&']);
    words.filter_map(|word| word.rsplit("::").next()).collect()
}
