//! The metrics that every node has. Dashboards and alerts depend on their names.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use yakt_base::machine::{Machine, Replicated};

use super::any_state::{AnyState, typed};
use super::evidence::open_evidence;
use super::guards::Guards;
use super::member::Member;
use super::{ClusterStatus, MemberStatus, Node};
use crate::env::Env;
use crate::metrics::Scrape;

/// The functions that add a service's own metrics.
pub(super) type Sources = Mutex<Vec<Arc<dyn Fn(&mut Scrape, &dyn AnyState) + Send + Sync>>>;

/// Prometheus' gauges are signed.
fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

impl<E: Env, M: Machine> Node<E, M> {
    /// Adds a service's own metrics to every `scrape`. `source` gets the state at
    /// the reported index, and must be quick. See [`metrics`](crate::metrics) for an example.
    pub fn add_metrics(&self, source: impl Fn(&mut Scrape, &M) + Send + Sync + 'static) {
        let mut sources = self.parts.sources.lock();
        sources.push(Arc::new(move |scrape, state| source(scrape, typed::<Replicated<M>>(state))));
    }

    /// Like [`add_metrics`](Self::add_metrics), for a `source` that needs no state.
    pub(crate) fn add_stateless_metrics(
        &self,
        source: impl Fn(&mut Scrape) + Send + Sync + 'static,
    ) {
        self.parts.sources.lock().push(Arc::new(move |scrape, _| source(scrape)));
    }

    /// The metrics of this node. The check for `yakt_ready` takes at most `limit`.
    #[doc(hidden)]
    pub async fn scrape(&self, limit: Duration) -> Scrape {
        let is_ready = self.serves(limit).await;
        // The state is read before the status. So the committed index is not behind the applied one.
        let (image, status) = (self.any_image(), self.status());
        let empty = self.parts.setup.machine.empty_state();
        let state = image.as_ref().map_or(&*empty, |image| image.state());
        let applied = image.as_ref().and_then(|it| it.applied()).map_or(0, |last| last.index);
        let applied = applied.min(self.member().map_or(0, Member::machine_applied));
        let (bytes, objects) = self.member().map(|it| it.findings.sizes(state)).unwrap_or_default();
        let mut to = Scrape::new(status.leader == Some(status.node));
        to.gauge("yakt_ready", "Whether /readyz answers 200", u32::from(is_ready));
        to.gauge("yakt_raft_applied_index", "Index of the last applied log entry", applied);
        self.add_cluster(&mut to, &status);
        self.add_log(&mut to, status.committed);
        let help = "Cluster time of the last applied command, since the Unix epoch";
        to.gauge("yakt_cluster_time_seconds", help, state.last_stamp().seconds_f64());
        let help = "How far cluster time is ahead of this node's clock; negative if behind";
        to.gauge("yakt_cluster_time_ahead_seconds", help, self.cluster_time_ahead());
        let help = "Estimated size of the state in memory";
        to.gauge("yakt_state_bytes", help, signed(bytes));
        to.gauge("yakt_state_objects", "Objects in the state", objects);
        let help = "Limit on the size of the state while this node leads";
        to.gauge("yakt_quota_bytes", help, signed(self.quota()));
        if let Some(space) = self.parts.setup.disk_space() {
            let help = "Free space on the disk of the data directory";
            to.gauge("yakt_disk_free_bytes", help, signed(space.free_bytes));
            to.gauge("yakt_disk_total_bytes", "Size of that disk", signed(space.total_bytes));
        }
        self.add_process(&mut to);
        Guards::add_machine_metrics(self.started().map(|it| &*it.guards), &mut to);
        let help =
            "Reports of a loss or of a leader that differed, which no operator has dismissed";
        to.gauge("yakt_witnesses", help, self.member().map_or(0, |it| open_evidence(it).len()));
        let sources = self.parts.sources.lock().clone();
        let state = if self.withholds() { &*empty } else { state };
        for source in sources {
            match self.member() {
                Some(member) => member.findings.measured(|| source(&mut to, state)),
                None => source(&mut to, state),
            }
        }
        to
    }

