//! Makes this node known to brokers.
//!
//! A node turns Kafka mode on in an unused cluster, and announces its listener. The leader also
//! removes the controllers of nodes that have left.

use std::time::Duration;

use yakt_cluster::env::{Env, rt};
use yakt_metadata::{
    Command, Fallbacks, KafkaMode, RecordOffset, RejectionCode, State, Switch, kafka_obstacles,
};

use super::local::{LocalController, Trouble};
use super::log::LogServer;
use crate::service::ServiceError;

/// Pause between two looks at the cluster.
const INTERVAL: Duration = Duration::from_millis(250);

/// The same while the node starts, because brokers wait for its announcement.
const FIRST_INTERVAL: Duration = Duration::from_millis(20);

/// A leader with a listener announces it within this time, even on a slow disk.
const ANNOUNCEMENT_LIMIT: Duration = Duration::from_secs(5);

/// Keeps this node in the list of controllers.
pub(super) struct Presence<'a, E: Env> {
    local: &'a LocalController<E>,
    log: &'a LogServer<E>,
}

impl<'a, E: Env> Presence<'a, E> {
    pub(super) const fn new(local: &'a LocalController<E>, log: &'a LogServer<E>) -> Self {
        Self { local, log }
    }

    /// Runs until the cluster refuses this node's settings, and returns the reason.
    pub(super) async fn attend(&self) -> String {
        let (node, mut pause) = (self.local.node(), FIRST_INTERVAL);
        let mut reachable = rt::now::<E>();
        loop {
            rt::sleep::<E>(pause).await;
            self.log.refresh();
            self.watch_leader(&mut reachable);
            let Some(view) = node.image().filter(|_| node.is_ready()) else { continue };
            if !self.local.options().shadow.is_empty()
                && !view.state.has_inherited()
                && view.state.next_offset() > RecordOffset::ZERO
            {
                return "it has metadata of its own, so it cannot be a shadow; start all nodes with --kafka-shadow \
                        and empty directories".to_owned();
            }
            let change = match view.state.kafka() {
                Some(kafka) => {
                    let actual = kafka.cluster_id_text();
                    let chosen = self.local.options().chosen_cluster_id();
                    if let Some(id) = chosen.filter(|id| !actual.is_empty() && id != actual) {
                        return format!(
                            "its Kafka cluster id is {actual}, but --cluster-id is {id}"
                        );
                    }
                    self.due_change(kafka)
                }
                None => self.first_change(&view.state),
            };
            drop(view);
            pause = INTERVAL;
            let Some(change) = change else { continue };
            match (self.local.propose(change.clone()).await, change) {
                (Ok(_), _) => pause = FIRST_INTERVAL,
                (Err(ServiceError::Rejected(refusal)), Command::Announce(_))
                    if refusal.code != RejectionCode::NotInControl =>
                {
                    return format!("{refusal}; check --kafka-id-offset");
                }
                (Err(error), _) => {
                    self.local.warn(
                        Trouble::Mode,
                        format_args!("cannot serve Kafka's brokers yet: {error}"),
                    );
                }
            }
        }
    }

    /// Warns of a leader without a listener. `reachable` is the last time that there was none such.
    fn watch_leader(&self, reachable: &mut rt::Instant<E>) {
        let (node, now) = (self.local.node(), rt::now::<E>());
        let is_unknown = node.is_ready()
            && self
                .local
                .leadership()
                .is_some_and(|it| it.leader.is_none() && it.view.state.check_control().is_ok());
        match node.known_leader().filter(|_| is_unknown) {
            None => *reachable = now,
            Some(_) if now - *reachable < ANNOUNCEMENT_LIMIT => {}
            Some((leader, _)) => {
                let text = format_args!(
                    "brokers cannot reach the leader; start node {leader} with --kafka"
                );
                self.local.warn(Trouble::Leader, text);
            }
        }
    }

    /// The change that turns Kafka mode on, if a node may do that by itself.
    fn first_change(&self, state: &State) -> Option<Command> {
        if !self.local.options().shadow.is_empty() {
            return Some(Command::Switch { turn: 0, step: Switch::Shadow });
        }
        if !state.is_unused() || kafka_obstacles(state).next().is_some() {
            let text = "this cluster has metadata from before --kafka; it serves Kafka's \
                        brokers after `yakt kafka enable`";
            self.local.warn(Trouble::Mode, format_args!("{text}"));
            return None;
        }
        // A release may begin with eligible leader replicas, and so with the minimum in the file.
        let given = Fallbacks::choose(&self.local.options().properties).0;
        if self.local.options().release.is_some()
            && state.fallbacks().given.is_empty()
            && !given.is_empty()
        {
            return Some(Command::NoteSettings(Fallbacks { given, ..Fallbacks::default() }));
        }
        self.local.service().founding(true).ok()
    }

    /// The next change that brings the controllers in line with the members.
    fn due_change(&self, kafka: &KafkaMode) -> Option<Command> {
        if !kafka.controllers().any(|known| known == self.local.own()) {
            return Some(Command::Announce(self.local.own().clone()));
        }
        let status = self.local.node().status();
        let leader = status.leader?;
        let mut nodes = kafka.controllers().map(|known| known.node);
        let left = nodes.find(|node| status.nodes.iter().all(|member| member.id != *node));
        left.filter(|_| leader == status.node).map(Command::Retire)
    }
}
