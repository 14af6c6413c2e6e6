//! The time limits of a Kafka broker's heartbeat.
//!
//! The fencing of a broker with 2.5 million replicas is committed in a millisecond, and applied in
//! seconds. Kafka's protocol reports a heartbeat without an answer as `NOT_CONTROLLER`, although
//! the leader is healthy. So a heartbeat waits for as long as the leader applies committed
//! commands. A change that is not committed ends at its usual limit.

use std::time::Duration;

use yakt_cluster::env::Env;
use yakt_cluster::env::rt::{self, Select2};
use yakt_cluster::node::Node;
use yakt_metadata::State;

/// Longest wait of a heartbeat. A slow core changes five million partitions in half of this time.
const WAIT_MAX: Duration = Duration::from_mins(1);

/// A wait ends when the leader was idle at this many looks in a row. After the last applied
/// command, the answer then has half of its limit for the proof of the leadership.
const IDLE_LOOKS: u32 = 2;

/// Runs `work`, which gets its own time limit. Returns `None` after `limit`, unless this node leads
/// in Kafka mode, and is still applying commands. `on_delay` is called at each look that finds it
/// so.
pub(super) async fn patiently<E: Env, F: Future<Output: Send> + Send>(
    node: &Node<E, State>,
    limit: Duration,
    on_delay: impl Fn() + Send + Sync,
    work: impl FnOnce(Duration) -> F + Send,
) -> Option<F::Output> {
    if node.image().is_none_or(|image| image.state.kafka().is_none()) {
        return Some(work(limit).await);
    }
    let is_busy = || {
        let is_busy = node.leading_term().is_some() && node.has_unapplied_commits();
        if is_busy {
            on_delay();
        }
        is_busy
    };
    until_idle::<E, _>(limit, is_busy, work(WAIT_MAX)).await
}

/// The output of `work`. `None` once `is_busy` has been false for `limit`.
async fn until_idle<E: Env, F: Future + Send>(
    limit: Duration,
    mut is_busy: impl FnMut() -> bool + Send,
    work: F,
) -> Option<F::Output> {
    let idling = async move {
        let mut looks = 0;
        while looks < IDLE_LOOKS {
            rt::sleep::<E>(limit / IDLE_LOOKS).await;
            looks = if is_busy() { 0 } else { looks + 1 };
        }
    };
    match rt::race::<E, _, _>(work, idling).await {
        Select2::First(output) => Some(output),
        Select2::Second(()) => None,
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::Notify;
    use yakt_cluster::env::TokioEnv;

    use super::*;

    /// The leader is busy at the first `busy` looks, and the answer comes after the look
    /// `answered`. Returns whether the answer was awaited, and the number of looks.
    async fn wait(busy: u32, answered: u32) -> (bool, u32) {
        let (answer, mut looks) = (Notify::new(), 0);
        let is_busy = || {
            looks += 1;
            if looks == answered {
                answer.notify_one();
            }
            looks <= busy
        };
        let limit = Duration::from_millis(2);
        let output = until_idle::<TokioEnv, _>(limit, is_busy, answer.notified()).await;
        (output.is_some(), looks)
    }

    #[tokio::test]
    async fn a_heartbeat_outlasts_its_limit_while_the_leader_applies_commands() {
        assert!(wait(u32::MAX, 10 * IDLE_LOOKS).await.0);
    }

    #[tokio::test]
    async fn a_heartbeat_ends_one_limit_after_the_last_applied_command() {
        assert_eq!(wait(0, 0).await, (false, IDLE_LOOKS));
        assert_eq!(wait(7, 0).await, (false, 7 + IDLE_LOOKS));
    }
}
