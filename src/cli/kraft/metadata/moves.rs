//! `yakt brokers drain` and `yakt rebalance`: carries out a node's plan, a few moves at a time.
//!
//! The only state is that of the partitions. So a second run waits for the moves of the first one,
//! and plans the rest.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use super::elect::{self, name_of};
use super::listing::{Listing, Troubled};
use super::{Common, Failure, counted, ids, print, table};
use crate::cli::signals::asked_to_stop;
use crate::config::parse_duration;
use crate::env::TokioEnv;
use crate::kraft::api::{
    ElectionType, MovePlan, PartitionName, PlannedMove, ReassignPartitionRequest,
};
use crate::kraft::client::{Client, ClientError};
use crate::kraft::metadata::{BrokerId, BrokerRef, PartitionRecord};

/// Pause between two looks at the moves.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Moves that a plan lists, except in a dry run.
const SHOWN_MAX: usize = 20;

/// Even out replicas and leaders across brokers and racks.
///
/// It shows its plan first. After an interruption, the running moves go on, and the same command
/// resumes. Fenced brokers keep their replicas, and get no others.
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    pace: Pace,
    #[command(flatten)]
    common: Common,
}

#[derive(clap::Args)]
pub(crate) struct Pace {
    /// The largest number of moves in flight in the cluster
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..))]
    max_moves: u16,
    /// Fail after this time, such as 2h; the running moves go on
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    timeout: Option<Duration>,
    /// Cancel the running moves: those off these brokers, or all for `yakt rebalance`
    #[arg(long)]
    cancel: bool,
}

pub(crate) async fn rebalance(Args { pace, common }: Args) -> Result<(), Failure> {
    run(&common, &common.client().await?, &[], &pace).await
}

/// Empties the brokers `drain`. Without any, it evens out all brokers.
pub(super) async fn run(
    common: &Common,
    client: &Client<TokioEnv>,
    drain: &[BrokerId],
    pace: &Pace,
) -> Result<(), Failure> {
    if common.stale && !common.dry_run {
        return Err("moves need current data: --stale works only with --dry-run".into());
    }
    let mut job = Job {
        client,
        drain,
        limit: pace.max_moves.into(),
        done: 0,
        begun: Instant::now(),
        moved: BTreeSet::new(),
    };
    if pace.cancel {
        return job.cancel(common).await;
    }
    let plan = client.plan_moves(drain).await?;
    show(common, &plan)?;
    if common.dry_run {
        return stuck(&plan);
    }
    if !plan.stuck.is_empty() {
        print::notice(format_args!("{} cannot move yet\n", counted(plan.stuck.len(), "partition")));
    }
    if !plan.moves.is_empty() {
        common.confirm(format_args!("Make these moves, {} at a time?", job.limit))?;
    }
    let unfinished = |why: &str| {
        Err(format!(
            "{why}; the running moves go on. Run the command again to resume, or with --cancel"
        )
        .into())
    };
    let ended = tokio::select! {
        ended = job.finish(plan) => ended,
        () = tokio::time::sleep(pace.timeout.unwrap_or(Duration::MAX)) => unfinished("--timeout has passed"),
        _ = asked_to_stop() => unfinished("interrupted"),
    };
    print::progress("");
    ended?;
    let done = counted(job.done, "move");
    match drain {
        _ if common.json => Ok(()),
        [] => print::result(format_args!("the brokers are balanced after {done}")),
        [id] => print::result(format_args!(
            "broker {id} is empty after {done}. Stop it, and run `yakt brokers remove {id}`"
        )),
        _ => print::result(format_args!(
            "brokers {} are empty after {done}. Stop each, and run `yakt brokers remove ID`",
            ids(drain)
        )),
    }
}

