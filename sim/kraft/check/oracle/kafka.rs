//! The fields and kinds that HTTP shows only in Kafka mode. They must agree with the records of brokers.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use yakt_controller::kafka::protocol::records::{LogRecord, TokenRecord};
use yakt_metadata::ResourceType;
use yakt_sim_model::Model;
use yakt_sim_model::kafka::known_configs::is_known;

use super::{Checked, items, same_items};

/// The fields that polls lack. Only a complete watch has the first one.
const LATER_FIELDS: [&str; 4] =
    ["directories", "eligibleLeaderReplicas", "lastKnownLeader", "cordonedLogDirs"];

const LATER_KINDS: [&str; 9] = [
    "AclRecord",
    "ClientConfigRecord",
    "ClientQuotaRecord",
    "DelegationTokenRecord",
    "NoOpRecord",
    "RegisterControllerRecord",
    "ScramRecord",
    "SecretConfigRecord",
    "VotersRecord",
];

const fn mechanism(number: i8) -> &'static str {
    if number == 1 { "SCRAM-SHA-256" } else { "SCRAM-SHA-512" }
}

fn token(it: &TokenRecord) -> Value {
    json!({
        "id": it.id, "owner": it.owner, "requester": it.requester, "renewers": it.renewers,
        "issuedMs": it.issued_ms, "expiresMs": it.expires_ms, "expiresMaxMs": it.expires_max_ms,
    })
}

/// Fields that a complete watch must show for `record`. `None` if a plain watch says it all.
fn later_content(record: &LogRecord) -> Option<Value> {
    let user = |name, number, exists| json!({ "name": name, "mechanism": mechanism(number), "exists": exists });
    Some(match record {
        LogRecord::BrokerWithCordons(it) | LogRecord::RegisterBroker(it) => {
            json!({ "internalUUID": it.incarnation, "cordonedLogDirs": it.cordoned_dirs })
        }
        LogRecord::Partition(it) | LogRecord::PartitionWithoutElr(it) => json!({
            "topicUUID": it.topic, "partitionId": it.index, "directories": it.directories,
            "eligibleLeaderReplicas": it.elr.as_deref().unwrap_or_default(),
            "lastKnownLeader": it.last_known_elr.iter().flatten().next(),
        }),
        LogRecord::Config(it) if it.kind >= 16 => json!({
            "resourceType": if it.kind == 16 { "CLIENT_METRICS" } else { "GROUP" },
            "resourceName": it.resource, "name": it.name, "value": it.value,
        }),
        LogRecord::Config(it) if it.name.ends_with("password") => json!({
            "brokerId": it.resource.parse::<u32>().ok(), "name": it.name, "value": null,
            "exists": it.value.is_some(),
        }),
        LogRecord::Acl(it) => json!({
            "id": it.id, "resourceType": it.resource_type, "name": it.name, "isPrefix": it.pattern == 4,
            "principal": it.principal, "host": it.host, "operation": it.operation,
            "allows": it.permission == 3, "exists": true,
        }),
        LogRecord::RemoveAcl(it) => json!({ "id": it.id, "exists": false }),
        LogRecord::Scram(it) => user(&it.name, it.mechanism, true),
        LogRecord::RemoveScram(it) => user(&it.name, it.mechanism, false),
        LogRecord::Quota(it) => json!({
            "entity": it.entity.iter().map(|it| json!([it.kind, it.name])).collect::<Value>(),
            "name": it.name, "value": (!it.removes).then(|| f64::from_bits(it.value_bits.cast_unsigned())),
        }),
        LogRecord::Token(it) => json!({ "token": token(it), "exists": true }),
        LogRecord::RemoveToken(it) => json!({ "token": { "id": it.id }, "exists": false }),
        LogRecord::RegisterController(it) => {
            json!({ "controller": { "id": it.id, "incarnation": it.incarnation }, "exists": true })
        }
        LogRecord::UnregisterController(it) => {
            json!({ "controller": { "id": it.id }, "exists": false })
        }
        LogRecord::Voters(it) => {
            json!({ "controllers": it.voters.iter().map(|it| json!({ "id": it.id })).collect::<Value>() })
        }
        _ => return None,
    })
}

