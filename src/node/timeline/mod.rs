//! The timeline: a bounded record of a node's rare events, which outlives its process.
//!
//! Most events come from one look at the node every [`PERIODIC_PAUSE`], so a write or a message
//! pays nothing for them. The same loop saves them to the [file](file). Only a start and a stop are
//! synced. So a killed process loses the events of its last moment, and a power loss may lose more.
//! Either shows as a start without a stop before it.
//!
//! No decision depends on the timeline. If its file fails, the node warns and continues.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use self::file::{LANE_EVENTS_MAX, Numbered, TimelineFile};
use super::Node;
use super::clock::wall;
use super::error::RunError;
use super::member::Member;
use super::timing::PERIODIC_PAUSE;
use crate::env::Env;
use crate::env::rt::{self, Select2};
use crate::machine::{Machine, Timestamp};
use crate::quiet::Quiet;
use crate::raft::storage::OpenFile;
use crate::raft::{NodeId, Term};

mod file;

/// A longer sync is an event. It takes a third of the default election timeout.
const SLOW_SYNC: Duration = Duration::from_millis(100);

/// A timer that is this late is a stall, and a wall clock that moves by this much has jumped.
const DELAY_MIN: Duration = Duration::from_millis(250);

/// Equal refusals within this time are one event. Slow syncs are too.
const MERGE_SPAN: Duration = Duration::from_secs(10);

/// A refusal is merged with one of this many last events of its lane.
const MERGE_DEPTH: usize = 16;

/// Largest length of a text in an event, in bytes. An event must fit into a slot of the file.
const TEXT_BYTES_MAX: usize = 64;

/// Longest time for which a stopping node waits for the file.
const LAST_SAVE_LIMIT: Duration = Duration::from_millis(500);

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
#[allow(missing_docs, reason = "the variants explain their fields")]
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
    const fn lane(&self) -> usize {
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
    fn note(&self, time: Timestamp, event: NodeEvent) {
        self.0.lock().push(TimedEvent { time, event });
    }
}

