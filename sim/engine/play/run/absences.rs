//! One node of a healthy cluster is out of reach, in ways that random faults seldom sustain.

use std::time::Duration;

use hyper::Method;
use serde_json::Value;
use yakt_cluster::env::rt;
use yakt_cluster::remote::{ClientError, Remote};

use super::Run;
use crate::record::Violation;
use crate::record::hosts::{host, http};
use crate::world::env::SimEnv;

/// A node waits longer than this for a former address that does not answer.
const DOUBT_MIN: Duration = Duration::from_secs(2);

impl Run {
    /// Checks that `Remote` leaves a node that has lost its cluster, and therefore answers 503.
    pub(super) async fn check_failover(&self) -> Result<(), Violation> {
        let (cluster, probe) = (&self.cluster, self.cluster.service().probe());
        // Any other probe may be a write, which the checkers would have to know.
        let path = if probe.method == Method::GET { probe.path } else { "/readyz".to_owned() };
        let leader = cluster.wait_for_leader().await?;
        let node = leader % cluster.size() + 1;
        cluster.cut_off(node).await;
        let asked = cluster.world().start("quiet", move |env| async move {
            Remote::<(), _>::in_env(env, [node, leader].map(http)).get::<Value>(&path).await
        });
        if let Ok(Err(
            error @ (ClientError::NoAnswer(_) | ClientError::Refused { status: 503, .. }),
        )) = asked.await
        {
            let what =
                format!("failover: only node {node} is cut off, but `Remote` fails: {error}");
            return Err(Violation::liveness(what));
        }
        cluster.world().net().heal();
        cluster.settle(cluster.size()).await
    }

    /// Keeps a node in doubt while its peers reach it: it has another address for its old port, and
    /// cannot look the former one up. `check::doubts` judges its answers to a leader and to
    /// candidates. Then the node really moves, away from an address that stays silent.
    pub(super) async fn check_doubt(&self) -> Result<(), Violation> {
        let (cluster, leader) = (&self.cluster, self.cluster.wait_for_leader().await?);
        let node = leader % cluster.size() + 1;
        cluster.kill(node);
        cluster.misplace(node, false);
        cluster.world().net().fail_names(&host(node), true);
        cluster.start(node);
        rt::sleep::<SimEnv>(DOUBT_MIN).await;
        if !cluster.watch().is_in_doubt(node) {
            let what = format!("doubt: node {node} does not wait for its silent former address");
            return Err(Violation::safety(what));
        }
        self.ask(vec![(leader, cluster.service().probe())]).await;
        rt::sleep::<SimEnv>(cluster.raft_options().heartbeat_interval).await;
        cluster.kill(leader);
        cluster.start(leader);
        cluster.wait_for_leader().await?;

        cluster.kill(node);
        cluster.world().net().restore_names(&host(node));
        cluster.end_misplaced(node);
        cluster.abandon_address(node);
        cluster.start(node);
        cluster.settle(cluster.size()).await
    }
}
