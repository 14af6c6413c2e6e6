//! The parts of a node that exist before it has opened its directory.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, SemaphorePermit, watch};
use uuid::Uuid;
use yakt_base::machine::{Floor, Version, Versions};

use super::elections::Elections;
use super::error::{ProposeError, RunError};
use super::machine_type::MachineType;
use super::options::NodeOptions;
use super::protection::Protection;
use crate::env::rt::{self, Select2};
use crate::env::{Env, Listener};
use crate::quiet::Quiet;
use crate::raft::network::{Entrance, Names};
use crate::raft::storage::OpenFiles;
use crate::raft::{NodeId, Timings};
use crate::transport::Transport;

/// Largest number of proposals that a node processes at the same time. It refuses further
/// proposals, because they would only wait.
pub const PROPOSALS_MAX: usize = 8_192;

/// Largest number of backups that a node sends at the same time. Each holds its bytes or a copy of
/// the state. With two, one stalled download does not block the next.
pub(super) const BACKUPS_MAX: usize = 2;

/// A node's environment and settings. They exist before the node starts.
pub(super) struct Setup<E: Env> {
    pub(super) env: E,
    pub(super) options: NodeOptions,
    pub(super) machine: Box<dyn MachineType<E>>,
    /// Distinguishes this process from a process that runs on a copy of its data directory: see
    /// `membership::original`.
    pub(super) instance: Uuid,
    /// Resolves names for every connection to another node.
    pub(super) names: Names<E>,
    pub(super) transport: Transport,
    pub(super) kafka_transport: std::sync::OnceLock<Transport>,
    pub(super) protection: Protection,
    pub(super) entrance: Entrance<E>,
    pub(super) timings: Timings,
    pub(super) elections: Elections,
    pub(super) timeline: super::rare_events::Timeline,
    pub(super) files: OpenFiles,
    pub(super) requests: Requests,
    /// The growth of the last command that the quota refused, in bytes, and the time.
    pub(super) refused_growth: Mutex<Option<(u64, rt::Instant<E>)>>,
    /// Limits the log lines about each cause of refused writes.
    refusals: Mutex<BTreeMap<&'static str, Quiet<rt::Instant<E>>>>,
    /// The node was asked to stop, and takes no new requests.
    stop: watch::Sender<bool>,
    /// The node no longer answers its peers.
    halt: watch::Sender<bool>,
    proposals: Semaphore,
}

impl<E: Env> Setup<E> {
    pub(super) fn new(env: E, options: NodeOptions, machine: Box<dyn MachineType<E>>) -> Self {
        let transport = Transport::of_node(&env, options.own_tls(), &options.raft_addr);
        Self {
            instance: options.instance.unwrap_or_else(rt::random_uuid::<E>),
            names: Names::new(env.clone()).of_node(transport.clone(), options.raft.clone()),
            entrance: Entrance::new(transport.clone()),
            protection: Protection::new(&options, &transport),
            transport,
            kafka_transport: std::sync::OnceLock::new(),
            timings: Timings::default(),
            elections: Elections::default(),
            timeline: super::rare_events::Timeline::default(),
            env,
            options,
            machine,
            files: OpenFiles::default(),
            requests: Requests::default(),
            refused_growth: Mutex::default(),
            refusals: Mutex::default(),
            stop: watch::channel(false).0,
            halt: watch::channel(false).0,
            proposals: Semaphore::new(PROPOSALS_MAX),
        }
    }

    pub(super) fn id(&self) -> NodeId {
        self.options.id
    }

    pub(super) fn supported(&self) -> Versions {
        let all = self.machine.versions();
        self.options.newest_version.map_or(all, |newest| all.up_to(newest))
    }

    /// The machine's floor, unless this node acts like a program from before that version.
    pub(super) fn floor(&self) -> Option<Floor> {
        self.machine.floor().filter(|floor| self.supported().contains(floor.version))
    }

    /// The version of the machine that this node holds.
    pub(super) fn held_version(&self) -> Option<u32> {
        Some(self.options.hold_version?.max(self.floor()?.hold_min))
    }

