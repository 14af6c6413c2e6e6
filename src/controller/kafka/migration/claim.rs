//! Brings the end of the log to a majority of Kafka's voters: a seal and its cover, or the voters of a
//! handback.
//!
//! A *claim* is one attempt, in one epoch that this node has won. No timer ends the attempts, because a
//! record at a minority can block Kafka's own elections. Only a commit by a later leader of Kafka does.

use std::convert::Infallible;
use std::time::Duration;

use futures_util::future::join_all;
use yakt_cluster::env::{Env, rt};
use yakt_metadata::{BrokerId, Claim, KafkaVoter, State, Switch, seal_end};

use super::calls::{ANONYMOUS, Peer, Survey};
use super::election::MARGIN_MAX;
use super::news::seal::Reading;
use super::parse::Parser;
use super::pending::Pending;
use super::phase_driver::{Halt, LOOK_INTERVAL, PhaseDriver, RETRY_PAUSE};
use super::seal::LENGTH_MAX;
use crate::kafka::number::long;

/// After a lost election, Kafka's voters get one to two times this long for their own. They need
/// up to 2 s to miss a leader, and up to 2 s more to stand.
const ELECTION_PAUSE: Duration = Duration::from_secs(4);

/// A claim lasts this long after a voter has left its epoch, because the others may suffice.
const OUTBID_PATIENCE: Duration = Duration::from_millis(500);

/// A claim that has no majority after this time is reported. Without fetches, it is then renewed.
const CLAIM_PATIENCE: Duration = Duration::from_secs(3);

/// The wait for the probes of further voters, once the outcome of a claim is clear. A slower voter is
/// held back, and is probed later.
const STRAGGLER_PATIENCE: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Takeover,
    Handback,
}

/// The end of one claim.
#[derive(PartialEq, Eq)]
enum Outcome {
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

impl<E: Env> PhaseDriver<'_, E> {
    /// Completes the switch in this `claim`, begins another claim, or falls back.
    pub(super) async fn pursue(&self, claim: Claim, direction: Direction) -> Result<(), Halt> {
        let has_won = self.news.lock().seals.readings(claim.epoch).is_some();
        let mut outcome = Outcome::Renew;
        if claim.node == self.local.own().node && (has_won || direction == Direction::Handback) {
            let watching =
                rt::race::<E, _, _>(self.watch(claim, direction), self.probe_all(claim, direction));
            let rt::Select2::First(end) = self.announcing(watching).await;
            outcome = end;
        }
        match (outcome, direction) {
            (Outcome::Done, Direction::Takeover) => self.lead(claim).await,
            (Outcome::Done, Direction::Handback) => self.end_handback().await,
            (Outcome::Renew, _) => self.renew(claim, direction, None).await,
            (Outcome::Pause, _) => {
                self.renew(claim, direction, Some(rt::now::<E>() + ELECTION_PAUSE)).await
            }
        }
    }

    /// The machine holds back every voter without a proof.
    async fn lead(&self, claim: Claim) -> Result<(), Halt> {
        let readings = self.news.lock().seals.readings(claim.epoch).cloned();
        let read = readings.into_iter().flatten().filter(|it| it.1 == Reading::Read);
        let read: Vec<BrokerId> = read.map(|it| it.0).collect();
        self.take(Switch::Prove(read)).await?;
        self.take(Switch::Lead).await
    }

    /// A handback for absent brokers keeps its reason.
    async fn end_handback(&self) -> Result<(), Halt> {
        let setback = self.look(|state| state.kafka()?.succession.setback.clone());
        self.take(Switch::Release { setback }).await
    }

    /// Probes each voter once, as soon as its log ends with the seal.
    async fn probe_all(&self, claim: Claim, direction: Direction) -> Infallible {
        let end = seal_end(self.position());
        let probe = |voter: KafkaVoter| async move {
            while !self.news.lock().seals.is_at(voter.id, end) {
                rt::sleep::<E>(LOOK_INTERVAL).await;
            }
            // A restarted turn must not probe again.
            (self.news.lock().seals.readings(claim.epoch))
                .filter(|all| !all.contains_key(&voter.id))?
                .insert(voter.id, Reading::Unknown);
            let reading = self.probe(&voter, claim.epoch).await;
            self.news.lock().seals.readings(claim.epoch)?.insert(voter.id, reading)
        };
        if direction == Direction::Takeover {
            join_all(self.quorum.old_voters().into_iter().map(probe)).await;
        }
        std::future::pending().await
    }

