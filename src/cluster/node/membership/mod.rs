//! The members of a cluster: how nodes join it, stay in it and leave it.
//!
//! A node with an empty directory creates a cluster or finds one:
//!
//! | file | subject |
//! |---|---|
//! | `rivals/` | of several clusters that were restored or recovered from the same data, one serves |
//! | `ensemble` | the nodes that `-e` names; no cluster is created while another one calls |
//! | `callers`, `answers`, `waiting` | the calls that a waiting node receives, and the answers to its calls |
//!
//! Then it asks to join, and the leader makes it a voter:
//!
//! | file | subject |
//! |---|---|
//! | `join` | the joining node |
//! | `admission` | the leader, and the members that forward requests to it |
//! | `joint` | membership changes that a dead leader left unfinished |
//!
//! A member may move to another address, and its directory may be copied:
//!
//! | file | subject |
//! |---|---|
//! | `original` | the rules for copied directories, and the checks of the starting node |
//! | `moves` | the checks of the leader and the other members |
//!
//! Operators remove and promote members:
//!
//! | file | subject |
//! |---|---|
//! | `change` | the leader removes a member, or promotes a lasting non-voter |
//! | `removed` | a member finds out that it was removed |

use parking_lot::Mutex;
use tokio::sync::watch;
use uuid::Uuid;

use super::barrier::ReadBarrier;
use super::leadership::Leadership;
use super::member::Member;
use super::safeguards::SafeguardKeeper;
use super::version_reports::VersionReports;
use super::writes::Writes;
use crate::env::{Env, rt};
use crate::quiet::Quiet;
use crate::raft::Term;

mod admission;
mod answers;
mod callers;
mod change;
mod ensemble;
mod join;
mod joint;
mod moves;
mod original;
mod removed;
mod rivals;
mod waiting;

pub(super) use admission::{Applicant, is_voter};
pub(super) use change::{Members, another_change};
pub(super) use rivals::Rivals;

subject! {
    /// The changes of members that this node makes as the leader, or passes on to the leader.
    struct MemberChanges(
        member: Member, leadership: Leadership, barrier: ReadBarrier, writes: Writes,
        versions: VersionReports, safeguards: SafeguardKeeper
    ) {
        turn: tokio::sync::Mutex<()>,
        /// When this leader was first asked to commit a member's new address: the term and the
        /// time. The first such request of a later term replaces the value.
        first_move: Mutex<Option<(Term, rt::Instant<E>)>>,
        /// Rate-limits the log line about a process that runs on a copy of this node's directory.
        copy_lines: Mutex<Quiet<rt::Instant<E>>>,
    }
}

impl<E: Env> MemberChanges<E> {
    /// Held by a leader during a change of members, because Raft allows one at a time (Raft §6). An
    /// upgrade or a skip holds it too, so that no member joins meanwhile.
    pub(super) fn turn(&self) -> &tokio::sync::Mutex<()> {
        &self.turn
    }
}

subject! {
    /// This node's own place in its cluster: it joins, stays, and detects that it must stop.
    struct OwnMembership(
        member: Member, leadership: Leadership, barrier: ReadBarrier, changes: MemberChanges
    ) {
        /// Another cluster whose members call this node: see `ensemble`.
        expected_by: watch::Sender<Option<Uuid>>,
    }
}

impl<E: Env> OwnMembership<E> {
    /// The channel on which the Raft port reports the callers from another cluster.
    pub(super) fn expected_by(&self) -> watch::Sender<Option<Uuid>> {
        self.expected_by.clone()
    }
}
