//! `remove`, `promote`, `transfer`, `upgrade`, `skip` and `dismiss`: changes of a running cluster.

use yakt_base::program_name::PROGRAM;
use yakt_cluster::node::NodeId;
use yakt_cluster::remote::Remote;

use super::recovery::recover::confirm;
use super::remote::{Endpoints, Positional};
use super::{Failure, print, status};

/// Remove a node from its cluster, whether or not it is running.
///
/// The vote of the node does not count any more, and a new node with an empty data directory may
/// use its id. A leader hands over its leadership before its removal. A running node stops when it
/// is removed. If it is started again on its old directory, it joins again.
#[derive(clap::Args)]
pub(crate) struct RemoveArgs {
    /// The id of the node to remove
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    node: NodeId,
    #[command(flatten)]
    change: Change,
}

/// Make a non-voter a voter.
#[derive(clap::Args)]
pub(crate) struct PromoteArgs {
    /// The id of a node that has joined with --non-voter
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    node: NodeId,
    #[command(flatten)]
    change: Change,
}

/// Make a node the leader of its cluster.
#[derive(clap::Args)]
pub(crate) struct TransferArgs {
    /// The id of the new leader
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    node: NodeId,
    #[command(flatten)]
    change: Change,
}

/// Activate the newest version now, after every node runs the new program.
///
/// Until then, a new program stores and sends what the old one would, and any node can return to the
/// old program. Afterwards, none can. Every member must answer. `yakt status` shows their versions.
#[derive(clap::Args)]
pub(crate) struct UpgradeArgs {
    #[command(flatten)]
    change: Change,
}

/// Skip a log entry at which the machine panics, on all nodes and for good.
///
/// Prefer a corrected program, which loses nothing. Every member must answer or be removed, and must
/// have panicked at this entry. The command refuses if a stored result shows that a program has
/// applied the entry. `yakt health` shows the index, and `yakt inspect --log` shows the entry.
#[derive(clap::Args)]
pub(crate) struct SkipArgs {
    /// The index of the entry
    #[arg(long, value_name = "INDEX")]
    index: u64,

    /// Confirm without a question
    #[arg(short = 'y', long, conflicts_with = "dry_run")]
    yes: bool,

    #[command(flatten)]
    change: Change,
}

/// Accept the cluster's state, although a node has reported a loss or a wrong leader.
///
/// `yakt health` names such a node, the witness, and fails until you dismiss it. The directory of a
/// witness of a loss may be the only one with some acknowledged writes. To keep them, run
/// `yakt recover` on that directory instead.
#[derive(clap::Args)]
pub(crate) struct DismissArgs {
    /// The id of the witness
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    node: NodeId,

    /// Confirm without a question
    #[arg(short = 'y', long, conflicts_with = "dry_run")]
    yes: bool,

    #[command(flatten)]
    change: Change,
}

#[derive(clap::Args)]
struct Change {
    /// Only check whether the change could be made
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    remote: Positional,
}

impl Change {
    async fn node(&self) -> Result<(Endpoints, Remote<()>), Failure> {
        let remote = self.remote.open()?.verified().await?;
        let (node, _) = remote.first_node().await;
        Ok((remote, if self.dry_run { node.validating_only() } else { node }))
    }
}

pub(crate) async fn remove(RemoveArgs { node, change }: RemoveArgs) -> Result<(), Failure> {
    let (remote, asked) = change.node().await?;
    // The asked node may be the one that leaves. An earlier release has no key, and no such route.
    let has_key = asked.checks().await.is_ok_and(|it| !it.key_authorities.is_empty());
    let cluster = asked.remove_member(node).await?;
    if change.dry_run {
        return print::result(format_args!("node {node} could be removed"));
    }
    print::result(format_args!("node {node} is removed"))?;
    if has_key {
        print::result(format_args!(
            "Its machine still has the cluster's key, which gives full control. Delete the key there, \
             or replace it: see `{PROGRAM} key --help`."
        ))?;
    }
    status::print(&remote, &cluster).await
}

pub(crate) async fn promote(PromoteArgs { node, change }: PromoteArgs) -> Result<(), Failure> {
    let (remote, asked) = change.node().await?;
    let cluster = asked.promote_member(node).await?;
    if change.dry_run {
        return print::result(format_args!("node {node} could vote"));
    }
    print::result(format_args!("node {node} votes"))?;
    status::print(&remote, &cluster).await
}

pub(crate) async fn transfer(TransferArgs { node, change }: TransferArgs) -> Result<(), Failure> {
    let (remote, asked) = change.node().await?;
    let cluster = asked.transfer_leader(node).await?;
    if change.dry_run {
        return print::result(format_args!("node {node} could lead"));
    }
    print::result(format_args!("node {node} leads"))?;
    status::print(&remote, &cluster).await
}

pub(crate) async fn upgrade(UpgradeArgs { change }: UpgradeArgs) -> Result<(), Failure> {
    let (remote, node) = change.node().await?;
    let before = node.cluster().await?.active_version;
    let cluster = node.upgrade().await?;
    if change.dry_run {
        return print::result("the newest version could be activated");
    }
    let active = cluster.active_version.ok_or("the node reports no active version")?;
    let how = if before == Some(active) { "already has" } else { "now has" };
    print::result(format_args!("the cluster {how} {active}"))?;
    status::print(&remote, &cluster).await
}

pub(crate) async fn skip(SkipArgs { index, yes, change }: SkipArgs) -> Result<(), Failure> {
    let (_, node) = change.node().await?;
    node.clone().validating_only().skip_entry(index).await?;
    print::result(format_args!(
        "No node has stored a result of entry {index}. It may still have been acknowledged: by another \
         program before a crash or before format 6, or by a removed node."
    ))?;
    if change.dry_run {
        return print::result(format_args!("entry {index} could be skipped"));
    }
    confirm(yes, &format!("skip entry {index} for good"))?;
    node.skip_entry(index).await?;
    print::result(format_args!("entry {index} is skipped"))
}

pub(crate) async fn dismiss(DismissArgs { node, yes, change }: DismissArgs) -> Result<(), Failure> {
    let (_, asked) = change.node().await?;
    asked.clone().validating_only().dismiss_witness(node).await?;
    if change.dry_run {
        return print::result(format_args!("node {node} could be dismissed"));
    }
    let question = format!("dismiss node {node}, and continue without the data that only it has");
    confirm(yes, &question)?;
    asked.dismiss_witness(node).await?;
    print::result(format_args!(
        "node {node} is dismissed. If it does not serve, keep its directory, and replace the node."
    ))
}
