//! A broker's part in replicating partitions, following Kafka's rules.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use yakt_cluster::env::rt;
use yakt_metadata::{PartitionRecord, Uuid};
use yakt_sim_engine::world::env::SimEnv;

use super::log::{Entry, EpochEnd, Log};
use super::wire::{Answer, Key};

/// A follower leaves the ISR if it has not caught up for this time: Kafka's
/// `replica.lag.time.max.ms`, but shorter.
const LAG_MAX: Duration = Duration::from_secs(3);

/// Largest number of records in an answer.
const RECORDS_MAX: usize = 100;

type Instant = rt::Instant<SimEnv>;

/// The partitions that a process leads and follows.
#[derive(Debug, Default)]
pub(crate) struct Roles {
    pub(crate) leading: BTreeMap<Key, Leading>,
    /// The high watermarks that leaders have reported.
    pub(crate) committed: BTreeMap<Key, usize>,
}

impl Roles {
    /// Broker `id` leads the partition of `record`. Returns whether a leader epoch begins.
    pub(crate) fn lead(
        &mut self,
        id: u32,
        record: PartitionRecord,
        isr_min: usize,
        log: &Log,
    ) -> bool {
        let key = (record.topic, record.partition_id.get());
        let known = self.leading.get_mut(&key);
        if let Some(leading) = known.filter(|it| it.record.leader_epoch == record.leader_epoch) {
            leading.isr_min = isr_min;
            leading.update(record, log);
            return false;
        }
        let committed = self.committed.get(&key).copied().unwrap_or_default().min(log.end());
        self.leading.insert(key, Leading::new(id, record, isr_min, log, committed));
        true
    }

    /// The broker does not lead the partition.
    pub(crate) fn resign(&mut self, key: Key) {
        self.committed.extend(self.leading.remove(&key).map(|leading| (key, leading.committed)));
    }

    /// Applies the answer to a fetch from the end of `log`. Returns the leader's high watermark.
    pub(crate) fn follow(&mut self, key: Key, answer: Answer, log: &mut Log) -> Option<usize> {
        match answer {
            Answer::Records { entries, committed } => {
                log.append(entries);
                self.committed.insert(key, committed.min(log.end()));
                return Some(committed);
            }
            Answer::Diverges(end) => log.truncate(end),
            _ => {}
        }
        None
    }
}

/// The state of a leader in one leader epoch.
#[derive(Debug)]
pub(crate) struct Leading {
    /// The partition as the cluster's metadata shows it.
    pub(crate) record: PartitionRecord,
    /// This broker.
    id: u32,
    /// The smallest ISR in which records are accepted and committed: `min.insync.replicas`.
    isr_min: usize,
    /// The end of the log when the epoch began. A follower must reach it before it enters the ISR.
    first: usize,
    begun: Instant,
    followers: BTreeMap<u32, Follower>,
    /// Replicas that this leader wants to add to the ISR. They count as members until the partition
    /// changes, because the cluster may already have accepted them.
    adding: BTreeSet<u32>,
    /// The offset after the last committed record.
    pub(crate) committed: usize,
}

#[derive(Debug)]
struct Follower {
    registration: Uuid,
    /// The offset after the last record that the follower has.
    end: usize,
    caught_up: Instant,
}

impl Leading {
    /// Begins to lead in the epoch of `record`. `committed` is the high watermark that the broker
    /// knows.
    fn new(id: u32, record: PartitionRecord, isr_min: usize, log: &Log, committed: usize) -> Self {
        Self {
            record,
            id,
            isr_min,
            first: log.end(),
            begun: rt::now::<SimEnv>(),
            followers: BTreeMap::new(),
            adding: BTreeSet::new(),
            committed,
        }
    }

    /// Applies a newer partition record from the same leader epoch.
    fn update(&mut self, record: PartitionRecord, log: &Log) {
        // After a reconnect, the metadata watch may deliver the current record again.
        if record.partition_epoch != self.record.partition_epoch {
            self.adding.clear();
        }
        self.record = record;
        self.advance(log);
    }

