//! The routes about the node and its cluster, and the requests of operators.
//!
//! A request that changes the membership or the leader returns the updated `/cluster` status. A
//! node that removed itself answers with the last status that it knew. The status does not show
//! snapshots, so the request for a snapshot is answered with 204 and no body.

use std::convert::Infallible;

use axum::Json;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::{MethodRouter, delete, get, post};
use futures_util::{StreamExt, stream};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use utoipa::{OpenApi, ToSchema};
use yakt_base::machine::Machine;

use super::access::Principal;
use super::body::{parse_and_warn, read_json};
use super::checks;
use super::cluster_watch;
use super::code::Code;
use super::description::{BODY, refusals};
use super::dry_run;
use super::extract::{Member, MemberPath};
use super::fields::Reading;
use super::instance::{Instance, instance};
use super::problem::Problem;
use super::ready_limit::ready_limit;
use super::report;
use super::tokens;
use super::validation::{self, Validation, WITHOUT_BODY};
use crate::env::Env;
use crate::node::{ClusterStatus, Download, Node, SeenElection};

/// The description of these endpoints.
#[derive(OpenApi)]
#[openapi(
    paths(status, cluster_watch::watch, remove, promote, dismiss, transfer, snapshot, upgrade, skip, backup, report::show, report::data, healthy, ready,
        elections, tokens::caller, tokens::list, tokens::add, tokens::revoke, tokens::resume,
        checks::show, checks::enforce),
    components(schemas(Problem)),
    tags(
        (name = "node", description = "The asked node and its cluster."),
        (name = "access", description = "Tokens and roles.")
    ),
    servers((url = "/", description = "The asked node."))
)]
struct Description;

/// The description of [`cluster_routes`], to be merged with a service's own `utoipa` document.
pub fn cluster_description() -> utoipa::openapi::OpenApi {
    Description::openapi()
}

refusals! {
    // The only error is a method that the path does not take.
    AnyPath: [Code::METHOD_NOT_ALLOWED];
    RemoveRefusals: [Code::INVALID_PATH, Code::UNKNOWN_MEMBER, Code::LAST_VOTER], WITHOUT_BODY, CHANGE;
    PromoteRefusals: [Code::INVALID_PATH, Code::UNKNOWN_MEMBER], WITHOUT_BODY, CHANGE;
    DismissRefusals: [Code::INVALID_PATH, Code::UNKNOWN_WITNESS, Code::MACHINE_FAULT], WITHOUT_BODY,
        [Code::NO_LEADER, Code::STARTING, Code::OUTCOME_UNKNOWN];
    TransferRefusals: BODY, [Code::INVALID_QUERY, Code::UNKNOWN_MEMBER, Code::NOT_A_VOTER], CHANGE;
    SnapshotRefusals: WITHOUT_BODY, [Code::STARTING, Code::MACHINE_FAULT, Code::OUTCOME_UNKNOWN];
    UpgradeRefusals: WITHOUT_BODY, [Code::OUTDATED_MEMBER], CHANGE;
    SkipRefusals: BODY, [Code::INVALID_QUERY, Code::NOT_SKIPPABLE, Code::NO_LEADER, Code::OUTCOME_UNKNOWN];
    BackupRefusals: [Code::MACHINE_FAULT, Code::NO_LEADER, Code::OVERLOADED, Code::STARTING];
    ReadyRefusals: [Code::NOT_READY];
}

/// Errors of every change of members or of the leader.
const CHANGE: [Code; 4] = [Code::NO_LEADER, Code::NOT_NOW, Code::STARTING, Code::OUTCOME_UNKNOWN];

