//! Extractors for the header `Idempotency-Key`, which makes a retry safe
//! (draft-ietf-httpapi-idempotency-key-header).
//!
//! Pass the key to [`Node::propose`]. A key is bound to the request's path and JSON body, but not
//! to its method or query. A request that reuses a key with another path or body gets 409. An
//! illegal or repeated header gets 400.
//!
//! The key also carries the header `yakt-retry-age`. With it, the node refuses a retry whose first
//! attempt it may have forgotten.

use std::time::Duration;

use axum::extract::{FromRequest, FromRequestParts, Request};
use axum::http::HeaderValue;
use axum::http::request::Parts;
use serde::de::DeserializeOwned;
use serde_json::Value;
use sha2::{Digest, Sha256};
use xxhash_rust::xxh3::xxh3_64;
use yakt_base::machine::{IDEMPOTENCY_KEY_BYTES_MAX, IdempotencyKey, Machine};
use yakt_base::quote::quoted;

use super::access::Principal;
use super::body::{parse_and_warn, read_json};
use super::code::Code;
use super::fields::{Reading, names_of};
use super::problem::Problem;
use super::warning::warn_of_ignored;
use crate::env::Env;
use crate::node::Node;

pub(crate) const IDEMPOTENCY_KEY: &str = "idempotency-key";

/// In a retry: the seconds since the first attempt that may have had an effect.
pub(crate) const RETRY_AGE: &str = "yakt-retry-age";

/// A request whose body is JSON, and its idempotency key. The router's state must be the node.
///
/// ```
/// # use yakt_cluster::yakt;
/// # use axum::{Json, extract::State};
/// # use yakt::{env::Env, http::Problem, machine::Machine, node::{Node, REQUEST_DEADLINE}};
/// use yakt::http::idempotency::Keyed;
///
/// async fn change<E: Env, M: Machine>(
///     State(node): State<Node<E, M>>,
///     Keyed { request, idempotency }: Keyed<M::Command>,
/// ) -> Result<Json<M::Output>, Problem> {
///     Ok(Json(node.propose(&request, idempotency, REQUEST_DEADLINE).await?))
/// }
/// ```
#[derive(Debug)]
pub struct Keyed<T> {
    /// The body.
    pub request: T,
    /// The idempotency key, if the request has one.
    pub idempotency: Option<IdempotencyKey>,
}

impl<T> Keyed<T> {
    /// Gives `caller` its own keys. Two callers with one key and one body then make two commands, and
    /// neither gets the other's output. A machine that [reads callers](Machine::CALLER_SINCE) does
    /// not need this.
    ///
    /// Use it on all nodes or on none. A retry is not recognised if only one attempt has used it.
    ///
    /// ```
    /// # use yakt_cluster::yakt;
    /// # use axum::{Json, extract::State};
    /// # use yakt::{env::Env, http::Problem, machine::Machine, node::{Node, REQUEST_DEADLINE}};
    /// use yakt::http::{access::Principal, idempotency::Keyed};
    ///
    /// async fn change<E: Env, M: Machine>(
    ///     State(node): State<Node<E, M>>,
    ///     caller: Principal,
    ///     body: Keyed<M::Command>,
    /// ) -> Result<Json<M::Output>, Problem> {
    ///     let Keyed { request, idempotency } = body.per_caller(&caller);
    ///     Ok(Json(node.propose(&request, idempotency, REQUEST_DEADLINE).await?))
    /// }
    /// ```
    #[must_use]
    pub fn per_caller(self, caller: &Principal) -> Self {
        Self { idempotency: Key(self.idempotency).per_caller(caller).0, ..self }
    }
}

impl<E: Env, M: Machine, T: DeserializeOwned> FromRequest<Node<E, M>> for Keyed<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, _node: &Node<E, M>) -> Result<Self, Problem> {
        let (parts, body) = request.into_parts();
        let body = read_json::<E>(&parts.headers, body).await?;
        let idempotency = key_of(&parts, &body)?;
        if body.is_object() || !names_of::<T>().is_empty() {
            return Ok(Self { request: parse_and_warn(&body, &parts.extensions)?, idempotency });
        }
        // Only a struct is always an object. A variant without fields is a string.
        let mut reading = Reading::default();
        let request = reading.read(&body)?;
        warn_of_ignored(&parts.extensions, reading.ignored());
        Ok(Self { request, idempotency })
    }
}

/// The idempotency key of a request without a body, such as a DELETE, if the request has one.
#[derive(Debug)]
pub struct Key(pub Option<IdempotencyKey>);

impl Key {
    /// See [`Keyed::per_caller`].
    #[must_use]
    pub fn per_caller(self, caller: &Principal) -> Self {
        Self(self.0.map(|key| {
            // A caller must not be able to reach another's key: the hash is cryptographic, and no
            // header can contain the first character.
            let hash = Sha256::digest(format!("{}\n{}", caller.name(), key.key()));
            key.renamed(format!("§{hash:x}"))
        }))
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Key {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        key_of(parts, &Value::Null).map(Self)
    }
}

/// The request's idempotency key. Its fingerprint covers the path and the parsed body. So a client
/// library may order the fields of a retry differently.
pub fn key_of(head: &Parts, body: &Value) -> Result<Option<IdempotencyKey>, Problem> {
    let (headers, path) = (&head.headers, head.uri.path());
    let invalid = |detail: String| {
        Problem::new(Code::INVALID_IDEMPOTENCY_KEY, format!("Idempotency-Key: {detail}"))
    };
    let mut keys = headers.get_all(IDEMPOTENCY_KEY).iter();
    let Some(key) = keys.next() else { return Ok(None) };
    if keys.next().is_some() {
        return Err(invalid("the request has more than one; send one".to_owned()));
    }
    let shown = || quoted(&String::from_utf8_lossy(key.as_bytes()));
    let refused = || {
        let limits = format!("1 to {IDEMPOTENCY_KEY_BYTES_MAX} printable ASCII characters");
        invalid(format!("{} is not an idempotency key ({limits})", shown()))
    };
    let text = key.to_str().map_err(|_| refused())?;
    // serde_json sorts the keys of objects, so equal bodies have equal texts.
    let fingerprint = xxh3_64(format!("{path}\n{body}").as_bytes());
    let mut key = IdempotencyKey::new(text, fingerprint).map_err(|_| refused())?;
    key.retry_age = number(head, RETRY_AGE)?.map(|seconds| Duration::from_secs(seconds.into()));
    Ok(Some(key))
}

/// The value of the header `name`.
pub(crate) fn number(head: &Parts, name: &str) -> Result<Option<u32>, Problem> {
    let wrong =
        || Problem::new(Code::MALFORMED_HEAD, format!("{name}: expected a number, such as 2"));
    let read = |value: &HeaderValue| value.to_str().ok()?.parse().ok();
    head.headers.get(name).map(|value| read(value).ok_or_else(wrong)).transpose()
}
