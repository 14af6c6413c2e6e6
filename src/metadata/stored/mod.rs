//! The bytes of commands, replies and records in the log. No other module knows them.
//!
//! Every release must read them, and a node writes them for the previous release during a rolling
//! upgrade. So a number in these files never changes. `docs/reference/formats.md` describes the
//! bytes, and `state::snapshot` has those of the state.

mod command;
mod record;
mod reply;

pub(crate) use self::command::{decode, encode};
pub(crate) use self::reply::refusal_in;
