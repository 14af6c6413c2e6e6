//! The metadata as a replicated state machine.

use std::borrow::Borrow;

use yakt_base::author::{ANONYMOUS, Author};
use yakt_base::codec::{DecodeError, Parts};
use yakt_base::machine::predecessor::Predecessor;
use yakt_base::machine::{Applicant, Extension, Floor, Machine, Progress, Version};
use yakt_base::probe::buggify;

use super::decide::{
    Decision, PART_PARTITIONS, Reply, decide, decide_after_search, decide_plain, mend,
};
use super::migrate::rules::{FLOOR, Rule, VERSION};
use super::state::{State, kraft_version};
use super::{
    Change, ClientResource, Command, KafkaResource, Layout, Parcel, Phase, Position, Record,
    Rejection, RejectionCode, ScramMechanism, Signed, Switch, Timestamp,
};

/// The answer to a command: its main record, or the reason for its refusal.
///
/// A command whose change was already made also succeeds. Its answer is the existing record.
pub type Outcome = Result<Record, Rejection>;

/// A command that creates at most this many partitions takes less than a millisecond.
const BRIEF_PARTITIONS: u32 = 100;

/// The number of topics or configs that one part of the search for obstacles examines. This takes
/// some milliseconds if each topic has 10,000 partitions.
const PART_FINDINGS: usize = 16;

/// The released form of `reply`. [`Outcome`] has no success without a record.
fn released(reply: Reply, now: Timestamp) -> Record {
    reply.map_or_else(|| kraft_version(now).into(), |entry| entry.to_record(now))
}

impl State {
    /// The answer that `change` would get at the cluster time `now`. Changes nothing.
    ///
    /// # Errors
    ///
    /// When the command would be refused.
    pub fn preview(&self, now: Timestamp, change: &Change) -> Outcome {
        decide_plain(self, now, change).map(|decision| released(decision.into_answer(), now))
    }

    /// Like [`preview`](Self::preview), for any command.
    pub fn preview_command(&self, now: Timestamp, command: &Command) -> Outcome {
        decide(self, now, command).map(|decision| released(decision.into_answer(), now))
    }

    /// Whether the active version has `command`.
    pub fn knows(&self, command: &Command) -> bool {
        command.version() <= self.rules.0
    }

    /// Begins to turn Kafka mode on. The search for obstacles reads the whole state, in parts.
    fn begin_enabling(
        &mut self,
        now: Timestamp,
        cluster_id: String,
        level: Option<u16>,
    ) -> Progress<Self> {
        let mut findings = self.kafka_findings().peekable();
        let size = if buggify!("obstacles are sought in tiny parts") { 1 } else { PART_FINDINGS };
        let mut part = move |state: &mut Self| {
            let obstacle = findings.by_ref().take(size).flatten().next();
            (obstacle.is_some() || findings.peek().is_none()).then(|| {
                decide_after_search(state, now, &cluster_id, level, obstacle)
                    .map(|it| released(it.take_all(state, now), now))
            })
        };
        part(self).map_or_else(|| Progress::More(Box::new(part)), Progress::Done)
    }

    /// Begins to apply a parcel, one piece in each part. A bad record undoes all of them.
    fn begin_inheriting(
        &mut self,
        now: Timestamp,
        snapshot: Option<Position>,
        parcel: &Parcel,
    ) -> Progress<Self> {
        let (before, mut pieces) = (self.clone(), self.take_pieces(parcel));
        if let Some(end) = snapshot {
            self.clear_for_snapshot(now, end);
        }
        let mut part = move |state: &mut Self| {
            if let Some(Err(reason)) = pieces.pop_front().map(|it| state.inherit_piece(now, &it)) {
                *state = before.clone();
                return Some(Err(Rejection::new(RejectionCode::HarmsKafka, reason)));
            }
            pieces.is_empty().then(|| Ok(released(None, now)))
        };
        part(self).map_or_else(|| Progress::More(Box::new(part)), Progress::Done)
    }

    /// Like [`carry_out`](Self::carry_out). The last part adds the command to the history.
    fn begin_as(
        &mut self,
        now: Timestamp,
        command: &Command,
        author: Option<&Author>,
    ) -> Progress<Self> {
        self.open_event(command, author.map(Author::borrowed));
        let progress = self.carry_out(now, command);
        self.closing_event(now, progress)
    }

    /// Lets the last part of a command close the open event.
    fn closing_event(&mut self, now: Timestamp, progress: Progress<Self>) -> Progress<Self> {
        match progress {
            Progress::Done(outcome) => {
                self.close_event(now, outcome.is_ok());
                Progress::Done(outcome)
            }
            Progress::More(mut part) => Progress::More(Box::new(move |state| {
                part(state).inspect(|outcome| state.close_event(now, outcome.is_ok()))
            })),
        }
    }

