//! The positions of the brokers that fetch from this node, for `DescribeQuorum`.

use std::collections::BTreeMap;
use std::time::Duration;

use super::protocol::quorum::{FetchPartition, QuorumReplica};
use crate::env::{Env, rt};
use crate::sync::Mutex;

/// An observer is forgotten after this time without a fetch, as in Kafka.
const OBSERVER_LIMIT: Duration = Duration::from_mins(5);

/// Largest number of observers that are remembered.
const OBSERVERS_MAX: usize = 10_000;

pub(super) fn wall_clock_ms(env: &impl Env) -> i64 {
    i64::try_from(env.wall_clock().as_millis()).unwrap_or(i64::MAX)
}

/// The observers by id, each with the time of its last fetch.
pub(super) struct Observers<E: Env>(Mutex<BTreeMap<i32, (QuorumReplica, rt::Instant<E>)>>);

impl<E: Env> Default for Observers<E> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<E: Env> Observers<E> {
    /// Notes a fetch of the broker `id` from a log that ends at `end`.
    pub(super) fn note(&self, env: &E, id: i32, asked: &FetchPartition, end: i64) {
        if id < 0 {
            return;
        }
        let (mut observers, fetched_ms) = (self.0.lock(), wall_clock_ms(env));
        let before = observers.remove(&id).map_or(-1, |(before, _)| before.caught_up_ms);
        if observers.len() == OBSERVERS_MAX {
            observers.pop_last();
        }
        let caught_up_ms = if asked.offset >= end { fetched_ms } else { before };
        let (directory, end_offset) = (asked.directory, asked.offset);
        let replica = QuorumReplica { id, directory, end_offset, fetched_ms, caught_up_ms };
        observers.insert(id, (replica, rt::now::<E>()));
    }

    /// The observers that have fetched recently.
    pub(super) fn recent(&self) -> Vec<QuorumReplica> {
        let mut observers = self.0.lock();
        observers.retain(|_, (_, seen)| rt::now::<E>() - *seen < OBSERVER_LIMIT);
        observers.values().map(|(replica, _)| replica.clone()).collect()
    }
}
