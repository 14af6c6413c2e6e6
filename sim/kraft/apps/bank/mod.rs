//! The scenario `faulty_machine`: a machine misbehaves on one node or on all, while processes, disks,
//! links and clocks fail.
//!
//! The usual checkers end a run at the first such sign. So these runs have their own. A client on each
//! node judges every answer by the deposits that all clients have had acknowledged, and the world
//! judges every effect. The seed chooses one of the [`stories`], and its faults.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rand::RngExt;
use yakt_base::machine::IdempotencyKey;
use yakt_cluster::app::run_effects;
use yakt_cluster::env::rt::{self, Select2};
use yakt_cluster::node::{
    Consistency, Incompatible, Node, NodeOptions, ProposeError, REQUEST_DEADLINE, RunError,
};
use yakt_sim_engine::check::Watch;
use yakt_sim_engine::play::run::Run;
use yakt_sim_engine::play::scenario::{Scenario, Sut};
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::hosts::host;
use yakt_sim_engine::world::World;
use yakt_sim_engine::world::disk::{CrashMode, FaultKind};
use yakt_sim_engine::world::env::SimEnv;

use self::ledger::{Ledger, PREVIOUS, Trigger};

mod ledger;
mod stories;

type Checked = Result<(), Violation>;

/// The scenario. It starts its own nodes, and none of `system`.
pub(crate) const fn scenario(system: Sut) -> Scenario {
    let about = "a machine differs, panics or cannot be stored, and its nodes mislead no client";
    Scenario::scripted(system, "faulty_machine", about, |run| Box::pin(play(run)))
}

async fn play(run: Run) -> Result<Run, Violation> {
    let (world, watch) = (run.cluster.world().clone(), run.cluster.watch().clone());
    stories::play(&Bank { world, watch: watch.clone(), seen: Arc::default() }).await?;
    watch.violation().map_or(Ok(run), Err)
}

/// The latest look of a client at its node.
#[derive(Clone, Debug, Default)]
struct View {
    problems: String,
    /// The fees so far, and whether the panicking command has had an effect.
    served: Option<(u64, bool)>,
    writes: u64,
    is_log_full: bool,
    is_refused: bool,
    ticket: u64,
    is_upgraded: bool,
}

#[derive(Default)]
struct Seen {
    has_bugs: BTreeMap<u64, bool>,
    views: BTreeMap<u64, View>,
    acknowledged: BTreeSet<u64>,
    /// Each client sends this command next, so the log may have several.
    triggers: BTreeMap<u64, Trigger>,
    /// These nodes must answer nothing from their states.
    silenced: BTreeSet<u64>,
    skips: bool,
    /// Whether nodes start with the previous program.
    is_previous: bool,
    /// Whether node 3 takes a snapshot at each visit.
    snapshots: bool,
    /// This node may end with any error, because its files are damaged.
    doomed: Option<u64>,
    /// The client of node 1 removes this node.
    removal: Option<u64>,
    /// The number of effects that have reached the world.
    mails: u64,
    /// These nodes must never show a fee.
    watched: BTreeSet<u64>,
}

#[derive(Clone)]
struct Bank {
    world: World,
    watch: Watch,
    seen: Arc<Mutex<Seen>>,
}

async fn sleep(millis: u64) {
    rt::sleep::<SimEnv>(Duration::from_millis(millis)).await;
}

impl Bank {
    /// Starts three nodes, each with or without the bugs.
    async fn open(&self, bugs: [bool; 3]) -> Checked {
        (1..).zip(bugs).for_each(|(id, has_bugs)| self.start(id, has_bugs));
        self.until_all("all nodes take writes", |view| view.writes > 3).await
    }

    /// Fails the run unless `holds`.
    fn demand(&self, holds: bool, what: impl FnOnce() -> String) {
        if !holds {
            self.watch.report(Violation::safety(format!("faulty machine: {}", what())));
        }
    }

    fn view(&self, id: u64) -> View {
        self.seen.lock().views.get(&id).cloned().unwrap_or_default()
    }

    fn start(&self, id: u64, has_bugs: bool) {
        self.world.crash(&host(id), CrashMode::Any);
        self.seen.lock().has_bugs.insert(id, has_bugs);
        self.seen.lock().views.insert(id, View::default());
        let bank = self.clone();
        drop(self.world.start(&host(id), move |env| async move {
            if has_bugs {
                Box::pin(bank.run::<true>(env, id)).await;
            } else {
                Box::pin(bank.run::<false>(env, id)).await;
            }
        }));
    }

