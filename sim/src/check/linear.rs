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

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use crate::record::Violation;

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
pub enum SearchResult {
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

/// Maximum number of steps in one search. A history of 1,000 operations with little concurrency
/// takes a few thousand.
const STEPS_MAX: usize = 2_000_000;

/// The beginning or the end of an operation, in a doubly linked list.
struct Mark {
    operation: usize,
    begins: bool,
    previous: usize,
    next: usize,
}

const HEAD: usize = 0;

/// The marks of a history, sorted by time. The first one is the head of the list.
struct Marks {
    marks: Vec<Mark>,
    /// The end mark of each operation.
    ends: Vec<usize>,
}

impl Marks {
    fn new<O>(history: &[Timed<O>]) -> Self {
        let mut order: Vec<(u64, bool, usize)> = Vec::with_capacity(2 * history.len());
        for (position, operation) in history.iter().enumerate() {
            order.push((operation.begun, false, position));
            order.push((operation.ended.unwrap_or(u64::MAX), true, position));
        }
        // If times are equal, beginnings sort before ends. So an operation that begins when another
        // ends is concurrent with it.
        order.sort_unstable();
        let last = order.len();
        let mut marks =
            vec![Mark { operation: 0, begins: false, previous: last, next: 1 % (last + 1) }];
        let mut ends = vec![HEAD; history.len()];
        for (place, (_, ends_here, operation)) in (1..).zip(order) {
            if ends_here {
                ends[operation] = place;
            }
            let next = (place + 1) % (last + 1);
            marks.push(Mark { operation, begins: !ends_here, previous: place - 1, next });
        }
        Self { marks, ends }
    }

    fn unlink(&mut self, at: usize) {
        let (previous, next) = (self.marks[at].previous, self.marks[at].next);
        self.marks[previous].next = next;
        self.marks[next].previous = previous;
    }

    fn relink(&mut self, at: usize) {
        let (previous, next) = (self.marks[at].previous, self.marks[at].next);
        self.marks[previous].next = at;
        self.marks[next].previous = at;
    }

    fn take_out(&mut self, begin: usize) {
        self.unlink(begin);
        self.unlink(self.ends[self.marks[begin].operation]);
    }

