//! Takes the steps of a [plan](super::plan).

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use yakt_cluster::env::rt;
use yakt_controller::kafka::protocol::resource;
use yakt_sim_engine::world::env::SimEnv;
use yakt_sim_engine::world::runtime::spawn;

use super::super::broker_driver::BrokerDriver;
use super::super::image::DATA;
use super::super::kraft::{Replica, Role, host};
use super::super::plan::Fault;
use super::super::requests;
use super::super::site::pause;
use super::operator::Operator;
use super::plan::{Action, Victims};
use super::writer::{Writer, numbered};

/// Longest wait for a moment.
const AMBUSH_LIMIT: Duration = Duration::from_secs(4);

pub(in super::super) struct SwitchDriver {
    pub(super) broker_driver: Arc<BrokerDriver>,
    buried: Mutex<Option<i32>>,
    witness: Mutex<Option<i32>>,
    /// How often all faults were ended. The timer of such a fault must not end a later one.
    mendings: Arc<Mutex<u64>>,
}

impl SwitchDriver {
    pub(in super::super) fn new(broker_driver: Arc<BrokerDriver>) -> Self {
        Self {
            broker_driver,
            buried: Mutex::default(),
            witness: Mutex::default(),
            mendings: Arc::default(),
        }
    }

    fn resolve(&self, victims: Victims) -> Vec<i32> {
        let controllers = self.broker_driver.site.setup.controllers.clone();
        let witness = self.witness.lock().unwrap_or(controllers.start);
        match victims {
            Victims::Replica(number) => vec![numbered(&self.broker_driver.site, number)],
            Victims::Leader => controllers
                .filter(|id| self.broker_driver.site.replica(*id, |it| it.role == Role::Leader))
                .collect(),
            Victims::Witness => vec![witness],
            Victims::Others => controllers.filter(|id| *id != witness).collect(),
            Victims::Controllers => controllers.collect(),
        }
    }

    pub(in super::super) async fn act(&self, action: Action) {
        let (site, world) =
            (Arc::clone(&self.broker_driver.site), self.broker_driver.site.cluster.world());
        let running =
            |victims| self.resolve(victims).into_iter().filter(|id| world.is_running(&host(*id)));
        match action {
            Action::UseKeys => site.history(|it| it.keys.are_used = true),
            Action::Switch
            | Action::SwitchTo(_)
            | Action::TakeOver
            | Action::HandBack
            | Action::Freeze
            | Action::Export => {
                self.broker_driver.on_host(|env| Operator::new(env, site).command(action)).await;
            }
            Action::Rush { via, gap } => {
                self.broker_driver
                    .on_host(move |env| Writer::new(&env, &site).rush(via, gap))
                    .await;
            }
            Action::Await(moment) => {
                if let Some(Ok(id)) =
                    rt::timeout::<SimEnv, _>(AMBUSH_LIMIT, site.ambush(moment)).await
                {
                    *self.witness.lock() = Some(id);
                }
            }
            Action::Break { victims, fault, millis } => {
                for id in self.resolve(victims) {
                    self.broker_driver.begin(id, fault);
                    let (broker_driver, mendings) =
                        (Arc::clone(&self.broker_driver), Arc::clone(&self.mendings));
                    let before = *mendings.lock();
                    drop(spawn(async move {
                        pause(millis).await;
                        if *mendings.lock() == before {
                            broker_driver.mend(id, Some(fault));
                        }
                    }));
                }
            }
            Action::Bury(victims) => {
                if let Some(id) = running(victims).next().filter(|id| self.can_spare(*id)) {
                    self.buried
                        .lock()
                        .replace(id)
                        .inspect(|former| self.broker_driver.mend(*former, Some(Fault::Bury)));
                    self.broker_driver.begin(id, Fault::Bury);
                }
            }
            Action::Compact(victims) => running(victims).for_each(|id| {
                site.step(id, |it| it.log.compact(it.high_watermark.unwrap_or(0)));
            }),
            Action::Burst(count) => self.at_leader(|it| it.burst(count)),
            Action::Guard => site.history(|it| it.is_calm = true),
            Action::Transact => self.at_leader(Replica::begin_transaction),
            Action::Type(topic, name, value) => {
                let request = requests::configure(
                    resource::TOPIC,
                    &format!("{DATA}{topic}"),
                    &name,
                    Some(&value),
                );
                self.at_leader(|it| it.configure(&request.resources[0]));
            }
            Action::Toggle(object, user) => self.at_leader(|it| it.toggle(object, &user)),
        }
    }

    fn at_leader(&self, write: impl Fn(&mut Replica)) {
        for id in self.broker_driver.site.active_controllers() {
            self.broker_driver.site.step(id, &write);
        }
    }

    fn can_spare(&self, id: i32) -> bool {
        let spares = |voters: &[i32]| voters.len() > 2 || !voters.contains(&id);
        self.broker_driver.site.history(|it| {
            // The voters of a handback are committed before any controller has their record.
            let committed: Vec<_> =
                it.latest().iter().flat_map(|it| it.voters.keys().copied()).collect();
            spares(it.voters()) && spares(&committed)
        })
    }

    /// Ends all faults. Returns the controller that stays down.
    pub(super) fn mend_all(&self) -> Option<i32> {
        self.broker_driver.mend_all();
        *self.mendings.lock() += 1;
        let buried = &mut *self.buried.lock();
        if let Some(id) = buried.take_if(|id| !self.can_spare(*id)) {
            self.broker_driver.mend(id, Some(Fault::Bury));
        }
        *buried
    }
}
