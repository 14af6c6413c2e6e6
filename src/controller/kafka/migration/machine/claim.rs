//! Brings the end of the log to a majority of Kafka's voters: a seal and its cover, or the voters
//! of a handback.
//!
//! A *claim* is one attempt, in one epoch that this node has won.

use std::time::Duration;

use yakt_metadata::{BrokerId, Claim, Switch, seal_end};

use super::announce::Announcers;
use super::context::Context;
use super::election::{LENGTH_MAX, MARGIN_MAX};
use super::exchange::{Answer, Part, Reading, Request, Time};
use super::news::QuorumNews;

/// A claim lasts this long after a voter has left its epoch, because the others may suffice.
const OUTBID_PATIENCE: Duration = Duration::from_millis(500);

/// A claim that has no majority after this time is reported. Without fetches, it is then renewed.
const CLAIM_PATIENCE: Duration = Duration::from_secs(3);

/// The wait for the probes of further voters, once the outcome of a claim is clear. A slower voter
/// is held back, and is probed later.
const STRAGGLER_PATIENCE: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Takeover,
    Handback,
}

/// The end of one claim.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Done,
    /// Another claim must follow.
    Renew,
    /// The same, but Kafka's voters first get the time to elect a leader of their own.
    Pause,
}

/// The progress of one voter in a claim.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    Silent,
    /// It lacks records.
    Behind,
    /// It has the seal, and its probe has no result.
    Probed,
    Deaf,
    /// It has the whole log. In a takeover, it has therefore passed its probe.
    Arrived,
}

/// Waits until a majority has the whole log in the claimed epoch, or a later epoch is needed.
pub(super) struct ClaimWatch {
    claim: Claim,
    direction: Direction,
    announcers: Announcers,
    begun: Time,
    /// The first time that the outcome was clear, except for stragglers.
    decided: Option<Time>,
    /// The first time that a voter had a later epoch.
    outbid: Option<Time>,
    /// The first time that a probe had no result.
    probed: Option<Time>,
}

impl ClaimWatch {
    pub(super) fn begin(claim: Claim, direction: Direction, cx: &Context<'_>) -> Self {
        let announcers = Announcers::begin(cx);
        Self {
            claim,
            direction,
            announcers,
            begun: cx.now,
            decided: None,
            outbid: None,
            probed: None,
        }
    }

    pub(super) const fn subject(&self) -> (Claim, Direction) {
        (self.claim, self.direction)
    }

    pub(super) fn tick(&mut self, cx: &mut Context<'_>) -> Option<Outcome> {
        let outcome = self.judge(cx);
        if outcome.is_none() {
            self.probe(cx);
            self.announcers.tick(cx);
        }
        outcome
    }

    pub(super) fn receive(&mut self, part: Part, answer: Answer, cx: &mut Context<'_>) {
        match (part, answer) {
            (Part::Announcer(voter), answer) => self.announcers.receive(voter, answer, cx),
            (_, Answer::Probed(voter, reading)) => {
                cx.news.note_reading(self.claim.epoch, voter, reading);
            }
            _ => {}
        }
    }

    /// Probes each voter of a takeover once, as soon as its log ends with the seal.
    fn probe(&self, cx: &mut Context<'_>) {
        let epoch = self.claim.epoch;
        let end = seal_end(cx.state.sealed_position());
        for voter in cx.voters().iter().filter(|_| self.direction == Direction::Takeover) {
            if cx.news.is_at(voter.id, end) && cx.news.reading(epoch, voter.id).is_none() {
                cx.news.note_reading(epoch, voter.id, Reading::Unknown);
                cx.ask(Part::Main, Request::Probe { voter: voter.clone(), epoch });
            }
        }
    }

