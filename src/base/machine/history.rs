//! The history of a state: the sequence of *history epochs* that produced it. An epoch contains the
//! commands that one leader appended in one term. Kafka's leader epochs are similar (KIP-101).
//!
//! Raft names an entry by term and index. After an operator has restored a majority of the nodes
//! from a backup, a new leader may use the same terms and indices again for other commands. Terms
//! and indices then no longer distinguish the two histories. Stamps (the commands' timestamps) do
//! distinguish them, because the new leader's commands have later stamps than the lost commands.
//! The id of an epoch is therefore a hash of four values: the previous epoch's id and last stamp,
//! and its own term and first stamp.
//!
//! This module answers two questions:
//!
//! - Did this history issue an offset? An offset is a command's stamp, which a polling client
//!   receives and later sends back. The answer is no if the offset lies before the first epoch,
//!   between two epochs, or after the last stamp. An offset from another history may still fall
//!   inside a local epoch. Comparing history ids detects this case.
//! - Is another state a prefix of this one? Within one epoch, one leader appended one sequence of
//!   commands. So a state that ends inside an epoch of this history is a prefix of it.
//!
//! Limit: only the last [`EPOCHS_MAX`] epochs are kept. A poller with an older offset gets no
//! diff. Older states cannot be checked, and count as prefixes.

use std::fmt;
use std::str::FromStr;

use imbl::Vector;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::{Replicated, Timestamp};

/// Largest number of former epochs that a state remembers. They take 32 KiB of a snapshot. Even
/// with an election every minute, they cover 17 hours. A poller can get a diff only for the last
/// ten minutes.
pub(super) const EPOCHS_MAX: usize = 1_024;

/// The id of a history epoch and everything before it, displayed as 16 hexadecimal digits.
///
/// ```
/// # use yakt_base as yakt;
/// use yakt::machine::HistoryId;
///
/// let id: HistoryId = "00000000000000ff".parse()?;
/// assert_eq!(id.to_string(), "00000000000000ff");
/// assert!("ff".parse::<HistoryId>().is_err());
/// # Ok::<(), yakt::machine::InvalidHistoryId>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct HistoryId(pub(super) u64);

/// A text that is not a [`HistoryId`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a history id must have 16 hexadecimal digits; copy it from an earlier answer")]
#[non_exhaustive]
pub struct InvalidHistoryId;

impl fmt::Display for HistoryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl FromStr for HistoryId {
    type Err = InvalidHistoryId;

    fn from_str(text: &str) -> Result<Self, InvalidHistoryId> {
        let digits = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let id = u64::from_str_radix(text, 16).ok().filter(|_| digits);
        id.map(Self).ok_or(InvalidHistoryId)
    }
}

/// How far a state has come, and in which history. Nodes compare their positions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The epoch of the last command.
    pub history: HistoryId,
    /// The stamp of the last command.
    pub stamp: Timestamp,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of history {}", self.stamp, self.history)
    }
}

/// An epoch that has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Former {
    id: HistoryId,
    term: u64,
    first: Timestamp,
    last: Timestamp,
}

/// The epoch of the last command. Its last stamp is the state's last stamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Current {
    id: HistoryId,
    term: u64,
    first: Timestamp,
}

/// The epochs of one state.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "Written", into = "Written")]
pub(super) struct History {
    /// The term of the last entry. This term may have no command yet.
    pub(super) term: u64,
    current: Option<Current>,
    /// Oldest first.
    former: Vector<Former>,
}

/// The form in which a [`History`] is written.
#[derive(Serialize, Deserialize)]
struct Written {
    term: u64,
    current: Option<Current>,
    former: Vec<Former>,
}

impl From<History> for Written {
    fn from(History { term, current, former }: History) -> Self {
        Self { term, current, former: former.into_iter().collect() }
    }
}

impl From<Written> for History {
    fn from(Written { term, current, former }: Written) -> Self {
        Self { term, current, former: former.into() }
    }
}

impl History {
    /// The history of a state of format 1, which recorded none. One epoch contains all its
    /// commands, so that earlier states are prefixes, and its offsets stay valid.
    pub(super) fn of_predecessor(last: Timestamp) -> Self {
        let all = Current { id: HistoryId(1), term: 0, first: Timestamp::ZERO.next() };
        Self { current: (last > Timestamp::ZERO).then_some(all), ..Self::default() }
    }

    /// Records a command with the stamp `stamp`. The stamp of the command before it is `last`.
    pub(super) fn note(&mut self, last: Timestamp, stamp: Timestamp) {
        if self.current.is_some_and(|current| current.term == self.term) {
            return;
        }
        let before = self.current.map_or(0, |current| current.id.0);
        // The hash includes `last`. Without it, two states with different last commands in the
        // previous epoch would have the same history id.
        let words = [before, last.micros(), self.term, stamp.micros()];
        let bytes: Vec<u8> = words.into_iter().flat_map(u64::to_le_bytes).collect();
        let begun = Current { id: HistoryId(xxh3_64(&bytes)), term: self.term, first: stamp };
        if let Some(Current { id, term, first }) = self.current.replace(begun) {
            self.former.push_back(Former { id, term, first, last });
            if self.former.len() > EPOCHS_MAX {
                self.former.pop_front();
            }
        }
    }

