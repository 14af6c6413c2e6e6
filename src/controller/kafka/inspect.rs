//! The commands of the log and the records for brokers, without a node.
//!
//! The simulator's model is compared with them. Semantic versioning does not cover this module.

use bytes::Bytes;
use yakt_base::codec::DecodeError;
use yakt_base::machine::Proposal;
use yakt_base::machine::command::{self, Label};
use yakt_metadata::{Command, State, Submission, Uuid};

use super::encoder::Encoder;
use super::protocol::batch::EncodedRecord;
use super::protocol::records::LogRecord;
use super::render;
use super::snapshots;

/// The content of a [`Proposal`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proposed {
    /// A tick, or a command of the library that writes no record.
    Tick,
    Plain(Command),
    /// A command that has come through Kafka's protocol, if its bytes say so.
    Trusted(Command),
    /// The first command after a restore or a recovery.
    Resume,
}

impl Proposed {
    /// Decodes `proposal`, without its author.
    pub fn of(proposal: &Proposal) -> Result<Self, DecodeError> {
        let bytes = proposal.command.as_deref().unwrap_or_default();
        if let Some(Label::Resume { .. }) = Label::of(bytes) {
            return Ok(Self::Resume);
        }
        Ok(match proposal.decode::<State>()? {
            Some(it) if it.is_trusted => Self::Trusted(it.command),
            Some(it) => Self::Plain(it.command),
            None => Self::Tick,
        })
    }

    /// The command of the metadata, if this is one.
    pub const fn command(&self) -> Option<&Command> {
        match self {
            Self::Plain(command) | Self::Trusted(command) => Some(command),
            Self::Tick | Self::Resume => None,
        }
    }

    /// The command of a proposal while the machine has the version `active`.
    ///
    /// # Errors
    ///
    /// The later version that the command needs.
    ///
    /// # Panics
    ///
    /// If the command cannot be read back.
    pub fn encode(&self, active: u32) -> Result<Option<Bytes>, u32> {
        let encoded = match self {
            Self::Tick => Ok(None),
            Self::Plain(it) => {
                command::encode_command::<State>(&it.clone().into(), active).map(Some)
            }
            Self::Trusted(it) => {
                command::encode_command::<State>(&Submission::trusted(it.clone()), active).map(Some)
            }
            Self::Resume => Ok(Some(Label::Resume { permanent_id: Uuid::max() }.encode())),
        };
        encoded.map_err(|unfit| match unfit {
            command::Unfit::TooNew(needed) => needed,
            command::Unfit::Unreadable(reason) => panic!("{reason}"),
        })
    }
}

/// The records that a broker gets from `offset` on, if `state` has them in memory.
///
/// # Panics
///
/// When the quick encoding of a record differs from the general one.
pub fn records(state: &State, offset: u64) -> Option<Vec<LogRecord>> {
    let entries = state.kafka_records_from(offset.try_into().ok()?)?;
    Some(
        entries
            .map(|(_, entry)| {
                let (record, mut bytes) = (render::record(state, entry.clone()), Vec::new());
                Encoder::new(state).write(entry, &mut bytes);
                assert_eq!(bytes, EncodedRecord::of(&record).value, "two encodings of {record:?}");
                record
            })
            .collect(),
    )
}

/// The snapshot that a broker gets for `state`.
pub fn snapshot(state: &State) -> Bytes {
    snapshots::encode(state, 0)
}

/// `state` without its jobs, cordons and history, which no record shows.
pub fn without_jobs(state: &State) -> State {
    state.without_jobs().without_history()
}

/// Replaces the secrets in `state`, and forgets its history, as a report does.
pub fn redact(state: &mut State) {
    use yakt_base::redact::{Redaction, Redactor};
    State::state(state, &mut Redactor::default());
}

/// Sends a heartbeat for each active broker with a session, in Kafka mode too. It claims no
/// progress, so it unfences none of them.
pub async fn keep_sessions<E: yakt_cluster::env::Env>(node: &yakt_cluster::node::Node<E, State>) {
    use yakt_metadata::Incarnation;

    use crate::api::HeartbeatRequest;
    use crate::leader;
    let Some(image) = node.image() else { return };
    let brokers = image.state.brokers().map(|it| &it.fields);
    let beats = brokers.filter(|it| it.is_active() && it.session_timeout_ms.is_some()).map(|it| {
        let broker = Incarnation { broker_id: it.broker_id, broker_epoch: it.broker_epoch };
        let beat = HeartbeatRequest {
            metadata_offset: Some(it.broker_epoch),
            ..HeartbeatRequest::new(broker)
        };
        leader::kafka_heartbeat(node, beat, std::time::Duration::from_millis(500))
    });
    // A broker repeats a heartbeat that has failed, and so does the caller.
    futures_util::future::join_all(beats.collect::<Vec<_>>()).await;
}
