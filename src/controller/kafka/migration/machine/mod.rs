//! The leader's decisions during a migration, as a state machine without I/O, clock or lock.
//!
//! An [`Event`] and the present [`Facts`] go in, and [`Action`]s come out. Timers expire at ticks.
//! The scripts in `tests/scripts` show the exchanges with Kafka's controllers.
//!
//! | phase | file | job |
//! |---|---|---|
//! | `Standing` | `standing`, `election` | catches up and wins the votes; counts them, and sizes a seal |
//! | `Sealing`, `Returning` | `claim`, `renewal` | brings the log to a majority; wins again, or falls back |
//! | `Leading` | `late`, `outbid`, `arrivals` | proves late voters; raises the epoch; waits for the brokers |
//! | several | `announce`, `gate` | tells the voters who leads; limits the records of each reader |

use std::time::Duration;

use yakt_base::ids::Term;
use yakt_metadata::{Claim, KafkaController, Phase, Switch};

use self::announce::Announcers;
use self::arrivals::Arrivals;
use self::claim::{ClaimWatch, Direction, Outcome};
use self::context::Context;
use self::late::LateProofs;
use self::news::QuorumNews;
use self::outbid::Outbidder;
use self::renewal::{Found, LeaderSearch, Renewal};
use self::standing::FirstElection;

pub(super) use self::context::{is_node, is_taken};
pub(super) use self::exchange::{
    Action, Answer, CaughtUp, Drained, Event, Facts, Failure, Halt, Part, Reading, Request,
    Surroundings, Survey, Time, Vote,
};
pub(in crate::kafka) use self::gate::{Admission, Fetch};
pub(super) use self::news::{CURRENT, CopyNews, Observed};

mod announce;
mod arrivals;
mod claim;
mod context;
mod election;
mod exchange;
mod gate;
mod late;
mod news;
mod outbid;
mod renewal;
mod standing;
#[cfg(test)]
mod tests;

/// Time between two ticks within a turn.
pub(super) const TICK: Duration = Duration::from_millis(25);

/// Pause after a failure, between two surveys, and between two attempts to begin a turn.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// A turn outlasts this much time without a majority. It may be in the middle of a large snapshot.
const LAPSE_LIMIT: Duration = Duration::from_secs(1);

/// Moves a cluster between Kafka's controllers and YAKt, so that at most one quorum can commit.
///
/// YAKt wins an election of Kafka's voters, and appends a *seal*: a control batch that makes the
/// nodes the voters. A voter does not stand for election while its last record of voters is a seal
/// that it has read. But after a truncation of its log, a running voter ignores each control batch
/// that ends within its former log. Such a *deaf* voter stores the seal, and can still stand. A
/// *probe* asks a voter whether it has read the seal. This invariant must hold for as long as YAKt
/// leads:
///
/// > Each former voter has read a seal, or its log is behind those of a majority.
///
/// The first kind of voter does not stand, and the second kind cannot win (Raft §5.4.1). Six rules
/// keep the invariant, and every committed record. A *claim* is an epoch in which a node brings a
/// seal, or the last record of a handback, to Kafka's voters.
///
/// 1. **A claim follows a won election** (`election`). So YAKt has every record that Kafka has
///    committed, and no epoch gets two leaders. Only the first claim of a handback needs none,
///    because no voter of Kafka can win while YAKt leads.
/// 2. **An announced epoch comes from the applied state** (`announce`). Voters obey an announcement
///    without a vote, so the nodes must be unable to forget it.
/// 3. **An unproven voter is *held back* at the end of a seal** (`gate`). One record, the *cover*,
///    follows the seal. The nodes lead only after a majority has fetched it (`claim`). A passed
///    probe is a proof. So are a heartbeat, an empty log, and the operator's word that the voter
///    has stopped.
/// 4. **A voter is probed at most once in an epoch**, because a deaf voter would pass a second
///    probe. A process that lacks the probes of a claim wins another epoch (`renewal`). While YAKt
///    leads, it raises the epoch before each round of probes (`late`).
/// 5. **While YAKt leads, a held-back voter gets a later seal only after a majority has fetched
///    beyond it** (`late`).
/// 6. **A timer can end a claim, but not the switch** (`renewal`). A seal at a minority can block
///    Kafka's own elections. The nodes fall back only after a later leader of Kafka has committed,
///    and only if no answer has shown a committed seal of this takeover.
///
/// For example, the voters A, B and C fetch a seal that ends at offset 11,500, and C is deaf up to
/// 21,000. A and B pass their probes, and fetch up to 11,501. C stays at 11,500, so A and B would
/// refuse to vote for it. The nodes could lead now, and they do if C is silent. But C has failed
/// its probe, so they first win the next epoch, and append a seal that ends at 22,500. C reads it.
///
/// Each change of the phase, and each claim, begins a *turn*. The log refuses a step of an earlier
/// turn, so a deposed leader cannot undo a step of its successor.
pub(super) struct TakeoverMachine {
    own: KafkaController,
    /// The address at which Kafka's controllers must reach this node.
    addr: String,
    news: QuorumNews,
    turn: Option<Turn>,
}

