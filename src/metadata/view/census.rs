//! Finds the replicas that are out of service, and the partitions that use too few racks.

use std::collections::{BTreeMap, BTreeSet};

use crate::{BrokerId, PartitionKey, RackId, State};

/// The named racks of the registered brokers. Nothing is known about a broker without one.
pub struct Racks<'a> {
    names: Vec<&'a RackId>,
    /// The places in `names`.
    of: BTreeMap<BrokerId, usize>,
    /// The racks with a broker that is not cordoned.
    open: BTreeSet<usize>,
}

impl<'a> Racks<'a> {
    pub fn has_rack(&self, id: BrokerId) -> bool {
        self.of.contains_key(&id)
    }

    /// Whether two of `replicas` share a rack, although an open rack has none of them.
    pub fn is_crowded(&self, replicas: &[BrokerId]) -> bool {
        let racks = || replicas.iter().map(|id| self.of.get(id));
        let is_shared = |(place, rack)| racks().take(place).any(|earlier| earlier == rack);
        racks().enumerate().any(is_shared)
            && racks().all(|rack| rack.is_some())
            && self.open.iter().any(|open| racks().all(|rack| rack != Some(open)))
    }

    pub fn of(state: &'a State) -> Self {
        let named =
            || state.brokers().map(|it| &it.fields).filter(|it| !it.rack_id.as_str().is_empty());
        let names = Vec::from_iter(named().map(|it| &it.rack_id).collect::<BTreeSet<_>>());
        let place = |rack: &RackId| names.partition_point(|name| *name < rack);
        let of: BTreeMap<_, _> = named().map(|it| (it.broker_id, place(&it.rack_id))).collect();
        let open = of.iter().filter(|(id, _)| state.takes_replicas(**id)).map(|it| *it.1).collect();
        Racks { names, of, open }
    }
}

/// Partitions that have all their replicas in one rack, although they could use another one.
#[derive(Clone, Debug, PartialEq)]
pub struct OneRack {
    pub count: usize,
    pub first: PartitionKey,
    pub brokers: BTreeSet<BrokerId>,
}

/// A replica that a move takes away does not count.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Census {
    /// The number of replicas on each broker that is not active.
    pub down: BTreeMap<BrokerId, usize>,
    /// The number of replicas in the failed directories of each active broker.
    pub failed: BTreeMap<BrokerId, usize>,
    pub one_rack: BTreeMap<RackId, OneRack>,
    /// The partitions that could use more racks. They include those in one rack.
    pub crowded: usize,
}

impl Census {
    /// Costs O(partitions), unless all replicas are in sync and the brokers have at most one rack.
    pub fn of(state: &State) -> Census {
        let (racks, troubles, mut census) =
            (Racks::of(state), state.partition_troubles(), Census::default());
        if racks.names.len() < 2 && troubles.offline + troubles.under_replicated == 0 {
            return census;
        }
        let mut staying = Vec::new();
        for (slot, row) in state.partition_table().iter() {
            let lists = row.lists();
            staying.clear();
            staying.extend(lists.all.iter().filter(|id| !lists.removing.contains(id)));
            for id in staying.iter().filter(|id| lists.leader.is_none() || !lists.isr.contains(id))
            {
                if !state.broker_table().is_active(*id) {
                    *census.down.entry(*id).or_default() += 1;
                } else if !state.is_online(row, *id) {
                    *census.failed.entry(*id).or_default() += 1;
                }
            }
            if !racks.is_crowded(&staying) {
                continue;
            }
            census.crowded += 1;
            let rack = racks.of[&staying[0]];
            if staying.iter().all(|id| racks.of[id] == rack) {
                let none =
                    || OneRack { count: 0, first: state.key_of(slot), brokers: BTreeSet::new() };
                let found = census.one_rack.entry(racks.names[rack].clone()).or_insert_with(none);
                found.count += 1;
                found.brokers.extend(&staying);
            }
        }
        census
    }
}
