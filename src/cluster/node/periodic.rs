//! The regular work of a node. Most of it is done only by the leader.

use std::convert::Infallible;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;

use super::started::StartedNode;
use super::timing::{IDLE_TICK, PERIODIC_PAUSE, PROBE_LIMIT, SURVEY_PAUSE};
use crate::env::Env;
use crate::env::rt::{self, Select2};
use crate::quiet::Quiet;
use crate::raft::{NodeId, Peer};

/// Pause between two rounds. Each round sends one small request to every peer.
const ROUND_PAUSE: Duration = Duration::from_secs(5);

/// A member's name is looked up again after this time, even if no connection needs it. So the
/// remembered address is recent when the name service fails.
const NAME_AGE_MAX: Duration = Duration::from_secs(30);

impl<E: Env> StartedNode<E> {
    /// Does the regular work of a leader while this node leads, and watches the other members.
    pub(super) async fn periodic_work(&self) -> Infallible {
        let (leading, peers) = (Box::pin(self.leader_work()), Box::pin(self.watch_peers()));
        match rt::race::<E, _, _>(leading, peers).await {
            Select2::First(never) | Select2::Second(never) => match never {},
        }
    }

    async fn leader_work(&self) -> Infallible {
        let member = &self.member;
        let mut surveyed = None;
        loop {
            rt::sleep::<E>(PERIODIC_PAUSE).await;
            if !member.leads() {
                Box::pin(self.ask_for_floor()).await;
                continue;
            }
            self.changes.leave_joint_membership().await;
            Box::pin(self.upgrades.reach_floor()).await;
            let (term, now) = (member.term(), rt::now::<E>());
            if surveyed.is_none_or(|(of, at)| of != term || now - at >= SURVEY_PAUSE) {
                // The voters' responses include their clock readings.
                if self.leadership.prove_leadership(member.stretch(PERIODIC_PAUSE)).await.is_some()
                {
                    surveyed = Some((term, now));
                }
            }
            let last = member.images.borrow().state().last_stamp();
            if self.leadership.cluster_time().saturating_since(last) >= IDLE_TICK {
                // A tick is an empty command that advances cluster time. If it fails, the next
                // round retries.
                let _ = self.writes.tick().await;
            }
        }
    }

    /// Watches whether this node commits entries while it leads (see `leadership::stall`). Also
    /// compares its state with that of every new leader, by a linearizable read, and logs this node's
    /// warnings.
    pub(super) async fn watch_progress(&self) -> Infallible {
        let mut pending = None;
        let (mut compared, mut seen) = (None, None);
        let (mut warnings, mut failures) = (Quiet::default(), Quiet::default());
        loop {
            rt::sleep::<E>(PERIODIC_PAUSE).await;
            if warnings.note(rt::now::<E>()).is_some() {
                for warning in self.member.setup.warnings() {
                    tracing::warn!("{warning}");
                }
            }
            if let Err(error) = Box::pin(self.safeguards.keep_safeguards()).await
                && failures.note(rt::now::<E>()).is_some()
            {
                tracing::error!(%error, "cannot note in the directory that it is secured");
            }
            self.leadership.check_progress(&mut pending).await;
            self.upgrades.forget_earlier_versions().await;
            let leadership = self.member.leader().map(|leader| (self.member.term(), leader));
            if leadership.is_some_and(|now| seen.replace(now).is_some_and(|before| before != now)) {
                self.leaders_seen.fetch_add(1, Ordering::Relaxed);
            }
            if leadership.is_some() && leadership != compared {
                // The first read may make this node apply entries that the leader has never seen.
                let twice = async {
                    self.barrier.wait().await?;
                    self.barrier.wait().await
                };
                let read = self.member.timeout(PERIODIC_PAUSE, twice).await;
                compared = read.flatten().and(leadership);
            }
        }
    }

    /// Looks up members' names before they are needed, and probes each member for its versions. The
    /// probes also show which members answer, because followers do not call each other otherwise. A
    /// membership change starts the next round immediately, so that new members' addresses are
    /// cached early. An election can then succeed even if the name service fails.
    async fn watch_peers(&self) -> Infallible {
        let member = &self.member;
        let network = &member.network;
        loop {
            let members = member.other_members();
            network.health().retain(&members.iter().map(|(id, _)| *id).collect());
            for (_, peer) in &members {
                member.setup.names.prepare(&peer.raft, NAME_AGE_MAX);
            }
            self.versions.retain(&members);
            let probes = members.iter().map(|(id, peer)| {
                let channel = network.control(*id, peer);
                // The channel notes whether the peer answered.
                async move {
                    self.versions.probe(peer, &channel, member.stretch(PROBE_LIMIT)).await.ok()?;
                    Some((*id, peer.clone()))
                }
            });
            let answering: Vec<_> = join_all(probes).await.into_iter().flatten().collect();
            let mut pause = ROUND_PAUSE;
            if member.is_guarded() {
                let reports = Box::pin(self.guards.reports(&answering, PROBE_LIMIT)).await;
                Box::pin(self.guards.compare_results(&reports, false)).await;
                pause = Box::pin(self.upgrades.follow_upgrade(&reports)).await.unwrap_or(pause);
            }
            rt::timeout::<E, _>(pause, self.members_change(&members)).await;
        }
    }

    /// Waits until the other members differ from `members`.
    async fn members_change(&self, members: &[(NodeId, Peer)]) {
        let mut changes = self.member.roles.clone();
        while self.member.other_members() == members {
            // Fails when Raft has stopped, which `run` reports.
            if changes.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }
}
