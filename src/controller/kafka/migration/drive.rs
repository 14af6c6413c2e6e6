//! The leader's work in each phase. It begins again in each term and turn, from the state alone.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join3;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::Term;
use yakt_metadata::{Phase, Switch};

use super::calls::KafkaQuorum;
use super::checks::MigrationChecks;
use super::claim::Direction;
use super::gate::ReaderGate;
use super::news::SharedNews;
use super::phase_driver::{Halt, LOOK_INTERVAL, PhaseDriver, RETRY_PAUSE};
use super::shadow::Follower;
use crate::kafka::archive::Archive;
use crate::kafka::local::LocalController;
use crate::kafka::reach::Reachability;
use crate::kafka::readers::Readers;

/// The work outlasts this much time without a majority. It may be in the middle of a large snapshot.
const LAPSE_LIMIT: Duration = Duration::from_secs(1);

/// This node's part in a migration.
pub(in crate::kafka) struct Migration<E: Env> {
    local: Arc<LocalController<E>>,
    quorum: KafkaQuorum<E>,
    news: SharedNews<E>,
    gate: ReaderGate<E>,
    checks: Arc<MigrationChecks<E>>,
    readers: Arc<Readers<E>>,
    reach: Arc<Reachability<E>>,
}

impl<E: Env> Migration<E> {
    pub(in crate::kafka) fn new(
        local: &Arc<LocalController<E>>,
        readers: Arc<Readers<E>>,
        reach: Arc<Reachability<E>>,
    ) -> Self {
        let news = SharedNews::<E>::default();
        let checks = MigrationChecks::new(
            local,
            Arc::clone(&readers),
            Arc::clone(&reach),
            Arc::clone(&news),
        );
        Self {
            local: Arc::clone(local),
            quorum: KafkaQuorum::new(local),
            gate: ReaderGate::new(local, Arc::clone(&news)),
            checks: Arc::new(checks),
            news,
            readers,
            reach,
        }
    }

    /// The gate through which the requests of readers must pass.
    pub(in crate::kafka) fn gate(&self) -> ReaderGate<E> {
        self.gate.clone()
    }

    /// Answers the service's questions about the migration from now on.
    pub(in crate::kafka) async fn serve_checks(&self, archive: &Archive<E>) -> Infallible {
        self.checks.serve(archive).await
    }

    /// The term, the turn and the phase, while this node leads beside Kafka's controllers.
    fn duty(&self) -> Option<(Term, u64, Phase)> {
        let (term, view) = (self.local.node().leading_term()?, self.local.node().image()?);
        let kafka = view.state.kafka()?;
        let own = &kafka.succession;
        let is_needed = own.phase != Phase::Leading
            || !own.voters.is_empty()
            || !view.state.unproven_voters().is_empty();
        (is_needed && kafka.controllers().any(|it| it == self.local.own()))
            .then_some((term, own.turn, own.phase))
    }

    pub(in crate::kafka) async fn migrate(&self) -> Infallible {
        loop {
            let duty = self.duty();
            self.news.lock().begin_turn(duty.map(|it| it.2));
            let Some(duty @ (term, number, phase)) = duty else {
                rt::sleep::<E>(RETRY_PAUSE).await;
                continue;
            };
            tracing::info!(?phase, "working with Kafka's controllers");
            if phase == Phase::Standing {
                self.reach.forget_contacts();
            }
            let Self { local, quorum, news, gate, checks, readers, reach } = self;
            let driver =
                PhaseDriver { local, quorum, news, gate, checks, readers, reach, term, number };
            let working = async {
                while let Err(halt) = Box::pin(driver.work(phase)).await
                    && self.duty() == Some(duty)
                {
                    // While YAKt leads, the only trouble is a rival.
                    if phase == Phase::Leading {
                        tracing::info!(%halt, "repeating a step for Kafka's controllers");
                    } else {
                        driver.report(&halt);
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
            let ended = rt::race::<E, _, _>(self.local.node().until_withheld(), ended);
            rt::race::<E, _, _>(ended, working).await;
        }
    }
}

impl<E: Env> PhaseDriver<'_, E> {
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
