//! `Remote` leaves a node that has lost its cluster. Under faults, any call may fail, so a client
//! that stayed with such a node would break no other rule.

use std::sync::Arc;
use std::time::Duration;

use yakt_cluster::node::NodeId;

use super::Crowd;
use crate::app::callers::ANONYMOUS;
use crate::check::exemptions::DISTURBED_FAILOVER;
use crate::record::Violation;
use crate::record::exchanges::{Effect, Exchange};
use crate::record::request::Request;

impl Crowd {
    /// Cuts a follower off, whose clients must still be served: a command, a query, a stream from
    /// before the cut, and a new stream.
    pub(super) async fn check_failover(self: &Arc<Self>) -> Result<(), Violation> {
        let (cluster, watch) = (&self.cluster, self.cluster.watch());
        if cluster.size() < 3 || DISTURBED_FAILOVER.excuses(cluster.has_rotten()) {
            return Ok(());
        }
        let node = cluster.wait_for_leader().await? % cluster.size() + 1;
        let query = cluster.service().probe().body.unwrap_or_default();
        let early = Arc::clone(self).follow(node, ANONYMOUS, query.clone());
        let what = || "followers: a calm cluster gives no first answer".to_owned();
        self.expect(Duration::ZERO, &|_| early.last.lock().is_some(), &what).await?;
        let leaders = watch.leaders();
        cluster.cut_off(node).await;
        let late = Arc::clone(self).follow(node, ANONYMOUS, query);
        let (is_served, host) = (self.is_served_via(node).await, late.host());
        self.inform([early, late].into()).await?;
        let has_failed = |it: &Exchange| it.client == host && it.effect() == Effect::None;
        let is_served = is_served && !cluster.exchanges().all().iter().any(has_failed);
        if !is_served && !DISTURBED_FAILOVER.excuses(watch.leaders() > leaders) {
            let what = format!("failover: only node {node} is cut off, but `Remote` fails");
            return Err(Violation::liveness(what));
        }
        cluster.world().net().heal();
        cluster.settle(cluster.size()).await
    }

    /// Whether the first calls of two clients succeed that begin with `node`.
    async fn is_served_via(self: &Arc<Self>, node: NodeId) -> bool {
        let (crowd, service) = (Arc::clone(self), self.cluster.service());
        let asked = self.cluster.world().start("failover", move |env| async move {
            let [writer, reader] =
                [node; 2].map(|first| crowd.caller(&env, (first, ANONYMOUS, false)));
            let (write, read) = (Request { key: None, ..service.write("away") }, service.probe());
            crowd.call(&env, &writer, &write).await && crowd.call(&env, &reader, &read).await
        });
        asked.await.expect("no fault ends this client")
    }
}
