//! A node's description of its cluster, and the rules that choose between two clusters.

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};
use uuid::Uuid;
use yakt_base::machine::Timestamp;

use crate::raft::NodeId;
use crate::raft::storage::Origin;

/// The condition of a node. A later stage has the better claim to serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Stage {
    /// It is no voter, or it stops. So it does not speak for its cluster.
    Aside,
    /// It is one of several voters, and has seen no leader since its start.
    Waking,
    /// It is one of several voters, and has lost its leader.
    Leaderless,
    /// It is the only voter, has never served, and still asks.
    Fresh,
    /// It is the only voter, has served before its restart, and still asks.
    Returning,
    /// It is the only voter, and serves.
    Alone,
    /// It is one of several voters, and has a leader.
    Grown,
}

/// Both the question and the answer. Readers ignore further bytes, so fields can be appended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Card {
    pub(super) cluster: Uuid,
    pub(super) permanent_id: Uuid,
    pub(super) node: NodeId,
    pub(super) directory: Uuid,
    pub(super) instance: Uuid,
    pub(super) addr: String,
    pub(super) stage: Stage,
    /// The cluster time of the last applied command.
    pub(super) stamp: Timestamp,
    /// Whether the ensemble of the sender names the receiver.
    pub(super) names_receiver: bool,
    pub(super) origin: Option<Origin>,
}

/// The consequence of another node's card.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ruling {
    Continue,
    /// Both clusters serve, and only an operator can choose.
    Report,
    /// This node stops. It asks again at its next start.
    Stop,
    /// This node's whole cluster stops for good.
    Lose,
}

impl Card {
    /// The consequence for this node of `other`, a node of another cluster. `is_named` says that the
    /// ensemble of one of them names the other one.
    pub(super) fn against(&self, other: &Self, is_named: bool) -> Ruling {
        if self.permanent_id != other.permanent_id || other.stage == Stage::Aside {
            return Ruling::Continue;
        }
        let both_serve = self.serves() && other.serves();
        let Some(origin) = self.origin.as_ref().filter(|_| !other.descends_from(self)) else {
            return if both_serve && is_named { Ruling::Report } else { Ruling::Continue };
        };
        if self.descends_from(other) {
            return match self.stage {
                // This is a drill beside the living cluster.
                _ if origin.is_restored && !is_named => Ruling::Continue,
                Stage::Fresh if origin.is_restored && other.serves() => Ruling::Stop,
                _ if both_serve => Ruling::Report,
                _ => Ruling::Continue,
            };
        }
        match (self.stage, other.stage) {
            // The other cluster may be in an election, unless it ended before this one's data.
            (Stage::Fresh, Stage::Waking | Stage::Leaderless)
                if other.stamp > origin.data_until =>
            {
                Ruling::Stop
            }
            (Stage::Waking, Stage::Grown) if other.origin.is_some() => Ruling::Stop,
            (Stage::Aside | Stage::Waking | Stage::Leaderless, _) => Ruling::Continue,
            // A cluster without an origin never gives way, and may be an unknown ancestor.
            _ if other.origin.is_none() && both_serve => Ruling::Report,
            (Stage::Fresh, _) if other.origin.is_none() && other.serves() => Ruling::Stop,
            _ if other.origin.is_some() && other.outranks(self) => Ruling::Lose,
            _ => Ruling::Continue,
        }
    }

    pub(super) fn serves(&self) -> bool {
        self.stage >= Stage::Alone
    }

    /// A total order, in which a starting node only rises. So two nodes never lose to each other,
    /// even if their cards are outdated on arrival.
    pub(super) fn outranks(&self, other: &Self) -> bool {
        let rank = |card: &Self| {
            let times = card.origin.as_ref().map(|it| (Reverse(it.served_since), it.data_until));
            // All members of a cluster must come to the same result.
            let node = (card.stage != Stage::Grown).then_some(card.node);
            (card.stage, times, Reverse((node, card.cluster, card.instance)))
        };
        rank(self) > rank(other)
    }

    pub(super) fn has_ancestor(&self, cluster: Uuid) -> bool {
        let is_listed = |origin: &Origin| origin.ancestors.contains(&cluster);
        cluster == self.permanent_id || self.origin.as_ref().is_some_and(is_listed)
    }

    fn descends_from(&self, other: &Self) -> bool {
        self.has_ancestor(other.cluster)
    }
}
