//! The client, with its connection pool and retry loop.

use std::sync::Arc;
use std::time::Duration;

use hyper::body::Bytes;
use hyper::http::request::Builder;
use hyper::{Method, Request, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;

use super::connection::{Connection, SendError};
use super::{ANSWER_LIMIT, CALL_LIMIT, ClientError, Credentials, RETRY_PAUSE};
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
    reads_stale: bool,
    only_validates: bool,
}

#[derive(Debug)]
struct Shared<E: Env> {
    /// The HTTP addresses of the nodes.
    addrs: Vec<String>,
    credentials: Credentials,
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

impl<E: Env> Shared<E> {
    fn new(addrs: Vec<String>, credentials: Credentials) -> Arc<Self> {
        let state = Mutex::new(PoolState { current: 0, idle: Vec::new() });
        Arc::new(Self { addrs, credentials, state, moved: watch::Sender::new(()) })
    }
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
        let shared = Shared::new(addrs, Credentials::default());
        Self {
            env,
            shared,
            limit: CALL_LIMIT,
            answer_limit: ANSWER_LIMIT,
            retries: true,
            reads_stale: false,
            only_validates: false,
        }
    }

    /// Signs in with `credentials`. The result shares no connections with earlier clones.
    #[must_use]
    pub fn with_credentials(self, credentials: Credentials) -> Self {
        Self { shared: Shared::new(self.shared.addrs.clone(), credentials), ..self }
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

    /// Reads the asked node's own copy of the metadata. This needs no leader, but may be out of date.
    #[must_use]
    pub fn with_stale_reads(self) -> Self {
        Self { reads_stale: true, ..self }
    }

    /// Only checks each change, and answers as if it had been made.
    #[must_use]
    pub fn validating_only(self) -> Self {
        Self { only_validates: true, ..self }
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
        mut request: Builder,
        body: Bytes,
    ) -> Result<T, ClientError> {
        if let Some(uri) = request.uri_ref() {
            let option = if request.method_ref() == Some(&Method::GET) {
                (self.reads_stale && !uri.path().starts_with("/cluster"))
                    .then_some("consistency=stale")
            } else {
                self.only_validates.then_some("validateOnly=true")
            };
            let mark = if uri.query().is_some() { '&' } else { '?' };
            if let Some(uri) = option.map(|option| format!("{uri}{mark}{option}")) {
                request = request.uri(uri);
            }
        }
        let answer = self.call(&build(request, body)?).await?;
        // An answer without a body reads as `()`.
        let answer = if answer.is_empty() { &b"null"[..] } else { &answer };
        serde_json::from_slice(answer).map_err(|error| ClientError::Invalid(error.to_string()))
    }

    /// Sends `request` until a node serves it, or until the call times out.
    async fn call(&self, request: &Request<Bytes>) -> Result<Bytes, ClientError> {
        let deadline = rt::now::<E>() + self.limit;
        let (mut reason, mut may_have_effect) = (String::new(), false);
        let mut untrusted = 0;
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
            untrusted = if matches!(error, ClientError::Untrusted(_)) { untrusted + 1 } else { 0 };
            if !self.retries || (untrusted == self.shared.addrs.len() && !may_have_effect) {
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
            if matches!(error, SendError::Untrusted(_)) {
                ClientError::Untrusted(reason)
            } else if is_change && error.may_have_arrived() {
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
            None => Connection::new(self.env.clone(), addr)
                .with_credentials(self.shared.credentials.clone()),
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
