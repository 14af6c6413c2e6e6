//! An upgrade happens only when it may, and only old programs stop because of it.
//!
//! - The active version rises only after a request that was not refused.
//! - Each member has run the new program at some moment between that request and the activation.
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
    /// The starts of each node's processes, and whether each runs the earlier program.
    starts: BTreeMap<NodeId, Vec<(u64, bool)>>,
    /// The version after the first command.
    founded: Option<Version>,
    /// When a node first applied an entry with a later version, and the index of this entry.
    activation: Option<(u64, u64)>,
    /// When old programs stopped as outdated.
    stops: Vec<(u64, NodeId)>,
}

impl UpgradeCheck {
    pub(super) fn runs(&mut self, now: u64, node: NodeId, is_previous: bool) {
        self.starts.entry(node).or_default().push((now, is_previous));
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
        let is_upgrade = self.starts.values().flatten().any(|(_, is_previous)| *is_previous);
        self.starts.get(&node)?.last().map(|(_, is_previous)| *is_previous).filter(|_| is_upgrade)
    }

    /// Whether a process with the new program may have run on `node` between the two moments.
    fn ran_new(&self, node: NodeId, from: u64, until: u64) -> bool {
        let starts = self.starts.get(&node).map_or(&[][..], Vec::as_slice);
        let first = starts.iter().rposition(|(at, _)| *at <= from).unwrap_or(0);
        starts[first..].iter().any(|(at, is_previous)| *at <= until && !is_previous)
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
                "entry {index} raised the version, but member {node} has the old program"
            )),
            None => Ok(()),
        }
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
}
