//! The form of a partition in memory. It is small, because a cluster may have a million partitions.
//!
//! A [`PartitionRecord`] has four lists on the heap and two UUIDs. A [`Row`] stores the topic's
//! number instead of its UUID. In the common case, it stores the replicas in an inline array, and
//! the leader as a position in that array. A reader gets a record that is built from the row.

use std::num::NonZeroU8;
use std::ops::Deref;
use std::sync::Arc;

use yakt_base::machine::Timestamp;

use crate::state::topics::TopicNumber;
use crate::{BrokerId, LeaderEpoch, PartitionEpoch, PartitionId, PartitionRecord, Stamped, Uuid};

/// A partition.
#[derive(Clone, Debug)]
pub struct Row {
    topic: TopicNumber,
    partition_id: PartitionId,
    stamp: Timestamp,
    partition_epoch: PartitionEpoch,
    leader_epoch: LeaderEpoch,
    packed: PackedReplicas,
}

/// Largest number of replicas that `PackedReplicas::Usual` stores inline.
const USUAL_REPLICAS_MAX: usize = 5;

#[derive(Clone, Debug)]
enum PackedReplicas {
    /// At most [`USUAL_REPLICAS_MAX`] replicas, an ISR in the same order, no reassignment, no
    /// recovery and no eligible leaders.
    Usual {
        /// The number of `ids` in use.
        replicas: u8,
        /// One bit for each replica. The lowest bit belongs to the first replica.
        in_sync: u8,
        /// The leader's position among the replicas, counted from one.
        leader: Option<NonZeroU8>,
        ids: [BrokerId; USUAL_REPLICAS_MAX],
    },
    Unusual(Arc<Replicas>),
}

/// The replicas of a partition, and their roles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Replicas {
    /// All replicas, the preferred leader first.
    pub(crate) all: Vec<BrokerId>,
    pub(crate) isr: Vec<BrokerId>,
    /// The replicas that a reassignment removes.
    pub(crate) removing: Vec<BrokerId>,
    /// The replicas that a reassignment adds.
    pub(crate) adding: Vec<BrokerId>,
    pub(crate) leader: Option<BrokerId>,
    /// The eligible leader replicas, by id. They have left the ISR, but have every committed message.
    pub(crate) elr: Vec<BrokerId>,
    /// The last leader, while there is none.
    pub(crate) last_leader: Option<BrokerId>,
    /// See [`PartitionRecord::recovering`].
    pub(crate) recovering: bool,
}

/// Like [`Replicas`], but borrowed from a row.
pub struct Lists<'a> {
    pub all: &'a [BrokerId],
    pub isr: Isr<'a>,
    pub removing: &'a [BrokerId],
    pub adding: &'a [BrokerId],
    pub elr: &'a [BrokerId],
    pub last_leader: Option<BrokerId>,
    pub leader: Option<BrokerId>,
    pub recovering: bool,
}

/// The replicas in sync.
pub enum Isr<'a> {
    /// An array and the number of ids in use.
    Few([BrokerId; USUAL_REPLICAS_MAX], usize),
    Listed(&'a [BrokerId]),
}

impl<'a> Isr<'a> {
    /// The `replicas` whose bits are set in `in_sync`.
    #[inline]
    fn of(replicas: &'a [BrokerId], in_sync: u8) -> Self {
        // Usually all replicas are in sync, and no copy is needed.
        if in_sync == bit(replicas.len()) - 1 {
            return Self::Listed(replicas);
        }
        let (mut isr, mut count) = ([BrokerId::MIN; USUAL_REPLICAS_MAX], 0);
        for (place, id) in replicas.iter().enumerate() {
            if in_sync & bit(place) != 0 {
                isr[count] = *id;
                count += 1;
            }
        }
        Self::Few(isr, count)
    }
}

impl Deref for Isr<'_> {
    type Target = [BrokerId];

    fn deref(&self) -> &[BrokerId] {
        match self {
            Self::Few(ids, count) => &ids[..*count],
            Self::Listed(ids) => ids,
        }
    }
}

impl Lists<'_> {
    /// The lists of a partition that does not exist.
    pub(crate) const NONE: Lists<'static> = Lists {
        all: &[],
        isr: Isr::Listed(&[]),
        removing: &[],
        adding: &[],
        elr: &[],
        last_leader: None,
        leader: None,
        recovering: false,
    };

    pub(crate) const fn is_reassigned(&self) -> bool {
        !self.removing.is_empty() || !self.adding.is_empty()
    }

    pub const fn has_eligible(&self) -> bool {
        !self.elr.is_empty() || self.last_leader.is_some()
    }

    /// Whether these are the lists of `replicas`.
    pub(crate) fn are(&self, replicas: &Replicas) -> bool {
        let Replicas { all, isr, removing, adding, leader, elr, last_leader, recovering } =
            replicas;
        (self.leader, self.last_leader, self.recovering) == (*leader, *last_leader, *recovering)
            && self.elr == elr
            && self.all == all
            && *self.isr == **isr
            && self.removing == removing
            && self.adding == adding
    }

    pub(crate) fn to_replicas(&self) -> Replicas {
        Replicas {
            all: self.all.to_vec(),
            isr: self.isr.to_vec(),
            removing: self.removing.to_vec(),
            adding: self.adding.to_vec(),
            elr: self.elr.to_vec(),
            last_leader: self.last_leader,
            leader: self.leader,
            recovering: self.recovering,
        }
    }
}

