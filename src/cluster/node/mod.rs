//! One member of a cluster: storage, Raft and a state machine, from start to stop.
//!
//! [`Node`] is its handle. A node works like this:
//!
//! - [`Node::run`] opens the data directory, finds or creates the cluster, and serves the peers
//!   until the node is told to stop or its disk fails.
//! - [`Node::propose`] makes a change, and [`Node::read`] returns the replicated state. Both work
//!   on any node: a node that does not lead asks the leader.
//! - [`Node::status`] describes the cluster, as far as the node knows it.
//! - Nodes join automatically when they start. Operators use [`Node::remove_member`],
//!   [`Node::promote_member`], [`Node::transfer_leader`], [`Node::upgrade`], [`Node::backup`] and
//!   [`Node::take_snapshot`].
//!
//! Every method may be called before, during and after the run. Before the node has opened its
//! directory, most methods return an error that says so.
//!
//! # The code
//!
//! Before a node has opened its directory, it is only a `Setup`: an environment and settings.
//! Afterwards it is a `StartedNode`, which [`Node`] looks up for each call. That type composes the
//! subjects (see `started`). Each subject owns its state, and calls only those that follow it here:
//!
//! | type | module | subject |
//! |---|---|---|
//! | `StartedNode` | `run`, `periodic`, `operator`, `leader_service` | work that spans several subjects |
//! | `TimelineKeeper`, `ClusterView` | `timeline/`, `status` | rare events, and the status of the cluster |
//! | `Upgrades` | `versions/` | the activation of a later version |
//! | `Guards` | `guards/` | bugs in the machine: unreadable states, differences between nodes, panics |
//! | `Rivals`, `OwnMembership`, `MemberChanges` | `membership/` | other clusters with the same data; joining, moving and removal of nodes |
//! | `SafeguardKeeper` | `safeguards` | what the cluster remembers of its security |
//! | `Proposals`, `Backups` | `propose`, `backup` | a caller's command, and copies of the state |
//! | `Reads` | `read` | a caller's read |
//! | `Writes` | `writes/` | the way of a command into the log, and the quota |
//! | `ReadBarrier` | `barrier` | the wait for all committed entries |
//! | `Leadership` | `leadership/`, `clock` | the proof of leadership, cluster time, stalled leaders, handover |
//! | `VersionReports` | `version_reports` | the versions that the members support |
//! | `Member` | `member`, `findings` | identity, Raft, log, network and applied state |

use std::marker::PhantomData;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::BoxFuture;
use uuid::Uuid;
use yakt_base::machine::command::encode_command;
use yakt_base::machine::{IdempotencyKey, Machine, Timestamp, Version};

use crate::env::{Env, rt};

