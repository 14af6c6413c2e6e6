//! Tells Kafka's controllers that this node leads, and notices a second quorum among them.
//!
//! They obey without a vote. So the epoch always comes from the applied state.
//!
//! A controller that was formatted as a voter elects itself, and writes its own records in epoch 1.
//! The next announcement deposes it, so that no broker follows it. It then fetches from the end of
//! that log, and Kafka's protocol cannot tell its epoch 1 from this cluster's. So it keeps its own
//! first records, such as the levels of features, and lacks those of the cluster.
//!
//! A signpost's stored directory is therefore the one in which it is known to have the right log. A
//! handback demands that directory.

use std::collections::BTreeSet;
use std::time::Duration;

use yakt_metadata::{BrokerId, KafkaVoter, Phase, Switch, named};

use super::context::{Context, is_node};
use super::exchange::{Answer, Failure, Halt, Part, Request, Time};
use super::news::CURRENT;
use crate::kafka::number::int;
use crate::kafka::protocol::quorum::Leader;

/// Pause between two announcements to one controller.
pub(super) const INTERVAL: Duration = Duration::from_millis(500);

/// Keeps announcing to each voter, and notes the answers.
pub(super) struct Announcers(Vec<Announcer>);

struct Announcer {
    voter: KafkaVoter,
    is_connected: bool,
    stage: Stage,
}

/// A voter exits when it hears of a second leader of its epoch. A later epoch would depose a rival
/// unseen, with its changes. So while YAKt leads, the first request of each epoch and connection
/// only reads.
#[derive(Clone, Copy)]
enum Stage {
    Pausing(Time),
    /// Finds out whom the voter follows, before this epoch is announced.
    Examining(i32),
    Announcing,
}

impl Announcers {
    pub(super) fn begin(cx: &Context<'_>) -> Self {
        let stage = Stage::Pausing(cx.now);
        let voters = cx.voters().iter().cloned();
        Self(voters.map(|voter| Announcer { voter, is_connected: false, stage }).collect())
    }

    pub(super) fn tick(&mut self, cx: &mut Context<'_>) {
        for announcer in &mut self.0 {
            if matches!(announcer.stage, Stage::Pausing(due) if cx.now >= due) {
                announcer.stage = announcer.call(cx);
            }
        }
    }

    pub(super) fn receive(&mut self, voter: BrokerId, answer: Answer, cx: &mut Context<'_>) {
        if let Some(announcer) = self.0.iter_mut().find(|announcer| announcer.voter.id == voter) {
            announcer.stage = announcer.receive(answer, cx);
        }
    }
}

impl Announcer {
    fn call(&self, cx: &mut Context<'_>) -> Stage {
        let Some(epoch) = self.due_epoch(cx) else { return Stage::Pausing(cx.now + INTERVAL) };
        let own = Leader { id: int(cx.own.id), epoch };
        let follows = self.is_connected
            && cx.news.signposts.get(&self.voter.id).is_some_and(|(_, leader)| *leader == own);
        if follows || cx.state.phase() != Phase::Leading {
            return self.announce(epoch, cx);
        }
        self.ask(Request::AskLeader(self.voter.clone()), cx);
        Stage::Examining(epoch)
    }

    /// The epoch to announce. `None` also if a node has taken the voter's address or its id.
    fn due_epoch(&self, cx: &Context<'_>) -> Option<i32> {
        let voter = &self.voter;
        let is_replaced = cx.kafka.controllers().any(|node| {
            node.id == voter.id || (&node.host, node.port) == (&voter.host, voter.port)
        });
        let is_voter =
            cx.voters().iter().any(|stored| stored.id == voter.id && stored.addr() == voter.addr());
        let is_listed = cx.kafka.controllers().any(|node| node == cx.own);
        cx.served_epoch
            .filter(|_| !cx.kafka.succession.is_muted && is_voter && !is_replaced && is_listed)
    }

