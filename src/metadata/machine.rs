//! The metadata as a replicated state machine.

use yakt_base::author::ANONYMOUS;
use yakt_base::codec::DecodeError;
use yakt_base::machine::command::Encoding;
use yakt_base::machine::predecessor::Predecessor;
use yakt_base::machine::{Applicant, Floor, Machine, Progress, Version};
use yakt_base::probe::buggify;

use super::decide::{
    Decision, DryRun, PART_PARTITIONS, decide, decide_after_search, kafka_findings, mend,
};
use super::migrate::rules::{FLOOR, Rule, VERSION};
use super::migrate::upgrade::adopt_rules;
use super::size::SizeEstimate;
use super::state::{Entry, EventDrafter, InvariantCheck, State, kraft_version, resume_after_loss};
use super::{
    Command, Layout, Outcome, Phase, Position, Rejection, RejectionCode, Reply, Submission, Switch,
    Timestamp, TransferPiece, stored,
};

/// A command that creates at most this many partitions takes less than a millisecond.
const BRIEF_PARTITIONS: u32 = 100;

/// The number of topics or configs that one part of the search for obstacles examines. This takes
/// some milliseconds if each topic has 10,000 partitions.
const PART_FINDINGS: usize = 16;

impl State {
    /// The answer that `submission` would get at the cluster time `now`. Changes nothing.
    pub fn preview(&self, now: Timestamp, submission: &Submission) -> Outcome {
        decide(self, now, submission).map(|decision| self.reply(now, decision.into_answer()))
    }

    pub const fn dry_run(&self) -> DryRun<'_> {
        DryRun(self)
    }

    /// The reply to a command whose main object is `answer`.
    fn reply(&self, now: Timestamp, answer: Option<Entry>) -> Reply {
        match answer.and_then(|entry| entry.record()) {
            Some(record) => Reply::Record(record),
            None if self.rules().has(Rule::BareReplies) => Reply::Done(now),
            None => Reply::Record(kraft_version(now).into()),
        }
    }

    /// Whether the active version has `command`.
    pub fn knows(&self, command: &Command) -> bool {
        command.version() <= self.rules().0
    }
}

/// Applies the first part of a command.
fn carry_out(state: &mut State, now: Timestamp, submission: &Submission) -> Progress<State> {
    if let Command::Found { cluster_id, level, only_if_unused: false } = &submission.command
        && state.kafka().is_none()
    {
        return begin_enabling(state, now, cluster_id.clone(), *level);
    }
    match (decide(state, now, submission), &submission.command) {
        (Err(rejection), _) => Progress::Done(Err(rejection)),
        (Ok(_), Command::Switch { step: Switch::Inherit { snapshot, transfer, .. }, .. }) => {
            begin_inheriting(state, now, *snapshot, transfer)
        }
        (Ok(decision), _) => begin_decided(state, now, decision),
    }
}

/// Begins to turn Kafka mode on. The search for obstacles reads the whole state, in parts.
fn begin_enabling(
    state: &mut State,
    now: Timestamp,
    cluster_id: String,
    level: Option<u16>,
) -> Progress<State> {
    let mut findings = kafka_findings(state).peekable();
    let size = if buggify!("obstacles are sought in tiny parts") { 1 } else { PART_FINDINGS };
    let mut part = move |state: &mut State| {
        let obstacle = findings.by_ref().take(size).flatten().next();
        (obstacle.is_some() || findings.peek().is_none()).then(|| {
            let decision = decide_after_search(state, now, &cluster_id, level, obstacle)?;
            let answer = decision.take_all(state, now);
            Ok(state.reply(now, answer))
        })
    };
    part(state).map_or_else(|| Progress::More(Box::new(part)), Progress::Done)
}

/// Begins to apply a transfer, one piece in each part. A bad record undoes all of them.
fn begin_inheriting(
    state: &mut State,
    now: Timestamp,
    snapshot: Option<Position>,
    transfer: &TransferPiece,
) -> Progress<State> {
    let (before, mut pieces) = (state.clone(), state.inheritor().take_pieces(transfer));
    if let Some(end) = snapshot {
        state.inheritor().clear_for_snapshot(now, end);
    }
    let mut part = move |state: &mut State| {
        let inherited = pieces.pop_front().map(|it| state.inheritor().inherit_piece(now, &it));
        if let Some(Err(reason)) = inherited {
            *state = before.clone();
            return Some(Err(Rejection::new(RejectionCode::HarmsKafka, reason)));
        }
        pieces.is_empty().then(|| Ok(state.reply(now, None)))
    };
    part(state).map_or_else(|| Progress::More(Box::new(part)), Progress::Done)
}

