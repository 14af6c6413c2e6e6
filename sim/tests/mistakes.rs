//! A machine misbehaves on one node or on all, while processes, disks, links and clocks fail.
//!
//! The usual checkers end a run at the first such sign. So these runs have their own: a client on
//! each node judges every answer by the deposits that all clients have had acknowledged.

#![expect(clippy::unwrap_used, reason = "helpers of tests are tests")]

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;
use yakt::app::{EffectId, Effects, Outbox, run_effects};
use yakt::env::rt::{self, Select2};
use yakt::machine::{IdempotencyKey, Machine, SelfDescribing, Timestamp};
use yakt::node::{
    Consistency, Incompatible, Node, NodeOptions, ProposeError, REQUEST_DEADLINE, RunError,
};
use yakt_sim::internal::record::host;
use yakt_sim::internal::runner::Seeds;
use yakt_sim::{CrashMode, FaultKind, SimEnv, World, WorldConfig, simulate};

/// With `BUGS`, each [`Trigger`] brings out a mistake.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Ledger<const BUGS: bool> {
    deposits: BTreeSet<u64>,
    balance: u64,
    triggers: BTreeSet<Trigger>,
    #[serde(serialize_with = "write::<BUGS, _>", deserialize_with = "SelfDescribing::deserialize")]
    notes: Vec<Value>,
    is_half_changed: bool,
    /// The fees so far, for each deposit after [`Trigger::Mail`].
    mails: Outbox<u64>,
    ticket: u64,
}

