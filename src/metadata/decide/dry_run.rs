//! The rules that a proposer applies ahead of its command: the placement, and the rules that a plan
//! shares with its job.

use yakt_base::codec::encoded_len;
use yakt_base::machine::{COMMAND_BYTES_MAX, Timestamp};

use super::step::Step;
use super::{Decider, decide};
use crate::state::Jobs;
use crate::{
    BrokerId, BrokerRef, Command, CreatePartitions, CreateTopic, JobChange, JobGoal, Layout,
    Rejection, State, StoredJob,
};

/// Largest size of a command with the proposer's placement. The rest is room for its envelope.
const PLACED_BYTES_MAX: usize = COMMAND_BYTES_MAX - (4 << 10);

/// Largest total [cost](super::placement::Placement::cost) that the proposer takes on, because it
/// cannot pause. This admits 10,000 partitions with three replicas on 500 brokers.
const PLACED_COST_MAX: usize = 20_000;

/// Applies rules for the proposer of a command. It changes nothing.
pub struct DryRun<'a>(pub(crate) &'a State);

impl DryRun<'_> {
    pub fn jobs_after(&self, now: Timestamp, change: &JobChange) -> Result<Jobs, Rejection> {
        Decider { state: self.0, now }.check_phase(&Command::Job(change.clone()))?;
        Decider { state: self.0, now }.draft(change).map(|(jobs, _)| jobs)
    }

    /// Whether [`JobChange::Settle`] would change anything.
    pub fn has_unsettled_jobs(&self) -> bool {
        let state = self.0;
        let settled = || Decider { state, now: state.last_change() }.draft(&JobChange::Settle);
        (state.jobs().all.values().any(StoredJob::is_open) || !state.jobs().forced.is_empty())
            && settled().is_ok_and(|(jobs, entries)| jobs != *state.jobs() || !entries.is_empty())
    }

    /// Refuses a goal for which no job could start.
    pub fn check_goal(&self, goal: &JobGoal) -> Result<(), Rejection> {
        Decider { state: self.0, now: Timestamp::ZERO }.check_goal(goal).map(drop)
    }

    /// `change` with explicit assignments in place of its counts. `seed` is a random number, which
    /// decides between equally good brokers.
    ///
    /// Returns `None` in these cases, and the caller then proposes `change` itself:
    ///
    /// - `change` leaves no choice of brokers to the cluster, or the state refuses it.
    /// - The assignments do not fit into a command, or take too long to compute without a pause.
    pub fn placed(&self, change: &Command, seed: u64) -> Option<Command> {
        let placed = match change {
            Command::CreateTopic(topic) => {
                let Some(Layout::Counts { partitions, replication_factor, .. }) = topic.layout
                else {
                    return None;
                };
                let with = |layout| {
                    Command::CreateTopic(CreateTopic { layout: Some(layout), ..topic.clone() })
                };
                let seeded = with(Layout::Counts { partitions, replication_factor, seed });
                with(Layout::Assignments(self.assignments(seeded)?))
            }
            Command::CreatePartitions(CreatePartitions {
                topic, count, assignments: None, ..
            }) => {
                let (topic, count) = (*topic, *count);
                let with = |assignments| {
                    Command::CreatePartitions(CreatePartitions { topic, count, assignments, seed })
                };
                with(Some(self.assignments(with(None))?))
            }
            _ => return None,
        };
        (encoded_len(&placed) <= PLACED_BYTES_MAX).then_some(placed)
    }

    /// The replicas that the machine would choose for the new partitions of `change`.
    fn assignments(&self, change: Command) -> Option<Vec<Vec<BrokerRef>>> {
        let mut decision = decide(self.0, self.0.last_change(), &change.into()).ok()?;
        let Step::Create { placement, cost, .. } = decision.steps.pop_back()? else { return None };
        let refs = |ids: Vec<BrokerId>| ids.into_iter().map(BrokerRef::Id).collect();
        (placement.len() * cost <= PLACED_COST_MAX).then(|| placement.map(refs).collect())
    }
}
