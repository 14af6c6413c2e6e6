//! `yakt status`: a table of a cluster.

use yakt::machine::{Version, Versions};
use yakt::node::ClusterStatus;
use yakt::raft::Unreachable;

use super::{Failure, addr, ask_node, print, table};

/// Show what a node knows about its cluster.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The HTTP address of any node
    #[arg(value_name = "HOST:PORT", default_value = "127.0.0.1:5011", value_parser = addr::http)]
    addr: String,
    /// Print the node's answer as JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn run(args: Args) -> Result<(), Failure> {
    let cluster = ask_node(args.addr).cluster().await?;
    if args.json {
        return print::result(serde_json::to_string_pretty(&cluster)?);
    }
    print(&cluster)
}

/// Shows `cluster` as a table.
pub(super) fn print(cluster: &ClusterStatus) -> Result<(), Failure> {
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
            role.as_str().unwrap_or_default().to_owned(),
            if node.voter { "yes" } else { "no" }.to_owned(),
            or_dash(node.matched),
            node.raft.clone(),
            node.http.clone(),
            range(node.versions, |version| version.format.into()),
            range(node.versions, |version| version.machine),
        ]);
    }
    let columns = ["node", "role", "voter", "matched", "raft", "http", "format", "machine"];
    print::result(format_args!("{title}\n{summary}{active}\n{}", table::table(columns, rows)))?;
    if let Some(newest) = available(cluster) {
        print::result(format_args!("every node supports {newest}; `yakt upgrade` activates them"))?;
    }
    for node in &cluster.nodes {
        if let Some(Unreachable { seconds, failures, reason, .. }) = &node.unreachable {
            print::result(format_args!(
                "node {} has been unreachable from node {} for {seconds} s, {failures} calls failed: {reason}",
                node.id, cluster.node
            ))?;
        }
    }
    Ok(())
}

/// One number of each end of `versions`, such as `4-5`.
fn range(versions: Option<Versions>, number: fn(Version) -> u32) -> String {
    match versions.map(|versions| (number(versions.oldest), number(versions.newest))) {
        None => "-".to_owned(),
        Some((oldest, newest)) if oldest == newest => newest.to_string(),
        Some((oldest, newest)) => format!("{oldest}-{newest}"),
    }
}

/// The version that an upgrade would activate, if every member has reported it.
fn available(cluster: &ClusterStatus) -> Option<Version> {
    let mut reported = cluster.nodes.iter().map(|node| node.versions.map(|it| it.newest));
    let (newest, active) = (reported.next()??, cluster.active_version?);
    (reported.all(|other| other == Some(newest)) && !active.includes(newest)).then_some(newest)
}
