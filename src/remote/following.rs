//! The answers to one query, as they change.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::stream::{self, BoxStream, Stream, StreamExt};
use http_body_util::BodyExt;
use hyper::Request;
use hyper::body::{Bytes, Incoming};

use super::calls::{build, from_json, to_json};
use super::events::Buffer;
use super::pool::Asked;
use super::{ANSWER_LIMIT, ClientError, RETRY_PAUSE, Remote};
use crate::app::App;
use crate::app::protocol::{ANSWER_EVENT, FOLLOW, PROOF_PAUSE};
use crate::env::{Env, rt};

/// A node that sends nothing for this long is lost.
const SILENCE_MAX: Duration = PROOF_PAUSE.saturating_add(ANSWER_LIMIT);

/// The answers to one query: see [`Remote::follow`]. It is also a [`Stream`] that never ends.
#[must_use = "it does nothing until `next` is called"]
pub struct Following<A: App>(BoxStream<'static, Result<A::Answer, ClientError>>);

struct Follower<A, E: Env> {
    remote: Remote<A, E>,
    query: Result<Bytes, ClientError>,
    /// The last answer, as this program writes it. Nodes of two versions may write it differently.
    last: Option<Bytes>,
    open: Option<Open>,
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
        let follower =
            Follower { remote: self.clone(), query: to_json(query), last: None, open: None };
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
                self.open = Some(self.connect().await?);
                continue;
            };
            if let Some(message) = open.buffer.next() {
                if message.event != ANSWER_EVENT {
                    continue;
                }
                let answer = from_json(message.data.as_bytes())?;
                let written = Some(to_json(&answer)?);
                if self.last != written {
                    self.last = written;
                    return Ok(answer);
                }
            } else if let Some(Some(Ok(frame))) =
                rt::timeout::<E, _>(SILENCE_MAX, open.body.frame()).await
            {
                open.buffer.push(frame.data_ref().map_or(&[], |piece| piece));
                self.remote.learn_members(rt::now::<E>() + ANSWER_LIMIT).await;
            } else {
                self.remote.leave(open.asked);
                self.open = None;
                rt::sleep::<E>(RETRY_PAUSE).await;
            }
        }
    }

    async fn connect(&self) -> Result<Open, ClientError> {
        let deadline = rt::now::<E>() + self.remote.options.limit;
        loop {
            let request = build(Request::post(FOLLOW), self.query.clone()?)?;
            let left = deadline - rt::now::<E>().min(deadline);
            let (asked, connection) = self.remote.connection(left.min(ANSWER_LIMIT));
            let error = match connection.events(request).await {
                Err(error) if error.is_transient() => error,
                body => return Ok(Open { asked, body: body?, buffer: Buffer::default() }),
            };
            if error.code().is_some() {
                self.remote.learn_members(deadline).await;
            }
            self.remote.leave(asked);
            rt::sleep::<E>(RETRY_PAUSE).await;
            if rt::now::<E>() + RETRY_PAUSE >= deadline {
                return Err(ClientError::NoAnswer(error.into_reason()));
            }
        }
    }
}
