//! The records that Kafka's active controller writes. The rules are reduced to those that give the
//! log its usual shapes: changes in place of whole objects, transactions, and no-ops.
//!
//! A decision reads the end of the log. The caller holds its answer back until that is committed.

use yakt::env::rt;
use yakt::kraft::kafka::protocol::brokers::{BrokerHeartbeatRequest, BrokerRegistrationRequest};
use yakt::kraft::kafka::protocol::controllers::ControllerRegistrationRequest;
use yakt::kraft::kafka::protocol::records::{
    BrokerChangeRecord, ConfigRecord, FeatureLevelRecord, LogRecord, NoOpRecord,
    PartitionChangeRecord, PartitionRecord, ProducerIdsRecord, RegisterBrokerRecord,
    RegisterControllerRecord, RemoveTopicRecord, SAME_LEADER, TopicRecord, TransactionRecord,
};
use yakt::kraft::kafka::protocol::{code, resource};

use super::content::{Content, Key};
use super::replica::{Replica, Role, now};
use super::setup::{BROKERS, directory};
use crate::world::env::SimEnv;

/// A broker is fenced after this time without a heartbeat, in milliseconds.
const SESSION_TIMEOUT: i64 = 9_000;

const PRODUCER_BLOCK: i32 = 1_000;

impl Replica {
    fn latest(&self) -> &Content {
        &self.log.last().content
    }

    /// Whether it takes requests for changes.
    pub(crate) fn is_active(&self) -> bool {
        self.role == Role::Leader
            && self.high_watermark.is_some()
            && !self.latest().is_in_transaction()
            && self.latest().get(&Key::MetadataVersion).is_some()
    }

    pub(super) fn do_chores(&mut self) {
        if self.latest().is_in_transaction() {
            let is_inherited = self
                .log
                .batches_from(self.tenure.start)
                .iter()
                .all(|it| it.content.is_in_transaction())
                && self.log.content_at(self.tenure.start).is_in_transaction();
            let abort = LogRecord::AbortTransaction(TransactionRecord::default());
            return self.write(&[if is_inherited {
                abort
            } else {
                LogRecord::EndTransaction(NoOpRecord {})
            }]);
        }
        if !self.is_active() {
            return self.bootstrap();
        }
        for id in BROKERS {
            if !self.has_session(id) {
                self.fence(id, true);
            }
        }
        self.write(&[LogRecord::NoOp(NoOpRecord {})]);
    }

    fn bootstrap(&mut self) {
        self.write(&[LogRecord::BeginTransaction(TransactionRecord::default())]);
        let features =
            self.setup.release.features().into_iter().filter(|it| it.name != "kraft.version");
        let mut records: Vec<_> = features
            .map(|it| LogRecord::FeatureLevel(FeatureLevelRecord { name: it.name, level: it.max }))
            .collect();
        let (name, value) = ("min.insync.replicas".to_owned(), Some("1".to_owned()));
        records.push(LogRecord::Config(ConfigRecord {
            kind: resource::BROKER,
            resource: String::new(),
            name,
            value,
        }));
        self.write(&records);
    }

    /// Creates a topic in a transaction, which stays open until the next chores.
    pub(crate) fn begin_transaction(&mut self) {
        if self.is_active() {
            self.write(&[LogRecord::BeginTransaction(TransactionRecord::default())]);
            // Without an active broker, the transaction stays empty.
            _ = self.create_topic(&format!("transaction-{}", self.log.position().end));
        }
    }

    /// Appends `count` records at the same time, as a busy leader does.
    pub(crate) fn burst(&mut self, count: usize) {
        if self.is_active() {
            self.write(&vec![LogRecord::NoOp(NoOpRecord {}); count]);
        }
    }

    fn is_unfenced(&self, id: i32) -> bool {
        self.latest().broker(id).is_some_and(|it| !it.is_fenced)
    }

    fn has_session(&self, id: i32) -> bool {
        now() - self.tenure.heartbeats.get(&id).unwrap_or(&self.tenure.since) < SESSION_TIMEOUT
    }

    fn fence(&mut self, broker_id: i32, fences: bool) {
        let Some(known) = self.latest().broker(broker_id).filter(|it| it.is_fenced != fences)
        else {
            return;
        };
        let change = BrokerChangeRecord {
            broker_id,
            broker_epoch: known.broker_epoch,
            fenced: if fences { 1 } else { -1 },
            ..Default::default()
        };
        let partitions = self
            .latest()
            .partitions()
            .filter_map(|it| if fences { without(it, broker_id) } else { led_by(it, broker_id) });
        let records: Vec<_> = partitions
            .map(LogRecord::PartitionChange)
            .chain([LogRecord::BrokerChange(change)])
            .collect();
        self.write(&records);
    }

