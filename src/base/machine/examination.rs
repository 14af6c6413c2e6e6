//! Checks that a state can be stored, and computes its fingerprint.

use serde::{Deserialize, Serialize};

use super::since::in_form;
use super::{Machine, Replicated, Version};
use crate::caught::catch_bug;
use crate::codec::described::BEYOND;
use crate::codec::fingerprint::{Walk, mix};
use crate::codec::round_trip::{self, Verified, name_of};
use crate::codec::{DecodeError, Encoded, Parts, encoded_len};

/// A state of up to this many bytes is compared with its clone. The node waits meanwhile, for about
/// a millisecond.
const CLONE_CHECK_BYTES_MAX: u64 = 256 << 10;

/// A [tested](Machine::HAS_TESTED_SNAPSHOTS) state is read back only up to this size in memory.
const TESTED_BYTES_MAX: u64 = 1 << 20;

/// A copy of more bytes is dropped before it is read back. A failure then names no field.
const KEPT_BYTES_MAX: usize = 64 << 20;

const HASH_ORDER: &str = "the state contains a `HashMap` or a `HashSet`; `apply` must not depend on \
    its order, which differs between nodes";

const ADD_ATTRIBUTE: &str = "Remove the cause, or mark the field with \
    `#[serde(with = \"yakt::machine::SelfDescribing\")]`";

const SET_EARLY: &str = "a `Since` field of the state has a value before its version is active; a \
    snapshot loses that value, so the nodes may differ after the upgrade";

/// The hashes by which nodes and programs compare a state. They omit the idempotency table, whose
/// bytes may have the order of a hash map.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateFingerprint {
    pub values: u64,
    /// Also covers the order within lists.
    pub order: u64,
}

/// The reason why a state cannot be stored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StateFlaw {
    #[error("the state `{name}` cannot be read back: {cause}. {cure}")]
    Encoding { name: String, cause: String, cure: &'static str },
    #[error(
        "`Clone` of the state `{name}` {cause}. It must copy every field, and share nothing that \
         `apply` changes"
    )]
    Clone { name: String, cause: String },
}

/// The facts about a state that can be stored.
pub struct Examined {
    pub fingerprint: StateFingerprint,
    /// The length of the machine's part of a snapshot.
    pub bytes: u64,
    pub warnings: Vec<&'static str>,
}

/// A clone of a state, for another thread.
pub struct StateCopy<M> {
    pub state: Replicated<M>,
    /// The hash of the original, if that was small.
    original: Option<u64>,
    /// Whether a field of an inactive version was found to have a value.
    is_set_early: bool,
}

impl<M: Machine> Replicated<M> {
    /// Like [`decode`](Self::decode), but a panic of the machine's reader is an error.
    #[doc(hidden)]
    pub fn decode_caught(bytes: Encoded<'_>) -> Result<Self, DecodeError> {
        catch_bug(|| Self::decode_from(bytes))
            .map_err(|it| DecodeError::corrupt(format!("a panic: {it}")))?
    }

    /// Clones this state.
    #[doc(hidden)]
    pub fn copy(&self) -> Result<StateCopy<M>, StateFlaw> {
        let state = catch_bug(|| self.clone()).map_err(|panic| StateFlaw::Clone {
            name: name_of::<M>(),
            cause: format!("panics: {panic}"),
        })?;
        let original = (!self.is_exempt()).then(|| self.walk(CLONE_CHECK_BYTES_MAX).ok()).flatten();
        Ok(StateCopy {
            state,
            is_set_early: false,
            original: original.map(|walk| walk.fingerprint.values),
        })
    }

    /// The fingerprint of this state, whether or not it can be stored.
    #[doc(hidden)]
    pub fn fingerprint(&self) -> Result<StateFingerprint, StateFlaw> {
        Ok(self.fingerprint_by(&self.walk(u64::MAX)?))
    }

    /// Whether [`Machine::resume_after_loss`] would change this state at `now`. The error is its
    /// panic.
    #[doc(hidden)]
    pub fn skips_ahead(&self, now: super::Timestamp) -> Result<bool, String> {
        let mut resumed = catch_bug(|| self.clone())?;
        catch_bug(|| resumed.machine.resume_after_loss(now.max(self.last_stamp.next())))?;
        Ok(resumed.fingerprint().ok().map(|it| it.values)
            != self.fingerprint().ok().map(|it| it.values))
    }

    /// The length of the machine's part of a snapshot. `None` if it cannot be written.
    #[doc(hidden)]
    pub fn encoded_bytes(&self) -> Option<u64> {
        let bytes = self.encoding(|| Ok(encoded_len(&self.machine.written()) as u64));
        bytes.ok().filter(|bytes| *bytes > 0)
    }

