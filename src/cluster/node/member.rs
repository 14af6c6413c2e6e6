//! The parts of a started node that all subjects need, and the facts that follow from them.

use std::io::ErrorKind;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Instant, RaftMetrics};
use tokio::sync::watch;
use uuid::Uuid;
use yakt_base::machine::{Floor, Version, Versions};

use super::any_state::{AnyImage, AnyImages};
use super::error::ReadError;
use super::findings::Findings;
use super::setup::Setup;
use super::timing::{FORMER_LEADER_LIMIT, LEADER_SILENCE_MAX, RETRY_PAUSE};
use crate::env::Env;
use crate::env::rt::{self, Select2};
use crate::raft::backup::Header;
use crate::raft::candidacy::Candidacy;
use crate::raft::companion::AnyCompanion;
use crate::raft::core_log::CoreLog;
use crate::raft::guard::Breaches;
use crate::raft::network::client::Target;
use crate::raft::network::election::Election;
use crate::raft::network::message::{Request, Response};
use crate::raft::network::server::LeaderHeard;
use crate::raft::network::{CallError, Channel, Network};
use crate::raft::roles::Roles;
use crate::raft::state_machine::{AppliedState, SnapshotDue};
use crate::raft::storage::{Identity, LogStore};
use crate::raft::{Incompatible, Membership, NodeId, Peer, Raft, Term, TypeConfig};

/// The state of a node at one log index. It never changes.
pub(super) type AppliedStateRef<E, M> = Arc<AppliedState<rt::Instant<E>, M>>;

/// The same, without the type of the machine.
pub(super) type AnyImageRef<E> = Arc<AnyImage<E>>;

/// A node whose data directory is open, and whose cluster is known.
pub(super) struct Member<E: Env> {
    pub(super) setup: Arc<Setup<E>>,
    pub(super) identity: Identity,
    pub(super) raft: Raft<E>,
    pub(super) roles: Roles<E>,
    pub(super) log: LogStore<E>,
    pub(super) core_log: CoreLog<E>,
    pub(super) election: Arc<Election<E>>,
    pub(super) network: Network<E>,
    pub(super) images: Box<dyn AnyImages<rt::Instant<E>>>,
    pub(super) snapshot_due: SnapshotDue,
    pub(super) heard: LeaderHeard<E>,
    pub(super) breaches: Breaches,
    /// Set when the state machine meets data that this program cannot read.
    pub(super) incompatible: Arc<OnceLock<Incompatible>>,
    pub(super) candidacy: Candidacy<E>,
    pub(super) findings: Findings<E>,
    /// When this process had opened its directory.
    pub(super) started: rt::Instant<E>,
    /// Whether this process has compared its state with the other members: see
    /// `guards::comparison`.
    pub(super) is_compared: watch::Sender<bool>,
    pub(super) companion: Option<Weak<dyn AnyCompanion>>,
}

impl<E: Env> Member<E> {
    pub(super) fn id(&self) -> NodeId {
        self.setup.id()
    }

    /// See [`RaftOptions::stretch`](crate::raft::config::RaftOptions::stretch).
    pub(super) fn stretch(&self, limit: Duration) -> Duration {
        self.setup.options.raft.stretch(limit)
    }

    /// The output of `work`, or `None` after `limit`, which is [stretched](Self::stretch).
    pub(super) fn timeout<F: Future + Send>(
        &self,
        limit: Duration,
        work: F,
    ) -> impl Future<Output = Option<F::Output>> + Send + use<E, F> {
        rt::timeout::<E, _>(self.stretch(limit), work)
    }

    /// The addresses of this node, and its data directory.
    pub(super) fn own_peer(&self) -> Peer {
        let options = &self.setup.options;
        Peer {
            raft: options.raft_addr.clone(),
            http: options.http_addr.clone(),
            directory: self.identity.directory,
        }
    }

    /// The state that this node has applied.
    pub(super) fn image(&self) -> AnyImageRef<E> {
        self.images.latest()
    }

    /// The active version in the state that this node has applied.
    pub(super) fn active_version(&self) -> Version {
        self.images.borrow().state().active().version
    }

    pub(super) fn supported(&self) -> Versions {
        self.setup.supported()
    }

