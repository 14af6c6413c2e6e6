//! Checkers for any system, in four layers. The tests of each checker contain histories that break
//! its rules.
//!
//! | layer | file | rule |
//! |---|---|---|
//! | 1 | [`raft`] | Raft's guarantees hold at every step of every node |
//! | 1 | `proofs` | a majority of the voters has confirmed each proof of leadership |
//! | 1 | `ballots` | a node does not adopt a ballot in its own name that it has forgotten |
//! | 1 | `doubts` | a process supports no leader before it has ruled out a copy of itself |
//! | 2 | [`state`] | nodes that applied the same log have the same state |
//! | 2 | [`addresses`] | committed memberships contain the right addresses |
//! | 2 | `witnesses` | the cluster names the members that have another history, and no others |
//! | 3 | the service's [`Judge`], with [`linear`] | answers to clients are consistent |
//! | 3 | [`errors`], [`unsent`] | a server error is 503, or 504 if the outcome is unknown |
//! | 3 | [`operators`], [`reports`] | answers to operators, and `/cluster`, match the [`facts`] |
//! | 3 | `members` | each change of members is legal, has its request, and gets the right answer |
//! | 3 | `removals` | a voter is removed only if a majority of the others runs |
//! | 3 | `upgrades`, `backups` | a version is activated only when it may; backups are whole |
//! | 4 | [`liveness`], [`spin`] | the cluster recovers in time; no loop retries without a pause |
//!
//! Layers 1 and 2 see every step of every node through its observer ([`Watch`]). Layer 3 checks all
//! exchanges (requests and their answers) at the end of a run. [`liveness`] checks the cluster
//! while a scenario waits for its recovery. A run reports its first violation. `exemptions` lists
//! the cases in which a checker does not judge.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::{EntryPayload, Membership};
use parking_lot::{Mutex, MutexGuard};
use yakt_base::machine::Inspect;
use yakt_cluster::node::{ClusterStatus, NodeId, Term};
use yakt_cluster::raft::observe::{Observer, Step};
use yakt_cluster::raft::{EntryId, LogEntry, Peer, Reply};

use self::addresses::AddressCheck;
use self::ballots::BallotCheck;
use self::doubts::DoubtCheck;
use self::exemptions::{BROKEN_AFTER_FORK, LONG_SEARCH};
use self::facts::Facts;
use self::judge::Judge;
use self::members::MemberCheck;
use self::proofs::Confirmations;
use self::raft::RaftCheck;
use self::removals::RemovalCheck;
use self::spin::{Act, SpinCheck};
use self::state::StateCheck;
use self::upgrades::UpgradeCheck;
use crate::record::Violation;
use crate::record::coverage::{Coverage, Site};
use crate::record::exchanges::Exchange;
use crate::record::hosts::host;
use crate::record::recorder::Recorder;
use crate::record::steps::{StepKind, Steps};
use crate::world::trace::Trace;

pub(crate) mod addresses;
pub(crate) mod backups;
mod ballots;
mod doubts;
pub(crate) mod errors;
pub mod exemptions;
pub mod facts;
pub mod judge;
pub mod linear;
pub mod liveness;
mod losses;
pub(crate) mod members;
pub mod operators;
mod proofs;
pub(crate) mod raft;
mod removals;
pub(crate) mod reports;
pub mod spin;
pub(crate) mod state;
pub(crate) mod unsent;
pub(crate) mod upgrades;
pub(crate) mod witnesses;

/// The checkers of a run, for all nodes. Clones share their state.
#[derive(Clone, Debug)]
pub struct Watch {
    trace: Trace,
    coverage: Coverage,
    recorder: Recorder,
    steps: Steps,
    seen: Arc<Mutex<Seen>>,
}

