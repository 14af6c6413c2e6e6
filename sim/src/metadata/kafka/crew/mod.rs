//! The people who run the brokers: they take the steps of a [plan](super::plan).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use serde_json::Value;
use yakt::env::rt;
use yakt::sync::Mutex;

use super::broker;
use super::configs::Values;
use super::disk::{Process, below};
use super::ledger::{DATA, key};
use super::plan::{Action, Fault};
use super::site::{BROKERS, Site, host};
use crate::cluster::restore::Dependents;
use crate::cluster::service::Pinned;
use crate::record::{Violation, hosts};
use crate::world::disk::CrashMode;
use crate::world::env::SimEnv;

mod admin;
mod end;
mod jobs;
mod plans;
mod restore;

/// Pause between two looks for brokers that need a start.
const SUPERVISOR_INTERVAL: Duration = Duration::from_millis(500);

/// Longest time that the brokers may take to return while the nodes are healthy.
const RETURN_LIMIT: Duration = Duration::from_mins(1);

pub(super) struct Crew {
    pub(super) site: Arc<Site>,
    /// The number of admin clients so far. Each has its own host.
    clients: AtomicU32,
    /// Whether the brokers get no faults, and start only on demand.
    is_reserved: AtomicBool,
    /// The configs at the time when the nodes were lost.
    lost_configs: Mutex<Values>,
}

fn name(topic: u32) -> String {
    format!("{DATA}{topic}")
}

impl Crew {
    pub(super) fn new(site: Arc<Site>) -> Self {
        Self {
            site,
            clients: AtomicU32::new(0),
            is_reserved: AtomicBool::new(false),
            lost_configs: Mutex::default(),
        }
    }

    fn is_reserved(&self) -> bool {
        self.is_reserved.load(Ordering::Relaxed)
    }

    fn reserve(&self, is_reserved: bool) {
        self.is_reserved.store(is_reserved, Ordering::Relaxed);
    }

    /// Keeps the brokers without a fault running, and restarts those that the cluster names.
    pub(super) async fn supervise(self: Arc<Self>) {
        loop {
            for id in (1..=BROKERS)
                .filter(|id| !self.is_reserved() && self.site.disk(*id).lock().faults == 0)
            {
                broker::start(&self.site, id);
                let process = &mut self.site.disk(id).lock().process;
                process.wants_to_stop |= process.needs_restart;
            }
            rt::sleep::<SimEnv>(SUPERVISOR_INTERVAL).await;
        }
    }

    pub(super) async fn act(&self, action: Action) {
        match action {
            Action::Produce { topic, count } => {
                let keys = self.site.look(|image| {
                    let (id, _) = image.topics.iter().find(|(_, it)| **it == name(topic))?;
                    Some(
                        image
                            .partitions
                            .values()
                            .filter(|it| it.topic == *id)
                            .map(key)
                            .collect::<Vec<_>>(),
                    )
                });
                for key in keys.unwrap_or_default().repeat(count as usize) {
                    self.site.produce(key).await;
                }
            }
            _ if self.is_reserved() => {}
            Action::Break { broker, fault, millis } => {
                self.begin(broker, fault);
                if let Some(millis) = millis {
                    rt::sleep::<SimEnv>(Duration::from_millis(millis)).await;
                    self.mend(broker, 1);
                }
            }
            Action::Mend { broker } => self.mend(broker, 1),
            Action::Create { topic, replicas, configs } => {
                self.create(name(topic), replicas, configs).await;
            }
            Action::Delete { topic } => self.delete(name(topic)).await,
            Action::Move { topic, partition, replicas } => {
                self.reassign(name(topic), partition, replicas).await;
            }
            Action::Configure { topic, name: config, value } => {
                self.configure(topic.map(name), config, value).await;
            }
            // The end of the run asks again, and demands a success.
            Action::RaiseLevels => drop(self.raise_levels().await),
        }
    }

    fn kill(&self, id: i32) {
        self.site.cluster.world().kill(&host(id));
        self.site.disk(id).lock().process = Process::default();
    }

    fn begin(&self, id: i32, fault: Fault) {
        let (site, world) = (&self.site, self.site.cluster.world());
        if fault == Fault::LosePower {
            world.crash(&host(id), CrashMode::LoseUnsynced);
        }
        if matches!(
            fault,
            Fault::Kill | Fault::Wipe | Fault::LosePower | Fault::LoseDirectory | Fault::LoseDisk
        ) {
            self.kill(id);
        }
        let disk = &mut *site.disk(id).lock();
        disk.faults += 1;
        match fault {
            Fault::Kill => {}
            Fault::Wipe => disk.lose_metadata(),
            Fault::LosePower => site.with_judges(|it| disk.lose_unsynced(&mut it.ledger)),
            Fault::LoseDirectory => site.with_judges(|it| disk.lose_directories(1, &mut it.ledger)),
            Fault::LoseDisk => {
                site.with_judges(|it| disk.lose_directories(usize::MAX, &mut it.ledger));
            }
            Fault::Stop => disk.process.wants_to_stop = true,
            Fault::Pause => {
                disk.process.is_paused = true;
                world.pause(&host(id));
            }
            Fault::Cut => {
                if !std::mem::replace(&mut disk.is_cut, true) {
                    (1..=site.cluster.size())
                        .for_each(|node| world.net().block(&hosts::host(node), &host(id)));
                }
            }
            Fault::Isolate => disk.process.is_alone = true,
            Fault::FailDirectory => disk.process.failed = disk.directories.get(1).copied(),
            Fault::Cordon => {
                disk.process.cordoned = disk.directories[below(disk.directories.len())..].to_vec();
            }
        }
    }

    /// Ends `count` faults of broker `id`.
    fn mend(&self, id: i32, count: u32) {
        let (cluster, mut disk) = (&self.site.cluster, self.site.disk(id).lock());
        disk.faults = disk.faults.saturating_sub(count);
        if disk.faults > 0 {
            return;
        }
        if std::mem::take(&mut disk.process.is_paused) {
            cluster.world().resume(&host(id));
        }
        if std::mem::take(&mut disk.is_cut) {
            (1..=cluster.size())
                .for_each(|node| cluster.world().net().unblock(&hosts::host(node), &host(id)));
        }
        (disk.process.is_alone, disk.process.cordoned) = (false, Vec::new());
        drop(disk);
        if !self.is_reserved() {
            broker::start(&self.site, id);
        }
    }
}

impl Dependents for Crew {
    fn take_step(&self, step: Value) -> Pinned<'_, ()> {
        Box::pin(
            self.act(serde_json::from_value(step).expect("the schedule is for Kafka's brokers")),
        )
    }

    fn lose_nodes(&self) {
        self.reserve(true);
        *self.lost_configs.lock() =
            self.site.look(|image| Some(image.configs.clone())).unwrap_or_default();
        for id in 1..=BROKERS {
            // A broker that is still starting gives up without its controllers.
            if !self.site.disk(id).lock().process.is_serving {
                self.kill(id);
            }
            self.mend(id, u32::MAX);
            self.site.disk(id).lock().process.is_outdated = true;
        }
    }

    fn restored(&self, index: u64) {
        self.site.with_judges(|judges| judges.restored(index));
    }

    fn bring_back(&self) -> Pinned<'_, Result<(), Violation>> {
        Box::pin(self.follow_manual())
    }
}
