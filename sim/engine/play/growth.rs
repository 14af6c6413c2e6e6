//! A cluster grows from one node to five while clients write. Leaders and joining nodes die.

use super::run::Run;
use crate::record::Violation;

pub(super) async fn play(mut run: Run) -> Result<Run, Violation> {
    run.cluster.start(1);
    run.cluster.settle(1).await?;
    let workload = run.start_clients(3, run.cluster.size());
    for joiner in 2..=run.cluster.size() {
        run.pause(100..1_000).await;
        run.cluster.start(joiner);
        run.pause(0..300).await;
        if run.one_in(2)
            && let Some(leader) = run.cluster.leader()
        {
            run.terminate(leader);
            run.pause(0..1_500).await;
            run.cluster.start(leader);
        }
        if run.one_in(4) && run.cluster.running().contains(&joiner) {
            run.terminate(joiner);
            run.pause(0..500).await;
            run.cluster.start(joiner);
        }
    }
    run.finish(workload).await
}
