//! An upgrade happens only when it may, and only old programs stop because of it.
//!
//! - The active version rises only after a request that was not refused, or as [`unasked`] allows.
//! - Each member has run the new program without a hold at some moment between that request and the
//!   activation.
//! - Afterwards, only a node with the new program is admitted.
//! - A request that succeeds with a later version was answered after its activation.
//! - A program stops as outdated only after the activation is committed.

use std::collections::BTreeMap;

use yakt_base::machine::{Inspect, Outcome, Timestamp, Version};
use yakt_cluster::node::NodeId;
use yakt_cluster::raft::{EntryId, LogEntry, Reply};

pub(crate) use self::programs::Program;
pub(super) use self::programs::Programs;
use self::unasked::Append;
use super::facts::{Facts, Members};
use super::operators::span;
use crate::record::exchanges::{Effect, Exchange};

mod programs;
mod unasked;

/// The path of a request for an upgrade.
pub(crate) const UPGRADE_PATH: &str = "/cluster/upgrade";

/// The programs of the nodes, and the versions in the log. Times are in nanoseconds.
#[derive(Debug, Default)]
pub(crate) struct UpgradeCheck {
    pub(super) programs: Programs,
    /// The version after the first command.
    founded: Option<Version>,
    activations: Vec<Activation>,
    /// The last index that any node has applied.
    applied: u64,
    /// The entries that no node has applied yet, if the cluster activates versions by itself.
    appends: BTreeMap<EntryId, Append>,
    /// The index at which the present switch of the service began.
    switch: Option<u64>,
    /// When old programs stopped as outdated.
    stops: Vec<(u64, NodeId)>,
}

/// An entry that has raised the version.
#[derive(Debug)]
struct Activation {
    /// When a node first applied it.
    at: u64,
    index: u64,
    before: Version,
    after: Version,
    append: Option<Append>,
    /// The index at which a switch began, if it lasted until this entry.
    switch: Option<u64>,
}

impl Activation {
    fn members(&self, facts: &Facts) -> Members {
        let last = facts.committed.iter().rfind(|(_, changed, _)| *changed <= self.index);
        last.map(|(.., members)| members.clone()).unwrap_or_default()
    }
}

impl UpgradeCheck {
    pub(super) fn stops_outdated(&mut self, now: u64, node: NodeId) {
        self.stops.push((now, node));
    }

    /// The first node that appends an entry is its leader.
    pub(super) fn appended(&mut self, now: u64, node: NodeId, entries: &[LogEntry]) {
        let Some(append) = Append::of(now, node, &self.programs) else { return };
        for entry in entries.iter().filter(|entry| entry.log_id.index > self.applied) {
            self.appends.entry(entry.log_id).or_insert(append);
        }
    }

    /// `is_switching` is the verdict of the service's judge about `state`.
    pub(super) fn applied(
        &mut self,
        now: u64,
        (id, reply): (EntryId, &Reply),
        state: &dyn Inspect,
        is_switching: impl FnOnce() -> bool,
    ) -> Result<(), String> {
        if id.index <= self.applied || state.last_stamp() == Timestamp::ZERO {
            return Ok(());
        }
        let (append, version) = (self.appends.remove(&id), state.active_version());
        self.note(now, id.index, version, append);
        match (self.is_switching(), is_switching()) {
            (false, true) => self.switch = Some(id.index),
            (true, false) => self.switch = None,
            _ => {}
        }
        let is_command =
            reply.0.as_ref().is_some_and(|it| matches!(it.outcome, Outcome::Output(_)));
        match append.filter(|it| is_command && !it.is_previous && !version.includes(it.floor)) {
            Some(Append { leader, .. }) => Err(format!(
                "upgrades: node {leader} has the new program, but took the command {id} under {version}"
            )),
            None => Ok(()),
        }
    }

    fn note(&mut self, at: u64, index: u64, after: Version, append: Option<Append>) {
        self.applied = index;
        let founded = *self.founded.get_or_insert(after);
        let before = self.activations.last().map_or(founded, |last| last.after);
        if before != after {
            let switch = self.switch;
            self.activations.push(Activation { at, index, before, after, append, switch });
        }
    }

    /// Whether the service is switching after the last entry.
    pub(super) const fn is_switching(&self) -> bool {
        self.switch.is_some()
    }

    /// Checks the whole run.
    pub(super) fn finish(&self, exchanges: &[Exchange], facts: &Facts) -> Result<(), String> {
        let requests = || exchanges.iter().filter(|exchange| exchange.path() == UPGRADE_PATH);
        let first = self.activations.first();
        for (at, node) in &self.stops {
            if first.is_none_or(|first| facts.committed_until(*at) < first.index) {
                return Err(format!("node {node} stopped as outdated before any activation"));
            }
        }
        for request in requests() {
            let Effect::Decided(answer) = request.effect() else { continue };
            let shown = serde_json::from_value(answer.body["activeVersion"].clone()).ok();
            let is_active = |it: &Activation| Some(it.after) == shown && it.at <= span(request).1;
            if shown.is_some() && shown != self.founded && !self.activations.iter().any(is_active) {
                return Err(format!("{} reports {shown:?} before its activation", request.addr));
            }
        }
        let is_refused = |request: &&Exchange| match request.effect() {
            Effect::Decided(answer) => !answer.status.is_success(),
            Effect::None => true,
            Effect::Unknown => false,
        };
        let asked = requests().filter(|request| !is_refused(request)).map(|it| span(it).0).min();
        for activation in &self.activations {
            let Activation { at, index, before, append, .. } = *activation;
            let checked = match (append, asked.filter(|asked| *asked <= at)) {
                (Some(append), _) if !before.includes(append.floor) => {
                    append.check_floor(activation, &self.programs, facts)
                }
                (_, Some(asked)) => self.check_request(activation, asked, facts),
                (Some(append), None) => append.check_due(activation, &self.programs, facts),
                (None, None) => Err("every request was refused".to_owned()),
            };
            checked.map_err(|why| format!("entry {index} raised the version, but {why}"))?;
        }
        first.map_or(Ok(()), |first| self.check_admissions(first.index, facts))
    }

