//! Brokers that follow the metadata by polling for diffs, and the check of their copies.

use std::collections::BTreeMap;

use serde::Deserialize;
use yakt_base::machine::Timestamp;
use yakt_metadata::{PartitionRecord, Record, State, Uuid};

use super::wire::Key;

/// All partitions, as a broker knows them or as the cluster has them.
pub(super) type Partitions = BTreeMap<Key, PartitionRecord>;

/// The partitions of `state`.
pub(super) fn partitions_of(state: &State) -> Partitions {
    state
        .partitions()
        .map(|it| ((it.fields.topic, it.fields.partition_id.get()), it.fields))
        .collect()
}

/// An answer of `/broker_mgmt`: a snapshot or a diff.
#[derive(Deserialize)]
pub(super) struct Polled {
    snapshot: String,
    pub(super) offset: Timestamp,
    history: Option<String>,
    #[serde(alias = "upserted")]
    records: BTreeMap<String, Vec<Record>>,
    #[serde(default)]
    deleted: Deleted,
}

#[derive(Default, Deserialize)]
struct Deleted {
    #[serde(default, rename = "PartitionRecord")]
    partitions: Vec<DeletedPartition>,
}

#[derive(Deserialize)]
struct DeletedPartition {
    #[serde(rename = "topicUUID")]
    topic: Uuid,
    #[serde(rename = "partitionId")]
    number: u32,
}

impl Polled {
    /// The path of the first poll.
    pub(super) const FIRST_PATH: &str = "/broker_mgmt/0";

    /// The path of the poll after this answer.
    pub(super) fn next_path(&self) -> String {
        let history = self.history.as_ref().map(|history| format!("&history={history}"));
        let (offset, history) = (self.offset.seconds_f64(), history.unwrap_or_default());
        format!("/broker_mgmt/{offset}?mode=diff&wait=1{history}")
    }

    /// The new and changed objects.
    pub(super) fn records(&self) -> impl Iterator<Item = &Record> {
        self.records.values().flatten()
    }

    /// Removes the partitions that this answer deletes. A snapshot replaces all of them.
    pub(super) fn delete_from(&self, partitions: &mut Partitions) {
        if self.snapshot != "diff" {
            partitions.clear();
        }
        yakt_base::probe::sometimes!(
            "a diff deleted a partition",
            !self.deleted.partitions.is_empty()
        );
        for DeletedPartition { topic, number } in &self.deleted.partitions {
            partitions.remove(&(*topic, *number));
        }
    }

    /// Checks that a diff has only changes after the `previous` offset.
    pub(super) fn check_new(&self, previous: Timestamp) -> Result<(), String> {
        let old = self.records().find(|record| record.timestamp() <= previous);
        match old.filter(|_| self.snapshot == "diff") {
            Some(old) => Err(format!("polls: the diff after {previous} repeats {old:?}")),
            None => Ok(()),
        }
    }
}

/// The partitions of the cluster after each change, by the time of that change.
#[derive(Debug, Default)]
pub(super) struct Versions(BTreeMap<Timestamp, Partitions>);

impl Versions {
    pub(super) fn applied(&mut self, state: &State) {
        self.0.entry(state.last_change()).or_insert_with(|| partitions_of(state));
    }

    /// Checks the `copy` that a broker had after an answer with this `offset`.
    pub(super) fn check(&self, offset: Timestamp, copy: &Partitions) -> Result<(), String> {
        let none = Partitions::new();
        let right = self.0.range(..=offset).next_back().map_or(&none, |(_, version)| version);
        let wrong = right.keys().chain(copy.keys()).find(|key| right.get(key) != copy.get(key));
        wrong.map_or(Ok(()), |key| {
            let (has, right) = (copy.get(key), right.get(key));
            Err(format!("polls: at offset {offset}, a broker has {has:?} instead of {right:?}"))
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use yakt_metadata::Stamped;

    use super::super::forged::{KEY, partition};
    use super::*;

    fn at(micros: u64) -> Timestamp {
        Timestamp::from_micros(micros)
    }

    #[test]
    fn a_copy_that_misses_a_change_or_a_deletion_is_caught() {
        let led_by = |leader| Partitions::from([(KEY, partition(Some(leader)))]);
        let versions =
            Versions([(at(10), led_by(1)), (at(20), led_by(2)), (at(30), [].into())].into());
        assert_eq!(versions.check(at(9), &[].into()), Ok(()));
        assert_eq!(versions.check(at(19), &led_by(1)), Ok(()));
        for (offset, copy) in [(10, [].into()), (19, led_by(2)), (20, led_by(1)), (30, led_by(2))] {
            assert!(versions.check(at(offset), &copy).unwrap_err().starts_with("polls"));
        }
    }

    #[test]
    fn a_diff_that_repeats_a_change_is_caught() {
        let record = Record::from(Stamped { timestamp: at(10), fields: partition(None) });
        let upserted = json!({ "PartitionRecord": [record] });
        let diff = json!({ "snapshot": "diff", "offset": 1.0, "upserted": upserted });
        let diff: Polled = serde_json::from_value(diff).unwrap();
        assert_eq!(diff.check_new(at(9)), Ok(()));
        assert!(diff.check_new(at(10)).unwrap_err().contains("repeats"));
    }
}
