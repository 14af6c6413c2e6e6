//! Every route with every role. A unit test keeps the list of the API equal to that of the router.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use hyper::body::Bytes;
use serde_json::{Value, json};
use yakt::access::Secret;
use yakt::client::{Connection, Credentials};
use yakt::env::TokioEnv;
use yakt_controller::kafka::protocol::admin::{ConfigQuery, DescribeConfigsRequest};
use yakt_controller::kafka::protocol::resource;

use super::{admin, block_on, single, tls, words};
use crate::cluster::Cluster;
use crate::kafka_client::{call, listener};
use crate::kafka_settings::setting;
use crate::procedure::{succeeds, yakt};

const ROLES: [&str; 4] = ["read", "write", "broker:7", "admin"];

const OPEN: &str = "/ /console/{file} /healthz /readyz";

const READ: &str = "/broker_mgmt/{previous_offset} /client_mgmt/{previous_offset} /cluster /cluster/caller \
    /cluster/checks /cluster/elections /cluster/watch /describe_brokers /describe_configs /describe_health /describe_kafka \
    /describe_topic/{topic} /docs /get_active_brokers /get_broker_by_id/{broker_id} /get_brokers /get_features \
    /get_history /get_partitions /get_producers /get_reassignments /get_topic_by_name/{topic_name} /get_topics /metrics \
    /can_stop_brokers /describe_guard_rails /get_jobs /describe_disks /describe_healing \
    /openapi.json /plan_moves /plan_repair /watch/{offset}";

const WRITE: &str = "/alter_configs /create_partition /create_partitions /create_topic /delete_topic/{topic} \
    /elect_leaders /elect_unclean_leaders /reassign_partition /repair_partitions /register_producer /start_job /alter_job /cordon_brokers \
    /alter_healing";

const BROKER: &str = "/allocate_producer_ids /alter_partition /broker_heartbeat /register_broker /register_producer \
    /unregister_broker/{broker_id} /update_broker";

/// A route that is in no list is only for admins.
fn may(role: Option<&str>, method: &str, path: &str) -> bool {
    let is_in = |list: &str| words(list).contains(&path);
    match role {
        None => is_in(OPEN),
        Some(role) => {
            role == "admin"
                || is_in(OPEN)
                || (is_in(READ) && (method, path) != ("POST", "/cluster/checks"))
                || (role == "write" && is_in(WRITE))
                || (role == "broker:7" && is_in(BROKER))
        }
    }
}

/// The status and the body. The status is 200 for an answer that does not end.
fn ask(
    cluster: &Cluster,
    credentials: &Credentials,
    method: &str,
    path: &str,
    body: &Value,
) -> (u16, Value) {
    let connection = Connection::new(TokioEnv, cluster.node(1).http.to_string());
    let request = hyper::Request::builder()
        .method(method)
        .uri(path)
        .header("content-type", "application/json");
    let request =
        request.body(if body.is_null() { Bytes::new() } else { body.to_string().into() }).unwrap();
    let is_stream = path.contains("watch");
    let limit = std::time::Duration::from_secs(if is_stream { 3 } else { 60 });
    match block_on(connection.with_credentials(credentials.clone()).with_limit(limit).send(request))
    {
        Ok(answer) => {
            (answer.status().as_u16(), serde_json::from_slice(answer.body()).unwrap_or_default())
        }
        Err(error) if is_stream && error.may_have_arrived() => (200, Value::Null),
        Err(error) => panic!("{path}: {error}"),
    }
}

/// Each route of the API, and an unknown one: the method, the pattern, and a harmless path.
fn all_routes() -> Vec<(String, String, String)> {
    let api: Value =
        serde_json::from_str(include_str!("../../../src/controller/http/openapi.json")).unwrap();
    let mut routes = vec![("GET".to_owned(), "/unknown".to_owned(), "/unknown".to_owned())];
    for (route, methods) in api["paths"].as_object().unwrap() {
        for method in methods.as_object().unwrap().keys() {
            let parts = route.split('/').map(|part| if part.starts_with('{') { "7" } else { part });
            let query = if method == "get" { "" } else { "?validateOnly=true" };
            let path = parts.collect::<Vec<_>>().join("/") + query;
            routes.push((method.to_uppercase(), route.clone(), path));
        }
    }
    assert!(routes.len() > 50);
    routes
}

fn assert_rights(cluster: &Cluster, role: Option<&str>, credentials: &Credentials) {
    for (method, route, path) in all_routes() {
        let (status, answer) = ask(cluster, credentials, &method, &path, &Value::Null);
        let refusal =
            (!may(role, &method, &route)).then_some(if role.is_some() { 403 } else { 401 });
        let is_unknown = route == "/unknown" && role.is_some() && status == 404;
        assert!(
            is_unknown || Some(status).filter(|it| [401, 403].contains(it)) == refusal,
            "{role:?} {method} {path}: {status} {answer}"
        );
    }
}

