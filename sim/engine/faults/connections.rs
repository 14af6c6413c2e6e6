//! Links that break or are slow, and connections that are reset.

use std::time::Duration;

use futures_util::future::join;
use yakt_cluster::env::rt;
use yakt_cluster::node::NodeId;

use super::Cut;
use super::cut::links;
use super::stage::{Stage, around};
use crate::record::coverage::Site;
use crate::record::hosts::{client_host, host};
use crate::world::env::SimEnv;

/// Longest time that a reset is delayed until a frame is in transit: a few heartbeat intervals.
const FRAME_LIMIT: Duration = Duration::from_millis(300);

/// Longest time that a reset waits for a client's request. The limit is generous because a client
/// pauses between requests, and also calls other nodes.
const REQUEST_LIMIT: Duration = Duration::from_secs(2);

/// Pause between two checks for a frame or a request.
const FRAME_LOOK_INTERVAL: Duration = Duration::from_millis(1);

/// Largest difference between the latencies of delayed messages.
const LATE_SPREAD: Duration = Duration::from_millis(1);

impl Stage {
    pub(super) async fn cut(&self, id: NodeId, cut: Cut, length: u64) {
        let links = links(cut, id, self.cluster.size());
        let others = |links: &[(NodeId, NodeId)]| {
            let mut others: Vec<_> =
                links.iter().flat_map(|(from, to)| [host(*from), host(*to)]).collect();
            others.sort();
            others.dedup();
            others
        };
        let recorder = self.cluster.watch().recorder();
        recorder.event(
            Some(host(id)),
            "network",
            || format!("{cut:?}: {links:?} are cut"),
            |event| event.others = others(&links),
        );
        for (from, to) in &links {
            self.world().net().block(&host(*from), &host(*to));
        }
        self.wait(length).await;
        for (from, to) in &links {
            self.world().net().unblock(&host(*from), &host(*to));
        }
        recorder.event(
            Some(host(id)),
            "heal",
            || format!("{cut:?} is healed"),
            |event| event.others = others(&links),
        );
    }

    pub(super) async fn flap(&self, (from, to): (NodeId, NodeId), times: u64, on: u64, off: u64) {
        self.note("network", Some(from), || format!("the link to n{to} breaks repeatedly"));
        for _ in 0..times {
            self.world().net().block(&host(from), &host(to));
            self.wait(off).await;
            self.world().net().unblock(&host(from), &host(to));
            self.wait(on).await;
        }
    }

    pub(super) async fn slow(&self, links: &[(String, String)], latency: u64, length: u64) {
        self.note("network", None, || format!("{} links take up to {latency} ms", links.len()));
        for (from, to) in links {
            self.world().net().set_latency(from, to, around(latency));
        }
        self.wait(length).await;
        for (from, to) in links {
            self.world().net().reset_latency(from, to);
        }
    }

    /// Gives node `id` slow links and a slow disk. If it leads, also checks that the cluster still
    /// accepts writes.
    pub(super) async fn slow_node(&self, id: NodeId, latency: u64, length: u64) {
        let links: Vec<_> = self
            .others(id)
            .map(host)
            .flat_map(|other| [(host(id), other.clone()), (other, host(id))])
            .collect();
        self.begin_slow_disk(id, latency);
        let writes = self.expect_writes_if_leader(id, "has slow links and a slow disk");
        join(self.slow(&links, latency, length), writes).await;
        self.outlast_slow_disk(id, latency).await;
    }

    /// Delays all messages from other nodes to node `id` by `latency` milliseconds. If it leads,
    /// also checks that the cluster still accepts writes.
    pub(super) async fn delay_inbound(&self, id: NodeId, latency: u64, length: u64) {
        let late = Duration::from_millis(latency);
        self.note("network", Some(id), || format!("receives messages {latency} ms late"));
        for other in self.others(id) {
            self.world().net().set_latency(&host(other), &host(id), late..late + LATE_SPREAD);
        }
        let writes = self.expect_writes_if_leader(id, "receives messages late");
        join(self.wait(length), writes).await;
        for other in self.others(id) {
            self.world().net().reset_latency(&host(other), &host(id));
        }
        self.note("heal", Some(id), || "receives messages in time".to_owned());
    }

    /// Resets the connections between two nodes, in the middle of a frame if one is sent soon.
    pub(super) async fn reset(&self, a: NodeId, b: NodeId) {
        let under_way = self.reset_connections(&host(a), &host(b), FRAME_LIMIT).await;
        self.cluster.watch().coverage().reach(Site::ResetMidFrame, under_way);
        self.note("network", Some(a), || format!("connections with n{b} are reset"));
    }

    pub(super) async fn reset_client(&self, client: usize, id: NodeId) {
        let client = client_host(client);
        let under_way = self.reset_connections(&client, &host(id), REQUEST_LIMIT).await;
        self.cluster.watch().coverage().reach(Site::ClientReset, under_way);
        self.note("network", Some(id), || format!("connections with {client} are reset"));
    }

    /// Resets the connections between two hosts as soon as data is in transit, or after `limit`.
    /// Returns whether data was in transit.
    async fn reset_connections(&self, a: &str, b: &str, limit: Duration) -> bool {
        let deadline = rt::now::<SimEnv>() + limit;
        while !self.world().net().is_busy_between(a, b) && rt::now::<SimEnv>() < deadline {
            rt::sleep::<SimEnv>(FRAME_LOOK_INTERVAL).await;
        }
        self.world().net().reset_connections(a, b)
    }

    pub(super) async fn cut_client(&self, client: usize, id: NodeId, deaf: bool, length: u64) {
        let (client, node) = (client_host(client), host(id));
        let links = [(&node, &client), (&client, &node)];
        let links = if deaf { &links[..1] } else { &links[..] };
        self.note("network", Some(id), || {
            let still = if deaf { ", but its requests still arrive" } else { "" };
            format!("{client} is cut off{still}")
        });
        for (from, to) in links {
            self.world().net().block(from, to);
        }
        self.wait(length).await;
        for (from, to) in links {
            self.world().net().unblock(from, to);
        }
        self.note("heal", Some(id), || format!("{client} is connected again"));
    }
}
