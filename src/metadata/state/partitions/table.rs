//! A list that only grows, and whose clones share memory.
//!
//! An [`imbl::Vector`] can also be split and joined, so it searches each level for an index. This
//! tree has three levels, and finds an item by the bits of its index.

use std::sync::Arc;

/// The first change of a page after a clone copies this many items.
const PAGE_ITEMS: usize = 64;

/// The root of five million items has about 300 books.
const BOOK_PAGES: usize = 256;

const BOOK_ITEMS: usize = BOOK_PAGES * PAGE_ITEMS;

type Level<T> = Arc<Vec<T>>;

/// Books of pages of items. Only the last book and its last page may have room.
#[derive(Clone, Debug, Default)]
pub(in crate::state) struct Table<T> {
    books: Level<Level<Level<T>>>,
    len: usize,
}

impl<T: Clone + Default> Table<T> {
    pub(in crate::state) const fn len(&self) -> usize {
        self.len
    }

    #[inline]
    pub(super) fn get(&self, index: usize) -> Option<&T> {
        let book = self.books.get(index / BOOK_ITEMS)?;
        book.get(index / PAGE_ITEMS % BOOK_PAGES)?.get(index % PAGE_ITEMS)
    }

    /// The item at `index`. A shorter table first grows by default items.
    pub(super) fn entry(&mut self, index: usize) -> &mut T {
        while self.len < index {
            self.entry(self.len);
        }
        self.len = self.len.max(index + 1);
        let book = child(&mut self.books, index / BOOK_ITEMS);
        child(child(book, index / PAGE_ITEMS % BOOK_PAGES), index % PAGE_ITEMS)
    }

    pub(in crate::state) fn iter(&self) -> impl Iterator<Item = &T> {
        self.books.iter().flat_map(|book| book.iter()).flat_map(|page| page.iter())
    }
}

/// The child at `index`, which is at most the length of `level`.
fn child<T: Clone + Default>(level: &mut Level<T>, index: usize) -> &mut T {
    let children = Arc::make_mut(level);
    if index == children.len() {
        children.reserve_exact(PAGE_ITEMS - index % PAGE_ITEMS);
        children.push(T::default());
    }
    &mut children[index]
}

impl<T: Clone + Default> FromIterator<T> for Table<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        let mut len = 0;
        let pages = levels(items.into_iter().inspect(|_| len += 1), PAGE_ITEMS);
        let books = Arc::new(levels(pages, BOOK_PAGES).collect());
        Self { books, len }
    }
}

/// Groups `children` into levels of `size`. The last level may have fewer.
fn levels<T>(children: impl Iterator<Item = T>, size: usize) -> impl Iterator<Item = Level<T>> {
    let mut children = children.fuse();
    std::iter::from_fn(move || {
        let mut level = Vec::with_capacity(size);
        level.extend(children.by_ref().take(size));
        (!level.is_empty()).then(|| Arc::new(level))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_collected_table_finds_every_item_and_can_grow() {
        for len in [0, 1, PAGE_ITEMS, BOOK_ITEMS, BOOK_ITEMS + PAGE_ITEMS + 1] {
            let mut table: Table<_> = (0..len).collect();
            *table.entry(len) = len;
            assert!(table.len() == len + 1 && table.iter().copied().eq(0..=len));
            assert!((0..=len).all(|index| table.get(index) == Some(&index)));
        }
    }

    #[test]
    fn the_table_and_its_clones_behave_like_vectors() {
        let (mut table, mut model) = ((0..70).collect::<Table<_>>(), (0..70).collect::<Vec<_>>());
        let mut clones = Vec::new();
        for index in [70, 3, 128, BOOK_ITEMS - 1, BOOK_ITEMS, 64, 2 * BOOK_ITEMS + 1, BOOK_ITEMS] {
            model.resize(model.len().max(index + 1), 0);
            model[index] += 7;
            *table.entry(index) += 7;
            clones.push((table.clone(), model.clone()));
        }
        for (table, model) in clones {
            assert!(table.len() == model.len() && table.iter().eq(&model));
            assert!((0..3 * BOOK_ITEMS).all(|index| table.get(index) == model.get(index)));
        }
    }
}