    async fn run<const BUGS: bool>(self, env: SimEnv, id: u64) {
        let mut options = NodeOptions::new(id, format!("{}:5010", host(id)), "", "/data");
        options.ensemble.extend((id > 1).then(|| format!("{}:5010", host(1))));
        options.newest_version = self.seen.lock().is_previous.then_some(PREVIOUS);
        options.upgrade_after = Duration::from_secs(10);
        options.raft = options
            .raft
            .with_snapshot_entries(150)
            .with_log_entries_kept(100)
            .with_log_segment_bytes(2_048)
            .with_heartbeat_interval(Duration::from_millis(150));
        let node = Node::<_, Ledger<BUGS>>::new(env, options);
        let bank = self.clone();
        run_effects(&node, move |_, fees| {
            bank.demand(fees == 0, || format!("node {id} runs an effect that no majority has"));
            bank.seen.lock().mails += 1;
            std::future::ready(Ok::<_, String>(()))
        });
        let visits = async {
            loop {
                sleep(500).await;
                self.visit(&node).await;
            }
        };
        let client = async { futures_util::future::join(visits, self.watch(&node)).await.1 };
        let Select2::First(ended) = rt::race::<SimEnv, _, _>(node.run(), client).await;
        let is_refused = match ended {
            Err(RunError::Incompatible(Incompatible::OtherResult { .. })) => true,
            Err(RunError::Fatal(_) | RunError::Open(yakt_cluster::node::OpenError::Io(_))) => false,
            other => {
                let is_doomed = self.seen.lock().doomed == Some(id);
                self.demand(is_doomed, || format!("node {id} ends with {other:?}"));
                false
            }
        };
        self.seen.lock().views.insert(id, View { is_refused, ..View::default() });
    }

    /// Reads without a pause while the node is [`watched`](Seen::watched).
    async fn watch<const BUGS: bool>(&self, node: &Node<SimEnv, Ledger<BUGS>>) -> Infallible {
        while self.seen.lock().watched.contains(&node.id()) {
            for consistency in [Consistency::Stale, Consistency::Linearizable] {
                if let Ok(it) = node.read(consistency, Duration::from_millis(100)).await {
                    let what = || {
                        format!("node {} shows a changed rule to a {consistency:?} read", node.id())
                    };
                    self.demand(it.fees() == 0, what);
                }
            }
            sleep(5).await;
        }
        std::future::pending().await
    }

    async fn visit<const BUGS: bool>(&self, node: &Node<SimEnv, Ledger<BUGS>>) {
        let (id, number) = (node.id(), self.world.draw());
        let is_silenced = self.seen.lock().silenced.contains(&id);
        let command = self.seen.lock().triggers.remove(&id).map_or(Ok(number), Err);
        let key = IdempotencyKey::new(number.to_string(), 0).ok();
        let written = node.propose(&command, key, REQUEST_DEADLINE).await;
        self.seen.lock().acknowledged.extend(command.ok().filter(|_| written.is_ok()));

        let before = self.seen.lock().acknowledged.clone();
        let read = node.read(Consistency::Linearizable, REQUEST_DEADLINE).await.ok();
        let is_whole = read.as_ref().is_none_or(|it| it.deposits.is_superset(&before));
        self.demand(is_whole, || format!("node {id} lacks an acknowledged deposit"));
        let stale = node.read(Consistency::Stale, REQUEST_DEADLINE).await.ok();
        for state in [&read, &stale, &node.image()].into_iter().flatten() {
            self.demand(!state.is_half_changed, || format!("node {id} shows a part of a command"));
            self.demand(!is_silenced, || {
                format!("node {id} serves a state that is known to differ")
            });
        }

        let problems = node.problems().join("\n");
        let halt = problems
            .split_once(" entry ")
            .and_then(|(_, it)| it.split([':', ' ']).next()?.parse().ok());
        if let Some(index) = halt.filter(|_| self.seen.lock().skips) {
            // The views show the result.
            drop(node.skip_entry(index).await);
        }
        if id == 3 && self.seen.lock().snapshots {
            // A node that has just started has no state yet.
            _ = node.take_snapshot().await;
        }
        let removal = self.seen.lock().removal;
        if let Some(other) = removal.filter(|_| id == 1)
            && node.remove_member(other).await.is_ok()
        {
            self.seen.lock().removal = None;
        }
        let is_upgraded =
            node.status().active_version.is_some_and(|it| it.format > PREVIOUS.format);
        let mut seen = self.seen.lock();
        let view = seen.views.entry(id).or_default();
        view.problems = problems;
        view.is_upgraded = is_upgraded;
        view.ticket = read.as_ref().map_or(view.ticket, |it| it.ticket);
        view.served = read.map(|it| (it.fees(), it.triggers.contains(&Trigger::Panic)));
        view.writes += u64::from(written.is_ok());
        view.is_log_full =
            matches!(written, Err(ProposeError::MachineFault(it)) if it.contains("log has grown"));
    }

