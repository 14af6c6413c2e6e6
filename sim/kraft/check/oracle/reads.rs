//! The answers to reads. An answer with an `offset` must show exactly the state at that time.

use std::ops::RangeInclusive;

use serde_json::{Value, json};
use yakt_metadata::{ConfigResource, ResourceName};
use yakt_sim_engine::record::exchanges::Exchange;
use yakt_sim_engine::record::request::Answer;
use yakt_sim_model::{Model, micros};

use super::intent::broker_in_path;
use super::{Checked, Claim, Oracle, flatten, items, kafka, parameter, safety, same, same_items};
use crate::exemptions::CONTACT;

/// The default and the largest number of objects in a page.
const PAGE_MAX: usize = 1_000;

/// The age of the oldest offset that gets a diff or the current snapshot, in microseconds.
const RECENT_MICROS: u64 = 600_000_000;

/// The records that `/client_mgmt` shows.
const FOR_CLIENTS: [&str; 3] = ["RegisterBrokerRecord", "TopicRecord", "PartitionRecord"];

/// The right body without its `offset`, or the right error code.
type Expected = Result<Value, &'static str>;

type Read = fn(&Model, &Exchange) -> Expected;

impl Oracle {
    /// The claim of a read. `None` if the read is not about the metadata.
    pub(super) fn claim_of_read<'a>(
        &self,
        exchange: &'a Exchange,
        answer: &'a Answer,
        states: RangeInclusive<usize>,
    ) -> Result<Option<Claim<'a>>, String> {
        let endpoint = exchange.path().split('/').nth(1).unwrap_or_default();
        let read = read_of(endpoint);
        let is_stop = endpoint == "can_stop_brokers";
        if read.is_none() && !is_stop && !endpoint.ends_with("_mgmt") {
            return Ok(None);
        }
        let (mut first, mut last) = states.into_inner();
        if exchange.is_stale() {
            // No state before the record's own change can contain the record.
            let changed = micros(&answer.body["timestamp"]).and_then(|at| self.state_at(at));
            first = changed.unwrap_or(0).min(last);
        }
        if let Some(offset) = micros(&answer.body["offset"]) {
            let state = self.state_at(offset).filter(|state| (first..=last).contains(state));
            first = state.ok_or("the offset of the answer is outdated, or is not in the log")?;
            last = first;
        }
        Ok(Some(Claim::new(first..=last, move |model| match read {
            Some(read) => check_read(
                endpoint,
                answer,
                read(model, exchange)
                    .map(|it| kafka::with_later_fields(model, safety::with_minimum(model, it))),
            ),
            None if is_stop => safety::check_stop(model, exchange, &answer.body),
            None => check_poll(model, exchange, &answer.body),
        })))
    }
}

fn read_of(endpoint: &str) -> Option<Read> {
    Some(match endpoint {
        "get_topic_by_name" => |model, asked| model.topic(argument(asked)).ok_or("unknown_topic"),
        "get_broker_by_id" => |model, asked| {
            broker_in_path(argument(asked)).and_then(|it| model.broker(&it)).ok_or("unknown_broker")
        },
        "get_brokers" => |model, _| Ok(list("RegisterBrokerRecord", &model.live_brokers())),
        "get_active_brokers" => |model, _| {
            let mut brokers = model.live_brokers();
            brokers.retain(|broker| broker["fields"]["brokerStatus"] == "ALIVE");
            Ok(list("RegisterBrokerRecord", &brokers))
        },
        "get_reassignments" => |model, _| {
            let mut partitions = objects(model, "PartitionRecord");
            let has = |it: &Value, list: &str| !items(&it["fields"][list]).is_empty();
            partitions.retain(|it| has(it, "addingReplicas") || has(it, "removingReplicas"));
            Ok(list("PartitionRecord", &partitions))
        },
        "get_features" => |model, _| {
            let features = model.known_features().into_iter().map(|(name, min, max)| {
                let level = model.feature_level(name);
                json!({ "name": name, "featureLevel": level, "min": min, "max": max })
            });
            Ok(json!({ "features": features.collect::<Value>() }))
        },
        "describe_brokers" => |model, _| Ok(describe_brokers(model)),
        "get_topics" => |model, asked| Ok(get_topics(model, asked)),
        "get_partitions" => |model, asked| Ok(get_partitions(model, asked)),
        "get_producers" => |model, asked| Ok(get_producers(model, asked)),
        "describe_health" => |model, _| {
            let minimum = (model.below_min_isr().len(), model.assumed_min_isr());
            let (problems, possible) = (model.problems(), model.possible_problems());
            Ok(json!({ "problems": problems, "possible": possible, "minimum": minimum }))
        },
        "describe_guard_rails" => |model, _| Ok(model.guard_rails()),
        "describe_topic" => describe_topic,
        "describe_configs" => describe_configs,
        "describe_kafka" | "get_scram_users" | "get_delegation_tokens" => {
            |model, asked| Ok(kafka::read(model, asked.path()))
        }
        _ => return None,
    })
}

