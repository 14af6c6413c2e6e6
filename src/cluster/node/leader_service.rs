//! Runs a [`LeaderService`] while this node leads, and passes requests on to the leader. Requests
//! for a node's [companion](crate::raft::companion) travel in the same message.

use std::convert::Infallible;
use std::marker::PhantomData;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{OptionFuture, join3};
use openraft::async_runtime::watch::WatchReceiver;
use yakt_base::caught::catch_bugs;
use yakt_base::machine::Machine;
use yakt_base::machine::command::encode_command;

use super::error::{ProposeError, ReadError};
use super::service::{LeaderService, TypedService};
use super::started::StartedNode;
use super::timing::{READ_ROUND_LIMIT, RETRY_PAUSE};
use super::writes::AttemptResult;
use super::{AnyMachine, AnyNode, Node, NodeParts, REQUEST_DEADLINE};
use crate::env::{Env, rt};
use crate::raft::machine_health::Faults;
use crate::raft::network::message::{Request, Response};
use crate::raft::{NodeId, Term};

/// The pause after a panic of a service doubles between these limits.
const RESTART_PAUSE_MIN: Duration = Duration::from_millis(250);
const RESTART_PAUSE_MAX: Duration = Duration::from_secs(30);

/// The start of a service request for the companion. A node without one treats the request as one
/// for the leader's service, which cannot decode it.
const COMPANION_MARK: &[u8] = b"\0companion";

impl<E: Env, M: Machine> Node<E, M> {
    /// Sets the service that this node runs while it leads. Call this before [`run`](Self::run).
    ///
    /// # Panics
    ///
    /// When called twice.
    pub fn serve_as_leader(&self, service: Arc<dyn LeaderService<E, M>>) {
        let service = Box::new(TypedService(service));
        assert!(self.parts.service.own.set(service).is_ok(), "a node has one leader service");
    }

    /// Sets a second service, which answers no requests.
    pub(crate) fn run_timers_as_leader(&self, timers: Arc<dyn LeaderService<E, M>>) {
        let timers = Box::new(TypedService(timers));
        assert!(self.parts.service.timers.set(timers).is_ok(), "a node has one set of timers");
    }

    /// Sets a third service. On every node, it answers the leader's questions about effects.
    pub(crate) fn run_effects_as_leader(&self, effects: Arc<dyn LeaderService<E, M>>) {
        let effects = Box::new(TypedService(effects));
        assert!(
            self.parts.service.effects.set(effects).is_ok(),
            "a node has one handler of effects"
        );
    }

    /// Whether that service is set.
    #[doc(hidden)]
    pub fn runs_effects(&self) -> bool {
        self.parts.service.effects.get().is_some()
    }

    /// Sends `request` to the leader's [`LeaderService`], and returns the answer. Works on every
    /// node. If an answer is lost, the request is sent again, so the service may receive it twice.
    /// A majority confirms the leadership after the service has answered, so no answer comes from
    /// a leader that was replaced before the call.
    pub async fn ask_leader(&self, request: Bytes, limit: Duration) -> Result<Bytes, ReadError> {
        let _request = self.parts.setup.take_request().ok_or(ReadError::Stopping)?;
        let started = self.started().ok_or(ReadError::Starting)?;
        let ask = async {
            while started.barrier.is_warranted(limit).await {
                if let Some(answer) = started.ask_service(&request).await {
                    return Some(answer);
                }
                rt::sleep::<E>(RETRY_PAUSE).await;
            }
            None
        };
        rt::timeout::<E, _>(limit, ask).await.flatten().ok_or(ReadError::NoLeader)
    }

    /// Like [`propose`](Self::propose), but only if this node leads in `term`. Does not retry.
    ///
    /// [`ProposeError::NoLeader`] means that this node no longer leads, or is stopping.
    pub async fn propose_in(
        &self,
        term: Term,
        command: &M::Command,
        limit: Duration,
    ) -> Result<M::Output, ProposeError> {
        let _request = self.parts.setup.take_request().ok_or(ProposeError::NoLeader)?;
        let _permit = self.parts.setup.proposal_permit()?;
        let started = self.started().ok_or(ProposeError::NoLeader)?;
        let StartedNode { member, writes, proposals, .. } = &**started;
        let deadline = rt::now::<E>() + limit;
        let command =
            proposals.encode(&|active| encode_command::<M>(command, active), deadline).await?;
        let command = proposals.attribute::<M>(command, deadline).await?;
        if member.leading_term() != Some(term) {
            return Err(ProposeError::NoLeader);
        }
        match writes.write(Some(command), None, Some(term), limit).await {
            AttemptResult::Applied(applied) => proposals.output::<M>(&applied),
            AttemptResult::NotTaken => Err(ProposeError::NoLeader),
            AttemptResult::Refused(error) => Err(error),
            AttemptResult::Unknown => Err(ProposeError::Unknown),
        }
    }