/// The work of one leader in one turn.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Duty {
    pub(super) term: Term,
    pub(super) turn: u64,
    pub(super) phase: Phase,
}

struct Turn {
    duty: Duty,
    /// The last time that the facts showed this duty.
    confirmed: Time,
    work: Work,
}

enum Work {
    /// The work of the phase begins at this time.
    Due(Time),
    Standing(FirstElection),
    Claiming(ClaimWatch),
    Renewing(Renewal),
    Leading(Box<LeadingWork>),
    /// Waits for the first commit of the export.
    Frozen(LeaderSearch),
    /// Waits for the last request of the turn, or for the one before this last step.
    Awaiting(Option<Switch>),
}

/// The parts that run side by side while YAKt leads. A failure of one restarts all.
struct LeadingWork {
    announcers: Announcers,
    outbidder: Outbidder,
    proofs: LateProofs,
    arrivals: Arrivals,
}

impl TakeoverMachine {
    pub(super) fn new(own: KafkaController, addr: String) -> Self {
        Self { own, addr, news: QuorumNews::default(), turn: None }
    }

    /// Forgets the last turn, and begins the next one if this node leads beside Kafka's
    /// controllers. A node without a state has no `facts`.
    pub(super) fn begin_turn(&mut self, facts: Option<&Facts<'_>>) -> Option<Duty> {
        self.turn = facts.and_then(|facts| {
            let duty = Duty::of(&self.own, facts)?;
            Some(Turn { duty, confirmed: facts.now, work: Work::Due(facts.now) })
        });
        let duty = self.turn.as_ref().map(|turn| turn.duty);
        self.news.begin_turn(duty.map(|duty| duty.phase));
        duty
    }

    pub(super) fn handle(&mut self, event: Event, facts: &Facts<'_>) -> Vec<Action> {
        let (Some(turn), Some(kafka)) = (&mut self.turn, facts.state.kafka()) else {
            return vec![Action::EndTurn];
        };
        let duty = Duty::of(&self.own, facts);
        let is_lapse = duty.is_none() && kafka.succession.turn == turn.duty.turn;
        if duty == Some(turn.duty) {
            turn.confirmed = facts.now;
        } else if !is_lapse || facts.now >= turn.confirmed + LAPSE_LIMIT {
            return vec![Action::EndTurn];
        }
        let mut cx = Context::new(facts, kafka, &self.own, &self.addr, &mut self.news);
        let advanced = match event {
            Event::Tick => turn.work.tick(&mut cx),
            Event::Answer(part, answer) => turn.work.receive(part, answer, &mut cx),
        };
        match advanced {
            Ok(None) => {}
            Ok(Some(next)) => turn.work = next,
            Err(_) if is_lapse => cx.act(Action::EndTurn),
            Err(halt) => {
                // While YAKt leads, the only trouble is a rival.
                if turn.duty.phase == Phase::Leading {
                    tracing::info!(%halt, "repeating a step for Kafka's controllers");
                } else {
                    cx.report(halt.to_string());
                }
                cx.act(Action::Disconnect);
                turn.work = Work::Due(facts.now + RETRY_PAUSE);
            }
        }
        cx.into_actions()
    }
}

impl Duty {
    fn of(own: &KafkaController, facts: &Facts<'_>) -> Option<Self> {
        let term = facts.term?;
        let kafka = facts.state.kafka()?;
        let succession = &kafka.succession;
        let is_needed = succession.phase != Phase::Leading
            || !succession.voters.is_empty()
            || !facts.state.unproven_voters().is_empty();
        (is_needed && kafka.controllers().any(|node| node == own)).then_some(Self {
            term,
            turn: succession.turn,
            phase: succession.phase,
        })
    }
}

