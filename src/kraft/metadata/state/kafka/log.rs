//! The latest offsets, for Kafka's brokers.
//!
//! The log is in memory only, and ends at the state's next offset. It has room for a change of every
//! partition. So a broker learns new leaders from records, however many partitions a fencing changes.
//! A broker that is further behind gets a snapshot, which is then the shorter way.

use std::sync::Arc;

use crate::kraft::metadata::limits::{KEPT_BYTES_MAX, RECORDS_KEPT_MAX};
use crate::kraft::metadata::state::kept::weight;
use crate::kraft::metadata::state::{ChunkedList, Row};
use crate::kraft::metadata::{KafkaRecord, Record, SecurityRecord, Timestamp, Uuid};
use crate::probe::buggify;

/// The number of entries that a simulated node sometimes keeps.
const FEW_ENTRIES: usize = 8;

/// The content of one offset.
#[derive(Clone, Debug)]
pub(in crate::kraft::metadata) enum Content {
    Record(Record),
    /// `moved` has the directories of the replicas, unless all are in their brokers' homes.
    Partition {
        topic: Uuid,
        row: Row,
        moved: Option<Arc<[Uuid]>>,
    },
    Other(Box<KafkaRecord>),
}

impl Content {
    /// A rough estimate of its memory. Partitions do not count, because their number is limited.
    fn weight(&self) -> usize {
        match self {
            Self::Record(record) => weight(record),
            Self::Partition { .. } => 0,
            Self::Other(other) => match &**other {
                KafkaRecord::ClientConfig(config) => config.bytes(),
                KafkaRecord::Security(record) => SecurityRecord::bytes_of(record),
                _ => 0,
            },
        }
    }
}

/// The latest offsets without gaps, oldest first. Each has the stamp of its command.
#[derive(Clone, Debug, Default)]
pub(in crate::kraft::metadata) struct Log {
    entries: ChunkedList<(Timestamp, Content)>,
    /// The sum of the entries' weights.
    bytes: usize,
}

impl Log {
    pub(in crate::kraft::metadata) const fn entries(&self) -> &ChunkedList<(Timestamp, Content)> {
        &self.entries
    }

    /// Appends an entry to the log of a state with this number of `partitions`.
    pub(super) fn push(&mut self, stamp: Timestamp, content: Content, partitions: usize) {
        self.bytes += content.weight();
        self.entries.push_back((stamp, content));
        let is_short = buggify!("the log for Kafka's brokers is short");
        let max = if is_short { FEW_ENTRIES } else { RECORDS_KEPT_MAX + partitions };
        while self.entries.len() > max || self.bytes > KEPT_BYTES_MAX {
            self.bytes -= self.entries[0].1.weight();
            self.entries.remove_first();
        }
    }
}
