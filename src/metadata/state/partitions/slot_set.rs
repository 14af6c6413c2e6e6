//! A set of partition slots. Clones of the set share memory, like the collections of `imbl`.
//!
//! The index of ISRs has an entry for each in-sync replica, so each entry must take little memory.
//! If slots are added in order, an `imbl::OrdSet` takes up to 17 bytes for each. This set takes
//! little more than the 4 bytes of the slot itself.

use std::ops::Deref;
use std::sync::Arc;

use imbl::OrdMap;

use super::Slot;

/// Largest number of slots in a chunk. A chunk and the counters of its `Arc` take 256 bytes.
const CHUNK_MAX: usize = 58;

/// Between one and [`CHUNK_MAX`] slots, in order.
#[derive(Clone, Debug)]
struct Chunk {
    len: usize,
    slots: [Slot; CHUNK_MAX],
}

impl Chunk {
    /// A chunk of at most [`CHUNK_MAX`] slots.
    fn of(slots: &[Slot]) -> Arc<Self> {
        let mut chunk = Self { len: slots.len(), slots: [Slot::MIN; CHUNK_MAX] };
        chunk.slots[..slots.len()].copy_from_slice(slots);
        Arc::new(chunk)
    }

    fn insert(&mut self, index: usize, slot: Slot) {
        self.slots.copy_within(index..self.len, index + 1);
        self.slots[index] = slot;
        self.len += 1;
    }

    fn remove(&mut self, index: usize) {
        self.slots.copy_within(index + 1..self.len, index);
        self.len -= 1;
    }
}

impl Deref for Chunk {
    type Target = [Slot];

    fn deref(&self) -> &[Slot] {
        &self.slots[..self.len]
    }
}

/// A set of slots. A change copies only one chunk.
#[derive(Clone, Debug, Default)]
pub(super) struct SlotSet {
    /// The key of a chunk is a lower bound for its slots. A slot below all keys gets a new chunk
    /// with the key [`Slot::MIN`].
    chunks: OrdMap<Slot, Arc<Chunk>>,
    /// The slots from `tail_from` on, in order. New partitions come here, without a search.
    tail: Vec<Slot>,
    tail_from: u32,
    /// The key of the chunk that last lost a slot. A broker leaves its ISRs in order.
    hint: u32,
    len: usize,
}

impl SlotSet {
    /// A set of `slots`, which must be sorted.
    pub(super) fn of(slots: &[Slot]) -> Self {
        let chunks = slots.chunks(CHUNK_MAX).map(|chunk| (chunk[0], Chunk::of(chunk)));
        let tail_from = slots.last().map_or(0, |last| last.0 + 1);
        Self { chunks: chunks.collect(), tail: Vec::new(), tail_from, hint: 0, len: slots.len() }
    }

