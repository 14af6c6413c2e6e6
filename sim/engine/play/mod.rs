//! Executes runs: the scenarios common to all systems under test, and the checks at the end of a
//! run.
//!
//! A *scripted* scenario is a function that injects faults in a fixed order, and ends with
//! [`Run::finish`]. In a *drawn* scenario, each run has a [`Schedule`], which is generated from the
//! seed and a [`Theme`].

use std::collections::BTreeMap;
use std::time::Duration;

use yakt_cluster::env::rt;

use self::run::Run;
use self::scenario::{Scenario, Script, Source, Sut, run_command};
use crate::cluster::{Cluster, lines};
use crate::faults::Schedule;
use crate::faults::draw::{self, Family, Theme};
use crate::faults::stage;
use crate::record::coverage::{Coverage, Site};
use crate::record::hosts::{NODES, host};
use crate::record::recorder::{Recorder, frame, verdict};
use crate::record::recording::Recording;
use crate::record::{Outcome, Summary, Verdict, Violation, exemptions, probes};
use crate::world::env::SimEnv;
use crate::world::net::NetConfig;
use crate::world::runtime::{simulate, spawn};
use crate::world::{World, WorldConfig};

mod elect_write_read;
mod elections;
mod far_apart;
mod growth;
mod incident;
mod leader_kills;
mod nameless;
mod partitions;
pub mod run;
pub mod scenario;
mod snapshot_catch_up;
mod total_crash;

/// All faults. Most runs take less than two minutes of virtual time.
const SWARM: Theme = Theme {
    name: "swarm",
    duration: (Duration::from_secs(10), Duration::from_secs(100)),
    duration_long: Some((Duration::from_mins(15), Duration::from_mins(40))),
    operations_max: 400,
    families: Family::ALL,
    all_on: false,
    nodes: NODES,
    is_varied: false,
};

/// Like `SWARM`, but the cluster size varies. Some faults are triggered by a step of a node, such
/// as granting a vote.
const SIZES: Theme = Theme { name: "sizes", is_varied: true, duration_long: None, ..SWARM };

/// Like `SWARM`, while an operator upgrades the cluster: see `faults::stage::upgrade`.
const UPGRADE: Theme = Theme {
    name: draw::UPGRADE,
    duration: (Duration::from_secs(20), Duration::from_secs(80)),
    duration_long: None,
    ..SWARM
};

/// Like `SWARM`, but lasting hours. Clients pause for long periods, so their poll offsets often
/// become more than ten minutes old.
const HOURS: Theme = Theme {
    name: "hours",
    duration: (Duration::from_hours(1), Duration::from_hours(4)),
    duration_long: None,
    operations_max: 250,
    families: Family::ALL,
    all_on: false,
    nodes: NODES,
    is_varied: false,
};

/// Ten minutes with all faults, to measure the speed of the simulator.
const STANDARD: Theme = Theme {
    name: "standard",
    duration: (Duration::from_mins(10), Duration::from_mins(10)),
    duration_long: None,
    operations_max: 400,
    families: Family::ALL,
    all_on: true,
    nodes: NODES,
    is_varied: false,
};

/// All scenarios of `system`: the common ones that it can run, and its own. With a file
/// to start from, only those that start from it.
#[must_use]
pub fn of(system: Sut) -> Vec<Scenario> {
    if let Some(file) = crate::incident::current() {
        return incident::scenarios(system, file);
    }
    let drawn = |theme: Theme, about: &'static str| Scenario::drawn(system, theme, about);
    let swarm = drawn(SWARM, "everything that can go wrong; each seed has its own selection");
    let mut all = vec![
        Scenario { has_all_faults: true, ..swarm },
        drawn(SIZES, "like swarm, on one to nine nodes; events in nodes trigger some faults"),
        drawn(HOURS, "the same for hours, so that offsets become older than ten minutes").special(),
        drawn(STANDARD, "ten minutes with every kind of fault, to measure the simulator's speed")
            .special(),
    ];
    all.extend(system.has_previous().then(|| {
        drawn(UPGRADE, "like swarm, while the nodes change from the previous program to this one")
    }));
    all.extend(scripts(system));
    all.extend(system.scenarios());
    all
}

