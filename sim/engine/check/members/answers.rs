//! The answers to removals, promotions and transfers, and all statuses.
//!
//! - Each success and each refusal is right for a membership that was in force during the request.
//!   For `validateOnly`, that membership need not be committed yet.
//! - The status in a success shows the change, or a later membership.
//! - A status names the asked node and the one cluster. Its members, their addresses and their votes
//!   are those of one log entry. Their roles agree with that, and no position is ahead of a disk.

use serde::Deserialize;
use yakt_cluster::node::{ClusterStatus, MemberStatus, NodeId, Role};
use yakt_cluster::raft::EntryId;

use super::{Checked, MemberCheck, Membership, Order, ensure, may_vote, votes};
use crate::check::operators::span;
use crate::check::upgrades::UPGRADE_PATH;
use crate::record::Blame;
use crate::record::exchanges::Exchange;
use crate::record::hosts::node_of;

/// The refusals that depend only on the members.
const REFUSALS: [&str; 3] = ["unknown_member", "last_voter", "not_a_voter"];

/// Whether `order` may get `refusal` under `members`. A joint membership may allow both results.
fn allows(members: &Membership, (order, node): (Order, NodeId), refusal: Option<&str>) -> bool {
    let mut others = members.voter_ids().filter(|voter| *voter != node);
    match (order, refusal) {
        _ if members.get_node(&node).is_none() => refusal == Some("unknown_member"),
        (Order::Removal, Some("last_voter")) => others.all(|other| !votes(members, other)),
        (Order::Removal, None) => others.next().is_some(),
        (Order::Transfer, Some("not_a_voter")) => !votes(members, node),
        (Order::Transfer, None) => may_vote(members, node),
        (_, refusal) => refusal.is_none(),
    }
}

impl MemberCheck {
    pub(super) fn judge_answers(&self, exchanges: &[Exchange]) -> Result<(), Blame> {
        let mut cluster = None;
        for (number, exchange) in exchanges.iter().enumerate() {
            let Exchange { addr, request, .. } = exchange;
            let blame = |what| {
                (number, format!("{addr} answers {} {}: {what}", request.method, request.path))
            };
            let status = self.judge_answer(exchange).map_err(blame)?;
            if let Some(id) = status.and_then(|it| it.cluster_id)
                && *cluster.get_or_insert(id) != id
            {
                return Err(blame(format!("it names another cluster, {id}")));
            }
        }
        Ok(())
    }

    /// Returns the status in the answer, if it has one.
    fn judge_answer(&self, exchange: &Exchange) -> Result<Option<ClusterStatus>, String> {
        let (Some(Ok(answer)), order) = (&exchange.answer, Order::of(exchange)) else {
            return Ok(None);
        };
        if !answer.status.is_success() {
            let refusal = answer.body["code"].as_str().filter(|code| REFUSALS.contains(code));
            let order = order.filter(|_| refusal.is_some());
            return order
                .map_or(Ok(()), |it| self.judge_verdict(exchange, it, refusal))
                .map(|()| None);
        }
        let has_status = order.is_some() || ["/cluster", UPGRADE_PATH].contains(&exchange.path());
        if !has_status || exchange.request.method == hyper::Method::HEAD {
            return Ok(None);
        }
        let status =
            ClusterStatus::deserialize(&answer.body).map_err(|it| format!("no status: {it}"))?;
        let first = order.map(|order| self.judge_success(exchange, order, &status)).transpose()?;
        self.judge_status(exchange, &status, first.flatten())?;
        Ok(Some(status))
    }

    fn judge_verdict(
        &self,
        exchange: &Exchange,
        order: (Order, NodeId),
        refusal: Option<&str>,
    ) -> Checked {
        let ((from, until), fits) =
            (span(exchange), |(_, members)| allows(members, order, refusal));
        let is_right = if exchange.only_validates() {
            self.appended(self.committed_at(from), until).any(fits)
        } else {
            self.in_force(from, until).any(fits)
        };
        ensure(is_right, || {
            format!("no membership of that time allows {}", refusal.unwrap_or("a success"))
        })
    }

    /// Returns the earliest membership that `status` may show.
    fn judge_success(
        &self,
        exchange: &Exchange,
        (order, node): (Order, NodeId),
        status: &ClusterStatus,
    ) -> Result<Option<EntryId>, String> {
        let ((from, until), is_check) = (span(exchange), exchange.only_validates());
        if order == Order::Transfer && !is_check {
            // `operators` checks that the node has led. A silent leader is shown as none.
            ensure(status.leader.is_none_or(|it| it == node), || "it shows another leader".into())?;
            return Ok(self.committed_at(from));
        }
        self.judge_verdict(exchange, (order, node), None)?;
        if is_check || (order == Order::Removal && node == status.node) {
            return Ok(self.committed_at(from));
        }
        let made = self.in_force(from, until).find(|(_, members)| match order {
            Order::Removal => members.get_node(&node).is_none(),
            _ => votes(members, node),
        });
        made.map(|(id, _)| Some(id)).ok_or_else(|| "the change is not committed".to_owned())
    }

    fn judge_status(
        &self,
        exchange: &Exchange,
        status: &ClusterStatus,
        first: Option<EntryId>,
    ) -> Checked {
        let is_own = node_of(&exchange.addr).is_none_or(|asked| asked == status.node);
        ensure(is_own, || format!("it has the status of node {}", status.node))?;
        let shown: Vec<_> =
            status.nodes.iter().map(|it| (it.id, &it.raft, &it.http, it.voter)).collect();
        let is_real = self.appended(first, span(exchange).1).any(|(_, members)| {
            let real =
                members.nodes().map(|(id, it)| (*id, &it.raft, &it.http, votes(members, *id)));
            real.eq(shown.iter().copied())
        });
        ensure(is_real || (shown.is_empty() && first.is_none()), || {
            format!("it shows outdated or invented members: {shown:?}")
        })?;
        status.nodes.iter().try_for_each(|member| self.judge_member(status, member))
    }

    fn judge_member(&self, status: &ClusterStatus, member: &MemberStatus) -> Checked {
        let MemberStatus { id, role, voter, non_voter, matched, .. } = *member;
        let has_role = match role {
            Role::Candidate => id == status.node,
            Role::Leader => status.leader == Some(id),
            Role::Follower | Role::Learner => {
                status.leader != Some(id) && voter == (role == Role::Follower)
            }
        };
        ensure(has_role, || format!("node {id} cannot have the role {role:?}"))?;
        let Some(host) = self.hosts.get(&id) else { return Ok(()) };
        let may_be_non_voter = !voter && host.disks().any(|disk| disk.is_non_voter != Some(false));
        ensure(may_be_non_voter || !non_voter, || format!("node {id} is no non-voter"))?;
        ensure(id == status.node || matched <= Some(host.received()), || {
            format!("node {id} never had the entry {matched:?}")
        })
    }
}
