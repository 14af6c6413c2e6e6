//! The counts of elections, which are derived from the changes of partitions.

use serde::{Deserialize, Serialize};

use super::Lists;
use crate::migrate::rules::{Rule, Rules};

/// The elections since version 2 of the machine became active.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ElectionCounts {
    /// How often a replica outside the ISR replaced the ISR, for any reason.
    pub unclean: u64,
    /// How often a working leader handed a partition over to the preferred leader.
    pub preferred: u64,
}

impl Lists<'_> {
    /// Whether an unclean election has made these lists from `before`.
    pub(crate) fn follows_uncleanly(&self, before: &Lists<'_>, rules: Rules) -> bool {
        // A clean election continues a recovery, but never begins one.
        let may_be_clean = before.recovering || !rules.has(Rule::EligibleWinners);
        let had_claim = |id| before.isr.contains(id) || (may_be_clean && before.elr.contains(id));
        self.recovering && !self.isr.iter().all(had_claim)
    }
}

impl ElectionCounts {
    /// Counts the election, if any, that changed a partition from `before` to `after`.
    pub(super) fn count(&mut self, before: &Lists<'_>, after: &Lists<'_>, rules: Rules) {
        let is_unclean = after.follows_uncleanly(before, rules);
        let is_preferred = before.leader != after.leader
            && after.leader.as_ref() == after.all.first()
            && before.leader.is_some_and(|former| after.isr.contains(&former));
        self.unclean = self.unclean.saturating_add(is_unclean.into());
        self.preferred = self.preferred.saturating_add(is_preferred.into());
    }
}
