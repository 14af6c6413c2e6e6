//! The parts of the last takeover that are proven, and those that are still open. Version 4.
//!
//! `docs/decisions/0014-one-log-two-quorums.md` has the argument.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use yakt_base::machine::Timestamp;

use crate::{BrokerId, KafkaVoter, Position, Uuid};

impl KafkaVoter {
    /// Stands for the directory of a signpost whose log is that of another quorum. Kafka reserves
    /// this id, so no controller has it.
    pub const FOREIGN: Uuid = Uuid::from_u128(2);
}

/// The reason why one of Kafka's former voters can never lead again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SealProof {
    /// It has read a seal, or is a new process that will. So it does not stand.
    Read,
    /// The nodes keep its log shorter than those of a majority. So it does not win.
    HeldBack,
}

/// The open ends of a takeover.
///
/// - While YAKt leads, `proofs` has every voter that the takeover has replaced, also a retired one. A
///   takeover under version 3 leaves it empty. Only `HeldBack` changes to `Read`, never the reverse.
/// - An `absent` broker is active, and YAKt leads. The broker may run with its last metadata from
///   Kafka. So it is not fenced, and neither gains nor loses a leadership.
/// - Only the step that begins to lead adds to `absent`. So the nodes hand back at most once.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Takeover {
    pub proofs: BTreeMap<BrokerId, SealProof>,
    /// The voters that were retired while they were held back. A handback tries their addresses.
    pub retired: Vec<KafkaVoter>,
    /// The end of the first seal in the tail.
    pub first_seal: Option<Position>,
    /// The end of the last seal that YAKt has appended while it led.
    pub resealed_at: u64,
    /// Whether Kafka has committed a seal. Its brokers then look for the nodes, so no fallback helps.
    pub is_irrevocable: bool,
    /// The brokers that were active at the takeover, and have sent the nodes no heartbeat since.
    pub(crate) absent: BTreeSet<BrokerId>,
    /// The same, after the nodes have stopped waiting.
    pub missing: BTreeSet<BrokerId>,
    /// The last time that a broker stopped being absent. An earlier comparison has skipped its logs.
    pub(crate) last_arrival: Option<Timestamp>,
}

impl Takeover {
    pub(super) fn forget_broker(&mut self, id: BrokerId) {
        self.absent.remove(&id);
        self.missing.remove(&id);
    }

    pub fn holds_back(&self, voter: BrokerId) -> bool {
        self.proofs.get(&voter) == Some(&SealProof::HeldBack)
    }
}

/// The end of the seal in a tail that ends at `tail`. One record follows the seal: its *cover*.
pub const fn seal_end(tail: Position) -> u64 {
    tail.end.saturating_sub(1)
}
