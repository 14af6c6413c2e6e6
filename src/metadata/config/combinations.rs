//! The rules that relate several configs: those of Kafka's `LogConfig`, `KafkaConfig` and
//! `DynamicLogConfig`.
//!
//! The rules judge the values in force after a command. Version 1 stored contradictions, so a rule
//! that was already broken refuses only a command that sets one of the rule's own configs.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use super::controller::TIERED;
use super::guard::only_through_broker;
use super::items;
use super::releases::CORDONED;
use super::tables::{definition_in, kafka_definition};
use crate::state::State;
use crate::{ConfigResource, ConfigValue, ResourceType};

/// Number of stored configs that a new cluster default is compared with. It keeps the command
/// within some milliseconds. A contradiction that passes stops no broker.
const COMPARED_CONFIGS_MAX: usize = 10_000;

/// A cleaner thread needs more bytes than this to find duplicates.
const CLEANER_BYTES: i64 = 1 << 20;

pub(super) const REMOTE: &str = "remote.storage.enable";
pub(super) const REMOTE_DELETE: &str = "remote.log.delete.on.disable";
const COPY_DISABLE: &str = "remote.log.copy.disable";

/// A rule for several configs of one resource.
struct Combination {
    /// The rule applies only while all these configs are true.
    switches: &'static [&'static str],
    names: [&'static str; 2],
    /// Judges the values of `names`.
    holds: fn(&str, &str) -> bool,
    demand: &'static str,
}

const fn lags(names: [&'static str; 2]) -> Combination {
    Combination {
        switches: &[],
        names,
        holds: |min, max| number(min) <= number(max),
        demand: "the minimum must not exceed the maximum",
    }
}

const fn retention(switches: &'static [&'static str], names: [&'static str; 2]) -> Combination {
    Combination {
        switches,
        names,
        holds: |local, total| {
            let (local, total) = (number(local), number(total));
            total < 0 || local == -2 || (0..=total).contains(&local)
        },
        demand: "the local retention must be -2, or from 0 to the total retention",
    }
}

const fn uncopied(names: [&'static str; 2]) -> Combination {
    Combination {
        switches: &[REMOTE, COPY_DISABLE],
        names,
        holds: |local, total| number(local) == -2 || number(local) == number(total),
        demand: "without copies to remote storage, the local retention must be -2 or the total one",
    }
}

const fn copy_lag(switches: &'static [&'static str], names: [&'static str; 2]) -> Combination {
    Combination {
        switches,
        names,
        holds: |lag, retention| number(retention) < 0 || number(lag) <= number(retention),
        demand: "the lag of copies must not exceed the retention",
    }
}

const OF_TOPICS: &[Combination] = &[
    lags(["min.compaction.lag.ms", "max.compaction.lag.ms"]),
    retention(&[REMOTE], ["local.retention.ms", "retention.ms"]),
    retention(&[REMOTE], ["local.retention.bytes", "retention.bytes"]),
    uncopied(["local.retention.ms", "retention.ms"]),
    uncopied(["local.retention.bytes", "retention.bytes"]),
    Combination {
        switches: &[REMOTE],
        names: [REMOTE, "cleanup.policy"],
        holds: |_, policy| items(policy).all(|item| item == "delete"),
        demand: "a topic with remote storage cannot be compacted",
    },
    copy_lag(&[REMOTE], ["remote.copy.lag.ms", "local.retention.ms"]),
    copy_lag(&[REMOTE], ["remote.copy.lag.ms", "retention.ms"]),
    copy_lag(&[REMOTE], ["remote.copy.lag.bytes", "local.retention.bytes"]),
    copy_lag(&[REMOTE], ["remote.copy.lag.bytes", "retention.bytes"]),
];

const OF_BROKERS: &[Combination] = &[
    lags(["log.cleaner.min.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms"]),
    retention(&[], ["log.local.retention.ms", "log.retention.ms"]),
    retention(&[], ["log.local.retention.bytes", "log.retention.bytes"]),
    Combination {
        switches: &[],
        names: ["log.cleaner.dedupe.buffer.size", "log.cleaner.threads"],
        holds: |bytes, threads| number(bytes) / number(threads).max(1) > CLEANER_BYTES,
        demand: "each cleaner thread needs more than 1 MiB of the buffer",
    },
    Combination {
        switches: &[],
        names: ["max.connections.per.ip", "max.connections.per.ip.overrides"],
        holds: |limit, overrides| number(limit) != 0 || items(overrides).next().is_some(),
        demand: "a limit of 0 needs at least one override",
    },
    copy_lag(&[], ["log.remote.copy.lag.ms", "log.local.retention.ms"]),
    copy_lag(&[], ["log.remote.copy.lag.ms", "log.retention.ms"]),
    copy_lag(&[], ["log.remote.copy.lag.bytes", "log.local.retention.bytes"]),
    copy_lag(&[], ["log.remote.copy.lag.bytes", "log.retention.bytes"]),
];

impl Combination {
    fn inputs(&self) -> impl Iterator<Item = &'static str> {
        self.switches.iter().copied().chain(self.names)
    }

    fn holds_for<'a>(&self, value: impl Fn(&str) -> Cow<'a, str>) -> bool {
        self.switches.iter().any(|name| value(name) != "true")
            || (self.holds)(&value(self.names[0]), &value(self.names[1]))
    }
}

