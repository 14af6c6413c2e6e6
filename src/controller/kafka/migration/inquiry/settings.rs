//! The settings of one of Kafka's controllers or brokers.

use std::collections::{BTreeMap, BTreeSet};

use crate::kafka::protocol::admin::DescribedConfig;

/// Kafka's ids of the sources of a value: the node's own dynamic configs, and its file.
const OWN_SOURCES: [i8; 2] = [2, 4];

/// Kafka's id of the built-in default.
const DEFAULT_SOURCE: i8 = 5;

#[derive(Clone, Debug, Default)]
pub(in crate::kafka::migration) struct Settings {
    /// The values in force, without built-in defaults.
    values: BTreeMap<String, String>,
    /// The settings whose values Kafka hides: secrets, and those of its authorizer.
    hidden: BTreeSet<String>,
    /// The values that hold without the cluster's dynamic defaults.
    pub(in crate::kafka::migration) own: BTreeMap<String, String>,
}

impl Settings {
    pub(in crate::kafka::migration) fn described(configs: Vec<DescribedConfig>) -> Self {
        let mut all = Self::default();
        for config in configs.into_iter().filter(|it| it.source != DEFAULT_SOURCE) {
            let DescribedConfig { name, value, source, synonyms, is_secret, .. } = config;
            let lower =
                synonyms.into_iter().filter(|it| it.name == name).map(|it| (it.source, it.value));
            let own = [(source, value.clone())]
                .into_iter()
                .chain(lower)
                .find(|it| OWN_SOURCES.contains(&it.0));
            all.own.extend(own.and_then(|(_, value)| Some((name.clone(), value?))));
            all.hidden.extend(is_secret.then(|| name.clone()));
            all.values.extend(value.map(|value| (name, value)));
        }
        all
    }

    pub(in crate::kafka::migration) fn of_file(file: &BTreeMap<String, String>) -> Self {
        Self { values: file.clone(), hidden: BTreeSet::new(), own: file.clone() }
    }

    /// `None` also for an empty or a hidden value.
    pub(in crate::kafka::migration) fn get(&self, name: &str) -> Option<&str> {
        Some(self.values.get(name)?.trim()).filter(|it| !it.is_empty())
    }

    pub(in crate::kafka::migration) fn has(&self, name: &str) -> bool {
        self.hidden.contains(name) || self.get(name).is_some()
    }

    pub(in crate::kafka::migration) fn is_on(&self, name: &str) -> bool {
        self.get(name).is_some_and(|it| it.eq_ignore_ascii_case("true"))
    }

    /// The names of the settings that have a value.
    pub(in crate::kafka::migration) fn names(&self) -> impl Iterator<Item = &str> {
        self.values.keys().chain(&self.hidden).map(String::as_str).filter(|it| self.has(it))
    }
}

/// The items of a list.
pub(in crate::kafka::migration) fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|it| !it.is_empty())
}
