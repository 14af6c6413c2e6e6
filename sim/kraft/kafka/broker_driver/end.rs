//! The checks at the end of a run. No client is active, and the nodes have recovered.
//!
//! 1. Every broker is registered, unfenced and up to date.
//! 2. After an upgrade, the cluster rises to the levels of the newest release.
//! 3. Every partition with messages gets all replicas in sync, and acknowledges another message.
//! 4. Every replica has all messages that must survive.
//! 5. In some runs, a [broker has a fault](super::findings) that the health must name.
//! 6. In some runs, [plans and a repair](super::plans) must fit the brokers' disks. In others, the
//!    leader loses its followers for two sessions.
//! 7. Without brokers, the log gets a no-op. One run in four waits for it.

use std::time::Duration;

use yakt_cluster::env::rt;
use yakt_controller::kafka::protocol::records::PartitionRecord;
use yakt_controller::kafka::protocol::resource;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::request::Request;
use yakt_sim_engine::world::env::SimEnv;
use yakt_sim_model::Model;

use super::super::image::{DATA, key};
use super::super::requests;
use super::super::site::BROKERS;
use super::{BrokerDriver, RETURN_LIMIT};
use crate::jobs;

impl BrokerDriver {
    pub(in super::super) async fn check_end(&self) -> Result<(), Violation> {
        let upgrades = self.site.participants.has_upgrader;
        self.mend_all();
        // Its own end has jobs and full disks already.
        let heals = self.site.participants.has_healer;
        if heals {
            self.check_healing().await?;
        } else {
            jobs::finish(self).await?;
        }
        self.await_recovery(upgrades).await?;
        let cluster = &self.site.cluster;
        if !cluster.is_unrecoverable() && !heals && self.check_findings().await? {
            self.await_recovery(false).await?;
            jobs::ask(self, Request::get("/describe_health")).await;
        }
        self.reserve(true);
        if !cluster.is_unrecoverable() && !heals {
            self.check_plans().await?;
        }
        self.site.ids().into_iter().for_each(|id| self.site.kill(id));
        if !cluster.is_unrecoverable() && cluster.world().draw().is_multiple_of(4) {
            cluster.wait_for(RETURN_LIMIT, || self.site.judged(|judge| judge.check_idle())).await?;
        }
        Ok(())
    }

    /// The brokers keep sending heartbeats while the leader has no followers, so none may be fenced.
    pub(super) async fn check_outage(&self) -> Result<(), Violation> {
        let (site, cluster) = (&self.site, &self.site.cluster);
        let session = Duration::from_millis(site.security.session_millis.into());
        // A node with a damaged disk may stop at any time.
        if cluster.has_rotten() || site.has_controllers() {
            return Ok(());
        }
        let leader = cluster.wait_for_leader().await?;
        let followers = (1..=cluster.size()).filter(|id| *id != leader);
        followers.clone().for_each(|id| cluster.kill(id));
        rt::sleep::<SimEnv>(2 * session).await;
        followers.for_each(|id| cluster.start(id));
        let is_fenced =
            |id: &i32| site.look(|image| Some(image.brokers.get(id)?.is_fenced)) == Some(true);
        // The wait ends with an error if no broker is fenced.
        let fenced = || (1..=BROKERS).find(is_fenced).ok_or(String::new());
        match cluster.wait_for(session, fenced).await {
            Ok(id) => Err(Violation::safety(format!(
                "sessions: the live broker {id} is fenced after an outage"
            ))),
            Err(_) => Ok(()),
        }
    }

    async fn await_recovery(&self, upgrades: bool) -> Result<(), Violation> {
        let (cluster, deadline) = (&self.site.cluster, rt::now::<SimEnv>() + RETURN_LIMIT);
        // Nodes that have lost acknowledged entries owe their brokers nothing.
        while !cluster.is_unrecoverable() {
            let recovered = self.recover(upgrades).await;
            cluster.watch().violation().map_or(Ok(()), Err)?;
            let Err(lack) = recovered else { break };
            if rt::now::<SimEnv>() > deadline {
                return Err(Violation::liveness(format!(
                    "kafka: {lack}{}{}",
                    self.site.beliefs(),
                    cluster.beliefs()
                )));
            }
            rt::sleep::<SimEnv>(Duration::from_millis(200)).await;
        }
        Ok(())
    }