fn show(common: &Common, plan: &MovePlan) -> Result<(), Failure> {
    if common.json {
        return common.print_answer(plan, "");
    }
    if plan.moves.is_empty() {
        return print::result("no new move is planned");
    }
    let change = |[now, after]: [usize; 2]| format!("{now}->{after}");
    let loads = plan.brokers.iter().map(|it| {
        [it.broker_id.to_string(), it.rack_id.to_string(), change(it.replicas), change(it.leaders)]
    });
    let shown = if common.dry_run { plan.moves.len() } else { SHOWN_MAX };
    let moves = plan.moves.iter().take(shown);
    let moves = moves.map(|it| {
        [it.topic.to_string(), it.partition_id.to_string(), ids(&it.replicas), ids(&it.target)]
    });
    let copies = plan
        .moves
        .iter()
        .flat_map(|it| it.target.iter().filter(|id| !it.replicas.contains(id)))
        .count();
    print::result(format_args!(
        "{}\n{}\n{}{}\n{}{} will copy {}",
        table::table(["topic", "partition", "from", "to"], moves),
        if plan.moves.len() > shown { "and more; --dry-run lists all moves" } else { "" },
        if plan.moves.len() > shown { "\n" } else { "" },
        table::table(["broker", "rack", "replicas", "leaders"], loads),
        if plan.more { "the first " } else { "" },
        counted(plan.moves.len(), "move"),
        counted(copies, "replica"),
    ))
}

fn stuck(plan: &MovePlan) -> Result<(), Failure> {
    for it in &plan.stuck {
        print::notice(format_args!("{}/{} stays: {}\n", it.topic, it.partition_id, it.reason));
    }
    match plan.stuck.len() {
        0 => Ok(()),
        count => Err(format!("{} cannot leave the broker", counted(count, "partition")).into()),
    }
}

struct Job<'a> {
    client: &'a Client<TokioEnv>,
    drain: &'a [BrokerId],
    limit: usize,
    done: usize,
    begun: Instant,
    /// The partitions whose moves this run has seen.
    moved: BTreeSet<PartitionName>,
}

