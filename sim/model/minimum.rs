//! The minimum ISR in the model, and the effects of stopping brokers: `docs/operations/restart.md`.

use serde_json::{Value, json};
use yakt_metadata::{ConfigResource, Uuid};

use super::Model;
use super::partitions::Partition;
use super::spelling::meaning;

const MINIMUM: &str = "min.insync.replicas";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Service {
    Full,
    OnlyReads,
    Offline,
}

/// The partition at the earliest end of its move, after the fewest replicas have caught up.
fn moved(it: &Partition) -> Partition {
    let mut next = it.clone();
    for joining in [&it.adding, &it.replicas] {
        if next.moves() {
            next.isr.retain(|id| !joining.contains(id));
            next.isr.extend(joining);
            next.settle();
        }
    }
    next
}

impl Model {
    fn stored_minimum(&self, owner: &ConfigResource) -> Option<usize> {
        meaning(MINIMUM, self.value(owner, MINIMUM)?).trim().parse().ok()
    }

    pub(super) fn default_minimum(&self) -> Option<usize> {
        self.stored_minimum(&ConfigResource::Broker(None))
    }

    /// The stored minimum that overrides the file of broker `id`.
    fn dynamic_minimum(&self, id: u32) -> Option<usize> {
        let own = self.stored_minimum(&ConfigResource::Broker(id.try_into().ok()));
        own.or_else(|| self.default_minimum())
    }

    /// The minimum of broker `id` for the topics that have none.
    pub(super) fn minimum_of(&self, id: u32) -> usize {
        self.dynamic_minimum(id).or(self.file_of(id).map(|it| it.min_isr as usize)).unwrap_or(1)
    }

    pub(super) fn has_overridden_file(&self) -> bool {
        self.live_ids()
            .any(|id| self.file_of(id).is_some_and(|it| self.minimum_of(id) < it.min_isr as usize))
    }

    /// The highest `min.insync.replicas` of a topic at any of these leaders.
    pub fn strictest_minimum(&self, topic: Uuid, leaders: &[u32]) -> usize {
        let own = self.topic_resource(topic).and_then(|it| self.stored_minimum(&it));
        leaders.iter().map(|id| own.unwrap_or_else(|| self.minimum_of(*id))).max().unwrap_or(1)
    }

    /// Whether `leader` refuses a write with `in_sync` replicas in the ISR, as Kafka's `Partition` does.
    fn refuses(&self, it: &Partition, leader: u32, in_sync: usize) -> bool {
        in_sync < it.replicas.len().min(self.strictest_minimum(it.topic, &[leader]))
    }

    /// The records of the partitions that refuse writes.
    pub fn below_min_isr(&self) -> Vec<Value> {
        let is_below =
            |it: &&Partition| it.leader.is_some_and(|id| self.refuses(it, id, it.isr.len()));
        self.partitions.iter().filter(is_below).map(|it| self.partition_record(it)).collect()
    }

    pub fn assumed_min_isr(&self) -> Option<usize> {
        let is_stored = self.value(&ConfigResource::Broker(None), MINIMUM).is_some();
        let are_read = self.live_ids().map(|id| self.file_of(id).is_some()).min() == Some(true);
        (self.kafka.is_some() && !is_stored && !are_read).then_some(1)
    }

    fn service(&self, it: &Partition, down: &[u32]) -> Service {
        let left: Vec<_> = it.isr.iter().filter(|id| !down.contains(id)).collect();
        if left.is_empty() {
            Service::Offline
        } else if left.iter().any(|leader| self.refuses(it, **leader, left.len())) {
            Service::OnlyReads
        } else {
            Service::Full
        }
    }

    /// The topic, the number, the effect and `unavoidable` of each partition that a stop of the brokers
    /// `named` harms, if the `silent` ones are dead.
    pub fn endangered(&self, named: &[u32], silent: &[u32]) -> Result<Vec<Value>, &'static str> {
        named.iter().try_for_each(|id| self.latest(*id).map(drop).ok_or("unknown_broker"))?;
        let down = [named, silent].concat();
        let relies =
            |it: &Partition| named.iter().any(|id| self.is_active(*id) && it.isr.contains(id));
        let harm = |it: &Partition| {
            let stages = [it.clone(), moved(it)].into_iter().filter(relies);
            let worst = stages.map(|it| self.service(&it, &down)).max()?;
            let mut best = it.clone();
            best.replicas.retain(|id| !it.removing.contains(id));
            best.isr.clone_from(&best.replicas);
            let effect = match worst {
                Service::Full => return None,
                Service::OnlyReads => "belowMinIsr",
                Service::Offline => "offline",
            };
            Some(json!([
                self.topic_name(it.topic),
                it.id,
                effect,
                self.service(&best, named) >= worst
            ]))
        };
        Ok(self.partitions.iter().filter(|it| it.leader.is_some()).filter_map(harm).collect())
    }
}
