//! The state of a node's search for rivals. `membership/rivals` has the rules.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use tokio::sync::Notify;
use uuid::Uuid;

use crate::env::{Env, rt};
use crate::raft::storage::{Origin, OriginStore};

/// A cluster, and the Raft address of one of its nodes.
pub(super) type Rival = (Uuid, String);

/// A node's knowledge of other clusters with its data.
pub(super) struct Rivals<E: Env> {
    pub(super) store: OriginStore,
    pub(super) knowledge: Mutex<Knowledge<E>>,
    pub(super) changed: Notify,
}

pub(super) struct Knowledge<E: Env> {
    pub(super) origin: Option<Origin>,
    /// The origin on the disk.
    pub(super) saved: Option<Origin>,
    /// Whether this node has finished the questions of its start.
    pub(super) has_asked: bool,
    pub(super) has_seen_leader: bool,
    /// The directories of the members that have the origin.
    pub(super) informed: BTreeSet<Uuid>,
    /// The addresses of the winners that losers have named.
    pub(super) referred: BTreeSet<String>,
    /// A cluster that serves beside this one, and the time of its last card.
    pub(super) beside: Option<(Rival, rt::Instant<E>)>,
    /// The cluster because of which this node stops.
    pub(super) end: Option<Rival>,
}

impl<E: Env> Knowledge<E> {
    pub(super) fn lose(&mut self, winner: Rival) {
        if let Some(origin) = &mut self.origin {
            origin.lost_to = Some(winner.clone());
        }
        self.end = Some(winner);
    }
}

impl<E: Env> Rivals<E> {
    pub(super) fn new(store: OriginStore) -> Self {
        let knowledge = Knowledge {
            origin: store.found.clone(),
            saved: store.found.clone(),
            has_asked: false,
            has_seen_leader: false,
            informed: BTreeSet::new(),
            referred: BTreeSet::new(),
            beside: None,
            end: store.found.as_ref().and_then(|origin| origin.lost_to.clone()),
        };
        Self { store, knowledge: Mutex::new(knowledge), changed: Notify::new() }
    }

    /// Waits until `is_met`. Only one task may wait at a time.
    pub(super) async fn until(&self, is_met: fn(&Knowledge<E>) -> bool) {
        while !is_met(&self.knowledge.lock()) {
            self.changed.notified().await;
        }
    }
}
