//! The producer ids that were issued.
//!
//! Each id is issued only once. A client may choose its own id. All other ids come from one
//! counter, which never decreases and skips the chosen ids. Closing a broker does not free its ids.

use std::sync::Arc;

use imbl::OrdMap;
use yakt_base::machine::Timestamp;

use super::bulk_load;
use super::recent::{RecentChange, RecentChanges};
use crate::limits::PRODUCER_ID_BLOCK_LEN;
use crate::{ProducerId, ProducerIdBlockRecord, ProducerIdsRecord, Stamped};

pub(crate) type ProducerEntry = Arc<Stamped<ProducerIdsRecord>>;
pub(crate) type BlockEntry = Arc<Stamped<ProducerIdBlockRecord>>;

/// All registered producers, and the latest block.
#[derive(Clone, Debug, Default)]
pub(crate) struct Producers {
    entries: OrdMap<ProducerId, ProducerEntry>,
    block: Option<BlockEntry>,
    /// The next free id. All ids below it were issued or skipped. Snapshots do not contain this
    /// field.
    next: u64,
    /// The registrations of the last ten minutes. Snapshots do not contain this field.
    recent: RecentChanges<ProducerId>,
}

impl Producers {
    /// Restores the producers of a snapshot whose last change was at `now`.
    pub(super) fn restore(
        now: Timestamp,
        entries: Vec<ProducerEntry>,
        block: Option<BlockEntry>,
    ) -> Self {
        let entries = bulk_load::map(entries.into_iter().map(|p| (p.fields.producer_id, p)));
        let mut producers = Self { entries, block, ..Self::default() };
        producers.recent = producers.recent(now);
        producers.next = producers.block.as_ref().map_or(0, |b| b.fields.next_producer_id.get());
        producers.skip_issued();
        producers
    }

    fn recent(&self, now: Timestamp) -> RecentChanges<ProducerId> {
        RecentChanges::of(now, self.entries.iter().map(|(id, p)| (p.timestamp, *id)))
    }

    pub(super) fn replay(&mut self, producer: ProducerEntry) {
        let (stamp, id) = (producer.timestamp, producer.fields.producer_id);
        let previous = self.entries.insert(id, producer);
        assert!(previous.is_none(), "producer id {id} was issued twice");
        self.skip_issued();
        // No entry ever becomes stale, because a producer never changes.
        self.recent.push((stamp, id), self.entries.len(), |_| true);
    }

    pub(super) fn replay_block(&mut self, block: BlockEntry) {
        let ids = block.fields.first_producer_id.get()..block.fields.next_producer_id.get();
        assert!(self.next <= ids.start, "some of the producer ids {ids:?} were issued twice");
        self.next = ids.end;
        self.block = Some(block);
        self.skip_issued();
    }

    fn skip_issued(&mut self) {
        let Ok(first) = ProducerId::try_from(self.next) else { return };
        let issued = self.entries.range(first..).zip(self.next..);
        let issued = issued.take_while(|((id, _), next)| id.get() == *next).count();
        self.next += issued as u64;
    }

    /// Whether an id was issued, or was skipped and will never be issued.
    pub(crate) fn is_issued(&self, id: ProducerId) -> bool {
        id.get() < self.next || self.entries.contains_key(&id)
    }

    /// The next free id, if there is one.
    pub(crate) fn next_id(&self) -> Option<ProducerId> {
        ProducerId::try_from(self.next).ok()
    }

    /// The first id of the next block, and the first id after the block. `None` if too few ids are
    /// left.
    ///
    /// The ids that clients chose can leave gaps that are too short for a block. No later search
    /// passes them again. Unless `is_nearest`, the block begins after the highest chosen id if there
    /// are `GAPS_MAX` such gaps.
    pub(crate) fn next_block(&self, is_nearest: bool) -> Option<(ProducerId, ProducerId)> {
        const GAPS_MAX: usize = 1_000;
        let after = |id: ProducerId| ProducerId::try_from(id.get() + 1).ok();
        let mut first = self.next_id()?;
        for gap in 0.. {
            if gap == GAPS_MAX && !is_nearest {
                first = after(self.entries.get_max()?.0)?;
            }
            let end = ProducerId::try_from(first.get() + PRODUCER_ID_BLOCK_LEN).ok()?;
            let Some((chosen, _)) = self.entries.range(first..end).next_back() else {
                return Some((first, end));
            };
            first = after(*chosen)?;
        }
        None
    }

    /// The registered producers, by id.
    pub(crate) const fn by_id(&self) -> &OrdMap<ProducerId, ProducerEntry> {
        &self.entries
    }

    /// The latest block.
    pub(crate) const fn block(&self) -> Option<&BlockEntry> {
        self.block.as_ref()
    }

    /// The producers registered after `offset`, in the order of the log.
    pub(crate) fn registered_since(
        &self,
        offset: Timestamp,
    ) -> impl Iterator<Item = &ProducerEntry> {
        let changes = self.recent.since(offset).into_iter();
        changes.filter_map(|(_, id)| self.entries.get(&id))
    }

    /// Whether `next` and `recent` would be the same if they were rebuilt at the time `now`.
    pub(super) fn is_indexed(&self, now: Timestamp) -> bool {
        let derived =
            Self::restore(now, self.entries.values().cloned().collect(), self.block.clone());
        let all = |_: &RecentChange<ProducerId>| true;
        self.next == derived.next && self.recent.latest(now, all) == derived.recent.latest(now, all)
    }
}
