//! The reason why a node cannot serve requests.

use std::time::Duration;

use yakt_base::machine::Machine;

use super::Node;
use crate::env::Env;

impl<E: Env, M: Machine> Node<E, M> {
    /// Like [`serves`](Self::serves), with the reason. It names no address, because `/readyz` is
    /// open to every caller.
    ///
    /// # Errors
    ///
    /// A sentence for operators.
    pub(crate) async fn check_ready(&self, limit: Duration) -> Result<(), String> {
        let (setup, member) = (&self.parts.setup, self.member());
        let commits = match member {
            Some(member) if !setup.is_stopping() => member.leader_commits(limit).await,
            _ => None,
        };
        if self.withholds() {
            return Err(super::ReadError::MachineFault.to_string());
        }
        if let Some(problem) = member.and_then(super::member::Member::floor_problem) {
            return Err(problem);
        }
        let is_member = member.is_some_and(super::member::Member::is_member);
        let is_recorded = member.is_some_and(super::member::Member::is_recorded);
        if commits == Some(true) && is_member && is_recorded {
            return Ok(());
        }
        let status = self.status();
        let voters = status.nodes.iter().filter(|member| member.voter);
        let silent = voters.clone().filter(|member| member.unreachable.is_some());
        let silent: Vec<_> = silent.map(|member| member.id.to_string()).collect();
        let applied =
            member.and_then(|it| it.images.borrow().applied()).map_or(0, |last| last.index);
        Err(match (status.leader, commits) {
            _ if setup.is_stopping() => "this node is stopping".to_owned(),
            _ if member.is_none() => {
                "this node is opening its directory, or waits for a cluster; see its log".to_owned()
            }
            _ if !is_member => {
                "this node is not a member of its cluster yet; see its log".to_owned()
            }
            (_, Some(true)) => {
                "the cluster has not recorded this node's addresses yet; see its log".to_owned()
            }
            (_, Some(false)) => {
                "the leader commits no entries; check the disks of the nodes".to_owned()
            }
            (None, None) if silent.is_empty() => "this node knows no leader".to_owned(),
            (None, None) => format!(
                "this node knows no leader; of {} voters, it cannot reach {}",
                voters.count(),
                silent.join(", ")
            ),
            (Some(_), None) if applied < status.committed => {
                format!("this node has applied {applied} of {} entries", status.committed)
            }
            (Some(leader), None) => format!(
                "within {limit:?}, node {leader} did not prove its leadership, or this node did not \
                 catch up"
            ),
        })
    }
}