#[derive(Debug)]
struct Seen {
    judge: Box<dyn Judge>,
    raft: RaftCheck,
    confirmations: BTreeMap<NodeId, Confirmations>,
    ballots: BallotCheck,
    doubts: DoubtCheck,
    state: StateCheck,
    addresses: AddressCheck,
    facts: Facts,
    members: MemberCheck,
    removals: RemovalCheck,
    spin: SpinCheck,
    upgrades: UpgradeCheck,
    /// The snapshot work of each node.
    busy: BTreeMap<NodeId, Busy>,
    installs: u64,
    /// Whether the cluster was recovered from a forked one, whose log may name witnesses.
    follows_fork: bool,
    /// The number of exchanges with clusters that are lost. They are judged already.
    judged: usize,
    violation: Option<Violation>,
}

/// Whether a node is working on a snapshot, for coverage.
#[derive(Clone, Copy, Debug, Default)]
struct Busy {
    installing: bool,
    building: bool,
    /// Whether this process has applied an entry or installed a snapshot. If not, the next install
    /// only loads a snapshot from the node's own disk.
    begun: bool,
}

impl Watch {
    /// Checkers that have seen no step.
    #[must_use]
    pub fn new(trace: Trace, recorder: Recorder, judge: Box<dyn Judge>) -> Self {
        let seen = Seen {
            judge,
            raft: RaftCheck::default(),
            confirmations: BTreeMap::new(),
            ballots: BallotCheck::default(),
            doubts: DoubtCheck::default(),
            state: StateCheck::default(),
            addresses: AddressCheck::default(),
            facts: Facts::default(),
            members: MemberCheck::default(),
            removals: RemovalCheck::default(),
            spin: SpinCheck::default(),
            upgrades: UpgradeCheck::default(),
            busy: BTreeMap::new(),
            installs: 0,
            follows_fork: false,
            judged: 0,
            violation: None,
        };
        Self {
            trace,
            coverage: Coverage::default(),
            recorder,
            steps: Steps::default(),
            seen: Arc::new(Mutex::new(seen)),
        }
    }

    /// Waits until `node` takes a step of this kind, and returns the node's id. `None` waits for
    /// any node. The caller continues immediately after the step. Only tasks that are already
    /// runnable may run first.
    pub async fn next_step(&self, node: Option<NodeId>, kind: StepKind) -> NodeId {
        match self.steps.next(node, kind).await {
            Ok(node) => node,
            // The run is over.
            Err(_) => std::future::pending().await,
        }
    }

    /// Shows the requests of clients to the checkers that need them during the run.
    pub(crate) fn follow(&self, exchanges: &crate::record::exchanges::Exchanges) {
        self.lock().spin.clients = exchanges.clone();
    }

    /// The counts of rare events.
    #[must_use]
    pub fn coverage(&self) -> &Coverage {
        &self.coverage
    }

    /// The recorder for the HTML report of the run.
    #[must_use]
    pub fn recorder(&self) -> &Recorder {
        &self.recorder
    }

    /// Calls `work` with the judge of this run.
    ///
    /// # Panics
    ///
    /// If the service has a judge of another type.
    #[doc(hidden)]
    pub fn with_judge<J: Judge, T>(&self, work: impl FnOnce(&mut J) -> T) -> T {
        let mut seen = self.lock();
        let judge: &mut dyn Any = seen.judge.as_mut();
        work(judge.downcast_mut().expect("the service has made this judge"))
    }

    /// Calls `work` with the checker of members.
    pub(crate) fn with_members<T>(&self, work: impl FnOnce(&mut MemberCheck) -> T) -> T {
        work(&mut self.lock().members)
    }

    /// The observer for one process of `node`.
    #[must_use]
    pub fn observer(&self, node: NodeId) -> Observer {
        let watch = self.clone();
        watch.lock().busy.remove(&node);
        Observer(Arc::new(move |step| watch.observe(node, step)))
    }

    fn observe(&self, node: NodeId, step: Step<'_>) {
        self.recorder.step(node, &step);
        self.steps.took(node, step);
        let had_forked = self.has_forked();
        self.check_step(node, step);
        if !had_forked && self.has_forked() {
            self.judge_before_fork();
        }
    }

