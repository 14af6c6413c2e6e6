//! `yakt brokers drain`, `yakt rebalance` and `yakt topics replicate`.
//!
//! Each shows a plan, starts a job, and waits for it.

use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt;
use yakt_cli::config::parse_duration;
use yakt_cli::signals::asked_to_stop;
use yakt_cluster::env::TokioEnv;
use yakt_controller::api::{
    AlterJobRequest, Job, JobAction, JobKind, JobState, MovePlan, REPLAN_AFTER_MS_MAX,
    StartJobRequest,
};
use yakt_controller::client::{Client, ClientError};
use yakt_controller::http::overview::PLAN_MOVES;
use yakt_metadata::{BrokerId, JobScope, TopicRecord};

use super::{Common, Failure, cordons, ids, jobs, plan, print};

mod cancel;

/// Even out replicas, leaders and the use of disks across brokers and racks.
///
/// It shows its plan first. After an interruption, the running moves go on, and the same command
/// resumes. Fenced and cordoned brokers keep their replicas, and get no others.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Only spread the partitions over the racks, with the fewest copies
    #[arg(long, value_name = "racks", value_parser = ["racks"], ignore_case = true, hide_possible_values = true)]
    only: Option<String>,
    #[command(flatten)]
    pace: Pace,
    #[command(flatten)]
    common: Common,
}

#[derive(clap::Args)]
pub(crate) struct Pace {
    /// The largest number of moves in flight in the cluster [default: 10]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    max_moves: Option<u16>,
    /// The bytes per second that each broker may copy, such as 50MB, or none
    #[arg(long, value_name = "RATE", value_parser = jobs::rate, conflicts_with = "cancel")]
    throttle: Option<u64>,
    /// Wait this long for a target or a rack that is down, and then choose another broker [default: 1m]
    #[arg(long, value_name = "DURATION", value_parser = patience, conflicts_with = "cancel")]
    replan_after: Option<u32>,
    /// Return as soon as the job runs; `yakt jobs list` shows it. A drain then cordons its brokers
    #[arg(long, conflicts_with_all = ["timeout", "cancel"])]
    detach: bool,
    /// Pause and fail after this time, such as 2h; the running moves go on
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    timeout: Option<Duration>,
    /// Cancel the running moves and their jobs: those off these brokers, those of this topic, or
    /// all for `yakt rebalance`
    #[arg(long)]
    cancel: bool,
}

fn patience(text: &str) -> Result<u32, String> {
    let millis = u32::try_from(parse_duration(text)?.as_millis()).ok();
    millis.filter(|it| *it <= REPLAN_AFTER_MS_MAX).ok_or_else(|| "expected at most 1d".to_owned())
}

/// The replicas to which a drain is limited.
#[derive(Clone, Copy, clap::ValueEnum)]
pub(crate) enum Only {
    /// Those in a failed log directory
    #[value(alias = "failed_directory", alias = "failed-directories")]
    FailedDirectory,
    /// Enough of them to take a nearly full disk down to 75%
    #[value(alias = "full_disk")]
    FullDisk,
    /// All, but only while the broker is down
    #[value(alias = "down_broker")]
    DownBroker,
}

impl From<Only> for JobScope {
    fn from(only: Only) -> Self {
        match only {
            Only::FailedDirectory => Self::FailedDirectory,
            Only::FullDisk => Self::FullDisk,
            Only::DownBroker => Self::DownBroker,
        }
    }
}

/// The work that a command asks for.
pub(super) enum Task {
    Drain { brokers: Vec<BrokerId>, cordon: bool },
    Rebalance,
    Only { scope: JobScope, brokers: Vec<BrokerId> },
    Replicate { topic: TopicRecord, factor: u16 },
}

impl Task {
    fn request(&self, pace: &Pace) -> StartJobRequest {
        let mut request = StartJobRequest::new(JobKind::Rebalance);
        request.max_moves = pace.max_moves;
        request.throttle = pace.throttle;
        request.replan_after_ms = pace.replan_after;
        match self {
            Self::Drain { brokers, cordon } => {
                request.kind = JobKind::Drain;
                request.brokers = Some(brokers.clone());
                request.cordon = Some(*cordon || pace.detach);
            }
            Self::Rebalance => {}
            Self::Only { scope, brokers } => {
                request.kind = if brokers.is_empty() { JobKind::Rebalance } else { JobKind::Drain };
                request.scope = Some(*scope);
                request.brokers = Some(brokers.clone());
            }
            Self::Replicate { topic, factor } => {
                request.kind = JobKind::Replicate;
                request.topic = Some(topic.name.clone());
                request.replication_factor = Some(*factor);
            }
        }
        request
    }

    async fn plan(&self, client: &Client<TokioEnv>) -> Result<MovePlan, ClientError> {
        match self {
            Self::Drain { brokers, .. } => client.plan_moves(brokers).await,
            Self::Rebalance => client.plan_moves(&[]).await,
            Self::Only { scope, brokers } => {
                let drain = if brokers.is_empty() {
                    String::new()
                } else {
                    format!("&drain={}", ids(brokers))
                };
                client.plan(PLAN_MOVES.with_query(format!("scope={}{drain}", scope.as_str()))).await
            }
            Self::Replicate { topic, factor } => {
                client.plan_replication(&topic.name, *factor).await
            }
        }
    }

