//! Workers, one for each connection.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use hyper::body::Bytes;
use hyper::{Request, StatusCode};
use parking_lot::Mutex;
use uuid::Uuid;
use yakt_cli::Failure;
use yakt_cli::remote::Endpoints;
use yakt_cluster::env::TokioEnv;
use yakt_cluster::http::cluster::CLUSTER;
use yakt_controller::client::Connection;
use yakt_controller::http::configs::ALTER_CONFIGS;
use yakt_controller::http::mgmt::BROKER_MGMT;
use yakt_controller::http::topics::{CREATE_TOPIC, GET_TOPIC_BY_NAME};

use super::measurements::Measurements;
use super::mix::{Kind, Mix};

/// The length of topic names, chosen so that a write is about 300 bytes long.
const NAME_BYTES: usize = 220;

/// Pause of a worker after an error, or while there is no topic to read.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// The `retention.ms` of the first write in Kafka mode: one day. Each further write adds 1 ms.
const RETENTION_MS: u64 = 86_400_000;

#[derive(Clone, Copy, Debug)]
pub(super) enum Stop {
    At(Duration),
    /// When the workers have sent this many topic creations in total.
    After(u64),
}

/// The state that all workers share.
pub(super) struct Load {
    pub(super) remote: Endpoints,
    consistency: &'static str,
    /// Whether a write changes a config: see `kafka`.
    pub(super) is_kafka: bool,
    /// The beginning of every topic's name in this run.
    pub(super) prefix: String,
    /// The sequence number of the next write.
    next: AtomicU64,
    /// The sequence number of each topic whose creation was acknowledged.
    created: Mutex<Vec<u64>>,
    /// The metadata offset from which each worker starts polling.
    offset: Mutex<String>,
    answered: AtomicU64,
    errors: AtomicU64,
}

impl Load {
    pub(super) fn new(remote: Endpoints, consistency: &'static str) -> Self {
        Self {
            remote,
            consistency,
            is_kafka: false,
            prefix: format!("bench-{}", run_id().simple()),
            next: AtomicU64::new(0),
            created: Mutex::default(),
            offset: Mutex::new("0".to_owned()),
            answered: AtomicU64::new(0),
            errors: AtomicU64::new(0),
        }
    }

    /// The counts of successful and failed requests so far.
    pub(super) fn answered(&self) -> (u64, u64) {
        (self.answered.load(Ordering::Relaxed), self.errors.load(Ordering::Relaxed))
    }

    /// Whether the creation of a topic was sent.
    pub(super) fn has_written(&self) -> bool {
        self.next.load(Ordering::Relaxed) > 0
    }

