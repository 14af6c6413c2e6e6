//! Gives an election the time that the disks need.
//!
//! An election takes three syncs in a row: the candidate's vote, the voters' votes, and the
//! winner's leadership. openraft's timeouts are fixed, and short enough to detect a dead leader
//! quickly. On slow disks, they would end every election before its result. These rules prevent it:
//!
//! 1. A candidate waits for its votes, up to `VOTE_DEADLINE`: see `network::canvass`.
//! 2. A node that stores a vote neither stands nor grants a pre-vote. This continues for the time of
//!    two to three further syncs, or until the node knows the winner.
//!
//! Each node measures only its own disk. That suffices: if the winner needs a slow voter, then so
//! does every rival. On good disks, both rules end long before an election timeout.

use std::io;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::storage::RaftLogStorage;
use tokio::sync::watch;

use super::any_machine::Raft;
use super::candidacy::Candidacy;
use super::config::SYNC_PATIENCE;
use super::network::Network;
use super::network::message::Request;
use super::storage::LogStore;
use super::types::{Ballot, NodeId};
use crate::env::{Env, rt};

/// A node's part in elections.
pub(crate) struct Election<E: Env> {
    node: NodeId,
    raft: Raft<E>,
    candidacy: Candidacy<E>,
    network: Network<E>,
    phase: watch::Sender<Phase<rt::Instant<E>>>,
}

#[derive(Clone, Copy)]
enum Phase<I> {
    /// The node stores this ballot, or waits for its votes. Raft answers nothing meanwhile.
    Voting(Ballot),
    /// The node waits for the winner until this time.
    Voted(I),
}

impl<E: Env> Election<E> {
    pub(crate) fn new(
        node: NodeId,
        raft: Raft<E>,
        candidacy: Candidacy<E>,
        network: Network<E>,
    ) -> Self {
        let phase = watch::Sender::new(Phase::Voted(rt::now::<E>()));
        Self { node, raft, candidacy, network, phase }
    }

    /// Stores `vote` in `log`. A candidate also waits for its votes.
    pub(super) async fn vote(&self, vote: Ballot, log: &mut LogStore<E>) -> io::Result<()> {
        self.candidacy.hold();
        self.phase.send_replace(Phase::Voting(vote));
        log.save_vote(&vote).await?;
        let last = log.get_log_state().await?.last_log_id;
        let members = self.raft.server_metrics().borrow_watched().membership_config.clone();
        self.network.canvass(vote, last, &members).await;

        let sync = log.writer().pace().slowest().min(SYNC_PATIENCE);
        // The election timeouts of all voters have passed by the end, so chance must order them.
        let percent = 200 + u32::try_from(rt::random::<E>() % 100).unwrap_or(0);
        let pause = if vote.committed { Duration::ZERO } else { sync * percent / 100 };
        self.phase.send_replace(Phase::Voted(rt::now::<E>() + pause));
        let mut phase = self.phase.subscribe();
        self.candidacy.release_after(async move {
            rt::timeout::<E, _>(pause, phase.changed()).await;
        });
        Ok(())
    }

    /// Whether Raft has a newer ballot than the log, or waits for votes.
    pub(super) fn is_voting(&self) -> bool {
        matches!(*self.phase.borrow(), Phase::Voting(_))
    }

    /// Whether `request` may go to Raft. Otherwise it would disturb the election in progress.
    pub(super) fn admits(&self, request: &Request<E>) -> bool {
        match (request, *self.phase.borrow()) {
            (Request::PreVote(_), Phase::Voting(_)) => false,
            (Request::PreVote(_), Phase::Voted(until)) => rt::now::<E>() >= until,
            // Raft would refuse a rival too, but two candidates would wait for each other.
            (Request::Vote(request), Phase::Voting(own)) => request.vote >= own,
            (Request::TransferLeader(request), _) if *request.to_node_id() == self.node => {
                self.network.note_transfer(request.from_leader().leader_id.term.saturating_add(1));
                true
            }
            _ => true,
        }
    }
}
