//! Brokers in the model.

use serde_json::{Value, json};
use yakt_metadata::{
    BrokerRef, BrokerStatus, Incarnation, RegisterBroker, Session, UnregisterBroker, UpdateBroker,
    Uuid,
};

use super::{Answer, Model, NO_OP, envelope};

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Broker {
    pub(super) uuid: Uuid,
    pub(super) id: u32,
    host: String,
    port: String,
    protocol: String,
    pub(super) status: String,
    pub(super) rack: String,
    pub(super) epoch: u64,
    /// The offset of the broker's registration record.
    pub(super) registered_at: u64,
    pub(super) session: Option<Session>,
    /// The directories that take no new replicas, once the broker has reported them.
    pub(super) cordoned: Option<Vec<Uuid>>,
    pub(super) shuts_down: bool,
    /// Whether the controller, and not an operator, has fenced the broker.
    pub(super) expired: bool,
    pub(super) stamp: u64,
}

/// Whether a broker supports this level of a feature.
fn supports(session: &Session, feature: &str, level: u16) -> bool {
    level == 0 || session.features.get(feature).is_some_and(|range| range.contains(level))
}

impl Broker {
    /// Whether the broker may lead partitions.
    pub(super) fn is_active(&self) -> bool {
        (self.status == "ALIVE" || self.status == "UNFENCED") && !self.shuts_down
    }

    /// Whether the broker is live and has a session, but does not support this level of a feature.
    pub(super) fn lacks(&self, feature: &str, level: u16) -> bool {
        let session = self.session.as_ref().filter(|_| self.status != "CLOSED");
        session.is_some_and(|session| !supports(session, feature, level))
    }

    pub(super) fn record(&self) -> Value {
        let session = self.session.as_ref();
        let fields = json!({
            "internalUUID": self.uuid, "brokerId": self.id, "brokerHost": self.host,
            "brokerPort": self.port, "securityProtocol": self.protocol,
            "brokerStatus": self.status, "rackId": self.rack, "epoch": self.epoch,
            "brokerEpoch": self.registered_at,
            "sessionTimeoutMs": session.map(|session| session.timeout.get().as_millis()),
            "inControlledShutdown": self.shuts_down,
            "listeners": session.map_or_else(|| json!([]), |session| json!(session.listeners)),
            "logDirs": session.map_or_else(|| json!([]), |session| json!(session.log_dirs)),
            "features": session.map_or_else(|| json!({}), |session| json!(session.features)),
        });
        envelope("RegisterBrokerRecord", &fields, self.stamp)
    }

    fn change_record(&self) -> Value {
        let fields = json!({
            "brokerId": self.uuid, "brokerHost": self.host, "brokerPort": self.port,
            "securityProtocol": self.protocol, "brokerStatus": self.status, "epoch": self.epoch,
        });
        envelope("RegistrationChangeBrokerRecord", &fields, self.stamp)
    }
}

impl Model {
    pub fn broker_uuids(&self) -> Vec<Uuid> {
        self.brokers.iter().map(|broker| broker.uuid).collect()
    }

    /// The record offset at which the latest incarnation of broker `id` registered.
    pub fn broker_epoch(&self, id: u32) -> Option<u64> {
        self.latest(id).map(|broker| broker.registered_at)
    }

    /// The records of the brokers that are not closed, by id.
    pub fn live_brokers(&self) -> Vec<Value> {
        let mut live: Vec<_> = self.brokers.iter().filter(|it| it.status != "CLOSED").collect();
        live.sort_by_key(|broker| broker.id);
        live.into_iter().map(Broker::record).collect()
    }

    /// Whether the incarnation is fenced, or `None` if it is unknown or closed.
    pub fn is_fenced(&self, incarnation: Incarnation) -> Option<bool> {
        self.session(incarnation).ok().map(|broker| broker.status == "FENCED")
    }

    /// Whether the controller has ended the session of this incarnation, or has not begun it.
    pub fn is_expired(&self, uuid: Uuid) -> bool {
        self.position(&uuid.into()).is_none_or(|at| self.brokers[at].expired)
    }

    pub(super) fn latest(&self, id: u32) -> Option<&Broker> {
        self.brokers.iter().rfind(|broker| broker.id == id)
    }

    pub fn is_active(&self, id: u32) -> bool {
        self.latest(id).is_some_and(Broker::is_active)
    }

    pub(super) fn position(&self, broker: &BrokerRef) -> Option<usize> {
        self.brokers.iter().rposition(|known| match broker {
            BrokerRef::Id(id) => known.id == id.get(),
            BrokerRef::Uuid(uuid) => known.uuid == *uuid,
        })
    }

