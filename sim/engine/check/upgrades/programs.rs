//! The processes of each node, with their programs and options. Times are in nanoseconds.

use std::collections::BTreeMap;

use yakt_base::machine::Version;
use yakt_cluster::node::NodeId;

/// The program of a process, and its options about upgrades.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Program {
    pub(crate) is_previous: bool,
    /// Whether it holds the version of the earlier program.
    pub(crate) holds: bool,
    /// The oldest version that the present program serves, if that activates versions by itself.
    pub(crate) floor: Option<Version>,
    /// The time for which it must run before an activation without a request.
    pub(crate) wait: u64,
    /// The longest time in which a leader asks the members, and appends an activation.
    pub(crate) survey: u64,
}

#[derive(Debug)]
pub(super) struct Process {
    pub(super) started: u64,
    pub(super) ended: Option<u64>,
    pub(super) program: Program,
    /// Whether it was ever paused or slowed down.
    pub(super) was_slow: bool,
}

#[derive(Debug, Default)]
pub(in crate::check) struct Programs(BTreeMap<NodeId, Vec<Process>>);

impl Programs {
    pub(in crate::check) fn runs(&mut self, now: u64, node: NodeId, program: Program) {
        self.ended(now, node);
        let process = Process { started: now, ended: None, program, was_slow: false };
        self.0.entry(node).or_default().push(process);
    }

    pub(in crate::check) fn slowed(&mut self, node: NodeId) {
        if let Some(last) = self.last_mut(node) {
            last.was_slow = true;
        }
    }

    pub(in crate::check) fn ended(&mut self, now: u64, node: NodeId) {
        if let Some(last) = self.last_mut(node) {
            last.ended.get_or_insert(now);
        }
    }

    fn last_mut(&mut self, node: NodeId) -> Option<&mut Process> {
        self.0.get_mut(&node)?.last_mut()
    }

    pub(super) fn last(&self, node: NodeId) -> Option<&Process> {
        self.0.get(&node)?.last()
    }

    /// Whether the last process of `node` runs the earlier program. `None` if no node ever has.
    pub(in crate::check) fn is_previous(&self, node: NodeId) -> Option<bool> {
        let is_upgrade = self.0.values().flatten().any(|it| it.program.is_previous);
        self.last(node).map(|it| it.program.is_previous).filter(|_| is_upgrade)
    }

    /// The processes with the new program that may have run on `node` between the two moments.
    pub(super) fn new_between(
        &self,
        node: NodeId,
        from: u64,
        until: u64,
    ) -> impl Iterator<Item = &Process> {
        self.0.get(&node).into_iter().flatten().filter(move |it| {
            !it.program.is_previous && it.started <= until && it.ended.is_none_or(|end| end > from)
        })
    }

    pub(super) fn ran_new(&self, node: NodeId, from: u64, until: u64) -> bool {
        self.new_between(node, from, until).next().is_some()
    }
}
