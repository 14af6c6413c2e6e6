//! Chooses the records that a command writes, as KRaft's controller does.
//!
//! ```text
//! command + state → decision: the reply, and steps that write entries
//! step + state    → some entries, which are replayed immediately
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

use super::state::{Brokers, Entry, Note, Partitions, State, Topics};
use super::{Command, Rejection, Submission, Timestamp};

mod brokers;
mod chosen;
mod configs;
mod dry_run;
mod elections;
mod eligible;
mod features;
mod jobs;
mod kafka;
mod partitions;
mod placement;
mod reassignments;
mod security;
mod settings;
mod step;
mod tokens;
mod topics;

pub use self::dry_run::DryRun;
pub use self::jobs::throttle_of_copy;
pub use self::kafka::kafka_obstacles;
pub(super) use self::kafka::{decide_after_search, kafka_findings, mend};
use self::step::Step;

/// Largest number of partitions that one part of a decision changes. A part takes about 1 ms. No
/// work may block a node for more than 20 ms.
pub(super) const PART_PARTITIONS: usize = 1_000;

/// An accepted command: its answer, and its remaining steps. The default does nothing.
#[derive(Debug, Default)]
pub(super) struct Decision {
    /// The main object, if the command has one.
    answer: Option<Entry>,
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

    /// The command takes these steps, and has no main object.
    fn steps(steps: impl IntoIterator<Item = Step>) -> Self {
        Self { answer: None, steps: steps.into_iter().collect() }
    }

    /// The command only leaves `note`.
    fn note(note: Note) -> Self {
        Self::steps([Step::Note(note)])
    }

    fn answering(self, answer: impl Into<Entry>) -> Self {
        Self { answer: Some(answer.into()), ..self }
    }

    /// Adds an entry after the other steps.
    fn write(&mut self, entry: impl Into<Entry>) {
        self.steps.push_back(Step::Replay(entry.into()));
    }

    /// The answer, without the steps.
    pub(super) fn into_answer(self) -> Option<Entry> {
        self.answer
    }

    /// Runs all steps, and returns the answer.
    pub(super) fn take_all(mut self, state: &mut State, now: Timestamp) -> Option<Entry> {
        loop {
            if let Some(answer) = self.take_part(state, now, PART_PARTITIONS) {
                return answer;
            }
        }
    }

    /// Runs the next steps until they have changed `partitions` partitions (at least one). Returns
    /// the answer after the last step, and `None` if steps are left.
    #[expect(clippy::option_option, reason = "a finished command may have no answer")]
    pub(super) fn take_part(
        &mut self,
        state: &mut State,
        now: Timestamp,
        partitions: usize,
    ) -> Option<Option<Entry>> {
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

/// Chooses the entries that a command writes, or refuses it. `now` is the command's stamp: its
/// unique timestamp in cluster time.
pub(super) fn decide(
    state: &State,
    now: Timestamp,
    Submission { command, is_trusted, .. }: &Submission,
) -> Result<Decision, Rejection> {
    let decider = Decider { state, now };
    decider.check_phase(command)?;
    if *is_trusted || command.needs_kafka_mode() {
        decider.kafka()?;
    } else if state.kafka().is_some() {
        decider.check_harmless(command)?;
    }
    decider.decide(command)
}

/// Applies the rules. Contains the state before a command or a step, and the command's stamp.
#[derive(Clone, Copy)]
struct Decider<'a> {
    state: &'a State,
    now: Timestamp,
}

impl<'a> Decider<'a> {
    const fn brokers(&self) -> &'a Brokers {
        self.state.broker_table()
    }

