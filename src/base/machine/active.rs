//! The active version of a state, and how a log entry raises it.
//!
//! Every log begins at [`Version::FIRST`], because logs of release 0.2.0 do. The first command of a
//! new cluster activates the newest version. So a node that replays a log from its first entry
//! passes through the same versions, at the same entries, as all other nodes did.
//!
//! A snapshot is written in the version that is active *in the state that it contains*:
//!
//! | first byte | then |
//! |---|---|
//! | 4 | the state, at [`Version::FIRST`] |
//! | 5 to 7 | the version of the machine, the permanent id, the index of the last upgrade or skip, the state |
//!
//! Later formats also continue with the version of the machine, so that a refusal can name it.

use uuid::Uuid;

use super::command::{Instruction, Label};
use super::evidence::EvidenceList;
use super::since::in_form;
use super::{Machine, Replicated, Timestamp, Version, Versions, predecessor};
use crate::codec::{self, DecodeError, Encoded, FORMAT_VERSION, Parts, UnsupportedVersion};

/// The part of a state that concerns versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Active {
    pub version: Version,
    /// Nil in format 4.
    pub permanent_id: Uuid,
    /// The index of the entry that last raised the version of the machine, or that skipped
    /// another one. Nodes purge their logs up to it. 0 if there is none.
    pub since: u64,
}

impl Active {
    pub const FIRST: Self = Self::at(Version::FIRST);

    const fn at(version: Version) -> Self {
        Self { version, permanent_id: Uuid::nil(), since: 0 }
    }

    /// The fields between the first byte of a snapshot and its state. Format 4 has none.
    pub(super) fn written(self) -> Option<(u32, Uuid, u64)> {
        let fields = (self.version.machine, self.permanent_id, self.since);
        (self.version.format > FORMAT_VERSION).then_some(fields)
    }

    /// Reads the start of a snapshot, for a program that supports `supported`. Returns the rest.
    pub fn read(bytes: Encoded<'_>, supported: Versions) -> Result<(Self, Parts<'_>), DecodeError> {
        let mut parts = bytes.parts();
        let format = match parts.take_bytes(1).unwrap_or_default() {
            &[format] if format > FORMAT_VERSION => format,
            start => {
                Parts::of(start)?;
                return Ok((Self::FIRST, parts));
            }
        };
        let version = Version::new(format, parts.take()?);
        supported.check(version)?;
        let (permanent_id, since) = parts.take()?;
        Ok((Self { version, permanent_id, since }, parts))
    }

    /// Takes the version and the permanent id from a command of the library.
    pub fn note(&mut self, label: Label) {
        self.version = label.raise(self.version);
        if let Label::Activate { permanent_id, .. } | Label::Resume { permanent_id } = label
            && self.permanent_id.is_nil()
            && self.version.format > FORMAT_VERSION
        {
            self.permanent_id = permanent_id;
        }
    }

    /// `None` in format 4.
    pub fn permanent_id(self) -> Option<Uuid> {
        Some(self.permanent_id).filter(|id| !id.is_nil())
    }
}

impl Versions {
    /// The versions that a program with the machine `M` supports.
    pub const fn of<M: Machine>() -> Self {
        const {
            assert!(
                1 <= M::OLDEST_VERSION && M::OLDEST_VERSION <= M::VERSION,
                "the OLDEST_VERSION of a machine must be from 1 to its VERSION"
            );
            assert!(
                match M::CALLER_SINCE {
                    Some(since) => 1 <= since && since <= M::VERSION,
                    None => true,
                },
                "the CALLER_SINCE of a machine must be from 1 to its VERSION"
            );
        }
        let mut versions = Self::FIRST;
        versions.oldest.machine = M::OLDEST_VERSION;
        versions.newest = Version::new(Version::FORMAT_NEWEST, M::VERSION);
        versions
    }
}

impl<M: Machine> Replicated<M> {
    /// The empty state of a cluster that was founded at version `machine` of `M`. Tests use it to
    /// apply commands under earlier rules, and then call [`upgrade`](Self::upgrade).
    ///
    /// # Panics
    ///
    /// When `M` does not support this version.
    pub fn at_version(machine: u32) -> Self {
        let mut state = Self::before_log();
        state.upgrade(Timestamp::ZERO, machine);
        state
    }

