//! The parameters in a request's query. [`fields`](super::fields) has the rules for unknown names.

use axum::extract::Request;
use axum::http::request::Parts;
use axum::middleware::Next;
use axum::response::Response;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::map::Entry;
use serde_json::{Map, Value};
use utoipa::ToSchema;

use super::code::Code;
use super::fields::{FieldError, Reading, names_of, read};
use super::problem::Problem;
use super::sharing::aside;
use super::warning::warn_of_ignored;
use crate::node::Consistency;

/// Longest query that the node's thread parses. It has room for two names of topics.
const BRIEF_QUERY_BYTES: usize = 1 << 10;

/// The parameters of a request, with the names that its endpoint has for them.
#[derive(Debug)]
pub struct Parameters(Map<String, Value>);

impl Parameters {
    /// Reads the query in `head`. `known` must list all parameters of the endpoint, because the
    /// answer names the others in a `Warning` header.
    pub fn of(head: &Parts, known: &[&'static str], reading: &Reading) -> Result<Self, Problem> {
        let mut parameters = Map::new();
        for (name, value) in form_urlencoded::parse(head.uri.query().unwrap_or_default().as_bytes())
        {
            let value = Value::from(value);
            match parameters.entry(name) {
                Entry::Vacant(entry) => drop(entry.insert(value)),
                // A repeated parameter becomes a list, which no parameter accepts.
                Entry::Occupied(mut entry) => {
                    let first = entry.get_mut();
                    *first = match first.take() {
                        list @ Value::Array(_) => list,
                        first => Value::Array(vec![first, value]),
                    };
                }
            }
        }
        reading.respell(&mut parameters, known).map_err(|error| invalid(&error))?;
        let ignored = parameters.keys().filter(|name| !known.contains(&name.as_str()));
        warn_of_ignored(&head.extensions, &ignored.cloned().collect::<Vec<_>>());
        Ok(Self(parameters))
    }

    /// The names of the parameters that are not taken yet.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// Removes the parameters that are fields of `T`, and reads them.
    pub fn take<T: DeserializeOwned>(&mut self) -> Result<T, Problem> {
        let own = names_of::<T>().iter().filter_map(|name| self.0.remove_entry(*name));
        read(&Value::Object(own.collect())).map_err(|error| invalid(&error))
    }
}

// See `node::Consistency`.
#[derive(Clone, Copy, Default, Deserialize, ToSchema)]
#[schema(default = "linearizable")]
#[serde(rename_all = "lowercase")]
pub enum Level {
    #[default]
    Linearizable,
    Stale,
}

impl From<Level> for Consistency {
    fn from(level: Level) -> Self {
        match level {
            Level::Linearizable => Self::Linearizable,
            Level::Stale => Self::Stale,
        }
    }
}

/// Whether the query has room for so many unknown names that their check takes milliseconds.
pub(super) fn is_long(request: &Request) -> bool {
    request.uri().query().is_some_and(|query| query.len() > BRIEF_QUERY_BYTES)
}

/// Answers `request` on another thread.
pub(super) async fn answer_aside(request: Request, next: Next) -> Response {
    aside(true, next.run(request)).await
}

fn invalid(error: &FieldError) -> Problem {
    Problem::new(Code::INVALID_QUERY, error.to_string())
}
