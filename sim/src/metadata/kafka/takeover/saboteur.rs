//! Takes the steps of a [plan](super::plan), and keeps Kafka's other replicas running.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use yakt::env::rt;
use yakt::sync::Mutex;

use super::super::kraft::{BROKERS, Replica, Role, host};
use super::estate::{Estate, pause};
use super::operator::Operator;
use super::plan::{Action, Fault, Victims};
use super::process;
use super::writer::Writer;
use crate::cluster::restore::Dependents;
use crate::cluster::service::Pinned;
use crate::record::{Violation, hosts};
use crate::world::disk::CrashMode;
use crate::world::env::SimEnv;
use crate::world::runtime::spawn;

/// Longest wait for a moment.
const AMBUSH_LIMIT: Duration = Duration::from_secs(4);

/// Pause between two looks for replicas that need a start, in milliseconds.
const SUPERVISOR_INTERVAL: u64 = 200;

/// The number of records that a broker loses with its power.
const UNSYNCED: i64 = 5;

/// Clones share their faults.
#[derive(Clone)]
pub(super) struct Saboteur {
    pub(super) estate: Arc<Estate>,
    damage: Arc<Mutex<Damage>>,
}

#[derive(Default)]
struct Damage {
    faults: Vec<(i32, Fault)>,
    buried: Option<i32>,
    witness: Option<i32>,
    /// The number of commands so far. Each runs on its own host.
    commands: u32,
}

impl Saboteur {
    pub(super) fn new(estate: Arc<Estate>) -> Self {
        Self { estate, damage: Arc::default() }
    }

    pub(super) async fn supervise(self) {
        loop {
            for id in self.estate.ids() {
                let damage = self.damage.lock();
                let is_down = [Fault::Kill, Fault::LosePower]
                    .iter()
                    .any(|it| damage.faults.contains(&(id, *it)));
                if !is_down && damage.buried != Some(id) {
                    process::start(&self.estate, id);
                }
            }
            pause(SUPERVISOR_INTERVAL).await;
        }
    }

    fn resolve(&self, victims: Victims) -> Vec<i32> {
        let (all, controllers) = (self.estate.ids(), self.estate.setup.controllers.clone());
        let witness = self.damage.lock().witness.unwrap_or(controllers.start);
        match victims {
            Victims::Replica(number) => vec![all[number % all.len()]],
            Victims::Leader => controllers
                .filter(|id| self.estate.look(*id, |it| it.role == Role::Leader))
                .collect(),
            Victims::Witness => vec![witness],
            Victims::Others => controllers.filter(|id| *id != witness).collect(),
            Victims::Controllers => controllers.collect(),
        }
    }

    async fn act(&self, action: Action) {
        let (estate, world) = (Arc::clone(&self.estate), self.estate.cluster.world());
        let running =
            |victims| self.resolve(victims).into_iter().filter(|id| world.is_running(&host(*id)));
        match action {
            Action::UseKeys => estate.history(|it| it.keys.are_used = true),
            Action::Switch | Action::SwitchTo(_) | Action::Freeze => {
                let command = world.start(&self.next_host(), |env| async move {
                    Operator::new(env, estate).command(&action).await;
                });
                command.await.expect("no fault ends an operator");
            }
            Action::Rush { via, gap } => {
                let rush = world
                    .start(&self.next_host(), move |env| Writer::new(&env, estate).rush(via, gap));
                rush.await.expect("no fault ends this writer");
            }
            Action::Await(moment) => {
                if let Some(Ok(id)) =
                    rt::timeout::<SimEnv, _>(AMBUSH_LIMIT, estate.ambush(moment)).await
                {
                    self.damage.lock().witness = Some(id);
                }
            }
            Action::Break { victims, fault, millis } => {
                for id in self.resolve(victims) {
                    self.begin(id, fault);
                    let this = self.clone();
                    drop(spawn(async move {
                        pause(millis).await;
                        this.mend(id, fault);
                    }));
                }
            }
            Action::Bury(victims) => {
                if let Some(id) = running(victims).next().filter(|id| self.can_spare(*id)) {
                    self.damage.lock().buried = Some(id);
                    world.crash(&host(id), CrashMode::LoseUnsynced);
                }
            }
            Action::Compact(victims) => running(victims).for_each(|id| {
                estate.step(id, |it| it.log.compact(it.high_watermark.unwrap_or(0)));
            }),
            Action::Burst(count) => {
                running(Victims::Leader).for_each(|id| estate.step(id, |it| it.burst(count)));
            }
            Action::Guard => estate.history(|it| it.is_calm = true),
            Action::Transact => {
                running(Victims::Leader).for_each(|id| estate.step(id, Replica::begin_transaction));
            }
        }
    }

