//! The counts that follow the changes of partitions: of unhealthy ones, and of elections.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::row::Lists;
use crate::migrate::rules::{Rule, Rules};

/// The numbers of partitions that need attention. A partition without replicas is in none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "offline": 1, "underReplicated": 126, "unbalanced": 43, "moving": 0 })))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct PartitionTroubles {
    /// Those without a leader.
    pub offline: usize,
    /// Those with a leader, and fewer in-sync replicas than their replication factor. As in Kafka, a
    /// replica that a move adds does not count towards that factor.
    pub under_replicated: usize,
    /// Those that their first replica does not lead.
    pub unbalanced: usize,
    /// Those that are being moved.
    pub moving: usize,
}

impl PartitionTroubles {
    /// Replaces the partition `before` by `after`.
    pub(super) fn change(&mut self, before: &Lists<'_>, after: &Lists<'_>) {
        let of = |it: &Lists<'_>| {
            [
                it.leader.is_none() && !it.all.is_empty(),
                it.leader.is_some() && it.isr.len() + it.adding.len() < it.all.len(),
                it.leader != it.all.first().copied(),
                it.is_reassigned(),
            ]
        };
        let Self { offline, under_replicated, unbalanced, moving } = self;
        let counts = [offline, under_replicated, unbalanced, moving].into_iter();
        for (count, (was, is)) in counts.zip(of(before).into_iter().zip(of(after))) {
            *count = *count + usize::from(is) - usize::from(was);
        }
    }
}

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
