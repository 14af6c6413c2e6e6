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
//! Only this module changes the fields of [`State`]. A subject that needs several of them has a
//! type that borrows the state.
//!
//! | file | contents |
//! |---|---|
//! | `brokers`, `topics`, `partitions`, `producers`, `settings` | the objects and their indexes |
//! | `objects` | single objects and lists of them, for readers |
//! | `recent` | the changes of the last ten minutes, for diffs |
//! | `entry`, `log` | the content of an offset, and the latest entries |
//! | `history` | the latest commands, with their authors; [`EventDrafter`] |
//! | `jobs`, `healing` | jobs, throttles and cordons; [`ReplicaMoves`]; the settings of healing |
//! | `kafka` | the state for Kafka's brokers; [`Inheritor`] and [`PhaseSwitch`] |
//! | `displaced` | the replicas whose directories were lost, or that are disputed; [`ReplicaMarks`] |
//! | `full_isr` | the replicas for which a partition waits after a crash; [`FullIsrTracker`] |
//! | `findings` | the files, the lags and the lost records of brokers |
//! | `min_isr` | the minimum ISR, and the partitions below it; [`MinIsr`] |
//! | `notes` | the observations of earlier leaders, and the guard rails |
//! | `chunked` | a list that is cheap to append to |
//! | `snapshot`, `invariants` | writing, reading and checking the whole state; [`InvariantCheck`] |

use std::sync::Arc;

use super::command::Concealer;
use super::migrate::rules::{Rule, Rules, VERSION};
use super::{ConfigResource, Record, RecordOffset, RemoveTopicRecord, Timestamp};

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
mod objects;
mod partitions;
mod producers;
mod recent;
mod settings;
mod snapshot;
mod topics;
#[cfg(feature = "inspect")]
pub(super) mod unrecorded;

