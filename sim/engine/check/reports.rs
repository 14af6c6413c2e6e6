//! The answers of `/cluster` must agree with the events of the run.
//!
//! - The leader in the answer really was elected in the reported term.
//! - The members and voters in the answer are those of a membership in some node's log.
//! - The commit index in the answer was known to some node when the answer arrived.

use hyper::{Method, StatusCode};
use openraft::Membership;
use serde_json::Value;
use yakt_cluster::node::{ClusterStatus, NodeId};
use yakt_cluster::raft::Peer;

use super::facts::{Facts, Members};
use super::operators::SLACK_NANOS;
use crate::record::Blame;
use crate::record::exchanges::Exchange;

/// Tolerance for commit indexes. A node may publish a commit index shortly before its observer sees
/// the step.
const COMMIT_SLACK_NANOS: u64 = 1_000_000_000;

fn judge_cluster(status: &Value, until: u64, facts: &Facts) -> Result<(), String> {
    if let (Some(leader), Some(term)) = (status["leader"].as_u64(), status["term"].as_u64())
        && let Some((_, elected)) = facts.leaders.get(&term)
        && *elected != leader
    {
        return Err(format!(
            "it names node {leader} as the leader of term {term}, but node {elected} was elected"
        ));
    }
    let committed = status["committed"].as_u64().unwrap_or(0);
    let known = facts.committed_until(until + COMMIT_SLACK_NANOS);
    if committed > known {
        return Err(format!(
            "it reports commit index {committed}, but the highest one of any node was {known}"
        ));
    }
    let nodes = status["nodes"].as_array().map(Vec::as_slice).unwrap_or_default();
    let ids = |votes: bool| {
        let chosen = nodes.iter().filter(move |node| !votes || node["voter"] == true);
        chosen.filter_map(|node| node["id"].as_u64()).collect()
    };
    let shown = Members { nodes: ids(false), voters: ids(true) };
    if !nodes.is_empty() && !facts.known.is_empty() && !facts.known.contains(&shown) {
        return Err(format!("it shows {shown:?}, but no log ever had this membership"));
    }
    Ok(())
}

/// Compares the members that a node shows with the last membership in its log. The simulated
/// cluster calls this function after every membership change, because clients seldom ask at that
/// moment.
///
/// # Errors
///
/// A description with both memberships, if they differ.
pub(crate) fn check_members(
    status: &ClusterStatus,
    membership: &Membership<NodeId, Peer>,
) -> Result<(), String> {
    let voters = status.nodes.iter().filter(|member| member.voter);
    let shown = Members {
        nodes: status.nodes.iter().map(|member| member.id).collect(),
        voters: voters.map(|member| member.id).collect(),
    };
    let real = Members::of(membership);
    if shown == real {
        Ok(())
    } else {
        Err(format!(
            "/cluster shows {shown:?}, but the last membership in the node's log is {real:?}"
        ))
    }
}

/// Checks all answers of `/cluster` in a run.
///
/// # Errors
///
/// The first false answer.
pub(crate) fn check(exchanges: &[Exchange], facts: &Facts) -> Result<(), Blame> {
    for (number, exchange) in exchanges.iter().enumerate() {
        let (Some(Ok(answer)), Some(ended)) = (&exchange.answer, exchange.ended) else { continue };
        let is_valid_get =
            exchange.request.method == Method::GET && exchange.request.refusal.is_none();
        if !is_valid_get || answer.status != StatusCode::OK || exchange.path() != "/cluster" {
            continue;
        }
        judge_cluster(&answer.body, ended + SLACK_NANOS, facts)
            .map_err(|what| (number, format!("{} answers /cluster: {what}", exchange.addr)))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::json;

    use super::*;

    const MS: u64 = 1_000_000;

    #[test]
    fn members_are_shown_as_they_are_in_the_log() {
        let peer = |id: u64| {
            let addr = format!("n{id}:5010");
            (id, Peer { raft: addr.clone(), http: addr, directory: uuid::Uuid::nil() })
        };
        let change = vec![[1].into(), [1, 2].into()];
        let joint = Membership::new(change, BTreeMap::from([1, 2].map(peer))).expect("addresses");
        let show = |voters: &[u64]| -> ClusterStatus {
            let node = |id: u64| json!({ "id": id, "raft": "", "http": "", "role": "learner", "voter": voters.contains(&id) });
            let status =
                json!({ "node": 1, "term": 0, "committed": 0, "nodes": [node(1), node(2)] });
            serde_json::from_value(status).expect("the body of /cluster")
        };
        assert_eq!(check_members(&show(&[1]), &joint), Ok(()));
        assert!(check_members(&show(&[1, 2]), &joint).is_err());
    }

    /// Node 1 leads term 1, in which entry 5 is committed at 10 ms, and entry 7 at 100 ms.
    fn facts() -> Facts {
        let mut facts = Facts::default();
        facts.leads(0, 1, 1);
        facts.commits = vec![(10 * MS, 5), (100 * MS, 7)];
        facts.known.insert(Members { nodes: [1, 2].into(), voters: [1].into() });
        facts
    }

    fn shown(leader: u64, committed: u64, voters: &[u64]) -> String {
        let node = |id: u64| json!({ "id": id, "voter": voters.contains(&id) });
        let body = json!({ "leader": leader, "term": 1, "committed": committed, "nodes": [node(1), node(2)] });
        let answered = Exchange::answered(1, "/cluster", 200, body);
        let exchange = Exchange { begun: 20 * MS, ended: Some(30 * MS), ..answered };
        check(&[exchange], &facts()).err().map(|(_, what)| what).unwrap_or_default()
    }

    #[test]
    fn a_leader_a_member_or_a_commit_that_never_was_is_caught() {
        assert_eq!(shown(1, 5, &[1]), "");
        assert!(shown(2, 5, &[1]).contains("as the leader of term 1"));
        assert!(shown(1, 8, &[1]).contains("commit index 8"));
        assert!(shown(1, 5, &[1, 2]).contains("no log ever had"));
    }
}
