//! The time for which the result of a check of certificates stays true.

use std::ops::Range;

use crate::transport::Certificate;

/// The seconds around `now` in which none of `certificates` begins or ends.
pub(super) fn span<'a>(
    certificates: impl Iterator<Item = &'a Certificate>,
    now: u64,
) -> Range<u64> {
    let edges = certificates.flat_map(|it| [it.not_before.as_secs(), it.not_after.as_secs() + 1]);
    edges.fold(
        0..u64::MAX,
        |Range { start, end }, edge| {
            if edge <= now { start.max(edge)..end } else { start..end.min(edge) }
        },
    )
}

/// A value that holds for a [`span`].
#[derive(Debug)]
pub(super) struct Steady<T>(Option<(Range<u64>, T)>);

impl<T: Clone> Steady<T> {
    pub(super) const UNKNOWN: Self = Self(None);

    /// The value at the second `now`. `find` is called if the last one does not hold then.
    pub(super) fn at(&mut self, now: u64, find: impl FnOnce() -> (Range<u64>, T)) -> T {
        self.0.take_if(|(span, _)| !span.contains(&now));
        self.0.get_or_insert_with(find).1.clone()
    }
}
