//! The bytes of a backup.
//!
//! | bytes | |
//! |---|---|
//! | 8 | [`MAGIC`] |
//! | 8 | the length of the whole file, little-endian |
//! | … | the [`Header`], as a versioned value |
//! | … | if that value has format 7, the [`Safeguards`] |
//! | … | the state, as in a snapshot |
//! | 8 | the [`checksum`] of everything before it |

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;
use yakt_base::caught::catch_bug;
use yakt_base::codec::{self, DecodeError, Parts};
use yakt_base::machine::examination::{StateCopy, StateFlaw};
use yakt_base::machine::{Machine, Replicated, Version};
use yakt_base::probe::buggify;

use super::database::Safeguards;
use super::types::{EntryId, NodeId, Peer};
use super::{checksum, wire};

const MAGIC: &[u8; 8] = b"YAKtBack";

/// Bytes before the header.
const START_BYTES: usize = MAGIC.len() + size_of::<u64>();

/// Bytes after the state.
pub(crate) const END_BYTES: usize = checksum::CHECKSUM_BYTES;

/// A larger state is sent while it is encoded. It is not read back, which would take memory for its
/// bytes and for a second state.
const READ_BACK_BYTES_MAX: u64 = 64 << 20;

/// The state is encoded in pieces of this many bytes.
const PIECE_BYTES: usize = 64 << 10;

/// The origin of a backup.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Header {
    pub(crate) cluster: Uuid,
    /// The last entry in the state.
    #[serde(with = "wire")]
    pub(crate) last: EntryId,
    #[serde(with = "wire")]
    pub(crate) members: openraft::Membership<NodeId, Peer>,
    /// `None` before format 7, so that release 0.5.0 can restore the backup.
    #[serde(skip)]
    pub(crate) safeguards: Option<Safeguards>,
}

/// The reason why bytes are no usable backup.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidBackup {
    /// The bytes do not begin like a backup.
    #[error("this is not a backup of YAKt")]
    Foreign,
    /// Bytes are missing at the end, or were added.
    #[error(
        "the backup is incomplete or damaged: it has {found} bytes, but should have {expected}"
    )]
    #[non_exhaustive]
    Length {
        /// The length of the bytes.
        found: u64,
        /// The length that the backup declares.
        expected: u64,
    },
    /// Some bytes were changed.
    #[error("the backup is damaged: its checksum does not match")]
    Checksum,
    /// The backup is intact, but this release cannot read it.
    #[error(transparent)]
    Incompatible(super::Incompatible),
}

impl From<DecodeError> for InvalidBackup {
    fn from(error: DecodeError) -> Self {
        Self::Incompatible(super::Incompatible::of("the backup".to_owned(), error))
    }
}

/// Takes the next piece of a backup. Returns false if no more are wanted.
pub(crate) type Sink<'a> = &'a mut dyn FnMut(&[u8]) -> bool;

