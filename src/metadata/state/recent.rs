//! The changes of the last ten minutes, from which diffs are made.
//!
//! Every change adds an entry with the object's key and the change's timestamp (its *stamp*). If
//! the object changes again, the older entry becomes *stale*. Readers recognise it by its old
//! stamp, and skip it. Searching for a stale entry immediately would take too long. Instead, once
//! most entries are stale, each further change checks a few entries and removes the stale ones.
//! This spreads the work over many commands.

use imbl::Vector;
use yakt_base::machine::Timestamp;
use yakt_base::probe::buggify;

use crate::limits::HISTORY_WINDOW;

/// Stale entries are removed once the total number of entries exceeds `STALE_MIN + 2 * objects`.
const STALE_MIN: usize = 1_000;

/// Number of entries that each change checks. It must exceed 1, because each change also adds an
/// entry.
const CHECKED_PER_CHANGE: usize = 4;

/// Each change removes at most this many expired entries (ten minutes or older).
const FORGOTTEN_PER_CHANGE: usize = 2;

/// The stamp of a change, and the key of the changed object.
pub(crate) type RecentChange<K> = (Timestamp, K);

/// The changes of the objects of one kind, ordered by stamp and key.
#[derive(Clone, Debug)]
pub(crate) struct RecentChanges<K> {
    /// Entries that have survived the current sweep for stale entries. They are older than those in
    /// `unchecked`.
    checked: Vector<RecentChange<K>>,
    unchecked: Vector<RecentChange<K>>,
}

impl<K> Default for RecentChanges<K> {
    fn default() -> Self {
        Self { checked: Vector::new(), unchecked: Vector::new() }
    }
}

/// Whether a change at `stamp` is too old to appear in any diff from `now` on.
fn is_outdated(now: Timestamp, stamp: Timestamp) -> bool {
    now.saturating_since(stamp) >= HISTORY_WINDOW
}

impl<K: Ord + Clone> RecentChanges<K> {
    /// Creates the entries at the time `now`. `changes` contains the latest change of each object.
    pub(super) fn of(now: Timestamp, changes: impl Iterator<Item = RecentChange<K>>) -> Self {
        let mut recent: Vec<_> = changes.filter(|(stamp, _)| !is_outdated(now, *stamp)).collect();
        recent.sort_unstable();
        Self { checked: Vector::new(), unchecked: recent.into() }
    }

    /// Adds a change. `objects` is the number of objects. `is_latest` returns false for a stale
    /// entry.
    pub(super) fn push(
        &mut self,
        (stamp, key): RecentChange<K>,
        objects: usize,
        is_latest: impl Fn(&RecentChange<K>) -> bool,
    ) {
        self.forget_outdated(stamp);
        self.insert((stamp, key));
        let len = self.checked.len() + self.unchecked.len();
        let len_max =
            if buggify!("stale changes are removed early") { 0 } else { STALE_MIN + 2 * objects };
        if !self.checked.is_empty() || len > len_max {
            self.check_some(stamp, is_latest);
        }
    }

    /// Inserts an entry in order, unless it exists already. One command may change objects in any
    /// order, and may change an object twice.
    fn insert(&mut self, change: RecentChange<K>) {
        if self.unchecked.last().is_none_or(|last| *last < change) {
            self.unchecked.push_back(change);
        } else if let Err(place) = self.unchecked.binary_search(&change) {
            self.unchecked.insert(place, change);
        }
    }

    fn forget_outdated(&mut self, now: Timestamp) {
        let oldest = if self.checked.is_empty() { &mut self.unchecked } else { &mut self.checked };
        for _ in 0..FORGOTTEN_PER_CHANGE {
            if oldest.front().is_some_and(|(stamp, _)| is_outdated(now, *stamp)) {
                oldest.pop_front();
            }
        }
    }

