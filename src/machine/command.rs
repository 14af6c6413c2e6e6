//! The bytes of commands and outputs.
//!
//! | first byte | content |
//! |---|---|
//! | 4 | a command or an output of the machine, in the form of its version 1 |
//! | 5 | a [`Label`], then the command, output or extension that it announces |
//!
//! A value is labelled with the latest version whose fields it contains, and not with the active
//! version. So a value without new fields has the same bytes in every version.

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::since::in_form;
use super::tokens::TokenChange;
use super::{Extension, Machine, Proposal, Version, Versions, predecessor};
use crate::codec::{self, DecodeError, Parts};

/// The first byte of a labelled value.
const LABELLED: u8 = 5;

/// The start of a value of format 5.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Label {
    /// A command or an output follows, in the form of this version of the machine.
    Machine(u32),
    /// Raises the active version. A state without a permanent id takes this one.
    Activate { version: Version, permanent_id: Uuid },
    /// The cluster continues from a backup or from one survivor, in format 5 or later.
    Resume { permanent_id: Uuid },
    /// A member reports its versions to another one, and asks for theirs. This is never in the log.
    Probe { directory: Uuid, versions: Versions },
    /// An [`Extension`] follows, in the form of this version of the machine.
    Extension(u32),
    /// A [`TokenChange`] follows.
    Tokens,
}

impl Label {
    /// A command that consists of this label.
    pub(crate) fn encode(self) -> Bytes {
        codec::encode_as(LABELLED, &self).into()
    }

    /// The label of `bytes`, if they have one that this release knows.
    pub(crate) fn of(bytes: &[u8]) -> Option<Self> {
        Parts::of_format(LABELLED, bytes)?.take().ok()
    }

    /// The parts of `bytes` after this label.
    fn rest_of(self, bytes: &[u8]) -> Result<Parts<'_>, DecodeError> {
        let mut parts = Parts::of_format(LABELLED, bytes)
            .ok_or_else(|| DecodeError::corrupt(format!("{self:?} has no format")))?;
        parts.take::<Self>()?;
        Ok(parts)
    }

    /// The active version after this command, if it was `active` before.
    pub(crate) fn raise(self, active: Version) -> Version {
        match self {
            Self::Activate { version, .. } => active.raised_to(version),
            Self::Resume { .. } => active.raised_to(Version::new(LABELLED, active.machine)),
            Self::Machine(_) | Self::Probe { .. } | Self::Extension(_) | Self::Tokens => active,
        }
    }
}

/// A decoded [`Proposal`].
pub(crate) enum Instruction<M: Machine> {
    Tick,
    Command(M::Command),
    Extension(Box<dyn Extension<M>>),
    /// [`Label::Activate`] or [`Label::Resume`].
    Library(Label),
    Tokens(TokenChange),
}

impl<M: Machine> Instruction<M> {
    pub(crate) fn of(proposal: &Proposal) -> Result<Self, DecodeError> {
        proposal.command.as_deref().map_or(Ok(Self::Tick), Self::decode)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        match Label::of(bytes) {
            Some(label @ (Label::Activate { .. } | Label::Resume { .. })) => {
                Ok(Self::Library(label))
            }
            Some(Label::Extension(version)) => {
                Versions::of::<M>().check(Version::new(LABELLED, version.max(M::VERSION)))?;
                decode_extension(version, bytes, M::read_extension).map(Self::Extension)
            }
            Some(label @ Label::Tokens) => {
                let mut parts = label.rest_of(bytes)?;
                let change = parts.take()?;
                parts.end().map(|()| Self::Tokens(change))
            }
            _ => decode::<M, _>(bytes).map(Self::Command),
        }
    }

    /// See [`Machine::growth_bytes`].
    pub(crate) fn growth_bytes(&self, machine: &M) -> u64 {
        match self {
            Self::Command(command) => machine.growth_bytes(command),
            Self::Extension(extension) => extension.growth_bytes(machine),
            Self::Tick | Self::Library(_) | Self::Tokens(_) => 0,
        }
    }

    /// Whether it is applied in one short step.
    pub(crate) fn is_brief(&self, machine: &M) -> bool {
        match self {
            Self::Tick | Self::Tokens(_) => true,
            Self::Command(command) => machine.is_brief(command),
            Self::Extension(extension) => extension.is_brief(machine),
            Self::Library(_) => false,
        }
    }
}

/// Encodes `command` for a cluster whose machine has the version `active`.
///
/// # Errors
///
/// The later version that the command needs.
pub(crate) fn encode_command<M: Machine>(command: &M::Command, active: u32) -> Result<Bytes, u32> {
    let introduced = M::version_of(command);
    let (bytes, lost) = encode(command, active, introduced);
    let needed = lost.unwrap_or(1).max(introduced);
    if needed > active { Err(needed) } else { Ok(bytes) }
}

/// Like [`encode_command`], for an extension.
pub(crate) fn encode_extension<M: Machine>(
    extension: &(impl Extension<M> + Serialize),
    active: u32,
) -> Result<Bytes, u32> {
    let (plain, form) = in_form(active, || codec::encode_versioned(extension));
    // Version 1 may be stored in format 4, which has no labels.
    let introduced = extension.version().max(2);
    match form.lost.unwrap_or(1).max(introduced) {
        needed if needed > active => Err(needed),
        _ => {
            let label = Label::Extension(form.written.max(introduced));
            Ok([&label.encode(), &plain[1..]].concat().into())
        }
    }
}

/// Decodes `bytes`, which have the label of an extension of this `version`.
pub(crate) fn decode_extension<'a, T>(
    version: u32,
    bytes: &'a [u8],
    read: impl FnOnce(&mut Parts<'a>) -> Result<T, DecodeError>,
) -> Result<T, DecodeError> {
    let mut parts = Label::Extension(version).rest_of(bytes)?;
    let extension = in_form(version, || read(&mut parts)).0?;
    parts.end().map(|()| extension)
}

/// Encodes `change`, for a cluster of format 5 or later.
#[cfg_attr(not(feature = "http"), allow(dead_code, reason = "only HTTP has tokens"))]
pub(crate) fn encode_tokens(change: &TokenChange) -> Bytes {
    codec::encode_as(LABELLED, &(Label::Tokens, change)).into()
}

/// Encodes `value` without the fields of versions after `active`. Its label is `oldest` or later.
/// Also returns the latest version of a field whose value was lost.
pub(super) fn encode(value: &impl Serialize, active: u32, oldest: u32) -> (Bytes, Option<u32>) {
    let (plain, form) = in_form(active, || codec::encode_versioned(value));
    let bytes = match form.written.max(oldest) {
        ..=1 => plain,
        version => [&Label::Machine(version).encode(), &plain[1..]].concat(),
    };
    (bytes.into(), form.lost)
}

/// Decodes a command or an output of the machine `M`.
pub(crate) fn decode<M: Machine, T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    let (version, mut parts) = match Parts::of_format(LABELLED, bytes) {
        None if predecessor::owns(bytes) => return Err(predecessor::unsupported::<M>().into()),
        None => (1, Parts::of(bytes)?),
        Some(mut parts) => match parts.take() {
            Ok(Label::Machine(version)) => (version, parts),
            Ok(label) => return Err(DecodeError::corrupt(format!("{label:?} is no command"))),
            Err(_) => return Err(DecodeError::NewerVersion { found: LABELLED }),
        },
    };
    if version > M::VERSION {
        Versions::of::<M>().check(Version::new(LABELLED, version))?;
    }
    let value = in_form(version, || parts.take()).0?;
    parts.end()?;
    Ok(value)
}
