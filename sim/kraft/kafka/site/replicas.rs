//! Kafka's replicas in one run. The judge sees each of their steps.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use yakt_cluster::env::rt;
use yakt_sim_engine::world::env::SimEnv;

use super::super::check::history::History;
use super::super::kraft::{Replica, Role, host, is_node};
use super::{BROKERS, Site};

pub(in super::super) async fn pause(millis: u64) {
    rt::sleep::<SimEnv>(Duration::from_millis(millis)).await;
}

/// A step of a switch, as Kafka's controllers see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(in super::super) enum Moment {
    /// One votes for a node.
    Vote,
    /// One begins to follow a node.
    Announcement,
    /// One stores the seal, or the record of a handback.
    Record,
    /// A majority has the seal, or has elected one of them.
    Decision,
}

/// The part of a replica that others wait for.
#[derive(PartialEq, Eq)]
struct Outline {
    turn: u64,
    is_voter: bool,
    offsets: (i64, Option<i64>),
}

fn outline(it: &Replica) -> Outline {
    Outline {
        turn: it.turn,
        is_voter: it.is_voter(),
        offsets: (it.log.position().end, it.high_watermark),
    }
}

fn describe(it: &Replica) -> String {
    let Replica { role, epoch, leader, voted, high_watermark, .. } = it;
    let voters: Vec<_> = it.voters().iter().map(|it| it.id).collect();
    format!(
        "{role:?}, epoch {epoch}, leader {leader:?}, voted {voted:?}, {:?}, committed {high_watermark:?}, voters {voters:?}",
        it.log.position()
    )
}

impl Site {
    /// The controllers, and then the brokers.
    pub(in super::super) fn ids(&self) -> Vec<i32> {
        self.setup.controllers.clone().chain(1..=BROKERS).collect()
    }

    pub(in super::super) fn history<T>(&self, work: impl FnOnce(&mut History) -> T) -> T {
        self.with_judges(|it| work(&mut it.history))
    }

    /// Fails the run if `rule` returns an error.
    pub(in super::super) fn judge(&self, rule: impl FnOnce(&mut History) -> Result<(), String>) {
        if let Err(what) = self.history(rule) {
            self.report(format!("{what}{}", self.beliefs()));
        }
    }

    pub(in super::super) fn replica<T>(&self, id: i32, see: impl FnOnce(&Replica) -> T) -> T {
        see(&self.replicas[&id].0.lock())
    }

    /// Takes a step of replica `id`.
    pub(in super::super) fn step<T>(&self, id: i32, step: impl FnOnce(&mut Replica) -> T) -> T {
        let (replica, changed) = &self.replicas[&id];
        let mut replica = replica.lock();
        let (before, output, after) = (outline(&replica), step(&mut replica), outline(&replica));
        if before == after {
            return output;
        }
        let (was_sealed, verdict, is_sealed) = self.with_judges(|it| {
            (it.history.is_sealed(), it.observe(&replica), it.history.is_sealed())
        });
        let verdict = verdict.and_then(|()| self.catch_up(&replica));
        let is_new = before.turn != after.turn;
        if is_new || before.is_voter != after.is_voter {
            self.cluster.watch().recorder().note(Some(host(id)), "note", || describe(&replica));
        }
        let has_come = |moment: Moment| match moment {
            Moment::Vote => {
                is_new && replica.leader.is_none() && replica.voted.is_some_and(is_node)
            }
            Moment::Announcement => {
                is_new && replica.leader.is_some_and(is_node) && self.broker(id).is_none()
            }
            Moment::Record => before.is_voter != after.is_voter,
            Moment::Decision => {
                (is_sealed && !was_sealed) || (is_new && replica.role == Role::Leader)
            }
        };
        for (_, fault) in self.ambushes.lock().extract_if(.., |(moment, _)| has_come(*moment)) {
            // The fault may have given up.
            _ = fault.send(id);
        }
        drop(replica);
        changed.notify_waiters();
        self.judge(|_| verdict);
        output
    }

    /// Like [`step`](Self::step). An error fails the run.
    pub(in super::super) fn try_step<T>(
        &self,
        id: i32,
        step: impl FnOnce(&mut Replica) -> Result<T, String>,
    ) -> Option<T> {
        self.step(id, step)
            .inspect_err(|why| {
                self.judge(|_| Err(format!("replica {id} of Kafka would stop: {why}")));
            })
            .ok()
    }

    /// Waits until the role or the offsets of replica `id` meet `condition`.
    pub(in super::super) async fn until(&self, id: i32, condition: impl Fn(&Replica) -> bool) {
        while !self.replica(id, &condition) {
            self.replicas[&id].1.notified().await;
        }
    }

    pub(in super::super) fn ambush(&self, moment: Moment) -> oneshot::Receiver<i32> {
        let (sender, receiver) = oneshot::channel();
        self.ambushes.lock().push((moment, sender));
        receiver
    }

    pub(in super::super) fn kill(&self, id: i32) {
        self.cluster.world().kill(&host(id));
        if let Some(disk) = self.broker(id) {
            disk.lock().process = super::super::disk::Process::default();
        }
    }

    /// The running controllers of Kafka that take changes. A deposed one may not know better.
    pub(in super::super) fn active_controllers(&self) -> Vec<i32> {
        let running =
            self.setup.controllers.clone().filter(|id| self.cluster.world().is_running(&host(*id)));
        running.filter(|id| self.replica(*id, Replica::is_active)).collect()
    }

    /// The status of each replica, one per line.
    pub(in super::super) fn beliefs(&self) -> String {
        let line = |id| {
            let state = if self.cluster.world().is_running(&host(id)) { "" } else { " (down)" };
            format!("\n  {}{state}: {}", host(id), self.replica(id, describe))
        };
        format!(
            "\n  Kafka {}{}",
            self.replica(1, |it| it.setup.release.name),
            self.ids().into_iter().map(line).collect::<String>()
        )
    }
}
