//! The parts of the last takeover that are proven, and those that are still open. Version 4.
//!
//! `docs/decisions/0014-one-log-two-quorums.md` has the argument.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use yakt_base::machine::Timestamp;

use super::Phase;
use crate::migrate::rules::Rule;
use crate::state::State;
use crate::{BrokerId, Fact, Inherited, KafkaVoter, Original, Piece, Position, Switch, Uuid};

impl KafkaVoter {
    /// Stands for the directory of a signpost whose log is that of another quorum. Kafka reserves
    /// this id, so no controller has it.
    pub const FOREIGN: Uuid = Uuid::from_u128(2);
}

/// The reason why one of Kafka's former voters can never lead again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SealProof {
    /// It has read a seal, or is a new process that will. So it does not stand.
    Read,
    /// The nodes keep its log shorter than those of a majority. So it does not win.
    HeldBack,
}

/// The open ends of a takeover.
///
/// - While YAKt leads, `proofs` has every voter that the takeover has replaced, also a retired one. A
///   takeover under version 3 leaves it empty. Only `HeldBack` changes to `Read`, never the reverse.
/// - An `absent` broker is active, and YAKt leads. The broker may run with its last metadata from
///   Kafka. So it is not fenced, and neither gains nor loses a leadership.
/// - Only the step that begins to lead adds to `absent`. So the nodes hand back at most once.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Takeover {
    pub proofs: BTreeMap<BrokerId, SealProof>,
    /// The voters that were retired while they were held back. A handback tries their addresses.
    pub retired: Vec<KafkaVoter>,
    /// The end of the first seal in the tail.
    pub first_seal: Option<Position>,
    /// The end of the last seal that YAKt has appended while it led.
    pub resealed_at: u64,
    /// Whether Kafka has committed a seal. Its brokers then look for the nodes, so no fallback helps.
    pub is_irrevocable: bool,
    /// The brokers that were active at the takeover, and have sent the nodes no heartbeat since.
    pub(crate) absent: BTreeSet<BrokerId>,
    /// The same, after the nodes have stopped waiting.
    pub missing: BTreeSet<BrokerId>,
    /// The last time that a broker stopped being absent. An earlier comparison has skipped its logs.
    pub(crate) last_arrival: Option<Timestamp>,
}

impl Takeover {
    pub(super) fn forget_broker(&mut self, id: BrokerId) {
        self.absent.remove(&id);
        self.missing.remove(&id);
    }

    pub fn holds_back(&self, voter: BrokerId) -> bool {
        self.proofs.get(&voter) == Some(&SealProof::HeldBack)
    }
}

/// The end of the seal in a tail that ends at `tail`. One record follows the seal: its *cover*.
pub const fn seal_end(tail: Position) -> u64 {
    tail.end.saturating_sub(1)
}

impl State {
    pub fn takeover(&self) -> Option<&Takeover> {
        Some(&self.kafka()?.succession.takeover)
    }

    /// The brokers for which the takeover waits.
    pub fn absent_brokers(&self) -> impl Iterator<Item = BrokerId> {
        self.takeover().into_iter().flat_map(|it| it.absent.iter().copied())
    }

    /// The same, and those for which it has waited in vain.
    pub fn unarrived_brokers(&self) -> impl Iterator<Item = BrokerId> {
        self.takeover().into_iter().flat_map(|it| it.absent.union(&it.missing).copied())
    }

    pub fn is_absent(&self, broker: BrokerId) -> bool {
        self.takeover().is_some_and(|it| it.absent.contains(&broker))
    }

    /// Whether `broker` may run without getting the records of this cluster.
    pub fn misses_records(&self, broker: BrokerId) -> bool {
        self.has_diverged(broker) || self.is_absent(broker)
    }

    /// The voters that the takeover has replaced, while YAKt leads.
    pub fn former_voters(&self) -> BTreeSet<BrokerId> {
        let own = self.kafka().map(|it| &it.succession).filter(|it| it.phase == Phase::Leading);
        let Some(own) = own else { return BTreeSet::new() };
        own.voters.iter().map(|it| it.id).chain(own.takeover.proofs.keys().copied()).collect()
    }

    /// Those of them that are not known to have read a seal.
    pub fn unproven_voters(&self) -> BTreeSet<BrokerId> {
        let mut all = self.former_voters();
        all.retain(|id| self.takeover().and_then(|it| it.proofs.get(id)) != Some(&SealProof::Read));
        all
    }

    /// The signposts that have led a quorum of their own, and have not begun a new log since.
    pub fn foreign_voters(&self) -> impl Iterator<Item = BrokerId> {
        let own = self.kafka().map(|it| &it.succession).filter(|it| it.phase == Phase::Leading);
        let voters = own.into_iter().flat_map(|it| &it.voters);
        voters.filter(|it| it.directory == KafkaVoter::FOREIGN).map(|it| it.id)
    }

    /// Applies the part of `step` that concerns the [`Takeover`], after the other part.
    pub(super) fn follow_takeover(&mut self, now: Timestamp, step: &Switch) {
        let (tail, unproven) = (self.sealed_position(), self.unproven_voters());
        let active = self.brokers().map(|it| &it.fields).filter(|it| it.is_active());
        let active = (*step == Switch::Lead).then(|| active.map(|it| it.broker_id).collect());
        let Some(kafka) = self.kafka.as_mut().filter(|_| self.rules.has(Rule::ProvenTakeovers))
        else {
            return;
        };
        let (voters, own) = (&kafka.succession.voters, &mut kafka.succession.takeover);
        let absent = own.absent.len();
        match step {
            Switch::Seal { .. } => {
                // A leader of Kafka may have cut an earlier seal off.
                own.proofs.clear();
                own.first_seal.get_or_insert(Position { end: seal_end(tail), ..tail });
            }
            Switch::Prove(ids) => own.proofs.extend(ids.iter().map(|id| (*id, SealProof::Read))),
            Switch::Lead => {
                for voter in voters {
                    own.proofs.entry(voter.id).or_insert(SealProof::HeldBack);
                }
                (own.absent, own.is_irrevocable) = (active.unwrap_or_default(), false);
            }
            Switch::StandAgain => *own = Takeover { is_irrevocable: true, ..Takeover::default() },
            Switch::Release { .. } => *own = Takeover::default(),
            Switch::Arrive(id) => own.forget_broker(*id),
            Switch::StopWaiting => own.missing.append(&mut own.absent),
            Switch::ConfirmStopped(ids) => {
                for id in ids {
                    own.forget_broker(*id);
                    own.proofs.extend(unproven.contains(id).then_some((*id, SealProof::Read)));
                }
            }
            _ => {}
        }
        if own.absent.len() < absent {
            own.last_arrival = Some(now);
        }
    }

    /// Appends one control batch in the present epoch: see [`Switch::Reseal`].
    pub(super) fn reseal(
        &mut self,
        now: Timestamp,
        records: &Piece,
        fillers: u16,
    ) -> Result<(), String> {
        let epoch = self.kafka().and_then(|it| it.epochs.of_term(self.term)).unwrap_or(i32::MAX);
        for (record, count) in records.records()?.into_iter().zip([fillers, 1]) {
            let original = record.original.map(|it| Original { epoch, ..it });
            let record = Inherited { fact: Fact::Nothing, original };
            (0..count).try_for_each(|_| self.inherit(now, record.clone()))?;
        }
        if let Some(kafka) = &mut self.kafka {
            kafka.succession.takeover.resealed_at = self.next_offset.get();
        }
        Ok(())
    }
}
