//! The problems and the metrics that concern bugs in the machine.

use std::sync::Weak;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use yakt_base::caught::catch_bug;

use crate::env::{Env, rt};
use crate::metrics::Scrape;
use crate::node::any_state::AnyState;
use crate::node::member::Member;
use crate::raft::config::SNAPSHOT_BYTES_MAX;
use crate::raft::machine_health::HaltCause;

/// An incident is reported for this long. Monitors usually check every minute.
const INCIDENT_MEMORY: Duration = Duration::from_mins(10);

/// A lasting incident is logged this often.
const INCIDENT_PAUSE: Duration = Duration::from_mins(1);

#[cfg(feature = "http")]
impl<E: Env, M: yakt_base::machine::Machine> crate::node::Node<E, M> {
    /// Reports a failure of the service among the node's problems.
    pub(crate) fn note_incident(&self, subject: &'static str, detail: &str) {
        if let Some(member) = self.member() {
            member.note_incident(subject, detail);
        }
    }

    /// Sets or clears the problem of a stuck effect, with the handler's error that it contains.
    #[doc(hidden)]
    pub fn note_stuck_effect(&self, problem: Option<(String, String)>) {
        if let Some(member) = self.member() {
            member.shared.findings.lock().stuck_effect = problem;
        }
    }
}

impl<E: Env> Member<E> {
    /// Reports a failure of the service that has left the state intact.
    pub(in crate::node) fn note_incident(&self, subject: &'static str, detail: &str) {
        let (now, mut findings) = (rt::now::<E>(), self.shared.findings.lock());
        if findings.incidents.get(subject).is_none_or(|(_, at)| now - *at >= INCIDENT_PAUSE) {
            let text = format!("{subject}: {detail}");
            findings.incidents.insert(subject, (detail.to_owned(), now));
            drop(findings);
            self.log.health().alarm(&text);
        }
    }

    /// The result of `measure`, which asks the machine for a size. 0 after a panic.
    pub(in crate::node) fn measured<T: Default>(&self, measure: impl FnOnce() -> T) -> T {
        catch_bug(measure).unwrap_or_else(|panic| {
            self.note_incident("a function that measures the state has panicked", &panic);
            T::default()
        })
    }

    /// The size of the state in bytes, and the number of its objects.
    pub(in crate::node) fn sizes(&self, state: &dyn AnyState) -> (u64, usize) {
        (self.measured(|| state.state_bytes()), self.measured(|| state.object_count()))
    }

    fn incidents(&self) -> Vec<String> {
        let findings = self.shared.findings.lock();
        let recent =
            findings.incidents.iter().filter(|(_, (_, at))| rt::now::<E>() - *at < INCIDENT_MEMORY);
        recent.map(|(subject, (detail, _))| format!("{subject}: {detail}")).collect()
    }

    /// The parts of the problems that the service's own code has written.
    pub(in crate::node) fn private_texts(&self) -> Vec<String> {
        let panic = self.log.health().faults().halt.as_ref().and_then(|halt| match &halt.cause {
            HaltCause::Panic(text) => Some(text.clone()),
            _ => None,
        });
        let findings = self.shared.findings.lock();
        let incidents = findings.incidents.values().map(|(detail, _)| detail.clone());
        let of_effect = findings.stuck_effect.as_ref().map(|(_, error)| error.clone());
        incidents.chain(of_effect).chain(panic).filter(|text| !text.is_empty()).collect()
    }

    pub(in crate::node) fn machine_problems(&self) -> Vec<String> {
        let mut problems = self.log.health().faults().problems();
        if self.log.health().faults().differs.is_some() {
            problems.extend(self.warning_of_difference());
        }
        problems.extend(
            self.check_log_room()
                .err()
                .map(|_| "the log is full, so writes are refused".to_owned()),
        );
        problems.extend(self.shared.findings.lock().dispute.clone());
        problems.extend(self.incidents());
        problems
            .extend(self.shared.findings.lock().stuck_effect.clone().map(|(problem, _)| problem));
        problems.extend(self.large_state());
        problems
    }

    /// The service's own advice for a node that has differed.
    pub(in crate::node) fn warning_of_difference(&self) -> Option<String> {
        Some(self.companion.as_ref().and_then(Weak::upgrade)?.warning_of_difference().to_owned())
    }

    fn large_state(&self) -> Option<String> {
        let snapshot = self.setup.timings.snapshot_bytes.load(Relaxed);
        let bytes = self.log.health().state_bytes().max(snapshot);
        (bytes > SNAPSHOT_BYTES_MAX / 2).then(|| {
            format!(
                "a snapshot of the state takes {bytes} bytes, and above the limit of {SNAPSHOT_BYTES_MAX}, \
                 no node can join or catch up; delete data and POST /cluster/snapshot, and implement \
                 `Machine::state_bytes` so that --quota holds"
            )
        })
    }

    /// The reason why no node can receive this node's snapshot.
    pub(in crate::node) fn unsendable_snapshot(&self) -> Option<String> {
        self.large_state()
            .filter(|_| self.setup.timings.snapshot_bytes.load(Relaxed) > SNAPSHOT_BYTES_MAX)
    }

    /// Each kind of fault, and whether `member` has it.
    fn fault_kinds(member: Option<&Self>) -> [(&'static str, bool); 6] {
        let faults = member.map(|it| it.log.health().faults().clone()).unwrap_or_default();
        [
            ("panicked", faults.halt.is_some()),
            ("differs", faults.differs.is_some()),
            ("disputed", member.is_some_and(|it| it.shared.findings.lock().dispute.is_some())),
            ("unreadable", faults.flaw.is_some()),
            ("too_large", member.is_some_and(|it| it.large_state().is_some())),
            ("incident", member.is_some_and(|it| !it.incidents().is_empty())),
        ]
    }

    pub(in crate::node) fn has_machine_fault(&self) -> bool {
        Self::fault_kinds(Some(self)).iter().any(|(_, is_set)| *is_set)
    }

    pub(in crate::node) fn add_machine_metrics(member: Option<&Self>, to: &mut Scrape) {
        let series = Self::fault_kinds(member)
            .into_iter()
            .map(|(kind, is_set)| (vec![("kind", kind.to_owned())], is_set.into()));
        to.gauges(
            "yakt_machine_fault",
            "Whether the state machine has a fault of this kind",
            series,
        );
        let help = "Index of the last state that was read back and hashed";
        to.gauge(
            "yakt_machine_examined_index",
            help,
            member.map_or(0, |it| it.shared.findings.lock().examined),
        );
    }
}
