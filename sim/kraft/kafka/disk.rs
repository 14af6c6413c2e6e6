//! The files and the memory of one broker.

use std::collections::{BTreeMap, BTreeSet};

use yakt_cluster::env::rt;
use yakt_controller::kafka::protocol::records::PartitionRecord;
use yakt_metadata::Uuid;
use yakt_sim_engine::world::env::SimEnv;

use super::capacity::Space;
use super::configs::Configs;
use super::estate::{Estate, Quirks};
use super::image::Image;
use super::release::Release;
use crate::fleet::log::Log;
use crate::fleet::partition::Roles;
use crate::fleet::wire::Key;

/// The directory of a replica whose broker has not chosen one.
pub(super) const UNASSIGNED: Uuid = Uuid::from_u128(1);

/// The number of brokers.
pub(super) const BROKERS: i32 = 4;

#[derive(Debug)]
pub(super) struct Disk {
    pub(super) id: i32,
    pub(super) release: Release,
    pub(super) estate: Estate,
    pub(super) quirks: Quirks,
    pub(super) image: Image,
    /// The offset after the records in `image`.
    pub(super) applied: i64,
    pub(super) configs: Configs,
    /// Brokers with an even id have two.
    pub(super) directories: Vec<Uuid>,
    pub(super) replicas: BTreeMap<Key, Replica>,
    /// The free bytes of the directories whose volumes other files have filled.
    pub(super) free: BTreeMap<Uuid, u64>,
    /// `None` if its volumes are too large to fill up.
    pub(super) space: Option<Space>,
    /// The broker epoch that a clean stop has left in every directory.
    pub(super) clean_epoch: Option<i64>,
    /// Whether its metadata has records that a restore or an import has lost.
    pub(super) is_outdated: bool,
    pub(super) process: Process,
}

/// A message is the virtual time of its arrival.
#[derive(Debug)]
pub(super) struct Replica {
    pub(super) log: Log,
    pub(super) directory: Uuid,
    /// The end of the log at the last clean stop. Kafka leaves the rest to the kernel.
    pub(super) synced: usize,
    /// The bytes of its [old data](super::space).
    pub(super) old: u64,
    /// The last epoch in which it has begun to lead, and the end of its log then.
    pub(super) led: Option<(u32, usize)>,
    /// Whether no plan could know its volume. That volume grows by its size.
    pub(super) is_unforeseen: bool,
}

impl Replica {
    pub(super) fn empty(directory: Uuid) -> Self {
        Self { log: Log::default(), directory, synced: 0, old: 0, led: None, is_unforeseen: false }
    }
}

#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(super) struct Process {
    pub(super) broker_epoch: Option<i64>,
    /// Whether it has read its own registration. Until then, the metadata only cuts its logs.
    pub(super) is_serving: bool,
    pub(super) roles: Roles,
    /// The partitions that it still leads, because it has missed their move in a snapshot.
    pub(super) missed: BTreeSet<Key>,
    pub(super) needs_restart: bool,
    /// The part of `missed` for which nodes asked for a restart, before those nodes were lost.
    pub(super) missed_before_loss: BTreeSet<Key>,
    pub(super) failed: Option<Uuid>,
    pub(super) cordoned: Vec<Uuid>,
    pub(super) wants_to_stop: bool,
    pub(super) is_paused: bool,
    /// Whether it is cut off from the other brokers.
    pub(super) is_alone: bool,
    /// The time of its last heartbeat that found it unfenced, in milliseconds.
    pub(super) unfenced: Option<i64>,
    /// The number of snapshots that had passed between nodes when it was last up to date.
    pub(super) installs: Option<u64>,
    /// The virtual time since which nothing has hindered the nodes' questions to it.
    pub(super) reachable: Option<u64>,
}

/// A random number below `bound`.
pub(super) fn below(bound: usize) -> usize {
    usize::try_from(rt::random::<SimEnv>() % bound as u64).expect("it is below a usize")
}

/// The part of `record` that a leader of the fleet reads.
pub(super) fn released(record: &PartitionRecord) -> yakt_metadata::PartitionRecord {
    fn number<T: TryFrom<u32, Error: std::fmt::Debug>>(number: i32) -> T {
        number.cast_unsigned().try_into().expect("ids and epochs are not negative")
    }
    yakt_metadata::PartitionRecord {
        partition_id: number(record.index),
        topic: record.topic,
        replicas: record.replicas.iter().copied().map(number).collect(),
        isr: record.isr.iter().copied().map(number).collect(),
        removing: Vec::new(),
        adding: Vec::new(),
        leader: None,
        partition_epoch: number(record.partition_epoch),
        leader_epoch: number(record.leader_epoch),
        recovering: record.recovery_state != 0,
        eligible_leader_replicas: Vec::new(),
        last_known_leader: None,
        below_min_isr: false,
    }
}

/// The directory that the metadata names for the replica on broker `id`.
pub(super) fn stated_directory(record: &PartitionRecord, id: i32) -> Option<Uuid> {
    record.directories.get(record.replicas.iter().position(|it| *it == id)?).copied()
}

impl Disk {
    pub(super) fn new(id: i32, release: Release, estate: Estate) -> Self {
        let directory = |number| Uuid::from_u64_pair(id.unsigned_abs().into(), number);
        Self {
            id,
            release,
            estate,
            quirks: Quirks::default(),
            image: Image::default(),
            applied: 0,
            configs: Configs::default(),
            directories: (0..=u64::from(id % 2 == 0)).map(directory).collect(),
            replicas: BTreeMap::new(),
            free: BTreeMap::new(),
            space: None,
            clean_epoch: None,
            is_outdated: false,
            process: Process::default(),
        }
    }

    /// Whether its metadata shows the registration of this process.
    pub(super) fn is_registered(&self) -> bool {
        self.image
            .brokers
            .get(&self.id)
            .is_some_and(|it| Some(it.broker_epoch) == self.process.broker_epoch)
    }

    pub(super) fn stop_cleanly(&mut self) {
        self.replicas.values_mut().for_each(|it| it.synced = it.log.end());
        self.clean_epoch = self.process.broker_epoch.filter(|_| self.process.failed.is_none());
    }

    /// Moves the folders of all replicas to the first directory. If they are there, it takes the last.
    pub(super) fn move_folders(&mut self) {
        let are_first = self.replicas.values().all(|it| it.directory == self.directories[0]);
        let target = self.directories[if are_first { self.directories.len() - 1 } else { 0 }];
        // The operator has made room for them.
        let moved = self.replicas.values().filter(|it| it.directory != target).map(|it| it.old);
        if let Some(space) = self.space.as_mut().filter(|it| it.volumes.len() > 1) {
            let place = space.place_of(&target, &self.directories);
            space.volumes[place].capacity += moved.sum::<u64>();
        }
        for it in self.replicas.values_mut() {
            it.is_unforeseen |= it.directory != target;
            it.directory = target;
        }
    }
}
