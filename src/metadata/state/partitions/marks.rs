//! The replicas whose logs may differ from what their partitions' lists suggest.
//!
//! No record has a mark, because only elections read it. A claim ends when its partition gets a
//! leader. A mark ends when its replica is in sync with a leader, or is removed.

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::{Lists, Slot};
use crate::BrokerId;

/// A reason why a replica outside the ISR and the ELR may have the newest log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum LeadClaim {
    /// It was the last known leader until its directory was lost, or has also crashed.
    LastLeader,
    /// It had every committed message, until its directory was lost.
    Complete,
    /// It was in sync in one of two histories. The partition waits for its answer.
    Disputed,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Mark {
    /// Whether its directory was lost. It is then empty, unless an operator has moved its folder.
    pub(crate) is_displaced: bool,
    pub(crate) claim: Option<LeadClaim>,
}

/// The form of [`Marks`] in a snapshot.
pub(in crate::state) type WrittenMarks = Vec<((Slot, BrokerId), Mark)>;

#[derive(Clone, Debug, Default)]
pub(crate) struct Marks(OrdMap<(Slot, BrokerId), Mark>);

impl Marks {
    pub(in crate::state) fn restore(written: WrittenMarks) -> Self {
        Self(written.into_iter().collect())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = ((Slot, BrokerId), Mark)> {
        self.0.iter().map(|(replica, mark)| (*replica, *mark))
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn of(&self, slot: Slot, broker: BrokerId) -> Mark {
        self.0.get(&(slot, broker)).copied().unwrap_or_default()
    }

    /// Adds `mark` to the replica's present one.
    pub(crate) fn add(&mut self, slot: Slot, broker: BrokerId, mark: Mark) {
        let own = self.0.entry((slot, broker)).or_default();
        own.is_displaced |= mark.is_displaced;
        own.claim = own.claim.max(mark.claim);
    }

    /// After a crash, `broker` may lack committed messages.
    pub(crate) fn note_crash(&mut self, broker: BrokerId) {
        for (key, mark) in self.clone().iter().filter(|((_, id), _)| *id == broker) {
            if mark.claim == Some(LeadClaim::Complete) {
                self.0.insert(key, Mark { claim: Some(LeadClaim::LastLeader), ..mark });
            }
        }
    }

    /// Follows the partition in `slot`, whose lists are now `after`.
    pub(super) fn change(&mut self, slot: Slot, after: &Lists<'_>) {
        if self.0.is_empty() {
            return;
        }
        let own = self.0.range((slot, BrokerId::MIN)..=(slot, BrokerId::MAX));
        for (key @ (_, id), mark) in own.map(|(key, mark)| (*key, *mark)).collect::<Vec<_>>() {
            let is_led = after.leader.is_some();
            if !after.all.contains(&id)
                || (is_led && (after.isr.contains(&id) || !mark.is_displaced))
            {
                self.0.remove(&key);
            } else if is_led && mark.claim.is_some() {
                self.0.insert(key, Mark { claim: None, ..mark });
            }
        }
    }
}
