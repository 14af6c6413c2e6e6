//! Disks that can fill up, for the scenario `healing`. The directories of a broker share a volume,
//! or each has its own.
//!
//! Messages are too few to fill a disk. So a replica also has *old data*: a number of bytes that a
//! follower must copy, a little with each fetch, before it gets messages. Partitions and other files
//! grow, but only while every replica that the metadata has assigned would still fit. So only a
//! move can make a disk overflow.

use parking_lot::Mutex;
use yakt_sim_engine::check::nanos;

use super::capacity::{MESSAGE_BYTES, Usage};
use super::disk::Disk;
use crate::fleet::wire::Key;

/// The unit of sizes. The smallest disk has 100 of them, and a partition up to 12.
pub(super) const UNIT: u64 = 500 * MESSAGE_BYTES;

/// The bytes that a broker copies with one round of fetches.
pub(super) const FETCH_BYTES: u64 = UNIT / 2;

/// Nothing grows beyond this use of a disk, in percent.
pub(super) const GROWN_PERCENT: u64 = 95;

/// The manual calls a volume nearly full from this use on, in percent.
pub(super) const FULL_PERCENT: u64 = 85;

/// By the manual, healing fills no volume beyond this use, in percent.
pub(super) const ROOMY_PERCENT: u64 = 80;

/// A node has a report of a broker that has been reachable for this time, in nanoseconds.
const ANSWER_NANOS: u64 = 25_000_000_000;

impl Disk {
    /// The place of the volume that has the replica of `key`.
    pub(super) fn volume_of(&self, key: Key) -> Option<usize> {
        let replica = self.replicas.get(&key)?;
        Some(self.space.as_ref()?.place_of(&replica.directory, &self.directories))
    }

    /// The use of each volume that can fill up.
    pub(super) fn usage(&self) -> Vec<Usage> {
        let volumes = self.space.iter().flat_map(|it| &it.volumes).enumerate();
        let all = volumes.map(|(place, volume)| {
            let trash = volume.trash.iter().filter(|it| it.0 > nanos()).map(|it| it.1);
            let own = self.replicas.keys().filter(|key| self.volume_of(**key) == Some(place));
            let used = volume.foreign + trash.chain(own.map(|key| self.bytes(*key))).sum::<u64>();
            Usage { used, capacity: volume.capacity }
        });
        all.collect()
    }

    /// The broker tells a node about its volumes.
    pub(super) fn note_report(&mut self) {
        let (usage, Self { space: Some(space), directories, process, .. }) = (self.usage(), self)
        else {
            return;
        };
        let working = directories.iter().filter(|it| Some(**it) != process.failed);
        let most = working.map(|it| usage[space.place_of(it, directories)].percent(0)).max();
        let if_told = |is_so: bool, before: Option<u64>| is_so.then(nanos).or(before);
        space.told_full = if_told(most >= Some(FULL_PERCENT), space.told_full);
        space.told_roomy = if_told(most < Some(ROOMY_PERCENT), space.told_roomy);
        let is_closed = process.failed.is_some() || !process.cordoned.is_empty();
        space.told_closed = if_told(is_closed, space.told_closed);
    }

    /// Copies some of the `old` data of a leader, within the `budget` of this round. Returns whether
    /// the replica had all of it.
    pub(super) fn copy_old(
        &mut self,
        key: Key,
        old: u64,
        budget: &mut u64,
    ) -> Result<bool, String> {
        let place = self.volume_of(key).unwrap_or(0);
        let Some(replica) = self.replicas.get_mut(&key) else { return Ok(true) };
        let lacking = old.saturating_sub(replica.old);
        if let Some(space) = self.space.as_mut().filter(|it| it.volumes.len() > 1)
            && std::mem::take(&mut replica.is_unforeseen)
        {
            space.volumes[place].capacity += lacking;
        }
        let copied = match &self.space {
            None => lacking,
            Some(space) if space.is_stalled => 0,
            Some(_) => lacking.min(*budget),
        };
        (replica.old, *budget) = (old - lacking + copied, budget.saturating_sub(copied));
        if copied > 0 && self.usage().get(place).is_some_and(|it| it.used > it.capacity) {
            let Self { id, space, .. } = self;
            return Err(format!("disks: broker {id} has no space left for {key:?}\n{space:?}"));
        }
        Ok(lacking == 0)
    }

    /// Whether nothing has kept the nodes from having a report.
    pub(super) fn has_answered(&self) -> bool {
        self.process.reachable.is_some_and(|since| nanos() > since + ANSWER_NANOS)
    }
}

/// The largest copy of a partition.
pub(super) fn size(disks: &[Mutex<Disk>], key: Key) -> u64 {
    disks.iter().map(|it| it.lock().bytes(key)).max().unwrap_or(0)
}

/// The use of each volume of `disk`, once its replicas of these partitions are complete. A replica
/// without a folder may get one on any volume.
pub(super) fn committed(
    disks: &[Mutex<Disk>],
    disk: &Mutex<Disk>,
    own: impl Iterator<Item = Key>,
) -> Vec<Usage> {
    let full: Vec<_> = own.map(|key| (key, size(disks, key))).collect();
    let disk = disk.lock();
    let mut all = disk.usage();
    for (place, usage) in all.iter_mut().enumerate() {
        let own = full.iter().filter(|it| disk.volume_of(it.0).is_none_or(|it| it == place));
        usage.used += own.map(|(key, size)| size - disk.bytes(*key)).sum::<u64>();
    }
    all
}

#[cfg(test)]
mod tests {
    use yakt_metadata::Uuid;

    use super::super::capacity::Space;
    use super::super::disk::Replica;
    use super::super::estate::Estate;
    use super::super::release::Release;
    use super::*;

    #[test]
    fn a_copy_that_overflows_its_own_volume_is_caught() {
        let (mut disk, key) = (Disk::new(2, Release::NEWEST, Estate::PLAIN), (Uuid::max(), 0));
        let space = disk.space.insert(Space::of(2));
        (space.volumes[0].capacity, space.volumes[1].capacity) = (1_000, 10);
        disk.replicas.insert(key, Replica::empty(disk.directories[1]));
        assert_eq!(disk.copy_old(key, 20, &mut 10), Ok(false));
        assert!(disk.copy_old(key, 20, &mut 1).is_err());
    }
}
