//! `/metrics`: this node's metrics in the Prometheus text format, version 0.0.4.
//!
//! Each scrape samples the node's status, its log and its applied metadata. The counters of
//! elections are part of that metadata. The other counters reset to 0 when the process restarts.
//! Every scrape contains every metric. A metric without a value is 0. A scrape costs O(brokers +
//! configs). The number of topics and partitions does not matter.

use std::collections::BTreeMap;
use std::fmt;

use axum::extract::State;
use axum::http::header;
use axum::response::IntoResponse;

use super::Node;
use crate::env::Env;
use crate::http::Code;
use crate::http::READY_LIMIT;
use crate::http::description::refusals;
use crate::kraft::metadata::{BrokerStatus, Timestamp};
use crate::machine::Machine;
use crate::node::LogStatus;
use crate::raft::NodeId;

const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The statuses of a live broker.
const LIVE: [BrokerStatus; 3] = [BrokerStatus::Fenced, BrokerStatus::Unfenced, BrokerStatus::Alive];

refusals! {
    AnyPath: [Code::METHOD_NOT_ALLOWED];
}

/// Read the node's metrics
///
/// In the text format of Prometheus, version 0.0.4.
#[utoipa::path(
    get,
    path = "/metrics",
    operation_id = "metrics",
    tag = "node",
    responses((status = 200, description = "The metrics.", body = String), AnyPath)
)]
pub(super) async fn metrics<E: Env>(State(node): State<Node<E>>) -> impl IntoResponse {
    let ready = node.serves(READY_LIMIT).await;
    let sample = Sample { ready, ..Sample::of(&node) };
    ([(header::CONTENT_TYPE, CONTENT_TYPE)], sample.to_string())
}

/// The values at one moment. `Display` writes them in the Prometheus text format.
struct Sample {
    node: NodeId,
    leader: Option<NodeId>,
    term: u64,
    committed: u64,
    applied: u64,
    voters: usize,
    /// The other members, and whether this node reaches them.
    peers: BTreeMap<NodeId, bool>,
    cluster_time: Timestamp,
    brokers: BTreeMap<BrokerStatus, usize>,
    topics: usize,
    partitions: usize,
    producers: usize,
    unclean_elections: u64,
    preferred_elections: u64,
    ready: bool,
    /// Seconds.
    time_ahead: f64,
    log: LogStatus,
    state_bytes: u64,
    quota_bytes: u64,
}

impl Sample {
    fn of<E: Env>(node: &Node<E>) -> Self {
        // The applied state is read before the status. So the committed index is not behind the
        // applied one.
        let image = node.image();
        let status = node.status();
        let mut sample = Self {
            node: status.node,
            leader: status.leader,
            term: status.term,
            committed: status.committed,
            applied: 0,
            voters: status.nodes.iter().filter(|member| member.voter).count(),
            peers: status
                .nodes
                .iter()
                .filter(|member| member.id != status.node)
                .map(|member| (member.id, member.unreachable.is_none()))
                .collect(),
            cluster_time: Timestamp::ZERO,
            brokers: LIVE.map(|status| (status, 0)).into(),
            topics: 0,
            partitions: 0,
            producers: 0,
            unclean_elections: 0,
            preferred_elections: 0,
            ready: false,
            time_ahead: 0.0,
            log: node.log_status(),
            state_bytes: 0,
            quota_bytes: node.quota(),
        };
        // The log status may be slightly older than the cluster status. But every committed entry
        // is in the log.
        sample.log.last = sample.log.last.max(sample.committed);
        if let Some(image) = image {
            let state = &image.state;
            sample.applied = image.last_applied().map_or(0, |last| last.index);
            sample.cluster_time = state.last_stamp();
            sample.time_ahead = node.cluster_time_ahead();
            for broker in state.brokers() {
                *sample.brokers.entry(broker.fields.broker_status).or_default() += 1;
            }
            sample.state_bytes = state.state_bytes();
            sample.topics = state.topic_count();
            sample.partitions = state.partition_count();
            sample.producers = state.producer_count();
            sample.unclean_elections = state.election_counts().unclean;
            sample.preferred_elections = state.election_counts().preferred;
        }
        sample
    }
}

