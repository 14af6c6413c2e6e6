//! The leader's side of replicating one partition, following Kafka's rules.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use yakt::env::rt;
use yakt::metadata::{PartitionRecord, Uuid};

use super::log::{Entry, Log};
use super::wire::Answer;
use crate::world::env::SimEnv;

/// A follower leaves the ISR if it has not caught up for this time: Kafka's
/// `replica.lag.time.max.ms`, but shorter.
const LAG_MAX: Duration = Duration::from_secs(3);

/// The smallest ISR in which a leader accepts records: the config `min.insync.replicas`.
pub(super) const ISR_MIN: usize = 2;

/// Largest number of records in an answer.
const RECORDS_MAX: usize = 100;

type Instant = rt::Instant<SimEnv>;

/// The state of a leader in one leader epoch.
#[derive(Debug)]
pub(super) struct Leading {
    /// The partition as the cluster's metadata shows it.
    pub(super) record: PartitionRecord,
    /// This broker.
    id: u32,
    /// The end of the log when the epoch began. A follower must reach it before it enters the ISR.
    first: usize,
    begun: Instant,
    followers: BTreeMap<u32, Follower>,
    /// Replicas that this leader wants to add to the ISR. They count as members until the partition
    /// changes, because the cluster may already have accepted them.
    adding: BTreeSet<u32>,
    /// The offset after the last committed record.
    pub(super) committed: usize,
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
    pub(super) fn new(id: u32, record: PartitionRecord, log: &Log, committed: usize) -> Self {
        Self {
            record,
            id,
            first: log.end(),
            begun: rt::now::<SimEnv>(),
            followers: BTreeMap::new(),
            adding: BTreeSet::new(),
            committed,
        }
    }

    /// Applies a newer partition record from the same leader epoch.
    pub(super) fn update(&mut self, record: PartitionRecord, log: &Log) {
        // After a reconnect, the metadata watch may deliver the current record again.
        if record.partition_epoch != self.record.partition_epoch {
            self.adding.clear();
        }
        self.record = record;
        self.advance(log);
    }

    /// Handles a fetch from a follower whose log ends at `end`. Returns the next records.
    pub(super) fn fetched(&mut self, replica: (u32, Uuid), end: usize, log: &Log) -> Answer {
        let (id, registration) = replica;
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
    pub(super) fn consume(&self, offset: usize, log: &Log) -> Answer {
        let entries = log.read(offset, self.committed, RECORDS_MAX);
        Answer::Records { entries, committed: self.committed }
    }

    /// Appends a record, and returns its offset. `None` if the ISR is too small.
    pub(super) fn append(&mut self, value: u64, log: &mut Log) -> Option<usize> {
        if self.record.isr.len() < ISR_MIN {
            return None;
        }
        let offset = log.end();
        log.append([Entry { epoch: self.record.leader_epoch.get(), value }]);
        self.advance(log);
        Some(offset)
    }

    /// Moves the high watermark to the end of the shortest log in the ISR.
    fn advance(&mut self, log: &Log) {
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
    pub(super) fn wanted_isr(&mut self, log: &Log) -> Option<Vec<(u32, Option<Uuid>)>> {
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
        for id in replicas.filter(|id| !present.contains(id)) {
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
