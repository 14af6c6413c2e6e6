//! The chores of Kafka's active controller, and its records about brokers and controllers.
//!
//! A decision reads the end of the log. The caller holds its answer back until that is committed.

use yakt_controller::kafka::protocol::brokers::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse, BrokerHeartbeatRequest,
    BrokerHeartbeatResponse, BrokerRegistrationRequest, BrokerRegistrationResponse,
};
use yakt_controller::kafka::protocol::controllers::ControllerRegistrationRequest;
use yakt_controller::kafka::protocol::records::{
    BrokerChangeRecord, LogRecord, NoOpRecord, TransactionRecord,
};
use yakt_controller::kafka::protocol::{code, records as wire, resource};

use super::super::configs::ISR_MIN;
use super::super::requests;
use super::partitions::{config, without_broker};
use super::replica::{Replica, Role, now};

/// A broker is fenced after this time without a heartbeat, in milliseconds.
const SESSION_TIMEOUT: i64 = 9_000;

const PRODUCER_BLOCK: i32 = 1_000;

/// This broker is fenced by the records that the log of an upgraded cluster may still have.
const OLD_BROKER: i32 = 3;

impl Replica {
    /// Whether it takes requests for changes.
    pub(crate) fn is_active(&self) -> bool {
        self.role == Role::Leader
            && self.high_watermark.is_some()
            && !self.log.last().is_in_transaction
            && self.log.latest.has_level(1)
    }

