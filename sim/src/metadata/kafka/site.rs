//! The brokers of one run: what they keep across restarts.

use rand::RngExt;
use yakt::metadata::Uuid;
use yakt::sync::Mutex;

use super::image::Image;
use super::judge::KafkaJudge;
use super::link::listener;
use crate::cluster::Cluster;

/// The number of brokers. Those with an even id have two log directories.
pub(super) const BROKERS: i32 = 4;

pub(super) const CLUSTER_ID: &str = "c2ltdWxhdGVkLWthZmthIQ";

/// The host of broker `id`.
pub(super) fn host(id: i32) -> String {
    format!("k{id}")
}

/// The id of a broker's log directory.
pub(super) fn directory(broker: i32, number: u64) -> Uuid {
    Uuid::from_u64_pair(broker.unsigned_abs().into(), number)
}

/// The files of a broker, and the orders of its operator.
#[derive(Debug, Default)]
pub(super) struct Disk {
    pub(super) image: Image,
    /// The end of its log, and the epoch of the last record.
    pub(super) end: (i64, i32),
    /// The latest epoch that it knows, and the leader of that epoch.
    pub(super) epoch: (i32, Option<i32>),
    /// Whether its second directory has failed.
    pub(super) has_failed: bool,
    pub(super) wants_to_stop: bool,
    /// The broker epoch of the running process.
    pub(super) broker_epoch: Option<i64>,
}

impl Disk {
    /// The address of the active controller. A broker finds it in its own metadata.
    pub(super) fn controller(&self) -> Option<String> {
        self.image.voters.get(&self.epoch.1?).cloned()
    }
}

pub(super) struct Site {
    pub(super) cluster: Cluster,
    disks: Vec<Mutex<Disk>>,
}

impl Site {
    pub(super) fn new(cluster: Cluster) -> Self {
        Self { cluster, disks: (0..BROKERS).map(|_| Mutex::default()).collect() }
    }

    pub(super) fn disk(&self, id: i32) -> &Mutex<Disk> {
        &self.disks[id.unsigned_abs() as usize - 1]
    }

    /// Calls `work` with the judge of the run.
    pub(super) fn judged<T>(&self, work: impl FnOnce(&mut KafkaJudge) -> T) -> T {
        self.cluster.watch().with_judge(work)
    }

    /// The listener of a random node.
    pub(super) fn any_listener(&self) -> String {
        listener(self.cluster.world().fork_rng().random_range(1..=self.cluster.size()))
    }

    /// The first reason why the brokers are not at rest.
    pub(super) fn lack(&self) -> Option<String> {
        let latest =
            self.judged(|judge| judge.latest().map(|(end, state)| (end, Image::of(state))));
        let Some((end, image)) = latest else { return Some("Kafka mode is off".to_owned()) };
        if image.voters.len() as u64 != self.cluster.size() {
            return Some(format!("the controllers are {:?}", image.voters));
        }
        (1..=BROKERS).find_map(|id| {
            let (disk, known) = (self.disk(id).lock(), image.brokers.get(&id));
            let is_active =
                known.is_some_and(|it| !it.is_fenced && Some(it.broker_epoch) == disk.broker_epoch);
            (!is_active || disk.end.0 != end).then(|| {
                format!(
                    "broker {id} is at {:?} of {end}, in {:?}, and is known as {known:?}",
                    disk.end, disk.epoch
                )
            })
        })
    }
}
