//! Partitions in the model.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use yakt_metadata::{
    AlterPartition, BrokerRef, CreatePartition, Incarnation, IsrMember, LeaderChoice, PartitionId,
    ReassignPartition, Uuid,
};

use super::ballot::Ballot;
use super::{Answer, Model, envelope};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Partition {
    pub topic: Uuid,
    pub id: u32,
    pub replicas: Vec<u32>,
    pub isr: Vec<u32>,
    pub(super) removing: Vec<u32>,
    pub(super) adding: Vec<u32>,
    /// The replicas from before the move in progress, if they are remembered.
    pub(super) origin: Option<Vec<u32>>,
    pub leader: Option<u32>,
    pub(super) epoch: u32,
    pub(super) leader_epoch: u32,
    pub(super) recovering: bool,
    /// The eligible leader replicas, by id.
    pub elr: Vec<u32>,
    pub(super) last_leader: Option<u32>,
    /// The log directory of each replica, in Kafka mode.
    pub(super) directories: BTreeMap<u32, Uuid>,
    pub(super) stamp: u64,
}

impl Partition {
    pub(super) const fn key(&self) -> (Uuid, u32) {
        (self.topic, self.id)
    }

    /// The replicas after the move in progress.
    pub fn target(&self) -> Vec<u32> {
        self.replicas.iter().copied().filter(|id| !self.removing.contains(id)).collect()
    }

    /// Begins a move, or changes its target.
    pub fn aim(&mut self, target: Vec<u32>) {
        let without = |ids: &[u32], others: &[u32]| {
            sorted(ids.iter().copied().filter(|id| !others.contains(id)).collect())
        };
        let origin = self.origin();
        self.removing = without(&self.replicas, &target);
        self.adding = without(&target, &origin);
        self.replicas = [target, self.removing.clone()].concat();
        self.origin = Some(origin);
    }

    pub fn moves(&self) -> bool {
        !self.removing.is_empty() || !self.adding.is_empty()
    }

    /// Ends a reassignment if the new replicas are in sync.
    pub(super) fn settle(&mut self) {
        let stays = |ids: &[u32]| -> Vec<u32> {
            ids.iter().copied().filter(|id| !self.removing.contains(id)).collect()
        };
        let (replicas, isr) = (stays(&self.replicas), stays(&self.isr));
        let in_sync = |ids: &[u32]| ids.iter().all(|id| isr.contains(id));
        let fewer = self.adding.len() < self.removing.len();
        if self.moves()
            && !isr.is_empty()
            && in_sync(&self.adding)
            && (!fewer || in_sync(&replicas))
        {
            (self.replicas, self.isr) = (replicas, isr);
            (self.removing, self.adding) = (vec![], vec![]);
        }
        if !self.moves() {
            self.origin = None;
        }
    }

    /// The replicas that a cancel restores.
    pub fn origin(&self) -> Vec<u32> {
        let settled = self.replicas.iter().copied().filter(|id| !self.adding.contains(id));
        self.origin.clone().unwrap_or_else(|| settled.collect())
    }
}

fn sorted(mut ids: Vec<u32>) -> Vec<u32> {
    ids.sort_unstable();
    ids
}

impl Model {
    pub(super) fn partition_record(&self, partition: &Partition) -> Value {
        let leader = partition.leader.and_then(|id| Some(self.latest(id)?.uuid.to_string()));
        let fields = json!({
            "partitionId": partition.id, "topicUUID": partition.topic,
            "replicas": partition.replicas, "ISR": partition.isr,
            "removingReplicas": partition.removing, "addingReplicas": partition.adding,
            "leader": leader.unwrap_or_default(), "partitionEpoch": partition.epoch,
            "leaderEpoch": partition.leader_epoch, "recovering": partition.recovering,
        });
        envelope("PartitionRecord", &fields, partition.stamp)
    }

