//! One broker's report of its disks, and the limits for their use.
//!
//! The limits leave gaps between them, so that no job undoes the work of another one. Take a disk
//! of 100 GB. At 85 GB it is nearly full, and healing takes it down to 75 GB. That job fills other
//! disks only to 80 GB, so it causes no further job. A drain may fill a disk to 90 GB. If the disk
//! grows meanwhile, the copy goes on unless it would end above 95 GB.

use std::collections::BTreeMap;
use std::time::Duration;

use yakt_base::machine::Timestamp;
use yakt_metadata::{PartitionKey, Uuid};

/// A relief aims at this use of a volume, in percent.
pub(super) const RELIEVED_PERCENT: u64 = 75;

/// A relief moves nothing off a volume up to this use. Optional copies fill none above it.
pub(super) const ROOMY_PERCENT: u64 = 80;

/// From this use on, a volume is nearly full.
const NEARLY_FULL_PERCENT: u64 = 85;

/// No copy begins that would fill a volume above this use, because partitions grow meanwhile.
pub(super) const PLANNED_PERCENT: u64 = 90;

/// A copy is given up if it would fill a volume above this use.
pub(super) const TOLERATED_PERCENT: u64 = 95;

const _: () = assert!(
    RELIEVED_PERCENT < ROOMY_PERCENT
        && ROOMY_PERCENT < NEARLY_FULL_PERCENT
        && NEARLY_FULL_PERCENT < PLANNED_PERCENT
        && PLANNED_PERCENT < TOLERATED_PERCENT
);

/// A broker deletes the files of a replica after `file.delete.delay.ms`, one minute by default.
const DELETION_MAX: Duration = Duration::from_mins(2);

/// The file system of one or more log directories.
#[derive(Debug, Default)]
pub(crate) struct Volume {
    pub(crate) paths: Vec<String>,
    /// 0 if the broker does not know it.
    pub(crate) total: u64,
    pub(crate) usable: u64,
    /// The bytes of the reported replicas.
    logs: u64,
    /// The bytes of replicas that are gone, and whose files the broker has yet to delete.
    deleting: u64,
    /// Whether one of its directories is not cordoned.
    is_open: bool,
}

impl Volume {
    pub(crate) fn new(path: String, total: u64, usable: u64, logs: u64, is_open: bool) -> Self {
        Self { paths: vec![path], total, usable: usable.min(total), logs, deleting: 0, is_open }
    }

    pub(super) const fn part(&self, percent: u64) -> u64 {
        self.total / 100 * percent
    }

    /// The bytes that it can take before its use exceeds `percent`.
    pub(super) const fn room(&self, percent: u64) -> u64 {
        self.usable.saturating_sub(self.part(100 - percent))
    }

    pub(crate) fn used_percent(&self) -> u64 {
        let percent = (u128::from(self.total - self.usable) * 100).checked_div(self.total.into());
        percent.and_then(|it| it.try_into().ok()).unwrap_or(0)
    }

    pub(crate) fn is_nearly_full(&self) -> bool {
        self.used_percent() >= NEARLY_FULL_PERCENT
    }

    pub(crate) fn is_roomy(&self) -> bool {
        self.used_percent() < ROOMY_PERCENT
    }

    /// The bytes of files that are no replicas, and that will stay.
    pub(super) const fn foreign(&self) -> u64 {
        (self.total - self.usable).saturating_sub(self.logs.saturating_add(self.deleting))
    }

    /// A broker does not name the file system of a directory, so equal numbers must tell.
    fn is_shared_with(&self, other: &Self) -> bool {
        self.total == other.total
            && self.usable.abs_diff(other.usable) <= self.total / 1_000
            && self.logs.saturating_add(other.logs) <= self.total - self.usable.min(other.usable)
    }
}

/// A replica that is not empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StoredReplica {
    pub(crate) partition: u32,
    /// Its place in [`Disks::volumes`].
    pub(crate) volume: u32,
    pub(crate) bytes: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Disks {
    /// The cluster time before the question.
    pub(crate) asked: Timestamp,
    pub(crate) volumes: Vec<Volume>,
    /// The paths of the failed directories.
    pub(crate) failed: Vec<String>,
    /// The bytes that moves between its own directories will still write.
    pub(crate) reserved: u64,
    /// The replicas of each topic, in order.
    pub(crate) replicas: BTreeMap<Uuid, Vec<StoredReplica>>,
    /// The time since a replica last vanished from the reports.
    since_deletion: Duration,
}

impl Disks {
    pub(crate) fn new(asked: Timestamp) -> Self {
        Self { asked, ..Self::default() }
    }

