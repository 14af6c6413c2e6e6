//! The lines of a controller's file that would silently have another effect than their author meant.

use std::collections::BTreeMap;

use yakt_base::quote::quoted;
use yakt_metadata::Fallbacks;

use super::file::{COMMENT, ControllerFile, repair_of};

/// Security settings that a node ignores: the key, Kafka's default, and the node's behaviour.
const IGNORED: [(&str, &str, &str); 9] = [
    ("connection.failed.authentication.delay.ms", "100", "it does not slow failed logins down"),
    ("connections.max.reauth.ms", "0", "a connection never has to sign in again"),
    ("max.connection.creation.rate", "2147483647", "only --kafka-connections limits callers"),
    ("max.connections.per.ip", "2147483647", "only --kafka-connections limits callers"),
    ("max.connections.per.ip.overrides", "", "only --kafka-connections limits callers"),
    ("security.providers", "", "the node has its own cryptography"),
    ("ssl.cipher.suites", "", "the port offers all its cipher suites"),
    ("ssl.provider", "", "the node has its own cryptography"),
    ("ssl.secure.random.implementation", "", "the node has its own cryptography"),
];

/// The settings that Kafka reads with a comment as a part of their value. A node does the same.
const LENIENT: [&str; 4] = [
    "allow.everyone.if.no.acl.found",
    "ssl.enabled.protocols",
    "ssl.endpoint.identification.algorithm",
    "super.users",
];

fn has_comment(value: &str) -> bool {
    value.contains(['#', '!']) || value.contains("//")
}

/// The `plain` settings of `file` whose values cannot be read, each with its line and its repair.
pub(super) fn malformed(
    file: &ControllerFile,
    plain: &BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let faults = plain.iter().filter_map(|(key, value)| {
        let expected = Fallbacks::fault_of(key, value)?;
        // The ranges of the brokers' defaults differ between Kafka's releases, and decide nothing here.
        if key.starts_with("log.") && (value.is_empty() || value.parse::<f64>().is_ok()) {
            return None;
        }
        let repair =
            if has_comment(value) { COMMENT } else { repair_of(value).unwrap_or("correct it") };
        Some((
            key.clone(),
            format!("{} says {}; {expected}; {repair}", file.place(key), quoted(value)),
        ))
    });
    faults.collect()
}

/// The security settings of `file` that have no effect, or not the intended one.
pub(super) fn warnings(file: &ControllerFile) -> Vec<String> {
    let value = |key: &str| file.text(key).ok().flatten().filter(|it| !it.is_empty());
    let ignored = IGNORED.iter().flat_map(|(name, default, effect)| {
        let of_mechanisms = ["plain", "scram-sha-256", "scram-sha-512"]
            .map(|it| file.prefixed(&format!("{it}.{name}")));
        let keys = of_mechanisms.into_iter().chain([file.of_listener(name)]);
        let set = keys.filter(move |key| value(key).is_some_and(|it| it != *default));
        set.map(move |key| format!("{}: YAKt ignores {key}; {effect}", file.place(&key)))
    });
    let lenient = LENIENT.iter().map(|name| file.of_listener(name));
    let misread = lenient.filter_map(|key| {
        Some(format!("{}: {key}: {}", file.place(&key), repair_of(value(&key)?)?))
    });
    ignored.chain(misread).collect()
}