fn check_read(endpoint: &str, answer: &Answer, expected: Expected) -> Checked {
    let expected = match expected {
        Ok(expected) => expected,
        Err(code) => return same("the error code", &answer.body["code"], &json!(code)),
    };
    // The documents promise no order for this list.
    if endpoint == "get_reassignments" && answer.status.is_success() {
        let (found, expected) = (flatten(&answer.body["records"]), flatten(&expected["records"]));
        return same_items("the moving partitions", &found, &expected);
    }
    // The fleet checks the other counts, and the model does not know every harmful config.
    if endpoint == "describe_health" {
        let minimum = json!([answer.body["belowMinIsr"], answer.body["assumedMinIsr"]]);
        same("the count below the minimum, and its assumption", &minimum, &expected["minimum"])?;
        let kinds = items(&answer.body["problems"]).iter().map(|it| it["kind"].clone());
        let is_possible =
            |kind: &Value| CONTACT.excuses(items(&expected["possible"]).contains(kind));
        let kinds = kinds.filter(|kind| kind != "harmful_config" && !is_possible(kind)).collect();
        return same("the problems", &kinds, &expected["problems"]);
    }
    let mut found = answer.body.clone();
    forget(&mut found, &["offset", "obstacles", "migration"]);
    kafka::forget_unknown_configs(&mut found);
    // The model knows no heartbeats, and does not repeat the table of configs.
    for list in ["brokers", "configs"] {
        for item in found.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten() {
            forget(item, &["silentMs", "type", "default", "isSensitive", "documentation"]);
            forget(item, &["setRefusal", "resetRefusal"]);
        }
    }
    // After a page of partitions, `next` may be present although no further partition matches.
    if expected["next"] == "optional" {
        found["next"] = expected["next"].clone();
    }
    same("the answer", &found, &expected)
}

fn forget(object: &mut Value, names: &[&str]) {
    if let Some(object) = object.as_object_mut() {
        object.retain(|name, _| !names.contains(&name.as_str()));
    }
}

fn check_poll(model: &Model, exchange: &Exchange, body: &Value) -> Checked {
    let since = argument(exchange).parse::<f64>().ok().and_then(|it| micros(&json!(it)));
    let since = since.unwrap_or_default();
    let is_recent = model.now.saturating_sub(since) <= RECENT_MICROS;
    let wants_diff = parameter(exchange, "mode") == Some("diff");
    let is_shown =
        |name: &str| exchange.path().starts_with("/broker_mgmt") || FOR_CLIENTS.contains(&name);
    match body["snapshot"].as_str() {
        Some("diff") if is_recent && wants_diff => {
            let mut upserted = model.upserted(since);
            upserted.retain(|record| record["name"].as_str().is_some_and(is_shown));
            same_items("the upserted records", &flatten(&body["upserted"]), &upserted)?;
            let lists = body["deleted"].as_object().into_iter().flatten();
            let deleted =
                lists.flat_map(|(name, list)| items(list).iter().map(move |it| json!([name, it])));
            same_items("the deletions", &deleted.collect::<Vec<_>>(), &model.deleted(since))
        }
        Some(kind) if kind == "complete" || (kind == "current" && is_recent && !wants_diff) => {
            let mut image = model.image(kind == "complete");
            if let Some(lists) = image.as_object_mut() {
                lists.retain(|name, _| is_shown(name));
            }
            same("the snapshot", &body["records"], &image)
        }
        kind => Err(format!("the kind {kind:?} does not fit the offset and the mode")),
    }
}

/// The last segment of the path.
fn argument(exchange: &Exchange) -> &str {
    exchange.path().rsplit('/').next().unwrap_or_default()
}

fn objects(model: &Model, name: &str) -> Vec<Value> {
    items(&model.image(false)[name]).to_vec()
}

fn list(name: &str, records: &[Value]) -> Value {
    json!({ "records": { name: records } })
}

/// Cuts `records` to the request's limit. Returns the first record that does not fit.
fn cut(records: &mut Vec<Value>, exchange: &Exchange) -> Option<Value> {
    let limit = parameter(exchange, "limit").and_then(|it| it.parse().ok()).unwrap_or(PAGE_MAX);
    records.split_off(limit.min(records.len())).into_iter().next()
}

fn with_next(mut body: Value, next: Option<Value>) -> Value {
    if let Some(next) = next {
        body["next"] = next;
    }
    body
}

fn name(topic: &Value) -> &str {
    topic["fields"]["name"].as_str().unwrap_or_default()
}

/// The topics with the request's prefix, by name.
fn topics(model: &Model, exchange: &Exchange) -> Vec<Value> {
    let mut topics = objects(model, "TopicRecord");
    topics.retain(|it| name(it).starts_with(parameter(exchange, "prefix").unwrap_or_default()));
    topics.sort_by(|one, other| name(one).cmp(name(other)));
    topics
}

