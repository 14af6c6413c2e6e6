//! The state that all connections of a listener share, and the steps that all handlers share.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::StreamExt;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::metrics::Latency;
use yakt_cluster::node::Consistency;
use yakt_cluster::quiet::{Quiet, Refusals};
use yakt_metadata::{Command, KafkaController, Reply};

use super::KafkaOptions;
use super::archive::Archive;
use super::buckets::Buckets;
use super::fault::Fault;
use super::lags::Lags;
use super::leadership::Leadership;
use super::observers::Observers;
use super::rebuffs::{Rebuffed, Rebuffs};
use super::sight::Sight;
use super::sight::inquiry::Inquiry;
use super::sight::reach::Reach;
use super::snapshots::Snapshots;
use super::strays::Strays;
use super::voters::Voters;
use crate::service::{Service, View};

/// The number of items of one request that are proposed at the same time.
const ITEMS_IN_FLIGHT: usize = 128;

/// Largest number of logged characters of a caller's name.
const CALLER_CHARS_MAX: usize = 256;

/// A cause of warnings. Each has its own rate limit, so that one cannot hide another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Trouble {
    Accept,
    BrokerLink,
    Frame,
    Mode,
    Leader,
    Fetch,
    Registration,
    Heartbeat,
    Snapshot,
    Stray,
    Migration,
}

/// For each broker whose certificate ends soon: that end, and the time of its last heartbeat.
type Expiries<E> = Arc<Mutex<BTreeMap<i32, (String, rt::Instant<E>)>>>;

/// The listener of one node. Each file of this folder adds the methods for one subject.
pub(super) struct Front<E: Env> {
    pub(super) service: Service<E>,
    pub(super) options: KafkaOptions,
    /// This node, as its options describe it.
    pub(super) own: KafkaController,
    pub(super) observers: Observers<E>,
    pub(super) expiries: Expiries<E>,
    pub(super) lags: Arc<Lags<rt::Instant<E>>>,
    pub(super) rebuffs: Arc<Rebuffs<rt::Instant<E>>>,
    pub(super) voters: Voters<E>,
    pub(super) strays: Strays<rt::Instant<E>>,
    pub(super) archive: Archive<E>,
    pub(super) snapshots: Snapshots<E>,
    pub(super) buckets: Buckets<E>,
    pub(super) sight: Mutex<Sight<rt::Instant<E>>>,
    pub(super) inquiry: Mutex<Inquiry<rt::Instant<E>>>,
    pub(super) reach: Reach<E>,
    /// One permit for each password that may be checked at the same time.
    pub(super) hashing: Semaphore,
    /// The time of requests, by their name.
    pub(super) durations: Arc<Mutex<BTreeMap<&'static str, Latency>>>,
    warnings: Mutex<BTreeMap<Trouble, Quiet<rt::Instant<E>>>>,
    refusals: Refusals<rt::Instant<E>>,
}

impl<E: Env> Front<E> {
    pub(super) fn new(service: Service<E>, options: KafkaOptions, own: KafkaController) -> Self {
        let (observers, snapshots, buckets, warnings, refusals) = Default::default();
        let durations = Arc::<Mutex<BTreeMap<&'static str, Latency>>>::default();
        let measured = Arc::clone(&durations);
        service.node().add_metrics(move |scrape, _| {
            let measured = measured.lock();
            let all = measured.iter().map(|(api, it)| (vec![("request", (*api).to_owned())], it));
            let help = "Time to answer a request of Kafka's protocol. A fetch includes its wait";
            scrape.latencies("yakt_kafka_request_duration_seconds", help, all);
        });
        let hashing = Semaphore::new(1);
        Self {
            archive: Archive::of(service.node()),
            expiries: Arc::default(),
            lags: Arc::default(),
            rebuffs: Arc::default(),
            voters: Voters::default(),
            strays: Strays::default(),
            sight: Mutex::default(),
            inquiry: Mutex::default(),
            reach: Reach::default(),
            service,
            options,
            own,
            observers,
            snapshots,
            buckets,
            hashing,
            durations,
            warnings,
            refusals,
        }
    }

    /// Logs the refusal of `caller` at `address`. A repeated one is logged twice a minute.
    pub(super) fn log_refusal(&self, caller: &str, address: &str, reason: &str) {
        let caller: String = caller.chars().take(CALLER_CHARS_MAX).collect();
        let noted = self.refusals.note(rt::now::<E>(), format!("{address} {caller} {reason}"));
        if let Some(omitted_lines) = noted {
            tracing::warn!(target: "yakt::audit", caller, address, reason, omitted_lines, "refused a Kafka client");
        }
    }

    /// Like [`log_refusal`](Self::log_refusal), for a caller that could not sign in.
    pub(super) fn note_failed_handshake(&self, caller: &str, address: &str, reason: &str) {
        let host = address
            .parse::<SocketAddr>()
            .map_or_else(|_| address.to_owned(), |it| it.ip().to_string());
        self.rebuffs.note(Rebuffed::Handshake(host), reason, rt::now::<E>());
        self.log_refusal(caller, address, reason);
    }

    pub(super) fn note_refused_broker(&self, broker: i32, reason: &str) {
        self.rebuffs.note(Rebuffed::Broker(broker), reason, rt::now::<E>());
    }

    /// Logs a warning, unless `trouble` has had one recently.
    pub(super) fn warn(&self, trouble: Trouble, text: std::fmt::Arguments<'_>) {
        let noted = self.warnings.lock().entry(trouble).or_default().note(rt::now::<E>());
        if let Some(omitted_lines) = noted {
            tracing::warn!(omitted_lines, "{text}");
        }
    }

    /// See [`Leadership::of`].
    pub(super) fn leadership(&self) -> Option<Leadership<E>> {
        Leadership::of(self.service.node())
    }

    /// The state of this node, if it is the active controller.
    pub(super) fn lead(&self) -> Result<View<E>, Fault> {
        let own = self.leadership().filter(|leadership| leadership.is_own);
        own.map(|own| own.view).ok_or_else(Fault::not_controller)
    }

    /// Like [`lead`](Self::lead), with every change that was acknowledged before the call.
    pub(super) async fn read(&self) -> Result<View<E>, Fault> {
        self.lead()?;
        Ok(self.service.read(Consistency::Linearizable).await?)
    }

    /// Makes `change`, or only checks it.
    pub(super) async fn write(&self, change: Command, validate_only: bool) -> Result<Reply, Fault> {
        self.lead()?;
        Ok(self.service.write_trusted(change, validate_only).await?)
    }
}

/// The outputs of `work` for all `items`, in order. Several items are under way at the same time.
pub(super) fn each<T, F: Future>(
    items: Vec<T>,
    work: impl FnMut(T) -> F,
) -> impl Future<Output = Vec<F::Output>> {
    futures_util::stream::iter(items).map(work).buffered(ITEMS_IN_FLIGHT).collect()
}

/// The keys that occur more than once.
pub(super) fn repeated<K: Ord>(keys: impl Iterator<Item = K>) -> BTreeSet<K> {
    let mut seen = BTreeSet::new();
    keys.filter_map(|key| seen.replace(key)).collect()
}
