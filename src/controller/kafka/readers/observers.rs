//! The positions of the brokers that fetch from this node, for `DescribeQuorum`.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use yakt_cluster::env::{Env, rt};

use crate::kafka::protocol::quorum::{FetchPartition, QuorumReplica};

/// An observer is forgotten after this time without a fetch, as in Kafka.
const OBSERVER_LIMIT: Duration = Duration::from_mins(5);

/// Largest number of observers that are remembered.
const OBSERVERS_MAX: usize = 10_000;

pub(in crate::kafka) fn wall_clock_ms(env: &impl Env) -> i64 {
    i64::try_from(env.wall_clock().as_millis()).unwrap_or(i64::MAX)
}

struct Observer<I> {
    replica: QuorumReplica,
    /// The time of its last fetch, and the end of the log at that time.
    seen: I,
    end: i64,
    /// The first time that no archive had an answer for its present offset.
    waits_since: Option<I>,
}

/// The observers by id.
pub(in crate::kafka) struct Observers<E: Env>(Mutex<BTreeMap<i32, Observer<rt::Instant<E>>>>);

impl<E: Env> Default for Observers<E> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<E: Env> Observers<E> {
    /// Notes a fetch of the broker `id` from a log that ends at `end`.
    pub(in crate::kafka) fn note(&self, env: &E, id: i32, asked: &FetchPartition, end: i64) {
        if id < 0 {
            return;
        }
        let (mut observers, fetched_ms) = (self.0.lock(), wall_clock_ms(env));
        let before = observers.remove(&id);
        if observers.len() == OBSERVERS_MAX {
            observers.pop_last();
        }
        let caught_up_ms = match &before {
            _ if asked.offset >= end => fetched_ms,
            // During writes, an observer only ever reaches an earlier end of the log.
            Some(before) if asked.offset >= before.end => before.replica.fetched_ms,
            Some(before) => before.replica.caught_up_ms,
            None => -1,
        };
        let waits_since =
            before.filter(|it| it.replica.end_offset == asked.offset).and_then(|it| it.waits_since);
        let (directory, end_offset) = (asked.directory, asked.offset);
        let replica = QuorumReplica { id, directory, end_offset, fetched_ms, caught_up_ms };
        observers.insert(id, Observer { replica, seen: rt::now::<E>(), end, waits_since });
    }

    /// The time since the first call for the present offset of `id`. Unlimited for an unknown one.
    pub(in crate::kafka) fn waited(&self, id: i32) -> Duration {
        let (mut observers, now) = (self.0.lock(), rt::now::<E>());
        observers.get_mut(&id).map_or(Duration::MAX, |it| now - *it.waits_since.get_or_insert(now))
    }

    /// The end of the log of `id`, if it has fetched within the last `span`.
    pub(in crate::kafka) fn end_of(&self, id: i32, span: Duration) -> Option<u64> {
        let observers = self.0.lock();
        let recent = observers.get(&id).filter(|it| rt::now::<E>() - it.seen <= span)?;
        recent.replica.end_offset.try_into().ok()
    }

    /// The observers that have fetched recently.
    pub(in crate::kafka) fn recent(&self) -> Vec<QuorumReplica> {
        let mut observers = self.0.lock();
        observers.retain(|_, it| rt::now::<E>() - it.seen < OBSERVER_LIMIT);
        observers.values().map(|it| it.replica.clone()).collect()
    }
}
