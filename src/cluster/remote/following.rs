//! The answers to one query, as they change.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::stream::{self, BoxStream, Stream, StreamExt};
use hyper::body::Bytes;

use super::calls::build;
use super::events::Message;
use super::service::{post, query_json, read_exact};
use super::streams::Channel;
use super::{ClientError, Remote};
use crate::app::protocol::{ANSWER_EVENT, FOLLOW};
use crate::app::{App, exact};
use crate::env::Env;

/// The answers to one query: see [`Remote::follow`]. It is also a [`Stream`] that never ends.
#[must_use = "it does nothing until `next` is called"]
pub struct Following<A: App>(BoxStream<'static, Result<A::Answer, ClientError>>);

struct Follower<A, E: Env> {
    channel: Channel<A, E>,
    query: Result<Bytes, ClientError>,
    /// The last answer, as this program writes it. Nodes of two versions may write it differently.
    last: Option<Bytes>,
}

impl<A: App, E: Env> Remote<A, E> {
    /// Follows the answer to `query`. The first answer is as recent as a linearizable read. Each
    /// later one differs from the last, and comes from a later state, also after a change of nodes.
    /// An answer that holds only briefly may be skipped.
    pub fn follow(&self, query: &A::Query) -> Following<A> {
        let follower = Follower {
            channel: Channel::new(self.clone()),
            query: query_json::<A>(query),
            last: None,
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
            let mut newest = None;
            let mut take = |message: Message| {
                if message.event == ANSWER_EVENT {
                    newest = Some(message.data);
                }
            };
            self.channel.advance(&|| build(post(FOLLOW), self.query.clone()?), &mut take).await?;
            let Some(newest) = newest else { continue };
            let answer = read_exact(newest.as_bytes())?;
            let written = Some(exact::write(&answer, true).map_err(ClientError::Invalid)?.into());
            if self.last != written {
                self.last = written;
                return Ok(answer);
            }
        }
    }
}
