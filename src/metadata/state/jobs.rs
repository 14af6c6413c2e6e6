//! Jobs, the throttles that they have set, and cordons. They take no offset, and no reader of
//! records sees them.
//!
//! The plan of a job is not stored, so the size is independent of the number of partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use yakt_base::machine::{Since, Timestamp};

use super::{Healing, Standing, State};
use crate::{
    BrokerId, ConfigValue, JobGoal, JobOutlook, PartitionId, PartitionRecord, TopicName, Uuid,
};

/// Largest number of remembered cancels of manual moves. The history has the earlier ones.
const CANCELLED_MAX: usize = 20;

/// The health names such a cancel for this time, so that it outlasts a night.
const CANCEL_NOTICE: Duration = Duration::from_hours(24);

/// A topic, and the number of one of its partitions.
pub type PartitionKey = (Uuid, PartitionId);

/// The state of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples("running"))]
#[serde(rename_all = "lowercase")]
pub enum JobState {
    /// The leader begins its moves.
    Running,
    /// No further move begins until it is resumed.
    Paused,
    /// It has reached its goal.
    Done,
    /// It was given up.
    Cancelled,
    /// Its goal cannot be reached.
    Failed,
}

impl JobState {
    #[doc(hidden)]
    pub const ALL: [Self; 5] =
        [Self::Running, Self::Paused, Self::Done, Self::Cancelled, Self::Failed];

    /// Whether the job will never run again.
    pub const fn has_ended(self) -> bool {
        !matches!(self, Self::Running | Self::Paused)
    }

    /// The name in JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Paused => "paused",
            Self::Done => "done",
            Self::Cancelled => "cancelled",
            Self::Failed => "failed",
        }
    }
}

/// A partition has at most one flight, and a goal has at most one unfinished job.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Jobs {
    /// By id. The newest job is always kept, so no id is used twice.
    pub all: BTreeMap<u64, StoredJob>,
    pub(crate) cordons: BTreeSet<BrokerId>,
    /// The items that jobs have added to each topic's list of throttled replicas.
    pub(crate) listed: BTreeMap<(Uuid, Side), BTreeSet<String>>,
    /// The rates that jobs have set.
    pub(crate) rates: BTreeMap<(BrokerId, Side), HeldRate>,
    #[serde(with = "Since::<4>")]
    pub(crate) healing: Healing,
    /// The new replicas that an operator wants, although they may fill a disk.
    #[serde(with = "Since::<5>")]
    pub(crate) forced: BTreeSet<(PartitionKey, BrokerId)>,
    /// The latest manual moves that the leader has cancelled, oldest first.
    #[serde(with = "Since::<5>")]
    pub(crate) cancelled: Vec<CancelledMove>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CancelledMove {
    pub key: PartitionKey,
    at: Timestamp,
    /// The broker that lacked room.
    pub broker: BrokerId,
    /// The replicas after the cancel.
    pub replicas: Vec<BrokerId>,
    pub reason: String,
}

/// The end of a copy at which a throttle works.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Side {
    Leader,
    Follower,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct HeldRate {
    pub(crate) set: u64,
    /// The operator's value that it has replaced.
    pub(crate) before: Option<ConfigValue>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StoredJob {
    pub goal: JobGoal,
    /// The name of the goal's topic, which may be deleted by now.
    pub topic: Option<TopicName>,
    pub state: JobState,
    pub max_moves: u16,
    pub throttle: Option<u64>,
    pub replan_after_ms: u32,
    pub started: Timestamp,
    /// The last time that it was started, resumed, paused or ended.
    pub since: Timestamp,
    pub flights: BTreeMap<PartitionKey, Flight>,
    /// The targets of the operators' moves towards the goal that ran when it was resumed.
    pub watched: BTreeMap<PartitionKey, Vec<BrokerId>>,
    pub done: u64,
    pub bytes_done: u64,
    pub outlook: JobOutlook,
    /// The reason why the leader has started it by itself.
    #[serde(with = "Since::<4>")]
    pub cause: Option<String>,
}

/// A move that a job has begun, and whose end it has not counted yet.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Flight {
    pub origin: Vec<BrokerId>,
    pub target: Vec<BrokerId>,
    pub bytes: u64,
    /// Whether it is from before a restore. It may have ended in the lost history, and then only
    /// its target has the messages. So it is not undone until its brokers are back, and the job is
    /// resumed or cancelled.
    pub is_restored: bool,
}

