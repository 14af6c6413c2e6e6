//! A machine with cluster time, a history and an idempotency table.

#![expect(clippy::ref_option_ref, reason = "serde passes each field of `Tail` by reference")]

use std::ops::Deref;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3Default;

use super::caller::Source;
use super::command::{self, Instruction, NoOutput};
use super::evidence::EvidenceList;
use super::history::History;
use super::idempotency::{IdempotencyTable, Recall, Remembered};
use super::predecessor::{Converted, Predecessor};
use super::since::in_form;
use super::terms::Terms;
use super::tokens::{Restrictions, Tokens};
use super::{
    Active, Applied, CLOCK_MAX_MICROS, IDEMPOTENCY_ENTRIES_MAX, IdempotencyKey, Machine, Outcome,
    Progress, Proposal, STAMP_MAX_MICROS, Timestamp, Version,
};
use crate::codec::fingerprint::mix;
use crate::codec::{self, DecodeError, Encoded, Parts};

/// A digest hashes the state in pieces of this size, so it needs no copy of it.
const DIGEST_PIECE_BYTES: usize = 4_096;

/// A [`Machine`] with cluster time, a history and an idempotency table. Dereferences to the
/// machine.
///
/// Invariants, checked by [`check_invariants`](Self::check_invariants): stamps strictly increase
/// from command to command; the idempotency table is bounded, and contains no stamp after the last
/// command's.
#[derive(Clone, Debug, Default)]
pub struct Replicated<M> {
    pub(super) last_stamp: Timestamp,
    /// The history epochs that produced this state.
    pub(super) history: History,
    pub(super) answered: IdempotencyTable,
    pub(super) machine: M,
    pub(super) terms: Terms,
    pub(super) tokens: Tokens,
    pub(super) evidence: EvidenceList,
    /// `None` in a default state: see [`active_version`](Self::active_version).
    pub(super) active: Option<Active>,
    /// The index of the entry that is being applied. Not part of snapshots.
    pub(super) index: u64,
    /// The result of that entry. Not part of snapshots.
    #[doc(hidden)]
    pub effect: EntryResult,
}

/// The machine's part in one entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum EntryResult {
    /// The machine was not called, for example for a tick or a retry.
    #[default]
    None,
    /// It has returned an output whose values have this hash.
    Output(u32),
    /// It was called, but has no output that a corrected program must repeat.
    Incomparable,
}

/// The start of a snapshot. The machine follows.
#[derive(Serialize)]
struct Head<'a> {
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "without_tag")]
    active: Option<(u32, uuid::Uuid, u64)>,
    last_stamp: Timestamp,
    history: &'a History,
    answered: Vec<&'a Remembered>,
}

#[expect(clippy::ref_option, reason = "serde's signature")]
fn without_tag<S: serde::Serializer>(
    value: &Option<impl Serialize>,
    to: S,
) -> Result<S::Ok, S::Error> {
    match value {
        Some(value) => value.serialize(to),
        None => to.serialize_unit(),
    }
}

/// [`Head`] as it is decoded: the same fields in the same order, after the active version.
#[derive(Deserialize)]
struct ReadHead {
    last_stamp: Timestamp,
    history: History,
    answered: Vec<Remembered>,
}

