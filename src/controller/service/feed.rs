//! The feed of records. Its reader is up to date, or is told that it is not.
//!
//! - A reader continues from its place only if this node can show that the place is in its history,
//!   and still has every record after it. Otherwise the reader gets a snapshot.
//! - The feed ends when the node loses contact with the cluster.

use std::time::Duration;

use yakt_base::machine::{HistoryId, Replicated, Timestamp};
use yakt_cluster::env::Env;
use yakt_cluster::env::rt::{self, Select2};
use yakt_cluster::node::{Consistency, ReadError};
use yakt_metadata::{RecordOffset, State};

use super::contact::Loss;
use super::waiting_room::Waiter;
use super::{Service, View};

/// The place at which a reader begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FeedStart {
    /// At 0, or at the end of a batch that the reader got with this history.
    Offset(RecordOffset, Option<HistoryId>),
    /// After a cluster time, such as the offset of a poll with this history.
    After(Timestamp, Option<HistoryId>),
    /// After a cluster time, or at the oldest kept record. The reader accepts a gap.
    Recent(Timestamp),
}

/// A sign of a reader's history, beside its [`FeedStart`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum Origin {
    /// The reader has met this epoch.
    Epoch(HistoryId),
    /// The reader began after this cluster time.
    Time(Timestamp),
}

impl Origin {
    fn is_in(self, state: &Replicated<State>) -> bool {
        match self {
            Self::Epoch(history) => state.has_epoch(history),
            Self::Time(time) => time == Timestamp::ZERO || state.has_issued(time, None),
        }
    }
}

/// The next thing that a reader must take.
pub(crate) enum News<E: Env> {
    /// The reader's objects are from another history. It discards them. All records follow.
    Reset,
    /// The batches of the view from this offset on: see [`State::batches_from`].
    Batches(View<E>, RecordOffset),
    /// The reader replaces its objects with those of the view.
    Snapshot(View<E>),
}

/// The reason why a feed ends. The reader may continue on any node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FeedEnd {
    #[error("the node stops")]
    Stopped,
    /// The node may be missing changes.
    #[error("the node has lost contact with the leader")]
    CutOff,
}

/// The place of one reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    At(RecordOffset),
    /// The reader needs a snapshot.
    Lost,
    /// The reader needs [`News::Reset`].
    Earlier,
}

/// The records for one reader.
pub(crate) struct Feed<E: Env> {
    service: Service<E>,
    waiter: Waiter,
    loss: Loss,
    place: Place,
}

impl<E: Env> Service<E> {
    /// Follows the records from `start` on. A reader with a foreign `origin` discards its objects
    /// first.
    pub(crate) async fn feed_from(
        &self,
        start: FeedStart,
        origin: Option<Origin>,
    ) -> Result<Feed<E>, ReadError> {
        // The reader may come from a node that is further ahead. A linearizable read waits until
        // this node has caught up.
        let view = match start {
            FeedStart::After(..) => self.read_with_time(Consistency::Linearizable).await?,
            _ => self.read(Consistency::Linearizable).await?,
        };
        let (waiter, loss) = (self.0.room.enter(), self.0.contact.subscribe(self.node()));
        let is_foreign = origin.is_some_and(|origin| !origin.is_in(&view.state));
        let has_all = view.state.batches_from(RecordOffset::ZERO).is_some();
        let place = match place(&view.state, start) {
            Place::At(RecordOffset::ZERO) if is_foreign && has_all => Place::Earlier,
            Place::At(_) if is_foreign => Place::Lost,
            place => place,
        };
        Ok(Feed { service: self.clone(), waiter, loss, place })
    }
}

impl<E: Env> Feed<E> {
    /// The offset after the last [`News`], or that of the start. `None` while a snapshot is due.
    pub(crate) const fn offset(&self) -> Option<RecordOffset> {
        if let Place::At(offset) = self.place { Some(offset) } else { None }
    }

    /// Waits at most `limit` for news. `None` if there are none.
    pub(crate) async fn next(&mut self, limit: Duration) -> Result<Option<News<E>>, FeedEnd> {
        let offset = match self.place {
            Place::At(offset) => offset,
            // No record has this offset.
            Place::Lost => RecordOffset::MAX,
            Place::Earlier => {
                self.place = Place::At(RecordOffset::ZERO);
                return Ok(Some(News::Reset));
            }
        };
        let changed = self.waiter.next_change(self.service.node(), offset);
        let first =
            rt::timeout::<E, _>(limit, rt::race::<E, _, _>(changed, self.loss.wait())).await;
        self.waiter.take_turn().await;
        let view = match first {
            None => return Ok(None),
            Some(Select2::First(view)) => view.ok_or(FeedEnd::Stopped)?,
            Some(Select2::Second(())) => return Err(FeedEnd::CutOff),
        };
        self.place = Place::At(view.state.next_offset());
        let is_kept = view.state.batches_from(offset).is_some();
        Ok(Some(if is_kept { News::Batches(view, offset) } else { News::Snapshot(view) }))
    }
}

/// The history that a reader at `offset` needs to continue: the one that wrote the last record
/// before it. `None` if that record is not kept.
pub(crate) fn history_before(state: &Replicated<State>, offset: RecordOffset) -> Option<HistoryId> {
    state.history_at(state.stamp_before(offset)?)
}

