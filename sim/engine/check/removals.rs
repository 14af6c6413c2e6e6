//! A voter is removed only if more than half of the remaining voters run. Otherwise the cluster
//! could commit nothing afterwards, and must refuse the removal.
//!
//! A voter counts as running if it ran at any time from the request until the leader began the
//! removal. So the checker may accept an unsafe removal, but it never rejects a safe one.

use std::collections::{BTreeMap, BTreeSet};

use openraft::EntryPayload;
use yakt_cluster::node::NodeId;
use yakt_cluster::raft::{EntryId, LogEntry};

use super::operators::{removed_by, span};
use crate::record::Blame;
use crate::record::exchanges::{Effect, Exchange};

/// The removals of voters in a run, and the times at which nodes were down.
#[derive(Debug, Default)]
pub(super) struct RemovalCheck {
    /// By the entry of their joint membership.
    removals: BTreeMap<EntryId, Removal>,
    /// For each node, the start and the end of each period without a process.
    down: BTreeMap<NodeId, Vec<(u64, u64)>>,
}

#[derive(Debug)]
struct Removal {
    nanos: u64,
    node: NodeId,
    remaining: BTreeSet<NodeId>,
}

impl RemovalCheck {
    pub(super) fn started(&mut self, nanos: u64, node: NodeId) {
        if let Some((_, end)) = self.down.entry(node).or_default().last_mut() {
            *end = nanos.min(*end);
        }
    }

    pub(super) fn ended(&mut self, nanos: u64, node: NodeId) {
        let down = self.down.entry(node).or_default();
        if down.last().is_none_or(|(_, end)| *end <= nanos) {
            down.push((nanos, u64::MAX));
        }
    }

    pub(super) fn appended(&mut self, nanos: u64, entries: &[LogEntry]) {
        for entry in entries {
            if let EntryPayload::Membership(membership) = &entry.payload
                && let [before, after] = &membership.get_joint_config()[..]
                && let Some(&node) = before.difference(after).next()
            {
                let removal = Removal { nanos, node, remaining: after.clone() };
                self.removals.entry(entry.log_id).or_insert(removal);
            }
        }
    }

    pub(super) fn finish(&self, exchanges: &[Exchange]) -> Result<(), Blame> {
        self.removals.values().try_for_each(|removal| self.check(removal, exchanges))
    }

    fn check(&self, removal: &Removal, exchanges: &[Exchange]) -> Result<(), Blame> {
        let Removal { nanos, node, remaining } = removal;
        let may_be_cause = |exchange: &Exchange| {
            removed_by(exchange) == Some(*node)
                && (exchange.effect() == Effect::Unknown || span(exchange).1 >= *nanos)
        };
        let Some(number) = exchanges.iter().position(may_be_cause) else { return Ok(()) };
        let (asked, _) = span(&exchanges[number]);
        let was_down = |voter: &&NodeId| {
            let mut down = self.down.get(voter).into_iter().flatten();
            down.any(|(start, end)| *start < asked && nanos < end)
        };
        let down: Vec<_> = remaining.iter().filter(was_down).collect();
        if 2 * down.len() < remaining.len() {
            return Ok(());
        }
        let what = format!(
            "the removal of node {node} began, although {down:?} of the remaining voters \
             {remaining:?} were down"
        );
        Err((number, what))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::record::request::Request;

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn a_removal_that_leaves_no_majority_is_caught() {
        let asked = [Exchange {
            request: Request::delete("/cluster/nodes/3"),
            begun: 2 * SECOND,
            ..Exchange::answered(1, "", 504, Value::Null)
        }];
        let removal = Removal { nanos: 4 * SECOND, node: 3, remaining: [1, 2].into() };
        let mut check = RemovalCheck::default();
        check.ended(SECOND, 2);
        assert!(check.check(&removal, &asked).unwrap_err().1.contains("were down"));
        check.started(3 * SECOND, 2);
        assert_eq!(check.check(&removal, &asked), Ok(()));
    }
}
