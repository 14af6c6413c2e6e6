//! A write for each route that takes a key outside of Kafka mode. Most fit the present state.

use hyper::Method;
use rand::RngExt;
use rand::seq::{IndexedRandom, IteratorRandom};
use serde_json::{Value, json};
use yakt_metadata::{State, Uuid};
use yakt_sim_engine::record::request::Request;
use yakt_sim_engine::world::rng::SeededRng;

use crate::safety;

/// The routes, with their relative frequencies.
#[rustfmt::skip]
pub(super) const ROUTES: [(&str, u32); 14] = [
    ("register_broker", 8), ("update_broker", 3), ("unregister_broker", 2), ("create_topic", 6),
    ("create_partitions", 2), ("delete_topic", 3), ("create_partition", 2), ("alter_partition", 3),
    ("elect_leaders", 3), ("reassign_partition", 3), ("alter_configs", 3), ("update_feature", 1),
    ("register_producer", 2), ("allocate_producer_ids", 2),
];

const TOPICS: [&str; 3] = ["a", "b", "c"];

const BROKERS: u32 = 3;

/// The UUID of an object that does not exist.
const MISSING: Uuid = Uuid::from_u128(0xdead);

fn pick<T: Clone>(rng: &mut SeededRng, all: &[T]) -> T {
    all[rng.random_range(0..all.len())].clone()
}

fn replicas(rng: &mut SeededRng) -> Vec<u32> {
    let first = rng.random_range(0..BROKERS);
    (0..pick(rng, &[1, 2, 2, 3])).map(|step| (first + step) % BROKERS + 1).collect()
}

pub(super) fn draw(rng: &mut SeededRng, state: &State) -> Request {
    let (route, _) = ROUTES.choose_weighted(rng, |it| it.1).expect("the weights are positive");
    let (id, name) = (rng.random_range(1..=BROKERS), pick(rng, &TOPICS));
    let topic = state.topic_by_name(name).map_or(MISSING, |it| it.fields.uuid);
    let known = state.brokers().map(|it| &it.fields).find(|it| it.broker_id.get() == id);
    let (uuid, epoch) = known.map_or((MISSING, 0), |it| (it.uuid, it.broker_epoch.get()));
    let (broker, number) = (pick(rng, &[json!(id), json!(uuid)]), rng.random_range(1..6));
    let delete = |object: String| Request::delete(format!("/{route}/{object}"));
    let body = match *route {
        "delete_topic" => return delete(pick(rng, &[name.to_owned(), topic.to_string()])),
        "unregister_broker" => return delete(pick(rng, &[id.to_string(), uuid.to_string()])),
        "register_broker" => json!({
            "brokerId": id, "brokerHost": "h", "brokerPort": number,
            "sessionTimeoutMs": rng.random_ratio(1, 8).then_some(5_000),
        }),
        "update_broker" => json!({
            "brokerId": broker, "brokerPort": number,
            "brokerStatus": pick(rng, &[None, Some("FENCED"), Some("ALIVE"), Some("ALIVE")]),
            "epoch": known.filter(|_| rng.random()).map(|it| it.epoch),
        }),
        "create_topic" => match rng.random_range(0..5) {
            0 => json!({ "name": name }),
            1 | 2 => json!({ "name": name, "assignments": [replicas(rng)] }),
            _ => json!({ "name": name, "partitions": 2, "replicationFactor": replicas(rng).len() }),
        },
        "create_partitions" => json!({ "topicUUID": topic, "partitions": number }),
        "create_partition" => {
            json!({ "topicUUID": topic, "partitionId": number - 1, "replicas": replicas(rng) })
        }
        "alter_configs" => {
            let (kind, resource, config) = pick(
                rng,
                &[
                    ("TOPIC", name.to_owned(), "retention.ms"),
                    ("BROKER", id.to_string(), "num.io.threads"),
                ],
            );
            let operation = pick(rng, &["SET", "SET", "DELETE"]);
            return safety::edit_config(
                kind,
                &resource,
                config,
                operation,
                Some(&number.to_string()),
            );
        }
        "update_feature" => {
            json!({ "name": "group.version", "featureLevel": number % 3, "allowDowngrade": rng.random::<bool>() })
        }
        "register_producer" => json!({ "brokerId": broker }),
        "allocate_producer_ids" => json!({ "brokerId": id, "brokerEpoch": epoch }),
        _ => match of_partition(rng, route, state) {
            Some(body) => body,
            None => return draw(rng, state),
        },
    };
    Request::post(format!("/{route}"), body)
}

