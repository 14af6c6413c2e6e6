//! Judges a stream against the events of the replayed log.
//!
//! A restore forks the events, so they form a tree: each knows the event before it.
//!
//! - The stream's next event is the next one that its caller may see, on one branch.
//! - A position is too old only if a log has dropped the event after it.
//! - A position is from another history only if a restore has lost an event.

use std::collections::BTreeMap;

use serde_json::Value;
use yakt_cluster::app::EventPosition;

use super::Published;
use crate::check::linear::brief;

#[derive(Default)]
pub(in crate::app) struct Publications {
    /// For each position, the one before it, and its event unless that is hidden. The position
    /// before is unknown if one command has overfilled the log.
    events: BTreeMap<String, (Option<EventPosition>, Option<Value>)>,
    /// The most events that any state has dropped.
    dropped: u64,
    pub(in crate::app) has_lost: bool,
}

impl Publications {
    /// A command has added `new` after `last`. Its log has then dropped this many events.
    pub(in crate::app) fn add(
        &mut self,
        mut last: EventPosition,
        new: Vec<Published>,
        dropped: u64,
    ) {
        self.dropped = self.dropped.max(dropped);
        for (position, event) in new {
            let before = Some(last).filter(|last| last.number() + 1 == position.number());
            self.events.insert(position.to_string(), (before, event));
            last = position;
        }
    }

    /// Whether only hidden events lead from `last` to `position`, that one included.
    pub(in crate::app) fn is_hidden_until(
        &self,
        last: EventPosition,
        mut at: EventPosition,
    ) -> bool {
        while at != last {
            let Some((Some(before), None)) = self.events.get(&at.to_string()) else { return false };
            at = *before;
        }
        true
    }

    pub(in crate::app) fn check_next(
        &self,
        last: EventPosition,
        (position, event): (EventPosition, &Value),
    ) -> Result<(), String> {
        let why = match self.events.get(&position.to_string()) {
            None => "no state has had this position".to_owned(),
            Some((_, None)) => "its caller may not see it".to_owned(),
            Some((_, Some(right))) if right != event => format!("the log has {}", brief(right)),
            Some((Some(before), _)) if self.is_hidden_until(last, *before) => return Ok(()),
            Some(_) => format!("its last position was {last}"),
        };
        Err(format!("events: a stream has {} at {position},\nbut {why}", brief(event)))
    }

    /// Checks the refusal of a stream after `last`.
    pub(in crate::app) fn check_refusal(
        &self,
        last: EventPosition,
        code: &str,
    ) -> Result<(), String> {
        match code {
            "position_too_old" if last.number() < self.dropped => Ok(()),
            "other_history" if self.has_lost => Ok(()),
            _ => Err(format!("events: the stream after {last} gets {code} without a reason")),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn at(text: &str) -> EventPosition {
        text.parse().unwrap()
    }

    #[test]
    fn a_stream_skips_repeats_and_mixes_nothing() {
        let mut tree = Publications::default();
        let shown = |position| (at(position), Some(json!(position)));
        tree.add(at("0-0"), vec![shown("1-1"), (at("2-1"), None), shown("3-1")], 0);
        // A restore has gone back to the first event.
        tree.add(at("1-1"), vec![shown("2-9"), shown("3-9")], 1);
        let passes =
            |last, next, event: &str| tree.check_next(at(last), (at(next), &json!(event))).is_ok();
        for (last, next) in [("0-0", "1-1"), ("1-1", "3-1"), ("1-1", "2-9")] {
            assert!(passes(last, next, next) && !passes(last, next, "other"), "{last} {next}");
        }
        for (last, next) in
            [("0-0", "3-1"), ("1-1", "1-1"), ("1-1", "2-1"), ("2-1", "3-9"), ("3-1", "4-1")]
        {
            assert!(!passes(last, next, next), "{last} {next}");
        }
        tree.check_refusal(at("0-0"), "position_too_old").unwrap();
        tree.check_refusal(at("1-1"), "position_too_old").unwrap_err();
        tree.check_refusal(at("3-1"), "other_history").unwrap_err();
    }
}