    fn judge(&mut self, cx: &mut Context<'_>) -> Option<Outcome> {
        let now = cx.now;
        let has_lasted =
            |since: &mut Option<Time>, span: Duration| now >= *since.get_or_insert(now) + span;
        let all: Vec<_> =
            cx.voters().iter().map(|voter| self.progress(cx.news, voter.id)).collect();
        let arrived = all.iter().filter(|progress| **progress == Progress::Arrived).count();
        let has_majority = 2 * arrived > all.len();
        if has_majority && self.direction == Direction::Handback {
            return Some(Outcome::Done);
        }
        let has_deaf = all.contains(&Progress::Deaf);
        let has_probed = all.contains(&Progress::Probed);
        if has_majority || has_deaf {
            // The others get the cover first, so that a deaf voter cannot win the next election.
            let has_straggler = has_probed || all.contains(&Progress::Behind);
            if has_straggler && !has_lasted(&mut self.decided, STRAGGLER_PATIENCE) {
                return None;
            }
            if lengthen(has_deaf, cx) {
                return Some(Outcome::Renew);
            }
            if has_majority {
                return Some(Outcome::Done);
            }
        }
        let is_outbid = cx.news.answer_above(self.claim.epoch).is_some()
            && has_lasted(&mut self.outbid, OUTBID_PATIENCE);
        let is_interrupted = has_probed && has_lasted(&mut self.probed, 2 * CLAIM_PATIENCE);
        // Up to Kafka 4.1, an observer whose fetch has timed out returns only in a later epoch.
        let is_stalled = is_stalled(self.claim.epoch, &all, cx);
        let is_over = has_deaf || is_outbid || is_interrupted || is_stalled;
        if is_over || now >= self.begun + CLAIM_PATIENCE {
            cx.report(diagnosis(&all, cx));
        }
        let is_heard = arrived > 0 || has_probed;
        is_over.then_some(if is_heard && !has_deaf { Outcome::Renew } else { Outcome::Pause })
    }

    fn progress(&self, news: &QuorumNews, voter: BrokerId) -> Progress {
        match news.reading(self.claim.epoch, voter) {
            _ if news.arrived.get(&voter) == Some(&self.claim.epoch) => Progress::Arrived,
            Some(Reading::Missed) => Progress::Deaf,
            Some(Reading::Unknown) => Progress::Probed,
            _ if news.silent.contains(&voter) => Progress::Silent,
            _ => Progress::Behind,
        }
    }
}

/// A handback for absent brokers keeps its reason.
pub(super) fn end_of_handback(cx: &Context<'_>) -> Request {
    Request::Store(Switch::Release { setback: cx.kafka.succession.setback.clone() })
}

/// Whether no voter that lacks the end of the log has fetched in `epoch` for a while.
fn is_stalled(epoch: i32, progress: &[Progress], cx: &mut Context<'_>) -> bool {
    cx.news.awaited.retain(|_, (claimed, _)| *claimed == epoch);
    let awaited = cx.voters().iter().zip(progress).filter(|(_, at)| **at != Progress::Arrived);
    let latest = awaited
        .map(|(voter, _)| cx.news.awaited.entry(voter.id).or_insert((epoch, cx.now)).1)
        .max();
    latest.is_some_and(|since| cx.now >= since + CLAIM_PATIENCE)
}

/// Plans a longer seal if a voter is deaf, or has a log that ends after this seal. No answer shows
/// how far a voter is deaf, so the length of the tail doubles. Returns whether such a seal follows.
fn lengthen(has_deaf: bool, cx: &mut Context<'_>) -> bool {
    let end = cx.state.sealed_position();
    let length = end.end.saturating_sub(cx.state.kafka_position().end);
    if has_deaf && length < LENGTH_MAX {
        cx.news.reach = cx.news.reach.max(end.end + length.min(MARGIN_MAX));
    }
    cx.news.reach >= seal_end(end) && length < LENGTH_MAX
}

/// Names each voter for which the switch waits, and its repair.
fn diagnosis(progress: &[Progress], cx: &Context<'_>) -> String {
    let faults = cx.voters().iter().zip(progress).filter_map(|(voter, progress)| {
        let fault = match progress {
            Progress::Arrived => return None,
            Progress::Silent | Progress::Probed => {
                "does not answer; start it, and let the nodes connect to it".to_owned()
            }
            Progress::Behind => {
                format!("does not fetch; it must run, and be able to connect to {}", cx.addr)
            }
            Progress::Deaf => "ignores the seal; restart it".to_owned(),
        };
        Some(format!("Controller {} at {} {fault}", voter.id, voter.addr()))
    });
    format!(
        "neither side leads until {} of Kafka's {} voters follow the nodes. {}",
        progress.len() / 2 + 1,
        progress.len(),
        faults.collect::<Vec<_>>().join(". ")
    )
}
