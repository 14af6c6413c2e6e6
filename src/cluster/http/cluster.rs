//! The routes about the node and its cluster, and the requests of operators.
//!
//! A request that changes the membership or the leader returns the updated `/cluster` status. A
//! node that removed itself answers with the last status that it knew. The status does not show
//! snapshots, so the request for a snapshot is answered with 204 and no body.

use std::convert::Infallible;

use axum::Json;
use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::response::IntoResponse;
use futures_util::{StreamExt, stream};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use yakt_base::access::Need;

use super::access::Principal;
use super::body::{parse_and_warn, read_json};
use super::code::Code;
use super::dry_run;
use super::extract::{Member, MemberPath};
use super::fields::Reading;
use super::instance::{Instance, WithInstance, instance};
use super::operation::{Api, GET, JsonList, NamedBody, Operation, POST, Route};
use super::problem::Problem;
use super::ready_limit::ready_limit;
use super::validation::{self, Validation};
use crate::env::Env;
use crate::node::{AnyNode, ClusterStatus, Download, SeenElection};

pub(super) fn add_to<E: Env>(api: &mut impl Api<AnyNode<E>>) {
    api.add(CLUSTER, status::<E>);
    api.add(ELECTIONS, elections::<E>);
    api.add(REMOVE_MEMBER, remove::<E>);
    api.add(PROMOTE_MEMBER, promote::<E>);
    api.add(DISMISS_WITNESS, dismiss::<E>);
    api.add(TRANSFER_LEADERSHIP, transfer::<E>);
    api.add(SKIP_ENTRY, skip::<E>);
    api.add(TAKE_SNAPSHOT, snapshot::<E>);
    api.add(UPGRADE, upgrade::<E>);
    api.add(BACKUP, backup::<E>);
    api.add(HEALTHZ, healthy);
    api.add(READYZ, ready::<E>);
}

/// The defaults of a change of the members or of the leader.
const CHANGE: Route = Route {
    common_refusals: &[Code::NO_LEADER, Code::NOT_NOW, Code::STARTING, Code::OUTCOME_UNKNOWN],
    ..POST
};

pub const CLUSTER: Operation<(), WithInstance<Json<ClusterStatus>>> = Operation::new(Route {
    path: "/cluster",
    role: Need::Read,
    summary: "Show the cluster as this node sees it",
    answer: "The node's status of the cluster.",
    ..GET
});

async fn status<E: Env>(
    State(node): State<AnyNode<E>>,
    caller: Principal,
) -> (Instance, Json<ClusterStatus>) {
    (instance(&node), Json(node.with_problems(node.status(), caller.is_admin())))
}

pub const ELECTIONS: Operation<(), JsonList<SeenElection>> = Operation::new(Route {
    path: "/cluster/elections",
    id: "elections",
    role: Need::Read,
    summary: "List the last elections that this node has seen",
    details: "A node remembers 64 terms, until it stops.",
    answer: "The terms, the oldest first.",
    ..GET
});

async fn elections<E: Env>(State(node): State<AnyNode<E>>) -> Json<Vec<SeenElection>> {
    Json(node.elections())
}

pub const REMOVE_MEMBER: Operation<(MemberPath, Validation), Json<ClusterStatus>> =
    Operation::new(Route {
        method: &Method::DELETE,
        path: "/cluster/nodes/{id}",
        parameter: "The node's id.",
        id: "removeMember",
        role: Need::Admin,
        summary: "Remove a member",
        details: "\
    The vote of the member does not count any more, and a node with a new data directory may use its
    id. A leader hands over its leadership before its removal. A running node stops soon after its
    removal, provided that it can reach another node. If it is restarted with the same data
    directory, it rejoins.

    The answer is 503 `not_now` while too few of the other voters answer the leader. After a 504,
    send the request again: 404 means that the node was removed.",
        answer: "\
    The status without the member. A node that removed itself answers with the last status that \
    it knew.",
        refusals: &[Code::UNKNOWN_MEMBER, Code::LAST_VOTER],
        ..CHANGE
    });

