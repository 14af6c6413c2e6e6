//! The latest events, in the state of a service.

use std::sync::Arc;

use imbl::Vector;
use serde::{Deserialize, Serialize};
use yakt_base::machine::Timestamp;

use crate::app::parts::{list, pair_as_text};

/// The number of events that a new log keeps.
const CAPACITY: usize = 10_000;

/// The place after one event: its number, and its cluster time in microseconds. It is the same on
/// every node. Store it as a text, such as `7-1798000000000000`.
///
/// A restore takes the numbers back. The time then tells the two events with one number apart.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash, utoipa::ToSchema)]
#[schema(value_type = String, examples("7-1798000000000000"))]
pub struct EventPosition(u64, u64);

pair_as_text!(
    EventPosition,
    "is not a position; copy the id of an event, or use 0-0 for the start"
);

impl EventPosition {
    /// The place before the first event.
    pub const START: Self = Self(0, 0);

    /// The number of events up to this place.
    pub const fn number(self) -> u64 {
        self.0
    }

    pub(super) const fn stamp(self) -> Timestamp {
        Timestamp::from_micros(self.1)
    }
}

/// The latest events of a service. Make it a field of your state: see [`Events`](super::Events).
/// Cloning it is cheap.
///
/// ```
/// # use yakt_cluster::yakt;
/// use yakt::app::EventLog;
/// use yakt::machine::Timestamp;
///
/// let mut log = EventLog::default();
/// log.push(Timestamp::from_micros(1_000), "opened");
/// assert_eq!(log.position().to_string(), "1-1000");
/// ```
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound(serialize = "T: Serialize", deserialize = "T: Deserialize<'de>"))]
pub struct EventLog<T> {
    capacity: usize,
    /// The position before the oldest kept event.
    dropped: EventPosition,
    /// Each event with its cluster time in microseconds.
    #[serde(with = "list")]
    kept: Vector<(u64, Arc<T>)>,
}

/// The reason why a log cannot continue from a position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Gap {
    /// The next event was dropped. The value is the oldest position that still works.
    Dropped(EventPosition),
    /// This log has never had the position.
    Foreign,
}

impl<T> EventLog<T> {
    /// Adds `event`. Pass the `now` of [`apply`](yakt_base::machine::Machine::apply). A full log drops
    /// its oldest event.
    pub fn push(&mut self, now: Timestamp, event: T) {
        self.kept.push_back((now.micros(), Arc::new(event)));
        self.set_capacity(self.capacity);
    }

    /// Keeps the last `count` events from now on, and at least one. The default is 10,000. This is a
    /// rule of the machine: call it in `default`, `apply` or `upgrade_to`.
    pub fn set_capacity(&mut self, count: usize) {
        self.capacity = count.max(1);
        while self.kept.len() > self.capacity
            && let Some((micros, _)) = self.kept.pop_front()
        {
            self.dropped = EventPosition(self.dropped.0.saturating_add(1), micros);
        }
    }

    /// The position after the last event. Put it into the answer of a query: a client can then
    /// read the state, and stream exactly the later events.
    pub fn position(&self) -> EventPosition {
        self.kept.len().checked_sub(1).map_or(self.dropped, |last| self.position_at(last))
    }

    /// The kept events, oldest first, each with the position after it.
    pub fn iter(&self) -> impl Iterator<Item = (EventPosition, &T)> {
        self.starting_at(0)
    }

    fn position_at(&self, place: usize) -> EventPosition {
        EventPosition(self.dropped.0.saturating_add(place as u64 + 1), self.kept[place].0)
    }

    fn starting_at(&self, first: usize) -> impl Iterator<Item = (EventPosition, &T)> {
        (first..self.kept.len()).map(|place| (self.position_at(place), &*self.kept[place].1))
    }

    /// The events after `position`.
    pub(super) fn after(
        &self,
        position: EventPosition,
    ) -> Result<impl Iterator<Item = (EventPosition, &T)>, Gap> {
        let Some(passed) = position.0.checked_sub(self.dropped.0) else {
            let is_earlier = position.1 <= self.dropped.1;
            return Err(if is_earlier { Gap::Dropped(self.dropped) } else { Gap::Foreign });
        };
        let passed = usize::try_from(passed).ok().filter(|passed| *passed <= self.kept.len());
        let passed = passed.ok_or(Gap::Foreign)?;
        let own = passed.checked_sub(1).map_or(self.dropped, |last| self.position_at(last));
        if own == position { Ok(self.starting_at(passed)) } else { Err(Gap::Foreign) }
    }
}

impl<T> Default for EventLog<T> {
    fn default() -> Self {
        Self { capacity: CAPACITY, dropped: EventPosition::START, kept: Vector::new() }
    }
}

impl<T> Clone for EventLog<T> {
    fn clone(&self) -> Self {
        Self { kept: self.kept.clone(), ..*self }
    }
}

#[cfg(test)]
mod tests {
    use yakt_base::codec::{decode_versioned, encode_versioned};

    use super::*;

    fn after(log: &EventLog<char>, position: &str) -> Result<String, Gap> {
        Ok(log.after(position.parse().unwrap())?.map(|(_, event)| *event).collect())
    }

    #[test]
    fn a_position_continues_or_is_too_old_or_foreign() {
        let mut log = EventLog::default();
        assert_eq!(after(&log, "0-0").unwrap(), "");
        for (micros, event) in [(10, 'a'), (20, 'b'), (20, 'c'), (30, 'd')] {
            log.push(Timestamp::from_micros(micros), event);
        }
        assert_eq!(after(&log, "0-0").unwrap(), "abcd");
        log.set_capacity(2);
        let log: EventLog<char> = decode_versioned(&encode_versioned(&log)).unwrap();
        assert_eq!(log.position().to_string(), "4-30");
        assert_eq!(["2-20", "3-20", "4-30"].map(|it| after(&log, it).unwrap()), ["cd", "d", ""]);
        for old in ["0-0", "1-10"] {
            assert_eq!(after(&log, old), Err(Gap::Dropped(EventPosition(2, 20))));
        }
        for foreign in ["1-25", "2-19", "3-21", "4-0", "5-30", "18446744073709551615-0"] {
            assert_eq!(after(&log, foreign), Err(Gap::Foreign), "{foreign}");
        }
        for illegal in ["", "7", "7-", "-7-1", "7-1-1", "7-1.5"] {
            illegal.parse::<EventPosition>().unwrap_err();
        }
    }
}
