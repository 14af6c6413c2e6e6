//! Passes the appends of one connection to Raft.

use std::sync::Arc;

use futures_util::{StreamExt, stream};
use openraft::raft::AppendEntriesRequest;
use tokio::sync::mpsc;
use yakt_base::probe::buggify;

use super::inbox::Place;
use super::local::Local;
use super::message::{Response, Return};
use super::pipeline::in_order;
use crate::env::{Env, rt};
use crate::raft::candidacy::memberships;
use crate::raft::config::{PIPELINE_DEPTH_MAX, SYNC_PATIENCE};
use crate::raft::observe::{Observer, Step};
use crate::raft::types::{Ballot, EntryId, TypeConfig};

/// An append with its number, the entry that this node has acknowledged last, and its memory.
type Queued<E> = (u64, AppendEntriesRequest<TypeConfig<E>>, Option<EntryId>, Place);

/// Passes appends to Raft in the order of their arrival, without waiting for earlier results. Sends
/// the results to `answers`.
///
/// This function replaces openraft's `stream_append`, which stops at the first rejected append and
/// leaves later appends unanswered. A leader that searches for the last common entry would then run
/// into a timeout after each attempt.
pub(super) fn append_queue<E: Env>(
    local: &Arc<Local<E>>,
    answers: mpsc::Sender<Return<E>>,
) -> mpsc::Sender<Queued<E>> {
    let depth = if buggify!("a follower queues few appends") { 2 } else { PIPELINE_DEPTH_MAX };
    let (sender, receiver) = mpsc::channel(depth);
    let queued = stream::unfold(receiver, |mut receiver: mpsc::Receiver<_>| async move {
        receiver.recv().await.map(|next| (next, receiver))
    });
    let local = Arc::clone(local);
    rt::detach::<E>(async move {
        let work = |(number, request, acknowledged, place): Queued<E>| {
            let (vote, observer) = (request.vote, local.observer.as_ref());
            let appending = append(Arc::clone(&local), number, request, acknowledged);
            async move {
                let result = appending.await;
                if let Response::Append(Ok(Some(entry))) = result.response {
                    Observer::show(observer, Step::Acknowledged(vote, entry));
                }
                drop(place);
                result
            }
        };
        let mut results = std::pin::pin!(in_order(queued, depth, work));
        while let Some(result) = results.next().await {
            if answers.send(result).await.is_err() {
                return;
            }
        }
    });
    sender
}

/// Whether this node follows the leader with the ballot `vote`, and waits for a disk that is not
/// hung.
fn is_syncing_for<E: Env>(local: &Local<E>, vote: Ballot) -> bool {
    let log = local.guard.log();
    log.writer().pace().pending.is_some_and(|age| age < SYNC_PATIENCE)
        && log.vote() == Some(vote)
        && !local.election.is_voting()
}

async fn append<E: Env>(
    local: Arc<Local<E>>,
    number: u64,
    request: AppendEntriesRequest<TypeConfig<E>>,
    acknowledged: Option<EntryId>,
) -> Return<E> {
    if let Err(error) = local.guard.check_append(&request, acknowledged) {
        return Return { number, response: Response::Unavailable(error.to_string()) };
    }
    let (raft, candidacy) = (local.raft.clone(), &local.candidacy);
    let previous = request.prev_log_id;
    if request.entries.is_empty()
        && previous <= acknowledged
        && is_syncing_for(&local, request.vote)
    {
        // Raft answers nothing while it purges or truncates, and a slow disk would cost the leader
        // its lease. The answer only repeats an acknowledgement. If Raft has failed, the node stops.
        rt::detach::<E>(async move { drop(raft.append_entries(request).await) });
        return Return { number, response: Response::Append(Ok(previous)) };
    }
    let mistakable = candidacy.is_mistakable(memberships(&request.entries));
    let appending = Box::pin(async move { raft.append_entries(request).await });
    let appended = candidacy.hand_over(mistakable, appending).await;
    let response = match appended {
        Some(Ok(result)) => Response::Append(result.map_err(Into::into)),
        Some(Err(fatal)) => Response::Unavailable(fatal.to_string()),
        None => Response::Unavailable("the append failed".to_owned()),
    };
    Return { number, response }
}
