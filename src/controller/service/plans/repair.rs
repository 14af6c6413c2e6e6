//! Repairs the offline partitions of lost brokers, some hundreds in each request.
//!
//! A remedy depends only on a partition and its brokers. So if none of them has changed since a
//! plan, the remedy is the one that the operator has confirmed. A repair keeps no other state.

use std::collections::{BTreeMap, BTreeSet};

use yakt_base::machine::Timestamp;
use yakt_cluster::env::Env;
use yakt_cluster::node::{Consistency, REQUEST_DEADLINE, ReadError};
use yakt_metadata::{
    BrokerId, BrokerStatus, ChosenLeader, ChosenLeaders, Command, ElectionCause, JobGoal,
    PartitionRecord, PartitionRepair, Rejection, RejectionCode, State, Vacancy,
};

use super::layout::Layout;
use super::plan::layout_of;
use super::planner::BRIEF_PATIENCE;
use super::remedy::{self, Remedy, remedies};
use crate::api::{RepairAnswer, RepairPlan, RepairRequest};
use crate::leader;
use crate::leader::Comparison;
use crate::service::{Service, ServiceError, View, WriteOptions};

/// Largest number of partitions in one command. With 64 replicas each, they take 90 KiB.
const REPAIRED_MAX: usize = 250;

/// The repair of one partition.
enum Step {
    /// One of the candidates leads.
    Elect(Vacancy),
    Recreate(PartitionRepair),
}

impl<E: Env> Service<E> {
    /// The offline partitions of the lost `brokers`, and the cost of their repair.
    pub(crate) async fn plan_repair(
        &self,
        brokers: &[BrokerId],
    ) -> Result<RepairPlan, ServiceError> {
        let lost = self.check_lost(brokers).await?;
        let view = self.read_for_repair().await?;
        let planning = self.planner().examine(self.node(), move |state, now| {
            let elections = remedies(state, &lost)
                .filter_map(|(it, remedy)| vacancy(state, &it.fields, remedy));
            (remedy::plan(state, now, &lost), elections.take(REPAIRED_MAX).collect())
        });
        let (mut plan, first) = planning.await?;
        add_comparisons(
            &mut plan,
            &self.comparer().compare(self.node(), &view.state, first, BRIEF_PATIENCE).await?,
        );
        Ok(plan)
    }

    /// Only a comparison of logs needs the present cluster time.
    async fn read_for_repair(&self) -> Result<View<E>, ReadError> {
        match self.node().image().filter(|it| it.state.kafka().is_none()) {
            Some(view) => Ok(view),
            None => self.read_with_time(Consistency::Linearizable).await,
        }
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
        let (steps, mut more) = choosing.await??;
        let (view, count) = (self.read_for_repair().await?, steps.len());
        let mut chosen = self.choose_leaders(&view, steps).await?;
        chosen.retain(|(_, is_guess)| !(*is_guess && request.only_compared));
        if chosen.is_empty() {
            return Ok(RepairAnswer::default());
        }
        let choices = chosen.iter().map(|(choice, _)| choice.clone());
        let change = if view.state.kafka().is_some() {
            Command::InstallLeaders(ChosenLeaders {
                cause: ElectionCause::Repair,
                asked: request.offset,
                choices: choices.collect(),
            })
        } else {
            Command::Repair(choices.map(|it| it.repair).collect())
        };
        drop(view);
        self.write(change, WriteOptions::new(None, validate_only)).await?;
        // The command skips the partitions that have changed. A failed read must not deny the change.
        if !validate_only && let Ok(view) = self.read(Consistency::Linearizable).await {
            chosen.retain(|(ChosenLeader { repair, .. }, _)| {
                let now = view.state.partition(&repair.topic, repair.partition_id);
                now.is_some_and(|it| it.fields.leader.is_some())
            });
        }
        more |= chosen.len() < count;
        let guessed = chosen.iter().filter(|(_, is_guess)| *is_guess).count();
        Ok(RepairAnswer { repaired: chosen.len(), guessed, more: more && !validate_only })
    }