    fn check_step(&self, node: NodeId, step: Step<'_>) {
        let mut guard = self.lock();
        let seen = &mut *guard;
        seen.observe(node, step);
        let checked = match step {
            Step::Recovered(found) => {
                self.coverage.reach(Site::Recovery, !found.entries.is_empty());
                seen.raft.recovered(node, found)
            }
            Step::Appended(entries) => {
                seen.removals.appended(nanos(), entries);
                seen.upgrades.appended(nanos(), node, entries);
                seen.raft.appended(node, entries)
            }
            Step::Truncated(from) => {
                self.coverage.fire(Site::Truncation);
                self.trace.record(format_args!("n{node} truncates from {from}"));
                seen.raft.truncated(node, from)
            }
            Step::Committed(id) => seen.raft.committed_at(node, id),
            Step::Purged(upto) => {
                self.trace.record(format_args!("n{node} purges up to {upto}"));
                seen.raft.purged(node, upto)
            }
            Step::Stored(changes) => seen.raft.stored(node, changes),
            Step::VoteAnswered { vote, granted, pre } => {
                let busy = seen.busy.get(&node).copied().unwrap_or_default();
                self.coverage.reach(Site::VoteWhileInstalling, busy.installing);
                self.coverage.reach(Site::VoteWhileSnapshotting, busy.building);
                if pre { Ok(()) } else { seen.raft.vote_answered(node, vote, granted) }
            }
            Step::Applied(entry, reply, state) => {
                let id = entry.log_id;
                self.trace.record(format_args!("n{node} applied {id}"));
                self.note_applied(&entry.payload);
                seen.applied(node, entry, reply, state)
            }
            Step::Installing(_) => {
                let busy = seen.busy.entry(node).or_default();
                busy.installing = busy.begun;
                Ok(())
            }
            Step::Installed(meta, state) => {
                let busy = seen.busy.entry(node).or_default();
                busy.installing = false;
                let restored = !std::mem::replace(&mut busy.begun, true);
                seen.installs += u64::from(!restored);
                self.coverage.reach(Site::SnapshotInstall, !restored);
                if !restored {
                    seen.note_programs(node);
                }
                self.trace.record(format_args!(
                    "n{node} installed {:?}, restored={restored}",
                    meta.last_log_id
                ));
                meta.last_log_id.map_or(Ok(()), |last| {
                    seen.judge.installed(last.index, state);
                    seen.raft
                        .installed(node, last)
                        .and_then(|()| {
                            seen.raft.installed_members(node, last, &meta.last_membership)
                        })
                        .and_then(|()| {
                            seen.state.compare(node, last.index, state, seen.judge.as_ref())
                        })
                })
            }
            Step::SnapshotBegun(_) => {
                seen.busy.entry(node).or_default().building = true;
                Ok(())
            }
            Step::Sent(message) => {
                let spun = seen.spin.sent(node, message, Duration::from_nanos(nanos()));
                if let Err(what) = spun {
                    seen.report(Violation::liveness(what));
                }
                Ok(())
            }
            Step::Alarm(problem) => Err(format!("guards: node {node} reports: {problem}")),
            Step::Acknowledged(vote, entry) => seen.raft.acknowledged(node, vote, entry),
            Step::Heard(_) | Step::Certain | Step::Proved { .. } | Step::Published(_) => Ok(()),
        };
        if let Step::Applied(..) = step {
            seen.busy.entry(node).or_default().begun = true;
        }
        if let Step::Stored(changes) = step
            && changes
                .iter()
                .any(|change| matches!(change, yakt_cluster::raft::observe::Stored::Snapshot(_)))
        {
            seen.busy.entry(node).or_default().building = false;
        }
        if let Err(what) = checked {
            seen.report(Violation::safety(what));
        }
        seen.judge_members(|members| members.observe(nanos(), node, step));
    }

    fn note_applied(&self, payload: &yakt_cluster::raft::Payload) {
        if let EntryPayload::Membership(membership) = payload {
            let joint = membership.get_joint_config().len() > 1;
            self.coverage.reach(Site::MembershipChange, joint);
        }
    }

