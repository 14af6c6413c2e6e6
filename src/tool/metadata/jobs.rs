//! `yakt jobs`, and the cordons of `yakt brokers`.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use clap::Subcommand;
use yakt_cli::config::{parse_duration, parse_size};
use yakt_cli::recovery::date;
use yakt_cluster::env::TokioEnv;
use yakt_controller::api::{
    AlterJobRequest, CordonBrokersRequest, Job, JobAction, JobKind, JobList, JobScope, JobState,
    THROTTLE_MIN,
};
use yakt_controller::client::{Client, ClientError};
use yakt_metadata::BrokerId;

use super::plan::bytes;
use super::{Args, Common, Failure, counted, ids, print, table};

/// Pause between two looks at the moves.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A command stops waiting for a job after this time without an answer.
const SILENCE_MAX: Duration = Duration::from_mins(1);

/// Pause between two lines in a file that differ only in their bytes.
const LOG_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List the unfinished jobs, and the latest others
    List,
    /// Show a job and its running moves
    Describe(Id),
    /// Wait while a job runs, and fail unless it is done. An interruption does not pause it
    Wait {
        #[command(flatten)]
        job: Id,
        /// Fail after this time, such as 2h
        #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
        timeout: Option<Duration>,
    },
    /// Begin no further move. The running ones go on
    Pause(Id),
    /// Let a paused job go on
    Resume(Id),
    /// End a job, and undo its running moves. Finished ones stay
    Cancel(Id),
    /// Set, change or remove the throttle of a job
    Throttle {
        #[command(flatten)]
        job: Id,
        /// The bytes per second that each broker may copy, such as 50MB, or none
        #[arg(value_parser = rate)]
        rate: u64,
    },
}

#[derive(clap::Args)]
pub(crate) struct Id {
    /// The job's number
    #[arg(value_name = "JOB")]
    id: u64,
}

/// Bytes per second, or 0 for no throttle.
pub(super) fn rate(text: &str) -> Result<u64, String> {
    let size = text.trim().trim_end_matches("/s");
    if ["none", "off"].iter().any(|word| size.eq_ignore_ascii_case(word)) {
        return Ok(0);
    }
    let rate = parse_size(size).ok().filter(|rate| *rate >= THROTTLE_MIN);
    rate.ok_or_else(|| "expected at least 1kB per second, such as 50MB or 1GiB, or none".to_owned())
}

pub(crate) async fn run(Args { common, command }: Args<Command>) -> Result<(), Failure> {
    let client = Client::of(common.open().await?);
    let known = client.jobs().await?;
    let request = match command {
        Command::List => {
            let columns = ["job", "goal", "state", "progress", "throttle", "reason"];
            return common.print_list(columns, &known.jobs, |job| {
                let cause = job.cause.as_ref().map(|it| format!("healing: {it}"));
                let (state, reason) = (job.state.as_str().into(), job.reason.clone().or(cause));
                [
                    job.id.to_string(),
                    goal(job),
                    state,
                    progress(job),
                    throttle(job),
                    reason.unwrap_or_default(),
                ]
            });
        }
        Command::Describe(Id { id }) => return describe(&common, &find(&client, id).await?),
        Command::Wait { job, timeout } => return wait(&common, job.id, timeout).await,
        Command::Pause(Id { id }) => AlterJobRequest::new(id, Some(JobAction::Pause)),
        Command::Resume(Id { id }) => AlterJobRequest::new(id, Some(JobAction::Resume)),
        Command::Cancel(Id { id }) => {
            common.confirm(format_args!("Cancel {}?", title(&find(&client, id).await?)))?;
            AlterJobRequest::new(id, Some(JobAction::Cancel))
        }
        Command::Throttle { job, rate } => {
            let mut request = AlterJobRequest::new(job.id, None);
            request.throttle = Some(rate);
            request
        }
    };
    let job = client.alter_job(&request).await?;
    let sentence = format!("{}; throttle: {}", summary(&job), throttle(&job));
    common.print_change(&job, sentence)?;
    if request.action == Some(JobAction::Cancel) {
        note_cordons_of(&job, &known);
        if job.cause.is_some() {
            print::notice(format_args!("healing leaves this alone until `yakt heal retry`\n"));
        }
        check_undone(job.moving)?;
    }
    Ok(())
}

pub(super) async fn find(client: &Client<TokioEnv>, id: u64) -> Result<Job, Failure> {
    client
        .job(id)
        .await?
        .ok_or_else(|| format!("there is no job {id}; see `yakt jobs list`").into())
}

/// A client that knows all nodes, because the given one may die before the job ends.
pub(super) async fn lasting_client(common: &Common) -> Result<Client<TokioEnv>, Failure> {
    let mut remote = common.remote.open()?;
    let members = Client::of(remote.any_node()).cluster().await?.nodes;
    remote.add_members(&members);
    Ok(Client::of(remote.any_node()))
}

