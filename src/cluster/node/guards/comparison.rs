//! Each member asks the others for their [checkpoints](crate::raft::checkpoints), and judges only
//! itself. The leader has no special part, because it may be the node that differs.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use serde::{Deserialize, Serialize};
use yakt_base::codec::{self, DecodeError, Parts};
use yakt_base::machine::{COMPARISON_KEY, EntryResult, IdempotencyKey, Version};

use super::Guards;
use crate::env::{Env, rt};
use crate::node::timing::{PROBE_LIMIT, REQUEST_DEADLINE, RETRY_PAUSE};
use crate::raft::checkpoints::{Checkpoints, Comparison, REQUESTED_BYTES_MAX};
use crate::raft::machine_health::{Halt, HaltCause};
use crate::raft::network::message::{Request, Response};
use crate::raft::results::Note;
use crate::raft::{NodeId, Peer};

/// Longest wait for the hashes of members that answer.
const HASH_LIMIT: Duration = Duration::from_secs(5);

/// The answer to [`Request::MachineReport`]. It has checkpoints only from format 6 on.
#[derive(Serialize, Deserialize)]
pub(in crate::node) struct Report {
    pub(super) halt: Option<Halt>,
    differs: bool,
    /// The last index that some program is known to have applied.
    pub(super) applied: u64,
    pub(super) checkpoints: Checkpoints,
    /// It follows the other fields without a tag, if it exists.
    #[serde(skip)]
    pub(in crate::node) readiness: Option<Readiness>,
}

/// A member's part in the next upgrade. It ends the member's report while its program supports a
/// version that is not active. Readers ignore further bytes, so fields can be appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::node) struct Readiness {
    pub(in crate::node) newest: Version,
    /// The time until the member's process has run long enough.
    pub(in crate::node) wait: Duration,
    /// The version of the machine that the member holds.
    pub(in crate::node) hold: Option<u32>,
    pub(in crate::node) has_fault: bool,
}

impl Report {
    fn encode(&self) -> Vec<u8> {
        match &self.readiness {
            Some(readiness) => codec::encode_versioned(&(self, readiness)),
            None => codec::encode_versioned(self),
        }
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut parts = Parts::of(bytes)?;
        let report = parts.take()?;
        Ok(if parts.is_empty() {
            report
        } else {
            Self { readiness: Some(parts.take()?), ..report }
        })
    }

    pub(super) const fn serves(&self) -> bool {
        self.halt.is_none() && !self.differs
    }
}

impl<E: Env> Guards<E> {
    fn report(&self) -> Report {
        let health = self.member.log.health();
        let (applied, faults) = (self.member.machine_applied(), health.faults().clone());
        Report {
            readiness: self.readiness(),
            halt: faults.halt,
            differs: faults.differs.is_some(),
            applied: applied.max(health.applied_before.load(Relaxed)),
            checkpoints: health.checkpoints.lock().clone(),
        }
    }

    pub(in crate::node) fn answer_report(&self) -> Response<E> {
        Response::Service(self.report().encode().into())
    }

    async fn ask_for_report(&self, node: NodeId, peer: &Peer, limit: Duration) -> Option<Report> {
        match self.member.network.control(node, peer).call(Request::MachineReport, limit).await {
            Ok(Response::Service(bytes)) => Report::decode(&bytes).ok(),
            _ => None,
        }
    }

    /// The reports of this node, and of those `others` that answer within `limit`.
    pub(in crate::node) async fn reports(
        &self,
        others: &[(NodeId, Peer)],
        limit: Duration,
    ) -> BTreeMap<NodeId, Report> {
        let asked = others.iter().map(async |(node, peer)| {
            Some((*node, self.ask_for_report(*node, peer, self.member.stretch(limit)).await?))
        });
        let answers = join_all(asked.collect::<Vec<_>>()).await.into_iter().flatten();
        let reports: BTreeMap<_, _> = answers.chain([(self.member.id(), self.report())]).collect();
        self.note_applied(reports.values().map(|it| it.applied).max().unwrap_or(0)).await;
        reports
    }

    /// Stores that a program has applied the entry at which this node has halted. The removal of that
    /// program's node must not allow a skip.
    async fn note_applied(&self, applied: u64) {
        let health = self.member.log.health();
        let halt = health.faults().halt.clone();
        if let Some(Halt { index, cause: HaltCause::Panic(_) }) = halt
            && index <= applied
            && self.member.is_guarded()
            && health.applied_before.fetch_max(index, Relaxed) < index
        {
            self.member.log.writer().note(Note::EntryResult(index, EntryResult::Incomparable));
            self.store_notes().await;
        }
    }

    /// The last index at which a majority in `reports` has this node's state.
    #[expect(clippy::redundant_closure_for_method_calls, reason = "the method has one lifetime")]
    fn agreed(&self, reports: &BTreeMap<NodeId, Report>) -> Option<u64> {
        self.judge(reports, |comparison, own| comparison.agreed(own))
    }