    /// Does the next repair. The error is the first thing that is still missing.
    async fn recover(&self, upgrades: bool) -> Result<(), String> {
        let partitions = self.repair_partitions(upgrades).await?;
        let checks = partitions.iter().map(|it| self.check_messages(it));
        futures_util::future::try_join_all(checks).await?;
        self.check_no_findings()
    }

    /// Returns the partitions with messages, if all their replicas are in sync.
    pub(super) async fn repair_partitions(
        &self,
        upgrades: bool,
    ) -> Result<Vec<PartitionRecord>, String> {
        let site = &self.site;
        self.dismiss_puppets().await;
        self.check_brokers()?;
        if upgrades {
            self.raise_levels().await?;
        }
        let partitions = site.look(|image| {
            let named =
                image.partitions.values().map(|it| (image.topics[&it.topic].clone(), it.clone()));
            Some(named.filter(|(name, _)| name.starts_with(DATA)).collect::<Vec<_>>())
        });
        let partitions = partitions.unwrap_or_default();
        // With all brokers back, a partition needs an operator only if its full ISR is gone.
        let is_orphan = |it: &PartitionRecord| {
            it.isr.iter().chain(it.elr.iter().flatten()).next().is_none()
                && !site.judged(|judge| judge.model().is_election_due(key(it)))
        };
        for (name, it) in partitions.iter().filter(|(_, it)| is_orphan(it)) {
            self.elect_unclean(name.clone(), it.index).await;
        }
        // A puppet copies nothing. A repair may choose one, and a move outlives its job in a switch or an import.
        for (name, it) in
            partitions.iter().filter(|it| it.1.replicas.iter().any(|id| *id > BROKERS))
        {
            let is_left = |model: &Model| {
                model.has_inherited()
                    && model.jobs.all.values().all(|job| !job.moves.contains_key(&key(it)))
            };
            if it.replicas.iter().any(|id| *id > BROKERS && !it.adding.contains(id)) {
                // A drill may have ended before it allowed deletions again.
                if site.judged(|judge| judge.model().forbids_deletion()) {
                    self.ask(requests::configure(
                        resource::BROKER,
                        "",
                        "delete.topic.enable",
                        None,
                    ))
                    .await;
                }
                self.ask(requests::delete(name.clone())).await;
            } else if site.judged(|judge| is_left(judge.model())) {
                self.ask(requests::reassign(name.clone(), it.index, None)).await;
            }
        }
        let is_behind = |it: &PartitionRecord| it.leader < 0 || it.isr.len() < it.replicas.len();
        if let Some(it) = partitions.iter().find(|(_, it)| is_behind(it)) {
            return Err(format!("a partition does not recover: {it:?}"));
        }
        Ok(partitions.into_iter().map(|(_, it)| it).collect())
    }

    pub(in super::super) fn check_brokers(&self) -> Result<(), String> {
        let site = &self.site;
        let voters = site.look(|image| Some(image.voters.clone())).ok_or("Kafka mode is off")?;
        let leads = site.judged(|it| !it.model().is_passive());
        if leads && voters.len() as u64 != site.cluster.size() {
            return Err(format!("the controllers are {voters:?}"));
        }
        (1..=BROKERS).try_for_each(|id| {
            if site.disk(id).lock().is_outdated {
                site.kill(id);
                site.lose_metadata(id);
            }
            // Kafka 3.9 tells of a commit only with its next record.
            site.is_active(id, if leads { site.end() } else { 0 })?;
            let process = &mut site.disk(id).lock().process;
            process.wants_to_stop |=
                process.failed.is_some() || process.needs_restart || !process.missed.is_empty();
            if process.wants_to_stop { Err(format!("broker {id} does not stop")) } else { Ok(()) }
        })
    }

    async fn check_messages(&self, partition: &PartitionRecord) -> Result<(), String> {
        let (site, key) = (&self.site, key(partition));
        let now = || site.look(|image| image.partitions.get(&(key.0, partition.index)).cloned());
        if !site.produce(key).await || now().as_ref() != Some(partition) {
            return Err(format!("a partition takes no message: {partition:?}"));
        }
        for id in &partition.replicas {
            let log = site
                .disk(*id)
                .lock()
                .replicas
                .get(&key)
                .map(|it| it.log.clone())
                .unwrap_or_default();
            site.audit(|ledger| {
                ledger
                    .check(key, &log)
                    .map_err(|lack| format!("broker {id} is in sync, but {lack}"))
            });
        }
        Ok(())
    }
}
