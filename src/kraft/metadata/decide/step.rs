//! The steps of a decision.

use std::ops::Range;
use std::vec;

use super::Decider;
use super::placement::Placement;
use crate::kraft::metadata::state::{Row, Slot, State, TopicNumber};
use crate::kraft::metadata::{BrokerId, PartitionId, Record, Timestamp, Uuid};

/// One step of a decision. It sees the changes of earlier steps.
#[derive(Debug)]
pub(super) enum Step {
    /// Replays a record.
    Replay(Record),
    /// Removes a broker from the ISRs of its partitions, because it stops being active. The next
    /// part begins at `from`.
    Leave { broker: BrokerId, from: Slot },
    /// Elects leaders for these partitions, because one of their replicas became active.
    Return { slots: vec::IntoIter<Slot> },
    /// Creates partitions of a topic, with consecutive numbers from `next`. `rest` is the range of
    /// `placement` that is not created yet.
    Create { topic: Uuid, next: PartitionId, placement: Placement, rest: Range<usize> },
    /// Removes the partitions of a topic incrementally. Otherwise the `RemoveTopic` record that
    /// follows would remove them all in one call, and block the node.
    Clear(TopicNumber),
}

impl Step {
    /// The step that creates all partitions of `placement`, numbered from `first`.
    pub(super) fn create(topic: Uuid, first: PartitionId, placement: Placement) -> Self {
        Self::Create { topic, next: first, rest: 0..placement.len(), placement }
    }

    /// Continues the step, and returns whether it is complete. `left` is the remaining budget: how
    /// many more partitions may be processed before the command pauses.
    pub(super) fn take(&mut self, state: &mut State, now: Timestamp, left: &mut usize) -> bool {
        match self {
            Self::Replay(record) => {
                state.replay(record);
                true
            }
            Self::Leave { broker, from } => {
                let broker = *broker;
                // Takes one slot more than the budget. If it exists, the next part begins there.
                let slots: Vec<_> =
                    state.partitions.in_sync(broker, *from).take(*left + 1).collect();
                *from = slots.last().copied().unwrap_or(*from);
                replay_some(&mut slots.into_iter(), state, now, left, |decider, slot| {
                    decider.partition_without(slot, broker)
                })
            }
            Self::Return { slots } => replay_some(slots, state, now, left, |decider, slot| {
                decider.partition_with_leader(slot)
            }),
            Self::Create { topic, next, placement, rest } => {
                // The topic may be new, so its number is unknown until the earlier steps have run.
                let Some(topic) = state.topics.number(topic) else {
                    panic!("there is no topic {topic}")
                };
                replay_some(rest, state, now, left, |decider, position| {
                    let id = std::mem::replace(next, next_id(*next));
                    Some(decider.new_partition(topic, id, placement.replicas(position)))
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

/// Calls `make_row` on up to `left` items, and replays each row that it returns. Returns true once
/// `items` is exhausted.
fn replay_some<T>(
    items: &mut impl ExactSizeIterator<Item = T>,
    state: &mut State,
    now: Timestamp,
    left: &mut usize,
    mut make_row: impl FnMut(Decider<'_>, T) -> Option<Row>,
) -> bool {
    while *left > 0 {
        let Some(item) = items.next() else { return true };
        *left -= 1;
        if let Some(row) = make_row(Decider { state: &*state, now }, item) {
            state.replay_row(row);
        }
    }
    items.len() == 0
}
