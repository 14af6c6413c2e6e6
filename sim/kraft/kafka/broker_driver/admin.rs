//! The driver's requests. They go straight to the controller, so no broker has checked them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use yakt_cluster::env::rt;
use yakt_controller::kafka::protocol::admin::{
    ElectLeadersRequest, FeatureUpdate, TopicPartitions, UnregisterBrokerRequest,
    UpdateFeaturesRequest,
};
use yakt_controller::kafka::protocol::wire::Field;
use yakt_controller::kafka::protocol::{Request, code, resource};
use yakt_sim_engine::load::client::Client;
use yakt_sim_engine::record::{hosts, request};
use yakt_sim_engine::world::env::SimEnv;

use super::super::kraft::addr;
use super::super::link::Link;
use super::super::release::Release;
use super::super::requests::{self, modern_controller};
use super::super::site::{BROKERS, listener};
use super::super::tools::PUPPETS;
use super::BrokerDriver;

/// Longest time that a step waits for a controller, or for brokers.
const PATIENCE: Duration = Duration::from_secs(3);

/// Pause after a request. Healthy brokers read its records meanwhile.
const PAUSE: Duration = Duration::from_millis(100);

impl BrokerDriver {
    /// Sends `request` to the leader of the quorum in control. `None` if none has answered.
    pub(super) async fn ask<R>(&self, request: R) -> Option<R::Response>
    where
        R: Request<Response: Send> + Send + Sync + 'static,
    {
        let (site, deadline) = (Arc::clone(&self.site), rt::now::<SimEnv>() + PATIENCE);
        let asked = self.on_host(move |env| async move {
            let (mut link, mut answer) = (Link::new(env, Arc::clone(&site)), None);
            while answer.is_none() && rt::now::<SimEnv>() < deadline {
                let own = || listener(site.cluster.leader().unwrap_or(1));
                answer = link
                    .call(&site.active_controllers().pop().map_or_else(own, addr), &request)
                    .await;
                answer.take_if(|it| it.has_error(code::NOT_CONTROLLER));
                rt::sleep::<SimEnv>(PAUSE).await;
            }
            answer
        });
        asked.await
    }

    /// Sends `request` over HTTP. The oracle judges the answer.
    pub(super) async fn send(&self, request: request::Request) {
        let cluster = &self.site.cluster;
        let (addr, exchanges) =
            (hosts::http(cluster.leader().unwrap_or(1)), cluster.exchanges().clone());
        self.on_host(|env| async move {
            drop(Client::new(env).noting(exchanges).send(&addr, &request).await);
        })
        .await;
    }

    /// Waits a while for the `brokers`. They may have a fault that lasts longer.
    async fn await_brokers(&self, brokers: &[i32]) {
        let are_active = || brokers.iter().try_for_each(|id| self.site.is_active(*id, 0));
        drop(self.site.cluster.wait_for(PATIENCE, are_active).await);
    }

    pub(super) async fn create(
        &self,
        name: String,
        replicas: Vec<Vec<i32>>,
        configs: BTreeMap<String, String>,
    ) {
        self.await_brokers(&replicas.concat()).await;
        self.ask(requests::create(name, replicas, configs)).await;
    }

    pub(super) async fn configure(&self, topic: Option<String>, name: String, value: String) {
        let kind = if topic.is_some() { resource::TOPIC } else { resource::BROKER };
        self.ask(requests::configure(kind, &topic.unwrap_or_default(), &name, Some(&value))).await;
    }

    pub(super) async fn elect_unclean(&self, name: String, index: i32) {
        let topics = Some(vec![TopicPartitions { name, partitions: vec![index] }]);
        self.ask(ElectLeadersRequest { election_type: 1, topics, ..Default::default() }).await;
    }

    /// Removes the puppets of the tools. They could hold up a shutdown, or a higher level.
    pub(in super::super) async fn dismiss_puppets(&self) {
        for broker_id in PUPPETS {
            if self.site.look(|image| image.brokers.get(&broker_id).map(drop)).is_some() {
                self.ask(UnregisterBrokerRequest { broker_id }).await;
            }
        }
    }

    /// Gives one broker after the other the newest release.
    pub(super) async fn upgrade_brokers(&self) {
        for id in 1..=BROKERS {
            let old = std::mem::replace(&mut self.site.disk(id).lock().release, Release::NEWEST);
            if old != Release::NEWEST {
                self.site.disk(id).lock().process.wants_to_stop = true;
                rt::sleep::<SimEnv>(PATIENCE / 2).await;
                self.await_brokers(&[id]).await;
            }
        }
    }

    pub(super) async fn drop_eligible(&self) {
        const SAFE_DOWNGRADE: i8 = 2;
        let name = "eligible.leader.replicas.version".to_owned();
        let update =
            FeatureUpdate { name, level: 0, upgrade_type: SAFE_DOWNGRADE, ..Default::default() };
        self.ask(UpdateFeaturesRequest { updates: vec![update], ..Default::default() }).await;
    }

    pub(super) async fn raise_levels(&self) -> Result<(), String> {
        self.upgrade_brokers().await;
        for id in
            self.site.look(|image| Some(image.controllers.clone())).unwrap_or_default().into_keys()
        {
            self.ask(modern_controller(id)).await;
        }
        let levels = Release::NEWEST.features().into_iter();
        let updates =
            levels.map(|it| FeatureUpdate { name: it.name, level: it.max, ..Default::default() });
        match self
            .ask(UpdateFeaturesRequest { updates: updates.collect(), ..Default::default() })
            .await
        {
            Some(answer) if answer.error == code::NONE => Ok(()),
            answer => Err(format!("the levels of the newest release get {answer:?}")),
        }
    }
}
