//! Wins the election of Kafka's voters.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use super::calls::Peer;
use super::pending::Pending;
use super::shadow::{Fetched, Follower};
use super::turn::{Halt, Packer, Turn};
use crate::env::{Env, rt};
use crate::kraft::kafka::number::{int, long};
use crate::kraft::kafka::protocol::METADATA_TOPIC;
use crate::kraft::kafka::protocol::batch::EncodedRecord;
use crate::kraft::kafka::protocol::election::{Candidacy, VoteRequest, VoteTopic};
use crate::kraft::kafka::protocol::records::{LeaderChangeRecord, LogRecord, VoterKey};
use crate::kraft::kafka::render;
use crate::kraft::metadata::{BrokerId, Claim, KafkaMode, KafkaVoter, Position, Switch};

/// A takeover gives up if it has won no election in this time.
const STANDING_LIMIT: Duration = Duration::from_secs(30);

/// Pause after a failed attempt, in which Kafka elects and commits again.
const ATTEMPT_PAUSE: Duration = Duration::from_secs(2);

/// Longest wait for the followers' votes, and then for the leader's last records. Kafka's voters
/// stand by themselves after a second.
const ROUND_LIMIT: Duration = Duration::from_millis(300);

/// Largest number of fetches for the last records of a leader that keeps writing.
const DRAINS_MAX: usize = 16;

impl<E: Env> Turn<'_, E> {
    /// Stores the first seal, or gives up. No voter has a seal before that, so a timer may decide.
    pub(super) async fn stand(&self) -> Result<(), Halt> {
        let mut reason = "the shadow did not catch up".to_owned();
        let attempts = async {
            loop {
                let Err(halt) = self.attempt().await else { return true };
                self.report(&halt);
                reason = halt.to_string();
                if matches!(halt, Halt::Unfit(_)) {
                    return false;
                }
                rt::sleep::<E>(ATTEMPT_PAUSE).await;
            }
        };
        if rt::timeout::<E, _>(STANDING_LIMIT, attempts).await == Some(true) {
            return Ok(());
        }
        // If a seal was stored after all, it has ended this turn, and this step is refused.
        self.take(Switch::Release { setback: Some(reason) }).await
    }

    async fn attempt(&self) -> Result<(), Halt> {
        let mut follower = Follower::meet(self).await?;
        while !follower.advance(1).await? {}
        let (voters, (leader, epoch)) = (self.front.old_voters(), follower.leader);
        let followers: Vec<_> = voters.iter().filter(|it| it.id != leader).cloned().collect();
        let (epoch, needed) = (epoch.saturating_add(1), voters.len() / 2 + 1);
        drain(&mut follower).await?;
        // A busy leader is always ahead. The new epoch stops the logs of its followers, even if they
        // refuse, and the leader still serves the records that they have.
        let first = self.votes(&followers, needed, epoch, follower.pending.end());
        let mut granting = rt::timeout::<E, _>(ROUND_LIMIT, first).await.unwrap_or_default();
        if granting.len() < needed {
            if let Err(unfit @ Halt::Unfit(_)) = drain(&mut follower).await {
                return Err(unfit);
            }
            check_voters_stay(&follower.pending)?;
            granting = self.win(&voters, epoch, follower.pending.end()).await?;
        }
        self.seal(follower.pending, epoch, &granting).await
    }

    /// The voters of a majority that elects this node in `epoch`, for a log that ends at `end`.
    pub(super) async fn win(
        &self,
        voters: &[KafkaVoter],
        epoch: i32,
        end: Position,
    ) -> Result<Vec<BrokerId>, String> {
        let needed = voters.len() / 2 + 1;
        let granting = self.votes(voters, needed, epoch, end).await;
        if granting.len() < needed {
            return Err(format!(
                "only {} of Kafka's {} voters voted for YAKt",
                granting.len(),
                voters.len()
            ));
        }
        Ok(granting)
    }

    /// Asks `voters` until `needed` of them have voted for this node, or all have answered.
    async fn votes(
        &self,
        voters: &[KafkaVoter],
        needed: usize,
        epoch: i32,
        end: Position,
    ) -> Vec<BrokerId> {
        let mut calls: FuturesUnordered<_> =
            voters.iter().map(|it| self.vote(it, epoch, end)).collect();
        let mut granting = Vec::new();
        while granting.len() < needed
            && let Some(vote) = calls.next().await
        {
            match vote {
                Ok(granted) => granting.extend(granted),
                Err(error) => tracing::info!(error, "one of Kafka's voters has not voted"),
            }
        }
        granting
    }

    async fn vote(
        &self,
        voter: &KafkaVoter,
        epoch: i32,
        end: Position,
    ) -> Result<Option<BrokerId>, String> {
        let own = &self.front.own;
        let candidacy = Candidacy {
            index: 0,
            epoch,
            id: int(own.id),
            // Two shadows of one quorum may have the same ids, and must not share their votes.
            directory: self.front.service.node().status().cluster_id.unwrap_or_default(),
            voter_directory: voter.directory,
            last_epoch: end.epoch,
            end_offset: long(end.end),
            is_pre_vote: false,
        };
        let request = VoteRequest {
            cluster_id: self.front.known_cluster_id(),
            voter_id: int(voter.id),
            topics: vec![VoteTopic {
                name: METADATA_TOPIC.to_owned(),
                partitions: vec![candidacy],
            }],
        };
        let mut peer = Peer::new(self.front, voter.addr());
        let response = peer.call(&request, 1).await?;
        peer.check(response.error)?;
        let voted = peer.only(response.topics.into_iter().flat_map(|it| it.partitions))?;
        Ok((voted.is_granted && voted.leader_epoch == epoch).then_some(voter.id))
    }

    /// Stores the `pending` records, and a seal of the won `epoch` after them.
    pub(super) async fn seal(
        &self,
        pending: Pending,
        epoch: i32,
        granting: &[BrokerId],
    ) -> Result<(), Halt> {
        let key = |id: BrokerId| VoterKey { id: int(id) };
        let change = LeaderChangeRecord {
            version: 0,
            leader: int(self.front.own.id),
            voters: self.front.old_voters().iter().map(|it| key(it.id)).collect(),
            granting: granting.iter().copied().map(key).collect(),
        };
        let mut seal = vec![EncodedRecord::of(&LogRecord::LeaderChange(change))];
        let view = self.front.service.node().image();
        let nodes = view.iter().filter_map(|it| it.state.kafka()).flat_map(KafkaMode::controllers);
        seal.extend(render::dynamic_quorum(&render::voters(nodes)));
        drop(view);
        let (from, claim) = (pending.start(), Claim { epoch, node: self.front.own.node });
        let packer = Packer::new::<E>().with(pending.sealed(epoch, seal))?;
        self.deliver(packer, |parcel| Switch::Seal { from, claim, parcel }).await
    }
}

/// Fetches up to the end of the leader's log.
async fn drain<E: Env>(follower: &mut Follower<'_, E>) -> Result<(), Halt> {
    let begun = rt::now::<E>();
    for _ in 0..DRAINS_MAX {
        if follower.fetch(0).await? != Fetched::Records || rt::now::<E>() - begun > ROUND_LIMIT {
            break;
        }
    }
    Ok(check_voters_stay(&follower.pending)?)
}

/// A majority of the stored voters proves nothing for a log that names others.
fn check_voters_stay(pending: &Pending) -> Result<(), String> {
    if pending.changes_voters() { Err("Kafka is changing its voters".to_owned()) } else { Ok(()) }
}
