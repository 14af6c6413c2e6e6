//! The names of hosts in records, checkers and the network.

use yakt_cluster::node::NodeId;

/// Default number of nodes in a cluster.
pub const NODES: NodeId = 5;

/// Maximum number of nodes in a cluster.
pub(crate) const NODES_MAX: NodeId = 9;

/// The host of node `id`.
#[must_use]
pub fn host(id: NodeId) -> String {
    format!("n{id}")
}

/// The HTTP address of node `id`.
#[must_use]
pub fn http(id: NodeId) -> String {
    format!("n{id}:5011")
}

/// The node at `addr`, which is `nID:PORT`.
#[must_use]
pub fn node_of(addr: &str) -> Option<NodeId> {
    addr.strip_prefix('n')?.split(':').next()?.parse().ok()
}

/// The host of client number `client`, counted from 1.
#[must_use]
pub fn client_host(client: usize) -> String {
    format!("c{client}")
}
