//! The settings of a node.

use std::path::PathBuf;
use std::time::Duration;

use uuid::Uuid;
use yakt_base::access::Secret;
use yakt_base::machine::{QUOTA_BYTES, Version};

use crate::raft::NodeId;
use crate::raft::config::RaftOptions;
use crate::raft::observe::Observer;
use crate::transport::{TlsOptions, host_of};

/// Default limit on ordinary HTTP connections. Each takes a file descriptor and about 20 KiB.
pub const HTTP_CONNECTIONS_MAX: usize = 4_096;

/// Default limit on connections from other nodes. A peer opens up to five. So 128 suffice for a
/// dozen nodes, even while their old connections have not timed out yet.
pub(super) const RAFT_CONNECTIONS_MAX: usize = 128;

/// Default time for which every member runs a new program, before the cluster activates its
/// version. An operator can return to the old program meanwhile.
const UPGRADE_AFTER: Duration = Duration::from_mins(10);

/// The settings of a node.
///
/// ```
/// # use yakt_cluster::yakt;
/// use yakt::node::NodeOptions;
///
/// let mut options = NodeOptions::new(2, "10.0.0.2:5010", "10.0.0.2:5011", "data/node-2");
/// options.ensemble = vec!["10.0.0.1:5010".to_owned()];
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
#[expect(clippy::struct_excessive_bools, reason = "each is an option of its own")]
pub struct NodeOptions {
    /// The id of the node, 1 or more, unique in the cluster.
    pub id: NodeId,
    /// The `HOST:PORT` at which its peers reach the node.
    pub raft_addr: String,
    /// The `HOST:PORT` on which the node listens for its peers, if it is not `raft_addr`.
    pub raft_listen: Option<String>,
    /// The `HOST:PORT` at which clients reach the node.
    pub http_addr: String,
    /// Further host names under which clients reach the node, such as the name of a proxy. Browsers
    /// need a known name, and so do all clients of an open node on loopback. IP addresses, `localhost`
    /// and the hosts of the members need no entry.
    pub http_names: Vec<String>,
    /// Raft addresses of members of the cluster to join. On loopback, a node with a new directory and
    /// an empty ensemble creates a cluster. Elsewhere, that needs [`init`](super::Node::init).
    ///
    /// All nodes may also have the same list, which then includes their own addresses. The node with
    /// the lowest id creates the cluster when every node of the list runs with a new directory.
    pub ensemble: Vec<String>,
    /// Whether a node with a new directory joins as a lasting non-voter. Such a node serves all
    /// requests, but never leads, and no majority needs it. The directory keeps the choice: only
    /// [`promote_member`](super::Node::promote_member) makes the node a voter, and a voter stays one.
    pub non_voter: bool,
    /// The data directory.
    pub data: PathBuf,
    /// The settings of Raft.
    #[doc(hidden)]
    pub raft: RaftOptions,
    /// Limits on the connections that the node accepts.
    pub connections: ConnectionLimits,
    /// The largest size of the state in bytes, as
    /// [`Machine::state_bytes`](yakt_base::machine::Machine::state_bytes) counts it. While this node
    /// leads, it refuses commands that could exceed the quota. So give every node the same value.
    ///
    /// Snapshots and readers hold copies of the state. Allow four times the quota in memory.
    pub quota: u64,
    /// An id of this process, which `/cluster` and `/readyz` return in the header `yakt-instance`.
    /// With it, a program that starts a node can distinguish its own process from another process
    /// at the same address. `None` generates a random id.
    pub instance: Option<Uuid>,
    /// Makes the node act like a program that supports no later version. A new cluster then starts
    /// at this version, so that older programs can join it.
    pub newest_version: Option<Version>,
    /// The time for which this node must have run, before a cluster of the metadata activates a new
    /// version by itself. Other machines need [`Node::upgrade`](super::Node::upgrade).
    pub upgrade_after: Duration,
    /// Keeps a cluster of the metadata at this version of its machine, so that its nodes can return
    /// to their old program. A cluster that has a later version already ignores it.
    pub hold_version: Option<u32>,
    /// The [permanent id](super::ClusterStatus::permanent_id), if this node founds a cluster. By
    /// default, it is the id of that cluster.
    pub permanent_id: Option<Uuid>,
    /// The certificates for all listeners, and for calls to other nodes. In a cluster that is founded
    /// with them, HTTP clients must sign in.
    pub tls: Option<TlsOptions>,
    /// Whether HTTP clients need a token or a certificate: see [`access`](crate::http::access).
    pub authenticates: bool,
    /// Whether the operator has turned the sign-in off, although TLS implies it.
    #[doc(hidden)]
    pub declines_auth: bool,
    /// Lets the node start although strangers can use a port that is bound beyond loopback, or although
    /// its directory was secured before.
    pub insecure: bool,
    /// A token with the role `admin` that this node accepts, even without a cluster. It cannot be
    /// revoked, so use it to create other tokens.
    pub admin_token: Option<Secret>,
    /// Receives every step of the node. `None` in production.
    pub(crate) observer: Option<Observer>,
}

