//! The checks after the faults. One of Kafka's voters may stay down.
//!
//! 1. A switch that has begun completes or falls back, without the operator.
//! 2. The leading side takes a change. The brokers are active, and they and the nodes show it.
//! 3. A handback and a takeover succeed, and fence no broker. Check 2 holds after each.
//! 4. The shadow between them refuses a change, and sends only reads.
//! 5. In some runs, a firewall keeps a broker from the nodes. They refuse to take it for stopped, and
//!    hand back. It is not fenced.
//! 6. In some runs, a node with a wrong address is named, and gets the lead. No broker is fenced.
//! 7. Every running signpost is proven, and the health names no lack of contact.
//! 8. In some runs, a handback is refused while it would be unsafe: a signpost has the log of another
//!    quorum, or a voter without the seal runs behind a firewall.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use yakt_metadata::Uuid;
use yakt_sim_engine::check::nanos;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::request::Request;
use yakt_sim_engine::world::env::SimEnv;

use super::super::disk::below;
use super::super::kraft::{Replica, Role, directory, now};
use super::super::plan::Fault;
use super::super::site::{BROKERS, pause};
use super::super::tools::PUPPETS;
use super::driver::SwitchDriver;
use super::operator::{ATTEMPT_INTERVAL, Operator};
use super::writer::Writer;
use crate::jobs;

/// Longest time for one check, in milliseconds. A takeover may stand for 30 s.
const LIMIT: i64 = 60_000;

/// The time for which the shadow's requests are watched, in milliseconds.
const WATCH_MILLIS: u64 = 1_500;

/// Repeats `$attempt` until it succeeds.
macro_rules! eventually {
    ($end:ident, $promise:literal, $attempt:expr) => {{
        let deadline = now() + LIMIT;
        loop {
            match $attempt {
                Ok(found) => break found,
                Err(lack) => $end.go_on(deadline, $promise, &lack).await?,
            }
        }
    }};
}

pub(in super::super) async fn check(driver: &Arc<SwitchDriver>) -> Result<(), Violation> {
    let (cluster, own) = (&driver.broker_driver.site.cluster, Arc::clone(driver));
    let checked = driver.broker_driver.on_host(|env| End::new(env, own).check()).await;
    // Nodes that have lost acknowledged entries owe Kafka nothing.
    if cluster.is_unrecoverable() { Ok(()) } else { checked }
}

/// The brokers with a process for which the nodes have handed back. A puppet never arrives.
fn awaited_brokers(status: &Value) -> Vec<i32> {
    let setback = status["setback"].as_str().and_then(|it| it.split_once("did not arrive"));
    let words = setback.into_iter().flat_map(|(names, _)| names.split([' ', ',']));
    words.filter_map(|it| it.parse().ok()).filter(|id| !PUPPETS.contains(id)).collect()
}

struct End {
    driver: Arc<SwitchDriver>,
    operator: Operator,
    writer: Writer,
    /// Whether a check has a fault of its own.
    keeps_faults: bool,
}

impl End {
    fn new(env: SimEnv, driver: Arc<SwitchDriver>) -> Self {
        let site = Arc::clone(&driver.broker_driver.site);
        Self {
            writer: Writer::new(&env, &site),
            operator: Operator::new(env, site),
            driver,
            keeps_faults: false,
        }
    }

    async fn go_on(&mut self, deadline: i64, promise: &str, lack: &str) -> Result<(), Violation> {
        let site = &self.driver.broker_driver.site;
        site.cluster.watch().violation().map_or(Ok(()), Err)?;
        if now() > deadline {
            return Err(Violation::liveness(format!(
                "{promise}: {lack}{}{}",
                site.beliefs(),
                site.cluster.beliefs()
            )));
        }
        // A handback under way may need the buried controller.
        if !self.keeps_faults && self.driver.mend_all().is_some() {
            // Without it, no majority may cover a further seal. The next attempt repeats a failure.
            drop(self.operator.restart_unproven(&self.driver.broker_driver).await);
        }
        pause(ATTEMPT_INTERVAL).await;
        Ok(())
    }

