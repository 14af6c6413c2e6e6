//! The leader dies repeatedly, sometimes together with a follower. Each restarts after a random
//! delay.

use super::run::Run;
use crate::record::Violation;

pub(super) async fn play(mut run: Run) -> Result<Run, Violation> {
    run.cluster.form(run.cluster.size()).await?;
    let workload = run.start_clients(4, run.cluster.size());
    for _ in 0..6 {
        run.pause(100..3_000).await;
        let leader = run.cluster.wait_for_leader().await?;
        let mut terminated = vec![leader];
        if run.one_in(3) {
            terminated.push(leader % run.cluster.size() + 1);
        }
        for id in &terminated {
            run.terminate(*id);
        }
        // The pause ends before, during or after the next election.
        run.pause(0..1_500).await;
        for id in terminated {
            run.cluster.start(id);
            if run.one_in(3) {
                // The node dies again, perhaps while it votes.
                run.pause(0..400).await;
                run.terminate(id);
                run.pause(0..400).await;
                run.cluster.start(id);
            }
        }
    }
    run.finish(workload).await
}