pub(super) use self::brokers::{BrokerEntry, Brokers};
pub(super) use self::displaced::ReplicaMarks;
pub(super) use self::entry::kraft_version;
pub use self::entry::{Entry, PartitionEntry};
use self::findings::Findings;
pub(super) use self::full_isr::FullIsrTracker;
pub use self::healing::{Healing, Restraint};
pub(super) use self::history::EventDrafter;
use self::history::{Draft, History, UncleanElections};
pub(super) use self::invariants::InvariantCheck;
pub(crate) use self::jobs::{Flight, HeldRate, Jobs, Side};
pub use self::jobs::{JobState, PartitionKey, ReplicaMoves, StoredJob};
pub use self::kafka::{
    Divergence, Inheritor, KafkaMode, Phase, SealProof, Succession, Takeover, has_leapt_since,
    seal_end,
};
pub(crate) use self::kafka::{
    PhaseSwitch, Tail, first_epochs, resume_after_loss, seal_uses, skipped_producer_ids,
    unfinished_rescue,
};
pub(super) use self::log::Entries;
use self::log::Log;
pub use self::min_isr::MinIsr;
use self::min_isr::index_min_isr;
pub(super) use self::min_isr::{MIN_ISR, reread_minimums};
pub(super) use self::notes::Note;
use self::notes::Notes;
pub(crate) use self::partitions::PartitionTroubles;
pub(super) use self::partitions::{
    ElectionCounts, LeadClaim, Mark, Partitions, Replicas, Slot, Slots,
};
pub use self::partitions::{Row, Standing};
pub(super) use self::producers::Producers;
pub(super) use self::recent::RecentChange;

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
    rules: Rules,
    /// The stamp of the last record.
    last_change: Timestamp,
    /// The offset of the next record.
    next_offset: RecordOffset,
    brokers: Brokers,
    topics: Topics,
    partitions: Partitions,
    producers: Producers,
    configs: Configs,
    features: Features,
    history: History,
    /// The event of the command that is being applied.
    draft: Option<Draft>,
    /// Not part of snapshots and digests.
    unclean: UncleanElections,
    jobs: Arc<Jobs>,
    kafka: Option<KafkaMode>,
    /// Not part of snapshots and digests.
    log: Log,
    notes: Notes,
    /// The Raft term of the command that is being applied. Not part of snapshots and digests.
    term: u64,
    /// The number of applied entries and deleted partitions. Not part of snapshots and digests.
    work: u64,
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

    pub(crate) const fn rules(&self) -> Rules {
        self.rules
    }

    pub(crate) const fn broker_table(&self) -> &Brokers {
        &self.brokers
    }

    pub(crate) const fn topic_table(&self) -> &Topics {
        &self.topics
    }

    pub(crate) const fn partition_table(&self) -> &Partitions {
        &self.partitions
    }

    pub(crate) const fn producer_table(&self) -> &Producers {
        &self.producers
    }

    pub(crate) const fn config_table(&self) -> &Configs {
        &self.configs
    }

    pub(crate) const fn feature_table(&self) -> &Features {
        &self.features
    }

    pub(crate) const fn log(&self) -> &Log {
        &self.log
    }

    pub(crate) const fn work(&self) -> u64 {
        self.work
    }

    pub const fn history(&self) -> &History {
        &self.history
    }

    pub const fn unclean_elections(&self) -> &UncleanElections {
        &self.unclean
    }

    pub fn jobs(&self) -> &Jobs {
        &self.jobs
    }

    pub fn healing(&self) -> &Healing {
        &self.jobs.healing
    }

    pub const fn min_isr(&self) -> MinIsr<'_> {
        MinIsr(self)
    }

    pub const fn moves(&self) -> ReplicaMoves<'_> {
        ReplicaMoves(self)
    }

    pub const fn inheritor(&mut self) -> Inheritor<'_> {
        Inheritor(self)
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
        EventDrafter(self).note_entry(&entry);
        self.append(now, entry);
    }

    fn append(&mut self, now: Timestamp, mut entry: Entry) {
        self.note_epoch(self.next_offset.get());
        self.advance(now);
        self.apply_entry(now, &mut entry, false);
        self.log.push(now, entry, self.kafka.as_ref().map(|_| self.partitions.len()));
    }

    /// Applies an entry that takes no offset.
    fn apply_aside(&mut self, now: Timestamp, mut entry: Entry) {
        self.last_change = now;
        self.log.hide(now);
        self.apply_entry(now, &mut entry, true);
    }

    /// Changes the object of `entry`.
    fn apply_entry(&mut self, now: Timestamp, entry: &mut Entry, is_inherited: bool) {
        self.work += 1;
        self.replay_for_kafka(entry, is_inherited);
        match &*entry {
            Entry::Plain(record) => self.replay_plain(record),
            Entry::Partition(partition) => {
                FullIsrTracker(self).follow(&partition.row, is_inherited);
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
                index_min_isr(self, &topic.fields.name, true);
            }
            Record::RegisterBroker(_) | Record::Partition(_) => {
                unreachable!("it has its own entry")
            }
            Record::RemoveTopic(removed) => {
                let RemoveTopicRecord { uuid, name, .. } = &removed.fields;
                if let Some(topic) = self.topics.number(uuid) {
                    self.remove_partitions(topic, usize::MAX);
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
                    index_min_isr(self, name, false);
                }
            }
            Record::FeatureLevel(feature) => self.features.replay(feature.clone()),
        }
    }

    /// Replays the entry of a partition.
    pub(super) fn replay_row(&mut self, row: Row) {
        self.replay_entry(row.stamp(), self.partition_entry(row));
    }

    /// Removes at most `max` partitions of a topic that is being deleted. Returns their number.
    pub(crate) fn remove_partitions(&mut self, topic: TopicNumber, max: usize) -> usize {
        let removed = self.partitions.remove_some(topic, max);
        self.work += removed as u64;
        removed
    }

    pub(crate) fn set_jobs(&mut self, jobs: Arc<Jobs>) {
        self.jobs = jobs;
    }

    pub(crate) const fn set_term(&mut self, term: u64) {
        self.term = term;
    }

    /// Returns the rules that were in force before.
    pub(crate) const fn replace_rules(&mut self, rules: Rules) -> Rules {
        std::mem::replace(&mut self.rules, rules)
    }

    /// Skips the offsets that lost records may have had. A cluster writes less than one record per
    /// microsecond on average, so no earlier offset has reached the cluster time `now`.
    fn skip_offsets(&mut self, now: Timestamp) {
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

    /// Passes every object that can hold a secret to `concealer`, and forgets the history and the
    /// last records. Only the snapshot of the result is of use.
    pub(crate) fn conceal(&mut self, concealer: &mut dyn Concealer) {
        let mut configs: Vec<_> = self.configs.shared().collect();
        for config in &mut configs {
            concealer.config(&mut Arc::make_mut(config).fields);
        }
        self.configs = Configs::restore(self.last_change, configs);
        concealer.fallbacks(Arc::make_mut(&mut self.notes.fallbacks));
        if let Some(kafka) = &mut self.kafka {
            kafka.conceal(concealer);
        }
        self.history = History::default();
        self.forget_log();
    }

    /// This state as a reader of its records knows it.
    #[cfg(feature = "inspect")]
    #[must_use]
    pub fn without_jobs(&self) -> Self {
        let mut plain = Self { jobs: Arc::default(), ..self.clone() };
        // No record has the marks of replicas either.
        plain.partitions.marks = partitions::Marks::default();
        plain
    }

    /// No record describes the history, so a replay of records lacks it.
    #[cfg(any(test, feature = "inspect"))]
    #[must_use]
    pub fn without_history(&self) -> Self {
        Self { history: History::default(), ..self.clone() }
    }
}
