//! The audit log: refusals, and requests for changes. It has no header, query or body.

use std::ops::Sub;
use std::time::Duration;

use axum::http::{Method, StatusCode};
use yakt_base::access::{AccessRole, TOKEN_PREFIX};

use super::principal::Principal;
use crate::quiet::Refusals;

/// Largest number of logged characters of a path.
const PATH_CHARS_MAX: usize = 300;

/// The facts of one request that the log may show.
pub(super) struct Entry<'a> {
    pub(super) address: &'a str,
    pub(super) method: &'a Method,
    pub(super) path: &'a str,
}

impl Entry<'_> {
    /// The path, without a token that a user has pasted into it.
    fn path(&self) -> String {
        let is_secret = |(at, _): &(usize, &str)| {
            let rest = self.path[at + TOKEN_PREFIX.len()..].bytes();
            rest.take_while(u8::is_ascii_hexdigit).count() >= 32
        };
        let end = self.path.match_indices(TOKEN_PREFIX).find(is_secret).map(|(at, _)| at);
        self.path[..end.unwrap_or(self.path.len())].chars().take(PATH_CHARS_MAX).collect()
    }

    pub(super) fn log_change(&self, principal: &Principal, status: StatusCode) {
        let (caller, address, method) = (principal.name(), self.address, self.method.as_str());
        let sender = if principal.role() == AccessRole::Admin { "an admin" } else { "a client" };
        tracing::info!(target: "yakt::audit", caller, address, method, path = self.path(), status = status.as_u16(), "request of {sender}");
    }

    /// A repeated refusal is counted, and logged twice a minute.
    pub(super) fn log_refusal<I: Copy + Sub<I, Output = Duration>>(
        &self,
        (refusals, now): (&Refusals<I>, I),
        caller: &str,
        reason: &str,
    ) {
        let (address, method, path) = (self.address, self.method.as_str(), self.path());
        let noted = refusals.note(now, format!("{address} {caller} {method} {path} {reason}"));
        if let Some(omitted_lines) = noted {
            tracing::warn!(target: "yakt::audit", caller, address, method, path, reason, omitted_lines, "refused a request");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_in_a_path_is_not_logged() {
        let shown = |path: &str| Entry { address: "", method: &Method::GET, path }.path();
        assert_eq!(shown(&format!("/yakt_a/yakt_{}", "0f".repeat(32))), "/yakt_a/");
        assert_eq!(shown("/delete_topic/yakt_abc"), "/delete_topic/yakt_abc");
    }
}
