//! A command with its author.

use std::borrow::Borrow;

use serde::Serialize;

use super::Command;
use crate::audit::Author;
use crate::codec::{DecodeError, Parts};

/// The author follows the bytes of the command, so no command contains another one. Version 3.
#[derive(Serialize)]
pub(crate) struct Signed<C: Borrow<Command>, A: Borrow<Author>>(pub(crate) C, pub(crate) A);

impl Command {
    /// Reads a command, and its author if it is [`Signed`].
    pub(crate) fn read(parts: &mut Parts<'_>) -> Result<(Self, Option<Author>), DecodeError> {
        Ok((parts.take()?, (!parts.is_empty()).then(|| parts.take()).transpose()?))
    }
}
