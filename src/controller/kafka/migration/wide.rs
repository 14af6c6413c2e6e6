//! Fits partitions with more than [`REPLICAS_MAX`] replicas into a rescue.
//!
//! Such a partition keeps the replicas with the best claim to its messages. Kafka's later changes
//! may name any of the others, so the whole lists stay here.

use std::collections::BTreeMap;

use yakt_metadata::limits::REPLICAS_MAX;
use yakt_metadata::{BrokerId, PartitionChange, PartitionId, State, Uuid};

/// The latest lists of each partition that has too many replicas.
#[derive(Default)]
pub(super) struct WidePartitions(BTreeMap<(Uuid, PartitionId), PartitionChange>);

const fn lists(it: &mut PartitionChange) -> [&mut Option<Vec<BrokerId>>; 6] {
    [
        &mut it.replicas,
        &mut it.isr,
        &mut it.removing,
        &mut it.adding,
        &mut it.elr,
        &mut it.last_known_elr,
    ]
}

impl WidePartitions {
    /// Narrows `change`, which is about to be applied to `state`.
    pub(super) fn fit(&mut self, state: &State, change: &mut PartitionChange) {
        let is_wide =
            |it: &PartitionChange| it.replicas.as_ref().is_some_and(|all| all.len() > REPLICAS_MAX);
        let key = (change.topic, change.id);
        let before =
            self.0.remove(&key).or_else(|| is_wide(change).then(|| state.partition_lists(key))?);
        let mut leader = change.leader;
        if let Some(mut before) = before.filter(|_| change.epochs.is_none()) {
            if change.replicas.is_none() && change.directories.is_none() {
                change.directories = before.directories.take();
            }
            leader = leader.or(before.leader);
            for (list, earlier) in lists(change).into_iter().zip(lists(&mut before)) {
                *list = list.take().or(earlier.take());
            }
        }
        if is_wide(change) {
            self.0.insert(key, PartitionChange { leader, ..change.clone() });
            narrow(change, leader.flatten());
        }
    }

    /// A sentence for each partition of `state` that has lost replicas.
    pub(super) fn notes(&self, state: &State) -> impl Iterator<Item = String> {
        self.0.iter().filter_map(|((topic, id), whole)| {
            let (name, count) = (&state.topic(topic)?.fields.name, whole.replicas.as_ref()?.len());
            Some(format!(
                "{name}-{id} keeps {REPLICAS_MAX} of its {count} replicas, first those in sync. \
                 The other brokers delete their copies."
            ))
        })
    }
}

fn narrow(change: &mut PartitionChange, leader: Option<BrokerId>) {
    let all = change.replicas.clone().unwrap_or_default();
    let mut kept = all.clone();
    kept.sort_by_key(|id| {
        let has = |list: &Option<Vec<BrokerId>>| list.as_ref().is_some_and(|it| it.contains(id));
        let claims = [&change.isr, &change.elr, &change.last_known_elr];
        (leader != Some(*id), claims.map(|list| !has(list)), has(&change.adding))
    });
    kept.truncate(REPLICAS_MAX);
    if let Some(directories) = &mut change.directories {
        let mut owners = all.iter();
        directories.retain(|_| owners.next().is_none_or(|id| kept.contains(id)));
    }
    // A move without some of its targets could end with too few replicas, so it ends here.
    (change.removing, change.adding) = (Some(Vec::new()), Some(Vec::new()));
    for list in lists(change).into_iter().flatten() {
        list.retain(|id| kept.contains(id));
    }
}
