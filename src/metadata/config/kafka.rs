//! The configs that only Kafka mode has: those of groups and client metrics, and the broker configs
//! outside the table.
//!
//! The names and bounds are those of Kafka 4.3, and from version 3 those of 4.4. Kafka's controller
//! also compares a group's values with limits in its file. Here, these are cluster defaults.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use yakt_base::quote::quoted;

use super::items;
use crate::limits::CONFIG_VALUE_CHARS_MAX;
use crate::state::State;
use crate::{ClientResource, ConfigChange, ConfigName, ConfigOperation, ConfigValue};

/// The integer configs of a group, each with its smallest value.
const GROUP_NUMBERS: &[(&str, i32)] = &[
    ("consumer.assignment.interval.ms", 0),
    ("consumer.heartbeat.interval.ms", 1),
    ("consumer.session.timeout.ms", 1),
    ("share.assignment.interval.ms", 0),
    ("share.delivery.count.limit", 2),
    ("share.heartbeat.interval.ms", 1),
    ("share.partition.max.record.locks", 100),
    ("share.record.lock.duration.ms", 1_000),
    ("share.session.timeout.ms", 1),
    ("streams.assignment.interval.ms", 0),
    ("streams.heartbeat.interval.ms", 1),
    ("streams.initial.rebalance.delay.ms", 0),
    ("streams.num.standby.replicas", 0),
    ("streams.session.timeout.ms", 1),
];

/// The only config of a group that is a list.
const RACK_TAGS: &str = "streams.rack.aware.assignment.tags";

/// Kafka's default heartbeat interval and session timeout of every kind of group.
const GROUP_DEFAULTS_MS: [i32; 2] = [5_000, 45_000];

/// The properties by which a subscription selects its clients.
const CLIENT_PROPERTIES: &[&str] = &[
    "client_id",
    "client_instance_id",
    "client_software_name",
    "client_software_version",
    "client_source_address",
    "client_source_port",
];

/// The endings of the names of secret configs, in Kafka and in its plug-ins. A listener's name may precede them.
const SECRET_ENDINGS: &[&str] = &[
    ".credentials",
    ".token",
    "jaas.config",
    "keystore.certificate.chain",
    "keystore.key",
    "passphrase",
    "password",
    "secret",
    "secret.key",
    "truststore.certificates",
];

/// Whether Kafka treats the broker config `name` as a password.
pub fn is_secret(name: &str) -> bool {
    SECRET_ENDINGS.iter().any(|ending| name.ends_with(ending))
}

/// Checks that a broker can read the record of a value. Kafka's limit counts bytes.
pub(crate) fn check_readable(name: &ConfigName, value: Option<&ConfigValue>) -> Result<(), String> {
    if value.is_some_and(|value| value.as_str().len() > CONFIG_VALUE_CHARS_MAX) {
        return Err(format!("the value of config {name} exceeds {CONFIG_VALUE_CHARS_MAX} bytes"));
    }
    Ok(())
}

/// Whether a config of `resource` is a list.
pub(crate) fn is_list(state: &State, resource: &ClientResource, name: &str) -> bool {
    matches!((resource, name), (ClientResource::Metrics(_), "metrics" | "match"))
        || (name == RACK_TAGS && state.guards_configs())
}

/// Checks the rules of a subscription that Kafka reports as a fault of the request.
pub fn check_metrics_request(changes: &[ConfigChange]) -> Result<(), String> {
    for ConfigChange { name, operation } in changes {
        let ConfigOperation::Set(value) = operation else { continue };
        let millis = value.as_str().trim().parse::<i32>();
        match name.as_str() {
            "interval.ms" if millis.is_ok_and(|millis| !(100..=3_600_000).contains(&millis)) => {
                return Err(format!("interval.ms: {value} is not from 100 to 3600000"));
            }
            "interval.ms" | "metrics" | "match" => {}
            _ => return Err(format!("{name}: expected interval.ms, match or metrics")),
        }
    }
    Ok(())
}

/// Checks all configs of `resource`.
pub(crate) fn check_client_configs(
    state: &State,
    resource: &ClientResource,
    configs: &BTreeMap<ConfigName, ConfigValue>,
) -> Result<(), String> {
    for (name, value) in configs {
        check_readable(name, Some(value))?;
        let check = match resource {
            ClientResource::Group(_) if state.guards_configs() => of_group_4_4,
            ClientResource::Group(_) => of_group,
            ClientResource::Metrics(_) => of_subscription,
        };
        let (is_legal, allowed) = check(name.as_str(), value.as_str().trim())
            .ok_or_else(|| format!("there is no config {name} for {}", quoted(resource.name())))?;
        if !is_legal {
            return Err(format!("the value of config {name} must be {allowed}"));
        }
    }
    for kind in ["consumer", "share", "streams"] {
        let names =
            ["heartbeat.interval.ms", "session.timeout.ms"].map(|it| format!("{kind}.{it}"));
        let [interval, timeout] = [0, 1].map(|n| {
            let value = configs.get(names[n].as_str());
            value.and_then(|it| it.as_str().trim().parse().ok()).unwrap_or(GROUP_DEFAULTS_MS[n])
        });
        if timeout <= interval {
            let [one, other] = names;
            return Err(format!("{other} ({timeout}) must exceed {one} ({interval})"));
        }
    }
    Ok(())
}

