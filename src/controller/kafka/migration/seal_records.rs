//! The records of a [seal](super::machine::TakeoverMachine).

use yakt_metadata::{BrokerId, KafkaMode, State};

use crate::kafka::number::int;
use crate::kafka::protocol::batch::EncodedRecord;
use crate::kafka::protocol::quorum::Endpoint;
use crate::kafka::protocol::records::{LeaderChangeRecord, LogRecord, VoterKey, VotersRecord};
use crate::kafka::render;

/// The end of the name of the second listener that a seal gives each node.
const MARK: &str = "_YAKT_SEAL";

/// `endpoint` under a name that no server uses.
pub(super) fn spare(endpoint: &Endpoint) -> Endpoint {
    Endpoint { name: format!("{}{MARK}", endpoint.name), ..endpoint.clone() }
}

/// The batches after an election that `leader` has won: a seal, and its cover.
pub(super) fn seal(
    state: &State,
    leader: BrokerId,
    granting: &[BrokerId],
    fillers: u64,
) -> [Vec<EncodedRecord>; 2] {
    let key = |id: BrokerId| VoterKey { id: int(id) };
    let stored = state.kafka().into_iter().flat_map(|kafka| &kafka.succession.voters);
    let change = LeaderChangeRecord {
        version: 0,
        leader: int(leader),
        voters: stored.map(|voter| key(voter.id)).collect(),
        granting: granting.iter().copied().map(key).collect(),
    };
    let filler = filler(leader);
    let mut seal = vec![EncodedRecord::of(&LogRecord::LeaderChange(change))];
    seal.extend((0..fillers).map(|_| filler.clone()));
    seal.extend(render::dynamic_quorum(&voters(state)));
    [seal, vec![filler]]
}

/// The records of the step `Reseal`: a filler, and the voters.
pub(super) fn further_seal(state: &State, leader: BrokerId) -> [EncodedRecord; 2] {
    let last = EncodedRecord { ends_batch: true, ..EncodedRecord::of(&voters(state)) };
    [filler(leader), last]
}

/// The last record of a seal. Only a probe needs the second listener of each node.
fn voters(state: &State) -> LogRecord {
    let mut record = render::voters(state.kafka().into_iter().flat_map(KafkaMode::controllers));
    if let LogRecord::Voters(all) = &mut record {
        for voter in &mut all.voters {
            voter.endpoints.extend(voter.endpoints.first().map(spare));
        }
    }
    record
}

pub(super) fn is_seal(record: &VotersRecord) -> bool {
    record.voters.iter().flat_map(|it| &it.endpoints).any(|it| it.name.ends_with(MARK))
}

/// A control record without an effect.
pub(super) fn filler(leader: BrokerId) -> EncodedRecord {
    let change = LeaderChangeRecord { leader: int(leader), ..Default::default() };
    EncodedRecord::of(&LogRecord::LeaderChange(change))
}
