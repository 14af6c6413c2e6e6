//! Tells Kafka's controllers that this node leads.
//!
//! They obey without a vote. So the epoch always comes from the applied state.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use futures_util::future::join_all;
use yakt_cluster::env::{Env, rt};
use yakt_metadata::{
    BrokerStatus, KafkaVoter, METADATA_VERSION, Phase, Position, State, Switch, named,
};

use super::calls::{ANONYMOUS, Peer};
use super::phase_driver::{Halt, PhaseDriver};
use crate::kafka::number::{int, long};
use crate::kafka::protocol::quorum::Leader;
use crate::kafka::render;

/// Pause between two announcements to one controller.
const INTERVAL: Duration = Duration::from_millis(500);

/// From this level of `metadata.version` on, every broker has Kafka 4.2, and cannot stray.
const STRAYLESS_LEVEL: u16 = 29;

impl<E: Env> PhaseDriver<'_, E> {
    /// Keeps announcing to each voter, and notes the answers.
    async fn announce(&self) -> Infallible {
        join_all(self.quorum.old_voters().into_iter().map(|voter| self.announce_to(voter))).await;
        std::future::pending().await
    }

    /// Announces during `work`.
    pub(super) async fn announcing<T: Send>(&self, work: impl Future<Output = T> + Send) -> T {
        let rt::Select2::First(done) = rt::race::<E, _, _>(work, self.announce()).await;
        done
    }

    async fn announce_to(&self, voter: KafkaVoter) {
        let mut peer = Peer::new(self.quorum, voter.addr());
        loop {
            if let Some(epoch) = self.epoch_for(&voter) {
                let answer = self.tell(&mut peer, &voter, epoch).await;
                let (mut news, now) = (self.news.lock(), rt::now::<E>());
                match answer {
                    Ok(leader) => {
                        news.signposts.insert(voter.id, (now, leader));
                        news.silent.remove(&voter.id);
                        news.fetched.entry(voter.id).or_insert(now);
                    }
                    Err(error) => {
                        tracing::debug!(error, "one of Kafka's controllers is silent");
                        news.silent.insert(voter.id);
                        news.fetched.remove(&voter.id);
                    }
                }
            }
            rt::sleep::<E>(INTERVAL).await;
        }
    }

    /// The epoch to announce to `voter`. `None` also if a node has taken its address or its id.
    fn epoch_for(&self, voter: &KafkaVoter) -> Option<i32> {
        let now = self.local.leadership().filter(|now| now.serves)?;
        let kafka = now.view.state.kafka()?;
        let is_replaced = kafka
            .controllers()
            .any(|it| it.id == voter.id || (&it.host, it.port) == (&voter.host, voter.port));
        let own = &kafka.succession;
        let is_voter = own.voters.iter().any(|it| it.id == voter.id && it.addr() == voter.addr());
        let is_due = own.turn == self.number && !own.is_muted && is_voter;
        (is_due && !is_replaced && now.leader.as_ref() == Some(self.local.own()))
            .then_some(now.epoch)
    }

    /// Announces `epoch`, unless `voter` follows a rival. Returns the leader that it follows.
    ///
    /// A voter exits when it hears of a second leader of its epoch. A later epoch would depose the rival
    /// unseen, with its changes. So the first request of each epoch, and of each connection, only reads.
    async fn tell(
        &self,
        peer: &mut Peer<'_, E>,
        voter: &KafkaVoter,
        epoch: i32,
    ) -> Result<Leader, String> {
        let own = Leader { id: int(self.local.own().id), epoch };
        let follows = peer.is_connected()
            && self.news.lock().signposts.get(&voter.id).is_some_and(|it| it.1 == own);
        if !follows && self.look(State::phase) == Phase::Leading {
            // A controller that denies the read may still obey.
            match peer.fetch(ANONYMOUS, 0, Position::default(), 0).await {
                Ok((answer, _)) if self.is_rival(&answer.leader) => return Ok(answer.leader),
                Ok((answer, _)) if answer.leader.id == int(voter.id) => {
                    self.examine_leader(peer, voter.id).await?;
                }
                Err(error) if !peer.is_connected() => return Err(error),
                _ => {}
            }
        }
        Ok(peer.begin_epoch(voter, epoch, vec![render::endpoint(self.local.own())]).await?.0)
    }

    /// Whether Kafka has elected `leader` since the takeover. In an earlier epoch than the present one, an
    /// unknown id is that of a removed node.
    fn is_rival(&self, leader: &Leader) -> bool {
        let Some(now) = self.local.leadership().filter(|now| now.is_own) else { return false };
        let Some(own) = now.view.state.kafka().map(|it| &it.succession) else { return false };
        let is_later = own.taken_at.is_some_and(|it| leader.epoch > it.epoch);
        let is_voter = own.voters.iter().any(|it| int(it.id) == leader.id);
        leader.id >= 0
            && !self.quorum.is_node(leader.id)
            && (leader.epoch >= now.epoch || (is_later && is_voter))
    }

    /// Describes a second quorum that a running signpost follows, and says which side to stop.
    pub(super) fn rival(&self) -> Option<String> {
        let running = self.checks.running_signposts();
        let answers = self.news.lock().signposts.clone();
        let leaders = running.iter().filter_map(|id| Some(&answers.get(id)?.1));
        let Leader { id, epoch } =
            leaders.filter(|it| self.is_rival(it)).max_by_key(|it| it.epoch)?;
        let brokers = self.reach.heard_brokers();
        let advice = if brokers.is_empty() {
            "no broker uses the nodes, so stop the nodes".to_owned()
        } else {
            format!(
                "the nodes still serve {}, so stop Kafka's controllers",
                named("broker", brokers)
            )
        };
        Some(format!(
            "Kafka's controller {id} leads a second quorum in epoch {epoch}; {advice}, and follow \
             \"Two quorums\" in docs/kafka/rescue.md"
        ))
    }

    /// The answer to an announcement that has the highest epoch, if that is above `epoch`.
    pub(super) fn answer_above(&self, epoch: i32) -> Option<Leader> {
        let news = self.news.lock();
        let later = news.signposts.values().map(|it| &it.1).filter(|it| it.epoch > epoch);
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
        let readers = self.readers.observers.recent().into_iter();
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

    /// The present epoch, if a [stray](crate::kafka::readers) without heartbeats may need a
    /// later one.
    fn epoch_with_strays(&self) -> Option<i32> {
        let (lead, now) = (self.local.leadership().filter(|it| it.is_own)?, rt::now::<E>());
        let signposts = self.news.lock().signposts.clone();
        let running = signposts
            .into_iter()
            .filter(|(_, (at, named))| named.epoch == lead.epoch && now - *at <= 2 * INTERVAL);
        let mut replicas: Vec<_> = running.map(|(id, _)| int(id)).collect();
        // Only a signpost can tell a broker the new epoch.
        if !replicas.is_empty() {
            replicas.extend(self.unheard_brokers(&lead.view.state));
            lead.view.state.unarrived_brokers().for_each(|id| self.readers.strays.hurry(int(id)));
        }
        let replica =
            replicas.into_iter().find(|id| self.readers.strays.beat(*id, lead.epoch, now))?;
        tracing::info!(replica, "raising the epoch for a server of Kafka that fetches nothing");
        Some(lead.epoch)
    }

    /// Whether no voter that lacks the end of the log has fetched in `epoch` for the time `span`.
    pub(super) fn is_stalled(&self, epoch: i32, span: Duration) -> bool {
        let (arrived, now) = (self.news.lock().arrived.clone(), rt::now::<E>());
        let awaited =
            self.quorum.old_voters().into_iter().filter(|it| arrived.get(&it.id) != Some(&epoch));
        awaited.map(|it| self.readers.strays.silence(int(it.id), epoch, now)).min() >= Some(span)
    }

    /// Raises the epoch for strays, and when a signpost has a later one. A voter of Kafka 3.9 that
    /// has missed the seal keeps standing.
    pub(super) async fn stay_ahead(&self) -> Result<Infallible, Halt> {
        loop {
            rt::sleep::<E>(INTERVAL).await;
            if let Some(rival) = self.rival() {
                self.report(&rival);
                continue;
            }
            self.news.lock().trouble = None;
            if let Some(epoch) = self.epoch_with_strays() {
                self.take(Switch::Outbid(epoch)).await?;
            }
            let epoch = self.local.leadership().filter(|now| now.is_own).map(|now| now.epoch);
            if let Some(Leader { id: ..0, epoch }) =
                epoch.and_then(|epoch| self.answer_above(epoch))
            {
                self.take(Switch::Outbid(epoch)).await?;
            }
        }
    }
}
