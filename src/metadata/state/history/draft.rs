//! The event of the command that is being applied.

use std::fmt::Display;
use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;
use yakt_base::author::Author;
use yakt_base::machine::{Timestamp, Version};
use yakt_base::quote::shortened;

use super::subject::{CLUSTER, Object, Subject};
use super::topics::Topics;
use super::{Action, Counts, Event, Field, Head, Kind, Lane, fields_in};
use crate::migrate::rules::Rule;
use crate::state::jobs::Jobs;
use crate::{Command, JobChange, RecordOffset, State, Submission};

/// Largest number of fields in an event.
const FIELDS_MAX: usize = 32;

/// Most events fit, so their text is never moved.
const USUAL_BYTES: usize = 256;

#[derive(Clone, Debug)]
pub(crate) struct Draft {
    pub(super) action: Action,
    lane: Lane,
    text: Vec<u8>,
    head_bytes: usize,
    fields: usize,
    pub(super) counts: Counts,
    /// Whether the command is about single partitions. Others only count theirs.
    pub(super) lists_partitions: bool,
    topics: Topics,
    /// The next offset before the command. `None` if the command is a change even without a record.
    offset: Option<RecordOffset>,
    /// The cluster's partitions before the command.
    partitions: usize,
    /// The number of partitions to which the command raises a topic.
    total: Option<u32>,
    /// The jobs before a command that may change them.
    jobs: Option<Arc<Jobs>>,
}

impl Draft {
    fn append(&mut self, value: &impl Serialize) {
        let text = postcard::to_extend(value, std::mem::take(&mut self.text));
        self.text = text.expect("texts and numbers can be encoded");
    }

    pub(super) fn is_about(&self, (kind, name): &Object<'_>) -> bool {
        postcard::from_bytes(&self.text)
            .is_ok_and(|it: Head<'_>| it.kind == *kind && it.name == name)
    }

    /// Lets the name of `topic` find the event.
    pub(super) fn note_topic(&mut self, topic: &str) {
        if !self.is_about(&(Kind::Topic, topic.into())) {
            self.topics.note(topic);
        }
    }

    fn mention_topics(&mut self) {
        for name in std::mem::take(&mut self.topics).missing_in(&self.text[self.head_bytes..]) {
            let mention: Field<'_> = (&name, None, None);
            self.append(&mention);
        }
    }

    /// Whether another field fits. If not, it is counted.
    pub(super) fn admits(&mut self) -> bool {
        self.counts.omitted += usize::from(self.fields == FIELDS_MAX);
        self.fields < FIELDS_MAX
    }

    pub(super) fn add(&mut self, name: &str, before: Option<&str>, after: Option<&str>) {
        if self.admits() {
            self.fields += 1;
            self.append(&(shortened(name), before.map(shortened), after.map(shortened)));
        }
    }

    /// A job's own changes come before its moves, which may fill the event.
    fn put_jobs_first(&mut self, before: &Jobs, after: &Jobs) {
        let others = self.text.split_off(self.head_bytes);
        self.fields = 0;
        self.note_jobs(before, after);
        if self.fields > 0 && self.lane == Lane::Routine {
            self.lane = Lane::Settings;
        }
        for (name, before, after) in fields_in(&others) {
            self.add(name, before, after);
        }
    }

    /// Whether the command has only written values that were there before.
    const fn changes_nothing(&self) -> bool {
        matches!(self.action, Action::AlterConfigs | Action::UpdateFeatures | Action::UpdateBroker)
            && self.fields == 0
            && self.counts.partitions == 0
    }

    /// Adds a field if its value changes.
    pub(super) fn compare<T: Display + PartialEq>(
        &mut self,
        name: impl Display,
        before: Option<T>,
        after: Option<T>,
    ) {
        if before != after && self.admits() {
            let [before, after] = [before, after].map(|it| it.map(|it| it.to_string()));
            self.add(&name.to_string(), before.as_deref(), after.as_deref());
        }
    }
}

/// Opens the event of a command, notes its changes, and adds it to the history.
pub(crate) struct EventDrafter<'a>(pub(crate) &'a mut State);