    /// The leader and its term, if this node knows that the leader was alive recently. A majority
    /// has voted for it. A later leader may exist already.
    #[must_use]
    #[doc(hidden)]
    pub fn known_leader(&self) -> Option<(NodeId, Term)> {
        let member = self.member()?;
        let metrics = member.raft.metrics();
        let metrics = metrics.borrow_watched();
        Some((member.live_leader(&metrics)?, metrics.current_term))
    }

    /// The term in which this node is the [known leader](Self::known_leader), once it has applied
    /// everything that earlier leaders committed. `None` while it stops.
    #[must_use]
    #[doc(hidden)]
    pub fn leading_term(&self) -> Option<Term> {
        let member = self.member().filter(|_| !self.parts.setup.is_stopping())?;
        member.leading_term().filter(|_| member.knows_live_leader())
    }

    /// The send time of this leader's latest request that `node` has answered.
    #[doc(hidden)]
    pub fn answered(&self, node: NodeId) -> Option<rt::Instant<E>> {
        self.member()?.answered(node)
    }

    /// Whether this node knows of committed entries that its readers do not see yet.
    #[doc(hidden)]
    pub fn has_unapplied_commits(&self) -> bool {
        self.member().is_some_and(|member| {
            let committed = member.raft.metrics().borrow_watched().local_committed;
            committed.map(|id| id.index) > member.images.borrow().applied().map(|id| id.index)
        })
    }

    /// Whether a majority confirms within `limit` that this node still leads in `term`. Then no
    /// other node led at the time of the call.
    #[doc(hidden)]
    pub async fn still_leads(&self, term: Term, limit: Duration) -> bool {
        let Some(started) = self.started() else { return false };
        started.member.leading_term() == Some(term)
            && started.leadership.prove_leadership(limit).await.is_some()
            && started.member.leading_term() == Some(term)
    }

    /// Gives this node a companion. Call this before [`run`](Self::run).
    #[doc(hidden)]
    pub fn accompany(&self, opener: super::machine_type::Opener<M>) {
        let machine = super::any_state::typed::<super::TypeOf<M>>(&*self.parts.setup.machine);
        assert!(machine.companion.set(opener).is_ok(), "a node has one companion");
    }

    /// One call to the companion of each other member. A call yields `None` if it gets no answer
    /// within `limit`, and no bytes if that member has no companion.
    #[doc(hidden)]
    pub fn ask_companions(
        &self,
        request: &[u8],
        limit: Duration,
    ) -> Vec<impl Future<Output = Option<Bytes>> + Send + use<E, M>> {
        let Some(member) = self.member() else { return Vec::new() };
        let (request, members) =
            (Bytes::from([COMPANION_MARK, request].concat()), member.last_membership());
        let others = members.membership().nodes().filter(|(node, _)| **node != self.id());
        let calls = others.map(|(node, peer)| {
            let (channel, request) = (member.network.patient(*node, peer, limit), request.clone());
            async move {
                match channel.call(Request::Service(request), limit).await {
                    Ok(Response::Service(answer)) => Some(answer),
                    Ok(Response::NotLeader(_)) => Some(Bytes::new()),
                    _ => None,
                }
            }
        });
        calls.collect()
    }
}

impl<E: Env> StartedNode<E> {
    /// The handle of this node.
    fn node(self: &Arc<Self>) -> AnyNode<E> {
        let parts = NodeParts {
            setup: Arc::clone(&self.member.setup),
            started: OnceLock::from(Arc::clone(self)),
            service: Arc::clone(&self.service),
            // A service proposes and reads. It serves neither metrics nor routes.
            sources: crate::node::metrics::Sources::default(),
            routes: OnceLock::new(),
        };
        Node { parts: Arc::new(parts), machine: PhantomData }
    }

    /// Asks the leader's service once. `None` if there was no answer.
    async fn ask_service(self: &Arc<Self>, request: &Bytes) -> Option<Bytes> {
        let leader = self.member.leader()?;
        if leader == self.member.id() {
            return self.answer_service(request.clone()).await;
        }
        let request = Request::Service(request.clone());
        match self.member.ask_leader(leader, request, REQUEST_DEADLINE).await {
            Ok(Response::Service(answer)) => Some(answer),
            _ => None,
        }
    }

    /// Answers a request that another node has forwarded to this leader's service.
    pub(super) async fn answer_for_service(self: &Arc<Self>, request: Bytes) -> Response<E> {
        if let Some(answer) = self.answer_for_companion(&request).await {
            return answer;
        }
        match self.answer_service(request).await {
            Some(answer) => Response::Service(answer),
            None => Response::NotLeader(self.member.leader()),
        }
    }

