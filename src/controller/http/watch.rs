//! The stream of records, as Server-Sent Events.
//!
//! | event | `id` | `data` |
//! |---|---|---|
//! | `batch` | the next offset | `{"offset":N,"term":T,"history":H,"records":[…]}`: a batch |
//! | `snapshot` | 0 | `{"offset":N}`: the watcher forgets all objects, and `objects` follow |
//! | `objects` | | `{"records":[…]}`: a part of the snapshot |
//! | `ready` | the next offset | `{"offset":N,"history":H}`: the snapshot is complete |
//! | `progress` | the next offset | `{"history":H}`: no new record matches the filter |
//! | `end` | | `{"reason":…}`: the stream ends, and the watcher may connect again |
//! | `incomplete` | | the beginning of a `batch` that was cut off: the watcher ignores it |
//!
//! A watcher that connects again sends its last `id`, and continues there. The [`Feed`] decides
//! whether it can, or needs a snapshot.
//!
//! The `id` is the last line of an event. So if a large batch is cut off, the watcher keeps its
//! former offset.
//!
//! # Bounds
//!
//! All watchers share the records. A node renders only a few pieces of [`PIECE_BYTES`] ahead of
//! each watcher. A watcher that reads nothing for [`STALL_LIMIT`] is disconnected. So is a watcher
//! that reads too slowly to catch up: see [`HOLD_LIMIT`]. While many changes arrive, a watcher gets
//! them in groups, every [`GROUP_PAUSE`]. So a write does not wake thousands of watchers.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Response;
use futures_util::{StreamExt, stream};
use serde_json::json;
use tokio::sync::{mpsc, oneshot};
use utoipa::ToSchema;
use yakt_base::access::Need;
use yakt_base::machine::Replicated;
use yakt_base::probe::buggify;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::http::access::Principal;
use yakt_cluster::http::operation::{Api, Draft, Input, NoBody, Operation, Output, Route};
use yakt_cluster::http::{Code, Problem, events};
use yakt_metadata::{Batch, RecordOffset, State as Metadata};

use super::extract::{PathText, Query};
use super::schema::READ;
use super::watch_query::{EventId, WatchQuery};
use super::watch_view::{Shown, WatchView};
use crate::service::{Feed, FeedEnd, News, Service, history_before};

/// A watcher is disconnected if it does not accept the next piece of text within this time.
const STALL_LIMIT: Duration = Duration::from_secs(30);

/// Time for a watcher to read one version of the metadata, which stays in memory meanwhile.
/// Afterwards, the node disconnects the watcher if the records after that version are no longer
/// kept. Such a watcher needs a new snapshot anyway.
const HOLD_LIMIT: Duration = Duration::from_mins(5);

/// Target size of one piece of the response, in bytes. The last record of a piece may run past this
/// size. Pieces are small, because each of 10,000 watchers may hold a few pieces.
const PIECE_BYTES: usize = 8 << 10;

/// Pause between two groups of events.
const GROUP_PAUSE: Duration = Duration::from_millis(100);

/// Number of records that are examined before other tasks run. A filter may match only one record
/// in a million.
const EXAMINED_MAX: usize = 1_000;

/// Longest delay before a client learns its new offset after the filter has skipped records. Until
/// then, a watching broker reports an old offset, which can delay another broker's controlled
/// shutdown.
const UNTOLD_MAX: Duration = Duration::from_secs(1);

/// Delay of a slow client in simulations.
const SLOW_READ: Duration = Duration::from_millis(300);

/// After this long without an event, the node sends the watcher its current offset, so that both
/// sides notice a broken connection.
const SILENCE_MAX: Duration = Duration::from_secs(15);

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(WATCH, watch::<E>);
}

/// One event of a stream.
#[derive(ToSchema)]
#[schema(examples(json!({ "event": "snapshot", "id": "0", "data": "{\"offset\":812}" })))]
#[expect(dead_code, reason = "it describes a text format")]
pub struct ServerSentEvent {
    /// `batch`, `snapshot`, `objects`, `ready`, `progress`, `incomplete` or `end`.
    event: String,
    /// The offset to continue from.
    id: Option<String>,
    /// A JSON object, except in an `incomplete` event.
    data: String,
}

