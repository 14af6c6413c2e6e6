//! `yakt remove` and `yakt transfer`: changes of a running cluster.

use yakt::raft::NodeId;

use super::{Failure, addr, ask_node, print, status};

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
