//! The nodes' reports name what has happened to them, also after a power loss and without a leader.

use yakt_cluster::node::{NodeEvent, NodeId, NodeReport};
use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::load::client::Client;
use yakt_sim_engine::play::run::Run;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::hosts::http;
use yakt_sim_engine::record::request::Request;
use yakt_sim_engine::world::disk::CrashMode;

pub(super) async fn play(mut run: Run) -> Result<Run, Violation> {
    let (cluster, size) = (run.cluster.clone(), run.cluster.size());
    cluster.form(size).await?;
    let workload = run.start_clients(2, size);
    run.pause(1_000..2_000).await;
    let crashed = cluster.wait_for_leader().await?;
    cluster.crash(crashed, CrashMode::Any);
    run.pause(2_000..3_000).await;
    let leader = cluster.wait_for_leader().await?;
    cluster.start(crashed);
    cluster.settle_under_load(size).await?;
    let stopped = (1..=size).find(|id| ![crashed, leader].contains(id)).expect("a third node");
    cluster.stop_and_wait(stopped).await?;
    cluster.start(stopped);
    cluster.settle_under_load(size).await?;
    // The nodes save their events twice a second.
    run.pause(1_500..2_000).await;
    cluster.kill(leader);
    cluster.start(leader);

    (1..=size).filter(|id| ![crashed, leader].contains(id)).for_each(|id| cluster.kill(id));
    run.pause(1_000..2_000).await;
    let (of_crashed, of_leader) =
        (events(&cluster, crashed).await?, events(&cluster, leader).await?);
    cluster.start(stopped);
    run.pause(1_000..2_000).await;
    let of_stopped = events(&cluster, stopped).await?;

    let lives = |events: &[NodeEvent]| -> String {
        let marks = events.iter().filter_map(|event| match event {
            NodeEvent::Start { .. } => Some("start "),
            NodeEvent::Stop { failure: None } => Some("stop "),
            NodeEvent::Stop { .. } => Some("failure "),
            _ => None,
        });
        marks.collect()
    };
    let is_own_win =
        |it: &NodeEvent| matches!(it, NodeEvent::Election { leader: it, .. } if *it == leader);
    let link = [NodeEvent::LinkLost { peer: crashed }, NodeEvent::LinkBack { peer: crashed }];
    for (holds, what, events) in [
        (lives(&of_crashed) == "start start ", "a power loss", &of_crashed),
        (lives(&of_stopped) == "start stop start start ", "a stop and a kill", &of_stopped),
        (of_leader.iter().any(is_own_win), "its election", &of_leader),
        (link.iter().all(|it| of_leader.contains(it)), "a lost link and its return", &of_leader),
    ] {
        if !holds {
            return Err(Violation::safety(format!(
                "reports: a node's events lack {what}: {events:?}"
            )));
        }
    }
    run.finish(workload).await
}

/// The events of node `id`, which must also send its data.
async fn events(cluster: &Cluster, id: NodeId) -> Result<Vec<NodeEvent>, Violation> {
    let ask = move |env| async move {
        let mut client = Client::new(env);
        let data = client.send(&http(id), &Request::get("/cluster/report/data")).await;
        let report = client.send(&http(id), &Request::get("/cluster/report")).await;
        let status = data.map(|answer| answer.status.as_u16());
        let report = report.ok().and_then(|it| serde_json::from_value::<NodeReport>(it.body).ok());
        report.filter(|_| status == Ok(200)).ok_or(status)
    };
    match cluster.world().start("reporter", ask).await.expect("no fault reaches this host") {
        Ok(report) => Ok(report.events.into_iter().map(|it| it.event).collect()),
        Err(status) => Err(Violation::liveness(format!(
            "reports: node {id} sends no report; the answer about its data is {status:?}"
        ))),
    }
}
