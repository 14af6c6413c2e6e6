//! The endpoints that brokers and clients poll: a snapshot of the metadata, or the changes since
//! the last answer.
//!
//! A poller sends the `offset` of its last answer. If that offset is at most ten minutes old in
//! cluster time, the new answer is the current snapshot. With `?mode=diff`, it contains only the
//! changes since the offset. For older offsets, the answer is the complete snapshot. The `offset`
//! of the new answer is the present cluster time. So `offset − previous_offset` is the age of the
//! poller's offset. Every later change has a timestamp after the new `offset`.
//!
//! The age alone decides, also for an offset from the poller's own clock, from before the cluster
//! was founded, or from the future. Only `?mode=diff` and `?history=` ask whether this cluster
//! issued the offset. If it did not, the answer is the complete snapshot. A diff from such an
//! offset would miss changes: the offset may be in milliseconds, or refer to writes that a restore
//! has lost.
//!
//! The answer's `history` identifies the leadership that issued its `offset`. If a poller sends it
//! back as `?history=`, the node also recognises offsets of a former cluster on the same addresses.
//!
//! With `?wait=SECONDS`, the node holds back an empty diff until a change arrives or the time is
//! up. So a poller learns of a change immediately, without polling often.

use std::time::Duration;

use axum::Extension;
use axum::extract::State;
use axum::response::Response;
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use utoipa::ToSchema;

use super::Node;
use super::extract::{Consistency, OffsetPath, Query};
use super::pages::Pages;
use super::render_queue::RenderQueue;
use super::schema::{BrokerAnswer, ClientAnswer, READ, snapshot_name};
use super::waiting_room::WaitingRoom;
use crate::env::{Env, rt};
use crate::http::description::refusals;
use crate::http::extract::integer;
use crate::http::{Code, Problem};
use crate::kraft::metadata::{Audience, SnapshotKind, State as Metadata, snapshot_kind};
use crate::machine::{HistoryId, Replicated};
use crate::quote::quoted;

/// Longest time that an answer waits for a change.
const WAIT_MAX: Duration = Duration::from_mins(1);

refusals! {
    PollRefusals: READ, [Code::INVALID_PATH];
}

/// The query of a poller, besides [`Consistency`].
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct PollQuery {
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
type Poll = (OffsetPath, Query<Consistency>, Query<PollQuery>);

/// Poll the metadata as a broker
///
/// Returns the current snapshot if the offset is at most 10 minutes old in cluster time. Returns
/// the complete snapshot if the offset is older.
#[utoipa::path(
    get,
    path = "/broker_mgmt/{previous_offset}",
    operation_id = "brokerMgmt",
    tag = "polling",
    params(
        (
            "previous_offset" = f64, Path,
            description = "The `offset` of the last answer, or 0 for the first request."
        ),
        Consistency,
        PollQuery,
    ),
    responses(
        (status = 200, description = "A snapshot, or a diff.", body = BrokerAnswer),
        PollRefusals,
    )
)]
pub(super) async fn brokers<E: Env>(
    State(node): State<Node<E>>,
    Extension(queue): Extension<RenderQueue>,
    Extension(room): Extension<WaitingRoom>,
    request: Poll,
) -> Result<Response, Problem> {
    poll(&node, queue, &room, request, Audience::Broker).await
}

/// Poll topics, partitions and brokers as a client
///
/// Returns the current snapshot if the offset is at most 10 minutes old in cluster time. Returns
/// the complete snapshot if the offset is older.
#[utoipa::path(
    get,
    path = "/client_mgmt/{previous_offset}",
    operation_id = "clientMgmt",
    tag = "polling",
    params(
        (
            "previous_offset" = f64, Path,
            description = "The `offset` of the last answer, or 0 for the first request."
        ),
        Consistency,
        PollQuery,
    ),
    responses(
        (status = 200, description = "A snapshot, or a diff.", body = ClientAnswer),
        PollRefusals,
    )
)]
pub(super) async fn clients<E: Env>(
    State(node): State<Node<E>>,
    Extension(queue): Extension<RenderQueue>,
    Extension(room): Extension<WaitingRoom>,
    request: Poll,
) -> Result<Response, Problem> {
    poll(&node, queue, &room, request, Audience::Client).await
}

async fn poll<E: Env>(
    node: &Node<E>,
    queue: RenderQueue,
    room: &WaitingRoom,
    (OffsetPath(previous), Query(consistency), Query(query)): Poll,
    audience: Audience,
) -> Result<Response, Problem> {
    let agree = |one, other| snapshot_kind(one, previous) == snapshot_kind(other, previous);
    let needs_issued_offset = query.mode == Mode::Diff || query.history.is_some();
    let deadline = rt::now::<E>() + query.wait;
    let mut image = consistency.read_at(node, previous, agree).await?;
    let pages = loop {
        let state = &image.state;
        let offset = state.last_stamp();
        if needs_issued_offset && !state.has_issued(previous, query.history) {
            break snapshot(state, SnapshotKind::Complete, audience);
        }
        if query.mode == Mode::Snapshot {
            break snapshot(state, snapshot_kind(offset, previous), audience);
        }
        let Some(diff) = state.diff_since(offset, previous, audience) else {
            // The offset is too old for a diff.
            break snapshot(state, SnapshotKind::Complete, audience);
        };
        let left = deadline - rt::now::<E>().min(deadline);
        if diff.is_empty() && !left.is_zero() {
            let waiter = room.enter();
            let changed = waiter.next_change(node, state.next_offset());
            let changed = rt::timeout::<E, _>(left, changed).await;
            waiter.take_turn().await;
            if let Some(Some(changed)) = changed {
                image = changed;
                continue;
            }
        }
        break Pages::of_diff(offset, state.position(), diff);
    };
    pages?.respond(queue).await
}

fn snapshot(
    state: &Replicated<Metadata>,
    kind: SnapshotKind,
    audience: Audience,
) -> Result<Pages, Problem> {
    Pages::of_image(
        snapshot_name(kind),
        state.last_stamp(),
        state.position(),
        &state.image(kind, audience),
    )
}
