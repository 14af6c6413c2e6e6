//! The requests of brokers and controllers that have no process.
//!
//! A puppet stores no messages. So a tool can restart it, replace its disks and change its ISRs at
//! any moment, and can make the mistakes that a broker seldom makes.

use yakt_controller::kafka::protocol::admin::UnregisterBrokerRequest;
use yakt_controller::kafka::protocol::brokers::{
    AllocateProducerIdsRequest, AlterPartitionRequest, AssignReplicasToDirsRequest,
    BrokerHeartbeatRequest, BrokerListener, BrokerRegistrationRequest, BrokerState, Directory,
    DirectoryTopic, IsrChange, IsrTopic,
};
use yakt_controller::kafka::protocol::controllers::{
    ControllerRegistrationRequest, UnregisterControllerRequest,
};
use yakt_controller::kafka::protocol::quorum::{
    DescribeQuorumRequest, FeatureLevels, FetchPartition, FetchRequest, FetchResponse,
    FetchSnapshotRequest, FetchTopic, PartitionIndex, QuorumTopic, ReplicaState, SnapshotPartition,
    SnapshotTopic,
};
use yakt_controller::kafka::protocol::{METADATA_TOPIC, METADATA_TOPIC_ID};
use yakt_metadata::Uuid;

use super::super::release::Release;
use super::super::site::CLUSTER_ID;
use super::draw::Draw;
use crate::stored::LEAD_OFFSETS;

pub(in super::super) const PUPPETS: [i32; 3] = [11, 12, 13];

/// The id under which a tool only fetches.
const OBSERVER: i32 = 99;

/// All log directories that a puppet can have.
fn disks(id: i32) -> [Uuid; 3] {
    [0, 1, 2].map(|number| Uuid::from_u64_pair(id.unsigned_abs().into(), number))
}

impl Draw {
    fn broker_epoch(&self, id: i32) -> i64 {
        self.image.brokers.get(&id).map_or(-1, |it| it.broker_epoch)
    }

    fn claimed_epoch(&mut self, id: i32) -> i64 {
        let epoch = self.broker_epoch(id);
        self.mostly(epoch, &[epoch - 1, epoch + 1, -1])
    }

    pub(super) fn log_dirs(&self, id: i32) -> Vec<Uuid> {
        self.image.brokers.get(&id).map(|it| it.log_dirs.clone()).unwrap_or_default()
    }

    fn listener(&mut self) -> BrokerListener {
        let (name, host) = (self.pick(&["MAIN", "OTHER"]).to_owned(), "puppet".to_owned());
        BrokerListener {
            name,
            host,
            port: self.pick(&[1, 65_535]),
            protocol: self.pick(&[0, 1, 2, 3]),
        }
    }

    /// Mostly all levels. Sometimes one feature has only its present level, or not even that.
    fn supported(&mut self) -> Vec<FeatureLevels> {
        let mut all = Release::NEWEST.features();
        if self.one_in(6) {
            let it = &mut all[self.pick(&[0, 0, 2, 3, 4, 5])];
            it.max = (self.image.features.get(&it.name).copied().unwrap_or(0)
                - self.pick(&[0, 0, 1]))
            .max(0);
            it.min = it.max;
        }
        all
    }

    /// A puppet returns after a clean or an unclean stop, with its disks or with others.
    pub(super) fn new_incarnation(&mut self, broker_id: i32) -> BrokerRegistrationRequest {
        let (same, epoch) = (self.log_dirs(broker_id), self.broker_epoch(broker_id));
        BrokerRegistrationRequest {
            broker_id,
            cluster_id: CLUSTER_ID.to_owned(),
            incarnation: self.uuid(),
            listeners: (0..self.pick(&[1, 2])).map(|_| self.listener()).collect(),
            features: self.supported(),
            rack: self.pick(&[None, Some("far"), Some("third")]).map(str::to_owned),
            is_migrating: false,
            log_dirs: if same.is_empty() || self.one_in(3) {
                self.some(&disks(broker_id), 1..=2)
            } else {
                same
            },
            previous_epoch: self.pick(&[epoch, epoch, -1, epoch - 1]),
        }
    }