/// Whether `value` is legal, and the allowed values. `None` for an unknown config.
fn of_group(name: &str, value: &str) -> Option<(bool, String)> {
    let choice = |choices: [&str; 2], value: &str| (choices.contains(&value), choices.join(" or "));
    Some(match name {
        "consumer.assignor.offload.enable"
        | "share.assignor.offload.enable"
        | "share.renew.acknowledge.enable"
        | "streams.assignor.offload.enable" => choice(["true", "false"], &value.to_lowercase()),
        "share.isolation.level" => choice(["read_committed", "read_uncommitted"], value),
        "share.auto.offset.reset" => (
            matches!(value, "earliest" | "latest")
                || value.strip_prefix("by_duration:").is_some_and(is_duration),
            "earliest, latest, or like by_duration:PT12H".to_owned(),
        ),
        _ => {
            let (_, min) = GROUP_NUMBERS.iter().find(|(known, _)| *known == name)?;
            let allowed = format!("an integer from {min} to {}", i32::MAX);
            (value.parse().is_ok_and(|value: i32| value >= *min), allowed)
        }
    })
}

/// Like [`of_group`], with the configs that Kafka 4.4 added.
fn of_group_4_4(name: &str, value: &str) -> Option<(bool, String)> {
    let (is_legal, allowed) = match name {
        "errors.deadletterqueue.copy.record.enable" => {
            (matches!(&*value.to_ascii_lowercase(), "true" | "false"), "true or false")
        }
        "errors.deadletterqueue.topic.name" => {
            (!value.starts_with("__"), "a name that does not begin with __")
        }
        "streams.acceptable.recovery.lag" => {
            (value.parse().is_ok_and(|it: i64| it >= 0), "an integer from 0")
        }
        "streams.assignor.name" => (!value.is_empty(), "the name of an assignor"),
        "streams.num.warmup.replicas" => {
            (value.parse().is_ok_and(|it: i32| it >= 0), "an integer from 0")
        }
        "streams.task.offset.interval.ms" => {
            (value.parse().is_ok_and(|it: i32| it >= 1), "an integer from 1")
        }
        RACK_TAGS => (
            value.is_empty()
                || items(value).collect::<BTreeSet<_>>().len() == value.split(',').count(),
            "a list without empty or repeated items",
        ),
        _ => return of_group(name, value),
    };
    Some((is_legal, allowed.to_owned()))
}

/// Compares a new value of a group with its limits. Those of `share.session.timeout.ms`, for
/// example, are `group.share.min.session.timeout.ms` and `group.share.max.session.timeout.ms`.
pub(crate) fn check_group_limits(
    state: &State,
    name: &ConfigName,
    value: Option<&ConfigValue>,
) -> Result<(), String> {
    let number = value
        .and_then(|it| it.as_str().trim().parse::<u64>().ok())
        .filter(|_| state.guards_configs());
    let Some((number, (kind, rest))) = number.zip(name.as_str().split_once('.')) else {
        return Ok(());
    };
    for (side, beyond, allowed) in
        [("min", Ordering::Less, "at least"), ("max", Ordering::Greater, "at most")]
    {
        let setting = format!("group.{kind}.{side}.{}", rest.trim_start_matches("num."));
        let limit = state.configs_in_force().controller_number(&setting);
        if let Some(limit) = limit.filter(|it| number.cmp(it) == beyond) {
            return Err(format!(
                "the value of config {name} must be {allowed} {limit}, not {number}; `yakt configs \
                 set brokers {setting}=N` changes that limit"
            ));
        }
    }
    Ok(())
}

/// Like [`of_group`]. A regular expression in `match` is not checked, because it is Java's.
fn of_subscription(name: &str, value: &str) -> Option<(bool, String)> {
    let is_selector = |item: &str| match item.split('=').collect::<Vec<_>>()[..] {
        [property, pattern] => CLIENT_PROPERTIES.contains(&property.trim()) && !pattern.is_empty(),
        _ => false,
    };
    Some(match name {
        "interval.ms" => (value.parse::<i32>().is_ok(), "an integer".to_owned()),
        "metrics" => (true, String::new()),
        "match" => (
            items(value).all(is_selector),
            format!("a list of NAME=REGEX, with names from {}", CLIENT_PROPERTIES.join(", ")),
        ),
        _ => return None,
    })
}

/// Whether `text` is a duration of ISO 8601 in whole days, hours, minutes and seconds.
fn is_duration(text: &str) -> bool {
    let is_made_of = |mut part: &str, units: &[char]| {
        for unit in units {
            if let Some((number, rest)) = part.split_once(*unit) {
                part = if number.parse::<u32>().is_ok() { rest } else { return false };
            }
        }
        part.is_empty()
    };
    let text = text.to_ascii_uppercase();
    let Some(rest) = text.strip_prefix('P') else { return false };
    let (days, time) = rest.split_once('T').unwrap_or((rest, ""));
    !text.ends_with(['P', 'T']) && is_made_of(days, &['D']) && is_made_of(time, &['H', 'M', 'S'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_has_its_units_in_order() {
        for good in ["P2D", "PT12H", "p1dt2h3m4s", "PT0S"] {
            assert!(is_duration(good), "{good}");
        }
        for bad in ["", "P", "PT", "P1DT", "PT-1H", "PT1S1H", "12H", "P1W"] {
            assert!(!is_duration(bad), "{bad}");
        }
    }
}
