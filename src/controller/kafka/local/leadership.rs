//! The leader and its epoch, as one node tells them to brokers.

use std::cmp::Ordering;

use yakt_cluster::env::Env;
use yakt_metadata::{Claim, KafkaController, KafkaVoter, Phase, Succession};

use crate::kafka::number::int;
use crate::kafka::protocol::code;
use crate::kafka::protocol::quorum::Leader;
use crate::service::{Node, View};

/// The `node` of one of Kafka's own controllers.
const NO_NODE: u64 = u64::MAX;

/// One of Kafka's voters, in the form in which brokers are told about a node.
pub(in crate::kafka) fn as_controller(voter: &KafkaVoter) -> KafkaController {
    let KafkaVoter { id, listener_name, host, port, .. } = voter.clone();
    KafkaController { node: NO_NODE, id, listener_name, host, port }
}

fn leader_of_kafka(succession: &Succession) -> Option<KafkaController> {
    let (id, _) = succession.leader?;
    succession.voters.iter().find(|voter| voter.id == id).map(as_controller)
}

/// The leader that brokers should know.
pub(in crate::kafka) struct Leadership<E: Env> {
    pub(in crate::kafka) view: View<E>,
    /// The epoch of the leader's term. Without a leader, that of the last applied entry. A
    /// candidate's term may never get a leader, and a broker does not return to an earlier epoch.
    pub(in crate::kafka) epoch: i32,
    /// `None` also if the leader's listener is unknown, because that would stop a broker.
    pub(in crate::kafka) leader: Option<KafkaController>,
    /// Whether this node leads, and `view` has every record that a broker can have.
    pub(in crate::kafka) is_own: bool,
    /// Whether this node answers fetches. It also does in some phases that allow no change.
    pub(in crate::kafka) serves: bool,
}

impl<E: Env> Leadership<E> {
    /// `None` while the node starts, or while Kafka mode is off.
    pub(super) fn of(node: &Node<E>) -> Option<Self> {
        // The term is read first, so that the view is from that term or later.
        let led = node.leading_term();
        let view = node.image()?;
        let known = led.map(|term| (node.id(), term)).or_else(|| node.known_leader());
        let (kafka, applied) = (view.state.kafka()?, view.last_applied()?.term);
        match kafka.succession.phase {
            Phase::Leading | Phase::Frozen(_) => {}
            Phase::Sealing(Claim { epoch, node: id })
            | Phase::Returning(Claim { epoch, node: id }) => {
                let leader = kafka.controllers().find(|it| it.node == id).cloned();
                let serves = led.is_some() && id == node.id() && leader.is_some();
                return Some(Self { view, epoch, leader, is_own: false, serves });
            }
            Phase::Shadow | Phase::Standing | Phase::Rescuing(_) => {
                let epoch =
                    kafka.succession.leader.map_or(view.state.kafka_position().epoch, |it| it.1);
                let leader = leader_of_kafka(&kafka.succession);
                return Some(Self { view, epoch, leader, is_own: false, serves: false });
            }
        }
        // An earlier term may have raised the epoch again, in an entry that this node lacks. The
        // epoch that this node computes for a later term could then belong to another leader.
        let known = known
            .filter(|(_, term)| *term == applied || (*term > applied && !kafka.epochs.is_raised()));
        let epoch = kafka.epochs.of_term(known.map_or(applied, |(_, term)| term))?;
        let is_leader = |it: &&KafkaController| known.is_some_and(|(id, _)| id == it.node);
        let leader = kafka.controllers().find(is_leader).cloned();
        let serves = led.is_some() && leader.is_some();
        Some(Self {
            epoch,
            is_own: serves && view.state.phase() == Phase::Leading,
            serves,
            leader,
            view,
        })
    }

    /// The same for `replica`. One of Kafka's controllers exits if it hears that it leads, but no
    /// longer does.
    pub(in crate::kafka) fn told_to(mut self, replica: i32) -> Self {
        self.leader.take_if(|it| it.node == NO_NODE && int(it.id) == replica);
        self
    }

    /// The epoch of the record at `offset`. `None` if it is forgotten.
    pub(in crate::kafka) fn epoch_at(&self, offset: u64) -> Option<i32> {
        self.view.state.kafka()?.epochs.at(offset)
    }

    pub(in crate::kafka) fn current(&self) -> Leader {
        Leader { id: self.leader.as_ref().map_or(-1, |it| int(it.id)), epoch: self.epoch }
    }

    /// The error for a request in `epoch`, unless this node leads in it.
    pub(in crate::kafka) fn refusal(&self, epoch: i32) -> Option<i16> {
        match epoch.cmp(&self.epoch) {
            Ordering::Less => Some(code::FENCED_LEADER_EPOCH),
            Ordering::Greater => Some(code::UNKNOWN_LEADER_EPOCH),
            Ordering::Equal => (!self.serves).then_some(code::NOT_LEADER_OR_FOLLOWER),
        }
    }
}
