//! Sends a change to the cluster, and answers with the resulting record.

use axum::extract::{FromRequest, Request};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use serde::de::DeserializeOwned;
use serde_json::Value;
use utoipa::IntoParams;
use utoipa::openapi::Required;
use utoipa::openapi::path::{Parameter, ParameterBuilder, ParameterIn};
use utoipa::openapi::schema::{ObjectBuilder, Type};
use xxhash_rust::xxh3::xxh3_64;

use super::Node;
use super::answer::answer;
use crate::env::{Env, rt};
use crate::http::body::{parse, read_json};
use crate::http::{Code, Problem};
use crate::machine::{IDEMPOTENCY_KEY_BYTES_MAX, IdempotencyKey};
use crate::metadata::Change;
use crate::node::REQUEST_DEADLINE;
use crate::quote::quoted;

/// The header that makes a retry safe (draft-ietf-httpapi-idempotency-key-header).
const IDEMPOTENCY_KEY: &str = "idempotency-key";

/// The description of the header.
pub(super) struct KeyHeader;

impl IntoParams for KeyHeader {
    fn into_params(_: impl Fn() -> Option<ParameterIn>) -> Vec<Parameter> {
        let schema = ObjectBuilder::new()
            .schema_type(Type::String)
            .min_length(Some(1))
            .max_length(Some(IDEMPOTENCY_KEY_BYTES_MAX))
            .pattern(Some("^[!-~]([ -~]*[!-~])?$"))
            .examples(["9d1f4a53-8a0b-4c1d-9b9f-2e103f2b1c9e"]);
        let parameter = ParameterBuilder::new()
            .name("Idempotency-Key")
            .parameter_in(ParameterIn::Header)
            .description(Some(
                "The client's name for this change. If the request is sent again with the same key, path \
                 and body within 10 minutes, the change is made once, and every attempt has the same \
                 answer.",
            ))
            .required(Required::False)
            .schema(Some(schema));
        vec![parameter.build()]
    }
}

/// The body of a change request that has no record envelope: a JSON object with the fields of a
/// `T`.
pub(super) struct Keyed<T> {
    pub(super) request: T,
    /// The idempotency key, if the request has one.
    pub(super) idempotency: Option<IdempotencyKey>,
}

impl<E: Env, T: DeserializeOwned> FromRequest<Node<E>> for Keyed<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, _node: &Node<E>) -> Result<Self, Problem> {
        let (body, idempotency) = read_keyed::<E>(request).await?;
        Ok(Self { request: parse(&body)?, idempotency })
    }
}

/// The body of a change, and its idempotency key.
pub(super) async fn read_keyed<E: Env>(
    request: Request,
) -> Result<(Value, Option<IdempotencyKey>), Problem> {
    let (parts, body) = request.into_parts();
    let body = read_json::<E>(&parts.headers, body).await?;
    let idempotency = idempotency_key(&parts.headers, parts.uri.path(), &body)?;
    Ok((body, idempotency))
}

/// The request's idempotency key. Its fingerprint covers the path and the parsed body. So a client
/// library may order the fields of a retry differently.
pub(super) fn idempotency_key(
    headers: &HeaderMap,
    path: &str,
    body: &Value,
) -> Result<Option<IdempotencyKey>, Problem> {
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
    IdempotencyKey::new(text, fingerprint).map(Some).map_err(|_| refused())
}

/// Proposes `change`, and answers with its record.
pub(super) async fn commit<E: Env>(
    node: &Node<E>,
    change: Change,
    idempotency: Option<IdempotencyKey>,
    success: StatusCode,
) -> Result<Response, Problem> {
    commit_since(rt::now::<E>(), node, change, idempotency, success).await
}

/// Like [`commit`], for a request that has already done other work. The deadline counts from
/// `begun`, the start of that work.
pub(super) async fn commit_since<E: Env>(
    begun: rt::Instant<E>,
    node: &Node<E>,
    change: Change,
    idempotency: Option<IdempotencyKey>,
    success: StatusCode,
) -> Result<Response, Problem> {
    let left = REQUEST_DEADLINE.saturating_sub(rt::now::<E>() - begun);
    let record = node.propose(&change, idempotency, left).await??;
    answer(success, &record)
}
