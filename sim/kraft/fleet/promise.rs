//! Tracks the promise to producers that acknowledged records are not lost.
//!
//! An acknowledged record is in the logs of all ISR members. So it survives as long as one of them
//! keeps its disk. If all members lose their disks, the next leader is not in sync, and earlier
//! records may be lost. The promise then *lapses* for all leader epochs so far, but holds again for
//! later epochs.
//!
//! A broker whose disk was lost stays a member until the cluster has fenced it. Then it leaves the
//! ISR, unless it is the last member. A member counts as lost until it leaves, or until it leads
//! with its new disk.

use std::collections::{BTreeMap, BTreeSet};

use yakt_metadata::{PartitionRecord, State, Uuid};

use super::wire::Key;

/// Follows the ISRs of all partitions, and the disks of their members.
#[derive(Debug, Default)]
pub(super) struct Promises {
    /// The log directories that were lost.
    lost: BTreeSet<Uuid>,
    isrs: BTreeMap<Key, Isr>,
    /// The last leader epoch whose records may be lost.
    lapsed: BTreeMap<Key, u32>,
}

#[derive(Debug)]
struct Isr {
    leader: Option<Uuid>,
    leader_epoch: u32,
    /// For each member, the log directory that it had when it entered the ISR.
    members: BTreeMap<u32, Uuid>,
}

impl Promises {
    /// Updates all ISRs from `state` after the cluster has applied a command.
    pub(super) fn applied(&mut self, state: &State) {
        let directory = |id: u32| {
            let broker = state.broker(&yakt_metadata::BrokerId::try_from(id).ok()?.into())?;
            broker.fields.log_dirs.first().copied()
        };
        for partition in state.partitions() {
            self.changed(&partition.fields, directory);
        }
    }

    /// Updates the tracked ISR of `partition`. `directory` returns the log directory of a broker's
    /// latest registration.
    fn changed(&mut self, partition: &PartitionRecord, directory: impl Fn(u32) -> Option<Uuid>) {
        let key = (partition.topic, partition.partition_id.get());
        let before = self.isrs.remove(&key);
        let begins = before.as_ref().is_none_or(|isr| isr.leader != partition.leader)
            && partition.leader.is_some();
        let member = |id: u32| {
            let entered = before.as_ref().and_then(|isr| isr.members.get(&id)).copied();
            // If a new leader is the only ISR member, its current disk now defines the partition's
            // log, even if that disk is empty.
            let is_alone = partition.isr.len() == 1;
            let entered = entered.filter(|_| !(begins && is_alone));
            Some((id, entered.or_else(|| directory(id))?))
        };
        let members = partition.isr.iter().filter_map(|id| member(id.get())).collect();
        let leader_epoch = partition.leader_epoch.get();
        self.isrs.insert(key, Isr { leader: partition.leader, leader_epoch, members });
        self.judge(key);
    }

    /// A broker lost the disk with this log directory.
    pub(super) fn disk_lost(&mut self, directory: Uuid) {
        self.lost.insert(directory);
        let keys: Vec<_> = self.isrs.keys().copied().collect();
        for key in keys {
            self.judge(key);
        }
    }

    /// Ends the promise for a partition if all ISR members have lost their disks.
    fn judge(&mut self, key: Key) {
        let Some(isr) = self.isrs.get(&key) else { return };
        if !isr.members.is_empty() && isr.members.values().all(|disk| self.lost.contains(disk)) {
            self.lapsed.insert(key, isr.leader_epoch);
        }
    }

    /// Whether a record that was acknowledged in this leader epoch must still exist.
    pub(super) fn holds(&self, key: Key, leader_epoch: u32) -> bool {
        self.lapsed.get(&key).is_none_or(|lapsed| leader_epoch > *lapsed)
    }

    /// Whether the promise lapsed for any partition.
    pub(super) fn any_lapsed(&self) -> bool {
        !self.lapsed.is_empty()
    }

