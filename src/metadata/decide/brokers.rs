//! The rules for brokers: their registrations, changes and sessions.
//!
//! Every change of a registered broker increments the broker's epoch. The change writes the
//! broker's new record and a [`RegistrationChangeBrokerRecord`]. The id of a closed broker may be
//! registered again. This creates a new *incarnation* with a different UUID. Its epoch continues
//! from the previous incarnation's epoch.
//!
//! When a broker stops being active, it leaves the ISRs before its own record changes. When it
//! becomes active, its record changes first. Then partitions without a leader may elect it.

use yakt_base::machine::Timestamp;

use super::kafka::check_free;
use super::step::{ReplicaChange, RowChange, Step};
use super::{Decider, Decision};
use crate::feature::{Feature, METADATA_VERSION};
use crate::limits::{FEATURES_MAX, LISTENERS_MAX, LOG_DIRS_MAX};
use crate::migrate::rules::Rule;
use crate::state::{BrokerEntry, Entry, Slot, State};
use crate::{
    BrokerId, BrokerStatus, Epoch, Incarnation, RecordOffset, RegisterBroker, RegisterBrokerRecord,
    RegistrationChangeBrokerRecord, Rejection, RejectionCode, Session, Stamped, UnregisterBroker,
    UpdateBroker, Uuid,
};

/// Kafka reserves the directory ids below this number, and uses some of them as markers.
const RESERVED_DIRS: u128 = 100;

/// The new record of a broker, and the record of the change.
fn records_of(state: &State, next: RegisterBrokerRecord, now: Timestamp) -> [Entry; 2] {
    let change = RegistrationChangeBrokerRecord::from(&next);
    let change = Stamped { timestamp: now, fields: change };
    [state.broker_entry(Stamped { timestamp: now, fields: next }.into()), change.into()]
}

