//! `yakt health`: everything that needs attention, and an exit code.

use futures_util::future::join_all;
use serde_json::json;
use yakt::api::Health;
use yakt::node::{ClusterStatus, MemberStatus};

use super::metadata::ids;
use super::remote::{Positional, Remote};
use super::status::{Liveness, SURVEY_LIMIT, survey};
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
    problems.extend(open_nodes(&remote, &cluster).await);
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

/// Names the nodes that admit everybody, if other nodes do not.
async fn open_nodes(remote: &Remote, cluster: &ClusterStatus) -> Option<String> {
    let ask = async |node: &MemberStatus| {
        let caller = remote.node(&node.http).with_limit(SURVEY_LIMIT).caller().await;
        Some((node.id, caller.ok()?.authenticates))
    };
    let answers = join_all(cluster.nodes.iter().map(ask)).await.into_iter().flatten();
    let (closed, open): (Vec<_>, Vec<_>) = answers.partition(|(_, authenticates)| *authenticates);
    let open: Vec<_> = open.iter().map(|(id, _)| id.to_string()).collect();
    (!closed.is_empty() && !open.is_empty())
        .then(|| format!("nodes without --auth admit everybody as an admin: {}", open.join(",")))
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