async fn remove<E: Env>(
    State(node): State<AnyNode<E>>,
    MemberPath(member): MemberPath,
    request: Request,
) -> Result<Json<ClusterStatus>, Problem> {
    match validation::without_body::<E>(request).await? {
        (_, true) => dry_run::remove(&node, member).await?,
        (_, false) => node.remove_member(member).await?,
    }
    Ok(Json(node.status()))
}

pub const PROMOTE_MEMBER: Operation<(MemberPath, Validation), Json<ClusterStatus>> =
    Operation::new(Route {
        path: "/cluster/nodes/{id}/promote",
        parameter: "The node's id.",
        id: "promoteMember",
        role: Need::Admin,
        summary: "Make a non-voter a voter",
        details: "\
    The answer is 503 `not_now` while the node does not answer the leader, or has not caught up.
    Nothing changes if the node is a voter already, so the request can be sent again after a 504.",
        answer: "The status with the new voter.",
        refusals: &[Code::UNKNOWN_MEMBER],
        ..CHANGE
    });

async fn promote<E: Env>(
    State(node): State<AnyNode<E>>,
    MemberPath(member): MemberPath,
    request: Request,
) -> Result<Json<ClusterStatus>, Problem> {
    match validation::without_body::<E>(request).await? {
        (_, true) => dry_run::promote(&node, member).await?,
        (_, false) => node.promote_member(member).await?,
    }
    Ok(Json(node.status()))
}

pub const DISMISS_WITNESS: Operation<(MemberPath, Validation), ()> = Operation::new(Route {
    path: "/cluster/nodes/{id}/dismiss",
    parameter: "The node's id.",
    id: "dismissWitness",
    role: Need::Admin,
    summary: "Dismiss a witness",
    details: "\
    A witness is a node that has reported a loss of writes, or that has led with a wrong state. The
    `problems` of `/cluster` name it, also after its removal. A dismissal accepts the cluster's
    present state. The directory of a witness of a loss stays refused. The request can be sent again
    after a 504.",
    answer: "The witness is dismissed.",
    refusals: &[
        Code::UNKNOWN_WITNESS,
        Code::MACHINE_FAULT,
        Code::NO_LEADER,
        Code::STARTING,
        Code::OUTCOME_UNKNOWN,
    ],
    ..POST
});