    /// Answers a follower that knows the leader epoch `epoch`, and whose log ends at `end`.
    pub(crate) fn fetched(
        &mut self,
        replica: (u32, Uuid),
        epoch: u32,
        end: EpochEnd,
        log: &Log,
    ) -> Answer {
        if self.record.leader_epoch.get() != epoch {
            return Answer::Refused;
        }
        let own = log.epoch_end(end.epoch);
        if own.epoch != end.epoch || own.offset < end.offset {
            return Answer::Diverges(own);
        }
        let ((id, registration), end) = (replica, end.offset);
        let now = rt::now::<SimEnv>();
        let new = || Follower { registration, end: 0, caught_up: now };
        let follower = self.followers.entry(id).or_insert_with(new);
        if follower.registration != registration {
            *follower = new();
        }
        follower.end = end;
        if end >= log.end() {
            follower.caught_up = now;
        }
        self.advance(log);
        let entries = log.read(end, log.end(), RECORDS_MAX);
        Answer::Records { entries, committed: self.committed }
    }

    /// Returns committed records, starting at `offset`.
    pub(crate) fn consume(&self, offset: usize, log: &Log) -> Answer {
        let entries = log.read(offset, self.committed, RECORDS_MAX);
        Answer::Records { entries, committed: self.committed }
    }

    /// Appends a record, and returns its offset. `None` if the ISR is too small.
    pub(crate) fn append(&mut self, value: u64, log: &mut Log) -> Option<usize> {
        if self.is_too_small() {
            return None;
        }
        let offset = log.end();
        log.append([Entry { epoch: self.record.leader_epoch.get(), value }]);
        self.advance(log);
        Some(offset)
    }

    /// Whether the record that was appended at `offset` in `epoch` is committed. `None` if its
    /// producer gets an error.
    pub(crate) fn has_committed(&self, offset: usize, epoch: u32) -> Option<bool> {
        (self.record.leader_epoch.get() == epoch && !self.is_too_small())
            .then_some(self.committed > offset)
    }

    fn is_too_small(&self) -> bool {
        self.record.isr.len() < self.isr_min
    }

    /// Moves the high watermark to the end of the shortest log in the ISR. It rests while the ISR is
    /// too small, so the replicas that left last keep all committed records (KIP-966).
    fn advance(&mut self, log: &Log) {
        if self.is_too_small() {
            return;
        }
        let members = self.record.isr.iter().map(|id| id.get()).chain(self.adding.iter().copied());
        let end = |id| match self.followers.get(&id) {
            _ if id == self.id => log.end(),
            Some(follower) => follower.end,
            None => 0,
        };
        let shortest = members.map(end).min().unwrap_or(0);
        self.committed = self.committed.max(shortest);
    }

    /// The ISR that the leader wants, if it differs from the present one. Each new member has the
    /// UUID of its registration.
    pub(crate) fn wanted_isr(
        &mut self,
        log: &Log,
        may_join: impl Fn(u32) -> bool,
    ) -> Option<Vec<(u32, Option<Uuid>)>> {
        let now = rt::now::<SimEnv>();
        let is_late = |id: u32| {
            let caught_up = self.followers.get(&id).map_or(self.begun, |it| it.caught_up);
            id != self.id && now - caught_up > LAG_MAX
        };
        let present: Vec<_> = self.record.isr.iter().map(|id| id.get()).collect();
        let mut wanted: Vec<_> =
            present.iter().filter(|id| !is_late(**id)).map(|id| (*id, None)).collect();
        let replicas = self.record.replicas.iter().map(|id| id.get());
        let required = self.committed.max(self.first).min(log.end());
        for id in replicas.filter(|id| !present.contains(id) && may_join(*id)) {
            let follower = self.followers.get(&id).filter(|follower| follower.end >= required);
            if let Some(follower) = follower.filter(|_| !is_late(id)) {
                wanted.push((id, Some(follower.registration)));
            }
        }
        let ids: Vec<_> = wanted.iter().map(|(id, _)| *id).collect();
        if ids == present {
            return None;
        }
        self.adding.extend(ids.into_iter().filter(|id| !present.contains(id)));
        Some(wanted)
    }
}
