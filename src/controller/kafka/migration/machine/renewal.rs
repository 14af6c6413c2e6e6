//! Wins a later epoch after a claim has failed, or falls back if Kafka has been faster.

use std::time::Duration;

use yakt_metadata::{Claim, Position, Switch};

use super::RETRY_PAUSE;
use super::claim::{Direction, end_of_handback};
use super::context::Context;
use super::election::Ballot;
use super::exchange::{Action, Answer, Halt, Part, Request, Survey, Time};
use crate::kafka::number::long;
use crate::kafka::protocol::quorum::Leader;

/// After a lost election, Kafka's voters get one to two times this long for their own. They need
/// up to 2 s to miss a leader, and up to 2 s more to stand.
const ELECTION_PAUSE: Duration = Duration::from_secs(4);

/// A snapshot does not show whether it replaces a seal. Nodes that return after weeks must not take
/// over unasked, so the operator decides.
const IN_DOUBT: &str = "Kafka may have committed the seal, and has since deleted that part of its \
    log; if it fences brokers that run, take over again";

pub(super) struct Renewal {
    claim: Claim,
    direction: Direction,
    /// The earliest time for the next election.
    due: Option<Time>,
    stage: Stage,
}

enum Stage {
    Searching(LeaderSearch),
    Voting(Ballot),
    /// Asks whether Kafka's new leader has committed the seal that ends here.
    Comparing(Position),
}

impl Renewal {
    /// If it `pauses`, Kafka's voters first get the time for an election of their own.
    pub(super) fn begin(
        claim: Claim,
        direction: Direction,
        pauses: bool,
        cx: &mut Context<'_>,
    ) -> Self {
        let due = pauses.then(|| cx.now + ELECTION_PAUSE);
        Self {
            claim,
            direction,
            due,
            stage: Stage::Searching(LeaderSearch::begin(claim.epoch, cx)),
        }
    }

    pub(super) fn tick(&mut self, cx: &mut Context<'_>) {
        if let Stage::Searching(search) = &mut self.stage {
            search.tick(cx);
        }
    }

    /// Returns the request that ends the turn, once it is known.
    pub(super) fn receive(
        &mut self,
        answer: Answer,
        cx: &mut Context<'_>,
    ) -> Result<Option<Request>, Halt> {
        match (&mut self.stage, answer) {
            (Stage::Searching(search), answer) => match search.receive(answer, cx) {
                Some(Found::Leader(leader)) => return Ok(self.fall_back(leader, cx)),
                Some(Found::Nobody(survey)) => self.stand(survey, cx),
                None => {}
            },
            (Stage::Voting(ballot), Answer::Voted(voter, vote)) => {
                ballot.count(voter, vote);
                match (ballot.result(cx), self.direction) {
                    (Some(Ok(won)), Direction::Takeover) => return Ok(Some(ballot.seal(won, cx))),
                    (Some(Ok(won)), Direction::Handback) => {
                        return Ok(Some(Request::Store(Switch::Reclaim(won))));
                    }
                    (Some(Err(lost)), _) => self.back_off(&lost, cx),
                    (None, _) => {}
                }
            }
            // A deaf voter can win between its fetch of the seal and the majority's fetch of the
            // cover. It then commits the seal, and brokers send it no heartbeats. So that takeover
            // must go on.
            (Stage::Comparing(seal), Answer::Compared(answer)) => {
                let answer = answer.map_err(|failure| failure.to_string())?;
                let continues = answer.diverging.epoch < 0 && answer.snapshot.end_offset < 0;
                let is_committed = continues && answer.high_watermark > long(seal.end);
                return Ok(Some(if is_committed || cx.takeover().is_irrevocable {
                    Request::Store(Switch::StandAgain)
                } else if answer.snapshot.end_offset > long(seal.end) {
                    Request::Store(Switch::Release { setback: Some(IN_DOUBT.to_owned()) })
                } else {
                    end_of_takeover(cx)
                }));
            }
            _ => {}
        }
        Ok(None)
    }

