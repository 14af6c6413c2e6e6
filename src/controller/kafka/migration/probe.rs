//! Asks a voter whether it has read the seal at the end of its log.
//!
//! A `BeginQuorumEpoch` without endpoints makes a voter look the leader up among its own voters.
//! Within an epoch, it adopts only a longer list of endpoints, and its answer names the one in use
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
use yakt_metadata::{KafkaController, KafkaVoter, Uuid};

use super::calls::Peer;
use super::machine::Reading;
use super::seal_records::spare;
use crate::kafka::number::int;
use crate::kafka::protocol::quorum::{Endpoint, Leader};
use crate::kafka::render;

/// No process can listen at this port, so a deaf voter sends its credentials to no stranger.
const MARKED_PORT: u16 = 0;

/// The caller must not have probed `voter` in `epoch`. Unless the voter passes, the caller must
/// leave that epoch, because the voter may keep the marked port or pass it on.
pub(super) async fn probe<E: Env>(
    mut peer: Peer<'_, E>,
    own: &KafkaController,
    voter: KafkaVoter,
    epoch: i32,
) -> Reading {
    // A voter on a new disk has another directory.
    let voter = &KafkaVoter { directory: Uuid::nil(), ..voter };
    let leader = &Leader { id: int(own.id), epoch };
    let real = render::endpoint(own);
    // All requests use one connection, and so reach one process. The second would end a voter that
    // does not know the epoch.
    let exchange = async {
        let marked = Endpoint { port: MARKED_PORT, ..real.clone() };
        offer(&mut peer, voter, leader, vec![real.clone()]).await?;
        offer(&mut peer, voter, leader, Vec::new()).await?;
        let named = offer(&mut peer, voter, leader, vec![marked, spare(&real)]).await?;
        if named == (real.host.clone(), real.port) {
            return Ok(Reading::Read);
        }
        offer(&mut peer, voter, leader, vec![spare(&spare(&real)), spare(&real), real]).await?;
        Ok(Reading::Missed)
    };
    let reading = exchange.await.unwrap_or_else(|error: String| {
        tracing::info!(error, "the probe of a seal was interrupted");
        Reading::Unknown
    });
    tracing::info!(controller = %voter.id, epoch, ?reading, "probed the seal");
    reading
}

/// Announces this node, the `leader`, at `endpoints`. Returns the address at which the voter then
/// follows it.
async fn offer<E: Env>(
    peer: &mut Peer<'_, E>,
    voter: &KafkaVoter,
    leader: &Leader,
    endpoints: Vec<Endpoint>,
) -> Result<(String, u16), String> {
    let (followed, named) = peer.begin_epoch(voter, leader.epoch, endpoints).await?;
    let named = named.filter(|_| followed == *leader).map(|node| (node.host, node.port));
    named.ok_or_else(|| format!("controller {} has left the epoch {}", voter.id, leader.epoch))
}
