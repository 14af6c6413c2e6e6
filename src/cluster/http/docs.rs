//! The answers of `/openapi.json` and `/docs`, for any service.

use std::borrow::Cow;

use axum::http::{Extensions, header};
use axum::response::{Html, IntoResponse, Response};
use serde_json::json;

use super::prefix;

/// The server in the text of a [`Document`](super::operation::Document).
const ROOT_SERVER: &str = r#""url": "/""#;

/// The answer with the description `text`. Its server is the prefix under which `request` came.
#[inline]
pub fn document(text: Cow<'static, str>, request: &Extensions) -> Response {
    let prefix = prefix::of_nested(request);
    // Keys are sorted, so only the tags follow the servers.
    let text = match text.rsplit_once(ROOT_SERVER).filter(|_| !prefix.is_empty()) {
        Some((before, after)) => format!(r#"{before}"url": {}{after}"#, json!(prefix)).into(),
        None => text,
    };
    ([(header::CONTENT_TYPE, "application/json")], text).into_response()
}

/// A page that shows the `openapi.json` beside it. It needs no network besides its node.
pub const PAGE: Html<&str> = Html(include_str!("docs.html"));