    pub(super) const fn len(&self) -> usize {
        self.len
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// All slots, in order.
    pub(super) fn iter(&self) -> impl Iterator<Item = Slot> {
        self.iter_from(Slot::MIN)
    }

    /// The slots from `first` on, in order.
    pub(super) fn iter_from(&self, first: Slot) -> impl Iterator<Item = Slot> {
        let key = self.chunks.get_prev(&first).map_or(first, |(key, _)| *key);
        let slots = self.chunks.range(key..).flat_map(|(_, chunk)| chunk.iter().copied());
        slots.chain(self.tail.iter().copied()).skip_while(move |slot| *slot < first)
    }

    pub(super) fn insert(&mut self, slot: Slot) {
        if slot.0 >= self.tail_from {
            return self.insert_into_tail(slot);
        }
        let Some((_, chunk)) = self.chunks.get_prev_mut(&slot) else {
            self.chunks.insert(Slot::MIN, Chunk::of(&[slot]));
            self.len += 1;
            return;
        };
        let Err(index) = chunk.binary_search(&slot) else { return };
        if chunk.len() < CHUNK_MAX {
            Arc::make_mut(chunk).insert(index, slot);
            self.len += 1;
        } else {
            self.split(slot);
            self.insert(slot);
        }
    }

    fn insert_into_tail(&mut self, slot: Slot) {
        let index =
            self.tail.iter().rposition(|other| *other < slot).map_or(0, |before| before + 1);
        if self.tail.get(index) == Some(&slot) {
            return;
        }
        self.tail.insert(index, slot);
        self.len += 1;
        if self.tail.len() == CHUNK_MAX {
            self.chunks.insert(Slot(self.tail_from), Chunk::of(&self.tail));
            self.tail_from = self.tail[CHUNK_MAX - 1].0 + 1;
            self.tail.clear();
        }
    }

    /// Splits the chunk to which `slot` belongs into halves.
    fn split(&mut self, slot: Slot) {
        let Some((_, chunk)) = self.chunks.get_prev_mut(&slot) else { return };
        let (first, second) = chunk.split_at(chunk.len() / 2);
        let (first, second) = (Chunk::of(first), Chunk::of(second));
        *chunk = first;
        self.chunks.insert(second[0], second);
    }

    pub(super) fn remove(&mut self, slot: Slot) {
        if slot.0 >= self.tail_from {
            self.len -= self.tail.extract_if(.., |other| *other == slot).count();
            return;
        }
        if !self.remove_from(Slot(self.hint), slot)
            && let Some((&key, _)) = self.chunks.get_prev(&slot)
        {
            self.hint = key.0;
            self.remove_from(key, slot);
        }
    }

    /// Returns whether the chunk with `key` contained `slot`.
    fn remove_from(&mut self, key: Slot, slot: Slot) -> bool {
        let Some(chunk) = self.chunks.get_mut(&key) else { return false };
        let Ok(index) = chunk.binary_search(&slot) else { return false };
        self.len -= 1;
        if chunk.len() > 1 {
            Arc::make_mut(chunk).remove(index);
        } else {
            self.chunks.remove(&key);
        }
        true
    }
}

/// Equal sets may have different chunks.
impl PartialEq for SlotSet {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter().eq(other.iter())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn slots(numbers: impl IntoIterator<Item = u32>) -> Vec<Slot> {
        numbers.into_iter().map(Slot).collect()
    }

    #[test]
    fn chunks_of_slots_that_are_added_in_order_are_full() {
        let mut set = SlotSet::default();
        let all = slots(0..1_000);
        for slot in &all {
            set.insert(*slot);
        }
        assert_eq!(set.chunks.len(), 17);
        assert_eq!(set, SlotSet::of(&all));
    }

    #[test]
    fn chunks_of_slots_that_are_added_in_reverse_order_are_half_full() {
        let mut set = SlotSet::of(&slots(0..58));
        for slot in slots(1_000..2_000).into_iter().rev() {
            set.insert(slot);
        }
        assert!(set.chunks.len() < 40, "{} chunks", set.chunks.len());
    }

    proptest! {
        #[test]
        fn it_contains_the_same_slots_as_a_btree_set(
            first in 0_u32..20_000,
            from in 0_u32..21_000,
            changes in prop::collection::vec((any::<bool>(), 0_u32..20_000), 0..5_000),
        ) {
            let mut set = SlotSet::of(&slots(0..first));
            let mut model: BTreeSet<_> = slots(0..first).into_iter().collect();
            for (is_new, slot) in changes {
                if is_new {
                    set.insert(Slot(slot));
                    model.insert(Slot(slot));
                } else {
                    set.remove(Slot(slot));
                    model.remove(&Slot(slot));
                }
                prop_assert_eq!(set.len(), model.len());
            }
            prop_assert!(set.iter().eq(model.iter().copied()));
            prop_assert!(set.iter_from(Slot(from)).eq(model.range(Slot(from)..).copied()));
            prop_assert!(set.chunks.values().all(|it| (1..=CHUNK_MAX).contains(&it.len())));
            let sorted: Vec<_> = model.into_iter().collect();
            prop_assert!(set == SlotSet::of(&sorted));
            prop_assert_eq!(set.is_empty(), sorted.is_empty());
        }
    }
}
