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
//! A watcher that connects again sends its last `id`, and continues there. A node keeps only the
//! latest records. If those after the watcher's offset are gone, the watcher gets a snapshot of the
//! present objects instead. The same happens if the watcher also sends its last `history`, and the
//! cluster was rebuilt or restored since then.
//!
//! The `id` is the last line of an event. So if a large batch is cut off, the watcher keeps its
//! former offset.
//!
//! # Bounds
//!
//! All watchers share the records. A node renders only a few pieces of [`PIECE_BYTES`] ahead of
//! each watcher. A watcher that reads nothing for [`STALL_LIMIT`] is disconnected. So is a watcher
//! that reads too slowly to catch up: see [`HOLD_LIMIT`]. While many changes arrive, a watcher gets
//! them in groups, every [`GROUP_PAUSE`]. So a write does not wake thousands of watchers. The
//! [`WaitingRoom`] wakes waiting watchers a few at a time.

use std::borrow::Borrow;
use std::convert::Infallible;
use std::time::Duration;

use axum::Extension;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt, stream};
use serde_json::json;
use tokio::sync::{mpsc, oneshot};
use utoipa::ToSchema;

use super::Node;
use super::extract::{OffsetInLog, Query};
use super::render_queue::RenderQueue;
use super::schema::READ;
use super::waiting_room::{Waiter, WaitingRoom};
use super::watch_filter::Filter;
use crate::env::{Env, rt};
use crate::http::description::refusals;
use crate::http::{Code, Problem};
use crate::kraft::metadata::{Batch, Record, RecordOffset, State as Metadata};
use crate::machine::Replicated;
use crate::node::{Consistency, REQUEST_DEADLINE};
use crate::probe::buggify;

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

refusals! {
    WatchRefusals: READ, [Code::INVALID_PATH];
}

/// One event of a stream.
#[derive(ToSchema)]
#[schema(examples(json!({ "event": "snapshot", "id": "0", "data": "{\"offset\":812}" })))]
#[expect(dead_code, reason = "it describes a text format")]
struct ServerSentEvent {
    /// `batch`, `snapshot`, `objects`, `ready`, `progress`, `incomplete` or `end`.
    event: String,
    /// The offset to continue from.
    id: Option<String>,
    /// A JSON object, except in an `incomplete` event.
    data: String,
}

/// Watch the records of the metadata
///
/// The answer is an endless stream of Server-Sent Events. Each `batch` has the records of one
/// command. If the records after the offset are no longer kept, the stream begins with a snapshot:
/// the events `snapshot`, `objects` and `ready`. The `id` of an event is the offset to continue
/// from. Send it in the path or in the `Last-Event-ID` header.
#[utoipa::path(
    get,
    path = "/watch/{offset}",
    operation_id = "watch",
    tag = "polling",
    params(
        (
            "offset" = RecordOffset, Path,
            description = "The `id` of the last event, or 0 for the first request."
        ),
        (
            "Last-Event-ID" = Option<RecordOffset>, Header,
            description = "Replaces the offset in the path. Browsers send it when they reconnect."
        ),
        Filter,
    ),
    responses(
        (
            status = 200,
            description = "The stream.",
            body = ServerSentEvent,
            content_type = "text/event-stream"
        ),
        WatchRefusals,
    )
)]
pub(super) async fn watch<E: Env>(
    State(node): State<Node<E>>,
    Extension(queue): Extension<RenderQueue>,
    Extension(room): Extension<WaitingRoom>,
    OffsetInLog(offset): OffsetInLog,
    headers: HeaderMap,
    Query(filter): Query<Filter>,
) -> Result<Response, Problem> {
    let continued = match headers.get("last-event-id") {
        Some(id) => {
            let id = OffsetInLog::parse(&String::from_utf8_lossy(id.as_bytes()));
            let invalid = |detail| format!("Last-Event-ID: {detail}");
            Some(id.map_err(|detail| Problem::new(Code::INVALID_PATH, invalid(detail)))?)
        }
        None => None,
    };
    // The watcher may have switched from a node that is further ahead. A linearizable read waits
    // until this node has caught up.
    let image = node.read(Consistency::Linearizable, REQUEST_DEADLINE).await?;
    let offset = match (continued, filter.since) {
        (Some(offset), _) => offset,
        (None, Some(since)) => image.state.offset_after(since),
        (None, None) => offset,
    };
    // A browser that reconnects repeats the query, so its `history` is older than its last event.
    let history = filter.history.filter(|_| continued.is_none());
    let is_foreign = history.is_some_and(|history| {
        let stamp = image.state.stamp_before(offset);
        stamp.is_some_and(|stamp| !image.state.has_issued(stamp, Some(history)))
    });
    // An offset from another history becomes `MAX`, which no record has. This forces a snapshot.
    let offset = if is_foreign { RecordOffset::MAX } else { offset };
    drop(image);
    let (pieces, taken) = mpsc::channel(1);
    let (end, ended) = oneshot::channel();
    let told = (offset, rt::now::<E>());
    let waiter = room.enter();
    let watcher = Watcher { node, queue, waiter, filter, offset, told, held: None, pieces };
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
    let body = Body::from_stream(pieces.chain(last).map(Ok::<_, Infallible>));
    let head = [
        (header::CONTENT_TYPE, HeaderValue::from_static("text/event-stream")),
        (header::CACHE_CONTROL, HeaderValue::from_static("no-store")),
    ];
    Ok((head, body).into_response())
}

