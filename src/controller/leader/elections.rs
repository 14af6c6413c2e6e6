//! The elections that the controller holds by itself, as KRaft's `ReplicationControlManager` does.
//!
//! One command, a *round*, names at most [`ELECTIONS_MAX`] partitions. A full round is followed by
//! the next one after a short pause.

use std::time::Duration;

use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::{Node, Term};
use yakt_metadata::limits::ELECTIONS_MAX;
use yakt_metadata::{Command, ElectLeaders, Election, PartitionId, State, Uuid, Vacancy};

use super::CHANGE_LIMIT;
use super::comparison::{AutomaticElections, Comparer};

/// A waiting search notices a change of its interval after at most this time.
const SETTINGS_INTERVAL: Duration = Duration::from_secs(1);

/// Pause between two searches where logs are compared. Kafka holds most of these elections immediately.
const COMPARING_INTERVAL: Duration = Duration::from_millis(200);

/// Pause after a full round, in which other commands are applied. Kafka uses the same.
const ROUND_PAUSE: Duration = Duration::from_millis(10);

/// Number of partitions that are examined before other tasks run.
const EXAMINED_MAX: usize = 4_000;

/// Number of partitions that the log line of a round names.
const NAMED_MAX: usize = 10;

/// A topic's UUID and the number of one of its partitions.
type Key = (Uuid, PartitionId);

/// Pause between two searches for partitions whose preferred leader could lead. `None` for never.
fn balance_interval(state: &State) -> Option<Duration> {
    let seconds =
        state.configs_in_force().controller_number("leader.imbalance.check.interval.seconds");
    seconds.filter(|_| state.configs_in_force().rebalances_leaders()).map(Duration::from_secs)
}

/// Pause between two searches for leaderless partitions that allow an unclean election. Kafka's
/// default is five minutes. It is a second here, because an index makes the search cheap.
fn unclean_interval(state: &State) -> Option<Duration> {
    if state.kafka().is_some() {
        return Some(COMPARING_INTERVAL);
    }
    let millis = state.configs_in_force().controller_number("unclean.leader.election.interval.ms");
    millis.map(Duration::from_millis)
}

/// Waits for an `interval` that may change meanwhile.
async fn wait<E: Env>(node: &Node<E, State>, interval: fn(&State) -> Option<Duration>) {
    let begun = rt::now::<E>();
    loop {
        let interval = node
            .image()
            .filter(|it| it.state.check_arrivals().is_ok())
            .and_then(|image| interval(&image.state));
        let left = interval.unwrap_or(Duration::MAX).saturating_sub(rt::now::<E>() - begun);
        if left.is_zero() {
            return;
        }
        rt::sleep::<E>(left.min(SETTINGS_INTERVAL)).await;
    }
}

/// Moves leaderships back to the preferred leaders, by default every five minutes. Never returns.
pub(super) async fn restore_preferred_leaders<E: Env>(node: &Node<E, State>, term: Term) {
    loop {
        wait(node, balance_interval).await;
        let Some(image) = node.image() else { continue };
        let is_on =
            || node.image().is_some_and(|now| now.state.configs_in_force().rebalances_leaders());
        elect_preferred_leaders(node, term, &image.state, |_| true, is_on).await;
    }
}

/// Elects the preferred leader of each partition that `is_meant`, while `is_on`. Returns whether
/// all rounds were applied.
pub(crate) async fn elect_preferred_leaders<E: Env>(
    node: &Node<E, State>,
    term: Term,
    state: &State,
    is_meant: impl Fn(&Key) -> bool + Sync,
    is_on: impl Fn() -> bool,
) -> bool {
    // One search serves all rounds. The machine skips a partition that has changed since.
    let mut search = state.unbalanced_partitions().map(|found| found.filter(&is_meant));
    loop {
        let round = next_round(&mut search).await;
        if round.is_empty() {
            return true;
        }
        if !is_on() || !hold(node, term, Election::Preferred, round).await {
            return false;
        }
        rt::sleep::<E>(ROUND_PAUSE).await;
    }
}

/// Elects leaders for the leaderless partitions that allow an unclean election. Never returns.
pub(super) async fn elect_unclean_leaders<E: Env>(
    node: &Node<E, State>,
    term: Term,
    comparer: &Comparer,
) {
    let mut comparing = AutomaticElections::new(node, term, comparer);
    let (mut has_more, mut searched, mut reported) = (false, None, None);
    loop {
        if std::mem::take(&mut has_more) {
            rt::sleep::<E>(ROUND_PAUSE).await;
        } else {
            wait(node, unclean_interval).await;
        }
        let Some(image) = node.image() else { continue };
        // Fencings and operators cause unclean elections too, so the warning follows the counter.
        let total = image.state.election_counts().unclean;
        if let Some(earlier) = reported.replace(total).filter(|earlier| *earlier < total) {
            let partitions = total - earlier;
            tracing::warn!(partitions, "unclean elections chose replicas that may lack records");
        }
        // Another rule, or the dismissal of a witness, writes no record.
        let state = &image.state;
        let position =
            Some((state.next_offset(), state.election_rule(), state.witnesses().count()));
        if searched == position {
            continue;
        }
        if image.state.kafka().is_some() {
            let is_done = Box::pin(comparing.hold(&image.state)).await;
            searched = position.filter(|_| is_done);
            continue;
        }
        // Each round has its own search, because the machine does not check the topic's config.
        let round = next_round(&mut Vacancy::unclean_candidates(&image.state)).await;
        let is_full = round.len() == ELECTIONS_MAX;
        if round.is_empty() {
            searched = position;
        } else if hold(node, term, Election::Unclean, round).await && is_full {
            has_more = true;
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
    let change = Command::ElectLeaders(ElectLeaders { partitions: round, election });
    let Ok(outcome) = node.propose_in(term, &change.into(), CHANGE_LIMIT).await else {
        return false;
    };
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