    fn receive(&mut self, answer: Answer, cx: &mut Context<'_>) -> Stage {
        let id = int(self.voter.id);
        match (self.stage, answer) {
            (Stage::Announcing, Answer::Named(named)) => self.note(named, cx),
            (_, Answer::Named(Err(silence)) | Answer::Described(Err(silence)))
                if matches!(silence, Failure::Silent(_)) =>
            {
                self.note(Err(silence), cx)
            }
            (_, Answer::Named(Ok(leader))) if is_rival(&leader, cx) => self.note(Ok(leader), cx),
            (stage, Answer::Named(Ok(leader))) if leader.id == id => {
                self.ask(Request::Describe { id, addr: self.voter.addr() }, cx);
                stage
            }
            (stage, Answer::Described(Ok((_, mut voters)))) if !self.may_be_old(&voters, cx) => {
                tracing::warn!(controller = id, "a signpost leads a quorum of its own");
                for voter in &mut voters {
                    voter.directory = KafkaVoter::FOREIGN;
                }
                self.ask(Request::Store(directories(voters, cx)), cx);
                stage
            }
            // A controller that denies the read may still obey. A leader that has resigned still
            // names itself, and describes no quorum.
            (Stage::Examining(epoch), answer) => {
                if let Answer::Done(stored) = answer {
                    note_directories(stored);
                }
                self.announce(epoch, cx)
            }
            (stage, _) => stage,
        }
    }

    /// Whether this leader of `voters` may be Kafka's last one, which has missed the takeover.
    fn may_be_old(&self, voters: &[KafkaVoter], cx: &Context<'_>) -> bool {
        cx.state.unproven_voters().contains(&self.voter.id)
            && voters.iter().map(|voter| voter.id).collect::<BTreeSet<_>>()
                == cx.state.former_voters()
    }

    fn announce(&self, epoch: i32, cx: &mut Context<'_>) -> Stage {
        self.ask(Request::Announce { voter: self.voter.clone(), epoch }, cx);
        Stage::Announcing
    }

    fn ask(&self, request: Request, cx: &mut Context<'_>) {
        cx.ask(Part::Announcer(self.voter.id), request);
    }

    fn note(&mut self, named: Result<Leader, Failure>, cx: &mut Context<'_>) -> Stage {
        let id = self.voter.id;
        self.is_connected = !matches!(named, Err(Failure::Silent(_)));
        match named {
            Ok(leader) => {
                cx.news.signposts.insert(id, (cx.now, leader));
                cx.news.silent.remove(&id);
                cx.news.fetched.entry(id).or_insert(cx.now);
            }
            Err(error) => {
                tracing::debug!(%error, "one of Kafka's controllers is silent");
                cx.news.silent.insert(id);
                cx.news.fetched.remove(&id);
            }
        }
        Stage::Pausing(cx.now + INTERVAL)
    }
}

/// The step that stores the directories of these signposts.
pub(super) fn directories(voters: Vec<KafkaVoter>, cx: &Context<'_>) -> Switch {
    let leader = (cx.own.id, cx.served_epoch.unwrap_or(0));
    Switch::Meet { cluster_id: cx.kafka.cluster_id_text().to_owned(), voters, leader }
}

/// Version 4 refuses the step [`directories`]. A handback then judges by the earlier ones.
pub(super) fn note_directories(stored: Result<(), Halt>) {
    if let Err(halt) = stored {
        tracing::warn!(%halt, "cannot store the directories of signposts");
    }
}

/// Whether Kafka has elected `leader` since the takeover. In an earlier epoch than the present one,
/// an unknown id is that of a removed node.
fn is_rival(leader: &Leader, cx: &Context<'_>) -> bool {
    let Some(epoch) = cx.led_epoch() else { return false };
    let is_later = cx.kafka.succession.taken_at.is_some_and(|seal| leader.epoch > seal.epoch);
    let is_voter = cx.voters().iter().any(|voter| int(voter.id) == leader.id);
    leader.id >= 0
        && !is_node(cx.kafka, leader.id)
        && (leader.epoch >= epoch || (is_later && is_voter))
}

/// Describes a second quorum that a running signpost follows, and says which side to stop.
pub(super) fn rival(cx: &Context<'_>) -> Option<String> {
    let leaders = cx.news.answers(cx.now, CURRENT).map(|(_, leader)| leader);
    let Leader { id, epoch } =
        leaders.filter(|leader| is_rival(leader, cx)).max_by_key(|leader| leader.epoch)?;
    let brokers = cx.surroundings.heard_brokers();
    let advice = if brokers.is_empty() {
        "no broker uses the nodes, so stop the nodes".to_owned()
    } else {
        format!("the nodes still serve {}, so stop Kafka's controllers", named("broker", brokers))
    };
    Some(format!(
        "Kafka's controller {id} leads a second quorum in epoch {epoch}; {advice}, and follow \
         \"Two quorums\" in docs/kafka/rescue.md"
    ))
}