    pub(super) fn registration(&mut self) -> BrokerRegistrationRequest {
        let id = self.pick(&PUPPETS);
        let mut it = self.new_incarnation(id);
        if !self.one_in(4)
            && let Some(known) = self.image.brokers.get(&id)
        {
            it.incarnation = known.incarnation;
        }
        let (taken, voter) = (
            self.log_dirs(PUPPETS[0]).pop().unwrap_or_default(),
            self.image.voters.keys().next().map_or(-1, |id| *id),
        );
        match self.pick(&[
            "",
            "",
            "",
            "",
            "",
            "id",
            "cluster",
            "migrates",
            "listeners",
            "protocol",
            "directory",
        ]) {
            // Without features, it cannot take the id of a node that has just left.
            "id" => (it.broker_id, it.features) = (self.pick(&[-1, voter]), vec![]),
            "cluster" => it.cluster_id.make_ascii_lowercase(),
            "migrates" => it.is_migrating = true,
            "listeners" => it.listeners.clear(),
            "protocol" => it.listeners[0].protocol = 4,
            "directory" => {
                it.log_dirs.push(self.pick(&[it.log_dirs[0], Uuid::from_u128(99), taken]));
            }
            _ => {}
        }
        it
    }

    pub(super) fn healthy_heartbeat(&self, broker_id: i32) -> BrokerHeartbeatRequest {
        let (broker_epoch, last_offset) = (self.broker_epoch(broker_id), self.end + LEAD_OFFSETS);
        BrokerHeartbeatRequest { broker_id, broker_epoch, last_offset, ..Default::default() }
    }

    pub(super) fn heartbeat(&mut self) -> BrokerHeartbeatRequest {
        let broker_id = self.pick(&PUPPETS);
        let (broker_epoch, ahead) = (self.claimed_epoch(broker_id), self.end + LEAD_OFFSETS);
        BrokerHeartbeatRequest {
            broker_id,
            broker_epoch,
            last_offset: self.among(&[ahead, ahead, broker_epoch, broker_epoch - 1], &[-1]),
            want_fence: self.one_in(4),
            want_shut_down: self.one_in(6),
            offline_dirs: if self.one_in(4) { self.some(&disks(broker_id), 1..=2) } else { vec![] },
            cordoned_dirs: self.one_in(2).then(|| self.some(&disks(broker_id), 0..=2)),
        }
    }

    pub(super) fn unregister_broker(&mut self) -> UnregisterBrokerRequest {
        UnregisterBrokerRequest { broker_id: self.among(&[11, 12, 13, 77, -1], &[1, 2, 3, 4]) }
    }

    pub(super) fn allocate_producer_ids(&mut self) -> AllocateProducerIdsRequest {
        let broker_id = self.pick(&PUPPETS);
        AllocateProducerIdsRequest { broker_id, broker_epoch: self.claimed_epoch(broker_id) }
    }

    fn isr_change(&mut self, sender: i32) -> IsrTopic {
        let (_, it) = self.partition(|it| it.leader == sender);
        let ids: Vec<_> =
            it.replicas.iter().copied().filter(|id| *id == sender || !self.one_in(4)).collect();
        let ids = self.mostly(ids, &[vec![], vec![sender, sender], vec![sender, 77], it.adding]);
        let change = IsrChange {
            index: it.index,
            leader_epoch: it.leader_epoch + self.mostly(0, &[-1, 1]),
            members: ids
                .iter()
                .map(|id| BrokerState { id: *id, epoch: self.claimed_epoch(*id) })
                .collect(),
            ids,
            recovery_state: self.among(&[0, 0, it.recovery_state], &[1]),
            partition_epoch: it.partition_epoch + self.mostly(0, &[-1, 1]),
        };
        IsrTopic { id: it.topic, partitions: vec![change] }
    }

    pub(super) fn alter_partition(&mut self) -> AlterPartitionRequest {
        let leaders =
            self.image.partitions.values().map(|it| it.leader).filter(|id| PUPPETS.contains(id));
        let broker_id = self.among(&leaders.collect::<Vec<_>>(), &PUPPETS);
        AlterPartitionRequest {
            broker_id,
            broker_epoch: self.claimed_epoch(broker_id),
            topics: self.items(|draw| draw.isr_change(broker_id)),
        }
    }

    pub(super) fn assign_directories(&mut self) -> AssignReplicasToDirsRequest {
        let broker_id = self.pick(&PUPPETS);
        let known = [self.log_dirs(broker_id).repeat(3), disks(broker_id).to_vec()].concat();
        let directories = self.items(|draw| {
            let (_, it) = draw.partition(|it| it.replicas.contains(&broker_id));
            let topics = vec![DirectoryTopic {
                id: it.topic,
                partitions: vec![PartitionIndex { index: it.index }],
            }];
            Directory { id: draw.among(&known, &[0, 1, 2].map(Uuid::from_u128)), topics }
        });
        AssignReplicasToDirsRequest {
            broker_id,
            broker_epoch: self.claimed_epoch(broker_id),
            directories,
        }
    }

