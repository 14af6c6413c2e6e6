//! Invalid bytes on the HTTP port and the Raft port.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use super::{assert_all_well, assert_problem, exchange};
use crate::client::{Connection, PATIENCE, Request};
use crate::shared::{Shared, topic};

#[test]
#[ignore = "tier 2"]
fn a_head_that_is_no_http_is_refused_or_cut_off() {
    let shared = Shared::new();
    let long = "x".repeat(40_000);
    let many: Vec<_> = (0..500).map(|number| format!("x-{number}: y\r\n")).collect();
    let many = many.concat();
    let heads = [
        format!("GET /cluster HTTP/1.1\r\nhost: localhost\r\nlong: {long}\r\n\r\n"),
        format!("GET /cluster HTTP/1.1\r\nhost: localhost\r\n{long}: long\r\n\r\n"),
        format!("GET /{long} HTTP/1.1\r\nhost: localhost\r\n\r\n"),
        format!("GET /cluster HTTP/1.1\r\nhost: localhost\r\n{many}\r\n"),
        "GET /cluster HTTP/9.9\r\n\r\n".to_owned(),
        "GET  HTTP/1.1\r\n\r\n".to_owned(),
        "\r\n\r\n\0\0\0\0\r\n\r\n".to_owned(),
        "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_owned(),
        "GET /cluster HTTP/1.1\r\nno colon\r\n\r\n".to_owned(),
        "POST /create_topic HTTP/1.1\r\nhost: localhost\r\ncontent-length: -1\r\n\r\n{}".to_owned(),
        "POST /create_topic HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1\r\ncontent-length: 2\r\n\r\n{}".to_owned(),
        "POST /create_topic HTTP/1.1\r\nhost: localhost\r\ncontent-length: 99999999999999999999999\r\n\r\n{}".to_owned(),
        "POST /create_topic HTTP/1.1\r\nhost: localhost\r\ntransfer-encoding: nonsense\r\n\r\n{}".to_owned(),
    ];
    for addr in shared.cluster().addrs() {
        for head in &heads {
            let mut connection = Connection::open(addr, PATIENCE).expect("a connection");
            // hyper may answer with an error, or close the connection.
            if let Ok(answer) = connection.exchange(head.as_bytes(), PATIENCE) {
                assert!((400..600).contains(&answer.status) && answer.status != 500, "{answer:?}");
            }
        }
    }
    assert_all_well(&shared);
}

#[test]
#[ignore = "tier 2"]
fn a_head_that_cannot_be_read_is_refused_with_a_problem() {
    let shared = Shared::new();
    let addr = shared.follower();
    let (long, huge, many) = ("x".repeat(40_000), "x".repeat(1 << 20), "x: y\r\n".repeat(200));
    for (start, status, code) in [
        (format!("GET /cluster HTTP/1.1\r\nlong: {long}"), 431, "head_too_large"),
        (format!("GET /cluster HTTP/1.1\r\nhuge: {huge}"), 431, "head_too_large"),
        (format!("GET /{huge} HTTP/1.1"), 431, "head_too_large"),
        (format!("GET /cluster HTTP/1.1\r\n{many}x: y"), 431, "head_too_large"),
        ("GET /cluster HTTP/9.9".to_owned(), 400, "malformed_head"),
        ("GET /a b HTTP/1.1".to_owned(), 400, "malformed_head"),
        ("GET /cluster HTTP/1.1\r\nno colon".to_owned(), 400, "malformed_head"),
        ("POST /create_topic HTTP/1.1\r\ncontent-length: -1".to_owned(), 400, "malformed_head"),
    ] {
        let head = format!("{start}\r\nhost: localhost\r\n\r\n");
        assert_problem(&exchange(addr, head.as_bytes()), status, code);
        let mut used = Connection::open(addr, PATIENCE).expect("a connection");
        assert_eq!(used.send(&Request::get("/healthz")).expect("an answer").status, 200);
        assert_problem(&used.exchange(head.as_bytes(), PATIENCE).expect("an answer"), status, code);
    }
    assert_all_well(&shared);
}

/// Pseudorandom bytes, the same in every run (xorshift64).
fn noise(seed: u64, length: usize) -> Vec<u8> {
    let mut state = seed | 1;
    let mut next = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state.to_le_bytes()[3]
    };
    (0..length).map(|_| next()).collect()
}

#[test]
#[ignore = "tier 2"]
fn garbage_on_either_port_does_no_harm() {
    let shared = Shared::new();
    let frame = |length: u32, body: &[u8]| [&length.to_le_bytes()[..], body].concat();
    let mut garbage = vec![
        Vec::new(),
        vec![0],
        vec![0; 4],
        vec![0xff; 100_000],
        b"GET / HTTP/1.1\r\n\r\n".to_vec(),
        frame(u32::MAX, b""),
        frame(u32::MAX, &[0; 1_000]),
        // Frames whose body never arrives completely, or contains no message.
        frame(2 << 20, b"x"),
        frame((2 << 20) + 1, b"x"),
        frame(1, b"\x01"),
        frame(9, b"\x01\xff\xff\xff\xff\xff\xff\xff\xff"),
        frame(0, b""),
    ];
    for seed in 1..20 {
        let body = noise(seed, 300);
        garbage.push(frame(300, &body));
        // The current format version, and then noise.
        garbage.push(frame(300, &[&[1], &body[1..]].concat()));
        garbage.push(noise(seed, 5_000));
    }
    let mut open = Vec::new();
    for node in shared.cluster().nodes() {
        for bytes in &garbage {
            for addr in [node.raft, node.http] {
                let mut stream = TcpStream::connect_timeout(&addr, PATIENCE).expect("a connection");
                stream.set_write_timeout(Some(PATIENCE)).expect("a limit");
                // The node may close the connection before it has received everything.
                let _ = stream.write_all(bytes);
                open.push(stream);
            }
        }
        // The node works while these connections are open, and after they are closed.
        assert_eq!(node.status("/healthz"), 200);
        topic(node.http);
        open.clear();
    }
    assert_all_well(&shared);
}

#[test]
#[ignore = "tier 2"]
fn a_frame_that_is_too_long_is_cut_off() {
    let shared = Shared::new();
    for node in shared.cluster().nodes() {
        let mut stream = TcpStream::connect_timeout(&node.raft, PATIENCE).expect("a connection");
        stream.write_all(&u32::MAX.to_le_bytes()).expect("room");
        stream.set_read_timeout(Some(Duration::from_secs(30))).expect("a limit");
        let mut answer = [0; 16];
        let read = stream.read(&mut answer);
        let cut_off = match &read {
            Ok(bytes) => *bytes == 0,
            Err(error) => error.kind() == std::io::ErrorKind::ConnectionReset,
        };
        assert!(cut_off, "node {} waits for 4 GiB: {read:?}", node.id);
    }
    assert_all_well(&shared);
}
