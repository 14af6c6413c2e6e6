//! The clients of a service. They call it through `Remote`, and record each call as one exchange.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use hyper::StatusCode;
use parking_lot::Mutex;
use rand::RngExt;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use yakt_cluster::app::EventPosition;
use yakt_cluster::env::rt;
use yakt_cluster::node::NodeId;
use yakt_cluster::remote::ClientError;

use super::answers::{FOLLOW, QUERY, STALE_QUERY, Timeline, UNREADABLE, remote_as};
use super::callers::{self, ANONYMOUS};
use super::program::{Called, Caller, Connect, PROPOSE, Program};
use super::replay::Replay;
use super::strategies::Generator;
use crate::check::exemptions::FAILOVER;
use crate::check::linear::brief;
use crate::check::nanos;
use crate::cluster::Cluster;
use crate::cluster::restore::Dependents;
use crate::cluster::service::Pinned;
use crate::load::Session;
use crate::load::operation::{Operation, STORED};
use crate::record::hosts::http;
use crate::record::request::{Answer, NoAnswer, Request};
use crate::record::{Violation, exemptions};
use crate::world::env::SimEnv;
use crate::world::rng::SeededRng;

mod failover;
mod outside;

/// The number of queries in a run. The judge tries each of them on every state.
const QUERIES: usize = 12;

/// The number of keys that the clients of a run share.
const KEYS: usize = 32;

/// The number of commands that are generated together.
const BATCH: usize = 256;

/// A further follower replaces the oldest one.
const FOLLOWERS_MAX: usize = 3;

/// The pause of a client after an error.
const ERROR_PAUSE: Duration = Duration::from_millis(200);

/// The end of a run waits for a command that is due within this time.
const TIMER_WAIT_MAX: Duration = Duration::from_mins(1);

/// The end of a run waits this long for the cluster to satisfy the rules of `eventually`. A
/// forecast covers the time after that.
const SETTLE_WAIT_MAX: Duration = Duration::from_mins(1);

/// Of this many values, one is drawn from a recent state, and one from any earlier state. So a value
/// may name an object that is gone, or a token that is stale.
const EARLIER_EVERY: u32 = 5;

/// A recent state is at most this many commands old.
const AGE_MAX: usize = 16;

/// An operation in a schedule.
#[derive(Serialize, Deserialize)]
struct Planned {
    #[serde(flatten)]
    action: Action,
    /// Without it, the caller is the client's usual one.
    #[serde(rename = "as", default, skip_serializing_if = "Option::is_none")]
    caller: Option<String>,
}

impl Planned {
    /// `action` with a caller that suits it. That of a seed is drawn together with its value.
    fn new(action: Action, program: &Program, rng: &mut SeededRng) -> Self {
        let caller = match &action {
            Action::Propose(it) | Action::ProposeWithKey(it, _) => {
                program.draw_caller(rng, PROPOSE, it)
            }
            Action::Query(it) | Action::StaleQuery(it) | Action::Follow(it) => {
                program.draw_caller(rng, QUERY, it)
            }
            Action::ProposeFromState(_) | Action::QueryFromState(_) => None,
        };
        Self { action, caller }
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Action {
    Propose(Value),
    ProposeWithKey(Value, String),
    Query(Value),
    StaleQuery(Value),
    Follow(Value),
    /// The seed of a command that is drawn from the state.
    ProposeFromState(u32),
    /// The seed of a query that is drawn from the state.
    QueryFromState(u32),
}

pub(super) fn proposes(operation: &Operation) -> bool {
    matches!(
        operation.request::<Planned>().action,
        Action::Propose(_) | Action::ProposeWithKey(..) | Action::ProposeFromState(_)
    )
}

/// A generator of the operations of one run.
pub(super) fn operations<'a>(
    rng: &mut SeededRng,
    program: &'a Program,
    commands: &'a Generator,
    queries: &'a Generator,
) -> impl FnMut(&mut SeededRng, u64, NodeId) -> Operation + use<'a> {
    let (asked, keyed) = (queries.draw(rng, QUERIES), commands.draw(rng, KEYS));
    let mut fresh = Vec::new();
    move |rng, pause, node| {
        if fresh.is_empty() {
            fresh = commands.draw(rng, BATCH);
        }
        let mut fresh = || fresh.pop().expect("a batch is not empty");
        let query = asked[rng.random_range(0..QUERIES)].clone();
        let key = rng.random_range(0..KEYS);
        let action = match rng.random_range(0..100) {
            0..50 => commands
                .seed(rng)
                .map_or_else(|| Action::Propose(fresh()), Action::ProposeFromState),
            // A wide strategy hardly ever names an object twice.
            50..58 => Action::Propose(keyed[key].clone()),
            58..68 => Action::ProposeWithKey(keyed[key].clone(), format!("key-{key}")),
            68..70 => Action::ProposeWithKey(fresh(), format!("key-{key}")),
            70..90 => queries.seed(rng).map_or(Action::Query(query), Action::QueryFromState),
            90..98 => Action::StaleQuery(query),
            _ => Action::Follow(query),
        };
        Operation::new(pause, node, &Planned::new(action, program, rng))
    }
}

