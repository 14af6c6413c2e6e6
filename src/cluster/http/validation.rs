//! `validateOnly`: a write that is checked, but not made.
//!
//! A request may say so in its query or in its body.

use axum::extract::Request;
use axum::http::request::Parts;
use serde::Deserialize;
use serde_json::{Map, Value};
use utoipa::IntoParams;
use yakt_base::quote::quoted;

use super::body::{json_in, read_bytes};
use super::code::Code;
use super::fields::{Reading, VALIDATE_ONLY, resembles_validate_only};
use super::problem::Problem;
use super::query::Parameters;
use super::warning::warn_of_ignored;
use crate::env::Env;

/// Errors of [`without_body`].
pub(super) const WITHOUT_BODY: [Code; 7] = [
    Code::INVALID_QUERY,
    Code::INVALID_FIELD,
    Code::MALFORMED_JSON,
    Code::DUPLICATE_KEY,
    Code::INCOMPLETE_BODY,
    Code::REQUEST_TIMEOUT,
    Code::BODY_TOO_LARGE,
];

/// The query of a write, for its description.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Validation {
    /// Whether to check the request, and change nothing. The answer is a success, or the
    /// refusal that the change would get. An `Idempotency-Key` is ignored. It may also be a field of the body.
    #[param(nullable = false)]
    validate_only: Option<bool>,
}

/// Whether `name` stands for `validateOnly`, or resembles it.
pub fn is_its_name(name: &str) -> bool {
    resembles_validate_only(name)
}

/// Whether the query in `head` asks for a check. It is the only parameter of a write. A parameter
/// that stands for one of the body's `fields` is refused, because it would have no effect.
pub fn in_query(head: &Parts, fields: &[&'static str], reading: &Reading) -> Result<bool, Problem> {
    if head.uri.query().is_none() {
        return Ok(false);
    }
    let mut parameters = Parameters::of(head, &[&[VALIDATE_ONLY], fields].concat(), reading)?;
    let query: Validation = parameters.take()?;
    if let Some(name) = parameters.names().find(|name| fields.contains(name)) {
        let detail = format!("{name}: send this field in the body, not in the query");
        return Err(Problem::new(Code::INVALID_QUERY, detail));
    }
    Ok(query.validate_only == Some(true))
}

/// Whether a member of `object` asks for a check. Removes that member. Members with `known` names
/// are other fields of the request.
pub fn take_from(object: &mut Map<String, Value>, known: &[&str]) -> Result<bool, Problem> {
    let others = || object.iter().filter(|(name, _)| !known.contains(&name.as_str()));
    let hides_it = |value: &Value| {
        value.as_object().is_some_and(|it| it.keys().any(|name| resembles_validate_only(name)))
    };
    if let Some((name, _)) = others().find(|(_, value)| hides_it(value)) {
        let detail = format!("{} is unknown; send validateOnly beside it, not in it", quoted(name));
        return Err(Problem::new(Code::INVALID_FIELD, detail));
    }
    let names = others().filter(|(name, _)| resembles_validate_only(name));
    let names: Vec<_> = names.map(|(name, _)| name.clone()).collect();
    if names.is_empty() {
        return Ok(false);
    }
    let members = names.iter().filter_map(|name| object.remove_entry(name)).collect();
    let asked: Validation = Reading::default().read(&Value::Object(members))?;
    Ok(asked.validate_only == Some(true))
}

/// Whether a write that needs no body asks for a check. Also returns the request's head. A body
/// that does not speak of a check is ignored, whatever its form.
pub async fn without_body<E: Env>(request: Request) -> Result<(Parts, bool), Problem> {
    let (head, body) = request.into_parts();
    let in_query = in_query(&head, &[], &Reading::default())?;
    let bytes = read_bytes::<E>(&head.headers, body).await?;
    let in_body = match json_in(&bytes) {
        Ok(Value::Object(mut object)) => {
            let is_asked = take_from(&mut object, &[])?;
            warn_of_ignored(&head.extensions, &object.keys().cloned().collect::<Vec<_>>());
            is_asked
        }
        Err(problem) if speaks_of_a_check(&bytes) => return Err(problem),
        _ => false,
    };
    Ok((head, in_query || in_body))
}

/// Whether a body that is not JSON may ask for a check, such as the form `validateOnly=true`.
fn speaks_of_a_check(body: &[u8]) -> bool {
    let letters = body.iter().filter(|byte| byte.is_ascii_alphabetic());
    let letters: String = letters.map(|byte| char::from(byte.to_ascii_lowercase())).collect();
    letters.contains("validate") || letters.contains("dryrun")
}