    pub(super) fn do_chores(&mut self) {
        if self.log.last().is_in_transaction {
            let is_inherited =
                self.log.batches_from(self.tenure.start).iter().all(|it| it.is_in_transaction)
                    && self.log.snapshot.position.end <= self.tenure.start;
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
        for id in self.log.latest.brokers.keys().copied().collect::<Vec<_>>() {
            if now() - self.tenure.heartbeats.get(&id).unwrap_or(&self.tenure.since)
                >= SESSION_TIMEOUT
            {
                self.fence(id, true);
            }
        }
        self.write(&[LogRecord::NoOp(NoOpRecord {})]);
    }

    fn bootstrap(&mut self) {
        self.write(&[LogRecord::BeginTransaction(TransactionRecord::default())]);
        let features =
            self.setup.release.features().into_iter().filter(|it| it.name != "kraft.version");
        let levels = features.map(|it| wire::FeatureLevelRecord { name: it.name, level: it.max });
        let mut records: Vec<_> = levels.map(LogRecord::FeatureLevel).collect();
        records.push(config(resource::BROKER, "", ISR_MIN, Some("1")));
        records.push(LogRecord::ZkState(wire::ZkStateRecord::default()));
        self.write(&records);
    }

    /// Creates a topic in a transaction, which stays open until the next chores.
    pub(crate) fn begin_transaction(&mut self) {
        self.write(&[LogRecord::BeginTransaction(TransactionRecord::default())]);
        let name = format!("transaction-{}", self.log.position().end);
        // Without an active broker, the transaction stays empty.
        _ = self.create_topic(&requests::create(name, vec![vec![1, 2]], []).topics[0]);
    }

    /// Appends `count` records at the same time, as a busy leader does.
    pub(crate) fn burst(&mut self, count: usize) {
        self.write(&vec![LogRecord::NoOp(NoOpRecord {}); count]);
    }

    /// Writes a `record` about broker `id`, with the changes of its partitions. A broker leaves its
    /// partitions before its record, and takes them after it.
    fn alter_broker(&mut self, id: i32, record: LogRecord, is_suspect: bool) {
        let mut after = self.log.latest.clone();
        after.replay(record.clone()).expect("the record fits the broker");
        let mut records = without_broker(&after, id, is_suspect);
        records.insert(if after.is_active(id) { 0 } else { records.len() }, record);
        self.write(&records);
    }

    fn change_broker(&mut self, broker_id: i32, edit: impl FnOnce(&mut BrokerChangeRecord)) {
        let broker_epoch = self.log.latest.brokers[&broker_id].broker_epoch;
        let mut change = BrokerChangeRecord { broker_id, broker_epoch, ..Default::default() };
        edit(&mut change);
        let old = wire::FencingRecord { broker_id, broker_epoch };
        let record = match (broker_id, change.fenced) {
            (OLD_BROKER, 1) => LogRecord::FenceBroker(old),
            (OLD_BROKER, -1) => LogRecord::UnfenceBroker(old),
            _ => LogRecord::BrokerChange(change),
        };
        self.alter_broker(broker_id, record, false);
    }

    fn fence(&mut self, id: i32, fences: bool) {
        if self.log.latest.brokers[&id].is_fenced != fences {
            self.change_broker(id, |it| it.fenced = if fences { 1 } else { -1 });
        }
    }

    pub(crate) fn register_broker(
        &mut self,
        asked: BrokerRegistrationRequest,
    ) -> Result<BrokerRegistrationResponse, i16> {
        let BrokerRegistrationRequest {
            broker_id,
            incarnation,
            listeners,
            features,
            rack,
            log_dirs,
            ..
        } = asked;
        let (known, broker_epoch) =
            (self.log.latest.brokers.get(&broker_id), self.log.position().end);
        if known.is_none_or(|it| it.incarnation != incarnation) {
            if known.is_some_and(|it| !it.is_fenced) {
                return Err(code::DUPLICATE_BROKER_REGISTRATION);
            }
            let is_suspect = known.is_none_or(|it| it.broker_epoch != asked.previous_epoch);
            let record = wire::RegisterBrokerRecord {
                broker_id,
                incarnation,
                broker_epoch,
                listeners,
                features,
                rack,
                log_dirs,
                is_fenced: true,
                ..Default::default()
            };
            self.alter_broker(broker_id, LogRecord::RegisterBroker(record), is_suspect);
        }
        let broker_epoch = self.log.latest.brokers[&broker_id].broker_epoch;
        Ok(BrokerRegistrationResponse { broker_epoch, ..Default::default() })
    }

    pub(crate) fn unregister_broker(&mut self, broker_id: i32) {
        if let Some(broker_epoch) =
            self.log.latest.brokers.get(&broker_id).map(|it| it.broker_epoch)
        {
            let record = wire::UnregisterBrokerRecord { broker_id, broker_epoch };
            self.alter_broker(broker_id, LogRecord::UnregisterBroker(record), false);
        }
    }

    /// A controlled shutdown takes two heartbeats.
    pub(crate) fn beat(
        &mut self,
        asked: &BrokerHeartbeatRequest,
    ) -> Result<BrokerHeartbeatResponse, i16> {
        let (id, is_caught_up) = (asked.broker_id, asked.last_offset >= asked.broker_epoch);
        let known = self.sender(id, asked.broker_epoch)?.clone();
        self.tenure.heartbeats.insert(id, now());
        let mut working = known.log_dirs.clone();
        working.retain(|it| !asked.offline_dirs.contains(it));
        if working != known.log_dirs {
            self.change_broker(id, |it| it.log_dirs = working);
        }
        if asked.cordoned_dirs.is_some() && asked.cordoned_dirs != known.cordoned_dirs {
            self.change_broker(id, |it| it.cordoned_dirs.clone_from(&asked.cordoned_dirs));
        }
        if asked.want_shut_down && self.log.latest.is_active(id) {
            self.change_broker(id, |it| it.in_controlled_shutdown = 1);
        } else if asked.want_shut_down || is_caught_up {
            self.fence(id, asked.want_shut_down);
        }
        let is_fenced = self.log.latest.brokers[&id].is_fenced;
        let should_shut_down = is_fenced && asked.want_shut_down;
        Ok(BrokerHeartbeatResponse {
            is_caught_up,
            is_fenced,
            should_shut_down,
            ..Default::default()
        })
    }

    pub(crate) fn register_controller(&mut self, asked: ControllerRegistrationRequest) {
        let ControllerRegistrationRequest { id, incarnation, can_migrate, listeners, features } =
            asked;
        let record =
            wire::RegisterControllerRecord { id, incarnation, can_migrate, listeners, features };
        self.write(&[LogRecord::RegisterController(record)]);
    }

    pub(crate) fn allocate(
        &mut self,
        asked: &AllocateProducerIdsRequest,
    ) -> Result<AllocateProducerIdsResponse, i16> {
        let &wire::RegisterBrokerRecord { broker_id, broker_epoch, .. } =
            self.sender(asked.broker_id, asked.broker_epoch)?;
        let first = self.log.latest.next_producer_id;
        let record = wire::ProducerIdsRecord {
            broker_id,
            broker_epoch,
            next_id: first + i64::from(PRODUCER_BLOCK),
        };
        self.write(&[LogRecord::ProducerIds(record)]);
        Ok(AllocateProducerIdsResponse { first, count: PRODUCER_BLOCK, ..Default::default() })
    }

    pub(super) fn sender(&self, id: i32, epoch: i64) -> Result<&wire::RegisterBrokerRecord, i16> {
        self.log
            .latest
            .brokers
            .get(&id)
            .filter(|it| it.broker_epoch == epoch)
            .ok_or(code::STALE_BROKER_EPOCH)
    }
}
