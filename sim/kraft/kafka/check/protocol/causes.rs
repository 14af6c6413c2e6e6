//! Every command that writes records has a cause. So a refused request, a validation and a caller
//! without rights change nothing, and a broker whose heartbeats arrive is not fenced.

use std::collections::BTreeMap;

use yakt_controller::kafka::inspect::Proposed;
use yakt_metadata::{
    ChosenLeader, Command, ConfigResource, Election, ElectionCause, HealChange, JobChange,
};
use yakt_sim_engine::record::exchanges::Exchange;

use super::case::{Call, Case, Memory, Step};
use super::dispatch;
use crate::check::oracle::asks_for;

/// A timer's command follows the state that it is based on within this many steps. Each client has
/// one request under way, with a few items.
const LAG_STEPS_MAX: usize = 20;

/// Whether the nodes may take `step` by themselves after the `earlier` steps. A heartbeat up to the
/// time `expired` keeps no session alive.
/// Also true for the commands that only HTTP can ask for: the oracle judges those.
pub(super) fn needs_no_request(
    step: &Step,
    earlier: &[Step],
    memory: &Memory,
    expired: Option<u64>,
) -> bool {
    let recent = || earlier.iter().rev().take(LAG_STEPS_MAX).map(|it| &it.model);
    match &step.content {
        Proposed::Plain(Command::FenceBroker(broker)) => {
            let epoch = broker.broker_epoch.get();
            let heard = memory.heard.get(&epoch.cast_signed());
            step.model.kafka.as_ref().is_some_and(|it| it.first_offset <= epoch)
                && heard.is_none_or(|heard| Some(*heard) <= expired)
        }
        Proposed::Plain(Command::ElectLeaders(it)) if it.election == Election::Preferred => {
            recent().any(|it| {
                it.text(&ConfigResource::Broker(None), "auto.leader.rebalance.enable") != "false"
                    || it.jobs.all.values().any(|job| job.state == "running")
            })
        }
        Proposed::Plain(Command::Repair(all)) => {
            all.iter().all(|it| memory.repairs.contains(&(it.topic, it.partition_id.get())))
        }
        // The model has checked that the rules call for an automatic election.
        Proposed::Plain(Command::InstallLeaders(it)) => {
            let is_confirmed = |it: &ChosenLeader| {
                memory.repairs.contains(&(it.repair.topic, it.repair.partition_id.get()))
            };
            it.cause == ElectionCause::Automatic || it.choices.iter().all(is_confirmed)
        }
        Proposed::Plain(change) => matches!(
            change,
            Command::RegisterBroker(_)
                | Command::UpdateBroker(_)
                | Command::UnregisterBroker(_)
                | Command::CreatePartition(_)
                | Command::AlterPartition(_)
                | Command::ReassignPartition(_)
                | Command::DeleteTopic(_)
                | Command::RegisterProducer(_)
                | Command::AllocateProducerIds(_)
                | Command::AlterConfigs(_)
                | Command::UpdateFeature(_)
                | Command::Found { .. }
                | Command::Announce(_)
                | Command::Retire(_)
                | Command::SweepTokens { .. }
                | Command::Idle
                | Command::NoteDivergence(..)
                | Command::NoteBroker(..)
                | Command::TurnOnEligible
                | Command::Job(
                    JobChange::Advance { .. }
                        | JobChange::End { .. }
                        | JobChange::Settle
                        | JobChange::CancelMove { .. }
                        | JobChange::Heal(HealChange::Start { .. } | HealChange::Note { .. })
                )
        ),
        Proposed::Trusted(_) => false,
        Proposed::Tick | Proposed::Resume => true,
    }
}

/// Seeks the causes that no answer has shown among the `open` requests and the HTTP `exchanges`.
/// Returns how many commands took effect although their clients never learned it.
pub(super) fn check(
    steps: &[Step],
    open: &BTreeMap<u64, Call>,
    exchanges: &[Exchange],
) -> Result<usize, String> {
    let (mut unknown, memory) = (0, &mut Memory::default());
    for (at, step) in steps.iter().enumerate().filter(|(_, step)| !step.has_cause.get()) {
        if exchanges.iter().any(|it| asks_for(it, &step.content)) {
            continue;
        }
        let is_cause = |call: &Call| {
            let case = &mut Case { seeks_cause: true, ..Case::new(call, &steps[..=at], memory) };
            dispatch::judge(case, &call.frame, call.answer.as_deref()).is_ok()
                && step.has_cause.get()
        };
        if !open.values().rev().filter(|call| call.first < at).any(is_cause) {
            return Err(format!(
                "a command has no cause\nat index {}: {:?}",
                step.index, step.content
            ));
        }
        unknown += 1;
    }
    Ok(unknown)
}
