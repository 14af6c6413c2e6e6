//! A fleet of simulated brokers that replicate records, under the control of the metadata service.
//!
//! The promise under test: the cluster's decisions about leaders and ISRs never lose a record that
//! was acknowledged to a producer. The brokers follow Kafka's rules of replication, and use the
//! library's client. The simulated brokers of Kafka share `log` and `partition`.
//!
//! | module | content |
//! |---|---|
//! | `plan` | the operations of producers, consumers and operators, and the faults of brokers |
//! | `session`, `calls` | executes these operations |
//! | `disruptions` | requests that only the scenario `mixed` sends |
//! | `broker`, `partition` | a broker, and its part in one partition |
//! | `polls` | the diffs that some brokers poll for, and their checks |
//! | `log` | a partition's log |
//! | `wire` | the messages between brokers |
//! | `judge`, `promise`, `replay` | the checks of each state of the metadata |
//! | `end` | the checks at the end of a run |
//! | `jobs` | the fleet as the brokers of drains and other jobs |
//! | `tap` | records the requests at the nodes, and the statements of the library's client |

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use serde_json::Value;
use tokio::sync::watch;
use yakt::machine::Inspect;
use yakt::metadata::Uuid;
use yakt::node::NodeOptions;
use yakt::raft::{LogEntry, NodeId, Reply};
use yakt::sync::Mutex;

use self::broker::Disk;
use self::judge::FleetJudge;
use self::session::Player;
use self::wire::Key;
use super::{SYSTEM, contract};
use crate::check::judge::Judge;
use crate::cluster::Cluster;
use crate::cluster::service::{Pinned, Server, Service};
use crate::faults::draw::{Family, Theme};
use crate::load::client::Client;
use crate::load::operation::Operation;
use crate::load::{Clients, Demand, STEADY_OPERATIONS, Session};
use crate::play::scenario::{Scenario, System};
use crate::record::Violation;
use crate::record::coverage::Site;
use crate::record::request::Request;
use crate::world::env::SimEnv;
use crate::world::rng::SeededRng;

mod broker;
mod calls;
mod disruptions;
mod end;
#[cfg(test)]
mod forged;
mod jobs;
mod judge;
pub(super) mod log;
mod manners;
mod overview;
pub(super) mod partition;
mod plan;
mod polls;
mod promise;
mod replay;
mod session;
mod tap;
pub(super) mod wire;

/// The duration of a steady load, in milliseconds.
const STEADY_MILLIS: u64 = 120_000;

/// Largest number of operations of `swarm` in a run of [`MIXED_SCENARIO`]. The fleet's checks read
/// the whole state after each command, so a large state makes a run slow.
const MIXED_OPERATIONS_MAX: usize = 500;

/// The number of brokers.
const BROKERS: u32 = 5;

/// One in this many runs of [`POLLING_SCENARIO`] waits for the return of the preferred leaders.
const BALANCE_EVERY: u64 = 6;

/// The faults of the nodes. Only the last fault of a run may destroy the nodes' data. If a majority
/// of the nodes lose their data, the cluster's guarantees to its brokers no longer hold.
const THEME: Theme = Theme {
    name: "fleet",
    duration: (Duration::from_secs(20), Duration::from_secs(90)),
    duration_long: None,
    operations_max: 400,
    families: &[
        Family::Process,
        Family::Power,
        Family::Pause,
        Family::Network,
        Family::Slow,
        Family::Clock,
        Family::Operator,
        Family::Calendar,
        Family::Names,
        Family::BlackHoles,
        Family::Refusals,
    ],
    all_on: false,
    nodes: 3,
    is_varied: false,
};

/// The scenario in which all brokers watch the metadata.
pub const SCENARIO: Scenario = Scenario::extended(
    &FleetService { has_pollers: false, is_mixed: false },
    THEME,
    "brokers that replicate records lose none, whatever happens to them and to the nodes",
    super::jobs::extend,
);

/// The scenario in which three of the five brokers poll for diffs instead.
pub const POLLING_SCENARIO: Scenario = Scenario::drawn(
    &FleetService { has_pollers: true, is_mixed: false },
    Theme { name: "polling_fleet", ..THEME },
    "like fleet, but some brokers follow the metadata by polling for diffs",
);

