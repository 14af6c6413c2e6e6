//! The depth-first search for an order of operations.

use std::collections::{BTreeMap, BTreeSet};

use super::{Model, SearchResult, Timed};

/// Maximum number of steps in one search. A history of 1,000 operations with little concurrency
/// takes a few thousand.
const STEPS_MAX: usize = 2_000_000;

/// The orders that a search tries.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pace {
    /// Only likely orders. An unanswered operation takes effect only where no answered one fits. Of
    /// the ways in which unanswered operations lead to a state, only the first is tried. Otherwise
    /// a wrong guess is refuted only after all combinations of the other unanswered operations.
    Hasty,
    /// All orders.
    Thorough,
}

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

/// Searches for an order of `history`: see [`check`](super::check).
pub(super) fn search<M: Model>(history: &[Timed<M::Operation>], pace: Pace) -> SearchResult {
    let mut marks = Marks::new(history);
    let mut state = M::State::default();
    let mut done = vec![0_u64; history.len().div_ceil(64)];
    // The operations that distinguish two attempts in `tried`.
    let mut counted = vec![0_u64; done.len()];
    for (operation, timed) in history.iter().enumerate() {
        let counts = pace == Pace::Thorough || timed.ended.is_some();
        counted[operation / 64] |= u64::from(counts) << (operation % 64);
    }
    let key = |done: &[u64]| done.iter().zip(&counted).map(|(done, mask)| done & mask).collect();
    // Whether an answered operation has followed the present order.
    let mut has_fitted = false;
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
                has_fitted |= !open;
                done[word] |= bit;
                remove_height(&mut heights, before(operation));
                let is_possible =
                    heights.first_key_value().is_none_or(|(most, _)| M::height(&after) <= *most);
                if is_possible && tried.insert((key(&done), after.clone())) {
                    taken.push((at, std::mem::replace(&mut state, after)));
                    marks.take_out(at);
                    answers_left -= usize::from(!open);
                    (at, trying_open, has_fitted) = (marks.marks[HEAD].next, false, false);
                    continue;
                }
                done[word] &= !bit;
                add_height(&mut heights, before(operation));
            }
            at = next;
            continue;
        }
        if !(trying_open || (pace == Pace::Hasty && has_fitted)) {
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
        has_fitted = !trying_open;
        answers_left += usize::from(!trying_open);
        at = marks.marks[begin].next;
    }
    SearchResult::Undecided
}
