//! Asks a voter whether it has read the seal at the end of its log.
//!
//! A `BeginQuorumEpoch` without endpoints makes a voter look the leader up among its own voters. Within
//! an epoch, it adopts only a longer list of endpoints, and its answer names the one in use
//! (`handleBeginQuorumEpochRequest`, `maybeTransition`). A seal gives the leader two endpoints. So:
//!
//! | endpoints sent | a voter that has read the seal | a deaf voter |
//! |---|---|---|
//! | one | holds one | holds one |
//! | none | takes the seal's two | finds none |
//! | two, with a marked port | keeps its two, and **names the real port** | **names the marked port** |
//! | three | is not asked | returns to the real port |
//!
//! The deaf voter then holds three endpoints, and would pass a second probe in this epoch.

use yakt_cluster::env::Env;
use yakt_metadata::{KafkaVoter, Uuid};

use crate::kafka::migration::calls::Peer;
use crate::kafka::migration::news::seal::Reading;
use crate::kafka::migration::phase_driver::PhaseDriver;
use crate::kafka::migration::seal_records::spare;
use crate::kafka::number::int;
use crate::kafka::protocol::quorum::{Endpoint, Leader};
use crate::kafka::render;

/// No process can listen at this port, so a deaf voter sends its credentials to no stranger.
const MARKED_PORT: u16 = 0;

impl<E: Env> PhaseDriver<'_, E> {
    /// The caller must not have probed `voter` in `epoch`. Unless the voter passes, the caller must
    /// leave that epoch, because the voter may keep the marked port or pass it on.
    pub(in crate::kafka::migration) async fn probe(
        &self,
        voter: &KafkaVoter,
        epoch: i32,
    ) -> Reading {
        let reading = self.ask_for_reading(voter, epoch).await.unwrap_or_else(|error| {
            tracing::info!(error, "the probe of a seal was interrupted");
            Reading::Unknown
        });
        tracing::info!(controller = %voter.id, epoch, ?reading, "probed the seal");
        reading
    }

    /// All requests use one connection, and so reach one process. The second would end a voter that
    /// does not know the epoch.
    async fn ask_for_reading(&self, voter: &KafkaVoter, epoch: i32) -> Result<Reading, String> {
        let (peer, real) =
            (&mut Peer::new(self.quorum, voter.addr()), render::endpoint(self.local.own()));
        // A voter on a new disk has another directory.
        let voter = &KafkaVoter { directory: Uuid::nil(), ..voter.clone() };
        let marked = Endpoint { port: MARKED_PORT, ..real.clone() };
        self.offer(peer, voter, epoch, vec![real.clone()]).await?;
        self.offer(peer, voter, epoch, Vec::new()).await?;
        let named = self.offer(peer, voter, epoch, vec![marked, spare(&real)]).await?;
        if named == (real.host.clone(), real.port) {
            return Ok(Reading::Read);
        }
        self.offer(peer, voter, epoch, vec![spare(&spare(&real)), spare(&real), real]).await?;
        Ok(Reading::Missed)
    }

    /// Announces this node at `endpoints`. Returns the address at which the voter then follows it.
    async fn offer(
        &self,
        peer: &mut Peer<'_, E>,
        voter: &KafkaVoter,
        epoch: i32,
        endpoints: Vec<Endpoint>,
    ) -> Result<(String, u16), String> {
        let (leader, named) = peer.begin_epoch(voter, epoch, endpoints).await?;
        let follows = leader == Leader { id: int(self.local.own().id), epoch };
        let named = named.filter(|_| follows).map(|it| (it.host, it.port));
        named.ok_or_else(|| format!("controller {} has left the epoch {epoch}", voter.id))
    }
}
