//! A machine with cluster time, a history and an idempotency table.

use std::any::Any;
use std::ops::Deref;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::history::History;
use super::idempotency::{IdempotencyTable, Recall, Remembered};
use super::terms::Terms;
use super::{
    Applied, CLOCK_MAX_MICROS, IDEMPOTENCY_ENTRIES_MAX, IdempotencyKey, Machine, Outcome, Progress,
    Proposal, STAMP_MAX_MICROS, Timestamp,
};
use crate::codec::{self, DecodeError, Parts};

/// A [`Machine`] with cluster time, a history and an idempotency table. Dereferences to the
/// machine.
///
/// Invariants, checked by [`check_invariants`](Self::check_invariants): stamps strictly increase
/// from command to command; the idempotency table is bounded, and contains no stamp after the last
/// command's.
#[derive(Clone, Debug, Default)]
pub struct Replicated<M> {
    last_stamp: Timestamp,
    /// The history epochs that produced this state.
    pub(super) history: History,
    answered: IdempotencyTable,
    machine: M,
    terms: Terms,
}

/// The start of a snapshot. The machine follows.
#[derive(Serialize)]
struct Head<'a> {
    last_stamp: Timestamp,
    history: &'a History,
    answered: Vec<&'a Remembered>,
}

/// [`Head`] as it is decoded: the same fields in the same order.
#[derive(Deserialize)]
struct ReadHead {
    last_stamp: Timestamp,
    history: History,
    answered: Vec<Remembered>,
}

/// The end of a snapshot, after the machine. It is optional, because the first builds with format
/// version 4 did not write it.
#[derive(Serialize)]
struct Tail<'a> {
    #[serde(skip_serializing_if = "Terms::is_empty")]
    terms: &'a Terms,
}

impl<M> Deref for Replicated<M> {
    type Target = M;

    fn deref(&self) -> &M {
        &self.machine
    }
}

/// States are equal if their snapshots are equal.
impl<M: Machine> PartialEq for Replicated<M> {
    fn eq(&self, other: &Self) -> bool {
        self.encode() == other.encode()
    }
}

impl<M> Replicated<M> {
    /// Cluster time at the last applied command.
    pub const fn last_stamp(&self) -> Timestamp {
        self.last_stamp
    }

    /// Records the id of the next log entry, whether or not it contains a command.
    pub(crate) fn note_entry(&mut self, term: u64, index: u64) {
        self.enter_term(term);
        self.terms.note(term, index);
    }

    /// Whether the applied entry at `index` has the term `term`. Also true if this entry is older
    /// than every remembered term.
    pub(crate) fn may_contain(&self, term: u64, index: u64) -> bool {
        self.terms.at(index).is_none_or(|known| known == term)
    }
}

impl<M: Machine> Replicated<M> {
    /// Applies the next entry of the log. Every command that can be decoded gets an answer.
    ///
    /// # Errors
    ///
    /// When the command cannot be decoded, because a newer release wrote it. The state is
    /// unchanged. The node must stop, because it cannot apply the log any further.
    pub fn apply(&mut self, proposal: &Proposal) -> Result<Applied, DecodeError> {
        let mut applying = self.begin(proposal)?;
        loop {
            match applying {
                Applying::Done(applied) => return Ok(applied),
                Applying::More(more) => applying = self.resume(more),
            }
        }
    }

    /// Like [`apply`](Self::apply), but may leave a part of the work for [`resume`](Self::resume).
    /// Do not read the state before the command is finished.
    ///
    /// # Errors
    ///
    /// See [`apply`](Self::apply).
    pub fn begin(&mut self, proposal: &Proposal) -> Result<Applying<M>, DecodeError> {
        let command = proposal.command.as_deref().map(codec::decode_versioned).transpose()?;
        let stamp = self.advance(proposal.clock);
        self.answered.prune(stamp);
        let done = |outcome| Ok(Applying::Done(Applied { stamp, outcome }));
        let Some(command) = command else { return done(Outcome::Ticked) };
        match proposal.key.as_ref().map(|key| self.answered.recall(stamp, key)) {
            Some(Recall::Known(output)) => done(Outcome::Output(output)),
            Some(Recall::Reused) => done(Outcome::KeyReused),
            Some(Recall::Unknown) | None => Ok(match self.machine.begin(stamp, &command) {
                Progress::Done(output) => {
                    Applying::Done(self.answer(stamp, proposal.key.as_ref(), &output))
                }
                Progress::More(work) => {
                    Applying::More(Unfinished { stamp, key: proposal.key.clone(), work })
                }
            }),
        }
    }

