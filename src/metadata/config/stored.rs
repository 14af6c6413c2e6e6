//! The stored values that harm Kafka's brokers, or that only seem to be in force.
//!
//! Earlier versions accepted them, and so does a cluster outside Kafka mode. They stay until an
//! operator changes them.

use yakt_base::quote::quoted;

use super::combinations::{REMOTE, REMOTE_DELETE};
use super::controller::{TIERED, unenforced};
use super::in_force::{ConfigsInForce, UNCLEAN};
use super::releases::CORDONED;
use super::scope::Scope;
use super::tables::{distant_default, kafka_definition, was_guarded, without_listener};
use super::typed::{stored_flag, stored_number};
use super::{ConfigGuard, is_in_file, items};
use crate::{ConfigRecord, ConfigResource, METADATA_VERSION, Phase, ResourceType, Stamped, level};

/// The most connections that a broker opens to its controller.
const CONNECTIONS_PER_BROKER: usize = 6;

impl ConfigsInForce<'_> {
    /// Each harmful value, with its remedy. The texts contain no secret. Costs O(configs).
    pub fn harmful_configs(self) -> impl Iterator<Item = String> {
        let note = if self.0.phase() == Phase::Shadow {
            " after a takeover, or use kafka-configs.sh now"
        } else {
            ""
        };
        self.0
            .config_table()
            .all()
            .filter_map(move |config| Some(self.harm_of_config(config)? + note))
    }

    /// The problem of the ACLs for ranges of hosts, if there is one. The role `read` may not list
    /// ACLs, so the text names no user and no resource. Costs O(ACLs).
    pub fn ignored_acls(self) -> Option<String> {
        let kafka = self.0.kafka().filter(|_| !self.0.has_level(level::ACL_RANGES))?;
        let (rule, _) = kafka.security.acls().find(|(rule, _)| rule.host.contains('/'))?;
        Some(format!(
            "ACLs for a range of hosts, such as {}, are not enforced everywhere below \
             {METADATA_VERSION} {}; raise that level, or name single addresses with kafka-acls.sh",
            quoted(&rule.host),
            level::ACL_RANGES
        ))
    }

    fn harm_of_config(self, config: &Stamped<ConfigRecord>) -> Option<String> {
        let ConfigRecord { resource, name, value } = &config.fields;
        let (name, value) = (name.as_str(), value.as_ref()?.as_str());
        let rules = self.0.rules();
        if name == UNCLEAN && stored_flag(value) == Some(true) && !rules.allows_unclean(value) {
            return Some(format!(
                "config {name} of {resource} is {}, which counts as false; set it to true or false \
                 with `yakt configs set`",
                quoted(value)
            ));
        }
        let (harm, owner) = match resource {
            ConfigResource::Topic(topic) if name == REMOTE => {
                return (stored_flag(value) == Some(true) && !self.is_tiered()).then(|| format!(
                    "topic {topic} has {REMOTE}=true, so a broker without tiered storage ignores \
                         its configs; run `yakt configs set topic:{topic} {REMOTE}=false \
                         {REMOTE_DELETE}=true` if they lack it, and otherwise `yakt configs set \
                         brokers {TIERED}=true`"));
            }
            ConfigResource::Topic(topic) => {
                let is_size = matches!(name, "segment.bytes" | "segment.index.bytes");
                let harm = is_size.then(|| self.illegal(ResourceType::Topic, name, value));
                (harm.flatten()?, format!("topic:{topic}"))
            }
            ConfigResource::Broker(Some(id))
                if name == "max.connections" && self.0.is_controller(*id) =>
            {
                let needed = CONNECTIONS_PER_BROKER * self.0.brokers().count();
                stored_number(value).filter(|max: &usize| *max < needed)?;
                (format!("may lock out brokers, which open up to {needed}"), format!("broker:{id}"))
            }
            ConfigResource::Broker(id) => {
                let harm = (self.ignored(resource, name, value))
                    .or_else(|| self.illegal(ResourceType::Broker, without_listener(name), value))
                    .or_else(|| {
                        // Under Kafka's controllers, too, a broker checks such a change.
                        let is_checked =
                            self.0.has_inherited() || was_guarded(self.0, config.timestamp);
                        distant_threads(name, value).filter(|_| !is_checked)
                    });
                (harm?, id.map_or_else(|| "brokers".to_owned(), |id| format!("broker:{id}")))
            }
        };
        Some(format!("config {name} of {resource} {harm}; run `yakt configs reset {owner} {name}`"))
    }

    fn illegal(self, of: ResourceType, name: &str, value: &str) -> Option<String> {
        // A provider of TLS may know further values, and a config provider fills in `${…}`.
        let is_judged = !is_in_file(name) && !name.starts_with("ssl.") && !value.contains("${");
        let definition = kafka_definition(of, name).filter(|_| is_judged)?;
        ConfigGuard(self.0)
            .safe_value(definition, &self.0.rules().plain(value))
            .err()
            .map(|allowed| format!("must be {allowed}"))
    }

    fn ignored(self, resource: &ConfigResource, name: &str, value: &str) -> Option<String> {
        let reason = match (name, Scope::of(resource, name)) {
            ("log.retention.hours" | "log.retention.minutes", _) => "use log.retention.ms",
            (CORDONED, _) if !self.0.has_level(level::CORDONS) => {
                items(value).next().map(|_| "it needs the metadata.version of Kafka 4.3")?
            }
            (_, Scope::Cluster) => Scope::Cluster.obstacle(resource)?,
            _ => unenforced(name)?,
        };
        Some(format!("has no effect ({reason})"))
    }
}

fn distant_threads(name: &str, value: &str) -> Option<String> {
    let (default, count) = (distant_default(name, value)?, value.trim());
    Some(format!(
        "is {count}, so a broker with the usual {default} refuses all its dynamic configs, \
         including the retention (if the value fits, set it again through a broker)"
    ))
}
