//! The operator, who uses only the HTTP routes.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use yakt_sim_engine::load::client::Client;
use yakt_sim_engine::record::exchanges::Effect;
use yakt_sim_engine::record::hosts::http;
use yakt_sim_engine::record::request::Request;
use yakt_sim_engine::world::env::SimEnv;

use super::super::broker_driver::BrokerDriver;
use super::super::disk::below;
use super::super::kraft::{directory, endpoint, host, now};
use super::super::plan::Fault;
use super::super::site::{BROKERS, Site, pause};
use super::export;
use super::plan::Action;

/// The time for which the operator repeats a refused command, in milliseconds.
const PATIENCE: i64 = 3_000;

/// Pause between two attempts, in milliseconds.
pub(super) const ATTEMPT_INTERVAL: u64 = 400;

pub(super) struct Operator {
    client: Client,
    site: Arc<Site>,
    /// The reason for a fallback in the last status.
    setback: String,
}

impl Operator {
    pub(super) fn new(env: SimEnv, site: Arc<Site>) -> Self {
        let client = Client::new(env).noting_changes(site.cluster.exchanges().clone());
        Self { client, site, setback: String::new() }
    }

    /// Whether the last status has named the case for which the manual advises another takeover.
    pub(super) fn must_take_over_again(&self) -> bool {
        self.setback.contains("may have committed the seal")
    }

    /// Sends `request` to any running node, and returns the body of a success.
    pub(super) async fn send(&mut self, request: &Request) -> Result<Value, String> {
        let request = &self.site.history(|it| it.keys.keyed(request.clone()));
        let running = self.site.cluster.running();
        let node = running.get(below(running.len().max(1))).ok_or("no node runs")?;
        let is_thaw = request.path == "/thaw_kafka";
        if is_thaw && self.is_exported() {
            return Err("controllers run on the export".to_owned());
        }
        self.site.history(|it| it.open_thaws += u32::from(is_thaw));
        let answer = self.client.send(&http(*node), request).await;
        let is_over = answer.as_ref().is_ok_and(|it| Effect::of(it) != Effect::Unknown);
        self.site.history(|it| it.open_thaws -= u32::from(is_thaw && is_over));
        match answer {
            Ok(answer) if answer.status.is_success() => Ok(answer.body),
            Ok(answer) => Err(format!("{} gets {}", request.path, answer.body)),
            Err(lost) => Err(format!("{} gets no answer: {lost:?}", request.path)),
        }
    }

    /// Whether controllers have started on an export of the nodes' present records.
    fn is_exported(&self) -> bool {
        self.site.with_judges(|it| it.history.exported == Some(it.answers.offsets().1))
    }