fn write<const BUGS: bool, S: Serializer>(notes: &Vec<Value>, to: S) -> Result<S::Ok, S::Error> {
    if BUGS { notes.serialize(to) } else { SelfDescribing::serialize(notes, to) }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Trigger {
    Fee,
    Output,
    Panic,
    Json,
    Mail,
    Sent(EffectId),
    /// Each call of `apply` draws another ticket.
    Raffle,
}

static TICKETS: AtomicU64 = AtomicU64::new(1);

impl<const BUGS: bool> Machine for Ledger<BUGS> {
    type Command = Result<u64, Trigger>;
    type Output = bool;

    fn apply(&mut self, now: Timestamp, command: &Self::Command) -> bool {
        self.is_half_changed = true;
        match *command {
            Ok(deposit) => {
                self.deposits.insert(deposit);
                self.balance += 100 - u64::from(BUGS && self.triggers.contains(&Trigger::Fee));
                if self.triggers.contains(&Trigger::Mail) {
                    self.mails.push(now, 100 * self.deposits.len() as u64 - self.balance);
                }
            }
            Err(Trigger::Panic) if BUGS => std::panic::resume_unwind(Box::new("planted")),
            Err(Trigger::Sent(id)) => _ = self.mails.finish(id),
            Err(Trigger::Raffle) => self.ticket = TICKETS.fetch_add(1, Ordering::Relaxed),
            Err(Trigger::Json) => self.notes.push(1.into()),
            Err(trigger) => drop(self.triggers.insert(trigger)),
        }
        self.is_half_changed = false;
        BUGS && self.triggers.contains(&Trigger::Output)
    }

    fn is_brief(&self, _: &Self::Command) -> bool {
        self.deposits.len().is_multiple_of(2)
    }
}

impl<const BUGS: bool> yakt::App for Ledger<BUGS> {
    type Query = ();
    type Answer = ();

    fn query(&self, (): &()) {}
}

impl<const BUGS: bool> Effects for Ledger<BUGS> {
    type Effect = u64;
    type Reply = ();

    fn outbox(&self) -> &Outbox<u64> {
        &self.mails
    }

    fn result(id: EffectId, (): ()) -> Self::Command {
        Err(Trigger::Sent(id))
    }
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
    /// Whether node 3 takes a snapshot at each visit.
    snapshots: bool,
    /// This node may end with any error, because its files are damaged.
    doomed: Option<u64>,
    /// The client of node 1 removes this node.
    removal: Option<u64>,
    /// The effects that have reached the world.
    mails: Vec<u64>,
    /// These nodes must never show a fee.
    watched: BTreeSet<u64>,
}

#[derive(Clone)]
struct Bank {
    world: World,
    seen: Arc<Mutex<Seen>>,
}

async fn sleep(millis: u64) {
    rt::sleep::<SimEnv>(Duration::from_millis(millis)).await;
}

impl Bank {
    async fn open(bugs: [bool; 3]) -> Self {
        let bank = Self { world: World::new(WorldConfig::default()), seen: Arc::default() };
        (1..).zip(bugs).for_each(|(id, has_bugs)| bank.start(id, has_bugs));
        bank.until_all(|view| view.writes > 3).await;
        bank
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
        options.raft = options
            .raft
            .with_snapshot_entries(150)
            .with_log_entries_kept(100)
            .with_log_segment_bytes(2_048)
            .with_heartbeat_interval(Duration::from_millis(150));
        let node = Node::<_, Ledger<BUGS>>::new(env, options);
        let seen = Arc::clone(&self.seen);
        run_effects(&node, move |_, fees| {
            seen.lock().mails.push(fees);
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
            Err(RunError::Fatal(_) | RunError::Open(yakt::node::OpenError::Io(_))) => false,
            _ if self.seen.lock().doomed == Some(id) => false,
            other => panic!("node {id} ends with {other:?}"),
        };
        self.seen.lock().views.insert(id, View { is_refused, ..View::default() });
    }

    /// Reads without a pause while the node is [`watched`](Seen::watched).
    async fn watch<const BUGS: bool>(&self, node: &Node<SimEnv, Ledger<BUGS>>) -> Infallible {
        while self.seen.lock().watched.contains(&node.id()) {
            for consistency in [Consistency::Stale, Consistency::Linearizable] {
                if let Ok(it) = node.read(consistency, Duration::from_millis(100)).await {
                    assert_eq!(it.balance, 100 * it.deposits.len() as u64, "{consistency:?}");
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
        assert!(
            read.as_ref().is_none_or(|it| it.deposits.is_superset(&before)),
            "node {id} lost data"
        );
        let stale = node.read(Consistency::Stale, REQUEST_DEADLINE).await.ok();
        for state in [&read, &stale, &node.image()].into_iter().flatten() {
            assert!(!state.is_half_changed && !is_silenced, "node {id} serves");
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
        let mut seen = self.seen.lock();
        let view = seen.views.get_mut(&id).unwrap();
        view.problems = problems;
        view.ticket = read.as_ref().map_or(view.ticket, |it| it.ticket);
        view.served = read.map(|it| {
            (100 * it.deposits.len() as u64 - it.balance, it.triggers.contains(&Trigger::Panic))
        });
        view.writes += u64::from(written.is_ok());
        view.is_log_full =
            matches!(written, Err(ProposeError::MachineFault(it)) if it.contains("log has grown"));
    }

    fn trigger(&self, trigger: Trigger) {
        self.seen.lock().triggers.extend((1..=3).map(|id| (id, trigger)));
    }

    /// Waits for at most a minute until new views of all nodes are as `wanted`.
    async fn until(&self, wanted: impl Fn(u64, &View) -> bool) {
        self.seen.lock().views.values_mut().for_each(|view| (view.writes, view.served) = (0, None));
        for _ in 0..600 {
            sleep(100).await;
            if self.seen.lock().views.iter().all(|(id, view)| wanted(*id, view)) {
                return;
            }
        }
        panic!("{:#?}", self.seen.lock().views);
    }

    async fn until_all(&self, wanted: impl Fn(&View) -> bool) {
        self.until(|_, view| wanted(view)).await;
    }

    /// Stops node 3, removes it, and empties its disk.
    async fn discard_third(&self) {
        self.world.kill(&host(3));
        self.world.disk(&host(3)).wipe();
        sleep(10_000).await;
        self.seen.lock().removal = Some(3);
        sleep(20_000).await;
        assert_eq!(self.seen.lock().removal, None);
    }

    /// Starts the correct program on all nodes, and on a new one.
    async fn assert_cured(&self, has_applied_panic: bool) {
        (1..=4).for_each(|id| self.start(id, false));
        sleep(25_000).await;
        self.until_all(|it| {
            it.writes > 0 && it.problems.is_empty() && it.served == Some((0, has_applied_panic))
        })
        .await;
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
                match world.draw() % 14 {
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
                        world
                            .disk(name)
                            .inject(DISKS[usize::try_from(disk).unwrap() % DISKS.len()]);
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

/// Runs each seed in a process of its own, so that `YAKT_SEED` repeats it. `YAKT_SEEDS` selects more.
#[expect(clippy::disallowed_methods, reason = "it starts this test again")]
fn for_seeds<F: Future<Output = ()> + 'static>(run: fn() -> F) {
    const CHILD: &str = "YAKT_MISTAKES_SEED";
    if let Ok(seed) = std::env::var(CHILD) {
        return simulate(seed.parse().unwrap(), run);
    }
    let (seeds, thread) = (Seeds::from_env(2), std::thread::current());
    for seed in (0..seeds.count).map(|place| seeds.at(place)) {
        let mut test = std::process::Command::new(std::env::current_exe().unwrap());
        test.args(["--exact", thread.name().unwrap()]).env(CHILD, seed.to_string());
        let text = String::from_utf8(test.output().unwrap().stdout).unwrap();
        assert!(text.contains("ok. 1 passed"), "YAKT_SEED={seed}{text}");
    }
}

#[test]
fn a_restart_from_a_snapshot_does_not_excuse_other_outputs() {
    for_seeds(|| async {
        let bank = Bank::open([false, false, true]).await;
        bank.trigger(Trigger::Output);
        bank.until(|id, view| id < 3 || view.problems.contains("differs from a majority")).await;
        bank.seen.lock().snapshots = true;
        sleep(3_000).await;
        bank.seen.lock().silenced.insert(3);
        bank.start(3, true);
        sleep(30_000).await;

        // The correct program must wait until no retry can get a wrong output.
        bank.world.net().isolate(&host(3));
        sleep(3_000).await;
        bank.start(3, false);
        bank.world.net().heal();
        bank.seen.lock().snapshots = false;
        sleep(590_000).await;
        bank.seen.lock().silenced.clear();
        bank.until_all(|view| view.served.is_some()).await;
    });
}

#[test]
fn a_leader_that_differs_is_found_and_stays_silent() {
    for_seeds(|| async {
        for trigger in [Trigger::Fee, Trigger::Output] {
            let bank = Bank::open([true, false, false]).await;
            let is_contained = |id, view: &View| match id {
                1 => view.problems.contains("differs from a majority"),
                _ => view.writes > 1 && view.served == Some((0, false)),
            };
            bank.trigger(trigger);
            bank.until(is_contained).await;
            sleep(1_000).await;
            bank.seen.lock().silenced.insert(1);
            bank.suffer(10).await;
            bank.until(is_contained).await;
            (1..=3).for_each(|id| bank.world.kill(&host(id)));
        }
    });
}

#[test]
fn a_leader_that_differs_runs_no_effect_and_only_it_is_named() {
    for_seeds(|| async {
        for wrong in [1, 3] {
            let bank = Bank::open([wrong == 1, false, wrong == 3]).await;
            bank.trigger(Trigger::Mail);
            sleep(2_000).await;
            bank.trigger(Trigger::Fee);
            bank.until(|id, view| id != wrong || view.problems.contains("differs from")).await;
            sleep(5_000).await;
            let (problems, mails) = {
                let seen = bank.seen.lock();
                (seen.views[&2].problems.clone(), seen.mails.len())
            };
            assert_eq!(problems.contains("dismiss --node"), wrong == 1, "{problems}");
            bank.suffer(3).await;
            bank.until(|id, view| id == wrong || view.writes > 3).await;
            let all = bank.seen.lock().mails.clone();
            assert!(all.len() > mails && all.iter().all(|fees| *fees == 0), "{all:?}");
            (1..=3).for_each(|id| bank.world.kill(&host(id)));
        }
    });
}

#[test]
fn a_restarted_node_shows_no_result_of_a_changed_rule() {
    for_seeds(|| async {
        for id in [1, 3] {
            let bank = Bank::open([false; 3]).await;
            // Its journal has no result that the changed rule would contradict.
            bank.world.kill(&host(id));
            bank.trigger(Trigger::Fee);
            sleep(3_000 + bank.world.draw() % 10_000).await;
            bank.seen.lock().watched.insert(id);
            bank.start(id, true);
            bank.until(|other, view| other != id || view.problems.contains("differs from")).await;
            (1..=3).for_each(|id| bank.world.kill(&host(id)));
        }
    });
}

#[test]
fn a_state_that_no_replay_repeats_survives_a_power_loss() {
    for_seeds(|| async {
        let bank = Bank::open([false; 3]).await;
        bank.trigger(Trigger::Raffle);
        bank.until_all(|view| view.problems.contains("differs from")).await;
        sleep(1_000 + bank.world.draw() % 10_000).await;
        let ticket = bank.seen.lock().views[&2].ticket;
        (1..=3).for_each(|id| _ = bank.world.crash(&host(id), CrashMode::Any));
        let recover = |env| async move {
            let mut survivor =
                yakt::recovery::Survivor::read(&env, "/data".as_ref()).await.unwrap();
            survivor.prepare_recovery::<Ledger<false>>().unwrap();
            survivor.recover(&env).await.unwrap();
        };
        bank.world.start(&host(2), recover).await.unwrap();
        bank.start(2, false);
        bank.until(|id, view| id != 2 || (view.writes > 0 && view.ticket == ticket)).await;
    });
}

#[test]
fn a_node_that_differs_needs_a_snapshot_but_is_not_overwritten() {
    for_seeds(|| async {
        let bank = Bank::open([false, false, true]).await;
        bank.trigger(Trigger::Fee);
        bank.until(|id, view| id < 3 || view.problems.contains("differs from a majority")).await;
        bank.world.net().isolate(&host(3));
        sleep(100_000).await;
        bank.world.net().heal();
        sleep(10_000).await;
        bank.world.kill(&host(3));
        let read =
            |env| async move { yakt::recovery::Survivor::read(&env, "/data".as_ref()).await };
        let survivor = bank.world.start(&host(3), read).await.unwrap().unwrap();
        assert!(survivor.summary().last.index + 300 < bank.seen.lock().acknowledged.len() as u64);
    });
}

#[test]
fn a_leader_that_differs_sends_no_snapshot() {
    for_seeds(|| async {
        let bank = Bank::open([true, false, false]).await;
        bank.trigger(Trigger::Fee);
        bank.until(|id, view| id > 1 || view.problems.contains("differs from a majority")).await;
        bank.world.kill(&host(3));
        sleep(200_000).await;
        bank.world.kill(&host(2));
        bank.start(3, false);
        sleep(20_000).await;
        assert_eq!(bank.seen.lock().views[&3].writes, 0);
        bank.start(2, false);
        bank.until(|id, view| id == 1 || view.served == Some((0, false))).await;
    });
}

#[test]
fn a_faulty_node_with_damaged_files_misleads_nobody() {
    for_seeds(|| async {
        for trigger in [Trigger::Fee, Trigger::Panic] {
            let bank = Bank::open([false, false, true]).await;
            let (disk, old) = (bank.world.disk(&host(3)), bank.world.disk("old"));
            let right = Some((0, trigger == Trigger::Panic));
            old.copy_from(&disk);
            bank.trigger(trigger);
            bank.until(|id, view| id < 3 || !view.problems.is_empty()).await;
            bank.suffer(3).await;
            bank.world.kill(&host(3));
            bank.seen.lock().doomed = Some(3);
            match bank.world.draw() % 5 {
                0 => disk.copy_from(&old),
                1 => _ = disk.rot(&mut bank.world.fork_rng(), 4),
                2 => _ = disk.rot_tail("yakt.log.", &mut bank.world.fork_rng()),
                3 => disk.fail_after(bank.world.draw() % 100, FaultKind::ReadError),
                _ => disk.inject(FaultKind::NoDescriptors),
            }
            bank.start(3, true);
            sleep(60_000).await;
            // A snapshot may take the node past its panic.
            let served = bank.seen.lock().views[&3].served;
            assert!(served.is_none() || served == right, "{served:?}");
            bank.until(|id, view| id == 3 || (view.writes > 1 && view.served == right)).await;
            bank.discard_third().await;
            bank.assert_cured(trigger == Trigger::Panic).await;
            (1..=4).for_each(|id| bank.world.kill(&host(id)));
        }
    });
}

#[test]
fn a_changed_rule_is_refused_after_a_crash_of_all_nodes() {
    for_seeds(|| async {
        let bank = Bank::open([false; 3]).await;
        bank.trigger(if bank.world.draw().is_multiple_of(2) {
            Trigger::Fee
        } else {
            Trigger::Output
        });
        sleep(4_000).await;
        bank.suffer(2).await;
        for id in 1..=3 {
            bank.start(id, true);
            bank.seen.lock().silenced.insert(id);
        }
        bank.until_all(|view| view.is_refused).await;
        bank.seen.lock().silenced.clear();
        bank.assert_cured(false).await;
    });
}

#[test]
fn sound_nodes_go_on_after_a_panic_and_nobody_can_skip_their_entry() {
    for_seeds(|| async {
        let bank = Bank::open([true, true, false]).await;
        bank.seen.lock().skips = true;
        bank.trigger(Trigger::Panic);
        bank.until(|id, view| id == 3 || view.problems.contains("planted")).await;
        bank.suffer(10).await;
        bank.until(|id, view| id < 3 || view.writes > 1).await;
        bank.discard_third().await;
        (1..=2).for_each(|id| bank.start(id, true));
        sleep(20_000).await;
        bank.assert_cured(true).await;
    });
}

#[test]
fn a_panic_on_all_nodes_ends_with_a_correction_or_with_skips() {
    for_seeds(|| async {
        for skips in [false, true] {
            let bank = Bank::open([true; 3]).await;
            bank.trigger(Trigger::Panic);
            bank.until_all(|view| view.problems.contains("planted")).await;
            bank.seen.lock().skips = skips;
            for _ in 0..8 {
                bank.trigger(Trigger::Panic);
                bank.suffer(1).await;
            }
            bank.until_all(
                |view| if skips { view.writes > 3 } else { view.problems.contains("planted") },
            )
            .await;
            bank.assert_cured(!skips).await;
            (1..=4).for_each(|id| bank.world.kill(&host(id)));
        }
    });
}

#[test]
fn an_unreadable_state_fills_the_log_only_to_its_limit() {
    for_seeds(|| async {
        let bank = Bank::open([true; 3]).await;
        sleep(30_000).await;
        bank.trigger(Trigger::Json);
        bank.until_all(|view| view.problems.contains("`Ledger.notes")).await;
        bank.suffer(10).await;
        bank.until_all(|view| view.is_log_full && view.served.is_some()).await;
        bank.assert_cured(false).await;
    });
}