/// Asks every route without TLS, without credentials, and with the certificate `foreign` of another
/// authority.
pub(crate) fn assert_closed(cluster: &Cluster, foreign: &str) {
    let [plain, anonymous, foreign] =
        [None, Some(tls(cluster, None)), Some(tls(cluster, Some(foreign)))]
            .map(|tls| Credentials::new(&TokioEnv, None, tls).unwrap());
    assert_rights(cluster, None, &anonymous);
    for (method, route, path) in all_routes() {
        for (credentials, code) in [(&plain, "tls_required"), (&foreign, "invalid_certificate")] {
            let (_, answer) = ask(cluster, credentials, &method, &path, &Value::Null);
            assert!(
                answer["code"] == code || may(None, &method, &route),
                "{method} {path}: {answer}"
            );
        }
    }
}

#[test]
#[ignore = "tier 2"]
fn every_route_admits_exactly_its_roles() {
    let cluster = single(&[]);
    let credentials = |token: Option<String>, identity| {
        Credentials::new(&TokioEnv, token.map(Secret::new), Some(tls(&cluster, identity))).unwrap()
    };
    let mut callers = vec![(None, credentials(None, None))];
    let names = ROLES.map(|role| role.replace(':', "-"));
    for (role, name) in ROLES.into_iter().zip(&names) {
        succeeds(&cluster, &["cert", "client", name, "--role", role]);
        let token = admin(&cluster, &format!("tokens create {name} --role {role}"));
        callers.extend([
            (Some(role), credentials(Some(token), None)),
            (Some(role), credentials(None, Some(name))),
        ]);
    }
    std::thread::scope(|scope| {
        for (role, credentials) in &callers {
            scope.spawn(|| assert_rights(&cluster, *role, credentials));
        }
    });

    let [broker, writer] = [&callers[5].1, &callers[3].1];
    let uuid = "01980a3e-52d1-7c1e-b0a4-3f6f5a1d2c77";
    for id in [7, 8] {
        for (path, body) in [
            (
                "/register_broker".to_owned(),
                json!({ "brokerId": id, "brokerHost": "h", "brokerPort": 1 }),
            ),
            ("/update_broker".to_owned(), json!({ "brokerId": id, "brokerStatus": "ALIVE" })),
            ("/broker_heartbeat".to_owned(), json!({ "brokerId": id, "brokerEpoch": 1 })),
            ("/allocate_producer_ids".to_owned(), json!({ "brokerId": id, "brokerEpoch": 1 })),
            (format!("/unregister_broker/{id}"), Value::Null),
            (
                "/alter_partition".to_owned(),
                json!({ "topicUUID": uuid, "partitionId": 0, "brokerId": id, "brokerEpoch": 1, "leaderEpoch": 0, "partitionEpoch": 0, "ISR": [id] }),
            ),
        ] {
            let (status, answer) = ask(&cluster, broker, "POST", &path, &body);
            assert_eq!(status == 403, id == 8, "{path}: {answer}");
        }
    }
    let of_brokers = json!({ "resourceType": "BROKER", "resourceName": "", "configs": [{ "name": "num.partitions", "operation": "SET", "value": "2" }] });
    assert_eq!(ask(&cluster, writer, "POST", "/alter_configs", &of_brokers).0, 403);
}

#[test]
#[ignore = "tier 2"]
fn only_an_admin_sees_the_configs_of_plug_ins() {
    let cluster = single(&["--kafka-tls-mode=allow"]);
    let kafka = listener(cluster.node(1));
    let health: Value = serde_json::from_str(&admin(&cluster, "health --json")).unwrap();
    let before = &health["metadata"]["offset"];
    for (name, value) in [("plugin.access.key", "hunter2"), ("log.roll.ms", "424242")] {
        assert_eq!(call(kafka, &setting("", name, value)).resources[0].error, 0);
    }
    let resources = vec![ConfigQuery { kind: resource::BROKER, ..Default::default() }];
    let described =
        format!("{:?}", call(kafka, &DescribeConfigsRequest { resources, ..Default::default() }));
    assert!(described.contains("424242") && !described.contains("hunter2"), "{described}");
    for (number, role) in ROLES.into_iter().enumerate() {
        let token = admin(&cluster, &format!("tokens create t{number} --role {role}"));
        let line = format!("watch --tls-ca=ca.pem --token={token} --addr={}", cluster.node(1).http);
        let mut watch = yakt(&cluster, &words(&line)).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(watch.stdout.take().unwrap()).lines().map(Result::unwrap);
        let watched = lines.find(|line| line.contains("plugin.access.key")).unwrap();
        watch.kill().unwrap();
        watch.wait().unwrap();
        let reader =
            Credentials::new(&TokioEnv, Some(Secret::new(token)), Some(tls(&cluster, None)))
                .unwrap();
        let get = |path: &str| ask(&cluster, &reader, "GET", path, &Value::Null).1.to_string();
        let diff = get(&format!("/broker_mgmt/{before}?mode=diff"));
        assert!(diff.contains("upserted") && diff.contains("424242"), "{diff}");
        for text in [watched, diff, get("/broker_mgmt/0")] {
            assert_eq!(
                [text.contains("hunter2"), !text.contains("[hidden]")],
                [role == "admin"; 2],
                "{text}"
            );
        }
        assert!(!get("/describe_configs?resourceType=BROKER").contains("hunter2"));
    }
}
