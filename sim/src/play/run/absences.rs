//! One node of a healthy cluster is out of reach, in ways that random faults seldom sustain.

use std::time::Duration;

use hyper::Method;
use rand::RngExt;
use serde_json::Value;
use yakt::Remote;
use yakt::env::rt;
use yakt::remote::ClientError;

use super::Run;
use crate::record::Violation;
use crate::record::hosts::http;
use crate::world::env::SimEnv;

/// A node and its leader wait longer than this for a former address that does not answer.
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

    /// Checks that a node that has moved stays in doubt while its former address is silent, and
    /// then rejoins. `check::doubts` judges its acts meanwhile.
    pub(super) async fn check_silent_move(&mut self) -> Result<(), Violation> {
        let (cluster, node) = (&self.cluster, self.rng.random_range(1..=self.cluster.size()));
        cluster.kill(node);
        let has_moved = cluster.abandon_address(node);
        cluster.start(node);
        rt::sleep::<SimEnv>(DOUBT_MIN).await;
        if has_moved && !cluster.watch().is_in_doubt(node) && !cluster.is_found(node) {
            let what = format!("doubt: node {node} does not wait for its silent former address");
            return Err(Violation::safety(what));
        }
        cluster.settle(cluster.size()).await
    }
}
