//! `yakt restore`: writes the first node of a new cluster from a backup.

use std::path::PathBuf;

use yakt_base::program_name::PROGRAM;
use yakt_cluster::env::TokioEnv;
use yakt_cluster::node::NodeId;

use super::recover::confirm;
use super::{
    Extension, TokenFlags, about, date, explain, named, read_backup, runnable, warn_of_counters,
};
use crate::{Failure, owner, print};

/// Write the first node of a new cluster from a backup.
///
/// Restore only one node, and start it as usual. Then start any number of other nodes with empty
/// directories and -e. The new cluster has another id, so nodes of the old one are refused. No data is
/// overwritten.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The backup, or - for standard input
    file: PathBuf,
    /// The id of the first node
    #[arg(short = 'i', long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    id: NodeId,
    /// Its data directory, which must be new or empty [default: yakt-data/node-ID]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Confirm without a question, if the service would issue its counters again
    #[arg(short = 'y', long)]
    yes: bool,
    #[command(flatten)]
    tokens: TokenFlags,
}

pub(crate) async fn run<S: Extension>(
    Args { file, id, data, yes, tokens }: Args,
) -> Result<(), Failure> {
    if file.is_dir() {
        let hint = format!(
            "this is a directory, not a backup; `{PROGRAM} recover` continues from a node's \
             directory{}",
            S::DIRECTORY_ADVICE
        );
        return Err(about(&file, hint));
    }
    let backup = read_backup(&file)?;
    let backup = if tokens.keep_tokens { backup.keeping_tokens() } else { backup };
    let state = runnable(named(&file, "standard input"), backup.state::<S::Machine>())?;
    if let Ok(state) = &state
        && warn_of_counters(named(&file, "standard input"), state)?
    {
        confirm(yes, "restore nevertheless")?;
    }
    let data = data.unwrap_or_else(|| PathBuf::from(format!("yakt-data/node-{id}")));
    backup.restore(&TokioEnv, &data, id).await.map_err(|error| explain(&data, error))?;
    owner::note(&data)?;
    let (summary, data) = (backup.summary(), data.display());
    print::result(format_args!(
        "restored the state of {} into {data}, for node {id}",
        date(summary.time)
    ))?;
    match state {
        Ok(state) => {
            print::result(format_args!(
                "Start it with `{PROGRAM} node -i {id} -a HOST:PORT --data {}`.\n\
             Then start the other nodes with new directories and `-e {id}/HOST:PORT`. Do not restore them.",
                print::word(&data.to_string())
            ))?;
            if backup.is_secured() {
                print::result(format_args!(
                    "The cluster was secured, so the nodes need --cluster-key or --tls-cert. `{PROGRAM} key \
                     create FILE` makes a new key."
                ))?;
            }
            tokens.advice(&state).map_or(Ok(()), print::result)?;
            S::advice(&state).map_or(Ok(()), print::result)
        }
        Err(reason) => print::result(format_args!(
            "Start it with the program of its service. `yakt node` cannot run it: {reason}."
        )),
    }
}
