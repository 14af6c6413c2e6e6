//! The bytes of commands and outputs.
//!
//! | first byte | content |
//! |---|---|
//! | 0 | a [`NoOutput`] |
//! | 4 | a command or an output of the machine, in the form of its version 1 |
//! | 5 | a [`Label`], then the command or the output that it announces |
//!
//! A value is labelled with the latest version whose fields it contains, and not with the active
//! version. So a value without new fields has the same bytes in every version.

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::caller::Source;
use super::evidence::EvidenceChange;
use super::since::in_form;
use super::tokens::TokenChange;
use super::{Applicant, Machine, Proposal, Version, Versions, predecessor};
use crate::caught::catch_bug;
use crate::codec::described::{BEYOND, Described, Describing};
use crate::codec::mode::tagging_if;
use crate::codec::round_trip::{self, Verified, name_of};
use crate::codec::{self, DecodeError, Parts};

/// The first byte of a labelled value.
const LABELLED: u8 = 5;

/// The start of a value of format 5.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Label {
    /// A command or an output follows, in the form of this version of the machine.
    Machine(u32),
    /// Raises the active version. A state without a permanent id takes this one.
    Activate { version: Version, permanent_id: Uuid },
    /// The cluster continues from a backup or from one survivor, in format 5 or later.
    Resume { permanent_id: Uuid },
    /// A member reports its versions to another one, and asks for theirs. This is never in the log.
    Probe { directory: Uuid, versions: Versions },
    /// Like `Machine`, for a second list of commands. Only an own [`Encoding`] has one.
    Extension(u32),
    /// A [`TokenChange`] follows.
    Tokens,
    /// The entry at `index` counts as never applied. Format 6.
    Skip { index: u64 },
    /// A [`Source`] follows, and then a whole command with its own first byte. Format 6.
    Caller,
    /// Adds or dismisses evidence. Format 7.
    Evidence(EvidenceChange),
}

/// Stands in the place of an output. Earlier releases read it as an unknown outcome.
#[derive(Debug, Serialize, Deserialize)]
pub enum NoOutput {
    /// The command was applied, but its output cannot be read back, for this reason.
    Unreadable(String),
    /// An operator has skipped the command.
    Skipped,
}

impl NoOutput {
    pub(super) fn encode(&self) -> Bytes {
        codec::encode_as(0, self).into()
    }

    pub fn of(output: &[u8]) -> Option<Self> {
        Parts::of_format(0, output)?.take().ok()
    }
}

/// A machine's own encoding of its commands.
pub struct Encoding<C> {
    /// Encodes a command for a cluster whose machine has this version.
    pub encode: fn(&C, u32) -> Result<Bytes, Unfit>,
    pub decode: fn(&[u8]) -> Result<C, DecodeError>,
}

/// The reason why a command must not enter the log.
#[derive(Debug, PartialEq, Eq)]
pub enum Unfit {
    /// It needs this later version.
    TooNew(u32),
    /// It cannot be read back, for this reason.
    Unreadable(String),
}

impl Label {
    /// A command that consists of this label.
    pub fn encode(self) -> Bytes {
        codec::encode_as(LABELLED, &self).into()
    }

    /// The label of `bytes`, if they have one that this release knows.
    pub fn of(bytes: &[u8]) -> Option<Self> {
        Parts::of_format(LABELLED, bytes)?.take().ok()
    }

    /// The change in `bytes`, which have this label.
    pub(super) fn token_change(self, bytes: &[u8]) -> Result<Option<TokenChange>, DecodeError> {
        if self != Self::Tokens {
            return Ok(None);
        }
        let mut parts = Parts::of_format(LABELLED, bytes)
            .ok_or_else(|| DecodeError::corrupt(format!("{self:?} has no format")))?;
        parts.take::<Self>()?;
        let change = parts.take()?;
        parts.end().map(|()| Some(change))
    }

    /// The active version after this command, if it was `active` before.
    pub(crate) fn raise(self, active: Version) -> Version {
        match self {
            Self::Activate { version, .. } => active.raised_to(version),
            Self::Resume { .. } => active.raised_to(Version::new(LABELLED, active.machine)),
            Self::Machine(_)
            | Self::Probe { .. }
            | Self::Extension(_)
            | Self::Tokens
            | Self::Skip { .. }
            | Self::Caller
            | Self::Evidence(_) => active,
        }
    }
}

