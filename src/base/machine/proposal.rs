//! The entries of the replicated log that concern the state machine, and their answers.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::caller::Source;
use super::{IdempotencyKey, Machine, Timestamp, command};
use crate::codec::DecodeError;

/// Largest size of an encoded command, in bytes.
pub const COMMAND_BYTES_MAX: usize = 120 << 10;

/// The key of a tick at which all nodes hash their states. Other ticks have no key.
pub const COMPARISON_KEY: &str = "compare";

/// The part of a log entry that the state machine receives.
///
/// The command is kept as bytes, because the Raft layer stores and sends it without knowing its
/// type.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// The proposing leader's reading of cluster time.
    /// [`Replicated::apply`](super::Replicated::apply) derives the stamp from it.
    pub clock: Timestamp,
    /// With a key, a retry of this command does not take effect again.
    pub key: Option<IdempotencyKey>,
    /// The encoded command. `None` is a tick, which only moves cluster time forward (`KRaft`'s
    /// `NoOpRecord`, KIP-835).
    pub command: Option<Bytes>,
}

/// A command may contain secrets, and openraft can log entries.
impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Proposal")
            .field("clock", &self.clock)
            .field("key", &self.key)
            .field("command_bytes", &self.command.as_ref().map(Bytes::len))
            .finish()
    }
}

impl Proposal {
    /// Proposes `command` of the machine `M`.
    pub fn new<M: Machine>(
        clock: Timestamp,
        key: Option<IdempotencyKey>,
        command: &M::Command,
    ) -> Self {
        Self { clock, key, command: Some(command::encode_unverified::<M>(command)) }
    }

    /// The command for the machine `M`. `None` for a tick, and for an entry of the library itself,
    /// such as an upgrade.
    ///
    /// # Errors
    ///
    /// When the bytes do not encode a command of `M`.
    pub fn decode<M: Machine>(&self) -> Result<Option<M::Command>, DecodeError> {
        Ok(match command::Instruction::<M>::of(self)? {
            command::Instruction::Command(command)
            | command::Instruction::Attributed(_, command) => Some(command),
            _ => None,
        })
    }

    /// The source of the command, if its label names one.
    pub(super) fn source(&self) -> Option<Source> {
        Some(command::caller_label(self.command.as_deref()?)?.ok()?.0)
    }

    /// The name and the role of the client that sent the command, if the entry has them.
    #[cfg(feature = "inspect")]
    pub fn caller(&self) -> Option<(String, crate::access::AccessRole)> {
        match self.source()? {
            Source::Service => None,
            Source::Client(caller) => Some((caller.name.to_string(), caller.role)),
        }
    }

    /// The index of the entry that this one skips.
    #[doc(hidden)]
    pub fn skips(&self) -> Option<u64> {
        match command::Label::of(self.command.as_deref()?)? {
            command::Label::Skip { index } => Some(index),
            _ => None,
        }
    }

    /// Whether this is a tick with [`COMPARISON_KEY`].
    #[doc(hidden)]
    pub fn asks_for_comparison(&self) -> bool {
        self.command.is_none() && self.key.as_ref().is_some_and(|it| it.key() == COMPARISON_KEY)
    }

    /// Proposes to move cluster time forward.
    #[must_use]
    #[doc(hidden)]
    pub const fn tick(clock: Timestamp) -> Self {
        Self { clock, key: None, command: None }
    }
}

/// The answer to a [`Proposal`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    /// The proposal's stamp. It is later than the stamps of all earlier proposals, including
    /// refused ones.
    pub stamp: Timestamp,
    /// The result.
    pub outcome: Outcome,
}

/// The result of a [`Proposal`].
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The proposal was a tick, or an entry of the library itself.
    Ticked,
    /// The machine's encoded output. For a retry, the output of the first attempt.
    Output(Bytes),
    /// An earlier request used the idempotency key with other content. The command was not applied.
    KeyReused,
}

impl fmt::Debug for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ticked => f.write_str("Ticked"),
            Self::Output(bytes) => write!(f, "Output({} bytes)", bytes.len()),
            Self::KeyReused => f.write_str("KeyReused"),
        }
    }
}

impl Applied {
    /// The output of the machine `M`. A retry returns the output of the first attempt. `None` for a
    /// tick and for a reused key.
    ///
    /// # Errors
    ///
    /// When the bytes do not encode an output of `M`, for example because a newer release wrote
    /// them.
    pub fn output<M: Machine>(&self) -> Result<Option<M::Output>, DecodeError> {
        match &self.outcome {
            Outcome::Output(bytes) => command::decode::<M, _>(bytes).map(Some),
            Outcome::Ticked | Outcome::KeyReused => Ok(None),
        }
    }
}
