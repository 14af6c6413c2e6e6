//! Continues Kafka mode after a restore or a recovery.
//!
//! Brokers have written producer ids and leader epochs into their logs, also those of commands that
//! are now lost. A second use of such a number would mix up different messages. So the counters skip
//! ahead, by more than the time since the last known command could have used.
//!
//! The restored ISRs may be out of date. So each returning broker leaves its ISRs, unless it is the
//! last member, and the operator starts the most current brokers last. Until that member is active
//! again, it is *awaited*, and no other replica takes its place.

use yakt_base::machine::Timestamp;

use crate::migrate::rules::Rule;
use crate::state::{State, TopicNumber, kraft_version};
use crate::{
    BrokerId, LeaderEpoch, PartitionEpoch, PartitionId, ProducerId, ProducerIdBlockRecord, Stamped,
    Uuid,
};

/// The epochs of a partition skip this many, and one more for each lost second.
const EPOCHS_SKIPPED_MIN: u64 = 1_000;

/// They skip at most this many, the seconds of two years. Kafka's epochs have 31 bits.
const EPOCHS_SKIPPED_MAX: u32 = 1 << 26;

impl State {
    /// Whether a live broker has not become active since the last restore or recovery.
    pub fn is_awaited(&self, broker: BrokerId) -> bool {
        self.kafka().is_some_and(|kafka| kafka.awaited.contains(&broker))
            && self.brokers.latest(broker).is_some_and(|it| !it.fields.is_closed())
    }

    /// Awaits the brokers from before the last restore or recovery, which version 2 may have made.
    pub(crate) fn await_brokers(&mut self) {
        let Some(kafka) = self.kafka.as_mut().filter(|_| self.rules.has(Rule::AwaitedBrokers))
        else {
            return;
        };
        let all = self.brokers.by_id().values().map(|it| &it.fields);
        kafka.awaited = all
            .filter(|it| !it.is_closed() && kafka.is_lost(it.broker_epoch))
            .map(|it| it.broker_id)
            .collect();
    }

    /// The first epochs of a partition that is added to `topic`. They are equal, because a leader epoch
    /// never exceeds its partition epoch.
    ///
    /// A lost command may have added the same partition, and a broker may have its log. With equal
    /// epochs, two logs with different messages would look like copies of each other.
    pub(crate) fn first_epochs(&self, topic: TopicNumber) -> (PartitionEpoch, LeaderEpoch) {
        let first = self.partitions.slot(topic, PartitionId::MIN);
        let epoch = first
            .filter(|_| self.kafka.is_some() && self.rules.has(Rule::FreshEpochs))
            .map(|slot| self.partitions.row(slot).leader_epoch())
            .filter(|epoch| u64::from(epoch.get()) >= EPOCHS_SKIPPED_MIN)
            .unwrap_or(LeaderEpoch::ZERO);
        (epoch.get().try_into().unwrap_or(PartitionEpoch::MAX), epoch)
    }

    /// The block that skips the producer ids which lost commands may have issued. A cluster issues less
    /// than one per microsecond on average.
    pub(crate) fn skipped_producer_ids(
        &self,
        now: Timestamp,
    ) -> Option<Stamped<ProducerIdBlockRecord>> {
        let first = self.producers.next_id()?;
        let fields = ProducerIdBlockRecord {
            broker: Uuid::nil(),
            broker_epoch: self.next_offset,
            first_producer_id: first,
            next_producer_id: ProducerId::try_from(now.micros().max(first.get() + 1)).ok()?,
        };
        Some(Stamped { timestamp: now, fields })
    }

    /// Skips ahead in the counters that brokers have seen. The offsets were skipped already.
    pub(crate) fn resume_kafka(&mut self, now: Timestamp) {
        let Some(kafka) = &mut self.kafka else { return };
        kafka.first_offset = self.next_offset;
        self.await_brokers();
        let seconds = now.micros().saturating_sub(self.last_change.micros()) / 1_000_000;
        let skipped = u32::try_from(EPOCHS_SKIPPED_MIN + seconds).unwrap_or(u32::MAX);
        self.replay(&kraft_version(now).into());
        if let Some(block) = self.skipped_producer_ids(now) {
            self.replay(&block.into());
        }
        for slot in self.partitions.all_slots() {
            if let Some(row) = self.partitions.get(slot) {
                let mut row = row.with_epochs_raised(now, skipped.min(EPOCHS_SKIPPED_MAX));
                // The partition may have taken messages since.
                if row.lists().has_eligible() && !row.lists().isr.is_empty() {
                    row.set_eligible(Vec::new(), None);
                }
                self.replay_row(row);
                self.doubt_full_isr(slot);
            }
        }
    }
}
