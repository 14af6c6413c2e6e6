//! The cluster of a machine with a [`Floor`](yakt_base::machine::Floor) activates the newest version by
//! itself.
//!
//! Each member adds its `Readiness` to the report that all others fetch regularly. So every node
//! can say when the upgrade is due, and a new leader does not begin the wait again. The leader asks
//! once more before it appends the entry, while it admits no member.

use std::collections::BTreeMap;
use std::time::Duration;

use yakt_base::machine::Version;
use yakt_base::program_name::PROGRAM;

use super::Upgrades;
use super::outlook::{Answer, Obstacle, Outlook, outlook};
use crate::env::{Env, rt};
use crate::node::guards::Report;
use crate::node::status::PendingUpgrade;
use crate::node::timing::{CHANGE_LIMIT, FITNESS_LIMIT};
use crate::raft::NodeId;

/// Pause between two rounds of reports while the outlook may change soon.
const PENDING_PAUSE: Duration = Duration::from_secs(1);

/// Who asks for an activation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::node) enum Initiator {
    Operator,
    Leader,
}

impl<E: Env> Upgrades<E> {
    /// The newest version of this program, if the cluster is going to activate it by itself.
    fn pending_version(&self) -> Option<Version> {
        self.member.setup.floor().filter(|_| self.member.missing_floor().is_none())?;
        Some(self.member.supported().newest)
            .filter(|newest| !self.member.active_version().includes(*newest))
    }

    /// `reports` has the members that have answered.
    fn outlook_by(&self, newest: Version, reports: &BTreeMap<NodeId, Report>) -> Outlook {
        let answer = |node: NodeId| match reports.get(&node) {
            Some(report) => report.readiness.map_or(Answer::Current, Answer::Ready),
            None => Answer::Silent,
        };
        let members = self.member.last_membership();
        let answers = members.membership().nodes().map(|(node, _)| (*node, answer(*node)));
        let busy = self.member.images.borrow().state().upgrade_obstacle();
        outlook(self.member.active_version(), newest, &answers.collect(), busy)
    }

    /// Notes the outlook after a round of `reports`. A leader activates a version that is due.
    /// Returns the pause until the next round, if that should come early.
    pub(in crate::node) async fn follow_upgrade(
        &self,
        reports: &BTreeMap<NodeId, Report>,
    ) -> Option<Duration> {
        let newest = self.pending_version()?;
        let outlook = self.outlook_by(newest, reports);
        *self.outlook.lock() = Some((outlook.clone(), rt::now::<E>()));
        if outlook == Ok(Duration::ZERO)
            && self.member.leads()
            && let Ok(_one_at_a_time) = self.changes.turn().try_lock()
        {
            // The next round repeats an attempt that fails.
            let activation = Box::pin(self.activate_here(newest, Initiator::Leader));
            self.member.timeout(CHANGE_LIMIT, activation).await;
        }
        // A hold can last for months.
        (!matches!(outlook, Err(Obstacle::Held(..)))).then_some(PENDING_PAUSE)
    }

    /// Asks all members now. `None` if the cluster activates no version by itself.
    pub(super) async fn present_outlook(&self) -> Option<Outlook> {
        let newest = self.pending_version()?;
        let reports = self.guards.reports(&self.member.other_members(), FITNESS_LIMIT).await;
        Some(self.outlook_by(newest, &reports))
    }

    /// The outlook of the last round, and the version that it concerns.
    fn known_outlook(&self) -> Option<(Version, Outlook)> {
        let newest = self.pending_version()?;
        let (outlook, at) = self.outlook.lock().clone()?;
        Some((newest, outlook.map(|wait| wait.saturating_sub(rt::now::<E>() - at))))
    }

    /// The hold that prevents an upgrade now.
    pub(in crate::node) async fn present_hold(&self) -> Option<String> {
        let obstacle = self.present_outlook().await?.err()?;
        matches!(obstacle, Obstacle::Held(..)).then(|| obstacle.to_string())
    }

    /// See [`ClusterStatus::upgrade`](crate::node::ClusterStatus::upgrade).
    pub(in crate::node) fn pending_upgrade(&self) -> Option<PendingUpgrade> {
        let (version, outlook) = self.known_outlook()?;
        let seconds = |wait: &Duration| wait.as_secs() + u64::from(wait.subsec_nanos() > 0);
        Some(PendingUpgrade {
            version,
            due_in_seconds: outlook.as_ref().ok().map(seconds),
            obstacle: outlook.err().map(|obstacle| obstacle.to_string()),
        })
    }

    /// Advice about an upgrade that waits for an operator, or that a hold fails to prevent.
    pub(in crate::node) fn upgrade_warning(&self) -> Option<String> {
        if self.member.setup.floor().is_none() {
            let newest = self.supported_by_all()?;
            return Some(format!(
                "every node supports {newest}; `{PROGRAM} upgrade` activates them"
            ));
        }
        match self.known_outlook()? {
            (newest, Err(obstacle @ (Obstacle::Held(..) | Obstacle::Silent(_)))) => {
                Some(format!("the upgrade to {newest} waits: {obstacle}"))
            }
            (newest, _) => {
                let active = self.member.active_version().machine;
                let held = self.member.setup.held_version().filter(|held| *held != active)?;
                Some(format!(
                    "the hold of machine version {held} does not prevent the upgrade to {newest}; \
                     to keep the way back, hold the active version {active}"
                ))
            }
        }
    }

    /// This program's newest version, if it is not active, and every member has reported it.
    fn supported_by_all(&self) -> Option<Version> {
        let newest = self.member.supported().newest;
        let is_supported = (self.member.other_members().iter())
            .all(|(_, peer)| self.versions.reported(peer).is_some_and(|it| it.contains(newest)));
        let is_new =
            !self.member.has_no_command() && !self.member.active_version().includes(newest);
        (is_supported && is_new).then_some(newest)
    }
}
