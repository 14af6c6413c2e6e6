//! The world outside of a service: the receiver of its effects, and a subscriber to its events.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use serde_json::Value;
use yakt_cluster::app::EventPosition;
use yakt_cluster::env::rt;
use yakt_cluster::remote::ClientError;

use super::{Crowd, ERROR_PAUSE};
use crate::app::effects::{EffectView, Receiver};
use crate::app::events::{EventStream, EventView};
use crate::app::replay::Replay;
use crate::check::exemptions::OLD_PROGRAM;
use crate::check::linear::brief;
use crate::record::Violation;
use crate::world::env::SimEnv;

const SUBSCRIBER: &str = "subscriber";

/// After one in this many events, the subscriber leaves for a while, and resumes at another node.
const LEAVES_EVERY: u64 = 16;
const ABSENCE_MILLIS_MAX: u64 = 2_000;

/// A late client waits this long for one event.
const LATE_LIMIT: Duration = Duration::from_secs(1);

impl Receiver for Crowd {
    fn is_calm(&self) -> bool {
        self.is_calm.load(Relaxed)
    }

    fn attempted(&self, key: &str, effect: Value, is_excess: bool) {
        self.cluster.world().trace().record(format_args!("effect {key} {}", brief(&effect)));
        self.check(|it| it.deliveries.attempted(key, &effect));
        if is_excess {
            self.check(|_| Err("effects: a node runs more than `CONCURRENCY` attempts".to_owned()));
        }
    }

    fn replied(&self, result: &Value) {
        self.judge(|it| it.deliveries.replied(result));
    }
}

impl Crowd {
    /// Reports a broken `rule`. The replay ends at a fork.
    fn check(&self, rule: impl FnOnce(&mut Replay) -> Result<(), String>) {
        let watch = self.cluster.watch();
        if !watch.has_forked()
            && let Err(what) = self.judge(rule)
        {
            watch.report(Violation::safety(what));
        }
    }

    /// Starts a client that streams the events until the run ends.
    pub(in crate::app) fn subscribe(self: &Arc<Self>, view: &'static dyn EventView) {
        let crowd = Arc::clone(self);
        drop(self.cluster.world().start(SUBSCRIBER, move |env| async move {
            let mut lost = None;
            loop {
                let pause = crowd.stream(&env, view, &mut lost).await;
                rt::sleep::<SimEnv>(pause).await;
            }
        }));
    }

    fn open(
        &self,
        env: &SimEnv,
        view: &dyn EventView,
        after: EventPosition,
    ) -> Box<dyn EventStream> {
        let addrs = self.addrs(rt::random::<SimEnv>() % self.cluster.size() + 1);
        view.subscribe((env.clone(), addrs, self.program.subscriber()), after)
    }

    /// Acts as a client that was away during a restore. It returns when the new history has another
    /// event with the number of its position.
    async fn return_late(&self, env: &SimEnv, view: &dyn EventView, lost: EventPosition) {
        let mut events = self.open(env, view, lost);
        if let Some(Ok((position, event))) =
            rt::timeout::<SimEnv, _>(LATE_LIMIT, events.next_json()).await
        {
            self.check(|it| it.publications.check_next(lost, (position, &event)));
        }
    }

    /// Reads one stream. Returns the pause before the next one. `lost` is the last position that was
    /// from another history.
    async fn stream(
        &self,
        env: &SimEnv,
        view: &dyn EventView,
        lost: &mut Option<EventPosition>,
    ) -> Duration {
        let mut last = *self.streamed.lock();
        let mut events = self.open(env, view, last);
        loop {
            match events.next_json().await {
                Ok((position, event)) => {
                    self.check(|it| it.publications.check_next(last, (position, &event)));
                    (last, *self.streamed.lock()) = (position, position);
                    if let Some(lost) = lost.take_if(|lost| lost.number() < last.number()) {
                        self.return_late(env, view, lost).await;
                    }
                }
                Err(ClientError::NoAnswer(_)) => continue,
                Err(error) => {
                    if error.code() == Some("other_history") {
                        *lost = Some(last);
                    }
                    self.note_refusal(view, last, &error);
                    return ERROR_PAUSE;
                }
            }
            if rt::random::<SimEnv>().is_multiple_of(LEAVES_EVERY) {
                return Duration::from_millis(rt::random::<SimEnv>() % ABSENCE_MILLIS_MAX);
            }
        }
    }

    /// After a gap, the subscriber continues from the present state.
    fn note_refusal(&self, view: &dyn EventView, last: EventPosition, error: &ClientError) {
        let code = error.code().map_or_else(|| error.to_string(), str::to_owned);
        self.cluster.world().trace().record(format_args!("events after {last}: {code}"));
        // Only an admin learns that a path has no route.
        let lacks_route = code == "unknown_endpoint" || code == "forbidden";
        if lacks_route && OLD_PROGRAM.excuses(self.judge(|it| it.is_mixed)) {
            return;
        }
        self.check(|it| it.publications.check_refusal(last, &code));
        *self.streamed.lock() = self.judge(|it| view.position(&*it.applied_state()));
    }

    /// Checks that a calm cluster finishes the effects that are pending now.
    pub(super) async fn await_effects(&self, view: &dyn EffectView) -> Result<(), Violation> {
        let pending = self.judge(|it| view.pending(&*it.recent_state(0)));
        let left = |it: &mut Replay| {
            let state = it.recent_state(0);
            let id = view.pending(&*state).into_iter().find(|id| pending.contains(id))?;
            view.effect(&*state, id)
        };
        let what = || {
            let effect = brief(self.judge(left).unwrap_or_default());
            format!("effects: a calm cluster does not finish {effect}")
        };
        self.expect(view.patience(pending.len()), &|it| left(it).is_none(), &what).await
    }

    /// Checks that the subscriber gets all events that exist now, and stops it.
    pub(super) async fn await_events(&self, view: &dyn EventView) -> Result<(), Violation> {
        let goal = self.judge(|it| view.position(&*it.applied_state()));
        let has_all = |it: &mut Replay| {
            let last = *self.streamed.lock();
            last.number() >= goal.number() || it.publications.is_hidden_until(last, goal)
        };
        let what = || format!("events: a stream stays at {}, before {goal}", *self.streamed.lock());
        let absences =
            Duration::from_millis(ABSENCE_MILLIS_MAX * (1 + goal.number() / LEAVES_EVERY));
        self.expect(absences, &has_all, &what).await?;
        self.cluster.world().kill(SUBSCRIBER);
        Ok(())
    }
}