/// An integer in its plain spelling.
fn number(value: &str) -> i64 {
    value.parse().unwrap_or_default()
}

/// The configs as a command would leave them.
pub(crate) struct Proposed<'a> {
    state: &'a State,
    resource: &'a ConfigResource,
    /// The changed configs of `resource`. `None` for a deleted one.
    changes: BTreeMap<&'static str, Option<ConfigValue>>,
}

impl<'a> Proposed<'a> {
    pub(crate) const fn new(state: &'a State, resource: &'a ConfigResource) -> Self {
        Self { state, resource, changes: BTreeMap::new() }
    }

    pub(crate) fn change(&mut self, name: &'static str, value: Option<ConfigValue>) {
        self.changes.insert(name, value);
    }

    /// Checks the resource, and the resources that inherit from it.
    pub(crate) fn check(&self) -> Result<(), String> {
        let resource_type = self.resource.resource_type();
        for rule in self.affected(resource_type) {
            self.check_rule(rule, self.resource)?;
        }
        match self.resource {
            ConfigResource::Topic(_) => self.check_end_of_remote_storage(),
            ConfigResource::Broker(Some(_)) => Ok(()),
            ConfigResource::Broker(None) => self.check_brokers().and_then(|()| self.check_topics()),
        }
    }

    /// The further rules of Kafka mode: see `guard`.
    pub(crate) fn check_safe(&self, is_forwarded: bool) -> Result<(), String> {
        if !self.state.guards_configs() {
            return Ok(());
        }
        self.check_tiered()?;
        if is_forwarded {
            return Ok(());
        }
        if let Some(Some(after)) = self.changes.get(CORDONED) {
            let before =
                self.state.config_table().value(self.resource, CORDONED).unwrap_or_default();
            let before: BTreeSet<_> = items(before).collect();
            if !items(after.as_str()).all(|directory| before.contains(directory)) {
                return Err(only_through_broker(CORDONED));
            }
        }
        // A total retention that is not stored is in the broker's file. A new cluster has no broker
        // to ask, and no message to lose.
        if self.state.broker_table().by_id().is_empty() {
            return Ok(());
        }
        for [local, total] in [
            ["log.local.retention.ms", "log.retention.ms"],
            ["log.local.retention.bytes", "log.retention.bytes"],
        ] {
            let owners = [self.resource, &ConfigResource::Broker(None)];
            if let Some(changed) =
                [local, total].into_iter().find(|it| self.changes.contains_key(it))
                && self.value(self.resource, local) != "-2"
                && owners.iter().all(|owner| self.stored(owner, total).is_none())
            {
                return Err(format!("{}, or set {total} as well", only_through_broker(changed)));
            }
            // With tiered storage, the broker's file may have a local retention above the new total.
            if self.state.configs_in_force().is_tiered()
                && self.may_shorten(total)
                && owners.iter().all(|owner| self.stored(owner, local).is_none())
            {
                return Err(format!("{}, or set {local} as well", only_through_broker(total)));
            }
        }
        Ok(())
    }

    /// Whether the command sets the retention `name` to a limit that may be below the present one.
    fn may_shorten(&self, name: &str) -> bool {
        let Some(Some(after)) = self.changes.get(name) else { return false };
        let owners = [self.resource, &ConfigResource::Broker(None)];
        let before = owners.iter().find_map(|owner| self.state.config_table().value(owner, name));
        let after = number(after.as_str());
        after >= 0
            && !before.is_some_and(|before| {
                (0..=after).contains(&number(&self.state.rules().plain(before)))
            })
    }

