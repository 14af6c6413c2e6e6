//! The query of `/watch/{offset}`: the records that a watcher wants, and where its stream begins.

use std::collections::BTreeSet;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use utoipa::openapi::schema::{ObjectBuilder, Schema, Type};
use yakt_base::machine::{HistoryId, Timestamp};
use yakt_base::quote::quoted;
use yakt_cluster::http::extract::integer;
use yakt_metadata::{Record, RecordOffset, Uuid};

use super::mgmt::history;
use crate::api::uuids;
use crate::dates::Period;
use crate::service::{FeedStart, Origin, Selection};

/// The records that a watcher wants. Other records are skipped, but counted in the offsets.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(rename_all = "camelCase")]
pub struct WatchQuery {
    /// The names of records, separated by commas, such as `PartitionRecord,TopicRecord`. By
    /// default, all records.
    #[param(schema_with = names_schema)]
    #[serde(default, deserialize_with = "names")]
    kinds: Option<BTreeSet<&'static str>>,
    /// Only records of the topic with this `topicUUID`.
    #[param(value_type = Option<Uuid>)]
    #[serde(default, rename = "topicUUID", deserialize_with = "uuids::option")]
    topic: Option<Uuid>,
    /// Begins with the first record after this time, given in seconds like the `offset` of a poll.
    /// The offset in the path is then ignored. If the node no longer has all records since that
    /// time, or if the time is not from this cluster's history, it begins with a snapshot.
    #[param(value_type = Option<f64>)]
    #[serde(default, deserialize_with = "since")]
    since: Option<Timestamp>,
    /// The last `history` that the watcher received. If its offset comes from another cluster, or
    /// from before a backup was restored, it gets a snapshot.
    #[param(value_type = Option<String>, pattern = "^[0-9a-fA-F]{16}$")]
    #[serde(default, deserialize_with = "history")]
    history: Option<HistoryId>,
    /// With `since`: begins with the oldest record that the node has, instead of a snapshot. This
    /// suits a viewer of recent changes, but not a watcher that keeps a copy.
    #[param(nullable = false)]
    allow_gap: Option<bool>,
    /// Whether each `id` has the form `OFFSET-HISTORY`. A browser that connects again sends only
    /// the `id`, so it needs this form to notice that the cluster was rebuilt.
    #[param(nullable = false)]
    pub(super) full_ids: Option<bool>,
    /// In Kafka mode: adds the fields and the kinds of records that only this mode has, such as
    /// eligible leader replicas and ACLs. Later releases may add more. A filter skips these kinds.
    #[param(nullable = false)]
    pub(super) complete: Option<bool>,
}

pub(super) fn since<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Timestamp>, D::Error> {
    period(deserializer).map(|it| Some(it.first))
}

/// Reads seconds since 1970, or a date.
pub(super) fn period<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Period, D::Error> {
    let text = String::deserialize(deserializer)?;
    let stamp = text.parse().ok().and_then(Timestamp::from_seconds_f64);
    stamp.map(Period::at).or_else(|| Period::of_date(&text)).ok_or_else(|| {
        let text = quoted(&text);
        D::Error::custom(format!(
            "{text} is not a poll offset (seconds), or a date such as 2026-03-02T09:14:51Z; in \
             a URL, write the + of a zone as %2B"
        ))
    })
}

/// Reads names of records, separated by commas.
fn names<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<BTreeSet<&'static str>>, D::Error> {
    let text = String::deserialize(deserializer)?;
    let known = |name: &str| {
        let known = Record::NAMES.iter().find(|known| **known == name);
        known.copied().ok_or_else(|| D::Error::unknown_variant(name, Record::NAMES))
    };
    text.split(',').map(|name| known(name.trim())).collect::<Result<_, _>>().map(Some)
}

fn names_schema() -> Schema {
    let name = format!("({})", Record::NAMES.join("|"));
    let pattern = format!("^{name}(,{name})*$");
    ObjectBuilder::new().schema_type(Type::String).pattern(Some(pattern)).build().into()
}

/// The `id` of an event: an offset, and perhaps its history.
#[derive(Clone, Copy)]
pub(super) struct EventId(pub(super) RecordOffset, pub(super) Option<HistoryId>);

impl std::str::FromStr for EventId {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let full = text.split_once('-').and_then(|(offset, it)| Some((offset, it.parse().ok()?)));
        let offset = integer(full.map_or(text, |(offset, _)| offset)).parse::<u64>().ok();
        let offset = offset.and_then(|offset| offset.try_into().ok()).ok_or_else(|| {
            format!("{} is not a record offset (0 to {})", quoted(text), RecordOffset::MAX)
        })?;
        Ok(Self(offset, full.map(|(_, history)| history)))
    }
}

impl std::fmt::Display for EventId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)?;
        self.1.map_or(Ok(()), |history| write!(f, "-{history}"))
    }
}

impl WatchQuery {
    /// The start of a stream with the id `path` in its path, and `last` in `Last-Event-ID`.
    pub(super) fn start(
        &self,
        path: EventId,
        last: Option<EventId>,
    ) -> (FeedStart, Option<Origin>) {
        // A browser that reconnects repeats its URL, so the history in its last id is newer. A plain
        // id must be from the epoch in the URL: a later epoch may have replaced its records.
        let history = last.and_then(|id| id.1).or(path.1).or(self.history);
        let (origin, allows_gap) = (history.map(Origin::Epoch), self.allow_gap == Some(true));
        match (last, self.since) {
            (Some(EventId(offset, _)), since) => {
                let began = since.filter(|_| !allows_gap).map(Origin::Time);
                (FeedStart::Offset(offset, history), origin.or(began))
            }
            (None, Some(since)) if allows_gap => (FeedStart::Recent(since), origin),
            (None, Some(since)) => (FeedStart::After(since, self.history), origin),
            (None, None) => (FeedStart::Offset(path.0, history), origin),
        }
    }

    pub(super) fn into_selection(self) -> Selection {
        Selection { kinds: self.kinds, topic: self.topic }
    }
}