    /// Checks an `activation` that follows a request at the time `asked`.
    fn check_request(
        &self,
        activation: &Activation,
        asked: u64,
        facts: &Facts,
    ) -> Result<(), String> {
        for node in activation.members(facts).nodes {
            if self.programs.new_between(node, asked, activation.at).all(|it| it.program.holds) {
                return Err(format!("member {node} has the old program or a hold, or is down"));
            }
        }
        Ok(())
    }

    /// Checks the nodes that have joined after the entry `activation`.
    fn check_admissions(&self, activation: u64, facts: &Facts) -> Result<(), String> {
        let mut left = BTreeMap::new();
        for [(.., before), (at, index, after)] in facts.committed.array_windows() {
            left.extend(before.nodes.difference(&after.nodes).map(|node| (*node, *at)));
            for node in after.nodes.difference(&before.nodes).filter(|_| *index > activation) {
                if !self.programs.ran_new(*node, left.get(node).copied().unwrap_or(0), *at) {
                    return Err(format!("entry {index} admits node {node} with the old program"));
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    pub(super) const SECOND: u64 = 1_000_000_000;
    const PRESENT: Program =
        Program { is_previous: false, holds: false, floor: None, wait: 0, survey: SECOND };
    const PREVIOUS: Program = Program { is_previous: true, ..PRESENT };
    const NEW: Version = Version::new(5, 1);

    /// Node 1 was upgraded at 1 s, and the version was activated at 9 s.
    fn upgraded() -> (UpgradeCheck, Facts) {
        let mut check = UpgradeCheck::default();
        check.programs.runs(0, 1, PREVIOUS);
        check.programs.runs(SECOND, 1, PRESENT);
        check.note(0, 2, Version::FIRST, None);
        check.note(9 * SECOND, 7, NEW, None);
        let members = Members { nodes: [1].into(), voters: [1].into() };
        let (committed, commits) = (vec![(0, 0, members)], vec![(9 * SECOND, 7)]);
        (check, Facts { committed, commits, ..Facts::default() })
    }

    fn request(status: u16, ended: u64) -> [Exchange; 1] {
        let body = json!({ "activeVersion": NEW });
        let answered = Exchange::answered(1, UPGRADE_PATH, status, body);
        [Exchange { begun: 5 * SECOND, ended: Some(ended * SECOND), ..answered }]
    }

    #[test]
    fn each_broken_rule_is_caught() {
        let (mut check, facts) = upgraded();
        let caught = |check: &UpgradeCheck, requests: &[Exchange]| {
            check.finish(requests, &facts).unwrap_err()
        };
        assert_eq!(check.finish(&request(200, 10), &facts), Ok(()));
        assert!(caught(&check, &request(200, 6)).contains("before its activation"));
        assert!(caught(&check, &request(503, 10)).contains("every request was refused"));
        check.programs.runs(2 * SECOND, 1, PREVIOUS);
        assert!(caught(&check, &request(200, 10)).contains("has the old program"));
        check.programs.runs(3 * SECOND, 1, Program { holds: true, ..PRESENT });
        assert!(caught(&check, &request(200, 10)).contains("or a hold"));

        let (mut check, _) = upgraded();
        check.stops_outdated(10 * SECOND, 1);
        assert_eq!(check.finish(&request(200, 10), &facts), Ok(()));
        check.stops_outdated(8 * SECOND, 1);
        assert!(caught(&check, &request(200, 10)).contains("before any activation"));
    }

    #[test]
    fn a_dead_node_and_an_old_program_do_not_support_the_version() {
        let members = |nodes: &[NodeId]| Members {
            nodes: nodes.iter().copied().collect(),
            ..Default::default()
        };
        let committed =
            vec![(0, 1, members(&[1, 2])), (20, 2, members(&[1])), (40, 4, members(&[1, 2]))];
        let (facts, mut check) = (Facts { committed, ..Facts::default() }, UpgradeCheck::default());
        check.programs.runs(0, 2, PRESENT);
        check.programs.ended(10, 2);
        assert!(check.programs.ran_new(2, 5, 20) && !check.programs.ran_new(2, 15, 20));
        check.programs.runs(30, 2, PREVIOUS);
        assert!(check.check_admissions(3, &facts).unwrap_err().contains("admits node 2"));
        assert_eq!(check.check_admissions(5, &facts), Ok(()));
    }
}