    /// Whether any disk was lost.
    pub(super) fn any_lost(&self) -> bool {
        !self.lost.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use yakt_metadata::{LeaderEpoch, PartitionEpoch, PartitionId};

    use super::*;

    const KEY: Key = (Uuid::from_u128(9), 0);

    fn uuid(number: u32) -> Uuid {
        Uuid::from_u128(number.into())
    }

    /// Disk 1 of broker 2 is directory 21.
    fn disk(broker: u32, number: u32) -> Uuid {
        uuid(10 * broker + number)
    }

    struct History {
        promises: Promises,
        /// The number of each broker's registered disk.
        disks: BTreeMap<u32, u32>,
    }

    impl History {
        fn new() -> Self {
            let disks = [(1, 1), (2, 1), (3, 1)].into();
            Self { promises: Promises::default(), disks }
        }

        /// The partition has this leader, leader epoch and ISR.
        fn isr(mut self, leader: Option<u32>, epoch: u32, isr: &[u32]) -> Self {
            let id = |id: &u32| (*id).try_into().unwrap();
            let partition = PartitionRecord {
                partition_id: PartitionId::MIN,
                topic: KEY.0,
                replicas: [1, 2, 3].iter().map(id).collect(),
                isr: isr.iter().map(id).collect(),
                removing: vec![],
                adding: vec![],
                // Each registration has a different UUID.
                leader: leader.map(|leader| disk(leader, self.disks[&leader])),
                partition_epoch: PartitionEpoch::ZERO,
                leader_epoch: LeaderEpoch::try_from(epoch).unwrap(),
                recovering: false,
                eligible_leader_replicas: Vec::new(),
                last_known_leader: None,
                below_min_isr: false,
            };
            let disks = &self.disks;
            self.promises.changed(&partition, |id| Some(disk(id, disks[&id])));
            self
        }

        fn loses(mut self, broker: u32) -> Self {
            self.promises.disk_lost(disk(broker, self.disks[&broker]));
            self
        }

        /// The broker registers with a new disk.
        fn returns(mut self, broker: u32) -> Self {
            *self.disks.get_mut(&broker).unwrap() += 1;
            self
        }

        fn holds(&self, epoch: u32) -> bool {
            self.promises.holds(KEY, epoch)
        }
    }

    #[test]
    fn the_promise_holds_while_one_member_keeps_its_disk() {
        let lost = History::new().isr(Some(1), 0, &[1, 2, 3]).loses(1).loses(2);
        assert!(lost.holds(0));
        let moved = lost.isr(Some(3), 1, &[3]).returns(1).isr(Some(3), 1, &[1, 3]).loses(3);
        assert!(moved.holds(1), "broker 1 has copied the records");
        assert!(!moved.loses(1).holds(1));
    }

    #[test]
    fn the_promise_lapses_when_the_last_member_loses_its_disk() {
        let alone = History::new().isr(Some(1), 0, &[1, 2]).isr(Some(1), 0, &[1]);
        assert!(alone.holds(0));
        let lost = alone.loses(1);
        assert!(!lost.holds(0));
        // The broker returns as the last member, and leads with an empty log.
        let back = lost.isr(None, 1, &[1]).returns(1).isr(None, 1, &[1]).isr(Some(1), 2, &[1]);
        assert!(!back.holds(1) && back.holds(2));
    }

    #[test]
    fn a_member_that_lost_its_disk_counts_as_lost_until_it_leaves() {
        let lost = History::new().isr(Some(1), 0, &[1, 2]).loses(2);
        // The leader shuts down cleanly before broker 2 is fenced. So only broker 2 remains.
        assert!(lost.holds(0));
        assert!(!lost.isr(None, 1, &[2]).holds(0));
        let left = History::new().isr(Some(1), 0, &[1, 2]).loses(2).isr(Some(1), 0, &[1]);
        assert!(left.returns(2).isr(Some(1), 0, &[1, 2]).isr(Some(2), 1, &[2]).holds(0));
    }
}