/// The end of a snapshot, after the machine. It is optional, because the first builds with format
/// version 4 did not write it. It ends with its last part that is not empty.
#[derive(Serialize)]
struct Tail<'a> {
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "without_tag")]
    terms: Option<&'a Terms>,
    /// From format 5 on.
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "without_tag")]
    tokens: Option<&'a Tokens>,
    /// From format 7 on.
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "without_tag")]
    restrictions: Option<&'a Restrictions>,
    /// From format 7 on.
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "without_tag")]
    evidence: Option<&'a EvidenceList>,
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

    #[doc(hidden)]
    pub const fn tokens(&self) -> &Tokens {
        &self.tokens
    }

    /// Records the id of the next log entry, whether or not it contains a command.
    #[doc(hidden)]
    pub fn note_entry(&mut self, term: u64, index: u64) {
        self.enter_term(term);
        self.terms.note(term, index);
        self.index = index;
        self.effect = EntryResult::None;
    }

    /// Whether the applied entry at `index` has the term `term`. Also true if this entry is older
    /// than every remembered term.
    #[doc(hidden)]
    pub fn may_contain(&self, term: u64, index: u64) -> bool {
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
    #[doc(hidden)]
    pub fn begin(&mut self, proposal: &Proposal) -> Result<Applying<M>, DecodeError> {
        let instruction = Instruction::of(proposal)?;
        self.check_version(&instruction, super::Versions::of::<M>())?;
        Ok(self.start(proposal, instruction, M::begin))
    }

    /// Applies `instruction`, which is the decoded `proposal`. `begin` applies a command.
    #[doc(hidden)]
    pub fn start(
        &mut self,
        proposal: &Proposal,
        instruction: Instruction<M>,
        begin: impl FnOnce(&mut M, Timestamp, &M::Command) -> Progress<M>,
    ) -> Applying<M> {
        let is_first = self.last_stamp == Timestamp::ZERO;
        let stamp = self.advance(proposal.clock);
        self.answered.prune(stamp);
        self.machine.note_command_term(self.history.term);
        let done = |outcome| Applying::Done(Applied { stamp, outcome });
        let recalled = proposal.key.as_ref().map(|key| self.recall_of(stamp, &instruction, key));
        let keys = proposal.key.as_ref().map(|key| self.stored_keys(&instruction, key));
        let progress = match (instruction, recalled) {
            (Instruction::Tick, _) => return done(Outcome::Ticked),
            (Instruction::Library(label), _) => {
                self.obey(label, stamp, is_first);
                self.effect = EntryResult::Output(0);
                return done(Outcome::Ticked);
            }
            (Instruction::Tokens(change), _) => {
                self.tokens.apply(stamp, change);
                return done(Outcome::Ticked);
            }
            (_, Some(Recall::Known(output))) => return done(Outcome::Output(output)),
            (_, Some(Recall::Reused)) => return done(Outcome::KeyReused),
            (Instruction::Command(_), _) if self.needs_source() => return done(Outcome::Ticked),
            (
                Instruction::Command(command) | Instruction::Attributed(Source::Service, command),
                _,
            ) => begin(&mut self.machine, stamp, &command),
            (Instruction::Attributed(Source::Client(caller), command), _) => {
                Progress::Done(self.machine.apply_as(stamp, &caller.into(), &command))
            }
        };
        match progress {
            Progress::Done(output) => Applying::Done(self.answer(stamp, keys, &output)),
            Progress::More(work) => Applying::More(Unfinished { stamp, keys, work }),
        }
    }

    /// Applies the next part of a command.
    #[doc(hidden)]
    pub fn resume(&mut self, mut unfinished: Unfinished<M>) -> Applying<M> {
        match (unfinished.work)(&mut self.machine) {
            None => Applying::More(unfinished),
            Some(output) => {
                let Unfinished { stamp, keys, .. } = unfinished;
                Applying::Done(self.answer(stamp, keys, &output))
            }
        }
    }

    /// Encodes an output, and remembers it for retries.
    fn answer(
        &mut self,
        stamp: Timestamp,
        keys: Option<[IdempotencyKey; 2]>,
        output: &M::Output,
    ) -> Applied {
        let mut code = None;
        let (effect, output) =
            match command::verify::<M, _>(output, self.active_version().machine, 1).0 {
                Ok(it) => {
                    code = self.machine.hashed_refusal(&it.bytes);
                    let hash = code.map_or(it.walk.fingerprint.values, |code| mix(0, code.into()));
                    (EntryResult::Output((hash >> 32) as u32), it.bytes.into())
                }
                Err(reason) => (EntryResult::Incomparable, NoOutput::Unreadable(reason).encode()),
            };
        self.effect = effect;
        if let Some([of_refusal, of_success]) = keys {
            let key = if code.is_some() { of_refusal } else { of_success };
            self.answered.remember(stamp, &key, &output, IDEMPOTENCY_ENTRIES_MAX);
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
    pub(super) fn advance(&mut self, clock: Timestamp) -> Timestamp {
        let is_valid = clock.micros() <= CLOCK_MAX_MICROS;
        let clock = if is_valid { clock } else { Timestamp::ZERO };
        let stamp = clock.max(self.last_stamp.next());
        assert!(stamp > self.last_stamp, "cluster time stood still at {stamp}");
        self.history.note(self.last_stamp, stamp);
        self.last_stamp = stamp;
        stamp
    }

    fn written(&self) -> impl Serialize + '_ {
        let (head, tail) = self.envelope();
        (head, self.machine.written(), tail)
    }

    /// Like [`encode`](Self::encode). `bytes` is the machine's written form, as a versioned value.
    pub(super) fn encode_around(&self, mut bytes: Vec<u8>) -> Vec<u8> {
        let (head, tail) = self.envelope();
        let head = codec::encode_as(self.active_version().format, &head);
        let tail = codec::encode_versioned(&tail);
        bytes.reserve_exact(head.len() + tail.len());
        bytes.splice(..1, head);
        bytes.extend_from_slice(&tail[1..]);
        bytes
    }

    fn envelope(&self) -> (Head<'_>, Tail<'_>) {
        let head = Head {
            active: self.active().written(),
            last_stamp: self.last_stamp,
            history: &self.history,
            answered: self.answered.iter().collect(),
        };
        let evidence = Some(&self.evidence).filter(|it| !it.is_empty());
        let restrictions =
            Some(&self.tokens.restrictions).filter(|it| !it.is_empty() || evidence.is_some());
        let tokens = Some(&self.tokens).filter(|it| !it.is_empty() || restrictions.is_some());
        let terms = Some(&self.terms).filter(|it| !it.is_empty() || tokens.is_some());
        (head, Tail { terms, tokens, restrictions, evidence })
    }

    /// The whole state as bytes. Equal states have equal bytes on every node.
    pub fn encode(&self) -> Vec<u8> {
        self.in_own_form(|| codec::encode_as(self.active_version().format, &self.written()))
    }

    /// The length of [`encode`](Self::encode). 0 if that would fail.
    pub(super) fn encoded_len(&self) -> u64 {
        self.in_own_form(|| codec::encoded_len(&self.written())) as u64
    }

    /// Runs `work`, which encodes this state, in the form of the active version.
    pub(super) fn in_own_form<T>(&self, work: impl FnOnce() -> T) -> T {
        let Version { format, machine, .. } = self.active_version();
        codec::mode::tagging_if(format >= Version::FORMAT_TAGGED, || in_form(machine, work).0)
    }

    /// Passes the bytes of [`encode`](Self::encode) to `take`, in pieces of `piece_bytes` bytes.
    ///
    /// # Errors
    ///
    /// The first error that `take` returns.
    #[doc(hidden)]
    pub fn encode_in_pieces<E>(
        &self,
        piece_bytes: usize,
        take: impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let format = self.active_version().format;
        self.in_own_form(|| codec::encode_in_pieces_as(format, &self.written(), piece_bytes, take))
    }

    /// The state that [`encode`](Self::encode) wrote.
    ///
    /// # Errors
    ///
    /// [`DecodeError::Unsupported`] when the state has a version outside the range of `M`.
    /// [`DecodeError::Corrupt`] when the bytes do not encode a state, or differ from the state's own
    /// encoding by more than their order.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        Self::decode_from(Encoded::Whole(bytes))
    }

    pub(super) fn decode_from(bytes: Encoded<'_>) -> Result<Self, DecodeError> {
        let (active, mut parts) = Self::read_active(bytes)?;
        let version = active.version.machine;
        let ReadHead { last_stamp, history, answered } = parts.take()?;
        let machine = in_form(version, || M::read(&mut parts, last_stamp)).0?;
        let terms = if parts.is_empty() { Terms::default() } else { parts.take()? };
        let mut tokens = if parts.is_empty() { Tokens::default() } else { parts.take()? };
        if !parts.is_empty() && active.version.format >= Version::FORMAT_SECURED {
            tokens.restrictions = parts.take()?;
        }
        let has_evidence = !parts.is_empty() && active.version.format >= Version::FORMAT_EVIDENCE;
        let evidence = if has_evidence { parts.take()? } else { EvidenceList::default() };
        let has_json = parts.has_json;
        parts.end()?;
        let answered = IdempotencyTable::from_entries(answered);
        let active = Some(active);
        let state = Self {
            last_stamp,
            history,
            answered,
            machine,
            terms,
            tokens,
            evidence,
            active,
            index: 0,
            effect: EntryResult::None,
        };
        state.check_envelope().map_err(DecodeError::corrupt)?;
        // Decoding accepts repeated entries, padded integers and some bytes of other types. JSON
        // has its own checks, and a later program may write more fields into it.
        if !has_json && !state.encodes_like(bytes.parts()) {
            return Err(DecodeError::corrupt("the bytes differ from the state's own encoding"));
        }
        Ok(state)
    }

    /// Whether this state has the bytes `found`. A hash map has the same bytes in another order.
    fn encodes_like(&self, mut found: Parts<'_>) -> bool {
        let mut surplus = [0_i64; 256];
        let compared = self.encode_in_pieces(DIGEST_PIECE_BYTES, |own| {
            let other = found.take_bytes(own.len()).ok_or(())?;
            if own == other {
                return Ok(());
            }
            for (own, other) in own.iter().zip(other) {
                surplus[usize::from(*own)] += 1;
                surplus[usize::from(*other)] -= 1;
            }
            if M::HAS_TESTED_SNAPSHOTS { Err(()) } else { Ok(()) }
        });
        compared.is_ok() && found.is_empty() && surplus == [0; 256]
    }

    /// The state of `predecessor`, at version 1 of this machine.
    #[doc(hidden)]
    pub fn succeeding(predecessor: &dyn Predecessor) -> Result<Self, DecodeError> {
        super::Versions::of::<M>().check(Version::FIRST)?;
        let Converted { last_stamp, outputs, machine } = predecessor.convert();
        let machine = in_form(1, || M::read(&mut Parts::of(&machine)?, last_stamp)).0?;
        let outputs =
            outputs.into_iter().map(|(stamp, key, output)| Remembered { stamp, key, output });
        let state = Self {
            last_stamp,
            history: History::of_predecessor(last_stamp),
            answered: IdempotencyTable::from_entries(outputs.collect()),
            machine,
            active: Some(Active::FIRST),
            ..Self::default()
        };
        state.check_envelope().map_err(DecodeError::corrupt)?;
        Ok(state)
    }

    /// A hash of the whole state. Two nodes that applied the same commands have the same digest,
    /// even if one of them started from the other's snapshot. Computing it costs as much as a
    /// snapshot.
    pub fn digest(&self) -> u64 {
        let mut hash = Xxh3Default::new();
        let Ok(()) = self.encode_in_pieces(DIGEST_PIECE_BYTES, |piece| {
            hash.update(piece);
            Ok::<_, std::convert::Infallible>(())
        });
        hash.digest()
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
        let active = self.active_version().machine;
        if active < M::VERSION
            && let Some(later) = in_form(active, || codec::encoded_len(&self.written())).1.lost
        {
            return Err(format!(
                "a field of version {later} was changed while version {active} is active; a \
                 snapshot would lose the value"
            ));
        }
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
    keys: Option<[IdempotencyKey; 2]>,
    work: Box<dyn FnMut(&mut M) -> Option<M::Output> + Send>,
}
