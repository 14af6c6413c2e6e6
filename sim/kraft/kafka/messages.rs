//! Producers and followers, by the rules of the [fleet](crate::fleet).
//!
//! They reach into the memory of a leader, because connections would take most of a run's time.
//! Requests and answers are still under way for a while, and a paused leader answers none.

use std::time::Duration;

use yakt_cluster::env::rt;
use yakt_metadata::Uuid;
use yakt_sim_engine::check::nanos;
use yakt_sim_engine::world::env::SimEnv;

use super::configs::is_throttled;
use super::disk::{Disk, below};
use super::site::{BROKERS, Site};
use super::space::FETCH_BYTES;
use crate::fleet::log::{Entry, Log};
use crate::fleet::partition::Leading;
use crate::fleet::wire::{Answer, Key};

/// The time that a fetch, or its answer, is under way.
const LATENCY: Duration = Duration::from_millis(50);

/// A producer waits this many times [`LATENCY`] for its answer.
const PATIENCE: u32 = 12;

impl Site {
    /// Calls `work` if broker `id` runs, and believes that it leads the partition.
    fn at_leader<T>(
        &self,
        id: i32,
        key: Key,
        work: impl FnOnce(&mut Leading, &mut Log) -> Option<T>,
    ) -> Option<T> {
        let Disk { process, replicas, .. } = &mut *self.disk(id).lock();
        let leading = process.roles.leading.get_mut(&key).filter(|_| !process.is_paused)?;
        let replica = replicas.get_mut(&key).filter(|it| Some(it.directory) != process.failed)?;
        work(leading, &mut replica.log)
    }

    /// Writes a message with `acks=all`, to any broker that takes it. Returns whether it was
    /// acknowledged.
    pub(super) async fn produce(&self, key: Key) -> bool {
        let mut brokers: Vec<_> = (1..=BROKERS).collect();
        brokers.rotate_left(below(BROKERS as usize));
        for id in brokers {
            let appended = self.at_leader(id, key, |leading, log| {
                let offset = leading.append(nanos(), log)?;
                Some((offset, log.get(offset)?))
            });
            if let Some((offset, entry)) = appended {
                return self.await_commit(id, key, offset, entry).await;
            }
        }
        false
    }

    async fn await_commit(&self, id: i32, key: Key, offset: usize, entry: Entry) -> bool {
        for _ in 0..PATIENCE {
            match self.at_leader(id, key, |leading, _| leading.has_committed(offset, entry.epoch)) {
                Some(true) => {
                    self.with_judges(|judges| judges.ledger.acknowledged(key, offset, entry));
                    return true;
                }
                Some(false) => rt::sleep::<SimEnv>(LATENCY).await,
                None => break,
            }
        }
        false
    }

    /// A starting broker follows the leaders in its metadata before it registers. This takes only the
    /// step that can lose messages: it cuts the logs.
    pub(super) fn follow_early(&self, disk: &mut Disk) {
        let Disk { id, image, replicas, process, .. } = disk;
        for (key, it) in replicas.iter_mut().filter(|_| !process.is_serving && !process.is_alone) {
            let is_linked =
                |id| (1..=BROKERS).contains(&id) && !self.disk(id).lock().process.is_alone;
            let record = image.partitions.get(&(key.0, key.1.cast_signed()));
            let record = record.filter(|it| it.leader != *id && it.replicas.contains(id));
            let Some(record) = record.filter(|it| is_linked(it.leader)) else { continue };
            self.at_leader(record.leader, *key, |leading, log| {
                (leading.record.leader_epoch.get().cast_signed() == record.leader_epoch).then(
                    || {
                        self.audit(|ledger| ledger.cuts(*key, &it.log, log));
                        it.log.truncate(log.epoch_end(it.log.last_epoch()));
                    },
                )
            });
            it.synced = it.synced.min(it.log.end());
        }
    }

    /// Whether broker `id` has the old data of `leader`. If not, it copies some.
    fn has_old_data(&self, id: i32, leader: i32, key: Key, budget: &mut u64) -> bool {
        let leads = self.at_leader(leader, key, |_, _| Some(()));
        let Some(old) = leads.and_then(|()| Some(self.disk(leader).lock().replicas.get(&key)?.old))
        else {
            return false;
        };
        let copied = self.disk(id).lock().copy_old(key, old, budget);
        copied.map_err(|what| self.report(what)).unwrap_or(false)
    }

    /// Fetches the messages of the partitions that broker `id` follows. Never returns.
    pub(super) async fn replicate(&self, id: i32, broker_epoch: i64) {
        let own = (id.cast_unsigned(), registration(broker_epoch));
        let is_linked = |id| (1..=BROKERS).contains(&id) && !self.disk(id).lock().process.is_alone;
        let leader = |disk: &Disk, key: Key| {
            let record = disk.image.partitions.get(&(key.0, key.1.cast_signed()))?;
            let follows = disk.process.is_serving
                && record.leader != id
                && record.replicas.contains(&id)
                && !is_throttled(&disk.image, record, id);
            follows.then_some((record.leader, record.leader_epoch.cast_unsigned()))
        };
        loop {
            let fetches: Vec<_> = {
                let disk = self.disk(id).lock();
                let working = disk
                    .replicas
                    .iter()
                    .filter(|(_, it)| Some(it.directory) != disk.process.failed);
                working
                    .filter_map(|(key, it)| {
                        Some((*key, leader(&disk, *key)?, it.log.epoch_end(it.log.last_epoch())))
                    })
                    .collect()
            };
            rt::sleep::<SimEnv>(LATENCY).await;
            let mut budget = FETCH_BYTES;
            let arrived = fetches.into_iter().filter(|(key, (leader, _), _)| {
                is_linked(id)
                    && is_linked(*leader)
                    && self.has_old_data(id, *leader, *key, &mut budget)
            });
            let answers: Vec<_> = arrived
                .filter_map(|fetch @ (key, (leader, epoch), end)| {
                    self.at_leader(leader, key, |it, log| {
                        let answer = it.fetched(own, epoch, end, log);
                        if let (Answer::Diverges(_), Some(it)) =
                            (&answer, self.disk(id).lock().replicas.get(&key))
                        {
                            self.audit(|ledger| ledger.cuts(key, &it.log, log));
                        }
                        Some((fetch, answer))
                    })
                })
                .collect();
            rt::sleep::<SimEnv>(LATENCY).await;
            let disk = &mut *self.disk(id).lock();
            for ((key, asked, end), answer) in answers {
                if leader(disk, key) == Some(asked)
                    && let Some(it) =
                        disk.replicas.get_mut(&key).filter(|it| it.log.end() == end.offset)
                {
                    disk.process.roles.follow(key, answer, &mut it.log);
                    it.synced = it.synced.min(it.log.end());
                }
            }
        }
    }
}

/// The fleet's leaders know a follower's process by a UUID, and Kafka's by its broker epoch.
const fn registration(broker_epoch: i64) -> Uuid {
    Uuid::from_u64_pair(0, broker_epoch.cast_unsigned())
}

/// The inverse of [`registration`].
pub(super) const fn broker_epoch(registration: Uuid) -> i64 {
    registration.as_u64_pair().1.cast_signed()
}
