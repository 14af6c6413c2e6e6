//! A list that is cheap to clone, and cheap to append to after a clone.
//!
//! A node clones its state after each batch of commands. An [`imbl::Vector`] is a tree with 64
//! items in each leaf, and the first append after a clone copies the last leaf. Filling the leaf
//! also copies other parts of the tree. Each `Arc` in these copies updates an atomic reference
//! count. [`ChunkedList`] keeps only full chunks in the `Vector`, so most appends copy at most a
//! separate short tail.

use std::sync::Arc;

use imbl::Vector;

/// The number of items in a chunk. A busy node appends about this many between two clones.
const CHUNK_ITEMS: usize = 32;

/// A list whose clones share their items.
#[derive(Clone, Debug)]
pub(crate) struct ChunkedList<T> {
    /// Each chunk has exactly [`CHUNK_ITEMS`] items.
    chunks: Vector<Arc<[T]>>,
    /// The items after the chunks. There are fewer than [`CHUNK_ITEMS`].
    tail: Arc<Vec<T>>,
    /// The number of items at the front that count as removed, but are still stored. They are
    /// dropped together with their chunk.
    removed: usize,
}

impl<T> Default for ChunkedList<T> {
    fn default() -> Self {
        Self { chunks: Vector::new(), tail: Arc::default(), removed: 0 }
    }
}

impl<T: Clone> ChunkedList<T> {
    pub(crate) fn len(&self) -> usize {
        self.chunked() + self.tail.len() - self.removed
    }

    /// The number of stored items in the chunks.
    fn chunked(&self) -> usize {
        self.chunks.len() * CHUNK_ITEMS
    }

    pub(crate) fn get(&self, index: usize) -> Option<&T> {
        let place = index.checked_add(self.removed)?;
        match place.checked_sub(self.chunked()) {
            Some(place) => self.tail.get(place),
            None => Some(&self.chunks[place / CHUNK_ITEMS][place % CHUNK_ITEMS]),
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        let chunked = self.chunks.iter().flat_map(|chunk| chunk.iter());
        chunked.chain(self.tail.iter()).skip(self.removed)
    }

    /// The items from `index` on.
    pub(crate) fn iter_from(&self, index: usize) -> impl Iterator<Item = &T> {
        let place = index + self.removed;
        let chunks = (place / CHUNK_ITEMS..=self.chunks.len())
            .map(|number| self.chunks.get(number).map_or(&self.tail[..], |chunk| chunk));
        chunks.flatten().skip(place % CHUNK_ITEMS)
    }

    /// The index of the first item for which `is_before` is false. It must be false for all later
    /// items, too.
    pub(crate) fn partition_point(&self, is_before: impl Fn(&T) -> bool) -> usize {
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let middle = low.midpoint(high);
            if is_before(&self[middle]) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }

    /// Replaces an item. Panics if there is no item at `index`.
    pub(super) fn set(&mut self, index: usize, item: T) {
        let place = index + self.removed;
        match place.checked_sub(self.chunked()) {
            Some(place) => Arc::make_mut(&mut self.tail)[place] = item,
            None => {
                Arc::make_mut(&mut self.chunks[place / CHUNK_ITEMS])[place % CHUNK_ITEMS] = item;
            }
        }
    }

    pub(super) fn push_back(&mut self, item: T) {
        let tail = Arc::make_mut(&mut self.tail);
        tail.push(item);
        if tail.len() == CHUNK_ITEMS {
            self.chunks.push_back(tail.drain(..).collect());
        }
    }

    /// Removes the first item, if there is one.
    pub(super) fn remove_first(&mut self) {
        self.removed += self.len().min(1);
        if self.removed == CHUNK_ITEMS {
            self.chunks.pop_front();
            self.removed = 0;
        }
    }
}

/// Panics if there is no item at the index.
impl<T: Clone> std::ops::Index<usize> for ChunkedList<T> {
    type Output = T;

    fn index(&self, index: usize) -> &T {
        self.get(index).unwrap_or_else(|| panic!("a list of {} has no item {index}", self.len()))
    }
}

impl<T: Clone> From<Vec<T>> for ChunkedList<T> {
    fn from(items: Vec<T>) -> Self {
        let mut list = Self::default();
        for item in items {
            list.push_back(item);
        }
        list
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Each step appends, removes and replaces some items, and then clones the list.
        #[test]
        fn the_list_and_all_its_clones_behave_like_deques(
            first in 0..100_usize,
            steps in prop::collection::vec((0..80_usize, 0..80_usize, any::<usize>()), 1..20),
        ) {
            let mut list = ChunkedList::from((0..first).collect::<Vec<_>>());
            let mut expected: VecDeque<_> = (0..first).collect();
            let (mut numbers, mut clones) = (first.., Vec::new());
            for (appended, removed, replaced) in steps {
                for number in numbers.by_ref().take(appended) {
                    list.push_back(number);
                    expected.push_back(number);
                }
                for _ in 0..removed {
                    list.remove_first();
                    expected.pop_front();
                }
                // Copying an item's predecessor keeps the list sorted.
                if let Some(index) = replaced.checked_rem(expected.len()).filter(|n| *n > 0) {
                    list.set(index, expected[index - 1]);
                    expected[index] = expected[index - 1];
                }
                clones.push((list.clone(), expected.clone()));
            }
            for (list, expected) in clones {
                prop_assert_eq!(list.len(), expected.len());
                prop_assert!(list.iter().eq(&expected));
                for index in (0..=expected.len()).chain([usize::MAX]) {
                    prop_assert_eq!(list.get(index), expected.get(index));
                }
                for index in (0..expected.len() + 40).step_by(13) {
                    prop_assert!(list.iter_from(index).eq(expected.iter().skip(index)));
                }
                for limit in 0..=numbers.start {
                    let is_before = |number: &usize| *number < limit;
                    let point = expected.partition_point(is_before);
                    prop_assert_eq!(list.partition_point(is_before), point);
                }
            }
        }
    }
}
