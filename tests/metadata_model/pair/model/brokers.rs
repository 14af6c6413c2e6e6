//! Brokers in the model.

use serde_json::{Value, json};
use yakt::metadata::{
    BrokerRef, BrokerStatus, Incarnation, RegisterBroker, Session, UnregisterBroker, UpdateBroker,
    Uuid,
};

use super::{Answer, Model, envelope};

#[derive(Clone, PartialEq)]
pub(super) struct Broker {
    pub(super) uuid: Uuid,
    pub(super) id: u32,
    host: String,
    port: String,
    protocol: String,
    pub(super) status: String,
    rack: String,
    pub(super) epoch: u64,
    /// The offset of the broker's registration record.
    pub(super) registered_at: u64,
    session: Option<Session>,
    shuts_down: bool,
    stamp: u64,
}

/// Whether a broker supports this level of `transaction.version`. The generated commands change no
/// other feature.
fn supports(session: &Session, level: u16) -> bool {
    let range = session.features.get("transaction.version");
    level == 0 || range.is_some_and(|range| range.contains(level))
}

impl Broker {
    /// Whether the broker may lead partitions.
    pub(super) fn is_active(&self) -> bool {
        (self.status == "ALIVE" || self.status == "UNFENCED") && !self.shuts_down
    }

    /// Whether the broker is live and has a session, but does not support this level of
    /// `transaction.version`.
    pub(super) fn lacks(&self, level: u16) -> bool {
        self.status != "CLOSED" && self.session.as_ref().is_some_and(|s| !supports(s, level))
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
    pub(crate) fn broker_uuids(&self) -> Vec<Uuid> {
        self.brokers.iter().map(|broker| broker.uuid).collect()
    }

    /// The record offset at which the latest incarnation of broker `id` registered.
    pub(crate) fn broker_epoch(&self, id: u32) -> Option<u64> {
        self.latest(id).map(|broker| broker.registered_at)
    }

    pub(super) fn latest(&self, id: u32) -> Option<&Broker> {
        self.brokers.iter().rfind(|broker| broker.id == id)
    }

    pub(super) fn is_active(&self, id: u32) -> bool {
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

    pub(super) fn register(&mut self, change: &RegisterBroker) -> Answer {
        let id = change.broker_id.get();
        let last = self.latest(id).cloned();
        if let Some(last) = last.as_ref().filter(|last| last.status != "CLOSED") {
            if last.uuid == change.uuid && change.session.is_some() {
                return Ok(Some(last.record()));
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
        if let Some(session) = &change.session {
            let taken = |broker: &&Broker| {
                let dirs = broker.session.as_ref().map(|session| &session.log_dirs);
                let has =
                    dirs.is_some_and(|dirs| session.log_dirs.iter().any(|d| dirs.contains(d)));
                broker.status != "CLOSED" && broker.id != id && has
            };
            if session.log_dirs.is_empty() || self.brokers.iter().any(|broker| taken(&broker)) {
                return Err("invalid_registration");
            }
            if !supports(session, self.transaction_version()) {
                return Err("unsupported_version");
            }
        }
        let mut epoch = last.as_ref().map_or(0, |last| last.epoch + 1);
        if let Some(last) = last.filter(|last| last.status != "CLOSED") {
            epoch += 1;
            let closed = Broker { status: "CLOSED".to_owned(), ..last.clone() };
            self.become_next(last.uuid, closed);
        }
        let status = if change.session.is_some() { "FENCED" } else { "ALIVE" };
        let broker = Broker {
            uuid: change.uuid,
            id,
            host: change.host.to_string(),
            port: change.port.to_string(),
            protocol: change.security_protocol.to_string(),
            status: status.to_owned(),
            rack: change.rack_id.to_string(),
            epoch,
            registered_at: self.records,
            session: change.session.clone(),
            shuts_down: false,
            stamp: self.now,
        };
        self.records += 1;
        self.brokers.push(broker.clone());
        if broker.is_active() {
            self.broker_became_active(id);
        }
        Ok(Some(broker.record()))
    }

    /// Replaces a broker with `next`, and changes its partitions accordingly. Returns the record of
    /// the change.
    fn become_next(&mut self, uuid: Uuid, next: Broker) -> Value {
        let at = self.position(&uuid.into()).unwrap();
        let next = Broker { epoch: self.brokers[at].epoch + 1, stamp: self.now, ..next };
        let (was_active, is_active, id) = (self.brokers[at].is_active(), next.is_active(), next.id);
        let record = next.change_record();
        self.brokers[at] = next;
        self.changes.push(record.clone());
        self.records += 2;
        if was_active && !is_active {
            self.broker_became_inactive(id);
        }
        if !was_active && is_active {
            self.broker_became_active(id);
        }
        record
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
            broker.shuts_down &= broker.status == status.to_string();
            broker.status = status.to_string();
        }
        Ok(Some(self.become_next(broker.uuid, broker)))
    }

    /// The live broker with this id and broker epoch.
    pub(super) fn session(&self, session: Incarnation) -> Result<&Broker, &'static str> {
        let broker = self.latest(session.broker_id.get()).ok_or("stale_broker_epoch")?;
        let is_same = broker.registered_at == session.broker_epoch.get();
        if is_same && broker.status != "CLOSED" { Ok(broker) } else { Err("stale_broker_epoch") }
    }

    pub(super) fn set_status(
        &mut self,
        session: Incarnation,
        status: &str,
        shuts_down: bool,
    ) -> Answer {
        let broker = self.session(session)?.clone();
        let is_done = match status {
            "ALIVE" => broker.status != "FENCED",
            "FENCED" => broker.status == "FENCED",
            _ => broker.status == "FENCED" || broker.shuts_down,
        };
        if !is_done {
            let next = Broker { status: status.to_owned(), shuts_down, ..broker.clone() };
            self.become_next(broker.uuid, next);
        }
        Ok(self.broker(&broker.uuid.into()))
    }
}
