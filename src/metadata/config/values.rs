//! The values of one config that Kafka 4.0 to 4.4 accept, and their plain spelling.
//!
//! A command stores only the plain spelling. It accepts the spellings of Kafka's `ConfigDef`.
//! Rules that the tables cannot express are here too.

use std::collections::BTreeSet;

use super::definition::{INT_MAX, int, long};
use super::typed::trim;
use super::{ConfigDefinition, ConfigType};

/// The plain spelling of `value`, or a description of the allowed values.
pub(crate) fn plain_value(definition: &ConfigDefinition, value: &str) -> Result<String, String> {
    let value = trim(value);
    let typed = |value_type| plain_of_type(value_type, value);
    let except_zero = |value_type, allowed: &str| {
        typed(value_type).ok().filter(|plain| plain != "0").ok_or_else(|| allowed.to_owned())
    };
    match definition.name {
        "compression.gzip.level" => except_zero(definition.value_type, "1 to 9, or -1"),
        "log.retention.ms" => except_zero(long(i64::MIN), "at least 1, or -1 for no limit")
            .map(|plain| if plain.starts_with('-') { "-1".to_owned() } else { plain }),
        "retention.bytes" | "log.retention.bytes" => typed(long(i64::MIN)),
        "log.cleaner.threads" => typed(int(1, INT_MAX)),
        "follower.replication.throttled.replicas" | "leader.replication.throttled.replicas" => {
            throttled_replicas(value)
        }
        "max.connections.per.ip.overrides" => connection_limits(value),
        "ssl.enabled.protocols" => {
            typed(ConfigType::List(&["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"]))
        }
        "ssl.protocol" => {
            typed(ConfigType::Choice(&["TLS", "TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"]))
        }
        "ssl.endpoint.identification.algorithm" => {
            let plain = value.to_ascii_lowercase();
            let is_known = matches!(plain.as_str(), "" | "https" | "ldap" | "ldaps");
            is_known.then_some(plain).ok_or_else(|| "https, ldap, ldaps or empty".to_owned())
        }
        _ => typed(definition.value_type),
    }
}

fn plain_of_type(value_type: ConfigType, value: &str) -> Result<String, String> {
    let plain = match value_type {
        ConfigType::Boolean => value.to_ascii_lowercase(),
        ConfigType::Integer { .. } => {
            value.parse::<i64>().map_or_else(|_| String::new(), |number| number.to_string())
        }
        ConfigType::Ratio => return ratio(value),
        ConfigType::List(choices) => {
            if !value.is_empty() && !split(value).all(|item| choices.contains(&item)) {
                return Err(format!("a list of {}, without empty items", choices.join(", ")));
            }
            joined(split(value))
        }
        ConfigType::Text | ConfigType::Choice(_) | ConfigType::Password => value.to_owned(),
    };
    value_type.check(&plain).map(|()| plain)
}

/// A Java `double` from 0 to 1, such as `.5`, `5e-1` or `0.5d`. Rust parses and prints floats with
/// exact rounding, so every node gets the same text.
fn ratio(value: &str) -> Result<String, String> {
    let number = value.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(value).parse::<f64>().ok();
    let number = number.filter(|number| (0.0..=1.0).contains(number));
    let plain = |number: f64| match ConfigType::Ratio.check(value) {
        Ok(()) => value.to_owned(),
        Err(_) => number.abs().to_string(),
    };
    number.map(plain).ok_or_else(|| "a decimal fraction from 0 to 1".to_owned())
}

/// Kafka allows empty items here. Its brokers read the numbers as 32-bit integers.
fn throttled_replicas(value: &str) -> Result<String, String> {
    let replicas = || split(value).filter(|item| !item.is_empty());
    let is_id = |text: &str| text.bytes().all(|b| b.is_ascii_digit()) && is_count(text);
    let is_replica = |item: &str| item.split_once(':').is_some_and(|(p, b)| is_id(p) && is_id(b));
    if replicas().eq(["*"]) || replicas().all(is_replica) {
        return Ok(joined(replicas()));
    }
    Err("* alone, or a list of PARTITION:BROKER such as 0:1,1:2".to_owned())
}

fn connection_limits(value: &str) -> Result<String, String> {
    let is_host = |host: &str| {
        !host.is_empty() && host.bytes().all(|b| b.is_ascii_alphanumeric() || b"-%._:".contains(&b))
    };
    let plain = |item: &str| {
        let (host, count) = item.rsplit_once(':').map(|(host, count)| (trim(host), trim(count)))?;
        (is_host(host) && is_count(count)).then(|| format!("{host}:{count}"))
    };
    // Kafka drops empty items only at the end.
    let value = value.trim_end_matches(|c| c <= ' ' || c == ',');
    let limits: Option<Vec<_>> = split(value).filter(|_| !value.is_empty()).map(plain).collect();
    let allowed = || "a list of ADDRESS:NUMBER such as 10.0.0.1:100".to_owned();
    limits.map(|limits| limits.join(",")).ok_or_else(allowed)
}

fn is_count(text: &str) -> bool {
    text.parse::<i32>().is_ok_and(|count| count >= 0)
}

/// The items of a list, including empty ones.
fn split(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(trim)
}

/// A list without repeated items.
fn joined<'a>(items: impl Iterator<Item = &'a str>) -> String {
    let mut known = BTreeSet::new();
    items.filter(|item| known.insert(*item)).collect::<Vec<_>>().join(",")
}