    /// Applies the next part of a command.
    pub fn resume(&mut self, mut unfinished: Unfinished<M>) -> Applying<M> {
        match (unfinished.work)(&mut self.machine) {
            None => Applying::More(unfinished),
            Some(output) => {
                let Unfinished { stamp, key, .. } = unfinished;
                Applying::Done(self.answer(stamp, key.as_ref(), &output))
            }
        }
    }

    /// Encodes an output, and remembers it for retries.
    fn answer(
        &mut self,
        stamp: Timestamp,
        key: Option<&IdempotencyKey>,
        output: &M::Output,
    ) -> Applied {
        let output = Bytes::from(codec::encode_versioned(output));
        if let Some(key) = key {
            self.answered.remember(stamp, key, &output, IDEMPOTENCY_ENTRIES_MAX);
        }
        Applied { stamp, outcome: Outcome::Output(output) }
    }

    /// Applies one command, and returns its output. For tests and benchmarks: nodes apply the
    /// [`Proposal`]s of their log.
    ///
    /// # Panics
    ///
    /// When an encoded command or output cannot be decoded, which is a bug in its serde
    /// implementation.
    pub fn run(&mut self, clock: Timestamp, command: &M::Command) -> M::Output {
        let applied = self.apply(&Proposal::new::<M>(clock, None, command));
        let output = applied.and_then(|applied| applied.output::<M>());
        output
            .ok()
            .flatten()
            .expect("encoded values can be decoded, and there is no idempotency key")
    }

    /// Sets cluster time to `clock`. If `clock` is not after the last stamp, or exceeds
    /// [`CLOCK_MAX_MICROS`], advances cluster time by one microsecond instead. A clock beyond that
    /// limit is broken. Cluster time never goes back, so it could not recover from such a reading.
    ///
    /// Refused commands and ticks get a stamp, too. So a stamp that a poller has received is
    /// smaller than the stamp of every later entry.
    fn advance(&mut self, clock: Timestamp) -> Timestamp {
        let is_valid = clock.micros() <= CLOCK_MAX_MICROS;
        let clock = if is_valid { clock } else { Timestamp::ZERO };
        let stamp = clock.max(self.last_stamp.next());
        assert!(stamp > self.last_stamp, "cluster time stood still at {stamp}");
        self.history.note(self.last_stamp, stamp);
        self.last_stamp = stamp;
        stamp
    }

