//! Nodes die while they vote. New leaders die before any log has an entry of their term. In both
//! cases, the votes must already be on the disks.

use std::time::Duration;

use rand::RngExt;
use rand::seq::SliceRandom;
use yakt_cluster::env::rt;

use super::run::Run;
use crate::record::Violation;
use crate::record::hosts::host;
use crate::world::env::SimEnv;

/// Longest time to wait for a new leader. A split vote takes longer, which is also a useful case.
const ELECTION_LIMIT: Duration = Duration::from_millis(1_500);

pub(super) async fn play(mut run: Run) -> Result<Run, Violation> {
    run.cluster.form(run.cluster.size()).await?;
    let workload = run.start_clients(2, run.cluster.size());
    for _ in 0..8 {
        run.pause(50..500).await;
        for id in 1..=run.cluster.size() {
            // On a slow disk, a premature answer reaches the candidate before the vote is stored.
            // This reveals a node that answers before its vote is on the disk.
            let latency = if run.one_in(2) { 15_000..60_000 } else { 100..2_000 };
            let latency = Duration::from_micros(latency.start)..Duration::from_micros(latency.end);
            run.cluster.world().disk(&host(id)).set_latency(latency);
        }
        let old = run.cluster.wait_for_leader().await?;
        run.terminate(old);
        let new = if run.one_in(2) {
            new_leader(&run).await
        } else {
            // Followers detect the loss of a leader after 280 to 400 ms.
            run.pause(270..450).await;
            None
        };
        let mut terminated: Vec<_> = run.cluster.running();
        terminated.retain(|id| Some(*id) == new || !run.one_in(4));
        for id in &terminated {
            run.terminate(*id);
        }
        terminated.shuffle(&mut run.rng);
        for id in terminated.into_iter().filter(|id| Some(*id) != new) {
            let pause = Duration::from_micros(run.rng.random_range(0..20_000));
            rt::sleep::<SimEnv>(pause).await;
            run.cluster.start(id);
        }
        run.cluster.start(old);
        // The new leader stays down until the others have elected another one.
        run.cluster.wait_for_leader().await?;
        if let Some(new) = new {
            run.cluster.start(new);
        }
    }
    run.finish(workload).await
}

/// Waits for a new leader, and returns it at most 0.2 ms after its election. `None` if no node is
/// elected within [`ELECTION_LIMIT`].
async fn new_leader(run: &Run) -> Option<u64> {
    let deadline = rt::now::<SimEnv>() + ELECTION_LIMIT;
    while rt::now::<SimEnv>() < deadline {
        if let Some(leader) = run.cluster.leader() {
            return Some(leader);
        }
        rt::sleep::<SimEnv>(Duration::from_micros(200)).await;
    }
    None
}
