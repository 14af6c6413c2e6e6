//! The form in which a state is written to a snapshot.
//!
//! Every node writes equal states as equal bytes. Topics and partitions are written in the order of
//! their in-memory vectors. Their positions there (topic numbers and partition slots) are part of
//! the state. Indexes are not written. They are derived when a snapshot is read.
//!
//! A snapshot whose state breaks an invariant is refused.

use std::sync::Arc;

use serde::ser::SerializeSeq;
use serde::{Deserialize, Serialize, Serializer};
use yakt_base::codec::{DecodeError, Parts};
use yakt_base::machine::{Since, Snapshot, Timestamp};

use super::brokers::{BrokerChangeEntry, BrokerEntry, Brokers};
use super::history::{History, UncleanElections, WrittenHistory};
use super::invariants::InvariantCheck;
use super::jobs::Jobs;
use super::kafka::{KafkaMode, WrittenKafkaMode};
use super::partitions::{
    ElectionCounts, Lists, Marks, Origins, Partitions, Row, Standings, Table, WrittenEligible,
    WrittenMarks, WrittenOrigins, WrittenStandings,
};
use super::producers::{BlockEntry, ProducerEntry, Producers};
use super::settings::{ConfigEntry, Configs, FeatureEntry, Features};
use super::topics::{RemovedTopicEntry, TopicEntry, TopicNumber, Topics};
use super::{Log, Notes, State};
use crate::migrate::rules::Rules;
use crate::{
    BrokerId, LeaderEpoch, PartitionEpoch, PartitionId, PartitionRecord, RecordOffset, Stamped,
    Uuid,
};

/// The written form. Keys are left out, because every entry contains its key.
#[derive(Serialize)]
struct Written<'a> {
    #[serde(with = "Since::<2>")]
    rules: Rules,
    last_change: Timestamp,
    next_offset: RecordOffset,
    brokers: Vec<&'a BrokerEntry>,
    former_brokers: Vec<&'a BrokerEntry>,
    broker_changes: Vec<&'a BrokerChangeEntry>,
    topics: Vec<&'a Option<TopicEntry>>,
    removed_topics: Vec<&'a RemovedTopicEntry>,
    removed_since: Timestamp,
    producers: Vec<&'a ProducerEntry>,
    producer_id_block: Option<&'a BlockEntry>,
    configs: Vec<&'a ConfigEntry>,
    features: Vec<&'a FeatureEntry>,
    #[serde(with = "Since::<2>")]
    origins: WrittenOrigins,
    #[serde(with = "Since::<2>")]
    elections: ElectionCounts,
    #[serde(with = "Since::<2>")]
    kafka: Option<WrittenKafkaMode>,
    #[serde(with = "Since::<3>")]
    losses: Vec<(BrokerId, Timestamp)>,
    #[serde(with = "Since::<3>")]
    eligible: WrittenEligible,
    #[serde(with = "Since::<3>")]
    history: WrittenHistory,
    #[serde(with = "Since::<3>")]
    jobs: Arc<Jobs>,
    #[serde(with = "Since::<3>")]
    notes: Notes,
    #[serde(with = "Since::<4>")]
    marks: WrittenMarks,
    #[serde(with = "Since::<5>")]
    full_isrs: WrittenStandings,
    #[serde(serialize_with = "write_partitions")]
    partitions: &'a Partitions,
}

/// The fields of [`Written`] before the partitions, in the same order.
#[derive(Deserialize)]
struct ReadHead {
    #[serde(with = "Since::<2>")]
    rules: Rules,
    last_change: Timestamp,
    next_offset: RecordOffset,
    brokers: Vec<BrokerEntry>,
    former_brokers: Vec<BrokerEntry>,
    broker_changes: Vec<BrokerChangeEntry>,
    topics: Vec<Option<TopicEntry>>,
    removed_topics: Vec<RemovedTopicEntry>,
    removed_since: Timestamp,
    producers: Vec<ProducerEntry>,
    producer_id_block: Option<BlockEntry>,
    configs: Vec<ConfigEntry>,
    features: Vec<FeatureEntry>,
    #[serde(with = "Since::<2>")]
    origins: WrittenOrigins,
    #[serde(with = "Since::<2>")]
    elections: ElectionCounts,
    #[serde(with = "Since::<2>")]
    kafka: Option<WrittenKafkaMode>,
    #[serde(with = "Since::<3>")]
    losses: Vec<(BrokerId, Timestamp)>,
    #[serde(with = "Since::<3>")]
    eligible: WrittenEligible,
    #[serde(with = "Since::<3>")]
    history: WrittenHistory,
    #[serde(with = "Since::<3>")]
    jobs: Arc<Jobs>,
    #[serde(with = "Since::<3>")]
    notes: Notes,
    #[serde(with = "Since::<4>")]
    marks: WrittenMarks,
    #[serde(with = "Since::<5>")]
    full_isrs: WrittenStandings,
    /// The number of slots. The content of each slot follows.
    partitions: u64,
}

/// A partition. Like a [`Row`], it contains the topic's number and the leader's id instead of
/// UUIDs.
#[derive(Serialize)]
struct WrittenPartition<'a> {
    timestamp: Timestamp,
    topic: TopicNumber,
    partition_id: PartitionId,
    partition_epoch: PartitionEpoch,
    leader_epoch: LeaderEpoch,
    replicas: &'a [BrokerId],
    isr: &'a [BrokerId],
    removing: &'a [BrokerId],
    adding: &'a [BrokerId],
    leader: Option<BrokerId>,
    recovering: bool,
}

