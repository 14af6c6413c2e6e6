//! Parameters in the path and the query of requests about the metadata.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer};
use serde_json::map::Entry;
use serde_json::{Map, Value};
use utoipa::{IntoParams, ToSchema};

use super::Node;
use super::problems;
use crate::env::{Env, rt};
use crate::http::extract::{integer, path_text};
use crate::http::fields;
use crate::http::{Code, Problem};
use crate::kraft::metadata::{BrokerRef, RecordOffset, State as Metadata, Timestamp};
use crate::node::{self, REQUEST_DEADLINE};
use crate::quote::quoted;
use crate::raft::AppliedState;

/// The query parameters that are fields of `T`. Other parameters are ignored.
pub(super) struct Query<T>(pub(super) T);

impl<S: Send + Sync, T: DeserializeOwned> FromRequestParts<S> for Query<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let query = parts.uri.query().unwrap_or_default();
        let mut parameters = Map::new();
        for (name, value) in form_urlencoded::parse(query.as_bytes()) {
            let value = Value::from(value);
            match parameters.entry(name) {
                Entry::Vacant(entry) => drop(entry.insert(value)),
                // A repeated parameter becomes a list, which no field of `T` accepts.
                Entry::Occupied(mut entry) => {
                    let first = entry.get_mut();
                    *first = Value::Array(vec![first.take(), value]);
                }
            }
        }
        let parameters = Value::Object(parameters);
        let query = fields::read(&parameters);
        query.map(Self).map_err(|error| Problem::new(Code::INVALID_QUERY, error.to_string()))
    }
}

/// The query of every read.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Consistency {
    /// `linearizable` shows every change that was acknowledged before the request. `stale` shows
    /// this node's local data, which may be behind the leader.
    #[param(inline)]
    #[serde(default)]
    consistency: Level,
}

// See `node::Consistency`.
#[derive(Clone, Copy, Default, Deserialize, ToSchema)]
#[schema(default = "linearizable")]
#[serde(rename_all = "lowercase")]
enum Level {
    #[default]
    Linearizable,
    Stale,
}

/// The metadata at one position of the log.
type Image<E> = Arc<AppliedState<rt::Instant<E>, Metadata>>;

impl Consistency {
    /// Whether the request accepts old data.
    pub(super) const fn is_stale(&self) -> bool {
        matches!(self.consistency, Level::Stale)
    }

    fn level(&self) -> node::Consistency {
        match self.consistency {
            Level::Linearizable => node::Consistency::Linearizable,
            Level::Stale => node::Consistency::Stale,
        }
    }

    /// Reads the metadata at the requested consistency level.
    pub(super) async fn read<E: Env>(&self, node: &Node<E>) -> Result<Image<E>, Problem> {
        node.read(self.level(), REQUEST_DEADLINE).await.map_err(problems::of_read)
    }

    /// Like [`read`](Self::read), for answers that report the cluster time as their `offset`.
    pub(super) async fn read_with_time<E: Env>(&self, node: &Node<E>) -> Result<Image<E>, Problem> {
        node.read_with_time(self.level(), REQUEST_DEADLINE).await.map_err(problems::of_read)
    }

    /// Like [`read_with_time`](Self::read_with_time), for answers that depend on the time: see
    /// [`Node::read_at`](node::Node::read_at).
    pub(super) async fn read_at<E: Env>(
        &self,
        node: &Node<E>,
        earlier: Timestamp,
        agree: impl Fn(Timestamp, Timestamp) -> bool + Send + Sync,
    ) -> Result<Image<E>, Problem> {
        let image = node.read_at(self.level(), REQUEST_DEADLINE, earlier, agree).await;
        image.map_err(problems::of_read)
    }
}

/// The largest number of records in one page of a list.
const PAGE_RECORDS_MAX: usize = 1_000;

/// The length of a page.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct PageLimit {
    /// The largest number of records in the answer. 1000 by default.
    #[param(value_type = Option<u32>, minimum = 1, maximum = 1000)]
    #[serde(default = "page_records_max", deserialize_with = "page_limit")]
    pub(super) limit: usize,
}

const fn page_records_max() -> usize {
    PAGE_RECORDS_MAX
}

fn page_limit<'de, D: Deserializer<'de>>(deserializer: D) -> Result<usize, D::Error> {
    let text = String::deserialize(deserializer)?;
    let limit = integer(&text).parse().ok().filter(|limit| (1..=PAGE_RECORDS_MAX).contains(limit));
    limit.ok_or_else(|| {
        D::Error::custom(format!("{} is not a limit (1 to {PAGE_RECORDS_MAX})", quoted(&text)))
    })
}

/// Reads a number in a query, where every value is text.
pub(super) fn number<'de, D, T>(deserializer: D) -> Result<Option<T>, D::Error>
where
    D: Deserializer<'de>,
    T: DeserializeOwned,
{
    let text = String::deserialize(deserializer)?;
    let value = integer(&text).parse().map_or(Value::String(text), |number: u64| number.into());
    fields::read(&value).map(Some).map_err(D::Error::custom)
}

/// A broker in a path: its integer id or its internal UUID.
pub(super) struct BrokerPath(pub(super) BrokerRef);

impl<S: Send + Sync> FromRequestParts<S> for BrokerPath {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let text = path_text(parts, state).await?;
        integer(&text)
            .parse()
            .map(Self)
            .map_err(|error| Problem::new(Code::INVALID_PATH, format!("broker_id: {error}")))
    }
}

/// A topic name in a path. The name is not validated: an invalid name simply matches no topic.
pub(super) struct TopicPath(pub(super) String);

impl<S: Send + Sync> FromRequestParts<S> for TopicPath {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        path_text(parts, state).await.map(Self)
    }
}

/// An offset in a path: seconds of cluster time, copied from an earlier answer.
pub(super) struct OffsetPath(pub(super) Timestamp);

impl<S: Send + Sync> FromRequestParts<S> for OffsetPath {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let text = path_text(parts, state).await?;
        let offset = text.parse().ok().and_then(Timestamp::from_seconds_f64);
        offset.map(Self).ok_or_else(|| {
            let detail = format!(
                "previous_offset: {} is not an offset (seconds, as in the `offset` of an answer, or 0)",
                quoted(&text)
            );
            Problem::new(Code::INVALID_PATH, detail)
        })
    }
}

/// A record offset in a path.
pub(super) struct OffsetInLog(pub(super) RecordOffset);

impl OffsetInLog {
    /// The offset that `text` contains.
    pub(super) fn parse(text: &str) -> Result<RecordOffset, String> {
        let offset = integer(text).parse().ok().and_then(|n: u64| RecordOffset::try_from(n).ok());
        offset.ok_or_else(|| {
            format!("{} is not a record offset (0 to {})", quoted(text), RecordOffset::MAX)
        })
    }
}

impl<S: Send + Sync> FromRequestParts<S> for OffsetInLog {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let offset = Self::parse(&path_text(parts, state).await?);
        offset
            .map(Self)
            .map_err(|detail| Problem::new(Code::INVALID_PATH, format!("offset: {detail}")))
    }
}
