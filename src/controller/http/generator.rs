//! Makes `openapi.json` from the operations, and tests it. Only tests compile this module, because
//! the descriptions take long to optimise.

use std::sync::LazyLock;

use serde_json::{Value, json};
use yakt_cluster::env::TokioEnv;
use yakt_cluster::http::add_cluster_operations;
use yakt_cluster::http::operation::Document;

use super::{add_operations, problems};

const ABOUT: &str = "The HTTP API of a metadata quorum.\n\n\
    - Any node takes any request. It forwards changes to the leader.\n\
    - Reads are linearizable. With `?consistency=stale` they read the asked node's own data.\n\
    - A change is answered with success only after a majority has it on disk. After a timeout \
    the outcome is unknown (504): with an `Idempotency-Key` the request can safely be sent \
    again.\n\
    - Errors are problem details (RFC 9457) with a stable `code`. A path that is not in this \
    document is answered with 404 `unknown_endpoint`.\n\
    - A field or parameter in another style (`broker_id`), or with Kafka's name, is understood. One \
    that only resembles a known one is refused. Any other is ignored, and named in a `Warning` \
    header.\n\
    - Numbers and booleans may come as strings, and config values as numbers or booleans.\n\
    - In a secured cluster, a request needs `Authorization: Bearer TOKEN` or a client certificate. Each \
    endpoint names the roles that may call it, besides `admin`.\n\
    - Every GET endpoint also takes HEAD.";

static DOCUMENT: LazyLock<String> = LazyLock::new(|| {
    let mut document = Document::new(&[]);
    add_cluster_operations::<TokioEnv>(&mut document);
    add_operations::<TokioEnv>(&mut document);
    let mut document = document.finish(&problems::codes());
    let license = json!({ "name": "Apache-2.0 OR MIT", "identifier": "Apache-2.0 OR MIT" });
    document["openapi"] = json!("3.1.0");
    document["info"] = json!({
        "title": "YAKt", "version": env!("CARGO_PKG_VERSION"), "description": ABOUT, "license": license,
    });
    let tags = [
        json!({ "name": "brokers" }),
        json!({ "name": "topics" }),
        json!({ "name": "partitions" }),
        json!({ "name": "jobs", "description": "Moves of many partitions that the leader carries out." }),
        json!({ "name": "configs", "description": "Settings of topics and brokers." }),
        json!({ "name": "features", "description": "Protocol levels that all brokers support." }),
        json!({ "name": "kafka", "description": "Serving Kafka's own brokers." }),
        json!({ "name": "producers" }),
        json!({ "name": "history", "description": "The latest changes, and their callers." }),
        json!({ "name": "polling", "description": "The requests that brokers and clients repeat." }),
    ];
    document["tags"].as_array_mut().expect("a list").splice(..0, tags);
    for item in document["paths"].as_object_mut().expect("a map").values_mut() {
        if let Some(mut checked) = item.pointer("/post/responses/201").cloned() {
            checked["description"] =
                json!("The record that the request would create, after `validateOnly`.");
            item["post"]["responses"]["200"] = checked;
        }
    }
    name_keys(&mut document);
    format!("{document:#}")
});

/// For each type of map: the schema of its values, and the schema of its keys.
const KEYS: [(&str, &str); 2] = [("ConfigValue", "ConfigName"), ("FeatureRange", "FeatureName")];

