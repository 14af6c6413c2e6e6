//! `yakt remove`, `yakt transfer` and `yakt upgrade`: changes of a running cluster.

use yakt::raft::NodeId;

use super::{Failure, addr, ask_node, needs_newer_node, print, status};

/// Remove a node from its cluster, whether or not it is running.
///
/// The vote of the node does not count any more, and a new node with an empty data directory may
/// use its id. A leader hands over its leadership before its removal. A running node stops when it
/// is removed. If it is started again on its old directory, it joins again.
#[derive(clap::Args)]
pub(crate) struct RemoveArgs {
    #[command(flatten)]
    change: MemberArgs,
}

/// Make a node the leader of its cluster.
#[derive(clap::Args)]
pub(crate) struct TransferArgs {
    #[command(flatten)]
    change: MemberArgs,
}

/// Activate the newest version, after every node runs the new program.
///
/// Until then, a new program stores and sends what the old one would, and any node can return to the
/// old program. Afterwards, none can. Every member must answer. `yakt status` shows their versions.
#[derive(clap::Args)]
pub(crate) struct UpgradeArgs {
    /// The HTTP address of any node
    #[arg(value_name = "HOST:PORT", default_value = "127.0.0.1:5011", value_parser = addr::http)]
    addr: String,
}

/// The node to ask, and the node to change.
#[derive(clap::Args)]
struct MemberArgs {
    /// The HTTP address of any node
    #[arg(value_name = "HOST:PORT", default_value = "127.0.0.1:5011", value_parser = addr::http)]
    addr: String,
    /// The id of the node to remove, or to make the leader
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    node: NodeId,
}

pub(crate) async fn remove(RemoveArgs { change }: RemoveArgs) -> Result<(), Failure> {
    let MemberArgs { addr, node } = change;
    let cluster = ask_node(addr).remove_member(node).await?;
    print::result(format_args!("node {node} is removed"))?;
    status::print(&cluster)
}

pub(crate) async fn transfer(TransferArgs { change }: TransferArgs) -> Result<(), Failure> {
    let MemberArgs { addr, node } = change;
    let cluster = ask_node(addr).transfer_leader(node).await?;
    print::result(format_args!("node {node} leads"))?;
    status::print(&cluster)
}

pub(crate) async fn upgrade(UpgradeArgs { addr }: UpgradeArgs) -> Result<(), Failure> {
    let node = ask_node(addr.clone());
    let before = node.cluster().await?.active_version;
    let cluster = node.upgrade().await.map_err(|error| needs_newer_node(error, &addr))?;
    let active = cluster.active_version.ok_or("the node reports no active version")?;
    let how = if before == Some(active) { "already has" } else { "now has" };
    print::result(format_args!("the cluster {how} {active}"))?;
    status::print(&cluster)
}