/// The state that the clients of one run share.
pub(super) struct Crowd {
    pub(super) cluster: Cluster,
    pub(super) program: Program,
    pub(super) connect: Connect,
    pub(super) commands: Arc<Generator>,
    pub(super) queries: Arc<Generator>,
    pub(super) followers: Mutex<VecDeque<Arc<Follower>>>,
    /// The position of the subscriber to the events.
    pub(super) streamed: Mutex<EventPosition>,
    /// Whether the faults have ended.
    pub(super) is_calm: AtomicBool,
}

/// The node that a client asks first, its name, and whether it reads stale states.
pub(super) type Route = (NodeId, &'static str, bool);

/// A client, and the name under which the service knows it.
pub(super) struct Named {
    name: &'static str,
    remote: Box<dyn Caller>,
}

/// A client on its own host, which follows a query until the run ends.
pub(super) struct Follower {
    number: usize,
    query: Value,
    name: &'static str,
    last: Mutex<Option<Value>>,
    /// Whether it lacks the role for its query, and has been refused.
    is_refused: AtomicBool,
}

impl Follower {
    fn host(&self) -> String {
        format!("follower{}", self.number)
    }
}

impl Crowd {
    pub(super) fn judge<T>(&self, work: impl FnOnce(&mut Replay) -> T) -> T {
        self.cluster.watch().with_judge(work)
    }

    /// The addresses of all nodes, beginning with node `first`.
    fn addrs(&self, first: NodeId) -> Vec<String> {
        let size = self.cluster.size();
        (0..size).map(|step| http((first + step - 1) % size + 1)).collect()
    }

    /// A client that asks node `first` first.
    fn caller(&self, env: &SimEnv, (first, name, is_stale): Route) -> Named {
        Named { name, remote: (self.connect)(env.clone(), self.addrs(first), name, is_stale) }
    }

    /// A value for the present state, or for an earlier one.
    fn draw(&self, generator: &Generator, rng: &mut SeededRng) -> Value {
        let state = self.judge(|it| match rng.random_range(0..EARLIER_EVERY) {
            0 => it.recent_state(rng.random_range(1..=AGE_MAX)),
            1 => it.past_state(rng),
            _ => it.recent_state(0),
        });
        generator.draw_from(&*state, rng)
    }

    async fn record(
        &self,
        env: &SimEnv,
        name: &str,
        request: &Request,
        call: Called<'_>,
    ) -> Result<Value, ClientError> {
        let number = self.cluster.exchanges().begin(env.host(), &remote_as(name), request, nanos());
        let result = call.await;
        self.cluster.exchanges().end(number, None, &as_answer(&result), nanos());
        result
    }

    fn follow(self: Arc<Self>, first: NodeId, name: &'static str, query: Value) -> Arc<Follower> {
        let (crowd, mut followers) = (Arc::clone(&self), self.followers.lock());
        let number = followers.back().map_or(1, |last| last.number + 1);
        let (last, is_refused) = Default::default();
        let follower = Arc::new(Follower { number, query, name, last, is_refused });
        followers.push_back(Arc::clone(&follower));
        if followers.len() > FOLLOWERS_MAX
            && let Some(oldest) = followers.pop_front()
        {
            self.cluster.world().kill(&oldest.host());
        }
        let started = Arc::clone(&follower);
        drop(self.cluster.world().start(&follower.host(), move |env| async move {
            let Named { remote, .. } = crowd.caller(&env, (first, name, false));
            let is_allowed = crowd.program.allows(name, FOLLOW, &follower.query);
            let mut answers = remote.follow_json(&follower.query);
            let request = Request::post(FOLLOW, follower.query.clone());
            loop {
                match crowd.record(&env, name, &request, answers.next_json()).await {
                    Ok(answer) => *follower.last.lock() = Some(answer),
                    Err(error) if !is_allowed && error.code() == Some("forbidden") => {
                        return follower.is_refused.store(true, Relaxed);
                    }
                    Err(_) => rt::sleep::<SimEnv>(ERROR_PAUSE).await,
                }
            }
        }));
        started
    }

    /// Whether `caller` gets an answer to a command or a query.
    async fn call(&self, env: &SimEnv, caller: &Named, request: &Request) -> bool {
        let body = request.body.clone().unwrap_or_default();
        let call = match request.path.as_str() {
            PROPOSE => caller.remote.propose_json(&body, request.key.as_deref()),
            _ => caller.remote.query_json(&body),
        };
        self.record(env, caller.name, request, call).await.is_ok()
    }

    /// Checks that `Remote` gets a command and a query through. Under faults, any call may fail.
    async fn call_once_more(self: &Arc<Self>) -> Result<(), Violation> {
        let (service, is_served) = (self.cluster.service(), Arc::new(AtomicBool::new(false)));
        let requests = [Request { key: None, ..service.write("last") }, service.probe()];
        let (crowd, served) = (Arc::clone(self), Arc::clone(&is_served));
        drop(self.cluster.world().start("last-client", move |env| async move {
            let caller = crowd.caller(&env, (1, ANONYMOUS, false));
            for request in &requests {
                while !crowd.call(&env, &caller, request).await {
                    rt::sleep::<SimEnv>(ERROR_PAUSE).await;
                }
            }
            served.store(true, Relaxed);
        }));
        let what = || "clients: a calm cluster does not serve `Remote`".to_owned();
        self.expect(Duration::ZERO, &|_| is_served.load(Relaxed), &what).await
    }

    /// Checks that a calm cluster serves clients, applies its next due command, satisfies the rules
    /// of `eventually`, and informs all followers.
    pub(super) async fn end(self: &Arc<Self>) -> Result<(), Violation> {
        self.is_calm.store(true, Relaxed);
        let (timer, now, fired) = self.judge(|it| (it.timer(), it.now(), it.fired));
        if let Some((at, command)) = timer.as_ref().filter(|(at, _)| *at <= now + TIMER_WAIT_MAX) {
            let is_done = |it: &mut Replay| it.fired > fired || it.timer() != timer;
            let what = || format!("timers: {} is due at {at}, but is not applied", brief(command));
            self.expect(at.saturating_since(now), &is_done, &what).await?;
        }
        if let Some(effects) = self.program.effects {
            self.await_effects(effects).await?;
        }
        self.check_eventually().await?;
        if let Some(events) = self.program.events {
            self.await_events(events).await?;
        }
        let followers = self.followers.lock().clone();
        self.inform(followers).await?;
        self.cluster.watch().coverage().reach_points(self.judge(|it| it.variant_points()));
        self.judge(|it| it.is_ending = true);
        self.call_once_more().await?;
        if exemptions::runs(FAILOVER) { self.check_failover().await } else { Ok(()) }
    }

    async fn check_eventually(&self) -> Result<(), Violation> {
        let (cluster, watch) = (&self.cluster, self.cluster.watch());
        // The replay ends at a fork.
        let forecast = |judge: fn(&mut Replay) -> Result<(), String>| {
            if watch.has_forked() { Ok(()) } else { self.judge(judge).map_err(Violation::liveness) }
        };
        forecast(Replay::forecast_past)?;
        let look = || self.judge(|it| it.is_settled()).then_some(()).ok_or(String::new());
        if cluster.wait_for(SETTLE_WAIT_MAX, look).await.is_err() {
            watch.violation().map_or(Ok(()), Err)?;
        }
        forecast(Replay::forecast_last)
    }

    /// Waits until each of `followers` has a current answer, and stops it.
    async fn inform(&self, followers: VecDeque<Arc<Follower>>) -> Result<(), Violation> {
        let first = self.judge(|it| it.at(nanos()));
        for follower in followers {
            let Follower { query, name, last, is_refused, .. } = &*follower;
            let is_current = |it: &mut Replay| {
                if !self.program.allows(name, FOLLOW, query) {
                    return is_refused.load(Relaxed);
                }
                let Some(last) = &*last.lock() else { return false };
                (first..=it.at(nanos())).any(|at| it.answers(at, name, query).contains(last))
            };
            let what = || {
                let last = last.lock().as_ref().map_or("no answer".to_owned(), brief);
                format!("followers: {} stays at {last} for {}", follower.host(), brief(query))
            };
            self.expect(Duration::ZERO, &is_current, &what).await?;
            self.cluster.world().kill(&follower.host());
        }
        Ok(())
    }

    /// Waits until `holds`, for `wait` and the time of a recovery.
    async fn expect(
        &self,
        wait: Duration,
        holds: &(dyn Fn(&mut Replay) -> bool + Sync),
        what: &(dyn Fn() -> String + Sync),
    ) -> Result<(), Violation> {
        let (cluster, watch) = (&self.cluster, self.cluster.watch());
        let look = || (watch.has_forked() || self.judge(holds)).then_some(()).ok_or(String::new());
        let waited = cluster.wait_for(wait + cluster.service().recovery_limit(), look).await;
        waited.map_err(|_| watch.violation().unwrap_or_else(|| Violation::liveness(what())))
    }
}

/// The clients outlive the nodes, and simply continue after a restore.
impl Dependents for Crowd {
    fn take_step(&self, step: Value) -> Pinned<'_, ()> {
        panic!("the schedule was drawn for another service: {step}")
    }

    fn lose_nodes(&self) {}

    fn restored(&self, index: u64) {
        self.judge(|it| it.restore(nanos(), index));
    }

    fn bring_back(&self) -> Pinned<'_, Result<(), Violation>> {
        Box::pin(async { Ok(()) })
    }
}