/// Declares a subject: `struct Name(handles to lower subjects) { own state }`. All fields are
/// private. `Name::new` takes the handles in their order, and gives the state its default.
macro_rules! subject {
    (
        $(#[$doc:meta])* struct $name:ident($($handle:ident: $lower:ident),*)
        { $($(#[$field_doc:meta])* $field:ident: $state:ty,)* }
    ) => {
        $(#[$doc])*
        pub(super) struct $name<E: $crate::env::Env> {
            $($handle: std::sync::Arc<$lower<E>>,)*
            $($(#[$field_doc])* $field: $state,)*
        }

        impl<E: $crate::env::Env> $name<E> {
            pub(super) fn new($($handle: &std::sync::Arc<$lower<E>>),*) -> std::sync::Arc<Self> {
                Self { $($handle: $handle.clone(),)* $($field: Default::default(),)* }.into()
            }
        }
    };
}

mod any_state;
pub(crate) mod attribution;
mod backup;
mod barrier;
mod clock;
mod coalesce;
mod elections;
mod error;
mod evidence;
pub mod findings;
pub mod guards;
mod leader_service;
pub mod leadership;
mod log_lines;
mod machine_type;
mod member;
mod membership;
mod metrics;
mod operator;
mod options;
mod periodic;
mod problems;
mod propose;
pub mod protection;
mod rare_events;
mod read;
mod report;
mod run;
mod safeguards;
mod service;
pub mod setup;
mod start;
mod started;
mod status;
pub mod timeline;
mod timing;
#[cfg(feature = "http")]
pub(crate) mod tokens;
mod version_reports;
mod versions;
pub mod warrant;
mod writes;

pub use crate::raft::config::RaftOptions;
pub use crate::raft::{
    AppliedState, Breach, ClusterClock, Incompatible, NodeId, OpenError, Term, TermIndex,
    Unreachable,
};
use any_state::{typed, typed_image};
pub(crate) use backup::Download;
pub use elections::SeenElection;
pub(crate) use error::SkipError;
pub use error::{
    BackupError, MemberError, ProposeError, ReadError, RunError, SnapshotError, UpgradeError,
};
pub(crate) use evidence::DismissError;
pub use log_lines::LogLine;
pub(crate) use machine_type::AnyMachine;
use machine_type::TypeOf;
use member::{AnyImageRef, AppliedStateRef, Member};
pub use options::{ConnectionLimits, HTTP_CONNECTIONS_MAX, NodeOptions};
pub use rare_events::{NodeEvent, TimedEvent};
pub use read::Consistency;
pub(crate) use report::StoredId;
pub use report::{NodeReport, ReportedSettings, STORED_BYTES_MAX, StoredData};

use service::ServiceSlot;
pub use service::{LeaderService, ServiceFuture};
pub use setup::PROPOSALS_MAX;
use setup::{InProgress, Setup};
use started::StartedNode;
pub(crate) use status::NodeStatus;
pub use status::{ClusterStatus, MemberStatus, PendingUpgrade, Role};
use timing::RETRY_PAUSE;
pub use timing::{CLOCK_LEAD_MAX, REQUEST_DEADLINE};
#[cfg(feature = "http")]
pub(crate) use tokens::TokenError;
#[cfg(feature = "http")]
pub use tokens::random_token;

/// The handle of a node. All clones refer to the same node.
///
/// This function creates a cluster of one node, writes, reads and stops:
///
/// ```no_run
/// # use yakt_cluster::yakt;
/// use yakt::env::TokioEnv;
/// use yakt::machine::Machine;
/// use yakt::node::{Consistency, Node, NodeOptions, REQUEST_DEADLINE};
///
/// async fn write_once<M: Machine>(command: M::Command) -> Result<(), Box<dyn std::error::Error>> {
///     let node = Node::<_, M>::new(TokioEnv, NodeOptions::new(1, "127.0.0.1:5010", "", "data"));
///     let running = tokio::spawn({
///         let node = node.clone();
///         async move { node.run().await }
///     });
///     let output = node.propose(&command, None, REQUEST_DEADLINE).await?;
///     let state = node.read(Consistency::Linearizable, REQUEST_DEADLINE).await?;
///     node.stop();
///     Ok(running.await??)
/// }
/// ```
#[derive(Clone)]
pub struct Node<E: Env, M: Machine> {
    /// One pointer, because axum clones a router's state five times for each request.
    parts: Arc<NodeParts<E>>,
    machine: PhantomData<fn() -> M>,
}

/// The handle of a node with any machine. It cannot propose commands, or return its state.
pub type AnyNode<E> = Node<E, AnyMachine>;

struct NodeParts<E: Env> {
    setup: Arc<Setup<E>>,
    /// Set once, when the directory is open and the cluster is known.
    started: OnceLock<Arc<StartedNode<E>>>,
    service: ServiceSlot<E>,
    sources: metrics::Sources,
    /// The state of the layer above, which serves HTTP.
    routes: OnceLock<Arc<dyn std::any::Any + Send + Sync>>,
}

impl<E: Env, M: Machine> std::fmt::Debug for Node<E, M> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Node").field("id", &self.id()).finish_non_exhaustive()
    }
}

/// The lifecycle of a node.
impl<E: Env, M: Machine> Node<E, M> {
    /// A node that does nothing until [`run`](Self::run) is called.
    #[must_use]
    pub fn new(env: E, options: NodeOptions) -> Self {
        let setup = Arc::new(Setup::new(env, options, Box::<TypeOf<M>>::default()));
        let parts = NodeParts {
            setup,
            started: OnceLock::new(),
            service: Arc::default(),
            sources: metrics::Sources::default(),
            routes: OnceLock::new(),
        };
        Self { parts: Arc::new(parts), machine: PhantomData }
    }

    /// This node, for code that is the same for every machine.
    #[doc(hidden)]
    pub fn erased(&self) -> AnyNode<E> {
        self.with_machine()
    }

    #[doc(hidden)]
    pub fn with_machine<N: Machine>(&self) -> Node<E, N> {
        Node { parts: Arc::clone(&self.parts), machine: PhantomData }
    }

    /// Runs the node until [`stop`](Self::stop) is called, and stops it cleanly. After this
    /// returns, another node may use the directory, even if requests to the stopped node are still
    /// in progress.
    ///
    /// After an error, all parts of the node have stopped, and its directory is as safe as after a
    /// crash.
    ///
    /// # Panics
    ///
    /// Only if two calls open the data directory, which its lock prevents.
    pub async fn run(&self) -> Result<(), RunError> {
        self.erased().run_any().await
    }

    /// Makes this node's new directory the founder of a cluster. Call it instead of
    /// [`run`](Self::run), once, and only when an operator asks.
    ///
    /// Beyond loopback, a node with an empty directory and no [ensemble](NodeOptions::ensemble) does
    /// not start: it may be a member that has lost its disk.
    ///
    /// # Errors
    ///
    /// When the directory cannot be used, or belongs to a cluster already.
    pub async fn init(&self) -> Result<(), RunError> {
        self.parts.setup.init().await
    }

    /// Asks the node to stop. It refuses new requests, and finishes those in progress, for about
    /// [`REQUEST_DEADLINE`] at most. A leader also hands over its leadership. [`run`](Self::run)
    /// returns after that.
    pub fn stop(&self) {
        self.parts.setup.stop();
    }

    /// The environment of the node.
    #[must_use]
    pub fn env(&self) -> &E {
        &self.parts.setup.env
    }

    /// The id of the node.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.parts.setup.id()
    }

    /// The id of this process: [`NodeOptions::instance`].
    pub(crate) fn instance(&self) -> Uuid {
        self.parts.setup.instance
    }

    /// The limit on the size of the state while this node leads: [`NodeOptions::quota`].
    #[must_use]
    #[doc(hidden)]
    pub fn quota(&self) -> u64 {
        self.parts.setup.options.quota
    }

    #[doc(hidden)]
    pub fn options(&self) -> &NodeOptions {
        &self.parts.setup.options
    }

    /// The state that the HTTP layer keeps for this node.
    pub(crate) fn routes(&self) -> &OnceLock<Arc<dyn std::any::Any + Send + Sync>> {
        &self.parts.routes
    }

    /// The TLS settings of this node, for a further listener of its service.
    #[doc(hidden)]
    pub fn transport(&self) -> &crate::transport::Transport {
        &self.parts.setup.transport
    }

    /// The transport of the Kafka port, if that has its own. Set it before the node runs.
    #[doc(hidden)]
    pub fn kafka_transport(&self) -> &OnceLock<crate::transport::Transport> {
        &self.parts.setup.kafka_transport
    }

    /// The started node, or `None` before it has opened its directory.
    fn started(&self) -> Option<&Arc<StartedNode<E>>> {
        self.parts.started.get()
    }

    fn member(&self) -> Option<&Member<E>> {
        self.started().map(|started| &*started.member)
    }

    /// Counts a read as in progress. A stale read needs no running node.
    fn take_read(&self, consistency: Consistency) -> Result<Option<InProgress<'_>>, ReadError> {
        match consistency {
            Consistency::Stale => Ok(None),
            Consistency::Linearizable => {
                self.parts.setup.take_request().map(Some).ok_or(ReadError::Stopping)
            }
        }
    }

    /// Waits until the node has opened its directory, or until `deadline`.
    async fn until_started(&self, deadline: rt::Instant<E>) -> Option<&StartedNode<E>> {
        loop {
            if let Some(started) = self.started() {
                return Some(started);
            }
            let left = deadline - rt::now::<E>().min(deadline);
            if left.is_zero() {
                return None;
            }
            rt::sleep::<E>(RETRY_PAUSE.min(left)).await;
        }
    }
}

/// Requests of clients.
impl<E: Env, M: Machine> Node<E, M> {
    /// Replicates `command` through the leader, and returns the output of the machine. When this
    /// returns, a majority has the command on stable storage. Works on every node.
    ///
    /// If the outcome of an attempt is unknown, a proposal with a `key` is repeated. The key keeps
    /// the command from taking effect twice. A proposal without a key fails with
    /// [`ProposeError::Unknown`].
    ///
    /// If the machine refuses the command, this returns an output that says so, not an error.
    pub async fn propose(
        &self,
        command: &M::Command,
        key: Option<IdempotencyKey>,
        limit: Duration,
    ) -> Result<M::Output, ProposeError> {
        let _request = self.parts.setup.take_request().ok_or(ProposeError::Stopping)?;
        let _permit = self.parts.setup.proposal_permit()?;
        let deadline = rt::now::<E>() + limit;
        let proposals =
            &self.until_started(deadline).await.ok_or(ProposeError::NoLeader)?.proposals;
        let command =
            proposals.encode(&|active| encode_command::<M>(command, active), deadline).await?;
        let command = proposals.attribute::<M>(command, deadline).await?;
        let applied = proposals.submit(command, key, deadline).await?;
        proposals.output::<M>(&applied)
    }

    /// The replicated state, as recent as `consistency` requires.
    pub async fn read(
        &self,
        consistency: Consistency,
        limit: Duration,
    ) -> Result<AppliedStateRef<E, M>, ReadError> {
        self.erased().read_any(consistency, limit).await.map(typed_image::<E, M>)
    }

    fn read_any(
        &self,
        consistency: Consistency,
        limit: Duration,
    ) -> BoxFuture<'_, Result<AnyImageRef<E>, ReadError>> {
        Box::pin(async move {
            let started = self.started().ok_or(ReadError::Starting)?;
            let _request = self.take_read(consistency)?;
            started.member.check_serving()?;
            started.member.shown(started.reads.read(consistency, limit).await?)
        })
    }

    /// Like [`read`](Self::read), for callers that need the cluster time. A linearizable read
    /// returns a state whose last stamp (the cluster time of its last command) is at most
    /// one second old.
    pub async fn read_with_time(
        &self,
        consistency: Consistency,
        limit: Duration,
    ) -> Result<AppliedStateRef<E, M>, ReadError> {
        self.read_at(consistency, limit, Timestamp::ZERO, |_, _| true).await
    }

    /// Like [`read_with_time`](Self::read_with_time), for a caller whose decision depends on the
    /// present time. `earlier` is the time that an earlier read returned to this caller. `agree`
    /// says whether two times lead to the same decision. If the last stamp of the state and the
    /// leader's clock lead to different decisions, the leader first moves cluster time forward.
    ///
    /// A stale read uses the last stamp that this node has applied. If `earlier` came from another
    /// node, this node may not have reached that stamp yet. Then the read waits for at most half a
    /// second until this node has caught up.
    #[doc(hidden)]
    pub async fn read_at(
        &self,
        consistency: Consistency,
        limit: Duration,
        earlier: Timestamp,
        agree: impl Fn(Timestamp, Timestamp) -> bool + Send + Sync,
    ) -> Result<AppliedStateRef<E, M>, ReadError> {
        self.erased()
            .read_any_at(consistency, limit, earlier, &agree)
            .await
            .map(typed_image::<E, M>)
    }

    fn read_any_at<'a>(
        &'a self,
        consistency: Consistency,
        limit: Duration,
        earlier: Timestamp,
        agree: &'a (dyn Fn(Timestamp, Timestamp) -> bool + Sync),
    ) -> BoxFuture<'a, Result<AnyImageRef<E>, ReadError>> {
        Box::pin(async move {
            let started = self.started().ok_or(ReadError::Starting)?;
            let _request = self.take_read(consistency)?;
            started.member.check_serving()?;
            started.member.shown(started.reads.read_at(consistency, limit, earlier, agree).await?)
        })
    }

    /// Waits until this node has applied a state that is `ready`, and returns that state. `None` if
    /// the node stops first, or has not opened its directory yet.
    ///
    /// The call checks the state after each batch of log entries, so `ready` must be cheap.
    pub async fn wait_for(
        &self,
        ready: impl Fn(&AppliedState<rt::Instant<E>, M>) -> bool + Send + Sync,
    ) -> Option<AppliedStateRef<E, M>> {
        let member = self.member()?;
        member
            .wait_for(|image| member.may_show(image) && ready(typed(image)))
            .await
            .map(typed_image::<E, M>)
    }

    /// The state that this node has applied. `None` before it has opened its directory, and during a
    /// [fault of its machine](ReadError::MachineFault).
    #[must_use]
    #[doc(hidden)]
    pub fn image(&self) -> Option<AppliedStateRef<E, M>> {
        let member = self.member()?;
        member.shown(member.image()).ok().map(typed_image::<E, M>)
    }

    fn any_image(&self) -> Option<AnyImageRef<E>> {
        self.member().map(Member::image)
    }
}

