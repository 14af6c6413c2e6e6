//! The answering side of a connection.
//!
//! Appends and snapshot chunks of one connection are handled in order. Up to `CALLS_MAX` other
//! requests are handled at the same time. At this limit, the server stops reading, and the caller
//! must wait.
//!
//! The memory that callers can take is bounded. There are at most
//! [`ConnectionLimits::raft`](crate::node::ConnectionLimits::raft) connections (see `slots`). With
//! the default, 128, frames take at most 122 MiB. A caller is a *stranger* until it names this
//! cluster, and then a *member*. Strangers take about 1 MiB of this memory (see `inbox`). A
//! snapshot in transfer takes additional memory (see `receiving`).

use std::io;
use std::sync::Arc;

use openraft::AsyncRuntime;
use openraft::raft::{VoteRequest, VoteResponse};
use openraft_rt::{Select2, Select4};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::sync::{Semaphore, mpsc, oneshot};

use super::appends::append_queue;
use super::entrance::Entrance;
use super::frame;
use super::inbox::{self, Incoming, Room};
pub use super::local::{LeaderHeard, Local};
use super::message::{Call, Hello, Request, Response, Return};
use super::receiving::{Receiving, Transfers};
use super::slots::{Admitted, Slot, Slots};
use crate::env::{Env, Listener, rt};
use crate::quiet::Quiet;
use crate::raft::config::{
    ACCEPT_BACKOFF, ANSWERS_MAX, CALLS_MAX, SNAPSHOT_CHUNK_PATIENCE, STRANGER_CALLS_MAX,
};
use crate::raft::counter::Counter;
use crate::raft::observe::{Observer, Step};
use crate::raft::types::{NodeId, TypeConfig};
use crate::raft::wire::name_former_leader;
use crate::transport::Wire;

/// The state that all connections of a node share.
#[derive(Clone)]
struct Shared {
    slots: Slots,
    room: Room,
    transfers: Transfers,
}

/// Accepts connections forever, and keeps up to `connections_max` of them open. `handle` answers
/// the requests that do not concern Raft itself.
pub async fn serve<E: Env, H, F>(
    listener: E::Listener,
    entrance: Entrance<E>,
    connections_max: usize,
    local: Local<E>,
    handle: H,
) where
    H: Fn(Request<E>) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = Response<E>> + Send + 'static,
{
    let shared = Shared {
        slots: Slots::new(connections_max),
        room: Room::default(),
        transfers: Transfers::default(),
    };
    let (mut failures, mut evictions) = (Quiet::default(), Quiet::default());
    loop {
        match listener.accept().await {
            Ok((stream, address)) => {
                let admitted = shared.slots.admit();
                if admitted.has_evicted
                    && let Some(omitted_lines) = evictions.note(rt::now::<E>())
                {
                    tracing::warn!(%address, connections_max, omitted_lines, "too many connections on the Raft port whose callers have not named this cluster; the oldest one is closed");
                }
                let (local, shared, handle) = (local.clone(), shared.clone(), handle.clone());
                let entrance = entrance.clone();
                let entering = async move { entrance.admit(stream, &address).await };
                rt::detach::<E>(connection(entering, admitted, local, shared, handle));
            }
            Err(error) => {
                if let Some(omitted_lines) = failures.note(rt::now::<E>()) {
                    tracing::warn!(%error, omitted_lines, "cannot accept a Raft connection; trying again");
                }
                rt::sleep::<E>(ACCEPT_BACKOFF).await;
            }
        }
    }
}

async fn connection<E: Env, H, F>(
    entering: impl Future<Output = Option<Wire<E::Stream>>> + Send,
    admitted: Admitted,
    local: Local<E>,
    shared: Shared,
    handle: H,
) where
    H: Fn(Request<E>) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = Response<E>> + Send + 'static,
{
    let Admitted { slot, evicted, .. } = admitted;
    let mut evicted = Box::pin(until_evicted(evicted));
    let Select2::First(Some(stream)) = rt::race::<E, _, _>(entering, evicted.as_mut()).await else {
        return;
    };
    let (reader, writer) = tokio::io::split(stream);
    let (answers, outgoing) = mpsc::channel(ANSWERS_MAX);
    let (mut stop, sent) = (local.stop.clone(), local.sent.clone());
    let stopped = async move { drop(stop.wait_for(|stop| *stop).await.map(|_| ())) };
    // `select4` would reserve room for each unboxed future five times.
    let reading = Box::pin(read(BufReader::new(reader), slot, local, shared, handle, answers));
    let writing = Box::pin(write(writer, outgoing, sent));
    let ended = E::Runtime::select4(stopped, evicted, reading, writing).await;
    if let Select4::Third(Err(error)) | Select4::Fourth(Err(error)) = ended {
        tracing::debug!(%error, "a Raft connection broke");
    }
}

