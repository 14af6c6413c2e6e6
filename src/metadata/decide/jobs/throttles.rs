//! The replication throttles of jobs (KIP-73).
//!
//! A topic lists its throttled replicas, and a broker has one rate for all of them. A broker never
//! holds back a follower that is in sync. Operators edit the same configs, so jobs remove only the
//! items that they have added, and restore a rate only while it has their value.

use std::collections::{BTreeMap, BTreeSet};

use super::Draft;
use crate::decide::configs::invalid_config;
use crate::limits::CONFIG_VALUE_CHARS_MAX;
use crate::state::{Entry, HeldRate, Side, State};
use crate::{
    BrokerId, ConfigRecord, ConfigResource, ConfigValue, Flight, PartitionKey, Rejection, Stamped,
    Uuid,
};

impl Side {
    const BOTH: [Self; 2] = [Self::Leader, Self::Follower];

    const fn list(self) -> &'static str {
        match self {
            Self::Leader => "leader.replication.throttled.replicas",
            Self::Follower => "follower.replication.throttled.replicas",
        }
    }

    const fn rate(self) -> &'static str {
        match self {
            Self::Leader => "leader.replication.throttled.rate",
            Self::Follower => "follower.replication.throttled.rate",
        }
    }

    /// Any replica may become the leader during a move, even a new one.
    fn brokers(self, flight: &Flight) -> impl Iterator<Item = BrokerId> {
        let old = flight.origin.iter().filter(move |_| self == Self::Leader);
        old.chain(flight.target.iter().filter(|id| !flight.origin.contains(id))).copied()
    }

    fn items(self, (_, partition): PartitionKey, flight: &Flight) -> impl Iterator<Item = String> {
        self.brokers(flight).map(move |broker| format!("{partition}:{broker}"))
    }
}

/// The owner of a topic's list, and its value. `None` if the topic is deleted.
fn list_of(state: &State, topic: Uuid, side: Side) -> Option<(ConfigResource, &str)> {
    let owner = ConfigResource::Topic(state.topic(&topic)?.fields.name.clone());
    let value = state.config_table().value(&owner, side.list()).unwrap_or_default();
    Some((owner, value))
}

/// The lengths that the lists reach in one command.
#[derive(Default)]
pub(super) struct Room(BTreeMap<(Uuid, Side), usize>);

impl Room {
    /// Refuses a move that could not be throttled.
    pub(super) fn reserve(
        &mut self,
        state: &State,
        key: &PartitionKey,
        flight: &Flight,
    ) -> Result<(), Rejection> {
        for side in Side::BOTH {
            let Some((owner, list)) = list_of(state, key.0, side) else { continue };
            let length = self.0.entry((key.0, side)).or_insert(list.len());
            *length += side.items(*key, flight).map(|item| item.len() + 1).sum::<usize>();
            if *length > CONFIG_VALUE_CHARS_MAX {
                return Err(invalid_config(format!(
                    "config {} of {owner} has no room for the throttle; shorten it, or allow fewer \
                     moves",
                    side.list()
                )));
            }
        }
        Ok(())
    }
}

