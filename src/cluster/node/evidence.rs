//! Members report [evidence](yakt_base::machine::evidence) about themselves, and operators dismiss it.
//!
//! | the witness | reports | meanwhile |
//! |---|---|---|
//! | finds that it has another history: see `raft::guard` | before it exits | its directory gets no entries and no votes, and cannot join |
//! | has led, and then differs from a majority: see `guards` | until the state has its report | it does not serve |
//!
//! Every node names open evidence among its problems, also after the witness is replaced.

use std::time::Duration;

use futures_util::future::join_all;
use yakt_base::machine::Machine;
use yakt_base::machine::command::Label;
use yakt_base::machine::evidence::{Evidence, EvidenceChange, EvidenceKind};
use yakt_base::program_name::PROGRAM;

use super::member::Member;
use super::timing::{PERIODIC_PAUSE, REQUEST_DEADLINE, TICK_LIMIT};
use super::{Consistency, Node, NodeId, ProposeError, ReadError};
use crate::env::{Env, rt};
use crate::raft::network::message::{Request, Response};

/// A witness of a loss delays its exit for at most this long. Its return may have caused an election.
const REPORT_LIMIT: Duration = Duration::from_secs(5);

/// The reason why evidence was not dismissed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DismissError {
    #[error("node {0} has reported neither a loss nor a difference; see `{PROGRAM} health`")]
    Unknown(NodeId),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

impl<E: Env, M: Machine> Node<E, M> {
    /// Dismisses the evidence of `node`, or confirms that it is dismissed. Nothing is changed if it
    /// `only_validates`.
    pub(crate) async fn dismiss(
        &self,
        node: NodeId,
        only_validates: bool,
    ) -> Result<(), DismissError> {
        let deadline = rt::now::<E>() + REQUEST_DEADLINE;
        let image = self.read_any(Consistency::Linearizable, REQUEST_DEADLINE).await?;
        let known = image.state().evidence().clone();
        drop(image);
        if known.all().all(|it| it.node != node) {
            return Err(DismissError::Unknown(node));
        }
        let _request = self.parts.setup.take_request().ok_or(ReadError::Stopping)?;
        let writes = &self.started().ok_or(ReadError::Starting)?.writes;
        let open = known.open().filter(|it| it.node == node && !only_validates);
        let changes = open.map(|it| Label::Evidence(EvidenceChange::Dismiss(it)).encode());
        let changing = changes.map(|it| writes.change_library_state(it, deadline));
        futures_util::future::try_join_all(changing.collect::<Vec<_>>()).await?;
        Ok(())
    }
}

fn own_evidence<E: Env>(member: &Member<E>, kind: EvidenceKind, index: u64) -> Evidence {
    Evidence { kind, node: member.id(), directory: member.identity.directory, index }
}

/// Tells the cluster that this node has another history. Raft has stopped.
pub(super) async fn report_loss<E: Env>(member: &Member<E>) {
    let index = member.log.committed().map_or(0, |id| id.index);
    let evidence = own_evidence(member, EvidenceKind::Loss, index);
    let reporting = async {
        while !send_evidence(member, evidence).await {
            rt::sleep::<E>(PERIODIC_PAUSE).await;
        }
    };
    if member.timeout(REPORT_LIMIT, reporting).await.is_none() {
        tracing::warn!("the cluster has not stored this node's report of a loss");
    }
}

/// Tells the cluster that this node has led since it last agreed with a majority. It differs at
/// `index`.
pub(super) async fn report_differing_leader<E: Env>(member: &Member<E>, index: u64) {
    let evidence = own_evidence(member, EvidenceKind::DifferingLeader, index);

    let is_stored = member.images.borrow().state().evidence().all().any(|it| it == evidence);
    if !is_stored && member.stores_evidence() {
        send_evidence(member, evidence).await;
    }
}

/// Proposes `evidence` to every other member, because a witness may not know the leader. Returns
/// whether it is stored.
async fn send_evidence<E: Env>(member: &Member<E>, evidence: Evidence) -> bool {
    let command = Label::Evidence(EvidenceChange::Add(evidence)).encode();
    let calls = member.other_members().into_iter().map(|(node, peer)| {
        let request = Request::Propose { command: Some(command.clone()), key: None };
        let channel = member.network.control(node, &peer);
        async move { channel.call(request, channel.stretch(TICK_LIMIT)).await }
    });
    let answers = join_all(calls.collect::<Vec<_>>()).await;
    answers.iter().any(|answer| matches!(answer, Ok(Response::Applied(_))))
}

pub(super) fn open_evidence<E: Env>(member: &Member<E>) -> Vec<Evidence> {
    member.images.borrow().state().evidence().open().collect()
}

/// One sentence for each evidence that is not dismissed.
pub(super) fn evidence_problems<E: Env>(member: &Member<E>) -> Vec<String> {
    let describe = |Evidence { kind, node, index, .. }| match kind {
        EvidenceKind::Loss => format!(
            "the cluster may have lost acknowledged writes: node {node} has another history, up \
             to index {index}, so other nodes have returned to older copies of their \
             directories. Keep the directory of node {node}, which may be the only right one. \
             Stop all nodes and run `{PROGRAM} recover` on it, or accept the loss with \
             `{PROGRAM} dismiss --node {node}`"
        ),
        EvidenceKind::DifferingLeader => format!(
            "node {node} has led shortly before its state differed at index {index}, so clients \
             may have wrong results. {}. Then run `{PROGRAM} dismiss --node {node}`, unless you \
             have recovered",
            member.warning_of_difference().as_deref().unwrap_or("Correct these results")
        ),
    };
    open_evidence(member).into_iter().map(describe).collect()
}