/// Waits until a newer stranger takes the slot of this connection. Never returns if the caller
/// becomes a member.
async fn until_evicted(evicted: oneshot::Receiver<()>) {
    if evicted.await.is_err() {
        std::future::pending::<()>().await;
    }
}

async fn write<E: Env>(
    mut stream: impl AsyncWrite + Unpin + Send,
    mut outgoing: mpsc::Receiver<Return<E>>,
    sent: Counter,
) -> io::Result<()> {
    let mut bytes = Vec::new();
    while let Some(answer) = outgoing.recv().await {
        let mut next = Some(answer);
        while let Some(answer) = next {
            let frame = frame::encode(&answer)?;
            sent.record(frame.len());
            bytes.extend_from_slice(&frame);
            next = outgoing.try_recv().ok();
        }
        stream.write_all(&bytes).await?;
        stream.flush().await?;
        bytes.clear();
    }
    Ok(())
}

/// The reason for refusing all requests of a caller with this `hello`, if there is one.
fn objection<E: Env>(hello: &Hello, local: &Local<E>) -> Option<String> {
    if let Some(cluster) = hello.expects_elsewhere(local.node, local.cluster) {
        local.expected_by.send_replace(Some(cluster));
    }
    match hello.to {
        Some((node, _)) if node != local.node => {
            return Some(format!("this is node {}, not node {node}", local.node));
        }
        // The caller expects a member with another data directory. This node must not act as that
        // member, because it does not know how that member voted.
        Some((node, directory)) if directory != local.directory => {
            return Some(format!("this process does not have the data directory of member {node}"));
        }
        _ => {}
    }
    match hello.cluster {
        Some(cluster) if cluster != local.cluster => {
            Some(format!("this node belongs to cluster {}, not to {cluster}", local.cluster))
        }
        _ => None,
    }
}