impl fmt::Display for Sample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let leads = self.leader == Some(self.node);
        gauge(f, "raft_term", "The node's Raft term.", self.term)?;
        gauge(f, "raft_leader", "Id of the leader, 0 if none.", self.leader.unwrap_or(0))?;
        gauge(f, "raft_is_leader", "Whether this node leads.", u8::from(leads))?;
        gauge(f, "raft_committed_index", "Highest index known to be committed.", self.committed)?;
        gauge(f, "raft_applied_index", "Index of the last applied log entry.", self.applied)?;
        gauge(f, "raft_last_log_index", "Index of the last log entry.", self.log.last)?;
        gauge(f, "raft_snapshot_index", "Last index in the snapshot.", self.log.snapshot)?;
        gauge(f, "raft_purged_index", "Last index purged from the log.", self.log.purged)?;
        gauge(f, "raft_voters", "Members whose vote counts.", self.voters)?;
        let reachable_help = "Whether the last call of this node to the peer was answered.";
        head(f, "raft_peer_reachable", reachable_help, "gauge")?;
        for (peer, reachable) in &self.peers {
            writeln!(f, "yakt_raft_peer_reachable{{peer=\"{peer}\"}} {}", u8::from(*reachable))?;
        }
        let time_help = "Cluster time of the last applied command, since the Unix epoch.";
        gauge(f, "cluster_time_seconds", time_help, self.cluster_time)?;
        let ahead_help = "How far cluster time is ahead of this node's clock; negative if behind.";
        gauge(f, "cluster_time_ahead_seconds", ahead_help, self.time_ahead)?;
        head(f, "brokers", "Brokers that are not closed, by status.", "gauge")?;
        for (status, count) in &self.brokers {
            writeln!(f, "yakt_brokers{{status=\"{status}\"}} {count}")?;
        }
        gauge(f, "topics", "Topics.", self.topics)?;
        gauge(f, "partitions", "Partitions.", self.partitions)?;
        gauge(f, "producers", "Producers.", self.producers)?;
        let unclean_help = "Elections of a replica that was not in sync, in the whole cluster.";
        counter(f, "unclean_elections_total", unclean_help, self.unclean_elections)?;
        let preferred_help = "Leaderships returned to the preferred leader, in the whole cluster.";
        counter(f, "preferred_elections_total", preferred_help, self.preferred_elections)?;
        gauge(f, "ready", "Whether /readyz answers 200.", u8::from(self.ready))?;
        let syncs_help = "Records written to the log, each with a separate sync.";
        counter(f, "log_syncs_total", syncs_help, self.log.written.events())?;
        let bytes_help = "Bytes of these records.";
        counter(f, "log_written_bytes_total", bytes_help, self.log.written.bytes())?;
        let frames_help = "Frames sent to other nodes, answers included.";
        counter(f, "raft_sent_frames_total", frames_help, self.log.sent.events())?;
        counter(f, "raft_sent_bytes_total", "Bytes of these frames.", self.log.sent.bytes())?;
        gauge(f, "state_bytes", "Estimated size of the metadata in memory.", self.state_bytes)?;
        gauge(f, "quota_bytes", "Limit on that size while this node leads.", self.quota_bytes)
    }
}

fn head(f: &mut fmt::Formatter<'_>, name: &str, help: &str, kind: &str) -> fmt::Result {
    writeln!(f, "# HELP yakt_{name} {help}\n# TYPE yakt_{name} {kind}")
}

fn counter(f: &mut fmt::Formatter<'_>, name: &str, help: &str, value: u64) -> fmt::Result {
    head(f, name, help, "counter")?;
    writeln!(f, "yakt_{name} {value}")
}

fn gauge(
    f: &mut fmt::Formatter<'_>,
    name: &str,
    help: &str,
    value: impl fmt::Display,
) -> fmt::Result {
    head(f, name, help, "gauge")?;
    writeln!(f, "yakt_{name} {value}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_is_legal_and_every_metric_is_there_from_the_start() {
        let idle = Sample::of(&crate::kraft::http::tests::idle_node());
        let text = Sample { quota_bytes: 0, ..idle }.to_string();
        let mut names = Vec::new();
        for line in text.lines() {
            if let Some(rest) = line.strip_prefix("# TYPE ") {
                let (name, kind) = rest.split_once(' ').unwrap();
                assert_eq!(kind, if name.ends_with("_total") { "counter" } else { "gauge" });
                names.push(name);
            } else if !line.starts_with("# HELP yakt_") {
                let (series, value) = line.split_once(' ').unwrap();
                let name = series.split('{').next();
                assert_eq!(name, names.last().copied(), "{line} does not follow its TYPE");
                assert!(value.parse::<f64>().unwrap().abs() < f64::EPSILON, "{line}");
            }
        }
        // Dashboards and alerts depend on these names.
        let expected = "yakt_raft_term yakt_raft_leader yakt_raft_is_leader yakt_raft_committed_index \
            yakt_raft_applied_index yakt_raft_last_log_index yakt_raft_snapshot_index \
            yakt_raft_purged_index yakt_raft_voters yakt_raft_peer_reachable yakt_cluster_time_seconds \
            yakt_cluster_time_ahead_seconds yakt_brokers yakt_topics yakt_partitions yakt_producers \
            yakt_unclean_elections_total yakt_preferred_elections_total yakt_ready yakt_log_syncs_total \
            yakt_log_written_bytes_total yakt_raft_sent_frames_total yakt_raft_sent_bytes_total \
            yakt_state_bytes yakt_quota_bytes";
        assert_eq!(names.join(" "), expected);
        assert!(text.contains("\nyakt_brokers{status=\"ALIVE\"} 0\n"), "{text}");
        assert!(text.ends_with('\n'));
    }

    #[test]
    fn each_peer_has_a_line_that_says_whether_it_is_reachable() {
        let mut sample = Sample::of(&crate::kraft::http::tests::idle_node());
        sample.peers = BTreeMap::from([(2, true), (3, false)]);
        let text = sample.to_string();
        let lines = "# TYPE yakt_raft_peer_reachable gauge\n\
            yakt_raft_peer_reachable{peer=\"2\"} 1\nyakt_raft_peer_reachable{peer=\"3\"} 0\n# HELP";
        assert!(text.contains(lines), "{text}");
    }
}