/// The answer whose [effect](crate::record::exchanges::Effect) is the one that `Remote` promises for `result`.
fn as_answer(result: &Result<Value, ClientError>) -> Result<Answer, NoAnswer> {
    match result {
        Ok(body) => Ok(Answer::new(StatusCode::OK, body.clone())),
        Err(ClientError::Unknown(_)) => Err(NoAnswer::Lost),
        Err(ClientError::NoAnswer(_) | ClientError::Refused { status: 504, .. }) => {
            Err(NoAnswer::NotSent)
        }
        Err(ClientError::Refused { status, code, detail, .. }) => {
            let status = StatusCode::from_u16(*status).unwrap_or(UNREADABLE);
            Ok(Answer::new(status, json!({ "code": code, "detail": detail })))
        }
        Err(other) => Ok(Answer::new(UNREADABLE, other.to_string().into())),
    }
}

/// One client.
pub(super) struct Player {
    pub(super) crowd: Arc<Crowd>,
    pub(super) env: SimEnv,
    /// The numbers of this client and of its last operation, both counted from 1.
    pub(super) place: (usize, usize),
    /// Its `Remote` for each route.
    pub(super) callers: BTreeMap<Route, Named>,
}

impl Player {
    /// `operation`, with a value in place of a seed. The trace gets that value, so that a shrunk
    /// schedule can store it.
    fn planned(&mut self, operation: &Operation) -> Planned {
        self.place.1 += 1;
        let (crowd, planned) = (&self.crowd, operation.request::<Planned>());
        let (seed, generator, action): (_, _, fn(_) -> _) = match planned.action {
            Action::ProposeFromState(seed) => (seed, &crowd.commands, Action::Propose),
            Action::QueryFromState(seed) => (seed, &crowd.queries, Action::Query),
            _ => return planned,
        };
        let rng = &mut SeededRng::new(seed.into());
        let drawn = Planned::new(action(crowd.draw(generator, rng)), &crowd.program, rng);
        let line = json!([self.place, [[null, drawn]]]);
        crowd.cluster.world().trace().record(format_args!("{STORED}{line}"));
        drawn
    }
}