impl Output for ServerSentEvent {
    type Value = NoBody;

    fn describe(draft: &mut Draft) {
        let schema = draft.reference::<Self>();
        draft.answer("text/event-stream", Some(&schema));
    }
}

/// The offset at which a stream begins.
pub struct Start;

impl Input for Start {
    type Body = NoBody;

    fn describe(draft: &mut Draft) {
        let offset = draft.reference::<RecordOffset>();
        draft.path(&offset);
        let description = "Replaces the offset in the path. Browsers send it when they reconnect.";
        draft.header(
            "Last-Event-ID",
            description,
            &json!({ "oneOf": [offset, { "type": "null" }] }),
        );
    }
}

pub const WATCH: Operation<(Start, Query<WatchQuery>), ServerSentEvent> = Operation::new(Route {
    path: "/watch/{offset}",
    parameter: "The `id` of the last event, or 0 for the first request.",
    role: Need::Read,
    tag: "polling",
    summary: "Watch the records of the metadata",
    details: "\
    The answer is an endless stream of Server-Sent Events. Each `batch` has the records of one
    command. If the records after the offset are no longer kept, the stream begins with a snapshot:
    the events `snapshot`, `objects` and `ready`. The `id` of an event is the offset to continue
    from. Send it in the path or in the `Last-Event-ID` header. A node that loses contact with the
    cluster ends the stream within five seconds. With `Accept: text/event-stream`, a stream with only
    an `end` event takes the place of each 503, so that a browser connects again.",
    answer: "The stream.",
    ..READ
});

async fn watch<E: Env>(
    State(service): State<Service<E>>,
    PathText(offset): PathText,
    caller: Principal,
    headers: HeaderMap,
    Query(query, ..): Query<WatchQuery>,
) -> Result<Response, Problem> {
    let id = |name: &str, text: &str| {
        text.parse().map_err(|reason| Problem::new(Code::INVALID_PATH, format!("{name}: {reason}")))
    };
    let last = headers.get("last-event-id").map(|id| String::from_utf8_lossy(id.as_bytes()));
    let last = last.map(|last| id("Last-Event-ID", &last)).transpose()?;
    let (start, origin) = query.start(id("offset", &offset)?, last);
    let feed = match service.feed_from(start, origin).await {
        Ok(feed) => feed,
        Err(error) => return Ok(events::refusal(&headers, error.into())),
    };
    let (pieces, taken) = mpsc::channel(1);
    let (end, ended) = oneshot::channel();
    let told = (feed.offset(), rt::now::<E>());
    let (full_ids, is_complete) = (query.full_ids == Some(true), query.complete == Some(true));
    let is_admin = caller.role().meets(Need::Admin);
    let view = WatchView { filter: query.into_selection(), is_complete, is_admin };
    let watcher = Watcher { service, feed, view, full_ids, told, held: None, pieces };
    rt::detach::<E>(async move {
        let cut = match watcher.run().await {
            Err(End::Gone) => return,
            Err(End::Because(reason)) => ("", reason),
            // Without a line feed, the reason would become a part of the batch.
            Err(End::InBatch(reason)) => ("\nevent: incomplete\n\n", reason),
        };
        // An error means that the client is gone.
        let _ = end.send(cut);
    });
    let pieces = stream::unfold(taken, |mut taken| async {
        let piece = taken.recv().await?;
        Some((piece, taken))
    });
    let last = stream::once(ended).filter_map(|cut| async {
        let (cut, reason) = cut.ok()?;
        let end = event("end", None, &json!({ "reason": reason }));
        Some(Bytes::from([cut.as_bytes(), &*end].concat()))
    });
    Ok(events::stream(Body::from_stream(pieces.chain(last).map(Ok::<_, Infallible>))))
}

/// The end of a stream.
enum End {
    /// The client is gone.
    Gone,
    /// The node ends the stream, and sends this reason to the client.
    Because(String),
    /// Like `Because`, but part of a batch was already sent.
    InBatch(String),
}

impl From<FeedEnd> for End {
    fn from(end: FeedEnd) -> Self {
        Self::Because(end.to_string())
    }
}

