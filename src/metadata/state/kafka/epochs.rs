//! The leader epochs of the log that brokers fetch (KIP-595).
//!
//! An epoch is a Raft term plus a *base*. Both only rise along the log, so each epoch belongs to
//! one term, and has one leader.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use yakt_base::ids::Term;

use crate::Position;

/// The base after the first raise. A node that has not applied that raise still tells brokers bare
/// terms. The leap keeps those apart from all raised epochs.
const LEAP: u32 = 1 << 20;

/// Largest base. Terms get the other half of Kafka's 31 bits.
const BASE_MAX: u32 = 1 << 30;

/// Largest number of remembered epochs with records. They take about 48 KiB of a snapshot.
const EPOCHS_MAX: usize = 4_096;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Epochs {
    base: u32,
    /// The first offset of each epoch, and the epoch. Both rise. Empty before version 3.
    starts: Arc<Vec<(u64, i32)>>,
}

impl Epochs {
    /// The epoch of `term`. `None` if Kafka cannot count that far.
    pub fn of_term(&self, term: Term) -> Option<i32> {
        i32::try_from(term.checked_add(self.base.into())?).ok()
    }

    /// Whether epochs differ from terms.
    pub const fn is_raised(&self) -> bool {
        self.base > 0
    }

    /// Whether each offset keeps its epoch.
    pub(crate) fn are_kept(&self) -> bool {
        !self.starts.is_empty()
    }

    /// The epoch that wrote `offset`. `None` if it is forgotten.
    pub fn at(&self, offset: u64) -> Option<i32> {
        let count = self.starts.partition_point(|(first, _)| *first <= offset);
        self.starts[..count].last().map(|(_, epoch)| *epoch)
    }

    pub(crate) fn raise(&mut self) {
        self.base = self.base.saturating_add(1).clamp(LEAP, BASE_MAX);
    }

    /// The last epoch up to `epoch`, and its end, in a log that ends at `end`. `None` if it is
    /// forgotten.
    pub fn end_of(&self, epoch: i32, end: u64) -> Option<Position> {
        let (until, later) = self.starts.split_at(self.starts.partition_point(|it| it.1 <= epoch));
        Some(Position { epoch: until.last()?.1, end: later.first().map_or(end, |it| it.0) })
    }

    /// Whether a takeover from `epoch`, and then an export, leave enough epochs.
    pub(crate) fn has_room_after(&self, epoch: i32) -> bool {
        self.base.max(epoch.unsigned_abs()) < BASE_MAX - 4 * LEAP
    }

    pub(super) fn raise_above(&mut self, epoch: i32) {
        self.base = self.base.max(epoch.unsigned_abs());
        self.raise();
    }

    /// Raises the epoch so far that a voter which keeps standing from `epoch` on stays below.
    pub(super) fn leap_over(&mut self, epoch: i32) {
        self.raise_above(epoch.saturating_add_unsigned(LEAP));
    }

    /// An epoch that the terms after `term` do not reach, even after a first raise.
    pub(super) fn out_of_reach(&self, term: Term) -> i32 {
        self.of_term(term).unwrap_or(i32::MAX).saturating_add_unsigned(2 * LEAP)
    }

    /// Forgets all but the last offset of a snapshot.
    pub(super) fn begin_at(&mut self, Position { epoch, end }: Position) {
        self.starts = Arc::new(Vec::from_iter(end.checked_sub(1).map(|last| (last, epoch))));
    }

    /// Notes that `offset` is written in `term`.
    pub(crate) fn note(&mut self, offset: u64, term: Term) {
        self.note_epoch(offset, self.of_term(term).unwrap_or(i32::MAX));
    }

    pub(super) fn note_epoch(&mut self, offset: u64, epoch: i32) {
        if self.starts.last().is_none_or(|(_, last)| *last < epoch) {
            let starts = Arc::make_mut(&mut self.starts);
            if starts.len() == EPOCHS_MAX {
                starts.remove(0);
            }
            starts.push((offset, epoch));
        }
    }

    /// Checks the invariants, in a state whose next offset is `end`.
    pub(in crate::state) fn check(&self, end: u64) -> Result<(), String> {
        let is_sound = self.starts.len() <= EPOCHS_MAX
            && self.starts.is_sorted_by(|a, b| a.0 < b.0 && a.1 < b.1)
            && self.starts.last().is_none_or(|(first, _)| *first < end);
        is_sound.then_some(()).ok_or_else(|| format!("{self:?} must rise, and end before {end}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_keeps_its_epoch_until_the_table_is_full() {
        let mut epochs = Epochs::default();
        for (offset, term, is_raised) in
            [(0, 2, false), (1, 2, false), (2, 5, false), (3, 5, true), (4, 5, true), (5, 6, false)]
        {
            if is_raised {
                epochs.raise();
            }
            epochs.note(offset, term);
        }
        let all: Vec<_> = (0..6).filter_map(|offset| epochs.at(offset)).collect();
        assert_eq!(all, [2, 2, 5, 1_048_581, 1_048_582, 1_048_583]);
        (6..4_098).for_each(|offset| epochs.note(offset, offset + 1));
        assert_eq!([epochs.at(1), epochs.at(2)], [None, Some(5)]);
        assert!(epochs.check(4_098).is_ok() && epochs.check(4_097).is_err());
    }
}