/// Whether `found` has all fields of `part`, at any depth.
fn has(found: &Value, part: &Value) -> bool {
    match part {
        Value::Object(fields) => fields.iter().all(|(name, value)| has(&found[name], value)),
        Value::Array(all) => {
            found.is_array()
                && items(found).len() == all.len()
                && items(found).iter().zip(all).all(|(a, b)| has(a, b))
        }
        _ => found == part,
    }
}

/// Compares the records that a complete watch has `sent` with the `released` and the `fetched` ones.
pub(super) fn compare_complete(
    what: &str,
    sent: &[Value],
    released: &[Value],
    fetched: &[LogRecord],
) -> Checked {
    let is_later = |it: &Value| LATER_KINDS.iter().any(|kind| it["name"] == *kind);
    let mut left: Vec<_> = sent.iter().filter(|it| it["name"] != "NoOpRecord").collect();
    for part in fetched.iter().filter_map(later_content) {
        let at = left.iter().position(|it| has(&it["fields"], &part));
        left.remove(at.ok_or_else(|| format!("{what} lack {part}"))?);
    }
    if let Some(surplus) = left.into_iter().find(|it| is_later(it)) {
        return Err(format!("{what} have the surplus {surplus}"));
    }
    let plain = |all: &[Value]| {
        let mut all = all.to_vec();
        all.retain(|it| !is_later(it) && it["fields"]["name"] != "kraft.version");
        for fields in all.iter_mut().filter_map(|it| it["fields"].as_object_mut()) {
            fields.retain(|name, _| !LATER_FIELDS.contains(&name.as_str()));
        }
        all
    };
    same_items(what, &plain(sent), &plain(released))
}

/// Gives the records in the `body` of a read the later fields that have a value.
pub(super) fn with_later_fields(model: &Model, mut body: Value) -> Value {
    for part in model.snapshot().iter().filter_map(later_content) {
        let names = LATER_FIELDS[1..]
            .iter()
            .filter(|name| part[name].is_number() || !items(&part[name]).is_empty());
        let is_own = |it: &&mut Value| {
            ["internalUUID", "topicUUID", "partitionId"]
                .iter()
                .all(|key| it["fields"][key] == part[key])
        };
        for name in names {
            let records: Vec<_> = match body.get_mut("records").and_then(Value::as_object_mut) {
                Some(lists) => {
                    lists.values_mut().filter_map(Value::as_array_mut).flatten().collect()
                }
                None => vec![&mut body],
            };
            records
                .into_iter()
                .filter(is_own)
                .for_each(|it| it["fields"][name] = part[name].clone());
        }
    }
    body
}

/// Kafka mode lists more configs than the model knows.
pub(super) fn forget_unknown_configs(body: &mut Value) {
    let Some(configs) = body.get_mut("configs").and_then(Value::as_array_mut) else { return };
    let is_of_topic = configs.iter().any(|it| it["name"] == "retention.ms");
    let of = if is_of_topic { ResourceType::Topic } else { ResourceType::Broker };
    configs.retain(|it| it["name"].as_str().is_none_or(|name| is_known(of, name)));
}

/// The body of a read about Kafka mode, without the obstacles.
pub(super) fn read(model: &Model, path: &str) -> Value {
    let (mut users, mut tokens) = (BTreeMap::<_, Vec<_>>::new(), vec![]);
    for record in model.snapshot() {
        match record {
            LogRecord::Scram(it) => users.entry(it.name).or_default().push(mechanism(it.mechanism)),
            LogRecord::Token(it) => tokens.push(token(&it)),
            _ => {}
        }
    }
    match (path, &model.kafka) {
        ("/get_scram_users", _) => {
            users.iter().map(|(name, all)| json!({ "name": name, "mechanisms": all })).collect()
        }
        ("/get_delegation_tokens", _) => tokens.into(),
        (_, None) => json!({ "clusterId": null, "controllers": [] }),
        (_, Some(kafka)) => {
            let voters: Vec<_> = kafka.voters.values().collect();
            let mut body = json!({ "clusterId": kafka.cluster_id, "controllers": voters });
            if !kafka.controllers.is_empty() {
                body["registeredControllers"] =
                    kafka.controllers.values().map(|it| json!(it)).collect();
            }
            body
        }
    }
}