    /// The phase, unless a switch is under way.
    pub(super) async fn phase(&mut self) -> Result<&'static str, String> {
        Ok(self.status().await?.0)
    }

    pub(super) async fn status(&mut self) -> Result<(&'static str, Value), String> {
        let status = &self.send(&Request::get("/describe_kafka")).await?["migration"];
        status["setback"].as_str().unwrap_or_default().clone_into(&mut self.setback);
        if self.site.setup.has_ambushes {
            yakt_base::probe::sometimes!("a takeover falls back", status["setback"].is_string());
        }
        ["shadow", "leading", "frozen"]
            .into_iter()
            .find(|it| status["phase"] == *it && !(*it == "frozen" && self.is_exported()))
            .map(|phase| (phase, status.clone()))
            .ok_or_else(|| format!("the status is {status}"))
    }

    /// Begins the step out of `phase`. Without `controllers`, the cluster chooses them.
    pub(super) async fn leave(&mut self, phase: &str, controllers: &[i32]) -> Result<(), String> {
        self.site.history(|it| it.switching_until = Duration::MAX);
        let request = match phase {
            "shadow" => Request::post("/take_over_kafka", json!({})),
            "frozen" => Request::post("/thaw_kafka", json!({})),
            _ => {
                self.confirm_stopped().await?;
                Request::post("/hand_back_kafka", json!({ "controllers": controllers }))
            }
        };
        self.send(&request).await.map(drop)
    }

    /// Confirms the end of the voters that are down.
    async fn confirm_stopped(&mut self) -> Result<(), String> {
        let mut ids = self.site.history(|it| it.voters().to_vec());
        ids.retain(|id| !self.site.cluster.world().is_running(&host(*id)));
        if ids.is_empty() {
            return Ok(());
        }
        self.confirm(&ids).await
    }

    pub(super) async fn confirm(&mut self, ids: &[i32]) -> Result<(), String> {
        self.send(&Request::post("/confirm_stopped", json!({ "ids": ids }))).await.map(drop)
    }

    /// The messages of the problems of this `kind`.
    pub(super) async fn problems(&mut self, kind: &str) -> Result<Vec<String>, String> {
        let health = self.send(&Request::get("/describe_health")).await?;
        let all =
            health["problems"].as_array().into_iter().flatten().filter(|it| it["kind"] == kind);
        Ok(all.filter_map(|it| Some(it["message"].as_str()?.to_owned())).collect())
    }

    /// Follows the advice of the health about the voters that are held back.
    pub(super) async fn restart_unproven(
        &mut self,
        broker_driver: &BrokerDriver,
    ) -> Result<(), String> {
        let advice = self.problems("unproven_seal").await?.concat();
        let mut named: Vec<_> = self.site.setup.controllers.clone().collect();
        named.retain(|id| advice.contains(&format!("--stopped {id}`")));
        for id in &named {
            broker_driver.begin(*id, Fault::Kill);
        }
        let confirmed = self.confirm_stopped().await;
        for id in named {
            broker_driver.mend(id, Some(Fault::Kill));
        }
        confirmed
    }

    /// Like [`phase`](Self::phase). A takeover is under way until all brokers have arrived.
    pub(super) async fn outcome(&mut self) -> Result<&'static str, String> {
        let (phase, status) = self.status().await?;
        // The tools register further brokers, which end with the faults.
        let absent = status["absentBrokers"].as_array().into_iter().flatten();
        let absent = absent.filter_map(|id| id.as_i64()?.try_into().ok());
        let ended: Vec<i32> = absent.filter(|id| *id > BROKERS).collect();
        if !ended.is_empty() {
            self.confirm(&ended).await?;
        }
        if status["absentBrokers"] == json!([]) {
            Ok(phase)
        } else {
            Err(format!("the status is {status}"))
        }
    }

    pub(super) async fn command(mut self, action: Action) {
        let insists = matches!(action, Action::TakeOver | Action::HandBack);
        let deadline = now() + if insists { 5 * PATIENCE } else { PATIENCE };
        while self.attempt(&action).await.is_err() && now() < deadline {
            pause(ATTEMPT_INTERVAL).await;
        }
        self.repeat_steps().await;
    }

    /// Repeats the last steps with their keys, as long as nodes answer.
    async fn repeat_steps(&mut self) -> Option<()> {
        for request in self.site.history(|it| it.keys.retries()) {
            let running = self.site.cluster.running();
            let node = running.get(below(running.len().max(1)))?;
            let answer = self.client.send(&http(*node), &request).await.ok()?;
            let Effect::Decided(answer) = Effect::of(&answer) else { return None };
            if !answer.status.is_success() && self.site.history(|it| it.keys.remembers(&request)) {
                let what =
                    format!("retries: {} was made, and now gets {}", request.path, answer.body);
                self.site.judge(|_| Err(what));
            }
        }
        Some(())
    }

    async fn attempt(&mut self, action: &Action) -> Result<(), String> {
        let controllers = self.site.setup.controllers.clone();
        let running: Vec<_> = controllers
            .clone()
            .filter(|id| self.site.cluster.world().is_running(&host(*id)))
            .collect();
        match (self.phase().await?, action) {
            ("leading", Action::TakeOver) | ("shadow", Action::HandBack) => Ok(()),
            (phase, Action::TakeOver | Action::HandBack) => {
                // An open job is an obstacle.
                let jobs = self.site.judged(|it| it.model().jobs.all.clone());
                for (id, _) in jobs.iter().filter(|(_, job)| job.is_open()) {
                    self.send(&Request::post(
                        "/alter_job",
                        json!({ "id": id, "action": "cancel" }),
                    ))
                    .await?;
                }
                self.leave(phase, &running).await.and(Err("the switch has only begun".to_owned()))
            }
            ("leading", Action::Freeze | Action::Export) => {
                let voter = |id| json!({ "id": id, "directory": directory(id), "host": endpoint(id).host, "port": endpoint(id).port });
                let body = json!({ "controllers": controllers.map(voter).collect::<Vec<_>>() });
                let frozen = self.send(&Request::post("/freeze_kafka", body)).await;
                yakt_base::probe::sometimes!("the operator freezes the cluster", frozen.is_ok());
                if *action == Action::Export {
                    export::start_controllers(&self.site);
                }
                frozen.map(drop)
            }
            (phase, Action::SwitchTo(count)) => {
                self.leave(phase, &controllers.take(*count).collect::<Vec<_>>()).await
            }
            ("leading", _) if running.len() < controllers.len() => {
                self.leave("leading", &running).await
            }
            (phase, Action::Freeze | Action::Export) => self.leave(phase, &[]).await,
            (phase, _) => {
                let begun = self.leave(phase, &[]).await;
                yakt_base::probe::sometimes!(
                    "a takeover begins among faults",
                    begun.is_ok() && phase == "shadow"
                );
                yakt_base::probe::sometimes!(
                    "a handback begins among faults",
                    begun.is_ok() && phase == "leading"
                );
                begun
            }
        }
    }
}
