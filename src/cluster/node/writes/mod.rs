//! Takes an encoded command, or a tick, to the leader and into its log.
//!
//! Any node submits a command, and repeats attempts as long as that is safe. The leader lets it
//! join a group (`gathering`), reserves room for it (`quota`, `ledger`), and passes it to Raft.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use openraft::ServerState;
use openraft::errors::{ClientWriteError, RaftError};
use parking_lot::Mutex;
use yakt_base::machine::command::Label;
use yakt_base::machine::{Applied, IdempotencyKey, Proposal, Timestamp, Version};

use self::gathering::Gathering;
use self::ledger::{Excess, Ledger};
use super::barrier::ReadBarrier;
use super::coalesce::Coalesce;
use super::error::{ProposeError, ReadError};
use super::leadership::Leadership;
use super::member::{AnyImageRef, Member};
use super::timing::{CHANGE_LIMIT, RETRY_PAUSE, TICK_LIMIT};
use super::warrant;
use crate::env::{Env, rt};
use crate::raft::network::CallError;
use crate::raft::network::message::{Request, Response};
use crate::raft::{SharedProposal, Term};

mod gathering;
mod ledger;
mod quota;

pub(super) use quota::LOG_BYTES_MAX;

/// The start of the refusal of a leader whose machine has a fault.
const FAULT_PREFIX: &str = "machine fault: ";

/// The start of the refusal of a leader that cannot decode a command, in every release.
const UNREADABLE_PREFIX: &str = "corrupt data: ";

/// The result of one attempt to propose a command.
pub(super) enum AttemptResult {
    Applied(Applied),
    /// The command was not applied, and will not be: another attempt is safe.
    NotTaken,
    /// The leader refused the command before it entered the log.
    Refused(ProposeError),
    Unknown,
}

subject! {
    /// The writes that are under way on this node.
    struct Writes(member: Member, leadership: Leadership, barrier: ReadBarrier) {
        ticks: Coalesce<Option<Timestamp>>,
        gathering: Gathering,
        /// The size of the state, and the growth that this leader has accepted.
        ledger: Mutex<Ledger>,
        /// Held by a founder while it commits the first command, so that waiting requests share it.
        founding: tokio::sync::Mutex<()>,
    }
}

