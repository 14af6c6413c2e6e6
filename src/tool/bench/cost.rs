//! The cost of writes for the cluster: syncs of logs, frames between nodes, and the bytes of both.
//! The nodes' own counters are read before and after the measurement.

use std::fmt;

use serde::Serialize;
use yakt_cli::remote::Endpoints;
use yakt_controller::http::metrics::METRICS;

use super::load::get;

/// The work of all nodes since they started.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Counters {
    syncs: u64,
    log_bytes: u64,
    frames: u64,
    frame_bytes: u64,
}

/// The cost of a write, over all nodes. It includes heartbeats and elections during the
/// measurement.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct PerWrite {
    nodes: usize,
    syncs: f64,
    log_bytes: f64,
    frames: f64,
    frame_bytes: f64,
}

impl Counters {
    /// Reads the counters of every member that the first node knows. `None` if a member does
    /// not answer or lacks one of the counters.
    pub(super) async fn of_cluster(remote: &Endpoints) -> Option<(usize, Self)> {
        let status = remote.first_node().await.0.cluster().await.ok()?;
        let mut all = Self::default();
        for member in &status.nodes {
            let text = metrics(remote, &remote.of_member(&member.http)).await?;
            all.syncs += value(&text, "yakt_log_syncs_total")?;
            all.log_bytes += value(&text, "yakt_log_written_bytes_total")?;
            all.frames += value(&text, "yakt_raft_sent_frames_total")?;
            all.frame_bytes += value(&text, "yakt_raft_sent_bytes_total")?;
        }
        Some((status.nodes.len(), all))
    }
}

impl PerWrite {
    /// The counters' increase between two readings, divided by `writes`. `None` if there were no
    /// writes, or if a counter decreased because a node restarted.
    pub(super) fn between(
        (nodes, before): (usize, Counters),
        (_, after): (usize, Counters),
        writes: u64,
    ) -> Option<Self> {
        #[expect(clippy::cast_precision_loss, reason = "counts that are shown")]
        let per = |before: u64, after: u64| {
            (writes > 0).then_some(after.checked_sub(before)? as f64 / writes as f64)
        };
        Some(Self {
            nodes,
            syncs: per(before.syncs, after.syncs)?,
            log_bytes: per(before.log_bytes, after.log_bytes)?,
            frames: per(before.frames, after.frames)?,
            frame_bytes: per(before.frame_bytes, after.frame_bytes)?,
        })
    }
}

impl fmt::Display for PerWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { nodes, syncs, log_bytes, frames, frame_bytes } = self;
        write!(
            f,
            "for each write, the {nodes} nodes together made {syncs:.2} syncs, wrote {log_bytes:.0} \
             bytes, and sent {frames:.2} frames with {frame_bytes:.0} bytes in total"
        )
    }
}

async fn metrics(remote: &Endpoints, addr: &str) -> Option<String> {
    let answer = remote.connection(addr).send(get(METRICS.path)).await.ok()?;
    String::from_utf8(answer.into_body().into()).ok()
}

/// The value of the metric `name` without labels.
fn value(text: &str, name: &str) -> Option<u64> {
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_are_read_by_their_whole_names() {
        let text = "# TYPE a counter\na_b 1\na{x=\"y\"} 2\na 3\n";
        assert_eq!(value(text, "a"), Some(3));
        assert_eq!(value(text, "b"), None);
    }

    #[test]
    fn a_restart_between_two_readings_hides_the_cost() {
        let counters = |syncs| (5, Counters { syncs, ..Counters::default() });
        let cost = PerWrite::between(counters(10), counters(60), 10).unwrap();
        assert!((cost.syncs - 5.0).abs() < f64::EPSILON);
        assert!(PerWrite::between(counters(10), counters(9), 10).is_none());
        assert!(PerWrite::between(counters(10), counters(60), 0).is_none());
    }
}