    async fn check(mut self) -> Result<(), Violation> {
        let site = Arc::clone(&self.driver.broker_driver.site);
        self.driver.mend_all();
        let mut phase = eventually!(self, "a switch ends", self.operator.outcome().await);
        if phase == "frozen" || self.operator.must_take_over_again() {
            self.switch(phase, "leading").await?;
            phase = "leading";
        }
        let broker_driver = Arc::clone(&self.driver.broker_driver);
        if phase == "leading" {
            jobs::wind_up(broker_driver.as_ref()).await?;
        }
        eventually!(self, "brokers return", broker_driver.check_brokers());
        self.check_service().await?;
        let buried = self.driver.mend_all();
        if site.setup.has_ambushes {
            yakt_base::probe::sometimes!("a controller of Kafka stays down", buried.is_some());
        }
        // Each request to a host without power costs a replica 2 s, so sessions can expire.
        site.history(|it| it.is_calm = buried.is_none());
        if phase == "leading" {
            self.switch(phase, "shadow").await?;
            self.check_service().await?;
            site.history(|it| it.switching_until = Duration::from_nanos(nanos()));
            pause(WATCH_MILLIS).await;
        }
        let change = site.cluster.service().write("shadowed");
        eventually!(
            self,
            "a shadow refuses changes",
            match self.operator.send(&change).await {
                Err(refusal) if refusal.contains("not_in_control") => Ok(()),
                other => Err(format!("{other:?}")),
            }
        );
        let trial = buried.is_none().then(|| below(6));
        if trial == Some(0) {
            self.check_firewall().await?;
        }
        self.switch("shadow", "leading").await?;
        self.check_service().await?;
        if trial == Some(1) && site.cluster.size() > 1 {
            self.check_wrong_address().await?;
        }
        if buried.is_none() {
            eventually!(self, "the signposts are proven", self.check_signposts().await);
        }
        site.history(|it| it.is_calm = false);
        // The other voters must be a majority.
        match (trial, &site.history(|it| it.committed_voters())[..]) {
            (Some(2), voters @ [_, _, _, ..]) => self.check_formatted_voter(voters).await,
            (Some(3), voters @ [_, _, _, ..]) => self.check_hidden_voter(voters).await,
            _ => Ok(()),
        }
    }

    /// Asks for a handback to `voters` until its refusal contains `reason`, or `is_unsafe` ends.
    async fn refuse_handback(
        &mut self,
        voters: &[i32],
        reason: &str,
        is_unsafe: impl Fn() -> bool,
    ) -> Result<(), Violation> {
        eventually!(
            self,
            "a handback names its obstacle",
            match self.operator.leave("leading", voters).await {
                Ok(()) if is_unsafe() => {
                    return Err(Violation::safety(format!("handback: it ignores {reason:?}")));
                }
                Err(refusal) if is_unsafe() && !refusal.contains(reason) => Err(refusal),
                _ => Ok(()),
            }
        );
        Ok(())
    }

    async fn check_formatted_voter(&mut self, voters: &[i32]) -> Result<(), Violation> {
        let (site, id) = (Arc::clone(&self.driver.broker_driver.site), voters[0]);
        let new = [directory(id), Uuid::max()][below(2)];
        site.kill(id);
        site.step(id, |it| it.format_standalone(new));
        eventually!(self, "a formatted signpost is named", self.count_foreign(1).await);
        let is_foreign = || site.replica(id, |it| it.is_foreign);
        self.refuse_handback(voters, "never had", is_foreign).await?;
        site.kill(id);
        site.step(id, Replica::empty_folder);
        eventually!(self, "an emptied signpost is accepted", self.count_foreign(0).await);
        self.round_trip().await
    }

    async fn count_foreign(&mut self, count: usize) -> Result<(), String> {
        let named = self.operator.problems("foreign_log").await?;
        if named.len() == count { Ok(()) } else { Err(format!("the health has {named:?}")) }
    }

    async fn check_hidden_voter(&mut self, voters: &[i32]) -> Result<(), Violation> {
        let site = Arc::clone(&self.driver.broker_driver.site);
        self.switch("leading", "shadow").await?;
        self.check_service().await?;
        let mut others = voters.to_vec();
        others.sort_by_key(|id| site.replica(*id, |it| it.role == Role::Leader));
        let id = others.remove(0);
        self.keeps_faults = true;
        self.driver.broker_driver.begin(id, Fault::Refused);
        self.driver.broker_driver.begin(id, Fault::Refusing);
        eventually!(self, "a switch begins", self.operator.leave("shadow", &[]).await);
        if eventually!(self, "a switch ends", self.operator.outcome().await) == "leading" {
            let may_stand = || !site.history(|it| it.has_seal(id));
            self.refuse_handback(&others, &format!("--stopped {id}"), may_stand).await?;
        }
        self.keeps_faults = false;
        self.driver.mend_all();
        if eventually!(self, "a switch ends", self.operator.outcome().await) == "shadow" {
            self.switch("shadow", "leading").await?;
        }
        self.check_service().await
    }

