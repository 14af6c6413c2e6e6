//! The answer to a command.

use crate::{Record, Rejection, Timestamp};

/// The reply to an accepted command, or the reason for its refusal.
pub type Outcome = Result<Reply, Rejection>;

/// The answer to an accepted command. A command whose change was already made is accepted too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The command's main object, as it is afterwards.
    Record(Record),
    /// The command with this stamp has no main record. Up to version 4, such a command answers with
    /// the record of `kraft.version` instead.
    Done(Timestamp),
}

impl Reply {
    /// The stamp of the record, or of the command.
    pub fn timestamp(&self) -> Timestamp {
        match self {
            Self::Record(record) => record.timestamp(),
            Self::Done(stamp) => *stamp,
        }
    }

    pub fn into_record(self) -> Option<Record> {
        match self {
            Self::Record(record) => Some(record),
            Self::Done(_) => None,
        }
    }
}