    /// Activates version `machine` of `M`, as the log entry of an upgrade does. For tests.
    ///
    /// # Panics
    ///
    /// When `M` does not support this version.
    pub fn upgrade(&mut self, clock: Timestamp, machine: u32) {
        let version = if machine == 1 { Version::FIRST } else { Version::new(5, machine) };
        let label = Label::Activate { version, permanent_id: Uuid::nil() };
        let proposal = super::Proposal { clock, key: None, command: Some(label.encode()) };
        if let Err(error) = self.apply(&proposal) {
            panic!("cannot activate version {machine}: {error}");
        }
    }

    /// The state before the first entry of any log.
    #[doc(hidden)]
    pub fn before_log() -> Self {
        let mut state = Self { active: Some(Active::FIRST), ..Self::default() };
        if M::VERSION > M::OLDEST_VERSION {
            // The program of the oldest version had no later fields, whatever `default` sets.
            let (oldest, _) = in_form(M::OLDEST_VERSION, || {
                let bytes = codec::encode_versioned(&state.machine.written());
                M::read(&mut Parts::of(&bytes)?, Timestamp::ZERO)
            });
            state.machine = oldest.expect("a machine can read its empty state");
        }
        state
    }

    /// A state at the newest version, as if the entry 1 of term 1 had produced `machine` at `stamp`.
    /// It has the tokens of `former`, and continues its cluster time.
    #[doc(hidden)]
    pub fn around(machine: M, stamp: Timestamp, permanent_id: Uuid, former: Option<&Self>) -> Self {
        let last_stamp = former.map_or(stamp, |it| it.last_stamp.max(stamp)).next();
        let active = Some(Active { permanent_id, ..Active::at(Versions::of::<M>().newest) });
        let tokens = former.map(|it| it.tokens.clone()).unwrap_or_default();
        let mut state = Self { last_stamp, machine, tokens, active, ..Self::default() };
        state.note_entry(1, 1);
        state.history.note(Timestamp::ZERO, last_stamp);
        state
    }

    #[doc(hidden)]
    pub fn active(&self) -> Active {
        let newest = Versions::of::<M>().newest;
        self.active.unwrap_or(if M::VERSION == 1 { Active::FIRST } else { Active::at(newest) })
    }

    /// The active version. A [default](Default) state has the newest version of its machine.
    pub fn active_version(&self) -> Version {
        self.active().version
    }

    /// Checks that a program with the range `supported` can apply `instruction` to this state.
    #[doc(hidden)]
    pub fn check_version(
        &self,
        instruction: &Instruction<M>,
        supported: Versions,
    ) -> Result<(), UnsupportedVersion> {
        let active = self.active_version();
        supported.check(match instruction {
            Instruction::Library(label) => label.raise(active),
            _ => active,
        })
    }

    /// Applies a command of the library. `is_first` says that no command came before it.
    pub(super) fn obey(&mut self, label: Label, now: Timestamp, is_first: bool) {
        let mut active = self.active();
        let before = active.version;
        active.note(label);
        for version in (before.machine.max(M::OLDEST_VERSION)..=active.version.machine).skip(1) {
            self.machine.upgrade_to(now, version);
            active.since = if is_first { 0 } else { self.index };
        }
        if active.version != before && !is_first {
            self.machine.note_upgrade(now, before, active.version);
        }
        if matches!(label, Label::Skip { .. }) {
            active.since = self.index;
        }
        self.active = Some(active);
        self.note_evidence(label);
        if matches!(label, Label::Resume { .. }) {
            self.machine.resume_after_loss(now);
        }
    }

    /// Applies `label` to the evidence. With a restore or a recovery, the operator has chosen a state.
    pub(super) fn note_evidence(&mut self, label: Label) {
        match label {
            Label::Evidence(change) => self.evidence.apply(change),
            Label::Resume { .. } => self.evidence = EvidenceList::default(),
            _ => {}
        }
    }

    /// Reads the start of a snapshot of this machine.
    pub(super) fn read_active(bytes: Encoded<'_>) -> Result<(Active, Parts<'_>), DecodeError> {
        if bytes.format() == Some(predecessor::FORMAT) {
            return Err(predecessor::unsupported::<M>().into());
        }
        let (active, parts) = Active::read(bytes, Versions::of::<M>())?;
        Versions::of::<M>().check(active.version)?;
        Ok((active, parts))
    }
}
