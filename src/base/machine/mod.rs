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
//! - **The active version.** A program supports a range of [`Versions`], and a log entry raises the
//!   active one. See [`Machine::VERSION`].
//! - **Snapshots and digests.** They cover the machine's state and the four parts above.
//!
//! Applying a command does no I/O, reads no clock, generates no random number and uses no floats.
//! So all nodes that apply the same log have equal states.
//!
//! ```
//! # use yakt_base as yakt;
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
//! # Ok::<(), yakt::machine::DecodeError>(())
//! ```

use serde::Serialize;
use serde::de::DeserializeOwned;

mod active;
mod attribution;
pub mod caller;
pub mod command;
mod credentials;
pub mod evidence;
pub mod examination;
mod floor;
mod history;
mod idempotency;
mod inspect;
mod passing;
pub mod predecessor;
mod proposal;
mod replicated;
pub mod retries;
mod since;
mod terms;
#[cfg(test)]
mod tests;
mod time;
pub mod tokens;

pub use self::floor::Floor;
pub use self::idempotency::Applicant;
pub use self::inspect::Inspect;
pub use crate::codec::described::SelfDescribing;
pub use crate::codec::{DecodeError, Parts, UnsupportedVersion, Version, Versions};
pub use active::Active;
pub use caller::CallerId;
pub use history::{HistoryId, InvalidHistoryId, Position};
pub use idempotency::{
    IDEMPOTENCY_ENTRIES_MAX, IDEMPOTENCY_KEY_BYTES_MAX, IDEMPOTENCY_RETENTION, IdempotencyKey,
    InvalidIdempotencyKey,
};
pub use proposal::{Applied, COMMAND_BYTES_MAX, COMPARISON_KEY, Outcome, Proposal};
pub use replicated::{Applying, EntryResult, Replicated};
pub use since::{Since, hash_in_form, lasting_hash};
pub(crate) use time::STAMP_MAX_MICROS;
pub use time::{CLOCK_MAX_MICROS, Timestamp};
pub use tokens::{TOKENS_MAX, Token};

/// Default quota of a node's state: 2 GiB, which is also the limit of a snapshot. That is room
/// for more than ten million partitions of the metadata.
pub const QUOTA_BYTES: u64 = 2 << 30;

