//! Pages of the history.

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use yakt_base::machine::Timestamp;
use yakt_base::quote::shortened;

use crate::state::history::{Action, Event, Head, History, Kind};

/// The entries that a reader wants. Each filter that is set must match.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HistoryQuery {
    /// The kind of the object, such as `topic`.
    pub kind: Option<String>,
    /// The name of the object. A topic's name also finds the entries that list its partitions.
    pub name: Option<String>,
    /// The action, such as `delete_topic`.
    pub action: Option<String>,
    /// The caller. `User:` may be left out.
    pub caller: Option<String>,
    /// Only entries from this time on.
    pub since: Option<Timestamp>,
    /// Only entries up to this time.
    pub until: Option<Timestamp>,
    /// Only entries with a lower id.
    pub before: Option<u64>,
    /// Only entries with a higher id.
    pub after: Option<u64>,
    /// Whether to include routine entries, such as changes of ISRs.
    pub routine: bool,
    /// The largest number of entries: 1 to 1,000, and 100 by default.
    pub limit: Option<usize>,
}

impl HistoryQuery {
    const LIMIT_DEFAULT: usize = 100;
    #[doc(hidden)]
    pub const LIMIT_MAX: usize = 1_000;

    /// The id that all wanted entries are below, by `before` and `until`.
    pub(crate) fn end(&self) -> Option<u64> {
        self.before.into_iter().chain(self.until.map(|it| it.next().micros())).min()
    }
}

/// A part of the history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "entries": [], "next": null, "recording": true, "completeSince": null })))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct HistoryPage {
    /// Newest first.
    pub entries: Vec<HistoryEntry>,
    /// The `before` of the next page, if there is one.
    pub next: Option<u64>,
    /// Always true.
    pub recording: bool,
    /// The time of the newest entry that was dropped for lack of room, if any was.
    pub complete_since: Option<Timestamp>,
}

/// One command that changed the metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({
    "id": 1_766_016_000_250_000_u64, "timestamp": 1_766_016_000.25, "caller": "User:alice",
    "address": "10.0.0.7", "via": "broker", "action": "delete_topic", "kind": "topic", "name": "orders",
    "changes": [], "omittedChanges": 0, "partitions": 12, "uncleanElections": 0, "routine": false
})))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct HistoryEntry {
    /// The timestamp in microseconds. It is unique.
    pub id: u64,
    /// The cluster time of the change.
    pub timestamp: Timestamp,
    /// The name of a token, the subject of a certificate, or Kafka's principal. Only admins see it.
    pub caller: Option<String>,
    /// The caller's IP address. Only admins see it.
    pub address: Option<String>,
    /// `http`, `broker` for a forwarded request, `kafka` for a direct one, or `controller`.
    pub via: String,
    /// Such as `delete_topic`. Later releases may add actions.
    pub action: String,
    /// The kind of the object, such as `topic`. Later releases may add kinds.
    pub kind: String,
    /// The name of the object. `3,4` for several brokers; empty for the cluster, or several others.
    pub name: String,
    /// The first 32 changed values.
    pub changes: Vec<ChangedValue>,
    /// The number of further changed values.
    pub omitted_changes: usize,
    /// The number of partitions that were created, changed or deleted.
    pub partitions: usize,
    /// The number of partitions whose new leader may lack messages.
    pub unclean_elections: usize,
    /// Whether only a query with `routine` shows it.
    pub routine: bool,
}

/// A value before and after a change. A secret is `[hidden]`, and a long text ends with `…`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "field": "retention.ms", "before": "604800000", "after": null })))]
#[non_exhaustive]
pub struct ChangedValue {
    /// Such as `retention.ms` or `orders-3 leader`.
    pub field: String,
    /// Null if there was no value.
    pub before: Option<String>,
    /// Null if the value was removed.
    pub after: Option<String>,
}

/// A checked query.
struct Filter<'a> {
    query: &'a HistoryQuery,
    kind: Option<Kind>,
    action: Option<Action>,
    is_admin: bool,
}

