//! Nodes on different continents, with a longer heartbeat interval. In the first part, the leader
//! must stay the same. Then leaders stop or die repeatedly.

use std::time::Duration;

use rand::RngExt;
use yakt_cluster::raft::config::{HEARTBEAT_INTERVAL_LIMIT, HEARTBEAT_INTERVAL_MAX, RaftOptions};

use super::run::Run;
use crate::record::Violation;
use crate::record::hosts::host;

/// Latency between two nodes in one direction, in milliseconds. For each pair of nodes, it varies
/// by up to an eighth. The round trip is too long for the default heartbeat interval, but short
/// enough for an interval of 150 ms.
const LATENCY: std::ops::Range<u64> = 25..63;

pub(super) async fn play(mut run: Run) -> Result<Run, Violation> {
    let intervals = [HEARTBEAT_INTERVAL_MAX, 3 * HEARTBEAT_INTERVAL_MAX, HEARTBEAT_INTERVAL_LIMIT];
    let interval = intervals[run.rng.random_range(0..intervals.len())];
    let options = RaftOptions::DEFAULT.with_heartbeat_interval(interval);
    let mut run = run.with_options(options);
    let net = run.cluster.world().net().clone();
    for (one, other) in
        (1..=run.cluster.size()).flat_map(|one| (1..one).map(move |other| (one, other)))
    {
        let least = Duration::from_millis(run.rng.random_range(LATENCY));
        let latency = least..least + least / 8;
        net.set_latency(&host(one), &host(other), latency.clone());
        net.set_latency(&host(other), &host(one), latency);
    }
    run.cluster.form(run.cluster.size()).await?;
    let workload = run.start_clients(3, run.cluster.size());
    let leaders = run.cluster.watch().leaders();
    run.pause(5_000..20_000).await;
    if run.cluster.watch().leaders() != leaders {
        return Err(Violation::liveness("stability: a healthy cluster elected a new leader"));
    }
    for _ in 0..4 {
        let leader = run.cluster.wait_for_leader().await?;
        if run.one_in(2) {
            // Before a clean stop, a leader transfers its leadership.
            run.cluster.stop_and_wait(leader).await?;
        } else {
            run.terminate(leader);
        }
        run.pause(0..4_000).await;
        run.cluster.start(leader);
        run.pause(1_000..4_000).await;
    }
    run.finish(workload).await
}