async fn wait(common: &Common, id: u64, timeout: Option<Duration>) -> Result<(), Failure> {
    let client = lasting_client(common).await?;
    let following = follow(&client, id, |_| false);
    let ended = tokio::time::timeout(timeout.unwrap_or(Duration::MAX), following).await;
    print::progress("");
    let job = ended.map_err(|_| format!("--timeout has passed; job {id} goes on"))??;
    common.print_answer(&job, summary(&job))?;
    note_racks(&job);
    check_done(&job)
}

/// Shows the progress of a job until it no longer runs, or `is_enough`.
pub(super) async fn follow(
    client: &Client<TokioEnv>,
    id: u64,
    is_enough: impl Fn(&Job) -> bool,
) -> Result<Job, Failure> {
    let (mut shown, mut heard) = (Progress::new(), Instant::now());
    loop {
        match client.job(id).await {
            Ok(None) => return find(client, id).await,
            Ok(Some(job)) if job.state != JobState::Running || is_enough(&job) => return Ok(job),
            Ok(Some(job)) => {
                heard = Instant::now();
                shown.show(format!("job {id}: {}", progress(&job)), job.reason);
            }
            Err(
                error @ (ClientError::NoAnswer(_) | ClientError::Refused { status: 500.., .. }),
            ) if heard.elapsed() < SILENCE_MAX => {
                shown.show("waiting for the cluster".to_owned(), Some(error.to_string()));
            }
            Err(error) => return Err(format!("{error}; job {id} was not paused").into()),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

pub(super) fn check_done(job: &Job) -> Result<(), Failure> {
    let verb = match job.state {
        JobState::Done => return Ok(()),
        JobState::Running | JobState::Paused => "is paused",
        JobState::Cancelled => "was cancelled",
        JobState::Failed => "has failed",
    };
    let reason = job.reason.as_ref().map(|it| format!(": {it}")).unwrap_or_default();
    Err(format!("job {} {verb}{reason}; no further move begins", job.id).into())
}

/// Fails if a cancel has `left` some moves.
pub(super) fn check_undone(left: u64) -> Result<(), Failure> {
    if left == 0 {
        return Ok(());
    }
    Err(format!("{} cannot be cancelled safely; see `yakt partitions moves`", moves(left)).into())
}

/// The line of progress. It is printed only when it changes.
struct Progress {
    begun: Instant,
    printed: Instant,
    line: String,
    reason: Option<String>,
}

impl Progress {
    fn new() -> Self {
        Self { begun: Instant::now(), printed: Instant::now(), line: String::new(), reason: None }
    }

    /// A new `reason` gets its own line, because a wrapped line cannot be overwritten.
    fn show(&mut self, line: String, reason: Option<String>) {
        if let Some(new) = reason.as_ref().filter(|_| reason != self.reason) {
            print::progress("");
            print::notice(format_args!("{}\n", print::line(new)));
            self.line.clear();
        }
        let is_due = std::io::stderr().is_terminal()
            || self.printed.elapsed() >= LOG_INTERVAL
            || line.split(';').next() != self.line.split(';').next();
        if is_due && line != self.line {
            print::progress(&format!("{:>4} s: {line}", self.begun.elapsed().as_secs()));
            (self.line, self.printed) = (line, Instant::now());
        }
        self.reason = reason;
    }
}

pub(super) fn moves(count: u64) -> String {
    counted(usize::try_from(count).unwrap_or(usize::MAX), "move")
}

pub(super) fn note_racks(job: &Job) {
    if job.fewer_racks > 0 {
        print::notice(format_args!(
            "{} went into fewer racks; run `yakt rebalance --only racks` when all racks are back\n",
            moves(job.fewer_racks)
        ));
    }
}

pub(super) fn scoped(scope: JobScope, brokers: &[BrokerId]) -> String {
    match scope {
        JobScope::DownBroker => format!("replace the replicas of {} while down", ids(brokers)),
        JobScope::FailedDirectory => format!("replace the failed replicas of {}", ids(brokers)),
        JobScope::FullDisk => format!("relieve the disk of {}", ids(brokers)),
        JobScope::Racks => "spread over the racks".to_owned(),
    }
}

fn goal(job: &Job) -> String {
    match (job.kind, job.topic.as_ref().zip(job.replication_factor)) {
        _ if let Some(scope) = job.scope => scoped(scope, &job.brokers),
        (_, Some((topic, factor))) => format!("replicate {topic} to {factor}"),
        (JobKind::Drain, _) => format!("drain {}", ids(&job.brokers)),
        _ => "rebalance".to_owned(),
    }
}

pub(super) fn title(job: &Job) -> String {
    format!("job {} ({})", job.id, goal(job))
}

/// The total of bytes lacks the stuck partitions, and the moves that an ended job gave up.
fn progress(job: &Job) -> String {
    let is_over = job.state.has_ended() && job.moving == 0;
    let remarks = [(job.stuck, "stuck"), (job.fewer_racks, "into fewer racks")].into_iter();
    let remarks: Vec<_> =
        remarks.filter(|it| it.0 > 0).map(|(count, text)| format!(", {count} {text}")).collect();
    let stuck = remarks.concat();
    let counts = if is_over {
        format!("{} made{stuck}", moves(job.done))
    } else {
        let rest =
            job.waiting.map_or_else(|| "no plan yet".to_owned(), |it| format!("{it} waiting"));
        format!("{} done, {} moving, {rest}{stuck}", job.done, job.moving)
    };
    match job.bytes_done.zip(job.bytes_total) {
        Some((done, _)) if is_over => format!("{counts}; {} copied", bytes(done)),
        Some((done, total)) => format!("{counts}; {} of {}", bytes(done), bytes(total)),
        None if job.waiting.is_some() && !job.state.has_ended() => counts + " (sizes unknown)",
        None => counts,
    }
}

fn summary(job: &Job) -> String {
    format!("{}: {}, {}", title(job), job.state.as_str(), progress(job))
}

fn throttle(job: &Job) -> String {
    rate_text(job.throttle.filter(|_| !job.state.has_ended() || job.moving > 0))
}

/// A throttle in the unit in which it was most likely given.
pub(super) fn rate_text(throttle: Option<u64>) -> String {
    match throttle {
        None => "none".to_owned(),
        Some(rate) if rate % 1_000_000 == 0 => format!("{} MB/s", rate / 1_000_000),
        Some(rate) if rate % 1_024 != 0 => format!("{} kB/s", rate / 1_000),
        Some(rate) => format!("{}/s", bytes(rate)),
    }
}

fn describe(common: &Common, job: &Job) -> Result<(), Failure> {
    let facts = [
        ("job", Some(job.id.to_string())),
        ("goal", Some(goal(job))),
        ("healing", job.cause.clone()),
        ("state", Some(job.state.as_str().to_owned())),
        ("reason", job.reason.clone()),
        ("progress", Some(progress(job))),
        ("max moves", Some(job.max_moves.to_string())),
        ("throttle", Some(throttle(job))),
        ("started", Some(date(job.started))),
        ("ended", job.ended.map(date)),
    ];
    let facts = facts.into_iter().filter_map(|(name, value)| {
        Some(format!("{:11}{}", format!("{name}:"), print::line(&value?)))
    });
    let rows = job.moves.iter().map(|it| {
        [it.topic.to_string(), it.partition_id.to_string(), ids(&it.replicas), ids(&it.target)]
    });
    let table = (job.moving > 0).then(|| table::table(["topic", "partition", "from", "to"], rows));
    common.print_answer(job, facts.chain(table).collect::<Vec<_>>().join("\n"))
}

pub(super) async fn cordon(
    common: &Common,
    client: &Client<TokioEnv>,
    request: &CordonBrokersRequest,
) -> Result<(), Failure> {
    client.cordon_brokers(request).await?;
    let effect = if request.cordoned {
        "is cordoned, and gets no new replicas"
    } else {
        "may get new replicas"
    };
    let lines: Vec<_> = request.brokers.iter().map(|id| format!("broker {id} {effect}")).collect();
    common.print_change(request, lines.join("\n"))
}

pub(super) fn note_cordons<'a>(brokers: impl IntoIterator<Item = &'a BrokerId>) {
    for id in brokers {
        print::notice(format_args!(
            "broker {id} is cordoned until you run `yakt brokers uncordon {id}`\n"
        ));
    }
}

pub(super) fn note_cordons_of(job: &Job, known: &JobList) {
    note_cordons(job.brokers.iter().filter(|id| known.cordoned_brokers.contains(id)));
}

/// Warns before Kafka's controllers take the cluster.
pub(super) fn warn_of_ending_cordons(brokers: &[BrokerId]) {
    if !brokers.is_empty() {
        print::notice(format_args!(
            "Kafka's controllers will give new replicas to the cordoned brokers: {}.\n",
            ids(brokers)
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_read_as_people_type_them() {
        for (text, bytes) in [("50MB", 50_000_000), ("1.5 MiB/s", 3 << 19), ("None", 0)] {
            assert_eq!(rate(text), Ok(bytes), "{text}");
        }
        for text in ["", "0", "50", "-5MB", "50Mbit", "5MB/min"] {
            assert!(rate(text).is_err(), "{text}");
        }
    }
}
