//! The parts of `Fetch` that concern logs which Kafka's controllers have written.
//!
//! After a cut of its log, a running server of Kafka ignores the control batches below its former
//! end. One that ignored a seal would stay a voter. So a log is cut only if a seal ends after it.

use std::ops::Range;
use std::sync::Arc;

use yakt_cluster::env::{Env, rt};
use yakt_metadata::{Command, Phase, Position, RecordOffset, State, Switch, seal_end};

use super::news::SharedNews;
use crate::kafka::local::LocalController;
use crate::kafka::local::leadership::Leadership;
use crate::kafka::number::{int, long, millis};
use crate::kafka::protocol::batch::BatchWriter;
use crate::kafka::protocol::quorum::FetchPartition;
use crate::kafka::render;

pub(in crate::kafka) use self::limit::high_watermark;

mod limit;

/// A diverged log that is this much longer than ours belongs to another history.
const OVERHANG_MAX: u64 = 1 << 24;

/// Largest number of no-ops in one command.
const PAD_MAX: u16 = 10_000;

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

fn position(asked: &FetchPartition) -> Position {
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

/// Decides which records a reader may get during a migration, and notes how far it has come.
#[derive(Clone)]
pub(in crate::kafka) struct ReaderGate<E: Env> {
    local: Arc<LocalController<E>>,
    news: SharedNews<E>,
}

impl<E: Env> ReaderGate<E> {
    pub(super) fn new(local: &Arc<LocalController<E>>, news: SharedNews<E>) -> Self {
        Self { local: Arc::clone(local), news }
    }

    /// Pads the log, and returns whether it now ends after the reader's. Kafka reads the voters of a
    /// snapshot only then.
    pub(in crate::kafka) async fn outgrow(&self, asked: &FetchPartition) -> bool {
        let shortfall = || {
            let view = self.local.node().image()?;
            let own = &view.state.kafka()?.succession;
            let end = view.state.sealed_position().end;
            Some((own.turn, position(asked).end.checked_sub(end)? + 1))
        };
        while let Some((turn, count)) = shortfall() {
            let step = Switch::Pad(count.try_into().unwrap_or(PAD_MAX).min(PAD_MAX));
            if self.local.write(Command::Switch { turn, step }, false).await.is_err() {
                return false;
            }
        }
        true
    }

    /// Notes a voter that has the whole log, and returns whether `reader` gets an answer.
    ///
    /// A reader that gets answers never looks for another leader. So only those that need records
    /// get any while Kafka's controllers may elect.
    pub(in crate::kafka) fn admits(
        &self,
        now: &Leadership<E>,
        reader: i32,
        asked: &FetchPartition,
        fit: &Fit,
    ) -> bool {
        let state = &now.view.state;
        let Some(own) = state.kafka().map(|it| &it.succession) else { return true };
        if let Some(voter) = own.voters.iter().find(|it| int(it.id) == reader) {
            self.news.lock().fetched.insert(voter.id, rt::now::<E>());
        }
        if own.phase == Phase::Leading {
            return true;
        }
        let voter = own.voters.iter().find(|it| {
            int(it.id) == reader && (it.directory.is_nil() || it.directory == asked.directory)
        });
        let end = state.sealed_position();
        if let Some(voter) = voter.filter(|_| position(asked) == end) {
            self.news.lock().arrived.insert(voter.id, now.epoch);
        }
        let voters_end = if own.tail.is_some() { seal_end(end) } else { end.end };
        match own.phase {
            _ if matches!(fit, Fit::Snapshot(_)) && position(asked).end >= voters_end => {
                let mut news = self.news.lock();
                news.reach = news.reach.max(position(asked).end);
                false
            }
            // A seal leaves only a process that can probe its readers.
            Phase::Sealing(claim) => {
                voter.is_some() && self.news.lock().seals.readings(claim.epoch).is_some()
            }
            _ => *fit != Fit::Continues || position(asked).end < end.end,
        }
    }
}
