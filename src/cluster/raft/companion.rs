//! Files that a service derives from the applied entries, beside the replicated state.
//!
//! A restarted node applies only the entries after its snapshot. So the files are synced before a
//! snapshot is saved, and may lose everything that follows it.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;

/// Keeps such files. The state machine owns it, so its files close when Raft ends. An error stops
/// the node.
pub trait Companion<M>: AnyCompanion {
    /// Gets the state after each entry, and after each installed snapshot. Must be quick. Returns
    /// whether the next entry must wait for a [`sync`](Self::sync).
    fn applied(self: Arc<Self>, state: &M) -> io::Result<bool>;

    /// Makes everything durable that was applied before the call.
    fn sync(self: Arc<Self>) -> BoxFuture<'static, io::Result<()>>;
}

/// The part of a [`Companion`] that does not depend on the machine.
pub trait AnyCompanion: Send + Sync {
    /// Answers the companion of another node.
    fn answer(self: Arc<Self>, request: Bytes) -> BoxFuture<'static, io::Result<Bytes>>;

    /// A problem for the operator of a node that differs from a majority. Readers of the files may have
    /// kept that node's results.
    fn warning_of_difference(&self) -> &'static str;
}