impl StoredJob {
    pub fn is_running(&self) -> bool {
        self.state == JobState::Running
    }

    /// Whether brokers copy for it, or may begin to at any time.
    pub fn is_busy(&self) -> bool {
        self.is_running() || !self.flights.is_empty()
    }

    /// Whether it is more than a memory.
    pub(crate) fn is_open(&self) -> bool {
        !self.state.has_ended() || self.is_busy()
    }

    /// A pause or a failure with a `reason` needs an operator. After its own job has failed, healing
    /// tries again by itself.
    pub(crate) fn enter(&mut self, state: JobState, now: Timestamp, reason: Option<String>) {
        (self.state, self.since) = (state, now);
        let is_retried = state == JobState::Failed && self.goal.is_automatic();
        self.outlook.is_blocked = reason.is_some() && state != JobState::Cancelled && !is_retried;
        self.outlook.reason = reason;
        self.watched.clear();
    }
}

impl Jobs {
    pub fn flight(&self, key: &PartitionKey) -> Option<&Flight> {
        self.all.values().find_map(|job| job.flights.get(key))
    }

    pub fn flight_count(&self) -> usize {
        self.all.values().map(|job| job.flights.len()).sum()
    }

    pub fn is_forced(&self, key: PartitionKey, broker: BrokerId) -> bool {
        self.forced.contains(&(key, broker))
    }

    pub(crate) fn note_cancelled_move(
        &mut self,
        key: PartitionKey,
        at: Timestamp,
        broker: BrokerId,
        replicas: Vec<BrokerId>,
        reason: &str,
    ) {
        self.cancelled.retain(|it| it.key != key);
        if self.cancelled.len() == CANCELLED_MAX {
            self.cancelled.remove(0);
        }
        self.cancelled.push(CancelledMove { key, at, broker, replicas, reason: reason.to_owned() });
    }

    /// The reason why Kafka's controllers cannot take the cluster now. They would never remove a
    /// throttle.
    pub(crate) fn obstacle_to_leaving(&self) -> Option<String> {
        self.all.iter().find_map(|(id, job)| match job.throttle {
            _ if job.is_running() => {
                Some(format!("job {id} is running; wait for it, or run `yakt jobs cancel {id}`"))
            }
            Some(_) if job.is_busy() => Some(format!(
                "job {id} has throttled moves; wait for them, or run `yakt jobs throttle {id} none`"
            )),
            _ => None,
        })
    }

    /// The brokers that an operator has cordoned. They get no new replicas.
    pub fn cordoned_brokers(&self) -> impl Iterator<Item = BrokerId> {
        self.cordons.iter().copied()
    }

    pub fn has_cordon(&self, broker: BrokerId) -> bool {
        self.cordons.contains(&broker)
    }

    /// For a restore or a recovery: the lost commands may have cancelled any job.
    pub(super) fn pause(&mut self, now: Timestamp) {
        self.healing.is_suspended = self.healing.is_on;
        for job in self.all.values_mut() {
            job.flights.values_mut().for_each(|flight| flight.is_restored = true);
            if job.is_running() {
                let reason = "the cluster was restored or recovered".to_owned();
                job.enter(JobState::Paused, now, Some(reason));
            }
        }
    }

    /// For a handback: Kafka's controllers know neither jobs nor cordons.
    pub(super) fn give_up(&mut self, now: Timestamp) {
        self.cordons.clear();
        self.forced.clear();
        // The waits of healing begin again when the next leader ends this hold.
        self.healing.hold =
            self.healing.is_on.then(|| "Kafka's controllers took the cluster".into());
        for job in self.all.values_mut() {
            job.flights.clear();
            job.outlook.is_blocked = false;
            if !job.state.has_ended() {
                let reason = "Kafka's controllers took the cluster".to_owned();
                job.enter(JobState::Cancelled, now, Some(reason));
            }
        }
    }
}

