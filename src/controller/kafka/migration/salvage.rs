//! Fits Kafka's records into YAKt's limits, for a rescue.
//!
//! A shadow stops at a record that it cannot hold, and the operator corrects it in Kafka. A rescue has
//! no controller left to do that. So it omits the unfit part, and reports it unless a later record
//! has replaced it.

use std::collections::BTreeMap;

use yakt_base::quote::quoted;
use yakt_metadata::FeatureName;
use yakt_metadata::limits::{FEATURES_MAX, LISTENERS_MAX, LOG_DIRS_MAX, RACK_ID_CHARS_MAX};

use super::parse::{Parser, config};
use crate::kafka::protocol::brokers::BrokerListener;
use crate::kafka::protocol::records::{
    ConfigRecord, LogRecord, NoOpRecord, RegisterBrokerRecord, RemoveScramRecord,
};
use crate::kafka::protocol::resource;
use crate::kafka::registration::{feature, listener};

const OMITTED: LogRecord = LogRecord::NoOp(NoOpRecord {});

/// An object that has lost a part.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Object {
    Broker(i32),
    Config(i8, String, String),
    User(String, i8),
}

/// The omissions in one folder.
#[derive(Default)]
pub(super) struct Salvage {
    notes: BTreeMap<Object, String>,
}

impl Salvage {
    /// A sentence for each object that differs from Kafka's. None contains a secret.
    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        self.notes.values().cloned()
    }

    fn note(&mut self, object: Object, note: Option<String>) {
        self.notes.remove(&object);
        self.notes.extend(note.map(|note| (object, note)));
    }

    /// `record` without the parts that `parser` or the state would refuse.
    pub(super) fn fit(&mut self, parser: &Parser, mut record: LogRecord) -> LogRecord {
        match &mut record {
            LogRecord::RegisterBroker(it) | LogRecord::BrokerWithCordons(it) => {
                let note = fit_broker(it);
                self.note(Object::Broker(it.broker_id), note);
            }
            LogRecord::UnregisterBroker(it) => self.note(Object::Broker(it.broker_id), None),
            LogRecord::BrokerChange(it) => it.log_dirs.truncate(LOG_DIRS_MAX),
            LogRecord::Config(it) => {
                if let Err(why) = config(it) {
                    let note = it.value.is_some().then(|| omitted_config(it, &why));
                    self.note(Object::Config(it.kind, it.resource.clone(), it.name.clone()), note);
                    return OMITTED;
                }
            }
            // Kafka 3.9 lets an operator turn off a feature of any name.
            LogRecord::FeatureLevel(it)
                if it.level == 0 && it.name.parse::<FeatureName>().is_err() =>
            {
                return OMITTED;
            }
            // `kafka-storage.sh` does not check this number.
            LogRecord::Scram(it) if it.iterations < 0 => {
                let (name, mechanism) = (it.name.clone(), it.mechanism);
                let note = format!(
                    "A credential of the user {} is omitted, because it has {} iterations.",
                    quoted(&name),
                    it.iterations
                );
                self.note(Object::User(name.clone(), mechanism), Some(note));
                return LogRecord::RemoveScram(RemoveScramRecord { name, mechanism });
            }
            LogRecord::Scram(it) => self.note(Object::User(it.name.clone(), it.mechanism), None),
            LogRecord::RemoveScram(it) => {
                self.note(Object::User(it.name.clone(), it.mechanism), None);
            }
            // A rescue replaces all controllers, so these two need no note.
            LogRecord::RegisterController(it) => {
                it.listeners.retain(|it| listener(it).is_ok());
                it.features.retain(|it| feature(it).is_ok());
            }
            LogRecord::Voters(it) => {
                it.voters.retain(|it| parser.voter(it.id, it.directory, &it.endpoints).is_ok());
            }
            _ => {}
        }
        record
    }
}

fn omitted_config(record: &ConfigRecord, why: &str) -> String {
    let (name, owner) = (quoted(&record.name), quoted(&record.resource));
    let owner = match record.kind {
        resource::BROKER if record.resource.is_empty() => "all brokers".to_owned(),
        resource::BROKER => format!("broker {owner}"),
        resource::TOPIC => format!("topic {owner}"),
        _ => owner,
    };
    format!("The config {name} of {owner} is omitted: {why}.")
}

/// Returns the note, if the broker loses something that it needs.
fn fit_broker(broker: &mut RegisterBrokerRecord) -> Option<String> {
    let RegisterBrokerRecord { broker_id, listeners, features, rack, log_dirs, .. } = broker;
    features.retain(|it| feature(it).is_ok());
    features.truncate(FEATURES_MAX);
    let mut unfit: Vec<_> = listeners.extract_if(.., |it| listener(it).is_err()).collect();
    unfit.extend(listeners.drain(listeners.len().min(LISTENERS_MAX)..));
    let mut lost: Vec<_> =
        unfit.iter().map(|it| format!("the listener {}", quoted(&it.name))).collect();
    if listeners.is_empty() {
        let (name, host) = ("OMITTED".to_owned(), "omitted.invalid".to_owned());
        listeners.push(BrokerListener { name, host, port: 9092, protocol: 0 });
    }
    if let Some(rack) = rack {
        let fitting: String =
            rack.chars().filter(|c| !c.is_control()).take(RACK_ID_CHARS_MAX).collect();
        lost.extend((fitting != *rack).then(|| format!("a part of its rack {}", quoted(rack))));
        *rack = fitting;
    }
    if log_dirs.len() > LOG_DIRS_MAX {
        log_dirs.truncate(LOG_DIRS_MAX);
        lost.push(format!("its log directories after the first {LOG_DIRS_MAX}"));
    }
    (!lost.is_empty()).then(|| {
        format!(
            "Broker {broker_id} loses {}, which YAKt cannot store. Correct its file, and restart it.",
            lost.join(" and ")
        )
    })
}