/// The scenario in which the clients of `swarm` work on the same cluster, and on the same brokers.
pub(super) const MIXED_SCENARIO: Scenario = Scenario::drawn(
    &FleetService { has_pollers: true, is_mixed: true },
    Theme { name: "mixed", operations_max: 200, ..THEME },
    "the clients of swarm and of polling_fleet together; the model judges every answer",
);

/// The metadata service with a fleet of brokers.
struct FleetService {
    has_pollers: bool,
    /// Whether the clients of `swarm` take part. They unregister brokers, and register some that
    /// never replicate. So the partitions need not recover.
    is_mixed: bool,
}

/// A record that a producer or consumer has seen.
#[derive(Clone, Copy, Debug)]
struct Seen {
    key: Key,
    offset: usize,
    value: u64,
    /// The leader epoch in which it was appended.
    epoch: u32,
}

/// A topic that the operator has created.
#[derive(Clone, Debug)]
struct Topic {
    uuid: Uuid,
    /// The last retention time that was set. `None` for the default.
    retention: Option<String>,
}

/// The brokers of one run, and the records that they have acknowledged.
struct Fleet {
    cluster: Cluster,
    /// See [`FleetService::is_mixed`].
    is_mixed: bool,
    /// By broker id, counted from 1.
    disks: Vec<Arc<Mutex<Disk>>>,
    /// Tells each broker to shut down.
    stops: Vec<watch::Sender<bool>>,
    /// The topics that exist, by their numbers in the plan.
    topics: Mutex<BTreeMap<u32, Topic>>,
    /// Retention times from requests with an unknown outcome. They may still take effect later.
    unknown: Mutex<BTreeSet<String>>,
    /// The topics whose deletion was acknowledged.
    deleted: Mutex<BTreeSet<Uuid>>,
    /// The records that clients have seen, in chronological order.
    seen: Mutex<Vec<Seen>>,
    next_value: AtomicU64,
    next_directory: AtomicU32,
}

/// The id of a log directory.
fn directory(number: u32) -> Uuid {
    Uuid::from_u128(0xd15c << 64 | u128::from(number))
}

impl Fleet {
    fn new(cluster: Cluster, service: &FleetService) -> Self {
        let FleetService { has_pollers, is_mixed } = *service;
        let disk = |id: u32| {
            let is_poller = has_pollers && id % 2 == 1;
            Arc::new(Mutex::new(Disk { directory: directory(id), is_poller, ..Disk::default() }))
        };
        let disks: Vec<_> = (1..=BROKERS).map(disk).collect();
        let (watch, shared) = (cluster.watch().clone(), disks.clone());
        watch.with_judge(|judge: &mut FleetJudge| judge.departures.disks = shared);
        Self {
            cluster,
            is_mixed,
            disks,
            stops: (1..=BROKERS).map(|_| watch::Sender::new(false)).collect(),
            topics: Mutex::default(),
            unknown: Mutex::default(),
            deleted: Mutex::default(),
            seen: Mutex::default(),
            next_value: AtomicU64::new(0),
            next_directory: AtomicU32::new(BROKERS + 1),
        }
    }

    fn disk(&self, id: u32) -> &Arc<Mutex<Disk>> {
        &self.disks[(id - 1) as usize]
    }

    /// Replaces the disk of broker `id` with an empty one. The broker must not be running.
    fn lose_disk(&self, id: u32) {
        let new = directory(self.next_directory.fetch_add(1, Ordering::Relaxed));
        let lost = self.disk(id).lock().lose(new);
        let watch = self.cluster.watch();
        watch.with_judge(|judge: &mut FleetJudge| judge.promises.disk_lost(lost));
    }

    /// Breaks or heals the links between broker `id` and other hosts.
    fn cut(&self, id: u32, others: &[String], is_cut: bool) {
        let (own, net) = (broker::host(id), self.cluster.world().net());
        for other in others {
            for (from, to) in [(&own, other), (other, &own)] {
                if is_cut { net.block(from, to) } else { net.unblock(from, to) }
            }
        }
    }

