//! The limits that an admin sets for topics, in place of Kafka's policy plug-ins. Version 3.
//!
//! The machine checks them after its other rules, so they hold for every route. They write no record:
//! brokers never read them, and a shadow can have them before its takeover.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::limits::REPLICAS_MAX;
use super::{Rejection, RejectionCode, TopicName, TopicPattern};

/// Largest number of protected names and prefixes. A deletion compares its topic with all of them.
const PROTECTED_MAX: usize = 1_000;

/// Brokers create these topics with the numbers from their files. A refusal would stop all consumer
/// groups, all transactions, or a broker with tiered storage.
const INTERNAL_TOPICS: [&str; 4] =
    ["__consumer_offsets", "__remote_log_metadata", "__share_group_state", "__transaction_state"];

/// The limits for changes of topics. All are off by default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "minReplicationFactor": 3, "maxPartitions": null, "protectedTopics": ["orders", "pay-*"]
})))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct GuardRails {
    /// The least number of replicas of a new partition, and after a move to fewer replicas.
    pub min_replication_factor: Option<u16>,
    /// The largest number of partitions to which a topic can grow.
    pub max_partitions: Option<u32>,
    /// The topics that cannot be deleted.
    pub protected_topics: BTreeSet<TopicPattern>,
}

/// A change of the [`GuardRails`]. An absent field changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "maxPartitions": 1000, "protect": ["pay-*"] })))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct GuardRailsChange {
    /// The new least replication factor. 0 turns it off.
    #[schema(minimum = 0, maximum = 64)]
    pub min_replication_factor: Option<u16>,
    /// The new largest partition count of a topic. 0 turns it off.
    #[schema(value_type = Option<u64>, minimum = 0, maximum = 4_294_967_295_u32)]
    pub max_partitions: Option<u32>,
    /// Names and prefixes to add to the protected topics.
    pub protect: Option<Vec<TopicPattern>>,
    /// Entries to remove from the protected topics first. Each must exist.
    pub unprotect: Option<Vec<TopicPattern>>,
}

impl TopicPattern {
    /// Whether the pattern covers `topic`.
    pub fn matches(&self, topic: &TopicName) -> bool {
        let (pattern, name) = (self.as_str(), topic.as_str());
        pattern.strip_suffix('*').map_or(pattern == name, |prefix| name.starts_with(prefix))
    }
}

fn violation(reason: &str) -> Result<(), Rejection> {
    let message = format!("{reason}; an admin can change that with `yakt guard-rails`");
    Err(Rejection::new(RejectionCode::PolicyViolation, message))
}

pub fn is_internal(topic: &TopicName) -> bool {
    INTERNAL_TOPICS.contains(&topic.as_str())
}

impl GuardRails {
    /// The end of a message that refuses the plug-in of the Kafka `setting`. Empty unless it is a policy.
    #[doc(hidden)]
    pub fn hint_for(setting: &str) -> &'static str {
        if setting.ends_with(".policy.class.name") {
            "; `yakt guard-rails` replaces the common policies"
        } else {
            ""
        }
    }

    /// The guard rails after `change`.
    #[doc(hidden)]
    #[must_use]
    pub fn with(&self, change: &GuardRailsChange) -> Self {
        let mut protected_topics = self.protected_topics.clone();
        for pattern in change.unprotect.iter().flatten() {
            protected_topics.remove(pattern);
        }
        protected_topics.extend(change.protect.iter().flatten().cloned());
        let factor = change.min_replication_factor.or(self.min_replication_factor);
        Self {
            min_replication_factor: factor.filter(|it| *it > 0),
            max_partitions: change.max_partitions.or(self.max_partitions).filter(|it| *it > 0),
            protected_topics,
        }
    }

    pub(super) fn check_change(&self, change: &GuardRailsChange) -> Result<(), Rejection> {
        let mut removed = change.unprotect.iter().flatten();
        let factor = usize::from(change.min_replication_factor.unwrap_or(0));
        let message = if let Some(unknown) = removed.find(|it| !self.protected_topics.contains(*it))
        {
            format!("the protected topics have no entry {unknown}; see `yakt guard-rails show`")
        } else if factor > REPLICAS_MAX {
            format!("the least replication factor must be at most {REPLICAS_MAX}, not {factor}")
        } else if self.with(change).protected_topics.len() > PROTECTED_MAX {
            format!("at most {PROTECTED_MAX} names can be protected; use a prefix such as pay-*")
        } else {
            return Ok(());
        };
        Err(Rejection::new(RejectionCode::InvalidConfig, message))
    }

    /// Checks that `topic` may grow to `count` partitions, by new ones with `factor` replicas.
    pub(super) fn check_growth(
        &self,
        topic: &TopicName,
        count: usize,
        factor: usize,
    ) -> Result<(), Rejection> {
        match self.max_partitions {
            Some(max) if count > max as usize => violation(&format!(
                "topic {topic} would have {count} partitions, but a guard rail allows at most {max}"
            )),
            _ => self.check_factor(topic, factor),
        }
    }

    /// Checks a move `from` one number of replicas `to` another. A partition that has too few may keep
    /// its number, or its broker could never be drained.
    #[doc(hidden)]
    pub fn check_move(&self, topic: &TopicName, from: usize, to: usize) -> Result<(), Rejection> {
        if to < from { self.check_factor(topic, to) } else { Ok(()) }
    }

    fn check_factor(&self, topic: &TopicName, factor: usize) -> Result<(), Rejection> {
        match self.min_replication_factor {
            Some(min) if factor < usize::from(min) => violation(&format!(
                "partitions of topic {topic} would have the replication factor {factor}, but a \
                 guard rail demands at least {min}"
            )),
            _ => Ok(()),
        }
    }

    pub(super) fn check_deletion(&self, topic: &TopicName) -> Result<(), Rejection> {
        self.protected_topics.iter().find(|it| it.matches(topic)).map_or(Ok(()), |pattern| {
            violation(&format!("topic {topic} cannot be deleted: a guard rail protects {pattern}"))
        })
    }
}
