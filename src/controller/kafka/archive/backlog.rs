//! The applied records that are not written yet.
//!
//! A large command begins a *burst*. Its records stay in the state's log, and so do those of the next
//! commands. A restart or a mass creation may write many times the archive's size, so the records
//! that would be overwritten immediately are never encoded.

use yakt_base::codec::encoded_len;
use yakt_base::probe::buggify;
use yakt_metadata::limits::BURST_RECORDS;
use yakt_metadata::{RecordOffset, State};

use super::frame::{FRAME_BYTES, Frame};
use crate::kafka::encoder;

/// The node's thread encodes a command of at most this many records, in less than a millisecond.
const BRIEF_RECORDS: u64 = 256;

/// The estimated memory that an earlier state keeps from being freed.
const STATE_BYTES: usize = 8 << 20;

/// The stored size of a partition with one replica and an empty ISR.
const PARTITION_BYTES_MIN: u64 = 64;

const _: () = assert!(
    BURST_RECORDS as u64 * PARTITION_BYTES_MIN >= super::KEPT_BYTES,
    "the log in memory must hold the end of a long burst"
);

pub(super) enum Waiting {
    /// The records of one command.
    Encoded(Vec<Frame>),
    /// The records of this state from this offset on.
    Burst(Box<State>, RecordOffset),
}

#[derive(Default)]
pub(super) struct Backlog {
    waiting: Vec<Waiting>,
    /// The number of last records of a burst that are written.
    kept_records: u64,
    /// The memory of `waiting`. A burst counts once it has ended.
    pub(super) bytes: usize,
    /// The next offset of the last applied state.
    next: Option<RecordOffset>,
    /// Whether a task is about to write `waiting`.
    pub(super) is_due: bool,
    /// While a task watches a burst: whether a large command has come since its last look.
    has_grown: Option<bool>,
}

impl Backlog {
    /// The backlog of an archive that keeps `kept_bytes`.
    pub(super) fn new(kept_bytes: u64) -> Self {
        Self { kept_records: kept_bytes / PARTITION_BYTES_MIN, ..Self::default() }
    }

    /// Adds the last command of `state`. Returns whether the caller must begin to watch a burst.
    pub(super) fn add(&mut self, state: &State) -> bool {
        let Some(kafka) = state.kafka() else { return false };
        let end = state.next_offset();
        let from = self.next.replace(end).unwrap_or(RecordOffset::ZERO).max(kafka.first_offset());
        // An installed snapshot has no records.
        if from == end || state.kafka_records_from(from).is_none() {
            return false;
        }
        let is_large = end.get() - from.get() > BRIEF_RECORDS
            || buggify!("a command is archived as a large one");
        if !self.extend_burst(state, from) {
            self.waiting.push(if is_large {
                Waiting::Burst(Box::new(state.clone()), first_kept(state, from, self.kept_records))
            } else {
                let frames: Vec<_> = frames(state, from).collect();
                self.bytes += size_of::<Frame>() * frames.capacity() + encoded_len(&frames);
                Waiting::Encoded(frames)
            });
        }
        is_large && self.has_grown.replace(true).is_none()
    }

    /// Lets `state` stand for the last burst too, if its log has those records.
    fn extend_burst(&mut self, state: &State, from: RecordOffset) -> bool {
        let Some(Waiting::Burst(earlier, first)) = self.waiting.last_mut() else { return false };
        let kept = first_kept(state, *first, self.kept_records);
        if earlier.next_offset() != from || state.kafka_records_from(kept).is_none() {
            self.bytes += STATE_BYTES;
            return false;
        }
        (**earlier, *first) = (state.clone(), kept);
        true
    }

    /// Whether a large command has come since the last call. The watch ends otherwise.
    pub(super) fn has_burst_grown(&mut self) -> bool {
        self.has_grown = (self.has_grown == Some(true)).then_some(false);
        self.has_grown.is_some()
    }

    pub(super) fn take(&mut self) -> Vec<Waiting> {
        (self.bytes, self.is_due) = (0, false);
        std::mem::take(&mut self.waiting)
    }
}

impl Waiting {
    pub(super) fn frames(&mut self) -> Box<dyn Iterator<Item = Frame> + '_> {
        match self {
            Self::Encoded(frames) => Box::new(frames.drain(..)),
            Self::Burst(state, from) => Box::new(frames(state, *from)),
        }
    }
}

/// The first offset from `from` on that is among the last `count` of `state`.
fn first_kept(state: &State, from: RecordOffset, count: u64) -> RecordOffset {
    let first = state.next_offset().get().saturating_sub(count);
    from.max(first.try_into().unwrap_or(from))
}

/// The frames for the records of `state` from `from` on.
fn frames(state: &State, from: RecordOffset) -> impl Iterator<Item = Frame> {
    let mut records = encoder::log(state, from).into_iter().flatten().peekable();
    let limit = if buggify!("an archived frame has one record") { 1 } else { FRAME_BYTES };
    let mut first = from.get();
    std::iter::from_fn(move || {
        let (mut frame, mut bytes) =
            (Frame { first, stamp: records.peek()?.0, records: Vec::new() }, 0);
        while let Some((_, record)) = records.next_if(|it| it.0 == frame.stamp && bytes < limit) {
            bytes += encoded_len(&record);
            frame.records.push(record);
        }
        first = frame.end();
        Some(frame)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::fixture;

    /// Rewrites the same 3,000 partitions so often that the log in memory forgets the first records.
    #[test]
    fn a_burst_keeps_every_record_that_fits_into_the_archive() {
        for kept in [1_000, 100_000] {
            let (mut state, mut backlog) =
                (fixture::empty(), Backlog::new(kept * PARTITION_BYTES_MIN));
            backlog.add(&state);
            backlog.take();
            let mut expected = Vec::new();
            for partitions in [3_000, 2].repeat(9) {
                let from = state.next_offset();
                fixture::write(&mut state, 1, partitions);
                assert_eq!(backlog.add(&state), expected.is_empty());
                expected.extend((from.get()..).zip(encoder::log(&state, from).unwrap()));
            }
            expected.retain(|(offset, _)| offset + kept >= state.next_offset().get());
            let mut waiting = backlog.take();
            assert_eq!(waiting.len(), if kept == 1_000 { 1 } else { 2 });
            let written = waiting.iter_mut().flat_map(Waiting::frames).flat_map(|frame| {
                (frame.first..).zip(std::iter::repeat(frame.stamp).zip(frame.records))
            });
            assert!(written.eq(expected));
            assert_eq!([(); 2].map(|()| backlog.has_burst_grown()), [true, false]);
        }
    }
}
