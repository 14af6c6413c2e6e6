//! The stream of all records.

use std::time::Duration;

use futures_util::{Stream, stream};
use http_body_util::BodyExt;
use hyper::Request;
use hyper::body::{Bytes, Incoming};
use serde::Deserialize;
use tokio::sync::watch;
use yakt_cluster::env::Env;
use yakt_cluster::env::rt::{self, Select2};
use yakt_cluster::remote::events::{Buffer, Message};
use yakt_cluster::remote::{Asked, RETRY_PAUSE, Remote, build};
use yakt_metadata::{Record, RecordOffset};

use super::{Client, ClientError, Connection};
use crate::http::watch::WATCH;

/// The watch reconnects if its node sends nothing for this long. A healthy node sends an event at
/// least every 15 s. This limit is seldom reached: if the client's other requests have to move to
/// another node, the watch moves with them.
const SILENCE_MAX: Duration = Duration::from_secs(40);

/// Replaces [`SILENCE_MAX`] once a call has needed a new connection. The node's machine may have
/// restarted between two calls, and a connection that only reads would not notice that. It exceeds
/// the second after which a node reports the progress of a filter.
const PATIENCE_MIN: Duration = Duration::from_millis(1_500);

/// A watch waits at least this long for the first answer of a node, even if the client's other
/// requests move to another node. Under overload, those requests may move many times a second.
const FIRST_ANSWER_MIN: Duration = Duration::from_secs(1);

/// One event of a [`Watch`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// The records of one command, in the order of the log. They replace the objects with the same
    /// keys.
    Batch {
        /// The offset of the first record.
        offset: RecordOffset,
        /// The Raft term in which the command was proposed. `None` if the node has forgotten it.
        term: Option<u64>,
        /// The records that the watch asked for.
        records: Vec<Record>,
    },
    /// The caller must discard all its objects. Next comes either a snapshot, which ends with
    /// [`Event::Ready`], or a replay of all records as batches.
    Snapshot,
    /// A part of the snapshot.
    Objects(Vec<Record>),
    /// The snapshot is complete.
    Ready,
    /// The filter has excluded the latest records, so only [`Watch::offset`] has changed.
    Progress,
}

/// Follows the records of the metadata. If the connection is lost, the watch continues from the
/// same place, at any node. It leaves a silent node after 40 s, or after 3 s if the client has
/// [probes](Client::with_probes). Other calls of the same [`Client`], such as a broker's heartbeats,
/// also reveal a lost node sooner.
///
/// ```no_run
/// # use yakt_controller::yakt;
/// # async fn example(client: yakt::client::Client<yakt::env::TokioEnv>)
/// # -> Result<(), yakt::client::ClientError> {
/// use yakt::client::Event;
///
/// let mut watch = client.watch(Default::default(), "kinds=TopicRecord");
/// loop {
///     if let Event::Batch { records, .. } = watch.next().await? {
///         println!("{records:?}");
///     }
/// }
/// # }
/// ```
pub struct Watch<E: Env> {
    client: Remote<(), E>,
    filter: String,
    offset: RecordOffset,
    /// The last history that a node sent. `None` until a node has sent one.
    history: Option<String>,
    /// Whether a node has sent an offset. It replaces the start in the filter.
    has_place: bool,
    /// Whether the last snapshot is incomplete.
    is_partial: bool,
    /// See [`PATIENCE_MIN`]. It doubles whenever it runs out, until a node completes a batch, a
    /// snapshot or a report. Otherwise, a busy node might have to begin the same work for ever.
    patience: Duration,
    open: Option<Open<E>>,
}

/// An open event stream from a node.
struct Open<E: Env> {
    asked: Asked,
    body: Incoming,
    buffer: Buffer,
    /// Notified when the client switches to another node.
    moves: watch::Receiver<()>,
    /// See [`PATIENCE_MIN`].
    doubts: watch::Receiver<()>,
    /// When the wait for more text began. It outlasts a cancelled call of [`Watch::next`].
    awaited: Option<rt::Instant<E>>,
}

impl<E: Env> std::fmt::Debug for Watch<E> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Watch").field("offset", &self.offset).finish_non_exhaustive()
    }
}

impl<E: Env> Client<E> {
    /// Follows the records from `offset` on: 0, or the [`Watch::offset`] of an earlier watch.
    /// `filter` is a query string (see `/docs`), such as `kinds=PartitionRecord`. It may be empty.
    /// To continue an earlier watch after a restart of your program, add its [`Watch::history`] as
    /// `history=…`.
    pub fn watch(&self, offset: RecordOffset, filter: &str) -> Watch<E> {
        Watch {
            client: self.remote.clone(),
            filter: filter.to_owned(),
            offset,
            history: None,
            has_place: false,
            is_partial: false,
            patience: PATIENCE_MIN,
            open: None,
        }
    }
}

