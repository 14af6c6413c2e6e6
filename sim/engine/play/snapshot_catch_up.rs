//! A node is down until the others have purged the entries that it lacks.

use yakt_cluster::env::rt;
use yakt_cluster::raft::config::RaftOptions;

use super::run::Run;
use crate::record::Violation;
use crate::world::env::SimEnv;

/// Frequent snapshots, which are sent in many small chunks.
const OPTIONS: RaftOptions = RaftOptions::DEFAULT
    .with_snapshot_entries(120)
    .with_log_entries_kept(20)
    .with_snapshot_chunk_bytes(1_000);

pub(super) async fn play(run: Run) -> Result<Run, Violation> {
    let mut run = run.with_options(OPTIONS);
    run.cluster.form(run.cluster.size()).await?;
    let workload = run.start_clients(6, run.cluster.size());
    for _ in 0..2 {
        run.pause(200..1_000).await;
        let leader = run.cluster.wait_for_leader().await?;
        let away = if run.one_in(3) { leader } else { leader % run.cluster.size() + 1 };
        let last = run.cluster.applied(away).map_or(0, |id| id.index());
        run.terminate(away);
        wait_for_purge(&run, last).await?;
        run.cluster.start(away);
        if run.one_in(2) {
            // The node dies again while it receives or installs the snapshot.
            run.pause(0..600).await;
            run.terminate(away);
            run.pause(0..600).await;
            run.cluster.start(away);
        }
        run.pause(500..2_000).await;
    }
    let run = run.finish(workload).await?;
    if run.cluster.watch().installs() == 0 {
        return Err(Violation::liveness(
            "reach: no node received a snapshot, so the scenario tested nothing",
        ));
    }
    Ok(run)
}

/// Waits until all running nodes have purged entry `last + 1`.
async fn wait_for_purge(run: &Run, last: u64) -> Result<(), Violation> {
    let deadline = rt::now::<SimEnv>() + std::time::Duration::from_mins(1);
    loop {
        let running = run.cluster.running();
        if running.iter().all(|id| run.cluster.watch().purged(*id) > last) {
            return Ok(());
        }
        if rt::now::<SimEnv>() > deadline {
            return Err(Violation::liveness(format!(
                "the log was not purged past {last}:{}",
                run.cluster.beliefs()
            )));
        }
        rt::sleep::<SimEnv>(std::time::Duration::from_millis(100)).await;
    }
}
