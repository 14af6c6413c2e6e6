//! The latest commands that changed something: their authors, and the values that they replaced.
//!
//! The history is replicated state. So every node has the same one, and a retry with an idempotency
//! key adds nothing. Each [`Lane`] has its own limits, so that frequent changes cannot push out rare
//! ones. An event is kept encoded: it takes one allocation, and its size is known.
//!
//! | file | content |
//! |---|---|
//! | `subject` | the names of actions and of kinds of objects, and those of each command |
//! | `draft` | the event of the command that is being applied |
//! | `fields` | the old and new values in each entry, job and guard rail, without secrets |
//! | `topics` | the topics whose values do not fit into an event |
//! | `unclean` | every recent unclean election, for the audit log |

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use yakt_base::author::Author;
use yakt_base::machine::Timestamp;

use super::chunked::ChunkedList;

mod draft;
mod fields;
mod subject;
mod topics;
mod unclean;

pub(super) use self::draft::Draft;
pub(crate) use self::draft::EventDrafter;
pub use self::subject::{Action, Kind, Subject};
pub(super) use self::unclean::UncleanElections;

/// Largest number of events in a lane.
const LANE_EVENTS_MAX: usize = 5_000;

/// Largest size of the texts in a lane.
const LANE_BYTES_MAX: usize = 1 << 20;

/// The repeats of one change may keep one part in this many of a full lane.
const SHARE: usize = 10;

/// A class of events. They push out only each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lane {
    /// Deleted topics, removed brokers, upgrades, and the steps between two quorums.
    Removals,
    Unclean,
    Settings,
    /// New topics and partitions, and an operator's moves and elections.
    Layout,
    Brokers,
    Routine,
}

/// One command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Event {
    pub(crate) stamp: Timestamp,
    pub(crate) counts: Counts,
    /// A [`Head`], and then [`Field`]s up to the end. The last ones may only mention [`topics`].
    text: Bytes,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Counts {
    /// The partitions that were created, changed or deleted.
    pub(crate) partitions: usize,
    pub(crate) unclean: usize,
    /// The changes for which the event had no room.
    pub(crate) omitted: usize,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Head<'a> {
    pub(crate) action: Action,
    pub(crate) kind: Kind,
    pub(crate) name: &'a str,
    pub(crate) author: Option<Author<&'a str>>,
}

/// A name, the value before the command, and the value after it.
pub(crate) type Field<'a> = (&'a str, Option<&'a str>, Option<&'a str>);

impl Event {
    /// `None` only in a damaged snapshot, which [`History::restore`] refuses.
    pub(crate) fn read(&self) -> Option<(Head<'_>, impl Iterator<Item = Field<'_>>)> {
        let (head, rest) = postcard::take_from_bytes(&self.text).ok()?;
        Some((head, fields_in(rest).take_while(|it| !topics::is_mention(it))))
    }

    /// Whether both events have the same action and object, and change the same fields.
    fn is_repeat_of(&self, other: &Self) -> bool {
        self.read().zip(other.read()).is_some_and(|((one, fields), (other, others))| {
            (one.action, one.kind, one.name) == (other.action, other.kind, other.name)
                && fields.map(|it| it.0).eq(others.map(|it| it.0))
        })
    }

    /// The encoded action and object, with which the text begins.
    fn subject(&self) -> &[u8] {
        let taken = postcard::take_from_bytes::<(Action, Kind, &str)>(&self.text);
        &self.text[..taken.map_or(0, |(_, rest)| self.text.len() - rest.len())]
    }
}

fn fields_in(mut text: &[u8]) -> impl Iterator<Item = Field<'_>> {
    std::iter::from_fn(move || {
        let (field, rest) = postcard::take_from_bytes(text).ok()?;
        text = rest;
        Some(field)
    })
}

/// The events of one lane, oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ring {
    events: ChunkedList<Event>,
    bytes: usize,
    /// The stamp of the newest event that was pushed out.
    pub(crate) dropped: Option<Timestamp>,
}

impl Ring {
    fn push(&mut self, event: Event) {
        self.bytes += event.text.len();
        self.events.push_back(event);
        while self.events.len() > LANE_EVENTS_MAX || self.bytes > LANE_BYTES_MAX {
            let oldest = &self.events[0];
            self.bytes -= oldest.text.len();
            self.dropped = self.dropped.max(Some(oldest.stamp));
            self.events.remove_first();
        }
    }

    /// If `event` does not fit, and its repeats exceed their share, drops the older half of them.
    ///
    /// Suppose that a script sets one default every minute. When the lane is full, the script's
    /// events take far more than their share. Thinning them keeps all other events.
    fn thin_repeats_of(&mut self, event: &Event) {
        if self.events.len() < LANE_EVENTS_MAX && self.bytes + event.text.len() <= LANE_BYTES_MAX {
            return;
        }
        let subject = event.subject();
        let is_repeat = |it: &Event| it.text.starts_with(subject) && it.is_repeat_of(event);
        let repeats = self.events.iter().filter(|it| is_repeat(it));
        let (count, bytes) = repeats.fold((0, 0), |sum, it| (sum.0 + 1, sum.1 + it.text.len()));
        if count <= LANE_EVENTS_MAX / SHARE && bytes <= LANE_BYTES_MAX / SHARE {
            return;
        }
        let (mut surplus, mut kept) = (count / 2, Vec::new());
        for old in self.events.iter() {
            if surplus > 0 && is_repeat(old) {
                surplus -= 1;
                self.bytes -= old.text.len();
                self.dropped = self.dropped.max(Some(old.stamp));
            } else {
                kept.push(old.clone());
            }
        }
        self.events = kept.into();
    }

    /// The events before `end`, newest first.
    pub(crate) fn before(&self, end: Timestamp) -> impl Iterator<Item = &Event> {
        (0..self.events.partition_point(|it| it.stamp < end)).rev().map(|at| &self.events[at])
    }
}

const LANES: usize = Lane::Routine as usize + 1;

#[derive(Clone, Debug, Default)]
pub struct History([Ring; LANES]);

/// The form of a [`History`] in a snapshot.
pub(super) type WrittenHistory = [(Option<Timestamp>, Vec<Event>); LANES];

impl History {
    /// Each lane, and whether it is that of routine events.
    pub(crate) fn rings(&self) -> impl Iterator<Item = (&Ring, bool)> {
        self.0.iter().enumerate().map(|(lane, ring)| (ring, lane == Lane::Routine as usize))
    }

    pub(super) fn written(&self) -> WrittenHistory {
        self.0.each_ref().map(|ring| (ring.dropped, ring.events.iter().cloned().collect()))
    }

    pub(super) fn restore(written: WrittenHistory) -> Result<Self, &'static str> {
        let mut history = Self::default();
        for (ring, (dropped, events)) in history.0.iter_mut().zip(written) {
            if !events.is_sorted_by_key(|it| it.stamp)
                || events.iter().any(|it| it.read().is_none())
            {
                return Err("an event of the history is damaged, or out of order");
            }
            ring.dropped = dropped;
            for event in events {
                ring.push(event);
            }
        }
        Ok(history)
    }
}