impl Decider<'_> {
    pub(super) fn register_broker(
        &self,
        change: &RegisterBroker,
        previous_epoch: Option<RecordOffset>,
    ) -> Result<Decision, Rejection> {
        let id = change.broker_id;
        self.state.kafka().map_or(Ok(()), |kafka| check_free(kafka, id))?;
        let former = self.brokers().latest(id);
        let live = former.filter(|former| !former.fields.is_closed());
        if let Some(live) = live {
            if let Some(session) =
                change.session.as_ref().filter(|_| live.fields.uuid == change.uuid)
            {
                return self.register_again(live, change, session);
            }
            let is_fenced = live.fields.broker_status == BrokerStatus::Fenced;
            let replaces = change.session.as_ref().and_then(|session| session.replaces);
            let is_over = is_fenced && replaces == Some(live.fields.broker_epoch);
            if live.fields.session_timeout_ms.is_none() || !is_over {
                let remedy = match live.fields.session_timeout_ms {
                    _ if !self.state.rules().has(Rule::HelpfulRefusals) => "",
                    Some(_) if change.session.is_some() => "; try again when its session is over",
                    _ => "; unregister it first",
                };
                let uuid = live.fields.uuid;
                let message = format!("broker {id} already exists, with the UUID {uuid}{remedy}");
                return Err(Rejection::new(RejectionCode::DuplicateBroker, message));
            }
        }
        if self.brokers().get(&change.uuid.into()).is_some() {
            let message = format!(
                "the UUID {} belongs to an earlier registration; send another internalUUID, or none",
                change.uuid
            );
            return Err(Rejection::new(RejectionCode::DuplicateUuid, message));
        }
        if let Some(session) = &change.session {
            self.check_session(id, session)?;
        }
        // Closing the previous incarnation changes no partition. It is fenced, so it has already
        // left every ISR, except where it is the last member.
        let closed = live.map(|live| RegisterBrokerRecord {
            broker_status: BrokerStatus::Closed,
            epoch: live.fields.epoch.next(),
            in_controlled_shutdown: false,
            ..live.fields.clone()
        });
        let epoch = closed.as_ref().or(former.map(|former| &former.fields));
        let epoch = epoch.map_or(Epoch::ZERO, |former| former.epoch.next());
        let mut records: Vec<_> = closed
            .into_iter()
            .flat_map(|closed| records_of(self.state, closed, self.now))
            .collect();
        let offset = self.state.next_offset().get() + records.len() as u64;
        let broker_epoch = RecordOffset::try_from(offset).unwrap_or(RecordOffset::MAX);
        let fields = registered(change, epoch, broker_epoch);
        let is_active = fields.is_active();
        let is_clean = live.is_some_and(|it| Some(it.fields.broker_epoch) == previous_epoch)
            && !self.state.is_awaited(id);
        let restart = former.and_then(|former| self.restart(&former.fields, &fields, is_clean));
        let record = Entry::from(Stamped { timestamp: self.now, fields });
        records.push(record.clone());
        let mut decision = Decision::records(records).answering(record);
        // Kafka's brokers name the epochs of ISR members, so their requests become stale anyway.
        let names_ids = self.state.kafka().is_none();
        if former.is_some() && names_ids && self.state.rules().has(Rule::RenewedPartitions) {
            decision
                .steps
                .push_back(Step::Renew { broker: id, rest: self.partitions().all_slots() });
        }
        decision.steps.extend(restart.into_iter().flatten());
        decision.steps.extend(self.rejoining(id));
        if is_active {
            decision.steps.extend(self.returning(id));
        }
        Ok(decision)
    }

    /// The steps for the replicas that may have lost messages between two registrations.
    fn restart(
        &self,
        before: &RegisterBrokerRecord,
        after: &RegisterBrokerRecord,
        is_clean: bool,
    ) -> Option<Vec<Step>> {
        let (broker, partitions) = (after.broker_id, &self.partitions());
        let has_other_disks = self.state.rules().has(Rule::LostDirectories)
            && match self.state.kafka() {
                // The replicas of a broker from before Kafka mode have no messages.
                Some(kafka) if before.is_closed() && kafka.is_lost(before.broker_epoch) => false,
                // A new directory may replace one that failed earlier.
                Some(_) => after.has_lost_directory(before) || before.has_lost_directory(after),
                None => after.has_lost_directory(before),
            };
        // Eligible replicas may outlast their feature.
        let is_unclean = !is_clean && self.state.has_kafka_levels();
        (is_unclean || has_other_disks).then(|| {
            let mut slots: Vec<_> =
                partitions.with_eligible().chain(partitions.in_sync(broker, Slot::MIN)).collect();
            slots.sort();
            slots.dedup();
            let marks =
                (has_other_disks && self.state.rules().has(Rule::ComparedLogs)).then(|| {
                    Step::replicas(self.state, broker, ReplicaChange::Displace { is_unclean })
                });
            let rows =
                Step::rows(RowChange::Restart { broker, is_unclean, has_other_disks }, slots);
            let crash = is_unclean.then_some(Step::Crash { broker, from: Slot::MIN });
            marks.into_iter().chain([rows]).chain(crash).collect()
        })
    }

    /// Updates a live incarnation that registers again. It keeps its status and its broker epoch.
    fn register_again(
        &self,
        live: &BrokerEntry,
        change: &RegisterBroker,
        session: &Session,
    ) -> Result<Decision, Rejection> {
        let before = &live.fields;
        let amended = RegisterBrokerRecord {
            broker_status: before.broker_status,
            in_controlled_shutdown: before.in_controlled_shutdown,
            ..registered(change, before.epoch, before.broker_epoch)
        };
        if amended == *before || !self.state.rules().has(Rule::AmendedRegistration) {
            return Ok(Decision::unchanged(live.clone()));
        }
        self.check_session(change.broker_id, session)?;
        let next = RegisterBrokerRecord { epoch: before.epoch.next(), ..amended };
        let is_fenced = before.broker_status == BrokerStatus::Fenced;
        // Kafka mode knows the directory of each replica, and takes only the lost ones offline.
        let restart =
            self.restart(before, &next, true).filter(|_| is_fenced || self.state.kafka().is_none());
        Ok(match restart {
            Some(restart) => {
                let mut decision = Decision::records(records_of(self.state, next, self.now));
                decision.steps.extend(restart);
                decision
            }
            None => self.change_broker(live, next).0,
        })
    }

    /// Checks the part of a registration that only brokers with a session have.
    fn check_session(&self, id: BrokerId, session: &Session) -> Result<(), Rejection> {
        let Session { listeners, log_dirs, features, .. } = session;
        let invalid =
            |message: &str| Err(Rejection::new(RejectionCode::InvalidRegistration, message));
        if log_dirs.is_empty() {
            return invalid("logDirs: a broker with a session needs at least one log directory");
        }
        let lengths = [listeners.len(), log_dirs.len(), features.len()];
        let limits = [LISTENERS_MAX, LOG_DIRS_MAX, FEATURES_MAX];
        if let Some(n) = (0..lengths.len()).find(|n| lengths[*n] > limits[*n]) {
            let (field, len, max) =
                (["listeners", "logDirs", "features"][n], lengths[n], limits[n]);
            return invalid(&format!("{field}: {len} entries are too many (at most {max})"));
        }
        let is_repeated = |(n, dir): (usize, &Uuid)| log_dirs[..n].contains(dir);
        if log_dirs.iter().enumerate().any(is_repeated) {
            return invalid("logDirs: a log directory is listed twice");
        }
        if log_dirs.iter().any(|dir| dir.as_u128() < RESERVED_DIRS) {
            return invalid("logDirs: ids below 100 are reserved; use random UUIDs");
        }
        let owners = log_dirs.iter().filter_map(|dir| self.brokers().owner_of_dir(dir));
        if let Some(owner) = owners.into_iter().find(|owner| *owner != id) {
            return invalid(&format!("logDirs: a log directory belongs to broker {owner}"));
        }
        if self.state.has_kafka_levels() && !features.contains_key(METADATA_VERSION) {
            return invalid("features: metadata.version is missing");
        }
        for Feature { name, .. } in self.state.known_features() {
            let level = self.state.feature_level(name);
            if level != 0 && !features.get(*name).is_some_and(|range| range.contains(level)) {
                let message =
                    format!("features: {name} lacks level {level}, which the cluster uses");
                return Err(Rejection::new(RejectionCode::UnsupportedVersion, message));
            }
        }
        Ok(())
    }

    pub(super) fn unregister_broker(
        &self,
        change: &UnregisterBroker,
    ) -> Result<Decision, Rejection> {
        self.update_broker(&UpdateBroker {
            broker: change.broker,
            host: None,
            port: None,
            security_protocol: None,
            status: Some(BrokerStatus::Closed),
            epoch: change.epoch,
        })
    }

    /// Applies an operator's change of a broker. The answer is the record of the change.
    pub(super) fn update_broker(&self, change: &UpdateBroker) -> Result<Decision, Rejection> {
        let before = self.live_broker(&change.broker)?;
        let next = updated(&before.fields, change, self.state.rules().has(Rule::LastingShutdown))?;
        let (decision, answer) = self.change_broker(before, next);
        Ok(decision.answering(answer))
    }

    /// The live broker that a heartbeat identifies.
    pub(super) fn session(&self, broker: Incarnation) -> Result<&BrokerEntry, Rejection> {
        let Incarnation { broker_id, broker_epoch } = broker;
        let registered = self.brokers().latest(broker_id);
        let is_same = |registered: &&BrokerEntry| {
            registered.fields.broker_epoch == broker_epoch && !registered.fields.is_closed()
        };
        registered.filter(is_same).ok_or_else(|| {
            let message =
                format!("brokerEpoch: {broker_epoch} is not the current one of broker {broker_id}");
            Rejection::new(RejectionCode::StaleBrokerEpoch, message)
        })
    }

    pub(super) fn fence_broker(&self, broker: Incarnation) -> Result<Decision, Rejection> {
        let before = self.session(broker)?;
        let lasts = self.state.rules().has(Rule::LastingShutdown);
        let is_stopping = lasts && before.fields.in_controlled_shutdown;
        Ok(self.set_status(before, BrokerStatus::Fenced, is_stopping))
    }

    /// A broker in a controlled shutdown stays in it. A late heartbeat must not make the broker a
    /// partition leader again.
    pub(super) fn unfence_broker(&self, broker: Incarnation) -> Result<Decision, Rejection> {
        let before = self.session(broker)?;
        if before.fields.broker_status != BrokerStatus::Fenced {
            return Ok(Decision::unchanged(before.clone()));
        }
        let is_stopping = before.fields.in_controlled_shutdown;
        let status = if is_stopping { BrokerStatus::Unfenced } else { BrokerStatus::Alive };
        Ok(self.set_status(before, status, is_stopping))
    }

    /// Changes nothing if the broker is fenced: it leads no partition, and can stop immediately.
    pub(super) fn begin_shutdown(&self, broker: Incarnation) -> Result<Decision, Rejection> {
        let before = self.session(broker)?;
        if before.fields.broker_status == BrokerStatus::Fenced {
            return Ok(Decision::unchanged(before.clone()));
        }
        Ok(self.set_status(before, BrokerStatus::Unfenced, true))
    }

    /// Sets the status of a broker, if it differs. The answer is the broker's record.
    fn set_status(
        &self,
        before: &BrokerEntry,
        broker_status: BrokerStatus,
        in_controlled_shutdown: bool,
    ) -> Decision {
        let RegisterBrokerRecord { broker_status: status, in_controlled_shutdown: stops, .. } =
            before.fields;
        if (status, stops) == (broker_status, in_controlled_shutdown) {
            return Decision::unchanged(before.clone());
        }
        let next = RegisterBrokerRecord {
            broker_status,
            epoch: before.fields.epoch.next(),
            in_controlled_shutdown,
            ..before.fields.clone()
        };
        self.change_broker(before, next).0
    }

    /// Replaces a broker's record, and updates its partitions. Returns the decision and the record
    /// of the change.
    pub(super) fn change_broker(
        &self,
        before: &BrokerEntry,
        next: RegisterBrokerRecord,
    ) -> (Decision, Entry) {
        let id = next.broker_id;
        let (was_active, is_active) = (before.fields.is_active(), next.is_active());
        let has_other_dirs =
            self.state.kafka().is_some() && next.log_dirs != before.fields.log_dirs;
        let records = records_of(self.state, next, self.now);
        let change = records[1].clone();
        let mut decision = Decision::records(records);
        if was_active && !is_active {
            decision.steps.push_front(Step::Leave { broker: id, from: Slot::MIN });
        } else if is_active && !was_active {
            decision.steps.extend(self.returning(id));
        } else if has_other_dirs {
            let slots = self.partitions().in_sync(id, Slot::MIN);
            decision.steps.push_back(Step::rows(RowChange::LeaveOffline(id), slots));
        }
        (decision, change)
    }

    /// The step that elects leaders for the leaderless partitions of a broker that became active.
    pub(super) fn returning(&self, broker: BrokerId) -> Option<Step> {
        let slots: Vec<_> = self.partitions().leaderless_of(broker).collect();
        (!slots.is_empty()).then(|| Step::rows(RowChange::Return, slots))
    }
}