    /// Refuses a broker that runs. One that recovers its logs is fenced, but sends heartbeats.
    async fn check_lost(&self, brokers: &[BrokerId]) -> Result<BTreeSet<BrokerId>, ServiceError> {
        if brokers.is_empty() {
            return Err(ServiceError::Invalid("brokers: name at least one".to_owned()));
        }
        let lost: BTreeSet<_> = brokers.iter().copied().collect();
        let silences = leader::silences(self.node(), REQUEST_DEADLINE).await?;
        let state = &self.read(Consistency::Linearizable).await?.state;
        state.check_arrivals()?;
        state.dry_run().check_goal(&JobGoal::Drain(lost.clone()))?;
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

    /// The leader for each step that need not wait, and whether it is a guess.
    async fn choose_leaders(
        &self,
        view: &View<E>,
        steps: Vec<Step>,
    ) -> Result<Vec<(ChosenLeader, bool)>, ReadError> {
        let (mut vacancies, mut chosen) = (Vec::new(), Vec::new());
        for step in steps {
            match step {
                Step::Elect(vacancy) => vacancies.push(vacancy),
                Step::Recreate(repair) => chosen
                    .push((ChosenLeader { repair, logs: Vec::new(), is_proven: false }, false)),
            }
        }
        let compared =
            self.comparer().compare(self.node(), &view.state, vacancies, BRIEF_PATIENCE).await?;
        chosen.extend(compared.iter().filter_map(|it| Some((it.choice()?, it.is_guess()))));
        Ok(chosen)
    }
}

/// The election that `remedy` needs, if any.
fn vacancy(state: &State, partition: &PartitionRecord, remedy: Remedy) -> Option<Vacancy> {
    let Remedy::Elect(candidates, _) = remedy else { return None };
    Some(Vacancy {
        candidates,
        rival: None,
        ..Vacancy::of(state, &partition.topic, partition.partition_id)?
    })
}

fn add_comparisons(plan: &mut RepairPlan, all: &[Comparison]) {
    plan.waiting = all.iter().filter(|it| it.starting.is_some()).count();
    plan.guessed = Some(all.iter().filter(|it| it.is_guess() && it.starting.is_none()).count());
    let all: BTreeMap<_, _> = all
        .iter()
        .map(|it| ((it.vacancy.topic.fields.name.clone(), it.vacancy.key().1), it))
        .collect();
    for planned in &mut plan.partitions {
        let Some(it) = all.get(&(planned.topic.clone(), planned.partition_id)) else { continue };
        let verdict = match (it.starting, it.leader()) {
            (Some(id), _) => format!("it waits for broker {id}, which is starting or busy"),
            (_, Some(id)) if it.is_guess() => {
                format!("broker {id} is only a guess ({})", it.answers())
            }
            (_, Some(id)) if it.vacancy.candidates.len() > 1 => {
                format!("broker {id} has the newest log ({})", it.answers())
            }
            _ => continue,
        };
        planned.detail = format!("{}; {verdict}", planned.detail);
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
        layout_of(state.brokers().map(|it| &it.fields), |it| state.moves().is_target(it.broker_id));
    let mut steps = Vec::new();
    for (partition, remedy) in confirmed.by_ref().take(REPAIRED_MAX) {
        let PartitionRecord { topic, partition_id, partition_epoch, .. } = partition.fields;
        if let Some(vacancy) = vacancy(state, &partition.fields, remedy) {
            steps.push(Step::Elect(vacancy));
            continue;
        }
        let replicas = new_replicas(&mut layout, &partition.fields)?;
        let (leader, replicas) = (replicas[0], Some(replicas));
        steps.push(Step::Recreate(PartitionRepair {
            topic,
            partition_id,
            partition_epoch,
            leader,
            replicas,
        }));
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
