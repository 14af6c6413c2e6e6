//! Opens a stream of an [`App`](crate::app::App) at some node, and reads its messages.

use std::time::Duration;

use http_body_util::BodyExt;
use hyper::Request;
use hyper::body::{Bytes, Incoming};

use super::events::{Buffer, Message};
use super::pool::Asked;
use super::{ANSWER_LIMIT, ClientError, RETRY_PAUSE, Remote};
use crate::app::protocol::PROOF_PAUSE;
use crate::env::{Env, rt};

/// A node that sends nothing for this long is lost.
const SILENCE_MAX: Duration = PROOF_PAUSE.saturating_add(ANSWER_LIMIT);

/// A connection hands over the text that it has already within this time.
const BACKLOG_GAP: Duration = Duration::from_millis(1);

/// Longest time for which a backlog is read before its messages are used.
const BACKLOG_LIMIT: Duration = Duration::from_millis(100);

/// Makes the request for a stream.
type Opening<'a> = &'a (dyn Fn() -> Result<Request<Bytes>, ClientError> + Sync);

/// A stream that moves to another node when its node is lost.
pub(super) struct Channel<A, E: Env> {
    remote: Remote<A, E>,
    open: Option<Open>,
    has_asked: bool,
}

struct Open {
    asked: Asked,
    body: Incoming,
    buffer: Buffer,
}

impl<A, E: Env> Channel<A, E> {
    pub(super) const fn new(remote: Remote<A, E>) -> Self {
        Self { remote, open: None, has_asked: false }
    }

    /// Takes one step: opens the stream, or waits for text and passes its messages to `take`.
    pub(super) async fn advance(
        &mut self,
        request: Opening<'_>,
        take: &mut (dyn FnMut(Message) + Send),
    ) -> Result<(), ClientError> {
        let Some(open) = &mut self.open else {
            if std::mem::replace(&mut self.has_asked, true) {
                rt::sleep::<E>(RETRY_PAUSE).await;
            }
            self.open = Some(connect(&self.remote, request).await?);
            return Ok(());
        };
        if self.remote.unless_silent(open.receive::<E>(take)).await == Some(true) {
            self.remote.learn_members(rt::now::<E>() + ANSWER_LIMIT).await;
        } else {
            self.remote.leave(open.asked);
            self.open = None;
        }
        Ok(())
    }
}

async fn connect<A, E: Env>(
    remote: &Remote<A, E>,
    request: Opening<'_>,
) -> Result<Open, ClientError> {
    let deadline = rt::now::<E>() + remote.options.limit;
    let mut untrusted = 0;
    loop {
        let request = request()?;
        let left = deadline - rt::now::<E>().min(deadline);
        let (asked, mut connection) = remote.connection(left.min(ANSWER_LIMIT));
        let opening = async {
            remote.check_cluster(&mut connection).await?;
            connection.events(request).await
        };
        let error = match opening.await {
            Err(error) if error.is_transient() => error,
            // During an upgrade, another node may have the route already.
            Err(error) if error.code() == Some("unknown_endpoint") => {
                remote.leave(asked);
                return Err(error);
            }
            body => return Ok(Open { asked, body: body?, buffer: Buffer::default() }),
        };
        if error.code().is_some() {
            remote.learn_members(deadline).await;
        }
        remote.leave(asked);
        untrusted = if matches!(error, ClientError::Untrusted(_)) { untrusted + 1 } else { 0 };
        if untrusted >= remote.pool.addrs().len() {
            return Err(error);
        }
        rt::sleep::<E>(RETRY_PAUSE).await;
        if rt::now::<E>() + RETRY_PAUSE >= deadline {
            return Err(ClientError::NoAnswer(error.into_reason()));
        }
    }
}

impl Open {
    /// Waits for text, and reads all that has arrived, so that a slow caller can skip old answers.
    /// Returns false if the node is lost.
    async fn receive<E: Env>(&mut self, take: &mut (dyn FnMut(Message) + Send)) -> bool {
        let mut begun = None;
        loop {
            let limit = if begun.is_some() { BACKLOG_GAP } else { SILENCE_MAX };
            let Some(frame) = rt::timeout::<E, _>(limit, self.body.frame()).await else {
                return begun.is_some();
            };
            let Some(Ok(frame)) = frame else { return false };
            self.buffer.push(frame.data_ref().map_or(&[], |piece| piece));
            while let Some(message) = self.buffer.next_message() {
                take(message);
            }
            let now = rt::now::<E>();
            if now - *begun.get_or_insert(now) > BACKLOG_LIMIT {
                return true;
            }
        }
    }
}
