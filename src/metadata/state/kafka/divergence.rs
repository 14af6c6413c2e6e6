//! The brokers that have followed another history than the one that a rescue continues.
//!
//! Such a broker gets no records, so it keeps the roles that its own metadata gives it. Say that
//! broker 2 leads a partition, and that only its metadata has shrunk the ISR from 1,2 to 2. It then
//! acknowledges messages alone, while this cluster takes broker 1 for complete. So:
//!
//! - While it runs, it gains no leadership and loses none.
//! - Before it gets the first metadata of this history, its partitions become *disputed*: they lose their
//!   leader, ISR and ELR. A starting broker follows a leader even before it has registered. So it would
//!   otherwise cut its log to broker 1's, before any node could read it.
//! - A disputed partition waits until the replicas that either history trusted have shown their logs.

use serde::{Deserialize, Serialize};
use yakt_base::machine::Timestamp;

use crate::BrokerId;
use crate::migrate::rules::Rule;
use crate::state::{LeadClaim, Mark, Replicas, Row, Slot, State};

/// The knowledge about the metadata of a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Divergence {
    /// The rescue did not see its folder. This ends when it follows this history, or registers.
    Unseen,
    /// The nodes refuse its fetches.
    Refused,
    /// It has dropped its metadata, and has not registered since.
    Returning,
}

impl State {
    /// Like [`divergence`](Self::divergence), also for an unregistered broker.
    pub fn stored_divergence(&self, broker: BrokerId) -> Option<Divergence> {
        self.kafka()?.diverged.get(&broker).copied()
    }

    pub fn divergence(&self, broker: BrokerId) -> Option<Divergence> {
        let known = self.stored_divergence(broker);
        known.filter(|_| self.brokers.latest(broker).is_some_and(|it| !it.fields.is_closed()))
    }

    pub fn is_refused_and_unregistered(&self, broker: BrokerId) -> bool {
        self.stored_divergence(broker) == Some(Divergence::Refused)
            && self.divergence(broker).is_none()
    }

    /// Whether a new process of `broker` reads the metadata. Only its registration shows its directories.
    pub(crate) fn is_returning(&self, broker: BrokerId) -> bool {
        self.stored_divergence(broker) == Some(Divergence::Returning)
    }

    /// Whether the registered process of `broker` gets no records.
    pub fn has_diverged(&self, broker: BrokerId) -> bool {
        self.divergence(broker).is_some_and(|it| it != Divergence::Unseen)
    }

    pub fn diverged_brokers(&self) -> impl Iterator<Item = BrokerId> {
        let all = self.kafka().into_iter().flat_map(|it| it.diverged.keys().copied());
        all.filter(|id| self.has_diverged(*id))
    }

    /// Whether a broker is active, and would hear of an election.
    pub fn is_electable(&self, broker: BrokerId) -> bool {
        self.brokers.is_active(broker) && !self.misses_records(broker)
    }

    pub fn set_divergence(&mut self, broker: BrokerId, divergence: Option<Divergence>) {
        if let Some(kafka) = self.kafka.as_mut().filter(|_| self.rules.has(Rule::ComparedLogs)) {
            kafka.diverged.remove(&broker);
            kafka.diverged.extend(divergence.map(|it| (broker, it)));
        }
    }

    /// The replicas for which disputed partitions wait, ordered by partition.
    pub(crate) fn disputed_replicas(&self) -> impl Iterator<Item = (Slot, BrokerId)> {
        let all = self
            .kafka()
            .filter(|it| it.succession.has_inherited || self.findings().has_seen_loss)
            .map(|_| self.partitions.marks.iter());
        all.into_iter()
            .flatten()
            .filter(|it| it.1.claim == Some(LeadClaim::Disputed))
            .map(|it| it.0)
    }

    /// Makes a partition wait for the `rivals`, and for the replicas that it trusts. The caller must
    /// apply the returned row.
    pub(crate) fn dispute(
        &mut self,
        now: Timestamp,
        slot: Slot,
        rivals: &[BrokerId],
    ) -> Option<Row> {
        let row = self.partitions.row(slot).clone();
        let lists = Some(row.lists()).filter(|it| it.all.len() > 1)?;
        let diverged: Vec<_> = lists.all.iter().filter(|id| self.has_diverged(**id)).collect();
        let trusted = lists.isr.iter().chain(lists.elr).chain(&lists.last_leader);
        for id in trusted.chain(rivals).chain(diverged).filter(|id| lists.all.contains(id)) {
            let mark = Mark { is_displaced: false, claim: Some(LeadClaim::Disputed) };
            self.partitions.marks.add(slot, *id, mark);
        }
        let Replicas { all, removing, adding, .. } = lists.to_replicas();
        let next = Replicas { all, removing, adding, ..Replicas::default() };
        (!lists.are(&next)).then(|| row.changed(now, row.leader_epoch().next(), &next))
    }

    /// The reason why Kafka's controllers must not take over yet. They would send a diverged broker
    /// a snapshot, and would compare no logs.
    pub(crate) fn unfinished_rescue(&self) -> Option<String> {
        let disputed = self.disputed_replicas().map(|it| it.1);
        if let Some(id) = self.diverged_brokers().chain(disputed).next() {
            return Some(format!(
                "the rescue is unfinished, and waits for broker {id}; see `yakt health`"
            ));
        }
        let mut brokers = self.brokers().map(|it| it.fields.broker_id);
        let unseen = brokers.find(|id| self.divergence(*id) == Some(Divergence::Unseen));
        unseen.filter(|_| self.rules.has(Rule::CheckedSwitches)).map(|id| {
            format!(
                "the rescue has not seen the metadata of broker {id}, which may be newer; start \
                 that broker, or run `yakt brokers remove {id}`"
            )
        })
    }
}
