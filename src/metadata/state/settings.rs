//! The configs of topics and brokers, and the levels of features.

use std::sync::Arc;

use imbl::OrdMap;
use yakt_base::machine::Timestamp;

use super::recent::{RecentChange, RecentChanges};
use crate::{
    ConfigName, ConfigRecord, ConfigResource, ConfigValue, ELR_VERSION, FeatureLevelRecord,
    FeatureName, METADATA_VERSION, Stamped, TopicName,
};

pub(crate) type ConfigEntry = Arc<Stamped<ConfigRecord>>;
pub(crate) type FeatureEntry = Arc<Stamped<FeatureLevelRecord>>;

type ConfigKey = (ConfigResource, ConfigName);

/// All configs that were ever set, except for those of deleted topics.
///
/// A config that was reset to its default keeps an entry without a value, so that diffs show the
/// change.
#[derive(Clone, Debug, Default)]
pub(crate) struct Configs {
    entries: Entries,
    /// The total number of configs in `entries`.
    len: usize,
    /// The changes of the last ten minutes, derived from the entries.
    recent: RecentChanges<ConfigKey>,
}

type Entries = OrdMap<ConfigResource, OrdMap<ConfigName, ConfigEntry>>;

fn change(config: &ConfigEntry) -> RecentChange<ConfigKey> {
    (config.timestamp, (config.fields.resource.clone(), config.fields.name.clone()))
}

impl Configs {
    /// Restores the configs of a snapshot whose last change was at `now`.
    pub(super) fn restore(now: Timestamp, entries: Vec<ConfigEntry>) -> Self {
        let mut configs = Self::default();
        for config in entries {
            configs.insert(config);
        }
        configs.recent = configs.recent(now);
        configs
    }

    fn insert(&mut self, config: ConfigEntry) {
        let of_resource = self.entries.entry(config.fields.resource.clone()).or_default();
        let previous = of_resource.insert(config.fields.name.clone(), config);
        self.len += usize::from(previous.is_none());
    }

    fn recent(&self, now: Timestamp) -> RecentChanges<ConfigKey> {
        RecentChanges::of(now, self.all().map(change))
    }

    pub(super) fn replay(&mut self, config: ConfigEntry) {
        let change = change(&config);
        self.insert(config);
        let entries = &self.entries;
        self.recent.push(change, self.len, |change| latest(entries, change).is_some());
    }

    /// Removes the configs of a deleted topic.
    pub(super) fn replay_removal(&mut self, topic: &TopicName) {
        let removed = self.entries.remove(&ConfigResource::Topic(topic.clone()));
        self.len -= removed.map_or(0, |removed| removed.len());
    }

    /// An entry, which may have no value.
    pub(crate) fn get(&self, resource: &ConfigResource, name: &str) -> Option<&ConfigEntry> {
        self.entries.get(resource)?.get(name)
    }

    /// The value that was set. `None` if the default applies.
    pub(crate) fn value(&self, resource: &ConfigResource, name: &str) -> Option<&str> {
        let value = self.get(resource, name)?.fields.value.as_ref();
        value.map(ConfigValue::as_str)
    }

    /// The configs of `resource` that have a value, sorted by name.
    pub(crate) fn of(
        &self,
        resource: &ConfigResource,
    ) -> impl Iterator<Item = (&ConfigName, &ConfigValue)> {
        let configs = self.entries.get(resource).into_iter().flatten();
        configs.filter_map(|(name, config)| Some((name, config.fields.value.as_ref()?)))
    }

    /// All entries, ordered by resource and name.
    pub(crate) fn all(&self) -> impl Iterator<Item = &ConfigEntry> {
        self.entries.values().flat_map(OrdMap::values)
    }

    /// Like [`all`](Self::all), but the iterator shares the entries instead of borrowing them.
    pub(crate) fn shared(&self) -> impl Iterator<Item = ConfigEntry> + use<> {
        self.entries.clone().into_iter().flat_map(|(_, configs)| configs).map(|(_, config)| config)
    }

    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    /// The configs that changed after `offset`, in the order of their changes.
    pub(crate) fn changed_since(&self, offset: Timestamp) -> impl Iterator<Item = &ConfigEntry> {
        let changes = self.recent.since(offset).into_iter();
        changes.filter_map(|change| latest(&self.entries, &change))
    }

    /// Whether `len` and `recent` match the entries at the time `now`.
    pub(super) fn is_indexed(&self, now: Timestamp) -> bool {
        let is_latest = |change: &RecentChange<ConfigKey>| latest(&self.entries, change).is_some();
        self.len == self.all().count()
            && self.recent.latest(now, is_latest) == self.recent(now).latest(now, is_latest)
    }
}

/// The entry that a change wrote. `None` if the config changed again or was removed.
fn latest<'a>(
    entries: &'a Entries,
    (stamp, (resource, name)): &RecentChange<ConfigKey>,
) -> Option<&'a ConfigEntry> {
    entries.get(resource)?.get(name).filter(|config| config.timestamp == *stamp)
}

/// The latest level of each feature whose level was ever set.
#[derive(Clone, Debug, Default)]
pub(crate) struct Features {
    entries: OrdMap<FeatureName, FeatureEntry>,
    /// The levels that every change of a partition reads. A search by name would take too long.
    pub(crate) metadata_level: Option<u16>,
    pub(crate) elr_level: u16,
}

impl Features {
    pub(super) fn restore(entries: Vec<FeatureEntry>) -> Self {
        let mut features = Self::default();
        for feature in entries {
            features.replay(feature);
        }
        features
    }

    pub(super) fn replay(&mut self, feature: FeatureEntry) {
        match feature.fields.name.as_str() {
            METADATA_VERSION => self.metadata_level = Some(feature.fields.feature_level),
            ELR_VERSION => self.elr_level = feature.fields.feature_level,
            _ => {}
        }
        self.entries.insert(feature.fields.name.clone(), feature);
    }

    pub(crate) fn get(&self, name: &str) -> Option<&FeatureEntry> {
        self.entries.get(name)
    }

    /// All levels, ordered by the name of the feature.
    pub(crate) fn all(&self) -> impl Iterator<Item = &FeatureEntry> {
        self.entries.values()
    }
}