    /// Calls `judge` with the comparison of `reports`, and with this node's own results in them.
    fn judge<T>(
        &self,
        reports: &BTreeMap<NodeId, Report>,
        judge: impl FnOnce(&Comparison<'_>, &Checkpoints) -> T,
    ) -> T {
        let members = self.member.last_membership();
        let comparison = Comparison {
            members: reports
                .iter()
                .map(|(node, it)| (*node, (&it.checkpoints, it.differs)))
                .collect(),
            voters: members.membership().get_joint_config(),
        };
        judge(&comparison, &reports[&self.member.id()].checkpoints)
    }

    /// Compares this node with the others in `reports`. A node that `begins` to serve needs a
    /// majority against each member that contradicts it.
    pub(crate) async fn compare_results(&self, reports: &BTreeMap<NodeId, Report>, begins: bool) {
        let (health, own) = (self.member.log.health(), &reports[&self.member.id()].checkpoints);
        let before = health.faults().differs;
        let differs = self.judge(reports, |comparison, own| match before {
            Some(since) => before.filter(|_| !comparison.confirms(own, since)),
            None if begins => comparison.outvoted(own).or(comparison.contradicted(own)),
            None => comparison.outvoted(own),
        });
        let agreed = self.agreed(reports);
        let serving = reports.iter().filter(|(_, it)| !it.differs && differs.is_none());
        let dispute = serving.filter_map(|(node, it)| dispute(own, *node, &it.checkpoints)).min();
        let faulty = reports.iter().filter(|(_, it)| !it.serves()).map(|(node, _)| *node).collect();
        let has_difference = differs.is_some()
            || dispute.is_some()
            || reports.iter().any(|(node, it)| it.differs && *node != self.member.id());
        self.member.findings.note_faulty(faulty);
        let is_new = {
            let mut compared = self.compared.lock();
            compared.agreed = compared.agreed.max(agreed);
            compared.has_difference = has_difference;
            std::mem::replace(&mut compared.dispute, dispute.clone()).is_none()
        };
        if has_difference {
            self.difference.notify_one();
        }
        if let Some(dispute) = dispute.filter(|_| is_new) {
            health.alarm(&dispute);
        }
        if differs != before {
            self.member.log.writer().note(Note::Differs(differs));
            health.update(|faults| faults.differs = differs);
            if differs.is_none() {
                tracing::warn!("this node agrees with a majority again, and serves");
            }
            self.store_notes().await;
        }
    }

    /// The end of this node's report.
    fn readiness(&self) -> Option<Readiness> {
        let running = rt::now::<E>() - self.member.started;
        self.member.setup.floor()?;
        let newest = self.member.supported().newest;
        (!self.member.active_version().includes(newest)).then(|| Readiness {
            newest,
            wait: self.member.setup.options.upgrade_after.saturating_sub(running),
            hold: self.member.setup.held_version(),
            has_fault: self.has_machine_fault(),
        })
    }
}

/// A starting node compares its state with the other members before it serves.
///
/// The node may run another program than before, and its own notes lack the results of its last
/// second. So it catches up, and proposes a marked tick. Every member hashes its state there.
///
/// Until then, the node does no linearizable read, and as a leader takes no command and runs no
/// service. Stale reads must work without a majority, so they wait only for a while.
impl<E: Env> Guards<E> {
    pub(super) async fn compare_at_start(&self) -> Infallible {
        let member = &self.member;
        // The last process may have led with a wrong state, and ended before a comparison.
        if member.log.vote().is_some_and(|it| it.committed && it.leader_id.voted_for == member.id())
        {
            self.note_led(member.machine_applied());
        }
        while self.try_to_compare().await.is_none() {
            rt::sleep::<E>(RETRY_PAUSE).await;
        }
        member.is_compared.send_replace(true);
        std::future::pending().await
    }

    /// `None` if no leader has helped.
    async fn try_to_compare(&self) -> Option<()> {
        let member = &self.member;
        if member.is_member() && member.other_members().is_empty() {
            return Some(());
        }
        let limit = member.stretch(REQUEST_DEADLINE);
        let since = rt::timeout::<E, _>(limit, self.barrier.wait()).await??.applied()?.index;
        if !self.is_comparable() {
            return Some(());
        }
        let key = IdempotencyKey::new(COMPARISON_KEY.to_owned(), 0).ok();
        self.writes.submit(None, key, rt::now::<E>() + limit).await.ok()?;
        let mut reports = BTreeMap::new();
        member.timeout(HASH_LIMIT, self.collect_reports(since, &mut reports)).await;
        reports.insert(member.id(), self.report());
        self.compare_results(&reports, true).await;
        Some(())
    }

    /// Whether this process has called its machine, and all members can hash the result in time.
    fn is_comparable(&self) -> bool {
        let health = self.member.log.health();
        let bytes =
            health.state_bytes().max(self.member.setup.timings.snapshot_bytes.load(Relaxed));
        let faults = health.faults().clone();
        self.member.active_version().format >= Version::FORMAT_EVIDENCE
            && health.changed.load(Relaxed) > 0
            && bytes <= REQUESTED_BYTES_MAX
            && faults.halt.is_none()
            && faults.flaw.is_none()
    }

    /// Adds the reports of the members with a state from `since` on, until a majority agrees.
    async fn collect_reports(&self, since: u64, reports: &mut BTreeMap<NodeId, Report>) {
        let others = self.member.other_members();
        let asked = others.iter().map(|(node, peer)| self.report_since(since, *node, peer));
        let mut asked: FuturesUnordered<_> = asked.collect();
        while let Some(answer) = asked.next().await {
            reports.extend(answer.into_iter().chain([(self.member.id(), self.report())]));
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
            let report = self.ask_for_report(node, peer, self.member.stretch(PROBE_LIMIT)).await?;
            let common =
                self.member.log.health().checkpoints.lock().common_state(&report.checkpoints);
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

/// Describes the difference from `node`, for a node that continues to serve.
fn dispute(own: &Checkpoints, node: NodeId, other: &Checkpoints) -> Option<String> {
    if let Some(index) = own.conflict(other) {
        return Some(format!(
            "the state or an output differs from node {node}'s at index {index}, and both nodes serve; \
             look for different programs, and for a clock or a hash map's order in `apply`"
        ));
    }
    let (index, _) = own.common_state(other).filter(|(_, is_equal)| !is_equal)?;
    Some(format!(
        "the state's lists or texts have another order than node {node}'s at index {index}, and both \
         nodes serve; `apply` must not depend on the order of a `HashMap` or `HashSet`"
    ))
}