    /// `node` wrote `line` to its log.
    pub fn wrote_line(&self, node: NodeId, line: &str) {
        self.recorder.note(Some(host(node)), "log", || line.to_owned());
        // The lock is taken if a checker has logged the line: see `spun`.
        if self.seen.try_lock().is_some_and(|mut seen| !seen.explains(node, line)) {
            self.spun(node, Act::Line, 1, line);
        }
    }

    /// `node` gets a request in Kafka's protocol, which its audit log may name.
    #[doc(hidden)]
    pub fn expect_audit(&self, node: NodeId) {
        self.lock().spin.expect_audit(node);
    }

    /// `node` has tried to open `count` connections since the last call.
    pub fn connected(&self, node: NodeId, count: u64) {
        self.spun(node, Act::Connect, count, "");
    }

    fn spun(&self, node: NodeId, act: Act, count: u64, last: &str) {
        // If a checker itself logged the line, this thread already holds the lock, and waiting
        // would deadlock.
        let Some(mut seen) = self.seen.try_lock() else { return };
        if let Err(mut what) = seen.spin.act(node, act, Duration::from_nanos(nanos()), count) {
            if !last.is_empty() {
                what = format!("{what}: {last}");
            }
            seen.report(Violation::liveness(what));
        }
    }

    /// The voters of each membership that was in force at some time within the last `span`.
    pub fn voters_since(&self, span: Duration) -> Vec<BTreeSet<NodeId>> {
        let (seen, now) = (self.lock(), nanos());
        let from = now.saturating_sub(u64::try_from(span.as_nanos()).unwrap_or(u64::MAX));
        seen.facts.members_between(from, now).map(|members| members.voters.clone()).collect()
    }

    /// Compares `status` with `membership`, the last membership in the node's log.
    pub fn shows(&self, status: &ClusterStatus, membership: &Membership<NodeId, Peer>) {
        if let Err(what) = reports::check_members(status, membership) {
            self.report(Violation::safety(format!("reports of node {}: {what}", status.node)));
        }
    }

    /// A process of `node` was started.
    pub fn started(&self, node: NodeId) {
        let mut seen = self.lock();
        seen.facts.starts(nanos(), node);
        seen.removals.started(nanos(), node);
        seen.spin.started(node);
        seen.doubts.started(node);
    }

    /// Whether the last process of `node` has not yet ruled out a copy of its directory.
    pub(crate) fn is_in_doubt(&self, node: NodeId) -> bool {
        self.lock().doubts.contains(node)
    }

    /// The process of `node` has ended, or is about to be killed.
    pub(crate) fn ended(&self, node: NodeId) {
        let mut seen = self.lock();
        seen.removals.ended(nanos(), node);
        seen.upgrades.programs.ended(nanos(), node);
    }

    /// The process of `node` has ended, because it takes itself for removed.
    pub(crate) fn stops_removed(&self, node: NodeId) {
        self.lock().judge_members(|members| members.stops_removed(nanos(), node));
    }

    /// The new process of `node` runs `program`.
    pub(crate) fn runs(&self, node: NodeId, program: upgrades::Program) {
        self.lock().upgrades.programs.runs(nanos(), node, program);
    }

    /// The process of `node` is paused or slowed down.
    pub(crate) fn slowed(&self, node: NodeId) {
        self.lock().upgrades.programs.slowed(node);
    }

    /// See [`Judge::is_switching`].
    pub(crate) fn is_switching(&self) -> bool {
        self.lock().upgrades.is_switching()
    }

    /// The earlier program on `node` has stopped, because it does not support the active version.
    pub(crate) fn stops_outdated(&self, node: NodeId) {
        self.lock().upgrades.stops_outdated(nanos(), node);
    }

    /// `node` leads `term`. Returns `true` if the term had no known leader before.
    pub fn leads(&self, node: NodeId, term: Term) -> bool {
        let mut seen = self.lock();
        seen.facts.leads(nanos(), node, term);
        seen.spin.leads(node, term);
        match seen.raft.leads(node, term) {
            Ok(is_new) => {
                if is_new {
                    self.steps.elected(node);
                    self.trace.record(format_args!("n{node} leads term {term}"));
                }
                is_new
            }
            Err(what) => {
                seen.report(Violation::safety(what));
                false
            }
        }
    }