/// The common scripts for which `system` has enough nodes.
fn scripts(system: Sut) -> impl Iterator<Item = Scenario> {
    macro_rules! script {
        ($name:ident, $nodes_min:literal, $about:literal) => {
            ($nodes_min <= system.nodes()).then(|| {
                Scenario::scripted(system, stringify!($name), $about, |run| {
                    Box::pin($name::play(run))
                })
            })
        };
    }
    let all = [
        script!(elect_write_read, 1, "no faults: the nodes elect a leader, and each takes writes"),
        script!(leader_kills, 1, "the leader is killed or loses power repeatedly"),
        script!(partitions, 5, "the network splits in different ways, and heals"),
        script!(total_crash, 1, "all nodes lose power at the same time, in the middle of writes"),
        script!(
            snapshot_catch_up,
            3,
            "a node returns after the others have purged the entries that it lacks"
        ),
        script!(elections, 3, "nodes die while they vote, or just after they were elected"),
        script!(growth, 1, "one node becomes a whole cluster, while leaders die"),
        script!(nameless, 5, "the name service fails, and leaders die"),
        script!(
            far_apart,
            1,
            "nodes on different continents, with longer heartbeats, lose their leaders"
        ),
    ];
    all.into_iter().flatten()
}

/// The scenario of `system` with this name.
#[must_use]
pub fn find(system: Sut, name: &str) -> Option<Scenario> {
    of(system).into_iter().rfind(|scenario| scenario.name == name)
}

/// The optional outputs of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wants {
    /// The lines of the trace.
    pub trace_lines: bool,
    /// The contents of a report.
    pub recording: bool,
}

/// A finished run.
#[derive(Clone, Debug)]
pub struct Played {
    /// Its verdict and counts.
    pub outcome: Outcome,
    /// The lines of its trace, if they were wanted.
    pub trace: Vec<String>,
    /// The contents of a report, if they were wanted.
    pub recording: Option<Recording>,
}

impl Played {
    /// An unrecoverable run that ended before its counts were known.
    #[must_use]
    pub fn unrecoverable() -> Self {
        let coverage = Coverage::default();
        coverage.fire(Site::Unrecoverable);
        let outcome =
            Outcome { verdict: Verdict::Unrecoverable, summary: Summary::default(), coverage };
        Self { outcome, trace: Vec::new(), recording: None }
    }
}

/// Runs `script` on `system`, in a simulation on its own thread.
#[must_use]
pub fn play(system: Sut, script: Script, wants: Wants) -> Played {
    play_recorded(system, script, wants.trace_lines, Recorder::new(wants.recording))
}

/// Runs `script` on `system` with this recorder. The caller can read the recorder even after a
/// panic.
#[must_use]
pub(crate) fn play_recorded(
    system: Sut,
    script: Script,
    trace_lines: bool,
    recorder: Recorder,
) -> Played {
    let schedule = script.schedule();
    let (_, seed) = script.name();
    let table = scenario::exemptions_of(system);
    let system = script.system(system);
    simulate(seed, move || async move {
        let (name, seed) = script.name();
        let (net, nodes, buggify) = match &schedule {
            Some(Schedule { settings, .. }) => {
                (settings.network(), settings.nodes, settings.buggify)
            }
            None => (NetConfig::default(), system.nodes(), seed),
        };
        let world = World::new(WorldConfig { net, trace_lines });
        let file = crate::incident::current();
        world.begin_at(file.and_then(crate::incident::Incident::epoch));
        let mut cluster = Cluster::new(system, world.clone(), recorder.clone()).with_size(nodes);
        if let Some(quota) = file.and_then(|it| Some(it.settings.as_ref()?.quota)) {
            cluster = cluster.configured_by(std::sync::Arc::new(move |it| it.quota = quota));
        }
        probes::begin(cluster.watch().coverage().clone(), buggify);
        exemptions::begin(cluster.watch().coverage().clone(), &name, table.into_iter());
        let _lines = lines::count(world.clone(), cluster.watch().clone());
        let outcome = play_script(Run::new(system, cluster.clone()), script, schedule).await;
        let recording = recorder.is_on().then(|| {
            let undecided = outcome.undecided();
            let (kind, what, exchanges) = match &outcome.verdict {
                _ if let Some(what) = &undecided => {
                    ("undecided".to_owned(), what.as_str(), &[][..])
                }
                Verdict::Clean => ("clean".to_owned(), "", &[][..]),
                Verdict::Unrecoverable => ("unrecoverable".to_owned(), "", &[][..]),
                Verdict::Violated(violation) => (
                    violation.broken.to_string(),
                    violation.what.as_str(),
                    violation.exchanges.as_slice(),
                ),
            };
            let frame = frame(&name, seed, run_command(system, &name, seed));
            let frame = Recording { verdict: verdict(&kind, what), ..frame };
            recorder.finish(frame, &cluster.exchanges().all(), exchanges)
        });
        Played { outcome, trace: world.trace().lines(), recording }
    })
}