impl EventDrafter<'_> {
    /// Whether the active version has a history.
    const fn keeps_history(&self) -> bool {
        self.0.rules.has(Rule::History)
    }

    /// Begins the event of a command, before that changes anything.
    pub(crate) fn open(&mut self, Submission { command, author, .. }: &Submission) {
        let author = author.as_ref().map(Author::borrowed);
        let Some(mut draft) = Subject::of(self.0, command).and_then(|it| self.draft_of(it, author))
        else {
            return;
        };
        match command {
            Command::ElectLeaders(_) if author.is_none() => draft.lane = Lane::Routine,
            Command::CreatePartitions(it) => draft.total = Some(it.count),
            Command::Job(JobChange::CancelMove { reason, .. }) => {
                draft.add("reason", None, Some(reason));
            }
            Command::Job(JobChange::ForceMove(_)) => draft.add("force", None, Some("true")),
            Command::Job(_) => draft.jobs = Some(Arc::clone(&self.0.jobs)),
            Command::Switch { .. } => {
                draft.jobs = Some(Arc::clone(&self.0.jobs));
                draft.offset = None;
            }
            Command::AlterGuardRails(change) => {
                draft.note_guard_rails(self.0.guard_rails(), &self.0.guard_rails().with(change));
            }
            Command::SetElectionRule(rule) => {
                draft.compare("rule", Some(self.0.election_rule().as_str()), Some(rule.as_str()));
            }
            Command::DismissBroker(_) => draft.offset = None,
            _ => {}
        }
        self.0.draft = Some(draft);
    }

    /// Adds the event of an upgrade. Its log entry names no caller.
    pub(crate) fn record_upgrade(&mut self, stamp: Timestamp, before: Version, after: Version) {
        if !self.0.rules.has(Rule::RecordedUpgrades) {
            return;
        }
        let subject = Subject { action: Action::Upgrade, lane: Lane::Removals, object: CLUSTER };
        self.0.draft = self.draft_of(subject, None).map(|mut draft| {
            draft.compare("format", Some(before.format), Some(after.format));
            draft.compare("machine", Some(before.machine), Some(after.machine));
            draft
        });
        self.close(stamp, true);
    }

    fn draft_of(&self, subject: Subject<'_>, author: Option<Author<&str>>) -> Option<Draft> {
        if !self.keeps_history() {
            return None;
        }
        let Subject { action, lane, object: (kind, name) } = subject;
        let mut draft = Draft {
            lane,
            text: Vec::with_capacity(USUAL_BYTES),
            action,
            head_bytes: 0,
            fields: 0,
            jobs: None,
            counts: Counts::default(),
            lists_partitions: matches!(
                action,
                Action::ReassignPartition
                    | Action::CancelMove
                    | Action::ElectLeaders
                    | Action::AlterPartition
                    | Action::RepairPartitions
                    | Action::AdvanceJob
                    | Action::AlterJob
                    | Action::AlterHealing
            ),
            topics: Topics::default(),
            offset: Some(self.0.next_offset),
            partitions: self.0.partitions.len(),
            total: None,
        };
        draft.append(&Head { action, kind, name: &shortened(&name), author });
        draft.head_bytes = draft.text.len();
        Some(draft)
    }

    /// Keeps the open event if its command was accepted, and has changed something.
    pub(crate) fn close(&mut self, stamp: Timestamp, is_accepted: bool) {
        self.0.unclean.forget_old(stamp);
        let Some(mut draft) = self.0.draft.take().filter(|_| is_accepted) else { return };
        if let Some(before) = draft.jobs.take() {
            draft.put_jobs_first(&before, &self.0.jobs);
        }
        let is_only_throttle = draft.action == Action::AdvanceJob && draft.counts.partitions == 0;
        if draft.fields == 0 && (is_only_throttle || draft.offset == Some(self.0.next_offset)) {
            return;
        }
        // A deleted partition has no entry.
        let grown = self.0.partitions.len().abs_diff(draft.partitions);
        draft.counts.partitions = draft.counts.partitions.max(grown);
        if let Some(total) = draft.total.map(|it| it as usize) {
            draft.compare("partitions", total.checked_sub(grown), Some(total));
        }
        draft.mention_topics();
        let is_unclean = draft.counts.unclean > 0 && draft.lane != Lane::Removals;
        let lane = if is_unclean { Lane::Unclean } else { draft.lane };
        let text = Bytes::copy_from_slice(&draft.text);
        let event = Event { stamp, counts: draft.counts, text };
        let is_fair = self.0.rules.has(Rule::FairHistory);
        let lane = if is_fair && draft.changes_nothing() { Lane::Routine } else { lane };
        // The search for repeats reads the whole lane, which the most frequent commands must not.
        let is_frequent = matches!(draft.action, Action::CreateTopic | Action::DeleteTopic);
        if is_fair && lane != Lane::Routine && !is_frequent {
            self.0.history.0[lane as usize].thin_repeats_of(&event);
        }
        self.0.history.0[lane as usize].push(event);
    }
}
