//! `yakt health`: everything that needs attention, and an exit code.

use serde_json::json;
use yakt::api::Health;

use super::metadata::ids;
use super::remote::Positional;
use super::status::{Liveness, survey};
use super::{Failure, Reported, counted, print};

/// Check the nodes, the brokers and the partitions.
///
/// The exit code is 0 if a leader exists, all nodes answer, all brokers are active, and all
/// partitions have a leader and their replicas in sync. Otherwise it is 1.
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    remote: Positional,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
    /// Only check that the asked node can serve requests, for the probe of a container
    #[arg(long, conflicts_with = "json")]
    ready: bool,
}

pub(crate) async fn run(args: Args) -> Result<(), Failure> {
    let remote = args.remote.open()?;
    let (node, addr) = remote.first_node().await;
    if args.ready {
        let answer = remote
            .connection(addr)
            .send(hyper::Request::get("/readyz").body([].as_slice().into())?)
            .await?;
        if answer.status().is_success() {
            return print::result("ready");
        }
        let problem: serde_json::Value = serde_json::from_slice(answer.body())?;
        return Err(format!("not ready: {}", problem["detail"].as_str().unwrap_or_default()).into());
    }
    let cluster = node.cluster().await?;
    let (nodes, current) = tokio::join!(survey(&remote, &cluster), node.health());
    let mut problems = Vec::new();
    let health = match current {
        Ok(health) => Some(health),
        Err(error) if matches!(error.code(), Some("unknown_endpoint") | None) => {
            return Err(error.into());
        }
        Err(error) => {
            problems.push(format!("the quorum does not serve, so the numbers may be old: {error}"));
            node.with_stale_reads().health().await.ok()
        }
    };
    let up = nodes.values().filter(|it| it.liveness == Liveness::Up).count();
    for (id, node) in nodes.iter().filter(|(_, it)| it.liveness != Liveness::Up) {
        problems.push(format!("node {id}: {}; see `yakt status`", node.liveness));
    }
    problems.extend(health.iter().flat_map(troubles));
    if args.json {
        let answer = json!({
            "healthy": problems.is_empty(), "problems": problems, "leader": cluster.leader,
            "nodes": nodes.len(), "nodesUp": up, "metadata": health,
        });
        print::result(serde_json::to_string_pretty(&answer)?)?;
    } else {
        print::result(if problems.is_empty() { "healthy" } else { "NOT HEALTHY" })?;
        let leader =
            cluster.leader.map_or_else(|| "no leader".to_owned(), |id| format!("node {id} leads"));
        print::result(format_args!("nodes:      {up} of {} up, {leader}", nodes.len()))?;
        if let Some(it) = health {
            let active = it.brokers.saturating_sub(it.fenced_brokers.len());
            print::result(format_args!(
                "brokers:    {active} of {} active\npartitions: {} in {}; {} offline, {} under-replicated, {} moving",
                it.brokers,
                it.partitions,
                counted(it.topics, "topic"),
                it.offline,
                it.under_replicated,
                it.moving
            ))?;
        }
        problems.iter().try_for_each(|problem| print::result(format_args!("- {problem}")))?;
    }
    if problems.is_empty() { Ok(()) } else { Err(Reported(std::process::ExitCode::FAILURE).into()) }
}

fn troubles(health: &Health) -> impl Iterator<Item = String> {
    let partitions = |count| counted(count, "partition");
    [
        (
            health.fenced_brokers.len(),
            format!("fenced brokers: {}; see `yakt brokers list`", ids(&health.fenced_brokers)),
        ),
        (
            health.offline,
            format!(
                "{} offline; see `yakt partitions list --unavailable`",
                partitions(health.offline)
            ),
        ),
        (
            health.under_replicated,
            format!(
                "{} under-replicated; see `yakt partitions list --under-replicated`",
                partitions(health.under_replicated)
            ),
        ),
    ]
    .into_iter()
    .filter_map(|(count, text)| (count > 0).then_some(text))
}
