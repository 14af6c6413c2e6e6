//! The parts of the state that decide elections and answers, and that no snapshot shows.

use super::State;
use super::partitions::{LeadClaim, Slot, Standing};
use crate::{BrokerId, Divergence, Record, Uuid};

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

fn replica(state: &State, slot: Slot, broker: BrokerId) -> Replica {
    let (topic, id) = state.key_of(slot);
    ((topic, id.get()), broker.get())
}

impl Unrecorded {
    pub fn of(state: &State) -> Self {
        let (mut all, mut losses) = (Self::default(), Vec::from_iter(&state.brokers.losses));
        losses.sort_by_key(|(_, stamp)| **stamp);
        all.losses.extend(losses.into_iter().map(|(id, _)| id.get()));
        for ((slot, id), mark) in state.partitions.marks.iter() {
            let replica = replica(state, slot, id);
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
        let members = state.partitions.full_isrs.iter();
        members.map(|((id, slot), standing)| (replica(state, slot, id), standing))
    }
}
