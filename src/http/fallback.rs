//! The answers to requests that match no route.

use axum::Router;
use axum::http::{Method, Uri};

use super::code::Code;
use super::problem::Problem;
use crate::quote::quoted;

/// Adds the answers for unknown paths and methods to `router`. `hint` says how to find a path.
pub(crate) fn with_fallbacks<S: Clone + Send + Sync + 'static>(
    router: Router<S>,
    hint: &'static str,
) -> Router<S> {
    router.method_not_allowed_fallback(no_such_method).fallback(async move |uri: Uri| {
        let detail = format!("there is no endpoint {}; {hint}", quoted(uri.path()));
        Problem::new(Code::UNKNOWN_ENDPOINT, detail)
    })
}

async fn no_such_method(method: Method, uri: Uri) -> Problem {
    let method = quoted(method.as_str());
    let detail = format!("{} does not take {method}; see the header Allow", quoted(uri.path()));
    Problem::new(Code::METHOD_NOT_ALLOWED, detail)
}
