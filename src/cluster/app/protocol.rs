//! The names and times on which the routes and the client agree.

use std::time::Duration;

use axum::http::StatusCode;
use yakt_base::codec::round_trip::Verified;
use yakt_base::machine::Machine;
use yakt_base::machine::command::{Unfit, verify_command};

use crate::http::Code;

pub(crate) const PROPOSE: &str = "/propose";
pub(crate) const QUERY: &str = "/query";
pub(crate) const FOLLOW: &str = "/follow";
pub(crate) const EVENTS: &str = "/events";

/// The position after which a stream of [`EVENTS`] resumes. Browsers send it by themselves.
pub(crate) const LAST_EVENT_HEADER: &str = "last-event-id";

pub(super) const TOO_OLD: Code = Code::new(
    "position_too_old",
    StatusCode::GONE,
    "The service has dropped the events after the position.",
);

pub(super) const OTHER_HISTORY: Code = Code::new(
    "other_history",
    StatusCode::GONE,
    "The position is from another cluster, or from the history that a restore has lost.",
);

/// The version of the machine that a command needs. Without it, an older program would ignore the
/// command's new fields, and apply the rest.
pub(crate) const VERSION_HEADER: &str = "yakt-version";

/// The event of [`FOLLOW`] whose data is an answer.
pub(crate) const ANSWER_EVENT: &str = "answer";

/// A node proves this often that a stream is current, and sends a comment to say so.
pub(crate) const PROOF_PAUSE: Duration = Duration::from_secs(3);

/// That comment.
pub(crate) const PROOF: &str = ":\n\n";

/// The version that `command` needs, and its encoding there. Later programs get the same result.
pub(crate) fn oldest_form<M: Machine>(command: &M::Command) -> Result<(u32, Verified), String> {
    let mut version = 1;
    loop {
        match verify_command::<M>(command, version) {
            Ok(verified) => return Ok((version, verified)),
            Err(Unfit::TooNew(needed)) => version = needed,
            Err(Unfit::Unreadable(reason)) => return Err(reason),
        }
    }
}
