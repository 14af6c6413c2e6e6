//! `yakt recover`: makes a surviving node the only voter.

use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::join_all;
use yakt_base::program_name::PROGRAM;
use yakt_cluster::env::TokioEnv;
use yakt_cluster::node::{ClusterStatus, Incompatible};
use yakt_cluster::recovery::{SummaryMember, Survivor};
use yakt_cluster::remote::ClientError;

use super::{Extension, date, describe, explain, read_survivor, runnable, warn_of_counters};
use crate::remote::{self, Endpoints};
use crate::{Failure, owner, print, table};

/// Longest time to wait for the answer of another member.
const ANSWER_LIMIT: Duration = Duration::from_secs(2);

/// The members' addresses come from the directory, which does not know their prefix.
const ADDR_HELP: &str = "A member's address with /PREFIX, if the routes have one [env: YAKT_ADDR]";

/// Make a surviving node the only voter, after a majority is lost for good.
///
/// Stop all survivors first. The command says what may be lost, and changes nothing until you confirm.
/// With several directories, it chooses the newest. Otherwise, run it on each survivor, and confirm
/// only where the last entry has the highest term, and then the highest index.
#[derive(clap::Args)]
#[command(mut_arg("remote-addr", |addr| addr.help(ADDR_HELP)))]
pub(crate) struct Args {
    /// The data directories of the survivors
    #[arg(value_name = "DIR", required = true)]
    dirs: Vec<PathBuf>,
    /// Confirm without a question
    #[arg(short = 'y', long)]
    yes: bool,
    /// Only say what would be done
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Recover even if other members still run
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    tokens: super::TokenFlags,
    #[command(flatten)]
    remote: remote::Flags,
}

pub(crate) async fn run<S: Extension>(args: Args) -> Result<(), Failure> {
    let mut survivors = Vec::new();
    for dir in &args.dirs {
        S::check_recoverable(dir)?;
        if PROGRAM.is_of_service() {
            owner::check(dir)?;
        }
        survivors.push((dir, read_survivor(dir).await?));
    }
    let cluster = |survivor: &Survivor| survivor.summary().cluster_id;
    if let Some([(a, _), (b, _)]) =
        survivors.array_windows().find(|[a, b]| cluster(&a.1) != cluster(&b.1))
    {
        return Err(
            format!("{} and {} belong to different clusters", a.display(), b.display()).into()
        );
    }
    survivors.sort_by_key(|(_, survivor)| std::cmp::Reverse(survivor.summary().last));
    let rows = survivors.iter().map(|(dir, survivor)| {
        let (last, time) = (survivor.summary().last, date(survivor.summary().time));
        let [node, term, index] = [survivor.node(), last.term, last.index].map(|n| n.to_string());
        [dir.display().to_string(), node, term, index, time]
    });
    print::result(table::table(
        ["directory", "node", "last term", "last index", "last command"],
        rows,
    ))?;
    let seen: Vec<_> = survivors.iter().map(|(_, survivor)| survivor.node()).collect();
    let (dir, mut survivor) = survivors.swap_remove(0);
    let state = survivor.prepare_recovery::<S::Machine>();
    if let (Err(Incompatible::OtherResult { .. }), Some((file, index))) =
        (&state, survivor.saved_state())
    {
        print::notice(format_args!(
            "The node has saved its state at index {index}, but has applied later commands. \
             `{PROGRAM} restore {}` continues without these.\n",
            print::word(&file.display().to_string())
        ));
    }
    let state = runnable(dir, state)?;
    print::result(describe(survivor.summary()))?;
    state.iter().filter_map(|it| args.tokens.advice(it)).try_for_each(print::result)?;
    let unseen: Vec<_> =
        survivor.summary().members.iter().filter(|member| !seen.contains(&member.id)).collect();
    print::result(losses(&survivor, &unseen))?;
    match &state {
        Ok(state) => {
            warn_of_counters(dir, state)?;
            S::advice(state).map_or(Ok(()), print::result)?;
        }
        Err(Incompatible::Panic { .. }) => {}
        Err(reason) => print::result(format_args!(
            "The node will need the program of its service. `yakt node` cannot run it: {reason}."
        ))?,
    }
    let asked = if args.force { &[] } else { &unseen[..] };
    let running = running(&args.remote.open()?, &survivor, asked).await?;
    if !running.is_empty() {
        return Err(still_running(&running).into());
    }
    let question = format!("make node {} in {} the only voter", survivor.node(), dir.display());
    if args.dry_run {
        return print::result(format_args!("Nothing was changed. --yes would {question}."));
    }
    confirm(args.yes, &question)?;
    let node = survivor.node();
    let survivor = if args.tokens.keep_tokens { survivor.keeping_tokens() } else { survivor };
    survivor.recover(&TokioEnv).await.map_err(|error| explain(dir, error))?;
    print::result(format_args!(
        "Node {node} is now the only voter of a new cluster. Start it as before.\n\
         Then move the directories of the other nodes away, and start them with `-e {node}/HOST:PORT`. Do not recover them."
    ))
}

