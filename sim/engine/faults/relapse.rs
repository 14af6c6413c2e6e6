//! Directories that are restored from older copies, logs with a damaged last record, and wrong
//! clocks.
//!
//! Two checks run in the background. A node that says that it is ready must serve reads, and
//! cluster time must follow the clocks of a majority.

use std::collections::BTreeMap;
use std::time::Duration;

use yakt_base::machine::CLOCK_MAX_MICROS;
use yakt_cluster::env::rt;
use yakt_cluster::node::{CLOCK_LEAD_MAX, NodeId};

use super::Target;
use super::stage::{Stage, jump};
use crate::check::exemptions::BRIEFLY_READY;
use crate::load::client::Client;
use crate::record::Violation;
use crate::record::coverage::Site;
use crate::record::hosts::{host, http};
use crate::record::request::Request;
use crate::world::disk::CrashMode;
use crate::world::env::SimEnv;

/// The names of the files of a node's log begin with this text.
const LOG_FILES: &str = "yakt.log.";

/// Pause between two readiness checks of all nodes.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);

/// The same pause, counted in heartbeat intervals. The longer of the two applies, so runs with slow
/// heartbeats are probed less often.
const PROBE_HEARTBEATS: u64 = 50;

/// How many times in a row a node may report ready and then refuse a read. A few times are allowed,
/// because its state may change between the two requests.
const WRONG_ANSWERS_MAX: u32 = 3;

/// Pause between two checks of cluster time.
const TIME_LOOK_INTERVAL: Duration = Duration::from_millis(500);

/// How long a leader may use its last reading of a voter's clock if it cannot ask the voter again.
const REMEMBERED: Duration = Duration::from_secs(8);

/// Tolerance that is added to [`CLOCK_LEAD_MAX`], because clocks drift and jump back.
const TIME_SLACK: Duration = Duration::from_secs(10);

impl Stage {
    /// Copies the directories of `count` nodes, and restores these copies `age` milliseconds later.
    /// If `alone` is 0, the other nodes keep running. Otherwise they are killed too, and start
    /// `alone` milliseconds after the restored nodes.
    ///
    /// With `elects`, the leader dies after the copies are made. Its successor begins a new term.
    /// The restored nodes forget this term, and elect another leader in it. So two histories
    /// contain different entries with the same term and index.
    ///
    /// If `count` is a majority, `alone` must be above 0. The majority then elects a leader, which
    /// writes different entries at indices that the other nodes have applied. If the other nodes
    /// kept running, they would win the election, because their logs are longer.
    pub(super) async fn restore(
        &self,
        (first, count): (NodeId, u64),
        (age, elects): (u64, bool),
        down: u64,
        alone: u64,
    ) {
        let size = self.cluster.size();
        let ids: Vec<_> = (0..count.min(size)).map(|step| (first - 1 + step) % size + 1).collect();
        let is_sound = || ids.iter().all(|id| self.cluster.is_sound(*id));
        if !is_sound() {
            return;
        }
        let backup = |id: NodeId| self.world().disk(&format!("backup-{id}"));
        let generations: Vec<_> = ids.iter().map(|id| self.cluster.generation(*id)).collect();
        for id in &ids {
            backup(*id).copy_from(&self.world().disk(&host(*id)));
        }
        let begun = rt::now::<SimEnv>();
        if elects {
            self.kill(self.resolve(Target::Leader), 0).await;
        }
        let copied = Duration::from_millis(age).saturating_sub(rt::now::<SimEnv>() - begun);
        self.wait(u64::try_from(copied.as_millis()).unwrap_or(age)).await;
        let same = ids.iter().map(|id| self.cluster.generation(*id)).eq(generations);
        if self.is_over() || !same || !is_sound() {
            return;
        }
        let others = (1..=size).filter(|id| alone > 0 && !ids.contains(id));
        let others: Vec<_> = others.collect();
        for id in ids.iter().chain(&others) {
            self.cluster.hold(*id);
            self.cluster.kill(*id);
        }
        for id in &ids {
            self.world().disk(&host(*id)).copy_from(&backup(*id));
            self.cluster.relapse(*id);
        }
        self.cluster.watch().coverage().fire(Site::Restored);
        self.wait(down).await;
        for id in &ids {
            self.cluster.release(*id);
        }
        self.wait(alone).await;
        for id in &others {
            self.cluster.release(*id);
        }
    }

    /// Cuts the power of node `id`, and damages the last record of its log.
    pub(super) async fn damage_tail(&self, id: NodeId, down: u64) {
        if !self.cluster.is_sound(id) {
            return;
        }
        self.cluster.hold(id);
        self.cluster.crash(id, CrashMode::LoseUnsynced);
        if self.world().disk(&host(id)).rot_tail(LOG_FILES, &mut self.world().fork_rng()) {
            self.cluster.begin_rotten(id);
            self.cluster.relapse(id);
            self.cluster.watch().coverage().fire(Site::TailDamaged);
        }
        self.wait(down).await;
        self.cluster.release(id);
    }

    /// Makes the clock of node `id` wrong by `seconds`, for `length` milliseconds. With `leads`,
    /// the node is made the leader first.
    pub(super) async fn wrong_clock(&self, id: NodeId, seconds: i64, length: u64, leads: bool) {
        if leads {
            self.operator.transfer(id).await;
        }
        self.note("clock", Some(id), || format!("the clock is {seconds} s off"));
        self.jump(id, seconds * 1_000);
        self.wait(length).await;
        self.jump(id, -seconds * 1_000);
        self.note("clock", Some(id), || "the clock is set".to_owned());
    }