/// A decoded [`Proposal`].
pub enum Instruction<M: Machine> {
    Tick,
    Command(M::Command),
    /// A command with [`Label::Caller`].
    Attributed(Source, M::Command),
    /// [`Label::Activate`], [`Label::Resume`], [`Label::Skip`] or [`Label::Evidence`].
    Library(Label),
    Tokens(TokenChange),
}

impl<M: Machine> Instruction<M> {
    pub fn of(proposal: &Proposal) -> Result<Self, DecodeError> {
        proposal.command.as_deref().map_or(Ok(Self::Tick), Self::decode)
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        if let Some((source, command)) = caller_label(bytes).transpose()? {
            if M::CALLER_SINCE.is_none() {
                let reason = "the command has a caller, but the machine sets no `CALLER_SINCE`";
                return Err(DecodeError::corrupt(reason));
            }
            return decode::<M, _>(command).map(|command| Self::Attributed(source, command));
        }
        match Label::of(bytes) {
            Some(
                label @ (Label::Activate { .. }
                | Label::Resume { .. }
                | Label::Skip { .. }
                | Label::Evidence(_)),
            ) => Ok(Self::Library(label)),
            Some(label @ Label::Tokens) => {
                Ok(label.token_change(bytes)?.map_or(Self::Tick, Self::Tokens))
            }
            _ => M::ENCODING
                .map_or_else(|| decode::<M, _>(bytes), |own| (own.decode)(bytes))
                .map(Self::Command),
        }
    }

    /// The source of the command, if its entry names one.
    pub(super) const fn source(&self) -> Option<&Source> {
        if let Self::Attributed(source, _) = self { Some(source) } else { None }
    }

    /// See [`Machine::applicant`].
    pub(super) fn applicant(&self, machine: &M) -> Option<Applicant<'_>> {
        if let Self::Command(command) = self { machine.applicant(command) } else { None }
    }

    /// See [`Machine::growth_bytes`].
    pub fn growth_bytes(&self, machine: &M) -> u64 {
        match self {
            Self::Command(command) | Self::Attributed(_, command) => machine.growth_bytes(command),
            Self::Tick | Self::Library(_) | Self::Tokens(_) => 0,
        }
    }

    /// Whether it is applied in one short step.
    pub fn is_brief(&self, machine: &M) -> bool {
        match self {
            Self::Tick | Self::Tokens(_) => true,
            Self::Command(command) | Self::Attributed(_, command) => machine.is_brief(command),
            Self::Library(_) => false,
        }
    }
}

impl Source {
    /// `command` with [`Label::Caller`] and this source in front.
    pub fn label(&self, command: &[u8]) -> Bytes {
        [&codec::encode_as(LABELLED, &(Label::Caller, self)), command].concat().into()
    }
}

/// The source and the command in `bytes`, if they have [`Label::Caller`].
pub(super) fn caller_label(bytes: &[u8]) -> Option<Result<(Source, &[u8]), DecodeError>> {
    Label::of(bytes).filter(|label| *label == Label::Caller)?;
    // The label is two bytes.
    let parts = postcard::take_from_bytes(bytes.get(2..)?);
    Some(parts.map_err(|error| DecodeError::corrupt(format!("the caller of a command: {error}"))))
}

/// Encodes `command` for a cluster whose machine has the version `active`.
pub fn encode_command<M: Machine>(command: &M::Command, active: u32) -> Result<Bytes, Unfit> {
    match M::ENCODING {
        Some(own) => (own.encode)(command, active),
        None => verify_command::<M>(command, active).map(|verified| verified.bytes.into()),
    }
}

/// Like [`encode_command`] for a derived encoding, with the fingerprint.
pub fn verify_command<M: Machine>(command: &M::Command, active: u32) -> Result<Verified, Unfit> {
    let introduced = catch_bug(|| M::version_of(command))
        .map_err(|panic| Unfit::Unreadable(format!("`version_of` panics: {panic}")))?;
    let (verified, lost) = verify::<M, _>(command, active, introduced);
    match lost.unwrap_or(1).max(introduced) {
        needed if needed > active => Err(Unfit::TooNew(needed)),
        _ => verified.map_err(Unfit::Unreadable),
    }
}