impl Draft<'_> {
    pub(super) fn check_room_for_job(&mut self, id: u64) -> Result<(), Rejection> {
        let (state, mut room) = (self.decider.state, Room::default());
        self.job(id)?.flights.iter().try_for_each(|(key, flight)| room.reserve(state, key, flight))
    }

    /// The records after which exactly the moves of throttled jobs are throttled.
    ///
    /// A broker keeps its rate between two moves, because each change makes it reload its configs.
    pub(super) fn write_throttles(&mut self) -> Vec<Entry> {
        let throttled =
            || self.jobs.all.values().filter(|it| it.throttle.is_some() && it.is_busy());
        let rate = throttled().filter_map(|job| job.throttle).min();
        let mut brokers: BTreeSet<_> = self.jobs.rates.keys().copied().collect();
        let mut lists: BTreeMap<_, _> =
            self.jobs.listed.keys().map(|key| (*key, BTreeSet::new())).collect();
        for (key, flight) in throttled().flat_map(|job| &job.flights) {
            for side in Side::BOTH {
                lists.entry((key.0, side)).or_default().extend(side.items(*key, flight));
                brokers.extend(Side::Leader.brokers(flight).map(|id| (id, side)));
            }
        }
        let mut entries: Vec<_> =
            brokers.into_iter().filter_map(|key| self.write_rate(key, rate)).collect();
        entries.extend(lists.into_iter().filter_map(|(key, wanted)| self.write_list(key, wanted)));
        entries
    }

    fn write_rate(
        &mut self,
        key @ (id, side): (BrokerId, Side),
        rate: Option<u64>,
    ) -> Option<Entry> {
        let owner = ConfigResource::Broker(Some(id));
        let present = self.decider.state.config_table().get(&owner, side.rate());
        let present = present.and_then(|it| it.fields.value.clone());
        let text = |rate: u64| rate.to_string().parse::<ConfigValue>().ok();
        let held = self.jobs.rates.remove(&key);
        let before = match &held {
            Some(held) if present == text(held.set) => held.before.clone(),
            _ => present.clone(),
        };
        let value = match rate.filter(|_| self.decider.live_broker(&id.into()).is_ok()) {
            None => before,
            Some(set) => {
                self.jobs.rates.insert(key, HeldRate { set, before });
                // An operator's newer value stays until the job's rate changes.
                let is_unchanged = held.is_some_and(|held| held.set == set);
                present.clone().filter(|_| is_unchanged).or_else(|| text(set))
            }
        };
        (value != present).then(|| self.config(owner, side.rate(), value))?
    }

    fn write_list(
        &mut self,
        key @ (topic, side): (Uuid, Side),
        mut wanted: BTreeSet<String>,
    ) -> Option<Entry> {
        let mut own = self.jobs.listed.remove(&key).unwrap_or_default();
        let (owner, list) =
            list_of(self.decider.state, topic, side).filter(|(_, list)| !list.contains('*'))?;
        let present: Vec<_> = list.split(',').map(str::trim).filter(|it| !it.is_empty()).collect();
        let mut items = present.clone();
        items.retain(|item| wanted.contains(*item) || !own.contains(*item));
        own.retain(|item| wanted.contains(item));
        for item in &items {
            wanted.remove(*item);
        }
        // An operator may have filled the list since the move began.
        let mut length: usize = items.iter().map(|item| item.len() + 1).sum();
        wanted.retain(|item| {
            length += item.len() + 1;
            length <= CONFIG_VALUE_CHARS_MAX + 1
        });
        items.extend(wanted.iter().map(String::as_str));
        own.extend(wanted.iter().cloned());
        if !own.is_empty() {
            self.jobs.listed.insert(key, own);
        }
        let value = if items.is_empty() { None } else { Some(items.join(",").parse().ok()?) };
        (items != present).then(|| self.config(owner, side.list(), value))?
    }

    fn config(
        &self,
        resource: ConfigResource,
        name: &str,
        value: Option<ConfigValue>,
    ) -> Option<Entry> {
        let fields = ConfigRecord { resource, name: name.parse().ok()?, value };
        Some(Stamped { timestamp: self.decider.now, fields }.into())
    }
}

/// The lowest rate that holds for the copy from `leader` to `follower`, whoever has set it.
pub fn throttle_of_copy(
    state: &State,
    (topic, partition): PartitionKey,
    leader: BrokerId,
    follower: BrokerId,
) -> Option<u64> {
    let rates = Side::BOTH.into_iter().zip([leader, follower]).filter_map(|(side, broker)| {
        let (own, (_, list)) = (format!("{partition}:{broker}"), list_of(state, topic, side)?);
        list.split(',').map(str::trim).find(|item| *item == "*" || *item == own)?;
        let rate = |id| state.config_table().value(&ConfigResource::Broker(id), side.rate());
        rate(Some(broker)).or_else(|| rate(None))?.trim().parse().ok()
    });
    rates.min()
}
