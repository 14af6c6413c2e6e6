//! One node's news of the nodes' Kafka addresses, and of the brokers that reach it.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::env::{Env, rt};
use crate::kraft::metadata::BrokerId;
use crate::raft::{NodeId, Term};

/// The failed attempts in a row at one address.
#[derive(Clone, Serialize, Deserialize)]
pub(in crate::kraft::kafka) struct Failures {
    pub(in crate::kraft::kafka) count: u32,
    pub(in crate::kraft::kafka) reason: String,
}

/// The last attempt at one node. `I` is a monotonic clock's instant.
pub(in crate::kraft::kafka) struct Attempt<I> {
    pub(in crate::kraft::kafka) addr: String,
    pub(in crate::kraft::kafka) failures: Option<Failures>,
    pub(in crate::kraft::kafka) at: I,
    pub(in crate::kraft::kafka) pause: Duration,
}

/// One node's answer to the leader.
#[derive(Serialize, Deserialize)]
pub(in crate::kraft::kafka) struct News {
    pub(in crate::kraft::kafka) node: NodeId,
    pub(in crate::kraft::kafka) term: Term,
    pub(in crate::kraft::kafka) attempts: BTreeMap<NodeId, Option<Failures>>,
    pub(in crate::kraft::kafka) bad_settings: Vec<String>,
    pub(in crate::kraft::kafka) warnings: Vec<String>,
}

/// One node's observations under the leader of one term. `I` is a monotonic clock's instant.
pub(in crate::kraft::kafka) struct Observations<I> {
    pub(in crate::kraft::kafka) term: Term,
    /// The last heartbeat or registration of each broker.
    pub(in crate::kraft::kafka) contacts: BTreeMap<BrokerId, I>,
    /// This node's last attempt at the address of each other node.
    pub(in crate::kraft::kafka) attempts: BTreeMap<NodeId, Attempt<I>>,
    /// The answers of the running members to the leader.
    pub(in crate::kraft::kafka) news: BTreeMap<NodeId, News>,
}

impl<I> Observations<I> {
    pub(in crate::kraft::kafka) const fn new(term: Term) -> Self {
        Self { term, contacts: BTreeMap::new(), attempts: BTreeMap::new(), news: BTreeMap::new() }
    }
}

pub(in crate::kraft::kafka) struct Reach<E: Env> {
    pub(in crate::kraft::kafka) seen: Mutex<Observations<rt::Instant<E>>>,
    /// Held while the lead is passed on, so that no fencing overtakes that.
    pub(in crate::kraft::kafka) passing: tokio::sync::Mutex<()>,
}

impl<E: Env> Default for Reach<E> {
    fn default() -> Self {
        Self { seen: Mutex::new(Observations::new(0)), passing: tokio::sync::Mutex::default() }
    }
}
