//! The leader's work in each phase. It begins again in each term and turn, from the state alone.

use std::convert::Infallible;
use std::time::Duration;

use futures_util::future::try_join3;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::Term;
use yakt_metadata::{Phase, Switch};

use super::claim::Direction;
use super::shadow::Follower;
use super::turn::{Halt, LOOK_INTERVAL, RETRY_PAUSE, Turn};
use crate::kafka::front::Front;

/// The work outlasts this much time without a majority. It may be in the middle of a large snapshot.
const LAPSE_LIMIT: Duration = Duration::from_secs(1);

impl<E: Env> Front<E> {
    /// The term, the turn and the phase, while this node leads beside Kafka's controllers.
    fn duty(&self) -> Option<(Term, u64, Phase)> {
        let (term, view) = (self.service.node().leading_term()?, self.service.node().image()?);
        let kafka = view.state.kafka()?;
        let own = &kafka.succession;
        let is_needed = own.phase != Phase::Leading
            || !own.voters.is_empty()
            || !view.state.unproven_voters().is_empty();
        (is_needed && kafka.controllers().any(|it| *it == self.own))
            .then_some((term, own.turn, own.phase))
    }

    pub(in crate::kafka) async fn migrate(&self) -> Infallible {
        loop {
            let duty = self.duty();
            self.sight.lock().begin_turn(duty.map(|it| it.2));
            let Some(duty @ (term, number, phase)) = duty else {
                rt::sleep::<E>(RETRY_PAUSE).await;
                continue;
            };
            tracing::info!(?phase, "working with Kafka's controllers");
            if phase == Phase::Standing {
                self.forget_contacts();
            }
            let turn = Turn { front: self, term, number };
            let working = async {
                while let Err(halt) = Box::pin(turn.work(phase)).await
                    && self.duty() == Some(duty)
                {
                    // While YAKt leads, the only trouble is a rival.
                    if phase == Phase::Leading {
                        tracing::info!(%halt, "repeating a step for Kafka's controllers");
                    } else {
                        turn.report(&halt);
                    }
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
            Phase::Sealing(claim) => self.pursue(claim, Direction::Takeover).await,
            Phase::Returning(claim) => self.pursue(claim, Direction::Handback).await,
            Phase::Leading => {
                let all =
                    try_join3(self.stay_ahead(), self.prove_late_voters(), self.await_brokers());
                self.announcing(all).await.map(drop)
            }
            Phase::Frozen(epoch) => {
                while self.later_leader(&self.survey().await, epoch).await.is_none() {
                    rt::sleep::<E>(RETRY_PAUSE).await;
                }
                self.take(Switch::Release { setback: None }).await
            }
            Phase::Rescuing(_) => std::future::pending().await,
        }
    }
}
