//! The place of the cluster beside Kafka's own controllers.
//!
//! `docs/decisions/0014-one-log-two-quorums.md` explains the phases.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use yakt_base::machine::{Since, Timestamp};

use super::KafkaMode;
use super::epochs::Epochs;
use super::takeover::{SealProof, Takeover, seal_end};
use crate::migrate::rules::Rule;
use crate::record::Controllers;
use crate::state::{Entry, State};
use crate::{
    BrokerId, Claim, KafkaClusterId, KafkaVoter, Piece, Position, RecordOffset, Switch,
    TransferPiece, named,
};

/// The part that YAKt plays.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// It controls the cluster. Only this phase accepts changes.
    #[default]
    Leading,
    /// It copies the log of Kafka's controllers.
    Shadow,
    /// It asks for their votes.
    Standing,
    /// It has won their election, and waits until they have the seal.
    Sealing(Claim),
    /// It waits until they have the record that makes them voters.
    Returning(Claim),
    /// It was exported. The elections of the export begin after this epoch.
    Frozen(i32),
    /// It leads from its next restore on. The lost quorum had reached this epoch.
    Rescuing(i32),
}

/// The records that follow the state while it is sealing. Kafka may still cut them off.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Tail {
    pub pieces: Vec<Piece>,
    /// The epochs of the log with these records, and its end.
    pub epochs: Epochs,
    pub end: Position,
}

/// The phase, and the knowledge about Kafka's controllers.
///
/// - `turn` rises with each change of the phase, and with each claim. A step of another turn is refused.
/// - `tail` exists only in `Sealing`, and ends in the claimed epoch. No broker gets it before `Leading`.
/// - The nodes write records of their own only in `Leading`, and in the step that ends it.
/// - `reach` never falls, because a voter that was cut back ignores a seal below its former end.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Succession {
    pub phase: Phase,
    /// The number of changes of the phase.
    pub turn: u64,
    /// Kafka's voters. While YAKt leads, they are its signposts.
    pub voters: Vec<KafkaVoter>,
    /// Whether the log names the voters (KIP-853).
    pub is_dynamic: bool,
    /// The signposts, while `voters` has those of an export.
    signposts: Vec<KafkaVoter>,
    /// The nodes when the last freeze began.
    frozen_nodes: Controllers,
    /// The last known leader of Kafka, and its epoch.
    pub leader: Option<(BrokerId, i32)>,
    /// Whether the signposts are left alone, because the cluster may be older than a handback.
    pub is_muted: bool,
    /// The reason why the last takeover fell back.
    pub setback: Option<String>,
    /// Whether the cluster has ever been a shadow, or was rescued.
    pub has_inherited: bool,
    /// The end of the last snapshot from Kafka, or of restored data. No node has the records before it.
    pub kept_from: u64,
    /// No record from this offset on has changed the replicas of a partition.
    pub settled_from: u64,
    /// The highest end of a seal, even of one that Kafka has cut off.
    pub reach: u64,
    /// The end of the tail with which YAKt began to lead.
    pub taken_at: Option<Position>,
    /// The position from which the cluster was rescued, unless it was restored since.
    pub rescued: Option<Position>,
    /// The logs that the source of each rescue refused: beyond this position, and up to this offset.
    refused: Vec<(Option<Position>, u64)>,
    /// The state of Kafka's migration from `ZooKeeper`.
    pub(crate) zk_state: i8,
    /// The id of an unfinished transfer, and its pieces.
    pub(super) inbox: (u64, Vec<Piece>),
    pub tail: Option<Arc<Tail>>,
    #[serde(with = "Since::<4>")]
    pub takeover: Takeover,
}

impl Succession {
    pub(super) fn enter(&mut self, phase: Phase) {
        (self.phase, self.turn) = (phase, self.turn + 1);
        self.has_inherited |= matches!(phase, Phase::Shadow | Phase::Rescuing(_));
        (self.inbox, self.tail) = Default::default();
    }

    /// Whether a log is from before a rescue, and has no record that the rescue lacked.
    pub fn rescues(&self, log: Position) -> bool {
        Some(log) <= self.rescued
            && self.refused.iter().all(|(sound, first)| Some(log) <= *sound || log.end > *first)
    }

    /// Whether all earlier pieces of `transfer` are here.
    pub(crate) fn awaits(&self, transfer: &TransferPiece) -> bool {
        transfer.index == 0 || (transfer.id, transfer.index) == (self.inbox.0, self.inbox.1.len())
    }

    pub(super) fn receive(&mut self, transfer: &TransferPiece) {
        self.inbox.0 = transfer.id;
        self.inbox.1.truncate(transfer.index);
        self.inbox.1.push(transfer.piece.clone());
    }
}