impl Job<'_> {
    /// Whether this job is about one of `brokers`.
    fn concerns(&self, brokers: &[BrokerId]) -> bool {
        self.drain.is_empty() || brokers.iter().any(|id| self.drain.contains(id))
    }

    async fn reassign(
        &self,
        name: PartitionName,
        target: Option<&[BrokerId]>,
    ) -> Result<(), ClientError> {
        let replicas = target.map(|ids| ids.iter().copied().map(BrokerRef::from).collect());
        let request = ReassignPartitionRequest {
            topic: name.topic,
            partition_id: name.partition_id,
            replicas,
        };
        self.client.reassign_partition(&request).await.map(drop)
    }

    async fn cancel(&self, common: &Common) -> Result<(), Failure> {
        let mut running = self.client.reassignments().await?;
        running.retain(|it| self.concerns(&it.fields.removing));
        if !running.is_empty() {
            common.confirm(format_args!("Cancel {}?", counted(running.len(), "move")))?;
        }
        let (mut cancelled, mut refused) = (Vec::new(), 0);
        for name in running.iter().map(|it| name_of(&it.fields)) {
            match self.reassign(name, None).await {
                Ok(()) => cancelled.push(name),
                Err(error) if matches!(error.code(), Some("no_reassignment" | "unknown_topic")) => {
                }
                Err(error @ ClientError::Refused { status: 409, .. }) => {
                    print::notice(format_args!("{error}\n"));
                    refused += 1;
                }
                Err(error) => return Err(error.into()),
            }
        }
        common.print_change(
            &cancelled,
            format_args!("cancelled {}", counted(cancelled.len(), "move")),
        )?;
        match refused {
            0 => Ok(()),
            _ => Err(format!(
                "{} cannot be cancelled; see `yakt partitions moves`",
                counted(refused, "move")
            )
            .into()),
        }
    }

    /// Carries out `plan`, and then plans again, because partitions may have been added or changed.
    async fn finish(&mut self, mut plan: MovePlan) -> Result<(), Failure> {
        loop {
            let has_worked = self.carry_out(std::mem::take(&mut plan.moves).into()).await?;
            if !has_worked {
                break;
            }
            plan = self.client.plan_moves(self.drain).await?;
        }
        let listing = Listing::select(self.client, None, Troubled::default()).await?;
        let partitions = listing.rows.iter().map(|(_, it)| &it.fields);
        let astray =
            partitions.filter(|it| listing.leader(it) != it.replicas.first().copied()).map(name_of);
        let astray: Vec<_> =
            astray.filter(|name| self.drain.is_empty() || self.moved.contains(name)).collect();
        elect::request(self.client, ElectionType::Preferred, &astray).await?;
        stuck(&plan)
    }

    /// Whether the partition is unchanged since the plan, and its new brokers are still active.
    /// Otherwise the next plan deals with it.
    async fn is_current(
        &self,
        name: PartitionName,
        planned: &PlannedMove,
    ) -> Result<bool, ClientError> {
        for id in planned.target.iter().filter(|id| !planned.replicas.contains(id)) {
            if !self.client.broker((*id).into()).await?.is_some_and(|it| it.fields.is_active()) {
                return Ok(false);
            }
        }
        let now = self.client.partition(name).await?;
        Ok(now.is_some_and(|it| it.fields.replicas == planned.replicas))
    }

    /// Fails unless the move that `earlier` shows has reached its target.
    async fn check_completed(&self, earlier: &PartitionRecord) -> Result<(), Failure> {
        let Some(now) = self.client.partition(name_of(earlier)).await? else { return Ok(()) };
        let holds = |id: &BrokerId| now.fields.replicas.contains(id);
        if earlier.adding.iter().all(holds) && !earlier.removing.iter().any(holds) {
            return Ok(());
        }
        Err("a move that was already running was cancelled or changed; no further move begins"
            .into())
    }

    /// Makes the `waiting` moves, and waits for the end of all moves that concern this job. Returns
    /// whether there was any.
    async fn carry_out(&mut self, mut waiting: VecDeque<PlannedMove>) -> Result<bool, Failure> {
        let (mut begun, mut shown) = (BTreeMap::<PartitionName, PlannedMove>::new(), None);
        let mut has_worked = !waiting.is_empty();
        // `--cancel` may reach these first, and new moves must not take their places.
        let mut inherited = self.client.reassignments().await?;
        inherited.retain(|it| self.concerns(&it.fields.removing));
        loop {
            let running = self.client.reassignments().await?;
            let own: BTreeSet<_> = running
                .iter()
                .map(|it| &it.fields)
                .filter(|it| self.concerns(&it.replicas))
                .map(name_of)
                .collect();
            for ended in inherited.extract_if(.., |it| !own.contains(&name_of(&it.fields))) {
                self.check_completed(&ended.fields).await?;
            }
            for (name, planned) in
                begun.extract_if(.., |name, _| !own.contains(name)).collect::<Vec<_>>()
            {
                if self
                    .client
                    .partition(name)
                    .await?
                    .is_some_and(|it| it.fields.replicas != planned.target)
                {
                    return Err(format!(
                        "the move of {}/{} was cancelled or changed; no further move begins",
                        planned.topic, name.partition_id
                    )
                    .into());
                }
                self.done += 1;
            }
            if waiting.is_empty() && own.is_empty() {
                return Ok(has_worked);
            }
            has_worked = true;
            let free = self.limit.saturating_sub(running.len()).min(waiting.len());
            let counts = (self.done, running.len() + free, waiting.len() - free);
            if shown.replace(counts) != Some(counts) {
                let ((done, moving, left), seconds) = (counts, self.begun.elapsed().as_secs());
                print::progress(&format!(
                    "{seconds:>4} s: {done} done, {moving} moving, {left} waiting"
                ));
            }
            for planned in waiting.drain(..free) {
                let name =
                    PartitionName { topic: planned.topic_uuid, partition_id: planned.partition_id };
                if self.is_current(name, &planned).await? {
                    self.reassign(name, Some(&planned.target)).await?;
                    begun.insert(name, planned);
                }
            }
            self.moved.extend(own.iter().chain(begun.keys()));
            if free == 0 {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    }
}