/// Says which changes a recovery from `survivor` may lose. Nothing is known about `unseen`.
fn losses(survivor: &Survivor, unseen: &[&SummaryMember]) -> String {
    let summary = survivor.summary();
    let voters = summary.members.iter().filter(|member| member.voter).count();
    let missing = unseen.iter().filter(|member| member.voter).count();
    let mut text = if missing * 2 > voters || survivor.is_condemned() {
        let ids: Vec<_> = unseen.iter().map(|member| member.id.to_string()).collect();
        format!(
            "Changes after index {} ({}) may be lost, even if they were acknowledged. Only the other \
             nodes can have them ({}). If one of those has survived, compare its directory first.",
            summary.last.index,
            date(summary.time),
            ids.join(", ")
        )
    } else if voters == 1 && summary.members.iter().any(|it| it.voter && it.id == survivor.node()) {
        "This node is already the only voter, so it can start without a recovery. A recovery loses \
         nothing more, but gives the cluster another id."
            .to_owned()
    } else {
        "Every majority of these voters includes a given directory, so no acknowledged change is lost.".to_owned()
    };
    if summary.last.index > summary.committed {
        let count = summary.last.index - summary.committed;
        text = format!(
            "{text}\nThe last entries are not known to be committed ({count}). They will take effect."
        );
    }
    text
}

/// The status of each of `members` that still answers for the same cluster. Fails if one may run,
/// but does not let this command in.
async fn running(
    remote: &Endpoints,
    survivor: &Survivor,
    members: &[&SummaryMember],
) -> Result<Vec<ClusterStatus>, Failure> {
    let asked = members.iter().filter(|member| !member.peer.http.is_empty()).map(|member| async {
        (member.id, remote.member(&member.peer.http).with_limit(ANSWER_LIMIT).cluster().await)
    });
    let mut running = Vec::new();
    for (id, answer) in join_all(asked).await {
        match answer {
            Ok(status) if status.cluster_id == Some(survivor.summary().cluster_id) => {
                running.push(status);
            }
            Err(error @ (ClientError::Refused { .. } | ClientError::Untrusted(_))) => {
                return Err(format!(
                    "nothing was changed, because node {id} may still run: {error}. Give --cluster-key, or --tls-ca and a token, or --force"
                ).into());
            }
            Err(error @ ClientError::Invalid(_)) => {
                return Err(format!(
                    "nothing was changed, because node {id} may still run: {error}. Give a member's address with its prefix in --addr, or --force"
                ).into());
            }
            _ => {}
        }
    }
    Ok(running)
}

fn still_running(running: &[ClusterStatus]) -> String {
    if let Some(leader) = running.iter().find_map(|status| status.leader) {
        return format!(
            "nothing was changed: node {leader} still leads this cluster, so it needs no recovery. Start \
             this node again, or replace it with `{PROGRAM} remove`"
        );
    }
    let nodes = running.iter().map(|status| {
        let last =
            status.nodes.iter().find(|node| node.id == status.node).and_then(|node| node.matched);
        format!("node {} (last index {})", status.node, last.unwrap_or(status.committed))
    });
    format!(
        "nothing was changed, because other members still run: {}. They may have newer entries. Stop them, \
         and compare their directories with `{PROGRAM} recover`; or give --force",
        nodes.collect::<Vec<_>>().join(", ")
    )
}

/// Fails unless the user has given `--yes`, or confirms on a terminal.
pub(crate) fn confirm(yes: bool, question: &str) -> Result<(), Failure> {
    if yes || is_confirmed(question)? {
        return Ok(());
    }
    Err(format!("nothing was changed; give --yes to {question}").into())
}

/// Asks on a terminal. Without one, the answer is no.
pub(crate) fn is_confirmed(question: &str) -> io::Result<bool> {
    if !io::stdin().is_terminal() {
        return Ok(false);
    }
    print::notice(format_args!("Type yes to {question}: "));
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    Ok(answer.trim().eq_ignore_ascii_case("yes"))
}