/// The first record of an incarnation.
fn registered(
    change: &RegisterBroker,
    epoch: Epoch,
    broker_epoch: RecordOffset,
) -> RegisterBrokerRecord {
    let session = change.session.as_ref();
    let status = if session.is_some() { BrokerStatus::Fenced } else { BrokerStatus::Alive };
    RegisterBrokerRecord {
        uuid: change.uuid,
        broker_id: change.broker_id,
        broker_host: change.host.clone(),
        broker_port: change.port,
        security_protocol: change.security_protocol.clone(),
        broker_status: status,
        rack_id: change.rack_id.clone(),
        epoch,
        broker_epoch,
        session_timeout_ms: session.map(|session| session.timeout),
        in_controlled_shutdown: false,
        listeners: session.map(|session| session.listeners.clone()).unwrap_or_default(),
        log_dirs: session.map(|session| session.log_dirs.clone()).unwrap_or_default(),
        features: session.map(|session| session.features.clone()).unwrap_or_default(),
        cordoned_log_dirs: Vec::new(),
    }
}

/// The broker after an operator's change. `shutdown_lasts` says whether a controlled shutdown
/// continues while the broker is fenced.
fn updated(
    before: &RegisterBrokerRecord,
    change: &UpdateBroker,
    shutdown_lasts: bool,
) -> Result<RegisterBrokerRecord, Rejection> {
    if let Some(epoch) = change.epoch
        && epoch != before.epoch
    {
        let message = format!(
            "epoch: {epoch} is out of date; the epoch of broker {} is {}",
            before.broker_id, before.epoch
        );
        return Err(Rejection::new(RejectionCode::StaleEpoch, message));
    }
    if change.status == Some(BrokerStatus::Init) {
        let message = format!(
            "brokerStatus: the registered broker {} cannot become INIT (allowed: FENCED, UNFENCED, \
             ALIVE or CLOSED)",
            before.broker_id
        );
        return Err(Rejection::new(RejectionCode::IllegalStatus, message));
    }
    let mut next = before.clone();
    next.epoch = before.epoch.next();
    if let Some(host) = &change.host {
        next.broker_host = host.clone();
    }
    if let Some(port) = change.port {
        next.broker_port = port;
    }
    if let Some(protocol) = &change.security_protocol {
        next.security_protocol = protocol.clone();
    }
    if let Some(status) = change.status {
        next.in_controlled_shutdown &=
            status == BrokerStatus::Unfenced || (shutdown_lasts && status == BrokerStatus::Fenced);
        next.broker_status = status;
    }
    Ok(next)
}