    /// See [`Node::wait_for`](super::Node::wait_for).
    pub(super) async fn wait_for(
        &self,
        ready: impl Fn(&AnyImage<E>) -> bool + Send + Sync,
    ) -> Option<AnyImageRef<E>> {
        self.images.wait_for(&ready).await
    }

    /// Waits until the applied state is `ready`, and returns that state.
    pub(super) async fn until_applied(
        &self,
        ready: impl Fn(&AnyImage<E>) -> bool + Send + Sync,
    ) -> AnyImageRef<E> {
        match self.wait_for(ready).await {
            Some(image) => image,
            // No newer state will come. The caller's deadline ends the wait.
            None => std::future::pending().await,
        }
    }

    pub(super) fn has_no_command(&self) -> bool {
        self.images.borrow().state().position().is_none()
    }

    /// Whether the next entry of this node would be the first command of its new cluster.
    pub(super) fn is_founding(&self) -> bool {
        self.has_no_command() && self.identity.founder && self.other_members().is_empty()
    }

    pub(super) fn is_guarded(&self) -> bool {
        self.active_version().format >= Version::FORMAT_GUARDED
    }

    pub(super) fn stores_evidence(&self) -> bool {
        self.active_version().format >= Version::FORMAT_EVIDENCE
    }

    /// `None` before the first entry.
    pub(super) fn backup_header(&self, image: &AnyImage<E>) -> Option<Header> {
        Some(Header {
            cluster: self.identity.cluster,
            last: image.applied()?,
            members: image.membership().membership().clone(),
            safeguards: (image.state().active().version.format >= Version::FORMAT_SECURED)
                .then(|| self.setup.protection.in_force(image.state().tokens().checks())),
        })
    }

    /// The service's own advice for a node that has differed.
    pub(super) fn warning_of_difference(&self) -> Option<String> {
        Some(self.companion.as_ref().and_then(Weak::upgrade)?.warning_of_difference().to_owned())
    }
}

/// The leader, and the progress of this leader's followers.
impl<E: Env> Member<E> {
    pub(super) fn term(&self) -> Term {
        self.roles.latest().vote.leader_id.term
    }

    /// The leader, as far as this node knows.
    pub(super) fn leader(&self) -> Option<NodeId> {
        self.roles.latest().current_leader
    }

    /// Whether this node leads, as far as it knows.
    pub(super) fn leads(&self) -> bool {
        self.leader() == Some(self.id())
    }

    /// The leader, if it recently showed a sign of life. On a follower, that sign is a message from
    /// the leader. On the leader itself, it is an answer from a majority.
    pub(super) fn live_leader(&self, metrics: &RaftMetrics<TypeConfig<E>>) -> Option<NodeId> {
        let leader = metrics.current_leader?;
        let sign = if leader == self.id() {
            let alone = metrics.membership_config.membership().voter_ids().count() == 1;
            let acked = metrics.last_quorum_acked.as_ref().map(|acked| **acked);
            if alone { Some(rt::now::<E>()) } else { acked }
        } else {
            self.heard.of(metrics.current_term)
        };
        let silence = rt::now::<E>().saturating_duration_since(sign?);
        let silence_max = self.setup.options.raft.election_timeout_max * LEADER_SILENCE_MAX;
        (silence <= silence_max).then_some(leader)
    }

    /// Whether a leader was alive recently: see [`live_leader`](Self::live_leader).
    pub(super) fn knows_live_leader(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        self.live_leader(&metrics).is_some()
    }

    pub(super) fn other_leader(&self) -> Option<(NodeId, Peer)> {
        self.other_members().into_iter().find(|(id, _)| self.leader() == Some(*id))
    }