/// The end of a stream.
enum End {
    /// The client is gone.
    Gone,
    /// The node ends the stream, and sends this reason to the client.
    Because(&'static str),
    /// Like `Because`, but part of a batch was already sent.
    InBatch(&'static str),
}

impl End {
    /// Marks the stream as having ended in the middle of a batch.
    fn in_batch(self) -> Self {
        if let Self::Because(reason) = self { Self::InBatch(reason) } else { self }
    }
}

struct Watcher<E: Env> {
    node: Node<E>,
    queue: RenderQueue,
    waiter: Waiter,
    filter: Filter,
    /// The offset of the next record that the client needs.
    offset: RecordOffset,
    /// The last offset that the client received, and when it was sent.
    told: (RecordOffset, rt::Instant<E>),
    /// The next offset of the version that is being sent, and when the sending began.
    held: Option<(RecordOffset, rt::Instant<E>)>,
    pieces: mpsc::Sender<Bytes>,
}

impl<E: Env> Watcher<E> {
    async fn run(mut self) -> Result<Infallible, End> {
        loop {
            let (offset, (told, at)) = (self.offset, self.told);
            let limit = if told == offset { SILENCE_MAX } else { UNTOLD_MAX };
            let left = limit.saturating_sub(rt::now::<E>() - at);
            let has_news = self.waiter.next_change(&self.node, offset);
            let news = rt::timeout::<E, _>(left, has_news).await.filter(|_| !left.is_zero());
            self.waiter.take_turn().await;
            let Some(image) = news else {
                let history = self.node.image().and_then(|image| history_of(&image.state, offset));
                let progress = json!({ "history": history });
                self.send(event("progress", Some(offset), &progress)).await?;
                self.told = (offset, rt::now::<E>());
                continue;
            };
            let image = image.ok_or(End::Because("the node stops"))?;
            self.held = Some((image.state.next_offset(), rt::now::<E>()));
            match image.state.batches_from(offset) {
                Some(batches) => {
                    let mut examined = 0;
                    for batch in batches {
                        // Let other tasks run: a filter may skip thousands of small batches.
                        if examined >= EXAMINED_MAX {
                            self.queue.run(|| examined = 0).await;
                        }
                        examined += batch.record_count();
                        self.send_batch(&image.state, batch).await?;
                    }
                }
                None => self.send_snapshot(&image.state).await?,
            }
            self.held = None;
            drop(image);
            rt::sleep::<E>(GROUP_PAUSE).await;
        }
    }

    /// Sends the records of `batch` that match the filter.
    async fn send_batch(&mut self, state: &Replicated<Metadata>, batch: Batch) -> Result<(), End> {
        let (next, term) = (batch.next_offset(), state.term_at(batch.stamp));
        // Most batches are small. Checking them here is faster than waiting in the render queue.
        let wants = |record: &Record| self.filter.wants(state, record);
        if batch.record_count() <= EXAMINED_MAX && !batch.records().any(wants) {
            self.offset = next;
            return Ok(());
        }
        let offset = batch.offset;
        let mut records = batch.records();
        let (mut text, mut may_have_more) = self.wanted(state, &mut records).await?;
        if !text.is_empty() {
            let (term, history) = (json!(term), json!(history_of(state, next)));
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
                (text, may_have_more) = self.wanted(state, &mut records).await?;
                if text.is_empty() {
                    break;
                }
                piece.push(b',');
                let sent = self.send(std::mem::take(&mut piece)).await;
                sent.map_err(|end| within(end, has_begun))?;
                has_begun = true;
            }
            piece.extend_from_slice(format!("]}}\nid: {next}\n\n").as_bytes());
            self.send(piece).await.map_err(|end| within(end, has_begun))?;
            self.told = (next, rt::now::<E>());
        }
        self.offset = next;
        Ok(())
    }

    /// Sends the current objects.
    async fn send_snapshot(&mut self, state: &Replicated<Metadata>) -> Result<(), End> {
        let next = state.next_offset();
        let offset = json!({ "offset": next });
        // This event makes the watcher discard all objects, so its id is 0. If the stream ends
        // before `ready`, the watcher must not continue from its former offset. (Found by
        // simulation: fleet, seed 83000000079.)
        self.send(event("snapshot", Some(RecordOffset::ZERO), &offset)).await?;
        let mut objects = self.filter.candidates(state);
        loop {
            let (text, _) = self.wanted(state, &mut objects).await?;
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
        self.offset = next;
        self.told = (next, rt::now::<E>());
        let ready = json!({ "offset": next, "history": history_of(state, next) });
        self.send(event("ready", Some(next), &ready)).await
    }

    /// Renders the next piece: matching records as JSON, separated by commas. The piece is empty if
    /// no matching record is left. Also returns whether there may be more records after these.
    async fn wanted(
        &self,
        state: &Metadata,
        records: &mut impl Iterator<Item: Borrow<Record>>,
    ) -> Result<(Vec<u8>, bool), End> {
        let mut text = Vec::new();
        let wants = |record: &Record| self.filter.wants(state, record);
        // Simulated batches are small, so only a tiny piece splits them.
        let size = if buggify!("a watcher gets a tiny piece") { 1 } else { PIECE_BYTES };
        loop {
            if self.pieces.is_closed() {
                return Err(End::Gone);
            }
            let may_have_more = self.queue.run(|| append(&mut text, size, records, wants)).await;
            if !may_have_more || text.len() >= size {
                return Ok((text, may_have_more));
            }
        }
    }

    /// Waits until the client has taken the last piece, and gives it the next one.
    async fn send(&self, piece: Vec<u8>) -> Result<(), End> {
        const TOO_SLOW: End = End::Because("the client reads too slowly");
        if self.has_fallen_behind() {
            return Err(TOO_SLOW);
        }
        match rt::timeout::<E, _>(STALL_LIMIT, self.pieces.send(piece.into())).await {
            Some(Ok(())) => Ok(()),
            Some(Err(_)) => Err(End::Gone),
            None => Err(TOO_SLOW),
        }
    }

    /// See [`HOLD_LIMIT`].
    fn has_fallen_behind(&self) -> bool {
        self.held.is_some_and(|(end, since)| {
            rt::now::<E>() - since > HOLD_LIMIT
                && self.node.image().is_some_and(|latest| latest.state.batches_from(end).is_none())
        })
    }
}

/// Appends the next records that a client wants, separated by commas, until `text` has `size`
/// bytes. Stops after [`EXAMINED_MAX`] records. Returns false if there are no more.
fn append(
    text: &mut Vec<u8>,
    size: usize,
    records: &mut impl Iterator<Item: Borrow<Record>>,
    wants: impl Fn(&Record) -> bool,
) -> bool {
    for _ in 0..EXAMINED_MAX {
        let Some(record) = records.next() else { return false };
        let record = record.borrow();
        if !wants(record) {
            continue;
        }
        if !text.is_empty() {
            text.push(b',');
        }
        // Writing to memory fails only if a record has no JSON form, and every record has one.
        drop(serde_json::to_writer(&mut *text, record));
        if text.len() >= size {
            break;
        }
    }
    true
}

fn event(name: &str, id: Option<RecordOffset>, data: &serde_json::Value) -> Vec<u8> {
    let id = id.map_or_else(String::new, |id| format!("id: {id}\n"));
    format!("event: {name}\ndata: {data}\n{id}\n").into_bytes()
}

/// The history in which the last record before `offset` was written, if the record is kept.
fn history_of(state: &Replicated<Metadata>, offset: RecordOffset) -> Option<String> {
    let stamp = state.stamp_before(offset)?;
    state.history_at(stamp).map(|history| history.to_string())
}