    /// `node` does not believe that it is the leader.
    pub fn follows(&self, node: NodeId) {
        self.lock().facts.follows(nanos(), node);
    }

    /// Peers reach `node` at the Raft address `addr` from now on.
    pub fn is_at(&self, node: NodeId, addr: &str) {
        self.lock().addresses.is_at(node, addr);
    }

    /// See [`RaftCheck::is_unrecoverable`].
    #[must_use]
    pub fn is_unrecoverable(&self, rotten: &BTreeSet<NodeId>, replaced: &BTreeSet<NodeId>) -> bool {
        self.lock().raft.is_unrecoverable(rotten, replaced)
    }

    /// The data directory of `node` was rolled back to an earlier state, or lost the last record of
    /// its log.
    pub fn relapsed(&self, node: NodeId) {
        self.lock().raft.relapsed(node);
    }

    /// Whether the nodes' data directories lost more data than Raft tolerates. In this case,
    /// committed entries may be lost, and two nodes may get different histories. A node must never
    /// silently change from one history to the other.
    #[must_use]
    pub fn has_forked(&self) -> bool {
        self.lock().raft.has_forked()
    }

    /// The disk of `node` was lost with all its contents.
    pub fn disk_lost(&self, node: NodeId) {
        let mut seen = self.lock();
        seen.raft.disk_lost(node);
        seen.members.disk_lost(node);
    }

    /// Checks all answers to clients and operators, and the last `state`. The state is `None` if
    /// the cluster could not recover. Returns how many writes took effect although their clients
    /// never learned the outcome.
    ///
    /// # Errors
    ///
    /// The first contradiction.
    pub fn judge(
        &self,
        exchanges: &[Exchange],
        state: Option<&dyn Inspect>,
    ) -> Result<usize, Violation> {
        let first = self.lock().judged;
        self.judge_history(&exchanges[first..], state).map_err(|violation| {
            let exchanges = violation.exchanges.iter().map(|number| first + number).collect();
            Violation { exchanges, ..violation }
        })
    }

    /// Judges the `exchanges` with a lost cluster. Then expects that `founder` begins a new one from
    /// a backup that ends with `last`. The requests after the first `before_loss` belong to the new
    /// cluster, because one that is still connecting may reach it.
    pub(crate) fn restored(
        &self,
        exchanges: &[Exchange],
        before_loss: usize,
        founder: NodeId,
        last: EntryId,
    ) -> Result<(), Violation> {
        self.judge(exchanges, None)?;
        let mut seen = self.lock();
        seen.judged = before_loss;
        seen.raft = RaftCheck::restored(founder, last);
        seen.members = seen.members.restored();
        (seen.state, seen.facts, seen.removals, seen.upgrades, seen.ballots) = Default::default();
        Ok(())
    }

    /// Like [`judge`](Self::judge), for the exchanges since the last restore.
    fn judge_history(
        &self,
        exchanges: &[Exchange],
        state: Option<&dyn Inspect>,
    ) -> Result<usize, Violation> {
        let seen = self.lock();
        let blaming = |promise| move |blame| Violation::blaming(promise, blame);
        errors::check(exchanges).map_err(blaming("errors"))?;
        let unknown_effects = match seen.judge.finish(exchanges, &seen.facts) {
            Err(gave_up) if gave_up.is_undecided() => {
                LONG_SEARCH.count();
                self.coverage.leave_undecided(gave_up.what);
                0
            }
            judged => judged?,
        };
        state.map_or(Ok(()), |state| seen.judge.rest(exchanges, state))?;
        operators::check(exchanges, &seen.facts).map_err(blaming("answers to operators"))?;
        seen.removals.finish(exchanges).map_err(blaming("removals"))?;
        reports::check(exchanges, &seen.facts).map_err(blaming("reports of nodes"))?;
        seen.members.finish(exchanges, &seen.facts)?;
        unsent::check(exchanges, &seen.facts).map_err(blaming("unknown outcomes"))?;
        backups::check(exchanges, &seen.facts, |index| seen.state.digest_at(index))
            .map_err(blaming("backups"))?;
        let upgrades = seen.upgrades.finish(exchanges, &seen.facts);
        upgrades.map_err(|what| Violation::safety(format!("upgrades: {what}")))?;
        Ok(unknown_effects)
    }