impl KafkaMode {
    /// The nodes that a snapshot names. During a freeze they change without a record, and a snapshot
    /// must equal the records that it replaces.
    pub fn controllers_entry(&self) -> Entry {
        Entry::Controllers(Arc::clone(match self.succession.phase {
            Phase::Frozen(_) => &self.succession.frozen_nodes,
            _ => &self.controllers,
        }))
    }

    /// Whether a broker with this epoch registered before the last restore or recovery. It may know
    /// records that are lost. A rescue judges a broker by its position instead.
    pub fn is_lost(&self, broker_epoch: RecordOffset) -> bool {
        broker_epoch < self.first_offset && self.succession.rescued.is_none()
    }
}

impl Tail {
    /// The tail with `transfer` at its end, and the state after it.
    pub(crate) fn try_with(
        state: &State,
        now: Timestamp,
        transfer: &TransferPiece,
    ) -> Result<(Self, State), String> {
        let tail = state.kafka().and_then(|kafka| kafka.succession.tail.as_ref());
        let (mut pieces, mut after) =
            (tail.map(|it| it.pieces.clone()).unwrap_or_default(), state.clone());
        pieces.extend(after.inheritor().take_pieces(transfer));
        pieces.iter().try_for_each(|piece| after.inheritor().inherit_piece(now, piece))?;
        let epochs = after.kafka().map(|kafka| kafka.epochs.clone()).unwrap_or_default();
        Ok((Self { pieces, epochs, end: after.kafka_position() }, after))
    }
}

/// Whether a voter of Kafka, or a broker after the sealed records, has this `id`.
pub(crate) fn seal_uses(state: &State, now: Timestamp, id: BrokerId) -> bool {
    let Some(kafka) = state.kafka().filter(|it| it.succession.tail.is_some()) else {
        return false;
    };
    let mut after = state.clone();
    after.inheritor().apply_tail(now);
    kafka.succession.voters.iter().any(|voter| voter.id == id) || after.brokers.is_live(id)
}

/// Moves a state from one [`Phase`] to the next.
pub(crate) struct PhaseSwitch<'a>(pub(crate) &'a mut State);

