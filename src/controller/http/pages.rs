//! Renders lists of records as JSON, one page at a time: snapshots, diffs and other lists.
//!
//! An answer may contain all the metadata. To limit memory use, a node renders only one page of
//! text at a time for each request. All pages of an answer show the same state: the one at the time
//! of the request.

use std::vec;

use axum::body::{Body, Bytes};
use axum::http::{HeaderValue, header};
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt, stream};
use serde::Serialize;
use serde_json::Value;
use yakt_base::machine::{Position, Timestamp};
use yakt_cluster::http::Problem;
use yakt_metadata::{Deleted, Deletions, Diff, Image, Record, Records};

use crate::service::WorkQueue;

/// A page ends as soon as it has at least this many bytes. Records are never split.
pub(super) const PAGE_BYTES: usize = 64 << 10;

/// The part of an answer that is not rendered yet. Each remaining top-level JSON member is an
/// object that contains lists of records.
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct Pages {
    /// The beginning of the next page.
    begun: Vec<u8>,
    members: vec::IntoIter<(&'static str, Lists)>,
    /// The remaining lists of the present member.
    lists: Option<vec::IntoIter<(&'static str, List)>>,
    /// The rest of the present list.
    list: Option<List>,
    /// Whether the next item follows another one, so that a comma separates them.
    preceded: bool,
    over: bool,
    /// Whether the search for the next record may take long.
    has_gaps: bool,
    /// Whether the reader may see the configs of plug-ins.
    is_for_admin: bool,
}

type Lists = Vec<(&'static str, List)>;

/// The members of an answer before its lists.
#[derive(Serialize)]
struct Head<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    snapshot: Option<&'a str>,
    offset: Timestamp,
    #[serde(skip_serializing_if = "Option::is_none")]
    history: Option<String>,
    #[serde(skip_serializing_if = "Value::is_null")]
    next: Value,
}

impl<'a> Head<'a> {
    fn of_poll(kind: &'a str, offset: Timestamp, position: Option<Position>) -> Self {
        let history = position.map(|position| position.history.to_string());
        Self { snapshot: Some(kind), offset, history, next: Value::Null }
    }
}

enum List {
    Records(Records),
    Deleted(Deletions),
}

impl List {
    fn next(&mut self) -> Option<Item> {
        match self {
            Self::Records(records) => records.next().map(Item::Record),
            Self::Deleted(deleted) => deleted.next().map(Item::Deleted),
        }
    }
}

#[derive(Serialize)]
#[serde(untagged)]
enum Item {
    Record(Record),
    Deleted(Deleted),
}

fn lists(records: Vec<(&'static str, Records)>) -> Lists {
    records.into_iter().map(|(name, records)| (name, List::Records(records))).collect()
}

impl Pages {
    /// `{"snapshot":KIND,"offset":OFFSET,"history":HISTORY,"records":IMAGE}`.
    pub(super) fn of_image(
        kind: &str,
        offset: Timestamp,
        position: Option<Position>,
        image: &Image<'_>,
    ) -> Result<Self, Problem> {
        let head = Head::of_poll(kind, offset, position);
        Self::new(&head, vec![("records", lists(image.lists()))])
    }

    /// ```text
    /// {"snapshot":"diff","offset":OFFSET,"history":HISTORY,
    ///  "deleted":{NAME:[OBJECT…]…},"upserted":{NAME:[RECORD…]…}}
    /// ```
    ///
    /// Empty lists are left out. `deleted` comes first, because a poller applies it first.
    pub(super) fn of_diff(
        offset: Timestamp,
        position: Option<Position>,
        diff: Diff,
    ) -> Result<Self, Problem> {
        let Diff { upserted, deleted } = diff;
        let deleted =
            deleted.into_iter().map(|(name, deleted)| (name, List::Deleted(deleted))).collect();
        let members = vec![("deleted", deleted), ("upserted", lists(upserted))];
        Self::new(&Head::of_poll("diff", offset, position), members)
    }

    /// `{"offset":OFFSET,"next":NEXT,"records":{NAME:[RECORD…]…}}`. `next` is the cursor for the
    /// next request. Pass null if the lists are complete; the answer then omits it.
    pub(super) fn of_lists(
        offset: Timestamp,
        next: Value,
        records: Vec<(&'static str, Records)>,
    ) -> Result<Self, Problem> {
        let head = Head { snapshot: None, offset, history: None, next };
        Self::new(&head, vec![("records", lists(records))])
    }

    /// A whole list of one kind of records: [`of_lists`](Self::of_lists) without a `next`.
    pub(super) fn of_list(
        offset: Timestamp,
        name: &'static str,
        records: impl Iterator<Item: Into<Record>> + Send + Sync + 'static,
    ) -> Result<Self, Problem> {
        Self::of_lists(offset, Value::Null, vec![(name, Box::new(records.map(Into::into)))])
    }

    fn new(head: &Head<'_>, members: Vec<(&'static str, Lists)>) -> Result<Self, Problem> {
        let mut begun = serde_json::to_vec(head).map_err(|_| Problem::internal())?;
        // Remove the closing brace, because more members follow.
        begun.pop();
        let members = members.into_iter();
        Ok(Self {
            begun,
            members,
            lists: None,
            list: None,
            preceded: true,
            over: false,
            has_gaps: false,
            is_for_admin: false,
        })
    }

    /// These pages, for lists that may pass many objects between two records.
    pub(super) fn with_gaps(self, has_gaps: bool) -> Self {
        Self { has_gaps, ..self }
    }

    /// These pages, for a reader with or without the role `admin`.
    pub(super) fn for_admin(self, is_for_admin: bool) -> Self {
        Self { is_for_admin, ..self }
    }

    /// The answer to a request. Each page waits in `queue` for its turn.
    pub(super) async fn respond(self, queue: &WorkQueue) -> Result<Response, Problem> {
        let body = self.body(queue).await.map_err(|_| Problem::internal())?;
        let json = HeaderValue::from_static("application/json");
        Ok(([(header::CONTENT_TYPE, json)], body).into_response())
    }

    async fn body(mut self, queue: &WorkQueue) -> Result<Body, serde_json::Error> {
        let first = queue.run_or_step_aside(self.has_gaps, || self.next()).await;
        let first = first.transpose()?.unwrap_or_default();
        if self.over {
            return Ok(first.into());
        }
        let rest = stream::unfold((self, queue.clone()), |(mut pages, queue)| async {
            let page = queue.run_or_step_aside(pages.has_gaps, || pages.next()).await?;
            Some((page, (pages, queue)))
        });
        // The compression layer polls once more after the end.
        Ok(Body::from_stream(stream::iter([Ok(first)]).chain(rest).fuse()))
    }

    fn write(&mut self, page: &mut Vec<u8>) -> Result<(), serde_json::Error> {
        while page.len() < PAGE_BYTES && !self.over {
            let next = self.take();
            if self.preceded && matches!(next, Next::Item(_) | Next::List(..) | Next::Member(..)) {
                page.push(b',');
            }
            self.preceded = !matches!(next, Next::List(..) | Next::Member(..));
            match next {
                Next::Item(Item::Record(record)) if !self.is_for_admin => {
                    serde_json::to_writer(&mut *page, &record.concealed().unwrap_or(record))?;
                }
                Next::Item(item) => serde_json::to_writer(&mut *page, &item)?,
                Next::List(name, list) => {
                    serde_json::to_writer(&mut *page, name)?;
                    page.extend_from_slice(b":[");
                    self.list = Some(list);
                }
                Next::ListEnds => {
                    page.push(b']');
                    self.list = None;
                }
                Next::Member(name, lists) => {
                    serde_json::to_writer(&mut *page, name)?;
                    page.extend_from_slice(b":{");
                    self.lists = Some(lists.into_iter());
                }
                Next::MemberEnds => {
                    page.push(b'}');
                    self.lists = None;
                }
                Next::End => {
                    page.push(b'}');
                    self.over = true;
                }
            }
        }
        Ok(())
    }

    fn take(&mut self) -> Next {
        if let Some(list) = &mut self.list {
            list.next().map_or(Next::ListEnds, Next::Item)
        } else if let Some(lists) = &mut self.lists {
            lists.next().map_or(Next::MemberEnds, |(name, list)| Next::List(name, list))
        } else {
            self.members.next().map_or(Next::End, |(name, lists)| Next::Member(name, lists))
        }
    }
}

/// The next part of the text.
enum Next {
    Item(Item),
    List(&'static str, List),
    ListEnds,
    Member(&'static str, Lists),
    MemberEnds,
    End,
}

impl Iterator for Pages {
    type Item = Result<Bytes, serde_json::Error>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.over {
            return None;
        }
        let mut page = std::mem::take(&mut self.begun);
        let written = self.write(&mut page);
        // The text after an error would not be JSON.
        self.over |= written.is_err();
        Some(written.map(|()| page.into()))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use yakt_base::machine::Replicated;
    use yakt_metadata::{
        Audience, BrokerId, Changes, Command, CreateTopic, DeletedBroker, Fields,
        RegisterBrokerRecord, SnapshotKind, State, Uuid,
    };

    use super::*;

    /// A state with `topics` topics.
    fn state(topics: u128) -> Replicated<State> {
        let mut state = Replicated::<State>::default();
        for topic in 0..topics {
            let name = format!("topic-{topic}").parse().unwrap();
            let change = Command::CreateTopic(CreateTopic::empty(Uuid::from_u128(topic), name));
            let clock = Timestamp::from_micros(u64::try_from(topic).unwrap());
            state.run(clock, &change.into()).unwrap();
        }
        state
    }

    fn pages(state: &Replicated<State>, kind: SnapshotKind, audience: Audience) -> Vec<Bytes> {
        let image = state.image(kind, audience);
        let pages = Pages::of_image("a kind", state.last_stamp(), None, &image).unwrap();
        pages.collect::<Result<_, _>>().unwrap()
    }

    #[test]
    fn the_pages_are_the_image_in_short_pieces() {
        for topics in [0, 1, 2, 2_000] {
            let state = state(topics);
            for kind in [SnapshotKind::Current, SnapshotKind::Complete] {
                for audience in [Audience::Broker, Audience::Client] {
                    let pages = pages(&state, kind, audience);
                    assert!(pages.iter().all(|page| page.len() < PAGE_BYTES + 1_000));
                    assert_eq!(pages.len() > 3, topics == 2_000);
                    let text = pages.concat();
                    let records = serde_json::to_string(&state.image(kind, audience)).unwrap();
                    let offset = serde_json::to_string(&state.last_stamp()).unwrap();
                    let head = format!("{{\"snapshot\":{},\"offset\":{offset}", json!("a kind"));
                    let expected = format!("{head},\"records\":{records}}}");
                    assert_eq!(String::from_utf8(text).unwrap(), expected);
                }
            }
        }
    }

    #[test]
    fn a_long_diff_has_several_pages() {
        let broker = |n| DeletedBroker {
            broker_id: BrokerId::try_from(n).unwrap(),
            uuid: Uuid::from_u128(u128::from(n)),
        };
        let state = state(2_000);
        for (since, deleted, pages_min) in
            [(0, 0, 4), (1_998, 0, 1), (2_000, 1, 1), (2_000, 2_000, 3)]
        {
            let since = Timestamp::from_micros(since);
            let deleted: Vec<_> = (0..deleted).map(broker).collect();
            let mut diff =
                Diff::since(&state, state.last_stamp(), since, Audience::Client).unwrap();
            if !deleted.is_empty() {
                let all = deleted.clone().into_iter().map(Deleted::Broker);
                diff.deleted = vec![(RegisterBrokerRecord::NAME, Box::new(all))];
            }
            let pages: Vec<_> = Pages::of_diff(state.last_stamp(), None, diff).unwrap().collect();
            assert!(pages.len() >= pages_min);
            let pages = pages.into_iter().collect::<Result<Vec<_>, _>>().unwrap();
            assert!(pages.iter().all(|page| page.len() < PAGE_BYTES + 1_000));
            let changes = Changes::since(&state, state.last_stamp(), since, Audience::Client);
            let upserted = changes.unwrap().upserted;
            let names = |name: &str, list: Value| match list.as_array() {
                Some(list) if list.is_empty() => json!({}),
                _ => json!({ name: list }),
            };
            assert_eq!(
                serde_json::from_slice::<Value>(&pages.concat()).unwrap(),
                json!({
                    "snapshot": "diff",
                    "offset": state.last_stamp(),
                    "deleted": names("RegisterBrokerRecord", json!(deleted)),
                    "upserted": names("TopicRecord", json!(upserted)),
                })
            );
        }
    }
}
