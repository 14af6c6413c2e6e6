//! The status of a node and its cluster, as the node knows it.

use std::time::Duration;

use futures_util::{Stream, stream};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{LogId, LogIdOptionExt, Membership, RaftMetrics, ServerState};
use serde::{Deserialize, Serialize};
use uuid::Uuid;
use yakt_base::machine::{Machine, Timestamp, Version, Versions};

use super::Node;
use super::member::Member;
use super::timing::RETRY_PAUSE;
use super::version_reports::VersionReports;
use crate::env::Env;
use crate::env::rt::{self, Select2};
use crate::raft::network::health::Unreachable;
use crate::raft::{Counter, NodeId, Peer, Term, TypeConfig};

/// The release of this library.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Longest pause between two updates. Regular updates let an observer notice a broken connection
/// soon.
const UPDATE_INTERVAL: Duration = Duration::from_secs(1);

/// The cluster, as one node knows it. `/cluster` answers with this.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "http", schema(examples(json!({
    "clusterId": "8f0e6a52-6f0c-4a35-9d0e-51a9d5f4a7a1",
    "node": 2,
    "leader": 1,
    "term": 3,
    "committed": 812,
    "nodes": [{
        "id": 1,
        "raft": "10.0.0.1:5010",
        "http": "10.0.0.1:5011",
        "role": "leader",
        "voter": true,
        "matched": null
    }]
}))))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct ClusterStatus {
    /// The cluster, if the node has found one.
    #[cfg_attr(feature = "http", schema(required = true))]
    pub cluster_id: Option<Uuid>,
    /// The answering node.
    #[cfg_attr(feature = "http", schema(value_type = u64))]
    pub node: NodeId,
    /// The leader, if this node knows that it was alive recently.
    #[cfg_attr(feature = "http", schema(required = true, value_type = Option<u64>))]
    pub leader: Option<NodeId>,
    /// The answering node's term.
    #[cfg_attr(feature = "http", schema(value_type = u64))]
    pub term: Term,
    /// The highest log index that the node knows to be committed.
    pub committed: u64,
    /// The members, by id.
    pub nodes: Vec<MemberStatus>,
    /// The version in which the cluster stores and sends its data, as far as the node has applied
    /// the log. Absent before its first command.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "http", schema(nullable = false))]
    pub active_version: Option<Version>,
    /// The id that survives a restore and a recovery, unlike `clusterId`. Absent before the node has
    /// applied its first command.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "http", schema(nullable = false))]
    pub permanent_id: Option<Uuid>,
    /// The problems of the answering node, as sentences for operators. Only `GET /cluster` and
    /// `/cluster/watch` report them. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<String>,
    /// Advice of the answering node, such as a nearly full disk. The node is still healthy. Reported
    /// like `problems`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The version that the cluster is going to activate by itself. Reported like `problems`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "http", schema(nullable = false))]
    pub upgrade: Option<PendingUpgrade>,
}

/// An upgrade that needs no command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "http", schema(examples(json!({
    "version": { "format": 6, "machine": 5 },
    "dueInSeconds": 540,
    "obstacle": null
}))))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct PendingUpgrade {
    /// The newest version of the answering node's program.
    pub version: Version,
    /// The time until the leader activates it. Null while there is an obstacle.
    #[cfg_attr(feature = "http", schema(required = true))]
    pub due_in_seconds: Option<u64>,
    /// The reason why the leader waits, as a sentence for operators.
    #[cfg_attr(feature = "http", schema(required = true))]
    pub obstacle: Option<String>,
}

impl ClusterStatus {
    /// The status of `node` before it has opened its directory. It knows no cluster.
    #[doc(hidden)]
    #[must_use]
    pub fn starting(node: NodeId) -> Self {
        Self {
            cluster_id: None,
            node,
            leader: None,
            term: 0,
            committed: 0,
            nodes: Vec::new(),
            active_version: None,
            permanent_id: None,
            problems: Vec::new(),
            warnings: Vec::new(),
            upgrade: None,
        }
    }
}

