//! The rules for members. This file records every membership that a leader appends, and what each
//! disk has received. It never asks a node.
//!
//! | file | subject |
//! |---|---|
//! | `changes` | which changes a leader may append, and at whose request |
//! | `answers` | the answers to operators, and the statuses in them |
//!
//! These rules hold under all faults. `play::run::drills` has the rules for a healthy cluster.

use std::collections::{BTreeMap, BTreeSet};

use hyper::Method;
use openraft::EntryPayload;
use yakt_cluster::node::{NodeId, NodeOptions};
use yakt_cluster::raft::observe::Step;
use yakt_cluster::raft::{EntryId, LogEntry, Peer};

use super::facts::Facts;
use super::operators::removed_by;
use crate::check::exemptions::SCRIPTED_ORDER;
use crate::record::Violation;
use crate::record::exchanges::Exchange;
use crate::record::request::Request;

mod answers;
mod changes;
#[cfg(test)]
mod tests;

type Membership = openraft::Membership<NodeId, Peer>;
type Checked = Result<(), String>;

/// The memberships of a run. Times are in nanoseconds.
#[derive(Debug, Default)]
pub(crate) struct MemberCheck {
    entries: BTreeMap<EntryId, Entry>,
    /// The committed entries, each with the time at which a node first applied it.
    committed: BTreeMap<EntryId, u64>,
    hosts: BTreeMap<NodeId, Host>,
    /// The changes that only an operator may cause.
    ordered: Vec<changes::Ordered>,
    /// The number of messages with which leaders have handed over.
    pub(crate) handovers: u64,
    /// Whether every request of an operator is recorded. A script may have other clients.
    pub(crate) knows_all_requests: bool,
}

/// A membership in some log.
#[derive(Debug)]
struct Entry {
    appended: u64,
    members: Membership,
    /// The previous membership in the same log.
    before: Option<EntryId>,
}

#[derive(Debug, Default)]
struct Host {
    /// The time of its last start.
    started: u64,
    http_addrs: BTreeSet<String>,
    /// The times at which it has passed a removal on to a leader.
    sent_removals: Vec<u64>,
    /// The memberships in its log and its snapshot.
    log: BTreeSet<EntryId>,
    disk: Disk,
    lost_disks: Vec<Disk>,
}

#[derive(Debug, Default)]
struct Disk {
    /// The highest index that it has ever received.
    received: u64,
    /// The option of its first process.
    is_non_voter: Option<bool>,
    /// Whether it has replaced a lost disk, and no leader has begun its promotion.
    awaits_vote: bool,
}

impl Host {
    fn disks(&self) -> impl Iterator<Item = &Disk> + Clone {
        self.lost_disks.iter().chain([&self.disk])
    }

    fn received(&self) -> u64 {
        self.disks().map(|disk| disk.received).max().unwrap_or(0)
    }
}

/// A request of an operator about one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    Removal,
    Promotion,
    Transfer,
}

impl Order {
    pub(crate) fn request(self, node: NodeId) -> Request {
        match self {
            Self::Removal => Request::delete(format!("/cluster/nodes/{node}")),
            Self::Promotion => Request {
                method: Method::POST,
                ..Request::get(format!("/cluster/nodes/{node}/promote"))
            },
            Self::Transfer => Request::post("/cluster/leader", serde_json::json!({ "node": node })),
        }
    }

    /// The request with `validateOnly`.
    pub(crate) fn validation(self, node: NodeId) -> Request {
        let mut request = self.request(node);
        request.path += "?validateOnly=true";
        request
    }

    fn of(exchange: &Exchange) -> Option<(Self, NodeId)> {
        if exchange.request.method != Method::POST {
            return Some((Self::Removal, removed_by(exchange)?));
        }
        if exchange.path() == "/cluster/leader" {
            return Some((Self::Transfer, exchange.request.body.as_ref()?["node"].as_u64()?));
        }
        let node = exchange.path().strip_prefix("/cluster/nodes/")?.strip_suffix("/promote")?;
        Some((Self::Promotion, node.parse().ok()?))
    }
}

impl MemberCheck {
    /// The checker for a cluster that is restored from a backup.
    pub(super) fn restored(&self) -> Self {
        Self { knows_all_requests: self.knows_all_requests, ..Self::default() }
    }

    /// A process starts with `options`.
    pub(crate) fn starts(&mut self, now: u64, options: &NodeOptions) {
        let host = self.hosts.entry(options.id).or_default();
        host.started = now;
        host.http_addrs.insert(options.http_addr.clone());
        host.disk.is_non_voter.get_or_insert(options.non_voter);
    }

    pub(super) fn disk_lost(&mut self, node: NodeId) {
        let (host, new) =
            (self.hosts.entry(node).or_default(), Disk { awaits_vote: true, ..Disk::default() });
        host.lost_disks.push(std::mem::replace(&mut host.disk, new));
    }

    /// The process of `node` ends, because it takes itself for removed.
    pub(super) fn stops_removed(&self, now: u64, node: NodeId) -> Checked {
        let started = self.hosts.get(&node).map_or(0, |host| host.started);
        let is_removed = self.in_force(started, now).any(|(_, it)| it.get_node(&node).is_none());
        ensure(is_removed, || format!("node {node} stops as removed, but it is a member"))
    }