    fn fingerprint_by(&self, walk: &Walk) -> StateFingerprint {
        let position = self.position().map_or(0, |it| mix(it.history.0, it.stamp.micros()));
        StateFingerprint {
            values: mix(walk.fingerprint.values, position),
            order: walk.fingerprint.order,
        }
    }

    fn walk(&self, bytes_max: u64) -> Result<Walk, StateFlaw> {
        self.encoding(|| {
            Walk::within(bytes_max, &self.machine.written()).map_err(|it| it.to_string())
        })
    }

    /// Runs `work` in the form of the active version.
    fn encoding<T>(&self, work: impl FnOnce() -> Result<T, String>) -> Result<T, StateFlaw> {
        let done = catch_bug(|| self.in_own_form(work)).flatten();
        done.map_err(|cause| {
            let is_old = self.active_version().format < Version::FORMAT_TAGGED;
            let cure = match (cause.starts_with(BEYOND), is_old) {
                (false, _) => ADD_ATTRIBUTE,
                (true, true) => "Run `upgrade`, because format 7 holds more values than JSON",
                (true, false) => "Remove the value with a command, or correct its type",
            };
            StateFlaw::Encoding { name: name_of::<M>(), cause, cure }
        })
    }

    /// Whether snapshots of this state are written without being read back.
    fn is_exempt(&self) -> bool {
        M::HAS_TESTED_SNAPSHOTS && self.state_bytes() > TESTED_BYTES_MAX
    }
}

impl<M: Machine> StateCopy<M> {
    /// Reads the state back, which takes as long as a snapshot and its installation.
    pub fn examine(mut self) -> Result<Examined, StateFlaw> {
        let walk =
            if self.state.is_exempt() { self.state.walk(u64::MAX)? } else { self.verify()?.walk };
        let fingerprint = self.state.fingerprint_by(&walk);
        let warnings =
            [walk.has_hash_order.then_some(HASH_ORDER), self.is_set_early.then_some(SET_EARLY)];
        Ok(Examined {
            fingerprint,
            bytes: walk.bytes,
            warnings: warnings.into_iter().flatten().collect(),
        })
    }

    /// A snapshot with the very bytes that were read back. `None` if the state is exempt, so that
    /// the caller can encode it in pieces. Otherwise this copy is used up.
    pub fn snapshot(&mut self) -> Result<Option<Vec<u8>>, StateFlaw> {
        if self.state.is_exempt() {
            return Ok(None);
        }
        let bytes = self.verify()?.bytes;
        Ok(Some(self.state.encode_around(bytes)))
    }

    /// The length of a snapshot that has more than `bytes_min` bytes, and no flaw that shows without
    /// reading it back.
    pub fn unread_len(&self, bytes_min: u64) -> Option<u64> {
        let len = catch_bug(|| self.state.encoded_len()).ok().filter(|len| *len > bytes_min)?;
        let is_plain = |walk: Walk| {
            walk.first_gap.is_none() && self.original.is_none_or(|it| it == walk.fingerprint.values)
        };
        (self.state.is_exempt() || self.state.walk(u64::MAX).is_ok_and(is_plain)).then_some(len)
    }

    fn verify(&mut self) -> Result<Verified, StateFlaw> {
        let written = self.state.encoding(|| {
            let (version, value) =
                (self.state.active_version().machine, self.state.machine.written());
            let (written, form) =
                in_form(version, || round_trip::explained(&value, || round_trip::write(&value)));
            self.is_set_early = form.lost.is_some();
            written
        })?;
        let is_kept = written.bytes.len() <= KEPT_BYTES_MAX || written.walk.first_gap.is_some();
        let kept = Some(std::mem::take(&mut self.state.machine)).filter(|_| is_kept);
        let read = |parts: &mut Parts<'_>| {
            let again = M::read(parts, self.state.last_stamp)?;
            Walk::of(&again.written()).map_err(DecodeError::corrupt)
        };
        let read_back = || round_trip::read_back(written, &read);
        let mut verified = self.state.encoding(|| match &kept {
            Some(machine) => round_trip::explained(&machine.written(), read_back),
            None => round_trip::explained(&(), read_back),
        })?;
        if self.original.is_some_and(|original| original != verified.walk.fingerprint.values) {
            let cause = "returns another state".to_owned();
            return Err(StateFlaw::Clone { name: name_of::<M>(), cause });
        }
        verified.walk.bytes = verified.bytes.len() as u64;
        Ok(verified)
    }
}
