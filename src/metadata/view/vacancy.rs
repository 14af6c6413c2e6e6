//! The offline partitions that only an election with a possible loss can give a leader.

use std::collections::BTreeSet;

use yakt_base::machine::Timestamp;

use crate::state::{LeadClaim, Row, Slot, Standing, State, TopicEntry};
use crate::{BrokerId, ElectionRule, PartitionId, PartitionRepair, Uuid};

/// The reason why the controller elects by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mandate {
    /// The topic allows unclean elections, or Kafka's rule lets the last leader return. The election
    /// may guess.
    AcceptedLoss,
    /// A member of the last full ISR runs, and has not crashed. No answer is needed.
    IntactMember,
    /// All members of the last full ISR run, after crashes. Every running replica must answer.
    Crash,
    /// A lost directory has cost a replica its claim. It leads if its log proves to be the newest.
    LostClaim,
    /// The replicas of two histories run. All of them must answer.
    Dispute,
}

/// A partition without a leader.
#[derive(Clone, Debug)]
pub struct Vacancy {
    pub topic: TopicEntry,
    pub row: Row,
    /// The replicas that could lead, the best guess first.
    pub candidates: Vec<BrokerId>,
    /// The replicas that do not run.
    pub absent: Vec<BrokerId>,
    /// The replicas that win among equal logs: the intact ones, or otherwise the last leader and those
    /// that a lost directory or a rescue has taken off the lists.
    pub claimants: Vec<BrokerId>,
    /// The candidates outside the ISR and the ELR that have every committed message.
    pub intact: Vec<BrokerId>,
    /// The absent replicas that may have the newest log, and that the controller waits for.
    pub missed: Vec<BrokerId>,
    /// A disputed replica of another history. Even if it is fenced here, it may acknowledge messages.
    pub rival: Option<BrokerId>,
    /// Whether the replicas may have the logs of two histories.
    pub is_disputed: bool,
    pub mandate: Option<Mandate>,
    /// The last change of the partition, or of one of its brokers.
    pub last_change: Timestamp,
}

impl Vacancy {
    pub fn key(&self) -> (Uuid, PartitionId) {
        (self.topic.fields.uuid, self.row.partition_id())
    }

    /// The reason why only a named leader is elected.
    pub fn obstacle(&self) -> Option<String> {
        self.rival.map(|id| {
            format!("broker {id} still has other metadata, and may have the newest log; see `yakt health`")
        })
    }

    pub fn led_by(&self, leader: BrokerId) -> PartitionRepair {
        let ((topic, partition_id), partition_epoch) = (self.key(), self.row.partition_epoch());
        PartitionRepair { topic, partition_id, partition_epoch, leader, replicas: None }
    }

    /// `None` if the partition is unknown, or has a leader.
    pub fn of(state: &State, topic: &Uuid, id: PartitionId) -> Option<Self> {
        Self::in_slot(state, state.slot_of(topic, id)?)
    }