/// The paths and handlers of [`cluster_router`](super::cluster_router), for a service that builds
/// one router from a list. Pass that router to [`protect`](super::protect).
pub(super) fn cluster_routes<E: Env, M: Machine>() -> Vec<(&'static str, MethodRouter<Node<E, M>>)>
{
    vec![
        ("/cluster", get(status::<E, M>)),
        ("/cluster/watch", get(cluster_watch::watch::<E, M>)),
        ("/cluster/elections", get(elections::<E, M>)),
        ("/cluster/nodes/{id}", delete(remove::<E, M>)),
        ("/cluster/nodes/{id}/promote", post(promote::<E, M>)),
        ("/cluster/nodes/{id}/dismiss", post(dismiss::<E, M>)),
        ("/cluster/leader", post(transfer::<E, M>)),
        ("/cluster/snapshot", post(snapshot::<E, M>)),
        ("/cluster/upgrade", post(upgrade::<E, M>)),
        ("/cluster/skip", post(skip::<E, M>)),
        ("/cluster/backup", get(backup::<E, M>)),
        ("/cluster/report", get(report::show::<E, M>)),
        ("/cluster/report/data", get(report::data::<E, M>)),
        ("/cluster/caller", get(tokens::caller::<E, M>)),
        ("/cluster/tokens", get(tokens::list::<E, M>).post(tokens::add::<E, M>)),
        ("/cluster/tokens/{name}", delete(tokens::revoke::<E, M>)),
        ("/cluster/tokens/{name}/resume", post(tokens::resume::<E, M>)),
        ("/cluster/checks", get(checks::show::<E, M>).post(checks::enforce::<E, M>)),
        ("/healthz", get(healthy)),
        ("/readyz", get(ready::<E, M>)),
    ]
}

/// Show the cluster as this node sees it
#[utoipa::path(
    get,
    path = "/cluster",
    operation_id = "cluster",
    tag = "node",
    responses(
        (
            status = 200,
            description = "The node's status of the cluster.",
            body = ClusterStatus,
            headers((
                "yakt-instance" = Uuid,
                description = "The id of the answering process, which changes at each start. \
                               `/readyz` returns this header, too."
            ))
        ),
        AnyPath,
    )
)]
async fn status<E: Env, M: Machine>(
    State(node): State<Node<E, M>>,
    caller: Principal,
) -> (Instance, Json<ClusterStatus>) {
    (instance(&node), Json(node.with_problems(node.status(), caller.is_admin())))
}

/// List the last elections that this node has seen
///
/// A node remembers 64 terms, until it stops.
#[utoipa::path(
    get,
    path = "/cluster/elections",
    operation_id = "elections",
    tag = "node",
    responses((status = 200, description = "The terms, the oldest first.", body = Vec<SeenElection>), AnyPath)
)]
async fn elections<E: Env, M: Machine>(State(node): State<Node<E, M>>) -> Json<Vec<SeenElection>> {
    Json(node.elections())
}

/// Remove a member
///
/// The vote of the member does not count any more, and a node with a new data directory may use its
/// id. A leader hands over its leadership before its removal. A running node stops soon after its
/// removal, provided that it can reach another node. If it is restarted with the same data
/// directory, it rejoins.
///
/// The answer is 503 `not_now` while too few of the other voters answer the leader. After a 504,
/// send the request again: 404 means that the node was removed.
#[utoipa::path(
    delete,
    path = "/cluster/nodes/{id}",
    operation_id = "removeMember",
    tag = "node",
    params((
        "id" = u64, Path, minimum = 1, maximum = 9_007_199_254_740_991_i64, description = "The node's id."
    ), Validation),
    responses(
        (
            status = 200,
            description = "The status without the member. A node that removed itself answers with \
                           the last status that it knew.",
            body = ClusterStatus
        ),
        RemoveRefusals,
    )
)]
async fn remove<E: Env, M: Machine>(
    State(node): State<Node<E, M>>,
    MemberPath(member): MemberPath,
    request: Request,
) -> Result<Json<ClusterStatus>, Problem> {
    match validation::without_body::<E>(request).await? {
        (_, true) => dry_run::remove(&node, member).await?,
        (_, false) => node.remove_member(member).await?,
    }
    Ok(Json(node.status()))
}

/// Make a non-voter a voter
///
/// The answer is 503 `not_now` while the node does not answer the leader, or has not caught up.
/// Nothing changes if the node is a voter already, so the request can be sent again after a 504.
#[utoipa::path(
    post,
    path = "/cluster/nodes/{id}/promote",
    operation_id = "promoteMember",
    tag = "node",
    params((
        "id" = u64,
        Path,
        minimum = 1,
        maximum = 9_007_199_254_740_991_i64,
        description = "The node's id."
    ), Validation),
    responses(
        (status = 200, description = "The status with the new voter.", body = ClusterStatus),
        PromoteRefusals,
    )
)]
async fn promote<E: Env, M: Machine>(
    State(node): State<Node<E, M>>,
    MemberPath(member): MemberPath,
    request: Request,
) -> Result<Json<ClusterStatus>, Problem> {
    match validation::without_body::<E>(request).await? {
        (_, true) => dry_run::promote(&node, member).await?,
        (_, false) => node.promote_member(member).await?,
    }
    Ok(Json(node.status()))
}

