//! The partitions of all topics as a paginated list.

use std::ops::Bound;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::state::{Row, State};
use crate::{PartitionId, PartitionRecord, Stamped, TopicRecord};

/// The condition of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples("leaderless"))]
#[serde(rename_all = "camelCase")]
pub enum PartitionHealth {
    /// The partition has no leader, so it can be neither read nor written.
    Leaderless,
    /// The partition has a leader, but not all of its replicas are in sync.
    UnderReplicated,
    /// The partition has a leader, and all of its replicas are in sync.
    Healthy,
}

impl PartitionHealth {
    fn of(row: &Row) -> Self {
        let lists = row.lists();
        if lists.leader.is_none() {
            Self::Leaderless
        } else if lists.isr.len() < lists.all.len() {
            Self::UnderReplicated
        } else {
            Self::Healthy
        }
    }
}

#[derive(Clone, Debug)]
pub struct ListedPartition<'a> {
    pub topic: &'a Arc<Stamped<TopicRecord>>,
    pub id: PartitionId,
    /// The partition. `None` if it does not match the health filter. Such partitions are still
    /// yielded, so that the caller can pause during a long scan.
    pub record: Option<Stamped<PartitionRecord>>,
}

impl<'a> ListedPartition<'a> {
    /// The partitions of the topics whose names begin with `prefix`, sorted by topic name and
    /// partition number. `after` is an exclusive cursor: a topic name and a partition number.
    /// Partitions that do not match the filters are yielded without a record.
    pub fn after(
        state: &'a State,
        after: Option<(&'a str, PartitionId)>,
        prefix: &'a str,
        health: Option<PartitionHealth>,
        only_below_min_isr: bool,
    ) -> impl Iterator<Item = Self> {
        let first = after.map_or(prefix, |(name, _)| name.max(prefix));
        let names = state
            .topic_table()
            .by_name()
            .range::<_, str>((Bound::Included(first), Bound::Unbounded));
        let names = names.take_while(move |(name, _)| name.as_str().starts_with(prefix));
        names.flat_map(move |(name, number)| {
            let last = after.filter(|(last, _)| *last == name.as_str()).map(|(_, id)| id);
            let slots = state.partition_table().of_topic(*number, last.unwrap_or(PartitionId::MIN));
            slots.filter(move |(id, _)| Some(*id) != last).map(move |(id, slot)| {
                let row = state.partition_table().row(slot);
                let record = health.is_none_or(|health| health == PartitionHealth::of(row))
                    && (!only_below_min_isr || state.min_isr().is_below(row));
                let record = record.then(|| state.partition_in(slot));
                ListedPartition { topic: &state.topic_table()[*number], id, record }
            })
        })
    }
}