    /// The topic, number, leader, leader epoch, partition epoch and replicas of the `n`-th
    /// partition. `n` wraps around.
    pub fn nth_partition(&self, n: usize) -> Option<(Uuid, u32, u32, u32, u32, Vec<u32>)> {
        let some = self.partitions.get(n % self.partitions.len().max(1))?;
        let leader = some.leader.unwrap_or(0);
        Some((some.topic, some.id, leader, some.leader_epoch, some.epoch, some.replicas.clone()))
    }

    /// The number of a topic's partitions.
    ///
    /// # Panics
    ///
    /// If the number does not fit.
    pub fn partition_count(&self, topic: Uuid) -> u32 {
        u32::try_from(self.sizes(topic).len()).expect("a small number")
    }

    pub(super) fn new_partition(&mut self, topic: Uuid, id: u32, replicas: Vec<u32>) -> Value {
        let mut isr: Vec<u32> =
            replicas.iter().copied().filter(|id| self.is_electable(*id)).collect();
        let leader = isr.first().copied();
        if isr.is_empty() {
            isr.extend(replicas.first());
        }
        self.add(Partition {
            topic,
            id,
            replicas,
            isr,
            removing: vec![],
            adding: vec![],
            origin: None,
            leader,
            stamp: self.now,
            ..Partition::default()
        })
    }

    fn add(&mut self, mut partition: Partition) -> Value {
        // A restore skips at least 1,000 epochs, and a partition that is added later uses none of them.
        if self.kafka.is_some() {
            let first = self.partitions.iter().find(|it| it.key() == (partition.topic, 0));
            partition.leader_epoch =
                first.map(|it| it.leader_epoch).filter(|it| *it >= 1_000).unwrap_or(0);
            partition.epoch = partition.leader_epoch;
        }
        self.partitions.push(Partition::default());
        self.replace(self.partitions.len() - 1, partition)
    }

    /// Replaces the partition at `at` with `next`. Returns whether they differ.
    pub(super) fn put(&mut self, at: usize, mut next: Partition) -> bool {
        let before = &self.partitions[at];
        if *before == (Partition { origin: before.origin.clone(), ..next.clone() }) {
            return false;
        }
        let lost = before.replicas.iter().any(|id| !next.replicas.contains(id));
        next.leader_epoch += u32::from(before.leader != next.leader || lost);
        next.epoch += 1;
        next.stamp = self.now;
        self.replace(at, next);
        true
    }

    pub(super) fn replace(&mut self, at: usize, mut next: Partition) -> Value {
        self.place_in_directories(&mut next);
        self.update_marks(&next);
        let record = self.write(self.partition_record(&next), self.fetched_partition(&next));
        self.partitions[at] = next;
        record
    }

    /// A new incarnation of broker `id` makes the pending requests to add the broker to an ISR
    /// stale.
    pub(super) fn broker_returned(&mut self, id: u32) {
        for at in 0..self.partitions.len() {
            let it = self.partitions[at].clone();
            if it.leader.is_some() && it.replicas.contains(&id) && !it.isr.contains(&id) {
                self.replace(at, Partition { epoch: it.epoch + 1, stamp: self.now, ..it });
            }
        }
    }

