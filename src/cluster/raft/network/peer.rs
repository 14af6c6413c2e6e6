//! openraft's client for one peer.

use std::io;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt, stream};
use openraft::OptionalSend;
use openraft::errors::{
    NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable,
};
use openraft::network::{RPCOption, RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, StreamAppendError, StreamAppendResult,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft_rt::Select2;
use yakt_base::probe::buggify;

use super::client::{CallError, Channel};
use super::commit_notices::coalesce;
use super::message::{Request, Response};
use super::own_ballot::Caller;
use super::peers::Network;
use crate::env::{Env, rt};
use crate::raft::any_machine::NodeSnapshot;
use crate::raft::config::{
    APPEND_DEADLINE, COMMIT_NOTICE_DELAY_MAX, PIPELINE_DEPTH_MAX, PROBE_INTERVAL,
    SNAPSHOT_CHUNK_DEADLINE, SNAPSHOT_INSTALL_BYTES_PER_SECOND, SNAPSHOT_INSTALL_DEADLINE,
};
use crate::raft::database::SnapshotData;
use crate::raft::progress::Progress;
use crate::raft::types::{Ballot, NodeId, Peer, TypeConfig, proposal_of};

/// The search for a command to [repeat](PeerClient::repeat_command) passes this many entries
/// without one. An election adds one such entry, and a change of members two.
const COMMAND_DISTANCE_MAX: u64 = 16;

type Rpc<E> = RPCError<TypeConfig<E>>;

impl<E: Env> RaftNetworkFactory<TypeConfig<E>> for Network<E> {
    type Network = PeerClient<E>;

    // openraft creates one client for each purpose, such as heartbeats and snapshots. Each client
    // has its own connection for bulk data, so neither a snapshot nor a full pipeline delays a
    // heartbeat.
    async fn new_client(&mut self, target: NodeId, peer: &Peer) -> PeerClient<E> {
        let control = self.control(target, peer);
        let peer = self.actual(target, peer);
        let bulk = self.channel(target, &peer);
        PeerClient { network: self.clone(), target, peer, bulk, control, sends_heartbeats: false }
    }

    async fn new_heartbeat_client(&mut self, target: NodeId, peer: &Peer) -> PeerClient<E> {
        PeerClient { sends_heartbeats: true, ..self.new_client(target, peer).await }
    }
}

/// Sends openraft's messages to one peer.
pub struct PeerClient<E: Env> {
    network: Network<E>,
    target: NodeId,
    peer: Peer,
    bulk: Channel<E>,
    control: Channel<E>,
    sends_heartbeats: bool,
}

impl<E: Env> PeerClient<E> {
    /// Switches to the peer's current addresses, if they have changed.
    fn follow(&mut self) {
        if let Some((peer, control)) = self.network.known(self.target)
            && peer != self.peer
        {
            self.bulk = self.network.channel(self.target, &peer);
            self.control = control;
            self.peer = peer;
        }
    }

    /// The call that carries `request`, with the last entry that the peer has acknowledged.
    ///
    /// A new leader repeats the last commit point that it has heard. After a majority has returned
    /// to older copies, that may be 2.17 of another history, where this log has an uncommitted 4.17.
    /// The peer would commit 4.17, so it gets no commit point that this log lacks.
    fn append(&self, mut request: AppendEntriesRequest<TypeConfig<E>>) -> Request<E> {
        request.leader_commit = request.leader_commit.filter(|id| {
            id.leader_id.term == request.vote.leader_id.term
                || matches!(self.network.log.holds(*id), Ok(true))
        });
        let acknowledged = self.network.acknowledged(self.peer.directory, &request.vote);
        Request::Append { request, acknowledged }
    }

    /// Sends the last command before `request` again, unless the peer has acknowledged it.
    ///
    /// Raft takes logs for equal up to an entry with the same id (Raft §5.3). That fails if a majority
    /// returns to older copies, and one node leads term 6 twice. The peer has 6.101 to 6.200 of the
    /// first leadership, and would continue them with 6.201 of the second. With the command of 6.200,
    /// its [guard](crate::raft::guard) refuses that.
    fn repeat_command(&self, request: &AppendEntriesRequest<TypeConfig<E>>) -> io::Result<()> {
        let (log, vote) = (&self.network.log, request.vote);
        let Some(last) = request.prev_log_id else { return Ok(()) };
        let acknowledged = self.network.acknowledged(self.peer.directory, &vote);
        let first = acknowledged.map_or(1, |id| id.index + 1);
        for index in (first.max(last.index.saturating_sub(COMMAND_DISTANCE_MAX))..=last.index).rev()
        {
            let (Some(entry), prev_log_id @ Some(_)) =
                (log.entry_at(index)?, log.id_at(index - 1)?)
            else {
                break;
            };
            // A deposed leader may have another leader's entries by now.
            if proposal_of(&entry).is_some() && log.vote() == Some(vote) {
                let entries = vec![entry];
                let again =
                    AppendEntriesRequest { vote, prev_log_id, entries, leader_commit: None };
                // A peer that refuses this also refuses `request`.
                drop(self.bulk.begin(self.append(again), self.append_deadline()));
                break;
            }
        }
        Ok(())
    }

    /// Records the entry that the peer has acknowledged to the leader of `vote`. Returns the result
    /// for openraft.
    fn receive(
        &self,
        vote: Ballot,
        mut result: StreamAppendResult<TypeConfig<E>>,
    ) -> AppendResult<TypeConfig<E>> {
        match &mut result {
            Ok(Some(id)) => self.network.note_acknowledged(self.peer.directory, vote, *id),
            Err(StreamAppendError::HigherVote(it)) => Caller::of(vote).disown(it, self.target),
            Ok(None) | Err(StreamAppendError::Conflict(_)) => {}
        }
        result.map_err(Into::into)
    }

    fn append_deadline(&self) -> Duration {
        self.bulk.stretch(APPEND_DEADLINE)
    }

    fn check_silence(&self) -> Result<(), Rpc<E>> {
        if self.network.is_silent() {
            let error =
                io::Error::other("this leader sends no appends, so that another one is elected");
            return Err(Unreachable::new(&error).into());
        }
        self.check_history()
    }

    fn check_history(&self) -> Result<(), Rpc<E>> {
        if self.network.log.breaches().refuses(self.peer.directory) {
            let error = io::Error::other("the peer's directory has another history");
            return Err(Unreachable::new(&error).into());
        }
        Ok(())
    }

    fn error(&self, error: CallError, action: RPCTypes, timeout: Duration) -> Rpc<E> {
        match error {
            // openraft waits before it calls an unreachable peer again. After other errors, it
            // calls again immediately.
            CallError::NotSent(error) => Unreachable::new(&error).into(),
            CallError::Lost(error) => NetworkError::new(&error).into(),
            CallError::Timeout => {
                Timeout { action, id: self.network.id, target: self.target, timeout }.into()
            }
        }
    }

    fn append_error(&self, error: CallError) -> Rpc<E> {
        self.error(error, RPCTypes::AppendEntries, self.append_deadline())
    }

    /// Sends a heartbeat, and waits for its answer until the next one is due.
    ///
    /// openraft sends no heartbeat while this call lasts. If it lasted for [`APPEND_DEADLINE`], one
    /// late answer would let the follower stand for election.
    async fn heartbeat(
        &mut self,
        request: AppendEntriesRequest<TypeConfig<E>>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig<E>>, Rpc<E>> {
        let interval = option.hard_ttl();
        let answer = rt::timeout::<E, _>(interval, self.append_entries(request, option)).await;
        answer.ok_or_else(|| self.error(CallError::Timeout, RPCTypes::AppendEntries, interval))?
    }

    async fn vote_call(
        &mut self,
        request: Request<E>,
        option: &RPCOption,
    ) -> Result<VoteResponse<TypeConfig<E>>, Rpc<E>> {
        self.follow();
        let limit = option.soft_ttl();
        let answer = self.control.call(request, limit).await;
        match answer.map_err(|error| self.error(error, RPCTypes::Vote, limit))? {
            Response::Vote(response) => Ok(response),
            other => Err(unexpected(&other)),
        }
    }

    async fn send_snapshot(
        &self,
        vote: Ballot,
        snapshot: NodeSnapshot<E>,
    ) -> Result<SnapshotResponse<TypeConfig<E>>, Rpc<E>> {
        let wrap = |error, limit| self.error(error, RPCTypes::InstallSnapshot, limit);
        let may_send =
            || self.network.log.health().check_transfer().map_err(|it| Unreachable::new(&it));
        may_send()?;
        self.check_history()?;
        let mut data = snapshot.snapshot;
        let mut left = data.len();
        let begin = Request::SnapshotBegin { vote, meta: Box::new(snapshot.meta), bytes: left };
        let mut limit = SNAPSHOT_CHUNK_DEADLINE;
        let install_limit = SNAPSHOT_INSTALL_DEADLINE
            + Duration::from_secs(left / SNAPSHOT_INSTALL_BYTES_PER_SECOND);
        // The progress begins only when the peer answers, because a silent peer is tried often.
        let (work, mut progress) = (format!("sending a snapshot to node {}", self.target), None);
        let mut answer = self.bulk.call(begin, limit).await;
        loop {
            match answer.map_err(|error| wrap(error, limit))? {
                Response::SnapshotInstalled(mut response) => {
                    Caller::of(vote).disown(&mut response.vote, self.target);
                    return Ok(response);
                }
                Response::SnapshotReceived => {}
                other => return Err(unexpected(&other)),
            }
            // After this error, openraft loads the snapshot from the state machine once more, and
            // sends it again. If the load also fails, the node stops.
            let chunk = data.take(self.network.snapshot_chunk_bytes).await;
            let chunk = chunk.map_err(|error| {
                tracing::error!(%error, "a snapshot cannot be read");
                Unreachable::new(&error)
            })?;
            if chunk.is_empty() {
                return Err(NetworkError::<TypeConfig<E>>::from_string(
                    "the peer expects more of the snapshot after its last byte",
                )
                .into());
            }
            may_send()?;
            progress.get_or_insert_with(|| Progress::begin(&*work, left)).advance(chunk.len());
            left = left.saturating_sub(chunk.len() as u64);
            // `begin` does not reconnect, because on a new connection the peer would not know which
            // snapshot the chunk belongs to.
            limit = if left == 0 { install_limit } else { SNAPSHOT_CHUNK_DEADLINE };
            let chunk = self.bulk.begin(Request::SnapshotChunk(chunk.to_vec()), limit);
            answer = self.with_probes(chunk, limit).await;
        }
    }

    /// Waits for `answer`, and sends a probe, a small request, on the same connection every
    /// [`PROBE_INTERVAL`]. Installing a snapshot may take a long time. If the peer loses power and
    /// restarts meanwhile, it resets the connection only when it receives a message. Without
    /// probes, the leader would wait until `limit`.
    async fn with_probes<T: Send>(
        &self,
        answer: impl Future<Output = T> + Send,
        limit: Duration,
    ) -> T {
        let mut answer = Box::pin(answer);
        loop {
            let pause = Box::pin(rt::sleep::<E>(PROBE_INTERVAL));
            match rt::race::<E, _, _>(answer.as_mut(), pause).await {
                Select2::First(answer) => return answer,
                // The answer to a probe does not matter.
                Select2::Second(()) => drop(self.bulk.begin(Request::Identify, limit)),
            }
        }
    }
}

fn unexpected<E: Env>(response: &Response<E>) -> Rpc<E> {
    let error = match response {
        Response::Refused(reason)
        | Response::Unavailable(reason)
        | Response::Misdirected(reason) => io::Error::other(reason.clone()),
        other => {
            io::Error::new(io::ErrorKind::InvalidData, format!("unexpected answer: {other:?}"))
        }
    };
    // A peer with an invalid answer is treated like one that does not answer: openraft backs off.
    Unreachable::new(&error).into()
}

impl<E: Env> RaftNetworkV2<TypeConfig<E>> for PeerClient<E> {
    type SnapshotData = SnapshotData<E>;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig<E>>,
        _option: RPCOption,
    ) -> Result<AppendResult<TypeConfig<E>>, Rpc<E>> {
        self.check_silence()?;
        self.follow();
        let vote = rpc.vote;
        let answer = self.bulk.call(self.append(rpc), self.append_deadline()).await;
        match answer.map_err(|error| self.append_error(error))? {
            Response::Append(result) => Ok(self.receive(vote, result)),
            other => Err(unexpected(&other)),
        }
    }

    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult<TypeConfig<E>>, Rpc<E>>>, Rpc<E>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig<E>>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            // A stream may have no request for a long time, and needs no connection until then.
            let Some(first) = input.next().await else { return Ok(stream::empty().boxed()) };
            if self.sends_heartbeats {
                return Ok(stream::iter([self.heartbeat(first, option).await]).boxed());
            }
            self.check_silence()?;
            self.follow();
            let connected = self.bulk.connect(self.append_deadline()).await;
            connected.map_err(|error| self.append_error(error))?;
            self.repeat_command(&first).map_err(|error| Unreachable::new(&error))?;
            let input = stream::iter([first]).chain(input);
            let peer = &*self;
            let answers = coalesce::<E, _>(input, &self.network.awaited, COMMIT_NOTICE_DELAY_MAX)
                // `begin` queues the request immediately. Requests are therefore sent in order, and
                // their answers are awaited together. `begin` never reconnects: if a request was
                // lost with its connection, no later request may arrive before it.
                .map(move |request| {
                    let vote = request.vote;
                    let spoken = peer.check_silence();
                    let begun = spoken
                        .map(|()| peer.bulk.begin(peer.append(request), peer.append_deadline()));
                    async move {
                        let answer = match begun {
                            Ok(answer) => answer.await.map_err(|error| peer.append_error(error)),
                            Err(silent) => Err(silent),
                        };
                        (vote, answer)
                    }
                })
                .buffered(if buggify!("a short pipeline") { 2 } else { PIPELINE_DEPTH_MAX })
                .map(move |(vote, answer)| match answer? {
                    Response::Append(result) => Ok(peer.receive(vote, result)),
                    other => Err(unexpected(&other)),
                });
            let answers: BoxStream<'s, _> = Box::pin(answers);
            Ok(answers)
        })
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig<E>>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig<E>>, Rpc<E>> {
        let sent = self.network.canvass.lock().take(&rpc, self.peer.directory);
        let caller = Caller::of(rpc.vote);
        let mut answer = match sent {
            Some(answer) => {
                answer.await.map_err(|reason| Unreachable::new(&io::Error::other(reason)).into())
            }
            None => self.vote_call(Request::Vote(rpc), &option).await,
        }?;
        caller.disown(&mut answer.vote, self.target);
        Ok(answer)
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig<E>>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig<E>>, Rpc<E>> {
        let term = rpc.vote.leader_id.term;
        self.network.canvass.lock().note_pre_vote(term, self.target, false);
        // A pre-vote is about the term after the caller's.
        let caller = Caller { node: self.network.id, term: term.saturating_sub(1) };
        let mut answer = self.vote_call(Request::PreVote(rpc), &option).await?;
        // openraft ignores the ballot of a grant, and would stand in the forgotten term again.
        answer.vote_granted &= !caller.has_forgotten(answer.vote);
        caller.disown(&mut answer.vote, self.target);
        self.network.canvass.lock().note_pre_vote(term, self.target, true);
        Ok(answer)
    }

    async fn full_snapshot(
        &mut self,
        vote: Ballot,
        snapshot: NodeSnapshot<E>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig<E>>, StreamingError<TypeConfig<E>>> {
        self.follow();
        match rt::race::<E, _, _>(cancel, self.send_snapshot(vote, snapshot)).await {
            Select2::First(closed) => Err(StreamingError::Closed(closed)),
            Select2::Second(result) => result.map_err(StreamingError::from),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig<E>>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig<E>>, Rpc<E>> {
        self.follow();
        let limit = option.soft_ttl();
        let answer = self.control.call(Request::TransferLeader(request), limit).await;
        match answer.map_err(|error| self.error(error, RPCTypes::TransferLeader, limit))? {
            Response::TransferLeader(response) => Ok(response),
            other => Err(unexpected(&other)),
        }
    }
}