    /// Sends `request` to `leader`. Gives up after `limit`, or when this node learns of another
    /// leader. A deposed leader behind a network partition may never answer.
    pub(super) async fn ask_leader(
        &self,
        leader: NodeId,
        request: Request<E>,
        limit: Duration,
    ) -> Result<Response<E>, CallError> {
        let not_sent = || CallError::NotSent(ErrorKind::NotConnected.into());
        let channel = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let member = metrics.membership_config.membership().get_node(&leader);
            self.network.control(leader, member.ok_or_else(not_sent)?)
        };
        let (began, heard) = (rt::now::<E>(), self.heard.of(self.term()));
        let mut deposed = Box::pin(self.leader_is_not(leader));
        match rt::race::<E, _, _>(channel.connect(limit), deposed.as_mut()).await {
            Select2::First(connected) => connected?,
            // The request has not left this node: nothing was changed.
            Select2::Second(()) => return Err(not_sent()),
        }
        let left = limit.saturating_sub(rt::now::<E>() - began);
        // A leader that has handed over still answers. A write without a key cannot be repeated, so
        // it always waits for that answer. A write with a key needs it if the next leader refuses
        // the repetition. It waits unless the leader may have been replaced for its silence.
        let has_key = match &request {
            Request::Propose { command: Some(_), key } => Some(key.is_some()),
            _ => None,
        };
        let deposed = async {
            deposed.await;
            let timeout = self.setup.options.raft.election_timeout_min;
            let is_handover = heard.is_some_and(|at| rt::now::<E>() < at + timeout);
            if has_key.is_some_and(|has_key| is_handover || !has_key) {
                rt::sleep::<E>(self.stretch(FORMER_LEADER_LIMIT)).await;
            }
        };
        match rt::race::<E, _, _>(channel.begin(request, left), deposed).await {
            // Another process answers at the leader's address, such as a new node on a new disk.
            Select2::First(Ok(Response::Misdirected(_))) => Err(not_sent()),
            Select2::First(answer) => answer,
            Select2::Second(()) => Err(CallError::Lost(ErrorKind::ConnectionAborted.into())),
        }
    }

    /// Waits until this node knows a leader other than `leader`.
    async fn leader_is_not(&self, leader: NodeId) {
        let mut roles = self.roles.clone();
        loop {
            let other = roles.latest().current_leader.is_some_and(|known| known != leader);
            if other || roles.changed().await.is_err() {
                return;
            }
        }
    }

    /// The send time of this leader's latest request that `node` has answered.
    pub(super) fn answered(&self, node: NodeId) -> Option<rt::Instant<E>> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let answered = metrics.heartbeat.as_ref()?.get(&node).copied().flatten();
        answered.map(|at| *at)
    }

    /// Waits until `node` has answered a request that this leader sent after `began`.
    pub(super) async fn answered_since(&self, node: NodeId, began: rt::Instant<E>) {
        let mut metrics = self.raft.metrics();
        while self.answered(node) <= Some(began) {
            if metrics.changed().await.is_err() {
                return;
            }
        }
    }

    /// Waits until `node` holds everything that was committed at the time of the call. If a node
    /// became a voter before that, it could delay every commit until it had caught up (Raft's
    /// dissertation §4.2.1).
    pub(super) async fn caught_up(&self, node: NodeId) {
        let mut metrics = self.raft.metrics();
        let goal = metrics.borrow_watched().local_committed;
        loop {
            let matched = {
                let metrics = metrics.borrow_watched();
                metrics
                    .replication
                    .as_ref()
                    .and_then(|replication| replication.get(&node).copied().flatten())
            };
            if matched >= goal || metrics.changed().await.is_err() {
                return;
            }
        }
    }
}

/// The members, and channels to them.
impl<E: Env> Member<E> {
    /// The last membership in the log. The applied membership would not do, because a new cluster's
    /// first command can arrive before any membership is applied.
    pub(super) fn last_membership(&self) -> Arc<Membership> {
        Arc::clone(&self.roles.latest().membership_config)
    }

    pub(super) fn other_members(&self) -> Vec<(NodeId, Peer)> {
        let metrics = self.roles.latest();
        let nodes = metrics.membership_config.membership().nodes();
        let others = nodes.filter(|(id, _)| **id != self.id());
        others.map(|(id, peer)| (*id, peer.clone())).collect()
    }

    /// Whether the last membership in this node's log contains the node.
    pub(super) fn is_member(&self) -> bool {
        let metrics = self.raft.metrics();
        metrics.borrow_watched().membership_config.membership().get_node(&self.id()).is_some()
    }

    /// Whether the applied membership has this node's present addresses. Until then, commands and
    /// clients that learn the members cannot reach the node.
    pub(super) fn is_recorded(&self) -> bool {
        self.images.borrow().membership().membership().get_node(&self.id())
            == Some(&self.own_peer())
    }

    /// Whether this node is the only voter of its cluster. False while a member starts and has not
    /// loaded its membership yet.
    pub(super) fn is_alone(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.membership().voter_ids().eq([self.id()])
    }