    /// The first violation, if any.
    #[must_use]
    pub fn violation(&self) -> Option<Violation> {
        self.lock().violation.clone()
    }

    /// The number of terms that had a leader.
    #[must_use]
    pub fn leaders(&self) -> u64 {
        self.lock().raft.leaders()
    }

    /// The number of snapshots that nodes received from other nodes and installed.
    #[must_use]
    pub fn installs(&self) -> u64 {
        self.lock().installs
    }

    /// The index up to which `node` has purged its log, or 0.
    #[must_use]
    pub fn purged(&self, node: NodeId) -> u64 {
        self.lock().raft.purge_point(node)
    }

    /// Records a violation that other code found. Only the first one is kept.
    pub fn report(&self, violation: Violation) {
        self.lock().report(violation);
    }

    /// Checks `node`, which is idle at `index`. Its state must equal the state of the other nodes,
    /// and its log must not lack committed entries.
    pub fn at_rest(&self, node: NodeId, index: u64, state: &dyn Inspect) {
        let mut guard = self.lock();
        let seen = &mut *guard;
        let compared = seen.state.compare(node, index, state, seen.judge.as_ref());
        if let Err(what) = compared.and_then(|()| seen.raft.awaits_no_snapshot(node)) {
            seen.report(Violation::safety(what));
        }
    }

    fn lock(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock()
    }
}

/// Virtual time since the start, in nanoseconds. 0 outside a simulation, as in unit tests.
pub fn nanos() -> u64 {
    let now = madsim::time::TimeHandle::try_current().map(|time| time.elapsed().as_nanos());
    now.and_then(|nanos| u64::try_from(nanos).ok()).unwrap_or(0)
}

impl Seen {
    fn observe(&mut self, node: NodeId, step: Step<'_>) {
        self.facts.observe(nanos(), node, step);
        let follows = self.raft.vote_of(node).is_some_and(|vote| vote.leader_id.voted_for != node);
        let acts = self.ballots.observe(node, step).and(self.doubts.observe(node, follows, step));
        if let Err(what) = acts.and(self.judge_proofs(node, step)).and(self.raft.inherit(step)) {
            self.report(Violation::safety(what));
        }
        if self.violation.is_none()
            && !self.raft.has_forked()
            && let Err(what) = self.judge.observe(nanos(), node, step)
        {
            self.report(Violation::safety(what));
        }
    }

    fn applied(
        &mut self,
        node: NodeId,
        entry: &LogEntry,
        reply: &Reply,
        state: &dyn Inspect,
    ) -> Result<(), String> {
        self.raft.applied(node, entry.log_id)?;
        witnesses::check_applied(
            node,
            &state.loss_witnesses(),
            self.raft.has_forked() || self.follows_fork,
        )?;
        // A judge assumes a single history, so it may panic on entries that are applied after a
        // fork.
        if !self.raft.has_forked() {
            self.state.applied(node, entry.log_id, reply, state, self.judge.as_mut())?;
            self.judge.answered(nanos(), entry, reply, state)?;
        }
        let is_switching = || self.judge.is_switching(state);
        self.upgrades.applied(nanos(), (entry.log_id, reply), state, is_switching)?;
        match &entry.payload {
            EntryPayload::Membership(members) => self.addresses.applied(node, members),
            _ => Ok(()),
        }
    }

    /// Whether a command or a request explains `line` in the log of `node`.
    fn explains(&mut self, node: NodeId, line: &str) -> bool {
        let command = self.judge.command_behind(line);
        command.is_some_and(|index| self.spin.takes_as_sequel(node, index, line))
            || self.spin.takes_as_change(node, line, Duration::from_nanos(nanos()))
            || self.spin.takes_as_audit(node, line)
    }

