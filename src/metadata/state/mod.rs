//! The state of the metadata, and how entries change it.
//!
//! `State::replay_entry` applies one entry. Every node that replays the same entries reaches the same
//! state, whether it begins with the first entry or with a snapshot. `Step::Clear` takes a shortcut to
//! the same state: it removes a deleted topic's partitions incrementally, ahead of the topic.
//!
//! All collections are persistent. Cloning the state copies only some pointers. Readers and
//! snapshots use a clone while the node replays the next records. Replaying a record costs
//! O(log n), except for `RemoveTopic`, which is linear in the number of the topic's remaining
//! partitions.
//!
//! # Contents
//!
//! The state contains the latest record of every topic, partition, config, feature and producer. It
//! also contains every broker that was ever registered, and every change of a registration.
//!
//! Brokers and clients poll for changes with an *offset*: the timestamp that their previous poll
//! returned. If the offset is more than ten minutes old, the poller gets a complete snapshot, which
//! includes unregistered brokers. Otherwise it can get a diff. Diffs must report deleted topics, so
//! the state remembers each deletion for ten minutes.
//!
//! | file | contents |
//! |---|---|
//! | `brokers`, `topics`, `partitions`, `producers`, `settings` | the objects and their indexes |
//! | `recent` | the changes of the last ten minutes, for diffs |
//! | `entry`, `log` | the content of an offset, and the latest entries |
//! | `history` | the latest commands, with their authors |
//! | `jobs`, `healing` | jobs, their throttles, and cordons; the settings of healing |
//! | `kafka` | the state for Kafka's brokers |
//! | `displaced` | the replicas whose directories were lost |
//! | `full_isr` | the replicas for which a partition waits after a crash |
//! | `findings` | the files, the lags and the lost records of brokers |
//! | `min_isr` | the minimum ISR, and the partitions below it |
//! | `notes` | the observations of earlier leaders, and the guard rails |
//! | `chunked` | a list that is cheap to append to |
//! | `snapshot`, `invariants` | writing, reading and checking the whole state |

use std::sync::Arc;

use super::migrate::rules::{Rule, Rules, VERSION};
use super::{
    ConfigResource, PartitionRecord, Record, RecordOffset, RemoveTopicRecord, Stamped, Timestamp,
};

#[cfg(feature = "inspect")]
pub(super) mod bookkeeping;
mod brokers;
mod bulk_load;
mod chunked;
mod displaced;
mod entry;
mod findings;
mod full_isr;
mod healing;
pub(super) mod history;
mod invariants;
mod jobs;
mod kafka;
mod log;
mod min_isr;
mod notes;
mod partitions;
mod producers;
mod recent;
mod redact;
mod settings;
mod snapshot;
mod topics;
#[cfg(feature = "inspect")]
pub(super) mod unrecorded;

pub(super) use self::brokers::{BrokerEntry, Brokers};
pub(super) use self::entry::kraft_version;
pub use self::entry::{Entry, PartitionEntry};
use self::findings::Findings;
pub use self::healing::{Healing, Restraint};
use self::history::{Draft, History, UncleanElections};
pub(crate) use self::jobs::{Flight, HeldRate, Jobs, Side};
pub use self::jobs::{JobState, PartitionKey, StoredJob};
pub(crate) use self::kafka::Tail;
pub use self::kafka::{Divergence, KafkaMode, Phase, SealProof, Succession, seal_end};
pub(super) use self::log::Entries;
use self::log::Log;
pub(super) use self::min_isr::MIN_ISR;
pub(super) use self::notes::Note;
use self::notes::Notes;
pub(crate) use self::partitions::PartitionTroubles;
pub(super) use self::partitions::{
    ElectionCounts, LeadClaim, Mark, Partitions, Replicas, Slot, Slots,
};
pub use self::partitions::{Row, Standing};
pub(super) use self::producers::Producers;
pub(super) use self::recent::RecentChange;
pub(super) use self::redact::Concealer;
pub(super) use self::settings::{Configs, Features};
pub use self::topics::TopicEntry;
pub(super) use self::topics::{RemovedTopicEntry, TopicNumber, Topics};

