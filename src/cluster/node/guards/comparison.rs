//! Each member asks the others for their [checkpoints](crate::raft::checkpoints), and judges only
//! itself. The leader has no special part, because it may be the node that differs.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use yakt_base::codec::{self, DecodeError, Parts};
use yakt_base::machine::{EntryResult, Version};

use crate::env::Env;
use crate::node::member::Member;
use crate::node::outlook::Readiness;
use crate::raft::checkpoints::{Checkpoints, Comparison};
use crate::raft::machine_health::{Halt, HaltCause};
use crate::raft::network::message::{Request, Response};
use crate::raft::results::Note;
use crate::raft::{NodeId, Peer};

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

impl<E: Env> Member<E> {
    pub(super) fn report(&self) -> Report {
        let health = self.log.health();
        let (applied, faults) = (self.machine_applied(), health.faults().clone());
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

    pub(in crate::node) fn is_guarded(&self) -> bool {
        self.active_version().format >= Version::FORMAT_GUARDED
    }

    pub(super) async fn ask_for_report(
        &self,
        node: NodeId,
        peer: &Peer,
        limit: Duration,
    ) -> Option<Report> {
        match self.network.control(node, peer).call(Request::MachineReport, limit).await {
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
            Some((*node, self.ask_for_report(*node, peer, self.stretch(limit)).await?))
        });
        let answers = join_all(asked.collect::<Vec<_>>()).await.into_iter().flatten();
        let reports: BTreeMap<_, _> = answers.chain([(self.id(), self.report())]).collect();
        self.note_applied(reports.values().map(|it| it.applied).max().unwrap_or(0)).await;
        reports
    }

    /// Stores that a program has applied the entry at which this node has halted. The removal of that
    /// program's node must not allow a skip.
    async fn note_applied(&self, applied: u64) {
        let health = self.log.health();
        let halt = health.faults().halt.clone();
        if let Some(Halt { index, cause: HaltCause::Panic(_) }) = halt
            && index <= applied
            && self.is_guarded()
            && health.applied_before.fetch_max(index, Relaxed) < index
        {
            self.log.writer().note(Note::EntryResult(index, EntryResult::Incomparable));
            self.store_notes().await;
        }
    }

    /// The last index at which a majority in `reports` has this node's state.
    #[expect(clippy::redundant_closure_for_method_calls, reason = "the method has one lifetime")]
    pub(super) fn agreed(&self, reports: &BTreeMap<NodeId, Report>) -> Option<u64> {
        self.judge(reports, |comparison, own| comparison.agreed(own))
    }

    /// Calls `judge` with the comparison of `reports`, and with this node's own results in them.
    fn judge<T>(
        &self,
        reports: &BTreeMap<NodeId, Report>,
        judge: impl FnOnce(&Comparison<'_>, &Checkpoints) -> T,
    ) -> T {
        let members = self.last_membership();
        let comparison = Comparison {
            members: reports
                .iter()
                .map(|(node, it)| (*node, (&it.checkpoints, it.differs)))
                .collect(),
            voters: members.membership().get_joint_config(),
        };
        judge(&comparison, &reports[&self.id()].checkpoints)
    }

    /// Compares this node with the others in `reports`. A node that `begins` to serve needs a
    /// majority against each member that contradicts it.
    pub(in crate::node) async fn compare_results(
        &self,
        reports: &BTreeMap<NodeId, Report>,
        begins: bool,
    ) {
        let (health, own) = (self.log.health(), &reports[&self.id()].checkpoints);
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
            || reports.iter().any(|(node, it)| it.differs && *node != self.id());
        let is_new = {
            let mut findings = self.shared.findings.lock();
            (findings.agreed, findings.has_difference) =
                (findings.agreed.max(agreed), has_difference);
            findings.note_compared(dispute.clone(), faulty)
        };
        if has_difference {
            self.shared.difference.notify_one();
        }
        if let Some(dispute) = dispute.filter(|_| is_new) {
            health.alarm(&dispute);
        }
        if differs != before {
            self.log.writer().note(Note::Differs(differs));
            health.update(|faults| faults.differs = differs);
            if differs.is_none() {
                tracing::warn!("this node agrees with a majority again, and serves");
            }
            self.store_notes().await;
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
