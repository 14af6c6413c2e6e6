//! The counts of elections, which are derived from the changes of partitions.

use serde::{Deserialize, Serialize};

use super::Lists;

/// The elections since version 2 of the machine became active.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ElectionCounts {
    /// How often a replica outside the ISR replaced the ISR, for any reason.
    pub(crate) unclean: u64,
    /// How often a working leader handed a partition over to the preferred leader.
    pub(crate) preferred: u64,
}

impl Lists<'_> {
    /// Whether an unclean election has made these lists from `before`.
    pub(crate) fn follows_uncleanly(&self, before: &Lists<'_>) -> bool {
        self.recovering
            && self.isr.iter().any(|id| !before.isr.contains(id) && !before.elr.contains(id))
    }
}

impl ElectionCounts {
    /// Counts the election, if any, that changed a partition from `before` to `after`.
    pub(super) fn count(&mut self, before: &Lists<'_>, after: &Lists<'_>) {
        let is_unclean = after.follows_uncleanly(before);
        let is_preferred = before.leader != after.leader
            && after.leader.as_ref() == after.all.first()
            && before.leader.is_some_and(|former| after.isr.contains(&former));
        self.unclean = self.unclean.saturating_add(is_unclean.into());
        self.preferred = self.preferred.saturating_add(is_preferred.into());
    }
}
