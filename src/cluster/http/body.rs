//! Request bodies: JSON objects.

use axum::body::Bytes;
use axum::http::{Extensions, header};
use axum::response::{IntoResponse, Response};
use encoding_rs::{Encoding, UTF_8};
use http_body_util::{BodyExt, Collected, LengthLimitError, Limited};
use serde::de::DeserializeOwned;
use serde_json::Value;
use yakt_base::quote::quoted;

use super::BODY_BYTES_MAX;
use super::code::Code;
use super::fields::{self, FieldError, Reading};
use super::json::Strict;
use super::problem::Problem;
use super::sharing::step_aside;
use super::warning::warn_of_ignored;
use crate::env::{Env, rt};
use crate::node::REQUEST_DEADLINE;

/// Largest body that the node's thread parses. Its unknown names take some milliseconds at most.
const BRIEF_BODY_BYTES: usize = 2 << 10;

/// Parses `body` as a `T`. [`fields`] has the rules for unknown names. A body that asks for
/// `validateOnly` is refused unless `T` has this field, because the change would be made.
/// The answer to the request with these `extensions` names the ignored fields.
pub(super) fn parse_and_warn<T: DeserializeOwned>(
    body: &Value,
    extensions: &Extensions,
) -> Result<T, Problem> {
    let mut reading = Reading::default();
    let request = parse_with(body, &mut reading)?;
    let is_asked = |name: &&String| {
        !matches!(body.get(name), None | Some(Value::Null | Value::Bool(false)))
            && fields::resembles_validate_only(name)
    };
    if let Some(name) = reading.ignored().iter().find(is_asked) {
        let detail =
            format!("{}: this endpoint cannot check a change without making it", quoted(name));
        return Err(Problem::new(Code::INVALID_FIELD, detail));
    }
    warn_of_ignored(extensions, reading.ignored());
    Ok(request)
}

/// Parses `body` as a `T`, as a part of `reading`.
pub fn parse_with<T: DeserializeOwned>(body: &Value, reading: &mut Reading) -> Result<T, Problem> {
    if !body.is_object() {
        return Err(Problem::new(Code::INVALID_BODY, "the body is not a JSON object"));
    }
    reading.read(body).map_err(Problem::from)
}

impl From<FieldError> for Problem {
    /// The error for a field of a body.
    fn from(error: FieldError) -> Self {
        Self::new(Code::INVALID_FIELD, error.to_string())
    }
}

/// Reads a JSON body of at most [`BODY_BYTES_MAX`] bytes within [`REQUEST_DEADLINE`]. Refuses other
/// content types, compressed bodies, and objects with a repeated key. Skips a byte order mark.
pub async fn read_json<E: Env>(
    headers: &header::HeaderMap,
    body: axum::body::Body,
) -> Result<Value, Problem> {
    check_content_type(headers)?;
    check_content_encoding(headers)?;
    json_in(&read_bytes::<E>(headers, body).await?)
}

/// Reads a body of at most [`BODY_BYTES_MAX`] bytes within [`REQUEST_DEADLINE`].
pub(super) async fn read_bytes<E: Env>(
    headers: &header::HeaderMap,
    body: axum::body::Body,
) -> Result<Bytes, Problem> {
    let bytes = rt::timeout::<E, _>(REQUEST_DEADLINE, collect(headers, body)).await;
    let bytes = bytes.ok_or_else(|| {
        let detail = format!("the body did not arrive within {REQUEST_DEADLINE:?}");
        Problem::new(Code::REQUEST_TIMEOUT, detail)
    })??;
    step_aside(bytes.len() > BRIEF_BODY_BYTES).await;
    Ok(bytes)
}

pub fn json_in(bytes: &[u8]) -> Result<Value, Problem> {
    let (encoding, mark) = Encoding::for_bom(bytes).unwrap_or((UTF_8, 0));
    if encoding != UTF_8 {
        let detail = format!("the body is in {}; save it as UTF-8", encoding.name());
        return Err(Problem::new(Code::MALFORMED_JSON, detail));
    }
    let parsed = serde_json::from_slice::<Strict>(&bytes[mark..]);
    parsed.map(|strict| strict.0).map_err(|error| {
        // `Strict` accepts any valid JSON without repeated keys, so a data error means a repeated
        // key.
        if error.is_data() {
            return Problem::new(Code::DUPLICATE_KEY, error.to_string());
        }
        Problem::new(Code::MALFORMED_JSON, format!("the body is not JSON in UTF-8: {error}"))
    })
}

fn check_content_type(headers: &header::HeaderMap) -> Result<(), Problem> {
    let Some(value) = headers.get(header::CONTENT_TYPE) else {
        let detail = "the request has no Content-Type; send Content-Type: application/json";
        return Err(Problem::new(Code::UNSUPPORTED_MEDIA_TYPE, detail));
    };
    let essence = value.to_str().unwrap_or_default().split(';').next().unwrap_or_default().trim();
    if essence.eq_ignore_ascii_case("application/json") {
        return Ok(());
    }
    let detail = format!(
        "Content-Type: {} is not application/json, the only type that nodes read",
        quoted(essence)
    );
    Err(Problem::new(Code::UNSUPPORTED_MEDIA_TYPE, detail))
}

/// Refuses a compressed body. A small one could expand to far more than [`BODY_BYTES_MAX`], and no
/// valid request needs compression.
fn check_content_encoding(headers: &header::HeaderMap) -> Result<(), Problem> {
    for value in headers.get_all(header::CONTENT_ENCODING) {
        let codings = String::from_utf8_lossy(value.as_bytes());
        let mut codings = codings.split(',').map(str::trim).filter(|coding| !coding.is_empty());
        if let Some(coding) = codings.find(|coding| !coding.eq_ignore_ascii_case("identity")) {
            let detail = format!(
                "Content-Encoding: {} is not identity; send the body without compression",
                quoted(coding)
            );
            return Err(Problem::new(Code::UNSUPPORTED_MEDIA_TYPE, detail));
        }
    }
    Ok(())
}

async fn collect(headers: &header::HeaderMap, body: axum::body::Body) -> Result<Bytes, Problem> {
    let announced =
        headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
    // If `Content-Length` exceeds the limit, refuse the request without reading the body.
    if announced.is_some_and(|length: u64| length > BODY_BYTES_MAX as u64) {
        return Err(too_large());
    }
    let collected = Limited::new(body, BODY_BYTES_MAX).collect().await;
    collected.map(Collected::to_bytes).map_err(|error| unreadable(&*error))
}

/// An answer whose body is the text `json`.
pub(crate) fn json_answer(json: String) -> Response {
    ([(header::CONTENT_TYPE, header::HeaderValue::from_static("application/json"))], json)
        .into_response()
}

fn too_large() -> Problem {
    Problem::new(Code::BODY_TOO_LARGE, format!("the body exceeds {BODY_BYTES_MAX} bytes"))
}

/// The error for a body that exceeded the size limit or was cut off.
pub(super) fn unreadable(error: &(dyn std::error::Error + 'static)) -> Problem {
    if error.is::<LengthLimitError>() {
        return too_large();
    }
    let detail = format!("the connection ended before the end of the body: {error}");
    Problem::new(Code::INCOMPLETE_BODY, detail)
}
