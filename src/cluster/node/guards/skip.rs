//! The leader appends the entry that skips another one. `raft::state_machine` applies it.

use openraft::RaftLogReader;
use yakt_base::machine::command::Label;
use yakt_base::machine::{Machine, Version};
use yakt_base::program_name::PROGRAM;

use super::Guards;
use crate::env::Env;
use crate::node::Node;
use crate::node::error::SkipError;
use crate::node::timing::{CHANGE_LIMIT, FITNESS_LIMIT};
use crate::node::writes::AttemptResult;
use crate::raft::network::message::Response;
use crate::raft::proposal_of;

impl<E: Env, M: Machine> Node<E, M> {
    /// Skips the log entry `index` on all nodes for good. Every member must answer, and its machine
    /// must have panicked at this entry. Works on every node. The entry of a restore or a recovery
    /// cannot be skipped.
    ///
    /// Prefer a corrected program. An earlier program may have acknowledged the entry without
    /// leaving a stored result.
    #[doc(hidden)]
    pub async fn skip_entry(&self, index: u64) -> Result<(), SkipError> {
        let _request = self.parts.setup.take_request().ok_or(SkipError::NoLeader)?;
        Box::pin(self.started().ok_or(SkipError::NoLeader)?.skip_entry(index)).await
    }

    /// Checks the conditions of [`skip_entry`](Self::skip_entry).
    pub(crate) async fn check_skip(&self, index: u64) -> Result<(), SkipError> {
        Box::pin(self.started().ok_or(SkipError::NoLeader)?.guards.check_skip(index))
            .await
            .map_err(SkipError::Refused)
    }
}

impl<E: Env> Guards<E> {
    pub(in crate::node) async fn check_skip(&self, index: u64) -> Result<(), String> {
        if !self.member.is_guarded() {
            return Err(format!(
                "a skip needs format {}; run `{PROGRAM} upgrade` first",
                Version::FORMAT_GUARDED
            ));
        }
        let others = self.member.other_members();
        let reports = self.reports(&others, FITNESS_LIMIT).await;
        if reports.values().all(|report| report.halt.is_none()) {
            return Err("no machine has panicked, so there is nothing to skip".to_owned());
        }
        for (node, report) in &reports {
            match report.halt.as_ref().map(|halt| halt.index) {
                Some(other) if other != index => {
                    return Err(format!("node {node} has halted at entry {other}, not at {index}"));
                }
                _ if report.applied >= index => {
                    return Err(format!(
                        "node {node} knows that a program has applied entry {index}, so clients may rely \
                         on it; start that program on all nodes"
                    ));
                }
                None => return Err(format!("node {node} has not reached entry {index} yet")),
                Some(_) => {}
            }
        }
        self.check_entry(index).await?;
        match others.iter().find(|(node, _)| !reports.contains_key(node)) {
            Some((node, _)) => Err(format!("node {node} does not answer; start it, or remove it")),
            None => Ok(()),
        }
    }

    /// Fails if the cluster cannot do without the entry `index`.
    async fn check_entry(&self, index: u64) -> Result<(), String> {
        let entries = self.member.log.clone().try_get_log_entries(index..=index).await;
        let entries = entries.map_err(|error| format!("entry {index} cannot be read: {error}"))?;
        let entry = entries.first().ok_or_else(|| format!("the log has no entry {index}"))?;
        match proposal_of(entry).and_then(|it| Label::of(it.command.as_deref()?)) {
            Some(Label::Resume { .. }) => Err(format!(
                "entry {index} completes a restore or a recovery; without it, ids and epochs could be \
                 issued twice, so start a corrected program"
            )),
            _ => Ok(()),
        }
    }

    /// Skips the entry `index` as the leader. The caller holds the turn of `MemberChanges`.
    pub(in crate::node) async fn skip_here(&self, index: u64) -> Response<E> {
        let term = self.member.term();
        // An earlier skip may still be in the log. After a tick, it is applied.
        if !self.member.leads()
            || self.writes.tick().await.is_none()
            || !self.changes.may_change_members().await
        {
            return Response::NotLeader(self.member.leader());
        }
        if let Err(reason) = self.check_skip(index).await {
            return Response::Refused(reason);
        }
        let skip = Some(Label::Skip { index }.encode());
        match self.writes.append(skip, None, Some(term), self.member.stretch(CHANGE_LIMIT)).await {
            AttemptResult::Applied(_) => Response::Done,
            AttemptResult::Unknown => Response::Unknown,
            AttemptResult::NotTaken | AttemptResult::Refused(_) => {
                Response::NotLeader(self.member.leader())
            }
        }
    }
}
