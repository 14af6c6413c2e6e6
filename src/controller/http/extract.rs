//! Parameters in the path and the query of requests about the metadata.

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer};
use serde_json::json;
use utoipa::IntoParams;
use yakt_base::machine::Timestamp;
use yakt_base::quote::quoted;
use yakt_cluster::env::Env;
use yakt_cluster::http::extract::{integer, path_text};
use yakt_cluster::http::fields::names_of;
use yakt_cluster::http::operation::{Draft, Input, NoBody};
use yakt_cluster::http::query::{Level, Parameters};
use yakt_cluster::http::{Code, Problem};
use yakt_cluster::node;
use yakt_metadata::BrokerRef;
use yakt_metadata::limits::EPOCH_MAX;

use super::problems;
use super::synonyms::reading;
use crate::service::{Service, View};

/// Reads an id that every JSON parser can hold.
pub(super) fn exact_id<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u64>, D::Error> {
    match Option::deserialize(from)? {
        Some(id) if id > EPOCH_MAX => Err(D::Error::custom(format!("{id} exceeds {EPOCH_MAX}"))),
        id => Ok(id),
    }
}

/// The whole query of a request, as up to three structs. A handler has only one `Query`, because
/// any other parameter counts as unknown.
pub struct Query<A, B = Nothing, C = Nothing>(pub(super) A, pub(super) B, pub(super) C);

/// A part of a query without parameters.
#[derive(Deserialize, IntoParams)]
pub struct Nothing {}

impl<S, A, B, C> FromRequestParts<S> for Query<A, B, C>
where
    S: Send + Sync,
    A: DeserializeOwned,
    B: DeserializeOwned,
    C: DeserializeOwned,
{
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let known = [names_of::<A>(), names_of::<B>(), names_of::<C>()].concat();
        let mut parameters = Parameters::of(parts, &known, &reading())?;
        Ok(Self(parameters.take()?, parameters.take()?, parameters.take()?))
    }
}

impl<A: IntoParams, B: IntoParams, C: IntoParams> Input for Query<A, B, C> {
    type Body = NoBody;

    fn describe(draft: &mut Draft) {
        draft.query::<A>();
        draft.query::<B>();
        draft.query::<C>();
    }
}

/// The query of every read.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct Consistency {
    /// `linearizable` shows every change that was acknowledged before the request. `stale` shows
    /// this node's local data, which may be behind the leader.
    #[param(inline)]
    #[serde(default)]
    consistency: Level,
}

impl Consistency {
    pub(super) fn level(&self) -> node::Consistency {
        self.consistency.into()
    }

    /// Reads the metadata at the requested consistency level.
    pub(super) async fn read<E: Env>(&self, service: &Service<E>) -> Result<View<E>, Problem> {
        service.read(self.level()).await.map_err(problems::of_read)
    }

    /// Like [`read`](Self::read), for answers that report the cluster time as their `offset`.
    pub(super) async fn read_with_time<E: Env>(
        &self,
        service: &Service<E>,
    ) -> Result<View<E>, Problem> {
        service.read_with_time(self.level()).await.map_err(problems::of_read)
    }
}

/// The largest number of records in one page of a list.
const PAGE_RECORDS_MAX: usize = 1_000;

/// The length of a page.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct PageLimit {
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

/// A broker in a path: its integer id or its internal UUID.
pub struct BrokerPath(pub(super) BrokerRef);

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

impl Input for BrokerPath {
    type Body = NoBody;

    fn describe(draft: &mut Draft) {
        let schema = draft.reference::<BrokerRef>();
        draft.path(&schema);
    }
}

/// The parameter of a path, unchecked. An illegal topic name simply matches no topic.
pub(super) struct PathText(pub(super) String);

impl<S: Send + Sync> FromRequestParts<S> for PathText {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        path_text(parts, state).await.map(Self)
    }
}

/// An offset in a path: seconds of cluster time, copied from an earlier answer.
pub struct OffsetPath(pub(super) Timestamp);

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

impl Input for OffsetPath {
    type Body = NoBody;

    fn describe(draft: &mut Draft) {
        draft.path(&json!({ "type": "number", "format": "double" }));
    }
}