/// The replicated metadata.
///
/// # Invariants
///
/// [`replay`](Self::replay) asserts some of them. `check_invariants` checks those that can be seen
/// in a single state.
///
/// - Broker ids are unique among live brokers. Each registration of an id (an *incarnation*) has a
///   unique UUID. Only the latest incarnation of an id can be live; the others are closed. No two
///   live brokers have the same log directory.
/// - Epochs never decrease. A broker's epoch also never decreases from one incarnation to the next.
/// - Topic names are unique. Partitions and configs belong to existing topics.
/// - The replicas of a partition are distinct. The lists `isr`, `removing` and `adding` are subsets
///   of the replicas.
/// - Only a partition that is being reassigned has an origin: some of its replicas, none of which
///   is being added.
/// - If an ISR has several members, all of them are active. The last member stays in the ISR when
///   it is fenced or closed, because it is known to have all data. It leaves if its directory is
///   gone, if it returns from a crash, or as an eligible leader replica.
/// - Eligible leader replicas are replicas outside the ISR. Only a partition without a leader has
///   a last known leader.
/// - The leader of a partition is active and in the ISR.
/// - In Kafka mode, no leader is in a failed directory, and no live broker has a controller's id.
/// - No record has a later stamp than the last change.
///
/// A shadow of Kafka's controllers keeps only the shape of each partition's lists. A takeover restores
/// the other rules about them. Configs without a topic may stay, as in Kafka.
#[derive(Clone, Debug)]
pub struct State {
    pub(super) rules: Rules,
    /// The stamp of the last record.
    last_change: Timestamp,
    /// The offset of the next record.
    next_offset: RecordOffset,
    pub(super) brokers: Brokers,
    pub(super) topics: Topics,
    pub(super) partitions: Partitions,
    pub(super) producers: Producers,
    pub(super) configs: Configs,
    pub(super) features: Features,
    pub(super) history: History,
    /// The event of the command that is being applied.
    draft: Option<Draft>,
    /// Not part of snapshots and digests.
    unclean: UncleanElections,
    pub(super) jobs: Arc<Jobs>,
    pub(super) kafka: Option<KafkaMode>,
    /// Not part of snapshots and digests.
    pub(super) log: Log,
    notes: Notes,
    /// The Raft term of the command that is being applied. Not part of snapshots and digests.
    pub(super) term: u64,
    /// The number of applied entries and deleted partitions. Not part of snapshots and digests.
    pub(super) work: u64,
}

impl Default for State {
    fn default() -> Self {
        Self {
            rules: Rules(VERSION),
            last_change: Timestamp::ZERO,
            next_offset: RecordOffset::ZERO,
            brokers: Brokers::default(),
            topics: Topics::default(),
            partitions: Partitions::default(),
            producers: Producers::default(),
            configs: Configs::default(),
            features: Features::default(),
            history: History::default(),
            draft: None,
            unclean: UncleanElections::default(),
            jobs: Arc::default(),
            kafka: None,
            log: Log::default(),
            notes: Notes::default(),
            term: 0,
            work: 0,
        }
    }
}

impl State {
    /// The state before the first record, with the rules of the newest version.
    pub fn new() -> Self {
        Self::default()
    }

    /// The stamp of the last command that changed the state.
    pub const fn last_change(&self) -> Timestamp {
        self.last_change
    }

    /// The offset that the next record will get.
    pub const fn next_offset(&self) -> RecordOffset {
        self.next_offset
    }

    /// The number of records that describe the state.
    pub(super) fn record_count(&self) -> usize {
        self.brokers.record_count()
            + self.topics.len()
            + self.partitions.len()
            + self.producers.by_id().len()
            + usize::from(self.producers.block().is_some())
            + self.configs.len()
            + self.features.all().count()
    }

    /// Applies the next record.
    ///
    /// # Panics
    ///
    /// When the record contradicts the state, for example because it names an unknown topic.
    pub fn replay(&mut self, record: &Record) {
        let entry = match record {
            Record::Partition(partition) => self.partition_entry(self.row_of(partition)),
            _ => record.clone().into(),
        };
        self.append(record.timestamp(), entry);
    }

    /// Applies the next entry, which the command with the stamp `now` writes.
    pub(super) fn replay_entry(&mut self, now: Timestamp, entry: Entry) {
        // Only the commands that apply or mend inherited records change a partition twice.
        if let Entry::Partition(PartitionEntry { row, .. }) = &entry
            && !self.has_inherited()
            && let Some(slot) = self.partitions.slot(row.topic(), row.partition_id())
        {
            assert!(
                self.partitions.row(slot).stamp() < now,
                "the stamp of {row:?} did not increase"
            );
        }
        self.note_in_history(&entry);
        self.append(now, entry);
    }

    fn append(&mut self, now: Timestamp, mut entry: Entry) {
        self.note_epoch(self.next_offset.get());
        self.advance(now);
        self.apply_entry(now, &mut entry, false);
        self.log.push(now, entry, self.kafka.as_ref().map(|_| self.partitions.len()));
    }

    /// Changes the object of `entry`.
    fn apply_entry(&mut self, now: Timestamp, entry: &mut Entry, is_inherited: bool) {
        self.work += 1;
        self.replay_for_kafka(entry, is_inherited);
        match &*entry {
            Entry::Plain(record) => self.replay_plain(record),
            Entry::Partition(partition) => {
                self.follow_full_isr(&partition.row, is_inherited);
                self.partitions.replay(partition.row.clone(), self.rules, is_inherited);
            }
            Entry::Broker(broker, _) => self.brokers.replay(broker, self.rules),
            Entry::Idle | Entry::Begin | Entry::End => {}
            // Readers of records get this one, and their copy must equal the state.
            _ => self.features.replay(kraft_version(now).into()),
        }
    }