    const fn topics(&self) -> &'a Topics {
        self.state.topic_table()
    }

    const fn partitions(&self) -> &'a Partitions {
        self.state.partition_table()
    }

    fn decide(&self, command: &Command) -> Result<Decision, Rejection> {
        match command {
            Command::RegisterBroker(change) => self.register_broker(change, None),
            Command::UpdateBroker(change) => self.update_broker(change),
            Command::UnregisterBroker(change) => self.unregister_broker(change),
            Command::FenceBroker(broker) => self.fence_broker(*broker),
            Command::UnfenceBroker(broker) => self.unfence_broker(*broker),
            Command::BeginShutdown(broker) => self.begin_shutdown(*broker),
            Command::CreateTopic(change) => self.create_topic(change),
            Command::CreatePartitions(change) => self.create_partitions(change),
            Command::DeleteTopic(change) => self.delete_topic(change),
            Command::CreatePartition(change) => self.create_partition(change),
            Command::AlterPartition(change) => self.alter_partition(change),
            Command::ElectLeaders(change) => self.elect_leaders(change),
            Command::ReassignPartition(change) => self.reassign_partition(change),
            Command::RegisterProducer(change) => self.register_producer(change),
            Command::AllocateProducerIds(change) => self.allocate_producer_ids(change),
            Command::AlterConfigs(change) => {
                Ok(self.forgetting_eligible(self.alter_configs(change)?))
            }
            Command::UpdateFeature(change) => self.update_feature(change),
            Command::Register { broker, previous_epoch } => {
                self.register_broker(broker, *previous_epoch)
            }
            Command::Cordon { broker, directories } => self.cordon(*broker, directories),
            Command::Repair(all) => self.repair(all),
            Command::InstallLeaders(change) => self.install_leaders(change),
            Command::NoteDivergence(broker, fetch) => self.note_divergence(*broker, *fetch),
            Command::UpdateFeatures(updates) => self.update_features(updates),
            Command::ReassignEqually(change) => self.reassign_equally(change),
            Command::FailDirectories { broker, directories } => {
                self.fail_directories(*broker, directories)
            }
            Command::AssignDirectories { broker, replicas } => {
                self.assign_directories(self.kafka()?, *broker, replicas)
            }
            Command::AlterKafkaConfigs { resource, changes, is_whole }
            | Command::ForwardConfigs { resource, changes, is_whole } => {
                let is_forwarded = matches!(command, Command::ForwardConfigs { .. });
                self.alter_any_configs(self.kafka()?, resource, changes, *is_whole, is_forwarded)
                    .map(|it| self.forgetting_eligible(it))
            }
            Command::AlterAcls { acls, exist } => self.alter_acls(acls, *exist),
            Command::AlterScram { user, changes } => self.alter_scram(user, changes),
            Command::AlterQuotas { entity, changes } => self.alter_quotas(entity, changes),
            Command::Found { cluster_id, level, only_if_unused } => {
                self.enable(cluster_id, *level, *only_if_unused)
            }
            Command::Announce(controller) => self.announce(controller),
            Command::Retire(node) => self.retire(*node),
            Command::RegisterController(it) => {
                Ok(Decision::record(Entry::Registration(it.clone().into(), true)))
            }
            Command::UnregisterController(id) => self.unregister_controller(*id),
            Command::CreateToken(it) => Ok(Decision::record(Entry::Token(it.clone().into(), true))),
            Command::AlterToken { id, caller, now_ms, change } => {
                self.alter_token(id, caller, *now_ms, *change)
            }
            Command::SweepTokens { now_ms } => self.sweep_tokens(*now_ms),
            Command::AlterGuardRails(change) => {
                self.state.guard_rails().check_change(change)?;
                Ok(Decision::note(Note::GuardRails(change.clone())))
            }
            Command::RaiseEpoch => Ok(Decision::note(Note::RaiseEpoch)),
            Command::NoteSnapshot(uuid) => Ok(Decision::note(Note::Snapshot(*uuid))),
            Command::NoteSettings(all) => Ok(Decision::note(Note::Settings(all.clone()))),
            Command::NoteSilences(all) => Ok(Decision::note(Note::Silences(all.clone()))),
            Command::NoteUnreached(node) => Ok(Decision::note(Note::Unreached(*node))),
            Command::NoteBroker(broker, finding) => self.note_broker(*broker, finding),
            Command::TurnOnEligible => self.turn_on_eligible(),
            Command::SetElectionRule(rule) => Ok(Decision::note(Note::ElectionRule(*rule))),
            Command::DismissBroker(id) => self.dismiss_broker(*id),
            Command::Switch { turn, step } => self.switch(*turn, step),
            Command::Job(change) => self.change_jobs(change),
            Command::Idle => Ok(self.idle()),
        }
    }
}
