//! Wins the first election of a takeover, and stores its seal.
//!
//! No voter has a seal before that, so a timer may end the attempts.

use std::time::Duration;

use yakt_metadata::{BrokerId, Position, Switch};

use super::context::Context;
use super::election::Ballot;
use super::exchange::{Action, Answer, CaughtUp, Drained, Halt, Part, Request, Time};

/// A takeover gives up if it has won no election in this time.
const STANDING_LIMIT: Duration = Duration::from_secs(30);

/// Pause after a failed attempt, in which Kafka elects and commits again.
const ATTEMPT_PAUSE: Duration = Duration::from_secs(2);

/// Longest wait for the followers' votes. Kafka's voters stand by themselves after a second.
const ROUND_LIMIT: Duration = Duration::from_millis(500);

const CHANGING: &str = "Kafka is changing its voters";

/// The attempts to win. Each one passes through the stages in their order.
pub(super) struct FirstElection {
    deadline: Time,
    /// The reason why the last attempt has failed.
    reason: String,
    stage: Stage,
}

enum Stage {
    /// The next attempt begins at this time.
    Pausing(Time),
    CatchingUp,
    Draining {
        epoch: i32,
        followers: Vec<BrokerId>,
    },
    /// A busy leader is always ahead. The new epoch stops the logs of its followers, even if they
    /// refuse, and the leader still serves the records that they have.
    AskingFollowers(Ballot, Time),
    /// The followers were shown a log that ends at `shown`.
    DrainingAgain {
        epoch: i32,
        shown: Position,
    },
    AskingAll(Ballot),
    Sealing,
    GivingUp,
}

impl FirstElection {
    pub(super) fn begin(cx: &mut Context<'_>) -> Self {
        cx.ask(Part::Main, Request::CatchUp);
        Self {
            deadline: cx.now + STANDING_LIMIT,
            reason: "the shadow did not catch up".to_owned(),
            stage: Stage::CatchingUp,
        }
    }

    pub(super) fn tick(&mut self, cx: &mut Context<'_>) -> Result<(), Halt> {
        match &self.stage {
            Stage::GivingUp => {}
            _ if cx.now >= self.deadline => self.give_up(cx)?,
            Stage::Pausing(due) if cx.now >= *due => {
                cx.ask(Part::Main, Request::CatchUp);
                self.stage = Stage::CatchingUp;
            }
            Stage::AskingFollowers(ballot, limit) if cx.now >= *limit => {
                self.stage = drain_again(ballot, cx);
            }
            _ => {}
        }
        Ok(())
    }

    pub(super) fn receive(&mut self, answer: Answer, cx: &mut Context<'_>) -> Result<(), Halt> {
        if let (Stage::GivingUp, Answer::Done(result)) = (&self.stage, &answer) {
            return result.clone();
        }
        let Err(halt) = self.attempt(answer, cx) else { return Ok(()) };
        self.reason = halt.to_string();
        cx.report(self.reason.clone());
        if matches!(halt, Halt::Unfit(_)) {
            return self.give_up(cx);
        }
        cx.act(Action::Disconnect);
        self.stage = Stage::Pausing(cx.now + ATTEMPT_PAUSE);
        Ok(())
    }

    fn attempt(&mut self, answer: Answer, cx: &mut Context<'_>) -> Result<(), Halt> {
        match (&mut self.stage, answer) {
            (Stage::CatchingUp, Answer::CaughtUp(caught_up)) => {
                let CaughtUp { leader: (leader, epoch), voters, mut connected } = caught_up?;
                if voters != cx.voters() {
                    return Err(CHANGING.to_owned().into());
                }
                connected.retain(|id| *id != leader);
                cx.ask(Part::Main, Request::Drain);
                self.stage =
                    Stage::Draining { epoch: epoch.saturating_add(1), followers: connected };
            }
            (Stage::Draining { epoch, followers }, Answer::Drained(drained)) => {
                drained.result.clone()?;
                let end = note_drain(&drained, cx)?;
                let ballot = Ballot::open(*epoch, end, |voter| followers.contains(&voter.id), cx);
                self.stage = Stage::AskingFollowers(ballot, cx.now + ROUND_LIMIT);
            }
            // A deposed leader may refuse the fetch. The votes then show whether a record is
            // missing.
            (Stage::DrainingAgain { epoch, shown }, Answer::Drained(drained)) => {
                if let Err(unfit @ Halt::Unfit(_)) = drained.result {
                    return Err(unfit);
                }
                let end = note_drain(&drained, cx)?;
                // Kafka repeats a vote without comparing the logs again.
                if end < *shown {
                    return Err("the shadow lost records during the election".to_owned().into());
                }
                self.stage = Stage::AskingAll(Ballot::open(*epoch, end, |_| true, cx));
            }
            (
                Stage::AskingFollowers(ballot, _) | Stage::AskingAll(ballot),
                Answer::Voted(voter, vote),
            ) => ballot.count(voter, vote),
            (Stage::Sealing, Answer::Done(result)) => result?,
            _ => {}
        }
        self.close_ballot(cx)
    }

    /// Goes on if the present ballot has a result.
    fn close_ballot(&mut self, cx: &mut Context<'_>) -> Result<(), Halt> {
        let (Stage::AskingFollowers(ballot, _) | Stage::AskingAll(ballot)) = &self.stage else {
            return Ok(());
        };
        self.stage = match (ballot.result(cx), &self.stage) {
            (None, _) => return Ok(()),
            (Some(Ok(claim)), _) => {
                let seal = ballot.seal(claim, cx);
                cx.act(Action::Abandon);
                cx.ask(Part::Main, seal);
                Stage::Sealing
            }
            (Some(Err(_)), Stage::AskingFollowers(..)) => drain_again(ballot, cx),
            (Some(Err(lost)), _) => return Err(lost.into()),
        };
        Ok(())
    }

    fn give_up(&mut self, cx: &mut Context<'_>) -> Result<(), Halt> {
        let reason = std::mem::take(&mut self.reason);
        if cx.takeover().is_irrevocable {
            return Err(format!(
                "{reason}. Kafka has committed the seal, so see docs/kafka/interrupted.md"
            )
            .into());
        }
        cx.act(Action::Disconnect);
        // If a seal was stored after all, it has ended this turn, and this step is refused.
        cx.store(Part::Main, Switch::Release { setback: Some(reason) });
        self.stage = Stage::GivingUp;
        Ok(())
    }
}

fn drain_again(ballot: &Ballot, cx: &mut Context<'_>) -> Stage {
    cx.act(Action::Abandon);
    cx.ask(Part::Main, Request::Drain);
    Stage::DrainingAgain { epoch: ballot.epoch, shown: ballot.end }
}

/// Returns the end of the fetched log. A majority of the stored voters proves nothing for a log
/// that names others.
fn note_drain(drained: &Drained, cx: &mut Context<'_>) -> Result<Position, Halt> {
    if drained.result.is_ok() {
        cx.news.reach = cx.news.reach.max(drained.end.end);
    }
    if drained.changes_voters { Err(CHANGING.to_owned().into()) } else { Ok(drained.end) }
}
