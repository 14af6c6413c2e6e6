//! The rules for configs in Kafka mode, for the names in [`known_configs`](super::known_configs).

use yakt_metadata::{
    ClientResource, ConfigChange, ConfigOperation, ConfigResource, ConfigType, KafkaResource,
};

use super::super::settings::{CLUSTER_WIDE, allows, edited, has_effect, is_in_files, items};
use super::super::{Answer, Model, Route};
use super::records::{config, key};

const INVALID: &str = "invalid_config";
const DEFAULTS: ConfigResource = ConfigResource::Broker(None);
const ISR_MIN: &str = "min.insync.replicas";
const REMOTE: &str = "remote.storage.enable";
const TIERED: &str = "remote.log.storage.system.enable";
const CORDONED: &str = "cordoned.log.dirs";
const LAGS: [&str; 2] = ["min.compaction.lag.ms", "max.compaction.lag.ms"];
const SIZES: [&str; 2] = ["log.local.retention.bytes", "log.retention.bytes"];

/// The name and the new value of each changed config.
type Values = Vec<(String, Option<String>)>;

fn is_secret(name: &str) -> bool {
    name.ends_with("password")
}

/// Whether only a broker can tell that a value of this config is harmless.
fn needs_broker(name: &str) -> bool {
    name.ends_with("threads") || name.contains("ssl.") || is_in_files(name)
}

fn require(holds: bool) -> Result<(), &'static str> {
    holds.then_some(()).ok_or(INVALID)
}

/// `changes`, and a deletion for each of the `others` that they do not name.
fn with_deletions(changes: &[ConfigChange], others: &[String]) -> Vec<ConfigChange> {
    let others = others.iter().filter(|name| changes.iter().all(|it| it.name.as_str() != *name));
    let others = others.filter_map(|name| {
        Some(ConfigChange { name: name.parse().ok()?, operation: ConfigOperation::Delete })
    });
    changes.iter().cloned().chain(others).collect()
}

impl Model {
    fn hidden_names(&self, kind: i8, owner: &str) -> Vec<String> {
        let all = self.kafka.iter().flat_map(|it| it.hidden.keys());
        all.filter(|it| it.0 == kind && it.1 == owner).map(|it| it.2.clone()).collect()
    }

    /// The names of the configs of `resource` that have a value, secret ones too.
    pub(crate) fn names_set(&self, resource: &ConfigResource) -> Vec<String> {
        let open = self.configs.iter().filter(|it| it.resource == *resource && it.value.is_some());
        let (kind, owner, _) = key(resource, "");
        open.map(|it| it.name.clone()).chain(self.hidden_names(kind, &owner)).collect()
    }

    pub fn is_controller(&self, resource: &ConfigResource) -> bool {
        let ConfigResource::Broker(Some(id)) = resource else { return false };
        let is_registered =
            self.kafka.as_ref().is_some_and(|it| it.controllers.contains_key(&id.get()));
        !self.is_live(id.get()) && (self.is_voter(id.get()) || is_registered)
    }

