//! The prefix under which a program serves the library's routes, with [`Router::nest`].
//!
//! Roles, metrics and reserved slots name a route without its prefix. Code inside of the nested
//! router gets the prefix from axum: see [`of_nested`]. The server is outside of it, and axum does
//! not list the routes of a router. So [`Prefixes`] tests candidates: `/locks` is a prefix if the
//! router has the route `/locks` + [`LANDMARK`].
//!
//! The end of a path would be no proof. A program's own route `/admin/readyz` would then be open.
//!
//! Limitation: `Router::nest_service` hides its routes. They all need the role `admin`.

use std::collections::BTreeMap;
use std::convert::Infallible;

use axum::Router;
use axum::body::Body;
use axum::extract::{MatchedPath, NestedPath, Request};
use axum::http::Extensions;
use axum::response::Response;
use axum::routing::Route;
use futures_util::FutureExt;
use parking_lot::Mutex;
use tower::ServiceExt;

/// A route of the library that a program has no reason to define itself.
pub(super) const LANDMARK: &str = "/cluster/nodes/{id}/promote";

/// A path that matches [`LANDMARK`].
const LANDMARK_PATH: &str = "/cluster/nodes/1/promote";

/// Largest number of segments of a prefix. It bounds the work for a client's path.
const SEGMENTS_MAX: usize = 8;

/// The prefix of the router that handles a request, such as `/locks`. Empty without one.
pub(super) fn of_nested(request: &Extensions) -> &str {
    request.get::<NestedPath>().map_or("", |nested| nested.as_str().trim_end_matches('/'))
}

/// `path` without its first `prefix_len` bytes. The prefix itself is the path `/`.
pub(super) fn rest_of(path: &str, prefix_len: usize) -> &str {
    path.get(prefix_len..).filter(|rest| !rest.is_empty()).unwrap_or("/")
}

/// The prefixes under which one router has the library's routes.
pub(crate) struct Prefixes {
    /// The router's routes, each of which only returns its own pattern. It runs no handler and no
    /// middleware of the program.
    patterns: Router,
    /// Whether the library's routes are also there without a prefix.
    has_root: bool,
    /// The length of the prefix of each route that was asked for.
    lengths: Mutex<BTreeMap<String, usize>>,
}

impl Prefixes {
    pub(crate) fn of(router: &Router) -> Self {
        let echo = tower::service_fn(|request: Request| {
            let mut answer = Response::new(Body::empty());
            *answer.extensions_mut() = request.into_parts().0.extensions;
            std::future::ready(Ok::<_, Infallible>(answer))
        });
        let patterns = router.clone().layer(tower::layer::layer_fn(move |_: Route| echo));
        let this =
            Self { patterns: patterns.with_state(()), has_root: false, lengths: Mutex::default() };
        Self { has_root: this.contains(""), ..this }
    }

    /// Whether the route with `pattern` is beside the library's routes.
    pub(super) fn covers(&self, pattern: &MatchedPath) -> bool {
        self.has_root || self.strip_pattern(pattern) != pattern.as_str()
    }

    /// `path` without its prefix, if it has one.
    pub(super) fn strip<'a>(&self, path: &'a str) -> &'a str {
        rest_of(path, self.len_in(path))
    }

    /// Like [`strip`](Self::strip), for a route. A router has few of them, so the result is kept.
    pub(super) fn strip_pattern<'a>(&self, pattern: &'a MatchedPath) -> &'a str {
        let (pattern, mut lengths) = (pattern.as_str(), self.lengths.lock());
        let len = match lengths.get(pattern) {
            Some(len) => *len,
            None => *lengths.entry(pattern.to_owned()).or_insert(self.len_in(pattern)),
        };
        rest_of(pattern, len)
    }

    /// The length of the longest prefix of `path`, or 0.
    fn len_in(&self, path: &str) -> usize {
        let ends = path.match_indices('/').map(|(at, _)| at).skip(1).chain([path.len()]);
        ends.take(SEGMENTS_MAX).filter(|end| self.contains(&path[..*end])).max().unwrap_or(0)
    }

    fn contains(&self, candidate: &str) -> bool {
        let request = Request::get(format!("{candidate}{LANDMARK_PATH}")).body(Body::empty());
        let answer = request.ok().and_then(|it| self.patterns.clone().oneshot(it).now_or_never());
        let Some(Ok(answer)) = answer else { return false };
        let pattern = answer.extensions().get().map(MatchedPath::as_str);
        pattern.and_then(|pattern| pattern.strip_suffix(LANDMARK)) == Some(candidate)
    }
}

#[cfg(test)]
mod tests {
    use axum::routing::any;

    use super::*;

    #[test]
    fn only_the_place_of_the_librarys_routes_is_a_prefix() {
        let handler = any(async || -> () { panic!("a handler has run") });
        let library = Router::new().route(LANDMARK, handler.clone());
        let router = Router::new()
            .nest("/api/locks", library.clone())
            .nest("/slash/", library)
            .route("/admin/readyz", handler.clone())
            .route("/files/{*name}", handler.clone())
            .fallback(handler);
        let prefixes = Prefixes::of(&router);
        for (path, rest) in [
            ("/api/locks/readyz", "/readyz"),
            ("/api/locks", "/"),
            ("/api/locks/", "/"),
            ("/slash/cluster/watch", "/cluster/watch"),
        ] {
            assert_eq!(prefixes.strip(path), rest);
        }
        for path in
            ["/", "*", "/api/readyz", "/api/locks2/readyz", "/admin/readyz", "/files/readyz"]
        {
            assert_eq!(prefixes.strip(path), path);
        }
    }
}
