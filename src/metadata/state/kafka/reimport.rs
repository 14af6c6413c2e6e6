//! Joins the two histories that an import leaves if it has lacked the newest copy.
//!
//! Their common origin is unknown, so a deletion on one side looks like a creation on the other. The
//! result therefore has the topics and replicas of both: a broker gives up the logs that it lacks.

use crate::state::displaced::ReplicaMarks;
use crate::state::{Entry, Inheritor, Replicas, Row, State, TopicEntry};
use crate::{ConfigResource, PartitionId, Stamped};

/// A rescue raises all leader epochs by at least 1,000. The other history may have had elections too.
const LEAP_MIN: u32 = 500;

/// A rescue raises the next producer id to its time in microseconds. Producers use far fewer ids.
const PRODUCER_LEAP_MIN: u64 = 1 << 32;

/// Whether a rescue or a restore lies between `earlier` and `state`.
pub fn has_leapt_since(state: &State, earlier: &State) -> bool {
    let mut leaps = earlier
        .partitions
        .iter()
        // Each history may have added its own further partitions to a common topic.
        .filter(|(_, row)| row.partition_id() == PartitionId::MIN)
        .filter_map(|(_, row)| {
            let topic = state.topics.number(&earlier.topics[row.topic()].fields.uuid)?;
            let own = state.partitions.row(state.partitions.slot(topic, row.partition_id())?);
            Some(own.leader_epoch().get() >= row.leader_epoch().get().saturating_add(LEAP_MIN))
        })
        .peekable();
    if leaps.peek().is_some() {
        return leaps.all(|has_leapt| has_leapt);
    }
    // The two states have no topic in common.
    let ids = state.producers.next_id().zip(earlier.producers.next_id());
    ids.is_some_and(|(own, theirs)| own.get().saturating_sub(theirs.get()) >= PRODUCER_LEAP_MIN)
}

impl Inheritor<'_> {
    /// Adds the topics and replicas that only `other` has, and disputes all partitions. Takes no offset.
    pub fn join_history(&mut self, other: &State) -> Result<(), String> {
        for (_, row) in other.partitions.iter() {
            let topic = &other.topics[row.topic()];
            if let Some(id) =
                row.lists().all.iter().find(|id| self.0.brokers.latest(**id).is_none())
            {
                return Err(format!(
                    "topic {} has a replica on the new broker {id}; drain that broker first",
                    topic.fields.name
                ));
            }
            self.join_topic(other, topic)?;
            self.join_partition(topic, row.partition_id(), row);
        }
        let now = self.0.last_change;
        for slot in self.0.partitions.all_slots() {
            let Some(all) = self.0.partitions.get(slot).map(|row| row.lists().all.to_vec()) else {
                continue;
            };
            if let Some(row) = ReplicaMarks(self.0).dispute(now, slot, &all) {
                self.apply_row_aside(row);
            }
        }
        Ok(())
    }

    fn join_topic(&mut self, other: &State, topic: &TopicEntry) -> Result<(), String> {
        let state = &mut *self.0;
        let (timestamp, name) = (state.last_change, &topic.fields.name);
        if state.topics.number(&topic.fields.uuid).is_some() {
            return Ok(());
        }
        if state.topics.named(name.as_str()).is_some() {
            return Err(format!(
                "each history has its own topic {name}; on the nodes of the first import, save its messages and delete it, and then copy the folders anew"
            ));
        }
        state.apply_aside(timestamp, Stamped { timestamp, fields: topic.fields.clone() }.into());
        let owner = ConfigResource::Topic(name.clone());
        for config in other.configs.all().filter(|it| it.fields.resource == owner) {
            state.apply_aside(
                timestamp,
                Stamped { timestamp, fields: config.fields.clone() }.into(),
            );
        }
        Ok(())
    }

    fn join_partition(&mut self, topic: &TopicEntry, id: PartitionId, theirs: &Row) {
        let Some(number) = self.0.topics.number(&topic.fields.uuid) else { return };
        let (now, lists) = (self.0.last_change, theirs.lists());
        let partitions = &self.0.partitions;
        let row = match partitions.slot(number, id).map(|slot| partitions.row(slot)) {
            Some(own) => {
                let mut next = own.lists().to_replicas();
                next.all.extend(lists.all.iter().filter(|id| !own.lists().all.contains(id)));
                own.changed(now, own.leader_epoch(), &next)
            }
            None => Row::new(number, id, now, &Replicas { leader: None, ..lists.to_replicas() }),
        };
        // No leader epoch may be used twice.
        let lag = theirs.leader_epoch().get().saturating_sub(row.leader_epoch().get());
        self.apply_row_aside(row.with_epochs_raised(now, lag));
    }

    /// The row counts as inherited, so its move keeps no origin from before the join. A cancel would
    /// restore that origin, without the replicas of the other history.
    fn apply_row_aside(&mut self, row: Row) {
        let mut entry = self.0.partition_entry(row);
        if let Entry::Partition(partition) = &mut entry {
            partition.moved = None;
        }
        self.0.apply_entry(self.0.last_change, &mut entry, true);
    }
}
