//! Wins the election of Kafka's voters.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use yakt_cluster::env::{Env, rt};
use yakt_metadata::{BrokerId, Claim, KafkaVoter, Position, State, Switch};

use super::calls::{CALL_LIMIT, Peer};
use super::news::seal::ClaimProbes;
use super::pending::Pending;
use super::phase_driver::{Halt, Packer, PhaseDriver};
use super::seal_records;
use super::shadow::{Fetched, Follower};
use crate::kafka::number::{int, long};
use crate::kafka::protocol::METADATA_TOPIC;
use crate::kafka::protocol::batch::EncodedRecord;
use crate::kafka::protocol::election::{Candidacy, VoteRequest, VoteTopic};
use crate::kafka::protocol::records::{LeaderChangeRecord, LogRecord, VoterKey};
use crate::kafka::render;

/// A takeover gives up if it has won no election in this time.
const STANDING_LIMIT: Duration = Duration::from_secs(30);

/// Pause after a failed attempt, in which Kafka elects and commits again.
const ATTEMPT_PAUSE: Duration = Duration::from_secs(2);

/// Longest wait for the followers' votes, and then for the leader's last records. Kafka's voters
/// stand by themselves after a second.
const ROUND_LIMIT: Duration = Duration::from_millis(500);

/// Largest number of fetches for the last records of a leader that keeps writing.
const DRAINS_MAX: usize = 16;

/// The [margin] of a cluster without partitions. Kafka's largest request writes 10,000 records.
const MARGIN_MIN: u64 = 11_000;

/// The largest [margin]. A wider seal could be stored too late for the won election.
pub(super) const MARGIN_MAX: u64 = 1 << 16;

/// The records of a seal, at most. They take 5 MiB, and a batch holds 8.
const SEAL_RECORDS_MAX: u64 = 1 << 18;

const CHANGING: &str = "Kafka is changing its voters";

type Voter<'a, E> = (KafkaVoter, Peer<'a, E>);