    /// Returns the broker's epoch.
    pub(crate) fn register_broker(
        &mut self,
        request: BrokerRegistrationRequest,
    ) -> Result<i64, i16> {
        let BrokerRegistrationRequest {
            broker_id, incarnation, listeners, features, log_dirs, ..
        } = request;
        match self.latest().broker(broker_id) {
            Some(known) if known.incarnation == incarnation => return Ok(known.broker_epoch),
            Some(known) if !known.is_fenced => return Err(code::DUPLICATE_BROKER_REGISTRATION),
            _ => {}
        }
        let broker_epoch = self.log.position().end;
        self.write(&[LogRecord::RegisterBroker(RegisterBrokerRecord {
            broker_id,
            incarnation,
            broker_epoch,
            listeners,
            features,
            log_dirs,
            is_fenced: true,
            ..Default::default()
        })]);
        Ok(broker_epoch)
    }

    pub(crate) fn beat(&mut self, request: &BrokerHeartbeatRequest) -> Result<(), i16> {
        self.latest()
            .broker(request.broker_id)
            .filter(|it| it.broker_epoch == request.broker_epoch)
            .ok_or(code::STALE_BROKER_EPOCH)?;
        self.tenure.heartbeats.insert(request.broker_id, now());
        if request.last_offset >= request.broker_epoch {
            self.fence(request.broker_id, false);
        }
        Ok(())
    }

    pub(crate) fn register_controller(&mut self, request: ControllerRegistrationRequest) {
        let ControllerRegistrationRequest { id, incarnation, can_migrate, listeners, features } =
            request;
        self.write(&[LogRecord::RegisterController(RegisterControllerRecord {
            id,
            incarnation,
            can_migrate,
            listeners,
            features,
        })]);
    }

    /// Returns the first id, and the number of ids.
    pub(crate) fn allocate_producer_ids(
        &mut self,
        broker_id: i32,
        broker_epoch: i64,
    ) -> (i64, i32) {
        let first = match self.latest().get(&Key::ProducerIds) {
            Some(LogRecord::ProducerIds(it)) => it.next_id,
            _ => 0,
        };
        let next_id = first + i64::from(PRODUCER_BLOCK);
        self.write(&[LogRecord::ProducerIds(ProducerIdsRecord {
            broker_id,
            broker_epoch,
            next_id,
        })]);
        (first, PRODUCER_BLOCK)
    }

    /// Creates a topic with one partition on all active brokers.
    pub(crate) fn create_topic(&mut self, name: &str) -> Result<(), i16> {
        if self.latest().get(&Key::Topic(name.into())).is_some() {
            return Err(code::TOPIC_ALREADY_EXISTS);
        }
        let replicas: Vec<_> = BROKERS.into_iter().filter(|id| self.is_unfenced(*id)).collect();
        let partition = PartitionRecord {
            topic: rt::random_uuid::<SimEnv>(),
            leader: *replicas.first().ok_or(code::INVALID_REPLICATION_FACTOR)?,
            isr: replicas.clone(),
            directories: replicas.iter().copied().map(directory).collect(),
            replicas,
            ..Default::default()
        };
        let topic = TopicRecord { name: name.to_owned(), id: partition.topic };
        self.write(&[LogRecord::Topic(topic), LogRecord::PartitionWithoutElr(partition)]);
        Ok(())
    }

    pub(crate) fn delete_topic(&mut self, name: &str) -> Result<(), i16> {
        let Some(LogRecord::Topic(topic)) = self.latest().get(&Key::Topic(name.into())) else {
            return Err(code::UNKNOWN_TOPIC_OR_PARTITION);
        };
        self.write(&[LogRecord::RemoveTopic(RemoveTopicRecord { id: topic.id })]);
        Ok(())
    }
}

/// The change of a partition when `broker` is fenced. The last member stays in the ISR.
fn without(partition: &PartitionRecord, broker: i32) -> Option<PartitionChangeRecord> {
    let rest: Vec<_> = partition.isr.iter().copied().filter(|id| *id != broker).collect();
    partition.isr.contains(&broker).then(|| PartitionChangeRecord {
        index: partition.index,
        topic: partition.topic,
        leader: if partition.leader == broker {
            rest.first().copied().unwrap_or(-1)
        } else {
            SAME_LEADER
        },
        isr: (!rest.is_empty()).then_some(rest),
        ..Default::default()
    })
}

/// The change of a partition when `broker` is unfenced.
fn led_by(partition: &PartitionRecord, broker: i32) -> Option<PartitionChangeRecord> {
    let lists = [Some(&partition.isr), partition.elr.as_ref(), partition.last_known_elr.as_ref()];
    let candidates = lists.into_iter().flatten().find(|it| !it.is_empty())?;
    (partition.leader < 0 && candidates.contains(&broker)).then(|| PartitionChangeRecord {
        index: partition.index,
        topic: partition.topic,
        leader: broker,
        isr: Some(vec![broker]),
        elr: Some(Vec::new()),
        last_known_elr: Some(Vec::new()),
        ..Default::default()
    })
}
