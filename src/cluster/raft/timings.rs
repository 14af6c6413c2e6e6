//! The durations and sizes that a node measures.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use crate::metrics::Latency;

/// The measurements of one node. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Timings {
    pub(crate) commit: Latency,
    pub(crate) apply: Latency,
    pub(crate) snapshot: Latency,
    pub(crate) snapshot_bytes: Arc<AtomicU64>,
}
