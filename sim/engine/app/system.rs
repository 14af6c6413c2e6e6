//! A service as a system under test.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use rand::RngExt;
use serde_json::Value;
use yakt_base::machine::COMMAND_BYTES_MAX;
use yakt_cluster::node::{NodeId, NodeOptions};
use yakt_cluster::raft::{LogEntry, Reply};

use super::answers::{QUERY, STALE_QUERY};
use super::clients::{Crowd, Player, operations};
use super::effects::set_receiver;
use super::examiner::Examiner;
use super::mistake::Mistake;
use super::program::{Connect, PROPOSE, Program};
use super::replay::Replay;
use super::rules::Rules;
use super::strategies::Generator;
use crate::check::judge::Judge;
use crate::cluster::Cluster;
use crate::cluster::service::{Pinned, Server, Service};
use crate::faults::draw::{Family, Theme};
use crate::faults::{Fault, Planned, Schedule, Step};
use crate::load::client::Client;
use crate::load::operation::Operation;
use crate::load::{Clients, Demand, Session, plans};
use crate::play::scenario::{Scenario, Sut, System};
use crate::record::Violation;
use crate::record::coverage::Site;
use crate::record::hosts::NODES;
use crate::record::request::Request;
use crate::world::env::SimEnv;
use crate::world::rng::SeededRng;
use crate::world::trace::fnv1a;

/// All faults, in runs that are short enough for `cargo test`.
pub(super) const CHECK: Theme = Theme {
    name: "check",
    duration: (Duration::from_secs(8), Duration::from_secs(40)),
    duration_long: None,
    operations_max: PLANS.0,
    families: Family::ALL,
    all_on: false,
    nodes: NODES,
    is_varied: false,
};

/// Like [`CHECK`], while an operator upgrades the cluster.
pub(super) const CHECK_UPGRADE: Theme =
    Theme { name: "check_upgrade", duration: (Duration::from_secs(20), CHECK.duration.1), ..CHECK };

/// The names and descriptions of these two scenarios in `check!`.
pub(super) const SCENARIOS: [(&str, &str); 2] = [
    (CHECK.name, "like swarm, but shorter, and some runs restore a backup"),
    (CHECK_UPGRADE.name, "like upgrade, but shorter"),
];

/// Limits of such a run. Its cost grows with the number of heartbeats, and with the square of the
/// number of commands.
const MILLIS_MAX: u64 = 45_000;
const HEARTBEAT_MILLIS_MIN: u64 = 100;

/// The most operations of one client, and of all clients. A run spends most of its time on them.
const PLANS: (usize, usize) = (120, 420);

/// The same limits for the scenarios that test the library, whose bugs need more load.
const PLANS_OF_LIBRARY: (usize, usize) = (200, 700);

/// The time before the faults, which may stop a cluster for a whole run. The first client uses it
/// for this many operations, with this pause in microseconds.
const CALM_MILLIS: u64 = 2_000;
const CALM_PLAN: (usize, u64) = (100, 5_000);

/// One seed in this many has a restore.
const RESTORE_EVERY: u64 = 3;

/// The time of an early backup. The first client is then in the first half of [`CALM_PLAN`].
const EARLY_BACKUP_MILLIS: Range<u64> = 100..250;
const _: () = assert!(2_000 * EARLY_BACKUP_MILLIS.end <= CALM_PLAN.0 as u64 * CALM_PLAN.1);

/// The number of values from which the probes are selected.
const PROBES: usize = 64;

pub struct AppSystem {
    pub present: Program,
    pub previous: Option<Program>,
    pub connect: Connect,
    pub commands: Arc<Generator>,
    pub queries: Arc<Generator>,
    pub rules: Rules,
    pub nodes: NodeId,
    /// See [`SCENARIOS`].
    pub scenarios: [(&'static str, &'static str); 2],
    pub command: String,
    pub arguments: Vec<String>,
    pub probes: OnceLock<Probes>,
}

/// The requests with which faults and the last checks test single nodes. Both programs accept them.
pub struct Probes {
    commands: Vec<Value>,
    query: Value,
}

impl AppSystem {
    pub fn leak(self) -> Sut {
        Box::leak(Box::new(self))
    }