    fn success(&self, moves: u64) -> String {
        let done = jobs::moves(moves);
        match self {
            Self::Drain { brokers, .. } if let [id] = brokers[..] => format!(
                "broker {id} is empty after {done}. Stop it, and run `yakt brokers remove {id}`"
            ),
            Self::Drain { brokers, .. } => format!(
                "brokers {} are empty after {done}. Stop each, and run `yakt brokers remove ID`",
                ids(brokers)
            ),
            Self::Only { scope, brokers } => {
                format!("done after {done}: {}", jobs::scoped(*scope, brokers))
            }
            Self::Rebalance => format!("the brokers are balanced after {done}"),
            Self::Replicate { topic, factor } => {
                format!("topic {} has the replication factor {factor} after {done}", topic.name)
            }
        }
    }
}

pub(crate) async fn rebalance(Args { only, pace, common }: Args) -> Result<(), Failure> {
    let task = only
        .map_or(Task::Rebalance, |_| Task::Only { scope: JobScope::Racks, brokers: Vec::new() });
    run(&common, &Client::of(common.open().await?), &task, &pace).await
}

pub(super) async fn run(
    common: &Common,
    client: &Client<TokioEnv>,
    task: &Task,
    pace: &Pace,
) -> Result<(), Failure> {
    if common.stale && !common.dry_run {
        return Err("moves need current data: --stale works only with --dry-run".into());
    }
    let known = client.jobs().await?;
    if pace.cancel {
        return cancel::run(common, client, task, &known).await;
    }
    let request = task.request(pace);
    let checked = if common.dry_run {
        None
    } else {
        Some(client.clone().validating_only().start_job(&request).await?)
    };
    let planned = task.plan(client).await?;
    if !(common.json && pace.detach) || common.dry_run {
        plan::show(common, &planned)?;
    }
    if matches!(task, Task::Rebalance) {
        cordons::note_left_out(client, &known.cordoned_brokers).await?;
    }
    let Some(checked) = checked else { return plan::stuck(&planned) };
    approve(common, client, &planned, request.cordon == Some(true), checked.max_moves).await?;
    if pace.detach {
        let job @ Job { id, .. } = start(client, &request).await?;
        return common.print_answer(&job, format_args!("job {id} runs; see `yakt jobs wait {id}`"));
    }
    let done = attend(&jobs::lasting_client(common).await?, task, pace).await;
    print::progress("");
    let sentence = task.success(done?);
    if common.json { Ok(()) } else { print::result(sentence) }
}

async fn approve(
    common: &Common,
    client: &Client<TokioEnv>,
    planned: &MovePlan,
    cordons: bool,
    limit: u16,
) -> Result<(), Failure> {
    if planned.total.stuck > 0 {
        // The job would fail, and leave a cordon that keeps topics from being created.
        if cordons && planned.moves.is_empty() && client.health().await?.fenced_brokers.is_empty() {
            return plan::stuck(planned);
        }
        let stuck = super::counted(planned.total.stuck, "partition");
        print::notice(format_args!("{stuck} cannot move yet\n"));
    }
    match (cordons, planned.moves.is_empty()) {
        (false, true) => Ok(()),
        (true, true) => common.confirm("Cordon the brokers?"),
        (false, false) => common.confirm(format_args!("Make these moves, {limit} at a time?")),
        (true, false) => common
            .confirm(format_args!("Cordon the brokers, and make these moves, {limit} at a time?")),
    }
}

async fn start(client: &Client<TokioEnv>, request: &StartJobRequest) -> Result<Job, Failure> {
    let job = client.start_job(request).await?;
    if request.cordon == Some(true) {
        jobs::note_cordons(&job.brokers);
    }
    Ok(job)
}

async fn interruption(pace: &Pace) -> &'static str {
    tokio::select! {
        () = tokio::time::sleep(pace.timeout.unwrap_or(Duration::MAX)) => "--timeout has passed",
        _ = asked_to_stop() => "interrupted",
    }
}

fn unfinished(why: &str) -> Failure {
    format!("{why}; the running moves go on. Run the command again to resume, or with --cancel")
        .into()
}

/// Starts the job, and waits for it. Returns the number of its moves. If the command gives up, it
/// pauses the job.
async fn attend(client: &Client<TokioEnv>, task: &Task, pace: &Pace) -> Result<u64, Failure> {
    // From its first poll on, a signal no longer ends the process, which would leave the job running.
    let mut interrupted = pin!(interruption(pace));
    if let Some(why) = interrupted.as_mut().now_or_never() {
        return Err(unfinished(why));
    }
    let id = start(client, &task.request(pace)).await?.id;
    let is_stuck = |job: &Job| job.blocked && job.stuck > 0 && job.moving == 0;
    let ended = tokio::select! {
        job = jobs::follow(client, id, is_stuck) => Ok(job?),
        why = interrupted => Err(why),
    };
    print::progress("");
    let pause = async || {
        let paused = client.alter_job(&AlterJobRequest::new(id, Some(JobAction::Pause))).await;
        paused.map_err(|error| format!("{error}; job {id} may still run: `yakt jobs pause {id}`"))
    };
    let job = match ended {
        Ok(job) => job,
        Err(why) => {
            let job = pause().await?;
            if !job.state.has_ended() {
                return Err(unfinished(&format!("{why}, so job {id} is paused")));
            }
            job
        }
    };
    // The operator hears of the trouble here, so the cluster's health need not repeat it.
    if job.blocked && pause().await?.state == JobState::Paused {
        print::notice(format_args!("job {id} stays paused until you resume or cancel it\n"));
    }
    if is_stuck(&job) && job.state != JobState::Paused {
        plan::stuck(&task.plan(client).await?)?;
    }
    jobs::note_racks(&job);
    jobs::check_done(&job).map(|()| job.done)
}
