//! Builds persistent maps and sets whose entries are all known beforehand.
//!
//! imbl splits a full leaf into two halves. Sorted insertion never adds to the left half again.
//! Snapshots are sorted, so loading one in order would leave every leaf half empty. The functions
//! here first insert every second entry, and then the entries between them, which fill the leaves.
//! Both passes are sorted, because a million insertions in random order take several times as long.

use imbl::{OrdMap, OrdSet};

/// A map of `entries`, which must be sorted.
pub(super) fn map<K: Ord + Clone, V: Clone>(
    entries: impl Iterator<Item = (K, V)> + Clone,
) -> OrdMap<K, V> {
    let mut map: OrdMap<K, V> = entries.clone().step_by(2).collect();
    map.extend(entries.skip(1).step_by(2));
    map
}

/// A set of `entries`, in any order.
pub(super) fn set<T: Ord + Clone>(entries: impl Iterator<Item = T>) -> OrdSet<T> {
    let mut entries: Vec<_> = entries.collect();
    entries.sort_unstable();
    let mut set: OrdSet<T> = entries.iter().step_by(2).cloned().collect();
    set.extend(entries.iter().skip(1).step_by(2).cloned());
    set
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_entry_is_inserted() {
        for count in [0_u32, 1, 2, 3, 15, 16, 17, 1_000] {
            let entries = (0..count).map(|number| (number, 2 * number));
            assert!(map(entries.clone()).into_iter().eq(entries));
            assert!(set((0..count).rev()).into_iter().eq(0..count));
        }
    }
}
