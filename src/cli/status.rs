//! `yakt status`: a table of a cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use yakt_base::machine::{Version, Versions};
use yakt_base::program_name::PROGRAM;
use yakt_cluster::node::{ClusterStatus, MemberStatus, NodeId, PendingUpgrade, Unreachable};

use super::remote::{Endpoints, Positional};
use super::{Failure, print, table};

/// Longest time that another member may take to answer.
pub(super) const SURVEY_LIMIT: Duration = Duration::from_secs(1);

/// Show the nodes of a cluster, and whether they run.
///
/// The command fails if the addresses belong to different clusters.
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    remote: Positional,
    /// Print the node's answer as JSON
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Liveness {
    Up,
    /// It answers this command, but not the leader.
    CutOff,
    Down,
}

impl std::fmt::Display for Liveness {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Up => "up",
            Self::CutOff => "CUT-OFF",
            Self::Down => "DOWN",
        })
    }
}

/// The best knowledge about a member.
pub(super) struct Seen {
    pub(super) liveness: Liveness,
    /// The problems that it reports. `None` if it does not answer this command.
    pub(super) problems: Option<Vec<String>>,
    warnings: Vec<String>,
    matched: Option<u64>,
    /// A node that cannot reach it, and the failure.
    failure: Option<(NodeId, Unreachable)>,
}

/// Asks all members of `cluster`, because a follower does not know whether the others run. A member
/// whose HTTP port is out of this command's reach is up if the leader reaches it.
pub(super) async fn survey(remote: &Endpoints, cluster: &ClusterStatus) -> BTreeMap<NodeId, Seen> {
    let ask = async |member: &MemberStatus| {
        if member.id == cluster.node {
            return Some(cluster.clone());
        }
        let answer = remote.member(&member.http).with_limit(SURVEY_LIMIT).cluster().await.ok();
        answer.filter(|it| (it.node, it.cluster_id) == (member.id, cluster.cluster_id))
    };
    let answers: Vec<_> =
        join_all(cluster.nodes.iter().map(ask)).await.into_iter().flatten().collect();
    let leader = answers.iter().filter(|it| it.leader == Some(it.node)).max_by_key(|it| it.term);
    let judge = leader.unwrap_or(cluster);
    let seen = |member: &MemberStatus| {
        let known = judge.nodes.iter().find(|it| it.id == member.id).unwrap_or(member);
        let own = answers.iter().find(|it| it.node == member.id);
        let problems = own.map(|it| it.problems.clone());
        let warnings = own.map(|it| it.warnings.clone()).unwrap_or_default();
        let liveness = match (leader, problems.is_some(), &known.unreachable) {
            (Some(_), true, Some(_)) => Liveness::CutOff,
            (Some(_), _, None) | (None, true, _) => Liveness::Up,
            // A follower in touch with a leader probes every member, too.
            (None, false, None) if cluster.leader.is_some() && known.versions.is_some() => {
                Liveness::Up
            }
            _ => Liveness::Down,
        };
        let failure = known.unreachable.clone().map(|failure| (judge.node, failure));
        (member.id, Seen { liveness, problems, warnings, matched: known.matched, failure })
    };
    cluster.nodes.iter().map(seen).collect()
}

