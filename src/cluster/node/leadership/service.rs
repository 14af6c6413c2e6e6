//! Runs a [`LeaderService`] while this node leads, and passes requests on to the leader.

use std::convert::Infallible;
use std::marker::PhantomData;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{OptionFuture, join3};
use openraft::async_runtime::watch::WatchReceiver;
use yakt_base::caught::catch_bugs;
use yakt_base::machine::Machine;
use yakt_base::machine::command::encode_command;

use crate::env::Env;
use crate::env::rt::{self, Select2};
use crate::node::error::{ProposeError, ReadError};
use crate::node::member::Member;
use crate::node::propose::AttemptResult;
use crate::node::service::{LeaderService, TypedService};
use crate::node::timing::{READ_ROUND_LIMIT, RETRY_PAUSE};
use crate::node::{AnyMachine, AnyNode, Node, NodeParts, REQUEST_DEADLINE};
use crate::raft::machine_health::Faults;
use crate::raft::network::message::{Request, Response};
use crate::raft::{NodeId, Term};

/// The pause after a panic of a service doubles between these limits.
const RESTART_PAUSE_MIN: Duration = Duration::from_millis(250);
const RESTART_PAUSE_MAX: Duration = Duration::from_secs(30);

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
    #[cfg(feature = "http")]
    pub(crate) fn run_timers_as_leader(&self, timers: Arc<dyn LeaderService<E, M>>) {
        let timers = Box::new(TypedService(timers));
        assert!(self.parts.service.timers.set(timers).is_ok(), "a node has one set of timers");
    }

    /// Sets a third service. On every node, it answers the leader's questions about effects.
    #[cfg(feature = "http")]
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
    ///
    /// # Errors
    ///
    /// See [`ReadError`].
    pub async fn ask_leader(&self, request: Bytes, limit: Duration) -> Result<Bytes, ReadError> {
        let _request = self.parts.setup.take_request().ok_or(ReadError::Stopping)?;
        let member = self.member().ok_or(ReadError::Starting)?;
        let ask = async {
            while member.is_warranted(limit).await {
                if let Some(answer) = member.ask_service(&request).await {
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
    /// # Errors
    ///
    /// See [`ProposeError`]. [`ProposeError::NoLeader`] means that this node no longer leads, or
    /// is stopping.
    pub async fn propose_in(
        &self,
        term: Term,
        command: &M::Command,
        limit: Duration,
    ) -> Result<M::Output, ProposeError> {
        let _request = self.parts.setup.take_request().ok_or(ProposeError::NoLeader)?;
        let _permit = self.parts.setup.proposal_permit()?;
        let member = self.member().ok_or(ProposeError::NoLeader)?;
        let deadline = rt::now::<E>() + limit;
        let command =
            member.encode(&|active| encode_command::<M>(command, active), deadline).await?;
        let command = member.attribute::<M>(command, deadline).await?;
        if member.leading_term() != Some(term) {
            return Err(ProposeError::NoLeader);
        }
        match member.write(Some(command), None, Some(term), limit).await {
            AttemptResult::Applied(applied) => member.output::<M>(&applied),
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
        let Some(member) = self.member() else { return false };
        member.leading_term() == Some(term)
            && member.prove_leadership(limit).await.is_some()
            && member.leading_term() == Some(term)
    }
}

impl<E: Env> Member<E> {
    /// The handle of this node.
    pub(in crate::node) fn node(&self) -> AnyNode<E> {
        let parts = NodeParts {
            setup: Arc::clone(&self.setup),
            member: OnceLock::from(self.clone()),
            service: Arc::clone(&self.service),
            // A service proposes and reads. It serves neither metrics nor routes.
            sources: crate::node::metrics::Sources::default(),
            #[cfg(feature = "http")]
            routes: OnceLock::new(),
        };
        Node { parts: Arc::new(parts), machine: PhantomData }
    }

    /// The term in which this node leads, if it has applied an entry of this term. Its state then
    /// contains everything that was committed in earlier terms.
    pub(in crate::node) fn leading_term(&self) -> Option<Term> {
        let term = self.term();
        let applied = self.images.borrow().applied();
        let is_current = applied.is_some_and(|id| id.committed_leader_id().term == term);
        let may_serve = self.is_compared() && !self.withholds() && !self.awaits_floor();
        (self.leads() && is_current && may_serve).then_some(term)
    }

    /// Asks the leader's service once. `None` if there was no answer.
    async fn ask_service(&self, request: &Bytes) -> Option<Bytes> {
        let leader = self.leader()?;
        if leader == self.id() {
            return self.answer_service(request.clone()).await;
        }
        let request = Request::Service(request.clone());
        match self.ask_leader(leader, request, REQUEST_DEADLINE).await {
            Ok(Response::Service(answer)) => Some(answer),
            _ => None,
        }
    }

    /// Answers a request that another node has forwarded to this leader's service.
    pub(in crate::node) async fn answer_for_service(&self, request: Bytes) -> Response<E> {
        if let Some(answer) = self.answer_for_companion(&request).await {
            return answer;
        }
        match self.answer_service(request).await {
            Some(answer) => Response::Service(answer),
            None => Response::NotLeader(self.leader()),
        }
    }

    async fn answer_service(&self, request: Bytes) -> Option<Bytes> {
        let _request = self.setup.take_request()?;
        let service = self.service.own.get()?;
        let term = self.leading_term().filter(|_| self.knows_live_leader())?;
        let answer = self
            .caught(&**service, async { service.answer(&self.node(), term, request).await })
            .await?;
        // A leader that was replaced during a pause does not know it yet, and answers from an old
        // state. So the answer leaves only after a majority has confirmed the leadership.
        self.shared_read_index().await?;
        (self.leading_term() == Some(term)).then_some(answer)
    }

    /// Runs the service's work in each term in which this node leads, and notes these times.
    pub(in crate::node) async fn run_leader_service(&self) -> Infallible {
        let services =
            [self.service.own.get(), self.service.timers.get(), self.service.effects.get()];
        let node = self.node();
        self.until_compared().await;
        loop {
            let term = self.begins_to_lead().await;
            self.shared.findings.lock().led = Some(u64::MAX);
            let led = Box::pin(async {
                let [own, timers, effects] = services
                    .map(|it| OptionFuture::from(it.map(|it| self.lead(&**it, &node, term))));
                join3(own, timers, effects).await;
                std::future::pending::<()>().await;
            });
            let deposed = Box::pin(async {
                let faulty = self.log.health().until(Faults::withholds);
                rt::race::<E, _, _>(self.leadership_ends(term), faulty).await;
            });
            match rt::race::<E, _, _>(led, deposed).await {
                Select2::First(()) | Select2::Second(()) => {}
            }
            let applied = self.machine_applied();
            self.shared.findings.lock().led = Some(applied);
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
        let report = |panic: String| {
            self.note_incident("the `LeaderService` has panicked, and is called again", &panic);
        };
        catch_bugs(std::pin::pin!(work)).await.map_err(report).ok()
    }

    /// Waits until this node leads, and has applied an entry of its term. Returns the term.
    async fn begins_to_lead(&self) -> Term {
        let mut roles = self.roles.clone();
        loop {
            let seen = self.images.borrow().applied();
            if let Some(term) = self.leading_term() {
                return term;
            }
            let is_over = if self.leads() {
                // Another leader may be elected before an entry of this term is committed.
                let applied = self.wait_for(|image| image.applied() != seen);
                matches!(
                    rt::timeout::<E, _>(self.stretch(READ_ROUND_LIMIT), applied).await,
                    Some(None)
                )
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
        let mut roles = self.roles.clone();
        while self.leads() && self.term() == term {
            if roles.changed().await.is_err() {
                // Raft has ended, and the node stops.
                std::future::pending::<()>().await;
            }
        }
    }
}
