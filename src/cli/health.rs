//! `yakt health`: everything that needs attention, and an exit code.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use serde_json::{Value, json};
use yakt_base::program_name::PROGRAM;
use yakt_cluster::http::cluster::READYZ;
use yakt_cluster::node::{ClusterStatus, MemberStatus, NodeId};
use yakt_cluster::remote::ClientError;

use super::exit::Reported;
use super::remote::{Endpoints, Positional};
use super::status::{
    Liveness, SURVEY_LIMIT, Seen, different_clusters, of_addresses, reported, survey, warned,
};
use super::{Failure, print};

/// Check the nodes of a cluster.
///
/// The exit code is 0 if all addresses belong to one cluster, and all nodes are ready and report no
/// problem. Otherwise it is 1. A warning, such as a nearly full disk or a non-voter that is down,
/// keeps the exit code 0.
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

/// A program's checks of its service.
pub trait Extension {
    /// Asks the node at `addr`.
    async fn examine(remote: &Endpoints, addr: &str) -> Result<Findings, Failure> {
        Findings::of_quorum(remote, addr).await
    }
}

/// The health of a service, apart from that of its single nodes.
#[derive(Default)]
pub struct Findings {
    /// The reason why the cluster does not serve.
    pub outage: Option<String>,
    pub problems: Vec<String>,
    /// Advice. It does not change the exit code.
    pub warnings: Vec<String>,
    /// Further lines of the text.
    pub lines: Vec<String>,
    /// A further member of the JSON.
    pub json: Option<(&'static str, Value)>,
}

impl Findings {
    /// Only checks that the cluster serves through the node at `addr`.
    pub async fn of_quorum(remote: &Endpoints, addr: &str) -> Result<Self, Failure> {
        let outage = why_not_ready(remote, addr).await?;
        let outage = outage.map(|why| format!("the node at {addr} is {why}"));
        Ok(Self { outage, ..Self::default() })
    }
}

pub(super) async fn run<S: Extension>(args: Args) -> Result<(), Failure> {
    let remote = args.remote.open()?;
    // A probe has no credentials.
    let remote = if args.ready { remote } else { remote.verified().await? };
    let (node, addr) = remote.first_node().await;
    if args.ready {
        return match why_not_ready(&remote, addr).await? {
            None => print::result("ready"),
            Some(reason) => Err(reason.into()),
        };
    }
    let cluster = node.cluster().await?;
    let (nodes, given, current) =
        tokio::join!(survey(&remote, &cluster), of_addresses(&remote), S::examine(&remote, addr));
    let current = current?;
    let mut problems = Vec::from_iter(different_clusters(&given));
    problems.extend(outsiders(&remote, &cluster, &given));
    if current.outage.is_none() {
        problems.extend(idle_members(&remote, &cluster, &nodes).await);
    }
    problems.extend(current.outage);
    let mut warnings = warned(&nodes);
    let up = nodes.values().filter(|it| it.liveness == Liveness::Up).count();
    for (id, node) in nodes.iter().filter(|(_, it)| it.liveness != Liveness::Up) {
        let text = format!("{id}: {}; see `{PROGRAM} status`", node.liveness);
        if cluster.nodes.iter().any(|it| it.id == *id && it.non_voter) {
            warnings.push(format!("the non-voter {text}"));
        } else {
            problems.push(format!("node {text}"));
        }
    }
    problems.extend(reported(&nodes));
    problems.extend(open_nodes(&remote, &cluster).await);
    warnings.extend(different_keys(&remote, &cluster).await);
    problems.extend(current.problems);
    warnings.extend(current.warnings);
    if args.json {
        let mut answer = json!({
            "healthy": problems.is_empty(), "problems": problems, "warnings": warnings,
            "leader": cluster.leader, "nodes": nodes.len(), "nodesUp": up,
        });
        if let Some((key, value)) = current.json {
            answer[key] = value;
        }
        print::result(serde_json::to_string_pretty(&answer)?)?;
    } else {
        print::result(if problems.is_empty() { "healthy" } else { "NOT HEALTHY" })?;
        let leader =
            cluster.leader.map_or_else(|| "no leader".to_owned(), |id| format!("node {id} leads"));
        print::result(format_args!("nodes:      {up} of {} up, {leader}", nodes.len()))?;
        current.lines.iter().try_for_each(print::result)?;
        problems.iter().try_for_each(|problem| print::result(format_args!("- {problem}")))?;
        warnings.iter().try_for_each(|it| print::result(format_args!("warning: {it}")))?;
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
    remote: &Endpoints,
    cluster: &ClusterStatus,
    given: &[(&str, ClusterStatus)],
) -> Vec<String> {
    let is_resumed = cluster.permanent_id.is_some_and(|id| Some(id) != cluster.cluster_id);
    let voters = cluster.nodes.iter().filter(|it| it.voter).count();
    let is_unfinished = is_resumed && voters == 1 && !given.is_empty();
    let describe = |addr: &String| match given.iter().find(|(at, _)| at == addr) {
        Some((_, it)) if it.nodes.iter().all(|node| node.id != it.node) => {
            Some(format!("the node at {addr} is not a member of a cluster; see its log"))
        }
        None if is_unfinished => Some(format!(
            "{addr} does not answer, and has not joined the restored or recovered node; move its \
             old directory away, and start it with -e"
        )),
        _ => None,
    };
    remote.addrs.iter().filter_map(describe).collect()
}

async fn why_not_ready(remote: &Endpoints, addr: &str) -> Result<Option<String>, Failure> {
    let request = hyper::Request::get(READYZ.path).body([].as_slice().into())?;
    let answer = remote.connection(addr).send(request).await?;
    if answer.status().is_success() {
        return Ok(None);
    }
    match ClientError::of_answer(answer.status().as_u16(), answer.body()) {
        // `/readyz` is open, so the node has no such route.
        ClientError::Refused { code, .. } if code == "unauthenticated" => {
            Err(format!("{addr} has no route /readyz; check the prefix in the address").into())
        }
        ClientError::Refused { detail, .. } => {
            Ok(Some(format!("not ready: {}", print::line(&detail))))
        }
        error => Err(error.into()),
    }
}

/// Names the members that run, but do not vote yet or cannot serve.
async fn idle_members(
    remote: &Endpoints,
    cluster: &ClusterStatus,
    seen: &BTreeMap<NodeId, Seen>,
) -> Vec<String> {
    let ask = async |node: &MemberStatus| {
        let seen = seen.get(&node.id).filter(|it| it.liveness == Liveness::Up)?;
        let reason = if node.voter || node.non_voter {
            seen.problems.as_ref()?;
            why_not_ready(remote, &remote.of_member(&node.http))
                .await
                .unwrap_or_else(|error| Some(error.to_string()))?
        } else {
            "not a voter yet; see its log".to_owned()
        };
        Some(format!("node {}: {reason}", node.id))
    };
    join_all(cluster.nodes.iter().map(ask)).await.into_iter().flatten().collect()
}

/// Names each node's authorities, if the copies of the cluster's key differ.
async fn different_keys(remote: &Endpoints, cluster: &ClusterStatus) -> Option<String> {
    remote.ca.as_ref()?;
    let ask = async |node: &MemberStatus| {
        let checks = remote.member(&node.http).with_limit(SURVEY_LIMIT).checks().await;
        Some((node.id, checks.ok()?.key_authorities)).filter(|(_, names)| !names.is_empty())
    };
    let all: Vec<_> = join_all(cluster.nodes.iter().map(ask)).await.into_iter().flatten().collect();
    let describe =
        |(id, names): &(NodeId, Vec<String>)| format!("node {id} has {}", names.join(" and "));
    all.iter().any(|(_, names)| *names != all[0].1).then(|| {
        let each: Vec<_> = all.iter().map(describe).collect();
        format!("the nodes' keys differ; copy the newest one to each: {}", each.join("; "))
    })
}

/// Names the nodes that admit everybody, if other nodes do not.
async fn open_nodes(remote: &Endpoints, cluster: &ClusterStatus) -> Option<String> {
    let ask = async |node: &MemberStatus| {
        let caller = remote.member(&node.http).with_limit(SURVEY_LIMIT).caller().await;
        Some((node.id, caller.ok()?.authenticates))
    };
    let answers = join_all(cluster.nodes.iter().map(ask)).await.into_iter().flatten();
    let (closed, open): (Vec<_>, Vec<_>) = answers.partition(|(_, authenticates)| *authenticates);
    let open: Vec<_> = open.iter().map(|(id, _)| id.to_string()).collect();
    (!closed.is_empty() && !open.is_empty())
        .then(|| format!("nodes without --auth admit everybody as an admin: {}", open.join(",")))
}
