//! The answers to requests that match no route.

use axum::Router;
use axum::http::request::Parts;
use yakt_base::quote::quoted;

use super::code::Code;
use super::prefix;
use super::problem::Problem;

/// Adds the answers for unknown paths and methods to `router`. `hint` says how to find a path.
pub fn with_fallbacks<S: Clone + Send + Sync + 'static>(
    router: Router<S>,
    hint: &'static str,
) -> Router<S> {
    with_method_fallback(router).fallback(async move |head: Parts| no_such_path(&head, hint))
}

/// Adds only the answer for unknown methods, to a router that is merged into another.
pub(crate) fn with_method_fallback<S: Clone + Send + Sync + 'static>(
    router: Router<S>,
) -> Router<S> {
    router.method_not_allowed_fallback(no_such_method)
}

fn no_such_path(head: &Parts, hint: &str) -> Problem {
    let place = match prefix::of_nested(&head.extensions) {
        "" => String::new(),
        prefix => format!(", under {prefix}"),
    };
    let detail = format!("there is no endpoint {}; {hint}{place}", whole_path(head));
    Problem::new(Code::UNKNOWN_ENDPOINT, detail)
}

async fn no_such_method(head: Parts) -> Problem {
    let method = quoted(head.method.as_str());
    let detail = format!("{} does not take {method}; see the header Allow", whole_path(&head));
    Problem::new(Code::METHOD_NOT_ALLOWED, detail)
}

/// The path with its prefix, in quotes.
fn whole_path(head: &Parts) -> String {
    quoted(&format!("{}{}", prefix::of_nested(&head.extensions), head.uri.path()))
}
