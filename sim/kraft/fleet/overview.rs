//! Checks `/describe_health` and `/plan_moves` against a plain count of the partitions.

use std::collections::BTreeSet;

use yakt_controller::api::{Health, MovePlan};
use yakt_controller::client::Client;
use yakt_metadata::{BrokerId, BrokerStatus, PartitionRecord, State};
use yakt_sim_engine::check::judge::machine;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::hosts::http;

use super::Fleet;

/// Asks about each broker, and about neighbouring pairs. Answers count only if no record was written meanwhile.
pub(super) async fn check(fleet: &Fleet) -> Result<(), Violation> {
    let latest =
        || fleet.cluster.latest_state().map(|state| State::clone(machine::<State>(state.as_ref())));
    let brokers: Vec<_> =
        latest().iter().flat_map(State::brokers).map(|it| it.fields.broker_id).collect();
    for drain in brokers.chunks(1).chain(brokers.chunks_exact(2)).chain([&[][..]]) {
        let asked = drain.to_vec();
        let (before, nodes) = (latest(), (1..=fleet.cluster.size()).map(http));
        let asked = fleet.cluster.world().start("planner", move |env| async move {
            let client = Client::new(env, nodes);
            client.health().await.ok().zip(client.plan_moves(&asked).await.ok())
        });
        let answers = asked
            .await
            .ok()
            .flatten()
            .ok_or_else(|| Violation::liveness("overview: no node answers"))?;
        let is_unchanged =
            |state: &State| before.as_ref().map(State::next_offset) == Some(state.next_offset());
        if let Some(state) = latest().filter(is_unchanged) {
            let judged =
                judge_health(&state, &answers.0).and(judge_plan(&state, drain, &answers.1));
            judged.map_err(|what| Violation::safety(format!("overview: {what}")))?;
        }
    }
    Ok(())
}

fn judge_health(state: &State, health: &Health) -> Result<(), String> {
    let count =
        |is: fn(&PartitionRecord) -> bool| state.partitions().filter(|it| is(&it.fields)).count();
    let counted = [
        state.brokers().filter(|it| !is_active(state, it.fields.broker_id)).count(),
        count(|it| it.leader.is_none() && !it.replicas.is_empty()),
        count(|it| it.leader.is_some() && it.isr.len() < it.replicas.len() - it.adding.len()),
        count(|it| !it.adding.is_empty() || !it.removing.is_empty()),
    ];
    let told =
        [health.fenced_brokers.len(), health.offline, health.under_replicated, health.moving];
    if counted == told { Ok(()) } else { Err(format!("{health:?}, but the state has {counted:?}")) }
}

fn is_active(state: &State, id: BrokerId) -> bool {
    state.broker(&id.into()).is_some_and(|it| {
        matches!(it.fields.broker_status, BrokerStatus::Alive | BrokerStatus::Unfenced)
            && !it.fields.in_controlled_shutdown
    })
}

fn judge_plan(state: &State, drain: &[BrokerId], plan: &MovePlan) -> Result<(), String> {
    let has_drained = |ids: &[BrokerId]| ids.iter().any(|id| drain.contains(id));
    let mut emptied = 0;
    for it in &plan.moves {
        let now = state.partition(&it.topic_uuid, it.partition_id).map(|it| it.fields.replicas);
        let is_stuck = plan
            .stuck
            .iter()
            .any(|stuck| (&stuck.topic, stuck.partition_id) == (&it.topic, it.partition_id));
        let mut added = it.target.iter().filter(|id| !it.replicas.contains(id));
        let is_right = now.as_ref() == Some(&it.replicas)
            && BTreeSet::from_iter(&it.target).len() == it.replicas.len()
            && added.all(|id| is_active(state, *id) && !drain.contains(id))
            && has_drained(&it.target) == is_stuck
            && (!is_stuck || drain.len() > 1);
        if !is_right {
            return Err(format!("{it:?} is planned for {now:?}"));
        }
        emptied += usize::from(!is_stuck);
    }
    let is_held = |it: &PartitionRecord| {
        has_drained(&it.replicas) && it.adding.is_empty() && it.removing.is_empty()
    };
    let held = state.partitions().filter(|it| is_held(&it.fields)).count();
    if drain.is_empty() || held == emptied + plan.stuck.len() {
        Ok(())
    } else {
        Err(format!("the brokers {drain:?} have {held} partitions, but {plan:?}"))
    }
}