    fn check_some(&mut self, now: Timestamp, is_latest: impl Fn(&RecentChange<K>) -> bool) {
        for _ in 0..CHECKED_PER_CHANGE {
            // Stop at the entries of the current command. It may still insert entries among them,
            // and `insert` searches only `unchecked`.
            let is_older = |change: &RecentChange<K>| change.0 < now;
            let Some(change) = self.unchecked.front().filter(|change| is_older(change)).cloned()
            else {
                let mut all = std::mem::take(&mut self.checked);
                all.append(std::mem::take(&mut self.unchecked));
                self.unchecked = all;
                return;
            };
            self.unchecked.pop_front();
            if is_latest(&change) {
                self.checked.push_back(change);
            }
        }
    }

    /// The entries after `offset`. The caller must skip stale entries.
    pub(crate) fn since(&self, offset: Timestamp) -> Vector<RecentChange<K>> {
        let after = |changes: &Vector<RecentChange<K>>| {
            // A split copies nodes of the tree, even if it yields nothing.
            if changes.back().is_none_or(|(last, _)| *last <= offset) {
                return Vector::new();
            }
            let first = changes
                .binary_search_by(|(stamp, _)| stamp.cmp(&offset).then(std::cmp::Ordering::Less));
            changes.clone().split_off(first.unwrap_or_else(|first| first))
        };
        let mut changes = after(&self.checked);
        changes.append(after(&self.unchecked));
        changes
    }

    /// The entries that [`of`](Self::of) would create at the time `now`. Only for checks.
    pub(super) fn latest(
        &self,
        now: Timestamp,
        is_latest: impl Fn(&RecentChange<K>) -> bool,
    ) -> Vec<RecentChange<K>> {
        let all = self.checked.iter().chain(&self.unchecked);
        all.filter(|change| !is_outdated(now, change.0) && is_latest(change)).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(micros: u64) -> Timestamp {
        Timestamp::from_micros(micros)
    }

    /// Objects by number, with their latest changes.
    struct Objects {
        stamps: Vec<Timestamp>,
        recent: RecentChanges<usize>,
    }

    impl Objects {
        fn change(&mut self, stamp: Timestamp, object: usize) {
            self.stamps[object] = stamp;
            let stamps = &self.stamps;
            self.recent.push((stamp, object), stamps.len(), |change| stamps[change.1] == change.0);
        }

        fn since(&self, offset: Timestamp) -> Vec<usize> {
            let changes = self.recent.since(offset).into_iter();
            changes.filter(|change| self.stamps[change.1] == change.0).map(|c| c.1).collect()
        }
    }

    #[test]
    fn repeated_changes_of_the_same_objects_take_bounded_memory() {
        let mut objects = Objects { stamps: vec![at(0); 10], recent: RecentChanges::default() };
        let mut longest = 0;
        for stamp in 1..20_000 {
            objects.change(at(stamp), usize::try_from(stamp).unwrap() % 7);
            longest = longest.max(objects.recent.checked.len() + objects.recent.unchecked.len());
            if stamp % 100 == 0 {
                assert_eq!(objects.since(at(stamp - 3)).len(), 3);
                assert_eq!(objects.since(at(0)).len(), 7);
            }
        }
        assert!(longest < 2 * STALE_MIN, "{longest} entries for 10 objects");
    }

    #[test]
    fn changes_of_one_command_are_in_the_order_of_their_keys() {
        let mut objects = Objects { stamps: vec![at(0); 10], recent: RecentChanges::default() };
        for object in [5, 3, 9, 3, 4] {
            objects.change(at(7), object);
        }
        assert_eq!(objects.since(at(6)), [3, 4, 5, 9]);
        assert!(objects.since(at(7)).is_empty());
    }

    #[test]
    fn a_change_is_forgotten_after_ten_minutes() {
        let mut objects = Objects { stamps: vec![at(0); 10], recent: RecentChanges::default() };
        objects.change(at(1), 1);
        let last = at(1) + HISTORY_WINDOW;
        objects.change(at(last.micros() - 1), 2);
        assert_eq!(objects.since(at(0)), [1, 2]);
        objects.change(last, 3);
        assert_eq!(objects.since(at(0)), [2, 3]);
    }
}
