//! Runs a started node until it stops.

use std::collections::BTreeMap;
use std::future::{Future, pending};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, maybe_done};
use openraft::AsyncRuntime;
use openraft::async_runtime::watch::WatchReceiver;
use openraft_rt::{Select3, Select4};

use super::clock::wall;
use super::error::RunError;
use super::membership::Applicant;
use super::setup::Setup;
use super::started::StartedNode;
use super::timeline::TimelineKeeper;
use super::timing::{
    DRAIN_LIMIT, FORMER_LEADER_LIMIT, LEADER_DRAIN_LIMIT, REQUEST_DEADLINE, SHUTDOWN_LIMIT,
};
use super::{AnyNode, NodeParts, evidence};
use crate::env::Env;
use crate::env::rt::{self, Select2};
use crate::raft::guard::{Breach, Guard};
use crate::raft::network::message::{NonVoterRequest, Request, Response};
use crate::raft::network::server;
use crate::raft::storage::condemn;

impl<E: Env> AnyNode<E> {
    /// See [`Node::run`](super::Node::run). A crate reuses a generic function that its dependency has
    /// compiled, but it would compile the body of an `async fn` again.
    #[inline(never)]
    pub(super) fn run_any(&self) -> BoxFuture<'_, Result<(), RunError>> {
        Box::pin(async {
            let of_kafka = self.kafka_transport().get().cloned().unwrap_or_default();
            let [own, of_kafka] =
                [self.transport(), &of_kafka].map(|it| it.keep_current(self.env()));
            let reloading = async { futures_util::future::join(own, of_kafka).await.0 };
            let Select2::First(result) = rt::race::<E, _, _>(self.start_and_run(), reloading).await;
            // Signal the stop even after a failed start. Otherwise status streams would never end.
            self.parts.setup.halt();
            if !matches!(result, Err(RunError::StoppedLate)) {
                // This wait times out only if the disk hangs.
                rt::timeout::<E, _>(SHUTDOWN_LIMIT, self.parts.setup.files.closed()).await;
            }
            result
        })
    }

    async fn start_and_run(&self) -> Result<(), RunError> {
        let NodeParts { setup, service, .. } = &*self.parts;
        let Some(started) = setup.unless_stopped(setup.start(service)).await else {
            return Ok(());
        };
        let (started, listener) = started?;
        let asking = started.rivals.ask_before_serving(&listener);
        let Some(asked) = setup.unless_stopped(asking).await else { return Ok(()) };
        asked?;
        let ports = self.posture().exposures().join(" and ");
        if !ports.is_empty() {
            tracing::warn!("strangers can use {ports}; see docs/operations/secure.md");
        }
        assert!(self.parts.started.set(Arc::clone(&started)).is_ok(), "a node runs once");
        let running = started.rivals.run_unrivalled(Box::pin(started.run(listener)));
        TimelineKeeper::new(&started.member, &started.view).with_timeline(running).await
    }
}

impl<E: Env> StartedNode<E> {
    /// Runs Raft and everything around it until the node is asked to stop, or cannot continue.
    async fn run(self: &Arc<Self>, listener: E::Listener) -> Result<(), RunError> {
        let member = &self.member;
        // `maybe_done` allows the server task to be awaited twice. The task and this function wait
        // for signals on different threads, so the task may finish first.
        let mut serving = Box::pin(maybe_done(self.serve_peers(listener)));
        member.raft.run();
        let setup = member.setup.clone();
        let standing = member
            .candidacy
            .clone()
            .keep(member.roles.clone(), async move { setup.halted().await });
        let standing = Box::pin(until_panic(rt::spawn::<E, _>(standing)));
        let (stopped, failed) = (Box::pin(member.setup.stopped()), Box::pin(self.failed()));
        let accepting = Box::pin(async {
            serving.as_mut().await;
            if matches!(serving.as_mut().output_mut(), Some(Ok(()))) {
                pending::<()>().await;
            }
        });
        let result = match E::Runtime::select4(stopped, failed, accepting, standing).await {
            Select4::First(()) => {
                Box::pin(self.drain()).await;
                Ok(())
            }
            Select4::Second(error) => Err(error),
            Select4::Third(()) => Err(RunError::Task("accepting Raft connections")),
            Select4::Fourth(()) => Err(RunError::Task("deciding whether to stand for election")),
        };
        member.setup.halt();
        let shutdown = rt::timeout::<E, _>(SHUTDOWN_LIMIT, self.join_raft()).await;
        // A breach (a violation of Raft's safety, see `raft::guard`) may also have been found after
        // the request to stop.
        let breach = member.breaches.first();
        if breach.as_ref().is_some_and(Breach::is_forgotten) {
            // Mark the directory after Raft has stopped, when this node can no longer vote. If the
            // shutdown timed out, mark the directory anyway.
            self.condemn_directory().await;
        }
        if breach.as_ref().is_some_and(Breach::shows_loss) {
            Box::pin(evidence::report_loss(member)).await;
        }
        let result = member.incompatible.get().map_or(result, |reason| Err(reason.clone().into()));
        let result = breach.map_or(result, |breach| Err(RunError::Breach(breach)));
        serving.await;
        if result.is_ok() {
            Box::pin(self.guards.examine_last_state()).await;
        }
        let closing = member.log.writer().close();
        if result.is_ok() {
            shutdown.ok_or(RunError::StoppedLate)?;
            let closed = rt::timeout::<E, _>(SHUTDOWN_LIMIT, closing).await;
            let closed = closed.ok_or(RunError::StoppedLate)?;
            closed.map_err(|error| RunError::Fatal(error.to_string()))?;
        }
        result
    }

