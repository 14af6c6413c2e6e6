//! `yakt health`: everything that needs attention, and an exit code.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use serde_json::json;
use yakt::api::Health;
use yakt::node::{ClusterStatus, MemberStatus};
use yakt::raft::NodeId;

use super::metadata::{ids, migration};
use super::remote::{Positional, Remote};
use super::status::{
    Liveness, SURVEY_LIMIT, Seen, different_clusters, of_addresses, reported, survey,
};
use super::{Failure, Reported, counted, print};

/// Check the nodes, the brokers and the partitions.
///
/// The exit code is 0 if all addresses belong to one cluster, all nodes are ready voters and report no
/// problem, all brokers are active, and all partitions have a leader and their replicas in sync.
/// Kafka mode must have no problem either, such as a harmful config. Otherwise it is 1.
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
        return match why_not_ready(&remote, addr).await? {
            None => print::result("ready"),
            Some(reason) => Err(reason.into()),
        };
    }
    let cluster = node.cluster().await?;
    let (nodes, given, current) =
        tokio::join!(survey(&remote, &cluster), of_addresses(&remote), node.health());
    let mut problems = Vec::from_iter(different_clusters(&given));
    problems.extend(outsiders(&remote, &cluster, &given));
    if current.is_ok() {
        problems.extend(idle_members(&remote, &cluster, &nodes).await);
    }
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
    problems.extend(reported(&nodes));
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
            let absent: BTreeSet<_> = it.fenced_brokers.iter().chain(&it.awaited_brokers).collect();
            let active = it.brokers.saturating_sub(absent.len());
            print::result(format_args!(
                "brokers:    {active} of {} active\npartitions: {} in {}; {} offline, {} under-replicated, {} moving",
                it.brokers,
                it.partitions,
                counted(it.topics, "topic"),
                it.offline,
                it.under_replicated,
                it.moving
            ))?;
            if let Some(now) = &it.migration {
                print::result(format_args!("kafka:      {}", migration::summary(now)))?;
            }
        }
        problems.iter().try_for_each(|problem| print::result(format_args!("- {problem}")))?;
        for (id, _) in
            nodes.iter().filter(|(_, it)| it.liveness == Liveness::Up && it.problems.is_none())
        {
            print::notice(format_args!(
                "node {id} runs, but does not answer this command, so its own problems are unknown\n"
            ));
        }
    }
    if problems.is_empty() { Ok(()) } else { Err(Reported(std::process::ExitCode::FAILURE).into()) }
}

/// Names the given addresses whose nodes should be members. A silent address may be that of a removed
/// node, so it counts only while a restore or a recovery is unfinished.
fn outsiders(
    remote: &Remote,
    cluster: &ClusterStatus,
    given: &[(&str, ClusterStatus)],
) -> Vec<String> {
    let is_resumed = cluster.permanent_id.is_some_and(|id| Some(id) != cluster.cluster_id);
    let is_unfinished = is_resumed && cluster.nodes.len() == 1 && !given.is_empty();
    let describe = |addr: &String| match given.iter().find(|(at, _)| at == addr) {
        Some((_, it)) if it.nodes.iter().all(|node| node.id != it.node) => {
            Some(format!("the node at {addr} is not a member of a cluster; see its log"))
        }
        None if is_unfinished => Some(format!(
            "{addr} does not answer, and has not joined the restored or recovered node; start it \
             with an empty directory and -e"
        )),
        _ => None,
    };
    remote.addrs.iter().filter_map(describe).collect()
}

async fn why_not_ready(remote: &Remote, addr: &str) -> Result<Option<String>, Failure> {
    let request = hyper::Request::get("/readyz").body([].as_slice().into())?;
    let answer = remote.connection(addr).send(request).await?;
    if answer.status().is_success() {
        return Ok(None);
    }
    let problem: serde_json::Value = serde_json::from_slice(answer.body())?;
    Ok(Some(format!("not ready: {}", print::line(problem["detail"].as_str().unwrap_or_default()))))
}

/// Names the members that run, but do not vote or cannot serve.
async fn idle_members(
    remote: &Remote,
    cluster: &ClusterStatus,
    seen: &BTreeMap<NodeId, Seen>,
) -> Vec<String> {
    let ask = async |node: &MemberStatus| {
        let seen = seen.get(&node.id).filter(|it| it.liveness == Liveness::Up)?;
        let reason = if node.voter {
            seen.problems.as_ref()?;
            why_not_ready(remote, &node.http)
                .await
                .unwrap_or_else(|error| Some(error.to_string()))?
        } else {
            "not a voter yet; see its log".to_owned()
        };
        Some(format!("node {}: {reason}", node.id))
    };
    join_all(cluster.nodes.iter().map(ask)).await.into_iter().flatten().collect()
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
    .chain(health.problems.iter().map(|problem| print::line(&problem.message)))
}