impl Session for Player {
    fn play<'a>(&'a mut self, operation: &'a Operation) -> Pinned<'a, ()> {
        Box::pin(async move {
            let Planned { action, caller } = self.planned(operation);
            let Self { crowd, env, callers, .. } = self;
            let usual = operation.node + u64::from(env.host().bytes().last().unwrap_or(0));
            let name = caller.map_or(crowd.program.caller(usual), |name| {
                let known = callers::ALL.into_iter().find(|it| *it == name);
                known.unwrap_or_else(|| {
                    panic!("the caller {name:?} is not one of {:?}", callers::ALL)
                })
            });
            let Program { read_command, read_query, .. } = crowd.program;
            // A kept schedule may lack fields that the service has gained since.
            let (path, body, key) = match action {
                Action::Propose(it) => (PROPOSE, read_command(&it), None),
                Action::ProposeWithKey(it, key) => (PROPOSE, read_command(&it), Some(key)),
                Action::Query(it) => (QUERY, read_query(&it), None),
                Action::StaleQuery(it) => (STALE_QUERY, read_query(&it), None),
                Action::Follow(it) => (FOLLOW, read_query(&it), None),
                Action::ProposeFromState(_) | Action::QueryFromState(_) => {
                    unreachable!("`planned` has drawn the value")
                }
            };
            let body = body.unwrap_or_else(|it| {
                panic!("the schedule was drawn for another service: {}", it.evidence)
            });
            if path != PROPOSE
                && let Err(what) = crowd.judge(|it| it.expect(&body))
            {
                return crowd.cluster.watch().report(Violation::safety(what));
            }
            if path == FOLLOW {
                return drop(Arc::clone(crowd).follow(operation.node, name, body));
            }
            let caller = callers.entry((operation.node, name, path == STALE_QUERY));
            let caller = caller.or_insert_with_key(|route| crowd.caller(env, *route));
            crowd.call(env, caller, &Request { key, ..Request::post(path, body) }).await;
        })
    }
}