impl PhaseSwitch<'_> {
    /// Takes an accepted step. A seal comes with its `tail`.
    pub(crate) fn take_step(&mut self, now: Timestamp, step: &Switch, tail: Option<Arc<Tail>>) {
        match step {
            Switch::Shadow => self.begin_shadow("", now),
            Switch::Lead => {
                self.0.inheritor().apply_tail(now);
                self.0.doubt_users();
            }
            Switch::Yield { .. } | Switch::Retreat { .. } | Switch::Release { .. } => {
                Arc::make_mut(&mut self.0.jobs).give_up(now);
            }
            Switch::Reseal { records, fillers } => {
                let resealed = self.0.inheritor().reseal(now, records, *fillers);
                resealed.expect("the decision has read these records");
            }
            _ => {}
        }
        // Brokers cannot send heartbeats to a cluster that does not lead.
        if self.0.phase() != Phase::Leading {
            self.0.notes.forget_silences();
        }
        self.change_phase(now, step, tail);
        self.follow_takeover(now, step);
    }

    pub(super) fn begin_shadow(&mut self, id: &str, now: Timestamp) {
        let kafka = self.0.kafka.insert(KafkaMode::new(id, RecordOffset::ZERO, Some(now)));
        kafka.succession.enter(Phase::Shadow);
        self.0.inheritor().clear_for_snapshot(now, Position::default());
    }

    fn change_phase(&mut self, now: Timestamp, step: &Switch, tail: Option<Arc<Tail>>) {
        let position = self.0.kafka_position();
        let Some(kafka) = &mut self.0.kafka else { return };
        let own = &mut kafka.succession;
        match step {
            Switch::Shadow
            | Switch::Inherit { .. }
            | Switch::Pad(_)
            | Switch::Prove(_)
            | Switch::Reseal { .. }
            | Switch::Arrive(_)
            | Switch::StopWaiting
            | Switch::ConfirmStopped(_) => {}
            Switch::Meet { voters, .. } if own.phase == Phase::Leading => {
                for voter in &mut own.voters {
                    let met = voters.iter().find(|it| it.id == voter.id);
                    voter.directory = met.map_or(voter.directory, |it| it.directory);
                }
            }
            Switch::Meet { cluster_id, voters, leader } => {
                kafka.cluster_id = KafkaClusterId::standing_for(cluster_id);
                kafka.cluster_id_text = cluster_id.as_str().into();
                own.leader = Some(*leader);
                if !own.is_dynamic {
                    own.voters.clone_from(voters);
                }
            }
            Switch::Receive(transfer) => own.receive(transfer),
            Switch::Stand | Switch::StandAgain => {
                own.enter(Phase::Standing);
                own.setback = None;
            }
            Switch::Seal { claim, .. } => {
                own.enter(Phase::Sealing(*claim));
                own.reach = own.reach.max(tail.as_ref().map_or(0, |it| it.end.end));
                (own.tail, own.leader) = (tail, None);
            }
            Switch::Lead => {
                own.enter(Phase::Leading);
                (own.taken_at, own.is_muted) = (Some(position), false);
                kafka.epochs.leap_over(position.epoch);
                kafka.guarded_since = Some(now);
            }
            Switch::Release { setback } => {
                own.enter(Phase::Shadow);
                own.setback.clone_from(setback);
                (own.signposts, own.is_muted) = Default::default();
            }
            Switch::Yield { voters, node } | Switch::Retreat { voters, node } => {
                let missing = std::mem::take(&mut own.takeover.missing);
                if matches!(step, Switch::Retreat { .. }) {
                    own.setback = Some(format!(
                        "the nodes handed back, because {} did not arrive; let every broker connect to \
                         every node, or wait until Kafka has fenced a dead one",
                        named("broker", missing)
                    ));
                }
                // Before the first raise, a lagging node names later terms as epochs. Kafka's
                // leaders must not get the same numbers.
                kafka.epochs.raise();
                let epoch = kafka.epochs.of_term(self.0.term).unwrap_or(i32::MAX);
                own.enter(Phase::Returning(Claim { epoch, node: *node }));
                (own.voters, own.is_dynamic) = (voters.clone(), true);
                self.0.replay_entry(now, Entry::Voters(voters.as_slice().into()));
            }
            Switch::Reclaim(claim) => own.enter(Phase::Returning(*claim)),
            Switch::Freeze(voters) => {
                let before = std::mem::replace(&mut own.voters, voters.clone());
                if own.phase == Phase::Leading {
                    own.frozen_nodes = Arc::clone(&kafka.controllers);
                    (own.signposts, own.phase) =
                        (before, Phase::Frozen(kafka.epochs.out_of_reach(self.0.term)));
                }
                own.enter(own.phase);
            }
            Switch::Thaw => {
                own.enter(Phase::Leading);
                own.voters = std::mem::take(&mut own.signposts);
                // A broker whose fetches were refused may wait for a new epoch.
                kafka.epochs.raise();
            }
            Switch::Confirm => own.is_muted = false,
            Switch::Outbid(epoch) => kafka.epochs.raise_above(*epoch),
            Switch::Forget(ids) => {
                for voter in own.voters.extract_if(.., |voter| ids.contains(&voter.id)) {
                    if own.takeover.holds_back(voter.id) {
                        own.takeover.retired.push(voter);
                    }
                }
                own.is_muted &= !own.voters.is_empty();
                for id in ids {
                    kafka.registered.remove(id);
                }
            }
        }
    }

    /// Applies the part of `step` that concerns the [`Takeover`], after the other part.
    fn follow_takeover(&mut self, now: Timestamp, step: &Switch) {
        let state = &mut *self.0;
        let (tail, unproven) = (state.sealed_position(), state.unproven_voters());
        let active = state.brokers().map(|it| &it.fields).filter(|it| it.is_active());
        let active = (*step == Switch::Lead).then(|| active.map(|it| it.broker_id).collect());
        let Some(kafka) = state.kafka.as_mut().filter(|_| state.rules.has(Rule::ProvenTakeovers))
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

    /// Chooses the phase after a restore or a recovery, which may have lost any later step.
    pub(super) fn resume(&mut self) {
        let position = self.0.kafka_position();
        let witnesses = self.0.findings().witnesses.clone();
        let Some(kafka) = &mut self.0.kafka else { return };
        let own = &mut kafka.succession;
        if !matches!(own.phase, Phase::Rescuing(_)) {
            // A restore brings no lost record back, so a witness stays refused.
            let all = std::mem::take(&mut kafka.diverged).into_iter();
            kafka.diverged = all.filter(|(id, _)| witnesses.contains_key(id)).collect();
        }
        if own.has_inherited {
            own.kept_from = position.end;
        }
        // All brokers return by the rules of a restore. Only the proofs about the signposts still hold.
        let former = std::mem::take(&mut own.takeover);
        if matches!(own.phase, Phase::Leading | Phase::Frozen(_)) {
            own.takeover.proofs = former.proofs;
        }
        match own.phase {
            Phase::Leading => (own.is_muted, own.rescued) = (!own.voters.is_empty(), None),
            Phase::Frozen(_) => (own.is_muted, own.rescued) = (!own.signposts.is_empty(), None),
            Phase::Rescuing(epoch) => {
                own.enter(Phase::Leading);
                (own.voters, own.leader, own.taken_at, own.is_muted) = Default::default();
                (kafka.controllers, kafka.registered) = Default::default();
                own.refused.push((own.rescued.replace(position), kafka.first_offset.get()));
                kafka.epochs.leap_over(epoch);
            }
            _ => own.enter(Phase::Shadow),
        }
    }
}
