//! An HTTP client on a simulated host: hyper over simulated TCP, with one persistent connection to
//! each server.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http_body_util::{BodyExt, Full};
use hyper::body::Bytes;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use yakt_cluster::env::rt;
use yakt_cluster::transport::{TlsOptions, Transport};

use crate::check::backups::{BACKUP_PATH, summarize};
use crate::record::exchanges::Exchanges;
use crate::record::request::{Answer, NoAnswer, Request};
use crate::world::env::SimEnv;

/// Longest time to wait for an answer. A server must answer sooner, so a client gives up only if
/// the connection is lost or the server hangs.
pub(crate) const PATIENCE: Duration = Duration::from_secs(6);

/// Longest time to wait for a connection. A host without power never answers. With [`PATIENCE`] as
/// the limit, a client would spend the whole run on such a host.
pub(crate) const CONNECT_PATIENCE: Duration = Duration::from_secs(1);

/// One client.
pub struct Client {
    env: SimEnv,
    connections: BTreeMap<String, Connection>,
    patience: Duration,
    exchanges: Exchanges,
    /// Whether requests that cannot change a state stay out of `exchanges`.
    omits_reads: bool,
    stop: Arc<AtomicBool>,
    /// Takes the place of the token that all clients of `exchanges` share.
    token: Option<String>,
}

/// A connection, and the number that identifies it in the recorded exchanges.
struct Connection {
    number: u64,
    sender: SendRequest<Full<Bytes>>,
}

impl Client {
    /// A client on the host of `env`.
    #[must_use]
    pub fn new(env: SimEnv) -> Self {
        let (exchanges, stop) = Default::default();
        Self {
            env,
            connections: BTreeMap::new(),
            patience: PATIENCE,
            exchanges,
            omits_reads: false,
            stop,
            token: None,
        }
    }

    /// Makes the client wait this long for each answer.
    pub(crate) fn with_patience(self, patience: Duration) -> Self {
        Self { patience, ..self }
    }

    pub(crate) fn with_token(self, token: Option<String>) -> Self {
        Self { token, ..self }
    }

    /// Sets the flag that [`should_stop`](Self::should_stop) reads.
    pub(super) fn stopped_by(self, stop: Arc<AtomicBool>) -> Self {
        Self { stop, ..self }
    }

