//! The stored findings about Kafka's brokers. Version 5.
//!
//! They are replicated, so every node reports them, and a new leader continues with them.

use std::collections::BTreeMap;
use std::ops::Bound;

use serde::{Deserialize, Serialize};
use yakt_base::machine::Timestamp;

use super::State;
use crate::migrate::rules::Rule;
use crate::{
    BrokerFile, BrokerId, Command, ElectionRule, Finding, Incarnation, PartitionId, RecordOffset,
    TopicName,
};

/// All brokers have the same ACLs. So it is enough if the brokers of these partitions are asked.
const SAMPLED_PARTITIONS: usize = 4;

/// A finding with a broker epoch holds only for that incarnation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Findings {
    pub(super) rule: ElectionRule,
    /// Whether the leader turns eligible leader replicas on when it can.
    pub(super) wants_eligible: bool,
    /// The last file of each broker id, and the time at which it was read.
    files: BTreeMap<BrokerId, (RecordOffset, BrokerFile, Timestamp)>,
    /// The obstacle that the last call of each broker has met, if any.
    calls: BTreeMap<BrokerId, (RecordOffset, Option<String>)>,
    lagging: BTreeMap<BrokerId, (RecordOffset, String)>,
    /// The brokers with lost records, and whether an operator has dismissed each. A broker stays here
    /// until it has dropped its metadata.
    pub(crate) witnesses: BTreeMap<BrokerId, bool>,
    /// Whether there has ever been a witness.
    pub(super) has_seen_loss: bool,
}

impl Findings {
    pub(super) fn note(&mut self, now: Timestamp, broker: Incarnation, finding: &Finding) {
        let Incarnation { broker_id: id, broker_epoch: epoch } = broker;
        match finding {
            Finding::Called { file, obstacle } => {
                let known = self.files.get(&id).map(|it| (it.0, it.1));
                let new = file.filter(|it| known != Some((epoch, *it)));
                self.files.extend(new.map(|it| (id, (epoch, it, now))));
                self.calls.insert(id, (epoch, obstacle.clone()));
            }
            Finding::Lagging(cause) => _ = self.lagging.insert(id, (epoch, cause.clone())),
            Finding::CaughtUp => _ = self.lagging.remove(&id),
            Finding::Ahead => {
                self.witnesses.entry(id).or_insert(false);
                self.has_seen_loss = true;
            }
        }
    }
}

impl State {
    /// Whether the active version stores findings.
    pub(crate) const fn keeps_findings(&self) -> bool {
        self.kafka.is_some() && self.rules.has(Rule::FullIsrs)
    }

    /// Whether a finding about `broker` can be stored.
    pub fn can_note(&self, broker: Incarnation) -> bool {
        self.kafka.is_some() && self.knows(&Command::NoteBroker(broker, Finding::CaughtUp))
    }

    pub fn election_rule(&self) -> ElectionRule {
        if self.rules.has(Rule::FullIsrs) { self.findings().rule } else { ElectionRule::Kafka }
    }

    pub fn wants_eligible(&self) -> bool {
        self.findings().wants_eligible
    }

    /// The broker epoch of `id`, unless it is unregistered.
    pub(super) fn live_epoch(&self, id: BrokerId) -> Option<RecordOffset> {
        let latest = self.brokers.latest(id).filter(|it| !it.fields.is_closed());
        latest.map(|it| it.fields.broker_epoch)
    }

    /// The file that a registered broker has last shown, perhaps before its restart.
    pub fn broker_file(&self, id: BrokerId) -> Option<BrokerFile> {
        self.findings().files.get(&id).filter(|_| self.live_epoch(id).is_some()).map(|it| it.1)
    }

    /// The file of the present process of `id`, and the time at which it was read.
    pub fn current_file(&self, id: BrokerId) -> Option<(BrokerFile, Timestamp)> {
        let known = self.findings().files.get(&id);
        known.filter(|it| Some(it.0) == self.live_epoch(id)).map(|it| (it.1, it.2))
    }

    /// The highest value of the setting `name` in the known files.
    pub fn highest_in_files(&self, name: &str) -> Option<u32> {
        self.findings().files.keys().filter_map(|id| self.broker_file(*id)?.value(name)).max()
    }

    /// The registered brokers whose files are unknown.
    pub fn unread_brokers(&self) -> impl Iterator<Item = BrokerId> {
        self.brokers().map(|it| it.fields.broker_id).filter(|id| self.broker_file(*id).is_none())
    }

    /// Whether the present process of `id` shows its logs. `None` before the first call has ended.
    pub fn log_access(&self, id: BrokerId) -> Option<Result<(), &str>> {
        let call = self.findings().calls.get(&id).filter(|it| Some(it.0) == self.live_epoch(id))?;
        Some(call.1.as_deref().map_or(Ok(()), Err))
    }

    /// The active brokers whose logs cannot be compared, each with the reason. A single broker needs no
    /// comparison.
    pub fn unreadable_brokers(&self) -> impl Iterator<Item = (BrokerId, &str)> {
        let has_several = self.brokers().nth(1).is_some();
        let called = self.findings().calls.keys().copied();
        called
            .filter(move |id| has_several && self.brokers.is_active(*id))
            .filter_map(|id| Some((id, self.log_access(id)?.err()?)))
    }

    /// The topics whose first partitions have replicas on `broker` and on another one, among `max`
    /// topics from `first` on. Also returns the topic after those.
    pub fn replicated_topics(
        &self,
        broker: BrokerId,
        first: Option<&TopicName>,
        max: usize,
    ) -> (Vec<TopicName>, Option<TopicName>) {
        let mut all = self.topics.by_name().range::<_, TopicName>((
            first.map_or(Bound::Unbounded, Bound::Included),
            Bound::Unbounded,
        ));
        let is_shared = |topic| {
            self.partitions.of_topic(topic, PartitionId::MIN).take(SAMPLED_PARTITIONS).any(
                |(_, slot)| {
                    let replicas = self.partitions.row(slot).lists().all;
                    replicas.len() > 1 && replicas.contains(&broker)
                },
            )
        };
        let found = all.by_ref().take(max).filter(|(_, topic)| is_shared(**topic));
        (found.map(|(name, _)| name.clone()).collect(), all.next().map(|(name, _)| name.clone()))
    }

    /// The likely cause, if an active broker does not apply the metadata. It may be empty.
    pub fn lag_of(&self, id: BrokerId) -> Option<&str> {
        let (epoch, cause) = self.findings().lagging.get(&id)?;
        (Some(*epoch) == self.live_epoch(id) && self.brokers.is_active(id)).then_some(cause)
    }

    pub fn lagging_brokers(&self) -> impl Iterator<Item = (BrokerId, &str)> {
        self.findings().lagging.keys().filter_map(|id| Some((*id, self.lag_of(*id)?)))
    }

    /// Whether the metadata of `id` has records that this cluster has lost.
    pub fn has_lost_records(&self, id: BrokerId) -> bool {
        self.findings().witnesses.contains_key(&id)
    }

    /// Those of such brokers that are registered, and not dismissed.
    pub fn witnesses(&self) -> impl Iterator<Item = BrokerId> {
        let all = self.findings().witnesses.iter().filter(|(_, is_dismissed)| !**is_dismissed);
        all.map(|(id, _)| *id).filter(|id| self.live_epoch(*id).is_some())
    }
}