    pub(super) fn observe(&mut self, now: u64, node: NodeId, step: Step<'_>) -> Checked {
        let host = self.hosts.entry(node).or_default();
        match step {
            Step::Recovered(found) => {
                host.log.clear();
                self.receive(now, node, &found.entries);
            }
            Step::Appended(entries) => {
                // An entry reaches its leader's log first.
                let new = self.receive(now, node, entries);
                return new.into_iter().try_for_each(|id| self.judge_change(node, id));
            }
            Step::Truncated(from) => host.log.retain(|id| id.index < from),
            Step::Installing(Some(last)) => host.disk.received = host.disk.received.max(last.index),
            Step::Installed(meta, _) => {
                let last = meta.last_log_id.map_or(0, |last| last.index);
                host.disk.received = host.disk.received.max(last);
                host.log.retain(|id| id.index > last);
                if let Some(id) = meta.last_membership.log_id() {
                    self.note(now, node, *id, meta.last_membership.membership());
                }
            }
            Step::Applied(LogEntry { log_id, payload: EntryPayload::Membership(_) }, ..) => {
                self.committed.entry(*log_id).or_insert(now);
            }
            Step::Sent(message) => match message.kind {
                "transfer" => self.handovers += 1,
                "remove" => host.sent_removals.push(now),
                "vote" | "pre-vote" if host.disk.awaits_vote => {
                    return Err(format!("node {node} stands for election before its promotion"));
                }
                _ => {}
            },
            _ => {}
        }
        Ok(())
    }

    /// Returns the memberships among `entries` that no log had before.
    fn receive(&mut self, now: u64, node: NodeId, entries: &[LogEntry]) -> Vec<EntryId> {
        let disk = &mut self.hosts.entry(node).or_default().disk;
        disk.received = disk.received.max(entries.last().map_or(0, |last| last.log_id.index));
        let new = entries.iter().filter(|entry| match &entry.payload {
            EntryPayload::Membership(members) => self.note(now, node, entry.log_id, members),
            _ => false,
        });
        new.map(|entry| entry.log_id).collect()
    }

    /// Returns whether the membership is new.
    fn note(&mut self, now: u64, node: NodeId, id: EntryId, members: &Membership) -> bool {
        let log = &mut self.hosts.entry(node).or_default().log;
        let (before, is_new) =
            (log.range(..id).next_back().copied(), !self.entries.contains_key(&id));
        log.insert(id);
        if is_new {
            self.entries.insert(id, Entry { appended: now, members: members.clone(), before });
        }
        is_new
    }

    /// The last committed membership at `moment`.
    fn committed_at(&self, moment: u64) -> Option<EntryId> {
        self.committed.iter().rfind(|(_, at)| **at <= moment).map(|(id, _)| *id)
    }

    /// The memberships from `first` on that were in some log by `until`.
    fn appended(
        &self,
        first: Option<EntryId>,
        until: u64,
    ) -> impl Iterator<Item = (EntryId, &Membership)> {
        let known =
            self.entries.iter().filter(move |(id, it)| Some(**id) >= first && it.appended <= until);
        known.map(|(id, entry)| (*id, &entry.members))
    }

    /// The memberships that were the last committed one at some moment from `from` to `until`.
    fn in_force(&self, from: u64, until: u64) -> impl Iterator<Item = (EntryId, &Membership)> {
        self.appended(self.committed_at(from), until)
            .filter(move |(id, _)| self.committed.get(id).is_some_and(|at| *at <= until))
    }

    /// The sets of voters of each membership that a leader may have used since `from`. If a joint
    /// membership is at or before `committed`, the leader uses its goal just before it appends that.
    pub(super) fn voters_since(&self, from: u64, committed: u64) -> Vec<&[BTreeSet<NodeId>]> {
        let mut all = Vec::new();
        for (id, members) in self.appended(self.committed_at(from.saturating_sub(1)), u64::MAX) {
            let sets = &members.get_joint_config()[..];
            all.push(if sets.len() > 1 && id.index <= committed { &sets[1..] } else { sets });
        }
        all
    }

    /// Checks the whole run.
    pub(super) fn finish(&self, exchanges: &[Exchange], facts: &Facts) -> Result<(), Violation> {
        self.judge_answers(exchanges).map_err(|blame| Violation::blaming("members", blame))?;
        let mut ordered =
            self.ordered.iter().filter(|_| !SCRIPTED_ORDER.excuses(!self.knows_all_requests));
        let judged = ordered.try_for_each(|it| self.judge_order(it, exchanges, facts));
        judged.map_err(|what| violation(&what))
    }
}

pub(crate) fn violation(what: &str) -> Violation {
    Violation::safety(format!("members: {what}"))
}

fn ensure(holds: bool, what: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err(what()) }
}

/// Whether `node` is in one of the sets of voters.
fn may_vote(members: &Membership, node: NodeId) -> bool {
    members.voter_ids().any(|voter| voter == node)
}

/// Whether `node` is in every set of voters.
fn votes(members: &Membership, node: NodeId) -> bool {
    members.get_joint_config().iter().all(|voters| voters.contains(&node))
}
