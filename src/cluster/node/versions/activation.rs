//! Raises the active version.

use futures_util::future::{join, join_all};
use openraft::LogIdOptionExt;
use openraft::async_runtime::watch::WatchReceiver;
use yakt_base::machine::{Version, Versions};

use super::Upgrades;
use super::automatic::Initiator;
use super::outlook::{Obstacle, Outlook};
use crate::env::Env;
use crate::node::error::UpgradeError;
use crate::node::member::AnyImageRef;
use crate::node::timing::FITNESS_LIMIT;
use crate::node::writes::AttemptResult;
use crate::raft::network::message::Response;
use crate::raft::{NodeId, Term};

/// The answer of each member to a probe.
pub(super) struct Survey(Vec<(NodeId, Result<Versions, String>)>);

impl Survey {
    /// The newest version that any member supports, or `active`.
    fn newest(&self, active: Version) -> Version {
        let answers = self.0.iter().filter_map(|(_, answer)| answer.as_ref().ok());
        answers.fold(active, |newest, versions| newest.raised_to(versions.newest))
    }

    /// The members that have answered, and whether each supports `version`.
    pub(super) fn support(&self, version: Version) -> Vec<(NodeId, bool)> {
        let answers = self.0.iter();
        answers
            .filter_map(|(node, it)| Some((*node, it.as_ref().ok()?.contains(version))))
            .collect()
    }

    /// Checks that every member supports `version`.
    fn check(&self, version: Version) -> Result<(), UpgradeError> {
        let (mut outdated, mut silent) = (Vec::new(), Vec::new());
        for (node, answer) in &self.0 {
            match answer {
                Ok(versions) if versions.contains(version) => {}
                Ok(versions) => outdated.push(format!("node {node} supports only {versions}")),
                Err(reason) => silent.push(format!("node {node} does not answer ({reason})")),
            }
        }
        let reason = |found: &[String], remedy: &str| {
            format!("every member must support {version}, but {}; {remedy}", found.join(", "))
        };
        if !outdated.is_empty() {
            return Err(UpgradeError::Outdated(reason(&outdated, "start the new program there")));
        }
        if !silent.is_empty() {
            return Err(UpgradeError::NotNow(reason(&silent, "start it, or remove it")));
        }
        Ok(())
    }
}

/// Checks that `outlook` allows an activation. Only a hold stops an operator.
fn check_outlook(outlook: Option<Outlook>, initiator: Initiator) -> Result<(), UpgradeError> {
    match outlook {
        Some(Err(hold @ Obstacle::Held(..))) => Err(UpgradeError::Outdated(hold.to_string())),
        // A silent member may have a hold.
        Some(Err(silent @ Obstacle::Silent(_))) => Err(UpgradeError::NotNow(silent.to_string())),
        Some(Ok(wait)) if wait.is_zero() => Ok(()),
        _ if initiator == Initiator::Operator => Ok(()),
        _ => Err(UpgradeError::NotNow("the upgrade is not due".to_owned())),
    }
}

impl<E: Env> Upgrades<E> {
    /// The newest version that a member in `image` supports. Fails unless it is active, or every
    /// member supports it.
    pub(crate) async fn newest(&self, image: &AnyImageRef<E>) -> Result<Version, UpgradeError> {
        let active = image.state().active().version;
        let survey = self.survey(image).await;
        let newest = survey.newest(active);
        if newest != active {
            survey.check(newest)?;
        }
        Ok(newest)
    }

    /// Asks every member in `image` for its versions.
    pub(super) async fn survey(&self, image: &AnyImageRef<E>) -> Survey {
        let member = &self.member;
        let members = image.membership().membership().nodes();
        let answers = members.map(async |(&node, peer)| {
            if peer.directory == member.identity.directory {
                return (node, Ok(member.supported()));
            }
            let channel = member.network.control(node, peer);
            (node, self.versions.probe(peer, &channel, member.stretch(FITNESS_LIMIT)).await)
        });
        Survey(join_all(answers.collect::<Vec<_>>()).await)
    }

    /// Activates `version` as the leader. The caller holds the turn of `MemberChanges`.
    pub(in crate::node) async fn activate_here(
        &self,
        version: Version,
        initiator: Initiator,
    ) -> Response<E> {
        let term = self.member.term();
        if self.barrier.wait().await.is_none() || !self.member.leads() {
            return Response::NotLeader(self.member.leader());
        }
        if self.member.active_version().includes(version) {
            return Response::Done;
        }
        // The survey must include every member that the log contains.
        let may_begin = self.changes.may_change_members().await;
        let image = self.member.image();
        if !may_begin || image.membership().log_id() != self.member.last_membership().log_id() {
            return Response::Unavailable("a change of members is under way".to_owned());
        }
        // Members report their holds only from the floor on. The caller asks again.
        if self.member.missing_floor().is_some() {
            return Response::NotLeader(self.member.leader());
        }
        let (survey, outlook) = join(self.survey(&image), Box::pin(self.present_outlook())).await;
        match survey.check(version).and_then(|()| check_outlook(outlook, initiator)) {
            Ok(()) => {}
            Err(UpgradeError::Outdated(reason)) => return Response::Refused(reason),
            Err(other) => return Response::Unavailable(other.to_string()),
        }
        match self.activate(version, term).await {
            AttemptResult::Applied(_) => Response::Done,
            AttemptResult::NotTaken | AttemptResult::Refused(_) => {
                Response::NotLeader(self.member.leader())
            }
            AttemptResult::Unknown => Response::Unknown,
        }
    }

    /// Appends the activation, and logs it unless it founds the cluster.
    pub(super) async fn activate(&self, version: Version, term: Term) -> AttemptResult {
        let is_new = self.member.has_no_command();
        let result = self.writes.append_activation(version, term).await;
        if !is_new && matches!(result, AttemptResult::Applied(_)) {
            tracing::info!(%version, "activated");
        }
        result
    }

    /// Takes the next step to remove the entries up to the last upgrade of the machine from the
    /// log: first a snapshot, and then a purge.
    pub(in crate::node) async fn forget_earlier_versions(&self) {
        let since = self.member.images.borrow().state().active().since;
        let (snapshot, purged) = {
            let metrics = self.member.raft.metrics();
            let metrics = metrics.borrow_watched();
            (metrics.snapshot.index().unwrap_or(0), metrics.purged.index().unwrap_or(0))
        };
        // An error means that Raft has ended, and then the node stops.
        if snapshot < since {
            drop(self.member.raft.trigger().snapshot().await);
        } else if purged < since {
            drop(self.member.raft.trigger().purge_log(since).await);
        }
    }
}
