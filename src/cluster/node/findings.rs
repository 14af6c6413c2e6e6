//! The findings about the machine and the service that do not keep a node from serving.
//!
//! `guards` reports most of them. Every subject that calls the service's code adds its incidents.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use parking_lot::Mutex;
use yakt_base::caught::catch_bug;

use super::any_state::AnyState;
use crate::env::{Env, rt};
use crate::raft::config::SNAPSHOT_BYTES_MAX;
use crate::raft::machine_health::{HaltCause, MachineHealth};
use crate::raft::{NodeId, Timings};

/// An incident is reported for this long. Monitors usually check every minute.
const INCIDENT_MEMORY: Duration = Duration::from_mins(10);

/// A lasting incident is logged this often.
const INCIDENT_PAUSE: Duration = Duration::from_mins(1);

/// The findings of one node.
pub(super) struct Findings<E: Env> {
    health: Arc<MachineHealth>,
    timings: Timings,
    notes: Mutex<Notes>,
    /// The last failure of each function of the service, and its time.
    incidents: Mutex<BTreeMap<&'static str, (String, rt::Instant<E>)>>,
}

#[derive(Default)]
struct Notes {
    /// The index of the last state that has passed its examination.
    examined: u64,
    /// The warnings that were logged.
    warnings: BTreeSet<&'static str>,
    /// The members that do not serve.
    faulty: BTreeSet<NodeId>,
    /// The effect that this leader fails to finish, and the handler's error in that text.
    stuck_effect: Option<(String, String)>,
}

impl<E: Env> Findings<E> {
    pub(super) fn new(health: Arc<MachineHealth>, timings: Timings) -> Self {
        Self { health, timings, notes: Mutex::default(), incidents: Mutex::default() }
    }

    pub(super) fn note_examined(&self, index: u64, warnings: Vec<&'static str>) {
        let mut notes = self.notes.lock();
        notes.examined = notes.examined.max(index);
        for warning in warnings.into_iter().filter(|it| notes.warnings.insert(it)) {
            tracing::warn!("{warning}");
        }
    }

    pub(super) fn examined(&self) -> u64 {
        self.notes.lock().examined
    }

    pub(super) fn note_stuck_effect(&self, problem: Option<(String, String)>) {
        self.notes.lock().stuck_effect = problem;
    }

    pub(super) fn stuck_effect(&self) -> Option<String> {
        self.notes.lock().stuck_effect.clone().map(|(problem, _)| problem)
    }

    pub(super) fn note_faulty(&self, faulty: BTreeSet<NodeId>) {
        self.notes.lock().faulty = faulty;
    }

    /// Whether `node` said at the last comparison that it does not serve.
    pub(super) fn is_faulty(&self, node: NodeId) -> bool {
        self.notes.lock().faulty.contains(&node)
    }

    /// Reports a failure of the service that has left the state intact.
    pub(super) fn note_incident(&self, subject: &'static str, detail: &str) {
        let (now, mut incidents) = (rt::now::<E>(), self.incidents.lock());
        if incidents.get(subject).is_none_or(|(_, at)| now - *at >= INCIDENT_PAUSE) {
            let text = format!("{subject}: {detail}");
            incidents.insert(subject, (detail.to_owned(), now));
            drop(incidents);
            self.health.alarm(&text);
        }
    }

    /// The result of `measure`, which asks the machine for a size. 0 after a panic.
    pub(super) fn measured<T: Default>(&self, measure: impl FnOnce() -> T) -> T {
        catch_bug(measure).unwrap_or_else(|panic| {
            self.note_incident("a function that measures the state has panicked", &panic);
            T::default()
        })
    }

    /// The size of the state in bytes, and the number of its objects.
    pub(super) fn sizes(&self, state: &dyn AnyState) -> (u64, usize) {
        (self.measured(|| state.state_bytes()), self.measured(|| state.object_count()))
    }

    pub(super) fn incidents(&self) -> Vec<String> {
        let incidents = self.incidents.lock();
        let recent = incidents.iter().filter(|(_, (_, at))| rt::now::<E>() - *at < INCIDENT_MEMORY);
        recent.map(|(subject, (detail, _))| format!("{subject}: {detail}")).collect()
    }

    /// The parts of the problems that the service's own code has written.
    pub(super) fn private_texts(&self) -> Vec<String> {
        let panic = self.health.faults().halt.as_ref().and_then(|halt| match &halt.cause {
            HaltCause::Panic(text) => Some(text.clone()),
            _ => None,
        });
        let incidents = self.incidents.lock();
        let details = incidents.values().map(|(detail, _)| detail.clone());
        let of_effect = self.notes.lock().stuck_effect.as_ref().map(|(_, error)| error.clone());
        details.chain(of_effect).chain(panic).filter(|text| !text.is_empty()).collect()
    }

    pub(super) fn large_state(&self) -> Option<String> {
        let snapshot = self.timings.snapshot_bytes.load(Relaxed);
        let bytes = self.health.state_bytes().max(snapshot);
        (bytes > SNAPSHOT_BYTES_MAX / 2).then(|| {
            format!(
                "a snapshot of the state takes {bytes} bytes, and above the limit of {SNAPSHOT_BYTES_MAX}, \
                 no node can join or catch up; delete data and POST /cluster/snapshot, and implement \
                 `Machine::state_bytes` so that --quota holds"
            )
        })
    }

    /// The reason why no node can receive this node's snapshot.
    pub(super) fn unsendable_snapshot(&self) -> Option<String> {
        self.large_state()
            .filter(|_| self.timings.snapshot_bytes.load(Relaxed) > SNAPSHOT_BYTES_MAX)
    }
}