    async fn round_trip(&mut self) -> Result<(), Violation> {
        for (from, to) in [("leading", "shadow"), ("shadow", "leading")] {
            self.switch(from, to).await?;
            self.check_service().await?;
        }
        Ok(())
    }

    async fn check_firewall(&mut self) -> Result<(), Violation> {
        self.keeps_faults = true;
        self.driver.broker_driver.begin(2, Fault::Refused);
        eventually!(self, "a switch begins", self.operator.leave("shadow", &[]).await);
        eventually!(
            self,
            "the nodes hand back for a broker behind a firewall",
            match self.operator.status().await {
                Ok(("shadow", status)) if awaited_brokers(&status) == [2] => Ok(()),
                // The operator takes it for dead. The judge of the sessions sees a fencing.
                Ok(("leading", _)) => Err(format!("{:?}", self.operator.confirm(&[2]).await)),
                other => Err(format!("{other:?}")),
            }
        );
        self.check_service().await?;
        self.keeps_faults = false;
        Ok(())
    }

    async fn check_wrong_address(&mut self) -> Result<(), Violation> {
        let site = Arc::clone(&self.driver.broker_driver.site);
        let node = site.cluster.wait_for_leader().await? % site.cluster.size() + 1;
        self.keeps_faults = true;
        site.misroute(node);
        eventually!(
            self,
            "a wrong address is named",
            match self.operator.problems("wrong_address").await.as_deref() {
                Ok([one]) if one.starts_with(&format!("node {node}:")) => Ok(()),
                other => Err(format!("{other:?}")),
            }
        );
        let transfer = Request::post("/cluster/leader", json!({ "node": node }));
        eventually!(self, "the lead moves", self.operator.send(&transfer).await);
        self.check_service().await?;
        self.keeps_faults = false;
        site.route(|_| true);
        Ok(())
    }

    async fn check_signposts(&mut self) -> Result<(), String> {
        let (_, status) = self.operator.status().await?;
        let site = &self.driver.broker_driver.site;
        for id in site.history(|it| it.committed_voters()) {
            let mut all = status["controllers"].as_array().into_iter().flatten();
            if !(site.history(|it| it.has_seal(id))
                && all.any(|it| it["id"] == id && it["sealed"] == true))
            {
                return Err(format!("controller {id} is not sealed in {status}"));
            }
        }
        for kind in
            ["foreign_log", "idle_signpost", "silent_signpost", "unproven_seal", "wrong_address"]
        {
            self.operator.problems(kind).await?.pop().map_or(Ok(()), Err)?;
        }
        Ok(())
    }

    async fn switch(&mut self, from: &str, to: &str) -> Result<(), Violation> {
        let (mut voters, buried) = (
            self.driver.broker_driver.site.history(|it| it.voters().to_vec()),
            self.driver.mend_all(),
        );
        voters.retain(|id| Some(*id) != buried);
        eventually!(self, "a switch begins", self.operator.leave(from, &voters).await);
        let is_reached =
            |phase| if phase == to { Ok(()) } else { Err(format!("the phase is {phase}")) };
        eventually!(
            self,
            "a switch without faults succeeds",
            self.operator.outcome().await.and_then(is_reached)
        );
        Ok(())
    }

    async fn check_service(&mut self) -> Result<(), Violation> {
        let name = eventually!(self, "a quorum takes changes", self.writer.create(1).await);
        let since = now();
        eventually!(
            self,
            "brokers follow",
            (1..=BROKERS).try_for_each(|id| self.check_broker(id, &name, since))
        );
        let read = Request::get(format!("/get_topic_by_name/{name}"));
        eventually!(self, "the nodes follow", self.operator.send(&read).await);
        Ok(())
    }

    fn check_broker(&self, id: i32, topic: &str, since: i64) -> Result<(), String> {
        let site = &self.driver.broker_driver.site;
        let disk = site.disk(id).lock();
        disk.image.topic_id(topic).ok_or_else(|| format!("broker {id} lacks the last topic"))?;
        let is_active = disk.process.unfenced > Some(since);
        if is_active { Ok(()) } else { Err(format!("broker {id} has no session")) }
    }
}
