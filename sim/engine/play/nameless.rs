//! The name service fails. Then leaders die and connections break, and the cluster must elect new
//! leaders.
//!
//! Half of the runs begin with an earlier outage, in which all followers restart. The restarted
//! followers know no addresses, and must resolve the names between the two outages.

use std::time::Duration;

use rand::RngExt;
use yakt_cluster::env::rt;

use super::run::Run;
use crate::record::Violation;
use crate::record::hosts::host;
use crate::world::env::SimEnv;

/// Time before the outage, in milliseconds. Nodes resolve the names of new members immediately.
const BEFORE_MILLIS: std::ops::Range<u64> = 100..15_000;

/// Longest time without a leader. An election takes half a second.
const ELECTION_LIMIT: Duration = Duration::from_secs(10);

/// Time between the two outages. A node repeats a failed look-up of a name every 5 s.
const BETWEEN_OUTAGES: Duration = Duration::from_secs(8);

pub(super) async fn play(run: Run) -> Result<Run, Violation> {
    // A node resolves all configured addresses at startup. Only the first node's address is
    // configured, so the other names must be resolved later.
    let mut run = Run { cluster: run.cluster.knowing_founder_only(true), ..run };
    run.cluster.form(run.cluster.size()).await?;
    let workload = run.start_clients(3, run.cluster.size());
    if run.one_in(2) {
        restart_without_names(&mut run).await?;
    } else {
        run.pause(BEFORE_MILLIS).await;
    }
    let hangs = run.one_in(2);
    for id in 1..=run.cluster.size() {
        run.cluster.world().net().fail_names(&host(id), hangs);
    }
    let mut dead = Vec::new();
    for _ in 0..2 {
        run.pause(0..3_000).await;
        let leader = run.cluster.wait_for_leader().await?;
        run.terminate(leader);
        dead.push(leader);
        wait_for_leader(&run).await?;
        // All connections between the remaining nodes break, and must be opened again.
        run.pause(0..1_000).await;
        for one in 1..=run.cluster.size() {
            for other in (1..one).filter(|other| !dead.contains(other) && !dead.contains(&one)) {
                run.cluster.world().net().reset_connections(&host(one), &host(other));
            }
        }
        run.pause(0..2_000).await;
        wait_for_leader(&run).await?;
    }
    for id in 1..=run.cluster.size() {
        run.cluster.world().net().restore_names(&host(id));
    }
    let first = run.rng.random_range(0..dead.len());
    dead.swap(0, first);
    for id in dead {
        run.cluster.start(id);
        run.pause(0..2_000).await;
    }
    run.finish(workload).await
}

/// Restarts all followers while names do not resolve.
async fn restart_without_names(run: &mut Run) -> Result<(), Violation> {
    let leader = run.cluster.wait_for_leader().await?;
    for id in 1..=run.cluster.size() {
        run.cluster.world().net().fail_names(&host(id), false);
    }
    for id in (1..=run.cluster.size()).filter(|id| *id != leader) {
        run.cluster.kill(id);
        run.cluster.start(id);
    }
    run.pause(500..3_000).await;
    for id in 1..=run.cluster.size() {
        run.cluster.world().net().restore_names(&host(id));
    }
    rt::sleep::<SimEnv>(BETWEEN_OUTAGES).await;
    wait_for_leader(run).await
}

/// Waits until all running nodes agree on a running leader.
async fn wait_for_leader(run: &Run) -> Result<(), Violation> {
    let deadline = rt::now::<SimEnv>() + ELECTION_LIMIT;
    loop {
        // A leader that has just lost its connections still believes that it leads. So the loop
        // waits until all running nodes name the same leader.
        let running = run.cluster.running();
        let known = running.iter().filter_map(|id| run.cluster.node(*id)?.status().leader);
        let known: Vec<_> = known.collect();
        let agreed = known.len() == running.len() && known.windows(2).all(|two| two[0] == two[1]);
        if agreed && known.iter().all(|leader| running.contains(leader)) {
            return Ok(());
        }
        if let Some(violation) = run.cluster.watch().violation() {
            return Err(violation);
        }
        if rt::now::<SimEnv>() > deadline {
            let beliefs = run.cluster.beliefs();
            return Err(Violation::liveness(format!(
                "names: no node leads {ELECTION_LIMIT:?} after a leader died, while names do not resolve{beliefs}"
            )));
        }
        rt::sleep::<SimEnv>(Duration::from_millis(50)).await;
    }
}
