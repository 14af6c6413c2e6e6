//! The requests about `__cluster_metadata` and its quorum.
//!
//! A broker only observes: it fetches the log from the leader, and never votes. The leader serves
//! applied records only, so a broker never has to truncate its log.

use std::sync::Arc;

use yakt_cluster::env::Env;

use super::access::AccessControl;
use super::archive::Archive;
use super::local::LocalController;
use super::migration::ReaderGate;
use super::readers::Readers;
use super::snapshots::Snapshots;

mod divergence;
mod fetch;
mod fetch_snapshot;
mod quorum;

/// The handlers of those requests.
pub(super) struct LogServer<E: Env> {
    local: Arc<LocalController<E>>,
    access: AccessControl<E>,
    readers: Arc<Readers<E>>,
    archive: Arc<Archive<E>>,
    gate: ReaderGate<E>,
    snapshots: Snapshots<E>,
}

impl<E: Env> LogServer<E> {
    pub(super) fn new(
        local: &Arc<LocalController<E>>,
        readers: Arc<Readers<E>>,
        archive: Arc<Archive<E>>,
        gate: ReaderGate<E>,
    ) -> Self {
        Self {
            local: Arc::clone(local),
            access: AccessControl::new(local),
            readers,
            archive,
            gate,
            snapshots: Snapshots::default(),
        }
    }

    /// Frees the snapshots that no broker reads, and notes the progress of the nodes.
    pub(super) fn refresh(&self) {
        self.snapshots.forget_idle();
        self.readers.voters.look(self.local.node());
    }
}
