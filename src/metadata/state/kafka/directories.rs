//! The log directory of each replica (KIP-858).
//!
//! Most brokers have one directory. So each broker id has a *home*, the directory that its first
//! registration gave to new replicas, and only the replicas outside it take memory.

use std::sync::Arc;

use imbl::OrdMap;

use crate::state::{Brokers, Partitions, Row, TopicNumber};
use crate::{BrokerId, PartitionId, RegisterBrokerRecord, Uuid};

/// Kafka's id for a replica whose broker has not named a directory yet.
const UNASSIGNED: Uuid = Uuid::from_u128(1);

/// Whether `directory` says that the real one is not known yet. Kafka counts it as working.
pub(super) fn is_unknown(directory: Uuid) -> bool {
    directory <= UNASSIGNED
}

/// The directory of a new replica. A broker with several directories chooses by itself.
fn default_of(broker: &RegisterBrokerRecord) -> Uuid {
    if let [only] = broker.log_dirs[..] { only } else { UNASSIGNED }
}

type Replica = (PartitionId, BrokerId);

/// The form of [`Directories`] in a snapshot.
pub(super) type WrittenDirectories =
    (Vec<(BrokerId, Uuid)>, Vec<(TopicNumber, Vec<(Replica, Uuid)>)>);

#[derive(Clone, Debug, Default)]
pub(crate) struct Directories {
    /// A home never changes, so kept records need not copy it.
    homes: OrdMap<BrokerId, Uuid>,
    /// The replicas outside their brokers' homes. No inner map is empty.
    moved: OrdMap<TopicNumber, OrdMap<Replica, Uuid>>,
    /// The number of replicas in `moved`.
    moved_count: usize,
}

impl Directories {
    pub(super) fn written(&self) -> WrittenDirectories {
        let moved = self.moved.clone().into_iter();
        let moved = moved.map(|(topic, replicas)| (topic, replicas.into_iter().collect()));
        (self.homes.clone().into_iter().collect(), moved.collect())
    }

    pub(super) fn restore((homes, moved): WrittenDirectories) -> Self {
        let moved: OrdMap<_, OrdMap<_, _>> =
            moved.into_iter().map(|(topic, replicas)| (topic, OrdMap::from(replicas))).collect();
        let moved_count = moved.values().map(OrdMap::len).sum();
        Self { homes: homes.into_iter().collect(), moved, moved_count }
    }

    /// Gives a broker id its home, unless it has one.
    pub(super) fn note_broker(&mut self, broker: &RegisterBrokerRecord) {
        self.homes.entry(broker.broker_id).or_insert_with(|| default_of(broker));
    }

    /// Gives a home to the brokers from before Kafka mode. Their replicas have no known directory.
    pub(super) fn adopt(&mut self, brokers: &Brokers) {
        self.homes.extend(brokers.by_id().keys().map(|id| (*id, UNASSIGNED)));
    }

    pub(crate) fn home(&self, broker: BrokerId) -> Uuid {
        self.homes.get(&broker).copied().unwrap_or(UNASSIGNED)
    }

    pub(crate) const fn moved_count(&self) -> usize {
        self.moved_count
    }

    pub(crate) fn of(&self, row: &Row, broker: BrokerId) -> Uuid {
        let moved = self.moved.get(&row.topic());
        let moved = moved.and_then(|moved| moved.get(&(row.partition_id(), broker)));
        moved.copied().unwrap_or_else(|| self.home(broker))
    }

    /// The directories of a partition's replicas, unless all of them are certainly at home.
    pub(crate) fn moved(&self, row: &Row) -> Option<Arc<[Uuid]>> {
        let all = || row.lists().all.iter().map(|id| self.of(row, *id)).collect();
        self.moved.contains_key(&row.topic()).then(all)
    }

    pub(super) fn set(&mut self, row: &Row, broker: BrokerId, directory: Uuid) {
        if self.of(row, broker) == directory {
            return;
        }
        let (replica, home) = ((row.partition_id(), broker), self.home(broker));
        let moved = self.moved.entry(row.topic()).or_default();
        self.moved_count -= moved.len();
        if directory == home {
            moved.remove(&replica);
        } else {
            moved.insert(replica, directory);
        }
        self.moved_count += moved.len();
        if moved.is_empty() {
            self.moved.remove(&row.topic());
        }
    }

    /// Follows a partition whose replicas were `before`, and are now those of `row`.
    pub(super) fn change(&mut self, row: &Row, before: &[BrokerId], brokers: &Brokers) {
        let after = row.lists().all;
        for id in before.iter().filter(|id| !after.contains(id)) {
            self.set(row, *id, self.home(*id));
        }
        for id in after.iter().filter(|id| !before.contains(id)) {
            let broker = brokers.latest(*id);
            self.set(row, *id, broker.map_or(UNASSIGNED, |broker| default_of(&broker.fields)));
        }
    }

    pub(super) fn remove_topic(&mut self, topic: TopicNumber) {
        self.moved_count -= self.moved.remove(&topic).map_or(0, |moved| moved.len());
    }

    /// Checks that only existing replicas have an entry, and that none of them is at home.
    pub(in crate::state) fn check(&self, partitions: &Partitions) -> Result<(), String> {
        for (topic, moved) in &self.moved {
            let is_valid = |(&(id, broker), directory): (&Replica, &Uuid)| {
                let row = partitions.slot(*topic, id).map(|slot| partitions.row(slot));
                row.is_some_and(|row| row.lists().all.contains(&broker))
                    && *directory != self.home(broker)
            };
            if moved.is_empty() || !moved.iter().all(is_valid) {
                return Err(format!("the directories of {topic:?} do not match its replicas"));
            }
        }
        Ok(())
    }
}
