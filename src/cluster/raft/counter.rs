//! A counter of events and bytes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Counts events and their bytes since the start of the process. Clones share the counts.
#[derive(Clone, Debug, Default)]
pub struct Counter(Arc<Counts>);

#[derive(Debug, Default)]
struct Counts {
    events: AtomicU64,
    bytes: AtomicU64,
}

impl Counter {
    /// Adds one event of `bytes` bytes.
    pub fn record(&self, bytes: usize) {
        // Relaxed: no reader relates one of the counts to the other, or to other memory.
        self.0.events.fetch_add(1, Ordering::Relaxed);
        self.0.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub fn events(&self) -> u64 {
        self.0.events.load(Ordering::Relaxed)
    }

    /// The bytes of all events together.
    pub fn bytes(&self) -> u64 {
        self.0.bytes.load(Ordering::Relaxed)
    }
}
