//! The numbers of Raft that a state machine may store.

/// A node's id: `-i` on the command line, 1 or more, unique in the cluster.
pub type NodeId = u64;
/// A Raft term (Raft §5.1).
pub type Term = u64;
