//! Combines a commit notice with the request that follows it.
//!
//! A *commit notice* is an `AppendEntries` without entries that tells a follower how far the log is
//! committed. openraft sends one to each follower when the commit point moves and no entry is
//! waiting to be sent. The next request with entries contains the same information. If a client
//! makes one write after another, half of the messages are therefore unnecessary, and each message
//! wakes both nodes.
//!
//! [`coalesce`] holds a notice back for a short time, and drops it if another request follows. If a
//! reader at a follower waits for a commit, the notice of this commit is sent immediately. So is
//! that of a large batch: followers then apply it while the leader answers its clients. Otherwise
//! they would apply it while the leader waits for them to store the next batch.

use std::time::Duration;

use futures_util::{Stream, StreamExt, stream};
use openraft::AsyncRuntime;
use openraft::raft::AppendEntriesRequest;
use openraft_rt::Select3;
use tokio::sync::watch;

use crate::env::{Env, rt};
use crate::raft::types::TypeConfig;

/// A commit of this many entries is a large batch. Its work far exceeds that of a message.
const BATCH_ENTRIES: u64 = 16;

/// The highest log index that a reader at a follower waits for. Clones share the value.
#[derive(Clone, Debug, Default)]
pub(super) struct AwaitedCommit(watch::Sender<u64>);

impl AwaitedCommit {
    /// Records that a reader at a follower waits for the commit of `index`.
    pub(super) fn raise(&self, index: u64) {
        self.0.send_if_modified(|awaited| index > std::mem::replace(awaited, index.max(*awaited)));
    }
}

/// Holds back each commit notice in `requests` for at most `delay_max`, and drops it if another
/// request follows within that time. Until a request has announced the `awaited` commit, notices
/// are sent immediately.
pub(super) fn coalesce<E, S>(
    requests: S,
    awaited: &AwaitedCommit,
    delay_max: Duration,
) -> impl Stream<Item = AppendEntriesRequest<TypeConfig<E>>> + Send + use<E, S>
where
    E: Env,
    S: Stream<Item = AppendEntriesRequest<TypeConfig<E>>> + Send + Unpin,
{
    let start = (requests.fuse(), awaited.0.subscribe(), 0);
    stream::unfold(start, move |(mut requests, mut awaited, mut announced)| async move {
        let mut request = requests.next().await?;
        let mut delay = None;
        // A request without entries and without a new commit is a probe. openraft waits for its
        // answer.
        while request.entries.is_empty()
            && (1..BATCH_ENTRIES).contains(&committed(&request).saturating_sub(announced))
            && *awaited.borrow_and_update() <= announced
        {
            let delay = delay.get_or_insert_with(|| Box::pin(rt::sleep::<E>(delay_max)));
            let changed = Box::pin(awaited.changed());
            match E::Runtime::select3(delay.as_mut(), requests.next(), changed).await {
                Select3::First(()) | Select3::Second(None) => break,
                Select3::Second(Some(next)) => request = next,
                Select3::Third(_) => {}
            }
        }
        announced = committed(&request).max(announced);
        Some((request, (requests, awaited, announced)))
    })
}

fn committed<E: Env>(request: &AppendEntriesRequest<TypeConfig<E>>) -> u64 {
    request.leader_commit.map_or(0, |commit| commit.index)
}

#[cfg(test)]
mod tests {
    use std::task::Poll;

    use futures_util::poll;
    use openraft::EntryPayload;
    use openraft::vote::RaftLeaderId;

    use super::*;
    use crate::env::TokioEnv;
    use crate::raft::types::{Ballot, EntryId, Leader, LogEntry};

    type Request = AppendEntriesRequest<TypeConfig<TokioEnv>>;

    fn id(index: u64) -> EntryId {
        EntryId { leader_id: Leader { term: 1, voted_for: 1 }.to_committed(), index }
    }

    fn request(entries: usize, commit: u64) -> Request {
        let entry = || LogEntry { log_id: id(commit + 1), payload: EntryPayload::Blank };
        Request {
            vote: Ballot::new_committed(1, 1),
            prev_log_id: Some(id(commit)),
            entries: std::iter::repeat_with(entry).take(entries).collect(),
            leader_commit: Some(id(commit)),
        }
    }

    /// Longer than any test runs.
    const LONG: Duration = Duration::from_hours(1);

    fn sent(
        requests: Vec<Request>,
        awaited: &AwaitedCommit,
        delay_max: Duration,
    ) -> impl Stream<Item = u64> + Unpin {
        let requests = stream::iter(requests).chain(stream::pending()).boxed();
        let sent = coalesce::<TokioEnv, _>(requests, awaited, delay_max);
        sent.map(|request| committed(&request)).boxed()
    }

    /// The commits that are announced immediately. All `requests` are ready at the start, and no
    /// other request follows.
    async fn announced(requests: Vec<Request>, awaited: &AwaitedCommit) -> Vec<u64> {
        let mut sent = sent(requests, awaited, LONG);
        let mut announced = Vec::new();
        while let Poll::Ready(commit) = poll!(sent.next()) {
            announced.extend(commit);
        }
        announced
    }

    #[tokio::test]
    async fn a_commit_that_the_next_request_announces_has_no_notice() {
        let none = AwaitedCommit::default();
        let requests = vec![request(1, 4), request(0, 5), request(1, 6)];
        assert_eq!(announced(requests, &none).await, [4, 6]);
        let requests = vec![request(0, 5), request(0, 6), request(1, 7)];
        assert_eq!(announced(requests, &none).await, [7]);
    }

    #[tokio::test]
    async fn a_commit_without_a_next_request_is_announced_after_the_delay() {
        let (requests, none) =
            (vec![request(1, 4), request(0, 5), request(0, 6)], AwaitedCommit::default());
        assert_eq!(announced(requests.clone(), &none).await, [4]);
        let sent = sent(requests, &none, Duration::from_millis(1));
        assert_eq!(sent.take(2).collect::<Vec<_>>().await, [4, 6]);
    }

    #[tokio::test]
    async fn the_commit_of_a_large_batch_is_announced_immediately() {
        let end = 4 + BATCH_ENTRIES;
        let requests =
            vec![request(1, 4), request(0, end - 1), request(0, end), request(0, end + 1)];
        assert_eq!(announced(requests, &AwaitedCommit::default()).await, [4, end]);
    }

    #[tokio::test]
    async fn a_probe_is_sent_immediately() {
        let requests = vec![request(1, 4), request(0, 4), request(1, 5)];
        assert_eq!(announced(requests, &AwaitedCommit::default()).await, [4, 4, 5]);
    }

    #[tokio::test]
    async fn an_awaited_commit_is_announced_immediately() {
        let awaited = AwaitedCommit::default();
        awaited.raise(5);
        // The notice after the last awaited commit is held back again.
        let requests = vec![request(0, 4), request(0, 5), request(0, 6), request(1, 7)];
        assert_eq!(announced(requests, &awaited).await, [4, 5, 7]);

        let mut sent = sent(vec![request(0, 5), request(0, 6)], &awaited, LONG);
        assert_eq!(sent.next().await, Some(5));
        assert!(poll!(sent.next()).is_pending(), "the notice of commit 6 must be held back");
        awaited.raise(6);
        assert!(poll!(sent.next()).is_ready(), "the notice of commit 6 must be sent");
    }
}