    /// A broker that has left can still lose its configs.
    pub(crate) fn check_owner(
        &self,
        resource: &ConfigResource,
        changes: &[ConfigChange],
    ) -> Result<(), &'static str> {
        let ConfigResource::Broker(Some(id)) = resource else { return Ok(()) };
        let tidies = self.kafka.is_some()
            && changes.iter().all(|it| it.operation == ConfigOperation::Delete)
            && changes.iter().any(|it| self.names_set(resource).contains(&it.name.to_string()));
        if tidies || self.is_controller(resource) {
            Ok(())
        } else {
            self.live(&(*id).into()).map(drop)
        }
    }

    pub(super) fn alter_any(
        &mut self,
        resource: &KafkaResource,
        changes: &[ConfigChange],
        is_whole: bool,
        route: Route,
    ) -> Answer {
        let resource = match resource {
            KafkaResource::Cluster(resource) => resource,
            KafkaResource::Client(client) => return self.alter_client(client, changes, is_whole),
        };
        // Brokers do not show these settings, so a tool cannot send them back.
        let is_kept = |name: &str| {
            *resource == DEFAULTS && CLUSTER_WIDE.contains(&name) && !name.starts_with("unclean")
        };
        let mut others = self.names_set(resource);
        others.retain(|name| is_whole && !is_kept(name));
        let changes = with_deletions(changes, &others);
        self.check_owner(resource, &changes)?;
        let values = self.values_for_kafka(resource, &changes, route)?;
        if let ConfigResource::Topic(name) = resource {
            self.topic(name.as_str()).ok_or("unknown_topic")?;
        }
        self.set_configs(resource, values, route);
        Ok(None)
    }

    /// The new values, if all `changes` are legal.
    pub(crate) fn values_for_kafka(
        &self,
        resource: &ConfigResource,
        changes: &[ConfigChange],
        route: Route,
    ) -> Result<Values, &'static str> {
        let (mut values, set) = (Values::new(), self.names_set(resource));
        let is_strict = route == Route::Http || matches!(resource, ConfigResource::Topic(_));
        for ConfigChange { name, operation } in changes {
            let name = name.to_string();
            let definition = self.definition(resource, &name);
            let is_list = definition.is_some_and(|it| {
                matches!(it.value_type, ConfigType::List(_)) && !is_in_files(&name)
            });
            let value = edited(Some(self.text(resource, &name)), is_list, operation)?;
            require(values.iter().all(|it| it.0 != name))?;
            require(match (&value, definition) {
                (Some(value), Some(it)) => {
                    allows(it.value_type, value) && (!is_strict || has_effect(resource, &name))
                }
                (Some(_), None) => !is_strict,
                (None, None) if route == Route::Http => self.value(resource, &name).is_some(),
                (None, _) => true,
            })?;
            require(match &value {
                Some(value) => self.may_set(resource, &name, value, route),
                None => self.may_delete(resource, &name, route),
            })?;
            if value.is_some() || set.contains(&name) {
                values.push((name, value));
            }
        }
        let mut after = self.clone();
        after.set_configs(resource, values.clone(), route);
        require(self.may_become(&after, resource, &values, route)).map(|()| values)
    }

    fn may_set(&self, resource: &ConfigResource, name: &str, value: &str, route: Route) -> bool {
        let (is_checked, stored) =
            (route == Route::Forwarded, self.value(resource, name).unwrap_or_default());
        let ConfigResource::Broker(id) = resource else {
            return match name {
                "message.downconversion.enable" => !self.has_level(22),
                REMOTE => {
                    value != "true" || stored == "true" || self.text(&DEFAULTS, TIERED) == "true"
                }
                _ => true,
            };
        };
        match name {
            _ if self.is_controller(resource) => {
                name == "max.connections" || name.starts_with("log.")
            }
            "controller.quorum.voters" | "super.users" => false,
            _ if CLUSTER_WIDE.contains(&name) => id.is_none(),
            ISR_MIN => id.is_none() || !self.keeps_elr(),
            CORDONED => {
                let only_lifts = items(value).iter().all(|it| items(&stored).contains(it));
                self.has_level(30) && (is_checked || (id.is_some() && only_lifts))
            }
            "max.connections.per.ip.overrides" => !value.contains(".invalid"),
            _ => is_checked || !(needs_broker(name) || value.contains("${")),
        }
    }

    fn may_delete(&self, resource: &ConfigResource, name: &str, route: Route) -> bool {
        let ConfigResource::Broker(id) = resource else { return true };
        let is_set = self.names_set(resource).iter().any(|it| it == name);
        let mut concerned = self.brokers.iter().filter(|it| id.is_none_or(|id| id.get() == it.id));
        let runs = concerned.any(|it| it.is_active() && !self.is_awaited(it.id));
        let was_checked =
            self.kafka.as_ref().is_some_and(|it| it.checked.contains(&key(resource, name)));
        match name {
            ISR_MIN => !self.keeps_elr(),
            CORDONED => is_set || self.has_level(30),
            _ if route == Route::Forwarded || !is_set || !runs => true,
            // A running broker refuses to halve or double a pool more than once. Its file says 8.
            "num.io.threads" => {
                !was_checked
                    || self.text(resource, name).parse().is_ok_and(|it| (4..=16).contains(&it))
            }
            _ => !(id.is_some() && name.starts_with("listener") && needs_broker(name)),
        }
    }

    /// The names in each rule for several configs that `resource` breaks.
    fn contradictions(&self, resource: &ConfigResource) -> Vec<Vec<&'static str>> {
        let number = |name| self.text(resource, name).parse::<i64>().unwrap_or_default();
        let exceeds = |[local, total]: [&'static str; 2]| {
            number(total) >= 0 && (number(local) == -1 || number(local) > number(total))
        };
        let (is_remote, times) =
            (self.text(resource, REMOTE) == "true", ["local.retention.ms", "retention.ms"]);
        let rules = [
            (number(LAGS[0]) > number(LAGS[1]), LAGS.to_vec()),
            (exceeds(SIZES), SIZES.to_vec()),
            (is_remote && exceeds(times), vec![REMOTE, times[0], times[1]]),
            (
                is_remote && self.text(resource, "cleanup.policy").contains("compact"),
                vec![REMOTE, "cleanup.policy"],
            ),
        ];
        rules.into_iter().filter(|it| it.0).map(|it| it.1).collect()
    }

    /// Whether the configs fit together `after` the change of `resource` to these `values`.
    fn may_become(
        &self,
        after: &Self,
        resource: &ConfigResource,
        values: &Values,
        route: Route,
    ) -> bool {
        let is_written =
            |it: &&(String, Option<String>)| self.writes(resource, &it.0, it.1.as_ref(), route);
        let written = |name: &&str| values.iter().filter(is_written).find(|it| it.0 == *name);
        let is_harmed = |it: &ConfigResource| {
            let sets =
                |name: &&str| it == resource && written(name).is_some_and(|it| it.1.is_some());
            let broken = after.contradictions(it);
            broken
                .iter()
                .any(|names| names.iter().any(sets) || !self.contradictions(it).contains(names))
        };
        let owners = || self.configs.iter().map(|it| &it.resource);
        let mut heirs = owners().filter(|it| {
            *resource == DEFAULTS && self.check_owner(it, &[]).is_ok() && !self.is_controller(it)
        });
        let is_on =
            |model: &Self, resource: &ConfigResource, name| model.text(resource, name) == "true";
        let ends = |name| is_on(self, resource, name) && !is_on(after, resource, name);
        // A broker compares the local and the total retention. Its own file may have one of them.
        let is_in_file =
            |name| [resource, &DEFAULTS].iter().all(|it| after.value(it, name).is_none());
        let total = |model: &Self| model.text(resource, SIZES[1]).parse().unwrap_or(u64::MAX);
        let may_exceed = SIZES.iter().any(|name| written(name).is_some())
            && after.text(resource, SIZES[0]) != "-2"
            && is_in_file(SIZES[1]);
        let may_undercut = is_on(self, &DEFAULTS, TIERED)
            && written(&SIZES[1]).is_some_and(|it| it.1.is_some())
            && total(after) < total(self)
            && is_in_file(SIZES[0]);
        let is_unsure =
            route != Route::Forwarded && !self.brokers.is_empty() && (may_exceed || may_undercut);
        !(is_harmed(resource)
            || heirs.any(is_harmed)
            || is_unsure
            || (ends(REMOTE) && !is_on(after, resource, "remote.log.delete.on.disable"))
            || (ends(TIERED) && owners().any(|it| is_on(self, it, REMOTE))))
    }

    /// Kafka writes even an unchanged value of a broker, which then reads its key stores again.
    fn writes(
        &self,
        resource: &ConfigResource,
        name: &str,
        value: Option<&String>,
        route: Route,
    ) -> bool {
        (route != Route::Http && matches!(resource, ConfigResource::Broker(_)))
            || self.value(resource, name).as_ref() != value
    }

    pub fn set_configs(&mut self, resource: &ConfigResource, mut values: Values, route: Route) {
        values.retain(|(name, value)| self.writes(resource, name, value.as_ref(), route));
        let changes_minimum = values.iter().any(|it| it.0 == ISR_MIN);
        for (name, value) in values {
            if let Some(kafka) = &mut self.kafka {
                kafka.checked.remove(&key(resource, &name));
                kafka.checked.extend((route == Route::Forwarded).then(|| key(resource, &name)));
            }
            if is_secret(&name) {
                self.set_hidden(key(resource, &name), value);
            } else {
                self.set_config(resource, name, value);
            }
        }
        match resource {
            _ if !changes_minimum => {}
            ConfigResource::Topic(name) => {
                let topic = self.topics.iter().find(|it| it.1 == name.as_str());
                self.clear_elr(Some(topic.map(|it| it.0).unwrap_or_default()));
            }
            ConfigResource::Broker(_) => self.clear_elr(None),
        }
    }

    fn set_hidden(&mut self, key: (i8, String, String), value: Option<String>) {
        self.mode().hidden.remove(&key);
        self.mode().hidden.extend(value.clone().map(|value| (key.clone(), value)));
        self.write_hidden(config(key, value));
    }

    /// With eligible leader replicas, the controller must know the minimum that every broker uses.
    pub(crate) fn unify_isr_min(&mut self) {
        let first = self.records;
        if self.value(&DEFAULTS, ISR_MIN).is_none() {
            let known = self.live_ids().filter(|_| self.version >= 5).map(|id| self.minimum_of(id));
            let highest = known.max().unwrap_or(1);
            self.set_config(&DEFAULTS, ISR_MIN.to_owned(), Some(highest.to_string()));
        }
        for it in self.configs.clone() {
            if matches!(it.resource, ConfigResource::Broker(Some(_)))
                && it.name == ISR_MIN
                && it.value.is_some()
            {
                self.set_config(&it.resource, it.name, None);
            }
        }
        if self.records > first {
            self.clear_elr(None);
        }
    }

    fn alter_client(
        &mut self,
        client: &ClientResource,
        changes: &[ConfigChange],
        is_whole: bool,
    ) -> Answer {
        let kind = if matches!(client, ClientResource::Group(_)) { 32 } else { 16 };
        let key = |name: &str| (kind, client.name().to_owned(), name.to_owned());
        let others = if is_whole { self.hidden_names(kind, client.name()) } else { vec![] };
        let (mut after, mut changed) = (self.mode().hidden.clone(), vec![]);
        for ConfigChange { name, operation } in with_deletions(changes, &others) {
            let (name, before) = (name.as_str(), after.remove(&key(name.as_str())));
            let value = edited(before.clone(), matches!(name, "metrics" | "match"), &operation)?;
            require(
                value == before
                    || value.as_ref().is_none_or(|value| self.suits_client(name, value)),
            )?;
            after.extend(value.clone().map(|value| (key(name), value)));
            changed.extend((value != before).then(|| (key(name), value)));
        }
        let millis =
            |name, default| after.get(&key(name)).and_then(|it| it.parse().ok()).unwrap_or(default);
        require(
            millis("consumer.heartbeat.interval.ms", 5_000)
                < millis("consumer.session.timeout.ms", 45_000),
        )?;
        for (key, value) in changed {
            self.set_hidden(key, value);
        }
        Ok(None)
    }

    fn suits_client(&self, name: &str, value: &str) -> bool {
        let is_within = |min, max| value.parse().is_ok_and(|it: i64| (min..=max).contains(&it));
        match name {
            "consumer.session.timeout.ms" => {
                is_within(45_000, self.setting("group.consumer.max.session.timeout.ms"))
            }
            "consumer.heartbeat.interval.ms" => is_within(5_000, 15_000),
            "share.isolation.level" => value == "read_committed",
            "interval.ms" => value.parse::<i32>().is_ok(),
            "match" => items(value).iter().all(|it| it.starts_with("client_id=")),
            _ => name == "metrics",
        }
    }
}
