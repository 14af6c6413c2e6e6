//! A starting node compares its state with the other members before it serves.
//!
//! The node may run another program than before, and its own notes lack the results of its last
//! second. So it catches up, and proposes a marked tick. Every member hashes its state at that entry.
//!
//! Until then, the node does no linearizable read, and as a leader takes no command and runs no
//! service. Stale reads must work without a majority, so they wait only for a while.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use yakt_base::machine::{COMPARISON_KEY, IdempotencyKey, Version};

use super::Report;
use crate::env::{Env, rt};
use crate::node::error::ReadError;
use crate::node::member::Member;
use crate::node::timing::{CALL_LIMIT, PROBE_LIMIT, REQUEST_DEADLINE, RETRY_PAUSE};
use crate::raft::checkpoints::REQUESTED_BYTES_MAX;
use crate::raft::{NodeId, Peer};

/// Longest wait for the hashes of members that answer.
const HASH_LIMIT: Duration = Duration::from_secs(5);

/// After this time, a node serves stale reads even if it hears a leader. It may be far behind, or
/// unable to call that leader.
const STALE_LIMIT: Duration = Duration::from_secs(10);

impl<E: Env> Member<E> {
    pub(in crate::node) fn is_compared(&self) -> bool {
        *self.shared.is_compared.borrow()
    }

    pub(in crate::node) async fn until_compared(&self) {
        if !self.is_compared() {
            // The sender is in `self`, so only the comparison ends the wait.
            drop(self.shared.is_compared.subscribe().wait_for(|it| *it).await);
        }
    }

    /// Waits until this node may serve a stale read.
    pub(in crate::node) async fn until_stale_reads(
        &self,
        limit: Duration,
    ) -> Result<(), ReadError> {
        let begun = rt::now::<E>();
        while !self.is_compared() {
            let patience = if self.knows_live_leader() { STALE_LIMIT } else { CALL_LIMIT };
            if rt::now::<E>() - self.shared.started >= self.stretch(patience) {
                break;
            }
            if rt::now::<E>() - begun + RETRY_PAUSE >= limit {
                return Err(ReadError::Starting);
            }
            rt::timeout::<E, _>(RETRY_PAUSE, self.until_compared()).await;
        }
        Ok(())
    }

    pub(in crate::node) async fn compare_at_start(&self) -> Infallible {
        // The last process may have led with a wrong state, and ended before a comparison.
        if self.log.vote().is_some_and(|it| it.committed && it.leader_id.voted_for == self.id()) {
            self.shared.findings.lock().led = Some(self.machine_applied());
        }
        while self.try_to_compare().await.is_none() {
            rt::sleep::<E>(RETRY_PAUSE).await;
        }
        self.shared.is_compared.send_replace(true);
        std::future::pending().await
    }

    /// `None` if no leader has helped.
    async fn try_to_compare(&self) -> Option<()> {
        if self.is_member() && self.other_members().is_empty() {
            return Some(());
        }
        let limit = self.stretch(REQUEST_DEADLINE);
        let since = rt::timeout::<E, _>(limit, self.barrier()).await??.applied()?.index;
        if !self.is_comparable() {
            return Some(());
        }
        let key = IdempotencyKey::new(COMPARISON_KEY.to_owned(), 0).ok();
        self.submit(None, key, rt::now::<E>() + limit).await.ok()?;
        let mut reports = BTreeMap::new();
        rt::timeout::<E, _>(self.stretch(HASH_LIMIT), self.collect_reports(since, &mut reports))
            .await;
        reports.insert(self.id(), self.report());
        self.compare_results(&reports, true).await;
        Some(())
    }

    /// Whether this process has called its machine, and all members can hash the result in time.
    fn is_comparable(&self) -> bool {
        let health = self.log.health();
        let bytes = health.state_bytes().max(self.setup.timings.snapshot_bytes.load(Relaxed));
        let faults = health.faults().clone();
        self.active_version().format >= Version::FORMAT_EVIDENCE
            && health.changed.load(Relaxed) > 0
            && bytes <= REQUESTED_BYTES_MAX
            && faults.halt.is_none()
            && faults.flaw.is_none()
    }

    /// Adds the reports of the members with a state from `since` on, until a majority agrees.
    async fn collect_reports(&self, since: u64, reports: &mut BTreeMap<NodeId, Report>) {
        let others = self.other_members();
        let asked = others.iter().map(|(node, peer)| self.report_since(since, *node, peer));
        let mut asked: FuturesUnordered<_> = asked.collect();
        while let Some(answer) = asked.next().await {
            reports.extend(answer.into_iter().chain([(self.id(), self.report())]));
            if self.agreed(reports) >= Some(since) {
                return;
            }
        }
    }

    /// The report of `node`, once both nodes have hashed one state from `since` on.
    async fn report_since(
        &self,
        since: u64,
        node: NodeId,
        peer: &Peer,
    ) -> Option<(NodeId, Report)> {
        loop {
            let report = self.ask_for_report(node, peer, self.stretch(PROBE_LIMIT)).await?;
            let common = self.log.health().checkpoints.lock().common_state(&report.checkpoints);
            if common.is_some_and(|(index, _)| index >= since)
                || report.halt.is_some()
                || !self.is_comparable()
            {
                return Some((node, report));
            }
            rt::sleep::<E>(RETRY_PAUSE).await;
        }
    }
}