fn is_of(partition: &Value, topic: &Value) -> bool {
    partition["fields"]["topicUUID"] == topic["fields"]["topicUUID"]
}

fn number(partition: &Value) -> u64 {
    partition["fields"]["partitionId"].as_u64().unwrap_or_default()
}

fn get_topics(model: &Model, exchange: &Exchange) -> Value {
    let mut topics = topics(model, exchange);
    topics.retain(|it| name(it) > parameter(exchange, "after").unwrap_or_default());
    let next = cut(&mut topics, exchange).and(topics.last()).map(|last| json!(name(last)));
    with_next(list("TopicRecord", &topics), next)
}

fn describe_topic(model: &Model, exchange: &Exchange) -> Expected {
    let topic = model.topic(argument(exchange)).ok_or("unknown_topic")?;
    let first = parameter(exchange, "first").and_then(|it| it.parse().ok()).unwrap_or(0);
    let mut partitions = objects(model, "PartitionRecord");
    partitions.retain(|it| is_of(it, &topic) && number(it) >= first);
    let next = cut(&mut partitions, exchange).map(|next| json!(number(&next)));
    let records = json!({ "TopicRecord": [topic], "PartitionRecord": partitions });
    Ok(with_next(json!({ "records": records }), next))
}

fn health(partition: &Value) -> &'static str {
    let fields = &partition["fields"];
    if fields["leader"] == "" {
        "leaderless"
    } else if items(&fields["ISR"]).len() < items(&fields["replicas"]).len() {
        "underReplicated"
    } else {
        "healthy"
    }
}

fn get_partitions(model: &Model, exchange: &Exchange) -> Value {
    let after = parameter(exchange, "after").and_then(|after| after.split_once('/'));
    let after = after.and_then(|(topic, number)| Some((topic, number.parse().ok()?)));
    let (mut topics, all) = (topics(model, exchange), objects(model, "PartitionRecord"));
    let (mut page, below) = (Vec::new(), model.below_min_isr());
    let is_wanted = |it: &&Value| match parameter(exchange, "health") {
        Some("belowMinIsr") => below.contains(it),
        wanted => wanted.is_none_or(|wanted| wanted == health(it)),
    };
    for topic in &topics {
        let own =
            all.iter().filter(|it| is_of(it, topic) && Some((name(topic), number(it))) > after);
        page.extend(own.filter(is_wanted).cloned());
    }
    let more = cut(&mut page, exchange);
    topics.retain(|topic| page.iter().any(|it| is_of(it, topic)));
    let last = more.and(topics.last().zip(page.last()));
    let next = last.map(|(topic, last)| format!("{}/{}", name(topic), number(last)));
    let records = json!({ "TopicRecord": topics, "PartitionRecord": page });
    json!({ "records": records, "next": next.as_deref().unwrap_or("optional") })
}

fn get_producers(model: &Model, exchange: &Exchange) -> Value {
    let after = parameter(exchange, "after").and_then(|after| after.parse().ok());
    let mut page = objects(model, "ProducerIdsRecord");
    page.retain(|it| it["fields"]["producerId"].as_u64() > after);
    let next = cut(&mut page, exchange).and(page.last());
    let next = next.map(|last| last["fields"]["producerId"].clone());
    let block = objects(model, "ProducerIdBlockRecord");
    let records = json!({ "ProducerIdsRecord": page, "ProducerIdBlockRecord": block });
    with_next(json!({ "records": records }), next)
}

fn describe_brokers(model: &Model) -> Value {
    let partitions = objects(model, "PartitionRecord");
    let describe = |broker: Value| {
        let (id, uuid) = (&broker["fields"]["brokerId"], &broker["fields"]["internalUUID"]);
        let leads = partitions.iter().filter(|it| it["fields"]["leader"] == *uuid).count();
        let in_sync = partitions.iter().filter(|it| items(&it["fields"]["ISR"]).contains(id));
        let mut described = json!({ "brokerId": id, "leads": leads, "inSync": in_sync.count() });
        if model.jobs.cordons.iter().any(|it| id == it) {
            described["cordoned"] = json!(true);
        }
        described
    };
    json!({ "brokers": model.live_brokers().into_iter().map(describe).collect::<Value>() })
}

fn describe_configs(model: &Model, exchange: &Exchange) -> Expected {
    let resource_type = serde_json::from_value(json!(parameter(exchange, "resourceType")));
    let resource = ConfigResource::try_from(ResourceName {
        resource_type: resource_type.map_err(|_| "invalid_query")?,
        resource_name: parameter(exchange, "resourceName").unwrap_or_default().to_owned(),
    });
    Ok(json!({ "configs": model.describe_configs(&resource.map_err(|_| "invalid_query")?)? }))
}