impl End {
    /// Marks the stream as having ended in the middle of a batch.
    fn in_batch(self) -> Self {
        if let Self::Because(reason) = self { Self::InBatch(reason) } else { self }
    }
}

struct Watcher<E: Env> {
    service: Service<E>,
    feed: Feed<E>,
    view: WatchView,
    /// Whether ids contain the history.
    full_ids: bool,
    /// The last offset that the client received, and when it was sent.
    told: (Option<RecordOffset>, rt::Instant<E>),
    /// The next offset of the version that is being sent, and when the sending began.
    held: Option<(RecordOffset, rt::Instant<E>)>,
    pieces: mpsc::Sender<Bytes>,
}

impl<E: Env> Watcher<E> {
    async fn run(mut self) -> Result<Infallible, End> {
        loop {
            let (told, at) = self.told;
            let limit = if told == self.feed.offset() { SILENCE_MAX } else { UNTOLD_MAX };
            let left = limit.saturating_sub(rt::now::<E>() - at);
            let news = if left.is_zero() { None } else { self.feed.next(left).await? };
            self.held = self.feed.offset().map(|next| (next, rt::now::<E>()));
            match news {
                None => {
                    self.send_progress().await?;
                    continue;
                }
                Some(News::Reset) => self.send_snapshot(&Replicated::default()).await?,
                Some(News::Snapshot(view)) => self.send_snapshot(&view.state).await?,
                Some(News::Batches(view, offset)) => {
                    let mut examined = 0;
                    for batch in view.state.batches_from(offset).into_iter().flatten() {
                        // Let other tasks run: a filter may skip thousands of small batches.
                        if examined >= EXAMINED_MAX {
                            self.service.queue().run(|| examined = 0).await;
                        }
                        examined += batch.record_count();
                        self.send_batch(&view.state, batch).await?;
                    }
                }
            }
            rt::sleep::<E>(GROUP_PAUSE).await;
        }
    }

    /// The `id` and the `history` of an event after which the client needs `next`.
    fn place(&self, state: &Replicated<Metadata>, next: RecordOffset) -> (EventId, Option<String>) {
        let history = history_before(state, next);
        (EventId(next, history.filter(|_| self.full_ids)), history.map(|it| it.to_string()))
    }

    async fn send_progress(&mut self) -> Result<(), End> {
        let place = self.feed.offset().zip(self.service.node().image());
        if let Some((id, history)) = place.map(|(next, view)| self.place(&view.state, next)) {
            self.send(event("progress", Some(id), &json!({ "history": history }))).await?;
        }
        self.told = (self.feed.offset(), rt::now::<E>());
        Ok(())
    }

    /// Sends the records of `batch` that match the filter.
    async fn send_batch(&mut self, state: &Replicated<Metadata>, batch: Batch) -> Result<(), End> {
        let (next, term) = (batch.next_offset(), state.term_at(batch.stamp));
        // Most batches are small. Checking them here is faster than waiting in the render queue.
        if batch.record_count() <= EXAMINED_MAX
            && !batch.entries().any(|it| self.view.wants(state, it))
        {
            return Ok(());
        }
        let offset = batch.offset;
        let mut records = self.view.batch(state, &batch);
        let (mut text, mut may_have_more) = self.wanted(&mut records).await?;
        if !text.is_empty() {
            let (id, history) = self.place(state, next);
            let (term, history) = (json!(term), json!(history));
            let head = format!(
                "event: batch\ndata: {{\"offset\":{offset},\"term\":{term},\"history\":{history},\"records\":["
            );
            let mut piece = head.into_bytes();
            let mut has_begun = false;
            let within = |end: End, has_begun| if has_begun { end.in_batch() } else { end };
            loop {
                piece.append(&mut text);
                if !may_have_more {
                    break;
                }
                (text, may_have_more) = self.wanted(&mut records).await?;
                if text.is_empty() {
                    break;
                }
                piece.push(b',');
                let sent = self.send(std::mem::take(&mut piece)).await;
                sent.map_err(|end| within(end, has_begun))?;
                has_begun = true;
            }
            piece.extend_from_slice(format!("]}}\nid: {id}\n\n").as_bytes());
            self.send(piece).await.map_err(|end| within(end, has_begun))?;
            self.told = (Some(next), rt::now::<E>());
        }
        Ok(())
    }

