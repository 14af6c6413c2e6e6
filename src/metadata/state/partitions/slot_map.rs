//! Finds the slot of a partition by its topic and its number.
//!
//! A new topic's partitions usually get consecutive slots. Such a *run* takes 8 bytes, and needs no
//! search. For all other partitions, one entry of a map covers a *block* of 64 numbers. A partition
//! in a full block takes less than 6 bytes.

use std::sync::Arc;

use imbl::OrdMap;

use super::{Slot, Table};
use crate::PartitionId;
use crate::state::topics::TopicNumber;

/// A partition's topic, and its number in the topic.
pub(super) type Key = (TopicNumber, PartitionId);

/// How many consecutive partition numbers one block covers.
const BLOCK_LEN: u32 = u64::BITS;

/// The partitions of a topic with the numbers below `len`, whose slots are consecutive.
#[derive(Clone, Copy, Debug, Default)]
struct Run {
    first_slot: u32,
    len: u32,
}

/// The existing partitions among [`BLOCK_LEN`] consecutive numbers.
#[derive(Clone, Debug, Default)]
struct Block {
    /// One bit for each number. The lowest bit belongs to the first number.
    present: u64,
    /// One slot for each set bit, in the same order.
    slots: Vec<Slot>,
}

impl Block {
    /// The index in `slots` of the partition at bit position `place`. If the partition is missing,
    /// `Err` contains the index at which to insert it.
    const fn find(&self, place: u32) -> Result<usize, usize> {
        let bit = 1 << place;
        let index = (self.present & (bit - 1)).count_ones() as usize;
        if self.present & bit == 0 { Err(index) } else { Ok(index) }
    }

    /// Adds the partition at `place`. Returns false, and changes nothing, if it exists.
    fn insert(&mut self, place: u32, slot: Slot) -> bool {
        let Err(index) = self.find(place) else { return false };
        self.present |= 1 << place;
        self.slots.reserve_exact(1);
        self.slots.insert(index, slot);
        true
    }

    /// Removes the partition with the highest number, and returns its slot.
    fn pop(&mut self) -> Option<Slot> {
        self.present ^= 1 << self.present.checked_ilog2()?;
        self.slots.pop()
    }

    /// The bit position and slot of each partition, in order.
    fn iter(&self) -> impl Iterator<Item = (u32, Slot)> {
        let places = (0..BLOCK_LEN).filter(|place| self.present & (1 << place) != 0);
        self.slots.iter().zip(places).map(|(slot, place)| (place, *slot))
    }
}

/// The key of a partition's block, and the partition's place in that block.
fn locate((topic, id): Key) -> ((TopicNumber, u32), u32) {
    let place = id.get() % BLOCK_LEN;
    ((topic, id.get() - place), place)
}

/// A map from partitions to slots. Clones share memory, and a change copies only one block.
#[derive(Clone, Debug, Default)]
pub(super) struct SlotMap {
    /// By topic. The partitions in its blocks have higher numbers.
    runs: Table<Run>,
    /// The key of a block is its topic and its first number. No block is empty.
    blocks: OrdMap<(TopicNumber, u32), Arc<Block>>,
}

impl SlotMap {
    /// A map of `partitions`, in any order. Returns `None` if a key occurs twice.
    pub(super) fn of(partitions: impl Iterator<Item = (Key, Slot)>) -> Option<Self> {
        let (mut map, mut partitions) = (Self::default(), partitions.peekable());
        while let Some((key @ (topic, _), slot)) = partitions.next() {
            if map.get(key).is_some() {
                return None;
            }
            map.insert(key, slot);
            // The rest of a run needs no search, unless a block may have one of its numbers.
            if map.blocks.range((topic, 0)..=(topic, u32::MAX)).next().is_none() {
                let Run { first_slot, len } = map.runs.entry(topic.index());
                while partitions
                    .next_if(|((of, id), slot)| {
                        (*of, id.get(), slot.0) == (topic, *len, *first_slot + *len)
                    })
                    .is_some()
                {
                    *len += 1;
                }
            }
        }
        Some(map)
    }

    pub(super) fn len(&self) -> usize {
        let runs = self.runs.iter().map(|run| run.len as usize);
        runs.chain(self.blocks.values().map(|block| block.slots.len())).sum()
    }

    fn run(&self, topic: TopicNumber) -> Run {
        self.runs.get(topic.index()).copied().unwrap_or_default()
    }

