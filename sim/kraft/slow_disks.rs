//! A cluster with default timeouts lives on slow disks: it forms, keeps its leader through writes
//! and purges, answers every request, and replaces leaders that die or stop.

use yakt_cluster::raft::config::RaftOptions;
use yakt_sim_engine::play::run::Run;
use yakt_sim_engine::record::Violation;

pub(super) async fn play(run: Run) -> Result<Run, Violation> {
    let options = RaftOptions::DEFAULT.with_snapshot_entries(20).with_log_entries_kept(10);
    let mut run = run.with_options(options);
    let size = run.cluster.size();
    run.slow_down_disks();
    for nodes in 1..=size {
        run.cluster.form(nodes).await?;
    }
    let leaders = run.cluster.watch().leaders();
    let workload = run.start_clients(3, size);
    run.pause(10_000..15_000).await;
    if run.cluster.watch().leaders() != leaders {
        return Err(Violation::liveness("stability: slow disks cost a cluster its leader"));
    }
    // After the second death, the winner needs every vote.
    let dead = [run.check_succession().await?, run.check_succession().await?];
    for id in dead {
        run.cluster.start(id);
    }
    run.cluster.settle_under_load(size).await?;
    let leader = run.cluster.wait_for_leader().await?;
    run.cluster.stop_and_wait(leader).await?;
    run.finish(workload).await
}
