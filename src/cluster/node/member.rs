//! A started node. Its data directory is open, and its cluster is known.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, watch};
use uuid::Uuid;
use yakt_base::machine::{Timestamp, Version, Versions};

use super::any_state::{AnyImage, AnyImages};
use super::clock::Clocks;
use super::coalesce::Coalesce;
use super::findings::Findings;
use super::gathering::Gathering;
use super::ledger::Ledger;
use super::outlook::Outlook;
use super::rivalry::Rivals;
use super::service::ServiceSlot;
use super::setup::{BACKUPS_MAX, Setup};
use crate::env::{Env, rt};
use crate::quiet::Quiet;
use crate::raft::candidacy::Candidacy;
use crate::raft::companion::AnyCompanion;
use crate::raft::core_log::CoreLog;
use crate::raft::guard::Breaches;
use crate::raft::network::Network;
use crate::raft::network::election::Election;
use crate::raft::network::message::ReadIndex;
use crate::raft::network::server::LeaderHeard;
use crate::raft::roles::Roles;
use crate::raft::state_machine::{AppliedState, SnapshotDue};
use crate::raft::storage::{Identity, LogStore};
use crate::raft::{Ballot, Incompatible, Membership, NodeId, Peer, Raft, Term};

/// The state of a node at one log index. It never changes.
pub(super) type AppliedStateRef<E, M> = Arc<AppliedState<rt::Instant<E>, M>>;

/// The same, without the type of the machine.
pub(super) type AnyImageRef<E> = Arc<AnyImage<E>>;

/// A shared pointer to the [`MemberParts`] of a started node. All clones refer to the same node.
///
/// Each file of this folder adds the methods for one subject. A method that starts a task gives the
/// task a clone.
#[derive(Clone)]
pub(super) struct Member<E: Env>(Arc<MemberParts<E>>);

/// The parts of a started node.
pub(super) struct MemberParts<E: Env> {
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
    pub(super) rivals: Rivals<E>,
    pub(super) shared: TaskState<E>,
    pub(super) service: ServiceSlot<E>,
    pub(super) companion: Option<Weak<dyn AnyCompanion>>,
}

/// State that several tasks of a started node share.
pub(super) struct TaskState<E: Env> {
    /// Rounds of linearizable reads.
    pub(super) read_index: Coalesce<Option<ReadIndex>>,
    pub(super) ticks: Coalesce<Option<Timestamp>>,
    /// Asks the voters for their clocks, in a new term and after a jump of this node's clock.
    pub(super) survey: Coalesce<bool>,
    /// Reads whether this node leads, for callers that must prove it.
    pub(super) claim: Coalesce<Option<Claim>>,
    /// Reads this node's ballot, for leaders that ask whether it has voted for another node.
    pub(super) ballot: Coalesce<Option<Ballot>>,
    /// The voters' clocks, as they were reported to this node while it led.
    pub(super) clocks: Clocks<rt::Instant<E>>,
    /// Whether this node is a leader that commits nothing: see `leadership::stall`.
    pub(super) stalled: AtomicBool,
    /// Held by a leader during a change of members, because Raft allows one at a time (Raft §6).
    pub(super) changing_members: tokio::sync::Mutex<()>,
    /// Held by a founder while it commits the first command, so that waiting requests share it.
    pub(super) founding: tokio::sync::Mutex<()>,
    /// Rate-limits the log line about another process that runs on a copy of this node's directory.
    pub(super) copy_lines: Mutex<Quiet<rt::Instant<E>>>,
    /// When this leader was first asked to commit a member's new address: the term and the time.
    /// The first such request of a later term replaces the value.
    pub(super) first_move: Mutex<Option<(Term, rt::Instant<E>)>>,
    /// The versions that each member reported last, by its data directory. They are only shown to
    /// operators. Decisions need a new report, because a member may have returned to its old program.
    pub(super) reports: Mutex<BTreeMap<Uuid, Versions>>,
    /// The prospect of the next upgrade after the last round of reports, and the time of that round.
    pub(super) outlook: Mutex<Option<(Outlook, rt::Instant<E>)>>,
    /// When this process had opened its directory.
    pub(super) started: rt::Instant<E>,
    /// The size of the state, and the growth that this leader has accepted.
    pub(super) ledger: Mutex<Ledger>,
    pub(super) gathering: Gathering,
    pub(super) findings: Mutex<Findings<rt::Instant<E>>>,
    /// Whether this process has compared its state with the other members: see `guards::starting`.
    pub(super) is_compared: watch::Sender<bool>,
    /// Signals each comparison that shows a difference: see `guards::saving`.
    pub(super) difference: Notify,
    /// The start of the last linearizable read that confirmed the credentials: see `warrant`.
    pub(super) confirmed: Mutex<Option<rt::Instant<E>>>,
    /// The number of leaderships that this process has seen after its first one.
    pub(super) leaders_seen: AtomicU64,
    /// One permit for each backup that may be in memory.
    pub(super) backups: Arc<Semaphore>,
    /// Another cluster whose members call this node: see `membership::founding`.
    pub(super) expected_by: watch::Sender<Option<Uuid>>,
}

/// A node's claim to be the leader, before a majority confirms it: see `leadership::proof`.
#[derive(Clone, Debug)]
pub(super) struct Claim {
    pub(super) leadership: Ballot,
    /// No entry after this index was committed when the claim was made.
    pub(super) index: u64,
    /// The last membership in the log.
    pub(super) membership: Arc<Membership>,
    /// The last committed membership.
    pub(super) committed_membership: Arc<Membership>,
}

impl<E: Env> Default for TaskState<E> {
    fn default() -> Self {
        Self {
            read_index: Coalesce::default(),
            ticks: Coalesce::default(),
            survey: Coalesce::default(),
            claim: Coalesce::default(),
            ballot: Coalesce::default(),
            clocks: Clocks::default(),
            stalled: AtomicBool::default(),
            changing_members: tokio::sync::Mutex::default(),
            founding: tokio::sync::Mutex::default(),
            copy_lines: Mutex::default(),
            first_move: Mutex::default(),
            reports: Mutex::default(),
            outlook: Mutex::default(),
            started: rt::now::<E>(),
            gathering: Gathering::default(),
            findings: Mutex::default(),
            is_compared: watch::Sender::new(false),
            difference: Notify::new(),
            ledger: Mutex::default(),
            confirmed: Mutex::default(),
            leaders_seen: AtomicU64::default(),
            backups: Arc::new(Semaphore::new(BACKUPS_MAX)),
            expected_by: watch::Sender::new(None),
        }
    }
}

impl<E: Env> From<MemberParts<E>> for Member<E> {
    fn from(parts: MemberParts<E>) -> Self {
        Self(Arc::new(parts))
    }
}

impl<E: Env> Deref for Member<E> {
    type Target = MemberParts<E>;

    fn deref(&self) -> &MemberParts<E> {
        &self.0
    }
}

impl<E: Env> Member<E> {
    pub(super) fn id(&self) -> NodeId {
        self.setup.id()
    }

    /// See [`RaftOptions::stretch`](crate::raft::config::RaftOptions::stretch).
    pub(super) fn stretch(&self, limit: Duration) -> Duration {
        self.setup.options.raft.stretch(limit)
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
}
