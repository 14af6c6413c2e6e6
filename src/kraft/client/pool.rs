//! The client, with its connection pool and retry loop.

use std::sync::Arc;
use std::time::Duration;

use hyper::body::Bytes;
use hyper::http::request::Builder;
use hyper::{Method, Request, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;

use super::connection::Connection;
use super::{ANSWER_LIMIT, CALL_LIMIT, ClientError, RETRY_PAUSE};
use crate::env::{Env, rt};
use crate::probe::buggify;
use crate::sync::Mutex;

/// Largest number of idle connections that a client keeps open.
const IDLE_MAX: usize = 64;

/// A client of one cluster. Clones share their connections.
///
/// See the [module documentation](super).
#[derive(Clone, Debug)]
pub struct Client<E: Env> {
    env: E,
    shared: Arc<Shared<E>>,
    limit: Duration,
    answer_limit: Duration,
    retries: bool,
}

#[derive(Debug)]
struct Shared<E: Env> {
    /// The HTTP addresses of the nodes.
    addrs: Vec<String>,
    state: Mutex<PoolState<E>>,
    /// Notified when the client chooses another address.
    moved: watch::Sender<()>,
}

/// The index of the address that a request went to.
#[derive(Clone, Copy, Debug)]
pub(super) struct Asked(usize);

#[derive(Debug)]
struct PoolState<E: Env> {
    /// The index of the address to ask.
    current: usize,
    idle: Vec<Connection<E>>,
}

impl<E: Env> Client<E> {
    /// A client that asks the nodes at `addrs`, each a `HOST:PORT` of a node's HTTP API. It begins
    /// with the first one.
    ///
    /// # Panics
    ///
    /// When `addrs` is empty.
    pub fn new(env: E, addrs: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let addrs: Vec<_> = addrs.into_iter().map(Into::into).collect();
        assert!(!addrs.is_empty(), "a client needs the address of a node");
        let state = Mutex::new(PoolState { current: 0, idle: Vec::new() });
        let shared = Arc::new(Shared { addrs, state, moved: watch::Sender::new(()) });
        Self { env, shared, limit: CALL_LIMIT, answer_limit: ANSWER_LIMIT, retries: true }
    }

    /// Sets the timeout of each call, including its retries. The default is [`CALL_LIMIT`].
    #[must_use]
    pub fn with_limit(self, limit: Duration) -> Self {
        Self { limit, ..self }
    }

    /// Disables retries. Each request is sent once, and the first error ends the call.
    #[must_use]
    pub fn without_retries(self) -> Self {
        Self { retries: false, ..self }
    }

    /// Sets how long to wait for one node before trying the next. `limit` is capped at the default.
    #[must_use]
    pub(super) fn with_answer_limit(self, limit: Duration) -> Self {
        Self { answer_limit: limit.min(ANSWER_LIMIT), ..self }
    }

    /// Sends a GET request, and reads the answer as a `T`.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, ClientError> {
        self.ask(Request::get(path), Bytes::new()).await
    }

    /// Sends a change with a new idempotency key, and reads the answer as a `T`.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn change<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, ClientError> {
        let key = Some(rt::random_uuid::<E>().to_string());
        self.post(path, body, key).await
    }

    /// Sends a POST request. Without a `key`, the request must be safe to retry.
    pub(super) async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
        key: Option<String>,
    ) -> Result<T, ClientError> {
        let body = serde_json::to_vec(body);
        let body = body.map_err(|error| ClientError::InvalidRequest(error.to_string()))?;
        let request = Request::post(path);
        let request = match key {
            Some(key) => request.header("idempotency-key", key),
            None => request,
        };
        self.ask(request, body.into()).await
    }

    /// Sends a request that is safe to retry, and reads the answer as a `T`.
    pub(super) async fn ask<T: DeserializeOwned>(
        &self,
        request: Builder,
        body: Bytes,
    ) -> Result<T, ClientError> {
        let answer = self.call(&build(request, body)?).await?;
        serde_json::from_slice(&answer).map_err(|error| ClientError::Invalid(error.to_string()))
    }

    /// Sends `request` until a node serves it, or until the call times out.
    async fn call(&self, request: &Request<Bytes>) -> Result<Bytes, ClientError> {
        let deadline = rt::now::<E>() + self.limit;
        let (mut reason, mut may_have_effect) = (String::new(), false);
        loop {
            let left = deadline - rt::now::<E>().min(deadline);
            let (asked, connection) = self.connection(left.min(self.answer_limit));
            let error = match self.attempt(connection, request).await {
                Err(error) if error.is_transient() => error,
                end => return end,
            };
            // Switch nodes even after the last attempt. Otherwise, the next call would ask the same
            // node.
            self.leave(asked);
            if !self.retries {
                return Err(error);
            }
            may_have_effect |= matches!(error, ClientError::Unknown(_));
            // If the call's deadline shortened this attempt, keep the earlier error, which is more
            // informative.
            if reason.is_empty() || left >= self.answer_limit {
                reason = error.into_reason();
            }
            if rt::now::<E>() + RETRY_PAUSE >= deadline {
                return Err(if may_have_effect {
                    ClientError::Unknown(reason)
                } else {
                    ClientError::NoAnswer(reason)
                });
            }
            rt::sleep::<E>(RETRY_PAUSE).await;
        }
    }

    /// Sends `request` over `connection` once.
    async fn attempt(
        &self,
        mut connection: Connection<E>,
        request: &Request<Bytes>,
    ) -> Result<Bytes, ClientError> {
        let is_change = request.method() != Method::GET;
        let answer = connection.send(request.clone()).await.map_err(|error| {
            let reason = format!("{}: {error}", connection.addr());
            if is_change && error.may_have_arrived() {
                ClientError::Unknown(reason)
            } else {
                ClientError::NoAnswer(reason)
            }
        })?;
        let mut state = self.shared.state.lock();
        if state.idle.len() < IDLE_MAX && !buggify!("a client closes an idle connection") {
            state.idle.push(connection);
        }
        drop(state);
        let status = answer.status();
        if status.is_success() {
            return Ok(answer.into_body());
        }
        let error = ClientError::of_answer(status.as_u16(), answer.body());
        if is_change && status == StatusCode::GATEWAY_TIMEOUT {
            return Err(ClientError::Unknown(error.to_string()));
        }
        Err(error)
    }

    /// Returns a connection to the current node, with `limit` as its request timeout. Reuses an
    /// idle connection if possible. Also returns the node, for [`leave`](Self::leave).
    pub(super) fn connection(&self, limit: Duration) -> (Asked, Connection<E>) {
        let mut state = self.shared.state.lock();
        let asked = Asked(state.current);
        let addr = &self.shared.addrs[state.current];
        state.idle.retain(Connection::is_open);
        let connection = match state.idle.iter().position(|idle| idle.addr() == addr) {
            Some(place) => state.idle.swap_remove(place),
            None => Connection::new(self.env.clone(), addr),
        };
        (asked, connection.with_limit(limit))
    }

    /// Switches to the next address after a request to the node `failed` went unserved. Does
    /// nothing if the client has already switched, so concurrent failures cause only one switch.
    pub(super) fn leave(&self, failed: Asked) {
        let mut state = self.shared.state.lock();
        if state.current != failed.0 {
            return;
        }
        state.current = (state.current + 1) % self.shared.addrs.len();
        drop(state);
        self.shared.moved.send_replace(());
    }

    /// Notified when the client chooses another address.
    pub(super) fn moves(&self) -> watch::Receiver<()> {
        self.shared.moved.subscribe()
    }
}

/// A request with this body.
pub(super) fn build(request: Builder, body: Bytes) -> Result<Request<Bytes>, ClientError> {
    request.body(body).map_err(|error| ClientError::InvalidRequest(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::TokioEnv;

    #[test]
    fn requests_that_fail_together_move_the_client_once() {
        let client = Client::new(TokioEnv, ["a:1", "b:1"]);
        let ask = || client.connection(ANSWER_LIMIT);
        let ((first, _), (second, _)) = (ask(), ask());
        client.leave(first);
        client.leave(second);
        let (third, connection) = ask();
        assert_eq!(connection.addr(), "b:1");
        client.leave(third);
        assert_eq!(ask().1.addr(), "a:1");
    }
}
