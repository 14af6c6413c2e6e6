//! A node's rare events, and their bounded record in memory. `timeline/` finds and saves them.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use yakt_base::machine::Timestamp;

use crate::raft::{NodeId, Term};

/// Number of events that a lane keeps. The file has at most 128 KiB.
pub(super) const LANE_EVENTS_MAX: usize = 512;

/// Equal refusals within this time are one event. Slow syncs are too.
const MERGE_SPAN: Duration = Duration::from_secs(10);

/// A refusal is merged with one of this many last events of its lane.
const MERGE_DEPTH: usize = 16;

/// Largest length of a text in an event, in bytes. An event must fit into a slot of the file.
pub(super) const TEXT_BYTES_MAX: usize = 64;

/// An event, and its number within its lane.
pub(super) type Numbered = (u64, TimedEvent);

/// An event, and its time on the node's wall clock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimedEvent {
    /// When it began.
    pub time: Timestamp,
    /// What happened.
    pub event: NodeEvent,
}

/// A rare event in a node. The file stores the number of the variant, so a new one goes at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum NodeEvent {
    /// The process has opened its directory.
    Start { release: String },
    /// The node has stopped on request, or because of the kind of error in `failure`.
    Stop { failure: Option<String> },
    /// The node has entered a term as a candidate, or as a voter for one.
    Vote { term: Term, candidate: NodeId },
    /// The node has heard of the winner of a term.
    Election { term: Term, leader: NodeId },
    /// A call to a peer has failed.
    LinkLost { peer: NodeId },
    /// That peer answers again.
    LinkBack { peer: NodeId },
    /// Syncs of the log took up to `millis`, during the time `lasted`, also in milliseconds.
    SlowSync { millis: u64, lasted: u64 },
    /// The process did not run for at least this time.
    Stall { millis: u64 },
    /// The wall clock has moved against the monotonic one.
    ClockJump { millis: i64 },
    /// The node has taken or installed a snapshot.
    Snapshot { index: u64 },
    /// A node has entered the membership in this node's log.
    Joined { member: NodeId },
    /// A node has left it.
    Left { member: NodeId },
    /// The leader has fenced a broker whose session had expired.
    Fencing { broker: u32 },
    /// The node has answered `count` requests to a route with an error.
    Refusal { route: String, status: u16, count: u64 },
}

impl NodeEvent {
    /// Events push out only those of their lane. So clients cannot erase the node's own events.
    pub(super) const fn lane(&self) -> usize {
        matches!(self, Self::Refusal { .. } | Self::Fencing { .. }) as usize
    }
}

/// The events in memory.
#[derive(Debug, Default)]
pub(super) struct Timeline(Mutex<Lanes>);

#[derive(Debug, Default)]
struct Lanes {
    lanes: [VecDeque<Numbered>; 2],
    /// The lane and the number of each event that the file lacks.
    unsaved: BTreeSet<(usize, u64)>,
}

impl Lanes {
    fn push(&mut self, new: TimedEvent) {
        let place = new.event.lane();
        let lane = &mut self.lanes[place];
        let is_recent = |(_, it): &&mut Numbered| new.time.saturating_since(it.time) < MERGE_SPAN;
        let mut recent = lane.iter_mut().rev().take(MERGE_DEPTH).filter(is_recent);
        let merged = recent.find_map(|(number, it)| it.absorb(&new).then_some(*number));
        let number = merged.unwrap_or_else(|| {
            let number = lane.back().map_or(0, |(last, _)| last + 1);
            lane.push_back((number, new));
            number
        });
        self.unsaved.insert((place, number));
        if lane.len() > LANE_EVENTS_MAX
            && let Some((oldest, _)) = lane.pop_front()
        {
            self.unsaved.remove(&(place, oldest));
        }
    }

    /// Puts the events of earlier processes, which are sorted by number, before those of this one.
    fn inherit(&mut self, earlier: Vec<Numbered>) {
        let own = std::mem::take(self).lanes;
        for numbered in earlier {
            self.lanes[numbered.1.event.lane()].push_back(numbered);
        }
        own.into_iter().flatten().for_each(|(_, event)| self.push(event));
    }

    fn take_unsaved(&mut self) -> Vec<Numbered> {
        let find = |(lane, number): (usize, u64)| {
            self.lanes[lane].iter().rfind(|(other, _)| *other == number).cloned()
        };
        std::mem::take(&mut self.unsaved).into_iter().filter_map(find).collect()
    }
}

impl TimedEvent {
    /// Adds the `later` event to this one, if it is a repetition.
    fn absorb(&mut self, later: &Self) -> bool {
        use NodeEvent::{Refusal, SlowSync};
        match (&mut self.event, &later.event) {
            (Refusal { route, status, count }, Refusal { route: other, status: same, .. })
                if route == other && status == same =>
            {
                *count += 1;
            }
            (SlowSync { millis, lasted }, SlowSync { millis: took, .. }) => {
                *millis = (*millis).max(*took);
                *lasted = millis_of(later.time.saturating_since(self.time)) + took;
            }
            _ => return false,
        }
        true
    }
}

impl Timeline {
    pub(super) fn note(&self, time: Timestamp, event: NodeEvent) {
        self.0.lock().push(TimedEvent { time, event });
    }

    /// The events of this process and of earlier ones. Those of each lane are in their order.
    pub(super) fn events(&self) -> Vec<TimedEvent> {
        self.0.lock().lanes.iter().flatten().map(|(_, event)| event.clone()).collect()
    }

    /// See [`Lanes::inherit`].
    pub(super) fn inherit(&self, earlier: Vec<Numbered>) {
        self.0.lock().inherit(earlier);
    }

    /// The events that are new or have changed since the last call.
    pub(super) fn take_unsaved(&self) -> Vec<Numbered> {
        self.0.lock().take_unsaved()
    }
}

pub(super) fn millis_of(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64, event: NodeEvent) -> TimedEvent {
        TimedEvent { time: Timestamp::from_micros(seconds * 1_000_000), event }
    }

    fn refusal(status: u16, count: u64) -> NodeEvent {
        NodeEvent::Refusal { route: "/x".to_owned(), status, count }
    }

    #[test]
    fn a_flood_of_refusals_is_bounded_and_pushes_out_no_start() {
        let mut lanes = Lanes::default();
        let start = at(0, NodeEvent::Start { release: "1".to_owned() });
        lanes.push(start.clone());
        for second in 0..100_000 {
            lanes.push(at(second, refusal(401, 1)));
        }
        assert_eq!(lanes.lanes[0], [(0, start)]);
        assert_eq!(lanes.lanes[1].len(), LANE_EVENTS_MAX);
        assert_eq!(lanes.lanes[1].back(), Some(&(9_999, at(99_990, refusal(401, 10)))));
        assert_eq!(lanes.take_unsaved().len(), LANE_EVENTS_MAX + 1);
        assert_eq!(lanes.take_unsaved(), []);
    }

    #[test]
    fn own_events_follow_those_of_earlier_processes() {
        let (old, new) =
            (at(1, NodeEvent::Stall { millis: 1 }), at(2, NodeEvent::Stall { millis: 2 }));
        let mut lanes = Lanes::default();
        lanes.push(new.clone());
        lanes.inherit(vec![(7, old.clone())]);
        assert_eq!(lanes.lanes[0], [(7, old), (8, new.clone())]);
        assert_eq!(lanes.take_unsaved(), [(8, new)]);
    }
}