impl NodeOptions {
    /// The default settings of node `id`. Peers reach it at `raft_addr` and clients at `http_addr`,
    /// both `HOST:PORT`. Its files are in the directory `data`.
    ///
    /// The node creates a cluster if its directory is new. To make it join one instead, set
    /// [`ensemble`](Self::ensemble).
    pub fn new(
        id: NodeId,
        raft_addr: impl Into<String>,
        http_addr: impl Into<String>,
        data: impl Into<PathBuf>,
    ) -> Self {
        Self {
            id,
            raft_addr: raft_addr.into(),
            raft_listen: None,
            http_addr: http_addr.into(),
            http_names: Vec::new(),
            ensemble: Vec::new(),
            non_voter: false,
            data: data.into(),
            raft: RaftOptions::DEFAULT,
            connections: ConnectionLimits::default(),
            quota: QUOTA_BYTES,
            instance: None,
            newest_version: None,
            upgrade_after: UPGRADE_AFTER,
            hold_version: None,
            permanent_id: None,
            tls: None,
            authenticates: false,
            declines_auth: false,
            insecure: false,
            admin_token: None,
            observer: None,
        }
    }

    /// [`tls`](Self::tls), with the names that a cluster's key puts into the node's certificate.
    #[doc(hidden)]
    pub fn own_tls(&self) -> Option<TlsOptions> {
        let addrs = [&self.raft_addr, &self.http_addr].map(|addr| host_of(addr));
        let names =
            self.http_names.iter().cloned().chain(["localhost", "127.0.0.1"].map(String::from));
        let hosts = addrs.into_iter().chain(names).collect();
        Some(self.tls.clone()?.issuing_for(format!("node-{}", self.id), hosts))
    }

    /// Reports every step of the node to `observer`.
    #[cfg(feature = "inspect")]
    #[must_use]
    pub fn observed(self, observer: Observer) -> Self {
        Self { observer: Some(observer), ..self }
    }
}

/// The limits on incoming connections of one node.
///
/// A process cannot open a file when its connections use up all descriptors. The embedding program
/// lowers these limits to fit its descriptor limit; `yakt node` does so at its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConnectionLimits {
    /// Ordinary HTTP connections. The reserved ones
    /// ([`http::RESERVED_CONNECTIONS`](crate::http::RESERVED_CONNECTIONS) and
    /// [`http::FAREWELLS_MAX`](crate::http::FAREWELLS_MAX)) are extra.
    pub http: usize,
    /// Connections on the Raft port.
    #[doc(hidden)]
    pub raft: usize,
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        Self { http: HTTP_CONNECTIONS_MAX, raft: RAFT_CONNECTIONS_MAX }
    }
}
