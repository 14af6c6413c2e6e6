//! The paths and the `Subject` of release 0.1.0. The crate's root re-exports them, hidden.

#![allow(missing_docs, deprecated, reason = "each item names its replacement")]

use std::pin::Pin;
use std::process::ExitCode;
use std::sync::Arc;

use serde_json::Value;
use yakt::machine::{Inspect, Timestamp};
use yakt::node::{Node, NodeOptions};
use yakt::raft::{LogEntry, NodeId, Reply};

use crate::check::facts::Facts;
use crate::cluster::Cluster;
use crate::cluster::service::{Pinned, Server};
use crate::faults::Schedule;
use crate::load::client::Client;
use crate::load::operation::Operation;
use crate::load::{Clients, Demand, Session};
use crate::metadata::{MetadataService, SYSTEM};
use crate::play::scenario::{self, Sut, System};
use crate::record::Violation;
use crate::record::exchanges::Exchange;
use crate::record::request::Request;
use crate::runner::{Piece, Runner, Wants, Work, child};
use crate::world::env::SimEnv;
use crate::world::rng::SeededRng;
use crate::{check, cluster, play};

pub(crate) mod released {
    pub use crate::world::{clock, disk, env, net, rng, runtime, trace};

    pub mod harness {
        pub use crate::record::{
            Broken, Outcome, Summary, Verdict, Violation, coverage, exchanges,
        };
        pub use crate::{check, faults as schedule};

        pub mod client {
            pub use crate::load::client::*;
            pub use crate::record::request::*;
        }

        pub mod cluster {
            pub use crate::cluster::Cluster;
            pub use crate::record::hosts::{host, http};
        }

        pub mod runner {
            pub use crate::compat::program;
            pub use crate::runner::*;
        }

        pub mod scenarios {
            pub use crate::compat::{Scenario, find};
            pub use crate::play::{Played, Wants};
            pub use crate::record::hosts::NODES;
        }

        pub mod subject {
            pub use crate::compat::{Again, Judge, Service, Subject, Visit};
        }
    }
}

/// The host of a subject's own client.
const VISITOR: &str = "visitor";

/// The seeds that [`program`] runs if none is given.
const SEEDS: std::ops::RangeInclusive<u64> = 1..=20;

pub type Service = Arc<dyn Fn(Node<SimEnv>) -> axum::Router + Send + Sync>;
pub type Visit = Arc<dyn Fn(Client) -> Pin<Box<dyn Future<Output = ()> + Send>> + Send + Sync>;
pub type Judge = Arc<dyn Fn(&[Exchange]) -> Result<(), Violation> + Send + Sync>;
pub type Again = Arc<dyn Fn(&str, u64) -> String + Send + Sync>;

/// The metadata service with other routes, one more client and one more rule.
#[deprecated(note = "implement the trait `yakt_sim::Subject`")]
#[derive(Clone)]
pub struct Subject {
    pub service: Service,
    pub visit: Option<Visit>,
    pub judge: Judge,
    pub scenarios: Vec<Scenario>,
    pub again: Option<Again>,
}

impl Default for Subject {
    fn default() -> Self {
        let (service, judge) =
            (Arc::new(crate::metadata::router), Arc::new(|_: &[Exchange]| Ok(())));
        Self { service, visit: None, judge, scenarios: Vec::new(), again: None }
    }
}

impl std::fmt::Debug for Subject {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Subject").field("scenarios", &self.scenarios).finish_non_exhaustive()
    }
}

impl Subject {
    pub fn scenario(&self, name: &str) -> Option<Scenario> {
        self.scenarios.iter().copied().find(|own| own.name == name).or_else(|| find(name))
    }

    pub fn command(&self, name: &str, seed: u64) -> String {
        match &self.again {
            Some(again) => again(name, seed),
            None => scenario::run_command(SYSTEM, name, seed),
        }
    }
}

#[deprecated(note = "use `play::scenario::Scenario`")]
#[derive(Clone, Copy, Debug)]
pub struct Scenario {
    pub name: &'static str,
    pub about: &'static str,
    /// `None` for a scenario of the metadata service.
    draw: Option<fn(u64) -> Schedule>,
}

impl Scenario {
    pub const fn drawn(name: &'static str, about: &'static str, draw: fn(u64) -> Schedule) -> Self {
        Self { name, about, draw: Some(draw) }
    }

    pub fn draw(self, seed: u64) -> Option<Schedule> {
        match self.draw {
            Some(draw) => {
                scenario::Scenario::custom(SYSTEM, self.name, self.about, draw).draw(seed)
            }
            None => play::find(SYSTEM, self.name)?.draw(seed),
        }
    }
}

#[deprecated(note = "use `play::find`")]
pub fn find(name: &str) -> Option<Scenario> {
    play::find(SYSTEM, name).map(|found| Scenario {
        name: found.name,
        about: found.about,
        draw: None,
    })
}

/// The `main` function of `PROGRAM [SCENARIO [SEED]]`. With a seed, it writes a report.
#[deprecated(note = "use `yakt_sim::main`")]
pub fn program(subject: Subject) -> ExitCode {
    let inner = MetadataService::with_routes(Arc::clone(&subject.service));
    let system: &'static Embedding = Box::leak(Box::new(Embedding { subject, inner }));
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    child(system).unwrap_or_else(|| match system.run(&arguments) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::from(2)
        }
    })
}

