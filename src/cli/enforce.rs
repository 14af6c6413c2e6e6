//! `yakt enforce`: turns the checks of callers on in a cluster that has run without them.

use futures_util::future::join_all;
use yakt_cluster::http::CheckStatus;
use yakt_cluster::node::MemberStatus;

use super::recovery::recover::is_confirmed;
use super::remote::Positional;
use super::{Failure, print, table};

/// Check the credentials and rights of all callers, on all nodes and without a restart.
///
/// A cluster that was founded without TLS, by an earlier release or from other data keeps the rights
/// that it gave. The command first lists the callers that the checks would have refused since each node
/// started. If there are any, it asks before it goes on. The step cannot be undone.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Only list the callers
    #[arg(long)]
    dry_run: bool,
    /// Lock the listed callers out without a question
    #[arg(short = 'y', long, conflicts_with = "dry_run")]
    yes: bool,
    #[command(flatten)]
    remote: Positional,
}

pub(super) async fn run(Args { dry_run, yes, remote }: Args) -> Result<(), Failure> {
    let remote = remote.open()?.verified().await?;
    let (node, _) = remote.first_node().await;
    let members = node.cluster().await?.nodes;
    let ask = async |it: &MemberStatus| (it.id, remote.member(&it.http).checks().await);
    let (mut rows, mut doubts) = (Vec::new(), Vec::new());
    for (id, answer) in join_all(members.iter().map(ask)).await {
        match answer {
            Ok(CheckStatus { tls: false, .. }) => {
                return Err(format!(
                    "node {id} has no certificate; first give all nodes --cluster-key"
                )
                .into());
            }
            Ok(status) => {
                if status.omitted_requests > 0 {
                    doubts.push(format!("node {id} has seen more such callers than it can list"));
                }
                rows.extend(status.would_refuse.into_iter().map(|it| {
                    [
                        id.to_string(),
                        it.port,
                        it.name,
                        it.address,
                        it.requests.to_string(),
                        it.reason,
                    ]
                }));
            }
            Err(error) => doubts.push(format!("the callers of node {id} are unknown: {error}")),
        }
    }
    let is_harmless = rows.is_empty() && doubts.is_empty();
    if !rows.is_empty() {
        let columns = ["node", "port", "caller", "address", "requests", "would be refused"];
        print::result(table::table(columns, rows))?;
    }
    doubts.iter().try_for_each(print::result)?;
    if is_harmless {
        print::result("Since their starts, the nodes have seen no caller that would be refused.")?;
    }
    node.clone().validating_only().enforce_checks().await?;
    if dry_run {
        return Ok(());
    }
    let question = "enforce the checks, and lock these callers out";
    if !is_harmless && !yes && !is_confirmed(question)? {
        return Err(format!("nothing was changed; give the callers credentials and rights, or give --yes to {question}").into());
    }
    node.enforce_checks().await?;
    print::result("the checks are enforced")
}
