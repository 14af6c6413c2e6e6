//! Chooses the records that a command writes, as KRaft's controller does.
//!
//! ```text
//! command + state → decision: the answer, and steps that write records
//! step + state    → some records, which are replayed immediately
//! ```
//!
//! Most decisions write one or two records. But a command can change hundreds of thousands of
//! partitions, for example when a broker is fenced. The command is then applied in parts of a
//! thousand partitions, so that the node can do other work between the parts.
//!
//! The rules are those of Kafka's `ClusterControlManager`, `ReplicationControlManager` and
//! `PartitionChangeBuilder`. Where a rule differs from Kafka's, the function's documentation says
//! so.

use std::collections::VecDeque;

use super::state::State;
use super::{Change, Record, Rejection, Timestamp};

mod brokers;
mod configs;
mod elections;
mod kafka;
mod partitions;
mod placement;
mod proposer;
mod reassignments;
mod settings;
mod step;
mod topics;

pub(super) use self::kafka::{decide_after_search, decide_for_kafka};
use self::step::Step;

/// Largest number of partitions that one part of a decision changes. A part takes about 1 ms. No
/// work may block a node for more than 20 ms.
pub(super) const PART_PARTITIONS: usize = 1_000;

/// An accepted command: its answer, and its remaining steps.
#[derive(Debug)]
pub(super) struct Decision {
    answer: Record,
    steps: VecDeque<Step>,
}

impl Decision {
    /// The command changes nothing, because the state already contains `answer`.
    fn unchanged(answer: impl Into<Record>) -> Self {
        Self { answer: answer.into(), steps: VecDeque::new() }
    }

    /// The command writes one record, which is its answer.
    fn record(record: impl Into<Record>) -> Self {
        let record = record.into();
        Self { answer: record.clone(), steps: [Step::Replay(record)].into() }
    }

    /// The command writes these records. The first one is its answer.
    ///
    /// # Panics
    ///
    /// When `records` is empty.
    fn records(records: Vec<Record>) -> Self {
        let answer = records[0].clone();
        Self { answer, steps: records.into_iter().map(Step::Replay).collect() }
    }

    /// The answer, without the steps.
    pub(super) fn into_answer(self) -> Record {
        self.answer
    }

    /// Runs all steps, and returns the answer.
    pub(super) fn take_all(mut self, state: &mut State, now: Timestamp) -> Record {
        loop {
            if let Some(answer) = self.take_part(state, now, PART_PARTITIONS) {
                return answer;
            }
        }
    }

    /// Runs the next steps until they have changed `partitions` partitions (at least one). Returns
    /// the answer after the last step, and `None` if steps are left.
    pub(super) fn take_part(
        &mut self,
        state: &mut State,
        now: Timestamp,
        partitions: usize,
    ) -> Option<Record> {
        let mut left = partitions;
        while let Some(step) = self.steps.front_mut() {
            if !step.take(state, now, &mut left) {
                return None;
            }
            self.steps.pop_front();
        }
        Some(self.answer.clone())
    }
}

/// Chooses the records that `change` writes, or refuses it. `now` is the command's stamp: its
/// unique timestamp in cluster time.
pub(super) fn decide(
    state: &State,
    now: Timestamp,
    change: &Change,
) -> Result<Decision, Rejection> {
    let decider = Decider { state, now };
    if state.kafka.is_some() {
        decider.check_harmless(change)?;
    }
    decider.decide(change)
}

/// Applies the rules. Contains the state before a command or a step, and the command's stamp.
#[derive(Clone, Copy)]
struct Decider<'a> {
    state: &'a State,
    now: Timestamp,
}

impl Decider<'_> {
    fn decide(&self, change: &Change) -> Result<Decision, Rejection> {
        match change {
            Change::RegisterBroker(change) => self.register_broker(change),
            Change::UpdateBroker(change) => self.update_broker(change),
            Change::UnregisterBroker(change) => self.unregister_broker(change),
            Change::FenceBroker(broker) => self.fence_broker(*broker),
            Change::UnfenceBroker(broker) => self.unfence_broker(*broker),
            Change::BeginShutdown(broker) => self.begin_shutdown(*broker),
            Change::CreateTopic(change) => self.create_topic(change),
            Change::CreatePartitions(change) => self.create_partitions(change),
            Change::DeleteTopic(change) => self.delete_topic(change),
            Change::CreatePartition(change) => self.create_partition(change),
            Change::AlterPartition(change) => self.alter_partition(change),
            Change::ElectLeaders(change) => self.elect_leaders(change),
            Change::ReassignPartition(change) => self.reassign_partition(change),
            Change::RegisterProducer(change) => self.register_producer(change),
            Change::AllocateProducerIds(change) => self.allocate_producer_ids(change),
            Change::AlterConfigs(change) => self.alter_configs(change),
            Change::UpdateFeature(change) => self.update_feature(change),
        }
    }
}
