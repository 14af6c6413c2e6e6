//! Faults that wait for each other, for a step of a node (an event such as a vote or an election),
//! or for a rare event.

use std::time::Duration;

use tokio::sync::{oneshot, watch};
use yakt_cluster::env::rt;
use yakt_cluster::node::NodeId;

use super::stage::{Sequence, Stage};
use super::{Fault, Target};
use crate::cluster::service::Pinned;
use crate::record::coverage::Site;
use crate::record::hosts::node_of;
use crate::record::steps::StepKind;
use crate::world::env::SimEnv;
use crate::world::runtime::spawn;

/// Longest time that a sequence waits for a step, in heartbeat intervals. It is long enough for
/// about twenty elections.
const PATIENCE_HEARTBEATS: u64 = 200;

impl Stage {
    /// Injects the faults in `steps`, in order. `chosen` is the node that the sequence affects.
    /// When the last step is over, [`wait`](Self::wait) returns in all background faults.
    pub(super) async fn play_sequence(&self, chosen: NodeId, steps: Vec<Fault>) {
        // When `_running` is dropped, the faults in the background end.
        let (_running, ended) = watch::channel(());
        let mut sequence = Sequence { chosen, awaited: None, ended };
        for step in steps {
            if self.is_over() {
                return;
            }
            let stage = Self { sequence: Some(sequence.clone()), ..self.clone() };
            if let Fault::UntilStep { of, step } = step {
                let of = of.map(|of| stage.resolve(of));
                if !self.reaches(of, step).await {
                    return;
                }
                sequence.awaited = Some(step);
            } else {
                stage.inject_boxed(step).await;
            }
        }
    }

    /// Waits for the next step of this kind. Returns whether a node took the step in time.
    pub(super) async fn reaches(&self, of: Option<NodeId>, kind: StepKind) -> bool {
        let limit = Duration::from_millis(self.settings.heartbeat_millis * PATIENCE_HEARTBEATS);
        let taken = self.next_step(of, kind, limit).await.is_some();
        if taken && kind == StepKind::Elected {
            let voters = self.cluster.leader().and_then(|leader| self.cluster.voters(leader));
            let joining = voters.is_some_and(|voters| {
                self.cluster.running().iter().any(|node| !voters.contains(node))
            });
            self.cluster.watch().coverage().reach(Site::JoinAtElection, joining);
        }
        taken
    }

    /// Injects `fault` when node `of` takes its next step of this kind. If `of` is `None`, any node
    /// can take the step.
    pub(super) async fn at_step(&self, of: Option<NodeId>, kind: StepKind, fault: Fault) {
        if self.next_step(of, kind, Duration::MAX).await.is_some() {
            self.clone().inject_boxed(fault).await;
        }
    }

    /// See [`Fault::AtSite`].
    pub(super) async fn at_site(&self, site: Option<String>, within: u64, fault: Fault) {
        let ((sender, fired), world) = (oneshot::channel(), self.world().clone());
        // An error means that the time is over.
        let notify = move || _ = sender.send(world.current_host().and_then(|it| node_of(&it)));
        self.cluster.watch().coverage().when_fired(site, notify);
        let left = self.over.saturating_duration_since(rt::now::<SimEnv>());
        let limit = Duration::from_millis(within).min(left);
        if let Some(Ok(node)) = rt::timeout::<SimEnv, _>(limit, fired).await {
            let chosen = self.resolve(node.map_or(Target::Leader, Target::Node));
            self.play_sequence(chosen, vec![fault]).await;
        }
    }

    /// Waits for the next step of this kind. Gives up after `limit`, or when the run's fault phase
    /// ends. Returns the node that takes the step.
    async fn next_step(
        &self,
        of: Option<NodeId>,
        kind: StepKind,
        limit: Duration,
    ) -> Option<NodeId> {
        let limit = limit.min(self.over.saturating_duration_since(rt::now::<SimEnv>()));
        let step = rt::timeout::<SimEnv, _>(limit, self.cluster.watch().next_step(of, kind)).await;
        step.filter(|_| !self.is_over())
    }

    /// Injects `fault` in the background. The enclosing top-level fault does not end until `fault`
    /// has ended.
    pub(super) fn inject_meanwhile(&self, fault: Fault) {
        let injected = spawn(self.clone().inject_boxed(fault));
        self.background.lock().push(injected);
    }

    /// Returns a boxed future, because faults may contain faults.
    fn inject_boxed(self, fault: Fault) -> Pinned<'static, ()> {
        Box::pin(async move { self.inject(fault).await })
    }
}
