//! The elections that the controller holds by itself, as KRaft's `ReplicationControlManager` does.
//!
//! One command, a *round*, names at most [`ELECTIONS_MAX`] partitions. A full round is followed by
//! the next one after a short pause.

use std::time::Duration;

use super::CHANGE_LIMIT;
use crate::env::{Env, rt};
use crate::kraft::metadata::limits::ELECTIONS_MAX;
use crate::kraft::metadata::{Change, ElectLeaders, Election, PartitionId, State, Uuid};
use crate::node::Node;
use crate::raft::Term;

/// Pause between two searches for partitions whose preferred leader could lead: Kafka's default of
/// `leader.imbalance.check.interval.seconds`.
const BALANCE_INTERVAL: Duration = Duration::from_mins(5);

/// Pause between two searches for leaderless partitions that allow an unclean election. Kafka waits
/// five minutes, but an index makes the search cheap here.
const UNCLEAN_INTERVAL: Duration = Duration::from_secs(1);

/// Pause after a full round, in which other commands are applied. Kafka uses the same.
const ROUND_PAUSE: Duration = Duration::from_millis(10);

/// Number of partitions that are examined before other tasks run.
const EXAMINED_MAX: usize = 4_000;

/// Number of partitions that the log line of a round names.
const NAMED_MAX: usize = 10;

/// A topic's UUID and the number of one of its partitions.
type Key = (Uuid, PartitionId);

/// Moves leaderships back to the preferred leaders, every five minutes. Never returns.
pub(super) async fn restore_preferred_leaders<E: Env>(node: &Node<E, State>, term: Term) {
    loop {
        rt::sleep::<E>(BALANCE_INTERVAL).await;
        let Some(image) = node.image() else { continue };
        // One search serves all rounds. The machine skips a partition that has changed since.
        let mut search = image.state.unbalanced_partitions();
        loop {
            let round = next_round(&mut search).await;
            let is_full = round.len() == ELECTIONS_MAX;
            if !hold(node, term, Election::Preferred, round).await || !is_full {
                break;
            }
            rt::sleep::<E>(ROUND_PAUSE).await;
        }
    }
}

/// Elects leaders for the leaderless partitions that allow an unclean election. Never returns.
pub(super) async fn elect_unclean_leaders<E: Env>(node: &Node<E, State>, term: Term) {
    let (mut pause, mut searched, mut reported) = (UNCLEAN_INTERVAL, None, None);
    loop {
        rt::sleep::<E>(std::mem::replace(&mut pause, UNCLEAN_INTERVAL)).await;
        let Some(image) = node.image() else { continue };
        // Fencings and operators cause unclean elections too, so the warning follows the counter.
        let total = image.state.election_counts().unclean;
        if let Some(earlier) = reported.replace(total).filter(|earlier| *earlier < total) {
            let partitions = total - earlier;
            tracing::warn!(partitions, "unclean elections chose replicas that may lack records");
        }
        let position = Some((image.state.next_offset(), image.state.active_version()));
        if searched == position {
            continue;
        }
        // Each round has its own search, because the machine does not check the topic's config.
        let round = next_round(&mut image.state.unclean_candidates()).await;
        let is_full = round.len() == ELECTIONS_MAX;
        if round.is_empty() {
            searched = position;
        } else if hold(node, term, Election::Unclean, round).await && is_full {
            pause = ROUND_PAUSE;
        }
    }
}

/// The next partitions that `search` finds, in order. `search` yields `None` for each partition
/// that needs no election.
async fn next_round(search: &mut (impl Iterator<Item = Option<Key>> + Send)) -> Vec<Key> {
    let mut round = Vec::new();
    for (number, found) in search.enumerate() {
        round.extend(found);
        if round.len() == ELECTIONS_MAX {
            break;
        }
        if number % EXAMINED_MAX == EXAMINED_MAX - 1 {
            rt::yield_now().await;
        }
    }
    round
}

/// Proposes one round, and logs it. Returns whether it was applied. The next search finds the
/// partitions of a failed round again.
async fn hold<E: Env>(
    node: &Node<E, State>,
    term: Term,
    election: Election,
    round: Vec<Key>,
) -> bool {
    let Some(image) = node.image().filter(|_| !round.is_empty()) else { return false };
    let name = |(topic, id): &Key| Some(format!("{}-{id}", image.state.topic(topic)?.fields.name));
    let first = round.iter().take(NAMED_MAX).filter_map(name).collect::<Vec<_>>().join(",");
    let partitions = round.len();
    drop(image);
    let change = Change::ElectLeaders(ElectLeaders { partitions: round, election });
    let Ok(outcome) = node.propose_in(term, &change, CHANGE_LIMIT).await else { return false };
    if outcome.is_ok() {
        let kind = if election == Election::Preferred { "preferred" } else { "unclean" };
        tracing::info!(partitions, %first, "held a round of {kind} elections");
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_search_continues_where_a_full_round_ended() {
        let key = |id: u32| (Uuid::nil(), PartitionId::try_from(id).unwrap());
        let mut search = (0..25_000).map(|id| (id % 10 == 0).then(|| key(id)));
        for (first, len) in
            [(Some(0), 1_000), (Some(10_000), 1_000), (Some(20_000), 500), (None, 0)]
        {
            let round = next_round(&mut search).await;
            assert_eq!((round.first().copied(), round.len()), (first.map(key), len));
        }
    }
}