/// A backup that is ready to be sent.
pub(crate) enum Prepared {
    Whole(Vec<u8>),
    /// Its length, and the work that encodes it. After an error, the checksum is missing.
    Streamed(u64, Box<dyn FnOnce(Sink<'_>) -> Result<(), String> + Send>),
}

/// Encodes a small state. A large one is only measured, if the caller `may_stream`.
pub(crate) fn prepare<M: Machine>(
    header: &Header,
    copy: StateCopy<M>,
    may_stream: bool,
) -> Result<Prepared, StateFlaw> {
    let is_forced = M::HAS_TESTED_SNAPSHOTS && buggify!("a backup is streamed");
    let bytes_min = if is_forced { 0 } else { READ_BACK_BYTES_MAX };
    let Some(state_len) = may_stream.then(|| copy.unread_len(bytes_min)).flatten() else {
        return encode(header, copy).map(Prepared::Whole);
    };
    let mut start = start_of(header);
    let len = (start.len() + END_BYTES) as u64 + state_len;
    start[MAGIC.len()..START_BYTES].copy_from_slice(&len.to_le_bytes());
    let write = move |sink: Sink<'_>| {
        let (mut hasher, mut left) = (checksum::hasher(MAGIC), len - END_BYTES as u64);
        let changed = || "the length of the state's encoding has changed".to_owned();
        // The error is `None` if the sink has had enough.
        let mut send = |piece: &[u8]| -> Result<(), Option<String>> {
            left = left.checked_sub(piece.len() as u64).ok_or_else(changed)?;
            hasher.update(piece);
            sink(piece).then_some(()).ok_or(None)
        };
        let sent = catch_bug(|| {
            send(&start)?;
            copy.state.encode_in_pieces(piece_bytes(), &mut send)
        });
        match sent? {
            Err(reason) => reason.map_or(Ok(()), Err),
            Ok(()) if left > 0 => Err(changed()),
            Ok(()) => {
                sink(&hasher.digest().to_le_bytes());
                Ok(())
            }
        }
    };
    Ok(Prepared::Streamed(len, Box::new(write)))
}

/// The backup of `state`, which ends at `last`. It names no members, and demands no security.
pub(crate) fn bare<M: Machine>(
    cluster: Uuid,
    last: EntryId,
    state: &Replicated<M>,
) -> Result<Vec<u8>, String> {
    let header =
        Header { cluster, last, members: openraft::Membership::default(), safeguards: None };
    state.copy().and_then(|copy| encode(&header, copy)).map_err(|flaw| flaw.to_string())
}

/// The bytes before the state, with a length of 0.
fn start_of(header: &Header) -> Vec<u8> {
    let start = [*MAGIC, [0; 8]].concat();
    match header.safeguards {
        Some(safeguards) => codec::append(start, Version::FORMAT_SECURED, &(header, safeguards)),
        None => codec::encode_versioned_to(start, header),
    }
}

fn piece_bytes() -> usize {
    if buggify!("a backup has tiny pieces") { 64 } else { PIECE_BYTES }
}

fn encode<M: Machine>(header: &Header, mut copy: StateCopy<M>) -> Result<Vec<u8>, StateFlaw> {
    let (mut bytes, piece_bytes) = (start_of(header), piece_bytes());
    if let Some(verified) = copy.snapshot()? {
        bytes.reserve_exact(verified.len() + checksum::CHECKSUM_BYTES);
        bytes.extend(verified);
    } else {
        let Ok(()) = copy.state.encode_in_pieces(piece_bytes, |piece| {
            bytes.extend_from_slice(piece);
            Ok::<_, std::convert::Infallible>(())
        });
    }
    let length = (bytes.len() + checksum::CHECKSUM_BYTES) as u64;
    bytes[MAGIC.len()..START_BYTES].copy_from_slice(&length.to_le_bytes());
    Ok(checksum::append(MAGIC, bytes, 0))
}

/// Verifies a backup. Returns its header and its state.
pub(crate) fn decode(bytes: &Bytes) -> Result<(Header, Bytes), InvalidBackup> {
    if bytes.is_empty() || !bytes.iter().zip(MAGIC).all(|(found, expected)| found == expected) {
        return Err(InvalidBackup::Foreign);
    }
    let declared = bytes.get(MAGIC.len()..).and_then(<[u8]>::first_chunk).copied();
    let least = (START_BYTES + checksum::CHECKSUM_BYTES) as u64;
    let (found, expected) = (bytes.len() as u64, declared.map_or(0, u64::from_le_bytes).max(least));
    if found != expected {
        return Err(InvalidBackup::Length { found, expected });
    }
    let whole = checksum::verify(MAGIC, bytes, "backup").map_err(|_| InvalidBackup::Checksum)?;
    if let Some(mut parts) = Parts::of_format(Version::FORMAT_SECURED, &whole[START_BYTES..]) {
        let (header, safeguards) = parts.take()?;
        let header = Header { safeguards: Some(safeguards), ..header };
        return Ok((header, bytes.slice_ref(parts.rest())));
    }
    let mut parts = Parts::of(&whole[START_BYTES..])?;
    Ok((parts.take()?, bytes.slice_ref(parts.rest())))
}

#[cfg(test)]
mod tests {
    use yakt_base::machine::Timestamp;

    use super::*;

    #[test]
    fn a_large_backup_is_streamed_with_the_same_bytes() {
        let mut state = Replicated::<Text>::default();
        state.run(Timestamp::ZERO, &READ_BACK_BYTES_MAX);
        let (last, members) = (EntryId::new_term_index(2, 9), openraft::Membership::default());
        let header = Header { safeguards: None, cluster: Uuid::max(), last, members };
        let Ok(Prepared::Streamed(len, write)) = prepare(&header, state.copy().unwrap(), true)
        else {
            panic!("the backup is in memory");
        };
        let mut bytes = Vec::new();
        let mut keep = |piece: &[u8]| {
            bytes.extend_from_slice(piece);
            piece.len() <= PIECE_BYTES
        };
        write(&mut keep).unwrap();
        assert_eq!(bytes.len() as u64, len);
        assert!(decode(&bytes.into()).unwrap().1 == state.encode(), "the states differ");
    }

    #[derive(Clone, Default, Serialize, Deserialize)]
    struct Text(String);

    impl Machine for Text {
        type Command = u64;
        type Output = ();

        fn apply(&mut self, _: Timestamp, len: &u64) {
            self.0 = "x".repeat(usize::try_from(*len).unwrap());
        }
    }

    #[test]
    fn a_backup_is_accepted_only_whole() {
        let mut state = Replicated::<Text>::default();
        state.run(Timestamp::ZERO, &7);
        let (last, members) = (EntryId::new_term_index(2, 9), openraft::Membership::default());
        let bytes = Bytes::from(
            encode(
                &Header { safeguards: None, cluster: Uuid::max(), last, members },
                state.copy().unwrap(),
            )
            .unwrap(),
        );
        let (header, found) = decode(&bytes).unwrap();
        assert_eq!((header.last, found.to_vec()), (last, state.encode()));
        for length in 1..bytes.len() {
            let cut = decode(&bytes.slice(..length));
            assert!(matches!(cut, Err(InvalidBackup::Length { .. })), "{length}: {cut:?}");
        }
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(decode(&flipped.into()).is_err(), "bit {bit}");
        }
    }
}
