//! The description of a backup or of a directory.

use uuid::Uuid;
use yakt_base::codec::{DecodeError, Encoded, Parts};
use yakt_base::machine::{Active, Timestamp, Version, Versions, predecessor};

use crate::raft::{NodeId, Peer, TermIndex};

/// The facts about a backup or a directory that do not depend on the machine.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Summary {
    /// The cluster that the data comes from.
    pub cluster_id: Uuid,
    /// See [`ClusterStatus::permanent_id`](crate::node::ClusterStatus::permanent_id).
    pub permanent_id: Uuid,
    /// The version after the last entry.
    pub version: Version,
    /// The last entry. Of two directories of a cluster, the one with the greater value is newer.
    pub last: TermIndex,
    /// The index up to which the entries are known to be committed.
    pub committed: u64,
    /// The cluster time of the last command, about. Zero if there is none.
    pub time: Timestamp,
    /// The members after the last entry.
    pub members: Vec<SummaryMember>,
}

/// A member in a [`Summary`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SummaryMember {
    /// The id of the member.
    pub id: NodeId,
    /// Whether it votes.
    pub voter: bool,
    /// Its addresses. They are empty until a restored or recovered node has started.
    pub peer: Peer,
}

pub(super) fn members(members: &openraft::Membership<NodeId, Peer>) -> Vec<SummaryMember> {
    let is_voter = |id: NodeId| members.voter_ids().any(|voter| voter == id);
    let describe =
        |(&id, peer): (_, &Peer)| SummaryMember { id, voter: is_voter(id), peer: peer.clone() };
    members.nodes().map(describe).collect()
}

/// The version and the cluster time of `snapshot`, for any machine.
pub(super) fn start_of(snapshot: &[u8]) -> Result<(Active, Timestamp), DecodeError> {
    if let Some(mut parts) = Parts::of_format(predecessor::FORMAT, snapshot) {
        return Ok((FORMAT_1, parts.take()?));
    }
    let mut any = Versions::FIRST;
    any.newest = Version::new(Version::FORMAT_NEWEST, u32::MAX);
    let (active, mut parts) = Active::read(Encoded::Whole(snapshot), any)?;
    Ok((active, parts.take()?))
}

/// The version of data of release 0.1.0.
pub(super) const FORMAT_1: Active =
    Active { version: Version::new(predecessor::FORMAT, 1), ..Active::FIRST };
