//! The numbers of partitions that are not healthy.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::row::Lists;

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