/// `tick` and `receive` return the work that replaces this one, if any.
impl Work {
    fn begin(cx: &mut Context<'_>) -> Self {
        match cx.state.phase() {
            Phase::Shadow => Self::awaiting(Request::Follow, cx),
            Phase::Standing => Self::Standing(FirstElection::begin(cx)),
            Phase::Sealing(claim) => Self::pursue(claim, Direction::Takeover, cx),
            Phase::Returning(claim) => Self::pursue(claim, Direction::Handback, cx),
            Phase::Leading => Self::Leading(Box::new(LeadingWork {
                announcers: Announcers::begin(cx),
                outbidder: Outbidder::begin(cx),
                proofs: LateProofs::begin(cx),
                arrivals: Arrivals::begin(cx),
            })),
            Phase::Frozen(epoch) => Self::Frozen(LeaderSearch::begin(epoch, cx)),
            Phase::Rescuing(_) => Self::Awaiting(None),
        }
    }

    /// Only the winner of a claim serves it. In a takeover, that must be this very process
    /// (rule 4).
    fn pursue(claim: Claim, direction: Direction, cx: &mut Context<'_>) -> Self {
        let has_won = direction == Direction::Handback || cx.news.readings(claim.epoch).is_some();
        if claim.node == cx.own.node && has_won {
            Self::Claiming(ClaimWatch::begin(claim, direction, cx))
        } else {
            Self::Renewing(Renewal::begin(claim, direction, false, cx))
        }
    }

    fn awaiting(request: Request, cx: &mut Context<'_>) -> Self {
        cx.act(Action::Abandon);
        cx.ask(Part::Main, request);
        Self::Awaiting(None)
    }

    fn tick(&mut self, cx: &mut Context<'_>) -> Result<Option<Self>, Halt> {
        match self {
            Self::Due(due) if cx.now >= *due => {
                *self = Self::begin(cx);
                return self.tick(cx);
            }
            Self::Standing(candidacy) => candidacy.tick(cx)?,
            Self::Claiming(watch) => {
                return Ok(watch.tick(cx).map(|outcome| Self::after(watch, outcome, cx)));
            }
            Self::Renewing(renewal) => renewal.tick(cx),
            Self::Leading(leader) => {
                leader.outbidder.tick(cx);
                leader.proofs.tick(cx)?;
                leader.arrivals.tick(cx);
                leader.announcers.tick(cx);
            }
            Self::Frozen(search) => search.tick(cx),
            Self::Due(_) | Self::Awaiting(_) => {}
        }
        Ok(None)
    }

    fn receive(
        &mut self,
        part: Part,
        answer: Answer,
        cx: &mut Context<'_>,
    ) -> Result<Option<Self>, Halt> {
        let last = match (self, answer) {
            (Self::Standing(candidacy), answer) => candidacy.receive(answer, cx).map(|()| None)?,
            (Self::Claiming(watch), answer) => {
                watch.receive(part, answer, cx);
                None
            }
            (Self::Renewing(renewal), answer) => renewal.receive(answer, cx)?,
            (Self::Leading(leader), answer) => leader.receive(part, answer, cx).map(|()| None)?,
            (Self::Frozen(search), answer) => {
                let has_committed = matches!(search.receive(answer, cx), Some(Found::Leader(_)));
                has_committed.then_some(Request::Store(Switch::Release { setback: None }))
            }
            (Self::Awaiting(step), Answer::Done(result)) => {
                result?;
                step.take().map(Request::Store)
            }
            (Self::Due(_) | Self::Awaiting(_), _) => None,
        };
        Ok(last.map(|request| Self::awaiting(request, cx)))
    }

    /// The work after a claim has ended.
    fn after(watch: &ClaimWatch, outcome: Outcome, cx: &mut Context<'_>) -> Self {
        let (claim, direction) = watch.subject();
        cx.act(Action::Disconnect);
        match (outcome, direction) {
            // The step `Lead` holds back every voter without a proof.
            (Outcome::Done, Direction::Takeover) => {
                let read = cx.news.voters_that_read(claim.epoch);
                cx.store(Part::Main, Switch::Prove(read));
                Self::Awaiting(Some(Switch::Lead))
            }
            (Outcome::Done, Direction::Handback) => Self::awaiting(claim::end_of_handback(cx), cx),
            (Outcome::Renew | Outcome::Pause, _) => {
                Self::Renewing(Renewal::begin(claim, direction, outcome == Outcome::Pause, cx))
            }
        }
    }
}

impl LeadingWork {
    fn receive(&mut self, part: Part, answer: Answer, cx: &mut Context<'_>) -> Result<(), Halt> {
        match part {
            Part::Announcer(voter) => self.announcers.receive(voter, answer, cx),
            Part::Outbidder => self.outbidder.receive(answer, cx)?,
            Part::LateProofs => self.proofs.receive(answer, cx)?,
            Part::Arrivals => self.arrivals.receive(answer, cx)?,
            Part::Main => {}
        }
        Ok(())
    }
}
