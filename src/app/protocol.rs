//! The names and times on which the routes and the client agree.

use std::time::Duration;

pub(crate) const PROPOSE: &str = "/propose";
pub(crate) const QUERY: &str = "/query";
pub(crate) const FOLLOW: &str = "/follow";

/// The version of the machine that a command needs. Without it, an older program would ignore the
/// command's new fields, and apply the rest.
pub(crate) const VERSION_HEADER: &str = "yakt-version";

/// The event of [`FOLLOW`] whose data is an answer.
pub(crate) const ANSWER_EVENT: &str = "answer";

/// A node proves this often that a followed answer is current, and sends a comment to say so.
pub(crate) const PROOF_PAUSE: Duration = Duration::from_secs(3);
