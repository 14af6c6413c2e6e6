//! The records of a [seal](super::seal).

use yakt_metadata::{BrokerId, KafkaMode, State};

use crate::kafka::number::int;
use crate::kafka::protocol::batch::EncodedRecord;
use crate::kafka::protocol::quorum::Endpoint;
use crate::kafka::protocol::records::{LeaderChangeRecord, LogRecord, VotersRecord};
use crate::kafka::render;

/// The end of the name of the second listener that a seal gives each node.
const MARK: &str = "_YAKT_SEAL";

/// `endpoint` under a name that no server uses.
pub(super) fn spare(endpoint: &Endpoint) -> Endpoint {
    Endpoint { name: format!("{}{MARK}", endpoint.name), ..endpoint.clone() }
}

/// The last record of a seal. Only a probe needs the second listener of each node.
pub(super) fn voters(state: &State) -> LogRecord {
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