    /// Applies the first part of a command.
    fn carry_out(&mut self, now: Timestamp, command: &Command) -> Progress<Self> {
        match command {
            Command::Enable { cluster_id, only_if_unused: false } if self.kafka.is_none() => {
                self.begin_enabling(now, cluster_id.to_string(), None)
            }
            Command::Found { cluster_id, level, only_if_unused: false } if self.kafka.is_none() => {
                self.begin_enabling(now, cluster_id.clone(), *level)
            }
            Command::Switch { step: Switch::Inherit { snapshot, parcel, .. }, .. } => {
                match decide(self, now, command) {
                    Ok(_) => self.begin_inheriting(now, *snapshot, parcel),
                    Err(rejection) => Progress::Done(Err(rejection)),
                }
            }
            _ => self.begin_decided(now, decide(self, now, command)),
        }
    }

    /// Applies the first part of a decision.
    fn begin_decided(
        &mut self,
        now: Timestamp,
        decided: Result<Decision, Rejection>,
    ) -> Progress<Self> {
        let mut decision = match decided {
            Ok(decision) => decision,
            Err(rejection) => return Progress::Done(Err(rejection)),
        };
        // Simulated commands are small, so only a tiny part splits them. Each node may choose its
        // own size, because the size must not change the result.
        let part = if buggify!("a command is applied in tiny parts") { 1 } else { PART_PARTITIONS };
        match decision.take_part(self, now, part) {
            Some(answer) => Progress::Done(Ok(released(answer, now))),
            None => Progress::More(Box::new(move |state| {
                decision.take_part(state, now, part).map(|it| Ok(released(it, now)))
            })),
        }
    }
}

impl Extension<State> for Command {
    /// Version 2 is released. So each pattern names every field, and every variant of a nested
    /// enum that can grow. An addition then does not compile until it has its version here.
    fn version(&self) -> u32 {
        match self {
            Self::Enable { cluster_id: _, only_if_unused: _ }
            | Self::Announce(_)
            | Self::Retire(_)
            | Self::Trusted(_)
            | Self::FailDirectories { broker: _, directories: _ }
            | Self::AssignDirectories { broker: _, replicas: _ }
            | Self::AlterConfigs {
                resource:
                    KafkaResource::Cluster(_)
                    | KafkaResource::Client(ClientResource::Group(_) | ClientResource::Metrics(_)),
                changes: _,
                is_whole: _,
            }
            | Self::UpdateFeatures(_)
            | Self::ReassignEqually(_)
            | Self::AlterAcls { acls: _, exist: _ }
            | Self::AlterQuotas { entity: _, changes: _ } => 2,
            Self::AlterScram { user: _, changes } => {
                let versions = changes.iter().map(|(mechanism, _)| match mechanism {
                    ScramMechanism::Sha256 | ScramMechanism::Sha512 => 2,
                });
                versions.fold(2, u32::max)
            }
            Self::Found { .. }
            | Self::Register { .. }
            | Self::Repair(_)
            | Self::Cordon { .. }
            | Self::ForwardConfigs { .. }
            | Self::RegisterController(_)
            | Self::UnregisterController(_)
            | Self::CreateToken(_)
            | Self::AlterToken { .. }
            | Self::SweepTokens { .. }
            | Self::Idle
            | Self::Plain(_)
            | Self::RaiseEpoch
            | Self::NoteSnapshot(_)
            | Self::NoteSettings(_)
            | Self::AlterGuardRails(_)
            | Self::NoteSilences(_) => 3,
            Self::Job(change) => change.version(),
            Self::Switch { step, .. } => step.version(),
            Self::InstallLeaders(_) | Self::NoteDivergence(..) | Self::NoteUnreached(_) => 4,
            Self::NoteBroker(..)
            | Self::TurnOnEligible
            | Self::SetElectionRule(_)
            | Self::DismissBroker(_) => 5,
        }
    }

    fn begin(&self, state: &mut State, now: Timestamp) -> Progress<State> {
        state.begin_as(now, self, None)
    }

    fn is_brief(&self, state: &State) -> bool {
        matches!(self, Self::Plain(change) | Self::Trusted(change) if state.is_brief(change))
    }

    fn growth_bytes(&self, state: &State) -> u64 {
        state.estimated_growth(self) as u64
    }
}

