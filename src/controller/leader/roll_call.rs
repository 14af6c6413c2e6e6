//! Finds the brokers that send a heartbeat from now on.
//!
//! A dead broker stays active until its session ends. Its silence proves nothing either, because a new
//! leader begins to count it anew. So the leader counts heartbeats, and the caller compares two counts
//! of one term. The heartbeats of a Kafka broker count only while it keeps up with the metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use yakt_cluster::env::Env;
use yakt_cluster::node::{Node, ReadError, Term};
use yakt_metadata::{BrokerId, RecordOffset, State};

use super::{Answer, Request, ask, expiring};

/// The number of heartbeats in one term, by broker and broker epoch.
pub(super) type Beats = BTreeMap<(BrokerId, RecordOffset), u64>;

#[derive(Default)]
pub(crate) struct RollCall {
    last: Option<(Term, Beats)>,
    heard: BTreeSet<(BrokerId, RecordOffset)>,
}

impl RollCall {
    /// Asks the leader for its counts.
    pub(crate) async fn listen<E: Env>(
        &mut self,
        node: &Node<E, State>,
        limit: Duration,
    ) -> Result<(), ReadError> {
        let Answer::Beats(term, beats) = ask(node, &Request::Beats, limit).await? else {
            return Err(ReadError::NoLeader);
        };
        self.note(term, beats);
        Ok(())
    }

    fn note(&mut self, term: Term, beats: Beats) {
        if let Some((_, last)) = self.last.as_ref().filter(|(known, _)| *known == term) {
            let grown = beats.iter().filter(|(it, count)| *count > last.get(it).unwrap_or(&0));
            self.heard.extend(grown.map(|(broker, _)| *broker));
        }
        self.last = Some((term, beats));
    }

    /// The unfenced brokers with a session that were not heard since the first count.
    pub(crate) fn unheard(&self, state: &State) -> BTreeSet<BrokerId> {
        let all = expiring(state).map(|(it, _)| (it.broker_id, it.broker_epoch));
        all.filter(|it| !self.heard.contains(it)).map(|(id, _)| id).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_count_that_grows_within_a_term_shows_life() {
        let (mut call, broker) = (RollCall::default(), (BrokerId::MIN, RecordOffset::ZERO));
        for (term, count, is_heard) in [(1, 5, false), (1, 5, false), (2, 9, false), (2, 10, true)]
        {
            call.note(term, [(broker, count)].into());
            assert_eq!(call.heard.contains(&broker), is_heard, "{term} {count}");
        }
    }
}
