//! Healing: the leader starts ordinary jobs by itself.
//!
//! | file | job |
//! |---|---|
//! | `review` | finds the harms, and decides about each. Any node can do that, for a dry run |
//! | `drive` | the leader acts on a review |
//!
//! The [planner](super::plans) and the [mover](crate::mover) do the rest. So an automatic job
//! has every guard of an operator's job. In addition, it copies nothing to a broker whose disks are
//! unknown, and the machine checks each of its moves against the operator's latest word.

use yakt_cluster::env::Env;
use yakt_cluster::node::Consistency;
use yakt_metadata::{
    BrokerId, Command, HealChange, HealSettings, JobChange, JobPace, Restraint, named,
};

use self::review::{Decision, Review};
use super::jobs::checked;
use super::plans::BRIEF_PATIENCE;
use super::{Service, ServiceError, WriteOptions};
use crate::api::{AlterHealingRequest, HEAL_AFTER_MS, HealingFinding, HealingStatus};

pub(super) mod drive;
mod review;

/// Largest number of brokers in a request.
const BROKERS_MAX: usize = 1_000;

fn settings(request: AlterHealingRequest) -> Result<HealSettings, ServiceError> {
    let AlterHealingRequest { enabled, after_ms, throttle, max_moves, max_down, .. } = request;
    checked(JobPace { max_moves, throttle, replan_after_ms: None })?;
    let set = |ids: Option<Vec<BrokerId>>| ids.into_iter().flatten().collect();
    let it = HealSettings {
        is_on: enabled,
        after_ms,
        throttle,
        max_moves,
        max_down,
        begin_maintenance: set(request.begin_maintenance),
        end_maintenance: set(request.end_maintenance),
        forgets_cancels: request.retry_cancelled == Some(true),
    };
    Err(ServiceError::Invalid(if after_ms.is_some_and(|it| !HEAL_AFTER_MS.contains(&it)) {
        format!("afterMs: expected {} to {}", HEAL_AFTER_MS.start(), HEAL_AFTER_MS.end())
    } else if it.begin_maintenance.len().max(it.end_maintenance.len()) > BROKERS_MAX {
        format!("beginMaintenance, endMaintenance: expected at most {BROKERS_MAX} ids")
    } else if let Some(id) = it.begin_maintenance.intersection(&it.end_maintenance).next() {
        format!("endMaintenance: broker {id} is also in beginMaintenance")
    } else {
        return Ok(it);
    }))
}

fn described(finding: review::Finding) -> HealingFinding {
    let (mut moves, mut bytes) = (0, 0);
    let (decision, detail) = match finding.decision {
        Decision::Start(total) => {
            (moves, bytes) = (total.moves, total.bytes.unwrap_or(0));
            ("start", "a job is due".to_owned())
        }
        Decision::Wait(time) => {
            ("wait", format!("a job is due in {} s", time.as_millis().div_ceil(1_000)))
        }
        Decision::Later => ("wait", "other jobs, or brokers that are down, come first".to_owned()),
        Decision::Hold => ("hold", "healing holds back".to_owned()),
        Decision::Impossible(reason) => ("impossible", reason),
        Decision::Leave(Restraint::Job(id)) => ("job", format!("job {id} has it in its goal")),
        Decision::Leave(Restraint::Maintenance) => {
            ("maintenance", format!("{} is in maintenance", named("broker", &finding.brokers)))
        }
        Decision::Leave(Restraint::Cancelled) => {
            ("cancelled", "its job was cancelled; `yakt heal retry` allows another".to_owned())
        }
    };
    let (scope, brokers) = (finding.scope, finding.brokers.into_iter().collect());
    let (reason, decision) = (finding.reason, decision.to_owned());
    HealingFinding { scope, brokers, reason, decision, detail, moves, bytes }
}

impl<E: Env> Service<E> {
    /// The settings of healing, and what it would do now if it were on. It is judged as after
    /// the change `trial`. Changes nothing.
    pub(crate) async fn healing(
        &self,
        trial: AlterHealingRequest,
        consistency: Consistency,
    ) -> Result<HealingStatus, ServiceError> {
        let (trial, view) = (settings(trial)?, self.read_with_time(consistency).await?);
        let (now, mut healing) = (view.state.last_stamp(), view.state.healing().clone());
        let enabled = healing.is_on;
        healing.alter(&trial, now);
        let planner = self.planner();
        let mut review = Review::begin(planner, &view.state, &healing, BRIEF_PATIENCE / 2).await;
        review.decide(&view.state, &healing, now);
        review.plan(planner, self.node(), BRIEF_PATIENCE).await?;
        Ok(HealingStatus {
            enabled,
            after_ms: healing.after_ms,
            throttle: Some(healing.throttle).filter(|rate| *rate > 0),
            max_moves: healing.max_moves,
            max_down: healing.max_down,
            maintenance: healing.maintenance.into_iter().collect(),
            hold: review.hold,
            unchecked: review.inspection.volumes.silence(),
            findings: review.findings.into_iter().map(described).collect(),
        })
    }

    /// Turns healing on or off, changes its settings, or marks brokers as in maintenance.
    pub(crate) async fn alter_healing(
        &self,
        request: AlterHealingRequest,
        options: WriteOptions,
    ) -> Result<(), ServiceError> {
        let settings = settings(request)?;
        if settings == HealSettings::default() {
            let reason = "enabled: send it, or another setting of healing";
            return Err(ServiceError::Invalid(reason.to_owned()));
        }
        let change = Command::Job(JobChange::Heal(HealChange::Alter(settings)));
        self.write(change, options).await.map(drop)
    }
}
