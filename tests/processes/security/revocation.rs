//! Requests that are under way when their caller loses its credentials.

use std::net::SocketAddr;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::{Builder, Runtime};
use yakt::env::{Env, TokioEnv};
use yakt_cluster::transport::Wire;
use yakt_controller::kafka::protocol::{self, METADATA_TOPIC_ID, Request, quorum, security};

use super::{ADMIN, admin, attempt, file, kafka, planned, single, start, transport, words};
use crate::cluster::{Cluster, wait_for};
use crate::procedure::succeeds;

/// An open connection.
struct Line(Wire<<TokioEnv as Env>::Stream>, Runtime);

impl Line {
    fn open(cluster: &Cluster, addr: SocketAddr, identity: Option<&str>) -> Self {
        let runtime = Builder::new_current_thread().enable_all().build().unwrap();
        let stream =
            runtime.block_on(transport(cluster, identity).dial(&TokioEnv, &addr.to_string()));
        Self(stream.unwrap(), runtime)
    }

    /// Sends the head of an HTTP request, with a token, or else with the certificate of bob.
    fn http(cluster: &Cluster, token: Option<&str>, route: &str, length: usize) -> Self {
        let mut line = Self::open(cluster, cluster.node(1).http, token.is_none().then_some("bob"));
        let token = token.map(|it| format!("authorization: Bearer {it}\r\n")).unwrap_or_default();
        line.send(format!(
            "{route} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n{token}\
             content-type: application/json\r\ncontent-length: {length}\r\n\r\n"
        ));
        line
    }

    /// The node may have closed the connection already. Its answer then shows why.
    fn send(&mut self, bytes: impl AsRef<[u8]>) {
        drop(self.1.block_on(self.0.write_all(bytes.as_ref())));
        drop(self.1.block_on(self.0.flush()));
    }

    /// All bytes until the node closes or resets the connection.
    fn rest(mut self) -> String {
        let mut bytes = Vec::new();
        let limit = std::time::Duration::from_mins(1);
        let read = async {
            yakt::env::rt::timeout::<TokioEnv, _>(limit, self.0.read_to_end(&mut bytes)).await
        };
        assert!(self.1.block_on(read).is_some(), "the connection stays open");
        String::from_utf8_lossy(&bytes).into_owned()
    }

    fn answer<R: Request>(&mut self) -> Option<R::Response> {
        let mut bytes = vec![0; self.1.block_on(self.0.read_u32()).ok()? as usize];
        self.1.block_on(self.0.read_exact(&mut bytes)).ok()?;
        Some(protocol::decode_response::<R>(&bytes, *R::API.versions.end()).unwrap().1)
    }

    fn ask<R: Request>(&mut self, request: &R) -> R::Response {
        self.send(frame(request));
        self.answer::<R>().unwrap()
    }
}

fn frame<R: Request>(request: &R) -> Vec<u8> {
    let bytes = protocol::encode_request(request, *R::API.versions.end(), 1);
    [&u32::try_from(bytes.len()).unwrap().to_be_bytes()[..], &bytes].concat()
}

fn revoke_bob(cluster: &Cluster) {
    succeeds(cluster, &words("cert revoke bob"));
    let as_bob = || attempt(cluster, "tokens whoami", &[ADMIN[0], "--tls-cert=bob.pem"]);
    wait_for("bob is refused", || as_bob().err().filter(|said| said.contains("revoked")));
}

/// On a slow machine, the request reaches its deadline first.
fn assert_refused(line: Line) {
    let answer = line.rest();
    assert!(
        ["401", "408", "503"].iter().any(|it| answer.starts_with(&format!("HTTP/1.1 {it}"))),
        "{answer}"
    );
}

