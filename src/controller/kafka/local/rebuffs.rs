//! The recent callers of the Kafka port that did not get in: refused brokers, and failed handshakes.
//!
//! They are warnings of this node, and not stored, because a stranger can cause them.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use yakt_cluster::metrics::Scrape;

/// A warning ends this long after its last cause. A broker tries again every few seconds.
const MEMORY: Duration = Duration::from_secs(30);

/// Largest number of warnings of each kind.
const KEPT_MAX: usize = 10;

/// Largest number of characters in a reason.
const REASON_CHARS_MAX: usize = 300;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rebuffed {
    /// The id that it claims.
    Broker(i32),
    /// The host of a caller whose TLS or SASL handshake has failed.
    Handshake(String),
}

impl Rebuffed {
    const KINDS: [&str; 2] = ["broker", "handshake"];

    const fn kind(&self) -> usize {
        matches!(self, Self::Handshake(_)) as usize
    }
}

struct Memory<I> {
    recent: BTreeMap<Rebuffed, (String, I)>,
    counts: [u64; 2],
}

pub(in crate::kafka) struct Rebuffs<I>(Mutex<Memory<I>>);

impl<I> Default for Rebuffs<I> {
    fn default() -> Self {
        Self(Mutex::new(Memory { recent: BTreeMap::new(), counts: [0; 2] }))
    }
}

impl<I: openraft::Instant> Rebuffs<I> {
    pub(super) fn note(&self, caller: Rebuffed, reason: &str, now: I) {
        let Memory { recent, counts } = &mut *self.0.lock();
        counts[caller.kind()] += 1;
        recent.retain(|known, (_, seen)| now < *seen + MEMORY && *known != caller);
        if recent.keys().filter(|it| it.kind() == caller.kind()).count() < KEPT_MAX {
            let reason: String = reason.chars().take(REASON_CHARS_MAX).collect();
            let text = match &caller {
                Rebuffed::Broker(id) => format!("the Kafka port refuses broker {id}: {reason}"),
                Rebuffed::Handshake(host) => {
                    format!("a handshake from {host} at the Kafka port has failed: {reason}")
                }
            };
            recent.insert(caller, (text, now));
        }
    }

    /// Ends the warning about a broker that has registered.
    pub(in crate::kafka) fn forget(&self, broker: i32) {
        self.0.lock().recent.remove(&Rebuffed::Broker(broker));
    }

    /// The warnings, each with the time of its last cause.
    pub(in crate::kafka) fn recent(&self, now: I) -> Vec<(String, I)> {
        self.0.lock().recent.values().filter(|(_, seen)| now < *seen + MEMORY).cloned().collect()
    }

    pub(in crate::kafka) fn add_metrics(&self, to: &mut Scrape) {
        let all = Rebuffed::KINDS.into_iter().zip(self.0.lock().counts);
        let series = all.map(|(kind, count)| (vec![("kind", kind.to_owned())], count));
        to.counters(
            "yakt_kafka_refusals",
            "Refused requests of brokers, and failed handshakes",
            series,
        );
    }
}
