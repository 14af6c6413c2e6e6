//! Faults of disks: power losses, I/O errors, flipped bits and slow accesses.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use yakt_cluster::env::rt;
use yakt_cluster::node::NodeId;

use super::stage::{Stage, around, micros};
use super::{DiskFault, Loss, Target};
use crate::record::coverage::Site;
use crate::record::hosts::host;
use crate::record::steps::StepKind;
use crate::world::disk::{CrashMode, FaultKind, SimDisk};
use crate::world::env::SimEnv;

/// Longest time that [`Stage::crash_in_write`] waits for the chosen disk write. After this time,
/// the power is cut anyway.
const WRITE_LIMIT: Duration = Duration::from_secs(5);

/// Longest time that [`Stage::crash`] waits for a disk to be in use.
const IDLE_LIMIT: Duration = Duration::from_millis(200);

/// Number of writes that clients send just before a power loss.
const WRITES_AT_CRASH: u64 = 6;

impl Loss {
    fn mode(self) -> CrashMode {
        match self {
            Self::Unsynced => CrashMode::LoseUnsynced,
            Self::Nothing => CrashMode::KeepUnsynced,
            Self::Prefix => CrashMode::Prefix,
            Self::Reordered => CrashMode::Reordered,
            Self::Torn => CrashMode::Torn,
        }
    }
}

impl DiskFault {
    fn kind(self) -> FaultKind {
        match self {
            Self::Read => FaultKind::ReadError,
            Self::Write => FaultKind::WriteError,
            Self::Sync => FaultKind::SyncError,
            Self::Full => FaultKind::NoSpace,
        }
    }
}

impl Stage {
    /// Cuts the power of `nodes` at the same time, and starts them again after `down` milliseconds.
    /// An idle disk loses nothing. So half of the calls first send client writes, and wait briefly
    /// until a disk is busy.
    pub(super) async fn crash(&self, nodes: &[NodeId], loss: Loss, down: u64) {
        for id in nodes {
            self.cluster.hold(*id);
        }
        let disks: Vec<_> = nodes.iter().map(|id| self.world().disk(&host(*id))).collect();
        let mut writing = None;
        if self.world().draw().is_multiple_of(2) {
            let leader = self.resolve(Target::Leader);
            writing = Some(self.write(leader, (WRITES_AT_CRASH, 0), None));
            let mut busy: FuturesUnordered<_> = disks.iter().map(SimDisk::busy).collect();
            rt::timeout::<SimEnv, _>(IDLE_LIMIT, busy.next()).await;
        }
        for id in nodes {
            self.cluster.crash(*id, loss.mode());
        }
        self.wait(down).await;
        for id in nodes {
            self.cluster.release(*id);
        }
        if let Some(writing) = writing {
            drop(writing.await);
        }
    }

    /// Cuts the power of node `id` during the `writes`-th disk write from now, or after
    /// [`WRITE_LIMIT`].
    pub(super) async fn crash_in_write(&self, id: NodeId, writes: u64, loss: Loss, down: u64) {
        let disk = self.world().disk(&host(id));
        self.cluster.hold(id);
        self.cluster.begin_failing(id);
        disk.fail_after(writes, FaultKind::PowerLoss);
        let in_write = rt::timeout::<SimEnv, _>(WRITE_LIMIT, disk.power_failed()).await.is_some();
        self.cluster.crash(id, loss.mode());
        self.cluster.end_failing(id);
        // A node purges its log after it has stored a snapshot. So if the sequence has just waited
        // for `SnapshotStored`, the power loss hits the purge.
        let awaited = self.sequence.as_ref().and_then(|sequence| sequence.awaited);
        let site = match awaited {
            Some(StepKind::SnapshotStored) => Site::PowerLossInPurge,
            _ => Site::PowerLossInCommit,
        };
        self.cluster.watch().coverage().reach(site, in_write);
        self.wait(down).await;
        self.cluster.release(id);
    }

    pub(super) async fn fail_disk(&self, id: NodeId, fault: DiskFault, length: u64) {
        let disk = self.world().disk(&host(id));
        self.note("disk", Some(id), || format!("disk fault {fault:?} for {length} ms"));
        self.cluster.begin_failing(id);
        disk.inject(fault.kind());
        self.wait(length).await;
        disk.clear(fault.kind());
        self.cluster.end_failing(id);
        if fault == DiskFault::Full {
            self.cluster.watch().coverage().reach(Site::DiskFull, self.cluster.node(id).is_none());
        }
    }

    pub(super) async fn rot(&self, id: NodeId, bits: u64, down: u64) {
        self.cluster.hold(id);
        self.cluster.crash(id, CrashMode::LoseUnsynced);
        let flipped = self.world().disk(&host(id)).rot(&mut self.world().fork_rng(), bits);
        self.note("disk", Some(id), || format!("{flipped} bits are flipped"));
        if flipped > 0 {
            self.cluster.watch().coverage().reach(Site::BitRotRefused, false);
            self.cluster.begin_rotten(id);
        }
        self.wait(down).await;
        self.cluster.release(id);
    }

    /// Flips bits of older data while the node runs. The node stops when it detects the damage,
    /// which may take a long time.
    pub(super) fn rot_live(&self, id: NodeId, bits: u64) {
        // From now on, the process may read the damaged data at any time, and end with an error.
        self.cluster.begin_failing(id);
        let flipped = self.world().disk(&host(id)).rot(&mut self.world().fork_rng(), bits);
        self.note("disk", Some(id), || format!("{flipped} bits are flipped while the node runs"));
        if flipped > 0 {
            self.cluster.watch().coverage().fire(Site::RotWhileRunning);
            self.cluster.begin_rotten(id);
        }
        self.cluster.end_failing(id);
    }

    pub(super) async fn slow_disk(&self, id: NodeId, latency: u64, length: u64) {
        self.begin_slow_disk(id, latency);
        self.wait(length).await;
        self.outlast_slow_disk(id, latency).await;
    }

    /// Restores the disk's normal latency, and waits for the accesses in progress, which keep their
    /// high latency. Until they end, the node may hang, and a leader may lose its leadership.
    pub(super) async fn outlast_slow_disk(&self, id: NodeId, latency: u64) {
        self.world().disk(&host(id)).set_latency(micros(self.settings.disk_micros));
        rt::sleep::<SimEnv>(around(latency).end).await;
        self.end_slow_disk(id);
    }

    pub(super) fn begin_slow_disk(&self, id: NodeId, latency: u64) {
        self.cluster.begin_slow(id);
        self.note("disk", Some(id), || format!("each disk access takes up to {latency} ms"));
        self.world().disk(&host(id)).set_latency(around(latency));
    }

    fn end_slow_disk(&self, id: NodeId) {
        self.cluster.end_slow(id);
        self.world().disk(&host(id)).set_latency(micros(self.settings.disk_micros));
    }
}
