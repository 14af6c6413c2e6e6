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

use parking_lot::Mutex;
use tokio::sync::watch;
use yakt_metadata::Uuid;
use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::faults::draw::{Family, Theme};
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::exemptions::runs;

use self::broker::Disk;
use self::judge::FleetJudge;
use self::wire::Key;
use super::check::with_judge;
use super::exemptions::FLEET_END;
use super::participants::Participants;

mod broker;
mod calls;
mod disruptions;
mod end;
#[cfg(test)]
mod forged;
mod jobs;
pub(super) mod judge;
pub(super) mod log;
mod manners;
mod overview;
pub(super) mod partition;
pub(super) mod plan;
mod polls;
mod promise;
mod replay;
pub(super) mod session;
pub(super) mod tap;
pub(super) mod wire;

/// The number of brokers.
const BROKERS: u32 = 5;

/// One in this many runs of `polling_fleet` waits for the return of the preferred leaders.
const BALANCE_EVERY: u64 = 6;

/// The faults of the nodes. Only the last fault of a run may destroy the nodes' data. If a majority
/// of the nodes lose their data, the cluster's guarantees to its brokers no longer hold.
pub(super) const THEME: Theme = Theme {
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
pub(super) struct Fleet {
    cluster: Cluster,
    /// Whether the clients of `swarm` work on the same brokers.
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
    pub(super) fn begin(cluster: &Cluster, participants: Participants) {
        let fleet = Arc::new(Self::new(cluster.clone(), participants));
        (1..=BROKERS).for_each(|id| fleet.start(id));
        cluster.attach(fleet);
    }

    pub(super) async fn end(self: Arc<Self>, participants: Participants) -> Result<(), Violation> {
        let world = self.cluster.world();
        if runs(FLEET_END) {
            super::jobs::finish(self.as_ref()).await?;
            end::check(&self).await?;
            // This check takes several times as long as the rest of the run.
            if participants.has_pollers && world.draw().is_multiple_of(BALANCE_EVERY) {
                end::check_balance(&self).await?;
            }
        }
        (1..=BROKERS).for_each(|id| world.kill(&broker::host(id)));
        Ok(())
    }

    fn new(cluster: Cluster, participants: Participants) -> Self {
        let disk = |id: u32| {
            let is_poller = participants.has_pollers && id % 2 == 1;
            Arc::new(Mutex::new(Disk { directory: directory(id), is_poller, ..Disk::default() }))
        };
        let disks: Vec<_> = (1..=BROKERS).map(disk).collect();
        let shared = disks.clone();
        with_judge(&cluster, |judge: &mut FleetJudge| judge.departures.disks = shared);
        Self {
            cluster,
            is_mixed: participants.has_clients,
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
        with_judge(&self.cluster, |judge: &mut FleetJudge| judge.promises.disk_lost(lost));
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
