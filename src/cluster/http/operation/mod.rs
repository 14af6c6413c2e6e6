//! The one description of each operation of an HTTP API.
//!
//! An [`Operation`] is a constant beside its handler. Its first type is the request, and its second
//! the answer. A function lists the constants with their handlers:
//!
//! ```
//! use axum::Json;
//! use yakt_base::access::Need;
//! use yakt_cluster::http::CallerStatus;
//! use yakt_cluster::http::operation::{Api, GET, Operation, Route};
//!
//! const WHO: Operation<(), Json<CallerStatus>> = Operation::new(Route {
//!     path: "/who",
//!     role: Need::Read,
//!     summary: "Name the caller",
//!     answer: "The caller.",
//!     ..GET
//! });
//! # async fn who() {}
//!
//! fn add_to(api: &mut impl Api<()>) {
//!     api.add(WHO, who);
//! }
//! ```
//!
//! | reader | takes from the description |
//! |---|---|
//! | [`Served`], an [`Api`] | the routes, and their roles |
//! | [`Document`], an [`Api`] | the `OpenAPI` document |
//! | [`Remote::request`](crate::remote::Remote::request) | the request, and the type of the answer |

use std::fmt::{self, Display};
use std::marker::PhantomData;
use std::ops::Deref;

use axum::handler::Handler;
use axum::http::Method;
use yakt_base::access::Need;

use super::code::Code;

mod document;
mod parts;
mod served;

pub use self::document::Document;
pub use self::parts::{Draft, Input, JsonList, NamedBody, NoBody, Output, TextPath};
pub use self::served::Served;

/// The facts about an operation that its types do not state.
#[derive(Clone, Copy, Debug)]
pub struct Route {
    /// The method that clients send.
    pub method: &'static Method,
    /// The path, with at most one `{parameter}`.
    pub path: &'static str,
    /// The meaning of the path's parameter.
    pub parameter: &'static str,
    /// The `operationId`. If it is empty, `/get_jobs` has the id `getJobs`.
    pub id: &'static str,
    /// A second method with the same effect, and its `operationId`.
    pub alias: Option<(&'static Method, &'static str)>,
    /// The roles that may call it, besides `admin`.
    pub role: Need,
    /// Whether it uses the header `Idempotency-Key`. A client retries every request, so an operation
    /// without a key must be safe to repeat.
    pub is_keyed: bool,
    /// Its section of `/docs`.
    pub tag: &'static str,
    /// Its title.
    pub summary: &'static str,
    /// Further Markdown. The indentation of each line is dropped.
    pub details: &'static str,
    /// The status of a success that has a body. Any other success has 204.
    pub status: u16,
    /// The meaning of a success.
    pub answer: &'static str,
    /// The media type of an answer that is a `String`.
    pub media: &'static str,
    /// The errors that it shares with similar operations. Its [`Input`] adds those of parsing.
    pub common_refusals: &'static [Code],
    /// Its other errors.
    pub refusals: &'static [Code],
}

/// The defaults of a read. Only an admin may call it.
pub const GET: Route = Route {
    method: &Method::GET,
    path: "",
    parameter: "",
    id: "",
    alias: None,
    role: Need::Admin,
    is_keyed: false,
    tag: "node",
    summary: "",
    details: "",
    status: 200,
    answer: "",
    media: "text/plain",
    common_refusals: &[],
    refusals: &[],
};

/// The defaults of a change. Only an admin may call it.
pub const POST: Route = Route { method: &Method::POST, ..GET };

impl Route {
    /// Each method with its `operationId`, in the order of the header `Allow`.
    fn methods(&self) -> Vec<(&'static Method, &'static str)> {
        let mut all: Vec<_> = [(self.method, self.id)].into_iter().chain(self.alias).collect();
        all.sort_by_key(|(method, _)| method.as_str());
        all
    }

    /// The path's parameter, with its braces. Empty if there is none.
    fn placeholder(&self) -> &'static str {
        let bounds = self.path.find('{').zip(self.path.find('}'));
        bounds.map_or("", |(open, close)| &self.path[open..=close])
    }
}

/// An operation whose request is an [`Input`] `I`, and whose answer is an [`Output`] `O`.
pub struct Operation<I, O>(Route, PhantomData<fn(I) -> O>);

impl<I, O> Operation<I, O> {
    /// Gives `route` its types.
    pub const fn new(route: Route) -> Self {
        Self(route, PhantomData)
    }

    /// A call with this value in the path. The value must need no escapes.
    pub fn at(self, value: impl Display) -> Call<I, O> {
        let target = self.path.replacen(self.placeholder(), &value.to_string(), 1);
        Call { operation: self, target }
    }

    /// See [`Call::with_query`].
    pub fn with_query(self, query: impl Display) -> Call<I, O> {
        Call::from(self).with_query(query)
    }
}

impl<I, O> Deref for Operation<I, O> {
    type Target = Route;

    fn deref(&self) -> &Route {
        &self.0
    }
}

/// An operation with the path and the query of one request. It displays those two.
pub struct Call<I, O> {
    pub(crate) operation: Operation<I, O>,
    target: String,
}

impl<I, O> Call<I, O> {
    /// Appends parameters such as `first=1&limit=2`. They must need no further escapes.
    #[must_use]
    pub fn with_query(self, query: impl Display) -> Self {
        let mark = if self.target.contains('?') { '&' } else { '?' };
        Self { target: format!("{}{mark}{query}", self.target), ..self }
    }
}

impl<I, O> From<Operation<I, O>> for Call<I, O> {
    fn from(operation: Operation<I, O>) -> Self {
        Self { target: operation.path.to_owned(), operation }
    }
}

impl<I, O> Display for Call<I, O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.target)
    }
}

/// Collects operations whose handlers have the state `S`.
pub trait Api<S> {
    /// Adds an operation that `handler` answers.
    fn add<I: Input, O: Output, T: 'static>(
        &mut self,
        operation: Operation<I, O>,
        handler: impl Handler<T, S>,
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_fills_in_the_path_and_joins_the_parameters() {
        let operation = || Operation::<(), ()>::new(Route { path: "/nodes/{id}/promote", ..POST });
        assert_eq!(operation().at(7).to_string(), "/nodes/7/promote");
        let call = operation().at("{id}").with_query("a=1").with_query("b=2");
        assert_eq!(call.to_string(), "/nodes/{id}/promote?a=1&b=2");
    }
}