/// Dismiss a witness
///
/// A witness is a node that has reported a loss of writes, or that has led with a wrong state. The
/// `problems` of `/cluster` name it, also after its removal. A dismissal accepts the cluster's
/// present state. The directory of a witness of a loss stays refused. The request can be sent again
/// after a 504.
#[utoipa::path(
    post,
    path = "/cluster/nodes/{id}/dismiss",
    operation_id = "dismissWitness",
    tag = "node",
    params((
        "id" = u64,
        Path,
        minimum = 1,
        maximum = 9_007_199_254_740_991_i64,
        description = "The node's id."
    ), Validation),
    responses((status = 204, description = "The witness is dismissed."), DismissRefusals)
)]
async fn dismiss<E: Env, M: Machine>(
    State(node): State<Node<E, M>>,
    MemberPath(witness): MemberPath,
    request: Request,
) -> Result<StatusCode, Problem> {
    let (_, only_validates) = validation::without_body::<E>(request).await?;
    node.erased().dismiss(witness, only_validates).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// A request to make a node the leader.
#[derive(Deserialize, ToSchema)]
#[schema(examples(json!({ "node": 2 })))]
struct NextLeader {
    /// The id of the next leader.
    #[schema(value_type = u64, minimum = 1, maximum = 9_007_199_254_740_991_i64)]
    node: Member,
}

/// Make a node the leader
///
/// The node has to be a voter, and has to answer the leader. Before it leads, it receives all
/// entries. Writes pause for a few milliseconds.
#[utoipa::path(
    post,
    path = "/cluster/leader",
    operation_id = "transferLeadership",
    tag = "node",
    params(Validation),
    request_body = NextLeader,
    responses(
        (status = 200, description = "The status with the new leader.", body = ClusterStatus),
        TransferRefusals,
    )
)]
async fn transfer<E: Env, M: Machine>(
    State(node): State<Node<E, M>>,
    request: Request,
) -> Result<Json<ClusterStatus>, Problem> {
    let (next, only_checks) = with_body::<E, NextLeader>(request, &["node"]).await?;
    if only_checks {
        dry_run::transfer(&node, next.node.0).await?;
    } else {
        node.transfer_leader(next.node.0).await?;
    }
    Ok(Json(node.status()))
}

/// The body of `request`, which has `fields`, and whether the change must only be checked.
async fn with_body<E: Env, T: DeserializeOwned>(
    request: Request,
    fields: &'static [&'static str],
) -> Result<(T, bool), Problem> {
    let (head, body) = request.into_parts();
    let mut body = read_json::<E>(&head.headers, body).await?;
    let in_body = body.as_object_mut().map(|body| validation::take_from(body, &[])).transpose()?;
    let value = parse_and_warn(&body, &head.extensions)?;
    Ok((value, validation::in_query(&head, fields, &Reading::default())? || in_body == Some(true)))
}

/// A request to skip a log entry.
#[derive(Deserialize, ToSchema)]
#[schema(examples(json!({ "index": 812 })))]
struct SkippedEntry {
    /// The index of the entry.
    #[schema(maximum = 9_007_199_254_740_991_i64)]
    index: u64,
}

/// Skip an entry at which the machine panics
///
/// The entry is skipped on all nodes for good. Every member must answer, and must have panicked at
/// this entry. An earlier program may have acknowledged it, so prefer a corrected program.
#[utoipa::path(
    post,
    path = "/cluster/skip",
    operation_id = "skipEntry",
    tag = "node",
    params(Validation),
    request_body = SkippedEntry,
    responses((status = 204, description = "The entry is skipped."), SkipRefusals)
)]
async fn skip<E: Env, M: Machine>(
    State(node): State<Node<E, M>>,
    request: Request,
) -> Result<StatusCode, Problem> {
    match with_body::<E, SkippedEntry>(request, &["index"]).await? {
        (entry, true) => node.check_skip(entry.index).await?,
        (entry, false) => node.skip_entry(entry.index).await?,
    }
    Ok(StatusCode::NO_CONTENT)
}

