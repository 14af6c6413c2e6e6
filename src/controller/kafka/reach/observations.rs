//! One node's news of the nodes' Kafka addresses, and of the brokers that reach it.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use yakt_cluster::node::{NodeId, Term};
use yakt_metadata::BrokerId;

/// The failed attempts in a row at one address.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Failures {
    pub(super) count: u32,
    pub(super) reason: String,
}

/// The last attempt at one node. `I` is a monotonic clock's instant.
pub(super) struct Attempt<I> {
    pub(super) addr: String,
    pub(super) failures: Option<Failures>,
    pub(super) at: I,
    pub(super) pause: Duration,
}

/// One node's answer to the leader.
#[derive(Serialize, Deserialize)]
pub(super) struct News {
    pub(super) node: NodeId,
    pub(super) term: Term,
    pub(super) attempts: BTreeMap<NodeId, Option<Failures>>,
    pub(super) bad_settings: Vec<String>,
    pub(super) warnings: Vec<String>,
}

/// One node's observations under the leader of one term. `I` is a monotonic clock's instant.
pub(super) struct Observations<I> {
    pub(super) term: Term,
    /// The last heartbeat or registration of each broker.
    pub(super) contacts: BTreeMap<BrokerId, I>,
    /// This node's last attempt at the address of each other node.
    pub(super) attempts: BTreeMap<NodeId, Attempt<I>>,
    /// The answers of the running members to the leader.
    pub(super) news: BTreeMap<NodeId, News>,
}

impl<I> Observations<I> {
    pub(super) const fn new(term: Term) -> Self {
        Self { term, contacts: BTreeMap::new(), attempts: BTreeMap::new(), news: BTreeMap::new() }
    }
}
