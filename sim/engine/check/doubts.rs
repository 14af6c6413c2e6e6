//! A process starts *in doubt*: another one may run on a copy of its directory. Until it has ruled
//! that out, it does not vote, stand for election, confirm a leader or acknowledge entries.
//!
//! Only a real copy makes such an act harmful, but this checker forbids it at every start.

use std::collections::{BTreeMap, BTreeSet};

use yakt_cluster::node::NodeId;
use yakt_cluster::raft::observe::{Message, Step};

use super::proofs::confirms;

/// The nodes in doubt, each with the numbers of the messages that were sent to its process.
#[derive(Debug, Default)]
pub(super) struct DoubtCheck(BTreeMap<NodeId, BTreeSet<u64>>);

impl DoubtCheck {
    pub(super) fn started(&mut self, node: NodeId) {
        self.0.insert(node, BTreeSet::new());
    }

    pub(super) fn contains(&self, node: NodeId) -> bool {
        self.0.contains_key(&node)
    }

    /// `follows` says that `node` has stored a ballot for another node. Otherwise its entries are
    /// its own, as the first entry of a founder is.
    pub(super) fn observe(
        &mut self,
        node: NodeId,
        follows: bool,
        step: Step<'_>,
    ) -> Result<(), String> {
        let act = match step {
            Step::Certain => self.0.remove(&node).and(None),
            Step::VoteAnswered { .. } => Some((node, "answers a candidate")),
            Step::Appended(_) if follows => Some((node, "takes entries")),
            Step::Sent(Message { number, peer, kind, .. }) => {
                self.0.entry(peer).and_modify(|asked| asked.extend([number]));
                matches!(kind, "vote" | "pre-vote").then_some((node, "stands for election"))
            }
            Step::Heard(answer) => {
                let is_own =
                    self.0.get_mut(&answer.peer).is_some_and(|it| it.remove(&answer.number));
                (is_own && supports(answer)).then_some((answer.peer, "acknowledges a leader"))
            }
            _ => None,
        };
        act.filter(|(node, _)| self.contains(*node)).map_or(Ok(()), |(node, act)| {
            Err(format!("doubt: node {node} {act} before it has ruled out a copy of its directory"))
        })
    }
}

fn supports(answer: Message<'_>) -> bool {
    confirms(answer) || answer.what.to_string().starts_with("Append(Ok")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_acknowledgement_of_the_doubting_process_is_a_violation() {
        let message = |what| Message { number: 7, peer: 2, kind: "heartbeat", what };
        let is_allowed = |answer, meanwhile: fn(&mut DoubtCheck)| {
            let mut check = DoubtCheck::default();
            check.started(2);
            check.observe(1, false, Step::Sent(message(&""))).unwrap();
            meanwhile(&mut check);
            check.observe(1, false, Step::Heard(message(answer))).is_ok()
        };
        assert!(!is_allowed(&"Append(Ok(None))", |_| {}));
        assert!(is_allowed(&"Unavailable", |_| {}));
        assert!(is_allowed(&"Append(Ok(None))", |it| it.observe(2, true, Step::Certain).unwrap()));
        assert!(is_allowed(&"Append(Ok(None))", |it| it.started(2)));
    }
}
