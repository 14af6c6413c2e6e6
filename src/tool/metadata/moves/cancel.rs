//! `--cancel`: ends the jobs of a task, and undoes its running moves.

use std::collections::BTreeSet;

use yakt_cluster::env::TokioEnv;
use yakt_controller::api::{
    AlterJobRequest, Job, JobAction, JobKind, JobList, PartitionName, PlannedMove,
    ReassignPartitionRequest,
};
use yakt_controller::client::{Client, ClientError};
use yakt_metadata::JobGoal;

use super::Task;
use crate::tool::metadata::elect::name_of;
use crate::tool::metadata::{Common, Failure, counted, jobs, print};

impl Task {
    fn overlaps(&self, job: &Job) -> bool {
        match self {
            Self::Drain { brokers, .. } => job.brokers.iter().any(|id| brokers.contains(id)),
            Self::Only { scope, brokers } => {
                job.scope == Some(*scope)
                    && (brokers.is_empty() || job.brokers.iter().any(|id| brokers.contains(id)))
            }
            Self::Rebalance => job.kind == JobKind::Rebalance,
            Self::Replicate { topic, .. } => job.topic.as_ref() == Some(&topic.name),
        }
    }

    async fn running(&self, client: &Client<TokioEnv>) -> Result<BTreeSet<PartitionName>, Failure> {
        let goal = match self {
            Self::Drain { brokers, .. } => JobGoal::Drain(brokers.iter().copied().collect()),
            Self::Rebalance => JobGoal::Rebalance,
            Self::Replicate { topic, factor } => {
                JobGoal::Replicate { topic: topic.uuid, factor: *factor }
            }
            // Only its job tells which moves belong to a scope.
            Self::Only { .. } => return Ok(BTreeSet::new()),
        };
        let all = client.reassignments().await?;
        let own =
            all.iter().map(|it| &it.fields).filter(|it| goal.concerns(it.topic, &it.removing));
        Ok(own.map(name_of).collect())
    }

    /// The jobs that a cancel ends, and the task's running moves that belong to no job.
    async fn affected(
        &self,
        client: &Client<TokioEnv>,
        known: &JobList,
    ) -> Result<(Vec<Job>, BTreeSet<PartitionName>), Failure> {
        let (mut ending, mut running) = (Vec::new(), self.running(client).await?);
        for listed in known.jobs.iter().filter(|it| is_current(it)) {
            let job = jobs::find(client, listed.id).await?;
            let shared = job.moves.iter().filter(|it| running.remove(&name_of_move(it))).count();
            if shared > 0 || self.overlaps(&job) {
                ending.push(job);
            }
        }
        Ok((ending, running))
    }
}

const fn name_of_move(planned: &PlannedMove) -> PartitionName {
    PartitionName { topic: planned.topic_uuid, partition_id: planned.partition_id }
}

/// Whether a cancel would still change something.
fn is_current(job: &Job) -> bool {
    !job.state.has_ended() || job.moving > 0 || job.blocked
}

/// A job is cancelled as a whole, so the question names all that it is moving.
fn question(ending: &[Job], others: usize) -> Option<String> {
    let named =
        ending.iter().map(|it| format!("{} with {}", jobs::title(it), jobs::moves(it.moving)));
    let noun = if ending.is_empty() { "move" } else { "other move" };
    let parts: Vec<_> = named.chain((others > 0).then(|| counted(others, noun))).collect();
    (!parts.is_empty()).then(|| format!("Cancel {}?", parts.join(", and ")))
}

pub(super) async fn run(
    common: &Common,
    client: &Client<TokioEnv>,
    task: &Task,
    known: &JobList,
) -> Result<(), Failure> {
    let (named, others) = task.affected(client, known).await?;
    if let Some(question) = question(&named, others.len()) {
        common.confirm(question)?;
    }
    // The moves went on while the operator thought.
    let running = task.affected(client, known).await?.1;
    let (mut cancelled, mut refused) = (Vec::new(), 0);
    for job in named {
        let job = jobs::find(client, job.id).await?;
        if is_current(&job) {
            refused += cancel_job(common, client, &job, &mut cancelled).await?;
            jobs::note_cordons_of(&job, known);
        }
    }
    for name @ PartitionName { topic, partition_id } in running {
        let undo = ReassignPartitionRequest { topic, partition_id, replicas: None };
        match client.reassign_partition(&undo).await {
            Ok(_) => cancelled.push(name),
            Err(error) if matches!(error.code(), Some("no_reassignment" | "unknown_topic")) => {}
            Err(error @ ClientError::Refused { status: 409, .. }) => {
                print::notice(format_args!("{error}\n"));
                refused += 1;
            }
            Err(error) => return Err(error.into()),
        }
    }
    common
        .print_change(&cancelled, format_args!("cancelled {}", counted(cancelled.len(), "move")))?;
    jobs::check_undone(refused)
}

/// Adds the undone moves to `cancelled`. Returns the number of moves that go on.
async fn cancel_job(
    common: &Common,
    client: &Client<TokioEnv>,
    job: &Job,
    cancelled: &mut Vec<PartitionName>,
) -> Result<u64, Failure> {
    let after = client.alter_job(&AlterJobRequest::new(job.id, Some(JobAction::Cancel))).await?;
    let verb = if common.dry_run { "would be" } else { "is" };
    print::notice(format_args!("{} {verb} {}\n", jobs::title(job), after.state.as_str()));
    for one in job.moves.iter().filter(|it| !after.moves.contains(it)) {
        // It may have reached its target just before.
        let now = client.partition(name_of_move(one)).await?;
        if common.dry_run || now.is_some_and(|it| it.fields.replicas == one.replicas) {
            cancelled.push(name_of_move(one));
        }
    }
    Ok(after.moving)
}