/// Runs `script`, and returns the outcome.
async fn play_script(run: Run, script: Script, schedule: Option<Schedule>) -> Outcome {
    let started = rt::now::<SimEnv>();
    let (service, cluster) = (run.service, run.cluster.clone());
    let counting = spawn(count_connections(cluster.clone()));
    let played = match (schedule, script) {
        (Some(schedule), _) => {
            let settings = &schedule.settings;
            let run = run.with_options(settings.raft());
            let cluster = run.cluster.knowing_founder_only(settings.founder_only);
            let run = Run { cluster, ends_quietly: true, ..run };
            play_schedule(run, schedule).await
        }
        (None, Script::Seed(Scenario { source: Source::Scripted(play), .. }, _)) => play(run).await,
        (None, _) => unreachable!("a run without a schedule is scripted"),
    };
    counting.abort();
    let (watch, trace) = (cluster.watch(), cluster.world().trace());
    let exchanges = cluster.exchanges();
    watch.coverage().reach_points(service.points(&exchanges.all()));
    if !exchanges.encodings().is_empty() {
        watch.coverage().fire(Site::Compressed);
    }
    let unrecoverable = played.as_ref().is_ok_and(|run| run.unrecoverable);
    watch.coverage().reach(Site::Unrecoverable, unrecoverable);
    if cluster.world().net().stalled_writes() > 0 {
        watch.coverage().fire(Site::Backpressure);
    }
    Outcome {
        verdict: match played {
            Ok(run) if run.unrecoverable => Verdict::Unrecoverable,
            Ok(_) => Verdict::Clean,
            Err(violation) => Verdict::Violated(violation),
        },
        summary: Summary {
            operations: cluster.exchanges().answered(),
            leaders: watch.leaders(),
            trace_hash: trace.hash(),
            trace_events: trace.events(),
            virtual_millis: u64::try_from((rt::now::<SimEnv>() - started).as_millis())
                .unwrap_or(u64::MAX),
        },
        coverage: watch.coverage().clone(),
    }
}

/// Runs `schedule`, and then the checks at the end of a run.
async fn play_schedule(run: Run, schedule: Schedule) -> Result<Run, Violation> {
    let run = Run { upgrades: schedule.upgrade.is_some(), ..run };
    let (workload, attendants) = stage::play(run.service, &run.cluster, schedule).await?;
    let finished = run.finish(workload).await;
    attendants.dismiss();
    finished
}

/// Reports to the checkers, every second, the number of connections that each node tried to open.
pub(crate) async fn count_connections(cluster: Cluster) {
    let mut known = BTreeMap::new();
    loop {
        rt::sleep::<SimEnv>(Duration::from_secs(1)).await;
        for id in 1..=cluster.size() {
            let connects = cluster.world().net().connects(&host(id));
            let before = known.insert(id, connects).unwrap_or_default();
            cluster.watch().connected(id, connects - before);
        }
    }
}
