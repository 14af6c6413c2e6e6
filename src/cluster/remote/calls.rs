//! Requests, and their retries.

use std::time::Duration;

use hyper::body::Bytes;
use hyper::http::request::Builder;
use hyper::{Method, Request, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use yakt_base::machine::IDEMPOTENCY_RETENTION;

use super::connection::Connection;
use super::{ClientError, RETRY_PAUSE, Remote};
use crate::env::{Env, rt};
use crate::http::idempotency::{IDEMPOTENCY_KEY, RETRY_AGE};
use crate::http::operation::{Call, Input, NoBody, Output};

/// A change that may have taken effect is retried for at most this long. Later, the nodes could
/// have forgotten its key, and would apply it again.
const DOUBT_LIMIT: Duration = Duration::from_secs(IDEMPOTENCY_RETENTION.as_secs() / 2);

/// The effect of a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Read,
    /// A refusal may be the remembered answer to an earlier attempt.
    Change,
    /// A refusal may come before the log, so it says nothing about earlier attempts.
    Command,
}

impl<A, E: Env> Remote<A, E> {
    /// Sends a GET request to a route of the service, and reads the answer as a `T`.
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, ClientError> {
        self.ask(Request::get(path), Bytes::new()).await
    }

    /// Posts `body` to a route of the service, and reads the answer as a `T`. The request is retried, so
    /// the route must use its [idempotency key](crate::http::idempotency).
    pub async fn change<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, ClientError> {
        let head = Self::keyed(Request::post(path));
        from_json(&self.call(&build(head, to_json(body)?)?, Kind::Command).await?)
    }

    /// Sends a POST request with a new idempotency key.
    #[doc(hidden)]
    pub async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, ClientError> {
        self.ask(Self::keyed(Request::post(path)), to_json(body)?).await
    }

    /// Calls an operation that needs no body.
    #[doc(hidden)]
    pub async fn request<I: Input<Body = NoBody>, O: Output<Value: DeserializeOwned>>(
        &self,
        call: impl Into<Call<I, O>>,
    ) -> Result<O::Value, ClientError> {
        self.request_with(call, &NoBody {}).await
    }

    /// Calls an operation.
    #[doc(hidden)]
    pub async fn request_with<I: Input<Body: Serialize>, O: Output<Value: DeserializeOwned>>(
        &self,
        call: impl Into<Call<I, O>>,
        body: &I::Body,
    ) -> Result<O::Value, ClientError> {
        let call = call.into();
        let head = Request::builder().method(call.operation.method).uri(call.to_string());
        let head = if call.operation.is_keyed { Self::keyed(head) } else { head };
        let has_body = call.operation.method == Method::POST;
        self.ask(head, if has_body { to_json(body)? } else { Bytes::new() }).await
    }

    fn keyed(head: Builder) -> Builder {
        head.header(IDEMPOTENCY_KEY, rt::random_uuid::<E>().to_string())
    }

    /// Sends a request that is safe to retry, and reads the answer as a `T`.
    async fn ask<T: DeserializeOwned>(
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
        let mut reason = String::new();
        // The start of the first attempt that may have had an effect.
        let mut doubted: Option<rt::Instant<E>> = None;
        let mut untrusted = 0;
        loop {
            let (mut request, begun) = (request.clone(), rt::now::<E>());
            let left = deadline - begun.min(deadline);
            if let Some(since) = doubted {
                request.headers_mut().insert(RETRY_AGE, ((begun - since).as_secs() + 1).into());
            }
            let (asked, connection) = self.connection(left.min(self.options.answer_limit));
            let answer = self.attempt(connection, request, kind).await;
            // Even a node without a leader knows other nodes to ask.
            if matches!(answer, Ok(_) | Err(ClientError::Refused { status: 503, .. })) {
                self.learn_members(deadline).await;
            }
            let error = match answer {
                Err(error) if error.is_transient() => error,
                Err(error) if kind == Kind::Command && doubted.is_some() => {
                    return Err(ClientError::Unknown(format!("a retry failed: {error}")));
                }
                end => return end,
            };
            // Switch nodes even after the last attempt. Otherwise, the next call would ask the same
            // node.
            self.leave(asked);
            untrusted = if matches!(error, ClientError::Untrusted(_)) { untrusted + 1 } else { 0 };
            if !self.options.retries || (untrusted >= self.pool.addrs().len() && doubted.is_none())
            {
                return Err(error);
            }
            if matches!(error, ClientError::Unknown(_)) {
                deadline = deadline.min(*doubted.get_or_insert(begun) + DOUBT_LIMIT);
            }
            // If the call's deadline shortened this attempt, keep the earlier error, which is more
            // informative.
            if reason.is_empty() || left >= self.options.answer_limit {
                reason = error.into_reason();
            }
            if rt::now::<E>() + RETRY_PAUSE >= deadline {
                return Err(if doubted.is_some() {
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
        request: Request<Bytes>,
        kind: Kind,
    ) -> Result<Bytes, ClientError> {
        let (is_change, is_new) = (kind != Kind::Read, !connection.is_open());
        self.check_cluster(&mut connection).await?;
        let answer = connection.send(request).await;
        let answer = answer.map_err(|error| error.of_request(connection.addr(), is_change))?;
        let status = answer.status();
        let error =
            (!status.is_success()).then(|| ClientError::of_answer(status.as_u16(), answer.body()));
        // A new connection presents the certificate that the client has now.
        let is_outdated = |it: &&ClientError| !is_new && it.code() == Some("invalid_certificate");
        if let Some(error) = error.as_ref().filter(is_outdated) {
            return Err(ClientError::NoAnswer(error.to_string()));
        }
        self.pool.keep(connection);
        if is_new {
            self.pool.reconnected.send_replace(());
        }
        let Some(error) = error else { return Ok(answer.into_body()) };
        // A proxy may fail after it has passed the request on.
        let is_of_proxy = matches!(error, ClientError::NoAnswer(_));
        if is_change && (is_of_proxy || status == StatusCode::GATEWAY_TIMEOUT) {
            return Err(ClientError::Unknown(error.into_reason()));
        }
        Err(error)
    }
}

/// A request with this body.
pub fn build(request: Builder, body: Bytes) -> Result<Request<Bytes>, ClientError> {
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