    /// Waits until the status shows `applied`, or a later membership. Raft publishes a membership
    /// only at the end of a round, in which it may wait for the disk.
    pub(super) async fn until_shown(&self, applied: &Membership) {
        while self.last_membership().log_id() < applied.log_id() {
            rt::sleep::<E>(RETRY_PAUSE).await;
        }
    }

    /// A new channel to member `node` at `peer`.
    pub(super) fn channel_to(&self, node: NodeId, peer: &Peer) -> Channel<E> {
        self.channel(peer.raft.clone(), Some((node, peer.directory)))
    }

    /// A new channel to `addr`, for `member` or for any member of this cluster.
    pub(super) fn channel(&self, addr: String, member: Option<(NodeId, Uuid)>) -> Channel<E> {
        let target = Target { addr, member, cluster: Some(self.identity.cluster) };
        Channel::new(self.setup.names.clone(), target)
    }
}

/// The conditions under which a node serves callers: see `guards` and `versions::floor`.
impl<E: Env> Member<E> {
    pub(super) fn is_compared(&self) -> bool {
        *self.is_compared.borrow()
    }

    pub(super) async fn until_compared(&self) {
        if !self.is_compared() {
            // The sender is in `self`, so only the comparison ends the wait.
            drop(self.is_compared.subscribe().wait_for(|it| *it).await);
        }
    }

    pub(super) fn withholds(&self) -> bool {
        self.log.health().faults().withholds()
    }

    /// Whether a caller may see `image`.
    pub(super) fn may_show(&self, image: &AnyImage<E>) -> bool {
        !image.is_halted() && self.log.health().faults().differs.is_none()
    }

    /// Fails unless this node may begin a caller's read.
    pub(super) fn check_serving(&self) -> Result<(), ReadError> {
        if self.withholds() { Err(ReadError::MachineFault) } else { Ok(()) }
    }

    /// `image`, if a caller may see it.
    pub(super) fn shown(&self, image: AnyImageRef<E>) -> Result<AnyImageRef<E>, ReadError> {
        Some(image).filter(|image| self.may_show(&**image)).ok_or(ReadError::MachineFault)
    }

    /// The last index that the machine has applied. Raft's count goes on after a panic.
    pub(super) fn machine_applied(&self) -> u64 {
        let applied = self.images.borrow().applied().map_or(0, |it| it.index);
        let faults = self.log.health().faults();
        faults.halt.as_ref().map_or(applied, |halt| halt.index.saturating_sub(1))
    }

    /// The floor, while this node's state is below it.
    pub(super) fn missing_floor(&self) -> Option<Floor> {
        let floor = self.setup.floor()?;
        (!self.active_version().includes(floor.version)).then_some(floor)
    }

    /// Whether this node waits for the floor. The first command of a new cluster reaches it.
    fn awaits_floor(&self) -> bool {
        self.missing_floor().is_some() && !self.is_founding()
    }

    /// Explains to an operator why this node takes no writes, if its data is too old.
    pub(super) fn floor_problem(&self) -> Option<String> {
        let Floor { version, release, .. } =
            self.missing_floor().filter(|_| !self.has_no_command())?;
        Some(format!(
            "the cluster has {}, so this node takes no writes. The nodes activate {version} when a \
             majority runs, and no running voter is older than {release}. Stop all nodes, and start \
             the new program on each; or upgrade to {release} first",
            self.active_version()
        ))
    }

    /// The term in which this node leads, if it has applied an entry of this term. Its state then
    /// contains everything that was committed in earlier terms.
    pub(super) fn leading_term(&self) -> Option<Term> {
        let term = self.term();
        let applied = self.images.borrow().applied();
        let is_current = applied.is_some_and(|id| id.committed_leader_id().term == term);
        let may_serve = self.is_compared() && !self.withholds() && !self.awaits_floor();
        (self.leads() && is_current && may_serve).then_some(term)
    }

    /// See [`Node::is_ready`](super::Node::is_ready).
    pub(super) fn is_ready(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let member = metrics.membership_config.membership().get_node(&self.id()).is_some();
        let known = metrics.cluster_committed.max(metrics.local_committed);
        let applied = self.images.borrow().applied();
        let up_to_date =
            applied.is_some() && applied >= known && self.is_compared() && !self.withholds();
        !self.setup.is_stopping() && member && self.live_leader(&metrics).is_some() && up_to_date
    }
}
