//! One node's news of the nodes' Kafka addresses, and of the brokers that reach it.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::{NodeId, Term};
use yakt_metadata::BrokerId;

/// The failed attempts in a row at one address.
#[derive(Clone, Serialize, Deserialize)]
pub(in crate::kafka) struct Failures {
    pub(in crate::kafka) count: u32,
    pub(in crate::kafka) reason: String,
}

/// The last attempt at one node. `I` is a monotonic clock's instant.
pub(in crate::kafka) struct Attempt<I> {
    pub(in crate::kafka) addr: String,
    pub(in crate::kafka) failures: Option<Failures>,
    pub(in crate::kafka) at: I,
    pub(in crate::kafka) pause: Duration,
}

/// One node's answer to the leader.
#[derive(Serialize, Deserialize)]
pub(in crate::kafka) struct News {
    pub(in crate::kafka) node: NodeId,
    pub(in crate::kafka) term: Term,
    pub(in crate::kafka) attempts: BTreeMap<NodeId, Option<Failures>>,
    pub(in crate::kafka) bad_settings: Vec<String>,
    pub(in crate::kafka) warnings: Vec<String>,
}

/// One node's observations under the leader of one term. `I` is a monotonic clock's instant.
pub(in crate::kafka) struct Observations<I> {
    pub(in crate::kafka) term: Term,
    /// The last heartbeat or registration of each broker.
    pub(in crate::kafka) contacts: BTreeMap<BrokerId, I>,
    /// This node's last attempt at the address of each other node.
    pub(in crate::kafka) attempts: BTreeMap<NodeId, Attempt<I>>,
    /// The answers of the running members to the leader.
    pub(in crate::kafka) news: BTreeMap<NodeId, News>,
}

impl<I> Observations<I> {
    pub(in crate::kafka) const fn new(term: Term) -> Self {
        Self { term, contacts: BTreeMap::new(), attempts: BTreeMap::new(), news: BTreeMap::new() }
    }
}

pub(in crate::kafka) struct Reach<E: Env> {
    pub(in crate::kafka) seen: Mutex<Observations<rt::Instant<E>>>,
    /// Held while the lead is passed on, so that no fencing overtakes that.
    pub(in crate::kafka) passing: tokio::sync::Mutex<()>,
}

impl<E: Env> Default for Reach<E> {
    fn default() -> Self {
        Self { seen: Mutex::new(Observations::new(0)), passing: tokio::sync::Mutex::default() }
    }
}
