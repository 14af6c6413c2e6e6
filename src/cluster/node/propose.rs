//! Proposing commands.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use openraft::ServerState;
use openraft::errors::{ClientWriteError, RaftError};
use yakt_base::caught::catch_bug;
use yakt_base::codec::DecodeError;
use yakt_base::machine::command::{self, NoOutput, Unfit};
use yakt_base::machine::retries::EarlierAttempt;
use yakt_base::machine::{Applied, IdempotencyKey, Machine, Outcome, Proposal, Timestamp, Version};

use super::error::{ProposeError, ReadError};
use super::ledger::Excess;
use super::machine_type::MachineType;
use super::member::Member;
use super::read::Consistency;
use super::timing::{READ_ROUND_LIMIT, RETRY_PAUSE, TICK_LIMIT};
use super::warrant;
use crate::env::{Env, rt};
use crate::raft::network::CallError;
use crate::raft::network::message::{Request, Response};
use crate::raft::{SharedProposal, Term};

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

/// Encodes a command for a version of the machine.
pub(super) type Encoder<'a> = &'a (dyn Fn(u32) -> Result<Bytes, Unfit> + Sync);

/// Encodes a command for the log of a cluster whose machine has the version `active`.
fn encode<E: Env>(
    machine: &dyn MachineType<E>,
    command: Encoder<'_>,
    active: u32,
) -> Result<Bytes, ProposeError> {
    let command = command(active).map_err(|unfit| match unfit {
        Unfit::TooNew(needed) => ProposeError::TooNew { needed, active },
        Unfit::Unreadable(reason) => ProposeError::Invalid(reason),
    })?;
    machine.check(&command).map_err(ProposeError::Invalid)?;
    Ok(command)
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

impl<E: Env> Member<E> {
    /// The machine's output for a command that it has `applied`.
    pub(super) fn output<M: Machine>(&self, applied: &Applied) -> Result<M::Output, ProposeError> {
        let bytes = match &applied.outcome {
            Outcome::Output(bytes) => bytes,
            Outcome::KeyReused => return Err(ProposeError::KeyReused),
            Outcome::Ticked => return Err(ProposeError::Unknown),
        };
        let reason = match NoOutput::of(bytes) {
            Some(NoOutput::Skipped) => {
                return Err(ProposeError::Invalid("an operator has skipped it".to_owned()));
            }
            Some(NoOutput::Unreadable(reason)) => reason,
            None => match catch_bug(|| command::decode::<M, _>(bytes)) {
                Ok(Ok(output)) => return Ok(output),
                Ok(Err(DecodeError::Corrupt { reason })) | Err(reason) => {
                    format!("another program has written it ({reason})")
                }
                // The leader runs a newer release, and this release cannot read its output.
                Ok(Err(error)) => {
                    tracing::error!(%error, "the output of a command cannot be decoded");
                    return Err(ProposeError::Unknown);
                }
            },
        };
        self.note_incident("the output of an applied command was lost", &reason);
        Err(ProposeError::OutputLost(reason))
    }

    /// Encodes `command` in the form of the active version. Before it refuses a command as too new,
    /// it learns the version from the leader, because this node may lag behind.
    pub(super) async fn encode(
        &self,
        command: Encoder<'_>,
        deadline: rt::Instant<E>,
    ) -> Result<Bytes, ProposeError> {
        if let Some(floor) = self.missing_floor() {
            Box::pin(self.until_floor(floor, deadline)).await?;
        }
        match encode(&*self.setup.machine, command, self.active_version().machine) {
            Err(ProposeError::TooNew { .. }) => {}
            encoded => return encoded,
        }
        encode(&*self.setup.machine, command, self.current_version(deadline).await?.machine)
    }

    /// The active version, as the leader knows it.
    pub(super) async fn current_version(
        &self,
        deadline: rt::Instant<E>,
    ) -> Result<Version, ProposeError> {
        let left = deadline - rt::now::<E>().min(deadline);
        // A state with a recent time contains the first command of a new cluster.
        let read =
            Box::pin(self.read_at(Consistency::Linearizable, left, Timestamp::ZERO, &|_, _| true));
        let image = read.await.map_err(|_| ProposeError::NoLeader)?;
        Ok(image.state().active().version)
    }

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

    async fn attempt_until(
        &self,
        command: Option<Bytes>,
        mut key: Option<IdempotencyKey>,
        deadline: rt::Instant<E>,
    ) -> Result<Applied, ProposeError> {
        let age = key.as_mut().and_then(|key| key.retry_age.take());
        if let (Some(command), Some(key), Some(age)) = (&command, &key, age) {
            match Box::pin(self.earlier_attempt(command, key, age, deadline)).await? {
                EarlierAttempt::Answered(applied) => return Ok(applied),
                EarlierAttempt::Forgotten => return Err(ProposeError::KeyForgotten),
                EarlierAttempt::NotApplied => {}
            }
        }
        let mut error = ProposeError::NoLeader;
        loop {
            if !self.is_warranted(deadline - rt::now::<E>().min(deadline)).await {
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

    /// The fate of the attempts of the last `age` to apply `command`, as the leader knows it.
    async fn earlier_attempt(
        &self,
        command: &[u8],
        key: &IdempotencyKey,
        age: Duration,
        deadline: rt::Instant<E>,
    ) -> Result<EarlierAttempt, ProposeError> {
        let begun = rt::now::<E>();
        let left = deadline - begun.min(deadline);
        let read = self.read_at(Consistency::Linearizable, left, Timestamp::ZERO, &|_, _| true);
        let image = read.await.and_then(|it| self.shown(it)).map_err(|_| ProposeError::NoLeader)?;
        Ok(image.state().earlier_attempt(command, key, age + (rt::now::<E>() - begun)))
    }

    /// Moves cluster time forward. Returns the new stamp, or `None` if it is unknown.
    pub(super) async fn tick(&self) -> Option<Timestamp> {
        let member = self.clone();
        let round = move || {
            let member = member.clone();
            async move {
                let _permit = member.setup.proposal_permit().ok()?;
                let deadline = rt::now::<E>() + member.stretch(TICK_LIMIT);
                let applied = member.submit(None, None, deadline).await.ok()?;
                Some(applied.stamp)
            }
        };
        self.shared.ticks.join::<E, _>(round).await
    }

    /// Replicates a command that another node has forwarded, if this node leads.
    pub(super) async fn propose_here(
        &self,
        command: Option<Bytes>,
        key: Option<IdempotencyKey>,
        limit: Duration,
    ) -> Response<E> {
        let Some(_request) = self.setup.take_request() else { return Response::NotLeader(None) };
        if let Some(Err(reason)) = command.as_ref().map(|it| self.setup.machine.check(it)) {
            return Response::Refused(reason);
        }
        match self.write(command, key, None, limit).await {
            AttemptResult::Applied(applied) => Response::Applied(applied.into()),
            AttemptResult::NotTaken => Response::NotLeader(self.leader()),
            AttemptResult::Refused(ProposeError::QuotaExceeded { size, growth, quota }) => {
                Response::Refused(Excess { size, growth, quota }.to_reason())
            }
            AttemptResult::Refused(error) => Response::Refused(format!("{FAULT_PREFIX}{error}")),
            AttemptResult::Unknown => Response::Unknown,
        }
    }

    async fn attempt(
        &self,
        command: Option<&Bytes>,
        key: Option<&IdempotencyKey>,
        limit: Duration,
    ) -> AttemptResult {
        if command.is_some() && self.withholds() {
            return AttemptResult::Refused(ProposeError::MachineFault(
                ReadError::MachineFault.to_string(),
            ));
        }
        match self.leader() {
            None => AttemptResult::NotTaken,
            Some(leader) if leader == self.id() => {
                self.write(command.cloned(), key.cloned(), None, limit).await
            }
            // If a leader is silent for longer than an election takes, it has failed or cannot
            // reach this node. A request to it would probably end with an unknown outcome.
            Some(_) if !self.knows_live_leader() => AttemptResult::NotTaken,
            Some(leader) => {
                let request = Request::Propose { command: command.cloned(), key: key.cloned() };
                match self.ask_leader(leader, request, limit).await {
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

    /// Asks the voters for their clock readings if this leader lacks them, for example before its
    /// first command (see `clock`). Returns false if that fails.
    async fn learn_clocks(&self) -> bool {
        if self.knows_clocks() {
            return true;
        }
        let member = self.clone();
        let round = move || {
            let member = member.clone();
            async move {
                // This round may serve callers that arrived during the previous one. The clocks may
                // then be known already.
                member.knows_clocks()
                    || member.prove_leadership(member.stretch(READ_ROUND_LIMIT)).await.is_some()
            }
        };
        self.shared.survey.join::<E, _>(round).await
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
        let began = rt::now::<E>();
        let _under_way = self.shared.gathering.join::<E>().await;
        if self.has_no_command() {
            let begun = rt::timeout::<E, _>(limit, Box::pin(self.begin_at_newest())).await;
            if begun != Some(true) {
                return AttemptResult::NotTaken;
            }
        }
        let is_command = command.is_some();
        if is_command && (self.withholds() || self.missing_floor().is_some()) {
            return AttemptResult::NotTaken;
        }
        if command.as_deref().is_some_and(|it| !self.is_compared() || self.is_early_evidence(it)) {
            return AttemptResult::NotTaken;
        }
        if is_command && let Err(error) = self.check_log_room() {
            return AttemptResult::Refused(error);
        }
        match self.append(command, key, term, limit.saturating_sub(rt::now::<E>() - began)).await {
            AttemptResult::Applied(_)
                if is_command && self.log.health().faults().differs.is_some() =>
            {
                AttemptResult::Unknown
            }
            result => result,
        }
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
        // the leader. But its Raft never answers writes. (Found by simulation: swarm, seed
        // 8400001188.)
        if self.roles.latest().state != ServerState::Leader {
            return AttemptResult::NotTaken;
        }
        let began = rt::now::<E>();
        if !rt::timeout::<E, _>(limit, self.learn_clocks()).await.unwrap_or_default() {
            return AttemptResult::NotTaken;
        }
        if term.is_some_and(|term| term != self.term()) {
            return AttemptResult::NotTaken;
        }
        let mut proposal = Proposal { clock: self.cluster_time(), key, command };
        let ticket = match self.reserve(&mut proposal, began + limit).await {
            Ok(ticket) => ticket,
            Err(excess) => {
                return excess
                    .map_or(AttemptResult::NotTaken, |it| AttemptResult::Refused(it.into()));
            }
        };
        if !warrant::permits() {
            self.shared.ledger.lock().cancel(ticket);
            return AttemptResult::NotTaken;
        }
        let write = self.raft.client_write(SharedProposal(proposal.into()));
        let appended = rt::now::<E>();
        match rt::timeout::<E, _>(limit.saturating_sub(appended - began), write).await {
            Some(Ok(response)) => {
                self.setup.timings.commit.record(rt::now::<E>() - appended);
                self.shared.ledger.lock().settle(ticket);
                response.data.0.map_or(AttemptResult::Unknown, AttemptResult::Applied)
            }
            // openraft refused the command before it entered the log.
            Some(Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_)))) => {
                self.shared.ledger.lock().cancel(ticket);
                AttemptResult::NotTaken
            }
            Some(Err(_)) | None => AttemptResult::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};
    use yakt_base::machine::COMMAND_BYTES_MAX;
    use yakt_base::machine::command::encode_command;

    use super::*;
    use crate::fixture::Lines;

    fn encode<M: Machine>(command: &M::Command, active: u32) -> Result<Bytes, ProposeError> {
        let machine = crate::node::TypeOf::<M>::default();
        super::encode::<crate::env::TokioEnv>(
            &machine,
            &|active| encode_command::<M>(command, active),
            active,
        )
    }

    #[derive(Clone, Default, Serialize, Deserialize)]
    struct Names;

    /// Postcard can write an untagged type, but not read it, because that needs a self-describing
    /// format.
    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Name {
        Number(u8),
        Text(String),
    }

    impl Machine for Names {
        type Command = Name;
        type Output = ();

        fn apply(&mut self, _now: Timestamp, _name: &Name) {}
    }

    #[test]
    fn a_command_that_would_stop_the_nodes_is_refused() {
        encode::<Lines>(&"name".to_owned(), 1).unwrap();
        for name in [Name::Number(1), Name::Text("name".into())] {
            encode::<Names>(&name, 1).unwrap_err();
        }
    }

    #[test]
    fn a_command_that_fits_into_no_message_is_refused() {
        encode::<Lines>(&"n".repeat(COMMAND_BYTES_MAX - 4), 1).unwrap();
        encode::<Lines>(&"n".repeat(COMMAND_BYTES_MAX), 1).unwrap_err();
    }
}