/// Encodes the `value` of an own [`Encoding`], which the version `introduced` has added. This checks
/// only that no field is left out. Version 1 has no `label`.
pub fn encode_own(
    value: &impl Serialize,
    label: fn(u32) -> Label,
    introduced: u32,
    active: u32,
) -> Result<Bytes, Unfit> {
    let (plain, form) = in_form(active, || tagging_if(false, || round_trip::write_whole(value)));
    let plain = plain
        .map_err(|cause| Unfit::Unreadable(format!("the command cannot be read back: {cause}")))?;
    match form.lost.unwrap_or(1).max(introduced) {
        needed if needed > active => Err(Unfit::TooNew(needed)),
        _ => Ok(labelled(plain, label, form.written.max(introduced)).into()),
    }
}

/// Encodes `change`, for a cluster of format 5 or later.
pub fn encode_tokens(change: &TokenChange) -> Bytes {
    codec::encode_as(LABELLED, &(Label::Tokens, change)).into()
}

/// Encodes `value` without the fields of versions after `active`. Its label is `oldest` or later.
/// Also returns the latest version of a field whose value was lost.
pub(super) fn verify<M: Machine, T: Serialize + DeserializeOwned>(
    value: &T,
    active: u32,
    oldest: u32,
) -> (Result<Verified, String>, Option<u32>) {
    let attempt = || {
        if M::SELF_DESCRIBING {
            round_trip::verify(&Describing(value), &round_trip::read::<Described<T>>)
        } else {
            round_trip::verify(value, &round_trip::read::<T>)
        }
    };
    let (verified, form) = tagging_if(false, || in_form(active, attempt));
    let cure = if M::SELF_DESCRIBING || verified.as_ref().is_err_and(|it| it.starts_with(BEYOND)) {
        "Use a value that JSON can hold"
    } else {
        "Remove the cause, or set `Machine::SELF_DESCRIBING`"
    };
    let verified = match verified {
        Ok(it) => Ok(Verified {
            bytes: labelled(it.bytes, Label::Machine, form.written.max(oldest)),
            ..it
        }),
        Err(cause) => Err(format!("`{}` cannot be read back: {cause}. {cure}", name_of::<T>())),
    };
    (verified, form.lost)
}

/// Encodes `command` at the newest version, without reading it back.
pub(super) fn encode_unverified<M: Machine>(command: &M::Command) -> Bytes {
    if let Some(own) = M::ENCODING {
        return (own.encode)(command, M::VERSION).expect("the newest version has every command");
    }
    let (plain, form) = in_form(M::VERSION, || {
        if M::SELF_DESCRIBING {
            codec::encode_versioned(&Describing(command))
        } else {
            codec::encode_versioned(command)
        }
    });
    let bytes = labelled(plain, Label::Machine, form.written.max(M::version_of(command)));
    if M::CALLER_SINCE.is_some() { Source::Service.label(&bytes) } else { bytes.into() }
}

fn labelled(plain: Vec<u8>, label: fn(u32) -> Label, version: u32) -> Vec<u8> {
    if version <= 1 { plain } else { [&label(version).encode(), &plain[1..]].concat() }
}

/// Decodes a command or an output of the machine `M`.
pub fn decode<M: Machine, T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    decode_with::<M, _>(bytes, |parts| {
        if M::SELF_DESCRIBING { parts.take().map(|Described(it)| it) } else { parts.take() }
    })
}

/// Lets `read` decode the value after the label of `bytes`, in the form of the label's version.
pub fn decode_with<M: Machine, T>(
    bytes: &[u8],
    read: impl FnOnce(&mut Parts<'_>) -> Result<T, DecodeError>,
) -> Result<T, DecodeError> {
    if let Some(NoOutput::Unreadable(reason)) = NoOutput::of(bytes) {
        return Err(DecodeError::corrupt(reason));
    }
    let (version, mut parts) = match Parts::of_format(LABELLED, bytes) {
        None if predecessor::owns(bytes) => return Err(predecessor::unsupported::<M>().into()),
        None => (1, Parts::of(bytes)?),
        Some(mut parts) => match parts.take() {
            Ok(Label::Machine(version)) => (version, parts),
            Ok(Label::Extension(version)) if M::ENCODING.is_some() => (version, parts),
            Ok(label) => return Err(DecodeError::corrupt(format!("{label:?} is no command"))),
            Err(_) => return Err(DecodeError::NewerVersion { found: LABELLED }),
        },
    };
    if version > M::VERSION {
        Versions::of::<M>().check(Version::new(LABELLED, version))?;
    }
    let value = in_form(version, || read(&mut parts)).0?;
    parts.end()?;
    Ok(value)
}