/// Requests of operators.
impl<E: Env, M: Machine> Node<E, M> {
    /// Removes `node` from the cluster, whether it is a voter or not. When this returns, a majority
    /// of the remaining voters has the change on stable storage. Works on every node.
    ///
    /// A leader hands over its leadership before its removal, so the cluster is not without a
    /// leader (Raft's dissertation §4.2.2).
    ///
    /// If the node is not a member, this returns [`MemberError::UnknownMember`]. If an earlier call
    /// returned [`MemberError::Unknown`], then `UnknownMember` on a retry means that the removal
    /// succeeded.
    ///
    /// The call ends within [`REQUEST_DEADLINE`], which slow heartbeats
    /// [stretch](crate::raft::config::RaftOptions::stretch).
    pub async fn remove_member(&self, node: NodeId) -> Result<(), MemberError> {
        let _request = self.parts.setup.take_request().ok_or(MemberError::NoLeader)?;
        self.started().ok_or(MemberError::Starting)?.remove_member(node).await
    }

    /// Makes the [non-voter](NodeOptions::non_voter) `node` a voter. It must answer the leader, and
    /// must have caught up. Nothing changes if it is a voter already. Works on every node.
    ///
    /// The call ends within [`REQUEST_DEADLINE`], which slow heartbeats
    /// [stretch](crate::raft::config::RaftOptions::stretch).
    pub async fn promote_member(&self, node: NodeId) -> Result<(), MemberError> {
        let _request = self.parts.setup.take_request().ok_or(MemberError::NoLeader)?;
        self.started().ok_or(MemberError::Starting)?.promote_member(node).await
    }

