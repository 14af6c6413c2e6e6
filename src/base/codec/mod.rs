//! The encoding of stored and sent values: log entries, RPC frames and snapshots.
//!
//! Each encoded value begins with one byte for the format version. The value's postcard encoding
//! follows. postcard is not self-describing, so only the version byte shows that a newer release
//! wrote the data.
//!
//! - Encoding is canonical: equal values have equal bytes, and therefore equal hashes.
//! - Decoding invalid bytes returns an error. It never panics, and never allocates without a limit.
//! - Bytes with a flipped bit may decode to another valid value. The storage engine, the journal
//!   and TCP detect flipped bits with checksums.
//!
//! ```
//! use yakt_base::codec::{FORMAT_VERSION, decode_versioned, encode_versioned};
//!
//! let bytes = encode_versioned("hi");
//! assert_eq!(bytes, [FORMAT_VERSION, 2, b'h', b'i']);
//! assert_eq!(decode_versioned(&bytes), Ok(String::from("hi")));
//! assert!(decode_versioned::<String>(&bytes[..3]).is_err());
//! ```

use std::any::type_name;
use std::fmt::Display;
use std::panic::AssertUnwindSafe;

use postcard::ser_flavors::Size;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub mod described;
pub mod fingerprint;
mod input;
pub(crate) mod mode;
pub mod round_trip;
mod stream;
pub mod tagged;
mod version;

pub use stream::Encoded;
pub use version::{UnsupportedVersion, Version, Versions};

/// The byte that begins every value of [`encode_versioned`].
///
/// It is the oldest [format](Version::format) that this release writes. A cluster uses a later one
/// only after an upgrade, and only for the values that need it.
pub const FORMAT_VERSION: u8 = 4;

/// Why bytes could not be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// A newer release wrote the bytes. They are not damaged; upgrade this node to read them.
    #[error("a newer release wrote format version {found}, which this release cannot read")]
    NewerVersion {
        /// The version byte that was read.
        found: u8,
    },
    /// The bytes do not encode a value of the expected type.
    #[error("corrupt data: {reason}")]
    Corrupt {
        /// The defect.
        reason: String,
    },
    /// The bytes belong to a version that this program does not support. They are not damaged.
    #[error(transparent)]
    Unsupported(#[from] UnsupportedVersion),
}

impl DecodeError {
    /// The error for a value that decodes, but breaks a rule of its type.
    pub fn corrupt(reason: impl Display) -> Self {
        Self::Corrupt { reason: format!("{reason}") }
    }
}

/// Encodes `value`, prefixed with a [`FORMAT_VERSION`] byte.
///
/// # Panics
///
/// When the `Serialize` implementation of `T` fails, or omits the length of a sequence. Both are
/// bugs in `T`.
pub fn encode_versioned<T: Serialize + ?Sized>(value: &T) -> Vec<u8> {
    encode_as(FORMAT_VERSION, value)
}

/// Like [`encode_versioned`], with the first byte `format`.
pub(crate) fn encode_as<T: Serialize + ?Sized>(format: u8, value: &T) -> Vec<u8> {
    // Counting the bytes first is cheaper than growing the buffer several times. Also, some encoded
    // values are kept for a long time, and must not keep unused memory.
    append(Vec::with_capacity(encoded_len(value)), format, value)
}

/// The number of bytes that [`encode_versioned`] returns for `value`. 0 if encoding would fail.
pub fn encoded_len<T: Serialize + ?Sized>(value: &T) -> usize {
    postcard::serialize_with_flavor(&(FORMAT_VERSION, value), Size::default()).unwrap_or(0)
}

/// Like [`encode_versioned`], but appends to `bytes`.
///
/// # Panics
///
/// As [`encode_versioned`].
pub fn encode_versioned_to<T: Serialize + ?Sized>(bytes: Vec<u8>, value: &T) -> Vec<u8> {
    append(bytes, FORMAT_VERSION, value)
}

/// # Panics
///
/// As [`encode_versioned`].
pub fn append<T: Serialize + ?Sized>(bytes: Vec<u8>, format: u8, value: &T) -> Vec<u8> {
    match postcard::to_extend(&(format, value), bytes) {
        Ok(bytes) => bytes,
        Err(error) => panic!("cannot encode a {}: {error}", type_name::<T>()),
    }
}

/// Like [`encode_versioned`], but begins with `format`, and passes the bytes to `take` in pieces of
/// `piece_bytes` bytes. The last piece may be shorter.
///
/// # Errors
///
/// The first error of `take`. Encoding stops there.
///
/// # Panics
///
/// As [`encode_versioned`].
pub(crate) fn encode_in_pieces_as<T: Serialize + ?Sized, E>(
    format: u8,
    value: &T,
    piece_bytes: usize,
    mut take: impl FnMut(&[u8]) -> Result<(), E>,
) -> Result<(), E> {
    let mut failed = None;
    let take = &mut |piece: &[u8]| take(piece).map_err(|error| failed = Some(error));
    let pieces = Pieces { piece: vec![0; piece_bytes.max(1)], filled: 0, take };
    match (postcard::serialize_with_flavor(&(format, value), pieces), failed) {
        (_, Some(failed)) => Err(failed),
        (Ok(()), None) => Ok(()),
        (Err(error), None) => panic!("cannot encode a {}: {error}", type_name::<T>()),
    }
}