/// A node, with the cluster as it knows it. `/cluster/watch` streams this.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeStatus {
    /// The cluster.
    #[serde(flatten)]
    pub cluster: ClusterStatus,
    /// The cluster time of the leader's first command, shortly after its election. `null` if there
    /// is no leader, or no command in its term yet.
    pub leader_since: Option<Timestamp>,
    /// The candidate that the node voted for in this term, or the leader that it accepted
    /// (Raft §5.2).
    pub voted_for: Option<NodeId>,
    /// The log index of the last entry that the node has applied.
    pub applied: u64,
    /// The last log index in the node's snapshot. 0 if it has none.
    pub snapshot: u64,
    /// The release that the node runs.
    pub version: String,
}

impl NodeStatus {
    /// The status of `node` before it has opened its directory.
    fn starting(node: NodeId) -> Self {
        Self {
            cluster: ClusterStatus::starting(node),
            leader_since: None,
            voted_for: None,
            applied: 0,
            snapshot: 0,
            version: VERSION.to_owned(),
        }
    }
}

/// One member, as another node knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "http", schema(examples(json!({
    "id": 1,
    "raft": "10.0.0.1:5010",
    "http": "10.0.0.1:5011",
    "role": "leader",
    "voter": true,
    "matched": null
}))))]
#[non_exhaustive]
pub struct MemberStatus {
    /// The id of the member.
    #[cfg_attr(feature = "http", schema(value_type = u64))]
    pub id: NodeId,
    /// Its Raft address.
    pub raft: String,
    /// Its HTTP address.
    pub http: String,
    /// Its role. Only the answering node can appear as a candidate.
    pub role: Role,
    /// Whether the member votes. During a change of members, decisions need a majority of the old
    /// voters and a majority of the new ones (Raft §6). Meanwhile, only members that vote in both
    /// groups count as voters here.
    pub voter: bool,
    /// Whether the member is a lasting non-voter, which only an operator promotes. Absent if it is
    /// not. Any other learner is catching up, or being removed.
    #[serde(default, rename = "nonVoter", skip_serializing_if = "std::ops::Not::not")]
    pub non_voter: bool,
    /// The last log index that the member is known to hold. A leader knows this index for every
    /// member. Any other node knows only its own index.
    #[cfg_attr(feature = "http", schema(required = true))]
    pub matched: Option<u64>,
    /// The failed attempts of the answering node to reach the member. Absent if the last one
    /// succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unreachable: Option<Unreachable>,
    /// The versions that the member's program supports. A running member reports them every five
    /// seconds. Absent before its first report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "http", schema(nullable = false))]
    pub versions: Option<Versions>,
}

/// The roles of Raft (§5.1), and learners, which do not vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(examples("follower")))]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Leads the cluster: puts all changes in one order.
    Leader,
    /// Follows the leader.
    Follower,
    /// Wants to lead.
    Candidate,
    /// Follows, but does not vote.
    Learner,
}

/// A node's log, and the counters of its work. `/metrics` shows them.
#[derive(Clone, Debug, Default)]
pub(super) struct LogStatus {
    /// The index of the last entry.
    pub last: u64,
    /// The last index in the snapshot.
    pub snapshot: u64,
    /// The last index that was purged from the log.
    pub purged: u64,
    /// Records written to the disk, each with a separate sync.
    pub written: Counter,
    /// Frames sent to other nodes.
    pub sent: Counter,
}

subject! {
    /// Describes the cluster as this node knows it.
    struct ClusterView(member: Member, versions: VersionReports) {}
}

impl<E: Env> ClusterView<E> {
    /// See [`Node::status`](super::Node::status).
    pub(super) fn status(&self) -> ClusterStatus {
        self.status_by(&self.member.raft.metrics().borrow_watched())
    }

    /// See [`Node::status_updates`](super::Node::status_updates).
    pub(super) fn node_status(&self) -> NodeStatus {
        let metrics = self.member.raft.metrics();
        let metrics = metrics.borrow_watched();
        let cluster = self.status_by(&metrics);
        let (applied, first) = {
            let image = self.member.images.borrow();
            (image.applied(), image.state().first_stamp_in(metrics.current_term))
        };
        NodeStatus {
            leader_since: first.filter(|_| cluster.leader.is_some()),
            voted_for: Some(metrics.vote.leader_id.voted_for).filter(|_| metrics.current_term > 0),
            applied: applied.index().unwrap_or(0).min(self.member.machine_applied()),
            snapshot: metrics.snapshot.index().unwrap_or(0),
            version: VERSION.to_owned(),
            cluster,
        }
    }