    /// The members, after every change that was acknowledged before the call.
    pub(crate) async fn current_members(&self) -> Result<Vec<MemberStatus>, ReadError> {
        let deadline = rt::now::<E>() + REQUEST_DEADLINE;
        let started = self.started().ok_or(ReadError::Starting)?;
        let _request = self.take_read(Consistency::Linearizable)?;
        let image =
            Box::pin(started.reads.read(Consistency::Linearizable, REQUEST_DEADLINE)).await?;
        let shown = started.member.until_shown(image.membership());
        let left = deadline - rt::now::<E>().min(deadline);
        rt::timeout::<E, _>(left, shown).await.ok_or(ReadError::NoLeader)?;
        Ok(self.status().nodes)
    }

    /// Makes `to` the leader (Raft's dissertation §3.10). Works on every node. Writes pause for a
    /// few milliseconds.
    ///
    /// The call ends within [`REQUEST_DEADLINE`], which slow heartbeats
    /// [stretch](crate::raft::config::RaftOptions::stretch).
    pub async fn transfer_leader(&self, to: NodeId) -> Result<(), MemberError> {
        let _request = self.parts.setup.take_request().ok_or(MemberError::NoLeader)?;
        self.started().ok_or(MemberError::Starting)?.transfer_leader(to).await
    }