    pub(crate) fn in_slot(state: &State, slot: Slot) -> Option<Self> {
        let row = state.partition_table().row(slot);
        let lists = Some(row.lists()).filter(|it| it.leader.is_none())?;
        let runs = |id: &BrokerId| state.can_lead(row, *id) && !state.is_awaited(*id);
        let claim = |id: &BrokerId| state.partition_table().marks.of(slot, *id).claim;
        let is_disputed = |id: &BrokerId| claim(id) == Some(LeadClaim::Disputed);
        let standing = |id: &BrokerId| state.partition_table().full_isrs.of(slot, *id);
        let is_displaced = |id: &BrokerId| state.partition_table().marks.of(slot, *id).is_displaced;
        let has = |id: &BrokerId, wanted| standing(id) == Some(wanted) && !is_displaced(id);
        let last = lists
            .last_leader
            .or_else(|| lists.all.iter().copied().find(|id| has(id, Standing::Last)));
        let last = last.filter(|_| lists.isr.is_empty() && lists.elr.is_empty());
        let (mut candidates, absent): (Vec<_>, Vec<_>) = lists.all.iter().copied().partition(runs);
        candidates.sort_by_key(|id| {
            (
                !has(id, Standing::Intact),
                last != Some(*id),
                !has(id, Standing::Crashed),
                state.rank(row, *id),
            )
        });
        let marked = lists.all.iter().copied().filter(|id| claim(id).is_some());
        let is_live = |id: &BrokerId| state.broker_table().is_live(*id);
        let awaited: Vec<_> = absent
            .iter()
            .copied()
            .filter(|id| is_disputed(id) && (is_live(id) || state.is_returning(*id)))
            .collect();
        // An amended registration can bring the directory of such a replica back, and elects nobody.
        if candidates.iter().any(|id| row.is_complete(*id)) {
            candidates.retain(|id| row.is_complete(*id));
        }
        let intact: Vec<_> =
            candidates.iter().copied().filter(|id| has(id, Standing::Intact)).collect();
        // A broker that has not reported a crash may return with every message.
        let is_trusted =
            |id: &BrokerId| is_live(id) && (lists.isr.contains(id) || lists.elr.contains(id));
        let is_member = |id: &BrokerId| {
            (standing(id).is_some() || last == Some(*id))
                && is_live(id)
                && state.is_online(row, *id)
                && (!is_displaced(id) || claim(id).is_some())
        };
        let missed: Vec<_> = absent
            .iter()
            .copied()
            .filter(|id| is_trusted(id) || (is_member(id) && intact.is_empty()))
            .collect();
        let is_settled =
            state.keeps_findings() && missed.is_empty() && !candidates.iter().any(is_trusted);
        let has_crashed = |id: &BrokerId| {
            lists.last_leader == Some(*id) || has(id, Standing::Last) || has(id, Standing::Crashed)
        };
        let returns =
            state.election_rule() == ElectionRule::Kafka && last.as_ref().is_some_and(runs);
        let mandate = if candidates.is_empty() {
            None
        } else if lists.all.iter().any(is_disputed) {
            (awaited.is_empty() && candidates.iter().any(is_disputed)).then_some(Mandate::Dispute)
        } else if is_settled && !intact.is_empty() {
            Some(Mandate::IntactMember)
        } else if returns || state.configs_in_force().may_elect_uncleanly(row) {
            Some(Mandate::AcceptedLoss)
        } else if is_settled && candidates.iter().any(has_crashed) {
            Some(Mandate::Crash)
        } else {
            (absent.is_empty() && marked.clone().next().is_some()).then_some(Mandate::LostClaim)
        };
        let topic = state.topic_table()[row.topic()].clone();
        let claimants = if intact.is_empty() {
            marked.chain(lists.last_leader.or(last)).collect()
        } else {
            intact.clone()
        };
        let brokers = lists.all.iter().filter_map(|id| state.broker_table().latest(*id));
        let arrival = state.takeover().and_then(|it| it.last_arrival);
        let last_change =
            brokers.map(|it| it.timestamp).chain(arrival).fold(row.stamp(), Timestamp::max);
        let rival = awaited.iter().copied().find(|id| state.has_diverged(*id));
        Some(Self {
            topic,
            row: row.clone(),
            candidates,
            absent,
            claimants,
            intact,
            missed,
            rival,
            is_disputed: lists.all.iter().any(is_disputed),
            mandate,
            last_change,
        })
    }

    /// Finds the leaderless partitions for which the controller holds an election by itself.
    /// Yields `None` in between, like [`State::unbalanced_partitions`].
    pub fn unclean_candidates(state: &State) -> impl Iterator<Item = Option<(Uuid, PartitionId)>> {
        let active = state.brokers().filter(|broker| broker.fields.is_active());
        active.map(|broker| broker.fields.broker_id).flat_map(move |id| {
            state.partition_table().leaderless_of(id).map(move |slot| {
                let row = state.partition_table().row(slot);
                // A partition with several active replicas is found only through the first one.
                let first = row.lists().all.iter().find(|id| state.can_lead(row, **id));
                let is_due = || {
                    if state.kafka().is_some() {
                        Self::in_slot(state, slot).is_some_and(|it| it.mandate.is_some())
                    } else {
                        state.configs_in_force().may_elect_uncleanly(row)
                    }
                };
                (first == Some(&id) && is_due()).then(|| state.key_of(slot))
            })
        })
    }

    /// The undisputed offline partitions that have a running replica, among the first `max` with an
    /// active broker.
    pub fn waiting(state: &State, max: usize) -> impl Iterator<Item = Self> {
        let active = state
            .brokers()
            .map(|it| &it.fields)
            .filter(|it| it.is_active() && state.keeps_findings());
        let slots = active.flat_map(|it| state.partition_table().leaderless_of(it.broker_id));
        let slots: BTreeSet<_> = slots.take(max).collect();
        let all = slots.into_iter().filter_map(|slot| Self::in_slot(state, slot));
        all.filter(|it| !it.candidates.is_empty() && !it.is_disputed)
    }
}