/// Applies the first part of a decision.
fn begin_decided(state: &mut State, now: Timestamp, mut decision: Decision) -> Progress<State> {
    // Simulated commands are small, so only a tiny part splits them. Each node may choose its
    // own size, because the size must not change the result.
    let size = if buggify!("a command is applied in tiny parts") { 1 } else { PART_PARTITIONS };
    let mut part = move |state: &mut State| {
        decision.take_part(state, now, size).map(|answer| Ok(state.reply(now, answer)))
    };
    part(state).map_or_else(|| Progress::More(Box::new(part)), Progress::Done)
}

impl Machine for State {
    const VERSION: u32 = VERSION;
    const HAS_TESTED_SNAPSHOTS: bool = true;
    const FLOOR: Option<Floor> = Some(FLOOR);
    const ENCODING: Option<Encoding<Submission>> =
        Some(Encoding { encode: stored::encode, decode: stored::decode });

    type Command = Submission;
    type Output = Outcome;

    /// Never panics. A command that contradicts the state is refused.
    fn apply(&mut self, now: Timestamp, submission: &Submission) -> Outcome {
        match self.begin(now, submission) {
            Progress::Done(outcome) => outcome,
            Progress::More(mut part) => loop {
                if let Some(outcome) = part(self) {
                    break outcome;
                }
            },
        }
    }

    /// The last part adds the command to the history.
    fn begin(&mut self, now: Timestamp, submission: &Submission) -> Progress<Self> {
        EventDrafter(self).open(submission);
        match carry_out(self, now, submission) {
            Progress::Done(outcome) => {
                EventDrafter(self).close(now, outcome.is_ok());
                Progress::Done(outcome)
            }
            Progress::More(mut part) => Progress::More(Box::new(move |state| {
                part(state).inspect(|outcome| EventDrafter(state).close(now, outcome.is_ok()))
            })),
        }
    }

    fn is_brief(&self, submission: &Submission) -> bool {
        let is_small = |layout: &Layout| match layout {
            Layout::Counts { partitions, .. } => partitions.is_some_and(|n| n <= BRIEF_PARTITIONS),
            Layout::Assignments(all) => all.len() <= BRIEF_PARTITIONS as usize,
        };
        let is_brief = match &submission.command {
            Command::CreateTopic(topic) => topic.layout.as_ref().is_none_or(is_small),
            Command::CreatePartition(_)
            | Command::AlterPartition(_)
            | Command::ReassignPartition(_)
            | Command::RegisterProducer(_)
            | Command::AllocateProducerIds(_) => true,
            _ => false,
        };
        is_brief && !buggify!("a brief command is applied to a clone")
    }

    fn applicant<'a>(&self, submission: &'a Submission) -> Option<Applicant<'a>> {
        let author = submission.author.as_ref().filter(|_| self.rules().has(Rule::OwnedKeys))?;
        let deletes =
            matches!(submission.command, Command::DeleteTopic(_) | Command::UnregisterBroker(_));
        Some(Applicant {
            name: Some(author.name.as_str()).filter(|name| *name != ANONYMOUS),
            deletes: deletes && !submission.is_trusted,
        })
    }

    fn upgrade_to(&mut self, now: Timestamp, version: u32) {
        adopt_rules(self, now, version);
    }

    fn note_upgrade(&mut self, now: Timestamp, before: Version, after: Version) {
        EventDrafter(self).record_upgrade(now, before, after);
    }

    fn upgrade_obstacle(&self) -> Option<&'static str> {
        let is_switching = !matches!(self.phase(), Phase::Leading | Phase::Shadow)
            || self.absent_brokers().next().is_some();
        is_switching.then_some("a switch between Kafka's controllers and the nodes is under way")
    }

    fn hashed_refusal(&self, output: &[u8]) -> Option<u32> {
        let code = self.rules().has(Rule::HashedCodes).then(|| stored::refusal_in(output))??;
        Some(code as u32)
    }

    fn note_command_term(&mut self, term: u64) {
        self.set_term(term);
    }

    fn resume_after_loss(&mut self, now: Timestamp) {
        let is_rescue = matches!(self.phase(), Phase::Rescuing(_));
        resume_after_loss(self, now);
        if is_rescue {
            mend(self, now);
        }
    }

    fn predecessor(snapshot: Option<&[u8]>) -> Result<Box<dyn Predecessor>, DecodeError> {
        Ok(Box::new(super::migrate::format_1::LegacyState::decode(snapshot)?))
    }

    fn object_count(&self) -> usize {
        self.record_count()
    }

    fn work_done(&self) -> u64 {
        self.work()
    }

    fn state_bytes(&self) -> u64 {
        SizeEstimate(self).bytes() as u64
    }

    fn growth_bytes(&self, submission: &Submission) -> u64 {
        SizeEstimate(self).growth(&submission.command) as u64
    }

    fn check_invariants(&self, now: Timestamp) -> Result<(), String> {
        InvariantCheck(self).check(now)
    }
}