impl<E: Env> Writes<E> {
    /// Replicates an encoded command, or a tick (an entry that only advances cluster time) if
    /// `command` is `None`. Repeats attempts until `deadline`, as long as that is safe.
    pub(super) fn submit(
        &self,
        command: Option<Bytes>,
        key: Option<IdempotencyKey>,
        deadline: rt::Instant<E>,
    ) -> BoxFuture<'_, Result<Applied, ProposeError>> {
        Box::pin(self.attempt_until(command, key, deadline))
    }

    /// Like [`submit`](Self::submit), for a caller whose own future is boxed.
    pub(super) async fn attempt_until(
        &self,
        command: Option<Bytes>,
        key: Option<IdempotencyKey>,
        deadline: rt::Instant<E>,
    ) -> Result<Applied, ProposeError> {
        let mut error = ProposeError::NoLeader;
        loop {
            if !self.barrier.is_warranted(deadline - rt::now::<E>().min(deadline)).await {
                return Err(error);
            }
            let left = deadline - rt::now::<E>().min(deadline);
            if left.is_zero() {
                return Err(error);
            }
            match self.attempt(command.as_ref(), key.as_ref(), left).await {
                AttemptResult::Applied(applied) => return Ok(applied),
                // An earlier attempt may still reach the leader, when there is room again.
                AttemptResult::Refused(_) if error == ProposeError::Unknown => return Err(error),
                AttemptResult::Refused(error) => return Err(error),
                AttemptResult::NotTaken => {}
                AttemptResult::Unknown if key.is_some() => error = ProposeError::Unknown,
                AttemptResult::Unknown => return Err(ProposeError::Unknown),
            }
            rt::sleep::<E>(RETRY_PAUSE.min(left)).await;
        }
    }

    async fn attempt(
        &self,
        command: Option<&Bytes>,
        key: Option<&IdempotencyKey>,
        limit: Duration,
    ) -> AttemptResult {
        if command.is_some() && self.member.withholds() {
            return AttemptResult::Refused(ProposeError::MachineFault(
                ReadError::MachineFault.to_string(),
            ));
        }
        match self.member.leader() {
            None => AttemptResult::NotTaken,
            Some(leader) if leader == self.member.id() => {
                self.write(command.cloned(), key.cloned(), None, limit).await
            }
            // If a leader is silent for longer than an election takes, it has failed or cannot
            // reach this node. A request to it would probably end with an unknown outcome.
            Some(_) if !self.member.knows_live_leader() => AttemptResult::NotTaken,
            Some(leader) => {
                let request = Request::Propose { command: command.cloned(), key: key.cloned() };
                match self.member.ask_leader(leader, request, limit).await {
                    Ok(Response::Applied(applied)) => AttemptResult::Applied((*applied).clone()),
                    Ok(Response::Refused(reason)) => {
                        refusal(&reason).map_or(AttemptResult::NotTaken, AttemptResult::Refused)
                    }
                    Ok(Response::NotLeader(_) | Response::Unavailable(_))
                    | Err(CallError::NotSent(_)) => AttemptResult::NotTaken,
                    Ok(_) | Err(CallError::Lost(_) | CallError::Timeout) => AttemptResult::Unknown,
                }
            }
        }
    }

    /// Moves cluster time forward. Returns the new stamp, or `None` if it is unknown.
    pub(super) async fn tick(self: &Arc<Self>) -> Option<Timestamp> {
        let writes = Arc::clone(self);
        let round = move || {
            let writes = writes.clone();
            async move {
                let _permit = writes.member.setup.proposal_permit().ok()?;
                let deadline = rt::now::<E>() + writes.member.stretch(TICK_LIMIT);
                let applied = writes.submit(None, None, deadline).await.ok()?;
                Some(applied.stamp)
            }
        };
        self.ticks.join::<E, _>(round).await
    }

    /// Proposes a `command` of the library that can be repeated. Returns the state afterwards.
    pub(super) async fn change_library_state(
        &self,
        command: Bytes,
        deadline: rt::Instant<E>,
    ) -> Result<AnyImageRef<E>, ProposeError> {
        // A key allows retries. The state does not remember it, because the change can be repeated.
        let key = IdempotencyKey::new("token".to_owned(), 0).ok();
        let stamp = self.submit(Some(command), key, deadline).await?.stamp;
        let applied = self.member.wait_for(|image| image.state().last_stamp() >= stamp);
        let image = rt::timeout::<E, _>(deadline - rt::now::<E>().min(deadline), applied).await;
        image.flatten().ok_or(ProposeError::Unknown)
    }

    /// Replicates a command that another node has forwarded, if this node leads.
    pub(super) async fn propose_here(
        &self,
        command: Option<Bytes>,
        key: Option<IdempotencyKey>,
        limit: Duration,
    ) -> Response<E> {
        let member = &self.member;
        let Some(_request) = member.setup.take_request() else { return Response::NotLeader(None) };
        if let Some(Err(reason)) = command.as_ref().map(|it| member.setup.machine.check(it)) {
            return Response::Refused(reason);
        }
        match self.write(command, key, None, limit).await {
            AttemptResult::Applied(applied) => Response::Applied(applied.into()),
            AttemptResult::NotTaken => Response::NotLeader(member.leader()),
            AttemptResult::Refused(ProposeError::QuotaExceeded { size, growth, quota }) => {
                Response::Refused(Excess { size, growth, quota }.to_reason())
            }
            AttemptResult::Refused(error) => Response::Refused(format!("{FAULT_PREFIX}{error}")),
            AttemptResult::Unknown => Response::Unknown,
        }
    }

    /// Replicates a command, if this node leads. If `term` is given, the node must lead in that
    /// term.
    pub(super) async fn write(
        &self,
        command: Option<Bytes>,
        key: Option<IdempotencyKey>,
        term: Option<Term>,
        limit: Duration,
    ) -> AttemptResult {
        let member = &self.member;
        let began = rt::now::<E>();
        let _under_way = self.gathering.join::<E>().await;
        if member.has_no_command() {
            let begun = rt::timeout::<E, _>(limit, Box::pin(self.begin_at_newest())).await;
            if begun != Some(true) {
                return AttemptResult::NotTaken;
            }
        }
        let is_command = command.is_some();
        if is_command && (member.withholds() || member.missing_floor().is_some()) {
            return AttemptResult::NotTaken;
        }
        if command.as_deref().is_some_and(|it| !member.is_compared() || self.is_early_evidence(it))
        {
            return AttemptResult::NotTaken;
        }
        if is_command && let Err(error) = self.check_log_room() {
            return AttemptResult::Refused(error);
        }
        match self.append(command, key, term, limit.saturating_sub(rt::now::<E>() - began)).await {
            AttemptResult::Applied(_)
                if is_command && member.log.health().faults().differs.is_some() =>
            {
                AttemptResult::Unknown
            }
            result => result,
        }
    }

    /// Whether `command` has evidence, although the active format has none. The cluster may have
    /// returned to a time before its upgrade.
    fn is_early_evidence(&self, command: &[u8]) -> bool {
        matches!(Label::of(command), Some(Label::Evidence(_))) && !self.member.stores_evidence()
    }

    /// Like [`write`](Self::write), but also as the first command of a new cluster.
    pub(super) async fn append(
        &self,
        command: Option<Bytes>,
        key: Option<IdempotencyKey>,
        term: Option<Term>,
        limit: Duration,
    ) -> AttemptResult {
        // After completing its own removal and restarting, a former leader still reports itself as
        // the leader. But its Raft never answers writes.
        if self.member.roles.latest().state != ServerState::Leader {
            return AttemptResult::NotTaken;
        }
        let began = rt::now::<E>();
        if !rt::timeout::<E, _>(limit, self.leadership.learn_clocks()).await.unwrap_or_default() {
            return AttemptResult::NotTaken;
        }
        if term.is_some_and(|term| term != self.member.term()) {
            return AttemptResult::NotTaken;
        }
        let mut proposal = Proposal { clock: self.leadership.cluster_time(), key, command };
        let ticket = match self.reserve(&mut proposal, began + limit).await {
            Ok(ticket) => ticket,
            Err(excess) => {
                return excess
                    .map_or(AttemptResult::NotTaken, |it| AttemptResult::Refused(it.into()));
            }
        };
        if !warrant::permits() {
            self.ledger.lock().cancel(ticket);
            return AttemptResult::NotTaken;
        }
        let write = self.member.raft.client_write(SharedProposal(proposal.into()));
        let appended = rt::now::<E>();
        match rt::timeout::<E, _>(limit.saturating_sub(appended - began), write).await {
            Some(Ok(response)) => {
                self.member.setup.timings.commit.record(rt::now::<E>() - appended);
                self.ledger.lock().settle(ticket);
                response.data.0.map_or(AttemptResult::Unknown, AttemptResult::Applied)
            }
            // openraft refused the command before it entered the log.
            Some(Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_)))) => {
                self.ledger.lock().cancel(ticket);
                AttemptResult::NotTaken
            }
            Some(Err(_)) | None => AttemptResult::Unknown,
        }
    }

    /// Makes the newest version, or a held one, the first command of a new cluster. Returns false if
    /// other entries must still wait for that.
    pub(super) async fn begin_at_newest(&self) -> bool {
        let member = &self.member;
        let newest = member.setup.first_version();
        if !member.has_no_command() || !member.identity.founder || newest == Version::FIRST {
            return true;
        }
        let term = member.term();
        let Some(image) = self.barrier.wait().await else { return false };
        // An older program may have founded the cluster.
        let is_alone = image.membership().membership().nodes().count() == 1;
        if !is_alone || image.state().position().is_some() {
            return true;
        }
        let _founding = self.founding.lock().await;
        !member.has_no_command()
            || matches!(self.append_activation(newest, term).await, AttemptResult::Applied(_))
    }

    /// Appends the entry that activates `version`, if this node leads in `term`. The leader of a
    /// later term may have admitted other members.
    pub(super) async fn append_activation(&self, version: Version, term: Term) -> AttemptResult {
        let member = &self.member;
        let founding = member.setup.options.permanent_id.filter(|_| member.has_no_command());
        let label =
            Label::Activate { version, permanent_id: founding.unwrap_or(member.identity.cluster) };
        self.append(Some(label.encode()), None, Some(term), member.stretch(CHANGE_LIMIT)).await
    }
}

/// The error for a leader's refusal. `None` if another attempt may succeed.
fn refusal(reason: &str) -> Option<ProposeError> {
    let fault =
        reason.strip_prefix(FAULT_PREFIX).map(|it| ProposeError::MachineFault(it.to_owned()));
    let unknown = reason
        .strip_prefix(UNREADABLE_PREFIX)
        .map(|it| ProposeError::UnknownToLeader(it.to_owned()));
    Excess::from_reason(reason).map(Into::into).or(fault).or(unknown)
}
