//! A new leader that no broker reaches passes the lead on before it fences.
//!
//! The brokers may all be dead, so the passing must end. Each leader first notes itself in the replicated
//! state. A noted node passes again only from an address that fails to one that works. The first
//! heartbeat at any leader clears the notes. Say that
//! node 2 of three has a wrong address, and that all brokers die as it is elected:
//!
//! | leader | noted before | it waits for | then |
//! |---|---|---|---|
//! | 2 | none | two failed attempts of its peers | passes to 1 |
//! | 1 | 2 | one session | passes to 3 |
//! | 3 | 1, 2 | one session | has no successor, and fences |

use std::collections::BTreeSet;

use yakt_cluster::env::Env;
use yakt_cluster::node::{NodeId, ServiceFuture, Term};
use yakt_metadata::{Command, RegisterBrokerRecord, State};

use super::Reachability;
use crate::leader::{CHANGE_LIMIT, FencingGuard};

/// Whether the brokers are expected at the leader. During a switch and after a restore, their silence has
/// other causes and other rules.
fn expects_brokers(state: &State) -> bool {
    let Some(kafka) = state.kafka() else { return false };
    let is_late = |it: &RegisterBrokerRecord| {
        it.is_active()
            && (kafka.is_lost(it.broker_epoch)
                || kafka.succession.takeover.missing.contains(&it.broker_id))
    };
    state.check_arrivals().is_ok()
        && !kafka.succession.is_muted
        && !state.brokers().any(|it| is_late(&it.fields))
}

/// The running `voters` to which the leader `own` may pass, given the `noted` nodes and those whose
/// addresses are `failing`.
fn successors(
    own: NodeId,
    voters: &BTreeSet<NodeId>,
    noted: &BTreeSet<NodeId>,
    failing: &BTreeSet<NodeId>,
) -> Vec<NodeId> {
    let working = voters - failing;
    let untried = &working - noted;
    match (failing.contains(&own), noted.contains(&own)) {
        // The round must not end here.
        (true, _) if !working.is_empty() => {
            untried.iter().chain(working.intersection(noted)).copied().collect()
        }
        (_, true) => Vec::new(),
        // A firewall between the nodes says nothing about the brokers.
        (true, false) => voters.difference(noted).copied().collect(),
        (false, false) => untried.into_iter().collect(),
    }
}

impl<E: Env> Reachability<E> {
    /// Ends a round that has found the brokers, and leaves a lead whose address is known to be wrong.
    pub(super) async fn review_lead(&self, term: Term) {
        let has_notes =
            self.local.node().image().is_some_and(|it| !it.state.unreached_nodes().is_empty());
        if self.is_reached() && has_notes {
            // The next review repeats a failed note.
            self.note_unreached(term, None).await;
            return;
        }
        let failing = self.doubtful_addresses();
        let has_better = self.observed(|seen| seen.news.keys().any(|id| !failing.contains_key(id)));
        if self.has_wrong_address() && has_better {
            self.keeps_lead(term).await;
        }
    }

    async fn note_unreached(&self, term: Term, node: Option<NodeId>) -> bool {
        let change = Command::NoteUnreached(node);
        matches!(self.local.node().propose_in(term, &change.into(), CHANGE_LIMIT).await, Ok(Ok(_)))
    }

    /// Passes the lead on if the round allows that. False if it has, or if the caller must ask again.
    async fn keeps_lead(&self, term: Term) -> bool {
        let (_alone, node) = (self.passing.lock().await, self.local.node());
        let view = node.image().filter(|it| !self.is_reached() && expects_brokers(&it.state));
        let Some(noted) = view.map(|it| it.state.unreached_nodes().clone()) else { return true };
        self.try_addresses_now().await;
        let runs = |id: &NodeId| {
            self.observed(|seen| seen.news.contains_key(id) && seen.attempts.contains_key(id))
        };
        let voters =
            node.status().nodes.iter().filter(|it| it.voter).map(|it| it.id).filter(runs).collect();
        let successors = successors(
            node.id(),
            &voters,
            &noted,
            &self.doubtful_addresses().into_keys().collect(),
        );
        if successors.is_empty() || self.is_reached() {
            return true;
        }
        if !self.note_unreached(term, Some(node.id())).await {
            return false;
        }
        for to in successors {
            tracing::warn!(
                to,
                addr = self.local.options().addr,
                "no broker reaches this leader, so it passes the lead on"
            );
            match node.transfer_leader(to).await {
                Err(error) if node.leading_term() == Some(term) => {
                    tracing::warn!(%error, "cannot pass the lead on");
                }
                _ => return false,
            }
        }
        true
    }
}

impl<E: Env> FencingGuard for Reachability<E> {
    fn allows_fencing(&self, term: Term) -> ServiceFuture<'_, bool> {
        Box::pin(self.keeps_lead(term))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_tries_each_node_once_and_ends_at_a_working_address() {
        let next = |noted: &[NodeId], failing: &[NodeId]| {
            successors(
                1,
                &[2, 3].into(),
                &noted.iter().copied().collect(),
                &failing.iter().copied().collect(),
            )
        };
        assert_eq!(next(&[], &[]), [2, 3]);
        assert_eq!(next(&[], &[2]), [3]);
        assert_eq!(next(&[3], &[2]), [0; 0]);
        assert_eq!(next(&[], &[2, 3]), [0; 0]);
        assert_eq!(next(&[2], &[1]), [3, 2]);
        assert_eq!(next(&[2, 3], &[1, 2]), [3]);
        assert_eq!(next(&[2], &[1, 2, 3]), [3]);
        assert_eq!(next(&[1], &[]), [0; 0]);
        assert_eq!(next(&[1], &[1, 2, 3]), [0; 0]);
        assert_eq!(next(&[1, 2, 3], &[1, 2]), [3]);
    }
}