    /// Activates the newest version that the members' programs support, and returns the active
    /// version. Works on every node. Every member must answer, and must run the new program.
    /// Afterwards, no node can return to a program that lacks this version.
    ///
    /// The call ends within [`REQUEST_DEADLINE`], which slow heartbeats
    /// [stretch](crate::raft::config::RaftOptions::stretch).
    pub async fn upgrade(&self) -> Result<Version, UpgradeError> {
        let _request = self.parts.setup.take_request().ok_or(UpgradeError::NoLeader)?;
        Box::pin(self.started().ok_or(UpgradeError::Starting)?.upgrade()).await
    }

    /// The reason why a member's hold would refuse an [upgrade](Self::upgrade).
    pub(crate) async fn upgrade_hold(&self) -> Option<String> {
        Box::pin(self.started()?.upgrades.present_hold()).await
    }

    /// A backup with every change that was acknowledged before the call. Works on every node, and
    /// writes continue meanwhile. [`recovery`](crate::recovery) reads and restores the bytes.
    pub async fn backup(&self) -> Result<bytes::Bytes, BackupError> {
        match self.download_backup(false).await? {
            Download::Whole(bytes) => Ok(bytes),
            Download::Streamed(..) => unreachable!("no stream was allowed"),
        }
    }

    /// Like [`backup`](Self::backup). If the caller `may_stream`, a large backup comes in pieces.
    pub(crate) async fn download_backup(&self, may_stream: bool) -> Result<Download, BackupError> {
        self.started().ok_or(ReadError::Starting)?.backups.backup(may_stream).await
    }

