//! Continues after a restore or a recovery.
//!
//! Brokers have written producer ids and leader epochs into their logs, also those of commands that
//! are now lost. A second use of such a number would mix up different messages. So the counters skip
//! ahead, by more than the time since the last known command could have used.
//!
//! The restored ISRs may be out of date. So each returning broker leaves its ISRs, unless it is the
//! last member, and the operator starts the most current brokers last. Until that member is active
//! again, it is *awaited*, and no other replica takes its place.

use std::sync::Arc;

use yakt_base::machine::Timestamp;

use crate::migrate::rules::Rule;
use crate::state::full_isr::FullIsrTracker;
use crate::state::{Phase, PhaseSwitch, State, TopicNumber, kraft_version};
use crate::{
    LeaderEpoch, PartitionEpoch, PartitionId, ProducerId, ProducerIdBlockRecord, Stamped, Uuid,
};

/// The epochs of a partition skip this many, and one more for each lost second.
const EPOCHS_SKIPPED_MIN: u64 = 1_000;

/// They skip at most this many, the seconds of two years. Kafka's epochs have 31 bits.
const EPOCHS_SKIPPED_MAX: u32 = 1 << 26;

/// Continues after a restore or a recovery, which may have lost any later command.
pub(crate) fn resume_after_loss(state: &mut State, now: Timestamp) {
    PhaseSwitch(state).resume();
    // A shadow has lost nothing that it cannot fetch again.
    if state.phase() == Phase::Shadow {
        Arc::make_mut(&mut state.jobs).give_up(now);
    } else {
        state.skip_offsets(now);
        state.notes.forget_silences();
        Arc::make_mut(&mut state.jobs).pause(now);
        resume_kafka(state, now);
    }
}

/// Skips ahead in the counters that brokers have seen. The offsets were skipped already.
fn resume_kafka(state: &mut State, now: Timestamp) {
    let Some(kafka) = &mut state.kafka else { return };
    kafka.first_offset = state.next_offset;
    state.await_brokers();
    let seconds = now.micros().saturating_sub(state.last_change.micros()) / 1_000_000;
    let skipped = u32::try_from(EPOCHS_SKIPPED_MIN + seconds).unwrap_or(u32::MAX);
    state.replay(&kraft_version(now).into());
    if let Some(block) = skipped_producer_ids(state, now) {
        state.replay(&block.into());
    }
    for slot in state.partitions.all_slots() {
        if let Some(row) = state.partitions.get(slot) {
            let mut row = row.with_epochs_raised(now, skipped.min(EPOCHS_SKIPPED_MAX));
            // The partition may have taken messages since.
            if row.lists().has_eligible() && !row.lists().isr.is_empty() {
                row.set_eligible(Vec::new(), None);
            }
            state.replay_row(row);
            FullIsrTracker(state).doubt(slot);
        }
    }
}

/// The first epochs of a partition that is added to `topic`. They are equal, because a leader epoch
/// never exceeds its partition epoch.
///
/// A lost command may have added the same partition, and a broker may have its log. With equal
/// epochs, two logs with different messages would look like copies of each other.
pub(crate) fn first_epochs(state: &State, topic: TopicNumber) -> (PartitionEpoch, LeaderEpoch) {
    let first = state.partitions.slot(topic, PartitionId::MIN);
    let epoch = first
        .filter(|_| state.kafka.is_some() && state.rules.has(Rule::FreshEpochs))
        .map(|slot| state.partitions.row(slot).leader_epoch())
        .filter(|epoch| u64::from(epoch.get()) >= EPOCHS_SKIPPED_MIN)
        .unwrap_or(LeaderEpoch::ZERO);
    (epoch.get().try_into().unwrap_or(PartitionEpoch::MAX), epoch)
}

/// The block that skips the producer ids which lost commands may have issued. A cluster issues less
/// than one per microsecond on average.
pub(crate) fn skipped_producer_ids(
    state: &State,
    now: Timestamp,
) -> Option<Stamped<ProducerIdBlockRecord>> {
    let first = state.producers.next_id()?;
    let fields = ProducerIdBlockRecord {
        broker: Uuid::nil(),
        broker_epoch: state.next_offset,
        first_producer_id: first,
        next_producer_id: ProducerId::try_from(now.micros().max(first.get() + 1)).ok()?,
    };
    Some(Stamped { timestamp: now, fields })
}