    /// `None` if `request` is not for the companion.
    async fn answer_for_companion(&self, request: &Bytes) -> Option<Response<E>> {
        let request = request.slice_ref(request.strip_prefix(COMPANION_MARK)?);
        if self.member.withholds() {
            return Some(Response::Unavailable(ReadError::MachineFault.to_string()));
        }
        let answer = self.member.companion.as_ref().and_then(Weak::upgrade)?.answer(request).await;
        Some(answer.map_or_else(|it| Response::Unavailable(it.to_string()), Response::Service))
    }

    async fn answer_service(self: &Arc<Self>, request: Bytes) -> Option<Bytes> {
        let _request = self.member.setup.take_request()?;
        let service = self.service.own.get()?;
        let term = self.member.leading_term().filter(|_| self.member.knows_live_leader())?;
        let answer = self
            .caught(&**service, async { service.answer(&self.node(), term, request).await })
            .await?;
        // A leader that was replaced during a pause does not know it yet, and answers from an old
        // state. So the answer leaves only after a majority has confirmed the leadership.
        self.barrier.shared_read_index().await?;
        (self.member.leading_term() == Some(term)).then_some(answer)
    }

    /// Runs the service's work in each term in which this node leads, and notes these times.
    pub(super) async fn run_leader_service(self: &Arc<Self>) -> Infallible {
        let services =
            [self.service.own.get(), self.service.timers.get(), self.service.effects.get()];
        let node = self.node();
        self.member.until_compared().await;
        loop {
            let term = self.begins_to_lead().await;
            self.guards.note_led(u64::MAX);
            let led = Box::pin(async {
                let [own, timers, effects] = services
                    .map(|it| OptionFuture::from(it.map(|it| self.lead(&**it, &node, term))));
                join3(own, timers, effects).await;
                std::future::pending::<()>().await;
            });
            let deposed = Box::pin(async {
                let faulty = self.member.log.health().until(Faults::withholds);
                rt::race::<E, _, _>(self.leadership_ends(term), faulty).await;
            });
            rt::race::<E, _, _>(led, deposed).await;
            self.guards.note_led(self.member.machine_applied());
        }
    }

    /// Runs the work of `service` until it ends without a panic.
    async fn lead(
        &self,
        service: &dyn LeaderService<E, AnyMachine>,
        node: &AnyNode<E>,
        term: Term,
    ) {
        let mut pause = RESTART_PAUSE_MIN;
        loop {
            let begun = rt::now::<E>();
            if self.caught(service, async { service.lead(node, term).await }).await.is_some() {
                return;
            }
            if rt::now::<E>() - begun > RESTART_PAUSE_MAX {
                pause = RESTART_PAUSE_MIN;
            }
            rt::sleep::<E>(pause).await;
            pause = RESTART_PAUSE_MAX.min(2 * pause);
        }
    }

    /// Runs `work` of `service`. `None` after a panic.
    async fn caught<T>(
        &self,
        service: &dyn LeaderService<E, AnyMachine>,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        if service.is_panic_fatal() {
            return Some(work.await);
        }
        let subject = "the `LeaderService` has panicked, and is called again";
        let report = |panic: String| self.member.findings.note_incident(subject, &panic);
        catch_bugs(std::pin::pin!(work)).await.map_err(report).ok()
    }

    /// Waits until this node leads, and has applied an entry of its term. Returns the term.
    async fn begins_to_lead(&self) -> Term {
        let mut roles = self.member.roles.clone();
        loop {
            let seen = self.member.images.borrow().applied();
            if let Some(term) = self.member.leading_term() {
                return term;
            }
            let is_over = if self.member.leads() {
                // Another leader may be elected before an entry of this term is committed.
                let applied = self.member.wait_for(|image| image.applied() != seen);
                matches!(self.member.timeout(READ_ROUND_LIMIT, applied).await, Some(None))
            } else {
                roles.changed().await.is_err()
            };
            if is_over {
                // Raft has ended, and the node stops.
                std::future::pending::<()>().await;
            }
        }
    }

    /// Waits until this node no longer leads in `term`.
    async fn leadership_ends(&self, term: Term) {
        let mut roles = self.member.roles.clone();
        while self.member.leads() && self.member.term() == term {
            if roles.changed().await.is_err() {
                // Raft has ended, and the node stops.
                std::future::pending::<()>().await;
            }
        }
    }

    /// Answers the leader with this node's hash of the effect `id`.
    pub(super) async fn answer_effect(self: &Arc<Self>, applied: u64, id: Bytes) -> Response<E> {
        let reached =
            self.member.wait_for(|image| image.applied().is_some_and(|it| it.index >= applied));
        let is_reached = self.member.timeout(READ_ROUND_LIMIT, reached).await.is_some();
        match self.service.effects.get().filter(|_| is_reached) {
            Some(effects) => {
                Response::Service(effects.answer(&self.node(), self.member.term(), id).await)
            }
            None => Response::Unavailable("this node lags, or runs no effects".to_owned()),
        }
    }
}