/// A postcard output that collects bytes into pieces.
struct Pieces<'a> {
    piece: Vec<u8>,
    /// The number of bytes in `piece` that are in use.
    filled: usize,
    /// Not generic, because each type of flavor compiles the whole state's encoding again.
    take: &'a mut dyn FnMut(&[u8]) -> Result<(), ()>,
}

impl Pieces<'_> {
    /// Writes bytes that do not fit into the present piece.
    #[cold]
    fn overflow(&mut self, mut bytes: &[u8]) -> postcard::Result<()> {
        while !bytes.is_empty() {
            if self.filled == self.piece.len() {
                self.hand_over()?;
            }
            let room = &mut self.piece[self.filled..];
            let (now, later) = bytes.split_at(room.len().min(bytes.len()));
            room[..now.len()].copy_from_slice(now);
            self.filled += now.len();
            bytes = later;
        }
        Ok(())
    }

    fn hand_over(&mut self) -> postcard::Result<()> {
        let taken = (self.take)(&self.piece[..self.filled]);
        self.filled = 0;
        taken.map_err(|()| postcard::Error::SerializeBufferFull)
    }
}

impl postcard::ser_flavors::Flavor for Pieces<'_> {
    type Output = ();

    #[inline]
    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.try_extend(&[byte])
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        let Some(room) = self.piece.get_mut(self.filled..self.filled + bytes.len()) else {
            return self.overflow(bytes);
        };
        self.filled += bytes.len();
        // Most writes are integers of one or two bytes, for which a call to `memcpy` is slow.
        match *bytes {
            [only] => room[0] = only,
            [first, second] => (room[0], room[1]) = (first, second),
            _ => room.copy_from_slice(bytes),
        }
        Ok(())
    }

    fn finalize(mut self) -> postcard::Result<()> {
        self.hand_over()
    }
}

/// Decodes a value that [`encode_versioned`] wrote. Bytes after the value are an error.
pub fn decode_versioned<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    let mut parts = Parts::of(bytes)?;
    let value = parts.take()?;
    parts.end()?;
    Ok(value)
}

/// Decodes a struct or a sequence that [`encode_versioned`] wrote, part by part. The caller can
/// convert each part as it is decoded, instead of holding all parts in memory.
#[derive(Debug)]
pub struct Parts<'a> {
    left: &'a [u8],
    /// Takes the place of `left` if the bytes are read in pieces.
    stream: Option<Box<AssertUnwindSafe<stream::Stream>>>,
    /// Whether a value so far had the self-describing form.
    pub(crate) has_json: bool,
    /// The number of unread bytes at a value that only a self-describing format could decode.
    left_at_unnamed: Option<usize>,
}

impl<'a> Parts<'a> {
    const fn new(left: &'a [u8]) -> Self {
        Self { left, stream: None, has_json: false, left_at_unnamed: None }
    }

    /// Checks the format version, and returns the parts that follow it.
    pub fn of(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        let (&version, left) =
            bytes.split_first().ok_or_else(|| DecodeError::corrupt("the data is empty"))?;
        match version {
            0 => Err(DecodeError::corrupt("format version 0 does not exist")),
            FORMAT_VERSION => Ok(Self::new(left)),
            older @ 1..FORMAT_VERSION => Err(DecodeError::corrupt(format!(
                "format version {older} belongs to an earlier release"
            ))),
            found => Err(DecodeError::NewerVersion { found }),
        }
    }

    /// The parts after the first byte, if that byte is `format`.
    #[doc(hidden)]
    pub fn of_format(format: u8, bytes: &'a [u8]) -> Option<Self> {
        bytes.strip_prefix(&[format]).map(Self::new)
    }

