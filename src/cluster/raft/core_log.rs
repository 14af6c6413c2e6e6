//! The log as openraft's core calls it.
//!
//! The core does nothing else during such a call: it sends no heartbeat, and its timeouts have no
//! effect. So a vote takes as long as its [`Election`] needs, and a leader's purge does not wait
//! for a slow disk.

use std::io;
use std::sync::{Arc, OnceLock, Weak};

use openraft::OptionalSend;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use tokio::sync::watch;

use super::config::PURGE_PATIENCE;
use super::network::election::Election;
use super::storage::LogStore;
use super::types::{Ballot, EntryId, LogEntry, NodeId, TypeConfig};
use crate::env::{Env, rt};

/// Passes openraft's calls to a [`LogStore`]. Clones share it.
#[derive(Clone)]
pub(crate) struct CoreLog<E: Env> {
    node: NodeId,
    log: LogStore<E>,
    /// Weak, because the election owns Raft, and Raft owns this log.
    election: Arc<OnceLock<Weak<Election<E>>>>,
    /// The error of a write that openraft did not wait for.
    failure: watch::Sender<Option<String>>,
}

impl<E: Env> CoreLog<E> {
    pub(crate) fn new(node: NodeId, log: LogStore<E>) -> Self {
        Self { node, log, election: Arc::default(), failure: watch::Sender::new(None) }
    }

    /// Lets `election` store all further votes.
    pub(crate) fn attach(&self, election: &Arc<Election<E>>) {
        self.election.get_or_init(|| Arc::downgrade(election));
    }

    /// Stops the node after an error of the disk.
    pub(crate) fn fail(&self, error: &io::Error) {
        self.failure.send_replace(Some(error.to_string()));
    }

    /// Waits for an error of the disk that openraft has not received.
    pub(crate) async fn failed(&self) -> String {
        let mut failure = self.failure.subscribe();
        let failed = failure.wait_for(Option::is_some).await;
        failed.ok().and_then(|reason| reason.clone()).unwrap_or_default()
    }
}

impl<E: Env> RaftLogStorage<TypeConfig<E>> for CoreLog<E> {
    type LogReader = LogStore<E>;

    async fn save_vote(&mut self, vote: &Ballot) -> io::Result<()> {
        match self.election.get().and_then(Weak::upgrade) {
            Some(election) => Box::pin(election.vote(*vote, &mut self.log)).await,
            None => self.log.save_vote(vote).await,
        }
    }

    // A leader's snapshot is already durable. If a crash undoes the purge, the log is only longer.
    async fn purge(&mut self, upto: EntryId) -> io::Result<()> {
        if self.log.vote().is_none_or(|vote| vote.leader_id.voted_for != self.node) {
            return self.log.purge(upto).await;
        }
        let (mut log, failure) = (self.log.clone(), self.failure.clone());
        let mut purging = Box::pin(async move { log.purge(upto).await });
        if let Some(result) = rt::timeout::<E, _>(PURGE_PATIENCE, purging.as_mut()).await {
            return result;
        }
        rt::detach::<E>(async move {
            if let Err(error) = purging.await {
                failure.send_replace(Some(error.to_string()));
            }
        });
        Ok(())
    }

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig<E>>> {
        self.log.get_log_state().await
    }

    async fn get_log_reader(&mut self) -> LogStore<E> {
        self.log.clone()
    }

    async fn save_committed(&mut self, committed: Option<EntryId>) -> io::Result<()> {
        self.log.save_committed(committed).await
    }

    async fn read_committed(&mut self) -> io::Result<Option<EntryId>> {
        self.log.read_committed().await
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig<E>>) -> io::Result<()>
    where
        I: IntoIterator<Item = LogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        self.log.append(entries, callback).await
    }

    async fn truncate_after(&mut self, last: Option<EntryId>) -> io::Result<()> {
        self.log.truncate_after(last).await
    }
}
