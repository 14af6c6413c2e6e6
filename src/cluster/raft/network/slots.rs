//! Decides which callers may hold a connection to the Raft port.
//!
//! A caller is a *stranger* until it has sent a hello, the first frame, that names this cluster and
//! does not ask for another node. After that, the caller is a *member*. Each connection occupies a
//! slot, and a quarter of the slots are for strangers. If these are all taken, a new stranger
//! replaces the oldest one, whose connection is closed. A member sends its hello immediately, so
//! silent connections cannot keep members out.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::oneshot;

/// One connection in four is for strangers.
const STRANGERS_PART: usize = 4;

/// The connections that one node accepts. Clones share them.
#[derive(Clone)]
pub(super) struct Slots {
    taken: Arc<Mutex<Taken>>,
    strangers_max: usize,
    members_max: usize,
}

#[derive(Default)]
struct Taken {
    number_last: u64,
    /// The strangers, keyed by connection number, so the oldest comes first. Sending on a
    /// stranger's channel closes its connection.
    strangers: BTreeMap<u64, oneshot::Sender<()>>,
    members: usize,
}

/// The slot of one connection. Dropping it frees the slot.
pub(super) struct Slot {
    slots: Slots,
    number: u64,
    is_member: bool,
}

/// The slot of a new connection.
pub(super) struct Admitted {
    pub(super) slot: Slot,
    /// Yields a message when the connection must end.
    pub(super) evicted: oneshot::Receiver<()>,
    /// Whether the oldest stranger was evicted for this connection.
    pub(super) has_evicted: bool,
}

impl Slots {
    pub(super) fn new(connections_max: usize) -> Self {
        let strangers_max = (connections_max / STRANGERS_PART).max(1);
        let members_max = connections_max.saturating_sub(strangers_max).max(1);
        Self { taken: Arc::default(), strangers_max, members_max }
    }

    /// Admits a stranger.
    pub(super) fn admit(&self) -> Admitted {
        let (evict, evicted) = oneshot::channel();
        let mut taken = self.taken.lock();
        taken.number_last += 1;
        let number = taken.number_last;
        let oldest = if taken.strangers.len() >= self.strangers_max {
            taken.strangers.pop_first()
        } else {
            None
        };
        taken.strangers.insert(number, evict);
        drop(taken);
        let has_evicted = oldest.is_some();
        if let Some((_, evict)) = oldest {
            // A connection that has already ended needs no message.
            let _ = evict.send(());
        }
        let slot = Slot { slots: self.clone(), number, is_member: false };
        Admitted { slot, evicted, has_evicted }
    }
}

impl Slot {
    /// Makes the stranger a member. Returns `false` if there are too many members already. The
    /// caller then stays a stranger.
    pub(super) fn promote(&mut self) -> bool {
        let mut taken = self.slots.taken.lock();
        if taken.members >= self.slots.members_max {
            return false;
        }
        taken.strangers.remove(&self.number);
        taken.members += 1;
        self.is_member = true;
        true
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut taken = self.slots.taken.lock();
        if self.is_member {
            taken.members -= 1;
        } else {
            taken.strangers.remove(&self.number);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_stranger_too_many_evicts_the_oldest() {
        let slots = Slots::new(8);
        let mut first = slots.admit();
        let mut second = slots.admit();
        let third = slots.admit();
        assert!(third.has_evicted && !second.has_evicted);
        assert_eq!(first.evicted.try_recv(), Ok(()));
        assert!(second.evicted.try_recv().is_err());
    }

    #[test]
    fn strangers_do_not_take_the_places_of_members() {
        let slots = Slots::new(8);
        let mut members: Vec<_> = (0..6).map(|_| slots.admit()).collect();
        let promoted = members.iter_mut().map(|member| member.slot.promote());
        // Only two strangers fit, so the first four were evicted. A stranger can still become a
        // member before its connection ends.
        assert_eq!(promoted.filter(|promoted| *promoted).count(), 6);
        let strangers: Vec<_> = (0..100).map(|_| slots.admit()).collect();
        assert_eq!(slots.taken.lock().members, 6);
        let mut one_more = slots.admit();
        assert!(!one_more.slot.promote());
        drop((members, strangers));
        assert!(one_more.slot.promote());
        let taken = slots.taken.lock();
        assert_eq!((taken.members, taken.strangers.len()), (1, 0));
    }
}