    /// Asks for votes, if a majority answers and Kafka has had its time.
    fn stand(&mut self, survey: Survey, cx: &mut Context<'_>) {
        if 2 * survey.answers <= cx.voters().len() {
            let error = survey.error.unwrap_or_default();
            return cx.report(format!(
                "the switch waits for a majority of Kafka's controllers ({error}); start them"
            ));
        }
        // A new leader of Kafka is about to commit.
        let is_led = survey.leader.is_some_and(|(leader, _)| leader.epoch > self.claim.epoch);
        if cx.now >= *self.due.get_or_insert(if is_led { cx.now + ELECTION_PAUSE } else { cx.now })
        {
            let epoch = survey.epoch.max(self.claim.epoch).saturating_add(1);
            self.stage =
                Stage::Voting(Ballot::open(epoch, cx.state.sealed_position(), |_| true, cx));
        }
    }

    fn back_off(&mut self, lost: &str, cx: &mut Context<'_>) {
        cx.report(format!(
            "{lost}; all of them should run, and reach the nodes and each other. If this lasts, see \
             docs/kafka/interrupted.md"
        ));
        let share = u32::from(cx.surroundings.random());
        self.due = Some(cx.now + ELECTION_PAUSE + ELECTION_PAUSE * share / 256);
        self.stage = Stage::Searching(LeaderSearch::after_a_pause(self.claim.epoch, cx));
    }

    fn fall_back(&mut self, found: (Leader, String), cx: &mut Context<'_>) -> Option<Request> {
        let (Leader { id, epoch }, addr) = found;
        match (self.direction, cx.takeover().first_seal) {
            (Direction::Handback, _) => Some(end_of_handback(cx)),
            (Direction::Takeover, None) => Some(end_of_takeover(cx)),
            (Direction::Takeover, Some(seal)) => {
                cx.ask(Part::Main, Request::Compare { id, addr, epoch, seal });
                self.stage = Stage::Comparing(seal);
                None
            }
        }
    }
}

fn end_of_takeover(cx: &Context<'_>) -> Request {
    let setback = format!(
        "Kafka's controllers elected a leader before they had the seal; check that they can connect \
         to {}",
        cx.addr
    );
    Request::Store(Switch::Release { setback: Some(setback) })
}

/// Keeps looking for a leader of Kafka that has committed in an epoch after `epoch`.
pub(super) struct LeaderSearch {
    epoch: i32,
    /// The time of the next survey, unless one is under way.
    due: Option<Time>,
    /// The last survey, while its leader is asked.
    survey: Survey,
}

/// The result of one survey.
pub(super) enum Found {
    /// The leader that has committed, and its address.
    Leader((Leader, String)),
    Nobody(Survey),
}

impl LeaderSearch {
    pub(super) fn begin(epoch: i32, cx: &mut Context<'_>) -> Self {
        let mut search = Self { epoch, due: Some(cx.now), survey: Survey::default() };
        search.tick(cx);
        search
    }

    fn after_a_pause(epoch: i32, cx: &Context<'_>) -> Self {
        Self { epoch, due: Some(cx.now + RETRY_PAUSE), survey: Survey::default() }
    }

    pub(super) fn tick(&mut self, cx: &mut Context<'_>) {
        if self.due.take_if(|due| cx.now >= *due).is_some() {
            // A controller may have restarted since the last call, which would fail the next one.
            cx.act(Action::Disconnect);
            cx.ask(Part::Main, Request::Survey);
        }
    }

    pub(super) fn receive(&mut self, answer: Answer, cx: &mut Context<'_>) -> Option<Found> {
        match answer {
            Answer::Surveyed(survey) => {
                self.survey = survey;
                if let Some((leader, addr)) = &self.survey.leader
                    && leader.epoch > self.epoch
                {
                    cx.ask(Part::Main, Request::Describe { id: leader.id, addr: addr.clone() });
                    return None;
                }
            }
            // A leader has no high watermark before its first commit.
            Answer::Described(Ok((quorum, _)))
                if quorum.leader_epoch > self.epoch && quorum.high_watermark >= 0 =>
            {
                let (Leader { id, .. }, addr) = self.survey.leader.take()?;
                return Some(Found::Leader((Leader { id, epoch: quorum.leader_epoch }, addr)));
            }
            _ => {}
        }
        self.due = Some(cx.now + RETRY_PAUSE);
        Some(Found::Nobody(std::mem::take(&mut self.survey)))
    }
}
