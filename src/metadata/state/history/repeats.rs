//! Keeps a repeated change from pushing the others out of its lane.
//!
//! Suppose that a script sets one default every minute. When the lane is full, the script's events
//! take far more than their share. So the older half of them is dropped, and all other events stay.

use super::{Action, Event, Kind, LANE_BYTES_MAX, LANE_EVENTS_MAX, Ring};

/// The repeats of one change may keep one part in this many of a full lane.
const SHARE: usize = 10;

impl Event {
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

impl Ring {
    /// If `event` does not fit, and its repeats exceed their share, drops the older half of them.
    pub(super) fn thin_repeats_of(&mut self, event: &Event) {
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
}