    pub(super) fn live(&self, broker: &BrokerRef) -> Result<&Broker, &'static str> {
        let broker = &self.brokers[self.position(broker).ok_or("unknown_broker")?];
        if broker.status == "CLOSED" { Err("broker_closed") } else { Ok(broker) }
    }

    /// The broker may name the `previous` epoch in which it has stopped cleanly.
    pub(super) fn register(&mut self, change: &RegisterBroker, previous: Option<u64>) -> Answer {
        let id = change.broker_id.get();
        if self.is_voter(id) {
            return Err("invalid_registration");
        }
        let last = self.latest(id).cloned();
        let live = last.clone().filter(|last| last.status != "CLOSED");
        if let Some(last) = &live {
            if last.uuid == change.uuid && change.session.is_some() {
                return self.register_again(last, change);
            }
            let replaced = change.session.as_ref().and_then(|session| session.replaces);
            let is_over = replaced.is_some_and(|epoch| epoch.get() == last.registered_at);
            if last.session.is_none() || last.status != "FENCED" || !is_over {
                return Err("duplicate_broker");
            }
        }
        if self.broker_uuids().contains(&change.uuid) {
            return Err("duplicate_uuid");
        }
        self.check_session(change)?;
        let is_clean = !self.is_awaited(id)
            && live.as_ref().is_some_and(|it| Some(it.registered_at) == previous);
        if let Some(last) = live {
            self.become_next(Broker { status: "CLOSED".to_owned(), shuts_down: false, ..last });
        }
        let epoch = self.latest(id).map_or(0, |last| last.epoch + 1);
        let broker = Broker { epoch, ..self.new_broker(change) };
        self.brokers.push(broker.clone());
        let record = self.write(broker.record(), broker.fetched());
        if let Some(last) = &last {
            self.note_loss(last, &broker);
            if self.kafka.is_none() {
                self.broker_returned(id);
            }
            self.distrust(id, self.has_other_disks(last, &broker), is_clean);
            self.rejoin(id, last.status == "CLOSED");
        }
        if broker.is_active() {
            self.broker_became_active(id);
        }
        Ok(Some(record))
    }

    pub(super) fn new_broker(&self, change: &RegisterBroker) -> Broker {
        let session = change.session.clone().map(|session| Session { replaces: None, ..session });
        Broker {
            uuid: change.uuid,
            id: change.broker_id.get(),
            host: change.host.to_string(),
            port: change.port.to_string(),
            protocol: change.security_protocol.to_string(),
            status: if session.is_some() { "FENCED" } else { "ALIVE" }.to_owned(),
            rack: change.rack_id.to_string(),
            epoch: 0,
            registered_at: self.records,
            expired: session.is_some(),
            cordoned: None,
            session,
            shuts_down: false,
            stamp: self.now,
        }
    }

    /// The same incarnation registers again. It keeps its status and its broker epoch.
    fn register_again(&mut self, known: &Broker, change: &RegisterBroker) -> Answer {
        let Broker { host, port, protocol, rack, session, .. } = self.new_broker(change);
        let amended = Broker { host, port, protocol, rack, session, ..known.clone() };
        if amended != *known {
            self.check_session(change)?;
            if (known.status == "FENCED" || self.kafka.is_none())
                && self.has_other_disks(known, &amended)
            {
                self.store(amended);
                self.distrust(known.id, true, true);
            } else {
                self.become_next(amended);
            }
        }
        Ok(self.broker(&known.uuid.into()))
    }

    fn check_session(&self, change: &RegisterBroker) -> Result<(), &'static str> {
        let Some(session) = &change.session else { return Ok(()) };
        let dirs = &session.log_dirs;
        let others = self.brokers.iter().filter(|it| it.id != change.broker_id.get());
        let others = others.filter(|it| it.status != "CLOSED").filter_map(|it| it.session.as_ref());
        let is_taken = others.flat_map(|other| &other.log_dirs).any(|dir| dirs.contains(dir));
        let repeats = dirs.iter().enumerate().any(|(n, dir)| dirs[..n].contains(dir));
        let lacks_levels =
            self.kafka.is_some() && !session.features.contains_key("metadata.version");
        if lacks_levels
            || dirs.is_empty()
            || dirs.iter().any(|dir| dir.as_u128() < 100)
            || is_taken
            || repeats
        {
            return Err("invalid_registration");
        }
        if !self.known_features().iter().all(|it| supports(session, it.0, self.feature_level(it.0)))
        {
            return Err("unsupported_version");
        }
        Ok(())
    }

    /// Replaces a broker with `next`, and changes its partitions accordingly. Returns the record of
    /// the change.
    pub(super) fn become_next(&mut self, next: Broker) -> Value {
        let before = self.latest(next.id).expect("the broker is registered");
        let (was_active, is_active, id) = (before.is_active(), next.is_active(), next.id);
        let has_other_directories = before.directories() != next.directories();
        if was_active && !is_active {
            self.leave_isrs(id, |_, _| true);
        }
        let record = self.store(next);
        if !was_active && is_active {
            self.broker_became_active(id);
        } else if has_other_directories {
            self.leave_isrs(id, |model, it| !model.is_online(it, id));
        }
        record
    }

    /// Like [`become_next`](Self::become_next), without the partitions.
    fn store(&mut self, next: Broker) -> Value {
        let at = self.position(&next.uuid.into()).expect("the broker is registered");
        let next = Broker { epoch: self.brokers[at].epoch + 1, stamp: self.now, ..next };
        let before = std::mem::replace(&mut self.brokers[at], next.clone());
        self.note_loss(&before, &next);
        self.note_return(&next);
        self.write(next.record(), next.fetched());
        self.changes.push(next.change_record().into());
        self.write(next.change_record(), NO_OP)
    }

    pub(super) fn unregister(&mut self, change: &UnregisterBroker) -> Answer {
        self.update(&UpdateBroker {
            broker: change.broker,
            host: None,
            port: None,
            security_protocol: None,
            status: Some(BrokerStatus::Closed),
            epoch: change.epoch,
        })
    }

    pub(super) fn update(&mut self, change: &UpdateBroker) -> Answer {
        let mut broker = self.live(&change.broker)?.clone();
        if change.epoch.is_some_and(|epoch| epoch.get() != broker.epoch) {
            return Err("stale_epoch");
        }
        if change.status == Some(BrokerStatus::Init) {
            return Err("illegal_status");
        }
        let text = |new: Option<String>, old: String| new.unwrap_or(old);
        broker.host = text(change.host.as_ref().map(ToString::to_string), broker.host);
        broker.port = text(change.port.map(|port| port.to_string()), broker.port);
        let protocol = change.security_protocol.as_ref();
        broker.protocol = text(protocol.map(ToString::to_string), broker.protocol);
        if let Some(status) = change.status {
            broker.shuts_down &= matches!(status, BrokerStatus::Fenced | BrokerStatus::Unfenced);
            broker.expired = false;
            broker.status = status.to_string();
        }
        Ok(Some(self.become_next(broker)))
    }

    /// The live broker with this id and broker epoch.
    pub(super) fn session(&self, session: Incarnation) -> Result<&Broker, &'static str> {
        let broker = self.latest(session.broker_id.get()).ok_or("stale_broker_epoch")?;
        let is_same = broker.registered_at == session.broker_epoch.get();
        if is_same && broker.status != "CLOSED" { Ok(broker) } else { Err("stale_broker_epoch") }
    }

    pub(super) fn fence(&mut self, session: Incarnation) -> Answer {
        let broker = self.session(session)?.clone();
        let shuts_down = broker.shuts_down;
        let is_due = broker.status != "FENCED";
        Ok(self.set_status(broker, is_due.then_some(("FENCED", shuts_down))))
    }

    pub(super) fn unfence(&mut self, session: Incarnation) -> Answer {
        let broker = self.session(session)?.clone();
        let shuts_down = broker.shuts_down;
        let next = (if shuts_down { "UNFENCED" } else { "ALIVE" }, shuts_down);
        let is_due = broker.status == "FENCED";
        Ok(self.set_status(broker, is_due.then_some(next)))
    }

    pub(super) fn begin_shutdown(&mut self, session: Incarnation) -> Answer {
        let broker = self.session(session)?.clone();
        let is_due = broker.status != "FENCED" && !broker.shuts_down;
        Ok(self.set_status(broker, is_due.then_some(("UNFENCED", true))))
    }

    /// Sets the status and the shutdown flag, unless `next` is `None`. Returns the broker's record.
    fn set_status(&mut self, broker: Broker, next: Option<(&str, bool)>) -> Option<Value> {
        let uuid = broker.uuid;
        if let Some((status, shuts_down)) = next {
            let expired = status == "FENCED";
            self.become_next(Broker { status: status.to_owned(), shuts_down, expired, ..broker });
        }
        self.broker(&uuid.into())
    }
}