    fn replay_plain(&mut self, record: &Record) {
        match record {
            Record::RegistrationChange(change) => self.brokers.replay_change(change.clone()),
            Record::Topic(topic) => {
                self.topics.replay(topic.clone());
                self.index_min_isr(&topic.fields.name, true);
            }
            Record::RegisterBroker(_) | Record::Partition(_) => {
                unreachable!("it has its own entry")
            }
            Record::RemoveTopic(removed) => {
                let RemoveTopicRecord { uuid, name, .. } = &removed.fields;
                if let Some(topic) = self.topics.number(uuid) {
                    self.work += self.partitions.remove_some(topic, usize::MAX) as u64;
                    self.partitions.shortfalls.set_minimum(topic, None);
                    self.log.note_removal(self.topics[topic].clone(), removed.timestamp);
                }
                self.configs.replay_removal(name);
                self.topics.replay_removal(removed.clone());
            }
            Record::ProducerIds(producer) => self.producers.replay(producer.clone()),
            Record::ProducerIdBlock(block) => self.producers.replay_block(block.clone()),
            Record::Config(config) => {
                self.configs.replay(config.clone());
                if let ConfigResource::Topic(name) = &config.fields.resource
                    && config.fields.name.as_str() == MIN_ISR
                {
                    self.index_min_isr(name, false);
                }
            }
            Record::FeatureLevel(feature) => self.features.replay(feature.clone()),
        }
    }

    /// Replays the entry of a partition.
    pub(super) fn replay_row(&mut self, row: Row) {
        self.replay_entry(row.stamp(), self.partition_entry(row));
    }

    /// Skips the offsets that lost records may have had. A cluster writes less than one record per
    /// microsecond on average, so no earlier offset has reached the cluster time `now`.
    pub(super) fn skip_offsets(&mut self, now: Timestamp) {
        if self.rules.has(Rule::SkippedOffsets) {
            let skipped = RecordOffset::try_from(now.micros()).unwrap_or(self.next_offset);
            self.next_offset = self.next_offset.max(skipped);
            // The log must end at the next offset.
            self.forget_log();
        }
    }

    /// Frees the entries that readers could still get.
    pub fn forget_log(&mut self) {
        self.log = Log::default();
    }

    /// Advances the offset and the last stamp, and forgets old deletions.
    fn advance(&mut self, stamp: Timestamp) {
        assert!(
            stamp >= self.last_change,
            "the stamp {stamp} of a record is before the last one, {}",
            self.last_change
        );
        self.last_change = stamp;
        self.next_offset = self.next_offset.next();
        self.topics.forget_removed(stamp);
    }

    pub(super) fn row_of(&self, partition: &Stamped<PartitionRecord>) -> Row {
        let PartitionRecord { topic, partition_id, leader, .. } = &partition.fields;
        let Some(topic) = self.topics.number(topic) else { panic!("there is no topic {topic}") };
        let leader = leader.map(|uuid| {
            let id = self.brokers.id_of_latest(&uuid);
            id.unwrap_or_else(|| {
                panic!("the leader {uuid} of partition {partition_id} is unknown or replaced")
            })
        });
        Row::of(topic, leader, partition)
    }

    /// The whole record of the partition in a slot.
    pub(super) fn partition_in(&self, slot: Slot) -> Stamped<PartitionRecord> {
        let (row, mut record) = (self.partitions.row(slot), self.polled_partition_in(slot));
        let (lists, fields) = (row.lists(), &mut record.fields);
        fields.eligible_leader_replicas = lists.elr.to_vec();
        fields.last_known_leader = lists.last_leader;
        fields.below_min_isr =
            fields.isr.len() < fields.replicas.len() && self.is_row_below_min_isr(row);
        record
    }

    /// The record of the partition in a slot, as polls, watches and replies have it.
    pub(super) fn polled_partition_in(&self, slot: Slot) -> Stamped<PartitionRecord> {
        let row = self.partitions.row(slot);
        row.to_record(
            self.topics[row.topic()].fields.uuid,
            self.leader_of(row).map(|it| it.fields.uuid),
        )
    }

    pub fn partition_entry(&self, row: Row) -> Entry {
        let (topic, leader) = (self.topics[row.topic()].clone(), self.leader_of(&row).cloned());
        let (moved, has_elr_fields) = (self.moved_directories(&row), self.has_elr_fields());
        Entry::Partition(PartitionEntry { row, topic, leader, moved, has_elr_fields })
    }

    /// The entry of a registered broker, which keeps its cordoned directories while it is live.
    pub(super) fn broker_entry(&self, broker: BrokerEntry) -> Entry {
        let kafka = self.kafka().filter(|_| !broker.fields.is_closed());
        let cordoned = kafka.and_then(|kafka| kafka.cordons.get(&broker.fields.broker_id).cloned());
        Entry::Broker(broker, cordoned)
    }

    /// Only the latest incarnation of a broker can lead.
    fn leader_of(&self, row: &Row) -> Option<&BrokerEntry> {
        self.brokers.latest(row.lists().leader?)
    }
}
