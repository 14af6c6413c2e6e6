//! The form in which one watcher sees the entries.
//!
//! By default, a watcher gets the records that polls have. A *complete* watch adds the fields and
//! kinds of Kafka mode. It shows no password and no key, and shows security only to an admin.

use serde::Serialize;
use serde_json::{Value, json};
use yakt_base::machine::Timestamp;
use yakt_metadata::{
    Batch, ClientResource, Entry, FeatureLevelRecord, Fields, KafkaMode, Record, SecurityRecord,
    State,
};

use crate::service::Selection;

/// The name of an entry that changes nothing, or that the watcher may not see.
const NO_OP: &str = "NoOpRecord";

/// One record for a watcher.
#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum Shown {
    Plain(Record),
    Complete(Value),
}

/// The wishes and the rights of a watcher. Its iterators yield `None` for each skipped record, so
/// that the caller can pause.
pub(super) struct WatchView {
    pub(super) filter: Selection,
    pub(super) is_complete: bool,
    pub(super) is_admin: bool,
}

impl WatchView {
    pub(super) fn wants(&self, state: &State, entry: &Entry) -> bool {
        self.filter.wants_entry(
            state,
            entry,
            if self.is_complete { NO_OP } else { FeatureLevelRecord::NAME },
        )
    }

    pub(super) fn batch(
        &self,
        state: &State,
        batch: &Batch,
    ) -> impl Iterator<Item = Option<Shown>> {
        batch.entries().map(|entry| self.shown(state, entry, batch.stamp))
    }

    /// The current objects. Those of later kinds have the time of the last change.
    pub(super) fn objects(&self, state: &State) -> impl Iterator<Item = Option<Shown>> {
        let plain = self.filter.candidates(state).map(|record| {
            if self.is_complete {
                return self.shown(state, &state.entry_of(&record), record.timestamp());
            }
            self.filter.wants(state, &record).then(|| Shown::Plain(self.concealed(record)))
        });
        let kafka = state.kafka().filter(|_| self.is_complete).into_iter();
        let later =
            kafka.flat_map(|kafka| [kafka.controllers_entry()].into_iter().chain(kafka.entries()));
        let later = later.map(|entry| {
            (!self.hides(&entry)).then(|| self.shown(state, &entry, state.last_change()))?
        });
        plain.chain(later)
    }

    fn concealed(&self, record: Record) -> Record {
        record.concealed().filter(|_| !self.is_admin).unwrap_or(record)
    }

    const fn hides(&self, entry: &Entry) -> bool {
        !self.is_admin && matches!(entry, Entry::Security(_) | Entry::Token(..))
    }

    fn shown(&self, state: &State, entry: &Entry, stamp: Timestamp) -> Option<Shown> {
        let record = self.wants(state, entry).then(|| self.concealed(entry.to_record(stamp)))?;
        Some(match state.kafka().filter(|_| self.is_complete) {
            Some(kafka) => Shown::Complete(complete(
                kafka,
                if self.hides(entry) { &Entry::Idle } else { entry },
                json!(record),
            )),
            None => Shown::Plain(record),
        })
    }
}

/// Completes the `envelope` of the record of `entry`.
fn complete(kafka: &KafkaMode, entry: &Entry, mut envelope: Value) -> Value {
    let known = &mut envelope["fields"];
    let (name, fields) = match entry {
        Entry::Plain(_) => return envelope,
        Entry::Broker(_, cordoned) => {
            known["cordonedLogDirs"] = json!(cordoned);
            return envelope;
        }
        Entry::Partition(partition) => {
            known["directories"] = json!(kafka.directories_in(partition));
            known["eligibleLeaderReplicas"] = json!(partition.row.lists().elr);
            known["lastKnownLeader"] = json!(partition.row.lists().last_leader);
            return envelope;
        }
        Entry::Controllers(all) => {
            ("VotersRecord", json!({ "controllers": all.values().collect::<Vec<_>>() }))
        }
        Entry::ClientConfig(it) => {
            let kind = if matches!(it.resource, ClientResource::Group(_)) {
                "GROUP"
            } else {
                "CLIENT_METRICS"
            };
            let owner = it.resource.name();
            (
                "ClientConfigRecord",
                json!({ "resourceType": kind, "resourceName": owner, "name": it.name, "value": it.value }),
            )
        }
        Entry::Security(record) => security(record),
        Entry::Token(it, exists) => {
            ("DelegationTokenRecord", json!({ "token": it, "exists": exists }))
        }
        Entry::Registration(it, exists) => {
            ("RegisterControllerRecord", json!({ "controller": it, "exists": exists }))
        }
        Entry::Idle | Entry::Begin | Entry::End | Entry::Voters(_) | Entry::Inherited(_) => {
            (NO_OP, json!({}))
        }
    };
    envelope["name"] = name.into();
    envelope["fields"] = fields;
    envelope
}

fn security(record: &SecurityRecord) -> (&'static str, Value) {
    match record {
        SecurityRecord::Acl(it, id, exists) => (
            "AclRecord",
            json!({
                "id": id, "resourceType": it.resource_type, "name": it.name,
                "isPrefix": it.is_prefix, "principal": it.principal, "host": it.host,
                "operation": it.operation, "allows": it.allows, "exists": exists,
            }),
        ),
        SecurityRecord::Scram(user, mechanism, keys) => (
            "ScramRecord",
            json!({ "name": user, "mechanism": mechanism, "exists": keys.is_some() }),
        ),
        SecurityRecord::Quota(entity, name, bits) => (
            "ClientQuotaRecord",
            json!({ "entity": entity, "name": name, "value": bits.map(f64::from_bits) }),
        ),
        SecurityRecord::Password(broker, name, value) => (
            "SecretConfigRecord",
            json!({ "brokerId": broker, "name": name, "exists": value.is_some() }),
        ),
    }
}
