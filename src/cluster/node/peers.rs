//! Watches the other members: resolves their host names, and asks for their versions and results.

use std::convert::Infallible;
use std::time::Duration;

use futures_util::future::join_all;
use uuid::Uuid;

use super::member::Member;
use super::timing::PROBE_LIMIT;
use crate::env::{Env, rt};
use crate::raft::{NodeId, Peer};

/// Pause between two rounds. Each round sends one small request to every peer.
const ROUND_PAUSE: Duration = Duration::from_secs(5);

/// A member's name is looked up again after this time, even if no connection needs it. So the
/// remembered address is recent when the name service fails.
const NAME_AGE_MAX: Duration = Duration::from_secs(30);

impl<E: Env> Member<E> {
    /// Looks up members' names before they are needed, and probes each member for its versions. The
    /// probes also show which members answer, because followers do not call each other otherwise. A
    /// membership change starts the next round immediately, so that new members' addresses are
    /// cached early. An election can then succeed even if the name service fails.
    pub(super) async fn watch_peers(&self) -> Infallible {
        let network = &self.network;
        loop {
            let members = self.other_members();
            network.health().retain(&members.iter().map(|(id, _)| *id).collect());
            for (_, peer) in &members {
                self.setup.names.prepare(&peer.raft, NAME_AGE_MAX);
            }
            let is_member = |known: Uuid| members.iter().any(|(_, peer)| peer.directory == known);
            self.shared.reports.lock().retain(|known, _| is_member(*known));
            let probes = members.iter().map(|(id, peer)| {
                let channel = network.control(*id, peer);
                // The channel notes whether the peer answered.
                async move {
                    self.probe(peer, &channel, self.stretch(PROBE_LIMIT)).await.ok()?;
                    Some((*id, peer.clone()))
                }
            });
            let answering: Vec<_> = join_all(probes).await.into_iter().flatten().collect();
            let mut pause = ROUND_PAUSE;
            if self.is_guarded() {
                let reports = Box::pin(self.reports(&answering, PROBE_LIMIT)).await;
                Box::pin(self.compare_results(&reports, false)).await;
                pause = Box::pin(self.follow_upgrade(&reports)).await.unwrap_or(pause);
            }
            rt::timeout::<E, _>(pause, self.members_change(&members)).await;
        }
    }

    /// Waits until the other members differ from `members`.
    async fn members_change(&self, members: &[(NodeId, Peer)]) {
        let mut changes = self.roles.clone();
        while self.other_members() == members {
            // Fails when Raft has stopped, which `run` reports.
            if changes.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    pub(super) fn other_members(&self) -> Vec<(NodeId, Peer)> {
        let metrics = self.roles.latest();
        let nodes = metrics.membership_config.membership().nodes();
        let others = nodes.filter(|(id, _)| **id != self.id());
        others.map(|(id, peer)| (*id, peer.clone())).collect()
    }
}