    /// The id and the term of the epoch that contains the stamp `at`, in a state whose last stamp
    /// is `last`.
    fn epoch_at(&self, at: Timestamp, last: Timestamp) -> Option<(HistoryId, u64)> {
        if at > last {
            return None;
        }
        let current = self.current?;
        if at >= current.first {
            return Some((current.id, current.term));
        }
        let mut former = self.former.iter().rev().skip_while(|epoch| epoch.first > at);
        former.next().filter(|epoch| at <= epoch.last).map(|epoch| (epoch.id, epoch.term))
    }

    /// Whether the oldest epochs may have been forgotten.
    fn is_shortened(&self) -> bool {
        self.former.len() == EPOCHS_MAX
    }

    /// Checks that terms and stamps increase from epoch to epoch, and do not exceed the state's
    /// last term and its last stamp `last`.
    pub(super) fn check(&self, last: Timestamp) -> Result<(), String> {
        let mut before = Timestamp::ZERO;
        let mut term = None;
        for epoch in &self.former {
            if epoch.first <= before || epoch.last < epoch.first || Some(epoch.term) <= term {
                return Err(format!(
                    "{epoch:?} must begin after {before}, in a term after {term:?}"
                ));
            }
            (before, term) = (epoch.last, Some(epoch.term));
        }
        match self.current {
            Some(current) if current.first > before && current.first <= last => {
                let follows = Some(current.term) > term && current.term <= self.term;
                follows.then_some(()).ok_or(format!(
                    "{current:?} must have a term after {term:?} and at most {}",
                    self.term
                ))
            }
            None if last == Timestamp::ZERO && self.former.is_empty() => Ok(()),
            current => {
                Err(format!("{current:?} must begin after {before}, and no later than {last}"))
            }
        }
    }
}

impl<M> Replicated<M> {
    /// Sets the Raft term of the entries that follow.
    #[doc(hidden)]
    pub fn enter_term(&mut self, term: u64) {
        self.history.term = term;
    }

    /// The position of this state in its history. `None` before the first command.
    pub fn position(&self) -> Option<Position> {
        let history = self.history.current?.id;
        Some(Position { history, stamp: self.last_stamp() })
    }

    /// Whether this history may have issued `offset`. If the poller also sent a `history`, the
    /// offset must be in that epoch. A diff from any other offset could miss changes.
    #[doc(hidden)]
    pub fn has_issued(&self, offset: Timestamp, history: Option<HistoryId>) -> bool {
        let epoch = self.history.epoch_at(offset, self.last_stamp());
        epoch.is_some_and(|(id, _)| history.is_none_or(|history| id == history))
    }

    /// Whether `history` is a remembered epoch.
    #[doc(hidden)]
    pub fn has_epoch(&self, history: HistoryId) -> bool {
        let History { former, current, .. } = &self.history;
        current.is_some_and(|it| it.id == history) || former.iter().any(|it| it.id == history)
    }

    /// The epoch that contains the stamp `at`. `None` if no remembered epoch contains it.
    #[doc(hidden)]
    pub fn history_at(&self, at: Timestamp) -> Option<HistoryId> {
        self.history.epoch_at(at, self.last_stamp()).map(|(id, _)| id)
    }

    /// The Raft term of the epoch that contains the stamp `at`. `None` if no remembered epoch
    /// contains it.
    #[doc(hidden)]
    pub fn term_at(&self, at: Timestamp) -> Option<u64> {
        self.history.epoch_at(at, self.last_stamp()).map(|(_, term)| term)
    }

    /// The stamp of the first command in the oldest remembered epoch.
    #[doc(hidden)]
    pub fn earliest_stamp(&self) -> Option<Timestamp> {
        let History { former, current, .. } = &self.history;
        former.front().map(|epoch| epoch.first).or(current.map(|epoch| epoch.first))
    }

    /// The stamp of the first command in the Raft term `term`. It approximates the time of that
    /// term's election. `None` unless the last command is from this term.
    #[doc(hidden)]
    pub fn first_stamp_in(&self, term: u64) -> Option<Timestamp> {
        self.history.current.filter(|current| current.term == term).map(|current| current.first)
    }