    pub(super) fn register_controller(&mut self) -> ControllerRegistrationRequest {
        let (id, incarnation) = (self.among(&[101, 102], &[-1]), self.uuid());
        ControllerRegistrationRequest {
            id,
            incarnation,
            can_migrate: false,
            listeners: vec![self.listener()],
            features: self.supported(),
        }
    }

    pub(super) fn unregister_controller(&mut self) -> UnregisterControllerRequest {
        UnregisterControllerRequest { id: self.among(&[101, 101, 102, 3_001, 3_002], &[-1]) }
    }

    fn fetch_from(&self, id: i32, offset: i64) -> FetchRequest {
        let partitions =
            vec![FetchPartition { leader_epoch: self.epoch, offset, ..Default::default() }];
        let (replica, topics) = (
            ReplicaState { id, epoch: -1 },
            vec![FetchTopic { id: METADATA_TOPIC_ID, partitions }],
        );
        FetchRequest { replica, topics, ..Default::default() }
    }

    pub(super) fn first_fetch(&self) -> FetchRequest {
        self.fetch_from(OBSERVER, 0)
    }

    /// The first fetch of an observer with a new id, from the oldest offset that may get records.
    pub(super) fn oldest_fetch(&mut self) -> FetchRequest {
        let id = (self.uuid().as_fields().0 >> 1 | 1 << 30).cast_signed();
        self.fetch_from(id, self.start + 1)
    }

    pub(super) fn last_fetch(&self, id: i32) -> FetchRequest {
        self.fetch_from(id, self.end)
    }

    fn cluster_id(&mut self) -> Option<String> {
        self.among(&[None, Some(CLUSTER_ID)], &[Some("another")]).map(str::to_owned)
    }

    pub(super) fn fetch(&mut self) -> FetchRequest {
        let (id, Self { start, end, .. }) = (self.mostly(OBSERVER, &[-1, 3_001]), &*self);
        let offsets =
            [0, *start, start + 1, start.midpoint(*end), end - 20, end - 1, *end, end + 1];
        let offset = self.among(&offsets, &[-1, 1]);
        let mut it = self.fetch_from(id, offset);
        (it.cluster_id, it.max_wait_ms, it.max_bytes) =
            (self.cluster_id(), self.pick(&[0, 200]), self.pick(&[0, 500, 20_000]));
        it.topics[0].id = self.mostly(METADATA_TOPIC_ID, &[Uuid::max()]);
        it.topics[0].partitions[0].index = self.mostly(0, &[1]);
        it.topics[0].partitions[0].leader_epoch += self.mostly(0, &[-1, 1]);
        it
    }

    /// A request for the snapshot that a fetch has `offered`.
    pub(super) fn fetch_snapshot(
        &mut self,
        offered: Option<FetchResponse>,
    ) -> FetchSnapshotRequest {
        let mut snapshot = offered
            .and_then(|mut it| it.topics.pop()?.partitions.pop())
            .unwrap_or_default()
            .snapshot;
        snapshot.end_offset += self.mostly(0, &[-1, 1]);
        let (leader_epoch, position) =
            (self.epoch + self.mostly(0, &[-1, 1]), self.pick(&[0, 0, 0, 100, -1, 1 << 30]));
        let asked = SnapshotPartition {
            index: self.mostly(0, &[1]),
            leader_epoch,
            snapshot,
            position,
            ..Default::default()
        };
        let topic = SnapshotTopic {
            name: self.mostly(METADATA_TOPIC, &["open"]).to_owned(),
            partitions: vec![asked; self.mostly(1, &[0, 2])],
        };
        FetchSnapshotRequest {
            cluster_id: self.cluster_id(),
            replica_id: OBSERVER,
            max_bytes: self.pick(&[0, 100, i32::MAX, i32::MAX]),
            topics: vec![topic],
        }
    }

    pub(super) fn describe_quorum(&mut self) -> DescribeQuorumRequest {
        let partitions = vec![PartitionIndex { index: self.mostly(0, &[1]) }];
        DescribeQuorumRequest {
            topics: vec![QuorumTopic {
                name: self.mostly(METADATA_TOPIC, &["open"]).to_owned(),
                partitions,
            }],
        }
    }
}