    fn next_host(&self) -> String {
        let mut damage = self.damage.lock();
        damage.commands += 1;
        format!("admin{}", damage.commands)
    }

    fn can_spare(&self, id: i32) -> bool {
        let spares = |voters: &[i32]| voters.len() > 2 || !voters.contains(&id);
        self.estate.history(|it| {
            // The voters of a handback are committed before any controller has their record.
            let committed: Vec<_> =
                it.latest().voters.iter().flat_map(|all| &**all).map(|voter| voter.id).collect();
            spares(it.voters()) && spares(&committed)
        })
    }

    /// The links that `fault` of replica `id` affects.
    fn links(&self, id: i32, fault: Fault) -> Vec<(String, String)> {
        let nodes = (1..=self.estate.cluster.size()).map(hosts::host);
        let peers = self.estate.ids().into_iter().filter(|it| *it != id).map(host);
        let both = |other: String| [(other.clone(), host(id)), (host(id), other)];
        match fault {
            Fault::Kill | Fault::LosePower | Fault::Pause => Vec::new(),
            Fault::Cut => nodes.flat_map(both).collect(),
            Fault::Deaf => nodes.map(|node| (node, host(id))).collect(),
            Fault::Refused => nodes.map(|node| (host(id), node)).collect(),
            Fault::Isolate => peers.flat_map(both).collect(),
            Fault::Slow => nodes.chain(peers).flat_map(both).collect(),
        }
    }

    pub(super) fn begin(&self, id: i32, fault: Fault) {
        let world = self.estate.cluster.world();
        self.damage.lock().faults.push((id, fault));
        match fault {
            Fault::Kill => world.kill(&host(id)),
            Fault::LosePower => _ = world.crash(&host(id), CrashMode::LoseUnsynced),
            Fault::Pause => world.pause(&host(id)),
            _ => {}
        }
        if fault == Fault::LosePower && BROKERS.contains(&id) {
            self.estate.step(id, |it| {
                it.high_watermark = None;
                it.log.truncate(it.log.position().end - UNSYNCED);
            });
        }
        for (from, to) in self.links(id, fault) {
            match fault {
                Fault::Slow => world.net().set_latency(
                    &from,
                    &to,
                    Duration::from_millis(50)..Duration::from_millis(600),
                ),
                Fault::Refused => {
                    world.net().refuse(&from, &to);
                    world.net().reset_connections(&from, &to);
                }
                _ => world.net().block(&from, &to),
            }
        }
    }

    fn mend(&self, id: i32, fault: Fault) {
        let world = self.estate.cluster.world();
        if self.damage.lock().faults.extract_if(.., |it| *it == (id, fault)).next().is_none() {
            return;
        }
        if fault == Fault::Pause {
            world.resume(&host(id));
        }
        for (from, to) in self.links(id, fault) {
            match fault {
                Fault::Slow => world.net().reset_latency(&from, &to),
                Fault::Refused => world.net().admit(&from, &to),
                _ => world.net().unblock(&from, &to),
            }
        }
    }

    /// Ends all faults. Returns the controller that stays down.
    pub(super) fn mend_all(&self) -> Option<i32> {
        let faults = self.damage.lock().faults.clone();
        for (id, fault) in faults {
            self.mend(id, fault);
        }
        let buried = &mut self.damage.lock().buried;
        buried.take_if(|id| !self.can_spare(*id));
        *buried
    }
}

/// The plans have no restore.
impl Dependents for Saboteur {
    fn take_step(&self, step: Value) -> Pinned<'_, ()> {
        Box::pin(self.act(serde_json::from_value(step).expect("the schedule is for a takeover")))
    }

    fn lose_nodes(&self) {
        panic!("the scenario takeover cannot judge a restore");
    }

    fn restored(&self, _index: u64) {}

    fn bring_back(&self) -> Pinned<'_, Result<(), Violation>> {
        Box::pin(async { Ok(()) })
    }
}
