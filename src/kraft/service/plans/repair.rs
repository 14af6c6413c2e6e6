//! Repairs the offline partitions of lost brokers, some hundreds in each request.
//!
//! A remedy depends only on a partition and its brokers. So if none of them has changed since a
//! plan, the remedy is the one that the operator has confirmed. A repair keeps no other state.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;

use super::layout::Layout;
use super::plan::layout_of;
use super::planner::BRIEF_PATIENCE;
use super::remedy::{self, Remedy, remedies};
use super::survey::LogName;
use crate::env::{Env, rt};
use crate::kraft::api::{RepairAnswer, RepairPlan, RepairRequest};
use crate::kraft::controller;
use crate::kraft::metadata::{
    BrokerId, BrokerStatus, JobGoal, KafkaChange, PartitionRecord, Rejection, RejectionCode,
    Revival, State, Timestamp,
};
use crate::kraft::service::{Service, ServiceError, WriteOptions};
use crate::node::{Consistency, REQUEST_DEADLINE};

/// Largest number of partitions in one command. With 64 replicas each, they take 90 KiB.
const REPAIRED_MAX: usize = 250;

/// The repair of one partition.
struct Step {
    revival: Revival,
    log: LogName,
    /// The running replicas, if there are several, and the best one is not known.
    rivals: Vec<BrokerId>,
}

impl<E: Env> Service<E> {
    /// The offline partitions of the lost `brokers`, and the cost of their repair.
    pub(crate) async fn plan_repair(
        &self,
        brokers: &[BrokerId],
    ) -> Result<RepairPlan, ServiceError> {
        let lost = self.check_lost(brokers).await?;
        let planning =
            self.planner().examine(self.node(), move |state, now| remedy::plan(state, now, &lost));
        Ok(planning.await?)
    }

    /// Repairs the next partitions of a confirmed plan.
    pub(crate) async fn repair(
        &self,
        request: RepairRequest,
        validate_only: bool,
    ) -> Result<RepairAnswer, ServiceError> {
        let lost = self.check_lost(&request.brokers).await?;
        let choosing = self.planner().examine(self.node(), move |state, now| {
            if request.offset > now {
                let reason = "offset: it is in the future; send that of /plan_repair";
                return Err(ServiceError::Invalid(reason.to_owned()));
            }
            Ok(next_steps(state, &lost, request.offset)?)
        });
        let (mut steps, mut more) = choosing.await??;
        if steps.is_empty() {
            return Ok(RepairAnswer::default());
        }
        self.compare_logs(&mut steps).await;
        let (is_made, count) = (!validate_only, steps.len());
        let change = KafkaChange::Repair(steps.iter().map(|it| it.revival.clone()).collect());
        self.write_for_kafka(&change, WriteOptions::new(None, validate_only)).await?;
        // The command skips the partitions that have changed. A failed read must not deny the change.
        if is_made && let Ok(view) = self.read(Consistency::Linearizable).await {
            steps.retain(|Step { revival, .. }| {
                let now = view.state.partition(&revival.topic, revival.partition_id);
                now.is_some_and(|it| it.fields.leader.is_some())
            });
            more |= steps.len() < count;
        }
        let guessed = steps.iter().filter(|it| !it.rivals.is_empty()).count();
        Ok(RepairAnswer { repaired: steps.len(), guessed, more: more && is_made })
    }

    /// Refuses a broker that runs. One that recovers its logs is fenced, but sends heartbeats.
    async fn check_lost(&self, brokers: &[BrokerId]) -> Result<BTreeSet<BrokerId>, ServiceError> {
        if brokers.is_empty() {
            return Err(ServiceError::Invalid("brokers: name at least one".to_owned()));
        }
        let lost: BTreeSet<_> = brokers.iter().copied().collect();
        let silences = controller::silences(self.node(), REQUEST_DEADLINE).await?;
        let state = &self.read(Consistency::Linearizable).await?.state;
        state.check_control()?;
        state.check_goal(&JobGoal::Drain(lost.clone()))?;
        for broker in state.brokers().map(|it| &it.fields).filter(|it| lost.contains(&it.broker_id))
        {
            let id = broker.broker_id;
            let session = silences.get(&id).zip(broker.session_timeout_ms);
            let runs = broker.broker_status != BrokerStatus::Fenced
                || session.is_some_and(|(silence, timeout)| *silence < timeout.get());
            // A broker from before a restore is never fenced.
            if runs && !state.kafka().is_some_and(|it| it.is_lost(broker.broker_epoch)) {
                let message = format!(
                    "broker {id} is running, so its records are not lost; if it has just died, wait \
                     until its session has expired"
                );
                return Err(Rejection::new(RejectionCode::IllegalStatus, message).into());
            }
        }
        Ok(lost)
    }

