//! The leader runs the pending effects, and proposes their results.
//!
//! This is a leader service. So it ends with the leadership, and when the node is found to differ
//! from a majority. Tools that only replay a log, such as `inspect`, never start it.
//!
//! An effect runs only if a majority of the voters has the same one in its own state.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{join, join_all};
use parking_lot::Mutex;
use yakt_base::caught::{catch_bug, catch_bugs};
use yakt_base::codec::{decode_versioned, encode_versioned};
use yakt_base::machine::{Replicated, hash_in_form};
use yakt_base::quote::shortened;

use super::queue::{PAUSE_MIN, Queue, pause};
use super::{EffectId, Effects, Failure};
use crate::env::{Env, rt};
use crate::node::{Consistency, LeaderService, Node, REQUEST_DEADLINE, ServiceFuture};
use crate::quiet::Quiet;
use crate::raft::Term;

/// Pause between two looks for a stuck effect.
const WATCH_PAUSE: Duration = Duration::from_secs(1);

/// Longest single wait. A longer one could overflow the clock.
const WAIT_MAX: Duration = Duration::from_hours(24);

type Handler<A> = dyn Fn(
        String,
        <A as Effects>::Effect,
    ) -> ServiceFuture<'static, Result<<A as Effects>::Reply, Failure>>
    + Send
    + Sync;

pub(super) struct Delivery<A: Effects> {
    pub(super) handler: Box<Handler<A>>,
    pub(super) failures: Arc<AtomicU64>,
}

/// The work of one term.
struct Courier<'a, E: Env, A: Effects> {
    delivery: &'a Delivery<A>,
    node: &'a Node<E, A>,
    term: Term,
    begun: rt::Instant<E>,
    queue: Mutex<Queue>,
    /// Only one idle worker watches the state.
    watching: tokio::sync::Mutex<()>,
    lines: Mutex<Quiet<rt::Instant<E>>>,
}

impl<E: Env, A: Effects> LeaderService<E, A> for Delivery<A> {
    /// Any member answers with its hash of an effect. The answer is empty if it lacks the effect.
    fn answer<'a>(&'a self, node: &'a Node<E, A>, _: Term, id: Bytes) -> ServiceFuture<'a, Bytes> {
        let hash = node.image().and_then(|state| hash_of(&state, decode_versioned(&id).ok()?));
        Box::pin(std::future::ready(hash.unwrap_or_default()))
    }

    fn lead<'a>(&'a self, node: &'a Node<E, A>, term: Term) -> ServiceFuture<'a, ()> {
        Box::pin(async move {
            let (begun, (queue, watching, lines)) = (rt::now::<E>(), Default::default());
            let courier = Courier { delivery: self, node, term, begun, queue, watching, lines };
            let workers: Vec<_> = (0..A::CONCURRENCY).map(|_| courier.work()).collect();
            join(join_all(workers), courier.report_stuck()).await;
        })
    }
}