impl<E: Env> PhaseDriver<'_, E> {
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
        if self.look(|state| state.takeover().is_some_and(|it| it.is_irrevocable)) {
            return Err(format!(
                "{reason}. Kafka has committed the seal, so see docs/kafka/interrupted.md"
            )
            .into());
        }
        // If a seal was stored after all, it has ended this turn, and this step is refused.
        self.take(Switch::Release { setback: Some(reason) }).await
    }

    async fn attempt(&self) -> Result<(), Halt> {
        let mut follower = Follower::meet(self).await?;
        // The logs move on during a handshake, so all connections are opened first.
        let voters = self.quorum.old_voters();
        let mut peers = self.peers(&voters);
        rt::timeout::<E, _>(CALL_LIMIT, join_all(peers.iter_mut().map(|it| it.1.prepare()))).await;
        while !follower.advance(1).await? {}
        if voters != self.quorum.old_voters() {
            return Err(CHANGING.to_owned().into());
        }
        let (leader, epoch) = (follower.leader.0, follower.leader.1.saturating_add(1));
        let needed = voters.len() / 2 + 1;
        self.drain(&mut follower).await?;
        // A busy leader is always ahead. The new epoch stops the logs of its followers, even if they
        // refuse, and the leader still serves the records that they have.
        let followers =
            peers.iter_mut().filter(|it| it.0.id != leader && it.1.is_connected()).collect();
        let shown = follower.pending.end();
        let first = self.votes(followers, needed, epoch, shown);
        let mut granting = rt::timeout::<E, _>(ROUND_LIMIT, first).await.unwrap_or_default();
        if granting.len() < needed {
            if let Err(unfit @ Halt::Unfit(_)) = self.drain(&mut follower).await {
                return Err(unfit);
            }
            check_voters_stay(&follower.pending)?;
            // Kafka repeats a vote without comparing the logs again.
            if follower.pending.end() < shown {
                return Err("the shadow lost records during the election".to_owned().into());
            }
            granting = self.win(peers, epoch, follower.pending.end()).await?;
        }
        self.seal(follower.pending, epoch, &granting).await
    }

    /// Fetches up to the end of the leader's log.
    async fn drain(&self, follower: &mut Follower<'_, E>) -> Result<(), Halt> {
        let begun = rt::now::<E>();
        for _ in 0..DRAINS_MAX {
            if follower.fetch(0).await? != Fetched::Records || rt::now::<E>() - begun > ROUND_LIMIT
            {
                break;
            }
        }
        let mut news = self.news.lock();
        news.reach = news.reach.max(follower.pending.end().end);
        Ok(check_voters_stay(&follower.pending)?)
    }

    pub(super) fn peers(&self, voters: &[KafkaVoter]) -> Vec<Voter<'_, E>> {
        voters.iter().map(|it| (it.clone(), Peer::new(self.quorum, it.addr()))).collect()
    }

    /// The voters of a majority that elects this node in `epoch`, for a log that ends at `end`.
    pub(super) async fn win(
        &self,
        mut voters: Vec<Voter<'_, E>>,
        epoch: i32,
        end: Position,
    ) -> Result<Vec<BrokerId>, String> {
        let needed = voters.len() / 2 + 1;
        let granting = self.votes(voters.iter_mut().collect(), needed, epoch, end).await;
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
        voters: Vec<&mut Voter<'_, E>>,
        needed: usize,
        epoch: i32,
        end: Position,
    ) -> Vec<BrokerId> {
        let mut calls: FuturesUnordered<_> =
            voters.into_iter().map(|it| self.vote(it, epoch, end)).collect();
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
        (voter, peer): &mut Voter<'_, E>,
        epoch: i32,
        end: Position,
    ) -> Result<Option<BrokerId>, String> {
        let own = self.local.own();
        let candidacy = Candidacy {
            index: 0,
            epoch,
            id: int(own.id),
            // Two shadows of one quorum may have the same ids, and must not share their votes.
            directory: self.local.node().status().cluster_id.unwrap_or_default(),
            voter_directory: voter.directory,
            last_epoch: end.epoch,
            end_offset: long(end.end),
            is_pre_vote: false,
        };
        let request = VoteRequest {
            cluster_id: self.quorum.known_cluster_id(),
            voter_id: int(voter.id),
            topics: vec![VoteTopic {
                name: METADATA_TOPIC.to_owned(),
                partitions: vec![candidacy],
            }],
        };

        let response = peer.call(&request, 1).await?;
        peer.check(response.error)?;
        let voted = peer.only(response.topics.into_iter().flat_map(|it| it.partitions))?;
        Ok((voted.is_granted && voted.leader_epoch == epoch).then_some(voter.id))
    }

    /// Stores the `pending` records, and after them a seal of the won `epoch` and its cover.
    pub(super) async fn seal(
        &self,
        pending: Pending,
        epoch: i32,
        granting: &[BrokerId],
    ) -> Result<(), Halt> {
        let key = |id: BrokerId| VoterKey { id: int(id) };
        let change = LeaderChangeRecord {
            version: 0,
            leader: int(self.local.own().id),
            voters: self.quorum.old_voters().iter().map(|it| key(it.id)).collect(),
            granting: granting.iter().copied().map(key).collect(),
        };
        let (first, filler) = (
            EncodedRecord::of(&LogRecord::LeaderChange(change)),
            seal_records::filler(self.local.own().id),
        );
        let (view, start) = (self.local.node().image(), pending.end().end);
        let own = view.as_ref().and_then(|it| it.state.kafka()).map(|it| &it.succession);
        let is_first = own.is_none_or(|it| it.tail.is_none());
        let margin = view.as_ref().filter(|_| is_first).map_or(0, |it| margin(&it.state));
        let reach = (self.news.lock().reach.max(start) + margin).max(own.map_or(0, |it| it.reach));
        let mut seal = vec![first];
        seal.extend((start..reach.min(start + SEAL_RECORDS_MAX)).map(|_| filler.clone()));
        seal.extend(
            view.iter().flat_map(|it| render::dynamic_quorum(&seal_records::voters(&it.state))),
        );
        drop(view);
        let (from, claim) = (pending.start(), Claim { epoch, node: self.local.own().node });
        let packer = Packer::new::<E>().with(pending.sealed(epoch, [seal, vec![filler]]))?;
        {
            let seals = &mut self.news.lock().seals;
            if seals.readings(epoch).is_none() {
                seals.claim = Some(ClaimProbes { epoch, readings: BTreeMap::new() });
            }
        }
        self.deliver(packer, |transfer| Switch::Seal { from, claim, transfer }).await
    }
}

/// The records of a first seal. It outreaches the usual cuts, so a deaf voter seldom holds a seal.
/// A deposed leader may have fenced a broker, which changes each partition.
fn margin(state: &State) -> u64 {
    (MARGIN_MIN + state.partition_count() as u64).min(MARGIN_MAX)
}

/// A majority of the stored voters proves nothing for a log that names others.
fn check_voters_stay(pending: &Pending) -> Result<(), String> {
    if pending.changes_voters() { Err(CHANGING.to_owned()) } else { Ok(()) }
}
