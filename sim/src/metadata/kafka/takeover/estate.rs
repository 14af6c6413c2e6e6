//! Kafka's replicas in one run. The judge sees each of their steps.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::{Notify, oneshot};
use yakt::env::rt;
use yakt::sync::Mutex;

use super::super::kraft::{BROKERS, Replica, Role, Setup, host, is_node};
use super::history::History;
use super::plan::Moment;
use crate::cluster::Cluster;
use crate::record::Violation;
use crate::world::env::SimEnv;

pub(super) async fn pause(millis: u64) {
    rt::sleep::<SimEnv>(Duration::from_millis(millis)).await;
}

pub(super) struct Estate {
    pub(super) cluster: Cluster,
    pub(super) setup: Setup,
    replicas: BTreeMap<i32, (Mutex<Replica>, Notify)>,
    /// The time of each broker's last accepted heartbeat.
    pub(super) heartbeats: Mutex<BTreeMap<i32, i64>>,
    /// The faults that wait for a moment. They receive the replica that has reached it.
    ambushes: Mutex<Vec<(Moment, oneshot::Sender<i32>)>>,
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

impl Estate {
    pub(super) fn new(cluster: Cluster) -> Self {
        let setup = Setup::of_run();
        let ids = setup.controllers.clone().chain(BROKERS);
        let replicas = ids
            .map(|id| (id, (Mutex::new(Replica::new(id, setup.clone())), Notify::new())))
            .collect();
        Self { cluster, setup, replicas, heartbeats: Mutex::default(), ambushes: Mutex::default() }
    }

    /// The controllers, and then the brokers.
    pub(super) fn ids(&self) -> Vec<i32> {
        self.setup.controllers.clone().chain(BROKERS).collect()
    }

    pub(super) fn history<T>(&self, work: impl FnOnce(&mut History) -> T) -> T {
        self.cluster.watch().with_judge(work)
    }

    /// Fails the run if `rule` returns an error.
    pub(super) fn judge(&self, rule: impl FnOnce(&mut History) -> Result<(), String>) {
        if let Err(what) = self.history(rule) {
            self.cluster.watch().report(Violation::safety(format!("{what}{}", self.beliefs())));
        }
    }

    pub(super) fn look<T>(&self, id: i32, see: impl FnOnce(&Replica) -> T) -> T {
        see(&self.replicas[&id].0.lock())
    }

    /// Takes a step of replica `id`.
    pub(super) fn step<T>(&self, id: i32, step: impl FnOnce(&mut Replica) -> T) -> T {
        let (replica, changed) = &self.replicas[&id];
        let mut replica = replica.lock();
        let (before, output, after) = (outline(&replica), step(&mut replica), outline(&replica));
        if before == after {
            return output;
        }
        let (was_sealed, verdict, is_sealed) =
            self.history(|it| (it.is_sealed(), it.observe(&replica), it.is_sealed()));
        let is_new = before.turn != after.turn;
        if is_new || before.is_voter != after.is_voter {
            self.cluster.watch().recorder().note(Some(host(id)), "note", || describe(&replica));
        }
        let has_come = |moment: Moment| match moment {
            Moment::Vote => {
                is_new && replica.leader.is_none() && replica.voted.is_some_and(is_node)
            }
            Moment::Announcement => {
                is_new && replica.leader.is_some_and(is_node) && !BROKERS.contains(&id)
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
    pub(super) fn try_step<T>(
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
    pub(super) async fn until(&self, id: i32, condition: impl Fn(&Replica) -> bool) {
        while !self.look(id, &condition) {
            self.replicas[&id].1.notified().await;
        }
    }

    pub(super) fn ambush(&self, moment: Moment) -> oneshot::Receiver<i32> {
        let (sender, receiver) = oneshot::channel();
        self.ambushes.lock().push((moment, sender));
        receiver
    }

    /// The status of each replica, one per line.
    pub(super) fn beliefs(&self) -> String {
        let line = |id| {
            let state = if self.cluster.world().is_running(&host(id)) { "" } else { " (down)" };
            format!("\n  {}{state}: {}", host(id), self.look(id, describe))
        };
        format!(
            "\n  Kafka {}{}",
            self.setup.release.name,
            self.ids().into_iter().map(line).collect::<String>()
        )
    }
}
