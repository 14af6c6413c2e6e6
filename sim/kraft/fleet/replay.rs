//! Checks that the records describe the metadata completely.
//!
//! Replaying all records gives the state of the nodes, byte for byte. Restoring a snapshot and
//! replaying the later records gives the same state. Otherwise, a broker that follows the records
//! would diverge from the cluster.

use yakt_base::codec::encode_versioned;
use yakt_base::machine::{Machine, Snapshot};
use yakt_controller::kafka::inspect;
use yakt_metadata::{Command, Incarnation, State};

use crate::Metadata;

/// Number of log entries after which `ReplayCheck::from_snapshot` is reset to a new snapshot.
const SNAPSHOT_INTERVAL: u64 = 32;

/// Two copies of the state, built only by replaying records. Nodes retain only recent records, but
/// always enough to cover one command of this scenario.
#[derive(Debug, Default)]
pub(super) struct ReplayCheck {
    from_start: State,
    from_snapshot: State,
}

impl ReplayCheck {
    /// Checks `state` when the entry at `index` is applied for the first time.
    ///
    /// # Errors
    ///
    /// If either replay differs from `state`, or if the snapshot cannot be decoded.
    pub(super) fn applied(&mut self, index: u64, state: &Metadata) -> Result<(), String> {
        let expected = bytes(state);
        let replays =
            [("the start", &mut self.from_start), ("a snapshot", &mut self.from_snapshot)];
        for (origin, replayed) in replays {
            // An upgrade writes no record.
            replayed.upgrade_to(state.last_stamp(), state.active_version().machine);
            for batch in state.batches_from(replayed.next_offset()).into_iter().flatten() {
                batch.records().for_each(|record| replayed.replay(record));
            }
            if bytes(replayed) != expected {
                return Err(format!(
                    "replay: the records since {origin} give another state at index {index}"
                ));
            }
        }
        if index.is_multiple_of(SNAPSHOT_INTERVAL) {
            let restored = Metadata::decode(&state.encode())
                .map_err(|error| format!("replay: the snapshot at index {index}: {error}"))?;
            self.from_snapshot = State::clone(&restored);
        }
        Ok(())
    }
}

/// The snapshot of `state` without its jobs, and without the silences that leaders have noted for each other.
fn bytes(state: &State) -> Vec<u8> {
    let brokers = state.brokers().map(|it| &it.fields);
    let cleared = brokers
        .map(|it| (Incarnation { broker_id: it.broker_id, broker_epoch: it.broker_epoch }, 0));
    let (mut state, now) = (inspect::without_jobs(state), state.last_change());
    state.begin(now, &Command::NoteSilences(cleared.collect()).into());
    encode_versioned(&state.written())
}

#[cfg(test)]
mod tests {
    use yakt_base::machine::Timestamp;
    use yakt_metadata::{Command, CreateTopic, Uuid};

    use super::*;

    fn with_topics(names: &[&str]) -> Metadata {
        let mut state = Metadata::default();
        for (number, name) in (1_u64..).zip(names) {
            let topic = CreateTopic::empty(Uuid::from_u128(number.into()), name.parse().unwrap());
            state.run(Timestamp::from_micros(number), &Command::CreateTopic(topic).into()).unwrap();
        }
        state
    }

    #[test]
    fn a_change_without_a_record_is_caught() {
        let mut check = ReplayCheck::default();
        assert_eq!(check.applied(32, &with_topics(&["a"])), Ok(()));
        assert_eq!(check.applied(33, &with_topics(&["a", "b"])), Ok(()));
        let caught = check.applied(34, &with_topics(&["renamed", "b", "c"])).unwrap_err();
        assert!(caught.contains("another state at index 34"), "{caught}");
    }
}