    /// Takes a snapshot of everything that this node has applied at the time of the call. Raft then
    /// drops the log entries that the snapshot covers, except the last
    /// [`log_entries_kept`](crate::raft::config::RaftOptions::log_entries_kept) ones. Other nodes
    /// are not affected.
    ///
    /// The call ends within [`REQUEST_DEADLINE`].
    pub async fn take_snapshot(&self) -> Result<(), SnapshotError> {
        self.started().ok_or(SnapshotError::Starting)?.backups.take_snapshot().await
    }
}

/// The condition of a node.
impl<E: Env, M: Machine> Node<E, M> {
    /// The cluster, as this node knows it.
    #[must_use]
    pub fn status(&self) -> ClusterStatus {
        self.started().map_or_else(|| ClusterStatus::starting(self.id()), |it| it.view.status())
    }

    /// Whether this node is a member, knows a live leader, has applied all entries that it knows to
    /// be committed, and is not stopping. Unlike `serves`, it may be true before a
    /// new cluster has activated its version.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.member().is_some_and(Member::is_ready)
    }

    /// Whether this node could serve a request now. It must complete a linearizable read within
    /// `limit`, and the leader must be able to commit entries. This costs one round of a
    /// linearizable read, shared by all callers that ask at the same time. `false` while the node
    /// is stopping.
    #[doc(hidden)]
    pub async fn serves(&self, limit: Duration) -> bool {
        self.check_ready(limit).await.is_ok()
    }

    /// The difference between cluster time, as this node estimates it, and this node's wall clock,
    /// in seconds. Positive if cluster time is ahead, and 0 before the node has applied a command.
    pub(crate) fn cluster_time_ahead(&self) -> f64 {
        let Some(image) = self.any_image().filter(|image| image.state().position().is_some())
        else {
            return 0.0;
        };
        let cluster = image.clock().reading(rt::now::<E>());
        cluster.seconds_f64() - clock::wall(self.env()).seconds_f64()
    }
}

/// Access to the parts of a node, for checkers and benchmarks.
#[cfg(feature = "inspect")]
impl<E: Env, M: Machine> Node<E, M> {
    /// The Raft handle of this node. `None` before it has opened its directory.
    #[must_use]
    pub fn raft(&self) -> Option<&crate::raft::Raft<E>> {
        self.member().map(|member| &member.raft)
    }
}
