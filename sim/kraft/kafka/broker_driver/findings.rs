//! Faults of one broker in a healthy cluster, which the health must name until they end.

use std::time::Duration;

use serde_json::json;
use yakt_cluster::env::rt;
use yakt_controller::kafka::protocol::records::RegisterBrokerRecord;
use yakt_sim_engine::load::client::Client;
use yakt_sim_engine::record::request::Request;
use yakt_sim_engine::record::{Violation, hosts};
use yakt_sim_engine::world::env::SimEnv;

use super::super::configs::RETENTION;
use super::super::plan::Fault;
use super::{BrokerDriver, name};
use crate::jobs::{self, Brokers, steer};

/// The longest pause between two calls of a broker, their patience, and some slack.
const NOTICE_LIMIT: Duration = Duration::from_secs(35);

/// A finding must last for this time, if its cause does.
const LASTING: Duration = Duration::from_secs(2);

const BROKER: i32 = 3;

/// Two topics that no schedule has.
const TOPIC: u32 = 999;
const JOB_TOPIC: u32 = 998;

impl BrokerDriver {
    /// Returns whether it has disturbed a broker. Three runs in eight do.
    pub(super) async fn check_findings(&self) -> Result<bool, Violation> {
        let (is_possible, is_safe) = self.site.judged(|judge| {
            let model = judge.model();
            (model.keeps_findings() && !model.has_inherited(), model.has_safe_rule())
        });
        let seed = madsim::runtime::Handle::current().seed();
        match seed / 2 % 8 {
            _ if !is_possible || self.site.cluster.has_rotten() => return Ok(false),
            1 => self.check_lag().await?,
            3 if is_safe => {
                self.create_own_topic().await;
                self.begin(BROKER, if seed % 2 == 1 { Fault::Forbid } else { Fault::Refusing });
                self.expect_problem("unreadable_broker").await?;
            }
            5 => self.check_witness().await?,
            _ => return Ok(false),
        }
        self.mend_all();
        Ok(true)
    }

    pub(super) fn check_no_findings(&self) -> Result<(), String> {
        let kinds = ["lagging_broker", "lost_records", "unreadable_broker"];
        let problems = self.site.judged(|judge| judge.model().problems());
        let left = problems.into_iter().find(|it| kinds.contains(it));
        left.map_or(Ok(()), |it| Err(format!("the problem {it} does not end")))
    }

    /// The oracle compares the nodes' health with the model's problems.
    async fn expect_problem(&self, kind: &str) -> Result<(), Violation> {
        let is_named = || {
            let problems = self.site.judged(|judge| judge.model().problems());
            problems.contains(&kind).then_some(()).ok_or(format!("the health lacks {kind}"))
        };
        self.site.cluster.wait_for(NOTICE_LIMIT, is_named).await?;
        rt::sleep::<SimEnv>(LASTING).await;
        jobs::ask(self, Request::get("/describe_health")).await;
        is_named()
            .map_err(|lack| Violation::safety(format!("findings: the fault lasts, but {lack}")))
    }

    async fn create_own_topic(&self) {
        let configs = [(RETENTION.to_owned(), "-1".to_owned())].into();
        self.create(name(TOPIC), vec![vec![1, BROKER], vec![BROKER, 2]], configs).await;
    }

    /// The oracle also judges `can-stop` and a placement during the lag. Then another broker stops.
    async fn check_lag(&self) -> Result<(), Violation> {
        self.begin(BROKER, Fault::Blind);
        // Its last fetch must end first.
        rt::sleep::<SimEnv>(LASTING).await;
        self.create_own_topic().await;
        self.expect_problem("lagging_broker").await?;
        self.send(Request::get("/can_stop_brokers?brokers=1")).await;
        let topic = json!({ "name": "beside-a-lag", "partitions": 4, "replicationFactor": 2 });
        self.send(Request::post("/create_topic", topic)).await;
        let epoch = || {
            let running = |it: &&RegisterBrokerRecord| !it.is_fenced;
            self.site.look(|image| Some(image.brokers.get(&1).filter(running)?.broker_epoch))
        };
        let before = epoch();
        self.begin(1, Fault::Stop);
        let has_stopped = || {
            let waits = before.is_some() && epoch() == before;
            if waits { Err("a shutdown waits for a broker that lags".to_owned()) } else { Ok(()) }
        };
        self.site.cluster.wait_for(NOTICE_LIMIT, has_stopped).await
    }

    /// A broker is ahead of the log for a while. It stays refused after the offsets have caught up.
    async fn check_witness(&self) -> Result<(), Violation> {
        let (site, cluster) = (&self.site, &self.site.cluster);
        self.create_own_topic().await;
        let job = self.pause_new_job().await;
        for is_ahead in [true, false] {
            {
                let mut disk = site.disk(BROKER).lock();
                (disk.is_outdated, disk.quirks.is_ahead) = (true, is_ahead);
            }
            self.expect_problem("lost_records").await?;
        }
        // The node refuses these without a command, so the oracle must not see them.
        let addr = hosts::http(cluster.wait_for_leader().await?);
        let held = [
            Request::post(format!("/delete_topic/{}", name(TOPIC)), json!({})),
            Request::post("/start_job", json!({ "kind": "rebalance" })),
        ];
        for request in held {
            let (addr, path) = (addr.clone(), request.path.clone());
            let answer = self
                .on_host(|env| async move { Client::new(env).send(&addr, &request).await })
                .await;
            if answer.is_ok_and(|it| it.status.is_success()) {
                return Err(Violation::safety(format!(
                    "findings: {path} is not held after a loss"
                )));
            }
        }
        if let Some(id) = job {
            self.check_job_waits(id).await?;
        }
        self.send(Request::post("/dismiss_broker", json!({ "brokerId": BROKER }))).await;
        yakt_base::probe::sometimes!("an operator dismisses a broker with lost records", true);
        cluster.settle_under_load(cluster.size()).await?;
        jobs::wind_up(self).await
    }

    /// Returns the id of a paused job that has moves left. `None` if the cluster refuses it.
    async fn pause_new_job(&self) -> Option<u64> {
        let (topic, configs) = (name(JOB_TOPIC), [(RETENTION.to_owned(), "-1".to_owned())]);
        self.create(topic.clone(), vec![vec![1]; 4], configs.into()).await;
        let body =
            json!({ "kind": "replicate", "topic": topic, "replicationFactor": 2, "maxMoves": 1 });
        let id = jobs::ask(self, Request::post("/start_job", body)).await?["id"].as_u64()?;
        jobs::ask(self, steer(id, "pause")).await.map(|_| id)
    }

    async fn check_job_waits(&self, id: u64) -> Result<(), Violation> {
        let replicas = || {
            let model = self.model();
            let own = |it| model.topic_name(it) == Some(name(JOB_TOPIC));
            let partitions = model.partitions.iter().filter(|it| own(it.topic));
            partitions.map(|it| it.replicas.len()).sum::<usize>()
        };
        let before = replicas();
        jobs::ask(self, steer(id, "resume")).await;
        rt::sleep::<SimEnv>(LASTING).await;
        if replicas() > before {
            return Err(Violation::safety("findings: a job begins a move after a loss"));
        }
        Ok(())
    }
}
