//! Drives the [`Mover`] through the routes of a cluster that has no jobs.
//!
//! The only lasting state is that of the partitions. So a second run waits for the moves of the
//! first one, and plans the rest.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use super::{Pace, Task};
use crate::cli::kraft::metadata::elect::{self, name_of};
use crate::cli::kraft::metadata::jobs::{POLL_INTERVAL, Progress};
use crate::cli::kraft::metadata::listing::{Listing, Troubled};
use crate::cli::kraft::metadata::{Failure, plan};
use crate::env::TokioEnv;
use crate::kraft::api::{ElectionType, PartitionName, PlannedMove, ReassignPartitionRequest};
use crate::kraft::client::{Client, ClientError};
use crate::kraft::metadata::{BrokerId, BrokerRef, JobPace, PartitionRecord, TopicName, Uuid};
use crate::kraft::mover::{Mover, Moving, Purpose, Sight, Step};

struct Driver<'a> {
    client: &'a Client<TokioEnv>,
    task: &'a Task,
    pace: &'a Pace,
    begun: Instant,
    /// The earlier replicas of the moves that this run has begun.
    origins: BTreeMap<PartitionName, Vec<BrokerId>>,
    /// The targets of these moves, and of those that ran before it.
    targets: BTreeMap<PartitionName, Vec<BrokerId>>,
    /// The partitions that have reached their targets.
    moved: BTreeSet<PartitionName>,
    names: BTreeMap<Uuid, TopicName>,
    done: u64,
}

pub(super) const fn name_of_move(planned: &PlannedMove) -> PartitionName {
    PartitionName { topic: planned.topic_uuid, partition_id: planned.partition_id }
}

fn target_of(partition: &PartitionRecord) -> Vec<BrokerId> {
    partition.replicas.iter().copied().filter(|id| !partition.removing.contains(id)).collect()
}

/// Moves a partition to `target`, or cancels its move.
pub(super) async fn reassign(
    client: &Client<TokioEnv>,
    PartitionName { topic, partition_id }: PartitionName,
    target: Option<&[BrokerId]>,
) -> Result<(), ClientError> {
    let replicas = target.map(|ids| ids.iter().copied().map(BrokerRef::from).collect());
    let request = ReassignPartitionRequest { topic, partition_id, replicas };
    client.reassign_partition(&request).await.map(drop)
}

