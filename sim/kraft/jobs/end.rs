//! The checks of jobs after the faults.
//!
//! 1. The operator lifts the cordons, and resumes the paused jobs. Then every job must end.
//! 2. Jobs may fail under faults. So half of the runs start one of each kind in the healthy cluster,
//!    and each must reach its goal. The drain loses a target, and its leader.

use std::time::Duration;

use serde_json::{Value, json};
use yakt_cluster::env::rt;
use yakt_metadata::{JobGoal, Uuid};
use yakt_sim_engine::load::client::Client;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::hosts::http;
use yakt_sim_engine::record::request::{Answer, Request};
use yakt_sim_engine::world::env::SimEnv;
use yakt_sim_model::Model;
use yakt_sim_model::jobs::{Job, Move};

use super::Brokers;
use super::requests::{cordon, set_minimum, steer};
use crate::safety::configure;

/// Longest time until all jobs have ended. They may move one partition at a time, each in 2 s.
const END_LIMIT: Duration = Duration::from_mins(4);

/// Longest time until a job begins a move, or gives up a dead target.
const REACTION_LIMIT: Duration = Duration::from_secs(30);

/// Pause between two looks at the jobs.
const PAUSE: Duration = Duration::from_millis(200);

type Checked = Result<(), Violation>;

/// Does nothing in a run without jobs.
pub(crate) async fn finish(brokers: &dyn Brokers) -> Checked {
    let cluster = brokers.cluster();
    let is_used = |path: &str| ["/start_job", "/cordon_brokers"].contains(&path);
    if !cluster.exchanges().all().iter().any(|it| is_used(it.path())) {
        return Ok(());
    }
    let checked = async {
        wind_up(brokers).await?;
        // A node with a damaged disk may stop at any time.
        if !cluster.has_rotten() && cluster.world().draw().is_multiple_of(2) {
            replicate(brokers).await?;
            drain(brokers).await?;
            rebalance(brokers).await?;
        }
        Ok(())
    };
    // Nodes that have lost acknowledged entries owe their jobs nothing.
    checked.await.or_else(|it| if cluster.is_unrecoverable() { Ok(()) } else { Err(it) })
}

/// Sends `request` to the leader. Returns the body of a successful answer.
pub(crate) async fn ask(brokers: &dyn Brokers, request: Request) -> Option<Value> {
    send(brokers, request).await.filter(|it| it.status.is_success()).map(|it| it.body)
}

async fn send(brokers: &dyn Brokers, request: Request) -> Option<Answer> {
    let cluster = brokers.cluster();
    let (addr, exchanges) = (http(cluster.leader().unwrap_or(1)), cluster.exchanges().clone());
    let asked = cluster.world().start("foreman", move |env| async move {
        Client::new(env).noting(exchanges).send(&addr, &request).await.ok()
    });
    asked.await.ok().flatten()
}

/// Waits until all jobs have ended, and all replicas are in sync.
pub(crate) async fn wind_up(brokers: &dyn Brokers) -> Checked {
    let (cluster, deadline) = (brokers.cluster(), rt::now::<SimEnv>() + END_LIMIT);
    loop {
        let (repaired, model) = (brokers.repair().await, brokers.model());
        let chores = chores(brokers, &model);
        let left = chores.first().map_or(Ok(()), |it| Err(format!("{it:?} has no effect")));
        let Err(lack) = left.and(check_ended(&model)).and(repaired) else { return Ok(()) };
        cluster.watch().violation().map_or(Ok(()), Err)?;
        if rt::now::<SimEnv>() > deadline || cluster.is_unrecoverable() {
            return Err(Violation::liveness(format!("jobs: {lack}{}", cluster.beliefs())));
        }
        for request in chores {
            ask(brokers, request).await;
        }
        rt::sleep::<SimEnv>(PAUSE).await;
    }
}

/// The requests without which a job may wait for ever.
fn chores(brokers: &dyn Brokers, model: &Model) -> Vec<Request> {
    let (rails, mut chores) = (model.guard_rails(), Vec::new());
    if rails["protectedTopics"] != json!([]) || !rails["minReplicationFactor"].is_null() {
        let body = json!({ "minReplicationFactor": 0, "unprotect": rails["protectedTopics"] });
        chores.push(Request::post("/alter_guard_rails", body));
    }
    if model.forbids_deletion() {
        chores.push(configure("BROKER", "", "delete.topic.enable", ("DELETE", "")));
    }
    chores.extend(model.topic_uuids().into_iter().filter_map(|it| free_topic(brokers, model, it)));
    chores.extend(model.jobs.cordons.iter().map(|id| cordon([id], false)));
    for (id, job) in &model.jobs.all {
        if job.state == "paused" || job.moves.values().any(|it| it.is_restored) {
            chores.push(steer(*id, if job.state == "cancelled" { "cancel" } else { "resume" }));
        }
    }
    chores
}