impl<E: Env, A: Effects> Courier<'_, E, A> {
    fn elapsed(&self) -> Duration {
        rt::now::<E>() - self.begun
    }

    async fn work(&self) {
        while let Some(id) = self.next().await {
            match self.deliver(id).await {
                Ok(()) => self.queue.lock().ended(id),
                Err(reason) => self.queue.lock().failed(id, reason, self.elapsed(), A::PAUSE_MAX),
            }
        }
    }

    /// Waits for an effect that is new, or whose pause is over. `None` if the node stops.
    async fn next(&self) -> Option<EffectId> {
        let _watching = self.watching.lock().await;
        loop {
            let state = self.node.image()?;
            let newest = {
                let mut queue = self.queue.lock();
                if let Some(id) = queue.take(state.outbox(), self.elapsed()) {
                    return Some(id);
                }
                queue.newest
            };
            // The node would have to clone a state that is held.
            drop(state);
            let added = self.node.wait_for(|state| state.outbox().after(newest).is_some());
            if let Some(None) = rt::timeout::<E, _>(PAUSE_MIN, added).await {
                return None;
            }
        }
    }

    /// The effect `id`, if it is still pending. A leader that was replaced during a pause does not
    /// know that yet. Its own state may have effects that were finished or cancelled long ago.
    async fn pending(&self, id: EffectId) -> Result<Option<A::Effect>, String> {
        let state = self.node.read(Consistency::Linearizable, REQUEST_DEADLINE).await;
        Ok(state.map_err(|error| error.to_string())?.outbox().get(id).cloned())
    }

    async fn deliver(&self, id: EffectId) -> Result<(), String> {
        let Some(effect) = self.pending(id).await? else { return Ok(()) };
        self.confirm(id).await?;
        let key = id.key(&effect);
        let reply = self.attempt(key.clone(), effect).await.inspect_err(|reason| {
            self.delivery.failures.fetch_add(1, Relaxed);
            if let Some(omitted_lines) = self.lines.lock().note(rt::now::<E>()) {
                tracing::warn!(
                    key,
                    %reason,
                    omitted_lines,
                    "an effect has failed, and will run again"
                );
            }
        })?;
        self.record(id, &A::result(id, reply)).await
    }

    /// Fails unless a majority has this leader's effect `id`.
    async fn confirm(&self, id: EffectId) -> Result<(), String> {
        let own = self.node.image().and_then(|it| Some((it.last_applied()?, hash_of(&it, id)?)));
        if let Some((applied, hash)) = own
            && self
                .node
                .is_effect_confirmed(applied.index, encode_versioned(&id).into(), hash)
                .await
        {
            return Ok(());
        }
        Err("no majority of the voters has confirmed it; they may be down, or differ".to_owned())
    }

    async fn attempt(&self, key: String, effect: A::Effect) -> Result<A::Reply, String> {
        let attempt = pin!(async { (self.delivery.handler)(key, effect).await });
        match rt::timeout::<E, _>(A::TIMEOUT.min(WAIT_MAX), catch_bugs(attempt)).await {
            None => Err(format!("no reply within {:?}", A::TIMEOUT)),
            Some(Err(panic)) => Err(format!("the handler has panicked: {panic}")),
            Some(Ok(result)) => result.map_err(|error| describe(&error)),
        }
    }

    /// Proposes `result` until it is applied. The effect does not run again meanwhile.
    async fn record(&self, id: EffectId, result: &A::Command) -> Result<(), String> {
        loop {
            let error = self.node.propose_in(self.term, result, REQUEST_DEADLINE).await.err();
            let reason = match (error, self.pending(id).await) {
                (_, Ok(None)) => return Ok(()),
                (None, Ok(Some(_))) => "`apply` does not `finish` it".to_owned(),
                (Some(error), _) => format!("its result was not stored: {error}"),
                (None, Err(reason)) => reason,
            };
            let count = self.queue.lock().note_failure(id, reason);
            rt::sleep::<E>(pause(count, A::PAUSE_MAX.min(WAIT_MAX))).await;
        }
    }

    async fn report_stuck(&self) -> Infallible {
        loop {
            rt::sleep::<E>(WATCH_PAUSE).await;
            self.node.note_stuck_effect(self.stuck());
        }
    }

    /// Describes the oldest effect, if it is stuck. An effect that has outlasted an outage first
    /// gets its chance. Also returns the last error alone.
    fn stuck(&self) -> Option<(String, String)> {
        let state = self.node.image()?;
        let (id, effect) = state.outbox().iter().next()?;
        let age = state.clock.reading(rt::now::<E>()).saturating_since(id.stamp());
        let failure = self.queue.lock().failure(id).cloned();
        if age < A::STUCK_AFTER || (failure.is_none() && self.elapsed() < A::STUCK_AFTER) {
            return None;
        }
        let cause = match &failure {
            Some((count, reason)) => format!("attempt {count} of this leader failed: {reason}"),
            None => "it waits or runs; the handler may be too slow".to_owned(),
        };
        let problem = format!(
            "the effect {} is stuck for {} s, as the oldest of {}; {cause}",
            id.key(effect),
            age.as_secs(),
            state.outbox().len()
        );
        Some((problem, failure.map(|(_, reason)| reason).unwrap_or_default()))
    }
}

impl<E: Env, A: Effects> Drop for Courier<'_, E, A> {
    fn drop(&mut self) {
        self.node.note_stuck_effect(None);
    }
}

/// The hash of the effect `id`, if it is pending in `state`.
fn hash_of<A: Effects>(state: &Replicated<A>, id: EffectId) -> Option<Bytes> {
    let hash = || Some(hash_in_form(state.active_version().machine, state.outbox().get(id)?));
    Some(Bytes::copy_from_slice(&catch_bug(hash).ok()??.to_le_bytes()))
}

/// The text of `error` and of its causes. It may quote a receiver, so it is escaped.
fn describe(error: &Failure) -> String {
    let first: &dyn std::error::Error = &**error;
    let causes = std::iter::successors(Some(first), |error| error.source());
    format!("{:?}", shortened(&causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")))
}