    fn put_back(&mut self, begin: usize) {
        self.relink(self.ends[self.marks[begin].operation]);
        self.relink(begin);
    }
}

fn remove_height(heights: &mut BTreeMap<u64, usize>, height: Option<u64>) {
    if let Some(height) = height
        && let Some(count) = heights.get_mut(&height)
    {
        *count -= 1;
        if *count == 0 {
            heights.remove(&height);
        }
    }
}

fn add_height(heights: &mut BTreeMap<u64, usize>, height: Option<u64>) {
    if let Some(height) = height {
        *heights.entry(height).or_default() += 1;
    }
}

/// Links each unanswered operation to the previous equal unanswered operation, by start time.
///
/// If two equal unanswered operations have both begun, either of them may take effect first, with
/// the same result. The search therefore tries only the orders in which the earlier one comes
/// first.
fn earlier_equals<O: PartialEq>(history: &[Timed<O>]) -> Vec<Option<usize>> {
    let mut open: Vec<usize> =
        (0..history.len()).filter(|operation| history[*operation].ended.is_none()).collect();
    open.sort_by_key(|operation| history[*operation].begun);
    let mut earlier = vec![None; history.len()];
    for (place, operation) in open.iter().enumerate() {
        let equal = |other: &&usize| history[**other].operation == history[*operation].operation;
        earlier[*operation] = open[..place].iter().rev().find(equal).copied();
    }
    earlier
}

/// Searches for an order of `history` that `M` allows.
///
/// Unanswered operations are tried last, and only if they change the state. If no answer depends on
/// such an operation, the search may leave it out, as if it took effect after all answers. Equal
/// unanswered operations are tried only in the order in which they began. In a linearizable
/// history, unanswered operations therefore cost little.
pub fn check<M: Model>(history: &[Timed<M::Operation>]) -> SearchResult {
    let mut marks = Marks::new(history);
    let mut state = M::State::default();
    let mut done = vec![0_u64; history.len().div_ceil(64)];
    let mut tried: BTreeSet<(Vec<u64>, M::State)> = BTreeSet::new();
    let mut taken: Vec<(usize, M::State)> = Vec::new();
    let mut deepest: Option<(usize, usize, String)> = None;
    let is_open = |operation: usize| history[operation].ended.is_none();
    let earlier_equals = earlier_equals(history);
    let before = |operation: usize| {
        M::height_before(&history[operation].operation).filter(|_| !is_open(operation))
    };
    // Counts the operations still to be placed, by their `height_before` bound.
    let mut heights: BTreeMap<u64, usize> = BTreeMap::new();
    for height in (0..history.len()).filter_map(before) {
        *heights.entry(height).or_default() += 1;
    }
    let mut answers_left = history.iter().filter(|timed| timed.ended.is_some()).count();
    let (mut at, mut trying_open) = (marks.marks[HEAD].next, false);
    for _ in 0..STEPS_MAX {
        if answers_left == 0 {
            return SearchResult::Linearizable;
        }
        let Mark { operation, begins, next, .. } = marks.marks[at];
        let open = is_open(operation);
        if begins {
            let (word, bit) = (operation / 64, 1 << (operation % 64));
            let in_turn = earlier_equals[operation]
                .is_none_or(|earlier| done[earlier / 64] & (1 << (earlier % 64)) != 0);
            let after = in_turn.then(|| M::step(&state, &history[operation].operation)).flatten();
            let after = after.filter(|after| open == trying_open && !(open && *after == state));
            if let Some(after) = after {
                done[word] |= bit;
                remove_height(&mut heights, before(operation));
                let is_possible =
                    heights.first_key_value().is_none_or(|(most, _)| M::height(&after) <= *most);
                if is_possible && tried.insert((done.clone(), after.clone())) {
                    taken.push((at, std::mem::replace(&mut state, after)));
                    marks.take_out(at);
                    answers_left -= usize::from(!open);
                    (at, trying_open) = (marks.marks[HEAD].next, false);
                    continue;
                }
                done[word] &= !bit;
                add_height(&mut heights, before(operation));
            }
            at = next;
            continue;
        }
        if !trying_open {
            (at, trying_open) = (marks.marks[HEAD].next, true);
            continue;
        }
        // This operation has ended, but the current order does not explain its answer. The search
        // backtracks.
        if deepest.as_ref().is_none_or(|(depth, _, _)| *depth < taken.len()) {
            deepest = Some((taken.len(), history[operation].id, format!("{state:?}")));
        }
        let Some((begin, former)) = taken.pop() else {
            let (explained, stuck, state) = deepest.unwrap_or_default();
            return SearchResult::Illegal { stuck, explained, state };
        };
        let operation = marks.marks[begin].operation;
        done[operation / 64] &= !(1 << (operation % 64));
        add_height(&mut heights, before(operation));
        state = former;
        marks.put_back(begin);
        trying_open = is_open(operation);
        answers_left += usize::from(!trying_open);
        at = marks.marks[begin].next;
    }
    SearchResult::Undecided
}

/// Checks that the history of the object `name` is linearizable. The id of an operation must be the
/// number of its exchange.
///
/// # Errors
///
/// The answer that no order explains. A search that reaches its limit also returns an error,
/// because it proves nothing.
pub fn explain<M: Model>(name: &str, history: &[Timed<M::Operation>]) -> Result<(), Contradiction> {
    match check::<M>(history) {
        SearchResult::Linearizable => Ok(()),
        SearchResult::Undecided => Err(Contradiction {
            what: format!(
                "undecided: the search for an order of the {} operations of {name} reached its limit",
                history.len()
            ),
            exchanges: Vec::new(),
        }),
        SearchResult::Illegal { stuck, explained, state } => {
            let operation = history.iter().find(|timed| timed.id == stuck);
            let stuck_operation =
                operation.map(|timed| format!("{:?}", timed.operation)).unwrap_or_default();
            Err(Contradiction {
                what: format!(
                    "linearizability of {name}: no order of its {} operations explains all answers. The longest incomplete order has {explained} operations and ends in the state {state}, which contradicts {stuck_operation}",
                    history.len()
                ),
                exchanges: vec![stuck],
            })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A register that starts at 0.
    struct Register;

    #[derive(Clone, Debug, PartialEq)]
    enum Op {
        Write(u32),
        Read(u32),
    }

    impl Model for Register {
        type State = u32;
        type Operation = Op;

        fn step(state: &u32, operation: &Op) -> Option<u32> {
            match operation {
                Op::Write(value) => Some(*value),
                Op::Read(value) => (state == value).then_some(*state),
            }
        }
    }

    fn history(operations: &[(Op, u64, Option<u64>)]) -> Vec<Timed<Op>> {
        let timed = |(id, (operation, begun, ended)): (usize, &(Op, u64, Option<u64>))| Timed {
            id,
            operation: operation.clone(),
            begun: *begun,
            ended: *ended,
        };
        operations.iter().enumerate().map(timed).collect()
    }

    fn judge(operations: &[(Op, u64, Option<u64>)]) -> SearchResult {
        check::<Register>(&history(operations))
    }

    #[test]
    fn an_empty_and_a_sequential_history_are_linearizable() {
        assert_eq!(judge(&[]), SearchResult::Linearizable);
        let plain = [(Op::Write(1), 0, Some(1)), (Op::Read(1), 2, Some(3))];
        assert_eq!(judge(&plain), SearchResult::Linearizable);
    }

    #[test]
    fn a_stale_read_is_caught_and_named() {
        let stale =
            [(Op::Write(1), 0, Some(1)), (Op::Write(2), 2, Some(3)), (Op::Read(1), 4, Some(5))];
        let SearchResult::Illegal { stuck, explained, .. } = judge(&stale) else {
            panic!("the stale read was accepted")
        };
        assert_eq!((stuck, explained), (2, 2));
    }

    #[test]
    fn a_read_that_overlaps_the_write_may_see_either() {
        for seen in [0, 1] {
            let overlapping = [(Op::Write(1), 0, Some(10)), (Op::Read(seen), 5, Some(6))];
            assert_eq!(judge(&overlapping), SearchResult::Linearizable);
        }
    }

    #[test]
    fn an_unanswered_write_may_show_up_late_but_not_vanish_again() {
        let late = [(Op::Write(1), 0, None), (Op::Read(0), 5, Some(6)), (Op::Read(1), 7, Some(8))];
        assert_eq!(judge(&late), SearchResult::Linearizable);
        let back = [(Op::Write(1), 0, None), (Op::Read(1), 5, Some(6)), (Op::Read(0), 7, Some(8))];
        assert!(matches!(judge(&back), SearchResult::Illegal { stuck: 2, .. }));
    }

    #[test]
    fn new_old_inversion_between_two_readers_is_caught() {
        let inverted = [
            (Op::Write(1), 0, Some(100)),
            (Op::Read(1), 10, Some(20)),
            (Op::Read(0), 30, Some(40)),
        ];
        assert!(matches!(judge(&inverted), SearchResult::Illegal { .. }));
    }

    #[test]
    fn unanswered_operations_that_explain_nothing_cost_nothing() {
        // These forty unanswered writes have more possible orders than the search could try.
        let mut operations: Vec<_> = (100..140).map(|value| (Op::Write(value), 0, None)).collect();
        for turn in 0..100_u32 {
            let begun = u64::from(turn) * 10 + 1;
            operations.push((Op::Write(turn), begun, Some(begun + 1)));
            operations.push((Op::Read(turn), begun + 2, Some(begun + 3)));
        }
        // One of the forty writes explains the last read.
        operations.push((Op::Read(117), 2_000, Some(2_001)));
        assert_eq!(judge(&operations), SearchResult::Linearizable);
    }

    /// A counter.
    struct Counter;

    impl Model for Counter {
        type State = u64;
        /// `None` adds 1, without an answer. A number is the answer of a read.
        type Operation = Option<u64>;

        fn step(state: &u64, operation: &Option<u64>) -> Option<u64> {
            operation.map_or(Some(state + 1), |seen| (*state == seen).then_some(seen))
        }

        fn height(state: &u64) -> u64 {
            *state
        }

        fn height_before(operation: &Option<u64>) -> Option<u64> {
            *operation
        }
    }

    #[test]
    fn a_state_that_is_too_high_is_given_up() {
        let count = |id| Timed { id, operation: None, begun: 0, ended: None };
        let see =
            |seen, begun| Timed { id: 100, operation: Some(seen), begun, ended: Some(begun + 1) };
        let counts: Vec<_> = (0..60).map(count).collect();
        let up = [counts.clone(), vec![see(0, 1), see(3, 3), see(3, 5), see(40, 7)]].concat();
        assert_eq!(check::<Counter>(&up), SearchResult::Linearizable);
        // The second read sees 2, and the counter never decreases. So the search gives up on every
        // order that reaches 3 first.
        let back = [counts, vec![see(3, 1), see(2, 3)]].concat();
        assert!(matches!(check::<Counter>(&back), SearchResult::Illegal { .. }));
    }

    /// A register that counts its writes. A read also returns the count.
    struct Counted;

    impl Model for Counted {
        type State = (u64, u32);
        /// The value of a write, or the answer of a read.
        type Operation = (Option<u32>, Option<(u64, u32)>);

        fn step(state: &Self::State, (writes, saw): &Self::Operation) -> Option<Self::State> {
            let possible = saw.is_none_or(|saw| saw == *state);
            possible.then(|| writes.map_or(*state, |value| (state.0 + 1, value)))
        }

        fn height(state: &Self::State) -> u64 {
            state.0
        }

        fn height_before((_, saw): &Self::Operation) -> Option<u64> {
            saw.map(|(height, _)| height)
        }
    }

    #[test]
    fn only_one_of_equal_unanswered_operations_is_tried() {
        let write = |value| Timed { id: 0, operation: (Some(value), None), begun: 0, ended: None };
        let see = |height, value, begun| Timed {
            id: 100,
            operation: (None, Some((height, value))),
            begun,
            ended: Some(begun + 1),
        };
        // 30 writes of 1 and 30 writes of 2 have no answer. Read number N finds N writes, and the
        // value 1. So each read needs one more write of 1.
        let after = |writes| {
            let written = (0..60).map(|number| write(1 + number % 2));
            let seen = (1..=writes).map(|height| see(height, 1, 10 * height));
            check::<Counted>(&written.chain(seen).collect::<Vec<_>>())
        };
        assert_eq!(after(30), SearchResult::Linearizable);
        assert!(matches!(after(31), SearchResult::Illegal { .. }), "{:?}", after(31));
    }

    #[test]
    fn thousands_of_operations_with_some_open_ones_are_decided() {
        let mut operations = Vec::new();
        for turn in 0..3_000_u32 {
            let begun = u64::from(turn) * 10;
            operations.push((Op::Write(turn), begun, (turn % 300 != 7).then_some(begun + 15)));
            operations.push((Op::Read(turn), begun + 16, Some(begun + 19)));
        }
        // Each read begins after its own write has ended, and while the next write runs.
        assert_ne!(judge(&operations), SearchResult::Undecided);
    }
}
