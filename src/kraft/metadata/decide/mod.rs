//! Chooses the records that a command writes, as KRaft's controller does.
//!
//! ```text
//! op + state   → decision: the reply, and steps that write entries
//! step + state → some entries, which are replayed immediately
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

use super::state::{Entry, State};
use super::{Note, Op, Order, Rejection, Timestamp};

mod brokers;
mod chosen;
mod configs;
mod elections;
mod eligible;
mod features;
mod goals;
mod jobs;
mod kafka;
mod partitions;
mod placement;
mod proposer;
mod reassignments;
mod repair;
mod security;
mod settings;
mod step;
mod tokens;
mod topics;

pub(super) use self::kafka::{decide_after_search, mend};
use self::step::Step;

/// Largest number of partitions that one part of a decision changes. A part takes about 1 ms. No
/// work may block a node for more than 20 ms.
pub(super) const PART_PARTITIONS: usize = 1_000;

/// The main object of an accepted command, if it has one.
pub(super) type Reply = Option<Entry>;

/// An accepted command: its answer, and its remaining steps. The default does nothing.
#[derive(Debug, Default)]
pub(super) struct Decision {
    answer: Reply,
    steps: VecDeque<Step>,
}

impl Decision {
    /// The command changes nothing, because the state already contains `answer`.
    fn unchanged(answer: impl Into<Entry>) -> Self {
        Self::default().answering(answer)
    }

    /// The command writes one entry, which is its answer.
    fn record(entry: impl Into<Entry>) -> Self {
        Self::records([entry])
    }

    /// The command writes these entries. The first one is its answer.
    fn records(entries: impl IntoIterator<Item: Into<Entry>>) -> Self {
        let mut entries = entries.into_iter().map(Into::into).peekable();
        Self { answer: entries.peek().cloned(), steps: entries.map(Step::Replay).collect() }
    }

    fn answering(self, answer: impl Into<Entry>) -> Self {
        Self { answer: Some(answer.into()), ..self }
    }

    /// Adds an entry after the other steps.
    fn write(&mut self, entry: impl Into<Entry>) {
        self.steps.push_back(Step::Replay(entry.into()));
    }

    /// The answer, without the steps.
    pub(super) fn into_answer(self) -> Reply {
        self.answer
    }

    /// Runs all steps, and returns the answer.
    pub(super) fn take_all(mut self, state: &mut State, now: Timestamp) -> Reply {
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
    ) -> Option<Reply> {
        let mut left = partitions;
        while let Some(step) = self.steps.front_mut() {
            if !step.take(state, now, &mut left) {
                return None;
            }
            self.steps.pop_front();
        }
        Some(self.answer.take())
    }
}

/// Chooses the entries that `order` writes, or refuses it. `now` is the command's stamp: its
/// unique timestamp in cluster time.
pub(super) fn decide(
    state: &State,
    now: Timestamp,
    order: Order<'_>,
) -> Result<Decision, Rejection> {
    let decider = Decider { state, now };
    decider.check_phase(&order.op)?;
    match &order {
        Order {
            op:
                Op::Enable(_)
                | Op::Job(_)
                | Op::Repair(_)
                | Op::InstallLeaders(_)
                | Op::Switch(..)
                | Op::Note(Note::Silences(_) | Note::Settings(_) | Note::GuardRails(_)),
            ..
        } => {}
        Order { is_for_kafka: true, .. } => _ = decider.kafka()?,
        Order { op, .. } if state.kafka.is_some() => decider.check_harmless(op)?,
        _ => {}
    }
    decider.decide(order.op)
}

/// Applies the rules. Contains the state before a command or a step, and the command's stamp.
#[derive(Clone, Copy)]
struct Decider<'a> {
    state: &'a State,
    now: Timestamp,
}

impl Decider<'_> {
    fn decide(&self, op: Op<'_>) -> Result<Decision, Rejection> {
        match op {
            Op::RegisterBroker(change, previous) => self.register_broker(change, previous),
            Op::Cordon(broker, directories) => self.cordon(broker, directories),
            Op::UpdateBroker(change) => self.update_broker(change),
            Op::UnregisterBroker(change) => self.unregister_broker(change),
            Op::FenceBroker(broker) => self.fence_broker(broker),
            Op::UnfenceBroker(broker) => self.unfence_broker(broker),
            Op::BeginShutdown(broker) => self.begin_shutdown(broker),
            Op::CreateTopic(change) => self.create_topic(change),
            Op::CreatePartitions(change) => self.create_partitions(change),
            Op::DeleteTopic(change) => self.delete_topic(change),
            Op::CreatePartition(change) => self.create_partition(change),
            Op::AlterPartition(change) => self.alter_partition(change),
            Op::ElectLeaders(change) => self.elect_leaders(change),
            Op::ReassignPartition(change) => self.reassign_partition(change),
            Op::Repair(all) => self.repair(all),
            Op::InstallLeaders(change) => self.install_leaders(change),
            Op::NoteDivergence(broker, fetch) => self.note_divergence(broker, fetch),
            Op::RegisterProducer(change) => self.register_producer(change),
            Op::AllocateProducerIds(change) => self.allocate_producer_ids(change),
            Op::AlterConfigs(change) => Ok(self.forgetting_eligible(self.alter_configs(change)?)),
            Op::UpdateFeature(change) => self.update_feature(change),
            Op::UpdateFeatures(updates) => self.update_features(updates),
            Op::ReassignEqually(change) => self.reassign_equally(change),
            Op::FailDirectories(broker, failed) => self.fail_directories(broker, failed),
            Op::AssignDirectories(broker, all) => {
                self.assign_directories(self.kafka()?, broker, all)
            }
            Op::AlterAnyConfigs { resource, changes, is_whole, is_forwarded } => self
                .alter_any_configs(self.kafka()?, resource, changes, is_whole, is_forwarded)
                .map(|it| self.forgetting_eligible(it)),
            Op::AlterAcls { acls, exist } => self.alter_acls(acls, exist),
            Op::AlterScram(user, changes) => self.alter_scram(user, changes),
            Op::AlterQuotas(entity, changes) => self.alter_quotas(entity, changes),
            Op::Enable(founding) => self.enable(&founding),
            Op::Announce(controller) => self.announce(controller),
            Op::Retire(node) => self.retire(node),
            Op::RegisterController(it) => {
                Ok(Decision::record(Entry::Registration(it.clone().into(), true)))
            }
            Op::UnregisterController(id) => self.unregister_controller(id),
            Op::CreateToken(it) => Ok(Decision::record(Entry::Token(it.clone().into(), true))),
            Op::AlterToken { id, caller, now_ms, change } => {
                self.alter_token(id, caller, now_ms, change)
            }
            Op::SweepTokens(now_ms) => self.sweep_tokens(now_ms),
            Op::Note(note) => {
                if let Note::GuardRails(change) = &note {
                    self.state.guard_rails().check_change(change)?;
                }
                Ok(Decision { answer: None, steps: [Step::Note(note)].into() })
            }
            Op::Switch(turn, step) => self.switch(turn, step),
            Op::Job(change) => self.change_jobs(change),
            Op::Idle => Ok(self.idle()),
        }
    }
}