impl<C, A> Extension<State> for Signed<C, A>
where
    C: Borrow<Command> + Send + Sync,
    A: Borrow<Author> + Send + Sync,
{
    fn version(&self) -> u32 {
        self.0.borrow().version().max(3)
    }

    fn begin(&self, state: &mut State, now: Timestamp) -> Progress<State> {
        state.begin_as(now, self.0.borrow(), Some(self.1.borrow()))
    }

    fn is_brief(&self, state: &State) -> bool {
        self.0.borrow().is_brief(state)
    }

    fn applicant(&self, state: &State) -> Option<Applicant<'_>> {
        state.rules.has(Rule::OwnedKeys).then(|| Applicant {
            name: Some(self.1.borrow().name.as_str()).filter(|name| *name != ANONYMOUS),
            deletes: matches!(
                self.0.borrow(),
                Command::Plain(Change::DeleteTopic(_) | Change::UnregisterBroker(_))
            ),
        })
    }

    fn growth_bytes(&self, state: &State) -> u64 {
        self.0.borrow().growth_bytes(state)
    }
}

impl Machine for State {
    const VERSION: u32 = VERSION;
    const HAS_TESTED_SNAPSHOTS: bool = true;
    const FLOOR: Option<Floor> = Some(FLOOR);

    type Command = Change;
    type Output = Outcome;

    /// Never panics. A command that contradicts the state is refused.
    fn apply(&mut self, now: Timestamp, change: &Change) -> Outcome {
        self.open_change_event(change, None);
        let outcome =
            decide_plain(self, now, change).map(|it| released(it.take_all(self, now), now));
        self.close_event(now, outcome.is_ok());
        outcome
    }

    fn begin(&mut self, now: Timestamp, change: &Change) -> Progress<Self> {
        self.open_change_event(change, None);
        let progress = self.begin_decided(now, decide_plain(self, now, change));
        self.closing_event(now, progress)
    }

    fn is_brief(&self, change: &Change) -> bool {
        let is_small = |layout: &Layout| match layout {
            Layout::Counts { partitions, .. } => partitions.is_some_and(|n| n <= BRIEF_PARTITIONS),
            Layout::Assignments(all) => all.len() <= BRIEF_PARTITIONS as usize,
        };
        let is_brief = match change {
            Change::CreateTopic(topic) => topic.layout.as_ref().is_none_or(is_small),
            Change::CreatePartition(_)
            | Change::AlterPartition(_)
            | Change::ReassignPartition(_)
            | Change::RegisterProducer(_)
            | Change::AllocateProducerIds(_) => true,
            _ => false,
        };
        is_brief && !buggify!("a brief command is applied to a clone")
    }

    fn read_extension(parts: &mut Parts<'_>) -> Result<Box<dyn Extension<Self>>, DecodeError> {
        Ok(match Command::read(parts)? {
            (change, Some(author)) => Box::new(Signed(change, author)),
            (change, None) => Box::new(change),
        })
    }

    fn upgrade_to(&mut self, now: Timestamp, version: u32) {
        self.adopt_rules(now, version);
    }

    fn note_upgrade(&mut self, now: Timestamp, before: Version, after: Version) {
        self.record_upgrade(now, before, after);
    }

    fn upgrade_obstacle(&self) -> Option<&'static str> {
        let is_switching = !matches!(self.phase(), Phase::Leading | Phase::Shadow)
            || self.absent_brokers().next().is_some();
        is_switching.then_some("a switch between Kafka's controllers and the nodes is under way")
    }

    fn hashed_refusal(&self, output: &[u8]) -> Option<u32> {
        if !self.rules.has(Rule::HashedCodes) {
            return None;
        }
        // An `Outcome` begins with its variant, and a `Rejection` with its code.
        let start: Result<(), RejectionCode> = Parts::of(output).ok()?.take().ok()?;
        start.err().map(|code| code as u32)
    }

    fn note_command_term(&mut self, term: u64) {
        self.term = term;
    }

    fn resume_after_loss(&mut self, now: Timestamp) {
        let is_rescue = matches!(self.phase(), Phase::Rescuing(_));
        self.resume_succession();
        // A shadow has lost nothing that it cannot fetch again.
        if self.phase() == Phase::Shadow {
            self.give_up_jobs(now);
        } else {
            self.skip_offsets(now);
            self.forget_silences();
            self.pause_jobs(now);
            self.resume_kafka(now);
        }
        if is_rescue {
            mend(self, now);
        }
    }

    fn predecessor(snapshot: Option<&[u8]>) -> Result<Box<dyn Predecessor>, DecodeError> {
        Ok(Box::new(super::migrate::format_1::State::decode(snapshot)?))
    }

    fn object_count(&self) -> usize {
        self.record_count()
    }

    fn work_done(&self) -> u64 {
        self.work
    }

    fn state_bytes(&self) -> u64 {
        self.estimated_bytes() as u64
    }

    fn growth_bytes(&self, change: &Change) -> u64 {
        self.change_growth(change) as u64
    }

    fn check_invariants(&self, now: Timestamp) -> Result<(), String> {
        self.check(now)
    }
}