    fn progress(&self, claim: Claim, voter: BrokerId) -> Progress {
        let mut news = self.news.lock();
        match news.seals.readings(claim.epoch).and_then(|all| all.get(&voter).copied()) {
            _ if news.arrived.get(&voter) == Some(&claim.epoch) => Progress::Arrived,
            Some(Reading::Missed) => Progress::Deaf,
            Some(Reading::Unknown) => Progress::Probed,
            _ if news.silent.contains(&voter) => Progress::Silent,
            _ => Progress::Behind,
        }
    }

    /// Waits until a majority has the whole log in the claimed epoch, or a later epoch is needed.
    async fn watch(&self, claim: Claim, direction: Direction) -> Outcome {
        let (voters, begun) = (self.quorum.old_voters(), rt::now::<E>());
        let (mut decided, mut outbid, mut probed) = (None, None, None);
        loop {
            let (all, now): (Vec<_>, _) =
                (voters.iter().map(|it| self.progress(claim, it.id)).collect(), rt::now::<E>());
            let has_majority =
                2 * all.iter().filter(|it| **it == Progress::Arrived).count() > all.len();
            if has_majority && direction == Direction::Handback {
                return Outcome::Done;
            }
            let has_deaf = all.contains(&Progress::Deaf);
            if has_majority || has_deaf {
                // The others get the cover first, so that a deaf voter cannot win the next election.
                let has_straggler =
                    all.contains(&Progress::Behind) || all.contains(&Progress::Probed);
                if has_straggler && now - *decided.get_or_insert(now) < STRAGGLER_PATIENCE {
                    rt::sleep::<E>(LOOK_INTERVAL).await;
                    continue;
                }
                if self.lengthen(has_deaf) {
                    return Outcome::Renew;
                }
                if has_majority {
                    return Outcome::Done;
                }
            }
            let is_outbid = self.answer_above(claim.epoch).is_some()
                && now - *outbid.get_or_insert(now) >= OUTBID_PATIENCE;
            let is_interrupted = all.contains(&Progress::Probed)
                && now - *probed.get_or_insert(now) >= 2 * CLAIM_PATIENCE;
            // Up to Kafka 4.1, an observer whose fetch has timed out returns only in a later epoch.
            let is_stalled = self.is_stalled(claim.epoch, CLAIM_PATIENCE);
            let is_over = has_deaf || is_outbid || is_interrupted || is_stalled;
            if is_over || now - begun >= CLAIM_PATIENCE {
                self.report(&self.diagnosis(&voters, &all));
            }
            if is_over {
                let is_heard = all.contains(&Progress::Arrived) || all.contains(&Progress::Probed);
                return if is_heard && !has_deaf { Outcome::Renew } else { Outcome::Pause };
            }
            rt::sleep::<E>(LOOK_INTERVAL).await;
        }
    }

    /// Plans a longer seal if a voter is deaf, or has a log that ends after this seal. No answer shows how
    /// far a voter is deaf, so the length of the tail doubles. Returns whether such a seal follows.
    fn lengthen(&self, has_deaf: bool) -> bool {
        let end = self.position();
        let length = end.end.saturating_sub(self.look(State::kafka_position).end);
        let mut news = self.news.lock();
        if has_deaf && length < LENGTH_MAX {
            news.reach = news.reach.max(end.end + length.min(MARGIN_MAX));
        }
        news.reach >= seal_end(end) && length < LENGTH_MAX
    }

    /// Names each voter for which the switch waits, and its repair.
    fn diagnosis(&self, voters: &[KafkaVoter], progress: &[Progress]) -> String {
        let own = &self.local.options().addr;
        let faults = voters.iter().zip(progress).filter_map(|(voter, progress)| {
            let fault = match progress {
                Progress::Arrived => return None,
                Progress::Silent | Progress::Probed => {
                    "does not answer; start it, and let the nodes connect to it".to_owned()
                }
                Progress::Behind => {
                    format!("does not fetch; it must run, and be able to connect to {own}")
                }
                Progress::Deaf => "ignores the seal; restart it".to_owned(),
            };
            Some(format!("Controller {} at {} {fault}", voter.id, voter.addr()))
        });
        format!(
            "neither side leads until {} of Kafka's {} voters follow the nodes. {}",
            voters.len() / 2 + 1,
            voters.len(),
            faults.collect::<Vec<_>>().join(". ")
        )
    }

