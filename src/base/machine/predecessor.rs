//! Lets a machine continue a log of format 1, which release 0.1.0 wrote.
//!
//! The nodes of such a cluster have snapshots at different entries, and logs of different lengths.
//! Only Raft can decide which of their last entries count. So no node converts its directory:
//!
//! 1. A node reads its snapshot and its log of format 1 into a [`Predecessor`], which has the rules
//!    of that release. Nodes also send each other these snapshots and entries.
//! 2. Meanwhile, readers see a converted copy of the predecessor's state.
//! 3. At the first command of a later format, the copy becomes the state. That is the same entry on
//!    all nodes.
//!
//! Nothing is rewritten, so an interruption loses nothing.

use bytes::Bytes;

use super::{IdempotencyKey, Machine, Proposal, Timestamp, UnsupportedVersion, Version, Versions};
use crate::codec::{DecodeError, Parts};

/// The first byte of every value of release 0.1.0.
pub const FORMAT: u8 = 1;

/// A state of format 1.
pub trait Predecessor: Send + Sync {
    /// Applies a command of format 1, and returns its stamp.
    fn apply(&mut self, proposal: &Proposal) -> Result<Timestamp, DecodeError>;

    /// The snapshot, in format 1.
    fn encode(&self) -> Vec<u8>;

    /// The state in today's form.
    fn convert(&self) -> Converted;
}

/// The parts of a [`Predecessor`], as version 1 of its machine has them.
#[derive(Debug)]
pub struct Converted {
    pub last_stamp: Timestamp,
    /// The encoded outputs of commands with idempotency keys, oldest first.
    pub outputs: Vec<(Timestamp, IdempotencyKey, Bytes)>,
    /// The machine's written form, as [`encode_versioned`](crate::codec::encode_versioned) has it.
    pub machine: Vec<u8>,
}

/// Decodes a value of format 1.
pub fn decode<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    let parts = Parts::of_format(FORMAT, bytes);
    let mut parts =
        parts.ok_or_else(|| DecodeError::corrupt("the value does not have format 1"))?;
    let value = parts.take()?;
    parts.end()?;
    Ok(value)
}

/// Whether `bytes` are a value of format 1.
pub fn owns(bytes: &[u8]) -> bool {
    bytes.first() == Some(&FORMAT)
}

/// The error of a machine without a predecessor.
pub(crate) fn unsupported<M: Machine>() -> UnsupportedVersion {
    UnsupportedVersion { found: Version::new(FORMAT, 1), supported: Versions::of::<M>() }
}
