//! Starts the nodes again that have stopped because of another history.

use std::collections::BTreeSet;
use std::time::Duration;

use yakt_base::machine::Version;
use yakt_cluster::env::rt;
use yakt_cluster::node::{NodeId, Term};

use super::Cluster;
use crate::check::witnesses::check_restarted;
use crate::record::Violation;
use crate::world::env::SimEnv;

/// Time for a start, the first append, and the report to the leader.
const REPORT_LIMIT: Duration = Duration::from_secs(15);

/// The first format that stores witnesses.
const FORMAT: u8 = 7;

const _: () = assert!(FORMAT <= Version::FORMAT_NEWEST);

impl Cluster {
    /// Checks a healed cluster whose history has forked: see `check::witnesses`.
    pub(crate) async fn check_witnesses(&self) -> Result<(), Violation> {
        let Some(before) = self.serving_leader() else { return Ok(()) };
        let started = std::mem::take(&mut self.lock().contradicted);
        for id in &started {
            self.start(*id);
        }
        rt::sleep::<SimEnv>(REPORT_LIMIT).await;
        let leader = self.serving_leader().filter(|now| *now == before);
        let Some(applied) = leader.and_then(|(id, _)| self.node(id)?.applied()) else {
            return Ok(());
        };
        let stopped = &self.lock().contradicted & &started;
        let is_ready = |id: &NodeId| self.node(*id).is_some_and(|node| node.is_ready());
        let ready: BTreeSet<_> = started.into_iter().filter(is_ready).collect();
        yakt_base::probe::sometimes!(
            "a leader must name the witness of a loss",
            !stopped.is_empty()
        );
        check_restarted(&applied.state.loss_witnesses(), &stopped, &ready)
            .map_err(Violation::safety)
    }

    /// The leader and its term, if it is ready and can store a witness.
    fn serving_leader(&self) -> Option<(NodeId, Term)> {
        let node = self.node(self.leader()?).filter(|node| node.is_ready())?;
        let status = node.status();
        (status.active_version?.format >= FORMAT).then_some((status.node, status.term))
    }
}