/// Replaces the schemas of keys in maps, which utoipa 6 describes as arbitrary text.
fn name_keys(value: &mut Value) {
    let reference = |name| json!({ "$ref": format!("#/components/schemas/{name}") });
    for (values, key) in KEYS {
        if value.get("additionalProperties") == Some(&reference(values)) {
            value["propertyNames"] = reference(key);
        }
    }
    match value {
        Value::Object(object) => object.values_mut().for_each(name_keys),
        Value::Array(list) => list.iter_mut().for_each(name_keys),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use axum::body::Body;
    use axum::http::{Request, StatusCode, header};
    use http_body_util::BodyExt;
    use tower::ServiceExt;
    use yakt_cluster::node::ClusterStatus;
    use yakt_metadata::{
        Fields, PartitionRecord, ProducerIdsRecord, RegisterBrokerRecord,
        RegistrationChangeBrokerRecord, Stamped, TopicRecord, limits,
    };

    use super::*;
    use crate::http::tests::idle_node;
    use crate::http::{openapi, router};

    fn parsed() -> Value {
        serde_json::from_str(&DOCUMENT).unwrap()
    }

    /// The documented methods of each documented path.
    fn documented() -> BTreeMap<String, BTreeSet<String>> {
        let document = parsed();
        let paths = document["paths"].as_object().unwrap().iter();
        paths
            .map(|(path, item)| {
                let keys = item.as_object().unwrap().keys();
                (path.clone(), keys.map(|method| method.to_uppercase()).collect())
            })
            .collect()
    }

    async fn ask(method: &str, path: &str) -> (StatusCode, Option<String>, Value) {
        let request = Request::builder().method(method).uri(path).header(header::HOST, "node");
        let request = request.body(Body::empty()).unwrap();
        let answer = router(idle_node()).oneshot(request).await.unwrap();
        let (parts, body) = answer.into_parts();
        let allow =
            parts.headers.get(header::ALLOW).map(|allow| allow.to_str().unwrap().to_owned());
        let body = body.collect().await.unwrap().to_bytes();
        (parts.status, allow, serde_json::from_slice(&body).unwrap_or_default())
    }

    #[tokio::test]
    async fn the_router_takes_exactly_the_documented_methods() {
        for (path, methods) in documented() {
            let path = path.replace(['{', '}'], "");
            // No path takes PATCH, and the refusal lists the methods that the path takes. Every GET
            // also allows HEAD.
            let (status, allow, problem) = ask("PATCH", &path).await;
            assert_eq!(status, StatusCode::METHOD_NOT_ALLOWED, "{path}");
            assert_eq!(problem["code"], "method_not_allowed");
            let allow = allow.unwrap();
            let allowed = allow.split(',').filter(|method| *method != "HEAD");
            assert_eq!(allowed.map(str::to_owned).collect::<BTreeSet<_>>(), methods, "{path}");
        }
        let (status, _, problem) = ask("GET", "/no_such_path").await;
        assert_eq!((status, &problem["code"]), (StatusCode::NOT_FOUND, &"unknown_endpoint".into()));
    }

    #[test]
    fn the_document_has_the_version_of_the_package() {
        assert_eq!(parsed()["info"]["version"], env!("CARGO_PKG_VERSION"));
    }

    #[test]
    fn every_error_code_is_documented() {
        let document = parsed();
        let codes = &document["components"]["schemas"]["Problem"]["properties"]["code"]["enum"];
        let codes: Vec<_> = codes.as_array().unwrap().iter().map(|code| code.as_str()).collect();
        let expected: Vec<_> = problems::codes().into_iter().map(|code| Some(code.name)).collect();
        assert_eq!(codes, expected);
    }

    /// Each example must survive a round trip through its type unchanged.
    #[test]
    fn the_examples_of_records_are_records() {
        fn check<R: Fields>(document: &Value) {
            let schemas = &document["components"]["schemas"];
            let fields = &schemas[format!("{}Fields", R::NAME)]["examples"][0];
            let read: R = serde_json::from_value(fields.clone()).expect(R::NAME);
            assert_eq!(serde_json::to_value(read).unwrap(), *fields);
            let record = &schemas[R::NAME]["examples"][0];
            let read: Stamped<R> = serde_json::from_value(record.clone()).expect(R::NAME);
            assert_eq!(serde_json::to_value(read).unwrap(), *record);
        }
        let document = parsed();
        check::<RegisterBrokerRecord>(&document);
        check::<RegistrationChangeBrokerRecord>(&document);
        check::<TopicRecord>(&document);
        check::<PartitionRecord>(&document);
        check::<ProducerIdsRecord>(&document);
        let status = &document["components"]["schemas"]["ClusterStatus"]["examples"][0];
        let read: ClusterStatus = serde_json::from_value(status.clone()).unwrap();
        assert_eq!(serde_json::to_value(read).unwrap(), *status);
    }

    #[test]
    fn every_schema_has_a_description_and_an_example() {
        let document = parsed();
        for (name, schema) in document["components"]["schemas"].as_object().unwrap() {
            assert!(schema["examples"][0] != Value::Null, "{name} has no example");
            let says = schema["description"].is_string() || schema["oneOf"].is_array();
            assert!(says, "{name} has no description");
        }
    }

    /// `utoipa` takes numbers only as literals, so the schemas repeat the limits.
    #[test]
    #[expect(clippy::cast_precision_loss, reason = "a float represents every limit exactly")]
    fn schemas_have_the_limits_of_the_types() {
        let document = parsed();
        for (schema, limit, value) in [
            ("BrokerId", "maximum", u64::from(limits::ID_MAX)),
            ("PartitionId", "maximum", u64::from(limits::ID_MAX)),
            ("ProducerId", "maximum", limits::EPOCH_MAX),
            ("Epoch", "maximum", limits::EPOCH_MAX),
            ("PartitionEpoch", "maximum", u64::from(limits::ID_MAX)),
            ("LeaderEpoch", "maximum", u64::from(limits::ID_MAX)),
            ("RecordOffset", "maximum", limits::EPOCH_MAX),
            ("TopicName", "maxLength", limits::TOPIC_NAME_CHARS_MAX as u64),
            ("Host", "maxLength", limits::HOST_CHARS_MAX as u64),
            ("SecurityProtocol", "maxLength", limits::SECURITY_PROTOCOL_CHARS_MAX as u64),
            ("RackId", "maxLength", limits::RACK_ID_CHARS_MAX as u64),
            ("ListenerName", "maxLength", limits::NAME_CHARS_MAX as u64),
            ("FeatureName", "maxLength", limits::NAME_CHARS_MAX as u64),
            ("ConfigName", "maxLength", limits::NAME_CHARS_MAX as u64),
            ("ConfigValue", "maxLength", limits::CONFIG_VALUE_CHARS_MAX as u64),
            ("Replicas", "maxItems", limits::REPLICAS_MAX as u64),
        ] {
            let documented = &document["components"]["schemas"][schema][limit];
            assert_eq!(documented.as_f64(), Some(value as f64), "{schema}");
        }
        let too_large = document.pointer("/components/schemas/Problem/properties/code/description");
        let bytes = format!("more than {} bytes", yakt_cluster::http::BODY_BYTES_MAX);
        assert!(too_large.unwrap().as_str().unwrap().contains(&bytes));
    }

    #[test]
    fn every_map_has_a_schema_for_its_keys() {
        fn check(value: &Value) {
            let plain = json!({ "type": "string" });
            assert_ne!(value.get("propertyNames"), Some(&plain), "add it to `KEYS`: {value}");
            let items = value.as_object().into_iter().flat_map(|object| object.values());
            items.chain(value.as_array().into_iter().flatten()).for_each(check);
        }
        check(&parsed());
    }

    #[test]
    fn operation_ids_are_unique() {
        let document = parsed();
        let paths = document["paths"].as_object().unwrap().values();
        let mut ids = BTreeSet::new();
        for operation in paths.flat_map(|path| path.as_object().unwrap().values()) {
            assert!(ids.insert(operation["operationId"].as_str().unwrap()), "{operation}");
        }
    }

    #[test]
    fn every_reference_leads_somewhere() {
        fn walk(value: &Value, document: &Value) {
            match value {
                Value::Object(object) => {
                    if let Some(reference) = object.get("$ref").and_then(Value::as_str) {
                        let pointer = reference.strip_prefix('#').unwrap();
                        assert!(document.pointer(pointer).is_some(), "{reference} is nothing");
                    }
                    object.values().for_each(|value| walk(value, document));
                }
                Value::Array(list) => list.iter().for_each(|value| walk(value, document)),
                _ => {}
            }
        }
        let document = parsed();
        walk(&document, &document);
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "it keeps the file current")]
    fn the_served_file_is_current() {
        let document = DOCUMENT.as_str();
        if std::env::var_os("YAKT_UPDATE").is_some() {
            let path = concat!(env!("CARGO_MANIFEST_DIR"), "/http/openapi.json");
            return std::fs::write(path, document).unwrap();
        }
        assert!(openapi() == document, "run `YAKT_UPDATE=1 cargo test --lib served_file`");
    }
}
