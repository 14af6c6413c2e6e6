//! A command with its author.

use std::borrow::Borrow;

use serde::Serialize;
use yakt_base::author::Author;
use yakt_base::codec::{DecodeError, Parts};

use super::Command;

/// The author follows the bytes of the command, so no command contains another one. Version 3.
#[derive(Serialize)]
pub struct Signed<C: Borrow<Command>, A: Borrow<Author>>(pub C, pub A);

impl Command {
    /// Reads a command, and its author if it is [`Signed`].
    pub fn read(parts: &mut Parts<'_>) -> Result<(Self, Option<Author>), DecodeError> {
        Ok((parts.take()?, (!parts.is_empty()).then(|| parts.take()).transpose()?))
    }
}
