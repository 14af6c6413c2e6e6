//! The ten-minute rule: the age of a poller's offset determines which snapshot it gets. The offset
//! is the timestamp that its previous poll returned.

use yakt_base::machine::Timestamp;

use crate::limits::CURRENT_SNAPSHOT_AGE_MAX;

/// The two kinds of snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotKind {
    /// The objects that exist now, without closed brokers.
    Current,
    /// Every record, with closed brokers and changes of registrations.
    Complete,
}

/// The kind of snapshot that a poller with the offset `previous` gets at the cluster time `now`.
///
/// An offset that is exactly 600 s old gets the current snapshot. An offset that is one microsecond
/// older gets the complete one. An offset in the future, from a client whose clock is ahead, has
/// the age zero.
pub fn snapshot_kind(now: Timestamp, previous: Timestamp) -> SnapshotKind {
    if now.saturating_since(previous) <= CURRENT_SNAPSHOT_AGE_MAX {
        SnapshotKind::Current
    } else {
        SnapshotKind::Complete
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ten_minute_rule_is_exact_to_the_microsecond() {
        let now = Timestamp::from_micros(1_700_000_000_123_456);
        let kind = |age: u64| snapshot_kind(now, Timestamp::from_micros(now.micros() - age));
        assert_eq!(kind(0), SnapshotKind::Current);
        assert_eq!(kind(599_999_999), SnapshotKind::Current);
        assert_eq!(kind(600_000_000), SnapshotKind::Current);
        assert_eq!(kind(600_000_001), SnapshotKind::Complete);
    }

    #[test]
    fn an_offset_in_the_future_has_age_zero() {
        let kind = snapshot_kind(Timestamp::from_micros(5), Timestamp::from_micros(u64::MAX));
        assert_eq!(kind, SnapshotKind::Current);
    }
}
