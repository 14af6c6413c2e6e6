//! Clients that write continuously, remember the outcomes, and compare them with the cluster.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use serde_json::{Value, json};

use crate::client::Request;
use crate::cluster::{Cluster, wait_for};

/// A write with an idempotency key is attempted at most this many times while its outcome is
/// unknown.
const ATTEMPTS_MAX: u32 = 20;

/// Pause after a write that did not succeed.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// The outcome of an attempt to create a topic, as the writer knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// 201: the topic exists.
    Created,
    /// 504, or no answer: the topic may exist.
    Unknown,
    /// 503, or no connection: the topic does not exist.
    Refused,
}

/// The outcomes, by topic name.
pub(crate) type Ledger = BTreeMap<String, Outcome>;

/// Running writers.
pub(crate) struct Writers {
    stop: Arc<AtomicBool>,
    created: Arc<AtomicUsize>,
    threads: Vec<JoinHandle<Ledger>>,
}

impl Writers {
    /// Starts a writer at each of `addrs`. Its topics have unique names that begin with `prefix`.
    /// Every second write has an idempotency key.
    pub(crate) fn start(prefix: &str, addrs: &[SocketAddr]) -> Self {
        let (stop, created) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
        let thread = |(number, &addr): (usize, &SocketAddr)| {
            let (stop, created) = (Arc::clone(&stop), Arc::clone(&created));
            let prefix = format!("{prefix}-{number}");
            std::thread::spawn(move || write_until(&stop, &created, &prefix, addr))
        };
        let threads = addrs.iter().enumerate().map(thread).collect();
        Self { stop, created, threads }
    }

    /// Waits until `count` more writes have succeeded.
    pub(crate) fn wait_for_progress(&self, count: usize) {
        let goal = self.created.load(Ordering::Relaxed) + count;
        wait_for("writes succeed", || (self.created.load(Ordering::Relaxed) >= goal).then_some(()));
    }

    /// Stops the writers, and returns the outcomes.
    pub(crate) fn finish(mut self) -> Ledger {
        self.stop.store(true, Ordering::Relaxed);
        let threads = std::mem::take(&mut self.threads);
        threads.into_iter().flat_map(|thread| thread.join().expect("a writer")).collect()
    }
}

impl Drop for Writers {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

fn write_until(stop: &AtomicBool, created: &AtomicUsize, prefix: &str, addr: SocketAddr) -> Ledger {
    let mut ledger = Ledger::new();
    while !stop.load(Ordering::Relaxed) {
        let name = format!("{prefix}-{}", ledger.len());
        let outcome = if ledger.len().is_multiple_of(2) {
            create(addr, &name, None)
        } else {
            create_surely(addr, &name)
        };
        match outcome {
            Outcome::Created => drop(created.fetch_add(1, Ordering::Relaxed)),
            Outcome::Unknown | Outcome::Refused => std::thread::sleep(RETRY_PAUSE),
        }
        ledger.insert(name, outcome);
    }
    ledger
}

/// Tries to create a topic. Repeats the request with the same key while the outcome is unknown.
pub(crate) fn create_surely(addr: SocketAddr, name: &str) -> Outcome {
    let mut outcome = Outcome::Refused;
    for _ in 0..ATTEMPTS_MAX {
        match create(addr, name, Some(name)) {
            Outcome::Created => return Outcome::Created,
            // A refusal is final only if no earlier attempt had an unknown outcome.
            Outcome::Refused if outcome == Outcome::Refused => return Outcome::Refused,
            Outcome::Unknown | Outcome::Refused => outcome = Outcome::Unknown,
        }
        std::thread::sleep(RETRY_PAUSE);
    }
    outcome
}

/// Tries to create a topic once.
///
/// # Panics
///
/// On an answer that is impossible for a new name with a new key. A conflict would mean that the
/// change was made twice.
pub(crate) fn create(addr: SocketAddr, name: &str, key: Option<&str>) -> Outcome {
    let mut request = Request::post("/create_topic", &json!({"name": name}));
    if let Some(key) = key {
        request = request.key(key);
    }
    match request.send(addr) {
        Ok(response) => match response.status {
            201 => Outcome::Created,
            503 => Outcome::Refused,
            504 => Outcome::Unknown,
            status => panic!("{status} for the new topic {name} at {addr}: {}", response.text()),
        },
        Err(error) if error.kind() == std::io::ErrorKind::ConnectionRefused => Outcome::Refused,
        Err(_) => Outcome::Unknown,
    }
}

/// Reads all topics from every running node, with linearizable and with stale reads, and compares
/// them with the outcomes.
///
/// # Panics
///
/// When a created topic is missing, a refused one exists, or any topic exists twice.
pub(crate) fn assert_kept(cluster: &Cluster, ledger: &Ledger) {
    for node in cluster.up() {
        // A stale read may lack writes that other nodes have acknowledged, but never writes that
        // this node has already shown. So the stale read comes second.
        for query in ["", "?consistency=stale"] {
            let found = wait_for("a node answers a read", || topics(node.http, query));
            let node = format!("node {}{query}", node.id);
            for (name, outcome) in ledger {
                let copies = found.get(name).copied().unwrap_or(0);
                match outcome {
                    Outcome::Created => assert_eq!(copies, 1, "{node}: copies of created {name}"),
                    Outcome::Unknown => assert!(copies <= 1, "{node}: {copies} copies of {name}"),
                    Outcome::Refused => assert_eq!(copies, 0, "{node}: copies of refused {name}"),
                }
            }
        }
    }
}

/// The number of topics with each name, according to the node. `None` if it does not answer.
pub(crate) fn topics(addr: SocketAddr, query: &str) -> Option<BTreeMap<String, usize>> {
    let response = Request::get(&format!("/client_mgmt/0{query}")).send(addr).ok()?;
    let answer: Value = (response.status == 200).then(|| response.json())?;
    let mut topics = BTreeMap::new();
    for record in answer["records"]["TopicRecord"].as_array().expect("a list of topics") {
        *topics
            .entry(record["fields"]["name"].as_str().expect("a name").to_owned())
            .or_default() += 1;
    }
    Some(topics)
}
