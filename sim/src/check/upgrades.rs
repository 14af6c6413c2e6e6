//! An upgrade happens only when it may, and only old programs stop because of it.
//!
//! - The active version rises only after a request that was not refused.
//! - Each member has run the new program at some moment between that request and the activation.
//! - Afterwards, only a node with the new program is admitted.
//! - A request that succeeds with a later version was answered after its activation.
//! - A program stops as outdated only after the activation is committed.

use std::collections::{BTreeMap, BTreeSet};

use yakt::machine::{Inspect, Timestamp, Version};
use yakt::raft::NodeId;

use super::facts::Facts;
use super::operators::span;
use crate::record::exchanges::{Effect, Exchange};

/// The path of a request for an upgrade.
pub(crate) const UPGRADE_PATH: &str = "/cluster/upgrade";

/// The programs of the nodes, and the versions in the log. Times are in nanoseconds.
#[derive(Debug, Default)]
pub(crate) struct UpgradeCheck {
    processes: BTreeMap<NodeId, Vec<Process>>,
    /// The version after the first command.
    founded: Option<Version>,
    /// When a node first applied an entry with a later version, and the index of this entry.
    activation: Option<(u64, u64)>,
    /// When old programs stopped as outdated.
    stops: Vec<(u64, NodeId)>,
}

#[derive(Debug)]
struct Process {
    started: u64,
    ended: Option<u64>,
    /// Whether it runs the earlier program.
    is_previous: bool,
}

impl UpgradeCheck {
    pub(super) fn runs(&mut self, now: u64, node: NodeId, is_previous: bool) {
        self.ended(now, node);
        self.processes.entry(node).or_default().push(Process {
            started: now,
            ended: None,
            is_previous,
        });
    }

    pub(super) fn ended(&mut self, now: u64, node: NodeId) {
        if let Some(last) = self.processes.get_mut(&node).and_then(|all| all.last_mut()) {
            last.ended.get_or_insert(now);
        }
    }

    pub(super) fn stops_outdated(&mut self, now: u64, node: NodeId) {
        self.stops.push((now, node));
    }

    pub(super) fn applied(&mut self, now: u64, index: u64, state: &dyn Inspect) {
        if state.last_stamp() > Timestamp::ZERO {
            self.note(now, index, state.active_version());
        }
    }

    fn note(&mut self, now: u64, index: u64, version: Version) {
        if *self.founded.get_or_insert(version) != version {
            self.activation.get_or_insert((now, index));
        }
    }

    /// Whether the last process of `node` runs the earlier program. `None` if no node ever has.
    pub(super) fn is_previous(&self, node: NodeId) -> Option<bool> {
        let is_upgrade = self.processes.values().flatten().any(|it| it.is_previous);
        self.processes.get(&node)?.last().map(|it| it.is_previous).filter(|_| is_upgrade)
    }

    /// Whether a process with the new program may have run on `node` between the two moments.
    fn ran_new(&self, node: NodeId, from: u64, until: u64) -> bool {
        let mut processes = self.processes.get(&node).into_iter().flatten();
        processes.any(|it| {
            !it.is_previous && it.started <= until && it.ended.is_none_or(|end| end > from)
        })
    }

    /// Checks the whole run.
    pub(super) fn finish(&self, exchanges: &[Exchange], facts: &Facts) -> Result<(), String> {
        let requests = || exchanges.iter().filter(|exchange| exchange.path() == UPGRADE_PATH);
        for (at, node) in &self.stops {
            if self.activation.is_none_or(|(_, index)| facts.committed_until(*at) < index) {
                return Err(format!("node {node} stopped as outdated before any activation"));
            }
        }
        for request in requests() {
            let Effect::Decided(answer) = request.effect() else { continue };
            let shown = serde_json::from_value(answer.body["activeVersion"].clone()).ok();
            let is_active = self.activation.is_some_and(|(at, _)| at <= span(request).1);
            if shown.is_some() && shown != self.founded && !is_active {
                return Err(format!("{} reports {shown:?} before its activation", request.addr));
            }
        }
        let Some((at, index)) = self.activation else { return Ok(()) };
        let is_refused = |request: &&Exchange| match request.effect() {
            Effect::Decided(answer) => !answer.status.is_success(),
            Effect::None => true,
            Effect::Unknown => false,
        };
        let asked = requests().filter(|request| !is_refused(request)).map(|it| span(it).0).min();
        let Some(asked) = asked.filter(|asked| *asked <= at) else {
            return Err(format!(
                "entry {index} raised the version, although every request was refused"
            ));
        };
        let members = facts.committed.iter().rfind(|(_, changed, _)| *changed <= index);
        let members = members.map_or(BTreeSet::new(), |(.., members)| members.nodes.clone());
        match members.into_iter().find(|node| !self.ran_new(*node, asked, at)) {
            Some(node) => Err(format!(
                "entry {index} raised the version, but member {node} has the old program, or is down"
            )),
            None => self.check_admissions(index, facts),
        }
    }

    /// Checks the nodes that have joined after the entry `activation`.
    fn check_admissions(&self, activation: u64, facts: &Facts) -> Result<(), String> {
        let mut left = BTreeMap::new();
        for [(.., before), (at, index, after)] in facts.committed.array_windows() {
            left.extend(before.nodes.difference(&after.nodes).map(|node| (*node, *at)));
            for node in after.nodes.difference(&before.nodes).filter(|_| *index > activation) {
                if !self.ran_new(*node, left.get(node).copied().unwrap_or(0), *at) {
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

    use super::super::facts::Members;
    use super::*;

    const SECOND: u64 = 1_000_000_000;
    const NEW: Version = Version::new(5, 1);

    /// Node 1 was upgraded at 1 s, and the version was activated at 9 s.
    fn upgraded() -> (UpgradeCheck, Facts) {
        let mut check = UpgradeCheck::default();
        check.runs(0, 1, true);
        check.runs(SECOND, 1, false);
        check.note(0, 2, Version::FIRST);
        check.note(9 * SECOND, 7, NEW);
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
        check.runs(2 * SECOND, 1, true);
        assert!(caught(&check, &request(200, 10)).contains("has the old program"));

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
        check.runs(0, 2, false);
        check.ended(10, 2);
        assert!(check.ran_new(2, 5, 20) && !check.ran_new(2, 15, 20));
        check.runs(30, 2, true);
        assert!(check.check_admissions(3, &facts).unwrap_err().contains("admits node 2"));
        assert_eq!(check.check_admissions(5, &facts), Ok(()));
    }
}
