//! Requests, and their retries.

use std::time::Duration;

use hyper::body::Bytes;
use hyper::http::request::Builder;
use hyper::{Method, Request, StatusCode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::connection::{Connection, SendError};
use super::{ClientError, RETRY_PAUSE, Remote};
use crate::env::{Env, rt};
use crate::machine::IDEMPOTENCY_RETENTION;

/// A change that may have taken effect is retried for at most this long. Later, the nodes could
/// have forgotten its key, and would apply it again.
const DOUBT_LIMIT: Duration = Duration::from_secs(IDEMPOTENCY_RETENTION.as_secs() / 2);

/// A node lists the members without asking the leader.
const INQUIRY_LIMIT: Duration = Duration::from_secs(1);

/// The effect of a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Read,
    /// A refusal may be the remembered answer to an earlier attempt.
    Change,
    /// Every refusal comes before the log, so it says nothing about earlier attempts.
    Command,
}

impl<A, E: Env> Remote<A, E> {
    /// Sends a GET request to a route of the service, and reads the answer as a `T`.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, ClientError> {
        self.ask(Request::get(path), Bytes::new()).await
    }

    /// Posts `body` to a route of the service, and reads the answer as a `T`. The request is retried, so
    /// the route must use its [idempotency key](crate::http::idempotency).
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
    pub(crate) async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
        key: Option<String>,
    ) -> Result<T, ClientError> {
        let request = Request::post(path);
        let request = match key {
            Some(key) => request.header("idempotency-key", key),
            None => request,
        };
        self.ask(request, to_json(body)?).await
    }

    /// Sends a request that is safe to retry, and reads the answer as a `T`.
    pub(crate) async fn ask<T: DeserializeOwned>(
        &self,
        mut request: Builder,
        body: Bytes,
    ) -> Result<T, ClientError> {
        let kind =
            if request.method_ref() == Some(&Method::GET) { Kind::Read } else { Kind::Change };
        if let Some(uri) = request.uri_ref() {
            let option = if kind == Kind::Read {
                (self.options.reads_stale && !uri.path().starts_with("/cluster"))
                    .then_some("consistency=stale")
            } else {
                self.options.only_validates.then_some("validateOnly=true")
            };
            let mark = if uri.query().is_some() { '&' } else { '?' };
            if let Some(uri) = option.map(|option| format!("{uri}{mark}{option}")) {
                request = request.uri(uri);
            }
        }
        from_json(&self.call(&build(request, body)?, kind).await?)
    }

    /// Sends `request` until a node serves it, or until the call times out.
    pub(super) async fn call(
        &self,
        request: &Request<Bytes>,
        kind: Kind,
    ) -> Result<Bytes, ClientError> {
        let mut deadline = rt::now::<E>() + self.options.limit;
        let (mut reason, mut may_have_effect) = (String::new(), false);
        let mut untrusted = 0;
        loop {
            let left = deadline - rt::now::<E>().min(deadline);
            let (asked, connection) = self.connection(left.min(self.options.answer_limit));
            let answer = self.attempt(connection, request, kind).await;
            // Even a node without a leader knows other nodes to ask.
            if matches!(answer, Ok(_) | Err(ClientError::Refused { status: 503, .. })) {
                self.learn_members(deadline).await;
            }
            let error = match answer {
                Err(error) if error.is_transient() => error,
                Err(error) if kind == Kind::Command && may_have_effect => {
                    return Err(ClientError::Unknown(format!("a retry failed: {error}")));
                }
                end => return end,
            };
            // Switch nodes even after the last attempt. Otherwise, the next call would ask the same
            // node.
            self.leave(asked);
            untrusted = if matches!(error, ClientError::Untrusted(_)) { untrusted + 1 } else { 0 };
            if !self.options.retries || (untrusted >= self.pool.addrs().len() && !may_have_effect) {
                return Err(error);
            }
            if matches!(error, ClientError::Unknown(_)) {
                may_have_effect = true;
                deadline = deadline.min(rt::now::<E>() + DOUBT_LIMIT);
            }
            // If the call's deadline shortened this attempt, keep the earlier error, which is more
            // informative.
            if reason.is_empty() || left >= self.options.answer_limit {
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

    /// Asks the current node for the addresses of the members, if that is due.
    pub(super) async fn learn_members(&self, deadline: rt::Instant<E>) {
        #[derive(Deserialize)]
        struct Members {
            nodes: Vec<Member>,
        }
        #[derive(Deserialize)]
        struct Member {
            http: String,
        }
        if !self.pool.begins_inquiry() {
            return;
        }
        let left = deadline - rt::now::<E>().min(deadline);
        let (_, connection) = self.connection(INQUIRY_LIMIT.min(left));
        let asking = async {
            let request = build(Request::get("/cluster"), Bytes::new())?;
            from_json(&self.attempt(connection, &request, Kind::Read).await?)
        };
        match Box::pin(asking).await {
            // A node that has not joined yet knows no members.
            Ok(Members { nodes }) if nodes.is_empty() => {}
            Ok(Members { nodes }) => self.pool.learn(nodes.into_iter().map(|node| node.http)),
            Err(error) => tracing::debug!(%error, "cannot ask for the members"),
        }
    }

    /// Sends `request` over `connection` once.
    async fn attempt(
        &self,
        mut connection: Connection<E>,
        request: &Request<Bytes>,
        kind: Kind,
    ) -> Result<Bytes, ClientError> {
        let is_change = kind != Kind::Read;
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
        self.pool.keep(connection);
        let status = answer.status();
        if status.is_success() {
            return Ok(answer.into_body());
        }
        let error = ClientError::of_answer(status.as_u16(), answer.body());
        // A proxy may fail after it has passed the request on.
        let is_of_proxy = matches!(error, ClientError::NoAnswer(_));
        if is_change && (is_of_proxy || status == StatusCode::GATEWAY_TIMEOUT) {
            return Err(ClientError::Unknown(error.into_reason()));
        }
        Err(error)
    }
}

/// A request with this body.
pub(crate) fn build(request: Builder, body: Bytes) -> Result<Request<Bytes>, ClientError> {
    request.body(body).map_err(|error| ClientError::InvalidRequest(error.to_string()))
}

pub(super) fn to_json(body: &impl Serialize) -> Result<Bytes, ClientError> {
    let body = serde_json::to_vec(body);
    body.map(Bytes::from).map_err(|error| ClientError::InvalidRequest(error.to_string()))
}

/// An answer without a body reads as `()`.
pub(super) fn from_json<T: DeserializeOwned>(answer: &[u8]) -> Result<T, ClientError> {
    let answer = if answer.is_empty() { b"null" } else { answer };
    serde_json::from_slice(answer).map_err(|error| ClientError::Invalid(error.to_string()))
}
