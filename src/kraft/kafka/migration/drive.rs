//! The leader's work in each phase. It begins again in each term and turn, from the state alone.

use std::convert::Infallible;
use std::time::Duration;

use super::calls::{Peer, Survey};
use super::parse::Parser;
use super::pending::Pending;
use super::shadow::Follower;
use super::turn::{Halt, Turn};
use crate::env::rt::Select2;
use crate::env::{Env, rt};
use crate::kraft::kafka::front::Front;
use crate::kraft::kafka::sight::Sight;
use crate::kraft::metadata::{Claim, KafkaVoter, Phase, Switch};
use crate::raft::Term;

/// Pause between two looks at the term and the turn, and at the voters of a claim.
const LOOK_INTERVAL: Duration = Duration::from_millis(25);

/// The work outlasts this much time without a majority. It may be in the middle of a large snapshot.
const LAPSE_LIMIT: Duration = Duration::from_secs(1);

/// Pause after a failure, and between two surveys.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// After a lost election, Kafka's voters get one to two times this long for their own. They need
/// up to 2 s to miss a leader, and up to 2 s more to stand.
const ELECTION_PAUSE: Duration = Duration::from_secs(4);

/// A claim lasts this long after a voter has left its epoch, because the others may suffice.
const OUTBID_PATIENCE: Duration = Duration::from_millis(500);

/// A claim that has no majority after this time is reported. Without fetches, it is then renewed.
const CLAIM_PATIENCE: Duration = Duration::from_secs(3);

impl<E: Env> Front<E> {
    /// The term, the turn and the phase, while this node leads beside Kafka's controllers.
    fn duty(&self) -> Option<(Term, u64, Phase)> {
        let (term, view) = (self.service.node().leading_term()?, self.service.node().image()?);
        let kafka = view.state.kafka()?;
        let own = &kafka.succession;
        let is_needed = own.phase != Phase::Leading || !own.voters.is_empty();
        (is_needed && kafka.controllers().any(|it| *it == self.own))
            .then_some((term, own.turn, own.phase))
    }

    pub(in crate::kraft::kafka) async fn migrate(&self) -> Infallible {
        loop {
            *self.sight.lock() = Sight::default();
            let Some(duty @ (term, number, phase)) = self.duty() else {
                rt::sleep::<E>(RETRY_PAUSE).await;
                continue;
            };
            tracing::info!(?phase, "working with Kafka's controllers");
            let turn = Turn { front: self, term, number };
            let working = async {
                while let Err(halt) = Box::pin(turn.work(phase)).await
                    && self.duty() == Some(duty)
                {
                    turn.report(&halt);
                    rt::sleep::<E>(RETRY_PAUSE).await;
                }
            };
            let ended = async {
                let mut seen = rt::now::<E>();
                loop {
                    match self.duty() {
                        Some(now) if now == duty => seen = rt::now::<E>(),
                        None if rt::now::<E>() - seen < LAPSE_LIMIT => {}
                        _ => return,
                    }
                    rt::sleep::<E>(LOOK_INTERVAL).await;
                }
            };
            // Without its state, the work would show Kafka's voters an empty log.
            let ended = rt::race::<E, _, _>(self.service.node().until_withheld(), ended);
            rt::race::<E, _, _>(ended, working).await;
        }
    }
}

