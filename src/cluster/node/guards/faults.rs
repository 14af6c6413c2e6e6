//! A node whose machine has panicked, or differs from a majority, answers nothing from its state.
//!
//! It still votes and stands for election, because it may have the only complete log. As a leader,
//! it takes no commands. It hands over as soon as a sound voter has caught up.
//!
//! Every fault, also one that lets the node serve, appears among its problems and metrics.

use yakt_base::machine::Machine;

use super::{Comparisons, Guards};
use crate::env::{Env, rt};
use crate::metrics::Scrape;
use crate::node::error::RunError;
use crate::node::member::Member;
use crate::node::timing::{FITNESS_LIMIT, PERIODIC_PAUSE};
use crate::node::writes::LOG_BYTES_MAX;
use crate::node::{Node, evidence};

impl<E: Env, M: Machine> Node<E, M> {
    /// Reports a failure of the service among the node's problems.
    pub(crate) fn note_incident(&self, subject: &'static str, detail: &str) {
        if let Some(member) = self.member() {
            member.findings.note_incident(subject, detail);
        }
    }

    /// Sets or clears the problem of a stuck effect, with the handler's error that it contains.
    #[doc(hidden)]
    pub fn note_stuck_effect(&self, problem: Option<(String, String)>) {
        if let Some(member) = self.member() {
            member.findings.note_stuck_effect(problem);
        }
    }

    /// Whether a fault of its machine keeps this node from serving.
    #[doc(hidden)]
    pub fn withholds(&self) -> bool {
        self.member().is_some_and(Member::withholds)
    }

    /// Waits until this node [withholds](Self::withholds) its state, or has none yet.
    #[doc(hidden)]
    pub async fn until_withheld(&self) {
        if let Some(member) = self.member() {
            member.log.health().until(crate::raft::machine_health::Faults::withholds).await;
        }
    }
}

impl<E: Env> Guards<E> {
    pub(in crate::node) fn machine_problems(&self) -> Vec<String> {
        let mut problems = self.member.log.health().faults().problems();
        if self.member.log.health().faults().differs.is_some() {
            problems.extend(self.member.warning_of_difference());
        }
        let is_full = self.writes.check_log_room().is_err();
        problems.extend(is_full.then(|| "the log is full, so writes are refused".to_owned()));
        problems.extend(self.compared.lock().dispute.clone());
        problems.extend(self.member.findings.incidents());
        problems.extend(self.member.findings.stuck_effect());
        problems.extend(self.member.findings.large_state());
        problems
    }

    /// Each kind of fault, and whether the node of `guards` has it.
    fn fault_kinds(guards: Option<&Self>) -> [(&'static str, bool); 6] {
        let faults = guards.map(|it| it.member.log.health().faults().clone()).unwrap_or_default();
        [
            ("panicked", faults.halt.is_some()),
            ("differs", faults.differs.is_some()),
            ("disputed", guards.is_some_and(|it| it.compared.lock().dispute.is_some())),
            ("unreadable", faults.flaw.is_some()),
            ("too_large", guards.is_some_and(|it| it.member.findings.large_state().is_some())),
            ("incident", guards.is_some_and(|it| !it.member.findings.incidents().is_empty())),
        ]
    }

    pub(super) fn has_machine_fault(&self) -> bool {
        Self::fault_kinds(Some(self)).iter().any(|(_, is_set)| *is_set)
    }

    pub(in crate::node) fn add_machine_metrics(guards: Option<&Self>, to: &mut Scrape) {
        let series = Self::fault_kinds(guards)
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
            guards.map_or(0, |it| it.member.findings.examined()),
        );
    }

    /// Does the work of a node with a fault. Returns if the node must stop.
    pub(in crate::node) async fn contain_faults(&self) -> RunError {
        let member = &self.member;
        loop {
            member.log.health().until(|faults| faults.withholds() || faults.flaw.is_some()).await;
            let faults = member.log.health().faults().clone();
            if (faults.halt.is_some() || faults.flaw.is_some())
                && self.writes.log_bytes() > LOG_BYTES_MAX
            {
                let problems = faults.problems().join("; ");
                return RunError::Fatal(format!(
                    "the log has grown by {LOG_BYTES_MAX} bytes: {problems}"
                ));
            }
            if faults.withholds() && member.leads() {
                self.hand_over_to_sound_voter().await;
            }
            let has_led = |compared: &Comparisons| compared.led > compared.agreed;
            if let Some(index) = faults.differs.filter(|_| has_led(&self.compared.lock())) {
                evidence::report_differing_leader(member, index).await;
            }
            rt::sleep::<E>(PERIODIC_PAUSE).await;
        }
    }

    async fn hand_over_to_sound_voter(&self) {
        // A voter that is behind may still panic at the same entry.
        let needed = self.member.log.health().faults().halt.as_ref().map_or(0, |halt| halt.index);
        for (node, report) in self.reports(&self.member.other_members(), FITNESS_LIMIT).await {
            let is_sound = report.serves() && !(1..needed).contains(&report.applied);
            if is_sound && self.member.leads() && self.member.withholds() {
                self.leadership.hand_over_here(node).await;
            }
        }
    }
}