async fn read<E: Env, H, F>(
    mut stream: impl AsyncRead + Unpin + Send,
    mut slot: Slot,
    local: Local<E>,
    shared: Shared,
    handle: H,
    answers: mpsc::Sender<Return<E>>,
) -> io::Result<()>
where
    H: Fn(Request<E>) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = Response<E>> + Send + 'static,
{
    let Some(hello) = inbox::hello::<E>(&mut stream).await? else { return Ok(()) };
    let objection = objection(&hello, &local);
    let member = hello.cluster.is_some();
    let is_expected = member && objection.is_none();
    let is_trusted = is_expected && slot.promote();
    let room = Arc::new(Semaphore::new(if is_trusted { CALLS_MAX } else { STRANGER_CALLS_MAX }));
    // Every request needs `local`. Cloning one `Arc` is cheaper than cloning all its fields.
    let local = Arc::new(local);
    let appends = append_queue(&local, answers.clone());
    let mut receiving = Receiving::new(shared.transfers);

    loop {
        // To bound memory, read a stranger's next frame only when it is below its limit of
        // concurrent requests.
        if !is_trusted && room.acquire().await.is_err() {
            return Ok(());
        }
        let next = inbox::call::<E>(&mut stream, is_trusted, &shared.room);
        // The leader may be gone, so the server does not wait long for the rest of a snapshot.
        let next = if receiving.is_begun() {
            rt::timeout::<E, _>(SNAPSHOT_CHUNK_PATIENCE, next)
                .await
                .ok_or(io::ErrorKind::TimedOut)?
        } else {
            next.await
        };
        let (number, request, place) = match next? {
            None => return Ok(()),
            Some(Incoming::Call(Call { number, request }, place)) => (number, request, place),
            Some(Incoming::TooLong(number)) => {
                let reason =
                    || "the request is too long for a caller that is not a member".to_owned();
                let response = match &objection {
                    Some(reason) => Response::Misdirected(reason.clone()),
                    None if is_expected => Response::Unavailable(no_slot()),
                    None => Response::Refused(reason()),
                };
                if answers.send(Return { number, response }).await.is_err() {
                    return Ok(());
                }
                continue;
            }
        };
        let refused = match (&objection, &request) {
            (Some(reason), _) => Some(Response::Misdirected(reason.clone())),
            (None, Request::Identify | Request::Join { .. }) => None,
            (None, request) if request.card().is_some() => None,
            (None, _) if !member => Some(Response::Refused(
                "a node without a cluster may only ask for the cluster's id, and ask to join"
                    .to_owned(),
            )),
            (None, _) if !is_trusted => Some(Response::Unavailable(no_slot())),
            (None, _) => None,
        };
        let now = match (refused, request) {
            (Some(refused), _) => Some(refused),
            // The server waits here, and not in a separate task, because appends must reach Raft in
            // the order in which they arrived.
            (None, Request::Append { .. } | Request::SnapshotBegin { .. })
                if !local.candidacy.is_certain().await =>
            {
                Some(in_doubt(local.node))
            }
            (None, Request::Append { request, acknowledged }) => {
                local.heard.note(request.vote.leader_id.term);
                if appends.send((number, request, acknowledged, place)).await.is_err() {
                    return Ok(());
                }
                None
            }
            (None, Request::SnapshotBegin { vote, meta, bytes }) => {
                Some(match local.guard.check_snapshot(&vote, &meta) {
                    Ok(()) => receiving.begin(vote, *meta, bytes),
                    Err(error) => Response::Unavailable(error.to_string()),
                })
            }
            (None, Request::SnapshotChunk(chunk)) => Some(receiving.chunk(&chunk, &local).await),
            (None, request) => {
                let (local, handle, answers) =
                    (Arc::clone(&local), handle.clone(), answers.clone());
                let Ok(permit) = Arc::clone(&room).acquire_owned().await else { return Ok(()) };
                rt::detach::<E>(async move {
                    let response = answer(&local, handle, request).await;
                    // The connection may be closed by now.
                    drop(answers.send(Return { number, response }).await);
                    drop((permit, place));
                });
                None
            }
        };
        if let Some(response) = now
            && answers.send(Return { number, response }).await.is_err()
        {
            return Ok(());
        }
    }
}

async fn answer<E: Env, H, F>(local: &Local<E>, handle: H, request: Request<E>) -> Response<E>
where
    H: Fn(Request<E>) -> F,
    F: Future<Output = Response<E>>,
{
    let stopped = |error: &dyn std::fmt::Display| Response::Unavailable(error.to_string());
    let Local { raft, observer, .. } = local;
    let voted = |pre: bool, response: VoteResponse<TypeConfig<E>>| {
        let VoteResponse { vote, vote_granted: granted, .. } = response;
        Observer::show(observer.as_ref(), Step::VoteAnswered { vote, granted, pre });
        Response::Vote(response)
    };
    let is_ballot =
        matches!(request, Request::Vote(_) | Request::PreVote(_) | Request::TransferLeader(_));
    if is_ballot && local.candidacy.is_in_doubt() {
        return in_doubt(local.node);
    }
    if let Request::Vote(VoteRequest { vote, .. }) | Request::PreVote(VoteRequest { vote, .. }) =
        &request
        && local.refuses(vote.leader_id.voted_for)
    {
        return Response::Unavailable("the candidate's directory has another history".to_owned());
    }
    if is_ballot && !local.election.admits(&request) {
        return Response::Unavailable(format!("node {} has just voted", local.node));
    }
    match request {
        Request::Vote(mut request) => {
            name_former_leader(&mut request, local.guard.log().vote());
            raft.vote(request).await.map_or_else(|e| stopped(&e), |answer| voted(false, answer))
        }
        Request::PreVote(request) => {
            raft.pre_vote(request).await.map_or_else(|e| stopped(&e), |answer| voted(true, answer))
        }
        Request::TransferLeader(request) => raft
            .handle_transfer_leader(request)
            .await
            .map_or_else(|e| stopped(&e), Response::TransferLeader),
        other => handle(other).await,
    }
}

fn in_doubt<E: Env>(node: NodeId) -> Response<E> {
    Response::Unavailable(format!(
        "node {node} neither votes nor acknowledges entries yet: another process may run on a copy of its directory"
    ))
}

fn no_slot() -> String {
    "this node has too many connections from members".to_owned()
}
