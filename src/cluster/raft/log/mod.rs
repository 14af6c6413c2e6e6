//! The Raft log: in memory for readers, and in a journal on the disk.
//!
//! - [`store`] is the log as openraft sees it. It keeps all entries after the purge point in memory
//!   ([`entries`]), so reads never wait for the disk. Snapshots limit the number of these entries.
//! - [`writer`] passes all writes to the journal in the order in which Raft made them. It combines
//!   waiting writes into one record. After the first error, it refuses all further writes: a failed
//!   fsync may have lost data, and a second fsync would not report the loss.
//! - [`journal`] writes records to a few files. At a start, [`replay`] rebuilds the log from these
//!   records.

mod entries;
mod journal;
mod opened;
mod pace;
mod replay;
mod stopped;
mod store;
mod writer;

pub(super) use opened::OpenLog;
pub(super) use stopped::StoppedLog;
pub use store::LogStore;