    /// Keeps this node from starting on its directory again. The directory lacks acknowledged
    /// entries, and a later leader would be unable to detect that.
    async fn condemn_directory(&self) {
        let Setup { env, options, files, .. } = &*self.member.setup;
        let marked = Box::pin(condemn(env, &options.data, files));
        let marked = rt::timeout::<E, _>(SHUTDOWN_LIMIT, marked).await;
        if let Err(error) = marked.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into())) {
            tracing::error!(%error, "cannot mark the directory as unusable; do not use it again");
        }
    }

    /// Starts the task that answers other nodes.
    fn serve_peers(self: &Arc<Self>, listener: E::Listener) -> rt::JoinHandle<E, ()> {
        let local = server::Local {
            node: self.member.id(),
            directory: self.member.identity.directory,
            cluster: self.member.identity.cluster,
            heard: self.member.heard.clone(),
            stop: self.member.setup.halting(),
            sent: self.member.network.sent().clone(),
            expected_by: self.membership.expected_by(),
            raft: self.member.raft.clone(),
            candidacy: self.member.candidacy.clone(),
            election: self.member.election.clone(),
            guard: Guard::new(self.member.log.clone(), self.member.breaches.clone()),
            observer: self.member.setup.options.observer.clone(),
        };
        let connections_max = self.member.setup.options.connections.raft;
        let (setup, started) = (self.member.setup.clone(), Arc::clone(self));
        rt::spawn::<E, _>(async move {
            let serving = server::serve(
                listener,
                setup.entrance.clone(),
                connections_max,
                local,
                move |request| {
                    let started = started.clone();
                    async move { started.answer(request).await }
                },
            );
            rt::race::<E, _, _>(setup.halted(), serving).await;
        })
    }

    /// Answers the requests of other nodes, except Raft's own messages.
    async fn answer(self: &Arc<Self>, request: Request<E>) -> Response<E> {
        if let Some(card) = request.card() {
            return self.rivals.answer_card(card);
        }
        if let Some(unpacked) = NonVoterRequest::unpack(&request) {
            return NonVoterRequest::pack_answer(match unpacked {
                NonVoterRequest::Join { node, peer, passed_on } => {
                    let applicant = Applicant { node, peer, declines_vote: true };
                    self.changes.admit(applicant, passed_on).await
                }
                NonVoterRequest::Promote { .. } => self.answer_operator(request).await,
            });
        }
        match request {
            Request::Propose { command, key } => match self.versions.answer_probe(command.as_ref())
            {
                Some(answer) => answer,
                None => self.writes.propose_here(command, key, REQUEST_DEADLINE).await,
            },
            Request::ReadIndex(reader) => self.barrier.read_index_for_peer(reader).await,
            Request::ConfirmLeader(leadership) => self.leadership.confirm_leader(leadership).await,
            Request::Identify => Response::Cluster(self.member.identity.cluster),
            Request::Join { node, peer, passed_on } => {
                self.changes.admit(Applicant { node, peer, declines_vote: false }, passed_on).await
            }
            Request::Member { node, directory } => {
                self.membership.answer_membership(node, directory).await
            }
            Request::Service(request) => self.answer_for_service(request).await,
            Request::MachineReport => self.guards.answer_report(),
            Request::Effect { applied, id } => Box::pin(self.answer_effect(applied, id)).await,
            Request::Instance => Response::Instance(self.member.setup.instance),
            Request::Copied { addr } => {
                self.changes.note_copy(&addr);
                Response::Done
            }
            Request::Reach { node, peer } => self.changes.reach(node, &peer).await,
            change @ (Request::Remove { .. }
            | Request::HandOver { .. }
            | Request::Upgrade(_)
            | Request::Skip { .. }) => self.answer_operator(change).await,
            _ => Response::Refused("unexpected request".to_owned()),
        }
    }

    /// Does the node's work until it cannot continue, and returns the reason.
    async fn failed(self: &Arc<Self>) -> RunError {
        let breach = Box::pin(self.member.breaches.wait());
        let (fatal, work) = (Box::pin(self.fatal()), Box::pin(self.work()));
        let disk = Box::pin(self.member.core_log.failed());
        match E::Runtime::select4(breach, fatal, work, disk).await {
            Select4::First(breach) => RunError::Breach(breach),
            // When storage reports a breach, Raft ends too. Report the breach, which is the cause.
            Select4::Second(error) => self.member.breaches.first().map_or(error, RunError::Breach),
            Select4::Third(error) => error,
            Select4::Fourth(reason) => RunError::Fatal(reason),
        }
    }

    /// Keeps this node a member of its cluster, and does its regular work.
    async fn work(self: &Arc<Self>) -> RunError {
        let entering = Box::pin(async {
            match self.enter().await {
                Ok(()) => self.membership.stay().await,
                Err(error) => error,
            }
        });
        let other_cluster = Box::pin(async {
            let expected = Box::pin(self.membership.expected_elsewhere());
            match rt::race::<E, _, _>(expected, Box::pin(self.membership.other_cluster())).await {
                Select2::First(error) | Select2::Second(error) => error,
            }
        });
        let periodic = Box::pin(async {
            let periodic = Box::pin(self.periodic_work());
            let (progress, service) =
                (Box::pin(self.watch_progress()), Box::pin(self.run_leader_service()));
            match E::Runtime::select3(periodic, progress, service).await {
                Select3::First(never) | Select3::Second(never) | Select3::Third(never) => never,
            }
        });
        let machine = Box::pin(async {
            let states = Box::pin(self.guards.watch_states());
            let snapshots = Box::pin(self.backups.take_due_snapshots());
            let (sizes, faults) =
                (Box::pin(self.guards.measure_growth()), Box::pin(self.guards.contain_faults()));
            let Select4::Fourth(error) =
                E::Runtime::select4(snapshots, states, sizes, faults).await;
            error
        });
        match E::Runtime::select4(other_cluster, entering, periodic, machine).await {
            Select4::First(error) | Select4::Second(error) | Select4::Fourth(error) => error,
            Select4::Third(never) => match never {},
        }
    }

    async fn enter(&self) -> Result<(), RunError> {
        let fatal = |error: &dyn std::fmt::Display| RunError::Fatal(error.to_string());
        // The node that created the cluster may have crashed after claiming its directory, but
        // before writing its first log entry.
        if self.member.identity.founder
            && !self.member.raft.is_initialized().await.map_err(|error| fatal(&error))?
        {
            let members = BTreeMap::from([(self.member.id(), self.member.own_peer())]);
            self.member.raft.initialize(members).await.map_err(|error| fatal(&error))?;
        }
        self.membership.join_as_original().await?;
        if self.member.setup.options.non_voter && !self.member.own_peer().began_as_non_voter() {
            tracing::warn!("--non-voter has no effect, because this data directory is a voter's");
        }
        // The next read, write or request to join repeats this, if it fails. Without the limit, a
        // node that is removed meanwhile would wait for entries, and never learn of its removal.
        self.member.timeout(REQUEST_DEADLINE, self.writes.begin_at_newest()).await;
        Ok(())
    }

    /// Waits until Raft has ended, and returns the reason.
    async fn fatal(&self) -> RunError {
        let mut roles = self.member.roles.clone();
        loop {
            let vote = roles.latest().vote;
            let (leader, now) = (vote.leader_id, wall(&self.member.setup.env));
            self.member.setup.elections.note(leader.term, leader.voted_for, vote.committed, now);
            if roles.changed().await.is_err() {
                break;
            }
        }
        // Raft has ended already, so this returns immediately.
        self.join_raft().await;
        let why = self.member.raft.metrics().borrow_watched().running_state.clone().err();
        RunError::Fatal(
            why.map_or_else(|| "no reason was recorded".to_owned(), |why| why.to_string()),
        )
    }

    /// Stops Raft if it still runs, and waits for its end in a separate task. That task continues
    /// even if the caller of this function is dropped.
    async fn join_raft(&self) {
        let raft = self.member.raft.clone();
        drop(rt::spawn::<E, _>(async move { raft.shutdown().await }).await);
    }

    /// Finishes the requests in progress, and hands over the leadership if this node leads.
    ///
    /// Raft and the connections to the peers keep running meanwhile. A follower needs them for
    /// answers and committed entries, and a leader needs them to answer its followers.
    async fn drain(&self) {
        let began = rt::now::<E>();
        // The whole cluster takes no writes while a leader waits, so it waits only briefly.
        self.finish_requests(if self.member.leads() { LEADER_DRAIN_LIMIT } else { DRAIN_LIMIT })
            .await;
        if self.member.leads() {
            self.leadership.hand_over().await;
            if !self.member.leads() {
                // A follower may have sent a write before it heard of the new leader. If the
                // connection closed now, the outcome of that write would be unknown.
                rt::sleep::<E>(self.member.stretch(FORMER_LEADER_LIMIT)).await;
            }
        }
        self.finish_requests(DRAIN_LIMIT.saturating_sub(rt::now::<E>() - began)).await;
    }

    async fn finish_requests(&self, limit: Duration) {
        rt::timeout::<E, _>(limit, self.member.setup.requests.finished()).await;
    }
}

/// Returns only if `task` panics.
async fn until_panic<T, P>(task: impl Future<Output = Result<T, P>>) {
    if task.await.is_ok() {
        pending::<()>().await;
    }
}