    /// Lets the longest log lead wherever all rivals report their ends. The other replicas will cut
    /// their logs to the leader's.
    async fn compare_logs(&self, steps: &mut [Step]) {
        let is_kafka = self.node().image().is_none_or(|it| it.state.kafka().is_some());
        let Some(reach) = self.planner().survey.reach().filter(|_| is_kafka) else { return };
        let mut asked = BTreeMap::<_, Vec<_>>::new();
        for step in &*steps {
            step.rivals.iter().for_each(|id| asked.entry(*id).or_default().push(step.log.clone()));
        }
        let reach = &reach;
        let asking = asked.into_iter().map(|(broker, logs)| async move {
            let answer = rt::timeout::<E, _>(BRIEF_PATIENCE, reach.log_ends(broker, logs)).await;
            let answer = answer.unwrap_or_else(|| Err("it answers too late".to_owned()));
            if let Err(reason) = &answer {
                tracing::warn!(%broker, reason, "a repair cannot compare the logs of a broker");
            }
            (broker, answer.unwrap_or_default())
        });
        let ends: BTreeMap<_, _> = join_all(asking).await.into_iter().collect();
        for step in steps {
            let known: Option<Vec<_>> =
                step.rivals.iter().map(|id| Some((*id, *ends.get(id)?.get(&step.log)?))).collect();
            if let Some((id, _)) = known.into_iter().flatten().min_by_key(|(_, end)| Reverse(*end))
            {
                (step.revival.leader, step.rivals) = (id, Vec::new());
            }
        }
    }
}

/// The next steps of the plan from the time `planned`, and whether others follow.
fn next_steps(
    state: &State,
    lost: &BTreeSet<BrokerId>,
    planned: Timestamp,
) -> Result<(Vec<Step>, bool), Rejection> {
    let is_unchanged =
        |id: &BrokerId| state.broker(&(*id).into()).is_none_or(|it| it.timestamp <= planned);
    let mut confirmed = remedies(state, lost).filter(|(it, remedy)| {
        remedy.loss().is_some()
            && it.timestamp <= planned
            && it.fields.replicas.iter().all(is_unchanged)
    });
    let mut layout =
        layout_of(state.brokers().map(|it| &it.fields), |it| state.is_move_target(it.broker_id));
    let mut steps = Vec::new();
    for (partition, remedy) in confirmed.by_ref().take(REPAIRED_MAX) {
        let PartitionRecord { topic, partition_id, partition_epoch, .. } = partition.fields;
        let (leader, replicas, rivals) = if let Remedy::Elect(running, _) = remedy {
            (running[0], None, if running.len() > 1 { running } else { Vec::new() })
        } else {
            let replicas = new_replicas(&mut layout, &partition.fields)?;
            (replicas[0], Some(replicas), Vec::new())
        };
        let name = state.topic(&topic).map(|it| it.fields.name.to_string()).unwrap_or_default();
        let revival = Revival { topic, partition_id, partition_epoch, leader, replicas };
        steps.push(Step { revival, log: (name, partition_id.get()), rivals });
    }
    Ok((steps, confirmed.next().is_some()))
}

/// If too few brokers are left, lost ones keep their places. The replication factor then stays, and
/// a later drain replaces them.
fn new_replicas(layout: &mut Layout, old: &PartitionRecord) -> Result<Vec<BrokerId>, Rejection> {
    let factor = (old.replicas.len() - old.removing.len()).max(1);
    let new = layout.create(factor);
    if new.is_empty() {
        let message = "no active broker takes new replicas; start one, or lift a cordon";
        return Err(Rejection::new(RejectionCode::InvalidAssignment, message));
    }
    Ok(new.iter().chain(&old.replicas).copied().take(factor).collect())
}