    fn status_by(&self, metrics: &RaftMetrics<TypeConfig<E>>) -> ClusterStatus {
        let membership = metrics.membership_config.membership();
        let leader = self.member.live_leader(metrics);
        let nodes = membership.nodes().map(|(&id, peer)| {
            let voter = votes(membership, id);
            let role = match metrics.state {
                ServerState::Candidate if id == self.member.id() => Role::Candidate,
                _ if leader == Some(id) => Role::Leader,
                _ if voter => Role::Follower,
                _ => Role::Learner,
            };
            let matched = if id == self.member.id() {
                metrics.last_log_index
            } else {
                let replication = metrics.replication.as_ref();
                replication.and_then(|matched| matched.get(&id)?.as_ref().map(LogId::index))
            };
            MemberStatus {
                id,
                raft: peer.raft.clone(),
                http: peer.http.clone(),
                role,
                voter,
                matched,
                unreachable: self.member.network.health().unreachable(id),
                versions: self.versions.reported(peer),
                non_voter: is_non_voter(membership, id),
            }
        });
        // openraft publishes its metrics at the end of a round, in which it may apply entries and
        // then wait for the disk. So the applied state can be newer than the metrics.
        let (applied, active) = {
            let image = self.member.images.borrow();
            (image.applied(), image.state().position().map(|_| image.state().active()))
        };
        let committed = metrics.local_committed.max(applied);
        ClusterStatus {
            cluster_id: Some(self.member.identity.cluster),
            leader,
            term: metrics.current_term,
            committed: committed.index().unwrap_or(0),
            nodes: nodes.collect(),
            active_version: active.map(|active| active.version),
            permanent_id: active
                .map(|active| active.permanent_id().unwrap_or(self.member.identity.cluster)),
            ..ClusterStatus::starting(self.member.id())
        }
    }

    pub(super) fn log_status(&self) -> LogStatus {
        let metrics = self.member.raft.metrics();
        let metrics = metrics.borrow_watched();
        LogStatus {
            last: metrics.last_log_index.unwrap_or(0),
            snapshot: metrics.snapshot.index().unwrap_or(0),
            purged: metrics.purged.index().unwrap_or(0),
            written: self.member.log.writer().written_records().clone(),
            sent: self.member.network.sent().clone(),
        }
    }
}

/// The status of a node as a stream, for observers of elections.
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
        self.started().map_or_else(|| NodeStatus::starting(self.id()), |it| it.view.node_status())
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

/// Whether `node` is a lasting non-voter in `members`.
pub(super) fn is_non_voter(members: &Membership<NodeId, Peer>, node: NodeId) -> bool {
    members.get_node(&node).is_some_and(Peer::began_as_non_voter)
        && members.voter_ids().all(|voter| voter != node)
}

/// Whether `node` is a voter. In a joint membership, it must be among both the old and the new
/// voters.
fn votes(membership: &Membership<NodeId, Peer>, node: NodeId) -> bool {
    membership.get_joint_config().iter().all(|voters| voters.contains(&node))
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    /// The bug was: during a change from two voters to three, nodes showed three voters. When one
    /// of the first two died then, no election succeeded, because the old configuration still
    /// needed both.
    #[test]
    fn a_member_that_becomes_a_voter_is_shown_as_one_after_the_change() {
        let shown = |configs: Vec<BTreeSet<NodeId>>| -> Vec<NodeId> {
            let membership =
                Membership::new(configs, BTreeMap::from([1, 2, 3].map(|id| (id, peer()))))
                    .expect("every voter has an address");
            (1..=3).filter(|id| votes(&membership, *id)).collect()
        };
        let (two, three) = (BTreeSet::from([1, 2]), BTreeSet::from([1, 2, 3]));
        assert_eq!(shown(vec![two.clone()]), [1, 2]);
        assert_eq!(shown(vec![two.clone(), three.clone()]), [1, 2]);
        assert_eq!(shown(vec![three.clone()]), [1, 2, 3]);
        assert_eq!(shown(vec![three, two]), [1, 2]);
    }

    fn peer() -> Peer {
        let addr = "127.0.0.1:1".to_owned();
        Peer { raft: addr.clone(), http: addr, directory: Uuid::nil() }
    }
}