    /// The version of a cluster that this node founds.
    pub(super) fn first_version(&self) -> Version {
        let floor = self.floor().map(|floor| floor.version);
        floor
            .filter(|it| self.held_version() == Some(it.machine))
            .unwrap_or(self.supported().newest)
    }

    /// Binds the Raft address.
    pub(super) async fn listen(&self) -> Result<E::Listener, RunError> {
        let addr = self.options.raft_listen.as_ref().unwrap_or(&self.options.raft_addr);
        let listener = self.env.listen(addr).await;
        let listener =
            listener.map_err(|source| RunError::Listen { addr: addr.clone(), source })?;
        let is_local = listener.local_addr().is_ok_and(|addr| self.env.is_loopback(&addr));
        self.protection.describe(|posture| posture.exposes_raft = !is_local);
        Ok(listener)
    }

    /// Counts one proposal as in progress until the permit is dropped.
    pub(super) fn proposal_permit(&self) -> Result<SemaphorePermit<'_>, ProposeError> {
        self.proposals.try_acquire().map_err(|_| {
            self.warn_of("the node is overloaded", &ProposeError::Overloaded);
            ProposeError::Overloaded
        })
    }

    /// Logs that a write was refused for `cause`, at most every 30 s.
    pub(super) fn warn_of(&self, cause: &'static str, detail: &dyn std::fmt::Display) {
        let noted = self.refusals.lock().entry(cause).or_default().note(rt::now::<E>());
        if let Some(omitted_lines) = noted {
            tracing::warn!(omitted_lines, "a write is refused, because {cause}: {detail}");
        }
    }

    /// Counts one request as in progress, so that a clean stop waits for it. `None` if the node is
    /// stopping.
    pub(super) fn take_request(&self) -> Option<InProgress<'_>> {
        // The request is counted first. A stop on another thread could otherwise miss it.
        let request = self.requests.begin();
        (!self.is_stopping()).then_some(request)
    }

    pub(super) fn stop(&self) {
        self.stop.send_replace(true);
    }

    /// Ends the work for peers: at the end of a clean stop, or after an error.
    pub(super) fn halt(&self) {
        self.stop();
        self.halt.send_replace(true);
    }

    /// Turns true at [`halt`](Self::halt).
    pub(super) fn halting(&self) -> watch::Receiver<bool> {
        self.halt.subscribe()
    }

    /// Waits for [`halt`](Self::halt).
    pub(super) async fn halted(&self) {
        // The sender is in `self`, so only a halt ends the wait.
        drop(self.halting().wait_for(|halt| *halt).await);
    }

    pub(super) fn is_stopping(&self) -> bool {
        *self.stop.borrow()
    }

    /// Waits until the node is asked to stop.
    pub(super) async fn stopped(&self) {
        let mut stop = self.stop.subscribe();
        // The sender is in `self`, so only a stop ends the wait.
        drop(stop.wait_for(|stop| *stop).await);
    }

    /// The output of `work`, or `None` if the node is asked to stop before `work` ends.
    pub(super) async fn unless_stopped<T: Send>(
        &self,
        work: impl Future<Output = T> + Send,
    ) -> Option<T> {
        match rt::race::<E, _, _>(self.stopped(), work).await {
            Select2::First(()) => None,
            Select2::Second(output) => Some(output),
        }
    }
}

/// The requests in progress on one node.
#[derive(Debug, Default)]
pub(super) struct Requests {
    count: AtomicUsize,
    last_ended: Notify,
}

/// A request is in progress until this is dropped.
#[derive(Debug)]
pub(super) struct InProgress<'a>(&'a Requests);

impl Requests {
    fn begin(&self) -> InProgress<'_> {
        self.count.fetch_add(1, Ordering::SeqCst);
        InProgress(self)
    }

    /// Waits until no request is in progress. Only one task may wait at a time.
    pub(super) async fn finished(&self) {
        while self.count.load(Ordering::SeqCst) > 0 {
            self.last_ended.notified().await;
        }
    }
}

impl Drop for InProgress<'_> {
    fn drop(&mut self) {
        if self.0.count.fetch_sub(1, Ordering::SeqCst) == 1 {
            self.0.last_ended.notify_one();
        }
    }
}