    fn judge_members(&mut self, judge: impl FnOnce(&mut MemberCheck) -> Result<(), String>) {
        if let Err(what) = judge(&mut self.members) {
            self.report(members::violation(&what));
        }
    }

    /// Counts the direction of a snapshot that `node` has received during an upgrade.
    fn note_programs(&self, node: NodeId) {
        let leader = self.facts.leaders.values().next_back().map(|(_, leader)| *leader);
        let from = leader.and_then(|leader| self.upgrades.programs.is_previous(leader));
        if let Some((from, to)) = from.zip(self.upgrades.programs.is_previous(node)) {
            yakt_base::probe::sometimes!(
                "a snapshot passes from the old program to the new one",
                from && !to
            );
            yakt_base::probe::sometimes!(
                "a snapshot passes from the new program to the old one",
                !from && to
            );
        }
    }

    fn report(&mut self, violation: Violation) {
        // After a fork of the history, most guarantees are expected to break. Two must still hold:
        // a node neither replaces entries that it has applied, nor adopts a forgotten ballot.
        if !violation.what.starts_with(raft::HISTORY)
            && BROKEN_AFTER_FORK.excuses(self.raft.has_forked())
        {
            return;
        }
        self.violation
            .get_or_insert_with(|| self.judge.cause().map_or(violation, Violation::safety));
    }
}

#[cfg(test)]
mod tests {
    use yakt_base::machine::{Proposal, Replicated, Timestamp};

    use super::*;
    use crate::check::judge::Lenient;
    use crate::cluster::service::EmptyMachine;

    fn watch() -> Watch {
        Watch::new(Trace::new(), Recorder::new(false), Box::new(Lenient))
    }

    fn found(watch: &Watch) -> String {
        watch.violation().map(|violation| violation.to_string()).unwrap_or_default()
    }

    fn ticked(clock: u64) -> Replicated<EmptyMachine> {
        let mut state = Replicated::<EmptyMachine>::default();
        state.apply(&Proposal::tick(Timestamp::from_micros(clock))).unwrap();
        state
    }

    #[test]
    fn idle_nodes_with_different_states_are_caught() {
        let watch = watch();
        watch.at_rest(1, 9, &ticked(5));
        watch.at_rest(2, 9, &ticked(5));
        assert_eq!(watch.violation(), None);
        watch.at_rest(3, 9, &ticked(6));
        assert!(found(&watch).starts_with("safety: nodes 1 and 3 have different states"));
    }

    #[test]
    fn a_flood_of_lines_that_no_command_explains_is_caught() {
        for start in ["a call failed ", "unclean election partition="] {
            let watch = watch();
            watch.leads(1, 1);
            (0..1_000).for_each(|number| watch.wrote_line(1, &format!("{start}{number}")));
            assert!(found(&watch).starts_with("liveness: spin: node 1"), "{}", found(&watch));
        }
    }

    /// A judge may run the service's machine, and that may log.
    #[test]
    fn a_checker_may_write_to_the_log() {
        let watch = watch();
        watch.with_judge(|_: &mut Lenient| {
            (0..=spin::LINES_MAX).for_each(|_| watch.wrote_line(1, "applied"));
        });
        assert_eq!(watch.violation(), None);
    }

    #[test]
    fn observed_steps_are_checked_and_the_first_violation_is_kept() {
        let watch = watch();
        assert!(watch.leads(1, 7) && !watch.leads(1, 7));
        (watch.observer(2).0)(Step::Truncated(3));
        assert_eq!(watch.violation(), None);
        watch.leads(3, 7);
        assert!(found(&watch).starts_with("safety: election safety"), "{}", found(&watch));
        watch.report(Violation::liveness("later"));
        assert!(found(&watch).starts_with("safety: election safety"));

        let watch = self::watch();
        (watch.observer(2).0)(Step::VoteAnswered {
            vote: yakt_cluster::raft::Ballot::new(4, 1),
            granted: true,
            pre: false,
        });
        assert!(found(&watch).starts_with("safety: durability"), "{}", found(&watch));
    }
}