    fn add_cluster(&self, to: &mut Scrape, status: &ClusterStatus) {
        let leads = to.leads();
        to.gauge("yakt_raft_term", "The node's Raft term", status.term);
        let leader = signed(status.leader.unwrap_or(0));
        to.gauge("yakt_raft_leader", "Id of the leader, 0 if none", leader);
        to.gauge("yakt_raft_is_leader", "Whether this node leads", u32::from(leads));
        let help = "Highest index known to be committed";
        to.gauge("yakt_raft_committed_index", help, status.committed);
        let voters = status.nodes.iter().filter(|member| member.voter).count();
        to.gauge("yakt_raft_voters", "Members whose vote counts", voters);
        let help = "Elections in the whole cluster, with or without a winner";
        to.counter("yakt_raft_elections", help, status.term);
        let changes = self.started().map_or(0, |it| it.leaders_seen.load(Ordering::Relaxed));
        to.counter("yakt_raft_leader_changes", "New leaders that this process has seen", changes);
        let peers = status.nodes.iter().filter(|member| member.id != status.node);
        let label = |peer: &MemberStatus| vec![("peer", peer.id.to_string())];
        let reachable = peers.clone().map(|it| (label(it), it.unreachable.is_none().into()));
        let help = "Whether the last call of this node to the peer was answered";
        to.gauges("yakt_raft_peer_reachable", help, reachable);
        let lag = |peer: &MemberStatus| status.committed.saturating_sub(peer.matched.unwrap_or(0));
        let help = "Committed entries that the peer lacks. Only the leader reports it";
        to.gauges(
            "yakt_raft_peer_lag_entries",
            help,
            peers.filter(|_| leads).map(|it| (label(it), lag(it))),
        );
    }

    fn add_log(&self, to: &mut Scrape, committed: u64) {
        let log = self.started().map(|it| it.view.log_status()).unwrap_or_default();
        let timings = &self.parts.setup.timings;
        // The log status may be slightly older than the cluster status. But every committed entry
        // is in the log.
        let last = log.last.max(committed);
        to.gauge("yakt_raft_last_log_index", "Index of the last log entry", last);
        to.gauge("yakt_raft_snapshot_index", "Last index in the snapshot", log.snapshot);
        to.gauge("yakt_raft_purged_index", "Last index purged from the log", log.purged);
        to.gauge("yakt_log_entries", "Entries in the log", last.saturating_sub(log.purged));
        let bytes = timings.snapshot_bytes.load(Ordering::Relaxed);
        to.gauge("yakt_snapshot_bytes", "Size of the latest snapshot", bytes);
        let help = "Records written to the log, each with a separate sync";
        to.counter("yakt_log_syncs", help, log.written.events());
        to.counter("yakt_log_written_bytes", "Bytes of these records", log.written.bytes());
        let help = "Frames sent to other nodes, answers included";
        to.counter("yakt_raft_sent_frames", help, log.sent.events());
        to.counter("yakt_raft_sent_bytes", "Bytes of these frames", log.sent.bytes());
        let help = "Time from a leader's append of a command to its result";
        to.latency("yakt_commit_duration_seconds", help, &timings.commit);
        to.latency(
            "yakt_apply_duration_seconds",
            "Time to apply a batch of entries",
            &timings.apply,
        );
        let syncs = self.member().map(|it| it.log.writer().syncs().clone()).unwrap_or_default();
        to.latency("yakt_log_sync_duration_seconds", "Time to write and sync a record", &syncs);
        to.latency("yakt_snapshot_duration_seconds", "Time to take a snapshot", &timings.snapshot);
    }

    fn add_process(&self, to: &mut Scrape) {
        let version = vec![("version", env!("CARGO_PKG_VERSION").to_owned())];
        to.gauges("yakt_build_info", "The release of the library", [(version, 1)].into_iter());
        let of_kafka = self.kafka_transport().get().cloned().unwrap_or_default();
        let transports = [("", self.transport()), ("kafka-", &of_kafka)];
        let expiries = transports.iter().flat_map(|(port, transport)| {
            transport.certificates().into_iter().map(move |(file, it)| {
                (vec![("file", format!("{port}{file}"))], it.not_after.as_secs())
            })
        });
        let help = "End of the own certificate, and of the authority that expires first";
        to.gauges("yakt_tls_expiry_timestamp_seconds", help, expiries);
        let help = "Whether the certificates' files have changed, but cannot be used";
        let has_failed = transports.iter().any(|(_, it)| it.has_failed_reload());
        to.gauge("yakt_tls_reload_failed", help, u32::from(has_failed));
        let Some(usage) = self.env().usage() else { return };
        to.gauge("process_resident_memory_bytes", "Memory in RAM", usage.resident_bytes);
        to.gauge("process_virtual_memory_bytes", "Address space", usage.virtual_bytes);
        to.gauge("process_open_fds", "Open file descriptors", usage.files);
        to.gauge("process_max_fds", "Limit on file descriptors", signed(usage.files_max));
        let busy = prometheus_client::metrics::counter::ConstCounter::new(usage.busy.as_secs_f64());
        to.registry().register("process_cpu_seconds", "Processor time", busy);
    }
}
