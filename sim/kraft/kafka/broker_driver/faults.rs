//! The faults of brokers and of Kafka's controllers.

use std::sync::Arc;
use std::time::Duration;

use yakt_sim_engine::check::nanos;
use yakt_sim_engine::record::hosts;
use yakt_sim_engine::world::disk::CrashMode;

use super::super::disk::{BROKERS, Disk, below};
use super::super::plan::Fault;
use super::super::process;
use super::super::site::{host, pause};
use super::BrokerDriver;

/// Pause between two looks for processes that need a start, in milliseconds.
const SUPERVISOR_INTERVAL: u64 = 200;

/// The number of records of the metadata that a broker loses with its power.
const UNSYNCED: i64 = 5;

const SLOW: std::ops::Range<Duration> = Duration::from_millis(50)..Duration::from_millis(600);

impl Fault {
    const fn kills(self) -> bool {
        matches!(self, Self::Kill | Self::Wipe | Self::LosePower | Self::Bury)
            || matches!(self, Self::LoseDirectory | Self::LoseDisk | Self::MoveFolders)
    }
}

impl BrokerDriver {
    /// Keeps the processes running, and restarts the brokers that the cluster names.
    pub(in super::super) async fn supervise(self: Arc<Self>) {
        loop {
            self.site.ids().into_iter().for_each(|id| self.revive(id));
            let end = self.site.end();
            pause(SUPERVISOR_INTERVAL).await;
            self.note_reachable(end);
        }
    }

    /// A broker can answer only after it has read the records before `end`.
    fn note_reachable(&self, end: i64) {
        let cluster = &self.site.cluster;
        let is_calm = cluster.is_undisturbed(None)
            && !(1..=cluster.size()).any(|id| cluster.is_exhausted(id));
        for id in 1..=BROKERS {
            let is_sound = is_calm && self.faults.lock().iter().all(|it| it.0 != id);
            let Disk { process, applied, .. } = &mut *self.site.disk(id).lock();
            let is_reachable = is_sound && *applied >= end && process.unfenced.is_some();
            process.reachable = is_reachable.then(|| process.reachable.unwrap_or_else(nanos));
        }
    }

    fn revive(&self, id: i32) {
        let keeps_down = |&(own, it): &(i32, Fault)| {
            own == id && (it.kills() || matches!(it, Fault::Stop | Fault::Pause))
        };
        if self.is_reserved() || self.faults.lock().iter().any(keeps_down) {
            return;
        }
        process::start(&self.site, id);
        if let Some(disk) = self.site.broker(id).filter(|_| !self.site.history(|it| it.is_calm)) {
            let process = &mut disk.lock().process;
            process.wants_to_stop |= process.needs_restart;
        }
    }

    /// The links that `fault` of replica `id` affects.
    fn links(&self, id: i32, fault: Fault) -> Vec<(String, String)> {
        let nodes = (1..=self.site.cluster.size()).map(hosts::host);
        let peers = self.site.ids().into_iter().filter(|it| *it != id).map(host);
        let both = |other: String| [(other.clone(), host(id)), (host(id), other)];
        match fault {
            Fault::Cut => nodes.flat_map(both).collect(),
            Fault::Split => self
                .site
                .setup
                .controllers
                .clone()
                .filter(|it| *it != id)
                .map(host)
                .flat_map(both)
                .collect(),
            Fault::Deaf | Fault::Refusing => nodes.map(|node| (node, host(id))).collect(),
            Fault::Refused => nodes.map(|node| (host(id), node)).collect(),
            Fault::Isolate => peers.flat_map(both).collect(),
            Fault::Slow => nodes.chain(peers).flat_map(both).collect(),
            _ => Vec::new(),
        }
    }

    pub(in super::super) fn begin(&self, id: i32, fault: Fault) {
        let world = self.site.cluster.world();
        self.faults.lock().push((id, fault));
        match fault {
            Fault::LosePower | Fault::Bury => _ = world.crash(&host(id), CrashMode::LoseUnsynced),
            Fault::Pause => world.pause(&host(id)),
            _ => {}
        }
        if fault.kills() {
            self.site.kill(id);
        }
        for (from, to) in self.links(id, fault) {
            match fault {
                Fault::Slow => world.net().set_latency(&from, &to, SLOW),
                Fault::Refused | Fault::Refusing => {
                    world.net().refuse(&from, &to);
                    world.net().reset_connections(&from, &to);
                }
                _ => world.net().block(&from, &to),
            }
        }
        if self.site.broker(id).is_some() {
            self.harm_broker(id, fault);
        }
    }

    fn harm_broker(&self, id: i32, fault: Fault) {
        let (site, count) = (&self.site, self.site.disk(id).lock().directories.len());
        // The first directory has the metadata.
        if matches!((fault, count), (Fault::Wipe | Fault::LoseDisk, _) | (Fault::LoseDirectory, 1))
        {
            site.lose_metadata(id);
        } else if fault == Fault::LosePower {
            site.step(id, |it| {
                it.high_watermark = None;
                it.log.truncate(it.log.position().end - UNSYNCED);
            });
        }
        let disk = &mut *site.disk(id).lock();
        match fault {
            Fault::LosePower => site.with_judges(|it| disk.lose_unsynced(&mut it.ledger)),
            Fault::LoseDirectory => site.with_judges(|it| disk.lose_directories(1, &mut it.ledger)),
            Fault::LoseDisk => site.with_judges(|it| disk.lose_directories(count, &mut it.ledger)),
            Fault::MoveFolders => disk.move_folders(),
            Fault::Stop => disk.process.wants_to_stop = true,
            Fault::Pause => disk.process.is_paused = true,
            Fault::Isolate => disk.process.is_alone = true,
            Fault::Forbid => disk.quirks.is_forbidding = true,
            Fault::Blind => disk.quirks.is_blind = true,
            Fault::FailDirectory => disk.process.failed = disk.directories.get(1).copied(),
            Fault::Cordon => disk.process.cordoned = disk.directories[below(count)..].to_vec(),
            _ => {}
        }
    }

    /// Ends the oldest fault of replica `id`, or the oldest of one `kind`.
    pub(in super::super) fn mend(&self, id: i32, kind: Option<Fault>) {
        let is_meant = |it: &mut (i32, Fault)| it.0 == id && kind.is_none_or(|kind| kind == it.1);
        let Some((_, fault)) = self.faults.lock().extract_if(.., is_meant).next() else { return };
        let world = self.site.cluster.world();
        for (from, to) in self.links(id, fault) {
            match fault {
                Fault::Slow => world.net().reset_latency(&from, &to),
                Fault::Refused | Fault::Refusing => world.net().admit(&from, &to),
                _ => world.net().unblock(&from, &to),
            }
        }
        if fault == Fault::Pause {
            world.resume(&host(id));
        }
        if let Some(disk) = self.site.broker(id) {
            let Disk { process, quirks, .. } = &mut *disk.lock();
            quirks.is_forbidding &= fault != Fault::Forbid;
            quirks.is_blind &= fault != Fault::Blind;
            process.is_paused &= fault != Fault::Pause;
            process.is_alone &= fault != Fault::Isolate;
            process.cordoned.retain(|_| fault != Fault::Cordon);
        }
        self.revive(id);
    }

    /// Ends all faults, but leaves a buried controller down.
    pub(in super::super) fn mend_all(&self) {
        self.site.route(|_| true);
        let faults = self.faults.lock().clone();
        for (id, fault) in faults.into_iter().filter(|it| it.1 != Fault::Bury) {
            self.mend(id, Some(fault));
        }
    }
}
