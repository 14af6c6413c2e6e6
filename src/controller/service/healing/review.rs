//! Finds the harms that healing can mend, and decides about each.

use std::collections::BTreeSet;
use std::time::Duration;

use yakt_base::machine::Timestamp;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::Consistency;
use yakt_metadata::{
    BrokerId, Harm, Healing, JobGoal, JobScope, Restraint, ScopedGoal, State, StoredJob,
};

use crate::api::PlanTotal;
use crate::service::plans::{Inspection, Planner, Volume};
use crate::service::{Node, ServiceError};

/// Longest wait before a failed directory or the racks are mended. Within this time, a broker with a
/// new disk has named its directories, and one that restarts is back.
const SETTLING_MAX: Duration = Duration::from_mins(1);

/// Largest number of plans in one review, because each reads all partitions. The harms for which the
/// last plan found no move come last.
const PLANS_MAX: usize = 4;

#[derive(Debug, PartialEq)]
pub(super) enum Decision {
    /// A job is due. The total is known after its plan.
    Start(PlanTotal),
    /// It is due after this time.
    Wait(Duration),
    /// More urgent work comes first.
    Later,
    Hold,
    Leave(Restraint),
    /// The plan has no move, for this reason.
    Impossible(String),
}

pub(super) struct Finding {
    pub(super) scope: JobScope,
    pub(super) brokers: BTreeSet<BrokerId>,
    pub(super) reason: String,
    pub(super) decision: Decision,
}

impl Finding {
    pub(super) fn goal(&self) -> JobGoal {
        let (scope, brokers) = (self.scope, self.brokers.clone());
        JobGoal::Scoped(ScopedGoal { scope, brokers, is_automatic: true })
    }

    pub(super) const fn is_due(&self) -> bool {
        matches!(self.decision, Decision::Start(_))
    }
}

pub(super) struct Review {
    pub(super) inspection: Inspection,
    pub(super) hold: Option<String>,
    /// The most urgent first.
    pub(super) findings: Vec<Finding>,
}

impl Review {
    /// Finds the harms. Waits at most `patience` for the brokers.
    pub(super) async fn begin<E: Env>(
        planner: &Planner<E>,
        state: &State,
        healing: &Healing,
        patience: Duration,
    ) -> Self {
        let inspection = planner.inspect(state, patience).await;
        let mut findings = Vec::new();
        let mut add = |scope, broker: Option<BrokerId>, reason| {
            let brokers = broker.into_iter().collect();
            findings.push(Finding { scope, brokers, reason, decision: Decision::Hold });
        };
        let census = inspection.census.clone().unwrap_or_default();
        for (id, count) in &census.down {
            add(
                JobScope::DownBroker,
                Some(*id),
                format!("broker {id} is down, with {count} of the replicas"),
            );
        }
        for (id, count) in &census.failed {
            let reason = format!("a failed directory of broker {id} has {count} of the replicas");
            add(JobScope::FailedDirectory, Some(*id), reason);
        }
        for (id, disks) in &inspection.volumes.reports {
            let full = disks.volumes.iter().filter(|it| it.is_nearly_full());
            if let Some(percent) = full.map(Volume::used_percent).max() {
                add(
                    JobScope::FullDisk,
                    Some(*id),
                    format!("a disk of broker {id} is {percent}% full"),
                );
            }
        }
        if census.crowded > 0 {
            add(
                JobScope::Racks,
                None,
                format!("{} of the partitions could use more racks", census.crowded),
            );
        }
        Self { hold: healing.reason_to_hold(state), inspection, findings }
    }

    /// Decides at the cluster time `now`, as if every plan had moves.
    pub(super) fn decide(&mut self, state: &State, healing: &Healing, now: Timestamp) {
        // The leader has yet to note that the last hold is over.
        let calm_since = if healing.hold.is_some() { now } else { healing.calm_since };
        let mut is_busy = state.jobs().all.values().any(StoredJob::is_busy);
        for finding in &mut self.findings {
            let broker = finding.brokers.first().copied();
            let record = broker.and_then(|id| state.broker(&id.into()));
            let since = record.map_or(calm_since, |it| it.timestamp.max(calm_since));
            let delay = match finding.scope {
                JobScope::DownBroker => healing.after(),
                JobScope::FullDisk => Duration::ZERO,
                _ => healing.after().min(SETTLING_MAX),
            };
            let left = delay.saturating_sub(now.saturating_since(since));
            finding.decision = match state.jobs().restraint((finding.scope, broker)) {
                Some(restraint) => Decision::Leave(restraint),
                None if self.hold.is_some() => Decision::Hold,
                None if !left.is_zero() => Decision::Wait(left),
                None if finding.scope == JobScope::Racks && is_busy => Decision::Later,
                None => Decision::Start(PlanTotal::default()),
            };
            let is_hopeless = healing.obstacles.contains_key(&(finding.scope, broker));
            is_busy |=
                !is_hopeless && matches!(finding.decision, Decision::Start(_) | Decision::Wait(_));
        }
        self.join_down_brokers();
        let was_impossible = |it: &Finding| {
            it.goal().harms().iter().all(|harm| healing.obstacles.contains_key(harm))
        };
        self.findings.sort_by_key(was_impossible);
    }

    /// One job replaces all due brokers, because no move may keep a replica on an unregistered one.
    fn join_down_brokers(&mut self) {
        let is_down = |it: &mut Finding| it.scope == JobScope::DownBroker && it.is_due();
        let joined = self.findings.extract_if(.., is_down).reduce(|mut all, other| {
            all.brokers.extend(other.brokers);
            all.reason = format!("{}; {}", all.reason, other.reason);
            all
        });
        self.findings.splice(..0, joined);
    }

    /// Plans the due jobs. Waits at most `patience` for the brokers. Returns the time that the plans
    /// took, without that wait.
    pub(super) async fn plan<E: Env>(
        &mut self,
        planner: &Planner<E>,
        node: &Node<E>,
        patience: Duration,
    ) -> Result<Duration, ServiceError> {
        if self.findings.iter().any(Finding::is_due) {
            planner.sizes(node, patience).await;
        }
        let begun = rt::now::<E>();
        for (number, finding) in self.findings.iter_mut().filter(|it| it.is_due()).enumerate() {
            if number >= PLANS_MAX {
                finding.decision = Decision::Later;
                continue;
            }
            let plan =
                planner.plan(node, finding.goal(), Consistency::Stale, Duration::ZERO).await?;
            finding.decision = match plan.stuck.into_iter().next() {
                _ if plan.total.moves > 0 => Decision::Start(plan.total),
                Some(first) => Decision::Impossible(first.reason),
                None => Decision::Impossible(
                    "no further move would help: other files fill the disk, or it gets room from \
                     running moves and the deletion of old files"
                        .to_owned(),
                ),
            };
        }
        Ok(rt::now::<E>() - begun)
    }

    /// Whether `harm` is known to be over.
    pub(super) fn is_gone(&self, state: &State, (scope, broker): Harm) -> bool {
        let Some(census) = &self.inspection.census else { return false };
        let Some(id) = broker else { return census.crowded == 0 };
        // A restart hides the other harms of a broker.
        let is_active = state.broker(&id.into()).is_some_and(|it| it.fields.is_active());
        let disks = self.inspection.volumes.reports.get(&id);
        match scope {
            JobScope::FailedDirectory => is_active && !census.failed.contains_key(&id),
            JobScope::FullDisk => disks.is_some_and(|it| it.volumes.iter().all(Volume::is_roomy)),
            _ => is_active,
        }
    }
}