    fn written(&self) -> impl Serialize + '_ {
        let head = Head {
            last_stamp: self.last_stamp,
            history: &self.history,
            answered: self.answered.iter().collect(),
        };
        (head, self.machine.written(), Tail { terms: &self.terms })
    }

    /// The whole state as bytes. Equal states have equal bytes on every node.
    pub fn encode(&self) -> Vec<u8> {
        codec::encode_versioned(&self.written())
    }

    /// Passes the bytes of [`encode`](Self::encode) to `take`, in pieces of `piece_bytes` bytes.
    ///
    /// # Errors
    ///
    /// The first error that `take` returns.
    pub fn encode_in_pieces<E>(
        &self,
        piece_bytes: usize,
        take: impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        codec::encode_versioned_in_pieces(&self.written(), piece_bytes, take)
    }

    /// The state that [`encode`](Self::encode) wrote.
    ///
    /// # Errors
    ///
    /// [`DecodeError::NewerVersion`] when a newer release wrote the bytes. [`DecodeError::Corrupt`]
    /// when the bytes do not encode a state, or differ from the state's own encoding.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut parts = Parts::of(bytes)?;
        let ReadHead { last_stamp, history, answered } = parts.take()?;
        let machine = M::read(&mut parts, last_stamp)?;
        let terms = if parts.is_empty() { Terms::default() } else { parts.take()? };
        parts.end()?;
        let answered = IdempotencyTable::from_entries(answered);
        let state = Self { last_stamp, history, answered, machine, terms };
        state.check_envelope().map_err(DecodeError::corrupt)?;
        // Decoding accepts entries in the wrong order, repeated entries and padded integers. A
        // comparison with the state's own encoding rejects them, so that each state has one valid
        // encoding.
        if !codec::encodes_to(&state.written(), bytes) {
            return Err(DecodeError::corrupt("the bytes differ from the state's own encoding"));
        }
        Ok(state)
    }

    /// A hash of the whole state. Two nodes that applied the same commands have the same digest,
    /// even if one of them started from the other's snapshot. Computing it costs as much as a
    /// snapshot.
    pub fn digest(&self) -> u64 {
        xxh3_64(&self.encode())
    }

    fn check_envelope(&self) -> Result<(), String> {
        if self.last_stamp.micros() > STAMP_MAX_MICROS {
            let max = Timestamp::from_micros(STAMP_MAX_MICROS);
            return Err(format!("cluster time {} is after the limit {max}", self.last_stamp));
        }
        self.history.check(self.last_stamp)?;
        self.terms.check()?;
        self.answered.check(self.last_stamp)
    }

    /// Checks every invariant of a single state, including those of the machine.
    ///
    /// # Errors
    ///
    /// A description of the first broken invariant.
    pub fn check_invariants(&self) -> Result<(), String> {
        self.check_envelope()?;
        self.machine.check_invariants(self.last_stamp)
    }
}

/// The result of [`Replicated::begin`] and [`Replicated::resume`].
pub enum Applying<M: Machine> {
    /// The command is finished.
    Done(Applied),
    /// A part of the command is left.
    More(Unfinished<M>),
}

/// The rest of a command that is applied in parts.
pub struct Unfinished<M: Machine> {
    stamp: Timestamp,
    key: Option<IdempotencyKey>,
    work: Box<dyn FnMut(&mut M) -> Option<M::Output> + Send>,
}

/// A replicated machine of any type, as checkers see it.
#[cfg_attr(
    not(feature = "inspect"),
    allow(dead_code, unreachable_pub, reason = "only checkers use it")
)]
pub trait Inspect: Any + Send + Sync {
    /// See [`Replicated::last_stamp`].
    fn last_stamp(&self) -> Timestamp;

    /// See [`Replicated::earliest_stamp`].
    fn earliest_stamp(&self) -> Option<Timestamp>;

    /// See [`Replicated::digest`].
    fn digest(&self) -> u64;

    /// See [`Machine::object_count`].
    fn object_count(&self) -> usize;

    /// See [`Replicated::check_invariants`].
    ///
    /// # Errors
    ///
    /// A description of the first broken invariant.
    fn check_invariants(&self) -> Result<(), String>;
}

impl<M: Machine> Inspect for Replicated<M> {
    fn last_stamp(&self) -> Timestamp {
        self.last_stamp
    }

    fn earliest_stamp(&self) -> Option<Timestamp> {
        self.earliest_stamp()
    }

    fn digest(&self) -> u64 {
        self.digest()
    }

    fn object_count(&self) -> usize {
        self.machine.object_count()
    }

    fn check_invariants(&self) -> Result<(), String> {
        self.check_invariants()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::IdempotencyKey;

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
        assert_eq!(
            (restored.digest(), restored.last_stamp()),
            (state.digest(), state.last_stamp())
        );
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
        let mut command = codec::encode_versioned(&7_u64);
        command[0] = codec::FORMAT_VERSION + 1;
        let proposal =
            Proposal { command: Some(command.into()), ..Proposal::tick(Timestamp::ZERO) };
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
}
