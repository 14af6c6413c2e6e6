//! A node asks to join its cluster.
//!
//! A new node first asks any member for the id of its cluster, records the id, and starts with an
//! empty log (see `ensemble`). Then it asks to join until it is a voter. The request is idempotent,
//! so the node can repeat it if the leader dies before answering.
//!
//! Two other kinds of nodes also ask: a member that restarts with new addresses, and a node that
//! was removed while it was down. The removed node keeps its log, and becomes a member again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use yakt_base::machine::UnsupportedVersion;

use super::OwnMembership;
use super::admission::{Applicant, is_voter};
use super::answers::{Answers, describe};
use crate::env::{Env, rt};
use crate::node::error::RunError;
use crate::node::status::is_non_voter;
use crate::node::timing::{CALL_LIMIT, JOIN_LIMIT, RETRY_PAUSE};
use crate::raft::network::client::Channel;
use crate::raft::network::message::{NonVoterRequest, Response};
use crate::raft::{Breach, Incompatible, Peer};

/// Pause between two attempts to join.
pub(super) const JOIN_PAUSE: Duration = Duration::from_millis(100);

/// A leader hands over after this many consecutive failures to commit its own new address.
/// Followers call the committed address, so they cannot forward requests to a leader that moved.
const MOVE_ATTEMPTS_MAX: u32 = 3;

impl<E: Env> OwnMembership<E> {
    /// Asks to join until this node is a voter or a lasting non-voter under its present addresses.
    ///
    /// The log of a node does not prove that it is still a member: it may have been removed since
    /// the last entry. A leader calls its members soon after they start. If no leader calls, the
    /// node must ask to join.
    ///
    /// # Errors
    ///
    /// [`RunError::Refused`] when the request will never be granted.
    pub(super) async fn join(&self) -> Result<(), RunError> {
        let peer = self.member.own_peer();
        if self.is_member_as(&peer) {
            let called = async {
                while !self.member.knows_live_leader() {
                    rt::sleep::<E>(RETRY_PAUSE).await;
                }
            };
            let _ = self.member.timeout(CALL_LIMIT, called).await;
        }
        let declines_vote = self.declines_vote(&peer);
        let applicant = Applicant { node: self.member.id(), peer: peer.clone(), declines_vote };
        let (mut answers, mut failed_moves) = (Answers::<E>::new(), 0);
        // One connection to each address, for all attempts.
        let mut channels: BTreeMap<String, Channel<E>> = BTreeMap::new();
        loop {
            if self.is_member_as(&peer) && self.member.knows_live_leader() {
                return Ok(());
            }
            if self.member.leads() {
                // This leader has moved, and no other node can commit its address.
                match self.changes.admit_here(applicant.clone()).await {
                    Response::Joined => {}
                    Response::Refused(reason) => return Err(RunError::Refused(reason)),
                    answer => {
                        answers.note("this node", describe(answer));
                        failed_moves += 1;
                        if failed_moves >= MOVE_ATTEMPTS_MAX {
                            self.leadership.hand_over().await;
                        }
                    }
                }
            } else {
                failed_moves = 0;
            }
            for addr in self.member_addrs() {
                let channel = channels
                    .entry(addr.clone())
                    .or_insert_with(|| self.member.channel(addr.clone(), None));
                let request = applicant.request(false);
                let read = NonVoterRequest::answer_reader(&request);
                match channel.call(request, channel.stretch(JOIN_LIMIT)).await.map(read) {
                    Ok(Response::Joined) => return Ok(()),
                    Ok(Response::Refused(reason)) => return Err(RunError::Refused(reason)),
                    Ok(Response::OtherHistory(_)) => return Err(Breach::Reported.into()),
                    Ok(Response::Unsupported(found)) => {
                        let refusal =
                            UnsupportedVersion { found, supported: self.member.supported() };
                        return Err(Incompatible::from(refusal).into());
                    }
                    // Another process answers at the address of a member. A node that has applied a
                    // membership tries the next address instead of failing, because the real member
                    // may return.
                    Ok(Response::Misdirected(reason)) if !self.knows_members() => {
                        return Err(RunError::Refused(reason));
                    }
                    Ok(answer) => answers.note(&addr, describe(answer)),
                    Err(error) => answers.note(&addr, error.to_string()),
                }
            }
            answers.write("not joined yet; asking again");
            rt::sleep::<E>(JOIN_PAUSE).await;
        }
    }

    /// Whether a committed membership has this node as a voter or a lasting non-voter at `peer`. The
    /// next leader may undo a membership that is not committed.
    fn is_member_as(&self, peer: &Peer) -> bool {
        let image = self.member.images.borrow();
        let membership = image.membership().membership();
        (is_voter(membership, self.member.id()) || is_non_voter(membership, self.member.id()))
            && membership.get_node(&self.member.id()) == Some(peer)
    }

    /// A promoted node asks like any voter.
    fn declines_vote(&self, own: &Peer) -> bool {
        let member = &self.member;
        if !own.began_as_non_voter() {
            return member.setup.options.non_voter;
        }
        let image = member.images.borrow();
        let members = image.membership().membership();
        !is_voter(members, member.id())
            || members.get_node(&member.id()).is_none_or(|known| known.directory != own.directory)
    }

    /// Whether this node has ever applied a membership.
    fn knows_members(&self) -> bool {
        self.member.images.borrow().membership().membership().voter_ids().next().is_some()
    }

    /// The possible addresses of members. The address of the leader comes first, if it is known.
    pub(super) fn member_addrs(&self) -> Vec<String> {
        let options = &self.member.setup.options;
        let metrics = self.member.raft.metrics();
        let metrics = metrics.borrow_watched();
        let members = metrics.membership_config.membership();
        let leader = metrics.current_leader.and_then(|id| members.get_node(&id));
        let mut seen = BTreeSet::from([&options.raft_addr]);
        let known = members.nodes().map(|(_, peer)| &peer.raft);
        let addrs = leader.map(|peer| &peer.raft).into_iter().chain(&options.ensemble).chain(known);
        addrs.filter(|addr| seen.insert(*addr)).cloned().collect()
    }
}