/// Take a snapshot on this node
///
/// The snapshot contains everything that the node had applied at the time of the request. The node
/// then deletes the log entries that are in the snapshot, except those that it keeps for slow
/// nodes.
#[utoipa::path(
    post,
    path = "/cluster/snapshot",
    operation_id = "takeSnapshot",
    tag = "node",
    params(Validation),
    responses((status = 204, description = "The snapshot is on the node's disk."), SnapshotRefusals)
)]
async fn snapshot<E: Env, M: Machine>(
    State(node): State<Node<E, M>>,
    request: Request,
) -> Result<StatusCode, Problem> {
    if let (_, false) = validation::without_body::<E>(request).await? {
        node.take_snapshot().await?;
    }
    Ok(StatusCode::NO_CONTENT)
}

/// Activate the newest version
///
/// First start the new program on every node. Afterwards, no node can return to a program that
/// lacks this version. If the newest version is already active, nothing changes. The answer is 503
/// `not_now` while a member does not answer.
#[utoipa::path(
    post,
    path = "/cluster/upgrade",
    operation_id = "upgrade",
    tag = "node",
    params(Validation),
    responses(
        (status = 200, description = "The status with the active version.", body = ClusterStatus),
        UpgradeRefusals,
    )
)]
async fn upgrade<E: Env, M: Machine>(
    State(node): State<Node<E, M>>,
    request: Request,
) -> Result<Json<ClusterStatus>, Problem> {
    match validation::without_body::<E>(request).await? {
        (_, true) => dry_run::upgrade(&node).await?,
        (_, false) => drop(node.upgrade().await?),
    }
    Ok(Json(node.status()))
}

/// Download a backup
///
/// The backup contains every change that was acknowledged before the request, and a checksum.
/// `yakt restore` founds a cluster from it. A node sends at most two backups at the same time.
#[utoipa::path(
    get,
    path = "/cluster/backup",
    operation_id = "backup",
    tag = "node",
    responses(
        (status = 200, description = "The backup.", content_type = "application/octet-stream"),
        BackupRefusals,
    )
)]
async fn backup<E: Env, M: Machine>(
    State(node): State<Node<E, M>>,
) -> Result<impl IntoResponse, Problem> {
    let headers = [
        (header::CONTENT_DISPOSITION, "attachment; filename=\"yakt.backup\""),
        (header::CACHE_CONTROL, "no-store"),
    ];
    Ok(match node.download_backup(true).await? {
        Download::Whole(bytes) => (headers, bytes).into_response(),
        Download::Streamed(len, mut pieces) => {
            // The length lets every client notice a backup that is cut off.
            let pieces = stream::poll_fn(move |context| pieces.poll_recv(context));
            let body = Body::from_stream(pieces.map(Ok::<_, Infallible>));
            (headers, [(header::CONTENT_LENGTH, HeaderValue::from(len))], body).into_response()
        }
    })
}

/// Check that the process answers
#[utoipa::path(
    get,
    path = "/healthz",
    operation_id = "healthz",
    tag = "node",
    responses((status = 200, description = "The process answers.", body = String), AnyPath)
)]
async fn healthy() -> &'static str {
    "ok\n"
}

/// Check that the node can serve requests
///
/// The node is ready if it reaches a leader that confirms its leadership and can commit entries.
/// Otherwise, `detail` has the reason.
#[utoipa::path(
    get,
    path = "/readyz",
    operation_id = "readyz",
    tag = "node",
    responses((status = 200, description = "The node can serve requests.", body = String), ReadyRefusals)
)]
async fn ready<E: Env, M: Machine>(
    State(node): State<Node<E, M>>,
) -> Result<(Instance, &'static str), Problem> {
    match node.check_ready(ready_limit(&node)).await {
        Ok(()) => Ok((instance(&node), "ok\n")),
        Err(reason) => Err(Problem::new(Code::NOT_READY, reason)),
    }
}
