//! The throttles of jobs in the model (KIP-73). Its lists have no limit of size.

use std::collections::{BTreeMap, BTreeSet};

use yakt_metadata::{ConfigResource, Uuid};

use super::super::settings::items;
use super::super::{Model, Route};
use super::Job;

/// A topic's configs for the leaders, and for the followers.
pub const LISTS: [&str; 2] =
    ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];

/// A broker's configs.
pub const RATES: [&str; 2] =
    ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Throttles {
    /// The items that jobs have added to each list.
    pub(super) items: BTreeMap<(Uuid, &'static str), BTreeSet<String>>,
    /// The rates that jobs have set, and the operators' values that must return.
    pub(super) rates: BTreeMap<(u32, &'static str), (String, Option<String>)>,
}

pub(super) fn of_broker(id: u32) -> ConfigResource {
    ConfigResource::Broker(id.try_into().ok())
}

impl Model {
    pub(super) fn write_throttles(&mut self) {
        let Throttles { items, rates } = &self.jobs.throttles;
        let mut lists: BTreeMap<_, _> = items.keys().map(|key| (*key, BTreeSet::new())).collect();
        let mut brokers: BTreeSet<_> = rates.keys().map(|key| key.0).collect();
        let throttled = self.jobs.all.values().filter(|job| job.throttle.is_some());
        for ((topic, number), it) in throttled.flat_map(|job| &job.moves) {
            let all = [&it.origin[..], &it.target].concat();
            brokers.extend(&all);
            for (name, ids) in LISTS.into_iter().zip([all, it.added().collect()]) {
                let items = ids.iter().map(|id| format!("{number}:{id}"));
                lists.entry((*topic, name)).or_default().extend(items);
            }
        }
        for (id, name) in brokers.into_iter().flat_map(|id| RATES.map(|name| (id, name))) {
            self.write_rate(id, name);
        }
        for ((topic, name), wanted) in lists {
            self.write_list(topic, name, &wanted);
        }
    }

    fn write_rate(&mut self, id: u32, name: &'static str) {
        let present = self.value(&of_broker(id), name);
        let (set, earlier) = self.jobs.throttles.rates.remove(&(id, name)).unzip();
        let operators = if present == set { earlier.flatten() } else { present.clone() };
        let lowest = self.jobs.all.values().filter_map(Job::rate).min();
        let value = match lowest.filter(|_| self.is_live(id)).map(|rate| rate.to_string()) {
            None => operators,
            Some(rate) => {
                self.jobs.throttles.rates.insert((id, name), (rate.clone(), operators));
                // An operator's newer value stays until the rate of the jobs changes.
                present.filter(|_| set.as_ref() == Some(&rate)).or(Some(rate))
            }
        };
        self.set_configs(&of_broker(id), vec![(name.to_owned(), value)], Route::Http);
    }

    fn write_list(&mut self, topic: Uuid, name: &'static str, wanted: &BTreeSet<String>) {
        let own = self.jobs.throttles.items.remove(&(topic, name)).unwrap_or_default();
        let Some(resource) = self.topic_resource(topic) else { return };
        let present = self.value(&resource, name).unwrap_or_default();
        if present == "*" {
            return;
        }
        let mut list = items(&present);
        let missing = wanted - &list.iter().map(ToString::to_string).collect();
        list.retain(|item| wanted.contains(*item) || !own.contains(*item));
        list.extend(missing.iter().map(String::as_str));
        self.jobs.throttles.items.insert((topic, name), &(&own & wanted) | &missing);
        if list != items(&present) {
            let value = (!list.is_empty()).then(|| list.join(","));
            self.set_configs(&resource, vec![(name.to_owned(), value)], Route::Http);
        }
    }
}