    /// The bytes that were not decoded yet, of parts that are in memory as a whole.
    #[doc(hidden)]
    pub const fn rest(&self) -> &'a [u8] {
        self.left
    }

    /// The number of bytes that were not decoded yet.
    fn len(&self) -> usize {
        self.stream.as_ref().map_or(self.left.len(), |stream| stream.reader.len())
    }

    /// Takes the next `count` bytes as they are.
    pub(crate) fn take_bytes(&mut self, count: usize) -> Option<&[u8]> {
        match &mut self.stream {
            Some(stream) => stream.reader.take(count),
            None => self.left.split_off(..count),
        }
    }

    /// Decodes the next field, or several fields as a tuple or a struct. The length of a sequence
    /// comes before its elements, as a [`u64`].
    #[inline]
    pub fn take<T: DeserializeOwned>(&mut self) -> Result<T, DecodeError> {
        let mut blocks = stream::Blocks::default();
        let pieces = self.stream.as_deref_mut().map(|AssertUnwindSafe(stream)| {
            (&mut stream.reader, stream::Loans::new(&mut stream.block, &mut blocks))
        });
        let mut input = postcard::Deserializer::from_flavor(input::Input::new(self.left, pieces));
        let value = T::deserialize(&mut input);
        let (left, has_json) = input.finalize().map_err(DecodeError::corrupt)?;
        let value = value.map_err(|error| self.failed(&error, left))?;
        self.left = &self.left[self.left.len() - left..];
        self.has_json |= has_json;
        Ok(value)
    }

    #[cold]
    fn failed(&mut self, error: &postcard::Error, left: usize) -> DecodeError {
        self.left_at_unnamed = (*error == postcard::Error::WontImplement).then_some(left);
        DecodeError::corrupt(error)
    }

    /// Whether every byte was decoded.
    #[doc(hidden)]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Checks that every byte was decoded.
    ///
    /// # Errors
    ///
    /// [`DecodeError::Corrupt`] when bytes are left.
    pub fn end(self) -> Result<(), DecodeError> {
        match self.len() {
            0 => Ok(()),
            left => Err(DecodeError::corrupt(format!("{left} bytes follow the value"))),
        }
    }
}

/// Decodes the first fields of a versioned value as a `T`. Other fields may follow.
pub fn decode_start<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    match bytes.split_first() {
        Some((&FORMAT_VERSION, rest)) => Parts::new(rest).take(),
        Some((&found, _)) if found > FORMAT_VERSION => Err(DecodeError::NewerVersion { found }),
        _ => Err(DecodeError::corrupt("the data does not begin with a supported format version")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_encoded_value_is_decoded() {
        let value = (7_u64, String::from("seven"));
        assert_eq!(decode_versioned::<(u64, String)>(&encode_versioned(&value)), Ok(value));
    }

    #[test]
    fn pieces_make_up_the_encoding_and_end_with_the_first_error() {
        let value: (Vec<u8>, String) = ((0..50).collect(), "x".repeat(50));
        let whole = encode_versioned(&value);
        for piece_bytes in [0, 1, 7, 51, 103, 1_000] {
            let mut pieces = Vec::new();
            let taken = encode_in_pieces_as(FORMAT_VERSION, &value, piece_bytes, |piece| {
                pieces.push(piece.to_vec());
                Ok::<_, ()>(())
            });
            assert_eq!(taken, Ok(()));
            assert_eq!(pieces.concat(), whole);
            let (last, others) = pieces.split_last().unwrap();
            assert!(others.iter().all(|piece| piece.len() == piece_bytes.max(1)));
            assert!((1..=piece_bytes.max(1)).contains(&last.len()));
        }
        let mut left = 2;
        let taken = encode_in_pieces_as(FORMAT_VERSION, &value, 10, |_| {
            left -= 1;
            if left == 0 { Err("full") } else { Ok(()) }
        });
        assert_eq!((taken, left), (Err("full"), 0));
    }

    #[test]
    fn a_struct_is_decoded_part_by_part() {
        #[derive(Serialize)]
        struct Written {
            number: u64,
            list: Vec<u32>,
            text: &'static str,
        }
        let written = Written { number: 300, list: vec![7, 800], text: "seven" };
        let bytes = encode_versioned(&written);
        let mut parts = Parts::of(&bytes).unwrap();
        assert_eq!(parts.take(), Ok((300_u64, 2_u64)));
        assert_eq!(parts.take(), Ok(7_u32));
        assert_eq!(parts.take(), Ok(800_u32));
        assert!(Parts::new(parts.left).end().is_err());
        assert_eq!(parts.take(), Ok(String::from("seven")));
        assert_eq!(parts.end(), Ok(()));
    }

    #[test]
    fn a_newer_version_is_not_reported_as_corruption() {
        let mut bytes = encode_versioned(&1_u8);
        bytes[0] = FORMAT_VERSION + 1;
        assert_eq!(
            decode_versioned::<u8>(&bytes),
            Err(DecodeError::NewerVersion { found: FORMAT_VERSION + 1 })
        );
    }

    #[test]
    fn trailing_truncated_and_missing_bytes_are_corrupt() {
        let bytes = encode_versioned(&String::from("abc"));
        let mut longer = bytes.clone();
        longer.push(0);
        for damaged in [&longer[..], &bytes[..bytes.len() - 1], &[]] {
            assert!(matches!(
                decode_versioned::<String>(damaged),
                Err(DecodeError::Corrupt { .. })
            ));
        }
    }

    #[test]
    fn an_absurd_length_is_an_error_not_an_allocation() {
        let bytes = [FORMAT_VERSION, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f];
        assert!(decode_versioned::<Vec<u64>>(&bytes).is_err());
    }
}