    fn probes(&self) -> &Probes {
        self.probes.get_or_init(|| {
            let (rng, oldest) = (&mut SeededRng::new(0), self.previous.unwrap_or(self.present));
            let empty = self.examiner(Vec::new()).start().unwrap_or_else(Mistake::raise).present;
            // The previous program drops later fields, and the present one adds their defaults.
            let command = |json| {
                let proposal = (oldest.proposal)(&json).ok()?;
                proposal.command.as_ref().filter(|bytes| bytes.len() <= COMMAND_BYTES_MAX)?;
                Some(empty.command(&proposal).ok().flatten().unwrap_or(json))
            };
            let commands = self.commands.draw(rng, PROBES).into_iter().filter_map(command);
            let commands: Vec<_> = commands.collect();
            let mut queries = self.queries.draw(rng, PROBES).into_iter();
            let query = queries.find(|query| (oldest.read_query)(query).is_ok());
            let Some(query) = query.filter(|_| !commands.is_empty()) else {
                panic!(
                    "the strategies must generate commands and queries that every program accepts"
                )
            };
            Probes { commands, query }
        })
    }

    fn examiner(&self, queries: Vec<Value>) -> Examiner {
        let Self { present, previous, .. } = *self;
        Examiner { present, previous, rules: self.rules.clone(), queries }
    }
}

impl Service for AppSystem {
    fn nodes(&self) -> NodeId {
        self.nodes
    }

    fn node(&self, env: SimEnv, options: NodeOptions) -> Arc<dyn Server> {
        self.present.node(env, options)
    }

    fn has_previous(&self) -> bool {
        self.previous.is_some()
    }

    fn previous_node(&self, env: SimEnv, options: NodeOptions) -> Arc<dyn Server> {
        self.previous.unwrap_or(self.present).node(env, options)
    }

    fn judge(&self) -> Box<dyn Judge> {
        Box::new(Replay::new(self.examiner(vec![self.probes().query.clone()])))
    }

    fn describe(&self, entry: &LogEntry, reply: &Reply) -> String {
        (self.present.describe)(entry, reply)
    }

    fn write(&self, name: &str) -> Request {
        let commands = &self.probes().commands;
        let place = SeededRng::new(fnv1a(name.as_bytes())).random_range(0..commands.len());
        Request::post(PROPOSE, commands[place].clone()).keyed(name)
    }

    fn read(&self, _name: &str) -> Request {
        self.probe()
    }

    fn probe(&self) -> Request {
        Request::post(QUERY, self.probes().query.clone())
    }

    /// A service without events refuses it, which also ends it.
    fn stream(&self) -> Option<Request> {
        Some(Request::get("/events"))
    }

    fn stale_read(&self) -> Option<Request> {
        Some(Request::post(STALE_QUERY, self.probes().query.clone()))
    }
}

impl Clients for AppSystem {
    fn reaches(&self, site: Site) -> bool {
        !site.needs_metadata() && site.nodes_min() <= self.nodes
    }

    fn draw(&self, rng: &mut SeededRng, demand: &Demand<'_>) -> Vec<Vec<Operation>> {
        let mut next = operations(rng, &self.present, &self.commands, &self.queries);
        // The others may send little, or finish before a restore or an upgrade.
        let pause = 1_000 * demand.duration.min(MILLIS_MAX) / demand.operations_max.max(1) as u64;
        let steady = (demand.operations_max, pause.max(1));
        let first =
            [CALM_PLAN, steady].map(|plan| plans::draw_client(rng, plan, demand.nodes, &mut next));
        let mut clients = vec![first.concat()];
        clients.extend(plans::draw(rng, demand, &mut next));
        clients
    }

    fn draw_steady(
        &self,
        rng: &mut SeededRng,
        clients: usize,
        nodes: NodeId,
    ) -> Vec<Vec<Operation>> {
        let mut next = operations(rng, &self.present, &self.commands, &self.queries);
        plans::draw_steady(rng, clients, nodes, &mut next)
    }

    fn begin(&self, cluster: &Cluster) {
        let (followers, streamed, is_calm) = Default::default();
        let crowd = Arc::new(Crowd {
            cluster: cluster.clone(),
            program: self.present,
            connect: self.connect,
            commands: Arc::clone(&self.commands),
            queries: Arc::clone(&self.queries),
            followers,
            streamed,
            is_calm,
        });
        set_receiver(Arc::<Crowd>::downgrade(&crowd));
        if let Some(events) = self.present.events {
            crowd.subscribe(events);
        }
        let is_mixed = cluster.runs_previous(1);
        crowd.judge(|it| {
            (it.exchanges, it.is_mixed) = (Some(cluster.exchanges().clone()), is_mixed);
        });
        cluster.attach(Arc::clone(&crowd));
        cluster.set_dependents(crowd);
    }

