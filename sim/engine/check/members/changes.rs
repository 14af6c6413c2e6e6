//! The changes of members that a leader may append.
//!
//! - An id keeps its data directory until its removal. Its HTTP address is one that the node had.
//! - Voters change through a joint membership, which is completed, and never undone.
//! - A node joins as a learner. It becomes a voter only after it has the log up to its admission.
//! - A removed voter leaves the cluster. A leader does not begin its own removal.
//! - A removal, and the promotion of a non-voter, need a request that was not refused, and that was
//!   no mere check. A request does not affect a later directory with the same id.
//! - A non-voter is promoted only after it has everything that was committed before the request.

use std::iter::successors;

use yakt_cluster::node::NodeId;
use yakt_cluster::raft::EntryId;

use super::{Checked, Entry, MemberCheck, Membership, Order, ensure, may_vote};
use crate::check::facts::Facts;
use crate::check::operators::{removed_by, span};
use crate::record::exchanges::{Effect, Exchange};
use crate::record::hosts::node_of;

/// The first step of a change that needs a request.
#[derive(Debug)]
pub(super) struct Ordered {
    order: Order,
    node: NodeId,
    appended: u64,
    /// The time at which the node's directory first was in a membership.
    known_since: u64,
    /// The highest index that the node had received.
    received: u64,
}

impl MemberCheck {
    /// `leader` has appended the membership `id`.
    pub(super) fn judge_change(&mut self, leader: NodeId, id: EntryId) -> Checked {
        let Entry { appended, ref members, before: Some(previous) } = self.entries[&id] else {
            return Ok(());
        };
        let (before, after) = (self.entries[&previous].members.clone(), members.clone());
        let goal = |it: &Membership| it.get_joint_config().last().cloned().unwrap_or_default();
        let (old, new) = (goal(&before), goal(&after));
        ensure(after.get_joint_config().contains(&old), || {
            format!("{id} changes the voters from {old:?} to {new:?} in one step")
        })?;
        self.judge_peers(&before, &after)?;
        for &node in new.difference(&old) {
            if self.judge_promotion(node, previous)? {
                self.expect_request(Order::Promotion, node, &before, appended);
            }
        }
        for (&node, _) in before.nodes() {
            let (voted, stays) = (may_vote(&before, node), after.get_node(&node).is_some());
            ensure(!voted || !stays || may_vote(&after, node), || {
                format!("{id} keeps the removed voter {node} as a learner")
            })?;
            if (old.contains(&node) && !new.contains(&node)) || (!voted && !stays) {
                ensure(node != leader, || {
                    format!("node {node} begins its own removal, without a handover")
                })?;
                self.expect_request(Order::Removal, node, &before, appended);
            }
        }
        Ok(())
    }

    fn judge_peers(&self, before: &Membership, after: &Membership) -> Checked {
        for (node, peer) in after.nodes().filter(|(node, peer)| before.get_node(node) != Some(peer))
        {
            ensure(before.get_node(node).is_none_or(|it| it.directory == peer.directory), || {
                format!("node {node} gets another data directory without a removal")
            })?;
            let addrs = self.hosts.get(node).map(|it| &it.http_addrs).filter(|it| !it.is_empty());
            ensure(addrs.is_none_or(|addrs| addrs.contains(&peer.http)), || {
                format!("node {node} gets the HTTP address {}, which it never had", peer.http)
            })?;
        }
        Ok(())
    }

    /// `node` becomes a voter after the membership `previous`. Returns whether it was a non-voter.
    fn judge_promotion(&mut self, node: NodeId, previous: EntryId) -> Result<bool, String> {
        let log = successors(Some(previous), |id| self.entries[id].before);
        let admission =
            log.take_while(|id| self.entries[id].members.get_node(&node).is_some()).last();
        let admission =
            admission.ok_or_else(|| format!("node {node} votes, but was no learner"))?;
        // A script may run a node that has no observer.
        let Some(host) = self.hosts.get_mut(&node) else { return Ok(false) };
        host.disk.awaits_vote = false;
        ensure(host.received() >= admission.index, || {
            format!("node {node} becomes a voter before it has caught up with {admission}")
        })?;
        // The node may have lost the promoted disk just now.
        let mut disks = host.disks().filter(|disk| disk.received >= admission.index);
        Ok(disks.all(|disk| disk.is_non_voter == Some(true)))
    }

    fn expect_request(&mut self, order: Order, node: NodeId, before: &Membership, appended: u64) {
        let directory = |members: &Membership| members.get_node(&node).map(|peer| peer.directory);
        let known = self.entries.values().filter(|it| directory(&it.members) == directory(before));
        let known_since = known.map(|entry| entry.appended).min().unwrap_or(0);
        let received = self.hosts.get(&node).map_or(0, super::Host::received);
        self.ordered.push(Ordered { order, node, appended, known_since, received });
    }

    /// Whether the asked node has passed `exchange` on before the time `known_since`. It has then
    /// chosen an earlier directory.
    fn is_passed_on(&self, exchange: &Exchange, known_since: u64, all: &[Exchange]) -> bool {
        let host = node_of(&exchange.addr).and_then(|node| self.hosts.get(&node));
        let is_open = |it: &Exchange, at: u64| {
            let until = if matches!(it.answer, Some(Ok(_))) { span(it).1 } else { u64::MAX };
            it.addr == exchange.addr
                && removed_by(it).is_some()
                && (span(it).0..=until).contains(&at)
        };
        host.iter().flat_map(|it| &it.sent_removals).any(|&at| {
            at < known_since
                && is_open(exchange, at)
                && all.iter().filter(|it| is_open(it, at)).count() == 1
        })
    }

    pub(super) fn judge_order(
        &self,
        it: &Ordered,
        exchanges: &[Exchange],
        facts: &Facts,
    ) -> Checked {
        let Ordered { order, node, received, known_since, .. } = *it;
        let explains = |exchange: &&Exchange| {
            it.may_follow_from(exchange) && !self.is_passed_on(exchange, known_since, exchanges)
        };
        let Some(first) = exchanges.iter().find(explains) else {
            return Err(
                format!("no accepted request explains the {order:?} of node {node}").to_lowercase()
            );
        };
        let committed = facts.committed_until(span(first).0);
        ensure(order != Order::Promotion || received >= committed, || {
            format!("node {node} is promoted with {received} of {committed} committed entries")
        })
    }
}

impl Ordered {
    /// A message to the leader may arrive long after the answer, even after a success.
    fn may_follow_from(&self, exchange: &Exchange) -> bool {
        let (from, until) = span(exchange);
        Order::of(exchange) == Some((self.order, self.node))
            && from <= self.appended
            && (until >= self.known_since || !matches!(exchange.answer, Some(Ok(_))))
            && match exchange.effect() {
                Effect::None => false,
                Effect::Decided(answer) => answer.status.is_success(),
                Effect::Unknown => true,
            }
    }
}