/// Deletes a topic that cannot recover, or lowers a minimum that exceeds the factor of a job.
///
/// Kafka's tools leave partitions on brokers without a process. A topic with messages depends on
/// such a broker only after an unclean election.
fn free_topic(brokers: &dyn Brokers, model: &Model, topic: Uuid) -> Option<Request> {
    let (name, all) = (model.topic_name(topic)?, (1..=brokers.count()).collect::<Vec<_>>());
    let is_gone = |id: &u32| !all.contains(id);
    let mut own = model.partitions.iter().filter(|it| it.topic == topic);
    let is_hopeless = if brokers.has_messages(&name) {
        own.any(|it| it.origin().iter().chain(&it.isr).chain(&it.elr).any(is_gone))
    } else {
        own.any(|it| it.leader.is_none() || it.replicas.iter().any(is_gone))
    };
    if is_hopeless {
        return Some(Request::delete(format!("/delete_topic/{name}")));
    }
    let is_too_low = |job: &Job| {
        matches!(job.goal, JobGoal::Replicate { topic: own, factor }
            if own == topic && usize::from(factor) < model.strictest_minimum(topic, &all))
    };
    let is_blocked = model.jobs.all.values().any(|job| job.is_open() && is_too_low(job));
    is_blocked.then(|| set_minimum(&name, "1"))
}

/// The command that closes the last job must also remove the last throttle, by the model's promises.
pub(super) fn check_ended(model: &Model) -> Result<(), String> {
    let open: Vec<_> = model.jobs.all.iter().filter(|(_, job)| job.is_open()).collect();
    let moving: Vec<_> = model.partitions.iter().filter(|it| it.moves()).collect();
    if open.is_empty() { Ok(()) } else { Err(format!("a job does not end\n{open:?}\n{moving:?}")) }
}

async fn start(brokers: &dyn Brokers, body: Value) -> Result<u64, Violation> {
    let answer = send(brokers, Request::post("/start_job", body)).await;
    let answer = answer.map(|it| it.body).unwrap_or_default();
    let refused =
        || Violation::liveness(format!("jobs: a healthy cluster starts no job\n{answer}"));
    answer["id"].as_u64().ok_or_else(refused)
}

async fn expect_done(brokers: &dyn Brokers, id: u64) -> Checked {
    wind_up(brokers).await?;
    check_done(&brokers.model(), id).map_err(Violation::liveness)
}

pub(super) fn check_done(model: &Model, id: u64) -> Result<(), String> {
    match model.jobs.all.get(&id) {
        Some(job) if job.state == "done" => Ok(()),
        job => Err(format!("jobs: a job misses a reachable goal\n{job:?}")),
    }
}

/// Gives one topic the factor 3, and every topic that has a replica on each broker.
async fn replicate(brokers: &dyn Brokers) -> Checked {
    let model = brokers.model();
    let wide = model.partitions.iter().filter(|it| it.replicas.len() >= brokers.count() as usize);
    let mut topics: Vec<_> = wide.chain(model.partitions.first()).map(|it| it.topic).collect();
    topics.dedup();
    for topic in topics.into_iter().filter_map(|it| model.topic_name(it)) {
        ask(brokers, set_minimum(&topic, "2")).await;
        let body = json!({ "kind": "replicate", "topic": topic, "replicationFactor": 3 });
        expect_done(brokers, start(brokers, body).await?).await?;
    }
    Ok(())
}

async fn drain(brokers: &dyn Brokers) -> Checked {
    let cluster = brokers.cluster();
    let broker = cluster.world().draw() % u64::from(brokers.count()) + 1;
    let body =
        json!({ "kind": "drain", "brokers": [broker], "throttle": 10_000, "replanAfterMs": 500 });
    let id = start(brokers, body).await?;
    let targets = || {
        let job = brokers.model().jobs.all.remove(&id).filter(Job::is_open)?;
        Some(job.moves.values().flat_map(Move::added).collect::<Vec<_>>())
    };
    let first = || targets().map(|it| it.first().copied().ok_or("a job begins no move".to_owned()));
    if let Some(target) = cluster.wait_for(REACTION_LIMIT, || first().transpose()).await? {
        let leader = cluster.wait_for_leader().await?;
        brokers.set_down(target, true);
        cluster.kill(leader);
        // A smaller cluster has no majority without it.
        if cluster.size() < 3 {
            cluster.start(leader);
        }
        let is_given_up = || match targets() {
            Some(all) if all.contains(&target) => Err("a job keeps a dead target".to_owned()),
            _ => Ok(()),
        };
        cluster.wait_for(REACTION_LIMIT, is_given_up).await?;
        cluster.start(leader);
        brokers.set_down(target, false);
        cluster.settle_under_load(cluster.size()).await?;
    }
    expect_done(brokers, id).await
}

async fn rebalance(brokers: &dyn Brokers) -> Checked {
    expect_done(brokers, start(brokers, json!({ "kind": "rebalance" })).await?).await?;
    check_balance(&brokers.model(), brokers.count()).map_err(Violation::safety)
}

/// In Kafka mode, racks and sizes may justify any numbers of replicas.
pub(super) fn check_balance(model: &Model, brokers: u32) -> Result<(), String> {
    let count = |id| model.partitions.iter().filter(|it| it.replicas.contains(&id)).count();
    let counts: Vec<_> = (1..=brokers).map(count).collect();
    if model.kafka.is_none() && counts.iter().any(|a| counts.iter().any(|b| a + 1 < *b)) {
        return Err(format!("jobs: a rebalance leaves the brokers uneven\nreplicas: {counts:?}"));
    }
    Ok(())
}
