//! The metrics of a node, and a way for a service to add its own.
//!
//! Each request for `/metrics` fills a new [`Scrape`]. There is no global registry, so several nodes
//! can share a process.
//!
//! ```
//! # use yakt_cluster::yakt;
//! use yakt::env::Env;
//! use yakt::machine::Machine;
//! use yakt::metrics::Latency;
//! use yakt::node::Node;
//!
//! fn measure<E: Env, M: Machine>(node: &Node<E, M>, waits: Latency) {
//!     node.add_metrics(move |scrape, machine| {
//!         scrape.gauge("locks_held", "Locks that have an owner", machine.object_count());
//!         scrape.latency("locks_wait_seconds", "Time until a lock is free", &waits);
//!     });
//! }
//! ```

use std::fmt;
use std::time::Duration;

pub use prometheus_client;
use prometheus_client::encoding::{EncodeGaugeValue, EncodeMetric, MetricEncoder, prometheus_text};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::metrics::{MetricType, TypedMetric};
use prometheus_client::registry::{Metric, Registry};

/// The upper ends of a [`Latency`]'s buckets, in seconds.
const BUCKETS: [f64; 15] = [
    0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 3.0,
    10.0,
];

/// The names and values of one series' labels.
pub type Labels = Vec<(&'static str, String)>;

/// A histogram of durations from 0.1 ms to 10 s. Clones share it.
#[derive(Clone, Debug)]
pub struct Latency(Histogram);

impl Default for Latency {
    fn default() -> Self {
        Self(Histogram::new(BUCKETS))
    }
}

impl Latency {
    /// Adds one event.
    pub fn record(&self, duration: Duration) {
        self.0.observe(duration.as_secs_f64());
    }
}

/// The metrics of one node at one moment. `Display` writes Prometheus' text format 0.0.4.
///
/// A help text needs no final period, and a counter's name no `_total`.
#[derive(Debug)]
pub struct Scrape {
    registry: Registry,
    leads: bool,
}

impl Scrape {
    pub(crate) fn new(leads: bool) -> Self {
        Self { registry: Registry::default(), leads }
    }

    /// Whether the node is the leader.
    #[doc(hidden)]
    pub const fn leads(&self) -> bool {
        self.leads
    }

    /// The registry, for any metric of [`prometheus_client`].
    pub const fn registry(&mut self) -> &mut Registry {
        &mut self.registry
    }

    /// Adds a value that may rise and fall.
    pub fn gauge<N>(&mut self, name: &str, help: &str, value: N)
    where
        N: EncodeGaugeValue + fmt::Debug + Send + Sync + 'static,
    {
        self.registry.register(name, help, ConstGauge::new(value));
    }

    /// Adds a value that only rises.
    pub fn counter(&mut self, name: &str, help: &str, value: u64) {
        self.registry.register(name, help, ConstCounter::new(value));
    }

    /// Adds a histogram.
    pub fn latency(&mut self, name: &str, help: &str, latency: &Latency) {
        self.registry.register(name, help, latency.0.clone());
    }

    /// Adds a gauge with several series.
    pub fn gauges(&mut self, name: &str, help: &str, all: impl Iterator<Item = (Labels, u64)>) {
        self.family(name, help, all.map(|(labels, value)| (labels, ConstGauge::new(value))));
    }

    /// Adds a counter with several series.
    pub fn counters(&mut self, name: &str, help: &str, all: impl Iterator<Item = (Labels, u64)>) {
        self.family(name, help, all.map(|(labels, value)| (labels, ConstCounter::new(value))));
    }

    /// Adds a histogram with several series.
    pub fn latencies<'a>(
        &mut self,
        name: &str,
        help: &str,
        all: impl Iterator<Item = (Labels, &'a Latency)>,
    ) {
        self.family(name, help, all.map(|(labels, latency)| (labels, latency.0.clone())));
    }

    fn family<T: Metric + TypedMetric>(
        &mut self,
        name: &str,
        help: &str,
        all: impl Iterator<Item = (Labels, T)>,
    ) {
        self.registry.register(name, help, Series(all.collect()));
    }
}

impl fmt::Display for Scrape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        prometheus_text::encode(f, &self.registry)
    }
}

/// The series of one metric. The crate's own `Family` has the order of a hash map.
#[derive(Debug)]
struct Series<T>(Vec<(Labels, T)>);

impl<T: EncodeMetric + TypedMetric> EncodeMetric for Series<T> {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(labels, metric)| metric.encode(encoder.encode_family(labels)?))
    }

    fn metric_type(&self) -> MetricType {
        T::TYPE
    }
}
