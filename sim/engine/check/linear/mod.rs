//! Checks whether a history of concurrent operations on one object is linearizable.
//!
//! The algorithm is the search of Wing and Gong with Lowe's cache of earlier attempts ("Testing for
//! linearizability", 2017), as in Porcupine.
//!
//! Each object is checked separately, which keeps each search small (P-compositionality: Herlihy
//! and Wing, theorem 1). The only maintained alternative to this module is the tester in the
//! `stateright` crate. It has no cache of earlier attempts, and does not finish with a few dozen
//! concurrent operations.
//!
//! An operation without an answer may take effect at any time after it began, or never. The search
//! therefore gives such an operation no end, and a model must accept it in every state.

use std::fmt::{Debug, Display};

use self::search::{Pace, search};
use crate::record::{UNDECIDED, Violation};

mod search;

/// The sequential behaviour of one object.
pub trait Model {
    /// The state of the object between two operations.
    type State: Clone + Ord + Debug + Default;
    /// An operation with its outcome.
    type Operation: Debug + PartialEq;

    /// The state after `operation`, or `None` if its answer is impossible in `state`.
    fn step(state: &Self::State, operation: &Self::Operation) -> Option<Self::State>;

    /// The *height* of a state: a number that never decreases, such as the number of changes.
    fn height(_state: &Self::State) -> u64 {
        0
    }

    /// An upper bound on the height just before `operation`, if its answer implies one. The search
    /// abandons an order if the height exceeds the bound of any operation still to be placed.
    fn height_before(_operation: &Self::Operation) -> Option<u64> {
        None
    }

    /// The operation and its answer in a few lines, for the message of a failure.
    fn describe(operation: &Self::Operation) -> String {
        brief(format_args!("{operation:?}"))
    }
}

/// One operation of a history.
#[derive(Clone, Debug)]
pub struct Timed<O> {
    /// The id of the operation, which the caller chooses.
    pub id: usize,
    /// The operation and its answer.
    pub operation: O,
    /// The time at which it began.
    pub begun: u64,
    /// The time of its answer, if there is one.
    pub ended: Option<u64>,
}

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SearchResult {
    /// An order of the operations explains every answer.
    Linearizable,
    /// No order explains every answer.
    Illegal {
        /// The id of the operation whose answer contradicts the longest incomplete order.
        stuck: usize,
        /// The number of operations in that order.
        explained: usize,
        /// The state after that order.
        state: String,
    },
    /// The search took too many steps.
    Undecided,
}

/// A contradiction between answers, and the exchanges with these answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contradiction {
    /// The broken rule, a colon, and the details.
    pub what: String,
    /// The numbers of the exchanges.
    pub exchanges: Vec<usize>,
}

impl From<Contradiction> for Violation {
    fn from(found: Contradiction) -> Self {
        Self { exchanges: found.exchanges, ..Self::safety(found.what) }
    }
}

/// Searches for an order of `history` that `M` allows.
///
/// Unanswered operations are tried last, and only if they change the state. If no answer depends on
/// such an operation, the search may leave it out, as if it took effect after all answers. Equal
/// unanswered operations are tried only in the order in which they began. In a linearizable
/// history, unanswered operations therefore cost little.
///
/// A hasty search of the likely orders comes first. Only the thorough one can prove a history
/// illegal.
pub(crate) fn check<M: Model>(history: &[Timed<M::Operation>]) -> SearchResult {
    let has_unanswered = history.iter().any(|timed| timed.ended.is_none());
    if has_unanswered && search::<M>(history, Pace::Hasty) == SearchResult::Linearizable {
        return SearchResult::Linearizable;
    }
    search::<M>(history, Pace::Thorough)
}

/// Checks that the history of the object `name` is linearizable. The id of an operation must be the
/// number of its exchange.
///
/// # Errors
///
/// The answer that no order explains. A search that reaches its limit also returns an error,
/// because it proves nothing. That error [is undecided](Violation::is_undecided), and fails no run.
pub(crate) fn explain<M: Model>(
    name: &str,
    history: &[Timed<M::Operation>],
) -> Result<(), Contradiction> {
    let calls = history.len();
    match check::<M>(history) {
        SearchResult::Linearizable => Ok(()),
        SearchResult::Undecided => {
            let unanswered = history.iter().filter(|timed| timed.ended.is_none()).count();
            let what = format!(
                "{UNDECIDED}the search for an order of the {calls} calls of {name} gave up; \
                 {unanswered} of them have no answer"
            );
            Err(Contradiction { what, exchanges: Vec::new() })
        }
        SearchResult::Illegal { stuck, explained, state } => {
            let call = history.iter().find(|timed| timed.id == stuck);
            let call = call.map(|timed| M::describe(&timed.operation)).unwrap_or_default();
            let what = format!(
                "linearizability of {name}: no order of its {calls} calls explains all answers.\n\
                 The longest order explains {explained} calls, and ends in the state {}.\n\
                 This call cannot follow:\n  {}",
                brief(state),
                call.replace('\n', "\n  "),
            );
            Err(Contradiction { what, exchanges: vec![stuck] })
        }
    }
}

/// The searches for all objects of a run. One that gives up does not keep the others from finding a
/// contradiction.
#[derive(Debug, Default)]
pub struct Searches {
    undecided: Option<Contradiction>,
}

impl Searches {
    /// Like [`explain`], but leaves an undecided search to [`finish`](Self::finish).
    pub fn explain<M: Model>(
        &mut self,
        name: &str,
        history: &[Timed<M::Operation>],
    ) -> Result<(), Contradiction> {
        match explain::<M>(name, history) {
            Err(found) if found.what.starts_with(UNDECIDED) => {
                self.undecided.get_or_insert(found);
                Ok(())
            }
            decided => decided,
        }
    }

    /// The first search that gave up, as an error. Call this after all other checks.
    pub fn finish(self) -> Result<(), Contradiction> {
        self.undecided.map_or(Ok(()), Err)
    }
}

/// `value` in one line, without its end if it is long.
pub fn brief(value: impl Display) -> String {
    const CHARS_MAX: usize = 240;
    let text = value.to_string().replace(char::is_control, " ");
    match text.char_indices().nth(CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

#[cfg(test)]
mod tests;