    /// Makes the clock of node `id` jump, and does not correct it later.
    pub(super) fn jump_clock(&self, id: NodeId, millis: i64) {
        self.note("clock", Some(id), || format!("the clock jumps by {millis} ms"));
        self.jump(id, millis);
    }

    /// Asks each node whether it is ready, and then for a linearizable read. Reports a violation if
    /// a node says several times in a row that it is ready, and refuses the read each time.
    pub(super) async fn probe(self) {
        let cluster = self.cluster.clone();
        let heartbeats = Duration::from_millis(self.settings.heartbeat_millis * PROBE_HEARTBEATS);
        let pause = PROBE_INTERVAL.max(heartbeats);
        let read = cluster.service().probe();
        let probing = self.world().start("probe", move |env| async move {
            let mut client = Client::new(env).noting_changes(cluster.exchanges().clone());
            let mut wrong: BTreeMap<NodeId, u32> = BTreeMap::new();
            loop {
                for id in 1..=cluster.size() {
                    let ready = client.send(&http(id), &Request::get("/readyz")).await;
                    let ready = ready.is_ok_and(|answer| answer.status.is_success());
                    let refused = ready
                        && client
                            .send(&http(id), &read)
                            .await
                            .is_ok_and(|answer| matches!(answer.status.as_u16(), 503 | 504));
                    let wrong = wrong.entry(id).or_default();
                    *wrong = if refused { *wrong + 1 } else { 0 };
                    if refused && !BRIEFLY_READY.excuses(*wrong <= WRONG_ANSWERS_MAX) {
                        cluster.watch().report(Violation::safety(format!(
                            "readiness: node {id} says that it is ready, and refuses every read"
                        )));
                    }
                }
                rt::sleep::<SimEnv>(pause).await;
            }
        });
        drop(probing.await);
    }

    /// Makes the clock of node `id` jump, and calls `majority_time` before and after the jump.
    fn jump(&self, id: NodeId, millis: i64) {
        self.majority_time();
        let before = (id, self.world().clock(&host(id)).now(), rt::now::<SimEnv>());
        self.past_clocks.lock().push(before);
        jump(self.world(), id, millis);
        self.majority_time();
    }

    /// The latest time that the clocks of a majority of the voters have reached. Between two calls,
    /// it advances with virtual time.
    ///
    /// This must be called before and after each jump, because nodes remember the readings of
    /// clocks. If a clock jumped less than [`REMEMBERED`] ago, its time is computed with and
    /// without the jump, and the later value counts. Every membership in force since the last call
    /// is considered, even one with a single voter.
    pub(super) fn majority_time(&self) -> Duration {
        let now = rt::now::<SimEnv>();
        let mut reached = self.majority_time.lock();
        let mut time = reached.map_or(Duration::ZERO, |(time, at)| time + (now - at));
        let since = reached.map_or(now, |(_, at)| at);
        for voters in self.cluster.watch().voters_since(now - since) {
            let mut earliest = self.earliest_clock.lock();
            for clock in voters.iter().map(|id| self.world().clock(&host(*id)).now()) {
                let is_valid = clock <= Duration::from_micros(CLOCK_MAX_MICROS);
                *earliest = earliest.min(if is_valid { clock } else { Duration::ZERO });
            }
            drop(earliest);
            let mut clocks: Vec<_> = voters.iter().map(|id| self.latest_clock(*id, now)).collect();
            clocks.sort_unstable_by(|a, b| b.cmp(a));
            time = time.max(clocks.get(clocks.len() / 2).copied().unwrap_or_default());
        }
        *reached = Some((time, now));
        time
    }

    /// The latest time that the clock of node `id` shows, or would show without its recent jumps.
    fn latest_clock(&self, id: NodeId, now: rt::Instant<SimEnv>) -> Duration {
        let mut past = self.past_clocks.lock();
        past.retain(|(_, _, at)| now - *at <= REMEMBERED);
        let own =
            past.iter().filter(|(node, ..)| *node == id).map(|(_, time, at)| *time + (now - *at));
        own.fold(self.world().clock(&host(id)).now(), Duration::max)
    }

    /// Checks that cluster time follows the clocks of a majority, and no other clock.
    pub(super) async fn watch_time(self) {
        loop {
            let bound = self.majority_time();
            let limit = bound + CLOCK_LEAD_MAX + TIME_SLACK;
            for id in self.cluster.running() {
                let Some(applied) = self.cluster.node(id).and_then(|node| node.applied()) else {
                    continue;
                };
                let stamp = Duration::from_micros(applied.state.last_stamp().micros());
                // A command's timestamp must not be earlier than the slowest voter's clock. So the
                // first leader must read these clocks before it stamps a command.
                // The stamps in the state of a report or a backup are from the real cluster.
                let first = match crate::incident::state().map(|it| it.summary().time) {
                    Some(own) => Some(applied.state.last_stamp()).filter(|it| *it > own),
                    None => applied.state.earliest_stamp().or(Some(applied.state.last_stamp())),
                };
                let first =
                    Duration::from_micros(first.map_or(0, yakt_base::machine::Timestamp::micros));
                let earliest = *self.earliest_clock.lock();
                if first + CLOCK_LEAD_MAX + TIME_SLACK < earliest && first > Duration::ZERO {
                    self.cluster.watch().report(Violation::safety(format!(
                        "cluster time: a command on node {id} has the time {first:?}, but no voter's clock ever showed a time before {earliest:?}"
                    )));
                    return;
                }
                if stamp > limit {
                    self.cluster.watch().report(Violation::safety(format!(
                        "cluster time: node {id} is at {stamp:?}, but the clocks of a majority only at {bound:?}"
                    )));
                    return;
                }
            }
            rt::sleep::<SimEnv>(TIME_LOOK_INTERVAL).await;
        }
    }
}
