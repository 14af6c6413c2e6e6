//! The answers to one query, as they change.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::stream::{self, BoxStream, Stream, StreamExt};
use http_body_util::BodyExt;
use hyper::body::{Bytes, Incoming};

use super::calls::build;
use super::events::Buffer;
use super::pool::Asked;
use super::service::{post, query_json, read_exact};
use super::{ANSWER_LIMIT, ClientError, RETRY_PAUSE, Remote};
use crate::app::protocol::{ANSWER_EVENT, FOLLOW, PROOF_PAUSE};
use crate::app::{App, exact};
use crate::env::{Env, rt};

/// A node that sends nothing for this long is lost.
const SILENCE_MAX: Duration = PROOF_PAUSE.saturating_add(ANSWER_LIMIT);

/// A connection hands over the text that it has already within this time.
const BACKLOG_GAP: Duration = Duration::from_millis(1);

/// Longest time for which a backlog is read before its newest answer is returned.
const BACKLOG_LIMIT: Duration = Duration::from_millis(100);

/// The answers to one query: see [`Remote::follow`]. It is also a [`Stream`] that never ends.
#[must_use = "it does nothing until `next` is called"]
pub struct Following<A: App>(BoxStream<'static, Result<A::Answer, ClientError>>);

struct Follower<A, E: Env> {
    remote: Remote<A, E>,
    query: Result<Bytes, ClientError>,
    /// The last answer, as this program writes it. Nodes of two versions may write it differently.
    last: Option<Bytes>,
    open: Option<Open>,
    has_asked: bool,
}

struct Open {
    asked: Asked,
    body: Incoming,
    buffer: Buffer,
}

impl<A: App, E: Env> Remote<A, E> {
    /// Follows the answer to `query`. The first answer is as recent as a linearizable read. Each
    /// later one differs from the last, and comes from a later state, also after a change of nodes.
    /// An answer that holds only briefly may be skipped.
    pub fn follow(&self, query: &A::Query) -> Following<A> {
        let follower = Follower {
            remote: self.clone(),
            query: query_json::<A>(query),
            last: None,
            open: None,
            has_asked: false,
        };
        Following(Box::pin(stream::unfold(follower, |mut it| async {
            Some((it.next().await, it))
        })))
    }
}

impl<A: App> Following<A> {
    /// Waits for the next answer, as long as that takes. A cancelled call loses no answer.
    ///
    /// # Errors
    ///
    /// When a node refuses the query, or no node serves it within the
    /// [limit](Remote::with_limit). The next call tries again.
    #[expect(clippy::missing_panics_doc, reason = "the stream never ends")]
    pub async fn next(&mut self) -> Result<A::Answer, ClientError> {
        self.0.next().await.expect("an endless stream")
    }
}

impl<A: App> Stream for Following<A> {
    type Item = Result<A::Answer, ClientError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(context)
    }
}

impl<A: App> std::fmt::Debug for Following<A> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Following")
    }
}

impl<A: App, E: Env> Follower<A, E> {
    async fn next(&mut self) -> Result<A::Answer, ClientError> {
        loop {
            let Some(open) = &mut self.open else {
                if std::mem::replace(&mut self.has_asked, true) {
                    rt::sleep::<E>(RETRY_PAUSE).await;
                }
                self.open = Some(self.connect().await?);
                continue;
            };
            let mut newest = None;
            if self.remote.unless_silent(open.receive::<E>(&mut newest)).await == Some(true) {
                self.remote.learn_members(rt::now::<E>() + ANSWER_LIMIT).await;
            } else {
                self.remote.leave(open.asked);
                self.open = None;
            }
            let Some(newest) = newest else { continue };
            let answer = read_exact(newest.as_bytes())?;
            let written = Some(exact::write(&answer, true).map_err(ClientError::Invalid)?.into());
            if self.last != written {
                self.last = written;
                return Ok(answer);
            }
        }
    }

    async fn connect(&self) -> Result<Open, ClientError> {
        let deadline = rt::now::<E>() + self.remote.options.limit;
        let mut untrusted = 0;
        loop {
            let request = build(post(FOLLOW), self.query.clone()?)?;
            let left = deadline - rt::now::<E>().min(deadline);
            let (asked, mut connection) = self.remote.connection(left.min(ANSWER_LIMIT));
            let opening = async {
                self.remote.check_cluster(&mut connection).await?;
                connection.events(request).await
            };
            let error = match opening.await {
                Err(error) if error.is_transient() => error,
                body => return Ok(Open { asked, body: body?, buffer: Buffer::default() }),
            };
            if error.code().is_some() {
                self.remote.learn_members(deadline).await;
            }
            self.remote.leave(asked);
            untrusted = if matches!(error, ClientError::Untrusted(_)) { untrusted + 1 } else { 0 };
            if untrusted >= self.remote.pool.addrs().len() {
                return Err(error);
            }
            rt::sleep::<E>(RETRY_PAUSE).await;
            if rt::now::<E>() + RETRY_PAUSE >= deadline {
                return Err(ClientError::NoAnswer(error.into_reason()));
            }
        }
    }
}

impl Open {
    /// Waits for text, and reads all that has arrived, so that a slow caller skips old answers.
    /// Returns false if the node is lost.
    async fn receive<E: Env>(&mut self, newest: &mut Option<String>) -> bool {
        let mut begun = None;
        loop {
            let limit = if begun.is_some() { BACKLOG_GAP } else { SILENCE_MAX };
            let Some(frame) = rt::timeout::<E, _>(limit, self.body.frame()).await else {
                return begun.is_some();
            };
            let Some(Ok(frame)) = frame else { return false };
            self.buffer.push(frame.data_ref().map_or(&[], |piece| piece));
            while let Some(message) = self.buffer.next() {
                if message.event == ANSWER_EVENT {
                    *newest = Some(message.data);
                }
            }
            let now = rt::now::<E>();
            if now - *begun.get_or_insert(now) > BACKLOG_LIMIT {
                return true;
            }
        }
    }
}
