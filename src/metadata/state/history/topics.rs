//! The topics by which a reader finds an event.
//!
//! An event has room for the values of only a few partitions. So it ends with a *mention* of each
//! further topic: a field with that name, and without values.

use std::collections::BTreeSet;

use super::{Event, Field, Head, fields_in};

/// Largest size of the names in one event. A lane still has room for dozens of such events.
const NAMES_BYTES_MAX: usize = 16 << 10;

/// Stands for too many names. Every topic then finds the event, so that none hides a loss.
const ANY: &str = "";

/// The topics of the partitions that a command lists.
#[derive(Clone, Debug, Default)]
pub(super) struct Topics {
    names: BTreeSet<String>,
    bytes: usize,
}

impl Topics {
    pub(super) fn note(&mut self, name: &str) {
        if self.bytes <= NAMES_BYTES_MAX && !self.names.contains(name) {
            self.bytes += name.len();
            self.names.insert(name.to_owned());
        }
    }

    /// The names that an event with these encoded `fields` must mention.
    pub(super) fn missing_in(mut self, fields: &[u8]) -> BTreeSet<String> {
        if self.bytes > NAMES_BYTES_MAX {
            return BTreeSet::from([ANY.to_owned()]);
        }
        self.names.retain(|name| !fields_in(fields).any(|field| names(field, name)));
        self.names
    }
}

pub(super) const fn is_mention(field: &Field<'_>) -> bool {
    matches!(field, (_, None, None))
}

/// Whether `field` mentions `topic`, or is about one of its partitions, as `orders-3 leader` is.
fn names(field: Field<'_>, topic: &str) -> bool {
    if is_mention(&field) {
        return [topic, ANY].contains(&field.0);
    }
    field.0.split_once(' ').and_then(|it| it.0.rsplit_once('-')).is_some_and(|it| it.0 == topic)
}

impl Event {
    pub(crate) fn lists_topic(&self, topic: &str) -> bool {
        self.counts.partitions > 0
            && postcard::take_from_bytes::<Head<'_>>(&self.text)
                .is_ok_and(|(_, rest)| fields_in(rest).any(|field| names(field, topic)))
    }
}
