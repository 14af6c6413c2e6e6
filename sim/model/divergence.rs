//! The brokers that a rescue has left out: "A broker was left out" in `docs/kafka/rescue.md`.

use std::collections::{BTreeMap, BTreeSet};

use yakt_metadata::{DivergentFetch, Incarnation, Uuid};

use super::partitions::Partition;
use super::{Answer, Model};

/// The open ends of a rescue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rescue {
    /// The brokers of another history, and whether each has dropped its metadata.
    pub diverged: BTreeMap<u32, bool>,
    /// The replicas whose logs must be compared before their partitions get leaders.
    pub witnesses: BTreeSet<((Uuid, u32), u32)>,
}

impl Model {
    pub fn has_diverged(&self, id: u32) -> bool {
        self.rescue.diverged.contains_key(&id) && self.is_live(id)
    }

    /// The partitions that wait for a comparison, or have a replica of another history.
    pub fn disputed_partitions(&self) -> BTreeSet<(Uuid, u32)> {
        let split = self.rescue.diverged.keys().flat_map(|id| {
            self.partitions.iter().filter(|it| it.replicas.contains(id)).map(Partition::key)
        });
        self.rescue.witnesses.iter().map(|(key, _)| *key).chain(split).collect()
    }

    fn is_returning(&self, id: u32) -> bool {
        self.rescue.diverged.get(&id) == Some(&true)
    }

    pub(super) fn is_electable(&self, id: u32) -> bool {
        self.is_active(id) && !self.misses_records(id)
    }

    pub(super) fn note_divergence(&mut self, broker: Incarnation, fetch: DivergentFetch) -> Answer {
        let id = broker.broker_id.get();
        let is_refused = self.rescue.diverged.get(&id) == Some(&false);
        if self.is_live(id) || !is_refused || fetch != DivergentFetch::Reset {
            self.session(broker)?;
        }
        if fetch == DivergentFetch::Follows {
            return Ok(None);
        }
        self.rescue.diverged.insert(id, fetch == DivergentFetch::Reset);
        if fetch == DivergentFetch::Reset {
            self.findings.ahead.remove(&id);
        }
        if fetch == DivergentFetch::Ahead {
            self.leave_as_follower(id);
        } else {
            self.dispute(id);
        }
        Ok(None)
    }

    pub(super) fn leave_as_follower(&mut self, id: u32) {
        for at in 0..self.partitions.len() {
            let it = self.partitions[at].clone();
            if it.isr.contains(&id) && it.leader.is_some_and(|leader| leader != id) {
                let (epoch, leader_epoch) = (it.epoch + 1, it.leader_epoch + 1);
                self.leave_isr(at, Partition { epoch, leader_epoch, ..it }, id);
            }
        }
    }

    /// Broker `id` has registered anew.
    pub(super) fn rejoin(&mut self, id: u32, was_closed: bool) {
        if self.rescue.diverged.get(&id).is_some_and(|has_dropped| *has_dropped || was_closed) {
            self.rescue.diverged.remove(&id);
            self.dispute(id);
        }
    }

    fn dispute(&mut self, id: u32) {
        for at in 0..self.partitions.len() {
            let it = self.partitions[at].clone();
            if it.replicas.len() < 2
                || !it.replicas.contains(&id)
                || !(self.is_online(&it, id) || self.is_returning(id))
            {
                continue;
            }
            let rivals =
                it.replicas.iter().filter(|other| **other == id || self.has_diverged(**other));
            let all: Vec<_> = rivals
                .chain(&it.isr)
                .chain(&it.elr)
                .chain(&it.last_leader)
                .map(|id| (it.key(), *id))
                .collect();
            self.rescue.witnesses.extend(all);
            let (isr, elr, leader, last_leader, recovering) = Default::default();
            let next = Partition { isr, leader, recovering, elr, last_leader, ..it.clone() };
            if next != it {
                self.replace(
                    at,
                    Partition {
                        epoch: it.epoch + 1,
                        leader_epoch: it.leader_epoch + 1,
                        stamp: self.now,
                        ..next
                    },
                );
            }
        }
    }

    /// Whether all witnesses of a partition can be heard. `None` if it has none.
    pub(super) fn may_settle(&self, it: &Partition, runs: impl Fn(&u32) -> bool) -> Option<bool> {
        let all =
            || it.replicas.iter().filter(|id| self.rescue.witnesses.contains(&(it.key(), **id)));
        let is_gone = |id: u32| !self.is_live(id) && !self.is_returning(id);
        all().next().map(|_| all().any(&runs) && all().all(|id| runs(id) || is_gone(*id)))
    }
}