    /// Adds the volume of one directory, and returns its place.
    pub(crate) fn add(&mut self, new: Volume) -> u32 {
        let place = self.volumes.iter().position(|it| it.is_shared_with(&new));
        let place = place.unwrap_or(self.volumes.len());
        match self.volumes.get_mut(place) {
            None => self.volumes.push(new),
            Some(known) => {
                known.paths.extend(new.paths);
                known.usable = known.usable.min(new.usable);
                known.logs += new.logs;
                known.is_open |= new.is_open;
            }
        }
        place.try_into().unwrap_or(u32::MAX)
    }

    fn replica(&self, topic: &Uuid, partition: u32) -> Option<&StoredReplica> {
        let all = self.replicas.get(topic)?;
        all.get(all.binary_search_by_key(&partition, |it| it.partition).ok()?)
    }

    pub(crate) fn size(&self, topic: &Uuid, partition: u32) -> u64 {
        self.replica(topic, partition).map_or(0, |it| it.bytes)
    }

    /// The place of a replica's volume. `None` if the replica is empty.
    pub(super) fn volume_of(&self, (topic, id): &PartitionKey) -> Option<usize> {
        self.replica(topic, id.get()).map(|it| it.volume as usize)
    }

    /// Whether the replica with this `place` is on the volume `at`, or may be created there.
    pub(super) fn may_hold(&self, at: usize, place: Option<usize>) -> bool {
        place.map_or(self.volumes[at].is_open, |place| place == at)
    }

    /// The broker chooses a directory regardless of its space. So all new replicas together must fit
    /// into the fullest one.
    pub(super) fn room(&self, percent: u64) -> u64 {
        let open = self.volumes.iter().filter(|it| it.is_open);
        open.map(|it| it.room(percent)).min().unwrap_or(0).saturating_sub(self.reserved)
    }

    /// The bytes that its replicas could take in all.
    pub(super) fn capacity(&self) -> u64 {
        let of = |it: &Volume| if it.is_open { it.total - it.foreign() } else { it.logs };
        self.volumes.iter().map(of).fold(0, u64::saturating_add)
    }

    /// Notes the replicas that have vanished since the report `before`, which is `age` older. Their
    /// files would otherwise look like those of another program, and a plan would move too much.
    pub(super) fn follow(&mut self, before: &Self, age: Duration) {
        let mut gone = vec![0_u64; before.volumes.len()];
        for (topic, all) in &before.replicas {
            for old in all.iter().filter(|it| self.replica(topic, it.partition).is_none()) {
                let sum = &mut gone[old.volume as usize];
                *sum = sum.saturating_add(old.bytes);
            }
        }
        if gone.iter().all(|bytes| *bytes == 0) {
            self.since_deletion = before.since_deletion + age;
        }
        let olds = before.volumes.iter().zip(gone).filter(|_| self.since_deletion < DELETION_MAX);
        for (old, gone) in olds {
            if let Some(new) = self.volumes.iter_mut().find(|it| it.paths == old.paths) {
                let grown = new.foreign().saturating_sub(old.foreign());
                new.deleting = grown.min(old.deleting.saturating_add(gone));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(usable: u64, logs: &[u64]) -> Disks {
        let mut disks = Disks::default();
        let volume = disks.add(Volume::new("/a".into(), 1_000, usable, logs.iter().sum(), true));
        let all = logs.iter().zip(0..).map(|(&bytes, partition)| StoredReplica {
            partition,
            volume,
            bytes,
        });
        disks.replicas.insert(Uuid::nil(), all.collect());
        disks
    }

    #[test]
    fn files_that_await_their_deletion_take_no_capacity() {
        let mut last = report(100, &[200, 600]);
        for (usable, seconds, capacity) in
            [(100, 2, 900), (100, 60, 900), (700, 2, 900), (600, 2, 800)]
        {
            let mut next = report(usable, &[200]);
            next.follow(&last, Duration::from_secs(seconds));
            assert_eq!(next.capacity(), capacity, "{usable} after {seconds} s");
            last = next;
        }
    }

    #[test]
    fn files_that_are_never_deleted_count_in_the_end() {
        let (mut first, mut second) = (report(100, &[200]), report(100, &[200]));
        first.follow(&report(100, &[200, 600]), Duration::ZERO);
        second.follow(&first, DELETION_MAX);
        assert_eq!((first.capacity(), second.capacity()), (900, 300));
    }

    #[test]
    fn directories_share_a_volume_only_if_it_can_hold_both() {
        for (usable, capacity) in [(200, 1_000), (600, 2_000)] {
            let mut disks = Disks::default();
            for path in ["/a", "/b"] {
                disks.add(Volume::new(path.into(), 1_000, usable, 400, true));
            }
            assert_eq!(disks.capacity(), capacity);
        }
    }
}
