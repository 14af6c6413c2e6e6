//! Shows the state to the mover of a job.

use std::collections::BTreeSet;
use std::time::Duration;

use yakt_metadata::limits::JOB_MOVES_MAX;
use yakt_metadata::{BrokerId, JobGoal, PartitionRecord, State, StoredJob, throttle_of_copy};

use crate::mover::{Copies, Copying, JobFacts, Moving, Purpose};
use crate::service::plans::leader_of;

fn moving(
    state: &State,
    copies: &Copies,
    partition: PartitionRecord,
    origin: Option<Vec<BrokerId>>,
) -> Option<Moving> {
    let (key, leader) = ((partition.topic, partition.partition_id), leader_of(state, &partition));
    let behind = partition.adding.iter().copied().filter(|id| !partition.isr.contains(id));
    let copies = behind.clone().map(|broker| Copying {
        broker,
        progress: copies.get(&(key, broker)).copied(),
        throttle: leader.and_then(|leader| throttle_of_copy(state, key, leader, broker)),
    });
    let moves = state.moves();
    Some(Moving {
        topic: state.topic(&key.0)?.fields.name.clone(),
        down: partition.replicas.iter().copied().filter(|id| !moves.can_copy(&key, *id)).collect(),
        needed: behind.filter(|id| moves.has_left_complete(&key, *id)).collect(),
        copies: copies.collect(),
        leader,
        partition,
        origin,
    })
}

/// Costs O(brokers + moves in flight).
pub(super) fn facts(state: &State, job: &StoredJob, copies: &Copies, now: Duration) -> JobFacts {
    let flights = job.flights.iter().filter_map(|((topic, id), flight)| {
        let origin = (!flight.is_restored).then(|| flight.origin.clone());
        moving(state, copies, state.partition(topic, *id)?.fields, origin)
    });
    // Healing starts another job if one is needed after the other moves.
    let is_automatic = job.goal.is_automatic();
    let other =
        (job.flights.is_empty() && !is_automatic).then(|| state.moves().concerning(&job.goal));
    let live: BTreeSet<_> = state.brokers().map(|it| it.fields.broker_id).collect();
    let is_absent = |id: &BrokerId| {
        state.is_awaited(*id)
            || state.has_diverged(*id)
            || state.lag_of(*id).is_some()
            || state.broker(&(*id).into()).is_some_and(|it| !it.fields.is_active())
    };
    let free = usize::from(job.max_moves).saturating_sub(state.partition_troubles().moving);
    JobFacts {
        now,
        is_running: job.is_running(),
        bytes: job.outlook.bytes,
        purpose: match job.goal {
            _ if is_automatic => Purpose::Healing,
            JobGoal::Rebalance => Purpose::Rebalance,
            _ => Purpose::Move,
        },
        hold: is_automatic.then(|| state.healing().reason_to_hold(state)).flatten(),
        free: free.min(JOB_MOVES_MAX.saturating_sub(state.jobs().flight_count())),
        replan_after: Duration::from_millis(job.replan_after_ms.into()),
        flights: flights.collect(),
        other: other.flatten().and_then(|it| moving(state, copies, it, None)),
        open: live.iter().copied().filter(|id| state.moves().is_target(*id)).collect(),
        absent: live.iter().copied().filter(is_absent).collect(),
        live,
    }
}
