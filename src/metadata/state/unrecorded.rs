//! The parts of the state that decide elections and answers, and that no snapshot shows.

use super::State;
use super::partitions::{LeadClaim, Standing};
use crate::{Divergence, Record, Uuid};

/// A topic, the number of a partition, and a broker.
type Replica = ((Uuid, u32), u32);

/// The simulator's model reads this when it continues from the records of others.
#[derive(Debug, Default)]
pub struct Unrecorded {
    /// The brokers that have lost a directory, in the order of their latest losses.
    pub losses: Vec<u32>,
    /// The replicas without their directories. One with a claim says whether it was complete.
    pub displaced: Vec<(Replica, Option<bool>)>,
    /// The replicas for which disputed partitions wait.
    pub disputed: Vec<Replica>,
    /// The brokers of another history, and whether each has dropped its metadata.
    pub diverged: Vec<(u32, bool)>,
    /// The brokers whose folders an import has lacked, and that have not fetched since.
    pub unseen: Vec<u32>,
    /// The last records of the configs that were reset.
    pub resets: Vec<Record>,
}

impl Unrecorded {
    pub fn of(state: &State) -> Self {
        let (mut all, mut losses) = (Self::default(), Vec::from_iter(&state.brokers.losses));
        losses.sort_by_key(|(_, stamp)| **stamp);
        all.losses.extend(losses.into_iter().map(|(id, _)| id.get()));
        for ((slot, id), mark) in state.partitions.marks.iter() {
            let row = state.partitions.row(slot);
            let topic = state.topics[row.topic()].fields.uuid;
            let replica = ((topic, row.partition_id().get()), id.get());
            let is_complete = mark.claim.map(|it| it == LeadClaim::Complete);
            all.displaced.extend(mark.is_displaced.then_some((replica, is_complete)));
            all.disputed.extend((mark.claim == Some(LeadClaim::Disputed)).then_some(replica));
        }
        let stored = state.kafka().into_iter().flat_map(|it| &it.diverged);
        for (id, it) in stored {
            match it {
                Divergence::Unseen => all.unseen.push(id.get()),
                _ => all.diverged.push((id.get(), *it == Divergence::Returning)),
            }
        }
        let resets = state.configs.shared().filter(|it| it.fields.value.is_none());
        all.resets.extend(resets.map(Record::from));
        all
    }

    /// The members of last full ISRs that are in neither the ISR nor the ELR.
    pub fn members(state: &State) -> impl Iterator<Item = (Replica, Standing)> {
        state.partitions.full_isrs.iter().map(|((id, slot), standing)| {
            let row = state.partitions.row(slot);
            (
                ((state.topics[row.topic()].fields.uuid, row.partition_id().get()), id.get()),
                standing,
            )
        })
    }
}