impl<'a> Filter<'a> {
    fn new(query: &'a HistoryQuery, is_admin: bool) -> Result<Self, String> {
        let kind = query.kind.as_deref().map(Kind::parse).transpose();
        let action = query.action.as_deref().map(Action::parse).transpose();
        Ok(Self {
            query,
            kind: kind.map_err(|why| format!("kind: {why}"))?,
            action: action.map_err(|why| format!("action: {why}"))?,
            is_admin,
        })
    }

    fn admits(&self, event: &Event) -> bool {
        let Some((head, _)) = event.read() else { return false };
        let HistoryQuery { name, caller, .. } = self.query;
        let is_caller = |wanted: &str| {
            let author = head.author.filter(|_| self.is_admin);
            author.is_some_and(|it| {
                it.name == shortened(wanted) || it.name.strip_prefix("User:") == Some(wanted)
            })
        };
        let has_broker =
            |id: &str| head.kind == Kind::Broker && head.name.split(',').any(|it| it == id);
        let is_object = self.kind.is_none_or(|it| it == head.kind)
            && name.as_deref().is_none_or(|it| shortened(it) == head.name || has_broker(it));
        let topic = name.as_deref().filter(|_| self.kind.is_none_or(|it| it == Kind::Topic));
        (self.is_admin || !head.kind.is_for_admins())
            && self.action.is_none_or(|it| it == head.action)
            && caller.as_deref().is_none_or(is_caller)
            && (is_object || topic.is_some_and(|it| event.lists_topic(it)))
    }
}

fn entry(event: &Event, routine: bool, is_admin: bool) -> Option<HistoryEntry> {
    let (Head { action, kind, name, author }, fields) = event.read()?;
    let shown = author.filter(|_| is_admin);
    let changes = fields.map(|(field, before, after)| ChangedValue {
        field: field.to_owned(),
        before: before.map(str::to_owned),
        after: after.map(str::to_owned),
    });
    Some(HistoryEntry {
        id: event.stamp.micros(),
        timestamp: event.stamp,
        caller: shown.map(|it| it.name.to_owned()),
        address: shown.map(|it| it.address.to_owned()),
        via: author.map_or("controller", |it| it.via.as_str()).to_owned(),
        action: action.as_str().to_owned(),
        kind: kind.as_str().to_owned(),
        name: name.to_owned(),
        changes: changes.collect(),
        omitted_changes: event.counts.omitted,
        partitions: event.counts.partitions,
        unclean_elections: event.counts.unclean,
        routine,
    })
}

impl History {
    /// The newest entries that match `query`. Only an admin sees callers, and the entries about
    /// ACLs, users, quotas and tokens. A filter may read the whole history, which takes milliseconds.
    ///
    /// # Errors
    ///
    /// When the query has an unknown kind or action, or a limit out of range.
    pub fn page(&self, query: &HistoryQuery, is_admin: bool) -> Result<HistoryPage, String> {
        let filter = Filter::new(query, is_admin)?;
        let limit = query.limit.unwrap_or(HistoryQuery::LIMIT_DEFAULT);
        if !(1..=HistoryQuery::LIMIT_MAX).contains(&limit) {
            return Err(format!(
                "limit: {limit} is not a limit (1 to {})",
                HistoryQuery::LIMIT_MAX
            ));
        }
        let end = Timestamp::from_micros(query.end().unwrap_or(u64::MAX));
        let first = query.after.map(|id| Timestamp::from_micros(id).next()).max(query.since);
        // A reader who names an action wants it, even if it is routine.
        let wants_routine = query.routine || query.action.is_some();
        let (mut found, mut complete_since) = (Vec::new(), None);
        for (ring, is_routine) in self.rings().filter(|it| wants_routine || !it.1) {
            let events = ring.before(end).take_while(|it| Some(it.stamp) >= first);
            found.extend(
                events.filter(|it| filter.admits(it)).take(limit + 1).map(|it| (it, is_routine)),
            );
            complete_since = complete_since.max(ring.dropped);
        }
        found.sort_by_key(|it| Reverse(it.0.stamp));
        let entries = found.iter().take(limit).filter_map(|it| entry(it.0, it.1, is_admin));
        Ok(HistoryPage {
            entries: entries.collect(),
            next: (found.len() > limit).then(|| found[limit - 1].0.stamp.micros()),
            recording: true,
            complete_since,
        })
    }
}
