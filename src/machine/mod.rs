//! The replicated state machine: the part that an application writes, and the part that is the same
//! for every application.
//!
//! An application implements [`Machine`]: a state, its commands, and a pure function that applies a
//! command to the state. [`Replicated`] adds the parts that all services need:
//!
//! - **Cluster time.** Each command gets a [`Timestamp`], its stamp. Stamps increase in log order,
//!   even if the nodes' clocks differ.
//! - **The idempotency table.** A command and its retries with the same [`IdempotencyKey`] take
//!   effect once. The table remembers at most [`IDEMPOTENCY_ENTRIES_MAX`] keys, each for
//!   [`IDEMPOTENCY_RETENTION`].
//! - **The history.** The commands that one leader appended in one term are a *history epoch*.
//!   Nodes and clients use the ids of these epochs to detect that a cluster was restored from a
//!   backup ([`Position`], [`HistoryId`]).
//! - **Snapshots and digests.** They cover the machine's state and the three parts above.
//!
//! Applying a command does no I/O, reads no clock, generates no random number and uses no floats.
//! So all nodes that apply the same log have equal states.
//!
//! ```
//! use serde::{Deserialize, Serialize};
//! use yakt::machine::{Machine, Proposal, Replicated, Timestamp};
//!
//! /// Counts votes.
//! #[derive(Clone, Default, Serialize, Deserialize)]
//! struct Ballot {
//!     yes: u64,
//! }
//!
//! impl Machine for Ballot {
//!     type Command = bool;
//!     type Output = u64;
//!
//!     fn apply(&mut self, _now: Timestamp, yes: &bool) -> u64 {
//!         self.yes += u64::from(*yes);
//!         self.yes
//!     }
//! }
//!
//! let mut ballot = Replicated::<Ballot>::default();
//! let proposal = Proposal::new::<Ballot>(Timestamp::from_micros(1_000), None, &true);
//! let applied = ballot.apply(&proposal)?;
//! assert_eq!(applied.output::<Ballot>()?, Some(1));
//! assert_eq!(ballot.yes, 1); // A `Replicated` machine can be read like the machine itself.
//!
//! // Test this for your own machine, because a restarted or new node begins with a snapshot.
//! let restored = Replicated::<Ballot>::decode(&ballot.encode())?;
//! assert_eq!(restored.digest(), ballot.digest());
//! # Ok::<(), yakt::codec::DecodeError>(())
//! ```

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::codec::{DecodeError, Parts};

mod history;
mod idempotency;
mod proposal;
mod replicated;
mod terms;
mod time;

pub use history::{HistoryId, InvalidHistoryId, Position};
pub use idempotency::{
    IDEMPOTENCY_ENTRIES_MAX, IDEMPOTENCY_KEY_BYTES_MAX, IDEMPOTENCY_RETENTION, IdempotencyKey,
    InvalidIdempotencyKey,
};
pub use proposal::{Applied, COMMAND_BYTES_MAX, Outcome, Proposal};
#[cfg(feature = "inspect")]
pub use replicated::Inspect;
#[cfg(not(feature = "inspect"))]
pub(crate) use replicated::Inspect;
pub use replicated::{Applying, Replicated, Unfinished};
pub use time::{CLOCK_MAX_MICROS, STAMP_MAX_MICROS, Timestamp};

