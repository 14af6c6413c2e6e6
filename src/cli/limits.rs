//! The process's limit on open file descriptors, and the connections that fit below it.

use yakt_cluster::http::{FAREWELLS_MAX, RESERVED_CONNECTIONS};
use yakt_cluster::node::ConnectionLimits;

/// Descriptors reserved for uses other than accepted connections. The reserve covers about a dozen
/// log files, the snapshot's file, and up to five connections to each of a dozen peers. The
/// standard streams and the runtime also need some.
const RESERVE: usize = 128;

/// The minimum allowance of HTTP connections, however low the descriptor limit is. A node that
/// accepts no HTTP connections would be useless.
const HTTP_MIN: usize = 16;

/// The minimum allowance of peer connections, however low the descriptor limit is. It covers five
/// connections from each of six peers.
const RAFT_MIN: usize = 32;

/// Raises the soft descriptor limit to the hard limit, and returns connection limits that fit
/// within it. Warns if they are lower than `wanted`. Lowers those of a `further` listener to at
/// most a quarter of the limit.
pub(super) fn connections(
    wanted: ConnectionLimits,
    further: Option<&mut usize>,
) -> ConnectionLimits {
    let Some(descriptors) = raise() else { return wanted };
    let further_wanted = further.as_deref().copied().unwrap_or(0);
    let further_allowed = further_wanted.min(descriptors / 4);
    if let Some(further) = further {
        *further = further_allowed;
    }
    let limits = fit(wanted, descriptors - further_allowed);
    let needed = needed(wanted).saturating_add(further_wanted);
    if limits != wanted || further_allowed < further_wanted {
        tracing::warn!(
            descriptors,
            needed,
            http = limits.http,
            raft = limits.raft,
            "the limit on file descriptors is low, so this node accepts fewer connections; raise \
             the hard limit (ulimit -Hn)"
        );
    }
    limits
}

/// Tries to raise the soft limit, and returns the resulting limit. `None` when there is no limit,
/// and on systems other than Linux.
#[cfg(target_os = "linux")]
fn raise() -> Option<usize> {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let mut limit = getrlimit(Resource::Nofile);
    let soft = limit.current;
    limit.current = limit.maximum;
    let reached = match setrlimit(Resource::Nofile, limit) {
        Ok(()) => limit.maximum,
        Err(error) => {
            tracing::warn!(%error, "cannot raise the limit on file descriptors");
            soft
        }
    };
    reached.map(|limit| usize::try_from(limit).unwrap_or(usize::MAX))
}

#[cfg(not(target_os = "linux"))]
fn raise() -> Option<usize> {
    None
}

/// The number of descriptors needed for `limits`, including the reserve.
fn needed(limits: ConnectionLimits) -> usize {
    limits.http + limits.raft + RESERVED_CONNECTIONS + FAREWELLS_MAX + RESERVE
}

/// The connections that fit below a limit of `descriptors`. Peers come first: they take a quarter
/// of the unreserved descriptors, but at least [`RAFT_MIN`] and at most the `wanted` number.
fn fit(wanted: ConnectionLimits, descriptors: usize) -> ConnectionLimits {
    let room = descriptors.saturating_sub(RESERVED_CONNECTIONS + FAREWELLS_MAX + RESERVE);
    let mut limits = wanted;
    limits.raft = wanted.raft.min((room / 4).max(RAFT_MIN));
    limits.http = wanted.http.min(room.saturating_sub(limits.raft).max(HTTP_MIN));
    limits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_stay_below_the_limit_with_a_reserve() {
        let fit = |descriptors| fit(ConnectionLimits::default(), descriptors);
        assert_eq!(fit(usize::MAX), ConnectionLimits::default());
        assert_eq!(fit(needed(ConnectionLimits::default())), ConnectionLimits::default());
        let least = fit(0);
        assert_eq!((least.http, least.raft), (HTTP_MIN, RAFT_MIN));
        for descriptors in needed(least)..5_000 {
            assert!(needed(fit(descriptors)) <= descriptors, "{descriptors}");
        }
        assert_eq!((fit(1_024).http, fit(1_024).raft), (640, 128));
    }
}