    fn ids(
        &self,
        brokers: &[BrokerRef],
        among: Option<&[u32]>,
        code: &'static str,
    ) -> Result<Vec<u32>, &'static str> {
        let mut ids = vec![];
        for broker in brokers {
            let id = self.live(broker)?.id;
            if ids.contains(&id) {
                return Err(code);
            }
            ids.push(id);
        }
        let all_known = among.is_none_or(|among| ids.iter().all(|id| among.contains(id)));
        if all_known { Ok(ids) } else { Err(code) }
    }

    pub(super) fn create_partition(&mut self, change: &CreatePartition) -> Answer {
        let id = change.partition_id.get();
        if !self.topic_uuids().contains(&change.topic) {
            return Err("unknown_topic");
        }
        if self.partition(change.topic, change.partition_id).is_ok() {
            return Err("duplicate_partition");
        }
        let replicas = self.ids(&change.replicas, None, "invalid_replicas")?;
        if !replicas.iter().all(|id| self.takes_replicas(*id)) {
            return Err("invalid_assignment");
        }
        let is_active = |id: &u32| self.is_active(*id);
        let isr = match &change.isr {
            None => {
                let isr: Vec<u32> =
                    replicas.iter().copied().filter(|id| self.is_electable(*id)).collect();
                if isr.is_empty() { replicas.first().copied().into_iter().collect() } else { isr }
            }
            Some(isr) => {
                let isr = self.ids(isr, Some(&replicas), "invalid_isr")?;
                if !isr.iter().all(is_active) {
                    return Err("broker_fenced");
                }
                isr
            }
        };
        let leader = match change.leader {
            LeaderChoice::Nobody => None,
            LeaderChoice::Preferred => {
                replicas.iter().copied().find(|id| isr.contains(id) && self.is_electable(*id))
            }
            LeaderChoice::Broker(leader) => {
                let leader = self.live(&leader)?.id;
                if !isr.contains(&leader) || !self.is_electable(leader) {
                    return Err("invalid_leader");
                }
                Some(leader)
            }
        };
        let removing = self.ids(&change.removing, Some(&replicas), "invalid_reassignment")?;
        let adding = self.ids(&change.adding, Some(&replicas), "invalid_reassignment")?;
        for passing in [&removing, &adding] {
            self.allow_growth(change.topic, 1, replicas.len() - passing.len())?;
        }
        Ok(Some(self.add(Partition {
            topic: change.topic,
            id,
            replicas,
            isr,
            removing,
            adding,
            origin: None,
            leader,
            stamp: self.now,
            ..Partition::default()
        })))
    }

    pub(super) fn partition(&self, topic: Uuid, id: PartitionId) -> Result<usize, &'static str> {
        if !self.topic_uuids().contains(&topic) {
            return Err("unknown_topic");
        }
        let found = self.partitions.iter().position(|p| (p.topic, p.id) == (topic, id.get()));
        found.ok_or("unknown_partition")
    }

    pub(super) fn alter_partition(&mut self, change: &AlterPartition) -> Answer {
        let AlterPartition { leader, broker_epoch, .. } = *change;
        self.session(Incarnation { broker_id: leader, broker_epoch })?;
        let at = self.partition(change.topic, change.partition_id)?;
        let mut next = self.partitions[at].clone();
        let (known, epoch) = (change.leader_epoch.get(), change.partition_epoch.get());
        if known > next.leader_epoch || epoch > next.epoch {
            return Err("future_epoch");
        }
        if known < next.leader_epoch {
            return Err("fenced_leader_epoch");
        }
        if next.leader != Some(leader.get()) {
            return Err("not_leader");
        }
        if epoch < next.epoch {
            return Err("stale_partition_epoch");
        }
        let named = |broker: &BrokerRef| match broker {
            BrokerRef::Id(id) => Some(id.get()),
            BrokerRef::Uuid(_) => self.position(broker).map(|at| self.brokers[at].id),
        };
        let isr: Option<Vec<u32>> = change.isr.iter().map(|member| named(&member.broker)).collect();
        let isr = isr.ok_or("ineligible_replica")?;
        let repeats = isr.iter().enumerate().any(|(n, id)| isr[..n].contains(id));
        let strange = isr.iter().any(|id| !next.replicas.contains(id));
        let recovers = change.recovering && (isr.len() > 1 || !next.recovering);
        if repeats || strange || !isr.contains(&leader.get()) || recovers {
            return Err("invalid_isr");
        }
        let is_eligible = |member: &IsrMember| {
            self.live(&member.broker).is_ok_and(|broker| {
                let epoch = member.broker_epoch;
                broker.is_active() && epoch.is_none_or(|it| it.get() == broker.registered_at)
            })
        };
        let is_gone = |id: &u32| !next.isr.contains(id) && !self.is_online(&next, *id);
        if !change.isr.iter().all(is_eligible) || isr.iter().any(is_gone) {
            return Err("ineligible_replica");
        }
        next.isr = next.replicas.iter().copied().filter(|id| isr.contains(id)).collect();
        next.recovering = change.recovering;
        self.settle(&mut next);
        self.hold(at, next, Ballot::USUAL);
        Ok(Some(self.partition_record(&self.partitions[at])))
    }

    pub(super) fn reassign(&mut self, change: &ReassignPartition) -> Answer {
        let at = self.partition(change.topic, change.partition_id)?;
        let mut next = self.partitions[at].clone();
        if next.leader.is_some_and(|id| self.misses_records(id)) {
            return Err("invalid_assignment");
        }
        let mut ballot = Ballot::CLEAN;
        if let Some(target) = &change.replicas {
            let target = self.ids(target, None, "").map_err(|_| "invalid_assignment")?;
            let is_barred = |id: &u32| {
                self.is_cordoned(*id) || !(next.replicas.contains(id) || self.takes_replicas(*id))
            };
            if target.is_empty() || target.iter().any(is_barred) {
                return Err("invalid_assignment");
            }
            self.allow_move(next.origin().len(), target.len())?;
            next.aim(target);
            self.settle_on_good_disks(&mut next);
        } else {
            if !next.moves() {
                return Err("no_reassignment");
            }
            let is_witness = |id: &u32| {
                self.rescue.witnesses.contains(&(next.key(), *id)) || self.has_diverged(*id)
            };
            let origin = next.origin();
            let mut dropped = next.replicas.iter().filter(|id| !origin.contains(id));
            if self.version >= 5 && dropped.any(is_witness) {
                return Err("invalid_assignment");
            }
            ballot = Ballot::USUAL;
            next.replicas = origin;
            next.origin = None;
            next.isr.retain(|id| next.replicas.contains(id));
            if next.isr.is_empty() {
                if self.partitions[at].isr.iter().any(|id| next.removing.contains(id)) {
                    return Err("invalid_assignment");
                }
                let first = self.least_harmed(&next, next.replicas.iter().copied());
                let first =
                    first.filter(|_| self.unclean(change.topic)).ok_or("invalid_assignment")?;
                if !next.elr.iter().any(|id| next.replicas.contains(id)) {
                    (next.isr, next.recovering) = (vec![first], true);
                }
            }
            (next.removing, next.adding) = (vec![], vec![]);
            if self.is_stranded(&next) {
                return Err("invalid_assignment");
            }
            if self.compares_logs() && next.replicas.len() > 1 {
                next.isr.retain(|id| self.partitions[at].isr.contains(id));
            }
        }
        self.hold(at, next, ballot);
        Ok(Some(self.partition_record(&self.partitions[at])))
    }

    pub(super) fn settle_on_good_disks(&self, next: &mut Partition) {
        if !next.moves() || !self.is_stranded(next) {
            next.settle();
        }
    }

    /// Whether no replica of the target could win a clean election, because of failed directories.
    fn is_stranded(&self, it: &Partition) -> bool {
        let may_win = |id: &u32| it.isr.contains(id) || (it.isr.is_empty() && it.elr.contains(id));
        it.target().into_iter().filter(may_win).all(|id| !self.is_online(it, id))
    }

    /// Forgets the partitions of a deleted topic.
    pub(super) fn drop_partitions(&mut self, topic: Uuid) -> Vec<u32> {
        let ids = self.partitions.iter().filter(|p| p.topic == topic).map(|p| p.id).collect();
        self.partitions.retain(|partition| partition.topic != topic);
        self.rescue.witnesses.retain(|(partition, _)| partition.0 != topic);
        self.marks.retain(|(partition, _), _| partition.0 != topic);
        sorted(ids)
    }

    /// The id and replication factor of each partition of a topic, sorted by id.
    pub(super) fn sizes(&self, topic: Uuid) -> Vec<(u32, usize)> {
        let own = self.partitions.iter().filter(|partition| partition.topic == topic);
        let factor = |p: &Partition| p.replicas.len() - p.removing.len();
        let mut sizes: Vec<_> = own.map(|p| (p.id, factor(p))).collect();
        sizes.sort_unstable();
        sizes
    }
}
