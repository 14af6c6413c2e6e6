//! `/get_history`.

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Deserializer};
use utoipa::openapi::schema::{ObjectBuilder, Schema, Type};
use yakt_base::access::Need;
use yakt_base::machine::Timestamp;
use yakt_cluster::env::Env;
use yakt_cluster::http::access::Principal;
use yakt_cluster::http::operation::{Api, Operation, Route};
use yakt_cluster::http::sharing::step_aside;
use yakt_cluster::http::{Code, Problem};
use yakt_metadata::{Action, HistoryPage, HistoryQuery, Kind};

use super::extract::{Consistency, Query, exact_id};
use super::schema::READ;
use super::watch_query::{period, since};
use crate::service::Service;

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(GET_HISTORY, list::<E>);
}

/// The entries that a reader wants.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub struct Filters {
    /// The kind of the object.
    #[param(schema_with = kinds)]
    kind: Option<String>,
    /// The name of the object. A topic's name also finds the entries that list its partitions.
    #[param(nullable = false)]
    name: Option<String>,
    /// The action. This also finds routine entries.
    #[param(schema_with = actions)]
    action: Option<String>,
    /// The caller. `User:` may be left out.
    #[param(nullable = false)]
    caller: Option<String>,
    /// Only entries from this time on, in seconds since 1970. A date such as
    /// `2026-03-02T09:14:51Z` is understood too.
    #[param(value_type = Option<f64>)]
    #[serde(default, deserialize_with = "since")]
    since: Option<Timestamp>,
    /// Only entries up to this time, given like `since`. A date includes its whole day, minute or
    /// second.
    #[param(value_type = Option<f64>)]
    #[serde(default, deserialize_with = "until")]
    until: Option<Timestamp>,
    /// Only entries with a lower `id`. Send the `next` of the previous page.
    #[param(nullable = false, maximum = 9_007_199_254_740_991_i64)]
    #[serde(default, deserialize_with = "exact_id")]
    before: Option<u64>,
    /// Only entries with a higher `id`.
    #[param(nullable = false, maximum = 9_007_199_254_740_991_i64)]
    #[serde(default, deserialize_with = "exact_id")]
    after: Option<u64>,
    /// Whether to include routine entries, such as changes of ISRs.
    #[param(nullable = false)]
    routine: Option<bool>,
    /// The largest number of entries in the answer. 100 by default.
    #[param(value_type = Option<u32>, minimum = 1, maximum = 1000)]
    limit: Option<usize>,
}

fn until<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Timestamp>, D::Error> {
    period(deserializer).map(|it| Some(it.last))
}

fn one_of(names: &[&str]) -> Schema {
    ObjectBuilder::new().schema_type(Type::String).enum_values(Some(names.to_vec())).build().into()
}

fn kinds() -> Schema {
    one_of(Kind::NAMES)
}

fn actions() -> Schema {
    one_of(Action::NAMES)
}

pub const GET_HISTORY: Operation<Query<Filters, Consistency>, Json<HistoryPage>> = Operation::new(
    Route {
        path: "/get_history",
        role: Need::Read,
        tag: "history",
        summary: "List the latest changes, with their callers and the former values",
        details: "Only an admin sees callers, and the entries about ACLs, users, quotas and tokens.",
        answer: "The entries, newest first.",
        ..READ
    },
);

async fn list<E: Env>(
    State(service): State<Service<E>>,
    reader: Principal,
    Query(filters, consistency, ..): Query<Filters, Consistency>,
) -> Result<Json<HistoryPage>, Problem> {
    let Filters { kind, name, action, caller, since, until, before, after, routine, limit } =
        filters;
    // An empty answer would say that nothing has happened.
    if caller.is_some()
        || kind.as_deref().is_some_and(|it| Kind::parse(it).is_ok_and(Kind::is_for_admins))
    {
        reader.require(Need::Admin)?;
    }
    let routine = routine == Some(true);
    let query =
        HistoryQuery { kind, name, action, caller, since, until, before, after, routine, limit };
    // A new cluster activates its version with its first entry, which this read causes.
    let view = consistency.read_with_time(&service).await?;
    step_aside(true).await;
    let page = view.state.history().page(&query, reader.role().meets(Need::Admin));
    page.map(Json).map_err(|why| Problem::new(Code::INVALID_QUERY, why))
}
