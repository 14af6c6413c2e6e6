//! The place of the cluster beside Kafka's own controllers.
//!
//! `docs/decisions/0014-one-log-two-quorums.md` explains the phases.

use std::collections::VecDeque;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use yakt_base::machine::{Since, Timestamp};

use super::KafkaMode;
use super::epochs::Epochs;
use super::takeover::Takeover;
use crate::record::Controllers;
use crate::state::{Entry, State};
use crate::{
    BrokerId, Claim, KafkaClusterId, KafkaVoter, Parcel, Piece, Position, RecordOffset, Switch,
    named,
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
    /// The id of an unfinished parcel, and its pieces.
    pub(super) inbox: (u64, Vec<Piece>),
    pub tail: Option<Arc<Tail>>,
    #[serde(with = "Since::<4>")]
    pub takeover: Takeover,
}

impl Succession {
    fn enter(&mut self, phase: Phase) {
        (self.phase, self.turn) = (phase, self.turn + 1);
        self.has_inherited |= matches!(phase, Phase::Shadow | Phase::Rescuing(_));
        (self.inbox, self.tail) = Default::default();
    }

    /// Whether a log is from before a rescue, and has no record that the rescue lacked.
    pub fn rescues(&self, log: Position) -> bool {
        Some(log) <= self.rescued
            && self.refused.iter().all(|(sound, first)| Some(log) <= *sound || log.end > *first)
    }

    /// Whether all earlier pieces of `parcel` are here.
    pub(crate) fn awaits(&self, parcel: &Parcel) -> bool {
        parcel.index == 0 || (parcel.id, parcel.index) == (self.inbox.0, self.inbox.1.len())
    }

