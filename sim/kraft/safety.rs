//! Requests about guard rails, the minimum ISR and stops of brokers. The scenarios `retries` and `kafka`
//! send them, and the [oracle](super::check::oracle) judges the answers.

use rand::RngExt;
use rand::seq::IndexedRandom;
use serde_json::json;
use yakt_sim_engine::record::request::Request;
use yakt_sim_engine::world::rng::SeededRng;

pub(super) const ALTER_RAILS: &str = "/alter_guard_rails";

/// A change of the guard rails. Most turn a limit off, so that other writes still succeed.
pub(super) fn rails(rng: &mut SeededRng, patterns: &[&str]) -> Request {
    let body = match rng.random_range(0..8) {
        0 => json!({ "minReplicationFactor": ([2, 3, 65].choose(rng)) }),
        1 => json!({ "maxPartitions": rng.random_range(1..4) }),
        2 => json!({ "protect": [patterns.choose(rng)] }),
        3..6 => json!({ "unprotect": [patterns.choose(rng)] }),
        _ => json!({ "minReplicationFactor": 0, "maxPartitions": 0 }),
    };
    Request::post(ALTER_RAILS, body)
}

/// A change of `min.insync.replicas` for a topic, for one of the brokers 1 to `brokers`, or for all.
pub(super) fn minimum(rng: &mut SeededRng, topics: &[&str], brokers: u32) -> Request {
    let (kind, owner) = match rng.random_range(0..4) {
        0 => ("BROKER", String::new()),
        1 => ("BROKER", rng.random_range(1..=brokers).to_string()),
        _ => ("TOPIC", topics.choose(rng).copied().unwrap_or_default().to_owned()),
    };
    let operation = if rng.random_ratio(1, 4) { "DELETE" } else { "SET" };
    let value = rng.random_range(1..5).to_string();
    edit_config(kind, &owner, "min.insync.replicas", operation, Some(&value))
}

/// A read. It may ask about some of the `brokers`.
pub(super) fn question(rng: &mut SeededRng, brokers: &[i32]) -> Request {
    let [one, other] = [(); 2].map(|()| brokers[rng.random_range(0..brokers.len())]);
    Request::get(match rng.random_range(0..8) {
        0 => "/describe_guard_rails".to_owned(),
        1 => "/describe_health".to_owned(),
        2 => "/get_partitions?health=belowMinIsr".to_owned(),
        3 => format!("/can_stop_brokers?brokers={one},{other}"),
        _ => format!("/can_stop_brokers?brokers={one}&acceptUnavoidable={}", rng.random::<bool>()),
    })
}

/// Like [`edit_config`], but a deletion has no value.
pub(super) fn configure(kind: &str, owner: &str, name: &str, edit: (&str, &str)) -> Request {
    edit_config(kind, owner, name, edit.0, (edit.0 != "DELETE").then_some(edit.1))
}

pub(super) fn edit_config(
    kind: &str,
    owner: &str,
    name: &str,
    operation: &str,
    value: Option<&str>,
) -> Request {
    let configs = json!([{ "name": name, "operation": operation, "value": value }]);
    let body = json!({ "resourceType": kind, "resourceName": owner, "configs": configs });
    Request::post("/alter_configs", body)
}
