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
    let stale = [(Op::Write(1), 0, Some(1)), (Op::Write(2), 2, Some(3)), (Op::Read(1), 4, Some(5))];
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
    let inverted =
        [(Op::Write(1), 0, Some(100)), (Op::Read(1), 10, Some(20)), (Op::Read(0), 30, Some(40))];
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
    let see = |seen, begun| Timed { id: 100, operation: Some(seen), begun, ended: Some(begun + 1) };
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

/// A sum without heights. An operation is a number to add, and the sum in its answer.
struct Sum;

impl Model for Sum {
    type State = u64;
    type Operation = (u64, Option<u64>);

    fn step(sum: &u64, (number, answer): &Self::Operation) -> Option<u64> {
        Some(sum + number).filter(|sum| answer.is_none_or(|answer| answer == *sum))
    }
}

#[test]
fn a_burst_with_many_unanswered_operations_is_decided_without_heights() {
    let unanswered = |number| Timed { id: 0, operation: (number, None), begun: 0, ended: None };
    let mut history: Vec<_> = (0..40).map(|nth| unanswered(8 - nth % 8)).collect();
    let mut sum = 0;
    for id in 0..100 {
        // One unanswered operation takes effect before every 25th answered one.
        sum += if id % 25 == 0 { 2 } else { 1 };
        history.push(Timed {
            id,
            operation: (1, Some(sum)),
            begun: 1 + sum / 30 * 2,
            ended: Some(2 + sum / 30 * 2),
        });
    }
    assert_eq!(search::<Sum>(&history, Pace::Thorough), SearchResult::Undecided);
    assert_eq!(check::<Sum>(&history), SearchResult::Linearizable);
}

#[test]
fn an_order_that_the_hasty_search_misses_is_found() {
    // The answered write fits immediately, but the unanswered one must come before it.
    let write = |value, ended| Timed { id: 0, operation: (Some(value), None), begun: 0, ended };
    let read = Timed { id: 0, operation: (None, Some((2, 1))), begun: 2, ended: Some(3) };
    let history = [write(1, Some(1)), write(2, None), read];
    assert_ne!(search::<Counted>(&history, Pace::Hasty), SearchResult::Linearizable);
    assert_eq!(check::<Counted>(&history), SearchResult::Linearizable);
}
