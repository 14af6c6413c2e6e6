//! Notices the copies that make no progress, and names the cause.

use std::collections::BTreeMap;
use std::time::Duration;

use yakt_metadata::{BrokerId, PartitionKey};

use super::facts::{Copying, JobFacts, Moving};

/// A copy is stalled if it has come no closer to its end in this time. A throttled broker pauses
/// for some seconds, and so does one whose leader changes.
pub(super) const STALL: Duration = Duration::from_mins(2);

/// The state of a copy in the last report of its broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CopyProgress {
    pub(crate) stored: u64,
    pub(crate) left: u64,
    /// Whether the broker still has room for the rest.
    pub(crate) fits: bool,
}

/// By partition and broker.
pub(crate) type Copies = BTreeMap<(PartitionKey, BrokerId), CopyProgress>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stall {
    /// The broker no longer reports.
    Silent,
    /// It has fetched nothing.
    Idle,
    /// It fetches less than the producers write.
    Outrun,
    /// It has all bytes, but is not in the ISR.
    Unconfirmed,
}

#[derive(Clone, Copy)]
struct Checkpoint {
    at: Duration,
    progress: Option<CopyProgress>,
    stall: Option<Stall>,
}

impl Checkpoint {
    fn follow(self, at: Duration, progress: Option<CopyProgress>) -> Self {
        let has_gained =
            progress.is_some_and(|new| self.progress.is_none_or(|old| new.left < old.left));
        let is_due = at >= self.at + STALL;
        // Fetches come in bursts, so an outrun copy gains for moments.
        let stall = match (self.progress, progress) {
            _ if has_gained && (is_due || self.stall != Some(Stall::Outrun)) => None,
            _ if !is_due => return self,
            (_, None) => Some(Stall::Silent),
            (_, Some(new)) if new.left == 0 => Some(Stall::Unconfirmed),
            (Some(old), Some(new)) if new.stored > old.stored => Some(Stall::Outrun),
            _ => Some(Stall::Idle),
        };
        Self { at, progress, stall }
    }
}

#[derive(Default)]
pub(super) struct Progress(BTreeMap<(PartitionKey, BrokerId), Checkpoint>);

impl Progress {
    /// Without any sizes, a long copy cannot be told from a stalled one.
    pub(super) fn observe(&mut self, facts: &JobFacts) {
        let before = std::mem::take(&mut self.0);
        for flight in facts.flights.iter().filter(|it| it.leader.is_some()) {
            for Copying { broker, progress, .. } in &flight.copies {
                let (key, at) = ((flight.key(), *broker), facts.now);
                let first = Checkpoint { at, progress: *progress, stall: None };
                let next = before.get(&key).map_or(first, |it| it.follow(at, *progress));
                if !flight.down.contains(broker) && (progress.is_some() || facts.bytes.is_some()) {
                    self.0.insert(key, next);
                }
            }
        }
    }

    /// The cause of a stalled copy of `flight`, with its remedy.
    pub(super) fn stall(&self, flight: &Moving) -> Option<String> {
        let stalled = |it: &Copying| Some((self.0.get(&(flight.key(), it.broker))?.stall?, *it));
        let (stall, Copying { broker, throttle, .. }) = flight.copies.iter().find_map(stalled)?;
        let (leader, logs) = (flight.leader?, "see the logs of both brokers");
        let cause = match (stall, throttle) {
            (Stall::Silent, _) => format!("broker {broker} no longer reports its disks"),
            (Stall::Unconfirmed, _) => format!(
                "broker {broker} has all bytes, but broker {leader} does not add it to the ISR; {logs}"
            ),
            (Stall::Idle, None) => {
                format!("broker {broker} fetches nothing from broker {leader}; {logs}")
            }
            (Stall::Idle, Some(rate)) => format!(
                "broker {broker} fetches nothing from broker {leader}; {logs}, or raise the throttle \
                 of {rate} bytes per second, which other traffic may use up"
            ),
            (Stall::Outrun, None) => {
                format!("producers write faster than broker {broker} copies from broker {leader}")
            }
            (Stall::Outrun, Some(rate)) => format!(
                "producers write faster than broker {broker} copies; raise the throttle of {rate} \
                 bytes per second"
            ),
        };
        Some(format!("the copy of {flight} makes no progress: {cause}"))
    }
}