impl Replicas {
    fn lists(&self) -> Lists<'_> {
        let Self { all, isr, removing, adding, elr, .. } = self;
        let Self { leader, last_leader, recovering, .. } = *self;
        Lists { all, isr: Isr::Listed(isr), removing, adding, elr, last_leader, leader, recovering }
    }
}

impl Row {
    /// The partition that `record` describes. `leader` is the leader's broker id, because the
    /// record has only its UUID.
    pub(crate) fn of(
        topic: TopicNumber,
        leader: Option<BrokerId>,
        record: &Stamped<PartitionRecord>,
    ) -> Self {
        let PartitionRecord { replicas: all, isr, removing, adding, .. } = &record.fields;
        let recovering = record.fields.recovering;
        let lists = Lists {
            all,
            isr: Isr::Listed(isr),
            removing,
            adding,
            leader,
            recovering,
            ..Lists::NONE
        };
        Self {
            topic,
            partition_id: record.fields.partition_id,
            stamp: record.timestamp,
            partition_epoch: record.fields.partition_epoch,
            leader_epoch: record.fields.leader_epoch,
            packed: PackedReplicas::new(&lists),
        }
    }

    /// The record of this partition, as polls, watches and replies have it.
    pub(crate) fn to_record(&self, topic: Uuid, leader: Option<Uuid>) -> Stamped<PartitionRecord> {
        let Replicas { all: replicas, isr, removing, adding, recovering, .. } =
            self.lists().to_replicas();
        let Self { partition_id, partition_epoch, leader_epoch, .. } = *self;
        let fields = PartitionRecord {
            partition_id,
            topic,
            replicas,
            isr,
            removing,
            adding,
            leader,
            partition_epoch,
            leader_epoch,
            recovering,
            eligible_leader_replicas: Vec::new(),
            last_known_leader: None,
            below_min_isr: false,
        };
        Stamped { timestamp: self.stamp, fields }
    }

    /// A new partition, created at `stamp`. Both of its epochs are zero.
    pub(crate) fn new(
        topic: TopicNumber,
        partition_id: PartitionId,
        stamp: Timestamp,
        replicas: &Replicas,
    ) -> Self {
        Self {
            topic,
            partition_id,
            stamp,
            partition_epoch: PartitionEpoch::ZERO,
            leader_epoch: LeaderEpoch::ZERO,
            packed: PackedReplicas::new(&replicas.lists()),
        }
    }

    /// This partition after a change at `stamp`. Every change increments the partition epoch.
    pub(crate) fn changed(
        &self,
        stamp: Timestamp,
        leader_epoch: LeaderEpoch,
        replicas: &Replicas,
    ) -> Self {
        let partition_epoch = self.partition_epoch.next();
        let packed = PackedReplicas::new(&replicas.lists());
        Self { stamp, partition_epoch, leader_epoch, packed, ..*self }
    }

    /// Replaces the eligible leader replicas and the last known leader, and keeps the epochs.
    pub(crate) fn set_eligible(&mut self, elr: Vec<BrokerId>, last_leader: Option<BrokerId>) {
        let replicas = Replicas { elr, last_leader, ..self.lists().to_replicas() };
        self.packed = PackedReplicas::new(&replicas.lists());
    }

    pub(crate) fn with_epochs(
        self,
        (partition_epoch, leader_epoch): (PartitionEpoch, LeaderEpoch),
    ) -> Self {
        Self { partition_epoch, leader_epoch, ..self }
    }

    /// This partition at `stamp`, with both epochs `by` higher.
    pub(crate) fn with_epochs_raised(&self, stamp: Timestamp, by: u32) -> Self {
        let partition_epoch = self.partition_epoch.get().saturating_add(by).try_into();
        let leader_epoch = self.leader_epoch.get().saturating_add(by).try_into();
        Self {
            stamp,
            partition_epoch: partition_epoch.unwrap_or(PartitionEpoch::MAX),
            leader_epoch: leader_epoch.unwrap_or(LeaderEpoch::MAX),
            ..self.clone()
        }
    }