/// A deterministic state machine.
///
/// Cloning must be cheap: a node clones the state for its readers after each batch of commands. For
/// large states, use persistent collections such as those of the crates `imbl` and `rpds`.
///
/// # Encoding
///
/// Commands, outputs and states are encoded with [postcard](https://docs.rs/postcard). The serde
/// attributes `flatten`, `untagged`, `tag` and `skip_serializing_if` therefore need
/// [`SelfDescribing`]. A node stores no value that it cannot read back. A state may contain a
/// `HashMap` or a `HashSet`, but `apply` must not depend on their order.
///
/// # Versions
///
/// To change a machine that is in use, raise [`VERSION`](Self::VERSION), and mark what is new:
///
/// | change | mark |
/// |---|---|
/// | a field of the state, a command or an output | the attribute [`Since`] |
/// | a command | append the variant, and name it in [`version_of`](Self::version_of) |
/// | a rule | a new field of the state, which [`upgrade_to`](Self::upgrade_to) sets |
///
/// The new program behaves like the old one until `Node::upgrade`
/// activates its version.
///
/// ```
/// # use yakt_base as yakt;
/// use serde::{Deserialize, Serialize};
/// use yakt::machine::{Machine, Replicated, Since, Timestamp};
///
/// #[derive(Clone, Default, Serialize, Deserialize)]
/// struct Sum {
///     total: u64,
///     #[serde(with = "Since::<2>")]
///     largest: Option<u64>,
/// }
///
/// impl Machine for Sum {
///     const VERSION: u32 = 2;
///     type Command = u64;
///     type Output = ();
///
///     fn apply(&mut self, _now: Timestamp, number: &u64) {
///         self.total += number;
///         self.largest = self.largest.map(|largest| largest.max(*number));
///     }
///
///     fn upgrade_to(&mut self, _now: Timestamp, _version: u32) {
///         self.largest = Some(0);
///     }
/// }
///
/// let mut sum = Replicated::<Sum>::at_version(1);
/// sum.run(Timestamp::ZERO, &9);
/// sum.upgrade(Timestamp::ZERO, 2);
/// sum.run(Timestamp::ZERO, &5);
/// assert_eq!((sum.total, sum.largest), (14, Some(5)));
/// ```
pub trait Machine: Snapshot + Clone + Default + Send + Sync + 'static {
    /// The newest version of this machine. A new cluster starts with it.
    const VERSION: u32 = 1;

    /// The oldest version whose rules this machine still has. Raise it only when no cluster and no
    /// backup needs the earlier ones.
    const OLDEST_VERSION: u32 = 1;

    /// The first version of this machine that reads the callers of commands and queries: see
    /// [`apply_as`](Self::apply_as). A new service sets `Some(1)`. A service that is in use raises
    /// its [`VERSION`](Self::VERSION), and names that version.
    ///
    /// From that version on, each caller also has its own idempotency keys.
    const CALLER_SINCE: Option<u32> = None;

    /// Treats each command and each output as a whole like a field with [`SelfDescribing`].
    const SELF_DESCRIBING: bool = false;

    /// Whether fuzzing covers the reader of snapshots. A large snapshot is then not read back, and
    /// each state has only one valid encoding.
    #[doc(hidden)]
    const HAS_TESTED_SNAPSHOTS: bool = false;

    /// With a floor, the cluster activates versions by itself.
    #[doc(hidden)]
    const FLOOR: Option<Floor> = None;

    /// Replaces the encoding of commands that serde derives.
    #[doc(hidden)]
    const ENCODING: Option<command::Encoding<Self::Command>> = None;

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

    /// Like [`apply`](Self::apply), for a command of a client. The log stores the `caller`, so the
    /// rules of `apply` hold here, too. It needs [`CALLER_SINCE`](Self::CALLER_SINCE).
    ///
    /// A command has a caller if it is proposed by the handler of an HTTP request, also by your own
    /// routes. Other commands, such as timers and the results of effects, go to `apply`. A
    /// command with a caller is applied in one part.
    ///
    /// ```
    /// # use yakt_base as yakt;
    /// use yakt::access::AccessRole;
    /// use yakt::machine::{CallerId, Machine, Timestamp};
    ///
    /// /// A name that belongs to the first caller.
    /// #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
    /// struct Name { text: String, owner: Option<String> }
    ///
    /// impl Machine for Name {
    ///     const CALLER_SINCE: Option<u32> = Some(1);
    ///     type Command = String;
    ///     type Output = bool;
    ///
    ///     fn apply(&mut self, _: Timestamp, text: &String) -> bool {
    ///         self.text.clone_from(text);
    ///         true
    ///     }
    ///
    ///     fn apply_as(&mut self, now: Timestamp, caller: &CallerId<Self>, text: &String) -> bool {
    ///         let owner = self.owner.get_or_insert_with(|| caller.name().to_owned());
    ///         owner == caller.name() && self.apply(now, text)
    ///     }
    /// }
    ///
    /// let [alice, bob] = ["alice", "bob"].map(|name| CallerId::new(name, AccessRole::Write));
    /// let mut name = Name::default();
    /// assert!(name.apply_as(Timestamp::ZERO, &alice, &"mine".to_owned()));
    /// assert!(!name.apply_as(Timestamp::ZERO, &bob, &"no, mine".to_owned()));
    /// ```
    fn apply_as(
        &mut self,
        now: Timestamp,
        caller: &CallerId<Self>,
        command: &Self::Command,
    ) -> Self::Output {
        let _ = caller;
        self.apply(now, command)
    }

    /// Like [`apply`](Self::apply), but may leave a part of the work for later.
    ///
    /// Implement this method if a command can take longer than a few milliseconds. Between the
    /// parts, the node does other work, such as sending heartbeats. Until the last part is done,
    /// readers see the state before the command, and no other command is applied.
    fn begin(&mut self, now: Timestamp, command: &Self::Command) -> Progress<Self> {
        Progress::Done(self.apply(now, command))
    }

    /// Whether [`apply`](Self::apply) takes less than about a millisecond for `command`.
    ///
    /// A node then calls `apply` on the state that its readers see, and makes them wait meanwhile.
    /// It clones the state only if a reader still holds it. So return true if a clone is expensive.
    fn is_brief(&self, command: &Self::Command) -> bool {
        let _ = command;
        false
    }

    /// The version that introduced `command`. It is refused until that version is active.
    fn version_of(command: &Self::Command) -> u32 {
        let _ = command;
        1
    }

    /// The owner of the idempotency key of `command`, if the command names its sender.
    #[doc(hidden)]
    fn applicant<'a>(&self, command: &'a Self::Command) -> Option<Applicant<'a>> {
        let _ = command;
        None
    }

    /// Converts the state from the previous version to `version`, at the log entry that activates
    /// it. A new cluster passes through all versions with its empty state. The rules of
    /// [`apply`](Self::apply) hold here, too.
    fn upgrade_to(&mut self, now: Timestamp, version: u32) {
        let _ = (now, version);
    }

    /// Called at one log entry after a restore or a recovery. Clients may have
    /// received outputs of commands that are now lost. So skip ahead in counters whose values must
    /// never be used twice. This is a rule of the machine, so changing it needs a new version.
    ///
    /// If this method changes nothing, the commands `restore` and `recover` say so, and need a
    /// confirmation.
    fn resume_after_loss(&mut self, now: Timestamp) {
        let _ = now;
    }

    /// Gets the Raft term of the command that is applied next.
    #[doc(hidden)]
    fn note_command_term(&mut self, term: u64) {
        let _ = term;
    }

    /// Called after [`upgrade_to`](Self::upgrade_to), unless the cluster is new.
    #[doc(hidden)]
    fn note_upgrade(&mut self, now: Timestamp, before: Version, after: Version) {
        let _ = (now, before, after);
    }

    /// The reason why the cluster must not activate a version by itself now.
    #[doc(hidden)]
    fn upgrade_obstacle(&self) -> Option<&'static str> {
        None
    }

    /// The code of the refusal in the encoded `output`, if hashes must cover only that code.
    #[doc(hidden)]
    fn hashed_refusal(&self, output: &[u8]) -> Option<u32> {
        let _ = output;
        None
    }

    /// Reads a snapshot of format 1, or returns the empty state for `None`.
    #[doc(hidden)]
    fn predecessor(
        snapshot: Option<&[u8]>,
    ) -> Result<Box<dyn predecessor::Predecessor>, DecodeError> {
        let _ = snapshot;
        Err(predecessor::unsupported::<Self>().into())
    }

    /// The number of objects in the state. A node takes a snapshot after max(`RaftOptions::snapshot_entries`,
    /// objects / 4) log entries, so that a large state is not written too often.
    fn object_count(&self) -> usize {
        0
    }

    /// A counter of the objects that commands have created, changed or deleted. Implement it if one
    /// command can change thousands of them.
    ///
    /// A restart repeats all work since the last snapshot. So a node also takes a snapshot soon
    /// after this counter has grown by max(250,000, objects / 4). The counter is no rule of the
    /// machine, and need not be in a snapshot.
    fn work_done(&self) -> u64 {
        0
    }

    /// The approximate size of the state in memory, in bytes. With
    /// [`growth_bytes`](Self::growth_bytes), it subjects the machine to the
    /// quota. Neither method is a rule of the machine, so
    /// changing them needs no new version.
    ///
    /// The leader asks every few thousand commands, and for each command when the quota is nearly
    /// used up. So this should take well under a millisecond.
    ///
    /// ```
    /// # use yakt_base as yakt;
    /// use serde::{Deserialize, Serialize};
    /// use yakt::machine::{Machine, Timestamp};
    ///
    /// #[derive(Clone, Default, Serialize, Deserialize)]
    /// struct Text(String);
    ///
    /// impl Machine for Text {
    ///     /// Appends a text, or clears the state.
    ///     type Command = Option<String>;
    ///     type Output = ();
    ///
    ///     fn apply(&mut self, _now: Timestamp, more: &Option<String>) {
    ///         match more {
    ///             Some(more) => self.0.push_str(more),
    ///             None => self.0.clear(),
    ///         }
    ///     }
    ///
    ///     fn state_bytes(&self) -> u64 {
    ///         self.0.len() as u64
    ///     }
    ///
    ///     fn growth_bytes(&self, more: &Option<String>) -> u64 {
    ///         more.as_ref().map_or(0, |more| more.len() as u64)
    ///     }
    /// }
    /// ```
    fn state_bytes(&self) -> u64 {
        0
    }

    /// The most that `command` can add to [`state_bytes`](Self::state_bytes). Other commands may be
    /// applied before it.
    ///
    /// The quota never refuses a command with a growth of 0. Return 0 for commands that delete, and
    /// for those that a full service needs to keep running.
    fn growth_bytes(&self, command: &Self::Command) -> u64 {
        let _ = command;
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
/// # use yakt_base as yakt;
/// use yakt::machine::{DecodeError, Parts, Snapshot, Timestamp};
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