/// The status at each given address that answers, if there are several addresses.
pub(super) async fn of_addresses(remote: &Endpoints) -> Vec<(&str, ClusterStatus)> {
    let asked = remote.addrs.iter().filter(|_| remote.addrs.len() > 1).map(|addr| async move {
        Some((addr.as_str(), remote.node(addr).with_limit(SURVEY_LIMIT).cluster().await.ok()?))
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Says that `answers` come from several clusters, if they do.
pub(super) fn different_clusters(answers: &[(&str, ClusterStatus)]) -> Option<String> {
    let mut clusters = BTreeMap::<_, Vec<_>>::new();
    for (addr, status) in answers {
        if let Some(id) = status.cluster_id {
            clusters.entry(id).or_default().push(*addr);
        }
    }
    let each: Vec<_> =
        clusters.iter().map(|(id, addrs)| format!("{} to {id}", addrs.join(","))).collect();
    (each.len() > 1).then(|| {
        format!(
            "the addresses belong to {} different clusters: {}. If they should be one, keep one \
             cluster. Move the directories of the other nodes away, because they may have writes \
             of their own, and let these nodes join with -e",
            each.len(),
            each.join("; ")
        )
    })
}

/// The problems that the members report.
pub(super) fn reported(seen: &BTreeMap<NodeId, Seen>) -> Vec<String> {
    by_sentence(seen, |node| node.problems.as_deref().unwrap_or_default())
}

/// The warnings that the members report.
pub(super) fn warned(seen: &BTreeMap<NodeId, Seen>) -> Vec<String> {
    by_sentence(seen, |node| &node.warnings)
}

/// Members with the same sentence share a line.
fn by_sentence(seen: &BTreeMap<NodeId, Seen>, sentences: fn(&Seen) -> &[String]) -> Vec<String> {
    let mut nodes = BTreeMap::<_, Vec<_>>::new();
    for (id, node) in seen {
        for problem in sentences(node) {
            nodes.entry(print::line(problem)).or_default().push(format!("node {id}"));
        }
    }
    nodes.iter().map(|(problem, nodes)| format!("{}: {problem}", nodes.join(", "))).collect()
}

pub(crate) async fn run(args: Args) -> Result<(), Failure> {
    let remote = args.remote.open()?.verified().await?;
    let cluster = remote.first_node().await.0.cluster().await?;
    if args.json {
        print::result(serde_json::to_string_pretty(&cluster)?)?;
    } else {
        print(&remote, &cluster).await?;
    }
    different_clusters(&of_addresses(&remote).await).map_or(Ok(()), |text| Err(text.into()))
}

/// Shows `cluster` as a table.
pub(super) async fn print(remote: &Endpoints, cluster: &ClusterStatus) -> Result<(), Failure> {
    let seen = survey(remote, cluster).await;
    let or_dash =
        |value: Option<u64>| value.map_or_else(|| "-".to_owned(), |value| value.to_string());
    let title = match cluster.cluster_id {
        Some(id) => format!("cluster {id}, as node {} sees it", cluster.node),
        None => format!("node {} has not joined a cluster yet", cluster.node),
    };
    let summary = format!(
        "leader {}, term {}, committed {}",
        or_dash(cluster.leader),
        cluster.term,
        cluster.committed
    );
    let active =
        cluster.active_version.map(|active| format!("\nactive: {active}")).unwrap_or_default();
    let mut rows = Vec::new();
    for node in &cluster.nodes {
        let role = serde_json::to_value(node.role)?;
        rows.push([
            node.id.to_string(),
            if node.non_voter { "non-voter" } else { role.as_str().unwrap_or_default() }.to_owned(),
            seen[&node.id].liveness.to_string(),
            if node.voter { "yes" } else { "no" }.to_owned(),
            or_dash(seen[&node.id].matched),
            node.raft.clone(),
            node.http.clone(),
            range(node.versions, |version| version.format.into()),
            range(node.versions, |version| version.machine),
        ]);
    }
    let columns =
        ["node", "role", "state", "voter", "matched", "raft", "http", "format", "machine"];
    print::result(format_args!("{title}\n{summary}{active}\n{}", table::table(columns, rows)))?;
    if let Some(PendingUpgrade { version, due_in_seconds, obstacle, .. }) = &cluster.upgrade {
        print::result(match (due_in_seconds, obstacle) {
            (Some(seconds), _) => format!(
                "next: {version}, due in {seconds} s; `{PROGRAM} upgrade` activates them sooner"
            ),
            (_, obstacle) => {
                format!("next: {version}, but {}", print::line(obstacle.as_deref().unwrap_or("")))
            }
        })?;
    }
    for (id, Seen { failure, .. }) in &seen {
        if let Some((from, Unreachable { seconds, failures, reason, .. })) = failure {
            print::result(format_args!(
                "node {id} has been unreachable from node {from} for {seconds} s, {failures} calls failed: {reason}"
            ))?;
        }
    }
    let warnings = warned(&seen).into_iter().map(|warning| format!("warning: {warning}"));
    reported(&seen).into_iter().chain(warnings).try_for_each(print::result)
}

/// One number of each end of `versions`, such as `4-5`.
fn range(versions: Option<Versions>, number: fn(Version) -> u32) -> String {
    match versions.map(|versions| (number(versions.oldest), number(versions.newest))) {
        None => "-".to_owned(),
        Some((oldest, newest)) if oldest == newest => newest.to_string(),
        Some((oldest, newest)) => format!("{oldest}-{newest}"),
    }
}