    /// Sends the current objects.
    async fn send_snapshot(&mut self, state: &Replicated<Metadata>) -> Result<(), End> {
        let next = state.next_offset();
        let offset = json!({ "offset": next });
        // This event makes the watcher discard all objects, so its id is 0. If the stream ends
        // before `ready`, the watcher must not continue from its former offset.
        self.send(event("snapshot", Some(EventId(RecordOffset::ZERO, None)), &offset)).await?;
        let mut objects = self.view.objects(state);
        loop {
            let (text, _) = self.wanted(&mut objects).await?;
            if text.is_empty() {
                break;
            }
            let piece = [b"event: objects\ndata: {\"records\":[", &*text, b"]}\n\n"].concat();
            self.send(piece).await?;
            // In simulations, all objects fit into the buffers, so a slow client does not prolong
            // the snapshot. This pause prolongs it instead, so that records can change while it is
            // sent.
            if buggify!("a client reads a snapshot of the metadata slowly") {
                rt::sleep::<E>(SLOW_READ).await;
            }
        }
        self.told = (Some(next), rt::now::<E>());
        let (id, history) = self.place(state, next);
        self.send(event("ready", Some(id), &json!({ "offset": next, "history": history }))).await
    }

    /// Renders the next piece: matching records as JSON, separated by commas. The piece is empty if
    /// no matching record is left. Also returns whether there may be more records after these.
    async fn wanted(
        &self,
        records: &mut impl Iterator<Item = Option<Shown>>,
    ) -> Result<(Vec<u8>, bool), End> {
        let mut text = Vec::new();

        // Simulated batches are small, so only a tiny piece splits them.
        let size = if buggify!("a watcher gets a tiny piece") { 1 } else { PIECE_BYTES };
        loop {
            if self.pieces.is_closed() {
                return Err(End::Gone);
            }
            let may_have_more = self.service.queue().run(|| append(&mut text, size, records)).await;
            if !may_have_more || text.len() >= size {
                return Ok((text, may_have_more));
            }
        }
    }

    /// Waits until the client has taken the last piece, and gives it the next one.
    async fn send(&self, piece: Vec<u8>) -> Result<(), End> {
        let too_slow = || End::Because("the client reads too slowly".to_owned());
        if self.has_fallen_behind() {
            return Err(too_slow());
        }
        match rt::timeout::<E, _>(STALL_LIMIT, self.pieces.send(piece.into())).await {
            Some(Ok(())) => Ok(()),
            Some(Err(_)) => Err(End::Gone),
            None => Err(too_slow()),
        }
    }

    /// See [`HOLD_LIMIT`].
    fn has_fallen_behind(&self) -> bool {
        self.held.is_some_and(|(end, since)| {
            rt::now::<E>() - since > HOLD_LIMIT
                && self
                    .service
                    .node()
                    .image()
                    .is_some_and(|latest| latest.state.batches_from(end).is_none())
        })
    }
}

/// Appends the next records that a client wants, separated by commas, until `text` has `size`
/// bytes. Stops after [`EXAMINED_MAX`] records. Returns false if there are no more.
fn append(
    text: &mut Vec<u8>,
    size: usize,
    records: &mut impl Iterator<Item = Option<Shown>>,
) -> bool {
    for _ in 0..EXAMINED_MAX {
        let Some(record) = records.next() else { return false };
        let Some(record) = record else { continue };
        if !text.is_empty() {
            text.push(b',');
        }
        // Writing to memory fails only if a record has no JSON form, and every record has one.
        drop(serde_json::to_writer(&mut *text, &record));
        if text.len() >= size {
            break;
        }
    }
    true
}

fn event(name: &str, id: Option<EventId>, data: &serde_json::Value) -> Vec<u8> {
    let id = id.map_or_else(String::new, |id| format!("id: {id}\n"));
    format!("event: {name}\ndata: {data}\n{id}\n").into_bytes()
}