fn place(state: &Replicated<State>, start: FeedStart) -> Place {
    let oldest = state.offset_after(Timestamp::ZERO);
    let stamp_at = |offset| Some(state.batches_from(offset)?.next()?.stamp);
    match start {
        FeedStart::Recent(time) => Place::At(state.offset_after(time)),
        FeedStart::Offset(RecordOffset::ZERO, _) | FeedStart::After(Timestamp::ZERO, _) => {
            Place::At(RecordOffset::ZERO)
        }
        FeedStart::Offset(offset, history) => {
            let (before, after) = (state.stamp_before(offset), stamp_at(offset));
            // The records of a batch share their stamp. Within one history, the record after the
            // offset is as good a witness as the one before it.
            let is_between_batches = before != after;
            let witness = before.or(after);
            let is_own =
                history.is_none_or(|it| witness.is_some_and(|at| state.has_issued(at, Some(it))));
            if is_between_batches && is_own { Place::At(offset) } else { Place::Lost }
        }
        FeedStart::After(time, history) if state.has_issued(time, history) => {
            // Forgotten records are older than the oldest kept one.
            let forgotten_until = stamp_at(oldest).unwrap_or_else(|| state.last_change());
            let is_complete = oldest == RecordOffset::ZERO || forgotten_until <= time;
            if is_complete { Place::At(state.offset_after(time)) } else { Place::Lost }
        }
        FeedStart::After(time, _) => {
            let is_earlier = state.earliest_stamp().is_none_or(|earliest| time < earliest);
            if is_earlier && oldest == RecordOffset::ZERO { Place::Earlier } else { Place::Lost }
        }
    }
}

#[cfg(test)]
mod tests {
    use yakt_metadata::{Command, CreateTopic, Uuid};

    use super::*;

    fn at(micros: u64) -> Timestamp {
        Timestamp::from_micros(micros)
    }

    fn offset(offset: u64) -> RecordOffset {
        offset.try_into().unwrap()
    }

    /// Writes two records at `time`: a topic, and its config.
    fn create(state: &mut Replicated<State>, time: u64) {
        let mut topic =
            CreateTopic::empty(Uuid::from_u128(time.into()), format!("t{time}").parse().unwrap());
        topic.configs = vec![("retention.ms".parse().unwrap(), "1".parse().unwrap())];
        state.run(at(time), &Command::CreateTopic(topic).into()).unwrap();
    }

    /// Topics at 100 and 200 in one term, and at 500 in the next one.
    fn cluster() -> Replicated<State> {
        let mut state = Replicated::<State>::default();
        for (term, time) in [(1, 100), (1, 200), (2, 500)] {
            state.enter_term(term);
            create(&mut state, time);
        }
        state
    }

    #[test]
    fn a_place_in_this_history_is_continued() {
        let state = cluster();
        let first = state.history_at(at(100));
        for (start, expected) in [
            (FeedStart::Offset(offset(0), None), 0),
            (FeedStart::Offset(offset(4), first), 4),
            (FeedStart::Offset(offset(6), None), 6),
            (FeedStart::After(at(0), None), 0),
            (FeedStart::After(at(150), first), 2),
            (FeedStart::After(at(500), None), 6),
            (FeedStart::Recent(at(300)), 4),
        ] {
            assert_eq!(place(&state, start), Place::At(offset(expected)), "{start:?}");
        }
    }

    #[test]
    fn a_place_in_a_lost_or_foreign_history_needs_a_snapshot() {
        let state = cluster();
        let foreign = Some("00000000000000ff".parse().unwrap());
        for start in [
            FeedStart::Offset(offset(4), foreign),
            FeedStart::Offset(offset(3), None),
            FeedStart::Offset(offset(8), None),
            FeedStart::After(at(150), foreign),
            FeedStart::After(at(300), None),
            FeedStart::After(at(501), None),
        ] {
            assert_eq!(place(&state, start), Place::Lost, "{start:?}");
        }
        assert_eq!(place(&state, FeedStart::After(at(50), None)), Place::Earlier);
    }

    #[test]
    fn forgotten_records_are_never_skipped() {
        let mut state = Replicated::<State>::decode(&cluster().encode()).unwrap();
        let (own, foreign) = (state.history_at(at(500)), "00000000000000ff".parse().ok());
        assert_eq!(place(&state, FeedStart::After(at(200), None)), Place::Lost);
        assert_eq!(place(&state, FeedStart::After(at(500), None)), Place::At(offset(6)));
        create(&mut state, 600);
        for (start, expected) in [
            (FeedStart::After(at(50), None), Place::Lost),
            (FeedStart::After(at(200), None), Place::Lost),
            (FeedStart::Offset(offset(4), None), Place::Lost),
            (FeedStart::Offset(offset(6), foreign), Place::Lost),
            (FeedStart::Offset(offset(6), own), Place::At(offset(6))),
            (FeedStart::Recent(at(200)), Place::At(offset(6))),
        ] {
            assert_eq!(place(&state, start), expected, "{start:?}");
        }
    }
}
