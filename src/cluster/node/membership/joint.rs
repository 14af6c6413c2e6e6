//! Changes the members, and completes unfinished changes.
//!
//! Raft changes members in two steps. Between them the membership is joint: every decision needs a
//! majority of the old and a majority of the new voters (Raft §6). If the leader dies between the
//! steps, the next leader completes the change.

use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::raft::Precondition;

use super::MemberChanges;
use crate::env::Env;
use crate::node::timing::ADMIT_LIMIT;
use crate::raft::{JointEdit, NodeId, Peer, TypeConfig};

/// Whether a removed voter stays in the cluster as a learner. In this crate, such a node always
/// leaves the cluster.
const RETAIN: bool = false;

pub(super) type ChangeError<E> = RaftError<TypeConfig<E>, ClientWriteError<TypeConfig<E>>>;

impl<E: Env> MemberChanges<E> {
    /// Commits `change`, in two steps if it changes the voters.
    pub(super) async fn change_members(
        &self,
        change: ChangeMembers<NodeId, Peer>,
    ) -> Result<(), ChangeError<E>> {
        let edit = JointEdit(change);
        let first = self.member.raft.change_membership(edit.clone(), RETAIN).await?;
        if first.membership.is_some_and(|members| members.get_joint_config().len() > 1) {
            // Another leader may have changed the members meanwhile.
            let unchanged = [
                Precondition::CommittedLeaderId { committed_leader_id: first.log_id.leader_id },
                Precondition::LastMembershipLogId { last_membership_log_id: Some(first.log_id) },
            ];
            self.member.raft.change_membership_if(edit, RETAIN, unchanged).await?;
        }
        Ok(())
    }

    /// Completes an unfinished change. Returns whether this leader may now change members.
    ///
    /// The caller holds the [`turn`](Self::turn), and has waited for the read barrier. So
    /// Raft has processed every earlier request, including membership changes.
    ///
    /// A leader must not change the membership once it is no longer a member. A node whose removal
    /// is unfinished is still a voter of the joint membership, and can be elected. It then
    /// completes its own removal, and openraft lets it lead for another 150 ms to hand over.
    /// The unfinished removal cannot be a part of the next change either. The first step of that
    /// change would remove the leader, which must still perform the second step.
    pub(in crate::node) async fn may_change_members(&self) -> bool {
        let completed = self.complete_change().await;
        let metrics = self.member.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = &metrics.membership_config;
        let is_committed = membership.log_id() <= &metrics.local_committed;
        completed && is_committed && membership.membership().get_node(&self.member.id()).is_some()
    }

    /// Completes a change whose leader died between its two steps. Returns whether no unfinished
    /// change is left.
    async fn complete_change(&self) -> bool {
        let half_way = {
            let metrics = self.member.raft.metrics();
            let metrics = metrics.borrow_watched();
            let membership = &metrics.membership_config;
            let configs = membership.membership().get_joint_config();
            // The first step of the change is not committed yet. Raft would refuse the second one,
            // and log an error each time.
            if configs.len() > 1 && membership.log_id() > &metrics.local_committed {
                return false;
            }
            configs.last().filter(|_| configs.len() > 1).cloned()
        };
        let Some(voters) = half_way else { return true };
        let completed = self.change_members(voters.into()).await.is_ok();
        if !completed {
            tracing::debug!("the membership stays joint for now");
        }
        completed
    }

    /// Whether the latest membership is not committed yet. openraft accepts no other change before
    /// that commit.
    pub(super) fn change_is_under_way(&self) -> bool {
        let metrics = self.member.roles.latest();
        metrics.membership_config.log_id() != metrics.committed_membership_config.log_id()
    }

    pub(in crate::node) async fn leave_joint_membership(&self) {
        let Ok(_one_at_a_time) = self.turn.try_lock() else { return };
        // The next round repeats a failed change.
        let _ = self.member.timeout(ADMIT_LIMIT, Box::pin(self.complete_change())).await;
    }
}