    /// Starts broker `id`, unless it is already running.
    fn start(&self, id: u32) {
        let host = broker::host(id);
        if self.cluster.world().is_running(&host) {
            return;
        }
        let (disk, stop) = (Arc::clone(self.disk(id)), &self.stops[(id - 1) as usize]);
        stop.send_replace(false);
        disk.lock().begin_process();
        let (nodes, stops) = (self.cluster.size(), stop.subscribe());
        drop(
            self.cluster.world().start(&host, move |env| broker::run(env, id, nodes, disk, stops)),
        );
    }
}

impl Service for FleetService {
    fn nodes(&self) -> NodeId {
        3
    }

    fn node(&self, env: SimEnv, options: NodeOptions) -> Arc<dyn Server> {
        super::hosted(env, options, Arc::new(|node| tap::recorded(super::router(node))))
    }

    fn judge(&self) -> Box<dyn Judge> {
        Box::new(FleetJudge::default())
    }

    fn describe(&self, entry: &LogEntry, reply: &Reply) -> String {
        SYSTEM.describe(entry, reply)
    }

    fn written(&self, state: &dyn Inspect) -> Vec<Value> {
        SYSTEM.written(state)
    }

    fn write(&self, name: &str) -> Request {
        SYSTEM.write(name)
    }

    fn read(&self, name: &str) -> Request {
        SYSTEM.read(name)
    }

    fn probe(&self) -> Request {
        SYSTEM.probe()
    }

    fn cluster_time(&self) -> Option<Request> {
        SYSTEM.cluster_time()
    }
}

impl Clients for FleetService {
    fn draw(&self, rng: &mut SeededRng, demand: &Demand<'_>) -> Vec<Vec<Operation>> {
        let mut plans = plan::draw(rng, demand);
        if self.is_mixed {
            let mut swarm = SYSTEM.draw(rng, demand);
            let each = MIXED_OPERATIONS_MAX / swarm.len();
            for plan in &mut swarm {
                plan.truncate(each);
            }
            plans.extend(swarm);
        }
        plans
    }

    fn draw_steady(
        &self,
        rng: &mut SeededRng,
        _clients: usize,
        nodes: NodeId,
    ) -> Vec<Vec<Operation>> {
        let duration = STEADY_MILLIS;
        plan::draw(rng, &Demand { duration, rushes: &[], operations_max: STEADY_OPERATIONS, nodes })
    }

    fn begin(&self, cluster: &Cluster) {
        let fleet = Arc::new(Fleet::new(cluster.clone(), self));
        (1..=BROKERS).for_each(|id| fleet.start(id));
        cluster.attach(fleet);
    }

    fn end<'a>(&'a self, cluster: &'a Cluster) -> Pinned<'a, Result<(), Violation>> {
        Box::pin(async {
            let fleet = cluster.attached::<Fleet>();
            if !self.is_mixed {
                super::jobs::finish(fleet.as_ref()).await?;
                end::check(&fleet).await?;
                // This check takes several times as long as the rest of the run.
                if self.has_pollers && cluster.world().draw().is_multiple_of(BALANCE_EVERY) {
                    end::check_balance(&fleet).await?;
                }
            }
            (1..=BROKERS).for_each(|id| cluster.world().kill(&broker::host(id)));
            Ok(())
        })
    }

    fn session(&self, number: usize, client: Client, cluster: &Cluster) -> Box<dyn Session> {
        let own = Client::new(client.env().clone()).noting(cluster.exchanges().clone());
        let swarm = SYSTEM.session(number, own, cluster);
        Box::new(Player::new(client, swarm, cluster.attached()))
    }

    fn points_due(&self, seeds: u64) -> Vec<String> {
        let mut due = if self.is_mixed { Vec::new() } else { contract::due_in_fleet(seeds) };
        if !self.has_pollers {
            due.extend(super::jobs::points_due(seeds));
        }
        due
    }

    /// This scenario need not reach any coverage site. The `swarm` scenario covers node faults.
    fn reaches(&self, _site: Site) -> bool {
        false
    }
}

impl System for FleetService {
    fn command(&self) -> String {
        SYSTEM.command()
    }
}
