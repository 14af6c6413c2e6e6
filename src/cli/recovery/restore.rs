//! `yakt restore`: writes the first node of a new cluster from a backup.

use std::path::PathBuf;

use yakt::env::TokioEnv;
use yakt::metadata::State;
use yakt::raft::NodeId;

use super::{about, date, explain, kafka_advice, read_backup};
use crate::cli::{Failure, print};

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
}

pub(crate) async fn run(Args { file, id, data }: Args) -> Result<(), Failure> {
    if file.is_dir() {
        let hint = "this is a directory, not a backup; `yakt recover` continues from a node's \
            directory, and `yakt kafka import` from one of Kafka";
        return Err(about(&file, hint));
    }
    let backup = read_backup(&file)?;
    let data = data.unwrap_or_else(|| PathBuf::from(format!("yakt-data/node-{id}")));
    backup.restore(&TokioEnv, &data, id).await.map_err(|error| explain(&data, error))?;
    let (summary, data) = (backup.summary(), data.display());
    print::result(format_args!(
        "restored the state of {} into {data}, for node {id}",
        date(summary.time)
    ))?;
    match backup.state::<State>() {
        Ok(state) => {
            print::result(format_args!(
                "Start it with `yakt node -i {id} -a HOST:PORT --data {}`.\n\
             Then start the other nodes with empty directories and `-e {id}/HOST:PORT`. Do not restore them.",
                print::word(&data.to_string())
            ))?;
            kafka_advice(&state).map_or(Ok(()), print::result)
        }
        Err(reason) => print::result(format_args!(
            "Start it with the program of its service. `yakt node` cannot run it: {reason}."
        )),
    }
}
