//! The replicas that partitions had before their reassignments in progress: their *origins*.
//!
//! A partition's record does not show its origin. The record loses the order of the old replicas.
//! After a change of the target, it also lists the earlier target among the replicas to remove.

use std::collections::BTreeMap;

use imbl::OrdMap;

use super::{Lists, Slot};
use crate::BrokerId;

/// The form of [`Origins`] in a snapshot.
pub(in crate::state) type WrittenOrigins = BTreeMap<Slot, Vec<BrokerId>>;

/// The remembered origins. A partition has none if it was created during its reassignment, or if
/// it has not changed since version 1.
#[derive(Clone, Debug, Default)]
pub(crate) struct Origins(OrdMap<Slot, Vec<BrokerId>>);

impl Origins {
    pub(in crate::state) fn restore(written: WrittenOrigins) -> Self {
        Self(written.into_iter().collect())
    }

    pub(in crate::state) fn written(&self) -> WrittenOrigins {
        self.0.iter().map(|(slot, origin)| (*slot, origin.clone())).collect()
    }

    /// The origin of the partition in `slot`, whose lists are `lists`. If none is remembered, this
    /// is every replica that is not being added.
    pub(crate) fn of(&self, slot: Slot, lists: &Lists<'_>) -> Vec<BrokerId> {
        let settled = lists.all.iter().copied().filter(|id| !lists.adding.contains(id));
        self.0.get(&slot).cloned().unwrap_or_else(|| settled.collect())
    }

    /// Remembers the origin of a partition whose lists were `before` until now.
    pub(super) fn remember(&mut self, slot: Slot, before: &Lists<'_>) {
        if !self.0.contains_key(&slot) {
            self.0.insert(slot, self.of(slot, before));
        }
    }

    pub(super) fn forget(&mut self, slot: Slot) {
        self.0.remove(&slot);
    }
}
