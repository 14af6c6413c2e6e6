//! All nodes lose power at the same time, in the middle of writes. Unsynced data is lost or torn.

use std::ops::Range;
use std::time::Duration;

use rand::RngExt;
use rand::seq::SliceRandom;

use super::run::Run;
use crate::record::Violation;
use crate::record::hosts::host;
use crate::world::disk::{CrashMode, FaultKind};

/// Largest number of disk operations before the power of a disk fails. One commit takes about ten.
const OPERATIONS_LEFT_MAX: u64 = 40;

/// The latency of a slow disk. It is longer than the latency of the network. If a node acknowledges
/// a write too early, the write is therefore not on the disk yet when the power fails.
const SLOW: Range<Duration> = Duration::from_millis(20)..Duration::from_millis(80);

/// The latency of a fast disk.
const FAST: Range<Duration> = Duration::from_micros(100)..Duration::from_millis(2);

pub(super) async fn play(mut run: Run) -> Result<Run, Violation> {
    run.cluster.form(run.cluster.size()).await?;
    let workload = run.start_clients(5, run.cluster.size());
    for _ in 0..3 {
        let (all_slow, fuses) = (run.one_in(2), run.one_in(2));
        for id in 1..=run.cluster.size() {
            let slow = all_slow || run.one_in(2);
            run.cluster.world().disk(&host(id)).set_latency(if slow { SLOW } else { FAST });
        }
        run.pause(300..3_000).await;
        // Some disks lose power after a random number of operations, often in the middle of a
        // commit. The others lose power together.
        let mut failing = Vec::new();
        for id in 1..=run.cluster.size() {
            if fuses && run.one_in(2) {
                let left = run.rng.random_range(0..OPERATIONS_LEFT_MAX);
                run.cluster.begin_failing(id);
                failing.push(id);
                run.cluster.world().disk(&host(id)).fail_after(left, FaultKind::PowerLoss);
            }
        }
        run.pause(0..100).await;
        for id in 1..=run.cluster.size() {
            run.cluster.crash(id, CrashMode::Any);
        }
        for id in failing {
            run.cluster.end_failing(id);
        }
        run.pause(0..2_000).await;
        let mut order: Vec<_> = (1..=run.cluster.size()).collect();
        order.shuffle(&mut run.rng);
        for id in order {
            run.pause(0..500).await;
            run.cluster.start(id);
        }
        run.cluster.wait_for_leader().await?;
    }
    run.finish(workload).await
}
