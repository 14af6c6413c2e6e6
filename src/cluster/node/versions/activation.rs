//! Raises the active version.

use futures_util::future::{join, join_all};
use openraft::LogIdOptionExt;
use openraft::async_runtime::watch::WatchReceiver;
use yakt_base::machine::command::Label;
use yakt_base::machine::{Version, Versions};

use super::automatic::Initiator;
use crate::env::{Env, rt};
use crate::node::error::UpgradeError;
use crate::node::member::{AnyImageRef, Member};
use crate::node::outlook::{Obstacle, Outlook};
use crate::node::propose::AttemptResult;
use crate::node::timing::{CHANGE_LIMIT, FITNESS_LIMIT, REQUEST_DEADLINE, RETRY_PAUSE};
use crate::raft::network::message::{Request, Response};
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

impl<E: Env> Member<E> {
    /// See [`Node::upgrade`](crate::node::Node::upgrade). Like other changes of the cluster, it
    /// reports only a success that it has observed.
    pub(crate) async fn upgrade(&self) -> Result<Version, UpgradeError> {
        let (mut error, before) = (UpgradeError::NoLeader, self.log.health().faults().halt.clone());
        let upgraded =
            rt::timeout::<E, _>(self.stretch(REQUEST_DEADLINE), self.until_active(&mut error))
                .await;
        let version = upgraded.unwrap_or(Err(error))?;
        match &self.log.health().faults().halt {
            Some(halt) if before.is_none() => Err(UpgradeError::Panicked(halt.to_string())),
            _ => Ok(version),
        }
    }

    /// Repeats the request. `error` is the result if the caller gives up.
    async fn until_active(&self, error: &mut UpgradeError) -> Result<Version, UpgradeError> {
        let mut wanted = None;
        loop {
            let Some(image) = self.barrier().await else {
                rt::sleep::<E>(RETRY_PAUSE).await;
                continue;
            };
            let active = image.state().active().version;
            let version = match wanted {
                Some(version) => version,
                // This also shows that the leader understands the request.
                None => {
                    let survey = self.survey(&image).await;
                    let newest = survey.newest(active);
                    if newest != active {
                        survey.check(newest)?;
                    }
                    *wanted.insert(newest)
                }
            };
            if active.includes(version) {
                return Ok(active);
            }
            let before = std::mem::replace(error, UpgradeError::Unknown);
            let is_first = before != UpgradeError::Unknown;
            match self
                .ask_for_change(Request::Upgrade(version), self.stretch(REQUEST_DEADLINE))
                .await
            {
                Response::Done => continue,
                Response::Refused(why) if is_first => return Err(UpgradeError::Outdated(why)),
                Response::Unavailable(why) if is_first => return Err(UpgradeError::NotNow(why)),
                Response::NotLeader(_) => *error = before,
                _ => {}
            }
            rt::sleep::<E>(RETRY_PAUSE).await;
        }
    }

    /// Asks every member in `image` for its versions.
    pub(super) async fn survey(&self, image: &AnyImageRef<E>) -> Survey {
        let members = image.membership().membership().nodes();
        let answers = members.map(async |(&node, peer)| {
            if peer.directory == self.identity.directory {
                return (node, Ok(self.supported()));
            }
            (
                node,
                self.probe(peer, &self.network.control(node, peer), self.stretch(FITNESS_LIMIT))
                    .await,
            )
        });
        Survey(join_all(answers.collect::<Vec<_>>()).await)
    }

    /// Activates `version` as the leader. The caller holds `changing_members`.
    pub(in crate::node) async fn activate_here(
        &self,
        version: Version,
        initiator: Initiator,
    ) -> Response<E> {
        let term = self.term();
        if self.barrier().await.is_none() || !self.leads() {
            return Response::NotLeader(self.leader());
        }
        if self.active_version().includes(version) {
            return Response::Done;
        }
        // The survey must include every member that the log contains.
        let may_begin = self.may_change_members().await;
        let image = self.image();
        if !may_begin || image.membership().log_id() != self.last_membership().log_id() {
            return Response::Unavailable("a change of members is under way".to_owned());
        }
        // Members report their holds only from the floor on. The caller asks again.
        if self.missing_floor().is_some() {
            return Response::NotLeader(self.leader());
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
                Response::NotLeader(self.leader())
            }
            AttemptResult::Unknown => Response::Unknown,
        }
    }

    /// Appends the entry that activates `version`, if this node leads in `term`. The leader of a
    /// later term may have admitted other members.
    pub(super) async fn activate(&self, version: Version, term: Term) -> AttemptResult {
        let is_new = self.has_no_command();
        let founding = self.setup.options.permanent_id.filter(|_| is_new);
        let label =
            Label::Activate { version, permanent_id: founding.unwrap_or(self.identity.cluster) };
        let result =
            self.append(Some(label.encode()), None, Some(term), self.stretch(CHANGE_LIMIT)).await;
        if !is_new && matches!(result, AttemptResult::Applied(_)) {
            tracing::info!(%version, "activated");
        }
        result
    }

    /// Whether the next entry of this node would be the first command of its new cluster.
    pub(super) fn is_founding(&self) -> bool {
        self.has_no_command() && self.identity.founder && self.other_members().is_empty()
    }

    pub(crate) fn has_no_command(&self) -> bool {
        self.images.borrow().state().position().is_none()
    }

    /// Makes the newest version, or a held one, the first command of a new cluster. Returns false if
    /// other entries must still wait for that.
    pub(crate) async fn begin_at_newest(&self) -> bool {
        let newest = self.setup.first_version();
        if !self.has_no_command() || !self.identity.founder || newest == Version::FIRST {
            return true;
        }
        let term = self.term();
        let Some(image) = self.barrier().await else { return false };
        // An older program may have founded the cluster.
        let is_alone = image.membership().membership().nodes().count() == 1;
        if !is_alone || image.state().position().is_some() {
            return true;
        }
        let _founding = self.shared.founding.lock().await;
        !self.has_no_command()
            || matches!(self.activate(newest, term).await, AttemptResult::Applied(_))
    }

    /// Takes the next step to remove the entries up to the last upgrade of the machine from the
    /// log: first a snapshot, and then a purge.
    pub(crate) async fn forget_earlier_versions(&self) {
        let since = self.images.borrow().state().active().since;
        let (snapshot, purged) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            (metrics.snapshot.index().unwrap_or(0), metrics.purged.index().unwrap_or(0))
        };
        // An error means that Raft has ended, and then the node stops.
        if snapshot < since {
            drop(self.raft.trigger().snapshot().await);
        } else if purged < since {
            drop(self.raft.trigger().purge_log(since).await);
        }
    }
}
