//! The answers to operators must agree with the events of the run.
//!
//! - If a removal was answered with success or `unknown_member`, there was a moment during the
//!   request when the node was not a member.
//! - If all requests to remove a node were answered "nothing was changed", the node was not
//!   removed.
//! - If a leadership transfer succeeded, the named node was the leader at some moment during the
//!   request.
//! - If a request for a snapshot succeeded, the snapshot is on the node's disk. It contains all
//!   entries that the node had applied when the request began.
//!
//! The checker assumes that a request lasts until its answer arrives, although the node decided
//! earlier. It may therefore accept a wrong answer, but it never rejects a correct one.

use hyper::{Method, StatusCode};
use yakt_cluster::node::NodeId;

use super::facts::Facts;
use crate::check::exemptions::RESTARTED_SNAPSHOT;
use crate::record::Blame;
use crate::record::exchanges::{Effect, Exchange};
use crate::record::hosts::node_of;
use crate::record::request::NoAnswer;

/// Tolerance for recorded times. Simultaneous events are recorded one nanosecond apart to keep
/// their order, so a recorded time may be slightly later than the real one.
pub const SLACK_NANOS: u64 = 1_000_000;

/// The node that `exchange` asks to remove.
pub(super) fn removed_by(exchange: &Exchange) -> Option<NodeId> {
    let id = exchange.path().strip_prefix("/cluster/nodes/")?;
    (exchange.request.method == Method::DELETE).then(|| id.parse().ok()).flatten()
}

/// The first and the last moment of `exchange`, in nanoseconds, widened by `SLACK_NANOS`.
pub(super) fn span(exchange: &Exchange) -> (u64, u64) {
    let ended = exchange.ended.unwrap_or(u64::MAX - SLACK_NANOS);
    (exchange.begun.saturating_sub(SLACK_NANOS), ended + SLACK_NANOS)
}