/// A [`Subject`] as a system under test.
struct Embedding {
    subject: Subject,
    inner: Sut,
}

impl Embedding {
    /// Returns whether all runs were clean.
    fn run(&'static self, arguments: &[String]) -> Result<bool, Box<dyn std::error::Error>> {
        let own = self.subject.scenarios.iter().map(|scenario| scenario.name);
        let arguments: Vec<_> = arguments.iter().map(String::as_str).collect();
        let (names, seed) = match arguments[..] {
            [] => (["swarm"].into_iter().chain(own).collect(), None),
            [name] => (vec![name], None),
            [name, seed] | ["run", "--scenario", name, "--seed", seed] => {
                (vec![name], Some(seed.parse().map_err(|_| format!("{seed} is no seed"))?))
            }
            _ => return Err("arguments: [SCENARIO [SEED]]".into()),
        };
        let (runner, mut is_clean) = (Runner::new()?, true);
        for name in names {
            let scenario = play::find(self, name).ok_or(format!("there is no scenario {name}"))?;
            let report = seed.map(|seed| std::path::PathBuf::from(format!("{name}-{seed}.html")));
            for seed in seed.map_or(SEEDS, |seed| seed..=seed) {
                let wants = Wants { report: report.as_deref(), ..Wants::default() };
                let end = runner.run(&Work::Seed(Piece::Scenario(scenario), seed), wants)?.end;
                let Some(failure) = end.failure() else {
                    println!("{name} {seed}: clean");
                    continue;
                };
                is_clean = false;
                let again = self.subject.again.as_ref().map(|again| again(name, seed));
                let again = again.unwrap_or_else(|| format!("{} {name} {seed}", self.command()));
                println!("{name} {seed}: {}: {}\n  again: {again}", failure.kind, failure.what);
            }
        }
        Ok(is_clean)
    }
}

impl cluster::service::Service for Embedding {
    fn node(&self, env: SimEnv, options: NodeOptions) -> Arc<dyn Server> {
        self.inner.node(env, options)
    }

    fn judge(&self) -> Box<dyn check::judge::Judge> {
        Box::new(Rule { inner: self.inner.judge(), rule: Arc::clone(&self.subject.judge) })
    }

    fn describe(&self, entry: &LogEntry, reply: &Reply) -> String {
        self.inner.describe(entry, reply)
    }

    fn written(&self, state: &dyn Inspect) -> Vec<Value> {
        self.inner.written(state)
    }

    fn write(&self, name: &str) -> Request {
        self.inner.write(name)
    }

    fn read(&self, name: &str) -> Request {
        self.inner.read(name)
    }

    fn probe(&self) -> Request {
        self.inner.probe()
    }

    fn last_reads(&self) -> Vec<Request> {
        self.inner.last_reads()
    }
}

/// These clients delete no topic, as those of release 0.1.0 did not.
impl Clients for Embedding {
    fn draw(&self, rng: &mut SeededRng, demand: &Demand<'_>) -> Vec<Vec<Operation>> {
        self.inner.draw(rng, demand)
    }

    fn draw_steady(
        &self,
        rng: &mut SeededRng,
        clients: usize,
        nodes: NodeId,
    ) -> Vec<Vec<Operation>> {
        self.inner.draw_steady(rng, clients, nodes)
    }

    fn begin(&self, cluster: &Cluster) {
        let Some(visit) = self.subject.visit.clone() else { return };
        let exchanges = cluster.exchanges().clone();
        cluster.world().kill(VISITOR);
        drop(cluster.world().start(VISITOR, move |env| visit(Client::new(env).noting(exchanges))));
    }

    fn end<'a>(&'a self, cluster: &'a Cluster) -> Pinned<'a, Result<(), Violation>> {
        cluster.world().kill(VISITOR);
        Box::pin(async { Ok(()) })
    }

    fn session(&self, number: usize, client: Client, cluster: &Cluster) -> Box<dyn Session> {
        self.inner.session(number, client, cluster)
    }
}

impl System for Embedding {
    fn command(&self) -> String {
        std::env::current_exe().map_or_else(|_| "PROGRAM".into(), |path| path.display().to_string())
    }

    fn scenarios(&'static self) -> Vec<scenario::Scenario> {
        let own =
            |it: &Scenario| Some(scenario::Scenario::custom(self, it.name, it.about, it.draw?));
        self.subject.scenarios.iter().filter_map(own).collect()
    }
}

/// The checkers of the metadata, and the rule of a subject.
struct Rule {
    inner: Box<dyn check::judge::Judge>,
    rule: Judge,
}

impl std::fmt::Debug for Rule {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.inner.fmt(f)
    }
}

impl check::judge::Judge for Rule {
    fn change(&self, state: &dyn Inspect, since: Timestamp) -> Option<u64> {
        self.inner.change(state, since)
    }

    fn applied(&mut self, index: u64, state: &dyn Inspect) -> Result<(), String> {
        self.inner.applied(index, state)
    }

    fn installed(&mut self, index: u64, state: &dyn Inspect) {
        self.inner.installed(index, state);
    }

    fn check(&self, state: &dyn Inspect) -> Result<(), String> {
        self.inner.check(state)
    }

    fn finish(&self, exchanges: &[Exchange], facts: &Facts) -> Result<usize, Violation> {
        (self.rule)(exchanges)?;
        self.inner.finish(exchanges, facts)
    }
}