/// A deterministic state machine.
///
/// Cloning must be cheap: a node clones the state for its readers after each batch of commands. For
/// large states, use persistent collections such as those of the crates `imbl` and `rpds`.
///
/// # Encoding
///
/// Commands, outputs and states are encoded with [postcard](https://docs.rs/postcard). So their
/// types cannot use the serde attributes `flatten`, `untagged`, `tag` and `skip_serializing_if`. A
/// state must not contain a `HashMap` or `HashSet`. Their order is random, so a node would reject
/// its own snapshot.
///
/// Limit: a new version of a machine must use the same encodings as the old one. Conversion is not
/// supported yet.
pub trait Machine: Snapshot + Clone + Default + Send + Sync + 'static {
    /// A change. The proposer chooses all values that could differ between nodes, such as new ids
    /// and random numbers, and stores them in the command.
    type Command: Serialize + DeserializeOwned + Send + Sync + 'static;

    /// The answer to a command. A refusal is an answer like any other, for example an `Err`.
    type Output: Serialize + DeserializeOwned + Send + Sync + 'static;

    /// Applies `command` at the cluster time `now`, which is later than the time of every earlier
    /// command.
    ///
    /// Must produce the same state and output on every node. So it must not read a clock, generate
    /// a random number, iterate over a hash map, or panic.
    fn apply(&mut self, now: Timestamp, command: &Self::Command) -> Self::Output;

    /// Like [`apply`](Self::apply), but may leave a part of the work for later.
    ///
    /// Implement this method if a command can take longer than a few milliseconds. Between the
    /// parts, the node does other work, such as sending heartbeats. Until the last part is done,
    /// readers see the state before the command, and no other command is applied.
    fn begin(&mut self, now: Timestamp, command: &Self::Command) -> Progress<Self> {
        Progress::Done(self.apply(now, command))
    }

    /// The number of objects in the state. A node takes a snapshot after max([`snapshot_entries`],
    /// objects / 4) log entries, so that a large state is not written too often.
    ///
    /// [`snapshot_entries`]: crate::raft::config::RaftOptions::snapshot_entries
    fn object_count(&self) -> usize {
        0
    }

    /// Checks the invariants of the state between two commands. `now` is the time of the last
    /// command. Only tests and the simulator call this.
    ///
    /// # Errors
    ///
    /// A description of the first broken invariant.
    fn check_invariants(&self, now: Timestamp) -> Result<(), String> {
        let _ = now;
        Ok(())
    }
}

/// The result of [`Machine::begin`].
pub enum Progress<M: Machine> {
    /// The command is finished, with this output.
    Done(M::Output),
    /// The command is not finished. Each call of the function applies the next part, and the last
    /// call returns the output.
    More(Box<dyn FnMut(&mut M) -> Option<M::Output> + Send>),
}

/// A state that can be written to a snapshot and read from it. Every type that serde can serialize
/// and deserialize implements this trait.
///
/// To write a form that differs from the one in memory, implement this trait by hand. Such a type
/// must not implement both of serde's traits. Equal states must be written as equal bytes, and
/// reading the bytes must return an equal state.
///
/// ```
/// use yakt::codec::{DecodeError, Parts};
/// use yakt::machine::{Snapshot, Timestamp};
///
/// /// The sum follows from the numbers, so a snapshot omits it.
/// struct Numbers {
///     all: Vec<u32>,
///     sum: u64,
/// }
///
/// impl Snapshot for Numbers {
///     fn written(&self) -> impl serde::Serialize + '_ {
///         &self.all
///     }
///
///     fn read(parts: &mut Parts<'_>, _now: Timestamp) -> Result<Self, DecodeError> {
///         let all: Vec<u32> = parts.take()?;
///         Ok(Self { sum: all.iter().copied().map(u64::from).sum(), all })
///     }
/// }
/// ```
pub trait Snapshot: Sized {
    /// The form that is written.
    fn written(&self) -> impl Serialize + '_;

    /// Reads the written form. [`Parts::take`] reads it field by field, so that the whole state is
    /// never in memory twice.
    ///
    /// # Errors
    ///
    /// [`DecodeError::Corrupt`] when the bytes do not encode a valid state. For example, a state
    /// must not contain a time after `now`, the cluster time of the snapshot.
    fn read(parts: &mut Parts<'_>, now: Timestamp) -> Result<Self, DecodeError>;
}

impl<T: Serialize + DeserializeOwned> Snapshot for T {
    fn written(&self) -> impl Serialize + '_ {
        self
    }

    fn read(parts: &mut Parts<'_>, _now: Timestamp) -> Result<Self, DecodeError> {
        parts.take()
    }
}