fn millis_of(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

fn before(time: Timestamp, by: Duration) -> Timestamp {
    Timestamp::from_micros(time.micros().saturating_sub(millis_of(by).saturating_mul(1_000)))
}

impl<E: Env, M: Machine> Node<E, M> {
    /// Adds an event that happens now.
    pub(crate) fn note_event(&self, event: NodeEvent) {
        self.parts.setup.timeline.note(wall(self.env()), event);
    }

    /// Notes that a request to the pattern `route` has got the error `status`.
    #[cfg(feature = "http")]
    pub(crate) fn note_refusal(&self, route: &str, status: u16) {
        let route = route[..route.floor_char_boundary(TEXT_BYTES_MAX)].to_owned();
        self.note_event(NodeEvent::Refusal { route, status, count: 1 });
    }

    /// The events of this process and of earlier ones. Those of each lane are in their order.
    pub(super) fn timeline(&self) -> Vec<TimedEvent> {
        let lanes = &self.parts.setup.timeline.0.lock().lanes;
        lanes.iter().flatten().map(|(_, event)| event.clone()).collect()
    }
}

/// The facts of the last look at the node.
struct LastLook<I> {
    at: I,
    wall: Timestamp,
    /// The last term with a vote, and the last term with a winner.
    terms: (Term, Term),
    /// The beginning of the last outage of each peer.
    outages: BTreeMap<NodeId, Timestamp>,
    /// The end of the snapshot, and the other members. Raft shows them only after its start.
    stored: Option<(u64, BTreeSet<NodeId>)>,
}

type SharedFile<E> = Arc<TimelineFile<OpenFile<<E as Env>::Disk>>>;

impl<E: Env> Member<E> {
    /// Awaits `running`, which is the node's whole run, and keeps the timeline meanwhile.
    pub(super) async fn with_timeline(
        &self,
        running: impl Future<Output = Result<(), RunError>> + Send,
    ) -> Result<(), RunError> {
        let (env, timeline) = (&self.setup.env, &self.setup.timeline);
        let release = env!("CARGO_PKG_VERSION").to_owned();
        timeline.note(wall(env), NodeEvent::Start { release });
        let mut last = LastLook {
            at: rt::now::<E>(),
            wall: wall(env),
            terms: (0, 0),
            outages: BTreeMap::new(),
            stored: None,
        };
        let mut file = None;
        let result = match rt::race::<E, _, _>(running, self.keep(&mut file, &mut last)).await {
            Select2::First(result) => result,
            Select2::Second(never) => match never {},
        };
        self.look(&mut last);
        let failure = result.as_ref().err().map(|error| kind_of(error).to_owned());
        timeline.note(wall(env), NodeEvent::Stop { failure });
        if let Some(file) = file {
            let saved = rt::timeout::<E, _>(LAST_SAVE_LIMIT, self.save(&file, true)).await;
            if let Some(Err(error)) = saved {
                tracing::warn!(%error, "cannot save the last events of this node");
            }
        }
        result
    }

    async fn keep(
        &self,
        file: &mut Option<SharedFile<E>>,
        last: &mut LastLook<rt::Instant<E>>,
    ) -> Infallible {
        let looking = async {
            loop {
                rt::sleep::<E>(PERIODIC_PAUSE).await;
                self.look(last);
            }
        };
        // A disk that hangs must not look like a stall of the process.
        let saving = async {
            let mut failures = Quiet::default();
            loop {
                let saved = match file {
                    Some(open) => self.save(open, false).await,
                    None => match self.open_timeline().await {
                        Ok(open) => self.save(file.insert(open), true).await,
                        Err(error) => Err(error),
                    },
                };
                if let Err(error) = saved
                    && let Some(omitted_lines) = failures.note(rt::now::<E>())
                {
                    tracing::warn!(%error, omitted_lines, "cannot save the events of this node");
                }
                rt::sleep::<E>(PERIODIC_PAUSE).await;
            }
        };
        match rt::race::<E, _, _>(looking, saving).await {
            Select2::First(never) | Select2::Second(never) => never,
        }
    }

    async fn open_timeline(&self) -> std::io::Result<SharedFile<E>> {
        let (env, dir) = (self.setup.env.clone(), self.setup.options.data.clone());
        let open = self.setup.files.adding(move |name| env.open_disk(&dir, name));
        let opened = self.setup.env.blocking(move || TimelineFile::open(open(file::NAME)?));
        let (file, earlier) = opened.await??;
        self.setup.timeline.0.lock().inherit(earlier);
        Ok(Arc::new(file))
    }

    /// Writes the unsaved events. After an error, they are only in memory.
    async fn save(&self, file: &SharedFile<E>, syncs: bool) -> std::io::Result<()> {
        let (events, file) = (self.setup.timeline.0.lock().take_unsaved(), Arc::clone(file));
        if events.is_empty() {
            return Ok(());
        }
        self.setup.env.blocking(move || file.write(&events, syncs)).await?
    }

    /// Notes everything that has happened since the `last` look.
    fn look(&self, last: &mut LastLook<rt::Instant<E>>) {
        let (at, now) = (rt::now::<E>(), wall(&self.setup.env));
        let note = |time, event| self.setup.timeline.note(time, event);

        let late = (at - last.at).saturating_sub(PERIODIC_PAUSE);
        if late >= DELAY_MIN {
            note(before(now, late), NodeEvent::Stall { millis: millis_of(late) });
        }
        let moved =
            (now.micros() / 1_000).cast_signed() - (last.wall.micros() / 1_000).cast_signed();
        let millis = moved - millis_of(at - last.at).cast_signed();
        if millis.unsigned_abs() >= millis_of(DELAY_MIN) {
            note(now, NodeEvent::ClockJump { millis });
        }
        (last.at, last.wall) = (at, now);

        for seen in self.setup.elections.since(last.terms.1) {
            let term = seen.term;
            if let Some(candidate) = seen.voted_for.filter(|_| term > last.terms.0) {
                note(seen.began, NodeEvent::Vote { term, candidate });
                last.terms.0 = term;
            }
            if let Some((leader, time)) = seen.leader.zip(seen.ended) {
                note(time, NodeEvent::Election { term, leader });
                last.terms.1 = term;
            }
        }
        for (peer, since, lasted) in self.network.health().take_outages() {
            if last.outages.insert(peer, since) != Some(since) {
                note(since, NodeEvent::LinkLost { peer });
            }
            if let Some(lasted) = lasted {
                let end = since.micros().saturating_add(millis_of(lasted).saturating_mul(1_000));
                note(Timestamp::from_micros(end), NodeEvent::LinkBack { peer });
            }
        }
        if let Some((begun, took)) = self.log.writer().take_slowest().filter(|it| it.1 >= SLOW_SYNC)
        {
            let millis = millis_of(took);
            note(before(now, at - begun.min(at)), NodeEvent::SlowSync { millis, lasted: millis });
        }

        let index = self.log_status().snapshot;
        let members: BTreeSet<_> = self.other_members().into_iter().map(|(id, _)| id).collect();
        let Some((earlier, former)) = last.stored.replace((index, members.clone())) else { return };
        if earlier < index {
            note(now, NodeEvent::Snapshot { index });
        }
        for &member in members.symmetric_difference(&former) {
            let is_new = members.contains(&member);
            note(
                now,
                if is_new { NodeEvent::Joined { member } } else { NodeEvent::Left { member } },
            );
        }
    }
}

/// The kind of `error`. Its text may quote the service's data.
const fn kind_of(error: &RunError) -> &'static str {
    match error {
        RunError::Removed(_) => "removed from the cluster",
        RunError::Breach(_) => "its data contradicts the cluster's",
        RunError::Incompatible(_) => "the program cannot read or repeat the data",
        RunError::Fatal(_) | RunError::StoppedLate | RunError::Open(_) => "storage or Raft failed",
        RunError::Task(_) => "a task panicked",
        _ => "its identity or its options were refused",
    }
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
