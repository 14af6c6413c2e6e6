//! The obstacles that one check has found.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use yakt_cluster::node::REQUEST_DEADLINE;
use yakt_metadata::named;

use crate::kafka::migration::machine::CURRENT;

/// Longest wait of a check for other processes. The rest of the request's time is for the step.
pub(super) const ASK_LIMIT: Duration = REQUEST_DEADLINE.saturating_sub(Duration::from_secs(1));

/// Whether the time `then_ms` is at most [`CURRENT`] before `now_ms`.
pub(super) fn is_recent(then_ms: i64, now_ms: i64) -> bool {
    Duration::from_millis(now_ms.saturating_sub(then_ms).max(0).unsigned_abs()) <= CURRENT
}

/// The process that an obstacle concerns.
#[derive(Clone, Copy)]
pub(super) enum Culprit {
    Cluster,
    Node(yakt_cluster::node::NodeId),
    Controller(yakt_metadata::BrokerId),
    Broker(yakt_metadata::BrokerId),
}

#[derive(Default)]
pub(super) struct Findings {
    /// The ids, by the kind of their processes and the obstacle.
    all: BTreeMap<(&'static str, String), BTreeSet<u64>>,
    /// Whether an obstacle needs the operator, however long it waits.
    pub(super) are_lasting: bool,
    /// The dangers that do not prevent the step.
    pub(super) warnings: Vec<String>,
}

impl Findings {
    /// Adds an obstacle that may end by itself.
    pub(super) fn passing(&mut self, culprit: Culprit, text: impl Into<String>) {
        let (kind, id) = match culprit {
            Culprit::Cluster => ("", None),
            Culprit::Node(id) => ("node", Some(id)),
            Culprit::Controller(id) => ("controller", Some(id.get().into())),
            Culprit::Broker(id) => ("broker", Some(id.get().into())),
        };
        self.all.entry((kind, text.into().replace('\n', " "))).or_default().extend(id);
    }

    pub(super) fn lasting(
        &mut self,
        culprit: Culprit,
        texts: impl IntoIterator<Item: Into<String>>,
    ) {
        for text in texts {
            self.are_lasting = true;
            self.passing(culprit, text);
        }
    }

    /// One line for each obstacle, such as `nodes 1,2: …`.
    pub(super) fn lines(&self) -> Vec<String> {
        let lines = self.all.iter().map(|((kind, text), ids)| {
            if ids.is_empty() { text.clone() } else { format!("{}: {text}", named(kind, ids)) }
        });
        lines.collect()
    }
}
