//! A simulated node with its listener for brokers.

use yakt_cluster::env::Env;
use yakt_cluster::node::{ClusterStatus, NodeId, NodeOptions, RunError};
use yakt_controller::kafka::{self, KafkaOptions};
use yakt_metadata::State;
use yakt_sim_engine::cluster::service::{Applied, Hosted, Metrics, Pinned, Server, ServerMetrics};
use yakt_sim_engine::world::net::SimListener;

use super::kraft;
use super::release::Release;
use super::security::{Setup, tls};
use super::site::{CLUSTER_ID, PORT, listener};
use crate::participants::Participants;

pub(crate) struct WithKafka(Hosted<State>, KafkaOptions);

impl WithKafka {
    pub(crate) fn new(
        participants: Participants,
        mut options: NodeOptions,
        host: impl FnOnce(NodeOptions) -> Hosted<State>,
    ) -> Self {
        let setup = Setup::of_run(participants);
        let addrs = [&options.raft_addr, &options.http_addr, &listener(options.id)];
        let hosts = addrs.map(|addr| addr.split(':').next().unwrap_or_default().to_owned());
        options.tls = setup.has_tls.then(|| tls(Some("node"), &hosts));
        let mut kafka = KafkaOptions::new(listener(options.id));
        if participants.has_controllers {
            kafka.shadow.extend(kraft::Setup::of_run(participants).controllers.map(kraft::addr));
            // The nodes must ask Kafka for its defaults.
            kafka.properties.extend(setup.file().filter(|(name, _)| name != "num.partitions"));
        } else {
            let release = Release::of_run().filter(|_| !participants.has_upgrader);
            kafka.cluster_id = CLUSTER_ID.parse().ok();
            kafka.release = release.map(|it| it.name.parse().expect("a known release"));
        }
        setup.configure(&mut kafka);
        Self(host(options), kafka)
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
            let (node, addr) = (self.0.node.clone(), format!("0.0.0.0:{PORT}"));
            let brokers = node.env().listen(&addr).await;
            let brokers = brokers.map_err(|source| RunError::Listen { addr, source })?;
            kafka::run(node, http, brokers, self.1.clone()).await
        })
    }
}
