//! `/metrics`. [`Service`] adds the metrics of the metadata.

use axum::extract::State;
use axum::response::Response;
use yakt_base::access::Need;
use yakt_cluster::env::Env;
use yakt_cluster::http::operation::{Api, GET, Operation, Route};

use crate::service::Service;

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(METRICS, metrics::<E>);
}

pub const METRICS: Operation<(), String> = Operation::new(Route {
    path: "/metrics",
    role: Need::Read,
    summary: "Read the node's metrics",
    details: "In the text format of Prometheus, version 0.0.4.",
    answer: "The metrics.",
    ..GET
});

async fn metrics<E: Env>(State(service): State<Service<E>>) -> Response {
    yakt_cluster::http::metrics(State(service.node().clone())).await
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::service::Service;

    #[tokio::test]
    async fn every_released_metric_is_there_from_the_start() {
        let node = crate::http::tests::idle_node();
        drop(Service::new(node.clone()));
        let text = node.scrape(Duration::ZERO).await.to_string();
        let released = "raft_term raft_leader raft_is_leader raft_committed_index raft_applied_index \
            raft_last_log_index raft_snapshot_index raft_purged_index raft_voters raft_peer_reachable \
            cluster_time_seconds cluster_time_ahead_seconds brokers topics partitions producers \
            unclean_elections_total preferred_elections_total ready log_syncs_total \
            log_written_bytes_total raft_sent_frames_total raft_sent_bytes_total state_bytes quota_bytes";
        for name in released.split(' ') {
            let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
            assert!(text.contains(&format!("# TYPE yakt_{name} {kind}\n")), "{name}: {text}");
        }
        for line in ["yakt_brokers{status=\"ALIVE\"} 0", "yakt_log_syncs_total 0", "yakt_topics 0"]
        {
            assert!(text.lines().any(|other| other == line), "{line}: {text}");
        }
    }
}
