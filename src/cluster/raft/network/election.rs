//! Gives an election the time that the disks need.
//!
//! An election takes three syncs in a row: the candidate's vote, the voters' votes, and the
//! winner's leadership. openraft's timeouts are fixed, and short enough to detect a dead leader
//! quickly. On slow disks, they would end every election before its result. These rules prevent it:
//!
//! 1. A candidate waits for its votes, up to `VOTE_DEADLINE`: see `canvass`.
//! 2. A node that stores a vote neither stands nor grants a pre-vote. This continues for the time of
//!    two to three further syncs, or until the node knows the winner.
//! 3. If a sync takes longer than a heartbeat interval, the node pauses once more when it knows the
//!    winner. Heartbeats wait for the sync of the winner's first entry, and can fill their queue.
//!    Raft then gets no further ones, and would take the winner for dead.
//!
//! Each node measures only its own disk. That suffices: if the winner needs a slow voter, then so
//! does every rival. On good disks, these rules end long before an election timeout.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::storage::RaftLogStorage;
use tokio::sync::watch;

use super::canvass::Canvass;
use super::message::{Request, Response};
use super::peers::Network;
use crate::env::{Env, rt};
use crate::raft::any_machine::Raft;
use crate::raft::candidacy::Candidacy;
use crate::raft::config::{SYNC_PATIENCE, VOTE_DEADLINE};
use crate::raft::storage::LogStore;
use crate::raft::types::{Ballot, EntryId, Membership, NodeId};
use crate::raft::wire;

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
    pub(crate) async fn vote(&self, vote: Ballot, log: &mut LogStore<E>) -> io::Result<()> {
        self.candidacy.hold();
        self.phase.send_replace(Phase::Voting(vote));
        log.save_vote(&vote).await?;
        let last = log.get_log_state().await?.last_log_id;
        let members = self.raft.server_metrics().borrow_watched().membership_config.clone();
        self.canvass(vote, last, &members).await;

        let sync = log.writer().pace().slowest().min(SYNC_PATIENCE);
        // The election timeouts of all voters have passed by the end, so chance must order them.
        let percent = 200 + u32::try_from(rt::random::<E>() % 100).unwrap_or(0);
        let heartbeat = Duration::from_millis(self.raft.config().heartbeat_interval);
        let pauses = !vote.committed || sync > heartbeat;
        let pause = if pauses { sync * percent / 100 } else { Duration::ZERO };
        self.phase.send_replace(Phase::Voted(rt::now::<E>() + pause));
        let mut phase = self.phase.subscribe();
        self.candidacy.release_after(async move {
            rt::timeout::<E, _>(pause, phase.changed()).await;
        });
        Ok(())
    }

    /// Asks the voters of `members` for their votes, if this node stands with the stored ballot
    /// `vote`. Returns when the election is decided, or after [`VOTE_DEADLINE`].
    ///
    /// It does not wait for a voter that missed the pre-vote. Otherwise the dead leader would delay
    /// the next election after each split vote.
    async fn canvass(&self, vote: Ballot, last: Option<EntryId>, members: &Membership) {
        let members = members.membership();
        let stands = |term| {
            !vote.committed && (term, self.node) == (vote.leader_id.term, vote.leader_id.voted_for)
        };
        let prepared = std::mem::replace(&mut *self.network.canvass.lock(), Canvass::None);
        let (mut hoped, is_handover) = match prepared {
            Canvass::PreVote(term, alive) if stands(term) => (alive, false),
            Canvass::Transfer(term) if stands(term) => (members.voter_ids().collect(), true),
            _ => return,
        };
        let (mut answers, mut pending) = (BTreeMap::new(), FuturesUnordered::new());
        for voter in members.voter_ids().filter(|voter| *voter != self.node) {
            let Some(peer) = members.get_node(&voter) else { continue };
            let channel = self.network.control(voter, peer);
            let request = wire::vote_request(vote, last, is_handover);
            let limit = channel.stretch(VOTE_DEADLINE);
            let call = async move {
                match channel.call(Request::Vote(request), limit).await {
                    Ok(Response::Vote(response)) => Ok(response),
                    Ok(other) => Err(other.to_string()),
                    Err(error) => Err(error.to_string()),
                }
            };
            let answer = call.boxed().shared();
            answers.insert(peer.directory, answer.clone());
            pending.push(answer.map(move |it| (voter, it.is_ok_and(|it| it.vote_granted))));
        }
        *self.network.canvass.lock() = Canvass::Sent((vote, last), answers);

        let is_majority = |voters: &BTreeSet<NodeId>| {
            let mut configs = members.get_joint_config().iter();
            configs.all(|config| 2 * config.intersection(voters).count() > config.len())
        };
        let mut granted = BTreeSet::from([self.node]);
        hoped.insert(self.node);
        let decided = async {
            while !is_majority(&granted) && is_majority(&(&hoped | &granted)) {
                match pending.next().await {
                    Some((voter, true)) => granted.insert(voter),
                    Some((voter, false)) => hoped.remove(&voter),
                    None => return,
                };
            }
        };
        rt::timeout::<E, _>(VOTE_DEADLINE, decided).await;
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
                let term = request.from_leader().leader_id.term.saturating_add(1);
                *self.network.canvass.lock() = Canvass::Transfer(term);
                true
            }
            _ => true,
        }
    }
}