impl<E: Env> Turn<'_, E> {
    /// Returns after the step that ends this turn.
    async fn work(&self, phase: Phase) -> Result<(), Halt> {
        match phase {
            Phase::Shadow => match Follower::meet(self).await?.follow().await? {},
            Phase::Standing => self.stand().await,
            Phase::Sealing(claim) => self.press(claim, true).await,
            Phase::Returning(claim) => self.press(claim, false).await,
            Phase::Leading => self.announcing(self.stay_ahead()).await,
            Phase::Frozen(epoch) => {
                while !self.is_proven(&self.survey().await, epoch).await {
                    rt::sleep::<E>(RETRY_PAUSE).await;
                }
                self.take(Switch::Release { setback: None }).await
            }
            Phase::Rescuing(_) => std::future::pending().await,
        }
    }

    async fn announcing<T: Send>(&self, work: impl Future<Output = T> + Send) -> T {
        let Select2::First(done) = rt::race::<E, _, _>(work, self.announce()).await;
        done
    }

    /// Brings the end of the log to a majority of the voters, in this `claim` or in a later one.
    async fn press(&self, claim: Claim, is_takeover: bool) -> Result<(), Halt> {
        if claim.node == self.front.own.node && self.announcing(self.has_majority(claim)).await {
            return self
                .take(if is_takeover { Switch::Lead } else { Switch::Release { setback: None } })
                .await;
        }
        // Voters that cannot reach this node must get the time to elect a leader of their own.
        let is_unheard =
            claim.node == self.front.own.node && self.front.sight.lock().arrived.is_empty();
        let mut due = is_unheard.then(|| rt::now::<E>() + ELECTION_PAUSE);
        let (voters, end) = (self.front.old_voters(), self.position());
        loop {
            let survey = self.survey().await;
            if self.is_proven(&survey, claim.epoch).await {
                let setback = format!(
                    "Kafka's controllers elected a leader before they had the seal; check that they \
                     can connect to {}",
                    self.front.options.addr
                );
                return self
                    .take(Switch::Release { setback: is_takeover.then_some(setback) })
                    .await;
            }
            // A new leader of Kafka is about to commit.
            let is_led = survey.leader.is_some_and(|it| it.0.epoch > claim.epoch);
            let (now, epoch) = (rt::now::<E>(), survey.epoch.max(claim.epoch).saturating_add(1));
            if 2 * survey.answers <= voters.len() {
                self.report(&"the switch waits for a majority of Kafka's controllers; start them");
            } else if now >= *due.get_or_insert(if is_led { now + ELECTION_PAUSE } else { now }) {
                match self.win(self.peers(&voters), epoch, end).await {
                    Ok(granting) if is_takeover => {
                        let nothing = Pending::new(Parser::new(&self.front.options), end);
                        return self.seal(nothing, epoch, &granting).await;
                    }
                    Ok(_) => {
                        return self
                            .take(Switch::Reclaim(Claim { epoch, node: self.front.own.node }))
                            .await;
                    }
                    Err(lost) => self.report(&lost),
                }
                let share = u32::from(rt::random::<E>().to_le_bytes()[0]);
                due = Some(rt::now::<E>() + ELECTION_PAUSE + ELECTION_PAUSE * share / 256);
            }
            rt::sleep::<E>(RETRY_PAUSE).await;
        }
    }

    /// Waits until a majority has the whole log in the claimed epoch. False if a later epoch comes
    /// first, or is needed.
    async fn has_majority(&self, claim: Claim) -> bool {
        let (count, begun, mut outbid) = (self.front.old_voters().len(), rt::now::<E>(), None);
        loop {
            let arrived =
                self.front.sight.lock().arrived.values().filter(|it| **it == claim.epoch).count();
            if 2 * arrived > count {
                return true;
            }
            let now = rt::now::<E>();
            if self.answer_above(claim.epoch).is_some()
                && now - *outbid.get_or_insert(now) >= OUTBID_PATIENCE
            {
                return false;
            }
            if now - begun >= CLAIM_PATIENCE {
                self.report(&format!("only {arrived} of Kafka's {count} voters have fetched from {}; they must run, and \
                     be able to connect to it", self.front.options.addr));
            }
            // Up to Kafka 4.1, an observer whose fetch has timed out returns only in a later epoch.
            if self.is_stalled(claim.epoch, CLAIM_PATIENCE) {
                return false;
            }
            rt::sleep::<E>(LOOK_INTERVAL).await;
        }
    }

    async fn survey(&self) -> Survey {
        self.front.survey(self.front.old_voters().iter().map(KafkaVoter::addr).collect()).await
    }

    /// Whether a leader of Kafka has committed in an epoch after `epoch`. It has no high watermark
    /// before that.
    async fn is_proven(&self, survey: &Survey, epoch: i32) -> bool {
        let Some((_, addr)) = survey.leader.as_ref().filter(|it| it.0.epoch > epoch) else {
            return false;
        };
        let described = Peer::new(self.front, addr.clone()).describe().await;
        described.is_ok_and(|(quorum, _)| quorum.leader_epoch > epoch && quorum.high_watermark >= 0)
    }
}
