//! Commands about partitions.

use serde::{Deserialize, Serialize};

use crate::{BrokerId, BrokerRef, LeaderEpoch, PartitionEpoch, PartitionId, RecordOffset, Uuid};

/// Creates one partition of a topic, with the replicas that the sender chose.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreatePartition {
    pub topic: Uuid,
    pub partition_id: PartitionId,
    /// The brokers that store the partition, the preferred leader first. The list may be empty.
    pub replicas: Vec<BrokerRef>,
    /// The replicas that are in sync. By default the active replicas, or the first replica if none
    /// is active.
    pub isr: Option<Vec<BrokerRef>>,
    /// The replicas that a reassignment removes.
    pub removing: Vec<BrokerRef>,
    /// The replicas that a reassignment adds. As in KRaft, `replicas` contains them already.
    pub adding: Vec<BrokerRef>,
    pub leader: LeaderChoice,
}

/// The leader of a new partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeaderChoice {
    /// The first active replica that is in sync, if there is one.
    #[default]
    Preferred,
    /// No leader.
    Nobody,
    /// This broker.
    Broker(BrokerRef),
}

/// Changes the ISR of a partition. Its leader sends this when a replica has caught up or fallen
/// behind (KIP-497).
///
/// If the change completes a reassignment, another broker may lead the partition afterwards. KRaft
/// then answers `NEW_LEADER_ELECTED` (108). Here the command succeeds, and the record names the
/// leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlterPartition {
    pub topic: Uuid,
    pub partition_id: PartitionId,
    /// The sender.
    pub leader: BrokerId,
    /// The offset of the sender's registration.
    pub broker_epoch: RecordOffset,
    /// The leader epoch in which the sender leads the partition.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch that the sender knows.
    pub partition_epoch: PartitionEpoch,
    /// The new ISR, the leader included. Its order has no meaning.
    pub isr: Vec<IsrMember>,
    /// Whether the leader is still recovering from an unclean election.
    pub recovering: bool,
}

/// A member of a new ISR.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IsrMember {
    pub broker: BrokerRef,
    /// The broker epoch of the incarnation that has caught up. `None` accepts any incarnation.
    pub broker_epoch: Option<RecordOffset>,
}

/// Elects the leaders of some partitions.
///
/// Partitions that need no election or have no candidate stay as they are. The answer is the first
/// new record. If nothing changed, the answer is the rejection for the first partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ElectLeaders {
    /// The partitions, by topic and number. There is at least one.
    pub partitions: Vec<(Uuid, PartitionId)>,
    pub election: Election,
}

/// The kind of an election (KIP-460).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Election {
    /// The first replica becomes leader, if it is active and in sync.
    Preferred,
    /// A partition without a leader gets an active replica as its leader. Records may be lost if no
    /// active replica is in sync.
    Unclean,
}

/// Moves a partition to other brokers, or cancels such a move (KIP-455).
///
/// The new replicas are added first. When all of them are in sync, the old ones are removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReassignPartition {
    pub topic: Uuid,
    pub partition_id: PartitionId,
    /// The new replicas, the preferred leader first. `None` cancels a reassignment.
    pub replicas: Option<Vec<BrokerRef>>,
}