impl<E: Env> Watch<E> {
    /// The offset after the last complete event.
    pub const fn offset(&self) -> RecordOffset {
        self.offset
    }

    /// Identifies the cluster, and the leadership that wrote the last record. A node uses this
    /// value to detect an offset that was issued before the cluster was rebuilt. `None` until a
    /// node has sent or accepted a history, and during a snapshot.
    pub fn history(&self) -> Option<&str> {
        self.history.as_deref()
    }

    /// Waits for the next event, without a time limit.
    ///
    /// # Errors
    ///
    /// When a node refuses the request, or sends data that is not an event.
    pub async fn next(&mut self) -> Result<Event, ClientError> {
        loop {
            if let Some(open) = &mut self.open {
                if let Some(message) = open.buffer.next_message() {
                    if let Some(event) = self.take(&message)? {
                        return Ok(event);
                    }
                    continue;
                }
                let (asked, client) = (open.asked, self.client.clone());
                match client.unless_silent(self.receive()).await {
                    Some(true) => continue,
                    Some(false) => {}
                    None => client.leave(asked),
                }
                self.open = None;
            }
            // Subscribe before choosing a node, so that the watch notices every later switch.
            let (mut moves, doubts) = (self.client.moves(), self.client.reconnections());
            // Taking an idle connection would make the next call raise a doubt, again and again.
            let (asked, connection) = self.client.new_connection();
            let connecting = Box::pin(self.connect(connection));
            let moved = Box::pin(async {
                rt::sleep::<E>(FIRST_ANSWER_MIN).await;
                moves.changed().await
            });
            let body = match rt::race::<E, _, _>(connecting, moved).await {
                Select2::First(body) => body,
                Select2::Second(_) => continue,
            };
            let open = body.map(|body| Open {
                asked,
                body,
                buffer: Buffer::default(),
                moves,
                doubts,
                awaited: None,
            });
            match open.map(|open| self.open = Some(open)) {
                // The last snapshot was interrupted, so the caller must discard its objects. The
                // node might not send another `snapshot` event: if it still has all records, it
                // replays them instead.
                Ok(()) if std::mem::take(&mut self.is_partial) => return Ok(Event::Snapshot),
                Ok(()) => {}
                Err(error) if error.is_transient() => {
                    tracing::debug!(%error, "a watch connects again");
                    self.client.leave(asked);
                    rt::sleep::<E>(RETRY_PAUSE).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// The events as a stream. It ends after an error.
    pub fn into_stream(self) -> impl Stream<Item = Result<Event, ClientError>> + Send {
        stream::unfold(Some(self), |watch| async {
            let mut watch = watch?;
            let event = watch.next().await;
            let rest = event.is_ok().then_some(watch);
            Some((event, rest))
        })
    }

    /// Waits for more text. Returns false if the connection is lost or may be, or if the client has
    /// moved to another node.
    async fn receive(&mut self) -> bool {
        let Some(Open { body, buffer, moves, doubts, awaited, .. }) = &mut self.open else {
            return false;
        };
        let (now, patience) = (rt::now::<E>(), &mut self.patience);
        let silence = now - *awaited.get_or_insert(now);
        let doubted = async {
            rt::sleep::<E>(patience.saturating_sub(silence)).await;
            let doubt = doubts.changed().await;
            *patience = SILENCE_MAX.min(*patience * 2);
            doubt
        };
        let abandoned = rt::race::<E, _, _>(moves.changed(), doubted);
        let abandoned = rt::timeout::<E, _>(SILENCE_MAX.saturating_sub(silence), abandoned);
        let Select2::First(Some(Ok(frame))) = rt::race::<E, _, _>(body.frame(), abandoned).await
        else {
            return false;
        };
        *awaited = None;
        if let Some(piece) = frame.data_ref() {
            buffer.push(piece);
        }
        true
    }

    /// The query string, based on the caller's filter. Once a node has sent an offset, the filter's
    /// `since` and `history` are out of date.
    fn query(&self) -> String {
        let is_start =
            |part: &&str| value_of("since", part).or(value_of("history", part)).is_some();
        let rest = self
            .filter
            .split('&')
            .filter(|part| !(part.is_empty() || self.has_place && is_start(part)));
        let history = self.history.iter().map(|history| format!("history={history}"));
        rest.map(str::to_owned).chain(history).collect::<Vec<_>>().join("&")
    }

    /// Asks a node for the records from the present offset on.
    async fn connect(&self, connection: Connection<E>) -> Result<Incoming, ClientError> {
        let path = WATCH.at(self.offset).with_query(self.query()).to_string();
        let silent = ClientError::NoAnswer(format!("{}: the node is silent", connection.addr()));
        let events = connection.events(build(Request::get(path), Bytes::new())?);
        self.client.unless_silent(events).await.unwrap_or(Err(silent))
    }

    /// Reads an event, and notes its offset.
    fn take(&mut self, message: &Message) -> Result<Option<Event>, ClientError> {
        #[derive(Deserialize)]
        struct Data {
            #[serde(default)]
            offset: RecordOffset,
            term: Option<u64>,
            history: Option<String>,
            #[serde(default)]
            records: Vec<Record>,
        }
        let invalid = |error: &dyn std::fmt::Display| ClientError::Invalid(error.to_string());
        match message.event.as_str() {
            "batch" | "ready" | "progress" => self.patience = PATIENCE_MIN,
            "snapshot" | "objects" => {}
            "end" => {
                tracing::info!(reason = message.data, "the node ended a watch; connecting again");
                if let Some(open) = self.open.take() {
                    self.client.leave(open.asked);
                }
                return Ok(None);
            }
            // An incomplete batch, or an event of a later release.
            _ => return Ok(None),
        }
        // Other answers use `from_slice`, too. `from_str` would compile a second parser of records.
        let data = serde_json::from_slice(message.data.as_bytes());
        let Data { offset, term, history, records } = data.map_err(|error| invalid(&error))?;
        let before = self.offset;
        if let Some(id) = &message.id {
            let offset = id.split_once('-').map_or(id.as_str(), |(offset, _)| offset);
            let id: u64 = offset.parse().map_err(|error| invalid(&error))?;
            if !std::mem::replace(&mut self.has_place, true) {
                // The node has accepted the caller's history, and may be unable to name a later one.
                let named = self.filter.split('&').find_map(|part| value_of("history", part));
                self.history = named.map(str::to_owned);
            }
            self.offset = id.try_into().map_err(|error| invalid(&error))?;
        }
        self.history = history.or(self.history.take());
        Ok(Some(match message.event.as_str() {
            "batch" => Event::Batch { offset, term, records },
            "objects" => Event::Objects(records),
            "snapshot" => {
                self.is_partial = true;
                self.history = None;
                Event::Snapshot
            }
            "ready" => {
                self.is_partial = false;
                Event::Ready
            }
            _ => return Ok((self.offset != before).then_some(Event::Progress)),
        }))
    }
}

/// The value in a `part` of a query, if it has this `name`. Nodes accept a name in any case.
fn value_of<'a>(name: &str, part: &'a str) -> Option<&'a str> {
    part.split_once('=').filter(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value)
}

#[cfg(test)]
mod tests {
    use yakt_cluster::env::TokioEnv;

    use super::*;

    fn message(event: &str, id: Option<&str>, data: &str) -> Message {
        Message { event: event.to_owned(), id: id.map(str::to_owned), data: data.to_owned() }
    }

    #[test]
    fn the_callers_history_lasts_until_a_snapshot() {
        let client = Client::new(TokioEnv, ["a:1"]);
        let mut watch = client.watch(RecordOffset::ZERO, "Since=17.5&History=2a");
        watch.take(&message("progress", Some("9"), r#"{"history":null}"#)).unwrap();
        assert_eq!(watch.query(), "history=2a");
        watch.take(&message("snapshot", Some("0"), "{}")).unwrap();
        assert_eq!((&*watch.query(), watch.history()), ("", None));
    }

    #[test]
    fn a_watch_continues_after_the_last_complete_event() {
        let client = Client::new(TokioEnv, ["a:1"]);
        let mut watch = client.watch(RecordOffset::ZERO, "since=17.5&kinds=TopicRecord");
        assert_eq!(watch.query(), "since=17.5&kinds=TopicRecord");
        let batch = message("batch", Some("8"), r#"{"offset":7,"term":2,"history":"2a"}"#);
        let Ok(Some(Event::Batch { records, .. })) = watch.take(&batch) else { panic!() };
        assert_eq!((records.len(), watch.offset().get(), watch.history()), (0, 8, Some("2a")));
        assert_eq!(watch.query(), "kinds=TopicRecord&history=2a");
        // The node gave up in the middle of a large batch.
        let cut = message("incomplete", None, r#"{"offset":8,"records":[{"#);
        assert_eq!(watch.take(&cut).unwrap(), None);
        watch.take(&message("batch", Some("9"), "[")).unwrap_err();
        assert_eq!(watch.offset().get(), 8);
        let progress = message("progress", Some("9"), r#"{"history":"2b"}"#);
        assert_eq!(watch.take(&progress).unwrap(), Some(Event::Progress));
        assert_eq!(watch.take(&progress).unwrap(), None, "nothing has changed");
        assert_eq!((watch.offset().get(), watch.history()), (9, Some("2b")));
    }
}
