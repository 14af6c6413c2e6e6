//! A simulated node with its listener for brokers.

use std::sync::Arc;

use yakt::env::Env;
use yakt::kraft::kafka::{self, KafkaOptions};
use yakt::metadata::State;
use yakt::node::{ClusterStatus, Node, NodeOptions, RunError};
use yakt::raft::NodeId;

use super::release::Release;
use super::security::{Setup, tls};
use super::site::{CLUSTER_ID, listener};
use crate::cluster::service::{Applied, Hosted, Metrics, Pinned, Server, ServerMetrics};
use crate::world::env::SimEnv;
use crate::world::net::SimListener;

pub(super) struct WithKafka(Hosted<State>, KafkaOptions);

impl WithKafka {
    pub(super) fn new(env: SimEnv, mut options: NodeOptions, release: Option<Release>) -> Self {
        let addrs = [&options.raft_addr, &options.http_addr, &listener(options.id)];
        let hosts = addrs.map(|addr| addr.split(':').next().unwrap_or_default().to_owned());
        options.tls = Setup::of_run().has_tls.then(|| tls(Some("node"), &hosts));
        let mut kafka = KafkaOptions::new(listener(options.id));
        kafka.cluster_id = CLUSTER_ID.parse().ok();
        kafka.release = release.map(|it| it.name.parse().expect("a known release"));
        Setup::of_run().configure(&mut kafka);
        Self::with(env, options, kafka)
    }

    pub(super) fn with(env: SimEnv, options: NodeOptions, kafka: KafkaOptions) -> Self {
        Self(
            Hosted { node: Node::new(env, options), routes: Arc::new(crate::metadata::router) },
            kafka,
        )
    }
}

impl Server for WithKafka {
    fn id(&self) -> NodeId {
        self.0.id()
    }

    fn stop(&self) {
        self.0.stop();
    }

    fn is_ready(&self) -> bool {
        self.0.is_ready()
    }

    fn status(&self) -> ClusterStatus {
        self.0.status()
    }

    fn applied(&self) -> Option<Applied> {
        self.0.applied()
    }

    fn metrics(&self) -> Option<Metrics> {
        self.0.metrics()
    }

    fn server_metrics(&self) -> Option<ServerMetrics> {
        self.0.server_metrics()
    }

    fn run(&self) -> Pinned<'_, Result<(), RunError>> {
        self.0.run()
    }

    fn serve(&self, http: SimListener) -> Pinned<'_, Result<(), RunError>> {
        Box::pin(async move {
            let (node, addr) = (self.0.node.clone(), listener(self.id()));
            let brokers = node.env().listen(&addr).await;
            let brokers = brokers.map_err(|source| RunError::Listen { addr, source })?;
            kafka::run(node, http, brokers, self.1.clone()).await
        })
    }
}
