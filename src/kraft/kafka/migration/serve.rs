//! The parts of `Fetch` that concern logs which Kafka's controllers have written.

use crate::env::Env;
use crate::kraft::kafka::front::Front;
use crate::kraft::kafka::leadership::Leadership;
use crate::kraft::kafka::number::{int, long, millis};
use crate::kraft::kafka::protocol::batch::BatchWriter;
use crate::kraft::kafka::protocol::quorum::FetchPartition;
use crate::kraft::kafka::render;
use crate::kraft::metadata::{Phase, Position, State};

/// An answer from the tail ends with the batch that reaches this size.
const ANSWER_BYTES: usize = 1 << 20;

/// The relation of a reader's log to this one.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::kraft::kafka) enum Fit {
    /// The applied records continue it, unless it is ahead of them.
    Continues,
    /// It has all applied records, and perhaps a part of the sealed tail.
    InTail,
    /// Its records after this position were never committed.
    Diverges(Position),
    /// Only a snapshot continues it.
    TooOld,
}

fn position(asked: &FetchPartition) -> Position {
    Position { epoch: asked.last_epoch, end: asked.offset.max(0).unsigned_abs() }
}

/// Whether a reader has a log from before a rescue, and no record that the rescue lacked.
pub(in crate::kraft::kafka) fn is_rescued(state: &State, asked: &FetchPartition) -> bool {
    state.kafka().is_some_and(|kafka| Some(position(asked)) <= kafka.succession.rescued)
}

/// Compares the logs as Kafka's leader does (KIP-595).
pub(in crate::kraft::kafka) fn fit(state: &State, asked: &FetchPartition) -> Fit {
    let (theirs, applied) = (position(asked), state.next_offset().get());
    let Some(kafka) = state.kafka().filter(|_| theirs.end > 0) else { return Fit::Continues };
    let (tail, taken_at) = (kafka.succession.tail.as_ref(), kafka.succession.taken_at);
    let shared = match tail {
        _ if is_rescued(state, asked) => None,
        Some(tail) => tail.epochs.end_of(theirs.epoch, tail.end.end),
        None if taken_at.is_some_and(|it| (0..=it.epoch).contains(&theirs.epoch)) => {
            kafka.epochs.end_of(theirs.epoch, applied)
        }
        None => return Fit::Continues,
    };
    match shared {
        None => Fit::TooOld,
        Some(ours) if ours.epoch != theirs.epoch || ours.end < theirs.end => Fit::Diverges(ours),
        Some(_) if tail.is_some() && theirs.end >= applied => Fit::InTail,
        Some(_) => Fit::Continues,
    }
}

/// The batches of the sealed tail, from the offset `from` on.
pub(in crate::kraft::kafka) fn tail_from(state: &State, from: u64) -> Option<Vec<u8>> {
    let tail = state.kafka()?.succession.tail.as_ref()?;
    let (mut writer, mut offsets) = (BatchWriter::new(long(from), 0), state.next_offset().get()..);
    for piece in tail.pieces.iter().filter(|_| from < tail.end.end) {
        for (record, _) in
            piece.records().ok()?.into_iter().zip(&mut offsets).filter(|it| it.1 >= from)
        {
            let record = record.original?;
            writer.enter_epoch(record.epoch);
            writer.push_encoded(&render::original(&record), millis(state.last_change()));
            if record.ends_batch && writer.size() >= ANSWER_BYTES {
                return Some(writer.finish());
            }
        }
    }
    Some(writer.finish())
}

impl<E: Env> Front<E> {
    /// Notes a voter that has the whole log, and returns whether `reader` gets an answer.
    ///
    /// A reader that gets answers never looks for another leader. So only those that need records
    /// get any while Kafka's controllers may elect.
    pub(in crate::kraft::kafka) fn admits(
        &self,
        now: &Leadership<E>,
        reader: i32,
        asked: &FetchPartition,
        fit: &Fit,
    ) -> bool {
        let state = &now.view.state;
        let Some(own) =
            state.kafka().map(|it| &it.succession).filter(|it| it.phase != Phase::Leading)
        else {
            return true;
        };
        let voter = own.voters.iter().find(|it| {
            int(it.id) == reader && (it.directory.is_nil() || it.directory == asked.directory)
        });
        let end = own.tail.as_ref().map_or_else(|| state.kafka_position(), |tail| tail.end);
        if let Some(voter) = voter.filter(|_| position(asked) == end) {
            self.sight.lock().arrived.insert(voter.id, now.epoch);
        }
        match own.phase {
            Phase::Sealing(_) => voter.is_some(),
            _ => *fit != Fit::Continues || position(asked).end < end.end,
        }
    }
}