    /// Whether a state at `earlier` is a prefix of this one. Also true if `earlier` is older than
    /// every remembered epoch.
    #[doc(hidden)]
    pub fn continues(&self, earlier: Position) -> bool {
        let History { former, .. } = &self.history;
        let is_forgotten = self.history.is_shortened()
            && former.front().is_some_and(|oldest| earlier.stamp < oldest.first);
        is_forgotten || self.has_issued(earlier.stamp, Some(earlier.history))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::Proposal;

    type State = Replicated<Vec<u64>>;

    fn at(micros: u64) -> Timestamp {
        Timestamp::from_micros(micros)
    }

    fn tick(state: &mut State, clock: u64) {
        state.apply(&Proposal::tick(at(clock))).unwrap();
    }

    /// Terms 1 and 3, with commands from 1,000 to 1,010 and from 2,000 to 2,010.
    fn two_terms() -> State {
        let mut state = State::default();
        for (term, clock) in [(1, 1_000), (3, 2_000)] {
            state.enter_term(term);
            tick(&mut state, clock);
            tick(&mut state, clock + 10);
        }
        state
    }

    #[test]
    fn an_offset_that_was_never_issued_is_detected() {
        let state = two_terms();
        for issued in [1_000, 1_005, 1_010, 2_000, 2_010] {
            assert!(state.has_issued(at(issued), None), "{issued}");
        }
        for foreign in [0, 999, 1_011, 1_999, 2_011, u64::MAX] {
            assert!(!state.has_issued(at(foreign), None), "{foreign}");
        }
        assert!(!State::default().has_issued(at(0), None));
    }

    #[test]
    fn an_offset_belongs_to_one_epoch() {
        let mut state = State::default();
        state.enter_term(1);
        tick(&mut state, 1_000);
        let first = state.position().unwrap();
        state.enter_term(2);
        tick(&mut state, 2_000);
        let second = state.position().unwrap();
        assert!(state.has_issued(first.stamp, Some(first.history)));
        assert!(state.has_issued(second.stamp, Some(second.history)));
        assert!(!state.has_issued(first.stamp, Some(second.history)));
        assert!(!state.has_issued(second.stamp, Some(first.history)));
        let terms = [first.stamp, at(1_500), second.stamp].map(|stamp| state.term_at(stamp));
        assert_eq!(terms, [Some(1), None, Some(2)]);
    }

    /// 1. A cluster writes in terms 1 and 2.
    /// 2. A majority is restored to a backup from term 1.
    /// 3. The restored majority elects a leader in term 2 again, and writes at the same indices,
    ///    but later in real time.
    #[test]
    fn a_history_that_forks_in_the_same_term_is_no_continuation() {
        let mut backup = State::default();
        backup.enter_term(1);
        tick(&mut backup, 1_000);
        let [mut lost, mut restored] = [backup.clone(), backup.clone()];
        for (state, clock) in [(&mut lost, 2_000), (&mut restored, 5_000)] {
            state.enter_term(2);
            tick(state, clock);
        }
        assert!(restored.continues(backup.position().unwrap()));
        assert!(restored.continues(restored.position().unwrap()));
        assert!(!restored.continues(lost.position().unwrap()));
        // A lost command from term 1 is also detected.
        let mut lost = backup.clone();
        tick(&mut lost, 2_000);
        assert!(!restored.continues(lost.position().unwrap()));
        assert!(!backup.continues(lost.position().unwrap()));
    }

    /// 1. A node applies two commands of term 1. A majority is restored to a backup that contains
    ///    only the first command.
    /// 2. The majority writes in term 2. The node applies this write after its own second command.
    #[test]
    fn a_state_with_an_additional_command_in_the_previous_term_is_no_continuation() {
        let mut restored = State::default();
        restored.enter_term(1);
        tick(&mut restored, 1_000);
        let mut ahead = restored.clone();
        tick(&mut ahead, 2_000);
        for state in [&mut restored, &mut ahead] {
            state.enter_term(2);
            tick(state, 5_000);
        }
        assert!(!restored.continues(ahead.position().unwrap()));
        assert!(!ahead.continues(restored.position().unwrap()));
    }

    #[test]
    fn a_restored_state_has_the_same_history() {
        let state = two_terms();
        let restored = State::decode(&state.encode()).unwrap();
        assert_eq!(restored.position(), state.position());
        assert!(restored.has_issued(at(1_010), None) && !restored.has_issued(at(1_011), None));
    }

    #[test]
    fn states_older_than_every_remembered_epoch_count_as_prefixes() {
        let mut state = State::default();
        let mut positions = Vec::new();
        for term in 1..=EPOCHS_MAX as u64 + 10 {
            state.enter_term(term);
            tick(&mut state, term * 100);
            positions.extend(state.position());
        }
        let (first, last) = (positions[0], positions[positions.len() - 1]);
        assert!(!state.has_issued(first.stamp, None) && state.continues(first));
        assert!(state.has_issued(last.stamp, Some(last.history)) && state.continues(last));
        state.check_invariants().unwrap();
    }
}
