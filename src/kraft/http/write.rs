//! Sends a change to the cluster, and answers with the resulting record.

use axum::http::StatusCode;
use axum::response::Response;
use utoipa::IntoParams;
use utoipa::openapi::Required;
use utoipa::openapi::path::{Parameter, ParameterBuilder, ParameterIn};
use utoipa::openapi::schema::{ObjectBuilder, Type};

use super::Node;
use super::answer::answer;
use crate::env::{Env, rt};
use crate::http::Problem;
use crate::kraft::metadata::Change;
use crate::machine::{IDEMPOTENCY_KEY_BYTES_MAX, IdempotencyKey};
use crate::node::REQUEST_DEADLINE;

/// The description of the header `Idempotency-Key`.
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
