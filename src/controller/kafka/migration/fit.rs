//! The parts of `Fetch` that concern logs which Kafka's controllers have written.
//!
//! After a cut of its log, a running server of Kafka ignores the control batches below its former
//! end. One that ignored a seal would stay a voter. So a log is cut only if a seal ends after it.

use std::ops::Range;

use yakt_metadata::{Phase, Position, RecordOffset, State, seal_end};

use crate::kafka::number::{long, millis};
use crate::kafka::protocol::batch::BatchWriter;
use crate::kafka::protocol::quorum::FetchPartition;
use crate::kafka::render;

/// A diverged log that is this much longer than ours belongs to another history.
const OVERHANG_MAX: u64 = 1 << 24;

/// The relation of a reader's log to this one.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::kafka) enum Fit {
    /// The applied records continue it, unless it is ahead of them.
    Continues,
    /// It has all applied records, and perhaps a part of the sealed tail.
    InTail,
    /// Its records after this position were never committed.
    Diverges(Position),
    /// Only a snapshot continues it. The reader has applied the right records up to this offset.
    Snapshot(RecordOffset),
}

pub(super) fn position(asked: &FetchPartition) -> Position {
    Position { epoch: asked.last_epoch, end: asked.offset.max(0).unsigned_abs() }
}

pub(in crate::kafka) fn is_rescued(state: &State, asked: &FetchPartition) -> bool {
    state.kafka().is_some_and(|kafka| kafka.succession.rescues(position(asked)))
}

/// Compares the logs as Kafka's leader does (KIP-595).
pub(in crate::kafka) fn fit(state: &State, asked: &FetchPartition) -> Fit {
    let (theirs, applied) = (position(asked), state.next_offset().get());
    let Some(kafka) = state.kafka().filter(|_| theirs.end > 0) else { return Fit::Continues };
    let (tail, taken_at) = (kafka.succession.tail.as_ref(), kafka.succession.taken_at);
    let snapshot = |sound: u64| Fit::Snapshot(sound.try_into().unwrap_or_default());
    // A reader applies only the records below its high watermark, which it tells from version 18 on.
    let told = u64::try_from(asked.high_watermark).ok().filter(|it| *it <= theirs.end);
    let sealed = seal_end(tail.map(|it| it.end).or(taken_at).unwrap_or_default());
    let shared = match tail {
        _ if is_rescued(state, asked) => return snapshot(told.unwrap_or(theirs.end)),
        _ if theirs.end > applied + OVERHANG_MAX => return Fit::Continues,
        Some(tail) => tail.epochs.end_of(theirs.epoch, tail.end.end),
        None if taken_at.is_some_and(|it| (0..=it.epoch).contains(&theirs.epoch)) => {
            kafka.epochs.end_of(theirs.epoch, applied)
        }
        None => return Fit::Continues,
    };
    match shared {
        None => snapshot(0),
        Some(ours) if ours.epoch != theirs.epoch || ours.end < theirs.end => {
            if theirs.end < sealed { Fit::Diverges(ours) } else { snapshot(told.unwrap_or(0)) }
        }
        Some(_) if tail.is_some() && theirs.end >= applied => Fit::InTail,
        Some(_) => Fit::Continues,
    }
}

/// The batches of the sealed tail with the offsets `wanted`. They come in one answer, because a
/// voter may read only the last seal.
pub(in crate::kafka) fn tail_of(state: &State, wanted: Range<u64>) -> Option<Vec<u8>> {
    let tail = state.kafka()?.succession.tail.as_ref()?;
    let (mut writer, mut offsets) =
        (BatchWriter::new(long(wanted.start), 0), state.next_offset().get()..);
    for piece in tail.pieces.iter().filter(|_| wanted.start < wanted.end.min(tail.end.end)) {
        for (record, _) in
            piece.records().ok()?.into_iter().zip(&mut offsets).filter(|it| wanted.contains(&it.1))
        {
            let record = record.original?;
            writer.enter_epoch(record.epoch);
            writer.push_encoded(&render::original(&record), millis(state.last_change()));
        }
    }
    Some(writer.finish())
}

/// The high watermark for a reader whose log ends at `end`, and that has this `limit`.
///
/// A deaf voter must not get one after its last seal. It could store its wrong voters in a snapshot, which
/// outlasts a restart. But a starting voter needs one to load its ACLs, and so to answer a probe. A
/// voter exits if its high watermark falls, and Kafka has committed nothing after the start of the seal.
pub(in crate::kafka) fn high_watermark(state: &State, end: u64, limit: Option<u64>) -> Option<u64> {
    match (state.phase(), limit) {
        (Phase::Sealing(_), _) => None,
        (_, None) => Some(state.next_offset().get()),
        (_, Some(_)) => {
            let kafka = state.kafka().filter(|it| it.succession.takeover.first_seal.is_some())?;
            let taken_at = kafka.succession.taken_at.filter(|it| seal_end(*it) == end)?;
            Some(kafka.epochs.end_of(taken_at.epoch - 1, end)?.end)
        }
    }
}
