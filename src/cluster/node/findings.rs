//! The memory of a node's guards: see `guards`.

use std::collections::{BTreeMap, BTreeSet};

use crate::raft::NodeId;

/// The results of a node's guards that do not keep it from serving.
pub(super) struct Findings<I> {
    /// The index of the last state that has passed its examination.
    pub(super) examined: u64,
    /// The warnings that were logged.
    warnings: BTreeSet<&'static str>,
    /// A difference from another node, which no majority has decided.
    pub(super) dispute: Option<String>,
    /// Whether the last comparison has shown a difference between this node and another one.
    pub(super) has_difference: bool,
    /// The last index at which a majority is known to have had this node's state.
    pub(super) agreed: Option<u64>,
    /// The last index at which this node has served as the leader. `u64::MAX` while it does.
    pub(super) led: Option<u64>,
    /// The index of the state that this process has saved last.
    pub(super) saved: Option<u64>,
    /// The number of its saves.
    pub(super) saves: usize,
    /// The members that do not serve.
    pub(super) faulty: BTreeSet<NodeId>,
    /// The last failure of each function of the service, and its time.
    pub(super) incidents: BTreeMap<&'static str, (String, I)>,
    /// The effect that this leader fails to finish, and the handler's error in that text.
    pub(super) stuck_effect: Option<(String, String)>,
}

impl<I> Default for Findings<I> {
    fn default() -> Self {
        let (warnings, faulty, incidents) = Default::default();
        Self {
            examined: 0,
            warnings,
            dispute: None,
            has_difference: false,
            agreed: None,
            led: None,
            saved: None,
            saves: 0,
            faulty,
            incidents,
            stuck_effect: None,
        }
    }
}

impl<I> Findings<I> {
    pub(super) fn note_examined(&mut self, index: u64, warnings: Vec<&'static str>) {
        self.examined = self.examined.max(index);
        for warning in warnings.into_iter().filter(|it| self.warnings.insert(it)) {
            tracing::warn!("{warning}");
        }
    }

    /// Returns whether there was no dispute before.
    pub(super) fn note_compared(
        &mut self,
        dispute: Option<String>,
        faulty: BTreeSet<NodeId>,
    ) -> bool {
        self.faulty = faulty;
        std::mem::replace(&mut self.dispute, dispute).is_none()
    }
}