async fn dismiss<E: Env>(
    State(node): State<AnyNode<E>>,
    MemberPath(witness): MemberPath,
    request: Request,
) -> Result<StatusCode, Problem> {
    let (_, only_validates) = validation::without_body::<E>(request).await?;
    node.dismiss(witness, only_validates).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// A request to make a node the leader.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "node": 2 })))]
pub struct NextLeader {
    /// The id of the next leader.
    #[schema(value_type = u64, minimum = 1, maximum = 9_007_199_254_740_991_i64)]
    pub(crate) node: Member,
}

pub const TRANSFER_LEADERSHIP: Operation<NamedBody<NextLeader>, Json<ClusterStatus>> =
    Operation::new(Route {
        path: "/cluster/leader",
        id: "transferLeadership",
        role: Need::Admin,
        summary: "Make a node the leader",
        details: "\
    The node has to be a voter, and has to answer the leader. Before it leads, it receives all
    entries. Writes pause for a few milliseconds.",
        answer: "The status with the new leader.",
        refusals: &[Code::UNKNOWN_MEMBER, Code::NOT_A_VOTER],
        ..CHANGE
    });

async fn transfer<E: Env>(
    State(node): State<AnyNode<E>>,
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
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(examples(json!({ "index": 812 })))]
pub struct SkippedEntry {
    /// The index of the entry.
    #[schema(maximum = 9_007_199_254_740_991_i64)]
    pub(crate) index: u64,
}

pub const SKIP_ENTRY: Operation<NamedBody<SkippedEntry>, ()> = Operation::new(Route {
    path: "/cluster/skip",
    id: "skipEntry",
    role: Need::Admin,
    summary: "Skip an entry at which the machine panics",
    details: "\
    The entry is skipped on all nodes for good. Every member must answer, and must have panicked at
    this entry. An earlier program may have acknowledged it, so prefer a corrected program.",
    answer: "The entry is skipped.",
    refusals: &[Code::NOT_SKIPPABLE, Code::NO_LEADER, Code::OUTCOME_UNKNOWN],
    ..POST
});

async fn skip<E: Env>(
    State(node): State<AnyNode<E>>,
    request: Request,
) -> Result<StatusCode, Problem> {
    match with_body::<E, SkippedEntry>(request, &["index"]).await? {
        (entry, true) => node.check_skip(entry.index).await?,
        (entry, false) => node.skip_entry(entry.index).await?,
    }
    Ok(StatusCode::NO_CONTENT)
}

pub const TAKE_SNAPSHOT: Operation<Validation, ()> = Operation::new(Route {
    path: "/cluster/snapshot",
    id: "takeSnapshot",
    role: Need::Admin,
    summary: "Take a snapshot on this node",
    details: "\
    The snapshot contains everything that the node had applied at the time of the request. The node
    then deletes the log entries that are in the snapshot, except those that it keeps for slow
    nodes.",
    answer: "The snapshot is on the node's disk.",
    refusals: &[Code::STARTING, Code::MACHINE_FAULT, Code::OUTCOME_UNKNOWN],
    ..POST
});

async fn snapshot<E: Env>(
    State(node): State<AnyNode<E>>,
    request: Request,
) -> Result<StatusCode, Problem> {
    if let (_, false) = validation::without_body::<E>(request).await? {
        node.take_snapshot().await?;
    }
    Ok(StatusCode::NO_CONTENT)
}

pub const UPGRADE: Operation<Validation, Json<ClusterStatus>> = Operation::new(Route {
    path: "/cluster/upgrade",
    id: "upgrade",
    role: Need::Admin,
    summary: "Activate the newest version",
    details: "\
    First start the new program on every node. Afterwards, no node can return to a program that
    lacks this version. If the newest version is already active, nothing changes. The answer is 503
    `not_now` while a member does not answer.",
    answer: "The status with the active version.",
    refusals: &[Code::OUTDATED_MEMBER],
    ..CHANGE
});

async fn upgrade<E: Env>(
    State(node): State<AnyNode<E>>,
    request: Request,
) -> Result<Json<ClusterStatus>, Problem> {
    match validation::without_body::<E>(request).await? {
        (_, true) => dry_run::upgrade(&node).await?,
        (_, false) => drop(node.upgrade().await?),
    }
    Ok(Json(node.status()))
}

pub const BACKUP: Operation<(), Bytes> = Operation::new(Route {
    path: "/cluster/backup",
    id: "backup",
    role: Need::Admin,
    summary: "Download a backup",
    details: "\
    The backup contains every change that was acknowledged before the request, and a checksum.
    `yakt restore` founds a cluster from it. A node sends at most two backups at the same time.",
    answer: "The backup.",
    refusals: &[Code::MACHINE_FAULT, Code::NO_LEADER, Code::OVERLOADED, Code::STARTING],
    ..GET
});

async fn backup<E: Env>(State(node): State<AnyNode<E>>) -> Result<impl IntoResponse, Problem> {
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

pub const HEALTHZ: Operation<(), String> = Operation::new(Route {
    path: "/healthz",
    role: Need::Nothing,
    summary: "Check that the process answers",
    answer: "The process answers.",
    ..GET
});

async fn healthy() -> &'static str {
    "ok\n"
}

pub const READYZ: Operation<(), String> = Operation::new(Route {
    path: "/readyz",
    role: Need::Nothing,
    summary: "Check that the node can serve requests",
    details: "\
    The node is ready if it reaches a leader that confirms its leadership and can commit entries.
    Otherwise, `detail` has the reason.",
    answer: "The node can serve requests.",
    refusals: &[Code::NOT_READY],
    ..GET
});

async fn ready<E: Env>(
    State(node): State<AnyNode<E>>,
) -> Result<(Instance, &'static str), Problem> {
    match node.check_ready(ready_limit(&node)).await {
        Ok(()) => Ok((instance(&node), "ok\n")),
        Err(reason) => Err(Problem::new(Code::NOT_READY, reason)),
    }
}
