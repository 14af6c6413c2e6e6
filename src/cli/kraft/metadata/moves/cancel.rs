//! `--cancel`: ends the jobs of a task, and undoes its running moves.

use std::collections::BTreeSet;

use super::Task;
use super::direct::{name_of_move, reassign};
use crate::cli::kraft::metadata::elect::name_of;
use crate::cli::kraft::metadata::{Common, Failure, counted, jobs, print};
use crate::env::TokioEnv;
use crate::kraft::api::{AlterJobRequest, Job, JobAction, JobKind, JobList, PartitionName};
use crate::kraft::client::{Client, ClientError};

impl Task {
    fn overlaps(&self, job: &Job) -> bool {
        match self {
            Self::Drain { brokers, .. } => job.brokers.iter().any(|id| brokers.contains(id)),
            Self::Rebalance => job.kind == JobKind::Rebalance,
            Self::Replicate { topic, .. } => job.topic.as_ref() == Some(&topic.name),
        }
    }

    async fn running(&self, client: &Client<TokioEnv>) -> Result<BTreeSet<PartitionName>, Failure> {
        let (goal, all) = (self.goal(), client.reassignments().await?);
        let own =
            all.iter().map(|it| &it.fields).filter(|it| goal.concerns(it.topic, &it.removing));
        Ok(own.map(name_of).collect())
    }
}

pub(super) async fn run(
    common: &Common,
    client: &Client<TokioEnv>,
    task: &Task,
    known: &JobList,
) -> Result<(), Failure> {
    let count = task.running(client).await?.len();
    if count > 0 {
        common.confirm(format_args!("Cancel {}?", counted(count, "move")))?;
    }
    let mut running = task.running(client).await?;
    let (mut cancelled, mut refused) = (Vec::new(), 0);
    for listed in
        known.jobs.iter().filter(|it| !it.state.has_ended() || it.moving > 0 || it.blocked)
    {
        let job = jobs::find(client, listed.id).await?;
        let shared = job.moves.iter().filter(|it| running.remove(&name_of_move(it))).count();
        if shared > 0 || task.overlaps(&job) {
            refused += cancel_job(common, client, &job, &mut cancelled).await?;
            jobs::note_cordons_of(&job, known);
        }
    }
    for name in running {
        match reassign(client, name, None).await {
            Ok(()) => cancelled.push(name),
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
    print::notice(format_args!("job {} {verb} {}\n", job.id, after.state.as_str()));
    for one in job.moves.iter().filter(|it| !after.moves.contains(it)) {
        // It may have reached its target just before.
        let now = client.partition(name_of_move(one)).await?;
        if common.dry_run || now.is_some_and(|it| it.fields.replicas == one.replicas) {
            cancelled.push(name_of_move(one));
        }
    }
    Ok(after.moving)
}
