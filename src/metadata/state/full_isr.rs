//! The *last full ISR* of a partition: the one that last met the minimum, and the replicas that have
//! caught up since. Version 5.
//!
//! Only a full ISR commits messages, so all its members had all of them. A crash may cost a member its
//! unsynced ones. Say that the minimum is 2, that broker 2 stops at offset 10, and that broker 1 then
//! loses power and offsets 5 to 9. Broker 1 is the last in sync, but only broker 2 has all messages. So
//! a partition whose ISR has crashed waits for the whole set: see `view/vacancy.rs`.
//!
//! An ISR is full only if its leader has lived to use it. Say that the minimum is 1, and that brokers 1
//! and 2 lose power together. The leader fences them in turn, so the ISR is `[2]` for a moment. Broker 1
//! stays in the set, because it was fenced after the last heartbeat of broker 2.

use yakt_base::machine::Timestamp;

use super::partitions::Lists;
use super::{LeadClaim, MIN_ISR, Row, Slot, Standing, State};
use crate::{BrokerId, ConfigResource};

/// The ISR of a partition, compared with the minimum of its leader.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fullness {
    Full,
    /// The partition commits no message.
    Short,
    Unknown,
}

fn is_listed(lists: &Lists<'_>, id: BrokerId) -> bool {
    lists.isr.contains(&id) || lists.elr.contains(&id)
}

/// Keeps the last full ISRs current.
pub(crate) struct FullIsrTracker<'a>(pub(crate) &'a mut State);

impl FullIsrTracker<'_> {
    /// Follows a partition that is about to become `row`.
    pub(super) fn follow(&mut self, row: &Row, is_inherited: bool) {
        if !self.0.keeps_findings() {
            return;
        }
        let Some(slot) = self.0.partitions.slot(row.topic(), row.partition_id()) else {
            return;
        };
        let is_forgotten = is_inherited || self.fullness(row) == Fullness::Full;
        if is_forgotten && self.0.partitions.full_isrs.len() == 0 {
            return;
        }
        let (before, after) = (self.0.partitions.row(slot).clone(), row.lists());
        let was = if is_forgotten { Fullness::Full } else { self.fullness_since(slot, &before) };
        let is_certain = was != Fullness::Unknown && self.fullness(row) == Fullness::Short;
        let lists = before.lists();
        for &id in lists.all {
            let known = self.0.partitions.full_isrs.of(slot, id).filter(|_| was != Fullness::Full);
            let standing = match known {
                _ if is_forgotten || !after.all.contains(&id) || is_listed(&after, id) => None,
                _ if lists.leader.is_none() && *lists.isr == [id] && is_certain => {
                    Some(Standing::Last)
                }
                _ if is_listed(&lists, id) && is_certain => Some(Standing::Intact),
                Some(Standing::Last) if after.leader.is_some() && is_certain => {
                    Some(Standing::Crashed)
                }
                Some(standing) if is_certain => Some(standing),
                _ => (known.is_some()
                    || is_listed(&lists, id)
                    || self.has_left_late(&lists, row, id))
                .then_some(Standing::Doubtful),
            };
            self.0.partitions.full_isrs.set(slot, id, standing);
        }
    }

    /// Whether `row` loses its leader, and broker `id` has changed since that leader's last heartbeat.
    fn has_left_late(&self, before: &Lists<'_>, row: &Row, id: BrokerId) -> bool {
        let state = &*self.0;
        let leader = before.leader.filter(|_| row.lists().leader.is_none());
        leader.zip(state.brokers.latest(id)).is_some_and(|(leader, broker)| {
            let session = state.brokers.latest(leader).and_then(|it| it.fields.session_timeout_ms);
            // A fencing is late if the nodes were down meanwhile.
            session.is_some_and(|it| row.stamp() < broker.timestamp + it.get())
                || state.silent_since(leader).is_some_and(|it| it < broker.timestamp)
        })
    }

    fn fullness(&self, row: &Row) -> Fullness {
        let lists = row.lists();
        match lists.leader {
            None => Fullness::Short,
            // A restored ISR may be out of date.
            Some(leader) if self.0.is_awaited(leader) => Fullness::Unknown,
            Some(_) if lists.isr.len() == lists.all.len() => Fullness::Full,
            Some(leader) => match self.0.min_isr().known(row.topic(), leader) {
                Some(minimum) if lists.isr.len() >= minimum => Fullness::Full,
                Some(_) => Fullness::Short,
                None => Fullness::Unknown,
            },
        }
    }

    /// The fullness of `row` in all the time since its last change.
    fn fullness_since(&self, slot: Slot, row: &Row) -> Fullness {
        let lists = row.lists();
        let is_disputed = |id: &BrokerId| {
            self.0.partitions.marks.of(slot, *id).claim == Some(LeadClaim::Disputed)
        };
        let has_changed = |leader| self.minimum_stamps(row, leader).any(|it| it > row.stamp());
        match self.fullness(row) {
            _ if lists.all.iter().any(is_disputed) => Fullness::Unknown,
            // A lower minimum may have let it commit for a while.
            Fullness::Short if lists.leader.is_some_and(has_changed) => Fullness::Unknown,
            fullness => fullness,
        }
    }

    /// The last changes of the settings from which `leader` takes its minimum for `row`.
    fn minimum_stamps(&self, row: &Row, leader: BrokerId) -> impl Iterator<Item = Timestamp> {
        let topic = ConfigResource::Topic(self.0.topics[row.topic()].fields.name.clone());
        let owners = [topic, ConfigResource::Broker(Some(leader)), ConfigResource::Broker(None)];
        let entries = owners.into_iter().filter_map(|it| self.0.configs.get(&it, MIN_ISR));
        let stamps = entries.map(|it| (it.timestamp, it.fields.value.is_some()));
        let file = self.0.current_file(leader).map(|(_, stamp)| (stamp, true));
        // The first setting with a value overrides the others.
        stamps.chain(file).scan(false, |is_overridden, (stamp, has_value)| {
            (!std::mem::replace(is_overridden, has_value)).then_some(stamp)
        })
    }

    /// Notes a crash in at most `left` partitions, beginning at `from`. Returns whether none
    /// remains.
    pub(crate) fn note_crash(&mut self, id: BrokerId, from: &mut Slot, left: &mut usize) -> bool {
        let is_done = self.0.partitions.full_isrs.note_crash(id, from, left);
        if is_done && self.0.keeps_findings() {
            self.0.partitions.marks.note_crash(id);
        }
        is_done
    }

    /// Makes all replicas of a partition members, because its last full ISR is unknown.
    pub(crate) fn doubt(&mut self, slot: Slot) {
        let row =
            self.0.partitions.get(slot).filter(|it| it.lists().isr.len() < it.lists().all.len());
        let Some(row) = row
            .filter(|it| self.0.keeps_findings() && self.fullness(it) != Fullness::Full)
            .cloned()
        else {
            return;
        };
        let lists = row.lists();
        for &id in lists.all.iter().filter(|id| !is_listed(&lists, **id)) {
            if matches!(self.0.partitions.full_isrs.of(slot, id), None | Some(Standing::Intact)) {
                self.0.partitions.full_isrs.set(slot, id, Some(Standing::Doubtful));
            }
        }
    }
}