/// Returns the number of moves.
pub(super) async fn run(
    client: &Client<TokioEnv>,
    task: &Task,
    pace: &Pace,
) -> Result<u64, Failure> {
    let (goal, running) = (task.goal(), client.reassignments().await?);
    let own =
        running.iter().map(|it| &it.fields).filter(|it| goal.concerns(it.topic, &it.removing));
    let targets = own.map(|it| (name_of(it), target_of(it))).collect();
    let (origins, moved, names, done) = Default::default();
    let mut driver =
        Driver { client, task, pace, begun: Instant::now(), origins, targets, moved, names, done };
    let (mut mover, mut progress, mut bytes) = (Mover::default(), Progress::new(), None);
    loop {
        bytes = mover.plan().and_then(|it| it.total.bytes).or(bytes);
        let sight = driver.look(bytes).await?;
        match mover.next(&sight) {
            Step::Plan => mover.adopt(task.plan(client).await?, &sight, driver.begun.elapsed()),
            Step::Begin(all) => {
                let outcome = driver.send(all).await?.then_some(());
                mover.note_outcome(
                    outcome.ok_or_else(|| "the partitions keep changing".into()),
                    sight.now,
                );
            }
            Step::Redirect(all) => _ = driver.send(all).await?,
            Step::Elect => {
                driver.elect().await?;
                mover.note_elections();
            }
            Step::End(_) => return mover.plan().map_or(Ok(()), plan::stuck).map(|()| driver.done),
            Step::Wait => {
                let outlook = mover.outlook(&sight).unwrap_or_default();
                if outlook.is_blocked && driver.targets.is_empty() {
                    mover.plan().map_or(Ok(()), plan::stuck)?;
                }
                let counts =
                    Progress::counts(driver.done, driver.targets.len() as u64, outlook.waiting);
                progress.show(counts, outlook.reason);
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    }
}

impl Driver<'_> {
    async fn look(&mut self, bytes: Option<u64>) -> Result<Sight, Failure> {
        let running = self.client.reassignments().await?.into_iter();
        let running: BTreeMap<_, _> = running.map(|it| (name_of(&it.fields), it.fields)).collect();
        if running.keys().any(|it| !self.names.contains_key(&it.topic)) {
            let topics = self.client.topics("").await?.into_iter();
            self.names.extend(topics.map(|it| (it.fields.uuid, it.fields.name)));
        }
        self.count_ended_moves(&running).await?;
        let brokers = self.client.brokers().await?;
        let all = brokers.iter().map(|it| &it.fields);
        let live: BTreeSet<_> = all.clone().map(|it| it.broker_id).collect();
        let open: BTreeSet<_> = all.filter(|it| it.is_active()).map(|it| it.broker_id).collect();
        let (goal, limit) = (self.task.goal(), self.pace.max_moves.unwrap_or(JobPace::MAX_MOVES));
        let own = running.iter().filter(|(_, it)| goal.concerns(it.topic, &it.replicas));
        let own = own.filter_map(|(name, it)| {
            Some(Moving {
                topic: self.names.get(&it.topic)?.clone(),
                partition: it.clone(),
                origin: self.origins.get(name).cloned(),
                down: it.replicas.iter().copied().filter(|id| !open.contains(id)).collect(),
                leader: None,
                copies: Vec::new(),
            })
        });
        let (flights, others): (Vec<_>, Vec<_>) = own.partition(|it| it.origin.is_some());
        let patience = self.pace.replan_after.unwrap_or(JobPace::REPLAN_AFTER_MS);
        Ok(Sight {
            now: self.begun.elapsed(),
            is_running: true,
            bytes,
            purpose: if matches!(self.task, Task::Rebalance) {
                Purpose::Rebalance
            } else {
                Purpose::Move
            },
            hold: None,
            free: usize::from(limit).saturating_sub(running.len()),
            replan_after: Duration::from_millis(patience.into()),
            flights,
            other: others.into_iter().max_by_key(|it| it.down.len()),
            absent: &live - &open,
            live,
            open,
        })
    }

    /// Fails if a move was cancelled or changed, because the next plan would undo that.
    async fn count_ended_moves(
        &mut self,
        running: &BTreeMap<PartitionName, PartitionRecord>,
    ) -> Result<(), Failure> {
        let ended = self.targets.extract_if(.., |name, target| {
            running.get(name).is_none_or(|it| target_of(it) != *target)
        });
        for (name, target) in ended.collect::<Vec<_>>() {
            if self.client.partition(name).await?.is_some_and(|it| it.fields.replicas != target) {
                let topic = self
                    .names
                    .get(&name.topic)
                    .map_or_else(|| name.topic.to_string(), ToString::to_string);
                let name = format!("{topic}/{}", name.partition_id);
                return Err(format!(
                    "the move of {name} was cancelled or changed; no further move begins"
                )
                .into());
            }
            self.done += u64::from(self.origins.remove(&name).is_some());
            self.moved.insert(name);
        }
        Ok(())
    }

    /// Gives the partitions their targets, unless they have changed. Returns whether any got one.
    async fn send(&mut self, moves: Vec<PlannedMove>) -> Result<bool, Failure> {
        let mut has_sent = false;
        for planned in moves {
            let name = name_of_move(&planned);
            let now = self.client.partition(name).await?;
            if now.is_none_or(|it| it.fields.replicas != planned.replicas) {
                continue;
            }
            has_sent = true;
            self.names.insert(name.topic, planned.topic);
            let origin = self.origins.entry(name).or_insert(planned.replicas);
            if *origin == planned.target {
                reassign(self.client, name, None).await?;
                self.origins.remove(&name);
                self.targets.remove(&name);
            } else {
                reassign(self.client, name, Some(&planned.target)).await?;
                self.targets.insert(name, planned.target);
            }
        }
        Ok(has_sent)
    }

    async fn elect(&self) -> Result<(), Failure> {
        let listing = Listing::select(self.client, None, Troubled::default()).await?;
        let partitions = listing.rows.iter().map(|(_, it)| &it.fields);
        let astray =
            partitions.filter(|it| listing.leader(it) != it.replicas.first().copied()).map(name_of);
        let is_rebalance = matches!(self.task, Task::Rebalance);
        let astray: Vec<_> =
            astray.filter(|name| is_rebalance || self.moved.contains(name)).collect();
        elect::request(self.client, ElectionType::Preferred, &astray).await?;
        Ok(())
    }
}