    /// Wins a later epoch, not before the time `due`. Falls back if Kafka has been faster.
    async fn renew(
        &self,
        claim: Claim,
        direction: Direction,
        mut due: Option<rt::Instant<E>>,
    ) -> Result<(), Halt> {
        let (voters, end) = (self.quorum.old_voters(), self.position());
        loop {
            let survey = self.survey().await;
            if let Some((leader, epoch)) = self.later_leader(&survey, claim.epoch).await {
                return match direction {
                    Direction::Takeover => self.fall_back(leader, epoch).await,
                    Direction::Handback => self.end_handback().await,
                };
            }
            // A new leader of Kafka is about to commit.
            let is_led = survey.leader.is_some_and(|it| it.0.epoch > claim.epoch);
            let (now, epoch) = (rt::now::<E>(), survey.epoch.max(claim.epoch).saturating_add(1));
            if 2 * survey.answers <= voters.len() {
                let error = survey.error.unwrap_or_default();
                self.report(&format!(
                    "the switch waits for a majority of Kafka's controllers ({error}); start them"
                ));
            } else if now >= *due.get_or_insert(if is_led { now + ELECTION_PAUSE } else { now }) {
                match (self.win(self.peers(&voters), epoch, end).await, direction) {
                    (Ok(granting), Direction::Takeover) => {
                        let nothing = Pending::new(Parser::new(self.local.options()), end);
                        return self.seal(nothing, epoch, &granting).await;
                    }
                    (Ok(_), Direction::Handback) => {
                        return self.take(Switch::Reclaim(Claim { epoch, node: self.local.own().node })).await;
                    }
                    (Err(lost), _) => self.report(&format!(
                        "{lost}; all of them should run, and reach the nodes and each other. If this \
                         lasts, see docs/kafka/interrupted.md")),
                }
                let share = u32::from(rt::random::<E>().to_le_bytes()[0]);
                due = Some(rt::now::<E>() + ELECTION_PAUSE + ELECTION_PAUSE * share / 256);
            }
            rt::sleep::<E>(RETRY_PAUSE).await;
        }
    }

    /// Follows Kafka's `leader` of `epoch` again.
    ///
    /// A deaf voter can win between its fetch of the seal and the majority's fetch of the cover. It then
    /// commits the seal, and brokers send it no heartbeats. So that takeover must go on.
    async fn fall_back(&self, mut leader: Peer<'_, E>, epoch: i32) -> Result<(), Halt> {
        let takeover = self.look(|state| state.takeover().cloned()).unwrap_or_default();
        if let Some(seal) = takeover.first_seal {
            let (answer, _) = leader.fetch(ANONYMOUS, epoch, seal, 0).await?;
            leader.check(answer.error)?;
            let continues = answer.diverging.epoch < 0 && answer.snapshot.end_offset < 0;
            if takeover.is_irrevocable || (continues && answer.high_watermark > long(seal.end)) {
                return self.take(Switch::StandAgain).await;
            }
        }
        let setback = format!(
            "Kafka's controllers elected a leader before they had the seal; check that they can \
             connect to {}",
            self.local.options().addr
        );
        self.take(Switch::Release { setback: Some(setback) }).await
    }

    pub(super) async fn survey(&self) -> Survey {
        self.quorum.survey(self.quorum.old_voters().iter().map(KafkaVoter::addr).collect()).await
    }

    /// A leader of Kafka that has committed in an epoch after `epoch`, and its own epoch. It has no high
    /// watermark before its first commit.
    pub(super) async fn later_leader(
        &self,
        survey: &Survey,
        epoch: i32,
    ) -> Option<(Peer<'_, E>, i32)> {
        let (_, addr) = survey.leader.as_ref().filter(|it| it.0.epoch > epoch)?;
        let mut leader = Peer::new(self.quorum, addr.clone());
        let (quorum, _) = leader.describe().await.ok()?;
        (quorum.leader_epoch > epoch && quorum.high_watermark >= 0)
            .then_some((leader, quorum.leader_epoch))
    }
}
