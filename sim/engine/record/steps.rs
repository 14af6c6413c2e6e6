//! Other parts of a run can wait here for a step of a node, for example to inject a fault at that
//! moment.

use std::sync::Arc;

use openraft::EntryPayload;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use yakt_cluster::node::NodeId;
use yakt_cluster::raft::observe::{Step, Stored};

/// A kind of step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StepKind {
    /// Entries are in the log, but not yet on the disk. No answer has acknowledged them.
    Appended,
    /// Entries are on the disk.
    Synced,
    /// The commit index advances.
    Committed,
    /// An entry is applied.
    Applied,
    /// The end of the log is removed.
    Truncated,
    /// The beginning of the log is removed.
    Purged,
    /// A vote, but not a pre-vote, is granted to another node.
    VoteGranted,
    /// The node leads a new term.
    Elected,
    /// The node starts to take a snapshot.
    SnapshotBegun,
    /// A snapshot is on the disk: the node's own or a leader's.
    SnapshotStored,
    /// The node starts to replace its state with a snapshot.
    Installing,
    /// A joint membership is in the log (Raft §6).
    JointMembership,
    /// A membership that is not joint is in the log.
    Membership,
}

impl StepKind {
    /// All kinds.
    pub const ALL: &[Self] = &[
        Self::Appended,
        Self::Synced,
        Self::Committed,
        Self::Applied,
        Self::Truncated,
        Self::Purged,
        Self::VoteGranted,
        Self::Elected,
        Self::SnapshotBegun,
        Self::SnapshotStored,
        Self::Installing,
        Self::JointMembership,
        Self::Membership,
    ];

    /// Whether `step` is of this kind. Always false for [`Elected`](Self::Elected), because `Step`
    /// has no variant for elections. They are reported through [`Steps::elected`] instead.
    fn is(self, step: Step<'_>) -> bool {
        let stored = |wanted: fn(&Stored) -> bool| match step {
            Step::Stored(changes) => changes.iter().any(wanted),
            _ => false,
        };
        let appended = |is_joint: bool| match step {
            Step::Appended(entries) => entries.iter().any(|entry| match &entry.payload {
                EntryPayload::Membership(members) => {
                    (members.get_joint_config().len() > 1) == is_joint
                }
                _ => false,
            }),
            _ => false,
        };
        match self {
            Self::Appended => matches!(step, Step::Appended(_)),
            Self::Synced => stored(|change| matches!(change, Stored::Entries(_))),
            Self::Committed => matches!(step, Step::Committed(_)),
            Self::Applied => matches!(step, Step::Applied(..)),
            Self::Truncated => matches!(step, Step::Truncated(_)),
            Self::Purged => matches!(step, Step::Purged(_)),
            Self::VoteGranted => {
                matches!(step, Step::VoteAnswered { granted: true, pre: false, .. })
            }
            Self::Elected => false,
            Self::SnapshotBegun => matches!(step, Step::SnapshotBegun(_)),
            Self::SnapshotStored => stored(|change| matches!(change, Stored::Snapshot(_))),
            Self::Installing => matches!(step, Step::Installing(_)),
            Self::JointMembership => appended(true),
            Self::Membership => appended(false),
        }
    }
}

/// The tasks that wait for a step. Clones share this list.
#[derive(Clone, Debug, Default)]
pub(crate) struct Steps(Arc<Mutex<Vec<Waiting>>>);

#[derive(Debug)]
struct Waiting {
    /// `None` for any node.
    node: Option<NodeId>,
    kind: StepKind,
    sender: oneshot::Sender<NodeId>,
}

impl Steps {
    /// Subscribes to the next step of this kind on `node`, or on any node if `None`. The channel
    /// receives the id of the node that took the step.
    pub(crate) fn next(&self, node: Option<NodeId>, kind: StepKind) -> oneshot::Receiver<NodeId> {
        let (sender, receiver) = oneshot::channel();
        self.0.lock().push(Waiting { node, kind, sender });
        receiver
    }

    /// Reports that `node` took `step`.
    pub(crate) fn took(&self, node: NodeId, step: Step<'_>) {
        self.notify(node, |kind| kind.is(step));
    }

    /// Reports that `node` leads a new term.
    pub(crate) fn elected(&self, node: NodeId) {
        self.notify(node, |kind| kind == StepKind::Elected);
    }

    fn notify(&self, node: NodeId, matches: impl Fn(StepKind) -> bool) {
        let matches = |waiting: &mut Waiting| {
            waiting.node.is_none_or(|wanted| wanted == node) && matches(waiting.kind)
        };
        for waiting in self.0.lock().extract_if(.., matches) {
            // An error means that the task has stopped waiting.
            _ = waiting.sender.send(node);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_ends_the_wait_for_its_node_and_kind_only() {
        let steps = Steps::default();
        let mut any = steps.next(None, StepKind::Truncated);
        let mut second = steps.next(Some(2), StepKind::Truncated);
        steps.took(2, Step::Appended(&[]));
        steps.elected(2);
        assert!(any.try_recv().is_err());
        steps.took(1, Step::Truncated(7));
        assert_eq!(any.try_recv(), Ok(1));
        assert!(second.try_recv().is_err());
        steps.took(2, Step::Truncated(7));
        assert_eq!(second.try_recv(), Ok(2));
        assert!(steps.0.lock().is_empty());
    }
}
