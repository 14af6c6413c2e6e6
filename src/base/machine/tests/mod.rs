//! Tests of [`Replicated`].

use serde::Deserialize;

use super::*;
use crate::codec;

mod described;
mod mistakes;
mod versions;

/// A list of numbers.
type List = Vec<u64>;

impl Machine for List {
    type Command = u64;
    type Output = u64;

    fn apply(&mut self, now: Timestamp, command: &u64) -> u64 {
        self.push(*command);
        now.micros()
    }
}

fn tick(state: &mut Replicated<List>, clock: u64) -> u64 {
    let applied = state.apply(&Proposal::tick(Timestamp::from_micros(clock))).unwrap();
    assert_eq!(applied.outcome, Outcome::Ticked);
    applied.stamp.micros()
}

#[test]
fn stamps_follow_the_clock_unless_it_goes_back_or_is_invalid() {
    let mut state = Replicated::default();
    assert_eq!(tick(&mut state, 1_000), 1_000);
    assert_eq!(tick(&mut state, 1_000), 1_001);
    assert_eq!(tick(&mut state, 3), 1_002);
    assert_eq!(tick(&mut state, 5_000), 5_000);
    assert_eq!(tick(&mut state, u64::MAX), 5_001);
    assert_eq!(tick(&mut state, CLOCK_MAX_MICROS + 1), 5_002);
    assert_eq!(tick(&mut state, 6_000), 6_000);
    assert_eq!(tick(&mut state, CLOCK_MAX_MICROS), CLOCK_MAX_MICROS);
    assert_eq!(tick(&mut state, 7_000), CLOCK_MAX_MICROS + 1);
}

#[test]
fn a_key_takes_effect_once_and_with_one_request() {
    let mut state = Replicated::<List>::default();
    let mut push = |fingerprint, number| {
        let key = IdempotencyKey::new("k", fingerprint).unwrap();
        let proposal = Proposal::new::<List>(Timestamp::from_micros(1_000), Some(key), &number);
        state.apply(&proposal).unwrap()
    };
    assert_eq!(push(1, 7).output::<List>(), Ok(Some(1_000)));
    let again = push(1, 7);
    assert_eq!((again.stamp.micros(), again.output::<List>()), (1_001, Ok(Some(1_000))));
    assert_eq!(push(2, 8).outcome, Outcome::KeyReused);
    assert_eq!(*state, [7]);
    let restored = Replicated::<List>::decode(&state.encode()).unwrap();
    assert_eq!((restored.digest(), restored.last_stamp()), (state.digest(), state.last_stamp()));
}

/// A list of numbers. The command `n` appends the numbers below `n`, one in each part.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Slow(Vec<u64>);

impl Machine for Slow {
    type Command = u64;
    type Output = usize;

    fn apply(&mut self, _now: Timestamp, count: &u64) -> usize {
        self.0.extend(0..*count);
        self.0.len()
    }

    fn begin(&mut self, _now: Timestamp, count: &u64) -> Progress<Self> {
        let mut numbers = 0..*count;
        Progress::More(Box::new(move |slow| match numbers.next() {
            Some(number) => {
                slow.0.push(number);
                None
            }
            None => Some(slow.0.len()),
        }))
    }
}

#[test]
fn a_command_applied_in_parts_is_answered_once() {
    let mut state = Replicated::<Slow>::default();
    let key = IdempotencyKey::new("k", 1).unwrap();
    let proposal = Proposal::new::<Slow>(Timestamp::from_micros(7), Some(key), &3);
    let Ok(Applying::More(mut unfinished)) = state.begin(&proposal) else {
        panic!("the first call finished a command with four parts")
    };
    let mut parts = 1;
    let applied = loop {
        match state.resume(unfinished) {
            Applying::Done(applied) => break applied,
            Applying::More(more) => unfinished = more,
        }
        parts += 1;
    };
    assert_eq!((parts, applied.output::<Slow>()), (4, Ok(Some(3))));
    assert_eq!(state.apply(&proposal).unwrap().output::<Slow>(), Ok(Some(3)));
    assert_eq!(state.0.len(), 3);
}

#[test]
fn a_command_of_a_newer_release_changes_nothing() {
    let mut state = Replicated::<List>::default();
    let mut command = codec::encode_versioned(&99_u64);
    command[0] = codec::FORMAT_VERSION + 1;
    let proposal = Proposal { command: Some(command.into()), ..Proposal::tick(Timestamp::ZERO) };
    assert!(matches!(state.apply(&proposal), Err(DecodeError::NewerVersion { .. })));
    assert!(state == Replicated::default());
}

#[test]
fn a_padded_integer_is_refused() {
    let mut bytes = Replicated::<List>::default().encode();
    assert_eq!(bytes[1], 0);
    bytes.splice(1..2, [0x80, 0x00]);
    let padded = Replicated::<List>::decode(&bytes);
    assert!(matches!(padded, Err(DecodeError::Corrupt { .. })));
}
