//! The endpoints that brokers and clients poll: a snapshot of the metadata, or the changes since
//! the last answer.
//! [`Service::poll`] has the rules.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::handler::Handler;
use axum::response::Response;
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use utoipa::ToSchema;
use yakt_base::access::Need;
use yakt_base::machine::HistoryId;
use yakt_base::quote::quoted;
use yakt_cluster::env::Env;
use yakt_cluster::http::Problem;
use yakt_cluster::http::access::Principal;
use yakt_cluster::http::extract::integer;
use yakt_cluster::http::operation::{Api, Operation, Route};
use yakt_cluster::http::sharing::step_aside;
use yakt_metadata::Audience;

use super::compression;
use super::extract::{Consistency, OffsetPath, Query};
use super::pages::Pages;
use super::problems::of_read;
use super::schema::{BrokerAnswer, ClientAnswer, READ, snapshot_name};
use crate::service::{Poll, Polled, Service};

/// Longest time that an answer waits for a change.
const WAIT_MAX: Duration = Duration::from_mins(1);

pub(super) fn add_to<E: Env>(api: &mut impl Api<Service<E>>) {
    api.add(BROKER_MGMT, brokers::<E>.layer(compression::layer()));
    api.add(CLIENT_MGMT, clients::<E>.layer(compression::layer()));
}

/// The query of a poller, besides [`Consistency`].
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub struct PollQuery {
    /// `diff` returns only the changes since the offset, or the complete snapshot if the offset is
    /// more than 10 minutes old, or if this cluster never issued it.
    #[param(inline)]
    #[serde(default)]
    mode: Mode,
    /// The `history` of the answer that contained the offset. If the offset comes from another
    /// leadership or another cluster, the answer is the complete snapshot.
    #[param(value_type = Option<String>, pattern = "^[0-9a-fA-F]{16}$")]
    #[serde(default, deserialize_with = "history")]
    history: Option<HistoryId>,
    /// With `mode=diff`: if nothing has changed since the offset, the answer waits for a change,
    /// but at most this number of seconds.
    #[param(value_type = Option<u32>, minimum = 0, maximum = 60)]
    #[serde(default, deserialize_with = "wait")]
    wait: Duration,
}

fn wait<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    let text = String::deserialize(deserializer)?;
    let seconds = integer(&text).parse().ok().filter(|seconds| *seconds <= WAIT_MAX.as_secs());
    seconds.map(Duration::from_secs).ok_or_else(|| {
        let max = WAIT_MAX.as_secs();
        D::Error::custom(format!("{} is not a number of seconds (0 to {max})", quoted(&text)))
    })
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize, ToSchema)]
#[schema(default = "snapshot")]
#[serde(rename_all = "lowercase")]
enum Mode {
    #[default]
    Snapshot,
    Diff,
}

/// Reads the `history` of an earlier answer.
pub(super) fn history<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<HistoryId>, D::Error> {
    let text = String::deserialize(deserializer)?;
    text.parse().map(Some).map_err(|_| {
        let allowed = "a history (16 hexadecimal digits, as in the `history` of an answer)";
        D::Error::custom(format!("{} is not {allowed}", quoted(&text)))
    })
}

/// The parameters of a poller.
type Asked = (Principal, OffsetPath, Query<Consistency, PollQuery>);

pub const BROKER_MGMT: Operation<(OffsetPath, Query<Consistency, PollQuery>), Json<BrokerAnswer>> =
    Operation::new(Route {
        path: "/broker_mgmt/{previous_offset}",
        parameter: "The `offset` of the last answer, or 0 for the first request.",
        role: Need::Read,
        tag: "polling",
        summary: "Poll the metadata as a broker",
        details: "\
    Returns the current snapshot if the offset is at most 10 minutes old in cluster time. Returns
    the complete snapshot if the offset is older.",
        answer: "A snapshot, or a diff.",
        ..READ
    });

async fn brokers<E: Env>(
    State(service): State<Service<E>>,
    request: Asked,
) -> Result<Response, Problem> {
    poll(&service, request, Audience::Broker).await
}

pub const CLIENT_MGMT: Operation<(OffsetPath, Query<Consistency, PollQuery>), Json<ClientAnswer>> =
    Operation::new(Route {
        path: "/client_mgmt/{previous_offset}",
        parameter: "The `offset` of the last answer, or 0 for the first request.",
        role: Need::Read,
        tag: "polling",
        summary: "Poll topics, partitions and brokers as a client",
        details: "\
    Returns the current snapshot if the offset is at most 10 minutes old in cluster time. Returns
    the complete snapshot if the offset is older.",
        answer: "A snapshot, or a diff.",
        ..READ
    });

async fn clients<E: Env>(
    State(service): State<Service<E>>,
    request: Asked,
) -> Result<Response, Problem> {
    poll(&service, request, Audience::Client).await
}

async fn poll<E: Env>(
    service: &Service<E>,
    (caller, OffsetPath(previous), Query(consistency, query, _)): Asked,
    audience: Audience,
) -> Result<Response, Problem> {
    let diff = (query.mode == Mode::Diff).then_some(query.wait);
    let poll =
        Poll { previous, history: query.history, audience, consistency: consistency.level(), diff };
    let (view, polled) = service.poll(poll).await.map_err(of_read)?;
    let (offset, position) = (view.state.last_stamp(), view.state.position());
    let has_gaps = match polled {
        Polled::Diff(_) => view.state.is_far_past(previous),
        Polled::Snapshot(_) => view.state.may_have_long_gaps(),
    };
    step_aside(has_gaps).await;
    let pages = match polled {
        Polled::Diff(diff) => Pages::of_diff(offset, position, diff),
        Polled::Snapshot(kind) => Pages::of_image(
            snapshot_name(kind),
            offset,
            position,
            &view.state.image(kind, audience),
        ),
    };
    pages?
        .with_gaps(has_gaps)
        .for_admin(caller.role().meets(Need::Admin))
        .respond(service.queue())
        .await
}