fn write_partitions<S: Serializer>(
    partitions: &Partitions,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let mut written = serializer.serialize_seq(Some(partitions.rows().len()))?;
    for row in partitions.rows().iter() {
        let lists = row.as_ref().map(|row| (row, row.lists()));
        written.serialize_element(
            &lists.as_ref().map(|(row, lists)| WrittenPartition::of(row, lists)),
        )?;
    }
    written.end()
}

impl<'a> WrittenPartition<'a> {
    fn of(row: &Row, lists: &'a Lists<'_>) -> Self {
        Self {
            timestamp: row.stamp(),
            topic: row.topic(),
            partition_id: row.partition_id(),
            partition_epoch: row.partition_epoch(),
            leader_epoch: row.leader_epoch(),
            replicas: lists.all,
            isr: &lists.isr,
            removing: lists.removing,
            adding: lists.adding,
            leader: lists.leader,
            recovering: lists.recovering,
        }
    }
}

/// Reads `count` slots. Each is free, or contains the fields of a [`WrittenPartition`].
fn read_partitions(
    parts: &mut Parts<'_>,
    count: u64,
    topics: &Topics,
) -> Result<Table<Option<Row>>, DecodeError> {
    // One record is reused for all partitions, so its lists are allocated only once.
    let fields = PartitionRecord {
        partition_id: PartitionId::MIN,
        topic: Uuid::nil(),
        replicas: Vec::new(),
        isr: Vec::new(),
        removing: Vec::new(),
        adding: Vec::new(),
        leader: None,
        partition_epoch: PartitionEpoch::ZERO,
        leader_epoch: LeaderEpoch::ZERO,
        recovering: false,
        eligible_leader_replicas: Vec::new(),
        last_known_leader: None,
        below_min_isr: false,
    };
    let mut record = Stamped { timestamp: Timestamp::ZERO, fields };
    let mut known_topic = None;
    let read = |_| {
        let Some((timestamp, topic)) = parts.take::<Option<_>>()? else { return Ok(None) };
        if known_topic.replace(topic) != Some(topic) && topics.get(topic).is_none() {
            return Err(DecodeError::corrupt("a partition belongs to an unknown topic"));
        }
        record.timestamp = timestamp;
        let fields = &mut record.fields;
        (fields.partition_id, fields.partition_epoch, fields.leader_epoch) = parts.take()?;
        let PartitionRecord { replicas, isr, removing, adding, .. } = fields;
        for list in [replicas, isr, removing, adding] {
            list.clear();
            for _ in 0..parts.take::<u64>()? {
                list.push(parts.take()?);
            }
        }
        let leader = parts.take()?;
        fields.recovering = parts.take()?;
        Ok(Some(Row::of(topic, leader, &record)))
    };
    (0..count).map(read).collect()
}

impl Snapshot for State {
    fn written(&self) -> impl Serialize + '_ {
        Written {
            rules: self.rules,
            last_change: self.last_change,
            next_offset: self.next_offset,
            brokers: self.brokers.by_id().values().collect(),
            former_brokers: self.brokers.former().values().collect(),
            broker_changes: self.brokers.changes().iter().collect(),
            topics: self.topics.entries().iter().collect(),
            removed_topics: self.topics.removed().iter().collect(),
            removed_since: self.topics.removed_since(),
            producers: self.producers.by_id().values().collect(),
            producer_id_block: self.producers.block(),
            configs: self.configs.all().collect(),
            features: self.features.all().collect(),
            origins: self.partitions.origins().written(),
            elections: self.partitions.elections(),
            kafka: self.kafka.as_ref().map(KafkaMode::written),
            losses: self.brokers.losses.clone().into_iter().collect(),
            eligible: self.partitions.written_eligible(),
            history: self.history.written(),
            jobs: Arc::clone(&self.jobs),
            notes: self.notes.clone(),
            marks: self.partitions.marks.iter().collect(),
            full_isrs: self.partitions.full_isrs.iter().collect(),
            partitions: &self.partitions,
        }
    }

    fn read(parts: &mut Parts<'_>, now: Timestamp) -> Result<Self, DecodeError> {
        let head: ReadHead = parts.take()?;
        let last = head.last_change;
        let topics = Topics::restore(last, head.topics, head.removed_topics, head.removed_since);
        let rows = read_partitions(parts, head.partitions, &topics)?;
        let partitions = Partitions::restore(
            last,
            rows,
            Origins::restore(head.origins),
            head.elections,
            head.eligible,
        );
        let mut state = Self {
            rules: head.rules,
            last_change: last,
            next_offset: head.next_offset,
            brokers: Brokers::restore(
                last,
                head.brokers,
                head.former_brokers,
                head.broker_changes,
                head.losses,
            ),
            topics,
            partitions: partitions.map_err(DecodeError::corrupt)?,
            producers: Producers::restore(last, head.producers, head.producer_id_block),
            configs: Configs::restore(last, head.configs),
            features: Features::restore(head.features),
            history: History::restore(head.history).map_err(DecodeError::corrupt)?,
            draft: None,
            unclean: UncleanElections::default(),
            jobs: head.jobs,
            kafka: head.kafka.map(KafkaMode::restore),
            log: Log::default(),
            notes: head.notes,
            term: 0,
            work: 0,
        };
        state.partitions.marks = Marks::restore(head.marks);
        state.partitions.full_isrs = Standings::restore(head.full_isrs);
        InvariantCheck(&state).check_last_change(now).map_err(DecodeError::corrupt)?;
        InvariantCheck(&state).check_contents().map_err(DecodeError::corrupt)?;
        state.partitions.shortfalls = state.min_isr().counted_shortfalls();
        Ok(state)
    }
}
