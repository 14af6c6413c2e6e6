//! The nodes elect a leader, and clients write and read. There are no faults.

use super::run::Run;
use crate::record::Violation;

pub(super) async fn play(mut run: Run) -> Result<Run, Violation> {
    run.cluster.form(run.cluster.size()).await?;
    let workload = run.start_clients(3, run.cluster.size());
    run.pause(3_000..6_000).await;
    let leaders = run.cluster.watch().leaders();
    let run = run.finish(workload).await?;
    // Without faults, there is no reason for an election.
    if run.cluster.watch().leaders() != leaders {
        return Err(Violation::liveness("stability: a healthy cluster elected a new leader"));
    }
    Ok(run)
}
