//! The unit in which records are stored and sent to other nodes.

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;
use yakt_base::codec::{decode_start, decode_versioned, encode_versioned};
use yakt_base::machine::Timestamp;

use crate::kafka::protocol::batch::EncodedRecord;

/// A frame takes no further record from this size on.
pub(super) const FRAME_BYTES: usize = 64 << 10;

/// The length of the body, and its checksum.
pub(super) const HEAD_BYTES: usize = 4 + 8;

/// Consecutive records of one command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::kafka) struct Frame {
    /// The offset of the first record.
    pub(in crate::kafka) first: u64,
    pub(in crate::kafka) stamp: Timestamp,
    pub(in crate::kafka) records: Vec<EncodedRecord>,
}

impl Frame {
    /// The offset after the last record.
    pub(super) const fn end(&self) -> u64 {
        self.first + self.records.len() as u64
    }

    /// Drops the records before `offset`.
    pub(super) fn begin_at(&mut self, offset: u64) {
        let earlier = (self.first..offset.min(self.end())).count();
        self.records.drain(..earlier);
        self.first += earlier as u64;
    }

    /// Appends the stored form to `bytes`.
    pub(super) fn write(&self, seed: u64, bytes: &mut Vec<u8>) {
        let body = encode_versioned(self);
        bytes.extend(u32::try_from(body.len()).unwrap_or(u32::MAX).to_le_bytes());
        bytes.extend(xxh3_64_with_seed(&body, seed).to_le_bytes());
        bytes.extend(body);
    }
}

/// A stored frame with a correct checksum.
pub(super) struct Stored<'a> {
    pub(super) offsets: std::ops::Range<u64>,
    body: &'a [u8],
}

impl<'a> Stored<'a> {
    /// The frame at the start of `bytes`. `None` if it is incomplete or damaged.
    pub(super) fn read(seed: u64, bytes: &'a [u8]) -> Option<Self> {
        let (length, rest) = bytes.split_first_chunk()?;
        let (checksum, rest) = rest.split_first_chunk()?;
        let body = rest.get(..u32::from_le_bytes(*length) as usize)?;
        if xxh3_64_with_seed(body, seed) != u64::from_le_bytes(*checksum) {
            return None;
        }
        let (first, _, count): (u64, Timestamp, u64) = decode_start(body).ok()?;
        Some(Self { offsets: first..first.checked_add(count)?, body })
    }

    pub(super) const fn size(&self) -> usize {
        HEAD_BYTES + self.body.len()
    }

    pub(super) fn decode(&self) -> Option<Frame> {
        decode_versioned(self.body).ok()
    }
}
