//! A voter is replaced by a lasting non-voter, which the operator promotes later.

use std::time::Duration;

use yakt_cluster::env::rt;
use yakt_cluster::node::NodeId;

use super::processes::REMOVAL_LIMIT;
use super::stage::Stage;
use crate::check::members::Order;
use crate::load::client::Client;
use crate::record::coverage::Site;
use crate::record::hosts::http;
use crate::world::env::SimEnv;

/// Pause between two looks for a non-voter.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);

impl Stage {
    /// Makes node `id` a non-voter for `length` milliseconds. It keeps the option afterwards, so it
    /// needs another promotion after each removal.
    pub(super) async fn replace_by_non_voter(&self, id: NodeId, length: u64) {
        let deadline = self.over.min(rt::now::<SimEnv>() + REMOVAL_LIMIT);
        if !self.operator.remove(id, true, deadline).await {
            return;
        }
        self.note("operator", Some(id), || "starts a non-voter".to_owned());
        self.cluster.set_non_voter(id, true);
        self.return_removed(id, true);
        self.wait(length).await;
        let (stage, host) = (self.clone(), format!("promoter{}", self.next_client()));
        drop(self.world().start(&host, move |env| stage.keep_promoting(env, id)));
    }

    async fn keep_promoting(self, env: SimEnv, id: NodeId) {
        let cluster = &self.cluster;
        let mut client = Client::new(env).noting(cluster.exchanges().clone());
        for asked in (1..=cluster.size()).cycle().take_while(|_| cluster.starts_as_non_voter(id)) {
            let members = cluster.node(asked).map(|node| node.status().nodes).unwrap_or_default();
            if members.iter().any(|member| member.id == id && member.non_voter) {
                let answer = client.send(&http(asked), &Order::Promotion.request(id)).await;
                let is_promoted = answer.is_ok_and(|answer| answer.status.is_success());
                cluster.watch().coverage().reach(Site::Promotion, is_promoted);
            }
            rt::sleep::<SimEnv>(LOOK_INTERVAL).await;
        }
    }
}
