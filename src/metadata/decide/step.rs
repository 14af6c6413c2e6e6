//! The steps of a decision.

use std::vec;

use super::Decider;
use crate::metadata::state::{Slot, State, TopicNumber};
use crate::metadata::{BrokerId, PartitionId, Record, Timestamp, Uuid};

/// One step of a decision. It sees the changes of earlier steps.
#[derive(Debug)]
pub(super) enum Step {
    /// Replays a record.
    Replay(Record),
    /// Removes a broker from the ISRs of these partitions, because it stops being active.
    Leave { broker: BrokerId, slots: vec::IntoIter<Slot> },
    /// Elects leaders for these partitions, because one of their replicas became active.
    Return { slots: vec::IntoIter<Slot> },
    /// Creates partitions of a topic, with consecutive numbers from `next`.
    Create { topic: Uuid, next: PartitionId, replicas: vec::IntoIter<Vec<BrokerId>> },
    /// Removes the partitions of a topic incrementally. Otherwise the `RemoveTopic` record that
    /// follows would remove them all in one call, and block the node.
    Clear(TopicNumber),
}

impl Step {
    /// Continues the step, and returns whether it is complete. `left` is the remaining budget: how
    /// many more partitions may be processed before the command pauses.
    pub(super) fn take(&mut self, state: &mut State, now: Timestamp, left: &mut usize) -> bool {
        match self {
            Self::Replay(record) => {
                state.replay(record);
                true
            }
            Self::Leave { broker, slots } => {
                let broker = *broker;
                replay_some(slots, state, now, left, |decider, slot| {
                    decider.partition_without(slot, broker)
                })
            }
            Self::Return { slots } => replay_some(slots, state, now, left, |decider, slot| {
                decider.partition_with_leader(slot)
            }),
            Self::Create { topic, next, replicas } => {
                let topic = *topic;
                replay_some(replicas, state, now, left, |decider, replicas| {
                    let id = std::mem::replace(next, next_id(*next));
                    Some(decider.new_partition(topic, id, replicas))
                })
            }
            Self::Clear(topic) => {
                let removed = state.partitions.remove_some(*topic, *left);
                *left -= removed;
                *left > 0
            }
        }
    }
}

/// The partition id after `id`, saturating at the largest id. Callers never create a partition
/// beyond that id.
pub(super) fn next_id(id: PartitionId) -> PartitionId {
    PartitionId::try_from(id.get() + 1).unwrap_or(PartitionId::MAX)
}

/// Calls `record` on up to `left` items, and replays each record that it returns. Returns true once
/// `items` is exhausted.
fn replay_some<T>(
    items: &mut vec::IntoIter<T>,
    state: &mut State,
    now: Timestamp,
    left: &mut usize,
    mut record: impl FnMut(Decider<'_>, T) -> Option<Record>,
) -> bool {
    while *left > 0 {
        let Some(item) = items.next() else { return true };
        *left -= 1;
        if let Some(record) = record(Decider { state: &*state, now }, item) {
            state.replay(&record);
        }
    }
    items.as_slice().is_empty()
}
