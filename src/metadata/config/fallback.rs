//! The settings from the files of Kafka's controllers. Version 3.
//!
//! They lie below all dynamic configs, as in Kafka. They take no offset, and brokers do not read them.

use std::collections::BTreeMap;

use super::controller::is_hidden_setting;
use super::plain_value;
use super::tables::{kafka_definition, kafka_tables};
use crate::{Fallbacks, ResourceType, SessionTimeout};

/// Settings in other units: the name in milliseconds, the other name, and its unit. An earlier one
/// has precedence.
const UNITS: [(&str, &str, i64); 4] = [
    ("log.retention.ms", "log.retention.minutes", 60_000),
    ("log.retention.ms", "log.retention.hours", 3_600_000),
    ("log.roll.ms", "log.roll.hours", 3_600_000),
    ("log.roll.jitter.ms", "log.roll.jitter.hours", 3_600_000),
];

/// The plain `value`, or the allowed values. `None` if the controller does not use `name`.
fn plain(name: &str, value: &str) -> Option<Result<String, String>> {
    if name == Fallbacks::SESSION {
        let timeout = SessionTimeout::try_from(value.trim().parse::<u32>().unwrap_or(0));
        return Some(timeout.map(|it| u32::from(it).to_string()).map_err(|it| it.to_string()));
    }
    let mut topics = kafka_tables(ResourceType::Topic).iter().copied().flatten();
    let is_used = is_hidden_setting(name) || topics.any(|it| it.broker_name == Some(name));
    let definition = kafka_definition(ResourceType::Broker, name).filter(|_| is_used)?;
    Some(plain_value(definition, value).map_err(|allowed| format!("expected {allowed}")))
}

impl Fallbacks {
    /// The allowed values of a setting that the controller uses, if `value` is none of them.
    pub fn fault_of(name: &str, value: &str) -> Option<String> {
        if UNITS.iter().any(|(_, other, _)| *other == name) {
            return value
                .trim()
                .parse::<i64>()
                .is_err()
                .then(|| "expected a whole number".to_owned());
        }
        plain(name, value)?.err()
    }

    /// The settings of `file` that the controller uses. Also returns the reasons why it cannot obey
    /// some. A bad default for the brokers' logs is only omitted, because it decides nothing here.
    pub fn choose(file: &BTreeMap<String, String>) -> (BTreeMap<String, String>, Vec<String>) {
        let converted = UNITS.iter().rev().filter_map(|(name, other, unit)| {
            let number: i64 = file.get(*other)?.trim().parse().ok()?;
            Some(((*name).to_owned(), number.saturating_mul(*unit).to_string()))
        });
        let (mut chosen, mut refused) = (BTreeMap::new(), Vec::new());
        for (name, value) in converted.chain(file.clone()) {
            match plain(&name, &value) {
                Some(Ok(value)) => _ = chosen.insert(name, value),
                Some(Err(why)) if !name.starts_with("log.") => {
                    refused.push(format!("{name}: {why}"));
                }
                _ => {}
            }
        }
        (chosen, refused)
    }
}
