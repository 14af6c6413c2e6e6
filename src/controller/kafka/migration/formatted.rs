//! Notes the signposts that were formatted again while YAKt leads.
//!
//! A controller that was formatted as a voter elects itself, and writes records of its own in epoch 1.
//! The next announcement deposes it, so that no broker follows it. It then fetches from the end of that
//! log, and Kafka's protocol cannot tell its epoch 1 from this cluster's. So it keeps its own first
//! records, such as the levels of features, and lacks those of the cluster.
//!
//! A signpost's stored directory is therefore the one in which it is known to have the right log. A
//! handback demands that directory.

use std::collections::BTreeSet;

use yakt_cluster::env::Env;
use yakt_metadata::{BrokerId, KafkaVoter, State, Switch};

use super::calls::Peer;
use super::phase_driver::PhaseDriver;

impl<E: Env> PhaseDriver<'_, E> {
    /// Notes the voters of another quorum, if `id` leads one. The caller then deposes it.
    pub(super) async fn examine_leader(
        &self,
        peer: &mut Peer<'_, E>,
        id: BrokerId,
    ) -> Result<(), String> {
        let mut voters = match peer.describe().await {
            Ok((_, voters)) => voters,
            Err(error) if !peer.is_connected() => return Err(error),
            // A leader that has resigned still names itself.
            Err(_) => return Ok(()),
        };
        // Kafka's last leader may have missed the takeover.
        let may_be_old = self.look(State::unproven_voters).contains(&id)
            && voters.iter().map(|it| it.id).collect::<BTreeSet<_>>()
                == self.look(State::former_voters);
        if !may_be_old {
            tracing::warn!(controller = %id, "a signpost leads a quorum of its own");
            for voter in &mut voters {
                voter.directory = KafkaVoter::FOREIGN;
            }
            self.store_directories(voters).await;
        }
        Ok(())
    }

    /// Stores the directories in which signposts have begun with an empty log.
    pub(super) async fn store_new_directories(&self) {
        let emptied = std::mem::take(&mut self.news.lock().seals.emptied);
        let renewed = self.quorum.old_voters().into_iter().filter_map(|voter| {
            let directory = *emptied.get(&voter.id)?;
            (!voter.directory.is_nil() && voter.directory != directory)
                .then_some(KafkaVoter { directory, ..voter })
        });
        let renewed: Vec<_> = renewed.collect();
        if !renewed.is_empty() {
            self.store_directories(renewed).await;
        }
    }

    /// Version 4 refuses this step. A handback then judges by the earlier directories.
    async fn store_directories(&self, voters: Vec<KafkaVoter>) {
        let cluster_id = self.quorum.known_cluster_id().unwrap_or_default();
        let leader = (self.local.own().id, self.local.leadership().map_or(0, |now| now.epoch));
        if let Err(halt) = self.take(Switch::Meet { cluster_id, voters, leader }).await {
            tracing::warn!(%halt, "cannot store the directories of signposts");
        }
    }
}
