//! Tells Kafka's controllers that this node leads.
//!
//! They obey without a vote. So the epoch always comes from the applied state.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use futures_util::future::join_all;

use super::calls::Peer;
use super::turn::{Halt, Turn};
use crate::env::{Env, rt};
use crate::kraft::kafka::number::{int, long};
use crate::kraft::kafka::protocol::METADATA_TOPIC;
use crate::kraft::kafka::protocol::election::{Begin, BeginQuorumEpochRequest, BeginTopic};
use crate::kraft::kafka::protocol::quorum::Leader;
use crate::kraft::kafka::render;
use crate::kraft::metadata::{BrokerStatus, KafkaVoter, METADATA_VERSION, State, Switch};

/// Pause between two announcements to one controller.
const INTERVAL: Duration = Duration::from_millis(500);

/// From this level of `metadata.version` on, every broker has Kafka 4.2, and cannot stray.
const STRAYLESS_LEVEL: u16 = 29;

impl<E: Env> Turn<'_, E> {
    /// Keeps announcing to each voter, and notes the answers.
    pub(super) async fn announce(&self) -> Infallible {
        join_all(self.front.old_voters().into_iter().map(|voter| self.announce_to(voter))).await;
        std::future::pending().await
    }

    async fn announce_to(&self, voter: KafkaVoter) {
        let mut peer = Peer::new(self.front, voter.addr());
        loop {
            if let Some(epoch) = self.epoch_for(&voter) {
                match self.begin_epoch(&mut peer, &voter, epoch).await {
                    Ok(leader) => {
                        self.front
                            .sight
                            .lock()
                            .signposts
                            .insert(voter.id, (rt::now::<E>(), leader));
                    }
                    Err(error) => tracing::debug!(error, "one of Kafka's controllers is silent"),
                }
            }
            rt::sleep::<E>(INTERVAL).await;
        }
    }

    /// The epoch to announce to `voter`. `None` also if a node has taken its address or its id.
    fn epoch_for(&self, voter: &KafkaVoter) -> Option<i32> {
        let now = self.front.leadership().filter(|now| now.serves)?;
        let kafka = now.view.state.kafka()?;
        let is_replaced = kafka
            .controllers()
            .any(|it| it.id == voter.id || (&it.host, it.port) == (&voter.host, voter.port));
        let own = &kafka.succession;
        let is_due = own.turn == self.number && !own.is_muted && own.voters.contains(voter);
        (is_due && !is_replaced && now.leader.as_ref() == Some(&self.front.own))
            .then_some(now.epoch)
    }

    async fn begin_epoch(
        &self,
        peer: &mut Peer<'_, E>,
        voter: &KafkaVoter,
        leader_epoch: i32,
    ) -> Result<Leader, String> {
        let own = &self.front.own;
        let begin = Begin {
            index: 0,
            voter_directory: voter.directory,
            leader_id: int(own.id),
            leader_epoch,
        };
        let request = BeginQuorumEpochRequest {
            cluster_id: self.front.known_cluster_id(),
            voter_id: int(voter.id),
            topics: vec![BeginTopic { name: METADATA_TOPIC.to_owned(), partitions: vec![begin] }],
            endpoints: vec![render::endpoint(own)],
        };
        let response = peer.call(&request, 1).await?;
        peer.check(response.error)?;
        let begun = peer.only(response.topics.into_iter().flat_map(|it| it.partitions))?;
        Ok(Leader { id: begun.leader_id, epoch: begun.leader_epoch })
    }

    /// The answer to an announcement that has the highest epoch, if that is above `epoch`.
    pub(super) fn answer_above(&self, epoch: i32) -> Option<Leader> {
        let sight = self.front.sight.lock();
        let later = sight.signposts.values().map(|it| &it.1).filter(|it| it.epoch > epoch);
        later.max_by_key(|it| (it.epoch, it.id)).cloned()
    }

    /// The brokers that may run without sending heartbeats. They take the leader's address for
    /// those from the voters in their logs, which may be outdated.
    fn unheard_brokers(&self, state: &State) -> Vec<i32> {
        let seal = state.kafka().and_then(|kafka| kafka.succession.taken_at);
        let Some(seal) = seal.filter(|_| state.feature_level(METADATA_VERSION) < STRAYLESS_LEVEL)
        else {
            return Vec::new();
        };
        let readers = self.front.observers.recent().into_iter();
        let sealed: BTreeSet<_> =
            readers.filter(|it| it.end_offset >= long(seal.end)).map(|it| it.id).collect();
        let brokers = state
            .brokers()
            .map(|it| &it.fields)
            .filter(|it| !it.is_closed() && !it.in_controlled_shutdown);
        let unheard = brokers.filter(|it| {
            it.broker_status == BrokerStatus::Fenced || !sealed.contains(&int(it.broker_id))
        });
        unheard.map(|it| int(it.broker_id)).collect()
    }

    /// The present epoch, if a [stray](crate::kraft::kafka::strays) without heartbeats may need a
    /// later one.
    fn epoch_with_strays(&self) -> Option<i32> {
        let (lead, now) = (self.front.leadership().filter(|it| it.is_own)?, rt::now::<E>());
        let signposts = self.front.sight.lock().signposts.clone();
        let running = signposts
            .into_iter()
            .filter(|(_, (at, named))| named.epoch == lead.epoch && now - *at <= 2 * INTERVAL);
        let mut replicas: Vec<_> = running.map(|(id, _)| int(id)).collect();
        // Only a signpost can tell a broker the new epoch.
        if !replicas.is_empty() {
            replicas.extend(self.unheard_brokers(&lead.view.state));
        }
        let replica =
            replicas.into_iter().find(|id| self.front.strays.beat(*id, lead.epoch, now))?;
        tracing::info!(replica, "raising the epoch for a server of Kafka that fetches nothing");
        Some(lead.epoch)
    }

    /// Whether no voter that lacks the end of the log has fetched in `epoch` for the time `span`.
    pub(super) fn is_stalled(&self, epoch: i32, span: Duration) -> bool {
        let (arrived, now) = (self.front.sight.lock().arrived.clone(), rt::now::<E>());
        let awaited =
            self.front.old_voters().into_iter().filter(|it| arrived.get(&it.id) != Some(&epoch));
        awaited.map(|it| self.front.strays.silence(int(it.id), epoch, now)).min() >= Some(span)
    }

    /// Raises the epoch for strays, and when a signpost has a later one. A voter of Kafka 3.9 that
    /// has missed the seal keeps standing.
    pub(super) async fn stay_ahead(&self) -> Result<(), Halt> {
        loop {
            rt::sleep::<E>(INTERVAL).await;
            if let Some(epoch) = self.epoch_with_strays() {
                self.take(Switch::Outbid(epoch)).await?;
            }
            let epoch = self.front.leadership().filter(|now| now.is_own).map(|now| now.epoch);
            match epoch.and_then(|epoch| self.answer_above(epoch)) {
                Some(Leader { id: ..0, epoch }) => self.take(Switch::Outbid(epoch)).await?,
                Some(Leader { id, epoch }) if !self.front.is_node(id) => self.report(&format!(
                    "Kafka's controller {id} leads in the later epoch {epoch}; stop one of the quorums")),
                _ => self.front.sight.lock().trouble = None,
            }
        }
    }
}
