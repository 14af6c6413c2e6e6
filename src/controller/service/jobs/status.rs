//! Jobs in answers, in the health and in the metrics.

use yakt_cluster::metrics::Scrape;
use yakt_metadata::{JobGoal, JobState, State, StoredJob};

use crate::api::{Job, JobKind, PlannedMove};

pub(super) fn described(state: &State, id: u64, job: &StoredJob) -> Job {
    let (kind, brokers, replication_factor) = match &job.goal {
        JobGoal::Drain(brokers) => (JobKind::Drain, brokers.iter().copied().collect(), None),
        JobGoal::Scoped(it) if !it.brokers.is_empty() => {
            (JobKind::Drain, it.brokers.iter().copied().collect(), None)
        }
        JobGoal::Rebalance | JobGoal::Scoped(_) => (JobKind::Rebalance, Vec::new(), None),
        JobGoal::Replicate { factor, .. } => (JobKind::Replicate, Vec::new(), Some(*factor)),
    };
    let outlook = &job.outlook;
    let moves = job.flights.iter().filter_map(|(key, flight)| {
        let topic = state.topic(&key.0)?.fields.name.clone();
        let planned = PlannedMove::new(topic, *key, flight.origin.clone(), flight.target.clone());
        Some(PlannedMove { bytes: outlook.bytes.map(|_| flight.bytes), ..planned })
    });
    let begun = job.flights.values().map(|it| it.bytes).fold(job.bytes_done, u64::saturating_add);
    Job {
        id,
        kind,
        scope: job.goal.scope(),
        cause: job.cause.clone(),
        brokers,
        topic: job.topic.clone(),
        replication_factor,
        state: job.state,
        max_moves: job.max_moves,
        throttle: job.throttle,
        replan_after_ms: job.replan_after_ms,
        started: job.started,
        ended: job.state.has_ended().then_some(job.since),
        done: job.done,
        moving: job.flights.len() as u64,
        waiting: outlook.waiting,
        stuck: outlook.stuck,
        fewer_racks: outlook.fewer_racks,
        bytes_done: outlook.bytes.map(|_| job.bytes_done),
        bytes_total: outlook.bytes.map(|left| left.saturating_add(begun)),
        reason: outlook.reason.clone(),
        blocked: outlook.is_blocked,
        moves: moves.collect(),
    }
}

/// A sentence for each job that needs an operator.
pub(in crate::service) fn blocked(state: &State) -> impl Iterator<Item = String> {
    state.jobs().all.iter().filter(|(_, job)| job.outlook.is_blocked).map(|(id, job)| {
        let reason = job.outlook.reason.as_deref().unwrap_or_default();
        let (verb, remedy) = match job.state {
            JobState::Running => ("cannot go on", "repair that".to_owned()),
            JobState::Paused => ("is paused", format!("run `yakt jobs resume {id}`")),
            _ => ("has failed", "start it again".to_owned()),
        };
        format!("job {id} {verb}: {reason}; {remedy}, or run `yakt jobs cancel {id}`")
    })
}

pub(in crate::service) fn add_metrics(to: &mut Scrape, state: &State) {
    let all = || state.jobs().all.values();
    let counts = JobState::ALL.map(|it| {
        (
            vec![("state", it.as_str().to_owned())],
            all().filter(|job| job.state == it).count() as u64,
        )
    });
    to.gauges("yakt_jobs", "Jobs that the cluster remembers, by state", counts.into_iter());
    to.gauge("yakt_jobs_blocked", "Jobs that need an operator", blocked(state).count());
    let waiting = all().filter(|it| !it.state.has_ended()).filter_map(|it| it.outlook.waiting);
    let left = waiting.fold(state.jobs().flight_count() as u64, u64::saturating_add);
    to.gauge("yakt_job_moves_left", "Moves of jobs that are planned or in flight", left);
    let cordoned = state.jobs().cordoned_brokers().count();
    to.gauge("yakt_cordoned_brokers", "Brokers that an operator has cordoned", cordoned);
    let help = "Whether the leader starts jobs by itself";
    to.gauge("yakt_healing_enabled", help, usize::from(state.healing().is_on));
}
