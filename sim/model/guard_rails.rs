//! Guard rails in the model. The rules are those of `docs/operations/guard-rails.md`.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use yakt_metadata::{GuardRailsChange, Uuid};

use super::{Answer, Model};

const INTERNAL: [&str; 4] =
    ["__consumer_offsets", "__transaction_state", "__share_group_state", "__remote_log_metadata"];

type Allowed = Result<(), &'static str>;

/// A limit of 0 is off.
#[derive(Clone, Debug, Default)]
pub(super) struct Rails {
    factor: usize,
    partitions: usize,
    protected: BTreeSet<String>,
}

const fn forbid(is_forbidden: bool) -> Allowed {
    if is_forbidden { Err("policy_violation") } else { Ok(()) }
}

impl Model {
    pub fn guard_rails(&self) -> Value {
        let Rails { factor, partitions, protected } = &self.rails;
        let [factor, partitions] = [factor, partitions].map(|it| (*it > 0).then_some(it));
        json!({ "minReplicationFactor": factor, "maxPartitions": partitions, "protectedTopics": protected })
    }

    pub(crate) fn alter_guard_rails(&mut self, change: &GuardRailsChange) -> Answer {
        let mut next = self.rails.clone();
        next.factor = change.min_replication_factor.map_or(next.factor, usize::from);
        next.partitions = change.max_partitions.map_or(next.partitions, |it| it as usize);
        let removed: BTreeSet<_> =
            change.unprotect.iter().flatten().map(ToString::to_string).collect();
        if next.factor > 64 || !removed.is_subset(&next.protected) {
            return Err("invalid_config");
        }
        next.protected = &next.protected - &removed;
        next.protected.extend(change.protect.iter().flatten().map(ToString::to_string));
        self.rails = next;
        Ok(None)
    }

    pub(super) fn allow_creation(&self, name: &str, count: usize, factor: usize) -> Allowed {
        let is_internal = self.kafka.is_some() && INTERNAL.contains(&name);
        if is_internal { Ok(()) } else { self.allow_size(count, factor) }
    }

    pub(super) fn allow_growth(&self, topic: Uuid, more: usize, factor: usize) -> Allowed {
        self.allow_size(self.sizes(topic).len() + more, factor)
    }

    fn allow_size(&self, count: usize, factor: usize) -> Allowed {
        forbid(factor < self.rails.factor || (1..count).contains(&self.rails.partitions))
    }

    pub(super) fn allow_move(&self, from: usize, to: usize) -> Allowed {
        forbid(to < from.min(self.rails.factor))
    }

    pub(super) fn allow_deletion(&self, name: &str) -> Allowed {
        let prefixes = (0..=name.len()).map(|end| format!("{}*", &name[..end]));
        forbid(prefixes.chain([name.to_owned()]).any(|it| self.rails.protected.contains(&it)))
    }
}