fn judge(exchange: &Exchange, facts: &Facts) -> Result<(), String> {
    let Effect::Decided(answer) = exchange.effect() else { return Ok(()) };
    let (from, until) = span(exchange);
    let succeeded = answer.status.is_success();
    if let Some(node) = removed_by(exchange) {
        let claims = succeeded || answer.body["code"] == "unknown_member";
        let lacks =
            facts.members_between(from, until).any(|members| !members.nodes.contains(&node));
        if claims && !lacks && !facts.committed.is_empty() {
            return Err(format!(
                "node {node} was reported as removed ({}), but it is a member",
                answer.status
            ));
        }
    }
    match exchange.path() {
        "/cluster/leader" if succeeded => {
            let asked = exchange.request.body.as_ref().and_then(|body| body["node"].as_u64());
            match asked {
                Some(node) if !facts.led_between(node, from, until) => {
                    Err(format!("node {node} was reported as the leader, but it did not lead"))
                }
                _ => Ok(()),
            }
        }
        "/cluster/snapshot" if answer.status == StatusCode::NO_CONTENT => {
            let Some(life) = node_of(&exchange.addr).and_then(|node| facts.lives.get(&node)) else {
                return Ok(());
            };
            let applied = life.published_at(from).unwrap_or(0);
            let stored = life.snapshots.iter().rev().find(|(at, _)| *at <= until);
            let stored = stored.map_or(0, |(_, index)| *index);
            if stored < applied && !RESTARTED_SNAPSHOT.excuses(life.is_started_between(from, until))
            {
                return Err(format!(
                    "{} had applied entry {applied}, but its snapshot ends at {stored}",
                    exchange.addr
                ));
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Finds a node that was removed although all requests to remove it were answered "nothing was
/// changed".
fn judge_refusals(exchanges: &[Exchange], facts: &Facts) -> Result<(), Blame> {
    let pairs = facts.committed.iter().zip(facts.committed.iter().skip(1));
    for ((.., before), (at, _, after)) in pairs {
        for node in before.nodes.difference(&after.nodes) {
            let requests = exchanges.iter().enumerate().filter(|(_, exchange)| {
                removed_by(exchange) == Some(*node)
                    && exchange.begun <= at + SLACK_NANOS
                    // A request that was never sent removes nothing.
                    && !matches!(exchange.answer, Some(Err(NoAnswer::NotSent)))
            });
            let requests: Vec<_> = requests.collect();
            // Refused requests removed nothing, and neither did requests that were answered
            // `unknown_member`.
            let may_have_removed = |exchange: &Exchange| match exchange.effect() {
                Effect::None => false,
                Effect::Decided(answer) => answer.status.is_success(),
                Effect::Unknown => true,
            };
            if let Some((number, exchange)) = requests.last()
                && !requests.iter().any(|(_, exchange)| may_have_removed(exchange))
            {
                let what = format!(
                    "node {node} was removed, but {} answered that nothing was changed",
                    exchange.addr
                );
                return Err((*number, what));
            }
        }
    }
    Ok(())
}

/// Checks all answers to operators in a run.
///
/// # Errors
///
/// The first false answer.
pub(crate) fn check(exchanges: &[Exchange], facts: &Facts) -> Result<(), Blame> {
    for (number, exchange) in exchanges.iter().enumerate() {
        if exchange.request.refusal.is_none() {
            judge(exchange, facts).map_err(|what| (number, what))?;
        }
    }
    judge_refusals(exchanges, facts)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::facts::{Life, Members};
    use super::*;
    use crate::record::request::Request;

    const MS: u64 = 1_000_000;

    fn members(ids: &[NodeId]) -> Members {
        let ids = || ids.iter().copied().collect();
        Members { nodes: ids(), voters: ids() }
    }

    /// A cluster of nodes 1 to 3. Node 2 replaces node 1 as the leader at 50 ms. Node 3 is removed
    /// at 100 ms.
    fn facts() -> Facts {
        let committed = vec![(0, 1, members(&[1, 2, 3])), (100 * MS, 2, members(&[1, 2]))];
        let mut facts = Facts { committed, ..Facts::default() };
        facts.leads(0, 1, 1);
        facts.leads(50 * MS, 2, 2);
        facts.lives.insert(
            1,
            Life {
                starts: vec![0],
                published: vec![(10 * MS, 5), (60 * MS, 9)],
                snapshots: vec![(20 * MS, 5), (70 * MS, 9)],
                ..Life::default()
            },
        );
        facts
    }

    fn at(begun: u64, ended: u64, request: Request, status: u16, code: &str) -> Exchange {
        let body = if code.is_empty() { Value::Null } else { json!({ "code": code }) };
        let answered = Exchange::answered(1, "", status, body);
        Exchange { request, begun: begun * MS, ended: Some(ended * MS), ..answered }
    }

    fn removal() -> Request {
        Request { method: Method::DELETE, ..Request::get("/cluster/nodes/3") }
    }

    fn judged(exchanges: &[Exchange]) -> String {
        check(exchanges, &facts()).err().map(|(_, what)| what).unwrap_or_default()
    }

    #[test]
    fn a_removal_that_was_reported_and_did_not_happen_is_caught() {
        assert_eq!(judged(&[at(90, 110, removal(), 200, "")]), "");
        assert!(judged(&[at(80, 90, removal(), 200, "")]).contains("it is a member"));
        assert!(judged(&[at(80, 90, removal(), 404, "unknown_member")]).contains("is a member"));
        let later =
            [at(90, 110, removal(), 200, ""), at(120, 130, removal(), 404, "unknown_member")];
        assert_eq!(judged(&later), "");
    }

    #[test]
    fn a_removal_after_nothing_was_changed_is_caught() {
        let refused = || at(80, 90, removal(), 503, "not_now");
        assert!(judged(&[refused()]).contains("nothing was changed"));
        // Another request with an unknown outcome may have removed the node.
        assert_eq!(judged(&[refused(), at(80, 90, removal(), 504, "outcome_unknown")]), "");
        let lost = Exchange { answer: Some(Err(NoAnswer::Lost)), ..refused() };
        assert_eq!(judged(&[refused(), lost]), "");
    }

    #[test]
    fn a_transfer_to_a_node_that_does_not_lead_is_caught() {
        let transfer = |node: u64| Request::post("/cluster/leader", json!({ "node": node }));
        assert_eq!(judged(&[at(40, 60, transfer(2), 200, "")]), "");
        assert!(judged(&[at(60, 70, transfer(1), 200, "")]).contains("as the leader"));
        assert!(judged(&[at(30, 40, transfer(2), 200, "")]).contains("as the leader"));
    }

    #[test]
    fn a_snapshot_without_all_applied_entries_is_caught() {
        let snapshot = || Request::post("/cluster/snapshot", Value::Null);
        assert_eq!(judged(&[at(15, 25, snapshot(), 204, "")]), "");
        assert!(judged(&[at(15, 18, snapshot(), 204, "")]).contains("its snapshot ends at 0"));
        assert!(judged(&[at(65, 68, snapshot(), 204, "")]).contains("its snapshot ends at 5"));
    }
}