    pub(crate) const fn topic(&self) -> TopicNumber {
        self.topic
    }

    pub const fn partition_id(&self) -> PartitionId {
        self.partition_id
    }

    /// The stamp of its last change.
    pub const fn stamp(&self) -> Timestamp {
        self.stamp
    }

    pub const fn partition_epoch(&self) -> PartitionEpoch {
        self.partition_epoch
    }

    pub const fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    #[inline]
    pub fn lists(&self) -> Lists<'_> {
        match &self.packed {
            PackedReplicas::Usual { replicas, in_sync, leader, ids } => {
                let all = &ids[..usize::from(*replicas)];
                Lists {
                    all,
                    isr: Isr::of(all, *in_sync),
                    leader: leader.map(|place| ids[usize::from(place.get()) - 1]),
                    ..Lists::NONE
                }
            }
            PackedReplicas::Unusual(replicas) => replicas.lists(),
        }
    }
}

/// The `in_sync` bit of the replica at index `place`. `place` must be less than 8.
const fn bit(place: usize) -> u8 {
    1 << place
}

impl PackedReplicas {
    fn new(lists: &Lists<'_>) -> Self {
        Self::usual(lists).unwrap_or_else(|| Self::Unusual(Arc::new(lists.to_replicas())))
    }

    /// [`PackedReplicas::Usual`], if the partition fits into it.
    fn usual(lists: &Lists<'_>) -> Option<Self> {
        let Lists { all: replicas, isr, leader, recovering, .. } = lists;
        if lists.is_reassigned() || lists.has_eligible() || *recovering {
            return None;
        }
        let mut ids = [BrokerId::MIN; USUAL_REPLICAS_MAX];
        ids.get_mut(..replicas.len())?.copy_from_slice(replicas);
        let place = |id: &BrokerId| replicas.iter().position(|replica| replica == id);
        let mut in_sync = 0;
        for id in &**isr {
            let bit = bit(place(id)?);
            if bit <= in_sync {
                return None;
            }
            in_sync |= bit;
        }
        let leader = match leader {
            Some(id) => Some(u8::try_from(place(id)?).ok()?),
            None => None,
        };
        let leader = leader.and_then(|place| NonZeroU8::MIN.checked_add(place));
        Some(Self::Usual { replicas: u8::try_from(replicas.len()).ok()?, in_sync, leader, ids })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::Uuid;
    use crate::state::topics::Topics;

    fn id(id: u32) -> BrokerId {
        BrokerId::try_from(id).unwrap()
    }

    /// Some of `ids`, in some order.
    fn some_of(ids: Vec<BrokerId>) -> impl Strategy<Value = Vec<BrokerId>> {
        let all = 0..=ids.len();
        proptest::sample::subsequence(ids, all).prop_shuffle()
    }

    fn replicas() -> impl Strategy<Value = Replicas> {
        some_of((0..10).map(id).collect()).prop_flat_map(|all| {
            let in_order = proptest::sample::subsequence(all.clone(), 0..=all.len());
            let isr = prop_oneof![in_order, some_of(all.clone())];
            let few = prop_oneof![Just(Vec::new()), some_of(all.clone())];
            let leader = any::<proptest::sample::Index>();
            (Just(all), isr, few.clone(), few, any::<bool>(), any::<bool>(), leader).prop_map(
                |(all, isr, removing, adding, recovering, led, leader)| {
                    let leader = (led && !isr.is_empty()).then(|| *leader.get(&isr));
                    Replicas {
                        all,
                        isr,
                        removing,
                        adding,
                        leader,
                        recovering,
                        ..Replicas::default()
                    }
                },
            )
        })
    }

    #[test]
    fn a_row_is_small() {
        assert_eq!(size_of::<Option<Row>>(), 48);
    }

    proptest! {
            #[test]
            fn a_row_returns_the_replicas_of_its_record(replicas in replicas()) {
                let Replicas { all, isr, removing, adding, leader, recovering, .. } = replicas.clone();
                let fields = PartitionRecord {
                    partition_id: PartitionId::MAX,
                    topic: Uuid::nil(),
                    replicas: all,
                    isr,
                    removing,
                    adding,
                    leader: None,
                    partition_epoch: PartitionEpoch::MAX,
                    leader_epoch: LeaderEpoch::ZERO,
                    recovering,
    eligible_leader_replicas: Vec::new(), last_known_leader: None, below_min_isr: false,
    };
                let record = Stamped { timestamp: Timestamp::from_micros(7), fields };
                let row = Row::of(Topics::FIRST, leader, &record);
                prop_assert_eq!(row.lists().to_replicas(), replicas);
                prop_assert_eq!(row.partition_id(), PartitionId::MAX);
                prop_assert_eq!(row.partition_epoch(), PartitionEpoch::MAX);
            }
        }
}
