//! The events of a service, each once and in order.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::stream::{self, BoxStream, Stream, StreamExt};
use hyper::Request;
use hyper::body::Bytes;

use super::calls::build;
use super::events::Message;
use super::service::read_exact;
use super::streams::Channel;
use super::{ClientError, Remote};
use crate::app::protocol::EVENTS;
use crate::app::{EventPosition, Events, exact};
use crate::env::Env;

type Delivered<A> = Result<(EventPosition, <A as Events>::Event), ClientError>;

/// The events of a service: see [`Remote::events`]. It is also a [`Stream`] that never ends.
#[must_use = "it does nothing until `next` is called"]
pub struct Subscription<A: Events>(BoxStream<'static, Delivered<A>>);

struct Subscriber<A, E: Env> {
    channel: Channel<A, E>,
    /// The position after the last message that was taken from `received`.
    after: Option<EventPosition>,
    received: VecDeque<Message>,
}

impl<A: Events, E: Env> Remote<A, E> {
    /// Streams the events after the position `after`, each once and in order, also after a change
    /// of nodes. With `None`, the stream begins at the first call of `next`.
    ///
    /// ```no_run
    /// # use yakt_cluster::yakt;
    /// use yakt::app::{EventPosition, Events};
    ///
    /// async fn print<A: Events<Event = String>>(remote: yakt::Remote<A>) {
    ///     let mut events = remote.events(Some(EventPosition::START));
    ///     while let Ok((position, event)) = events.next().await {
    ///         println!("{position} {event}");
    ///     }
    /// }
    /// ```
    pub fn events(&self, after: Option<EventPosition>) -> Subscription<A> {
        let subscriber =
            Subscriber { channel: Channel::new(self.clone()), after, received: VecDeque::new() };
        Subscription(Box::pin(stream::unfold(subscriber, |mut it| async {
            Some((it.next().await, it))
        })))
    }
}

impl<A: Events> Subscription<A> {
    /// Waits for the next event, and returns it with the position after it. A cancelled call loses
    /// no event.
    ///
    /// # Errors
    ///
    /// The codes `position_too_old` and `other_history` are final: read the state, and subscribe
    /// again. After [`ClientError::NoAnswer`], the next call tries again. No error skips an event.
    #[expect(clippy::missing_panics_doc, reason = "the stream never ends")]
    pub async fn next(&mut self) -> Result<(EventPosition, A::Event), ClientError> {
        self.0.next().await.expect("an endless stream")
    }
}

impl<A: Events> Stream for Subscription<A> {
    type Item = Result<(EventPosition, A::Event), ClientError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(context)
    }
}

impl<A: Events> std::fmt::Debug for Subscription<A> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Subscription")
    }
}

impl<A: Events, E: Env> Subscriber<A, E> {
    async fn next(&mut self) -> Delivered<A> {
        loop {
            let Some(Message { id, data, .. }) = self.received.front() else {
                self.receive().await?;
                continue;
            };
            let position =
                id.as_deref().unwrap_or_default().parse().map_err(ClientError::Invalid)?;
            let event = (!data.is_empty()).then(|| read_exact(data.as_bytes())).transpose()?;
            self.received.pop_front();
            self.after = Some(position);
            if let Some(event) = event {
                return Ok((position, event));
            }
        }
    }

    async fn receive(&mut self) -> Result<(), ClientError> {
        let path = self.after.map_or(EVENTS.to_owned(), |after| format!("{EVENTS}?after={after}"));
        let request = || build(Request::get(&path).header(exact::HEADER, "1"), Bytes::new());
        let mut take = |message: Message| {
            if message.id.is_some() {
                self.received.push_back(message);
            }
        };
        self.channel.advance(&request, &mut take).await
    }
}
