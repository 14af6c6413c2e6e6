//! The steps by which a cluster moves between Kafka's controllers and YAKt. Version 3.
//!
//! `docs/decisions/0014-one-log-two-quorums.md` explains them.

use serde::{Deserialize, Serialize};
use yakt_base::ids::NodeId;

use super::inherited::{KafkaVoter, Piece};
use crate::BrokerId;

/// The end of a copy of Kafka's log. The greater position wins an election.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    /// The epoch of the last record.
    pub epoch: i32,
    /// The offset after it.
    pub end: u64,
}

/// An epoch of Kafka's voters in which a node leads them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    pub epoch: i32,
    pub node: NodeId,
}

/// One piece of a *transfer*: records that take effect together, in the command of their last
/// piece.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferPiece {
    /// A random number that all pieces share.
    pub id: u64,
    /// The number of earlier pieces.
    pub index: usize,
    pub piece: Piece,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Switch {
    /// Makes a cluster without records a shadow.
    Shadow,
    /// Notes Kafka's leader and its epoch. The `voters` count unless the log names them.
    ///
    /// From version 5 on, a cluster that leads takes it too, and notes only the voters' directories.
    Meet {
        cluster_id: String,
        voters: Vec<KafkaVoter>,
        leader: (BrokerId, i32),
    },
    /// Stores a piece for a later step.
    Receive(TransferPiece),
    /// Applies the committed records after `from`, or a snapshot that ends at `snapshot`.
    Inherit {
        from: Position,
        snapshot: Option<Position>,
        #[serde(rename = "parcel")]
        transfer: TransferPiece,
    },
    /// Begins a takeover.
    Stand,
    /// Stores a won election, and the records after `from`, which contain its seal.
    Seal {
        from: Position,
        claim: Claim,
        #[serde(rename = "parcel")]
        transfer: TransferPiece,
    },
    /// Applies the sealed records, and begins to lead.
    Lead,
    /// Becomes a shadow again. A takeover names its `setback`.
    Release {
        setback: Option<String>,
    },
    /// Begins a handback, which `node` serves.
    Yield {
        voters: Vec<KafkaVoter>,
        node: NodeId,
    },
    /// Stores an election that was won during a handback.
    Reclaim(Claim),
    /// Stops all changes, for an export to these voters.
    Freeze(Vec<KafkaVoter>),
    Thaw,
    /// Lets a restored cluster call its signposts again.
    Confirm,
    /// Raises the epoch above this one, which a signpost has reached.
    Outbid(i32),
    /// Retires signposts, and drops their registrations.
    Forget(Vec<BrokerId>),
    /// Writes this many no-ops.
    Pad(u16),
    /// Notes that these voters have read a seal. Version 4.
    Prove(Vec<BrokerId>),
    /// Appends another seal while YAKt leads: the first of the two `records` `fillers` times, and then
    /// the second. Version 4.
    Reseal {
        records: Piece,
        fillers: u16,
    },
    /// Stands again, because a leader of Kafka has committed a seal that it has not read. Version 4.
    StandAgain,
    /// Notes that a broker has reached the nodes since the takeover. Version 4.
    Arrive(BrokerId),
    /// Like `Yield`, because brokers have not arrived. Version 4.
    Retreat {
        voters: Vec<KafkaVoter>,
        node: NodeId,
    },
    /// Lets the sessions of the brokers that have not arrived expire. Only a handback takes this
    /// step, but the logs of release 0.5.0 have it alone too. Version 4.
    StopWaiting,
    /// The operator confirms that the processes of these controllers and brokers have ended. Version 4.
    ConfirmStopped(Vec<BrokerId>),
}

impl Switch {
    /// The first version of the machine that has this step.
    pub(crate) const fn version(&self) -> u32 {
        match self {
            Self::Shadow
            | Self::Meet { .. }
            | Self::Receive(_)
            | Self::Inherit { .. }
            | Self::Stand
            | Self::Seal { .. }
            | Self::Lead
            | Self::Release { .. }
            | Self::Yield { .. }
            | Self::Reclaim(_)
            | Self::Freeze(_)
            | Self::Thaw
            | Self::Confirm
            | Self::Outbid(_)
            | Self::Forget(_)
            | Self::Pad(_) => 3,
            Self::Prove(_)
            | Self::Reseal { .. }
            | Self::StandAgain
            | Self::Arrive(_)
            | Self::Retreat { .. }
            | Self::StopWaiting
            | Self::ConfirmStopped(_) => 4,
        }
    }
}
