//! Bodies that are not the expected JSON.

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::json;

use super::endpoints::{Endpoint, endpoints};
use super::{assert_all_well, assert_problem, exchange};
use crate::client::{PATIENCE, Request};
use crate::shared::{Shared, fresh_name};

/// Largest size of a body, as documented.
const BODY_BYTES_MAX: usize = 64 << 10;

#[test]
#[ignore = "tier 2"]
fn a_body_that_is_no_json_object_is_refused() {
    let shared = Shared::new();
    let addr = shared.follower();
    let nested = format!("{}{}", "[".repeat(30_000), "]".repeat(30_000));
    let deep = format!("{}1{}", r#"{"a":"#.repeat(5_000), "}".repeat(5_000));
    let texts = [
        "{",
        "",
        "{\"a\":1,}",
        "nonsense",
        "{} {}",
        "'{}'",
        "{\"a\":NaN}",
        "\u{feff}",
        &nested,
        &deep,
    ];
    for endpoint in endpoints() {
        for text in texts {
            assert_problem(&endpoint.send(addr, text), 400, "malformed_json");
        }
        for bytes in [&b"\xff\xfe{}"[..], b"{\"name\":\"\xc3\x28\"}", b"\0", b"{\"name\":\"a\0b\"}"]
        {
            assert_problem(&endpoint.send(addr, bytes), 400, "malformed_json");
        }
        for text in ["[]", "1", "\"x\"", "null", "true", "[{}]", "1e400"] {
            let code = if text == "1e400" { "malformed_json" } else { "invalid_body" };
            assert_problem(&endpoint.send(addr, text), 400, code);
        }
    }
    assert_all_well(&shared);
}

#[test]
#[ignore = "tier 2"]
fn a_field_that_is_missing_or_of_a_wrong_type_is_refused() {
    let shared = Shared::new();
    let addr = shared.follower();
    for endpoint in endpoints() {
        for field in endpoint.required {
            let mut body = endpoint.good.clone();
            body.as_object_mut().expect("an object").remove(*field);
            assert_problem(&endpoint.send(addr, body.to_string()), 400, "invalid_field");
        }
        for (field, values) in &endpoint.bad {
            for value in values {
                let answer = endpoint.send(addr, endpoint.with(field, value).to_string());
                let code = answer.json()["code"].clone();
                assert_eq!(
                    (answer.status, code),
                    (400, json!("invalid_field")),
                    "{} {field} {value}",
                    endpoint.path
                );
                assert_problem(&answer, 400, "invalid_field");
            }
        }
        if let Some(record) = endpoint.record {
            let other = json!({"name": "NoSuchRecord", "fields": endpoint.good});
            assert_problem(&endpoint.send(addr, other.to_string()), 400, "wrong_record");
            let empty = json!({"type": "metadata", "name": record, "fields": {}});
            assert_problem(&endpoint.send(addr, empty.to_string()), 400, "invalid_field");
        }
        let twice =
            endpoint.good.to_string().replacen('{', "{\"brokerId\":1,\"brokerId\":\"x\",", 1);
        let answer = endpoint.send(addr, twice);
        assert!((400..500).contains(&answer.status) || answer.status == 201, "{answer:?}");
    }
    assert_all_well(&shared);
}

#[test]
#[ignore = "tier 2"]
fn a_body_that_is_too_large_is_refused() {
    let shared = Shared::new();
    let addr = shared.follower();
    for endpoint in endpoints() {
        let large = endpoint.with("padding", &json!("x".repeat(BODY_BYTES_MAX))).to_string();
        assert_problem(&endpoint.send(addr, large.clone()), 413, "body_too_large");

        let head = format!(
            "{} {} HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n",
            endpoint.method, endpoint.path
        );
        let chunked = format!(
            "{head}transfer-encoding: chunked\r\n\r\n{:x}\r\n{large}\r\n0\r\n\r\n",
            large.len()
        );
        assert_problem(&exchange(addr, chunked.as_bytes()), 413, "body_too_large");
        let endless = format!(
            "{head}transfer-encoding: chunked\r\n\r\n{}",
            format!("400\r\n{}\r\n", "x".repeat(1_024)).repeat(80)
        );
        assert_problem(&exchange(addr, endless.as_bytes()), 413, "body_too_large");
        // If `content-length` is too large, the request is refused before any of the body is sent.
        let announced = format!("{head}content-length: 1000000000000\r\n\r\n");
        assert_problem(&exchange(addr, announced.as_bytes()), 413, "body_too_large");

        // A body of the largest allowed size is parsed, so its fields are checked.
        let mut body = endpoint.good.clone();
        body.as_object_mut().expect("an object").remove(endpoint.required[0]);
        let rest = body.to_string().len() + r#","padding":"""#.len();
        body["padding"] = json!("x".repeat(BODY_BYTES_MAX - rest));
        let exact = body.to_string();
        assert!(
            exact.len() <= BODY_BYTES_MAX && exact.len() + 2 > BODY_BYTES_MAX,
            "{}",
            exact.len()
        );
        assert_problem(&endpoint.send(addr, exact), 400, "invalid_field");
    }
    assert_all_well(&shared);
}

#[test]
#[ignore = "tier 2"]
fn a_body_of_another_content_type_is_refused() {
    let shared = Shared::new();
    let addr = shared.follower();
    for endpoint in endpoints() {
        let request = endpoint.request().body(endpoint.good.to_string());
        assert_problem(&request.ask(addr), 415, "unsupported_media_type");
        for other in [
            "text/plain",
            "application/x-www-form-urlencoded",
            "application/jsonx",
            "",
            "json",
            ";",
        ] {
            let answer = request.clone().header("content-type", other).ask(addr);
            assert_problem(&answer, 415, "unsupported_media_type");
        }
        let mut incomplete = endpoint.good.clone();
        incomplete.as_object_mut().expect("an object").remove(endpoint.required[0]);
        for json in
            ["application/json; charset=utf-8", "Application/JSON", " application/json ;x=y"]
        {
            let request = endpoint.request().body(incomplete.to_string());
            assert_problem(&request.header("content-type", json).ask(addr), 400, "invalid_field");
        }
    }
    assert_all_well(&shared);
}

/// The bug was: a compressed body was parsed as JSON, and refused as malformed.
#[test]
#[ignore = "tier 2"]
fn a_compressed_body_is_refused_as_an_unsupported_encoding() {
    let shared = Shared::new();
    let addr = shared.follower();
    let json = |endpoint: &Endpoint| endpoint.request().header("content-type", "application/json");
    for endpoint in endpoints() {
        let mut incomplete = endpoint.good.clone();
        incomplete.as_object_mut().expect("an object").remove(endpoint.required[0]);
        for coding in ["gzip", "GZIP", "br", "zstd", "identity, gzip", "x", "compress,identity"] {
            let request = json(&endpoint).header("content-encoding", coding);
            // The request is refused whether the body is plain JSON or starts with a gzip header.
            for body in [endpoint.good.to_string().into_bytes(), b"\x1f\x8b\x08\0".to_vec()] {
                let answer = request.clone().body(body).ask(addr);
                assert_problem(&answer, 415, "unsupported_media_type");
                assert!(answer.text().contains("Content-Encoding"), "{}", answer.text());
            }
        }
        for coding in ["identity", "Identity", "", "identity, identity"] {
            let request = json(&endpoint).header("content-encoding", coding);
            let answer = request.body(incomplete.to_string()).ask(addr);
            assert_problem(&answer, 400, "invalid_field");
        }
    }
    assert_all_well(&shared);
}

/// The bug was: if an object had a key twice, the node used the last value. A proxy may have
/// checked the first one.
#[test]
#[ignore = "tier 2"]
fn an_object_with_a_key_twice_is_refused_and_the_key_named() {
    let shared = Shared::new();
    let addr = shared.follower();
    for endpoint in endpoints() {
        let field = endpoint.required[0];
        let value = &endpoint.good[field];
        let good = endpoint.good.to_string();
        let members = good.strip_prefix('{').expect("an object");
        let envelope = |fields: &str| {
            format!(
                r#"{{"name":"{}","fields":{fields},"timestamp":1}}"#,
                endpoint.record.unwrap_or_default()
            )
        };
        let flat = format!(r#"{{"{field}":{value},{members}"#);
        let other = format!(r#"{{"unknown":[{{"{field}":1,"{field}":2}}],{members}"#);
        for body in [flat.clone(), other, envelope(&flat)] {
            let answer = endpoint.send(addr, body);
            assert_problem(&answer, 400, "duplicate_key");
            assert!(answer.json()["detail"].to_string().contains(field), "{}", answer.text());
        }
        let twice = envelope(&good).replace(r#""timestamp""#, r#""fields":{},"timestamp""#);
        let answer = endpoint.send(addr, twice);
        assert_problem(&answer, 400, "duplicate_key");
        assert!(answer.json()["detail"].to_string().contains("fields"), "{}", answer.text());
    }
    let body = r#"{"node":1,"node":2}"#;
    let transfer =
        Request::new("POST", "/cluster/leader").header("content-type", "application/json");
    assert_problem(&transfer.body(body).ask(addr), 400, "duplicate_key");
    assert_all_well(&shared);
}

#[test]
#[ignore = "tier 2"]
fn a_body_that_breaks_off_is_no_write() {
    let shared = Shared::new();
    let addr = shared.follower();
    let name = fresh_name("broken");
    let body = json!({"name": name}).to_string();
    let head =
        "POST /create_topic HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n";
    let sent = [
        format!("{head}content-length: {}\r\n\r\n{body}", body.len() + 1),
        format!("{head}transfer-encoding: chunked\r\n\r\n{:x}\r\n{body}", body.len() + 1),
        format!("{head}transfer-encoding: chunked\r\n\r\n{:x}\r\n{body}\r\n", body.len()),
        format!("{head}transfer-encoding: chunked\r\n\r\nzz\r\n{body}\r\n"),
    ];
    for bytes in sent {
        let mut stream = TcpStream::connect(addr).expect("a connection");
        stream.write_all(bytes.as_bytes()).expect("room");
        stream.shutdown(std::net::Shutdown::Write).expect("a connection");
        stream.set_read_timeout(Some(PATIENCE)).expect("a limit");
        let mut answer = Vec::new();
        let _ = stream.read_to_end(&mut answer);
        let answer = String::from_utf8_lossy(&answer);
        assert!(answer.is_empty() || answer.starts_with("HTTP/1.1 400"), "{answer}");
    }
    assert_eq!(Request::get(&format!("/get_topic_by_name/{name}")).ask(addr).status, 404);
    assert_all_well(&shared);
}
