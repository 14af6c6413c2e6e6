//! Wrong hosts, methods, paths and queries.

use serde_json::json;

use super::endpoints::{Endpoint, endpoints};
use super::{assert_all_well, assert_problem, exchange};
use crate::client::Request;
use crate::shared::{Shared, fresh_name};

/// The bug was: requests without a `Host` header, or with two, were served. RFC 9112 §3.2 requires
/// an error.
#[test]
#[ignore = "tier 2"]
fn a_request_has_one_host() {
    let shared = Shared::new();
    let addr = shared.follower();
    let body = json!({"name": fresh_name("unused")}).to_string();
    let post =
        format!("content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    let paths = ["GET /cluster", "GET /healthz", "GET /no_such_path", "PATCH /cluster"];
    for line in paths {
        for (version, hosts) in [
            ("1.1", ""),
            ("1.1", "host: localhost\r\nhost: localhost\r\n"),
            ("1.1", "host: localhost\r\nhost: y\r\n"),
            ("1.1", "host: a b\r\n"),
            ("1.1", "host: user@x\r\n"),
            ("1.0", "host: localhost\r\nhost: y\r\n"),
        ] {
            let answer = exchange(addr, format!("{line} HTTP/{version}\r\n{hosts}\r\n").as_bytes());
            assert_problem(&answer, 400, "invalid_host");
        }
    }
    for hosts in ["", "host: localhost\r\nHost: localhost\r\n"] {
        let request = format!("POST /create_topic HTTP/1.1\r\n{hosts}{post}");
        assert_problem(&exchange(addr, request.as_bytes()), 400, "invalid_host");
    }
    for (version, hosts) in [
        ("1.0", ""),
        ("1.0", "host: localhost\r\n"),
        ("1.1", "host: localhost\r\n"),
        ("1.1", "host: [::1]:5011\r\n"),
        ("1.1", "host:\r\n"),
    ] {
        let request = format!("GET /healthz HTTP/{version}\r\n{hosts}\r\n");
        assert_eq!(exchange(addr, request.as_bytes()).status, 200, "{request:?}");
    }
    assert_all_well(&shared);
}

/// The GET endpoints that take `?consistency=`.
const READS: &[&str] = &[
    "/get_active_brokers",
    "/get_broker_by_id/1",
    "/get_topic_by_name/x",
    "/broker_mgmt/0",
    "/client_mgmt/0",
    "/get_brokers",
    "/describe_brokers",
    "/get_topics",
    "/describe_topic/x",
    "/get_partitions",
    "/get_reassignments",
    "/describe_configs?resourceType=BROKER",
    "/get_features",
    "/get_history",
    "/get_producers",
];

/// The other GET endpoints.
const GETS: &[&str] = &[
    "/watch/0",
    "/metrics",
    "/openapi.json",
    "/docs",
    "/",
    "/console/x",
    "/cluster",
    "/cluster/watch",
    "/healthz",
    "/readyz",
];

#[test]
#[ignore = "tier 2"]
fn a_wrong_method_or_path_is_refused() {
    let shared = Shared::new();
    let addr = shared.follower();
    for path in READS.iter().chain(GETS) {
        for method in ["POST", "PUT", "DELETE", "PATCH", "OPTIONS", "NONSENSE"] {
            let answer = Request::json(method, path, &json!({})).ask(addr);
            assert_problem(&answer, 405, "method_not_allowed");
            assert!(
                answer.header("allow").is_some_and(|allow| allow.contains("GET")),
                "{answer:?}"
            );
        }
    }
    for endpoint in endpoints() {
        for method in ["GET", "DELETE", "PATCH", "NONSENSE"] {
            let answer = Request::new(method, endpoint.path).ask(addr);
            assert_problem(&answer, 405, "method_not_allowed");
            assert!(
                answer.header("allow").is_some_and(|allow| allow.contains(endpoint.method)),
                "{answer:?}"
            );
        }
    }
    for path in [
        "/unregister_broker/1",
        "/delete_topic/x",
        "/cluster/nodes/99",
        "/cluster/leader",
        "/cluster/snapshot",
    ] {
        for method in ["GET", "PUT", "PATCH"] {
            assert_problem(&Request::new(method, path).ask(addr), 405, "method_not_allowed");
        }
    }
    for path in ["/console/x", "/console/..%2Fpage.html"] {
        assert_problem(&Request::get(path).ask(addr), 404, "unknown_endpoint");
    }
    let paths = [
        "/nonsense",
        "/register_broker/",
        "/register_broker/1",
        "/GET_ACTIVE_BROKERS",
        "//cluster",
    ];
    for path in paths.into_iter().chain([
        "/broker_mgmt",
        "/broker_mgmt/",
        "/broker_mgmt/0/1",
        "/get_topic_by_name/a/b",
        "/delete_topic/",
        "/delete_topic/a/b",
        "/watch",
    ]) {
        for method in ["GET", "POST"] {
            assert_problem(
                &Request::json(method, path, &json!({})).ask(addr),
                404,
                "unknown_endpoint",
            );
        }
    }
    assert_all_well(&shared);
}

#[test]
#[ignore = "tier 2"]
fn a_bad_path_or_query_is_refused() {
    let shared = Shared::new();
    let addr = shared.follower();
    for endpoint in ["broker_mgmt", "client_mgmt"] {
        for offset in [
            "x", "nan", "NaN", "-nan", "inf", "-inf", "infinity", "1e999", "-1e999", "%20",
            "1%202", "0x1", "%FF",
        ] {
            for query in ["", "?mode=diff", "?consistency=stale"] {
                let answer = Request::get(&format!("/{endpoint}/{offset}{query}")).ask(addr);
                assert_problem(&answer, 400, "invalid_path");
            }
        }
        for query in ["mode=x", "mode=", "mode=diff&mode=diff", "mode=DIFF"] {
            assert_problem(
                &Request::get(&format!("/{endpoint}/0?{query}")).ask(addr),
                400,
                "invalid_query",
            );
        }
        // These are unusual, but valid numbers.
        for offset in ["0", "-1", "1e300", "-1e300", "1e-300", ".5", "5.", "00"] {
            Request::get(&format!("/{endpoint}/{offset}")).ask(addr).expect(200);
        }
    }
    for id in [
        "x",
        "-1",
        "+1",
        "1.5",
        "2147483648",
        "99999999999999999999",
        "%31%FF",
        "%20",
        "0x1",
        "1e3",
    ] {
        for (method, path) in [
            ("GET", "get_broker_by_id"),
            ("DELETE", "unregister_broker"),
            ("POST", "unregister_broker"),
        ] {
            let answer = Request::new(method, &format!("/{path}/{id}")).ask(addr);
            assert_eq!(answer.status, 400, "{method} {path} {id}: {}", answer.text());
            assert_problem(&answer, 400, "invalid_path");
        }
    }
    for (method, path) in [
        ("GET", "/get_topic_by_name/%FF"),
        ("GET", "/describe_topic/%FF"),
        ("GET", "/console/%FF"),
        ("DELETE", "/delete_topic/%FF"),
        ("POST", "/delete_topic/%FF"),
    ] {
        assert_problem(&Request::new(method, path).ask(addr), 400, "invalid_path");
    }
    for path in READS {
        let separator = if path.contains('?') { '&' } else { '?' };
        for query in [
            "consistency=x",
            "consistency=",
            "consistency=stale&consistency=stale",
            "consistency=%FF",
        ] {
            assert_problem(
                &Request::get(&format!("{path}{separator}{query}")).ask(addr),
                400,
                "invalid_query",
            );
        }
    }
    assert_all_well(&shared);
}

#[test]
#[ignore = "tier 2"]
fn a_watch_from_a_bad_offset_is_refused() {
    let shared = Shared::new();
    let addr = shared.follower();
    for offset in ["x", "-1", "1.5", "9007199254740992", "%FF"] {
        assert_problem(&Request::get(&format!("/watch/{offset}")).ask(addr), 400, "invalid_path");
        let again = Request::get("/watch/0").header("last-event-id", offset);
        assert_problem(&again.ask(addr), 400, "invalid_path");
    }
    assert_all_well(&shared);
}

#[test]
#[ignore = "tier 2"]
fn a_change_from_another_origin_is_refused() {
    let shared = Shared::new();
    let addr = shared.follower();
    let mut requests: Vec<_> = endpoints().iter().map(Endpoint::request).collect();
    requests.push(Request::new("POST", &format!("/delete_topic/{}", fresh_name("none"))));
    for request in requests {
        let answer = request.header("origin", "http://other.example").ask(addr);
        assert_problem(&answer, 403, "cross_origin");
    }
    assert_all_well(&shared);
}

/// The bug was: `/watch` accepted unknown names in `kinds`, and answered with a stream without
/// events.
#[test]
#[ignore = "tier 2"]
fn an_illegal_value_in_a_query_is_refused_with_the_legal_ones() {
    let shared = Shared::new();
    let addr = shared.follower();
    for (path, values, legal) in [
        (
            "/watch/0?kinds=",
            &["nonsense", "TopicRecord,nonsense", "topicrecord"][..],
            "TopicRecord",
        ),
        ("/watch/0?kinds=", &["", "TopicRecord,"], "TopicRecord"),
        ("/watch/0?topicUUID=", &["nonsense", ""], "a UUID"),
        ("/get_brokers?consistency=", &["nonsense", ""], "linearizable, stale"),
        ("/broker_mgmt/0?mode=", &["nonsense", ""], "snapshot, diff"),
        ("/broker_mgmt/0?history=", &["nonsense", ""], "16 hexadecimal digits"),
        ("/broker_mgmt/0?mode=diff&wait=", &["nonsense", "", "61"], "0 to 60"),
        ("/describe_configs?resourceType=", &["nonsense", ""], "TOPIC, BROKER"),
        ("/get_topics?limit=", &["nonsense", "", "0", "1001"], "1 to 1000"),
        ("/describe_topic/x?first=", &["nonsense", "", "-1"], "0 to 2147483647"),
        ("/describe_topic/x?limit=", &["nonsense", "", "0", "1001"], "1 to 1000"),
        ("/get_partitions?limit=", &["nonsense", "", "0", "1001"], "1 to 1000"),
        ("/get_partitions?health=", &["nonsense", ""], "leaderless, underReplicated, healthy"),
        ("/get_partitions?after=", &["nonsense", "", "a/-1", "a/2147483648"], "TOPIC/PARTITION"),
        ("/get_producers?limit=", &["nonsense", "", "0", "1001"], "1 to 1000"),
        ("/get_producers?after=", &["nonsense", "", "-1", "9007199254740992"], "a producer id"),
        ("/watch/0?since=", &["nonsense", "", "nan"], "a poll offset"),
        ("/watch/0?history=", &["nonsense", ""], "16 hexadecimal digits"),
    ] {
        for value in values {
            let answer = Request::get(&format!("{path}{value}")).ask(addr);
            assert_problem(&answer, 400, "invalid_query");
            let detail = answer.json()["detail"].as_str().expect("a text").to_owned();
            let wrong = value.rsplit(',').next().unwrap_or_default();
            assert!(detail.contains(wrong) && detail.contains(legal), "{path}{value}: {detail}");
        }
    }
    assert_all_well(&shared);
}