#[test]
#[ignore = "tier 2"]
fn a_slow_body_changes_nothing_and_a_stream_ends() {
    let cluster = single(&[]);
    succeeds(&cluster, &words("cert client bob --role admin"));
    for token in [None, Some("gone"), Some("brief --lifetime 2s")] {
        let secret = token.map(|it| admin(&cluster, &format!("tokens create {it} --role admin")));
        let open = |route, length| Line::http(&cluster, secret.as_deref(), route, length);
        let streams = ["GET /watch/0", "GET /cluster/watch"].map(|route| open(route, 0));
        let changes = [
            ("POST /cluster/tokens", r#"{"name":"late","role":"admin"}"#),
            ("POST /alter_scram_user", r#"{"name":"late","password":"a"}"#),
            ("POST /alter_scram_user?validateOnly=true", r#"{"name":"late","password":"a"}"#),
            ("POST /cluster/leader", r#"{"node":1}"#),
            ("POST /cluster/snapshot", "{}"),
        ]
        .map(|(route, body)| (open(route, body.len()), body));
        let own = [ADMIN[0], &format!("--token={}", secret.unwrap_or_default())];
        match token {
            None => revoke_bob(&cluster),
            // A caller may revoke itself, and learns of the success.
            Some("gone") => drop(attempt(&cluster, "tokens revoke gone", &own).unwrap()),
            Some(_) => {
                drop(wait_for("the expiry", || attempt(&cluster, "tokens whoami", &own).err()));
            }
        }
        for (mut line, body) in changes {
            line.send(body);
            assert_refused(line);
        }
        drop(streams.map(Line::rest));
    }
    for list in ["tokens list", "kafka users list"] {
        assert!(!admin(&cluster, list).contains("late"));
    }
}

#[test]
#[ignore = "tier 2"]
fn a_change_that_waits_for_a_leader_ends_with_its_certificate() {
    let mut cluster = planned(2);
    succeeds(&cluster, &words("cert client bob --role admin"));
    (1..=2).for_each(|id| start(&mut cluster, id, &[]));
    wait_for("node 2 leads", || attempt(&cluster, "transfer --node 2", &ADMIN).ok());
    cluster.node(2).signal("STOP");
    let body = r#"{"name":"late","role":"admin"}"#;
    let mut line = Line::http(&cluster, None, "POST /cluster/tokens", body.len());
    line.send(body);
    revoke_bob(&cluster);
    cluster.node(2).signal("CONT");
    assert_refused(line);
    let tokens = wait_for("a leader", || attempt(&cluster, "tokens list", &ADMIN).ok());
    assert!(!tokens.contains("late"), "{tokens}");
}

#[test]
#[ignore = "tier 2"]
fn a_kafka_connection_ends_with_its_password_or_certificate() {
    let cluster = single(&["--kafka-authorizer=false"]);
    succeeds(&cluster, &words("cert client bob --role read"));
    std::fs::write(file(&cluster, "password"), "secret").unwrap();
    admin(&cluster, "kafka users set alice --password-file password");
    for identity in [None, Some("bob")] {
        let mut line = Line::open(&cluster, kafka::listener(&cluster), identity);
        if identity.is_none() {
            line.ask(&security::SaslHandshakeRequest { mechanism: "PLAIN".into() });
            let signed =
                line.ask(&security::SaslAuthenticateRequest { bytes: "\0alice\0secret".into() });
            assert_eq!(signed.error, 0);
        }
        let topic = quorum::FetchTopic {
            id: METADATA_TOPIC_ID,
            partitions: vec![quorum::FetchPartition::default()],
        };
        let mut fetch = quorum::FetchRequest { topics: vec![topic], ..Default::default() };
        // The first answer names the epoch, and the second one the end of the log.
        for _ in 0..2 {
            let seen = line.ask(&fetch).topics.remove(0).partitions.remove(0);
            let asked = &mut fetch.topics[0].partitions[0];
            (asked.leader_epoch, asked.offset) = (seen.leader.epoch, seen.high_watermark.max(0));
        }
        fetch.max_wait_ms = 5_000;
        line.send(frame(&fetch).repeat(20));
        match identity {
            None => drop(admin(&cluster, "kafka users delete alice --yes")),
            Some(_) => revoke_bob(&cluster),
        }
        admin(&cluster, "kafka users set later --password-file password");
        let answers = line.rest();
        assert!(!answers.contains("alice") && !answers.contains("later"), "{answers:?}");
    }
}