/// A change of the guard rails or of a minimum ISR, or a heartbeat. Its broker is then silent again.
pub(super) fn precaution(rng: &mut SeededRng, state: &State) -> Request {
    let sessions =
        state.brokers().map(|it| &it.fields).filter(|it| it.session_timeout_ms.is_some());
    match (rng.random_range(0..4), sessions.choose(rng)) {
        (0, Some(it)) => Request::post(
            "/broker_heartbeat",
            json!({ "brokerId": it.broker_id, "brokerEpoch": it.broker_epoch }),
        ),
        (0 | 1, _) => safety::minimum(rng, &TOPICS, BROKERS),
        _ => safety::rails(rng, &["a", "b*"]),
    }
}

/// The body of a change to a partition. `None` if no partition suits it.
fn of_partition(rng: &mut SeededRng, route: &str, state: &State) -> Option<Value> {
    let it = state.partitions().choose(rng)?.fields;
    Some(match route {
        "elect_leaders" => {
            let all = state.partitions().map(|it| it.fields);
            let all =
                all.map(|it| json!({ "topicUUID": it.topic, "partitionId": it.partition_id }));
            json!({ "electionType": pick(rng, &["PREFERRED", "UNCLEAN"]), "partitions": all.collect::<Value>() })
        }
        "reassign_partition" => {
            let replicas = rng.random_ratio(3, 4).then(|| replicas(rng));
            json!({ "topicUUID": it.topic, "partitionId": it.partition_id, "replicas": replicas })
        }
        _ => {
            let leader = &state.broker(&it.leader?.into())?.fields;
            json!({
                "topicUUID": it.topic, "partitionId": it.partition_id,
                "brokerId": leader.broker_id, "brokerEpoch": leader.broker_epoch,
                "leaderEpoch": it.leader_epoch, "partitionEpoch": it.partition_epoch,
                "ISR": pick(rng, &[json!(it.replicas), json!([leader.broker_id])]),
            })
        }
    })
}

/// `request` with any method of its route. A key is not bound to the method.
pub(super) fn with_any_method(rng: &mut SeededRng, request: Request) -> Request {
    let other = if request.path == "/update_broker" { Method::PUT } else { Method::POST };
    if rng.random() { Request { method: other, ..request } } else { request }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_route_with_a_key_is_retried() {
        let in_kafka = [
            "alter_scram_user",
            "enable_kafka",
            "start_job",
            "alter_job",
            "cordon_brokers",
            "alter_healing",
        ];
        let precautions = ["alter_guard_rails"];
        let in_takeover = ["freeze_kafka", "hand_back_kafka", "take_over_kafka", "thaw_kafka"];
        // No scenario sends these with keys. They share that code with a takeover, or with guard rails.
        let untried =
            ["alter_election_rule", "confirm_stopped", "dismiss_broker", "retire_signposts"];
        let document: Value = serde_json::from_str(yakt_controller::http::openapi()).unwrap();
        let paths = document["paths"].as_object().unwrap().iter();
        let keyed = paths.filter(|(_, it)| it.to_string().contains("\"Idempotency-Key\""));
        let keyed: BTreeSet<_> = keyed.filter_map(|(path, _)| path.split('/').nth(1)).collect();
        let known =
            [&ROUTES.map(|it| it.0)[..], &precautions, &in_kafka, &in_takeover, &untried].concat();
        assert_eq!(keyed, known.into_iter().collect());
    }
}
