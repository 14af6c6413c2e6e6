//! Requests that would keep a fleet from recovering. Only the scenario `mixed` sends them.

use serde_json::{Value, json};
use yakt_metadata::{State, Uuid};

use super::calls::Call;
use crate::safety::configure;

/// The id of a broker that exists only in these requests. No other client uses it.
const PHANTOM: u32 = 50;

/// The requests that make sense in `state`.
pub(super) fn of(state: &State) -> Vec<Call> {
    let mut calls = phantom(state);
    for value in ["true", "false"] {
        calls.push(Call::new(configure("BROKER", "", "delete.topic.enable", ("SET", value))));
    }
    // Prefer a partition that moves, because a second target or a cancel then has more to do.
    let partition = state.reassigned_partitions().next().or_else(|| state.partitions().next());
    if let Some(it) = partition.map(|partition| partition.fields) {
        for replicas in [json!([5, 4, PHANTOM]), json!([PHANTOM, 2]), json!([3, 1]), Value::Null] {
            let (topic, id) = (it.topic, it.partition_id);
            let body = json!({ "topicUUID": topic, "partitionId": id, "replicas": replicas });
            calls.push(Call::post("/reassign_partition", body));
        }
        let count = state.partition_count() % 8 + 3;
        let body = json!({ "topicUUID": it.topic, "partitions": count });
        calls.push(Call::post("/create_partitions", body));
    }
    calls
}

/// The life of a broker with a session and a rack. It registers again with other values, and asks
/// to be fenced or to shut down.
fn phantom(state: &State) -> Vec<Call> {
    let register = |incarnation: u128, port: u16| {
        let body = json!({
            "brokerId": PHANTOM, "brokerHost": "h", "brokerPort": port, "rackId": "phantom",
            "internalUUID": Uuid::from_u128(0xfa << 64 | incarnation), "sessionTimeoutMs": 5_000,
        });
        Call::post("/register_broker", body)
    };
    let mut calls = vec![register(1, 1), register(1, 2), register(2, 1)];
    if let Some(known) = state.brokers().find(|it| it.fields.broker_id.get() == PHANTOM) {
        for (fence, stop) in [(false, false), (false, false), (true, false), (false, true)] {
            let body = json!({
                "brokerId": PHANTOM, "brokerEpoch": known.fields.broker_epoch,
                "wantFence": fence, "wantShutDown": stop,
            });
            calls.push(Call::post("/broker_heartbeat", body));
        }
    }
    calls
}
