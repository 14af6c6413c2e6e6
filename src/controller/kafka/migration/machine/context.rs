//! The facts, the memory and the actions that all parts of the machine share during one event.

use yakt_metadata::{KafkaController, KafkaMode, KafkaVoter, Phase, State, Switch, Takeover};

use super::exchange::{Action, Facts, Part, Request, Surroundings, Time};
use super::news::QuorumNews;
use crate::kafka::number::int;

pub(super) struct Context<'a> {
    pub(super) now: Time,
    pub(super) state: &'a State,
    pub(super) kafka: &'a KafkaMode,
    pub(super) served_epoch: Option<i32>,
    pub(super) surroundings: &'a dyn Surroundings,
    pub(super) own: &'a KafkaController,
    pub(super) addr: &'a str,
    pub(super) news: &'a mut QuorumNews,
    actions: Vec<Action>,
}

impl<'a> Context<'a> {
    pub(super) fn new(
        facts: &Facts<'a>,
        kafka: &'a KafkaMode,
        own: &'a KafkaController,
        addr: &'a str,
        news: &'a mut QuorumNews,
    ) -> Self {
        let Facts { now, state, served_epoch, surroundings, .. } = *facts;
        Self { now, state, kafka, served_epoch, surroundings, own, addr, news, actions: Vec::new() }
    }

    /// Kafka's voters. While YAKt leads, they are its signposts.
    pub(super) fn voters(&self) -> &'a [KafkaVoter] {
        &self.kafka.succession.voters
    }

    pub(super) const fn takeover(&self) -> &'a Takeover {
        &self.kafka.succession.takeover
    }

    /// The epoch in which this node accepts changes.
    pub(super) fn led_epoch(&self) -> Option<i32> {
        self.served_epoch.filter(|_| self.state.phase() == Phase::Leading)
    }

    pub(super) fn act(&mut self, action: Action) {
        self.actions.push(action);
    }

    pub(super) fn ask(&mut self, part: Part, request: Request) {
        self.act(Action::Ask(part, request));
    }

    pub(super) fn store(&mut self, part: Part, step: Switch) {
        self.ask(part, Request::Store(step));
    }

    /// Shows why this phase makes no progress.
    pub(super) fn report(&mut self, trouble: String) {
        self.act(Action::Warn(trouble.clone()));
        self.news.trouble = Some(trouble);
    }

    pub(super) fn into_actions(self) -> Vec<Action> {
        self.actions
    }
}

/// Whether a node listens at `addr`, so that no process of Kafka can. A refused connection shows
/// less, because a firewall may refuse it for a process that runs.
pub(in crate::kafka) fn is_taken(kafka: &KafkaMode, addr: &str) -> bool {
    kafka.controllers().any(|node| node.host.with_port(node.port) == addr)
}

/// Whether this Kafka id is that of a node, and of no voter of Kafka.
pub(in crate::kafka) fn is_node(kafka: &KafkaMode, id: i32) -> bool {
    kafka.controllers().any(|node| int(node.id) == id)
        && kafka.succession.voters.iter().all(|voter| int(voter.id) != id)
}
