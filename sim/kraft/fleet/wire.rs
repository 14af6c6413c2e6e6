//! The messages between brokers, and between clients and brokers.

use std::io;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use yakt_base::codec::{decode_versioned, encode_versioned};
use yakt_cluster::env::rt;
use yakt_metadata::Uuid;
use yakt_sim_engine::world::env::SimEnv;

use super::log::{Entry, EpochEnd};

/// Longest time that a caller waits for an answer.
const PATIENCE: Duration = Duration::from_secs(3);

/// A partition: its topic and its number.
pub(crate) type Key = (Uuid, u32);

/// A request to the leader of a partition.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// A follower asks for the records after its last one.
    Fetch {
        /// The partition.
        key: Key,
        /// The follower's id and the UUID of its registration.
        replica: (u32, Uuid),
        /// The leader epoch that the follower knows.
        epoch: u32,
        /// The end of the follower's log.
        end: EpochEnd,
    },
    /// A producer appends a record, and waits until every in-sync replica has it.
    Produce {
        /// The partition.
        key: Key,
        /// The record.
        value: u64,
    },
    /// A consumer reads committed records.
    Consume {
        /// The partition.
        key: Key,
        /// The first offset.
        offset: usize,
    },
}

/// The answer of a broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Answer {
    /// Records, and the high watermark.
    Records {
        /// The records, starting at the requested offset.
        entries: Vec<Entry>,
        /// The offset after the last committed record.
        committed: usize,
    },
    /// The follower has records that the leader lacks. It must truncate its log to this epoch end.
    Diverges(EpochEnd),
    /// The record is committed.
    Appended {
        /// Its offset.
        offset: usize,
        /// The leader epoch in which it was appended.
        epoch: u32,
    },
    /// The broker does not lead the partition in this epoch, or has too few in-sync replicas.
    /// Nothing was appended.
    Refused,
    /// The record may be committed later.
    Unknown,
}

/// Asks the broker at `addr`. `None` if there was no answer.
pub(super) async fn ask(env: &SimEnv, addr: &str, request: &Request) -> Option<Answer> {
    let asked = async {
        let mut stream = rt::dial(env, addr).await?;
        write(&mut stream, request).await?;
        read(&mut stream).await
    };
    rt::timeout::<SimEnv, _>(PATIENCE, asked).await?.ok()
}

/// Writes a message with its length.
///
/// # Errors
///
/// The error of the connection.
pub(super) async fn write(
    stream: &mut (impl AsyncWrite + Unpin),
    message: &impl Serialize,
) -> io::Result<()> {
    let bytes = encode_versioned(message);
    let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
    stream.write_all(&length.to_be_bytes()).await?;
    stream.write_all(&bytes).await?;
    stream.flush().await
}

/// Reads a message that [`write`] wrote.
///
/// # Errors
///
/// The error of the connection, or of the codec.
pub(super) async fn read<T: DeserializeOwned>(
    stream: &mut (impl AsyncRead + Unpin),
) -> io::Result<T> {
    let mut bytes = vec![0; stream.read_u32().await? as usize];
    stream.read_exact(&mut bytes).await?;
    decode_versioned(&bytes).map_err(io::Error::other)
}