    pub(super) fn next_number(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed)
    }

    pub(super) fn note_created(&self, topic: u64) {
        self.created.lock().push(topic);
    }

    /// The sequence numbers of the acknowledged topics.
    pub(super) fn created(&self) -> Vec<u64> {
        self.created.lock().clone()
    }

    pub(super) fn connection(&self, number: u32) -> Connection<TokioEnv> {
        let number = usize::try_from(number).unwrap_or(0);
        self.remote.connection(&self.remote.addrs[number % self.remote.addrs.len()])
    }

    pub(super) fn name(&self, topic: u64) -> String {
        let name = format!("{}-{topic}-", self.prefix);
        format!("{name:x<NAME_BYTES$}")
    }

    /// Checks that some node is reachable, so that a wrong address fails immediately.
    pub(super) async fn reach(&self) -> Result<(), Failure> {
        let mut failures = Vec::new();
        for addr in &self.remote.addrs {
            match self.remote.connection(addr).send(get(CLUSTER.path)).await {
                // The client explains the refusal.
                Ok(answer)
                    if answer.status().is_client_error()
                        && answer.status() != StatusCode::NOT_FOUND =>
                {
                    return Ok(self.remote.node(addr).cluster().await.map(drop)?);
                }
                Ok(_) => return Ok(()),
                Err(error) => failures.push(format!("{addr}: {error}")),
            }
        }
        Err(format!("no node is reachable: {}", failures.join(", ")).into())
    }

    /// Gets the first offset to poll with. The answer contains the whole metadata, so it is not
    /// measured.
    pub(super) async fn poll_first(&self) -> Result<(), Failure> {
        let answer = self.connection(0).send(get("/client_mgmt/0")).await?;
        let offset = next_offset(answer.body()).ok_or("an answer to client_mgmt has no offset")?;
        *self.offset.lock() = offset;
        Ok(())
    }

    /// Works until `stop`.
    pub(super) async fn work(
        self: Arc<Self>,
        number: u32,
        mix: Mix,
        stop: Stop,
        begun: Instant,
    ) -> Result<Measurements, Failure> {
        let mut connection = self.connection(number);
        let mut measured = Measurements::default();
        let mut offset = self.offset.lock().clone();
        // Workers begin at different positions of the mix.
        for nth in u64::from(number).. {
            let over = match stop {
                Stop::At(duration) => begun.elapsed() >= duration,
                Stop::After(topics) => self.next.load(Ordering::Relaxed) >= topics,
            };
            if over {
                break;
            }
            let kind = mix.nth(nth);
            let mut creating = None;
            let request = match kind {
                Kind::Write if self.is_kafka => config_write(&self.name(0), self.next_number())?,
                Kind::Write => {
                    let topic = self.next_number();
                    creating = Some(topic);
                    let body = format!("{{\"name\":\"{}\"}}", self.name(topic));
                    Request::post(CREATE_TOPIC.path).body(body.into())?
                }
                Kind::Read => {
                    let Some(topic) = self.any_topic(nth) else {
                        // No write has succeeded yet.
                        tokio::time::sleep(RETRY_PAUSE).await;
                        continue;
                    };
                    let query = format!("consistency={}", self.consistency);
                    get(&GET_TOPIC_BY_NAME.at(self.name(topic)).with_query(query).to_string())
                }
                Kind::Mgmt => {
                    let query = format!("mode=diff&consistency={}", self.consistency);
                    get(&BROKER_MGMT.at(&offset).with_query(query).to_string())
                }
            };
            let sent = Instant::now();
            let answer = connection.send(request).await;
            let took = sent.elapsed();
            let expected = if creating.is_some() { StatusCode::CREATED } else { StatusCode::OK };
            match answer {
                Ok(answer) if answer.status() == expected => {
                    measured.answered(kind, took);
                    self.answered.fetch_add(1, Ordering::Relaxed);
                    if let Some(topic) = creating {
                        self.note_created(topic);
                    }
                    if kind == Kind::Mgmt {
                        offset = next_offset(answer.body()).unwrap_or(offset);
                    }
                }
                other => {
                    self.errors.fetch_add(1, Ordering::Relaxed);
                    match other {
                        Ok(answer) => measured.failed(answer.status().as_str()),
                        Err(error) => measured.failed(&error.to_string()),
                    }
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
            }
        }
        Ok(measured)
    }

    /// One of the created topics, if there is one.
    fn any_topic(&self, nth: u64) -> Option<u64> {
        let created = self.created.lock();
        // A multiplicative hash spreads the reads over all topics, in the same way in every run.
        let place = nth.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 16;
        let count = u64::try_from(created.len()).unwrap_or(0).max(1);
        created.get(usize::try_from(place % count).unwrap_or(0)).copied()
    }
}

/// A GET request.
///
/// # Panics
///
/// When `path` is malformed. This program only builds valid paths.
pub(super) fn get(path: &str) -> Request<Bytes> {
    Request::get(path).body(Bytes::new()).expect("a path of this program is valid")
}

/// The write with this `number` in Kafka mode. Its value is new, so that it is a real change.
fn config_write(topic: &str, number: u64) -> Result<Request<Bytes>, Failure> {
    let value = (RETENTION_MS + number).to_string();
    let body = serde_json::json!({
        "resourceType": "TOPIC",
        "resourceName": topic,
        "configs": [{ "name": "retention.ms", "operation": "SET", "value": value }],
    });
    Ok(Request::post(ALTER_CONFIGS.path).body(body.to_string().into())?)
}

/// The `offset` of an answer, as text.
fn next_offset(body: &Bytes) -> Option<String> {
    let answer: serde_json::Value = serde_json::from_slice(body).ok()?;
    answer.get("offset").filter(|offset| offset.is_number()).map(ToString::to_string)
}

/// A new id for each run, so that its topics have new names.
fn run_id() -> Uuid {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    let nanos = since.unwrap_or_default().as_nanos();
    Uuid::from_u128(nanos ^ u128::from(std::process::id()) << 96)
}
