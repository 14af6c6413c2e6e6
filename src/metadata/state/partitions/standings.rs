//! The members of each partition's last full ISR that are in neither its ISR nor its ELR.

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::Slot;
use crate::BrokerId;

/// The knowledge about the log of such a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Standing {
    /// It has every committed message.
    Intact,
    /// It was the last member of the ISR, until it returned from a crash.
    Last,
    /// It had every committed message, until it crashed.
    Crashed,
    /// It may have had them. Its partition waits for it, but is not led on its account.
    Doubtful,
}

/// The form of [`Standings`] in a snapshot.
pub(in crate::state) type WrittenStandings = Vec<((BrokerId, Slot), Standing)>;

#[derive(Clone, Debug, Default)]
pub(crate) struct Standings(OrdMap<(BrokerId, Slot), Standing>);

impl Standings {
    pub(in crate::state) fn restore(written: WrittenStandings) -> Self {
        Self(written.into_iter().collect())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = ((BrokerId, Slot), Standing)> {
        self.0.iter().map(|(replica, standing)| (*replica, *standing))
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn of(&self, slot: Slot, broker: BrokerId) -> Option<Standing> {
        self.0.get(&(broker, slot)).copied()
    }

    pub(in crate::state) fn set(
        &mut self,
        slot: Slot,
        broker: BrokerId,
        standing: Option<Standing>,
    ) {
        match standing {
            _ if self.of(slot, broker) == standing => {}
            Some(standing) => _ = self.0.insert((broker, slot), standing),
            None => _ = self.0.remove(&(broker, slot)),
        }
    }

    /// Notes a crash of `broker` in the next `left` of its partitions, beginning at `from`. Returns
    /// whether none are left.
    pub(crate) fn note_crash(
        &mut self,
        broker: BrokerId,
        from: &mut Slot,
        left: &mut usize,
    ) -> bool {
        while let Some((&(_, slot), &standing)) =
            self.0.range((broker, *from)..=(broker, Slot::MAX)).next()
        {
            if *left == 0 {
                return false;
            }
            if standing == Standing::Intact {
                self.set(slot, broker, Some(Standing::Crashed));
            }
            (*from, *left) = (Slot::new(slot.index() + 1), *left - 1);
        }
        true
    }
}