/// The moves of replicas in one state, both manual ones and those of jobs.
pub struct ReplicaMoves<'a>(pub(super) &'a State);

impl<'a> ReplicaMoves<'a> {
    /// Whether a plan may give a broker new replicas.
    pub fn is_target(&self, broker: BrokerId) -> bool {
        let drains = |job: &StoredJob| {
            job.is_running() && matches!(&job.goal, JobGoal::Drain(all) if all.contains(&broker))
        };
        self.0.is_electable(broker)
            && !self.0.is_awaited(broker)
            && self.0.lag_of(broker).is_none()
            && self.0.takes_replicas(broker)
            && !self.0.jobs.all.values().any(drains)
    }

    /// Whether the replica of `broker` can copy: the broker is active, and the directory works.
    pub fn can_copy(&self, (topic, id): &PartitionKey, broker: BrokerId) -> bool {
        let slot = self.0.slot_of(topic, *id);
        slot.is_some_and(|slot| self.0.can_lead(self.0.partitions.row(slot), broker))
    }

    /// Whether the replica on a registered `broker` has left the ISR with every committed message. If
    /// the leader crashes, it may be the only one that has them.
    pub fn has_left_complete(&self, (topic, id): &PartitionKey, broker: BrokerId) -> bool {
        let state = self.0;
        let slot = state.slot_of(topic, *id);
        let is_member = |slot| {
            state.partitions.row(slot).lists().elr.contains(&broker)
                || state
                    .partitions
                    .full_isrs
                    .of(slot, broker)
                    .is_some_and(|it| it != Standing::Doubtful)
        };
        state.keeps_findings() && state.live_epoch(broker).is_some() && slot.is_some_and(is_member)
    }

    /// The replicas of a partition, as they were before its move in progress.
    pub(crate) fn origin_of(&self, (topic, id): &PartitionKey) -> Vec<BrokerId> {
        let state = self.0;
        let slot = state.slot_of(topic, *id);
        let origin =
            |slot| state.partitions.origins().of(slot, &state.partitions.row(slot).lists());
        slot.map(origin).unwrap_or_default()
    }

    /// The brokers that copy a partition for a manual move, and are not forced to. A replica of an
    /// earlier target counts, because it copies until the move ends.
    pub fn manual_copies(&self, partition: &PartitionRecord) -> Vec<BrokerId> {
        let PartitionRecord { replicas, isr, adding, removing, leader, .. } = partition;
        let key = (partition.topic, partition.partition_id);
        let is_moving = !adding.is_empty() || !removing.is_empty();
        if !is_moving || leader.is_none() || self.0.jobs.flight(&key).is_some() {
            return Vec::new();
        }
        let origin = self.origin_of(&key);
        let new = replicas.iter().copied().filter(|id| !origin.contains(id) && !isr.contains(id));
        new.filter(|id| self.can_copy(&key, *id) && !self.0.jobs.is_forced(key, *id)).collect()
    }

    /// Costs O(moves).
    pub fn has_manual_copies(&self) -> bool {
        let state = self.0;
        let mut moving = state.partitions.reassigned().map(|slot| state.partition_in(slot).fields);
        moving.any(|it| !self.manual_copies(&it).is_empty())
    }

    /// The recent cancels of manual moves, unless their partitions have other replicas by now.
    pub fn cancelled(self) -> impl Iterator<Item = &'a CancelledMove> {
        self.0.jobs.cancelled.iter().filter(move |it| {
            let now = self.0.partition(&it.key.0, it.key.1);
            self.0.last_change().saturating_since(it.at) < CANCEL_NOTICE
                && now.is_some_and(|now| now.fields.replicas == it.replicas)
        })
    }

    /// A partition of `goal` that is being moved.
    pub fn concerning(&self, goal: &JobGoal) -> Option<PartitionRecord> {
        let slot = self.0.partitions.reassigned().find(|slot| {
            let row = self.0.partitions.row(*slot);
            goal.concerns(self.0.topics[row.topic()].fields.uuid, row.lists().all)
        });
        slot.map(|slot| self.0.partition_in(slot).fields)
    }
}
