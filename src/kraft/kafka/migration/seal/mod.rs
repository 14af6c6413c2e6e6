//! The seal, and the proof that no former voter can lead again.
//!
//! A seal is one control batch that makes YAKt's nodes the voters. After a cut of its log, a running
//! server of Kafka ignores each control batch that ends within its former log. Such a *deaf* voter stores
//! the seal and can still stand, and the others would vote for it. So one invariant holds from the
//! moment at which YAKt leads:
//!
//! > Each former voter has read a seal, or its log is shorter than those of a majority.
//!
//! | file | job |
//! |---|---|
//! | `probe` | asks a voter whether it has read the seal at the end of its log |
//! | `limit` | gives an unproven voter no record after a seal |
//! | `late` | proves the voters that the takeover has not reached, and appends further seals |

pub(in crate::kraft::kafka) use self::limit::high_watermark;
use crate::kraft::kafka::number::int;
use crate::kraft::kafka::protocol::batch::EncodedRecord;
use crate::kraft::kafka::protocol::quorum::Endpoint;
use crate::kraft::kafka::protocol::records::{LeaderChangeRecord, LogRecord, VotersRecord};
use crate::kraft::kafka::render;
use crate::kraft::metadata::{BrokerId, KafkaMode, State};

mod late;
mod limit;
mod probe;

/// The nodes stop lengthening after this many records, and ask for the restart of a deaf voter. They
/// take 20 MiB.
pub(super) const LENGTH_MAX: u64 = 1 << 20;

/// The end of the name of the second listener that a seal gives each node.
const MARK: &str = "_YAKT_SEAL";

/// `endpoint` under a name that no server uses.
fn spare(endpoint: &Endpoint) -> Endpoint {
    Endpoint { name: format!("{}{MARK}", endpoint.name), ..endpoint.clone() }
}

/// The last record of a seal. Only a [`probe`] needs the second listener of each node.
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
