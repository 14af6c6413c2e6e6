//! A redb file with the node's identity and its latest snapshot.
//!
//! - [`open`] opens the file, and refuses a damaged one.
//! - [`identity`] records the node that the directory belongs to.
//! - [`origin`] records the source of a restored or recovered cluster.
//! - [`meta`] is a table of single values, each with a checksum. The identity is one of them.
//! - [`rows`] writes and reads the bytes of a snapshot, in rows of one page each.
//!   [`snapshot_store`] and [`snapshot_data`] are the interface for Raft.
//!
//! For some kinds of damage, redb panics instead of returning an error. Every access therefore runs
//! inside [`catch_panic`], which reports a panic as damage.
//!
//! Limit: if the process did not stop cleanly, redb cannot distinguish a damaged last commit from a
//! commit torn by a power loss. It rolls back to the previous commit. To distinguish the two cases,
//! every commit would need a second sync. [`storage`](super::storage) detects the loss of a
//! snapshot if the log was purged after that snapshot.

mod errors;
mod identity;
mod meta;
mod open;
mod origin;
mod rows;
mod safeguards;
mod snapshot_data;
mod snapshot_store;
#[cfg(test)]
mod tests;

pub(super) use errors::catch_panic;
pub use identity::Identity;
pub(super) use identity::{claim, condemn, is_condemned, is_restoring, mark_restoring};
pub(super) use open::open_database;
pub use open::{CLAIMED_NAME, FILE_NAME};
pub(crate) use origin::{Origin, OriginStore};
pub use rows::Rows;
pub(super) use rows::{check_and_find_snapshot_end, read_snapshot, write_snapshot};
pub(crate) use safeguards::{SafeguardStore, Safeguards};
pub use snapshot_data::SnapshotData;
pub use snapshot_store::SnapshotStore;