    /// Whether the run has told its clients to stop. An operation that sends many requests must
    /// check this between them, because each request to a broken cluster takes seconds.
    #[must_use]
    pub fn should_stop(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    /// Makes the client record its requests and the answers in `exchanges`.
    #[must_use]
    pub fn noting(self, exchanges: Exchanges) -> Self {
        Self { exchanges, ..self }
    }

    /// Like [`noting`](Self::noting), for a client that reads too often for the checkers. It
    /// records only the requests that can change a state. Without those, no history explains later
    /// answers.
    #[doc(hidden)]
    #[must_use]
    pub fn noting_changes(self, exchanges: Exchanges) -> Self {
        Self { exchanges, omits_reads: true, ..self }
    }

    /// The environment of the client's host.
    #[must_use]
    pub fn env(&self) -> &SimEnv {
        &self.env
    }

    /// Sends `request` to `addr` and waits for the answer.
    pub async fn send(&mut self, addr: &str, request: &Request) -> Result<Answer, NoAnswer> {
        if self.omits_reads && request.method.is_safe() && request.operation.is_none() {
            return self.send_unnoted(addr, request).await.map(|(_, answer)| answer);
        }
        let number = self.exchanges.begin(self.env.host(), addr, request, nanos());
        let (connection, answer) = match self.send_unnoted(addr, request).await {
            Ok((connection, answer)) => (Some(connection), Ok(answer)),
            Err(error) => (None, Err(error)),
        };
        self.exchanges.end(number, connection, &answer, nanos());
        answer
    }

    async fn send_unnoted(
        &mut self,
        addr: &str,
        request: &Request,
    ) -> Result<(u64, Answer), NoAnswer> {
        let deadline = rt::now::<SimEnv>() + self.patience;
        let (token, tls) = self.exchanges.signed_in().map(|it| (it.token, it.tls)).unzip();
        let token = self.token.as_deref().or(token);
        let mut connection = match self.connections.remove(addr) {
            Some(kept) if kept.sender.is_ready() => kept,
            _ => {
                let connected =
                    rt::timeout::<SimEnv, _>(CONNECT_PATIENCE, connect(&self.env, addr, tls)).await;
                let sender = connected.flatten().ok_or(NoAnswer::NotSent)?;
                Connection { number: self.exchanges.connect(), sender }
            }
        };
        let left = deadline.saturating_duration_since(rt::now::<SimEnv>());
        let exchanged =
            rt::timeout::<SimEnv, _>(left, exchange(&mut connection.sender, addr, token, request))
                .await;
        let (answer, encoding) = exchanged.flatten().ok_or(NoAnswer::Lost)?;
        if let Some(encoding) = encoding {
            self.exchanges.decoded(encoding);
        }
        let number = connection.number;
        self.connections.insert(addr.to_owned(), connection);
        Ok((number, answer))
    }
}

/// Virtual time since the start.
fn nanos() -> u64 {
    u64::try_from(madsim::time::TimeHandle::current().elapsed().as_nanos()).unwrap_or(u64::MAX)
}

async fn connect(
    env: &SimEnv,
    addr: &str,
    tls: Option<TlsOptions>,
) -> Option<SendRequest<Full<Bytes>>> {
    let stream = Transport::of_client(env, tls).dial(env, addr).await.ok()?;
    let (sender, connection) = http1::handshake(TokioIo::new(stream)).await.ok()?;
    // The task ends with the connection. The connection's errors also reach the sender.
    rt::detach::<SimEnv>(async move { drop(connection.await) });
    Some(sender)
}

async fn exchange(
    connection: &mut SendRequest<Full<Bytes>>,
    addr: &str,
    token: Option<&str>,
    request: &Request,
) -> Option<(Answer, Option<String>)> {
    let mut builder =
        hyper::Request::builder().method(&request.method).uri(&request.path).header("host", addr);
    if let Some(token) = token {
        builder = builder.header("authorization", format!("Bearer {token}"));
    }
    if let Some(key) = &request.key {
        builder = builder.header("idempotency-key", key);
    }
    if let Some(encoding) = request.accept_encoding {
        builder = builder.header("accept-encoding", encoding);
    }
    let (content_type, body) = match (&request.raw, &request.body) {
        (Some(raw), _) => (raw.content_type, raw.bytes.clone()),
        (None, Some(body)) => (Some("application/json"), Bytes::from(body.to_string())),
        (None, None) => (None, Bytes::new()),
    };
    if let Some(content_type) = content_type {
        builder = builder.header("content-type", content_type);
    }
    let response = connection.send_request(builder.body(Full::new(body)).ok()?).await.ok()?;
    let status = response.status();
    let encoding = response.headers().get("content-encoding").cloned();
    let encoding = encoding.and_then(|encoding| encoding.to_str().ok().map(str::to_owned));
    let bytes = response.into_body().collect().await.ok()?.to_bytes();
    let body = match decode(&bytes, encoding.as_deref(), request.accept_encoding) {
        Ok(bytes) if status.is_success() && request.path == BACKUP_PATH => summarize(&bytes),
        Ok(bytes) => parse(&bytes),
        // This text is not a valid answer, so a checker will report it.
        Err(why) => Value::String(format!("the body cannot be decoded: {why}")),
    };
    Some((Answer { status, body }, encoding))
}

/// Decompresses a body. An encoding that the client did not ask for is an error.
fn decode(bytes: &Bytes, encoding: Option<&str>, accepted: Option<&str>) -> io::Result<Bytes> {
    match encoding {
        None => Ok(bytes.clone()),
        Some(other) if Some(other) != accepted => Err(io::Error::other(format!(
            "the encoding is {other}, but the client accepts {accepted:?}"
        ))),
        #[cfg(feature = "compression")]
        Some("gzip") => {
            let mut decoded = Vec::new();
            io::copy(&mut flate2::read::GzDecoder::new(&bytes[..]), &mut decoded)?;
            Ok(decoded.into())
        }
        #[cfg(feature = "compression")]
        Some("zstd") => Ok(zstd::stream::decode_all(&bytes[..])?.into()),
        Some(other) => Err(io::Error::other(format!(
            "the encoding is {other}; clients know gzip and zstd, with the feature `metadata`"
        ))),
    }
}

fn parse(bytes: &[u8]) -> Value {
    let text = || Value::String(String::from_utf8_lossy(bytes).into_owned());
    if bytes.is_empty() {
        Value::Null
    } else {
        serde_json::from_slice(bytes).unwrap_or_else(|_| text())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn a_client_that_omits_its_reads_records_every_request_that_can_change_a_state() {
        let paths = crate::world::runtime::simulate(1, || async {
            let world = crate::world::World::new(crate::world::WorldConfig::default());
            let exchanges = Exchanges::default();
            let noted = exchanges.clone();
            let sending = world.start("c1", |env| async move {
                let mut client = Client::new(env).noting_changes(noted);
                let operation = Request { operation: Some(Value::Null), ..Request::get("/play") };
                for request in [Request::get("/read"), Request::delete("/write"), operation] {
                    assert_eq!(client.send("n1:1", &request).await, Err(NoAnswer::NotSent));
                }
            });
            sending.await.unwrap();
            exchanges.all().iter().map(|exchange| exchange.path().to_owned()).collect::<Vec<_>>()
        });
        assert_eq!(paths, ["/write", "/play"]);
    }

    #[test]
    fn a_compressed_answer_is_read_unless_it_is_damaged_or_was_not_asked_for() {
        let text = b"{\"offset\":1.0}".repeat(99);
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(&text).unwrap();
        let gzip = Bytes::from(gzip.finish().unwrap());
        let zstd = Bytes::from(zstd::stream::encode_all(&text[..], 1).unwrap());
        for (bytes, encoding) in [(&gzip, "gzip"), (&zstd, "zstd")] {
            let read = decode(bytes, Some(encoding), Some(encoding)).unwrap();
            assert_eq!(read, text);
            assert!(decode(bytes, Some(encoding), None).is_err());
            let half = bytes.slice(..bytes.len() / 2);
            assert!(decode(&half, Some(encoding), Some(encoding)).is_err());
        }
        assert_eq!(decode(&gzip, None, Some("gzip")).unwrap(), gzip);
    }
}
