//! The metadata of release 0.1.0, to read its snapshots and to replay its logs. See
//! [`predecessor`](yakt_base::machine::predecessor) for the order of events.
//!
//! This code never changes. Each node must reach exactly the state that release 0.1.0 reached, down
//! to the messages of refusals, because other nodes start from that release's snapshots.
//!
//! | file | subject |
//! |---|---|
//! | `layout` | the commands, the records and the snapshot |
//! | `rules` | how a command changes the state |
//! | `convert` | the state in format 4 |

use std::collections::{BTreeMap, BTreeSet};

use yakt_base::codec::{self, DecodeError};
use yakt_base::machine::predecessor::{Converted, FORMAT, Predecessor, decode};
use yakt_base::machine::{
    CLOCK_MAX_MICROS, IDEMPOTENCY_RETENTION, IdempotencyKey, Proposal, Timestamp,
};

use self::layout::{
    Broker, Change, Partition, Producer, RegistrationChange, Remembered, Topic, Written,
};
use crate::{BrokerId, PartitionId, TopicName, Uuid};

mod convert;
mod layout;
mod rules;

/// The limits of the idempotency table in release 0.1.0.
const OUTCOMES_MAX: usize = 100_000;
const PRUNE_MAX: usize = 16;

/// The state of release 0.1.0. Topics and partitions are in the order of their creation.
#[derive(Debug, Default)]
pub(crate) struct LegacyState {
    last_stamp: Timestamp,
    /// The latest incarnation of each id.
    brokers: BTreeMap<BrokerId, (Timestamp, Broker)>,
    former_brokers: BTreeMap<Uuid, (Timestamp, Broker)>,
    registration_changes: Vec<(Timestamp, RegistrationChange)>,
    topics: Vec<(Timestamp, Topic)>,
    partitions: Vec<Partition>,
    /// The last in-sync replica of each partition whose ISR is empty.
    awaited: BTreeSet<(BrokerId, (Uuid, PartitionId))>,
    producers: BTreeMap<u32, (Timestamp, Producer)>,
    producer_id_next: u32,
    outcomes: BTreeMap<Timestamp, Remembered>,
    index: Index,
}

/// The keys of the lists in a [`LegacyState`].
#[derive(Debug, Default)]
struct Index {
    topics: BTreeMap<Uuid, usize>,
    names: BTreeSet<TopicName>,
    partitions: BTreeMap<(usize, PartitionId), usize>,
    outcomes: BTreeMap<String, Timestamp>,
}

impl LegacyState {
    /// The state in `snapshot`, or the empty one.
    pub(crate) fn decode(snapshot: Option<&[u8]>) -> Result<Self, DecodeError> {
        let Some(snapshot) = snapshot else { return Ok(Self::default()) };
        let written: Written = decode(snapshot)?;
        if written.partitions.iter().any(|partition| partition.topic >= written.topics.len()) {
            return Err(DecodeError::corrupt("a partition belongs to an unknown topic"));
        }
        let topics = || written.topics.iter().map(|(_, topic)| topic);
        let index = Index {
            topics: topics().map(|topic| topic.uuid).zip(0..).collect(),
            names: topics().map(|topic| topic.name.clone()).collect(),
            partitions: written.partitions.iter().map(|it| (it.topic, it.id)).zip(0..).collect(),
            outcomes: written
                .outcomes
                .iter()
                .map(|it| (it.key.key().to_owned(), it.stamp))
                .collect(),
        };
        Ok(Self {
            last_stamp: written.last_stamp,
            brokers: written.brokers.into_iter().map(|it| (it.1.id, it)).collect(),
            former_brokers: written.former_brokers.into_iter().map(|it| (it.1.uuid, it)).collect(),
            registration_changes: written.registration_changes,
            topics: written.topics,
            partitions: written.partitions,
            awaited: written.awaited.into_iter().collect(),
            producers: written.producers.into_iter().map(|it| (it.1.id, it)).collect(),
            producer_id_next: written.producer_id_next,
            outcomes: written.outcomes.into_iter().map(|it| (it.stamp, it)).collect(),
            index,
        })
    }

    fn is_outdated(&self, stamp: Timestamp) -> bool {
        self.last_stamp.saturating_since(stamp) > IDEMPOTENCY_RETENTION
    }

    fn forget_oldest(&mut self) {
        if let Some((_, oldest)) = self.outcomes.pop_first() {
            self.index.outcomes.remove(oldest.key.key());
        }
    }

    /// Applies `change` unless `key` is known, and remembers the outcome.
    fn change_once(&mut self, key: &IdempotencyKey, change: &Change) {
        if self.index.outcomes.get(key.key()).is_some_and(|stamp| !self.is_outdated(*stamp)) {
            return;
        }
        let (stamp, outcome) = (self.last_stamp, self.change(change));
        if let Some(outdated) = self.index.outcomes.insert(key.key().to_owned(), stamp) {
            self.outcomes.remove(&outdated);
        }
        self.outcomes.insert(stamp, Remembered { stamp, key: key.clone(), outcome });
        if self.outcomes.len() > OUTCOMES_MAX {
            self.forget_oldest();
        }
    }
}

impl Predecessor for LegacyState {
    fn apply(&mut self, proposal: &Proposal) -> Result<Timestamp, DecodeError> {
        let change = decode(proposal.command.as_deref().unwrap_or_default())?;
        let clock = proposal.clock.min(Timestamp::from_micros(CLOCK_MAX_MICROS));
        self.last_stamp = clock.max(Timestamp::from_micros(self.last_stamp.micros() + 1));
        for _ in 0..PRUNE_MAX {
            if self.outcomes.keys().next().is_some_and(|oldest| self.is_outdated(*oldest)) {
                self.forget_oldest();
            }
        }
        match &proposal.key {
            Some(key) => self.change_once(key, &change),
            None => drop(self.change(&change)),
        }
        Ok(self.last_stamp)
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = codec::encode_versioned(&Written {
            last_stamp: self.last_stamp,
            brokers: self.brokers.values().cloned().collect(),
            former_brokers: self.former_brokers.values().cloned().collect(),
            registration_changes: self.registration_changes.clone(),
            topics: self.topics.clone(),
            partitions: self.partitions.clone(),
            awaited: self.awaited.iter().copied().collect(),
            producers: self.producers.values().cloned().collect(),
            producer_id_next: self.producer_id_next,
            outcomes: self.outcomes.values().cloned().collect(),
        });
        bytes[0] = FORMAT;
        bytes
    }

    fn convert(&self) -> Converted {
        convert::convert(self)
    }
}