    fn receive(&mut self, parcel: &Parcel) {
        self.inbox.0 = parcel.id;
        self.inbox.1.truncate(parcel.index);
        self.inbox.1.push(parcel.piece.clone());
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

impl State {
    /// A shadow of the cluster `id` that has no record yet.
    pub fn shadow_of(id: &str, now: Timestamp) -> Self {
        let mut state = Self::new();
        state.begin_shadow(id, now);
        state
    }

    fn begin_shadow(&mut self, id: &str, now: Timestamp) {
        let kafka = self.kafka.insert(KafkaMode::new(id, RecordOffset::ZERO, Some(now)));
        kafka.succession.enter(Phase::Shadow);
        self.clear_for_snapshot(now, Position::default());
    }

    pub fn phase(&self) -> Phase {
        self.kafka().map_or(Phase::Leading, |kafka| kafka.succession.phase)
    }

    pub fn has_inherited(&self) -> bool {
        self.kafka().is_some_and(|kafka| kafka.succession.has_inherited)
    }

    /// The end of the applied records.
    pub fn kafka_position(&self) -> Position {
        let end = self.next_offset.get();
        Position { epoch: self.kafka().and_then(|it| it.epochs.at(end)).unwrap_or(0), end }
    }

    /// The end of the log, with a sealed tail.
    pub fn sealed_position(&self) -> Position {
        let tail = self.kafka().and_then(|kafka| kafka.succession.tail.as_ref());
        tail.map_or_else(|| self.kafka_position(), |tail| tail.end)
    }

    /// Makes the next restore of this state a rescue. `epoch` is the highest one in its sources.
    pub fn declare_rescue(&mut self, epoch: i32) {
        let (last, now) = (self.kafka_position().epoch, self.last_change);
        let claimed = match self.phase() {
            Phase::Sealing(claim) | Phase::Returning(claim) => claim.epoch,
            Phase::Frozen(epoch) | Phase::Rescuing(epoch) => epoch,
            Phase::Leading | Phase::Shadow | Phase::Standing => 0,
        };
        self.apply_tail(now);
        if let Some(kafka) = &mut self.kafka {
            kafka.succession.enter(Phase::Rescuing(epoch.max(last).max(claimed)));
        }
    }

    /// Chooses the phase after a restore or a recovery, which may have lost any later step.
    pub(crate) fn resume_succession(&mut self) {
        let position = self.kafka_position();
        let witnesses = self.findings().witnesses.clone();
        let Some(kafka) = &mut self.kafka else { return };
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

    /// All pieces of the parcel whose last piece is `parcel`.
    pub(crate) fn take_pieces(&mut self, parcel: &Parcel) -> VecDeque<Piece> {
        let Some(kafka) = &mut self.kafka else { return VecDeque::new() };
        kafka.succession.receive(parcel);
        std::mem::take(&mut kafka.succession.inbox).1.into()
    }

    /// The tail with `parcel` at its end, and the state after it.
    pub(crate) fn try_tail(&self, now: Timestamp, parcel: &Parcel) -> Result<(Tail, Self), String> {
        let tail = self.kafka().and_then(|kafka| kafka.succession.tail.as_ref());
        let (mut pieces, mut after) =
            (tail.map(|it| it.pieces.clone()).unwrap_or_default(), self.clone());
        pieces.extend(after.take_pieces(parcel));
        pieces.iter().try_for_each(|piece| after.inherit_piece(now, piece))?;
        let epochs = after.kafka().map(|kafka| kafka.epochs.clone()).unwrap_or_default();
        Ok((Tail { pieces, epochs, end: after.kafka_position() }, after))
    }

    /// Whether a voter of Kafka, or a broker after the sealed records, has this `id`.
    pub(crate) fn seal_uses(&self, now: Timestamp, id: BrokerId) -> bool {
        let Some(kafka) = self.kafka().filter(|it| it.succession.tail.is_some()) else {
            return false;
        };
        let mut after = self.clone();
        after.apply_tail(now);
        kafka.succession.voters.iter().any(|voter| voter.id == id)
            || after.brokers.latest(id).is_some_and(|it| !it.fields.is_closed())
    }

    fn apply_tail(&mut self, now: Timestamp) {
        let tail = self.kafka.as_mut().and_then(|kafka| kafka.succession.tail.take());
        for piece in tail.iter().flat_map(|tail| &tail.pieces) {
            self.inherit_piece(now, piece).expect("the seal has tried these records on this state");
        }
    }

    /// Takes an accepted step. A seal comes with its `tail`.
    pub(crate) fn switch(&mut self, now: Timestamp, step: &Switch, tail: Option<Arc<Tail>>) {
        match step {
            Switch::Shadow => self.begin_shadow("", now),
            Switch::Lead => {
                self.apply_tail(now);
                self.doubt_users();
            }
            Switch::Yield { .. } | Switch::Retreat { .. } | Switch::Release { .. } => {
                self.give_up_jobs(now);
            }
            Switch::Reseal { records, fillers } => {
                self.reseal(now, records, *fillers).expect("the decision has read these records");
            }
            _ => {}
        }
        // Brokers cannot send heartbeats to a cluster that does not lead.
        if self.phase() != Phase::Leading {
            self.forget_silences();
        }
        self.change_phase(now, step, tail);
        self.follow_takeover(now, step);
    }

    fn change_phase(&mut self, now: Timestamp, step: &Switch, tail: Option<Arc<Tail>>) {
        let position = self.kafka_position();
        let Some(kafka) = &mut self.kafka else { return };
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
            Switch::Receive(parcel) => own.receive(parcel),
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
                let epoch = kafka.epochs.of_term(self.term).unwrap_or(i32::MAX);
                own.enter(Phase::Returning(Claim { epoch, node: *node }));
                (own.voters, own.is_dynamic) = (voters.clone(), true);
                self.replay_entry(now, Entry::Voters(voters.as_slice().into()));
            }
            Switch::Reclaim(claim) => own.enter(Phase::Returning(*claim)),
            Switch::Freeze(voters) => {
                let before = std::mem::replace(&mut own.voters, voters.clone());
                if own.phase == Phase::Leading {
                    own.frozen_nodes = Arc::clone(&kafka.controllers);
                    (own.signposts, own.phase) =
                        (before, Phase::Frozen(kafka.epochs.out_of_reach(self.term)));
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
}
