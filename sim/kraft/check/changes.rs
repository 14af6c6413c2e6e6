//! Checks that diffs are complete, and that all nodes produce the same diff at each log index.
//!
//! - Equal changes to equal states give equal states. So the checker compares only the changes of
//!   each entry: the records in the diff, and the number of records of each kind. This costs
//!   O(records changed). Diffs contain neither the idempotency table nor the next producer id. The
//!   digests of whole states cover both.
//! - A diff since a recent change is complete: it has the brokers, topics, partitions and producers
//!   that a scan of all records finds. The scan cannot find deleted topics. The library's property
//!   test covers those, by comparing all records with a model.

use yakt_base::codec;
use yakt_base::machine::Timestamp;
use yakt_metadata::{Audience, Changes};
use yakt_sim_engine::world::trace::fnv1a;

use crate::Metadata;

/// How many of a state's most recent changes are used as starting points for checked diffs.
const DIFFS_CHECKED: usize = 8;

/// A state with diffs. This is a trait because the tests need states with wrong diffs, which no
/// command can produce.
pub(crate) trait Diffs {
    /// See [`Replicated::last_stamp`](yakt::machine::Replicated::last_stamp).
    fn last_stamp(&self) -> Timestamp;

    /// The number of records of each kind, in O(1).
    fn counts(&self) -> [usize; 4];

    /// The time of the last change of each record that a diff can show. This method reads all
    /// records.
    fn changed_at(&self) -> Vec<Timestamp>;

    /// See [`Changes::since`], for a broker.
    fn changes_since(&self, offset: Timestamp) -> Option<Changes>;
}

impl Diffs for Metadata {
    fn last_stamp(&self) -> Timestamp {
        self.last_stamp()
    }

    fn counts(&self) -> [usize; 4] {
        use yakt_base::machine::Machine;
        [self.object_count(), self.topic_count(), self.partition_count(), self.producer_count()]
    }

    fn changed_at(&self) -> Vec<Timestamp> {
        let brokers = self.all_brokers().map(|record| record.timestamp);
        let topics = self.topics().map(|record| record.timestamp);
        let partitions = self.partitions().map(|record| record.timestamp);
        let producers = self.producers().map(|record| record.timestamp);
        brokers.chain(topics).chain(partitions).chain(producers).collect()
    }

    fn changes_since(&self, offset: Timestamp) -> Option<Changes> {
        Changes::since(self, self.last_stamp(), offset, Audience::Broker)
    }
}

/// A hash of all changes after `since`.
pub(crate) fn hash(state: &impl Diffs, since: Timestamp) -> u64 {
    // A diff covers at most ten minutes. If a single entry moves cluster time further, no node has
    // a diff.
    let changes = state.changes_since(since);
    let changes = changes.as_ref().map(|changes| (&changes.upserted, &changes.deleted));
    fnv1a(&codec::encode_versioned(&(changes, state.counts(), state.last_stamp())))
}

/// Compares diffs with a scan of all records. For each recent change, one diff starts at its
/// timestamp, and another a microsecond earlier.
///
/// # Errors
///
/// A diff that shows too few or too many changes.
pub(crate) fn check(state: &impl Diffs) -> Result<(), String> {
    let mut stamps = state.changed_at();
    stamps.sort_unstable();
    for stamp in stamps.iter().rev().take(DIFFS_CHECKED) {
        let before = Timestamp::from_micros(stamp.micros() - 1);
        let later_than =
            |offset: Timestamp| stamps.len() - stamps.partition_point(|other| *other <= offset);
        for offset in [before, *stamp] {
            let Some(changes) = state.changes_since(offset) else { continue };
            let (found, expected) = (scanned(&changes), later_than(offset));
            if found != expected {
                return Err(format!(
                    "a diff since {offset} shows {found} changes instead of {expected}"
                ));
            }
        }
    }
    Ok(())
}

/// The number of changes in `changes` that a scan of all records also finds.
fn scanned(changes: &Changes) -> usize {
    use yakt_metadata::{Deleted, Record};
    let is_setting = |record: &&Record| {
        matches!(record, Record::Config(_) | Record::FeatureLevel(_) | Record::ProducerIdBlock(_))
    };
    let is_broker = |deleted: &&Deleted| matches!(deleted, Deleted::Broker(_));
    changes.upserted.iter().filter(|record| !is_setting(record)).count()
        + changes.deleted.iter().filter(is_broker).count()
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;
    use yakt_metadata::{Command, CreateTopic, Deleted, DeletedBroker};

    use super::*;

    /// A state with wrong diffs, which no command can produce.
    #[derive(Clone, Default)]
    struct Forged {
        changed_at: Vec<u64>,
        /// The number of changes that each diff leaves out.
        hidden: usize,
        /// The number of changes that each diff invents.
        invented: usize,
    }

    impl Diffs for Forged {
        fn last_stamp(&self) -> Timestamp {
            Timestamp::from_micros(self.changed_at.iter().copied().max().unwrap_or(0))
        }

        fn counts(&self) -> [usize; 4] {
            [self.changed_at.len(); 4]
        }

        fn changed_at(&self) -> Vec<Timestamp> {
            self.changed_at.iter().copied().map(Timestamp::from_micros).collect()
        }

        fn changes_since(&self, offset: Timestamp) -> Option<Changes> {
            let later = self.changed_at().iter().filter(|stamp| **stamp > offset).count();
            let shown = (later + self.invented).saturating_sub(self.hidden);
            let broker = DeletedBroker { broker_id: 1.try_into().unwrap(), uuid: Uuid::nil() };
            let deleted = vec![Deleted::Broker(broker); shown];
            Some(Changes { upserted: Vec::new(), deleted })
        }
    }

    #[test]
    fn a_diff_that_shows_too_little_or_too_much_is_caught() {
        let sound = Forged { changed_at: vec![5, 5, 7], ..Forged::default() };
        assert_eq!(check(&sound), Ok(()));
        let caught = |forged: &Forged| check(forged).unwrap_err();
        assert!(
            caught(&Forged { hidden: 1, ..sound.clone() }).contains("shows 0 changes instead of 1")
        );
        assert!(caught(&Forged { invented: 1, ..sound }).contains("shows 2 changes instead of 1"));
    }

    #[test]
    fn two_changes_have_two_hashes_and_equal_ones_the_same() {
        let since = Timestamp::from_micros(1);
        let with = |name: &str| {
            let mut state = Metadata::default();
            let name = name.parse().unwrap();
            let topic = CreateTopic::empty(Uuid::from_u128(1), name);
            state.run(Timestamp::from_micros(5), &Command::CreateTopic(topic).into()).unwrap();
            state
        };
        assert_eq!(hash(&with("one"), since), hash(&with("one"), since));
        assert_ne!(hash(&with("one"), since), hash(&with("two"), since));
    }
}