    /// A broker without tiered storage ignores all configs of a topic that asks for it.
    fn check_tiered(&self) -> Result<(), String> {
        let in_force = self.state.configs_in_force();
        if self.changes.contains_key(REMOTE)
            && self.value(self.resource, REMOTE) == "true"
            && !in_force.is_tiered()
        {
            return Err(format!(
                "{REMOTE}=true needs tiered storage; if every broker has it, run `yakt configs set \
                 brokers {TIERED}=true`"
            ));
        }
        let ends = self.changes.contains_key(TIERED)
            && in_force.is_tiered()
            && !in_force.is_tiered_with(self.stored(&ConfigResource::Broker(None), TIERED));
        let compared =
            self.state.config_table().all().take(if ends { COMPARED_CONFIGS_MAX } else { 0 });
        let mut users = compared
            .map(|it| &it.fields)
            .filter(|it| it.name.as_str() == REMOTE)
            .map(|it| &it.resource);
        match users.find(|it| self.is_true(self.stored(it, REMOTE))) {
            Some(user) => Err(format!("{TIERED} must stay true while {user} has {REMOTE}=true")),
            None => Ok(()),
        }
    }

    /// The rules for resources of this type that read a changed config.
    fn affected(&self, of: ResourceType) -> impl Iterator<Item = &'static Combination> {
        let is_own = of == self.resource.resource_type();
        let is_changed = move |name: &'static str| {
            let name = if is_own { Some(name) } else { default_name(of, name) };
            name.is_some_and(|name| self.changes.contains_key(name))
        };
        let rules = match of {
            ResourceType::Topic => OF_TOPICS,
            ResourceType::Broker => OF_BROKERS,
        };
        let changed = rules.iter().filter(move |rule| rule.inputs().any(is_changed));
        changed.filter(move |rule| definition_in(self.state, of, rule.names[0]).is_some())
    }

    fn check_brokers(&self) -> Result<(), String> {
        for rule in self.affected(ResourceType::Broker) {
            for broker in self.state.brokers() {
                self.check_rule(rule, &ConfigResource::Broker(Some(broker.fields.broker_id)))?;
            }
        }
        Ok(())
    }

    fn check_topics(&self) -> Result<(), String> {
        for rule in self.affected(ResourceType::Topic) {
            // Only a topic with one of these configs can differ from the cluster's defaults.
            let marks = rule.switches.last().map_or(&rule.names[..], std::slice::from_ref);
            for config in self.state.config_table().all().take(COMPARED_CONFIGS_MAX) {
                if marks.contains(&config.fields.name.as_str()) {
                    self.check_rule(rule, &config.fields.resource)?;
                }
            }
        }
        Ok(())
    }

    fn check_rule(&self, rule: &Combination, resource: &ConfigResource) -> Result<(), String> {
        if rule.holds_for(|name| self.value(resource, name)) {
            return Ok(());
        }
        let before = Self::new(self.state, self.resource);
        let is_set = |name| self.changes.get(name).is_some_and(Option::is_some);
        let sets_input = resource == self.resource && rule.inputs().any(is_set);
        if !sets_input && !rule.holds_for(|name| before.value(resource, name)) {
            return Ok(());
        }
        let [one, other] = rule.names.map(|name| format!("{name}={}", self.value(resource, name)));
        Err(format!("{resource} would have {one} and {other}, but {}", rule.demand))
    }

    fn check_end_of_remote_storage(&self) -> Result<(), String> {
        let was_remote = self.is_true(self.state.config_table().value(self.resource, REMOTE));
        let is_on = |name| self.value(self.resource, name) == "true";
        if was_remote && !is_on(REMOTE) && !is_on(REMOTE_DELETE) {
            return Err(format!(
                "turning {REMOTE} off deletes the remote data; confirm with {REMOTE_DELETE}=true, \
                 or keep the data with {COPY_DISABLE}=true instead"
            ));
        }
        Ok(())
    }

    fn is_true(&self, stored: Option<&str>) -> bool {
        stored.and_then(|text| self.state.rules().flag(text)) == Some(true)
    }

    /// The resource's own value after the command.
    fn stored(&self, resource: &ConfigResource, name: &str) -> Option<&str> {
        match self.changes.get(name).filter(|_| resource == self.resource) {
            Some(changed) => changed.as_ref().map(ConfigValue::as_str),
            None => self.state.config_table().value(resource, name),
        }
    }

    /// The value in force after the command, in its plain spelling.
    fn value(&self, resource: &ConfigResource, name: &str) -> Cow<'_, str> {
        let inherited = || {
            let definition = definition_in(self.state, resource.resource_type(), name)?;
            let name = definition.broker_name.unwrap_or(name);
            self.stored(&ConfigResource::Broker(None), name).or(definition.default)
        };
        self.state.rules().plain(self.stored(resource, name).or_else(inherited).unwrap_or_default())
    }
}

/// The name of the cluster default of a topic's config.
fn default_name(of: ResourceType, name: &str) -> Option<&'static str> {
    kafka_definition(of, name)?.broker_name
}
