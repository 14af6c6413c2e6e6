//! The leader's part of healing: it starts the due jobs, and notes why it starts no others.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::{Consistency, REQUEST_DEADLINE, Term};
use yakt_metadata::{Harm, HealChange, Healing, JobChange, JobScope};

use super::review::{Decision, Finding, Review};
use crate::service::jobs::drive::propose;
use crate::service::plans::{FULL_PATIENCE, Planner};
use crate::service::{Node, ServiceError, holds};

/// Shortest pause between two reviews.
const PAUSE_MIN: Duration = Duration::from_secs(2);

/// Each review calls every broker, so the pause also lasts this long for each of them.
const PAUSE_PER_BROKER: Duration = Duration::from_millis(25);

/// It also lasts this many times as long as the plans took.
const PAUSE_FACTOR: u32 = 10;

const PAUSE_MAX: Duration = Duration::from_secs(25);

/// A new leader gives a broker that is down this long to reach it, or the set time if that is
/// shorter. The broker may have had no leader to return to.
const GRACE_MAX: Duration = Duration::from_secs(30);

struct Healer<'a, E: Env> {
    planner: &'a Planner<E>,
    node: &'a Node<E>,
    term: Term,
    begun: rt::Instant<E>,
}

/// Never returns.
pub(in crate::service) async fn lead<E: Env>(planner: &Planner<E>, node: &Node<E>, term: Term) {
    let healer = Healer { planner, node, term, begun: rt::now::<E>() };
    loop {
        let pause = Box::pin(healer.round()).await.unwrap_or_else(|error| {
            tracing::debug!(%error, "a round of healing did not succeed");
            PAUSE_MIN
        });
        rt::sleep::<E>(pause.clamp(PAUSE_MIN, PAUSE_MAX)).await;
    }
}

impl<E: Env> Healer<'_, E> {
    /// Returns the pause that its work calls for.
    async fn round(&self) -> Result<Duration, ServiceError> {
        let Self { planner, node, .. } = *self;
        let view =
            node.image().filter(|it| it.state.healing().is_on && it.state.check_control().is_ok());
        let Some(view) = view.filter(|it| !holds::has_witness(&it.state)) else {
            return Ok(Duration::ZERO);
        };
        let (state, healing) = (&view.state, view.state.healing());
        let mut review = Review::begin(planner, state, healing, PAUSE_MIN).await;
        // Only a wait needs the cluster time, which may cost an entry in the log.
        if !review.findings.is_empty() {
            let timed = node.read_with_time(Consistency::Linearizable, REQUEST_DEADLINE).await?;
            review.decide(&timed.state, timed.state.healing(), timed.state.last_stamp());
        }
        if rt::now::<E>() - self.begun < healing.after().min(GRACE_MAX) {
            let down = review.findings.iter_mut().filter(|it| it.scope == JobScope::DownBroker);
            down.for_each(|it| it.decision = Decision::Later);
        }
        let planning = review.plan(planner, node, FULL_PATIENCE).await?;
        let brokers = u32::try_from(state.brokers().count()).unwrap_or(u32::MAX);
        let pause = planning * PAUSE_FACTOR + PAUSE_PER_BROKER * brokers;

        let gone = healing.cancelled.iter().copied().filter(|harm| review.is_gone(state, *harm));
        let (gone, obstacles) = (gone.collect::<BTreeSet<_>>(), obstacles(&review, healing));
        if review.hold != healing.hold || obstacles != healing.obstacles || !gone.is_empty() {
            if let Some(reason) = review.hold.as_ref().filter(|_| review.hold != healing.hold) {
                tracing::warn!(reason, "healing holds back");
            }
            self.propose(HealChange::Note { hold: review.hold, obstacles, gone }).await?;
        }
        // Jobs share the room of the disks, so the next one is planned after this one has begun.
        if let Some(due) = review.findings.into_iter().find(Finding::is_due) {
            yakt_base::probe::sometimes!("healing is about to start a job", true);
            let (scope, brokers, reason) = (due.scope, due.brokers, due.reason);
            self.propose(HealChange::Start { scope, brokers, reason: reason.clone() }).await?;
            tracing::warn!(reason, "healing has started a job");
        }
        Ok(pause)
    }

    async fn propose(&self, change: HealChange) -> Result<(), ServiceError> {
        propose(self.node, self.term, JobChange::Heal(change)).await
    }
}

/// A harm that this review has not planned keeps its obstacle.
fn obstacles(review: &Review, healing: &Healing) -> BTreeMap<Harm, String> {
    let mut all = BTreeMap::new();
    for finding in &review.findings {
        for harm in finding.goal().harms() {
            let reason = match &finding.decision {
                Decision::Impossible(reason) => Some(reason),
                Decision::Later => healing.obstacles.get(&harm),
                _ => None,
            };
            all.extend(reason.map(|it| (harm, it.clone())));
        }
    }
    all
}
