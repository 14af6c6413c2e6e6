//! The status of a node as a stream, for observers of elections.

use std::time::Duration;

use futures_util::{Stream, stream};
use yakt_base::machine::Machine;

use super::Node;
use super::member::Member;
use super::status::{MemberStatus, NodeStatus};
use super::timing::RETRY_PAUSE;
use crate::env::Env;
use crate::env::rt::{self, Select2};

/// Longest pause between two updates. Regular updates let an observer notice a broken connection
/// soon.
const UPDATE_INTERVAL: Duration = Duration::from_secs(1);

impl<E: Env, M: Machine> Node<E, M> {
    /// The status of this node: now, after each step of an election, after each change of members,
    /// and otherwise every second. The stream ends when the node stops. `is_admin` says that the
    /// reader may see the errors of the service's code.
    #[doc(hidden)]
    pub fn status_updates(
        &self,
        is_admin: bool,
    ) -> impl Stream<Item = NodeStatus> + Send + use<E, M> {
        stream::unfold((self.clone(), None), move |(node, last)| async move {
            let mut status = match last {
                None => node.node_status(),
                Some(last) => node.status_after(&last).await?,
            };
            status.cluster = node.with_problems(status.cluster, is_admin);
            Some((status.clone(), (node, Some(status))))
        })
    }

    fn node_status(&self) -> NodeStatus {
        self.member().map_or_else(|| NodeStatus::starting(self.id()), Member::node_status)
    }

    async fn status_after(&self, last: &NodeStatus) -> Option<NodeStatus> {
        let due = rt::now::<E>() + UPDATE_INTERVAL;
        let mut raft = self.member().map(|member| member.roles.clone());
        loop {
            // `raft` subscribed before this status is read, so no later change is missed.
            let (status, now) = (self.node_status(), rt::now::<E>());
            if now >= due || differ(&status, last) {
                return Some(status);
            }
            // Poll often while there is no live leader. A starting node has no Raft to watch, and
            // Raft does not signal when a silent leader is heard again.
            let pause = if status.cluster.leader.is_none() { RETRY_PAUSE } else { due - now };
            let Some(raft) = &mut raft else {
                if self.parts.setup.is_stopping() {
                    return None;
                }
                rt::sleep::<E>(pause).await;
                continue;
            };
            if let Select2::First(Err(_)) =
                rt::race::<E, _, _>(raft.changed(), rt::sleep::<E>(pause)).await
            {
                // Raft has stopped.
                return None;
            }
        }
    }
}

/// Whether two statuses differ in term, vote, leader or members.
fn differ(one: &NodeStatus, other: &NodeStatus) -> bool {
    let election =
        |status: &NodeStatus| (status.cluster.term, status.voted_for, status.cluster.leader);
    let same = |(one, other): (&MemberStatus, &MemberStatus)| {
        (one.id, one.role, one.voter, &one.raft, &one.http)
            == (other.id, other.role, other.voter, &other.raft, &other.http)
    };
    election(one) != election(other)
        || one.cluster.nodes.len() != other.cluster.nodes.len()
        || !one.cluster.nodes.iter().zip(&other.cluster.nodes).all(same)
}