    fn trigger(&self, trigger: Trigger) {
        self.seen.lock().triggers.extend((1..=3).map(|id| (id, trigger)));
    }

    /// Waits for at most a minute until new views of all nodes are as `wanted`.
    async fn until(&self, promise: &str, wanted: impl Fn(u64, &View) -> bool) -> Checked {
        self.seen.lock().views.values_mut().for_each(|view| (view.writes, view.served) = (0, None));
        for _ in 0..600 {
            sleep(100).await;
            self.watch.violation().map_or(Ok(()), Err)?;
            if self.seen.lock().views.iter().all(|(id, view)| wanted(*id, view)) {
                return Ok(());
            }
        }
        let views = &self.seen.lock().views;
        Err(Violation::liveness(format!("faulty machine: expected that {promise}\n{views:#?}")))
    }

    async fn until_all(&self, promise: &str, wanted: impl Fn(&View) -> bool) -> Checked {
        self.until(promise, |_, view| wanted(view)).await
    }

    /// Waits until node `wrong` says that it differs from a majority.
    async fn until_outvoted(&self, wrong: u64) -> Checked {
        let says_so = |view: &View| view.problems.contains("differs from a majority");
        self.until("a node finds that it differs", |id, view| id != wrong || says_so(view)).await
    }

    /// Stops node 3, removes it, and empties its disk.
    async fn discard_third(&self) {
        self.world.kill(&host(3));
        self.world.disk(&host(3)).wipe();
        sleep(10_000).await;
        self.seen.lock().removal = Some(3);
        sleep(20_000).await;
        let is_removed = self.seen.lock().removal.is_none();
        self.demand(is_removed, || "a stopped node cannot be removed".to_owned());
    }

    /// Starts the correct program on all nodes, and on a new one.
    async fn cure(&self, has_applied_panic: bool) -> Checked {
        (1..=4).for_each(|id| self.start(id, false));
        sleep(25_000).await;
        self.until_all("the correct program cures all nodes", |it| {
            it.writes > 0 && it.problems.is_empty() && it.served == Some((0, has_applied_panic))
        })
        .await
    }

    /// Rounds of two faults at the same time. All of them end.
    async fn suffer(&self, rounds: u32) {
        const DISKS: [FaultKind; 4] =
            [FaultKind::PowerLoss, FaultKind::SyncError, FaultKind::WriteError, FaultKind::NoSpace];
        let (world, net) = (&self.world, self.world.net());
        let slow = Duration::from_millis(20)..Duration::from_millis(200);
        for _ in 0..rounds {
            let (first, mut down) = (world.draw() % 3, BTreeSet::new());
            for id in [first + 1, (first + 1) % 3 + 1] {
                let (name, next) = (&host(id), &host(id % 3 + 1));
                match world.fork_rng().random_range(0..14_u8) {
                    0 => net.isolate(name),
                    1 => net.block(name, next),
                    2 => net.drop_larger(name, next, 200),
                    3 => net.set_latency(name, next, slow.clone()),
                    4 => drop(net.reset_connections(name, next)),
                    5 => world.clock(name).jump_forward(Duration::from_secs(20)),
                    6 => down.extend(1..=3),
                    7 => {
                        world.pause(name);
                        sleep(world.draw() % 2_000).await;
                        world.resume(name);
                    }
                    8 | 9 => {
                        world.kill(name);
                        down.insert(id);
                    }
                    disk => {
                        world.disk(name).inject(DISKS[usize::from(disk) % DISKS.len()]);
                        down.insert(id);
                    }
                }
            }
            sleep(world.draw() % 4_000).await;
            net.heal();
            net.reset_latencies();
            (1..=3).for_each(|id| world.clock(&host(id)).correct());
            for id in down {
                world.crash(&host(id), CrashMode::Any);
                for fault in DISKS {
                    world.disk(&host(id)).clear(fault);
                }
                let has_bugs = self.seen.lock().has_bugs[&id];
                self.start(id, has_bugs);
            }
            sleep(world.draw() % 2_000).await;
        }
    }
}