    pub(super) fn get(&self, key: Key) -> Option<Slot> {
        let (run, id) = (self.run(key.0), key.1.get());
        if id < run.len {
            return Some(Slot(run.first_slot + id));
        }
        let (block, place) = locate(key);
        let block = self.blocks.get(&block)?;
        Some(block.slots[block.find(place).ok()?])
    }

    /// Adds a new partition.
    pub(super) fn insert(&mut self, key: Key, slot: Slot) {
        let (Run { first_slot, len }, id) = (self.run(key.0), key.1.get());
        if id == len && (len == 0 || slot.0 == first_slot + len) {
            *self.runs.entry(key.0.index()) = Run { first_slot: slot.0 - len, len: len + 1 };
            return;
        }
        let (block, place) = locate(key);
        let is_new = Arc::make_mut(self.blocks.entry(block).or_default()).insert(place, slot);
        assert!(is_new && id >= len, "the partition {key:?} already has a slot");
    }

    /// Removes the last partition of a topic, and returns its slot.
    pub(super) fn pop(&mut self, topic: TopicNumber) -> Option<Slot> {
        let last = self.blocks.get_prev_mut(&(topic, u32::MAX));
        let Some((&key, block)) = last.filter(|((other, _), _)| *other == topic) else {
            let Run { first_slot, len } = self.run(topic);
            let last = len.checked_sub(1)?;
            self.runs.entry(topic.index()).len = last;
            return Some(Slot(first_slot + last));
        };
        let slot = Arc::make_mut(block).pop();
        if block.slots.is_empty() {
            self.blocks.remove(&key);
        }
        slot
    }

    /// The numbers and slots of a topic's partitions, in order, beginning with the number `from`.
    pub(super) fn of_topic(
        &self,
        topic: TopicNumber,
        from: PartitionId,
    ) -> impl Iterator<Item = (PartitionId, Slot)> {
        let (first_block, _) = locate((topic, from));
        let blocks = self.blocks.range(first_block..=(topic, u32::MAX));
        let others = blocks
            .flat_map(|((_, first), block)| block.iter().map(move |(at, slot)| (first + at, slot)))
            .skip_while(move |(id, _)| *id < from.get());
        let Run { first_slot, len } = self.run(topic);
        let run = (from.get()..len).map(move |id| (id, Slot(first_slot + id)));
        run.chain(others).filter_map(|(id, slot)| Some((PartitionId::try_from(id).ok()?, slot)))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;
    use yakt_base::codec;

    use super::*;
    use crate::limits::ID_MAX;

    fn key() -> impl Strategy<Value = Key> {
        prop_oneof![
            (0_u32..20, prop_oneof![0..200_u32, ID_MAX - 70..=ID_MAX]),
            (Just(30), 0..3_u32)
        ]
        .prop_map(|key| codec::decode_versioned(&codec::encode_versioned(&key)).unwrap())
    }

    proptest! {
        #[test]
        fn it_finds_the_same_slots_as_a_btree_map(
            changes in prop::collection::vec((prop::bool::weighted(0.7), key()), 0..600),
        ) {
            let (mut map, mut model) = (SlotMap::default(), BTreeMap::new());
            for ((inserts, key), slot) in changes.into_iter().zip((0..).map(Slot)) {
                let (topic, from) = key;
                prop_assert_eq!(map.get(key), model.get(&key).copied());
                if !inserts {
                    let last = model.keys().copied().rfind(|key: &Key| key.0 == topic);
                    prop_assert_eq!(map.pop(topic), last.and_then(|last| model.remove(&last)));
                } else if map.get(key).is_none() {
                    map.insert(key, slot);
                    model.insert(key, slot);
                }
                let rest = model.range(key..=(topic, PartitionId::MAX));
                prop_assert!(map.of_topic(topic, from).eq(rest.map(|(key, slot)| (key.1, *slot))));
            }
            for map in [SlotMap::of(model.clone().into_iter().rev()).unwrap(), map] {
                prop_assert_eq!(map.len(), model.len());
                prop_assert!(model.iter().all(|(key, slot)| map.get(*key) == Some(*slot)));
            }
        }

        #[test]
        fn a_key_that_occurs_twice_is_refused(key in key()) {
            prop_assert!(SlotMap::of([(key, Slot(0)), (key, Slot(1))].into_iter()).is_none());
        }
    }
}