    fn end<'a>(&'a self, cluster: &'a Cluster) -> Pinned<'a, Result<(), Violation>> {
        Box::pin(async { cluster.attached::<Crowd>().end().await })
    }

    fn session(&self, number: usize, client: Client, cluster: &Cluster) -> Box<dyn Session> {
        let (crowd, env) = (cluster.attached(), client.env().clone());
        Box::new(Player { crowd, env, place: (number, 0), callers: BTreeMap::new() })
    }
}

impl System for AppSystem {
    fn command(&self) -> String {
        self.command.clone()
    }

    fn admit(
        &self,
        backup: &yakt_cluster::recovery::Backup,
    ) -> Result<yakt_cluster::recovery::Backup, String> {
        super::incident::admit(&self.present, self.previous.as_ref(), backup)
    }

    fn is_behind(&self, version: yakt_base::machine::Version) -> bool {
        version.machine < self.present.version
    }

    fn plays_recorded(&self, command: &yakt_cluster::recovery::report::RecordedCommand) -> bool {
        super::incident::is_of_client(command)
    }

    fn arguments(&self) -> Vec<String> {
        self.arguments.clone()
    }

    fn scenarios(&'static self) -> Vec<Scenario> {
        let (name, about) = self.scenarios[0];
        let operations_max = plans_of(name).0;
        let check =
            Scenario::extended(self, Theme { name, operations_max, ..CHECK }, about, |schedule| {
                shorten(schedule);
                add_restore(schedule);
                crate::faults::draw::end_without_proof(schedule);
            });
        let (name, about) = self.scenarios[1];
        let upgrade = Scenario::extended(
            self,
            Theme { name, operations_max, ..CHECK_UPGRADE },
            about,
            shorten,
        );
        if self.has_previous() { vec![check, upgrade] } else { vec![check] }
    }
}

fn plans_of(scenario: &str) -> (usize, usize) {
    if SCENARIOS.iter().any(|(name, _)| *name == scenario) { PLANS } else { PLANS_OF_LIBRARY }
}

fn shorten(schedule: &mut Schedule) {
    let Schedule { scenario, settings, faults, clients, .. } = schedule;
    settings.heartbeat_millis = settings.heartbeat_millis.max(HEARTBEAT_MILLIS_MIN);
    settings.duration_millis = settings.duration_millis.min(MILLIS_MAX);
    // The cluster still takes commands under these two conditions, so the calm time may have them.
    let is_condition =
        |it: &Fault| matches!(it, Fault::SlowStorage { .. } | Fault::NonVoter { .. });
    for planned in faults.iter_mut().filter(|planned| !is_condition(&planned.fault)) {
        planned.at += CALM_MILLIS;
    }
    for operation in clients.iter_mut().flatten().filter(|it| it.not_before > 0) {
        operation.not_before += 1_000 * CALM_MILLIS;
    }
    faults.retain(|planned| planned.at < settings.duration_millis);
    while clients.len() > 1 && clients.iter().map(Vec::len).sum::<usize>() > plans_of(scenario).1 {
        clients.pop();
    }
}

fn add_restore(schedule: &mut Schedule) {
    let (seed, duration) = (schedule.seed, schedule.settings.duration_millis);
    if seed.is_multiple_of(RESTORE_EVERY) {
        let rng = &mut SeededRng::new(seed);
        // A fault can stop the backup, or all commands after it. So every second backup is taken in
        // the calm time, and its restore loses most of the first client's early commands.
        let (backup, earliest) = if seed.is_multiple_of(2 * RESTORE_EVERY) {
            let backup = rng.random_range(0..duration / 4);
            (backup, backup)
        } else {
            (rng.random_range(EARLY_BACKUP_MILLIS), CALM_MILLIS)
        };
        let restore = earliest + rng.random_range(100..duration / 4);
        schedule.faults.extend([
            Planned { at: backup, fault: Fault::Steps(vec![Step::Backup]) },
            Planned { at: restore, fault: Fault::RestoreBackup },
        ]);
    }
}
